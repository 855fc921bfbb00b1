# libFuzzer drives fuzz_NAME.c in the `fuzz` preset. Other presets link it with replay_main.c as the
# test fuzz_NAME. corpus.py generates seeds at build time, and corpus/NAME keeps inputs found by
# fuzzing.
set(MUTATIONS 8000)
set(SEEDS ${CMAKE_BINARY_DIR}/corpus)

add_library(fuzz_common OBJECT fuzz.c fuzz_object.c)
add_library(fuzz_node STATIC fuzz_node.c fuzz_replies.c)
target_link_libraries(fuzz_node PUBLIC rf_testlib)
add_library(fuzz_replay OBJECT replay_main.c)

add_custom_command(OUTPUT ${SEEDS}/stamp
  COMMAND ${PYTHON} -B -m tests.fuzz.corpus ${SEEDS}
  COMMAND ${CMAKE_COMMAND} -E touch ${SEEDS}/stamp
  WORKING_DIRECTORY ${CMAKE_SOURCE_DIR}
  DEPENDS corpus.py ../compat/differential/rdb.py ../docs/peer_protocol.py ${CMAKE_SOURCE_DIR}/chaos/support/resp.py
          ${CMAKE_SOURCE_DIR}/quorum/record/message_table.h ${CMAKE_SOURCE_DIR}/node/peer/control_table.h)
add_custom_target(fuzz_seeds ALL DEPENDS ${SEEDS}/stamp)

# fuzz_program(TARGET FILE LIBRARIES...) builds a fuzzer with this preset's driver.
function(fuzz_program target file)
  add_executable(${target} ${file} $<TARGET_OBJECTS:fuzz_common>)
  target_link_libraries(${target} PRIVATE ${ARGN})
  if(RINGFORT_FUZZ)
    target_link_options(${target} PRIVATE -fsanitize=fuzzer)
  else()
    target_sources(${target} PRIVATE $<TARGET_OBJECTS:fuzz_replay>)
  endif()
endfunction()

# The inputs of a fuzzer: the stored corpus and the generated seeds.
function(fuzz_inputs name out)
  set(inputs ${SEEDS}/fuzz_${name})
  file(GLOB kept CONFIGURE_DEPENDS corpus/${name}/*)
  if(kept)
    list(APPEND inputs ${CMAKE_CURRENT_SOURCE_DIR}/corpus/${name})
  endif()
  set(${out} ${inputs} PARENT_SCOPE)
endfunction()

add_custom_target(fuzzers) # What `./dev fuzz` needs.
add_dependencies(fuzzers fuzz_seeds)

function(fuzzer name)
  fuzz_program(fuzz_${name} fuzz_${name}.c ${ARGN})
  add_dependencies(fuzzers fuzz_${name})
  fuzz_inputs(${name} inputs)
  if(RINGFORT_FUZZ)
    add_test(NAME fuzz_${name} COMMAND fuzz_${name} -runs=${MUTATIONS} ${inputs})
  else()
    add_test(NAME fuzz_${name} COMMAND fuzz_${name} --mutations ${MUTATIONS} ${inputs})
  endif()
  set_tests_properties(fuzz_${name} PROPERTIES TIMEOUT 300 REQUIRED_FILES ${SEEDS}/stamp)
  busy(10 fuzz_${name})
endfunction()

fuzzer(resp rf_node)
fuzzer(wire rf_node)
fuzzer(context rf_node)
fuzzer(record rf_node)
fuzzer(convergent fuzz_node)
fuzzer(gossip rf_node)
fuzzer(rdb rf_node rf_cli_import_replication)

# Starting a node per input takes about a millisecond, mostly for the expiry table. The test still
# runs every input, and leaves the search for new ones to `./dev fuzz`.
set(MUTATIONS 100)
fuzzer(disk fuzz_node)
fuzzer(session fuzz_node)
fuzzer(peer fuzz_node)
fuzzer(signed fuzz_node)
fuzzer(collection fuzz_node) # Each input runs about 20 commands.
fuzzer(sandbox fuzz_node rf_node_io) # Many inputs run until their time limit.
fuzzer(backup rf_cli_backup) # Each input is written to disk.
set(MUTATIONS 3000) # Each input gets a new Lua interpreter.
fuzzer(script rf_node)
fuzzer(sketch rf_node)
fuzzer(config rf_node_io)
set(MUTATIONS 20000)

# Negative test: the fuzzer must find a parser bug that depends on where the stream is split.
fuzz_program(canary_resp fuzz_resp.c rf_node)
target_compile_definitions(canary_resp PRIVATE FUZZ_CANARY)
fuzz_inputs(resp inputs)
if(RINGFORT_FUZZ)
  add_test(NAME fuzz_canary COMMAND sh -c "! \"$@\"" sh $<TARGET_FILE:canary_resp>
    -runs=1000000 -artifact_prefix=canary- ${inputs})
else()
  add_test(NAME fuzz_canary COMMAND canary_resp --must-find --mutations ${MUTATIONS} ${inputs})
endif()
set_tests_properties(fuzz_canary PROPERTIES TIMEOUT 300 REQUIRED_FILES ${SEEDS}/stamp)

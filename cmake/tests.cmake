# Scheduling hints for `./dev test`, which runs five ctest slots on two cores. SECONDS is the expected duration.
#   busy(SECONDS TEST...)   CPU-bound tests. Each takes two slots, so at most two run at once.
#   long(SECONDS TEST...)   Tests that use less than half a core but must start early.
#   waits(SECONDS TEST...)  Tests that mostly wait, for example for nodes to start. They fill the remaining slots.
# ctest starts the highest COST first. Busy and long tests get 1000 extra, so that they start before the others.
function(busy seconds)
  math(EXPR cost "${seconds} + 1000")
  set_tests_properties(${ARGN} PROPERTIES COST ${cost} PROCESSORS 2)
endfunction()
function(long seconds)
  math(EXPR cost "${seconds} + 1000")
  set_tests_properties(${ARGN} PROPERTIES COST ${cost})
endfunction()
function(waits seconds)
  set_tests_properties(${ARGN} PROPERTIES COST ${seconds})
endfunction()

# tests/unit mirrors the source tree. Each test_NAME.c is one program; names are unique. Tests of base/
# and ring/ link only those libraries, and only tests of the shell and of RocksDB link RocksDB.
file(GLOB TESTLIB_FILES CONFIGURE_DEPENDS tests/lib/*.c)
folder_library(rf_testlib FILES ${TESTLIB_FILES} LINK rf_node_pure rf_storage_memory)

function(unit_test file)
  get_filename_component(name ${file} NAME_WE)
  set(libraries rf_testlib rf_node_pure rf_storage_memory)
  if(file MATCHES "/tests/unit/base/")
    set(libraries rf_base)
  elseif(file MATCHES "/tests/unit/ring/")
    set(libraries rf_ring)
  elseif(file MATCHES "/tests/unit/quorum/([a-z]+)/")
    # Only the folder and those below it, unless the test uses the whole quorum or a test library.
    set(folder ${CMAKE_MATCH_1})
    file(STRINGS ${file} includes REGEX "^#include \"(node/|quorum/[a-z_]+\\.h|tests/lib/)")
    list(FILTER includes EXCLUDE REGEX "/unit\\.h")
    if(NOT includes)
      set(libraries rf_quorum_${folder})
    endif()
  elseif(file MATCHES "/tests/unit/(node/(thread|tls|bench|io|cli)/|storage/test_rocks)")
    list(PREPEND libraries rf_node rf_storage_rocks)
  endif()
  if(name STREQUAL "test_model_replay")
    if(NOT JANSSON_FOUND)
      message(STATUS "Without libjansson there is no ${name}: ./dev deps")
      return()
    endif()
    list(APPEND libraries PkgConfig::JANSSON)
  endif()
  if(name STREQUAL "test_place") # It places 100,000 clusters; sanitizers would add half a minute.
    add_executable(${name} ${file} ${RING_FILES} ${BASE_FILES})
    target_compile_options(${name} PRIVATE -O2 -fno-sanitize=all)
    target_link_options(${name} PRIVATE -fno-sanitize=all)
    set(libraries ${BASE_LIBRARIES})
  else()
    add_executable(${name} ${file})
    # -O0 compiles three times as fast. The hot code is in the libraries, except in test_linearizability.
    if(CMAKE_C_FLAGS MATCHES "-fsanitize=address" AND NOT name STREQUAL "test_linearizability")
      target_compile_options(${name} PRIVATE -O0)
    endif()
  endif()
  target_link_libraries(${name} PRIVATE ${libraries} PkgConfig::CHECK m)
  add_test(NAME ${name} COMMAND ${name} WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
endfunction()

file(GLOB_RECURSE UNIT_FILES CONFIGURE_DEPENDS tests/unit/test_*.c)
foreach(file ${UNIT_FILES})
  unit_test(${file})
endforeach()
set_tests_properties(test_cache test_linearizability test_memory test_place test_rocks PROPERTIES COST 10)
if(TEST test_model_replay)
  set_tests_properties(test_model_replay PROPERTIES COST 20)
endif()

# These models have no trace to replay. Each runs by itself, and --mutants checks that it can fail.
find_program(MODEL_PYTHON python3 REQUIRED)
add_test(NAME hint_model COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/hint_model.py 200 1)
add_test(NAME hint_model_mutants COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/hint_model.py --mutants)
add_test(NAME topology_model COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/topology_model.py 600 1)
add_test(NAME topology_model_mutants COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/topology_model.py --mutants)
add_test(NAME rebuild_lock_model COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/rebuild_lock_model.py)
add_test(NAME rebuild_lock_model_mutants COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/rebuild_lock_model.py --mutants)
add_test(NAME member_reuse_model COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/member_reuse_model.py)
add_test(NAME member_reuse_model_mutants COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/member_reuse_model.py --mutants)
add_test(NAME notify_model COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/notify_model.py)
add_test(NAME notify_model_mutants COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/notify_model.py --mutants)
add_test(NAME actor_gc_model COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/actor_gc_model.py)
add_test(NAME actor_gc_model_mutants COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/actor_gc_model.py --mutants)
add_test(NAME expiry_model COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/expiry_model.py 4000)
add_test(NAME expiry_model_mutants COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/expiry_model.py --mutants)
add_test(NAME range_tombstone_model COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/range_tombstone_model.py 40 1)
add_test(NAME range_tombstone_model_mutants COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/range_tombstone_model.py --mutants)
# test_model_replay covers most of this model. Partition transfers, crashes and counter TTLs run only here.
add_test(NAME partition_model COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/partition_model.py 70 110900)
add_test(NAME blob_model COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/blob_model.py 400 1)
add_test(NAME blob_model_mutants COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/blob_model.py --mutants)
add_test(NAME silent_loss_model COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/silent_loss_model.py 300 1)
add_test(NAME silent_loss_model_mutants COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/silent_loss_model.py --mutants)
add_test(NAME sibling_model COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/sibling_model.py)
add_test(NAME sibling_model_mutants COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/sibling_model.py --mutants)
add_test(NAME txn_model COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/txn_world.py 360 1)
add_test(NAME txn_model_mutants COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/txn_scenarios.py 6)
add_test(NAME collection_model COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/collection_model.py 250 1)
add_test(NAME collection_model_mutants COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/collection_model.py --mutants)
add_test(NAME snapshot_model COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/snapshot_model.py 120 1)
add_test(NAME snapshot_model_mutants COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/model/snapshot_model.py --mutants)
busy(6 hint_model topology_model range_tombstone_model partition_model blob_model silent_loss_model)

# Set `out` to the files that contain `pattern`. The search runs at configure time, and a change to
# base/mutant.h triggers a new one.
function(files_with pattern out)
  set(found)
  foreach(file ${ARGN})
    file(STRINGS ${file} lines REGEX ${pattern} LIMIT_COUNT 1)
    if(lines)
      list(APPEND found ${file})
    endif()
  endforeach()
  set(${out} ${found} PARENT_SCOPE)
endfunction()
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/base/mutant.h)

# Production code with the mutants of base/mutant.h compiled in. Only files that contain a mutant are
# compiled again. They form an object library, so the linker takes them before the ordinary libraries,
# which define the same functions.
files_with("MUTANT[(]|COVERAGE_MARK[(]" MUTANT_FILES ${STORAGE_FILES} ${NODE_PURE_FILES} ${QUORUM_FILES} ${GOSSIP_FILES}
           ${RING_FILES} ${BASE_FILES})
add_library(rf_mutant_files OBJECT ${MUTANT_FILES})
target_compile_definitions(rf_mutant_files PRIVATE RINGFORT_MUTANTS)
add_library(rf_mutants INTERFACE)
target_sources(rf_mutants INTERFACE $<TARGET_OBJECTS:rf_mutant_files>)
target_compile_definitions(rf_mutants INTERFACE RINGFORT_MUTANTS)
target_link_libraries(rf_mutants INTERFACE rf_testlib rf_node_pure rf_storage_memory m)
target_link_libraries(test_txn_scenarios PRIVATE rf_mutants)
target_link_libraries(test_page_gc PRIVATE rf_mutants)
target_link_libraries(test_notify PRIVATE rf_mutants)

# The simulator runs production code against a simulated network, disk and clock. ringfort-sim-mutants
# is the same program with the mutants of base/mutant.h, which it enables one at a time.
file(GLOB_RECURSE SIM_FILES CONFIGURE_DEPENDS tests/sim/*.c)
list(FILTER SIM_FILES EXCLUDE REGEX "/tests/sim/(gossip|scale)/")
set(SIM_MAIN ${SIM_FILES})
list(FILTER SIM_MAIN INCLUDE REGEX "/(main|sim|sim_main)\\.c$")
if(SIM_MAIN)
  files_with("MUTANT[(]|RINGFORT_MUTANTS|TRANSCRIPTS_DIRECTORY" SIM_OWN_FILES ${SIM_FILES})
  list(REMOVE_ITEM SIM_FILES ${SIM_OWN_FILES})
  add_library(sim_files OBJECT ${SIM_FILES})
  add_executable(ringfort-sim ${SIM_OWN_FILES} $<TARGET_OBJECTS:sim_files>)
  target_link_libraries(ringfort-sim PRIVATE rf_testlib rf_node_pure rf_storage_memory m)
  add_executable(ringfort-sim-mutants ${SIM_OWN_FILES} $<TARGET_OBJECTS:sim_files>)
  target_compile_definitions(ringfort-sim-mutants PRIVATE
                             TRANSCRIPTS_DIRECTORY="${CMAKE_SOURCE_DIR}/tests/transcripts")
  target_link_libraries(ringfort-sim-mutants PRIVATE rf_mutants)
endif()

# These folders define their own targets and tests.
foreach(folder sim sim/gossip sim/scale fuzz transcripts bench bench/instructions e2e apps compat/differential crash chaos packaging upgrade docs)
  if(EXISTS ${CMAKE_SOURCE_DIR}/tests/${folder}/CMakeLists.txt)
    add_subdirectory(tests/${folder})
  endif()
endforeach()

# Checks of the source tree and the documents, each with a negative test.
add_test(NAME tidy COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/cmake/tidy.py ${CMAKE_BINARY_DIR})
add_test(NAME tidy_negative COMMAND ${MODEL_PYTHON} -B ${CMAKE_SOURCE_DIR}/cmake/tidy_test.py)
add_test(NAME format COMMAND ${CMAKE_SOURCE_DIR}/cmake/format.sh)

# The regression gate on the cost of requests; see gate.py.
find_path(CALLGRIND_INCLUDE valgrind/callgrind.h)
if(NOT CALLGRIND_INCLUDE AND NOT RINGFORT_FUZZ AND CMAKE_C_FLAGS MATCHES "-fsanitize=address")
  test_lacks(instructions valgrind)
endif()
if(NOT CALLGRIND_INCLUDE OR RINGFORT_FUZZ)
  return()
endif()
set(store ../../lib/fakes/memory.c ../../lib/fakes/memory_table.c)
set(harness ../../lib/harnesses/cluster.c ../../lib/harnesses/resp_client.c ${store})
add_executable(instructions main.c ${harness})
add_executable(work work.c ${harness})
target_link_options(work PRIVATE -Wl,--wrap=memcpy,--wrap=memmove)
if(NOT CMAKE_C_FLAGS MATCHES "-fsanitize=address")
  # Other presets build the programs for profiling only, because their counts differ from the recorded ones.
  target_link_libraries(instructions PRIVATE rf_node)
  target_link_libraries(work PRIVATE rf_node)
  return()
endif()

# Valgrind cannot run code that is built with AddressSanitizer, so the core is compiled a second time.
# Folders that take no part in SET, GET or HSET are not optimised, which shortens the build.
set(cold ${CORE_FILES})
list(FILTER cold INCLUDE REGEX
  "/(gossip|storage|config|quorum/(scrub|transfer|anti_entropy|gc)|keyspace/(scan|notify|snapshot|gc)|node/(cluster|identity)|cli/.*|redis/(rdb|info|script|command/admin|types/(generic|sort|stream|zset)))/[^/]*$")
set_source_files_properties(${cold} ${store} PROPERTIES COMPILE_OPTIONS -O0)
add_library(unsanitized_core STATIC ${CORE_FILES})
target_compile_options(unsanitized_core PUBLIC -O2 -g0 -fno-sanitize=all -w)
target_link_options(unsanitized_core PUBLIC -fno-sanitize=all)
target_link_libraries(unsanitized_core PUBLIC ${OUTSIDE_base} ${OUTSIDE_redis_script})
target_link_libraries(instructions PRIVATE unsanitized_core)
target_link_libraries(work PRIVATE unsanitized_core)
add_dependencies(instructions work)

string(REGEX MATCH "^[0-9]+" compiler_major ${CMAKE_C_COMPILER_VERSION})
file(WRITE ${CMAKE_CURRENT_BINARY_DIR}/toolchain.txt "${CMAKE_SYSTEM_PROCESSOR} ${CMAKE_C_COMPILER_ID} ${compiler_major}\n")
python_test(instructions gate.py $<TARGET_FILE:instructions> $<TARGET_FILE:ringfort>)
python_test(instructions_negative gate.py $<TARGET_FILE:instructions> $<TARGET_FILE:ringfort> --negative)

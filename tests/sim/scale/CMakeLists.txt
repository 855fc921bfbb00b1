# The model of throughput: `./dev sim --capacity`.
add_executable(ringfort-capacity capacity.c place_cache.c ${CMAKE_SOURCE_DIR}/ring/placement/place.c)
target_link_libraries(ringfort-capacity PRIVATE rf_testlib)
add_test(NAME sim_capacity COMMAND ringfort-capacity --capacity 12 --least 90)
set_tests_properties(sim_capacity PROPERTIES TIMEOUT 600)

# Clusters that are too large, long-lived or loaded for the main simulator: `./dev sim --scale`, `--churn` and `--bursts`.
set_source_files_properties(${CMAKE_SOURCE_DIR}/ring/placement/place.c PROPERTIES
                            COMPILE_DEFINITIONS place_init_regions=place_compute) # See place_cache.c.
set(sizing_files load.c place_cache.c recording.c sizing.c ${CMAKE_SOURCE_DIR}/ring/placement/place.c)
add_executable(ringfort-scale bursts.c churn.c main.c ${sizing_files})
target_link_libraries(ringfort-scale PRIVATE rf_mutants)
add_test(NAME sim_bursts COMMAND ringfort-scale --bursts)
add_test(NAME sim_bursts_mutants COMMAND ringfort-scale --bursts --mutants)
add_test(NAME sim_churn COMMAND ringfort-scale --churn 24)
add_test(NAME sim_churn_mutants COMMAND ringfort-scale --churn 100 --mutants)
add_test(NAME sim_scale COMMAND ringfort-scale --scale 10 --partitions 64)
set_tests_properties(sim_bursts sim_bursts_mutants sim_churn sim_churn_mutants sim_scale PROPERTIES TIMEOUT 600)

# The regression gate on the growth of a node's work; see growth.py.
find_path(CALLGRIND_INCLUDE valgrind/callgrind.h)
if(NOT CALLGRIND_INCLUDE AND NOT RINGFORT_FUZZ AND CMAKE_C_FLAGS MATCHES "-fsanitize=address")
  test_lacks(instructions_growth valgrind)
endif()
if(NOT CALLGRIND_INCLUDE OR RINGFORT_FUZZ)
  return()
endif()
add_executable(growth growth.c ${sizing_files} ../../lib/fakes/memory.c ../../lib/fakes/memory_table.c
                      ../../lib/harnesses/cluster.c ../../lib/harnesses/resp_client.c)
if(CMAKE_C_FLAGS MATCHES "-fsanitize=address")
  target_link_libraries(growth PRIVATE unsanitized_core) # See tests/bench/instructions.
  python_test(instructions_growth growth.py $<TARGET_FILE:growth>)
  set_tests_properties(instructions_growth PROPERTIES TIMEOUT 900)
else()
  target_link_libraries(growth PRIVATE rf_node)
endif()

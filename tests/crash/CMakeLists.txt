# Crash tests: power failures and failing system calls under the production binary. chaos/preload/shim.c
# records disk operations and injects faults, and crash.py runs the scenarios. The ctest runs a sample;
# `./dev crash` runs the full campaign.
if(TARGET ringfort)
  # The production program with the disk-related mutants compiled in (tests/mutants/list.h).
  patched_copy(storage/rocks.c rocks)
  set(MUTANT_FILES ${CMAKE_SOURCE_DIR}/cli/main.c ${CMAKE_SOURCE_DIR}/node/env/commit_queue.c
                   ${rocks} ${CMAKE_SOURCE_DIR}/storage/rocks_failure.c ${CMAKE_SOURCE_DIR}/storage/directory.c)
  add_executable(ringfort-crash-mutants ${MUTANT_FILES} ../transcripts/runner/mutants.c)
  target_compile_definitions(ringfort-crash-mutants PRIVATE RINGFORT_MUTANTS)
  target_link_libraries(ringfort-crash-mutants PRIVATE rf_cli)

  python_test(crash crash.py $<TARGET_FILE:ringfort> $<TARGET_FILE:crash_shim> $<TARGET_FILE:ringfort-crash-mutants>)
  set_tests_properties(crash PROPERTIES TIMEOUT 600)
  long(90 crash)
endif()

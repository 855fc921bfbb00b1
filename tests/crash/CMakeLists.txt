# Crash tests: power failures and failing system calls under the production binary. shim.c records
# disk operations and injects faults, and crash.py runs the scenarios. The ctest runs a sample;
# `./dev crash` runs the full campaign.
if(TARGET ringfort)
  # The shim is preloaded into programs with and without sanitizers, so it is built without any.
  add_library(crash_shim MODULE shim.c shim_calls.c)
  target_compile_options(crash_shim PRIVATE -fno-sanitize=all)
  target_link_options(crash_shim PRIVATE -fno-sanitize=all)
  target_link_libraries(crash_shim PRIVATE Threads::Threads ${CMAKE_DL_LIBS})

  # The production program with the disk-related mutants compiled in (tests/mutants/list.h).
  patched_copy(storage/rocks.c rocks)
  set(MUTANT_FILES ${CMAKE_SOURCE_DIR}/cli/main.c ${CMAKE_SOURCE_DIR}/node/io/disk.c
                   ${rocks} ${CMAKE_SOURCE_DIR}/storage/rocks_failure.c ${CMAKE_SOURCE_DIR}/storage/directory.c)
  add_executable(ringfort-crash-mutants ${MUTANT_FILES} ../transcripts/runner/mutants.c)
  target_compile_definitions(ringfort-crash-mutants PRIVATE RINGFORT_MUTANTS)
  target_link_libraries(ringfort-crash-mutants PRIVATE rf_cli)

  python_test(crash crash.py $<TARGET_FILE:ringfort> $<TARGET_FILE:crash_shim> $<TARGET_FILE:ringfort-crash-mutants>)
  set_tests_properties(crash PROPERTIES TIMEOUT 600)
  long(90 crash)
endif()

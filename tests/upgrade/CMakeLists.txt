# Tests of upgrades; see docs/internals/format-changes.md. test_released_formats checks the other files in golden/.

# ringfort-newer stands for the next release: it is this program with newer.patch. Only the patched files are compiled
# again, and message.c for the patched table. They define a struct differently, so they are not optimized with the rest.
foreach(path quorum/record/message_table.h quorum/record/object.c node/peer/link.c node/frames.c node/startup.c)
  set(PATCHES_${path} ${CMAKE_CURRENT_SOURCE_DIR}/newer.patch)
  patched_copy(${path} copy)
  list(APPEND NEWER_FILES ${copy})
endforeach()
add_executable(ringfort-newer ${NEWER_FILES} ${CMAKE_SOURCE_DIR}/quorum/record/message.c ${CMAKE_SOURCE_DIR}/cli/main.c)
target_include_directories(ringfort-newer BEFORE PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/mutants)
target_compile_options(ringfort-newer PRIVATE -fno-lto -include base/mutant.h)
target_link_libraries(ringfort-newer PRIVATE rf_cli ${ALLOCATOR})

set(python /usr/bin/python3 -B)
add_test(NAME upgrade_rolling COMMAND ${python} ${CMAKE_CURRENT_SOURCE_DIR}/rolling.py $<TARGET_FILE:ringfort>
         $<TARGET_FILE:ringfort-newer> $<TARGET_FILE:check_history> $<TARGET_FILE:store_dump> --quick)
add_test(NAME upgrade_stored_data COMMAND ${python} ${CMAKE_CURRENT_SOURCE_DIR}/stored_data.py $<TARGET_FILE:ringfort>)
add_test(NAME upgrade_from_1_0 COMMAND ${python} ${CMAKE_CURRENT_SOURCE_DIR}/from_1_0.py $<TARGET_FILE:ringfort>)
add_test(NAME upgrade_releases COMMAND ${python} ${CMAKE_CURRENT_SOURCE_DIR}/releases.py)
set_tests_properties(upgrade_rolling upgrade_stored_data upgrade_from_1_0 PROPERTIES TIMEOUT 420)
waits(25 upgrade_rolling)
waits(12 upgrade_stored_data)

# Tests of upgrades; see docs/internals/format-changes.md. test_released_formats checks the other files in golden/.

# ringfort-newer stands for the next release: it is this program with newer.patch. Only the patched files are compiled
# again, and those that use the patched tables and the number of value types. They define a struct differently, so they
# are not optimized with the rest.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS newer.patch)
file(STRINGS newer.patch paths REGEX "^[+][+][+] b/")
list(TRANSFORM paths REPLACE "^[+]+ b/" "")
foreach(path ${paths})
  set(PATCHES_${path} ${CMAKE_CURRENT_SOURCE_DIR}/newer.patch)
  patched_copy(${path} copy)
  list(APPEND NEWER_FILES ${copy})
endforeach()
foreach(path cli/main.c quorum/record/bulk.c quorum/record/message.c redis/command/data/key_scan.c redis/command/table.c
             redis/rdb/object.c redis/types/blocking.c)
  list(APPEND NEWER_FILES ${CMAKE_SOURCE_DIR}/${path})
endforeach()
add_executable(ringfort-newer ${NEWER_FILES})
target_include_directories(ringfort-newer BEFORE PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/mutants)
target_compile_options(ringfort-newer PRIVATE -fno-lto -include base/mutant.h)
target_link_libraries(ringfort-newer PRIVATE rf_cli ${ALLOCATOR})

python_test(upgrade_rolling rolling.py $<TARGET_FILE:ringfort>
            $<TARGET_FILE:ringfort-newer> $<TARGET_FILE:check_history> $<TARGET_FILE:store_dump> --quick)
python_test(upgrade_stored_data stored_data.py $<TARGET_FILE:ringfort> $<TARGET_FILE:skew>)
python_test(upgrade_stores_of_1_0 stores_of_1_0.py $<TARGET_FILE:ringfort>)
python_test(upgrade_seven_nodes seven_nodes.py $<TARGET_FILE:ringfort>)
python_test(upgrade_migrate migrate.py $<TARGET_FILE:ringfort>)
python_test(upgrade_configuration_files configuration_files.py $<TARGET_FILE:ringfort>)
python_test(upgrade_releases releases.py)
set_tests_properties(upgrade_rolling upgrade_stored_data upgrade_stores_of_1_0 upgrade_configuration_files
                     upgrade_migrate upgrade_seven_nodes PROPERTIES TIMEOUT 420)
waits(50 upgrade_rolling)
waits(25 upgrade_stored_data)

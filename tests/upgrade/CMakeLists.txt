# Tests of upgrades; see docs/operating/upgrade.md. test_wire_message checks golden/frames.txt.
set(python /usr/bin/python3 -B)
add_test(NAME upgrade_rolling COMMAND ${python} ${CMAKE_CURRENT_SOURCE_DIR}/rolling.py $<TARGET_FILE:ringfort>
         $<TARGET_FILE:check_history> --quick)
add_test(NAME upgrade_stored_data COMMAND ${python} ${CMAKE_CURRENT_SOURCE_DIR}/stored_data.py $<TARGET_FILE:ringfort>)
set_tests_properties(upgrade_rolling upgrade_stored_data PROPERTIES TIMEOUT 420)
waits(25 upgrade_rolling)
waits(6 upgrade_stored_data)

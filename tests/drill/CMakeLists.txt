# Two rounds of `./dev drill`, and the proof that its checks can fail.
if(TARGET ringfort)
  find_program(E2E_PYTHON python3 HINTS /usr/bin REQUIRED)
  add_test(NAME drill_smoke
    COMMAND ${E2E_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/drill.py --program $<TARGET_FILE:ringfort> --seed 1 --rounds 1
            flushall flush-discarded backups-go-on users-revoked flip-data target-evicts hurry)
  add_test(NAME drill_one_database
    COMMAND ${E2E_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/drill.py --program $<TARGET_FILE:ringfort> --seed 1 --rounds 1
            flushdb flush-in-script backups-go-on target-refuses hurry)
  add_test(NAME drill_negative
    COMMAND ${E2E_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/negative.py $<TARGET_FILE:ringfort>)
  set_tests_properties(drill_smoke drill_one_database drill_negative PROPERTIES TIMEOUT 420)
  waits(10 drill_smoke)
  waits(10 drill_one_database)
  waits(3 drill_negative)
endif()

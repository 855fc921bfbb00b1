# Two rounds of `./dev drill`, and the proof that its checks can fail.
if(TARGET ringfort)
  python_test(drill_smoke drill.py --program $<TARGET_FILE:ringfort> --seed 1 --rounds 1
              flushall flush-discarded backups-go-on users-revoked flip-data target-evicts hurry)
  python_test(drill_one_database drill.py --program $<TARGET_FILE:ringfort> --seed 1 --rounds 1
              flushdb flush-in-script backups-go-on target-refuses hurry)
  python_test(drill_negative negative.py $<TARGET_FILE:ringfort>)
  set_tests_properties(drill_smoke drill_one_database drill_negative PROPERTIES TIMEOUT 420)
  waits(10 drill_smoke)
  waits(10 drill_one_database)
  waits(3 drill_negative)
endif()

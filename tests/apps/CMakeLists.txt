# Three cheap applications whose checks do not depend on the machine's speed. `./dev apps` runs all of them.
if(TARGET ringfort)
  python_test(e2e_apps apps.py $<TARGET_FILE:ringfort>
              ${CMAKE_CURRENT_BINARY_DIR} --jobs 30 --only bullmq_jobs keyv_many rack_attack)
  set_tests_properties(e2e_apps PROPERTIES TIMEOUT 420)
  waits(15 e2e_apps)
endif()

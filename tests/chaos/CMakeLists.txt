# Chaos tests: real nodes under partitions, pauses, clock skew and kills. The tests create network
# namespaces, and fail with an explanation on a machine that does not allow them.
add_executable(check_history check_history.c)
target_link_libraries(check_history PRIVATE rf_testlib)
add_executable(list_pages list_pages.c)
target_link_libraries(list_pages PRIVATE rf_quorum_record rf_storage_rocks)
add_dependencies(check_history list_pages) # The audit looks for it beside check_history.
# The library is preloaded into nodes with and without sanitizers, so it is built without any.
add_library(skew MODULE skew.c)
set_target_properties(skew PROPERTIES PREFIX "")
target_compile_options(skew PRIVATE -fno-sanitize=all)
target_link_options(skew PRIVATE -fno-sanitize=all)
python_test(chaos_report report_test.py $<TARGET_FILE:check_history>)
if(TARGET ringfort)
  python_test(chaos_smoke smoke.py $<TARGET_FILE:ringfort> $<TARGET_FILE:check_history>)
  python_test(chaos_users users_test.py $<TARGET_FILE:ringfort> $<TARGET_FILE:check_history>)
  python_test(chaos_copies copies_test.py $<TARGET_FILE:ringfort> $<TARGET_FILE:check_history>)
  python_test(chaos_long_cut long_cut.py $<TARGET_FILE:ringfort>)
  set_tests_properties(chaos_smoke chaos_users chaos_copies chaos_long_cut PROPERTIES TIMEOUT 300)
  long(80 chaos_smoke)
  long(35 chaos_users chaos_copies)
  waits(25 chaos_long_cut)
endif()

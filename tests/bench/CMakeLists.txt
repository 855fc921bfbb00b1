# Short runs keep the benchmarks working. Their figures are meaningless.
if(TARGET ringfort)
  find_program(E2E_PYTHON python3 HINTS /usr/bin REQUIRED)
  add_test(NAME bench_smoke
    COMMAND ${E2E_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/run.py --only default scans cache latency --no-peers --keys 1000 --value-sizes 100
            --write-buffer 0 --rounds 1 --seconds 0.05 --ringfort $<TARGET_FILE:ringfort> --out ${CMAKE_CURRENT_BINARY_DIR}/smoke)
  add_test(NAME bench_zones_smoke
    COMMAND ${E2E_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/run.py --only zones --no-peers --keys 10000
            --rounds 1 --seconds 0.1 --ringfort $<TARGET_FILE:ringfort> --out ${CMAKE_CURRENT_BINARY_DIR}/zones_smoke)
  add_test(NAME bench_published COMMAND ${E2E_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/run.py --verify)
  add_test(NAME bench_large_smoke
    COMMAND ${E2E_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/large.py --seconds 1 --rounds 1 --rate 50
            --connections 2 --size 300000 --ringfort $<TARGET_FILE:ringfort>)
  set_tests_properties(bench_smoke bench_zones_smoke bench_large_smoke PROPERTIES TIMEOUT 240)
  busy(20 bench_smoke bench_zones_smoke bench_large_smoke)

  # The library is preloaded into nodes with and without sanitizers, so it is built without any.
  add_library(stall MODULE stall.c)
  set_target_properties(stall PROPERTIES PREFIX "")
  target_compile_options(stall PRIVATE -fno-sanitize=all)
  target_link_options(stall PRIVATE -fno-sanitize=all)
  add_test(NAME gray_nodes
    COMMAND ${E2E_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/gray.py $<TARGET_FILE:ringfort>
            $<TARGET_FILE:stall> --fault stop --fault deaf --check --rate 200 --keys 1000 --connections 10
            --before 2 --during 5 --after 1)
  set_tests_properties(gray_nodes PROPERTIES TIMEOUT 240)
  waits(25 gray_nodes)
endif()

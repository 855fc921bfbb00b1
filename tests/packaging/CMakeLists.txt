# Tests of the installation and of the deployment guide. package.py needs root and a Debian mirror, so only
# `./dev package --test` runs it.
set(python /usr/bin/python3 -B)
add_test(NAME install COMMAND ${python} ${CMAKE_CURRENT_SOURCE_DIR}/install.py ${CMAKE_BINARY_DIR})
add_test(NAME docs_deploy COMMAND ${python} ${CMAKE_CURRENT_SOURCE_DIR}/guide.py ${CMAKE_BINARY_DIR})
set_tests_properties(install docs_deploy PROPERTIES TIMEOUT 420 REQUIRED_FILES
  "${CMAKE_BINARY_DIR}/packaging/generated/ringfort.conf;$<TARGET_FILE:check_history>;$<TARGET_FILE:skew>")
add_test(NAME versions COMMAND ${python} ${CMAKE_CURRENT_SOURCE_DIR}/versions.py ${CMAKE_BINARY_DIR})
waits(6 install)
long(50 docs_deploy)

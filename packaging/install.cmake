# The part of `cmake --install` that depends on the prefix. SOURCE is this directory, and BUILD is the build tree.

# A build of only the program lacks the generated files and the checker.
if(NOT EXISTS ${BUILD}/packaging/generated/ringfort.conf)
  execute_process(COMMAND ${CMAKE_COMMAND} --build ${BUILD} --target installable COMMAND_ERROR_IS_FATAL ANY)
endif()

get_filename_component(PREFIX "${CMAKE_INSTALL_PREFIX}/" ABSOLUTE)
if(PREFIX STREQUAL "/usr" OR PREFIX STREQUAL "/usr/local")
  set(SYSCONFDIR /etc)
else()
  set(SYSCONFDIR ${PREFIX}/etc)
endif()

string(RANDOM name)
set(unit ${BUILD}/packaging/ringfort.service.${name})
configure_file(${SOURCE}/systemd/ringfort.service.in ${unit} @ONLY)
file(INSTALL ${unit} DESTINATION ${PREFIX}/lib/systemd/system RENAME ringfort.service TYPE FILE)
file(REMOVE ${unit})

if(IS_PACKAGE)
  # debian/postinst creates the configuration file.
elseif(EXISTS $ENV{DESTDIR}${SYSCONFDIR}/ringfort/ringfort.conf)
  message(STATUS "Keeping: $ENV{DESTDIR}${SYSCONFDIR}/ringfort/ringfort.conf")
else()
  file(INSTALL ${BUILD}/packaging/generated/ringfort.conf DESTINATION ${SYSCONFDIR}/ringfort)
endif()

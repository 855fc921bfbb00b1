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
foreach(service ringfort.service ringfort-backup.service)
  set(unit ${BUILD}/packaging/${service}.${name})
  configure_file(${SOURCE}/systemd/${service}.in ${unit} @ONLY)
  file(INSTALL ${unit} DESTINATION ${PREFIX}/lib/systemd/system RENAME ${service} TYPE FILE)
  file(REMOVE ${unit})
endforeach()

# Further arguments are options of file(INSTALL).
function(install_configuration file)
  get_filename_component(name ${file} NAME)
  if(EXISTS $ENV{DESTDIR}${SYSCONFDIR}/ringfort/${name})
    message(STATUS "Keeping: $ENV{DESTDIR}${SYSCONFDIR}/ringfort/${name}")
  else()
    file(INSTALL ${file} DESTINATION ${SYSCONFDIR}/ringfort ${ARGN})
  endif()
endfunction()

# Debian has its own places for completions and licenses, and debian/postinst creates the configuration.
set(completion ${BUILD}/packaging/generated/ringfort.zsh)
set(doc ${PREFIX}/share/doc/ringfort)
if(IS_PACKAGE)
  file(INSTALL ${completion} DESTINATION ${PREFIX}/share/zsh/vendor-completions RENAME _ringfort TYPE FILE)
  file(INSTALL ${SOURCE}/debian/copyright DESTINATION ${doc})
  foreach(package librocksdb-dev libsnappy-dev liblz4-dev libzstd-dev libbz2-dev zlib1g-dev libjemalloc-dev libxxhash-dev
                  libmsgpack-dev libjs-chart.js)
    string(REGEX REPLACE "^lib(js-)?|(1g)?-dev$" "" library ${package})
    file(INSTALL /usr/share/doc/${package}/copyright DESTINATION ${doc}/licenses RENAME ${library} TYPE FILE OPTIONAL)
  endforeach()
else()
  file(INSTALL ${completion} DESTINATION ${PREFIX}/share/zsh/site-functions RENAME _ringfort TYPE FILE)
  file(INSTALL ${SOURCE}/../LICENSE DESTINATION ${doc})
  install_configuration(${BUILD}/packaging/generated/ringfort.conf)
  install_configuration(${SOURCE}/systemd/backup.conf FILE_PERMISSIONS OWNER_READ OWNER_WRITE)
endif()

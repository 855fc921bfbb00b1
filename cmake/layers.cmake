# Hardening of the shipped code. _FORTIFY_SOURCE needs optimisation and hides calls from sanitizers. It also
# makes glibc warn about results that are cast to void; the other builds still check unused results.
set(HARDENING_LINK -pie LINKER:-z,relro LINKER:-z,now LINKER:-z,noexecstack)
if(NOT CMAKE_C_FLAGS MATCHES "-fsanitize" AND (CMAKE_C_FLAGS MATCHES "-O[23s]" OR CMAKE_BUILD_TYPE MATCHES "Rel"))
  set(HARDENING -fPIE -fstack-protector-strong -fstack-clash-protection -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2
                -Wno-unused-result)
  # From GCC 15 on, the value `standard` also allows a shadow stack, which base/fiber.c does not switch.
  if(CMAKE_SYSTEM_PROCESSOR STREQUAL "aarch64")
    list(APPEND HARDENING -mbranch-protection=pac-ret+bti)
  endif()
endif()

# The libraries from outside that a folder adds to those of the folders below it.
set(OUTSIDE_base lib::XXHASH OpenSSL::Crypto lib::MSGPACK m)
set(OUTSIDE_redis_script lib::LUA)
set(OUTSIDE_node_tls OpenSSL::SSL)
set(OUTSIDE_node_http lib::HIREDIS lib::MICROHTTPD)
set(OUTSIDE_client lib::HIREDIS lib::JANSSON Threads::Threads)
set(OUTSIDE_node_io rf_storage_rocks lib::UV)
set(OUTSIDE_cli_backup lib::ZSTD)
set(OUTSIDE_cli_bug_report lib::ZLIB)

function(folder_library name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" "" "FILES;LINK")
  add_library(${name} STATIC ${arg_FILES})
  target_link_libraries(${name} PUBLIC ${arg_LINK})
  target_compile_options(${name} PRIVATE ${HARDENING})
endfunction()

# Each folder of layers.txt is a library: quorum/env is rf_quorum_env. It links only the folders that
# it may use, so a test of one folder is built from that folder and those below it.
# CORE_FILES are the sources of a node without its shell, with the storage interface.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS cmake/layers.txt)
file(STRINGS cmake/layers.txt lines REGEX "^[a-z]")
list(FILTER lines EXCLUDE REGEX "^chaos/") # They are no part of the program.
list(TRANSFORM lines REPLACE "[ :].*" "" OUTPUT_VARIABLE listed)
set(layers)
foreach(line ${lines})
  if(NOT line MATCHES "([a-z_/]+)/[*]")
    list(APPEND layers ${line})
    continue()
  endif()
  set(parent ${CMAKE_MATCH_1})
  file(GLOB folders CONFIGURE_DEPENDS RELATIVE ${CMAKE_SOURCE_DIR} ${parent}/*/*.c)
  list(TRANSFORM folders REPLACE "/[^/]*$" "")
  list(REMOVE_DUPLICATES folders)
  list(REMOVE_ITEM folders ${listed})
  if(NOT line MATCHES "^${parent}/[*]")
    list(JOIN folders " " folders) # They are used by the folder of this line.
  endif()
  foreach(folder ${folders})
    string(REPLACE "${parent}/*" ${folder} layer ${line})
    list(APPEND layers ${layer})
  endforeach()
endforeach()
foreach(layer ${layers})
  string(REGEX MATCH "^([a-z_/]+)[^:]*:(.*)" layer ${layer})
  set(folder ${CMAKE_MATCH_1})
  string(REPLACE " " ";rf_" lower "${CMAKE_MATCH_2}")
  string(REPLACE / _ lower "${lower}")
  string(REPLACE / _ name ${folder})
  file(GLOB files CONFIGURE_DEPENDS ${folder}/*.c)
  list(FILTER files EXCLUDE REGEX "/(cli/main|storage/rocks[^/]*)\\.c$")
  folder_library(rf_${name} FILES ${files} LINK ${lower} ${OUTSIDE_${name}})
  set(FILES_${name} ${files})
  if(NOT layer MATCHES "[(]shell[)]")
    list(APPEND PURE_FOLDERS ${folder})
  endif()
  if(NOT layer MATCHES "[(]shell[)]" OR folder STREQUAL "storage")
    list(APPEND CORE_FILES ${files})
  endif()
endforeach()

# RocksDB is a library of its own, so that the simulator and most tests do not link it.
file(GLOB files CONFIGURE_DEPENDS storage/rocks*.c)
folder_library(rf_storage_rocks FILES ${files}
  LINK rf_storage lib::ROCKSDB Threads::Threads ${CMAKE_DL_LIBS})

# Make the static libraries call __wrap_NAME of `library` in place of each function NAME.
function(wrap_calls library)
  foreach(name ${ARGN})
    target_link_options(${library} INTERFACE LINKER:--wrap=${name} LINKER:--undefined=__wrap_${name})
  endforeach()
endfunction()
wrap_calls(rf_node_io pread readahead write) # node/io/disk_wait.c
wrap_calls(rf_storage_rocks pthread_cond_timedwait) # storage/rocks_clock.c
if(ROCKSDB_IS_STATIC)
  wrap_calls(rf_storage_rocks _ZN7rocksdb6crc32c6ExtendEjPKcm) # storage/rocks_crc.c
endif()

# Embed the files of the web console in the program.
file(GLOB CONSOLE_FILES CONFIGURE_DEPENDS node/http/console/*)
add_custom_command(OUTPUT ${CMAKE_BINARY_DIR}/node/assets.inc
  COMMAND ${CMAKE_COMMAND} "-DFROM=${CONSOLE_FILES};${CHART_JS_COPY}"
          -DTO=${CMAKE_BINARY_DIR}/node/assets.inc -P ${CMAKE_SOURCE_DIR}/cmake/embed.cmake
  DEPENDS ${CONSOLE_FILES} ${CHART_JS_COPY} cmake/embed.cmake VERBATIM)
target_sources(rf_node_http PRIVATE ${CMAKE_BINARY_DIR}/node/assets.inc)
target_include_directories(rf_node_http PRIVATE ${CMAKE_BINARY_DIR})

add_executable(ringfort cli/main.c)
target_link_libraries(ringfort PRIVATE rf_cli ${ALLOCATOR})
target_compile_options(ringfort PRIVATE ${HARDENING})
target_link_options(ringfort PRIVATE ${HARDENING_LINK})

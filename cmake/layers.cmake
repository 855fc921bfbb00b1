# Hardening of the shipped code. _FORTIFY_SOURCE needs optimisation and hides calls from sanitizers. It also
# makes glibc warn about results that are cast to void; the other builds still check unused results.
set(HARDENING_LINK -pie LINKER:-z,relro LINKER:-z,now LINKER:-z,noexecstack)
if(NOT CMAKE_C_FLAGS MATCHES "-fsanitize" AND (CMAKE_C_FLAGS MATCHES "-O[23s]" OR CMAKE_BUILD_TYPE MATCHES "Rel"))
  set(HARDENING -fPIE -fstack-protector-strong -fstack-clash-protection -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2
                -Wno-unused-result)
endif()

# Define the library of one folder, which links only lower layers. New files are found by globbing.
function(folder_library name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" "" "FILES;LINK")
  if(NOT arg_FILES)
    add_library(${name} INTERFACE)
    target_link_libraries(${name} INTERFACE ${arg_LINK})
  else()
    add_library(${name} STATIC ${arg_FILES})
    target_link_libraries(${name} PUBLIC ${arg_LINK})
    target_compile_options(${name} PRIVATE ${HARDENING})
  endif()
endfunction()

file(GLOB BASE_FILES CONFIGURE_DEPENDS base/*.c)
file(GLOB RING_FILES CONFIGURE_DEPENDS ring/*.c)
file(GLOB GOSSIP_FILES CONFIGURE_DEPENDS gossip/*.c)
file(GLOB_RECURSE QUORUM_FILES CONFIGURE_DEPENDS quorum/*.c)
file(GLOB STORAGE_FILES CONFIGURE_DEPENDS storage/*.c)
file(GLOB_RECURSE NODE_FILES CONFIGURE_DEPENDS node/*.c)

set(STORAGE_ROCKS_FILES ${STORAGE_FILES})
list(FILTER STORAGE_ROCKS_FILES INCLUDE REGEX "/rocks[^/]*$")
list(FILTER STORAGE_FILES EXCLUDE REGEX "/rocks[^/]*$")

# These folders are the shell, which uses the operating system. The rest of node/ is pure.
file(GLOB NODE_SHELL_FILES CONFIGURE_DEPENDS node/systemd/*.c
  node/http/*.c node/tls/*.c node/thread/*.c
  node/io/*.c node/backup/*.c node/bench/*.c node/bulk/*.c
  node/import/*.c node/cli/*.c)
set(NODE_PURE_FILES ${NODE_FILES})
list(REMOVE_ITEM NODE_PURE_FILES ${NODE_SHELL_FILES})
set(NODE_MAIN_FILES ${NODE_SHELL_FILES})
list(FILTER NODE_MAIN_FILES INCLUDE REGEX "/main\\.c$")
list(FILTER NODE_SHELL_FILES EXCLUDE REGEX "/main\\.c$")

set(BASE_LIBRARIES PkgConfig::XXHASH OpenSSL::Crypto ${MSGPACK_LIBRARY})
folder_library(rf_base FILES ${BASE_FILES} LINK ${BASE_LIBRARIES})
folder_library(rf_ring FILES ${RING_FILES} LINK rf_base)
folder_library(rf_gossip FILES ${GOSSIP_FILES} LINK rf_base)
folder_library(rf_storage_memory FILES ${STORAGE_FILES} LINK rf_base)
folder_library(rf_storage_rocks FILES ${STORAGE_ROCKS_FILES}
  LINK rf_storage_memory rocksdb_static stdc++ m Threads::Threads ${CMAKE_DL_LIBS})

# Each folder of quorum/ is a library that links only the one below it, so a test of one folder fails
# to link if that folder calls upward.
set(below rf_ring)
foreach(folder record env vnode notify blob replica coordinator txn multikey transfer repair scrub snapshot)
  file(GLOB files CONFIGURE_DEPENDS quorum/${folder}/*.c)
  folder_library(rf_quorum_${folder} FILES ${files} LINK ${below})
  set(below rf_quorum_${folder})
endforeach()
file(GLOB files CONFIGURE_DEPENDS quorum/*.c)
folder_library(rf_quorum FILES ${files} LINK ${below})

folder_library(rf_node_pure FILES ${NODE_PURE_FILES}
  LINK rf_quorum rf_gossip rf_ring rf_base PkgConfig::LUA m)
folder_library(rf_node FILES ${NODE_SHELL_FILES}
  LINK rf_node_pure rf_storage_rocks PkgConfig::UV PkgConfig::INIH PkgConfig::HIREDIS
       PkgConfig::MICROHTTPD OpenSSL::SSL)

# Embed the files of the web console in the program.
find_file(CHART_JS chart.min.js PATHS /usr/share/javascript/chart.js NO_DEFAULT_PATH REQUIRED)
file(GLOB CONSOLE_FILES CONFIGURE_DEPENDS node/http/console/*)
add_custom_command(OUTPUT ${CMAKE_BINARY_DIR}/node/assets.inc
  COMMAND ${CMAKE_COMMAND} "-DFROM=${CONSOLE_FILES};${CHART_JS}"
          -DTO=${CMAKE_BINARY_DIR}/node/assets.inc -P ${CMAKE_SOURCE_DIR}/cmake/embed.cmake
  DEPENDS ${CONSOLE_FILES} ${CHART_JS} cmake/embed.cmake VERBATIM)
target_sources(rf_node PRIVATE ${CMAKE_BINARY_DIR}/node/assets.inc)
target_include_directories(rf_node PRIVATE ${CMAKE_BINARY_DIR})

if(NODE_MAIN_FILES)
  add_executable(ringfort ${NODE_MAIN_FILES})
  target_link_libraries(ringfort PRIVATE rf_node ${ALLOCATOR})
  target_compile_options(ringfort PRIVATE ${HARDENING})
  target_link_options(ringfort PRIVATE ${HARDENING_LINK})
endif()

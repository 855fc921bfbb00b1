# Find the third-party libraries. packages.txt lists their Debian packages and their purpose.
find_package(PkgConfig REQUIRED)
find_package(OpenSSL REQUIRED)
find_package(Threads REQUIRED)
pkg_check_modules(UV REQUIRED IMPORTED_TARGET libuv)
pkg_check_modules(XXHASH REQUIRED IMPORTED_TARGET libxxhash)
pkg_check_modules(HIREDIS REQUIRED IMPORTED_TARGET hiredis)
pkg_check_modules(MICROHTTPD REQUIRED IMPORTED_TARGET libmicrohttpd)
pkg_check_modules(INIH REQUIRED IMPORTED_TARGET inih)
pkg_check_modules(LUA REQUIRED IMPORTED_TARGET lua5.1 lua5.1-bitop)
pkg_check_modules(CHECK REQUIRED IMPORTED_TARGET check)
pkg_check_modules(JANSSON IMPORTED_TARGET jansson) # Optional: only one test needs it.
find_path(MSGPACK_INCLUDE msgpack.h REQUIRED)
find_library(MSGPACK_LIBRARY NAMES msgpackc msgpack-c REQUIRED)

# The shipped program uses jemalloc (node/io/memory_budget.c). Sanitizers bring their own allocator.
if(NOT CMAKE_C_FLAGS MATCHES "-fsanitize")
  find_library(JEMALLOC NAMES libjemalloc_pic.a REQUIRED)
  set(ALLOCATOR "$<LINK_LIBRARY:WHOLE_ARCHIVE,${JEMALLOC}>")
endif()

# RocksDB and its compression libraries are linked statically. A write then costs a third less CPU
# than with the shared library, and the program does not need RocksDB at run time.
add_library(rocksdb_static INTERFACE)
if(CMAKE_C_FLAGS MATCHES "-fsanitize=thread")
  # RocksDB is not instrumented. ThreadSanitizer can ignore it only if it is a shared library
  # (ignore_noninstrumented_modules in the test preset).
  find_library(ROCKS_shared NAMES librocksdb.so REQUIRED)
  target_link_libraries(rocksdb_static INTERFACE ${ROCKS_shared})
else()
  foreach(name rocksdb snappy lz4 zstd bz2 z)
    find_library(ROCKS_${name} NAMES lib${name}.a REQUIRED)
    target_link_libraries(rocksdb_static INTERFACE ${ROCKS_${name}})
  endforeach()
endif()

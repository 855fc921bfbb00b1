# Find the third-party libraries. packages.txt lists their Debian packages and their purpose.
# A shared library replaces a static one that the distribution does not ship.
find_package(PkgConfig REQUIRED)
find_package(OpenSSL REQUIRED)
find_package(Threads REQUIRED)
pkg_check_modules(UV REQUIRED IMPORTED_TARGET libuv)
pkg_check_modules(XXHASH REQUIRED IMPORTED_TARGET libxxhash)
pkg_check_modules(HIREDIS REQUIRED IMPORTED_TARGET hiredis)
pkg_check_modules(MICROHTTPD REQUIRED IMPORTED_TARGET libmicrohttpd)
pkg_check_modules(LUA REQUIRED IMPORTED_TARGET lua5.1 lua5.1-bitop)
pkg_check_modules(CHECK REQUIRED IMPORTED_TARGET check)
pkg_check_modules(JANSSON REQUIRED IMPORTED_TARGET jansson)
find_path(MSGPACK_INCLUDE msgpack.h REQUIRED)
find_library(MSGPACK_LIBRARY NAMES msgpackc msgpack-c REQUIRED)
find_library(ZSTD_LIBRARY NAMES libzstd.a zstd REQUIRED)
find_library(ZLIB_LIBRARY NAMES libz.a z REQUIRED)

# The shipped program uses jemalloc (node/io/memory_budget.c). Sanitizers bring their own allocator.
if(NOT CMAKE_C_FLAGS MATCHES "-fsanitize")
  find_library(JEMALLOC NAMES libjemalloc_pic.a jemalloc REQUIRED)
  set(ALLOCATOR -Wl,--push-state,--whole-archive,--no-as-needed ${JEMALLOC} -Wl,--pop-state)
endif()

# RocksDB and its compression libraries are linked statically. A write then costs a third less CPU
# than with the shared library, and the program does not need RocksDB at run time.
add_library(rocksdb_static INTERFACE)
set(ROCKSDB_PREFIX "" CACHE PATH "A conda environment with rocksdb and libstdcxx-devel, in place of the system's RocksDB")
set(CXX_LIBRARY stdc++)
if(CMAKE_C_FLAGS MATCHES "-fsanitize=thread")
  # RocksDB is not instrumented. ThreadSanitizer can ignore it only if it is a shared library
  # (ignore_noninstrumented_modules in the test preset).
  find_library(ROCKS_shared NAMES librocksdb.so REQUIRED)
  target_link_libraries(rocksdb_static INTERFACE ${ROCKS_shared})
else()
  foreach(name rocksdb snappy lz4 zstd bz2 z)
    find_library(ROCKS_${name} NAMES lib${name}.a ${name} REQUIRED)
  endforeach()
  if(ROCKSDB_PREFIX)
    set(ROCKS_rocksdb ${ROCKSDB_PREFIX}/lib/librocksdb.a)
    # That build needs a newer C++ library than Debian 12 has.
    file(GLOB CXX_LIBRARY ${ROCKSDB_PREFIX}/lib/gcc/*/*/libstdc++.a)
    if(NOT EXISTS ${ROCKS_rocksdb} OR NOT CXX_LIBRARY)
      message(FATAL_ERROR "${ROCKSDB_PREFIX} lacks librocksdb.a or libstdc++.a")
    endif()
    # Its assembler marks `push SYMBOL@GOTPCREL` as relaxable. GNU ld 2.40 takes that instruction for an
    # indirect call, and rewrites it into a call of the data, on which a compaction crashes.
    target_link_options(rocksdb_static INTERFACE LINKER:--no-relax)
    # Only RocksDB's headers come from there, and not those of the other libraries.
    file(MAKE_DIRECTORY ${CMAKE_BINARY_DIR}/conda)
    file(CREATE_LINK ${ROCKSDB_PREFIX}/include/rocksdb ${CMAKE_BINARY_DIR}/conda/rocksdb SYMBOLIC)
    target_include_directories(rocksdb_static SYSTEM INTERFACE ${CMAKE_BINARY_DIR}/conda)
  endif()
  target_link_libraries(rocksdb_static INTERFACE
    ${ROCKS_rocksdb} ${ROCKS_snappy} ${ROCKS_lz4} ${ROCKS_zstd} ${ROCKS_bz2} ${ROCKS_z})
endif()
target_link_libraries(rocksdb_static INTERFACE ${CXX_LIBRARY} m)

/* storage/rocks_crc.c - lets RocksDB compute CRC-32C with the processor's instruction.
 *
 * RocksDB checksums every byte of its write-ahead log and of its blob files. It uses the
 * instruction of x86 only if all of it was compiled for SSE 4.2, which the builds of distributions
 * are not. The linker therefore passes the calls of rocksdb::crc32c::Extend through this file
 * (cmake/layers.cmake). The checksums are the same. */
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#ifdef __x86_64__
#include <nmmintrin.h>
#endif

/* The linker's option --wrap dictates the names of these symbols. */
uint32_t rocks_crc_extend_in_library(uint32_t crc, const uint8_t *data,
                                     size_t size) __asm__("__real__ZN7rocksdb6crc32c6ExtendEjPKcm");
__attribute__((used)) uint32_t
rocks_crc_extend(uint32_t crc, const uint8_t *data,
                 size_t size) __asm__("__wrap__ZN7rocksdb6crc32c6ExtendEjPKcm");

#ifdef __x86_64__
__attribute__((target("sse4.2"))) static uint32_t
extend_in_hardware(uint32_t crc, const uint8_t *data, size_t size)
{
    uint64_t state = ~crc, word;
    size_t at = 0;

    for (; size - at >= sizeof(word); at += sizeof(word)) {
        memcpy(&word, data + at, sizeof(word));
        state = _mm_crc32_u64(state, word);
    }
    for (; at < size; at++) {
        state = _mm_crc32_u8((uint32_t)state, data[at]);
    }
    return ~(uint32_t)state;
}
#endif

uint32_t rocks_crc_extend(uint32_t crc, const uint8_t *data, size_t size)
{
#ifdef __x86_64__
    if (__builtin_cpu_supports("sse4.2")) {
        return extend_in_hardware(crc, data, size);
    }
#endif
    return rocks_crc_extend_in_library(crc, data, size);
}

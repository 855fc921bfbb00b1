/* redis/rdb/crc64.c - the checksum of RDB files and DUMP payloads. */
#include "redis/rdb/crc64.h"

/* A CRC is linear, so the table entry of a byte is the XOR of the entries of its bits. */
#define BIT(i, bit, entry) (((uint64_t)(i) >> (bit) & 1) * UINT64_C(entry))
#define ENTRY(i)                                                                                   \
    (BIT(i, 0, 0x7ad870c830358979) ^ BIT(i, 1, 0xf5b0e190606b12f2) ^                               \
     BIT(i, 2, 0xc038e5739841b68f) ^ BIT(i, 3, 0xab28ecb46814fe75) ^                               \
     BIT(i, 4, 0x7d08ff3b88be6f81) ^ BIT(i, 5, 0xfa11fe77117cdf02) ^                               \
     BIT(i, 6, 0xdf7adabd7a6e2d6f) ^ BIT(i, 7, 0x95ac9329ac4bc9b5))
#define ENTRIES_4(i) ENTRY(i), ENTRY((i) + 1), ENTRY((i) + 2), ENTRY((i) + 3)
#define ENTRIES_16(i) ENTRIES_4(i), ENTRIES_4((i) + 4), ENTRIES_4((i) + 8), ENTRIES_4((i) + 12)
#define ENTRIES_64(i)                                                                              \
    ENTRIES_16(i), ENTRIES_16((i) + 16), ENTRIES_16((i) + 32), ENTRIES_16((i) + 48)

static const uint64_t TABLE[256] = {ENTRIES_64(0), ENTRIES_64(64), ENTRIES_64(128),
                                    ENTRIES_64(192)};

uint64_t crc64_update(uint64_t crc, struct bytes bytes)
{
    for (size_t i = 0; i < bytes.size; i++) {
        crc = TABLE[(crc ^ bytes.data[i]) & 0xff] ^ (crc >> 8);
    }
    return crc;
}

/* Return the product of two polynomials modulo that of the CRC. The highest bit stands for 1. */
static uint64_t multiply(uint64_t a, uint64_t b)
{
    uint64_t product = 0;

    for (; a != 0; a <<= 1) {
        product ^= a >> 63 != 0 ? b : 0;
        b = (b >> 1) ^ ((b & 1) != 0 ? TABLE[128] : 0);
    }
    return product;
}

/* Each zero byte multiplies the checksum by x^8. */
uint64_t crc64_append_zeros(uint64_t crc, uint64_t size)
{
    for (uint64_t power = (uint64_t)1 << 55; size != 0; size >>= 1) {
        if ((size & 1) != 0) {
            crc = multiply(crc, power);
        }
        power = multiply(power, power);
    }
    return crc;
}

/* tests/unit/storage/test_rocks_crc.c - compares the CRC-32C that RocksDB's calls get with its
 * definition. A different one would make the logs of other builds and machines unreadable. */
#include "base/prng.h"
#include "tests/lib/unit.h"

enum { SIZE = 40000, SHORT_SIZE_MAX = 70, ALIGNMENTS = 8 };

/* This is rocksdb::crc32c::Extend. The linker redirects this call like those of RocksDB. */
uint32_t crc_extend(uint32_t crc, const uint8_t *data,
                    size_t size) __asm__("_ZN7rocksdb6crc32c6ExtendEjPKcm");

static uint32_t crc_by_bits(const uint8_t *data, size_t size)
{
    uint32_t crc = UINT32_MAX;

    for (size_t bit = 0; bit < 8 * size; bit++) {
        bool is_odd = ((crc ^ (uint32_t)data[bit / 8] >> bit % 8) & 1) != 0;
        crc = is_odd ? crc >> 1 ^ 0x82f63b78U : crc >> 1;
    }
    return ~crc;
}

static void fill(uint8_t data[SIZE])
{
    struct prng prng;

    prng_init(&prng, 1);
    for (size_t i = 0; i < SIZE; i++) {
        data[i] = (uint8_t)prng_next(&prng);
    }
}

TEST(the_checksum_of_the_digits_is_the_standard_check_value)
{
    ck_assert_uint_eq(crc_extend(0, (const uint8_t *)"123456789", 9), 0xe3069283U);
}

TEST(the_checksum_is_right_for_each_size_and_alignment)
{
    uint8_t data[SIZE];

    fill(data);
    for (size_t at = 0; at < ALIGNMENTS; at++) {
        for (size_t size = 0; size <= SHORT_SIZE_MAX; size++) {
            ck_assert_uint_eq(crc_extend(0, data + at, size), crc_by_bits(data + at, size));
        }
        ck_assert_uint_eq(crc_extend(0, data + at, SIZE - at), crc_by_bits(data + at, SIZE - at));
    }
}

TEST(a_checksum_can_be_extended_from_any_position)
{
    uint8_t data[SIZE];

    fill(data);
    uint32_t whole = crc_by_bits(data, SIZE);
    for (size_t at = 0; at <= SHORT_SIZE_MAX; at++) {
        ck_assert_uint_eq(crc_extend(crc_extend(0, data, at), data + at, SIZE - at), whole);
    }
}

UNIT_MAIN(the_checksum_of_the_digits_is_the_standard_check_value,
          the_checksum_is_right_for_each_size_and_alignment,
          a_checksum_can_be_extended_from_any_position)

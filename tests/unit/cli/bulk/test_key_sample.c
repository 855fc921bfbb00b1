/* tests/unit/cli/bulk/test_key_sample.c - tests the sample of written keys. */
#include "cli/bulk/key_sample.h"

#include "tests/lib/unit.h"

TEST(a_full_sample_keeps_the_first_keys_and_some_of_every_period)
{
    enum { COUNT = 8 * KEY_SAMPLE_COUNT_MAX, PERIOD = 1024 };
    unsigned first_count = 0, count = 0;
    bool has_period[COUNT / PERIOD] = {false};
    struct key_sample sample;
    struct sampled_key key;

    key_sample_init(&sample);
    for (uint32_t i = 0; i < 2 * COUNT; i++) {
        uint32_t number = i % COUNT;
        key_sample_add(&sample, (struct sampled_key){.database = number >= COUNT / 2,
                                                     .name = {(uint8_t *)&number, sizeof(number)},
                                                     .expiry_ms = number});
    }
    for (struct reader in = reader_of(buf_bytes(&sample.keys)); key_sample_next(&in, &key);) {
        ck_assert(key.is_first == (key.expiry_ms % (COUNT / 2) < KEY_SAMPLE_FIRST_COUNT));
        first_count += key.is_first;
        has_period[key.expiry_ms / PERIOD] = true;
        count++;
    }
    ck_assert_uint_eq(first_count, 2 * KEY_SAMPLE_FIRST_COUNT);
    ck_assert(!key_sample_has_all(&sample));
    ck_assert_uint_le(count, KEY_SAMPLE_COUNT_MAX);
    ck_assert(memchr(has_period, false, sizeof(has_period)) == NULL);
    key_sample_release(&sample);
}

UNIT_MAIN(a_full_sample_keeps_the_first_keys_and_some_of_every_period)

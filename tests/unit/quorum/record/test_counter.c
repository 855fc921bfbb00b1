/* tests/unit/quorum/record/test_counter.c - number formats, and the value that a key with counters
 * shows.
 *
 * test_model_replay.c checks the interaction with other versions against the model. */
#include "quorum/record/counter.h"

#include "base/prng.h"
#include "tests/lib/unit.h"

#include <string.h>

enum { NOW_MS = 1000 };

static struct version version_at(uint64_t actor, uint64_t counter, uint8_t kind, uint64_t timestamp,
                                 const char *payload)
{
    struct bytes text = bytes_of(payload);

    return (struct version){.dot = {actor, counter},
                            .kind = kind,
                            .timestamp = timestamp,
                            .payload = text,
                            .payload_size = text.size};
}

/* Return the value that the key shows, or NULL. */
static const char *shown(const struct version *versions, uint32_t count, struct arena *arena)
{
    struct object object;
    struct dotset vector;
    struct version out;

    object_init(&object);
    dotset_init(&vector);
    for (uint32_t i = 0; i < count; i++) {
        (void)object_insert(&object, &vector, &versions[i], arena);
    }
    if (!object_visible_value(&object, NOW_MS, arena, &out)) {
        return NULL;
    }
    return arena_printf(arena, "%.*s", (int)out.payload.size, (const char *)out.payload.data);
}

TEST(a_value_is_incremented_as_redis_does)
{
    /* The last column is the reply of redis-server 7.0.15. */
    static const struct {
        const char *value, *amount;
        enum number_error error;
        const char *result;
    } FLOATS[] =
        {
            {"10.5", "0.1", NUMBER_OK, "10.6"},
            {"5.0e3", "200", NUMBER_OK, "5200"},
            {"1234.1", "-3", NUMBER_OK, "1231.09999999999999998"},
            {"0.1", "-0.3", NUMBER_OK, "-0.2"},
            {"-1", "1", NUMBER_OK, "0"},
            {"99.9", "0.1", NUMBER_OK, "100"},
            {"1e20", "1", NUMBER_OK, "100000000000000000000"},
            {"inf", "1", NUMBER_NOT_FINITE, NULL},
            {"x", "1", NUMBER_NOT_FLOAT, NULL},
            {" 1", "1", NUMBER_NOT_FLOAT, NULL},
            {"1", "1 ", NUMBER_NOT_FLOAT, NULL},
            {"", "1", NUMBER_NOT_FLOAT, NULL},
            /* With 113 bits, or with two roundings, these have other results. */
            {"1.0001e3", "0.1", NUMBER_OK, "1000.19999999999999996"},
            {"0x1p64", "1", NUMBER_OK, "18446744073709551616"},
            {"0x1p64", "0x1.000000000000001p0", NUMBER_OK, "18446744073709551618"},
            {"18446744073709551617.000000000000000001", "0", NUMBER_OK, "18446744073709551618"},
            {"-18446744073709551618.999999999999999999", "0", NUMBER_OK, "-18446744073709551618"},
            {"0x1p-16446", "1", NUMBER_NOT_FLOAT, NULL},
            {"0x1.ffffffffffffffffp16383", "0", NUMBER_NOT_FLOAT, NULL},
        },
      INTEGERS[] = {
          {"-1", "1", NUMBER_OK, "0"},
          {"9223372036854775806", "1", NUMBER_OK, "9223372036854775807"},
          {"9223372036854775807", "1", NUMBER_OVERFLOW, NULL},
          {"-9223372036854775808", "-1", NUMBER_OVERFLOW, NULL},
          {"01", "1", NUMBER_NOT_INTEGER, NULL},
          {"1.0", "1", NUMBER_NOT_INTEGER, NULL},
          {"9223372036854775808", "-1", NUMBER_NOT_INTEGER, NULL},
      };
    struct arena arena;

    arena_init(&arena, 4096);
    for (size_t i = 0; i < ARRAY_COUNT(FLOATS) + ARRAY_COUNT(INTEGERS); i++) {
        bool is_float = i < ARRAY_COUNT(FLOATS);
        const char *value = is_float ? FLOATS[i].value : INTEGERS[i - ARRAY_COUNT(FLOATS)].value;
        const char *amount = is_float ? FLOATS[i].amount : INTEGERS[i - ARRAY_COUNT(FLOATS)].amount;
        const char *result = is_float ? FLOATS[i].result : INTEGERS[i - ARRAY_COUNT(FLOATS)].result;
        enum number_error error =
            is_float ? FLOATS[i].error : INTEGERS[i - ARRAY_COUNT(FLOATS)].error;
        struct bytes out;
        ck_assert_int_eq((is_float ? number_increment_float : number_increment)(
                             bytes_of(value), bytes_of(amount), &arena, &out),
                         error);
        ck_assert_msg(error != NUMBER_OK || bytes_equal(out, bytes_of(result)), "%s + %s = %.*s",
                      value, amount, (int)out.size, (const char *)out.data);
    }
    arena_release(&arena);
}
END_TEST

/* Return `number` / 1000 as text, without trailing zeros. */
static struct bytes thousandths(long long number, struct arena *arena)
{
    long long size = llabs(number);
    char *text =
        arena_printf(arena, "%s%lld.%03lld", number < 0 ? "-" : "", size / 1000, size % 1000);
    size_t length = strlen(text);

    while (text[length - 1] == '0') {
        length--;
    }
    length -= text[length - 1] == '.';
    return (struct bytes){(const uint8_t *)text, length};
}

TEST(sums_are_exact_in_any_order)
{
    struct arena arena;
    struct prng prng;

    arena_init(&arena, 4096);
    prng_init(&prng, 1);
    for (int i = 0; i < 20000; i++) {
        uint64_t range = i % 2 == 0 ? 3000 : 3000000000000;
        long long a = (long long)prng_below(&prng, range) - (long long)range / 2;
        long long b = (long long)prng_below(&prng, range) - (long long)range / 2;
        struct bytes x = thousandths(a, &arena), y = thousandths(b, &arena);
        ck_assert(bytes_equal(number_add(x, y, &arena), thousandths(a + b, &arena)));
        ck_assert(bytes_equal(number_add(y, x, &arena), thousandths(a + b, &arena)));
        ck_assert(bytes_equal(number_subtract(x, y, &arena), thousandths(a - b, &arena)));
        arena_reset(&arena);
    }
    ck_assert(bytes_equal(number_add(bytes_of("word"), bytes_of("1.5"), &arena), bytes_of("1.5")));
    struct bytes most = bytes_of("9223372036854775807");
    ck_assert(bytes_equal(number_add(most, most, &arena), bytes_of("18446744073709551614")));
    arena_release(&arena);
}
END_TEST

TEST(a_key_shows_its_value_plus_all_counters)
{
    struct arena arena;
    struct version set = version_at(1, 1, VERSION_VALUE, 50, "10");
    struct version a = version_at(2, 1, VERSION_COUNTER, 50, "3");
    struct version b = version_at(3, 1, VERSION_COUNTER, 50, "-1");
    struct version later = version_at(2, 2, VERSION_COUNTER, 50, "5");
    struct version deleted = version_at(4, 1, VERSION_TOMBSTONE, 60, "");
    struct version word = version_at(4, 1, VERSION_VALUE, 60, "word");

    arena_init(&arena, 4096);
    ck_assert_str_eq(shown((struct version[]){set}, 1, &arena), "10");
    ck_assert_str_eq(shown((struct version[]){a}, 1, &arena), "3");
    ck_assert_str_eq(shown((struct version[]){set, a, b}, 3, &arena), "12");
    ck_assert_str_eq(shown((struct version[]){b, set, later, a}, 4, &arena), "14");
    ck_assert_ptr_null(shown((struct version[]){a, set, deleted, later}, 4, &arena));
    ck_assert_str_eq(shown((struct version[]){a, word, b}, 3, &arena), "word");
    arena_release(&arena);
}
END_TEST

TEST(counters_end_with_their_value)
{
    struct arena arena;
    struct version set = version_at(1, 1, VERSION_VALUE, 50, "10");
    struct version counter = version_at(2, 1, VERSION_COUNTER, 50, "3");
    struct version fresh = version_at(3, 1, VERSION_COUNTER, 70, "1");
    struct object object = {.versions = (struct version[]){set, counter}, .versions_count = 2};

    arena_init(&arena, 4096);
    set.expiry_ms = counter.expiry_ms = NOW_MS;
    object.versions[0] = set;
    object.versions[1] = counter;
    ck_assert_ptr_nonnull(object_winner(&object, NOW_MS - 1));
    ck_assert_ptr_null(object_winner(&object, NOW_MS));
    ck_assert(object_has_hidden(&object, NOW_MS));
    /* Only the value expires, not its counters. */
    ck_assert_uint_eq(object_expire(&object, NOW_MS, &arena), 1);
    ck_assert_ptr_null(object_winner(&object, NOW_MS));
    ck_assert_str_eq(shown((struct version[]){set, counter, fresh}, 3, &arena), "1");
    /* The counter's value has been collected. */
    ck_assert_ptr_null(shown((struct version[]){counter}, 1, &arena));
    arena_release(&arena);
}
END_TEST

TEST(an_increment_adds_to_the_sum_of_its_own_actor)
{
    struct arena arena;
    struct version versions[] = {
        version_at(1, 1, VERSION_VALUE, 50, "10"),
        version_at(2, 7, VERSION_COUNTER, 50, "3"),
        version_at(3, 1, VERSION_COUNTER, 50, "-1"),
    };
    struct object object = {.versions = versions, .versions_count = ARRAY_COUNT(versions)};
    struct increment increment = {.amount = bytes_of("5"), .actor = 2, .wall_ms = NOW_MS};
    struct counter_update counted;

    arena_init(&arena, 4096);
    ck_assert_int_eq(object_increment(&object, &increment, &arena, &counted), NUMBER_OK);
    ck_assert(bytes_equal(counted.value, bytes_of("17")));
    ck_assert(bytes_equal(counted.sum, bytes_of("8")));
    ck_assert_uint_eq(counted.timestamp, 50);
    ck_assert_uint_eq(counted.own_count, 1);
    ck_assert_uint_eq(counted.own[0].counter, 7);
    increment.actor = 9; /* After a crash the node has a new actor, whose sum starts at 0. */
    increment.is_float = true;
    increment.amount = bytes_of("0.5");
    ck_assert_int_eq(object_increment(&object, &increment, &arena, &counted), NUMBER_OK);
    ck_assert(bytes_equal(counted.value, bytes_of("12.5")));
    ck_assert(bytes_equal(counted.sum, bytes_of("0.5")));
    ck_assert_uint_eq(counted.own_count, 0);
    versions[0].payload = bytes_of("ten");
    ck_assert_int_eq(object_increment(&object, &increment, &arena, &counted), NUMBER_NOT_FLOAT);
    arena_release(&arena);
}
END_TEST

TEST(an_expired_counter_ttl_ends_all_earlier_counters)
{
    struct arena arena;
    struct version a = version_at(2, 1, VERSION_COUNTER, 50, "3");
    struct version unseen = version_at(3, 1, VERSION_COUNTER, 70, "1");
    struct version after = version_at(4, 1, VERSION_COUNTER, (uint64_t)NOW_MS << 16, "7");
    struct version set = version_at(5, 1, VERSION_VALUE, 60, "20");
    struct object object = {.versions = &a, .versions_count = 1};
    struct version ttl, next;

    arena_init(&arena, 4096);
    ck_assert_ptr_eq(object_ttl_base(&object, NOW_MS - 1, &arena, &ttl), &ttl);
    ck_assert_uint_eq(ttl.timestamp, 50);
    ttl.dot = (struct dot){1, 1};
    ttl.expiry_ms = NOW_MS;
    struct version held[] = {ttl, a, unseen};
    object = (struct object){.versions = held, .versions_count = 3};
    ck_assert_int_eq(object_expiry(&object, object_winner(&object, NOW_MS - 1)), NOW_MS);
    ck_assert_ptr_eq(object_ttl_base(&object, NOW_MS - 1, &arena, &next), &held[0]);
    held[0].expiry_ms = INT64_MAX;
    ck_assert_int_eq(object_expiry(&object, object_winner(&object, NOW_MS)), INT64_MAX);
    held[0].expiry_ms = NOW_MS;
    ck_assert_ptr_null(object_winner(&object, NOW_MS));
    ck_assert(object_has_hidden(&object, NOW_MS));
    ck_assert_str_eq(shown((struct version[]){ttl, a, unseen, after}, 4, &arena), "7");
    /* A live value overrides the counter TTL. */
    ck_assert_str_eq(shown((struct version[]){ttl, set, unseen}, 3, &arena), "21");
    struct version beside[] = {ttl, set, unseen};
    object = (struct object){.versions = beside, .versions_count = 3};
    /* Deleting the counter TTL would also delete the value. */
    ck_assert(!object_has_hidden(&object, NOW_MS));

    struct version again[] = {ttl, after};
    object = (struct object){.versions = again, .versions_count = 2};
    ck_assert_int_eq(object_expiry(&object, object_winner(&object, NOW_MS)), 0);
    ck_assert_ptr_eq(object_ttl_base(&object, NOW_MS, &arena, &next), &next);
    next.dot = (struct dot){1, 2};
    next.expiry_ms = 2 * NOW_MS;
    /* A second counter TTL replaces the first, and the expired counters stay deleted. */
    ck_assert_str_eq(shown((struct version[]){ttl, a, after, next, unseen}, 5, &arena), "7");
    arena_release(&arena);
}
END_TEST

UNIT_MAIN(a_value_is_incremented_as_redis_does, sums_are_exact_in_any_order,
          a_key_shows_its_value_plus_all_counters, counters_end_with_their_value,
          an_increment_adds_to_the_sum_of_its_own_actor,
          an_expired_counter_ttl_ends_all_earlier_counters)

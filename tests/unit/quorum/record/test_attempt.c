/* tests/unit/quorum/record/test_attempt.c - the encodings of an attempt, and its quorums. */
#include "quorum/record/attempt.h"

#include "quorum/record/key.h"
#include "ring/membership/configuration.h"
#include "tests/lib/unit.h"

enum { PARTITIONS = 8 };

static struct arena arena;
static struct attempt_voter voters[4];
static struct attempt_group group;

/* Return a header whose partition moves from the voters 0, 1 and 2 to 1, 2 and 3. */
static struct attempt_header a_header(void)
{
    if (arena.block_size == 0) {
        arena_init(&arena, 1 << 16);
    }
    for (uint16_t i = 0; i < ARRAY_COUNT(voters); i++) {
        voters[i] = (struct attempt_voter){(uint16_t)(200 + i), i != 1, 300U + i, 400U + i};
    }
    group = (struct attempt_group){PARTITIONS - 1, 500, {{3, 2, {1, 2, 3}}, {3, 2, {0, 1, 2}}}};
    return (struct attempt_header){.id = {201, UINT64_MAX - 1},
                                   .is_two_round = true,
                                   .time_ms = 1750000000000,
                                   .voters = voters,
                                   .groups = &group,
                                   .voters_count = ARRAY_COUNT(voters),
                                   .groups_count = 1};
}

static struct attempt_item an_item(void)
{
    static const uint8_t REPLACED[16] = {[7] = 9, [15] = 1};

    (void)a_header();
    struct attempt_item item = {
        .key = key_encode(&arena, 1, BYTES_LITERAL("key")),
        .index = 1000,
        .group = 2,
        .reads = true,
        .writes = true,
        .is_exclusive = true,
        .was_live = true,
        .stamp = {5, {6, 7}, 8, 9},
        .read_rank = {10, {11, 12}, 13},
        .expiry_ms = 14,
        .stale_ms = 15,
        .version = {.kind = VERSION_VALUE, .expiry_ms = 16, .payload = BYTES_LITERAL("value")},
        .replaced = {REPLACED, sizeof(REPLACED)}};
    rank_assign(&item.version, (struct rank){10, {11, 12}, 14});
    return item;
}

static struct attempt_item a_job(void)
{
    struct attempt_item item = an_item();

    item.key = key_of_job(&arena, 1, 2, 3);
    item.reads = false;
    item.job = (struct attempt_job){4, 5, 6};
    return item;
}

static struct bytes encode_header(const struct attempt_header *header)
{
    struct buf out = arena_buf(&arena, 256);

    attempt_header_encode(header, &out);
    return buf_bytes(&out);
}

static struct bytes encode_item(const struct attempt_item *item)
{
    struct buf out = arena_buf(&arena, 256);

    attempt_item_encode(item, &out);
    return buf_bytes(&out);
}

static bool is_header(struct bytes encoded)
{
    struct attempt_header header;

    if (!attempt_header_decode(encoded, PARTITIONS, &arena, &header)) {
        return false;
    }
    uint8_t *flags = mem_alloc_zero(header.voters_count, 1); /* The sanitizer checks the indexes. */
    ck_assert_ptr_nonnull(attempt_find_short_group(&header, flags, 1));
    mem_free(flags);
    return true;
}

static bool is_item(struct bytes encoded)
{
    struct reader in = reader_of(encoded);
    struct attempt_item item;

    return attempt_item_decode(&in, &item) && reader_done(&in);
}

TEST(a_header_and_an_item_are_decoded_as_they_were_encoded)
{
    struct attempt_header header = a_header(), decoded_header;
    const struct attempt_item items[] = {an_item(), a_job()};
    struct attempt_item decoded;

    ck_assert(attempt_header_decode(encode_header(&header), PARTITIONS, &arena, &decoded_header));
    ck_assert(bytes_equal(encode_header(&decoded_header), encode_header(&header)));
    ck_assert_uint_eq(decoded_header.voters[3].store_epoch, 303);
    for (size_t i = 0; i < ARRAY_COUNT(items); i++) {
        struct reader in = reader_of(encode_item(&items[i]));
        ck_assert(attempt_item_decode(&in, &decoded) && reader_done(&in));
        ck_assert(bytes_equal(encode_item(&decoded), encode_item(&items[i])));
        ck_assert(bytes_equal(decoded.version.payload, BYTES_LITERAL("value")));
        ck_assert_int_eq(rank_compare(rank_of(&decoded.version), rank_of(&items[i].version)), 0);
        in = reader_of(encode_item(&items[i]));
        attempt_item_decode_verified(&in, &decoded);
        ck_assert(reader_done(&in) && bytes_equal(encode_item(&decoded), encode_item(&items[i])));
    }
    ck_assert_uint_eq(decoded.job.end, 6);
}

/* No prefix is valid, and no change of one byte harms the decoder. */
static void damage(struct bytes encoded, bool (*is_valid)(struct bytes))
{
    static const uint8_t BYTES[] = {0, 1, 2, 4, 0x10, 0x7f, 0x80, 0xff};
    uint8_t *copy = memcpy(mem_alloc(encoded.size), encoded.data, encoded.size);

    ck_assert(is_valid(encoded));
    for (size_t at = 0; at < encoded.size; at++) {
        ck_assert(!is_valid((struct bytes){copy, at}));
        for (size_t i = 0; i < ARRAY_COUNT(BYTES); i++) {
            copy[at] = BYTES[i];
            (void)is_valid((struct bytes){copy, encoded.size});
        }
        copy[at] = encoded.data[at];
    }
    mem_free(copy);
}

TEST(damaged_input_is_rejected_or_harmless)
{
    const struct attempt_header header = a_header();
    const struct attempt_item item = an_item(), job = a_job();

    damage(encode_header(&header), is_header);
    damage(encode_item(&item), is_item);
    damage(encode_item(&job), is_item);
}

#define REJECTS_HEADER(change) (header = a_header(), change, !is_header(encode_header(&header)))
#define REJECTS_ITEM(change) (item = an_item(), change, !is_item(encode_item(&item)))

TEST(a_header_must_have_valid_quorums)
{
    struct attempt_header header;

    ck_assert(REJECTS_HEADER(header.voters_count = 0));
    ck_assert(REJECTS_HEADER(header.voters_count = 3));
    ck_assert(REJECTS_HEADER(header.groups_count = 0));
    ck_assert(REJECTS_HEADER(header.id.coordinator = CONFIGURATION_MEMBERS_MAX));
    ck_assert(REJECTS_HEADER(header.time_ms = -1));
    ck_assert(REJECTS_HEADER(voters[0].member = CONFIGURATION_MEMBERS_MAX));
    ck_assert(REJECTS_HEADER(group.partition = PARTITIONS));
    ck_assert(REJECTS_HEADER(group.sets[0] = (struct attempt_set){0}));
    ck_assert(REJECTS_HEADER(group.sets[1].quorum = 0));
    ck_assert(REJECTS_HEADER(group.sets[1].quorum = 4));
}

TEST(an_item_must_name_a_key_and_a_committed_rank)
{
    static const uint8_t ZERO_DOT[16];
    struct attempt_item item;

    ck_assert(REJECTS_ITEM(item.key = BYTES_LITERAL("key")));
    ck_assert(REJECTS_ITEM(item.key = key_encode_range_tombstone(&arena, 0, 0)));
    ck_assert(REJECTS_ITEM(item.key = key_of_job(&arena, 1, 2, 3))); /* A job is not read. */
    ck_assert(REJECTS_ITEM(item.version.revision = 0));
    ck_assert(REJECTS_ITEM(item.version.type = VALUE_TYPES_COUNT));
    ck_assert(REJECTS_ITEM(item.version.expiry_ms = -1));
    ck_assert(REJECTS_ITEM(item.replaced.size = 15));
    ck_assert(REJECTS_ITEM(item.replaced.data = ZERO_DOT));
}

TEST(a_dot_leaves_room_for_later_ones)
{
    (void)a_header();
    for (uint64_t excess = 0; excess < 2; excess++) {
        struct buf out = arena_buf(&arena, 64);
        struct attempt_dot dot = {7, {8, DOT_COUNTER_ISSUED_MAX + excess}};
        attempt_dot_encode(dot, &out);
        struct reader in = reader_of(buf_bytes(&out));
        ck_assert_int_eq(attempt_dot_decode(&in, &dot), excess == 0);
    }
}

TEST(a_moving_partition_needs_a_quorum_of_both_sets)
{
    (void)a_header();
    for (unsigned mask = 0; mask < 16; mask++) {
        const uint8_t flags[] = {mask & 1, mask >> 1 & 1, mask >> 2 & 1, mask >> 3 & 1};
        bool expected = replica_count(mask & 7) >= 2 && replica_count(mask & 14) >= 2;
        ck_assert_int_eq(attempt_group_has_quorum(&group, flags, 1), expected);
    }
    ck_assert(attempt_group_may_issue(&group, 0) && !attempt_group_may_issue(&group, 3));
}

UNIT_MAIN(a_header_and_an_item_are_decoded_as_they_were_encoded,
          damaged_input_is_rejected_or_harmless, a_header_must_have_valid_quorums,
          an_item_must_name_a_key_and_a_committed_rank, a_dot_leaves_room_for_later_ones,
          a_moving_partition_needs_a_quorum_of_both_sets)

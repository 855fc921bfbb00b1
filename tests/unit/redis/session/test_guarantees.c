/* tests/unit/redis/session/test_guarantees.c - read-your-writes, monotonic reads and the session
 * token. */
#include "quorum/record/key.h"
#include "redis/session/env.h"
#include "redis/session/guarantees.h"
#include "ring/slot.h"
#include "tests/lib/fakes/clients_fake.h"
#include "tests/lib/unit.h"

static const struct causal_token_binding CLUSTER = {
    .cluster_id = (const uint8_t *)"0123456789abcdef",
    .context_key = (const uint8_t *)"fedcba9876543210",
    .timestamp_max = UINT64_MAX};

static struct observation observation_of(uint64_t key, uint64_t timestamp, bool weak,
                                         unsigned flags)
{
    return (struct observation){
        .version = {.key = key,
                    .timestamp = timestamp,
                    .flags = (uint8_t)(flags | (weak ? OBSERVED_WEAK : 0U))}};
}

static bool accepts(const struct guarantees *guarantees, uint64_t key, uint64_t timestamp,
                    bool weak, bool absent)
{
    struct observation observation =
        observation_of(key, timestamp, weak, OBSERVED_PLAIN | (absent ? OBSERVED_ABSENT : 0U));

    return guarantees_check_read(guarantees, &observation) == READ_ACCEPT;
}

static void record(struct guarantees *guarantees, uint64_t key, uint64_t timestamp, bool weak,
                   bool on_all_replicas)
{
    struct observation observation = observation_of(key, timestamp, weak, OBSERVED_PLAIN);

    observation.on_all_replicas = on_all_replicas;
    guarantees_record(guarantees, &observation);
}

TEST(a_read_older_than_the_session_is_not_accepted)
{
    struct guarantees guarantees = {.count = 0};

    ck_assert(accepts(&guarantees, 1, 0, true, true));
    record(&guarantees, 1, 100, true, false);
    ck_assert(!accepts(&guarantees, 1, 99, true, false));
    ck_assert(!accepts(&guarantees, 1, 0, true, true));
    ck_assert(accepts(&guarantees, 1, 100, true, false));
    ck_assert(accepts(&guarantees, 2, 1, true, false));
    record(&guarantees, 1, 50, true, false); /* A late result. */
    ck_assert(!accepts(&guarantees, 1, 99, true, false));
    struct observation deleted = observation_of(1, 200, true, OBSERVED_ABSENT | OBSERVED_PLAIN);
    guarantees_record(&guarantees, &deleted);
    ck_assert(!accepts(&guarantees, 1, 100, true, false));
    ck_assert(accepts(&guarantees, 1, 0, true,
                      true)); /* After a delete, any missing value is acceptable. */
}

TEST(a_range_tombstone_drops_only_the_keys_in_its_range)
{
    struct arena arena;
    struct guarantees guarantees = {.count = 0};

    arena_init(&arena, 4096);
    struct bytes a = key_encode(&arena, 1, BYTES_LITERAL("a"));
    struct bytes b = key_encode(&arena, 1, BYTES_LITERAL("b"));
    record(&guarantees, guarantees_key_hash(a), 100, true, false);
    record(&guarantees, guarantees_key_hash(b), 100, true, false);
    guarantees_record_range_delete(&guarantees, key_encode_range_tombstone(&arena, 0, key_slot(a)),
                                   SLOTS_COUNT, 200);
    ck_assert_uint_eq(guarantees.count, 2); /* The range tombstone is for another database. */
    guarantees_record_range_delete(
        &guarantees, key_encode_range_tombstone(&arena, KEY_DATABASE_ALL, key_slot(a)), SLOTS_COUNT,
        200);
    ck_assert_uint_eq(guarantees.count, 1);
    ck_assert(!accepts(&guarantees, guarantees_key_hash(b), 50, false, false));
    guarantees_record_range_delete(&guarantees, key_encode_range_tombstone(&arena, 1, 0), 1, 200);
    ck_assert_uint_eq(guarantees.count, 0);
    arena_release(&arena);
}

TEST(linearizable_operations_need_no_session_check)
{
    struct guarantees guarantees = {.count = 0};

    record(&guarantees, 1, 100, false /* weak */, false);
    ck_assert(accepts(&guarantees, 1, 50, false, false));
    ck_assert(!accepts(&guarantees, 1, 50, true, false)); /* A weak read is checked. */
    record(&guarantees, 1, 101, true, false);
    ck_assert(!accepts(&guarantees, 1, 50, false,
                       false)); /* So is any read of a key that a weak operation has seen. */
}

TEST(a_fully_replicated_key_is_dropped)
{
    struct guarantees guarantees = {.count = 0};

    record(&guarantees, 1, 100, true, false);
    record(&guarantees, 1, 100, true, true /* settled */);
    ck_assert_uint_eq(guarantees.count, 0);
    record(&guarantees, 1, 100, true, false);
    record(&guarantees, 1, 90, true, true); /* A replicated older version proves nothing. */
    ck_assert(!accepts(&guarantees, 1, 99, true, false));
}

TEST(a_node_with_an_older_epoch_queries_all_replicas)
{
    struct guarantees guarantees = {.count = 0};
    struct observation observation = observation_of(1, 100, true, OBSERVED_PLAIN);

    observation.on_all_replicas = true;
    observation.epoch = 7;
    guarantees_record(&guarantees,
                      &observation); /* The version is on all replicas, so the key is dropped. */
    ck_assert_int_eq(guarantees_check_read(&guarantees, &observation), READ_ACCEPT);
    ck_assert_int_eq(guarantees_query_scope(&guarantees, 1, true, 7), QUERY_DEFAULT);
    observation.epoch = 6;
    ck_assert_int_eq(guarantees_check_read(&guarantees, &observation), READ_ALL);
    ck_assert_int_eq(guarantees_query_scope(&guarantees, 1, true, 6), QUERY_ALL);
    observation.version.flags = 0; /* A linearizable read needs no check. */
    ck_assert_int_eq(guarantees_check_read(&guarantees, &observation), READ_ACCEPT);
}

TEST(an_evicted_key_raises_the_floor)
{
    struct guarantees guarantees = {.count = 0};

    for (uint64_t i = 1; i <= GUARANTEES_KEYS_MAX + 2; i++) {
        record(&guarantees, i, 1000 + i, i % 2 == 0, false);
    }
    ck_assert_uint_eq(guarantees.floor, 1002);
    ck_assert_uint_eq(guarantees.floor_weak, 1002);
    ck_assert(!accepts(&guarantees, 1, 1001, true,
                       false)); /* The floor does not tell which key raised it. */
    ck_assert(accepts(&guarantees, 999, 1002, true, false));
    ck_assert(!accepts(&guarantees, 3, 1002, true, false));
}

TEST(a_counter_is_compared_by_digest)
{
    struct guarantees guarantees = {.count = 0};
    struct observation six = observation_of(1, 100, true, OBSERVED_MAJORITY);
    struct observation five = observation_of(1, 100, true, 0);

    six.version.digest = guarantees_digest(BYTES_LITERAL("6"), 0);
    five.version.digest = guarantees_digest(BYTES_LITERAL("5"), 0);
    guarantees_record(&guarantees, &six);
    ck_assert_int_eq(guarantees_check_read(&guarantees, &six), READ_ACCEPT);
    ck_assert_int_eq(guarantees_check_read(&guarantees, &five), READ_HALF_AND_REPAIR);
    five.version.timestamp++; /* An increment of a missing key has its own timestamp. */
    ck_assert_int_eq(guarantees_check_read(&guarantees, &five), READ_HALF_AND_REPAIR);
    five.queried_half = true;
    ck_assert_int_eq(guarantees_check_read(&guarantees, &five),
                     READ_HALF_AND_REPAIR); /* The result may be on only one replica. */
    five.version.flags |= OBSERVED_MAJORITY;
    ck_assert_int_eq(guarantees_check_read(&guarantees, &five), READ_ACCEPT);
    for (uint64_t i = 2; i <= GUARANTEES_KEYS_MAX + 1; i++) {
        record(&guarantees, i, 100, true, false);
    }
    five.queried_half = false; /* An evicted key may have been a counter. */
    ck_assert_int_eq(guarantees_check_read(&guarantees, &five), READ_HALF_AND_REPAIR);
}

TEST(a_counter_on_a_minority_needs_all_replicas)
{
    struct guarantees guarantees = {.count = 0};
    struct observation six = observation_of(1, 100, true, 0); /* With W = 1. */
    struct observation five = observation_of(1, 100, true, OBSERVED_MAJORITY);

    six.version.digest = guarantees_digest(BYTES_LITERAL("6"), 0);
    five.version.digest = guarantees_digest(BYTES_LITERAL("5"), 0);
    guarantees_record(&guarantees, &six);
    ck_assert_int_eq(guarantees_check_read(&guarantees, &six),
                     READ_ACCEPT); /* An equal digest needs no further read. */
    five.queried_half = true;
    ck_assert_int_eq(guarantees_check_read(&guarantees, &five), READ_ALL_AND_REPAIR);
    five.queried_all = true;
    ck_assert_int_eq(guarantees_check_read(&guarantees, &five), READ_ACCEPT);
    for (uint64_t i = 2; i <= GUARANTEES_KEYS_MAX + 1; i++) {
        record(&guarantees, i, 100, true, false);
    }
    five.queried_all = false; /* An evicted key may be on only one replica. */
    ck_assert_int_eq(guarantees_check_read(&guarantees, &five), READ_ALL_AND_REPAIR);
}

TEST(increments_without_a_base_do_not_replace_a_value)
{
    struct guarantees guarantees = {.count = 0};
    struct observation counts = observation_of(1, 200, true, OBSERVED_MAJORITY);

    record(&guarantees, 1, 100, true, false);
    ck_assert_int_eq(guarantees_check_read(&guarantees, &counts),
                     READ_ACCEPT); /* The increments apply to a newer value. */
    counts.increments_only = true;
    ck_assert_int_eq(guarantees_check_read(&guarantees, &counts), READ_ALL_AND_REPAIR);
    for (uint64_t i = 2; i <= GUARANTEES_KEYS_MAX + 1; i++) {
        record(&guarantees, i, 100, true, false);
    }
    ck_assert_int_eq(guarantees_check_read(&guarantees, &counts), READ_ALL);
    counts.queried_all = true;
    ck_assert_int_eq(guarantees_check_read(&guarantees, &counts), READ_ACCEPT);
}

TEST(a_counter_is_returned_only_once_it_is_replicated)
{
    struct guarantees guarantees = {.count = 0};
    struct observation read = observation_of(1, 100, true, 0);

    ck_assert_int_eq(guarantees_check_read(&guarantees, &read), READ_HALF_AND_REPAIR);
    read.on_all_replicas = true;
    ck_assert_int_eq(guarantees_check_read(&guarantees, &read), READ_ACCEPT);
    read.on_all_replicas = false;
    read.version.flags =
        OBSERVED_WEAK | OBSERVED_PLAIN; /* The timestamp identifies a plain value. */
    ck_assert_int_eq(guarantees_check_read(&guarantees, &read), READ_ACCEPT);
    read.version.flags = 0;
    ck_assert_int_eq(guarantees_check_read(&guarantees, &read), READ_ACCEPT);
}

TEST(a_counter_on_a_majority_needs_half_the_replicas)
{
    struct guarantees guarantees = {.count = 0};
    struct observation counted = observation_of(1, 100, true, OBSERVED_MAJORITY);
    struct observation read = observation_of(1, 100, true, 0);

    counted.version.digest = read.version.digest = 77;
    guarantees_record(&guarantees, &counted);
    ck_assert_int_eq(guarantees_query_scope(&guarantees, 1, true, 0), QUERY_HALF);
    guarantees_record(&guarantees, &read); /* An equal version keeps its flags. */
    ck_assert_int_eq(guarantees_query_scope(&guarantees, 1, true, 0), QUERY_HALF);
    struct observation touched = observation_of(1, 100, true, 0); /* The digest is unknown. */
    touched.version.flags |= OBSERVED_MAJORITY | OBSERVED_PLAIN;
    guarantees_record(&guarantees, &touched);
    touched.version.flags = OBSERVED_WEAK; /* Two unknown digests are not equal. */
    guarantees_record(&guarantees, &touched);
    ck_assert_int_eq(guarantees_query_scope(&guarantees, 1, true, 0),
                     QUERY_ALL); /* The flags of the earlier version are not inherited. */
    guarantees_record(&guarantees, &counted);
    read.version.digest = 78; /* A later increment, which may be on only one replica. */
    guarantees_record(&guarantees, &read);
    ck_assert_int_eq(guarantees_query_scope(&guarantees, 1, true, 0), QUERY_ALL);
}

TEST(a_full_session_fits_into_a_token_of_1_kb)
{
    struct guarantees guarantees = {.floor = 12345,
                                    .floor_weak = 1,
                                    .epoch = UINT64_MAX / 2,
                                    .evicted_modified = true,
                                    .evicted_minority = true};
    struct guarantees again = {.count = 0};
    struct arena arena;
    struct buf token;

    arena_init(&arena, 4096);
    buf_init(&token, 4096);
    for (uint64_t i = 0; i < GUARANTEES_KEYS_MAX; i++) { /* The values with the longest encoding. */
        struct observation observation =
            observation_of(UINT64_MAX - i * 977, UINT64_MAX - i, i % 2 == 0,
                           OBSERVED_MAJORITY | OBSERVED_ABSENT | OBSERVED_PLAIN);
        observation.version.digest = UINT16_MAX;
        guarantees_record(&guarantees, &observation);
    }
    guarantees_encode(&guarantees, CLUSTER, &arena, &token);
    ck_assert_uint_le(token.size, 1024);
    ck_assert_int_eq(guarantees_decode(CLUSTER, buf_bytes(&token), &arena, &again),
                     CAUSAL_TOKEN_OK);
    ck_assert_uint_eq(again.count, guarantees.count);
    ck_assert_uint_eq(again.floor, 12345);
    ck_assert_uint_eq(again.floor_weak, 1);
    ck_assert_uint_eq(again.epoch, UINT64_MAX / 2);
    ck_assert(again.evicted_modified);
    ck_assert(again.evicted_minority);
    for (uint64_t i = 0; i < GUARANTEES_KEYS_MAX; i++) {
        ck_assert(!accepts(&again, UINT64_MAX - i * 977, UINT64_MAX - i - 1, true, false));
        ck_assert(accepts(&again, UINT64_MAX - i * 977, UINT64_MAX - i, true, false));
        ck_assert_uint_eq(again.keys[i].digest, UINT16_MAX);
    }
    guarantees.evicted_minority = false;
    buf_clear(&token);
    guarantees_encode(&guarantees, CLUSTER, &arena, &token);
    ck_assert_int_eq(guarantees_decode(CLUSTER, buf_bytes(&token), &arena, &again),
                     CAUSAL_TOKEN_OK);
    ck_assert_uint_eq(again.count, guarantees.count);
    ck_assert(again.evicted_modified);
    ck_assert(!again.evicted_minority);
    token.data[20] ^= 1;
    ck_assert_int_ne(guarantees_decode(CLUSTER, buf_bytes(&token), &arena, &again),
                     CAUSAL_TOKEN_OK);
    buf_release(&token);
    arena_release(&arena);
}

/* ---- Through a connection ---- */

TEST(a_stale_read_is_repeated_with_more_replicas)
{
    struct fake *fake = fake_new(1);
    char line[2048];

    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    fake_open(fake, 2, LISTENER_STANDALONE);
    fake_ask(fake, 1, "RF.CONSISTENCY SET R 1 quorum");
    fake_ask(fake, 2, "RF.CONSISTENCY SET R 1 quorum");
    ck_assert_int_eq(fake_ask(fake, 1, "RF.SESSION")[0], '$');
    fake_ask(fake, 1, "SET k v");
    const char *token = strchr(fake_ask(fake, 1, "RF.SESSION"), '\n') + 1;
    snprintf(line, sizeof(line), "RF.SESSION %.*s", (int)strcspn(token, "\r"), token);
    fake->values[0].timestamp = 5; /* From now on, reads return a stale version. */
    fake->started = 0;
    ck_assert_str_eq(fake_ask(fake, 2, "GET k"), "$1\r\nv\r\n");
    ck_assert_uint_eq(fake->started, 1); /* Without a session the stale read is accepted. */
    ck_assert_str_eq(fake_ask(fake, 2, line), "+OK\r\n");
    ck_assert_str_eq(fake_ask(fake, 2, "GET k"), "$1\r\nv\r\n");
    ck_assert_uint_eq(fake->started, 4);
    ck_assert_uint_eq(fake->last.r, 3);
    ck_assert_str_eq(fake_ask(fake, 2, "GET other"), "$-1\r\n");
    ck_assert_uint_eq(fake->started, 5);
    fake_ask(fake, 2, "RESET");
    fake_ask(fake, 2, "RF.WITH R 1 GET k");
    ck_assert_uint_eq(fake->started, 6);
    fake_free(fake);
}

TEST(a_counter_from_one_replica_is_read_again_from_a_quorum)
{
    struct fake *fake = fake_new(1);

    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    fake_ask(fake, 1, "SET k 5");
    fake_ask(fake, 1, "RF.SESSION");
    fake->counted = true;
    fake->started = 0;
    ck_assert_str_eq(fake_ask(fake, 1, "GET k"), "$1\r\n5\r\n");
    ck_assert_uint_eq(fake->started, 1); /* The default quorums need no second read. */
    ck_assert_str_eq(fake_ask(fake, 1, "RF.WITH R 1 GET k"), "$1\r\n5\r\n");
    ck_assert_uint_eq(fake->started, 2); /* The digest is unchanged. */
    fake->values[0].timestamp++;
    fake->values[0].expiry_ms = INT64_MAX;
    ck_assert_str_eq(fake_ask(fake, 1, "RF.WITH R 1 GET k"), "$1\r\n5\r\n");
    ck_assert_uint_eq(fake->started, 4);
    ck_assert_uint_eq(fake->last.r, 2);
    ck_assert(!fake->last.one_round);
    fake_free(fake);
}

TEST(an_invalid_session_token_is_rejected)
{
    struct fake *fake = fake_new(1);
    char line[2048];

    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    ck_assert_str_eq(
        fake_ask(fake, 1, "RF.SESSION nonsense"),
        "-ERR the session token is malformed: send it exactly as RF.SESSION returned it\r\n");
    ck_assert_str_eq(fake_ask(fake, 1, "RF.SESSION a b"),
                     "-ERR wrong number of arguments for 'rf.session' command\r\n");
    fake_ask(fake, 1, "SET k v");
    const char *token = strstr(fake_ask(fake, 1, "RF.GET k"), "context\r\n") + 9;
    token = strchr(token, '\n') + 1;
    snprintf(line, sizeof(line), "RF.SESSION %.*s", (int)strcspn(token, "\r"), token);
    ck_assert_str_eq(fake_ask(fake, 1, line),
                     "-ERR this token is the context of a key, not a session token\r\n");
    fake_free(fake);
}

/* Return a correctly signed session token of `dots`, valid until the next call. */
static const char *signed_session(struct causal_token_binding binding, const struct seen_dot *dots,
                                  uint32_t count)
{
    static char line[2 * CAUSAL_TOKEN_SIZE_MAX];
    struct arena arena;
    struct buf token;

    arena_init(&arena, 4096);
    buf_init(&token, CAUSAL_TOKEN_SIZE_MAX);
    binding.key = BYTES_LITERAL("session");
    causal_token_encode(&binding, dots, count, &arena, &token);
    snprintf(line, sizeof(line), "RF.SESSION %.*s", (int)token.size, (const char *)token.data);
    buf_release(&token);
    arena_release(&arena);
    return line;
}

TEST(a_signed_token_that_no_session_can_produce_is_refused)
{
    static const struct seen_dot IMPOSSIBLE[][2] = {
        {{{7, 1}, 5}, {{7, 2}, 5}},       /* One key twice. */
        {{{7, 1}, 5}, {{8, 1 << 21}, 5}}, /* A digest of more than 16 bits. */
        {{{7, 1}, 5}, {{8, 1}, 0}},       /* A key without a timestamp. */
        {{{0, 4}, 5}, {{0, 5}, 5}},       /* Two epochs. */
        {{{7, 1}, 5}, {{0, UINT64_MAX}, 5}},
    };
    const char *damaged =
        "-ERR the session token is malformed: send it exactly as RF.SESSION returned it\r\n";
    struct seen_dot many[GUARANTEES_KEYS_MAX + 1];
    struct fake *fake = fake_new(1);

    fake_start(fake);
    fake_open(fake, 1, LISTENER_STANDALONE);
    struct causal_token_binding binding =
        clients_token_binding(fake->clients, (struct bytes){NULL, 0});
    for (size_t i = 0; i < ARRAY_COUNT(IMPOSSIBLE); i++) {
        ck_assert_str_eq(fake_ask(fake, 1, signed_session(binding, IMPOSSIBLE[i], 2)), damaged);
    }
    for (uint32_t i = 0; i < ARRAY_COUNT(many); i++) {
        many[i] = (struct seen_dot){{i + 1, 1}, 5};
    }
    ck_assert_str_eq(fake_ask(fake, 1, signed_session(binding, many, GUARANTEES_KEYS_MAX)),
                     "+OK\r\n");
    ck_assert_str_eq(fake_ask(fake, 1, signed_session(binding, many, GUARANTEES_KEYS_MAX + 1)),
                     damaged);
    many[0].timestamp = (uint64_t)(fake->now.wall_ms + 60 * 1000) << 16;
    ck_assert_str_eq(fake_ask(fake, 1, signed_session(binding, many, 1)), "+OK\r\n");
    many[0].timestamp = (uint64_t)(fake->now.wall_ms + 2 * 3600 * 1000) << 16;
    ck_assert_str_eq(fake_ask(fake, 1, signed_session(binding, many, 1)),
                     "-ERR the session token is too far ahead of this node's clock\r\n");
    fake_free(fake);
}

UNIT_MAIN(a_signed_token_that_no_session_can_produce_is_refused,
          a_range_tombstone_drops_only_the_keys_in_its_range,
          a_counter_on_a_majority_needs_half_the_replicas,
          a_counter_on_a_minority_needs_all_replicas,
          increments_without_a_base_do_not_replace_a_value,
          a_counter_is_returned_only_once_it_is_replicated,
          a_read_older_than_the_session_is_not_accepted,
          linearizable_operations_need_no_session_check, a_fully_replicated_key_is_dropped,
          a_node_with_an_older_epoch_queries_all_replicas, an_evicted_key_raises_the_floor,
          a_counter_is_compared_by_digest, a_full_session_fits_into_a_token_of_1_kb,
          a_stale_read_is_repeated_with_more_replicas,
          a_counter_from_one_replica_is_read_again_from_a_quorum,
          an_invalid_session_token_is_rejected)

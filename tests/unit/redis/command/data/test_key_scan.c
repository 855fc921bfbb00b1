/* Tests of SCAN, KEYS and FLUSHALL in standalone mode and cluster mode. */
#include "redis/resp/causal_token.h"
#include "tests/lib/fakes/clients_fake.h"
#include "tests/lib/unit.h"

static void fill(struct fake *fake, unsigned count)
{
    char line[64];
    for (unsigned i = 0; i < count; i++) {
        snprintf(line, sizeof(line), "SET key:%u v", i);
        expect(fake, line, "+OK\r\n");
    }
}

/* Run SCAN to its end and count each key in `seen`. Return the number of calls. */
static unsigned scan(struct fake *fake, uint64_t client, const char *options, unsigned seen[])
{
    char cursor[32] = "0";
    unsigned calls = 0;
    do {
        char line[128];
        snprintf(line, sizeof(line), "SCAN %s %s", cursor, options);
        const char *at = fake_ask(fake, client, line);
        ck_assert_msg(strncmp(at, "*2\r\n$", 5) == 0, "%s: %s", line, at);
        at = strchr(at + 5, '\n') + 1;
        snprintf(cursor, sizeof(cursor), "%.*s", (int)strcspn(at, "\r"), at);
        for (at = strstr(at, "key:"); at != NULL; at = strstr(at + 4, "key:")) {
            seen[strtoul(at + 4, NULL, 10)]++;
        }
        calls++;
        ck_assert_uint_lt(calls, 10000);
    } while (strcmp(cursor, "0") != 0);
    return calls;
}

TEST(scan_gives_every_key_once)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    static const char *const OPTIONS[] = {"", "COUNT 1", "COUNT 7", "COUNT 100000"};
    fill(fake, 500);
    for (unsigned i = 0; i < ARRAY_COUNT(OPTIONS); i++) {
        unsigned seen[500] = {0};
        unsigned calls = scan(fake, 1, OPTIONS[i], seen);
        for (unsigned j = 0; j < 500; j++) {
            ck_assert_uint_eq(seen[j], 1);
        }
        ck_assert_uint_le(calls, 501);
    }
    unsigned matched[500] = {0};
    scan(fake, 1, "MATCH *:4? COUNT 50", matched);
    for (unsigned j = 0; j < 500; j++) {
        ck_assert_uint_eq(matched[j], j >= 40 && j < 50);
    }
    unsigned typed[500] = {0};
    scan(fake, 1, "TYPE hash COUNT 100", typed);
    ck_assert_uint_eq(typed[0], 0);
    fake_free(fake);
}
END_TEST

TEST(cluster_mode_scans_divide_the_keys_among_nodes)
{
    unsigned seen[400] = {0};
    unsigned long sum = 0;
    for (unsigned self = 0; self < FAKE_MEMBERS; self++) {
        struct fake *fake = fake_ready(LISTENER_STANDALONE);
        fill(fake, 400);
        fake->view.self = self;
        fake_open(fake, 2, LISTENER_CLUSTER);
        scan(fake, 2, "COUNT 13", seen);
        const char *size = fake_ask(fake, 2, "DBSIZE");
        ck_assert_int_eq(size[0], ':');
        sum += strtoul(size + 1, NULL, 10);
        fake_free(fake);
    }
    for (unsigned i = 0; i < 400; i++) {
        ck_assert_uint_eq(seen[i], 1);
    }
    ck_assert_uint_eq(sum, 400);
}
END_TEST

/* Pages are slow and nearly empty when many keys have been deleted. */
TEST(a_slow_scan_returns_a_partial_page)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    fill(fake, 400);
    fake_open(fake, 2, LISTENER_CLUSTER); /* Cluster mode reads one page per slot range. */
    fake->later = true;
    ck_assert_str_eq(fake_ask(fake, 2, "SCAN 0 COUNT 1000"), "");
    fake->now.ns += 99000000;
    fake_answer(fake, 0);
    ck_assert_str_eq(fake_read(fake, 2), "");
    fake->now.ns += 1000000;
    fake_answer(fake, 0);
    const char *reply = fake_read(fake, 2);
    ck_assert_int_eq(strncmp(reply, "*2\r\n$", 5), 0);
    ck_assert_int_ne(strncmp(reply, "*2\r\n$1\r\n0", 10), 0); /* The cursor is not 0. */
    ck_assert_uint_eq(fake->pending_count, 0);
    fake_free(fake);
}
END_TEST

TEST(flushdb_deletes_one_database_and_flushall_all)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    fill(fake, 1200);
    expect(fake, "SELECT 3", "+OK\r\n");
    expect(fake, "SET other v", "+OK\r\n");
    expect(fake, "SELECT 0", "+OK\r\n");
    expect(fake, "DBSIZE", ":1200\r\n");
    fake->later = true;
    fake_send(fake, 1, "FLUSHDB\r\nDBSIZE\r\n");
    fake_answer_all(fake);
    ck_assert_str_eq(fake_read(fake, 1), "+OK\r\n:0\r\n");
    ck_assert_uint_le(fake->pending_peak, 64);
    fake->later = false;
    expect(fake, "SELECT 3", "+OK\r\n");
    expect(fake, "DBSIZE", ":1\r\n");
    expect(fake, "FLUSHALL ASYNC", "+OK\r\n");
    expect(fake, "DBSIZE", ":0\r\n");
    expect(fake, "KEYS *", "*0\r\n");
    fake_free(fake);
}
END_TEST

TEST(a_partial_flush_is_reported_as_uncertain)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    char words[128];
    unsigned partitions = fake->place.partitions_count;
    fake->outcome = OUTCOME_NO_QUORUM;
    expect_prefix(fake, "FLUSHALL", "-TRYAGAIN no quorum");
    fake->outcome = OUTCOME_DONE;
    fake->later = true;
    fake_send(fake, 1, "FLUSHALL\r\n");
    fake_answer(fake, 0); /* One partition succeeds; the others are uncertain. */
    fake->outcome = OUTCOME_UNCERTAIN;
    fake_answer_all(fake);
    snprintf(words, sizeof(words),
             "-UNCERTAIN FLUSHALL: done in 1 of %u partitions, unknown in %u, nothing deleted in "
             "0\r\n",
             partitions, partitions - 1);
    ck_assert_str_eq(fake_read(fake, 1), words);
    fake_free(fake);
}
END_TEST

TEST(a_flush_always_uses_majority_quorums)
{
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    expect(fake, "RF.CONSISTENCY SET R 1 W 1 quorum", "+OK\r\n");
    expect(fake, "FLUSHDB", "+OK\r\n");
    ck_assert_uint_eq(fake->last.r, 2);
    ck_assert_uint_eq(fake->last.w, 2);
    ck_assert(!fake->last.one_round);
    fake_free(fake);
}
END_TEST

TEST(only_a_whole_hash_tag_at_the_start_of_a_pattern_narrows_a_scan)
{
    static const char *const PATTERNS[] = {"a{b}c", "a{b}*", "a{b*", "a{?}c", "*{b}c", "a\\{b}c"};
    struct fake *fake = fake_ready(LISTENER_STANDALONE);
    char line[64];

    expect(fake, "SET a{b}c v", "+OK\r\n");
    for (unsigned i = 0; i < ARRAY_COUNT(PATTERNS); i++) {
        snprintf(line, sizeof(line), "SCAN 0 MATCH %s", PATTERNS[i]);
        expect(fake, line, "*2\r\n$1\r\n0\r\n*1\r\n$5\r\na{b}c\r\n");
    }
    expect(fake, "SET {}x v", "+OK\r\n");
    expect(fake, "KEYS {}*", "*1\r\n$3\r\n{}x\r\n");
    expect(fake, "SCAN 70368744177663 MATCH a{b}*", "*2\r\n$1\r\n0\r\n*0\r\n");
    fake_free(fake);
}
END_TEST

UNIT_MAIN(scan_gives_every_key_once, only_a_whole_hash_tag_at_the_start_of_a_pattern_narrows_a_scan,
          cluster_mode_scans_divide_the_keys_among_nodes, a_slow_scan_returns_a_partial_page,
          flushdb_deletes_one_database_and_flushall_all, a_partial_flush_is_reported_as_uncertain,
          a_flush_always_uses_majority_quorums)

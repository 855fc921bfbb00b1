/* tests/unit/txn/commit/test_txn_log.c - when the segments of a voter's log are written and
 * deleted. */
#include "txn/commit/log.h"

#include "base/time_units.h"
#include "tests/unit/quorum/vnode/fixture.h"

enum { SEGMENTS_MAX = 64 };

struct piece {
    struct txn_log_slot slot;
    const char *text;
};

static struct fixture fixture;
static struct txn_log votes;
static struct bytes segments[SEGMENTS_MAX]; /* On the disk, by number. */

static void on_put(void *context, int family, struct bytes key, const struct bytes *value)
{
    (void)context;
    if (family == QUORUM_FAMILY_META && key.size == 9 && key.data[0] == 't') {
        ck_assert_uint_lt(be64_at(key.data + 1), SEGMENTS_MAX);
        segments[be64_at(key.data + 1)] =
            value != NULL ? arena_copy_bytes(&fixture.arena, *value) : (struct bytes){NULL, 0};
    }
}

static struct bytes write_piece(const struct txn_log_slot *slot, struct buf *out)
{
    struct bytes text = bytes_of(CONTAINER_OF(slot, const struct piece, slot)->text);

    buf_put_u8(out, text.data[0]);
    return (struct bytes){text.data + 1, text.size - 1};
}

#define PIECE(text) ((struct piece){{.write = write_piece}, text})

static void begin(void)
{
    fixture_init(&fixture, (struct dispatcher){0});
    fixture.env.options.io.put = on_put;
    txn_log_init(&votes, &fixture.layer.commit);
    env_serve(&fixture.env);
}

static void end(void)
{
    timers_stop(fixture.env.background);
    txn_log_release(&votes);
    fixture_release(&fixture);
}

/* Let time pass, and return the slots on the disk, with a | after each segment. */
static const char *after(unsigned ms)
{
    struct buf text = arena_buf(&fixture.arena, 256);

    for (unsigned passed = 0; passed <= ms; passed += 100) {
        struct now now = {fixture.env.now.ns + (passed > 0 ? 100 * NS_PER_MS : 0),
                          fixture.env.now.wall_ms};
        env_set_now(&fixture.env, now);
        timers_run(fixture.env.timers, now);
        txn_log_on_batch_end(&votes);
        fixture_sync(&fixture);
    }
    for (unsigned i = 0; i < SEGMENTS_MAX; i++) {
        for (struct reader in = reader_of(segments[i]); reader_left(&in) > 0;) {
            buf_put_bytes(&text, reader_bytes(&in, reader_varint(&in)));
            buf_put_u8(&text, reader_left(&in) > 0 ? ' ' : '|');
        }
    }
    buf_put_u8(&text, 0);
    return (const char *)text.data;
}

TEST(the_slots_of_a_batch_share_a_segment_that_is_always_synced)
{
    struct piece a = PIECE("a"), b = PIECE("b");

    begin();
    txn_log_put(&votes, &a.slot);
    txn_log_put(&votes, &b.slot);
    ck_assert_uint_eq(fixture.layer.commit.must_sync, fixture.layer.commit.sequence);
    ck_assert_str_eq(after(0), "a b|");
    txn_log_drop(&votes, &a.slot);
    ck_assert_str_eq(after(200), "a b|");
    txn_log_drop(&votes, &b.slot);
    ck_assert_str_eq(after(200), "");
    end();
}

/* A start must not find the vote of an attempt without its later outcome. */
TEST(segments_are_deleted_in_order)
{
    struct piece old = PIECE("old"), entry = PIECE("yes");

    begin();
    txn_log_put(&votes, &old.slot);
    txn_log_put(&votes, &entry.slot);
    (void)after(0);
    entry.text = "applied";
    txn_log_put(&votes, &entry.slot);
    (void)after(0);
    txn_log_drop(&votes, &entry.slot);
    ck_assert_str_eq(after(500), "old yes|applied|");
    ck_assert_str_eq(after(1000), "old|");
    ck_assert_uint_eq(votes.size, votes.current_size);
    uint64_t number = votes.next_number;
    ck_assert_str_eq(after(120000), "old|");
    ck_assert_uint_eq(votes.next_number, number); /* A log without garbage is not written again. */
    end();
}

TEST(a_little_garbage_stays_for_a_minute)
{
    struct piece large = PIECE("a long-lived slot"), small = PIECE("secret");

    begin();
    txn_log_put(&votes, &large.slot);
    txn_log_put(&votes, &small.slot);
    txn_log_drop(&votes, &small.slot);
    ck_assert_str_eq(after(59000), "a long-lived slot secret|");
    ck_assert_str_eq(after(2000), "a long-lived slot|");
    end();
}

TEST(a_recovery_detects_a_missing_segment_and_continues_the_numbers)
{
    struct piece piece = PIECE("new");

    begin();
    ck_assert(txn_log_recover_segment(&votes, 5, 10));
    ck_assert(txn_log_recover_segment(&votes, 6, 10));
    txn_log_put(&votes, &piece.slot);
    (void)after(0);
    ck_assert_uint_gt(segments[7].size, 0);
    ck_assert(!txn_log_recover_segment(&votes, 9, 10));
    end();
}

TEST(only_the_names_of_segments_are_recognized)
{
    uint8_t name[TXN_LOG_NAME_SIZE];

    ck_assert(txn_log_is_name(txn_log_name(7, name)));
    ck_assert(!txn_log_is_name((struct bytes){name, sizeof(name) - 1}));
    ck_assert(!txn_log_is_name((struct bytes){NULL, 0}));
    name[0] = 0x3f; /* The highest byte with which the key of a record can begin. */
    ck_assert(!txn_log_is_name((struct bytes){name, sizeof(name)}));
}

UNIT_MAIN(the_slots_of_a_batch_share_a_segment_that_is_always_synced, segments_are_deleted_in_order,
          a_little_garbage_stays_for_a_minute,
          a_recovery_detects_a_missing_segment_and_continues_the_numbers,
          only_the_names_of_segments_are_recognized)

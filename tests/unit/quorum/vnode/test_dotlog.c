/* tests/unit/quorum/vnode/test_dotlog.c - the dot log and its segment counts agree with a plain
 * array. */
#include "quorum/vnode/dotlog.h"

#include "base/prng.h"
#include "tests/lib/unit.h"

#include <string.h>

enum { LOGS = 3, ENTRIES_MAX = 400, SEGMENTS_MAX = 500 };

/* One entry of the reference array. */
struct entry {
    struct dot dot;
    uint64_t segment;
    size_t key_size;
};

struct plain_log {
    struct entry entries[ENTRIES_MAX];
    uint32_t count;
};

static const uint8_t letters[64] = "abcdefghijklmnopqrstuvwxyzabcdefghijklmnopqrstuvwxyz";

/* Return the encoded size of an entry: dot, segment, key length and key. */
static size_t entry_size(const struct entry *entry)
{
    return 28 + entry->key_size;
}

static size_t plain_size(const struct plain_log *log)
{
    size_t size = 0;

    for (uint32_t i = 0; i < log->count; i++) {
        size += entry_size(&log->entries[i]);
    }
    return size;
}

static struct bytes key_of(const struct entry *entry)
{
    return (struct bytes){letters + entry->dot.counter % 10, entry->key_size};
}

static void append(struct dotlog *log, struct plain_log *plain, struct segments *segments,
                   struct entry entry)
{
    ASSERT(plain->count < ENTRIES_MAX);
    dotlog_append(
        log, segments,
        &(struct dotlog_entry){.dot = entry.dot, .segment = entry.segment, .key = key_of(&entry)});
    plain->entries[plain->count++] = entry;
}

static bool log_is(const struct dotlog *log, const struct plain_log *plain)
{
    struct dotlog_entry entry;
    bool same = log->count == plain->count && log->entries.size == plain_size(plain);
    uint32_t i = 0;

    for (size_t at = 0; same && dotlog_next(log, &at, &entry); i++) {
        const struct entry *wanted = &plain->entries[i];
        same = i < plain->count && dot_equal(entry.dot, wanted->dot) &&
               entry.segment == wanted->segment && bytes_equal(entry.key, key_of(wanted));
    }
    return same && i == plain->count;
}

static void drop(struct plain_log *log, uint32_t index)
{
    memmove(&log->entries[index], &log->entries[index + 1],
            (log->count - index - 1) * sizeof(log->entries[0]));
    log->count--;
}

TEST(entries_are_returned_in_order)
{
    struct dotlog log;
    struct segments segments;
    struct plain_log plain = {.count = 0};

    dotlog_init(&log);
    segments_init(&segments);
    ck_assert(log_is(&log, &plain));
    for (uint64_t i = 1; i <= 100; i++) {
        append(&log, &plain, &segments, (struct entry){{i % 3 + 1, i}, 7 + i / 10, i % 40});
        ck_assert(log_is(&log, &plain));
    }
    dotlog_release(&log);
    segments_release(&segments);
}

TEST(an_entry_is_dropped_once_every_replica_has_its_dot)
{
    struct dotlog log;
    struct segments segments;
    struct dotset vectors[2];

    segments_init(&segments);
    /* Bit i of `a` and `b`: the first and the second replica have dot i. */
    for (unsigned a = 0; a < 64; a++) {
        for (unsigned b = 0; b < 64; b++) {
            const struct dotset *reports[2] = {&vectors[0], &vectors[1]};
            struct plain_log plain = {.count = 0};
            dotlog_init(&log);
            dotset_init(&vectors[0]);
            dotset_init(&vectors[1]);
            for (uint64_t i = 0; i < 6; i++) {
                struct entry entry = {{i % 2 + 1, i + 1}, 1, i};
                append(&log, &plain, &segments, entry);
                if (a >> i & 1) {
                    (void)dotset_add(&vectors[0], entry.dot);
                }
                if (b >> i & 1) {
                    (void)dotset_add(&vectors[1], entry.dot);
                }
            }
            for (uint32_t i = 6; i > 0; i--) {
                if ((a & b) >> (i - 1) & 1) {
                    drop(&plain, i - 1);
                }
            }
            uint32_t dropped = dotlog_collect(&log, &segments, reports, 2, 3);
            ck_assert_uint_eq(dropped, (unsigned)__builtin_popcount(a & b));
            ck_assert(log_is(&log, &plain));
            /* There is no other replica. */
            (void)dotlog_collect(&log, &segments, reports, 0, 0);
            ck_assert_uint_eq(log.count, 0);
            dotset_release(&vectors[0]);
            dotset_release(&vectors[1]);
            dotlog_release(&log);
        }
    }
    size_t steps = 1;
    ck_assert_uint_eq(segments_take_dead(&segments, 2, &steps), 1);
    segments_release(&segments);
}

TEST(past_the_byte_limit_the_oldest_entries_go_and_are_counted)
{
    for (size_t limit = 0; limit < 400; limit++) {
        struct dotlog log;
        struct segments segments;
        struct plain_log plain = {.count = 0};
        dotlog_init(&log);
        segments_init(&segments);
        for (uint64_t i = 1; i <= 10; i++) {
            append(&log, &plain, &segments, (struct entry){{1, i}, i, i});
        }
        uint32_t gone = 0;
        while (plain_size(&plain) > limit) {
            drop(&plain, 0);
            gone++;
        }
        ck_assert_uint_eq(dotlog_truncate(&log, &segments, limit), gone);
        ck_assert(log_is(&log, &plain));
        dotlog_release(&log);
        segments_release(&segments);
    }
}

TEST(only_entries_that_may_have_become_droppable_are_scanned)
{
    struct dotlog log;
    struct segments segments;
    struct dotset vectors[2];
    const struct dotset *reports[2] = {&vectors[0], &vectors[1]};
    struct plain_log plain = {.count = 0};
    const size_t size = 32;

    dotlog_init(&log);
    segments_init(&segments);
    dotset_init(&vectors[0]);
    dotset_init(&vectors[1]);
    /* Replica 1 is down. Replica 0 reports the previous round's write in each round. */
    for (uint64_t i = 1; i <= 100; i++) {
        append(&log, &plain, &segments, (struct entry){{1, i}, i, 4});
        uint64_t before = log.walked;
        ck_assert_uint_eq(dotlog_collect(&log, &segments, reports, 2, 1), 0);
        /* Entries that are kept for replica 1 are not scanned again. */
        ck_assert_uint_le(log.walked - before, 2 * size);
        (void)dotset_add(&vectors[0], (struct dot){1, i});
    }
    uint64_t walked = log.walked;
    ck_assert_uint_eq(dotlog_collect(&log, &segments, reports, 2, 0), 0);
    ck_assert_uint_eq(dotlog_collect(&log, &segments, reports, 2, 1), 0);
    ck_assert_uint_eq(log.walked, walked);
    /* Truncation scans only the entries that it drops. */
    ck_assert_uint_eq(dotlog_truncate(&log, &segments, 90 * size), 10);
    ck_assert_uint_eq(log.walked, walked + 10 * size);
    /* Replica 1 returns with every second dot. */
    for (uint64_t i = 2; i <= 100; i += 2) {
        (void)dotset_add(&vectors[1], (struct dot){1, i});
    }
    ck_assert_uint_eq(dotlog_collect(&log, &segments, reports, 2, 2), 45);
    ck_assert_uint_eq(log.walked, walked + 100 * size);
    ck_assert_uint_eq(log.count, 45);
    ck_assert_uint_eq(segments.dead, 55);
    dotset_release(&vectors[0]);
    dotset_release(&vectors[1]);
    dotlog_release(&log);
    segments_release(&segments);
}

TEST(dead_segments_behind_many_live_ones_are_found_without_walking_those_each_time)
{
    enum { LIVE = 10000 };
    struct segments segments;
    struct dotlog log, other;
    struct dotset vector;
    const struct dotset *reports[1] = {&vector};
    size_t steps = 0;

    segments_init(&segments);
    dotlog_init(&log);
    dotlog_init(&other);
    dotset_init(&vector);
    for (uint64_t i = 1; i <= LIVE; i++) {
        dotlog_append(&log, &segments,
                      &(struct dotlog_entry){.dot = {1, i}, .segment = i, .key = {letters, 3}});
    }
    for (uint64_t i = LIVE + 1; i <= 2 * LIVE; i++) {
        dotlog_append(&other, &segments,
                      &(struct dotlog_entry){.dot = {2, i}, .segment = i, .key = {letters, 3}});
        (void)dotset_add(&vector, (struct dot){2, i});
        ck_assert_uint_eq(dotlog_collect(&other, &segments, reports, 1, 1), 1);
        size_t left = 1000;
        for (uint64_t dead = segments_take_dead(&segments, i + 1, &left); dead != 0;) {
            ck_assert_uint_gt(dead, LIVE);
            dead = segments_take_dead(&segments, i + 1, &left);
        }
        steps += 1000 - left;
    }
    ck_assert_uint_le(segments.dead, 20);
    ck_assert_uint_lt(steps, 20 * LIVE * 10);
    dotset_release(&vector);
    dotlog_release(&log);
    dotlog_release(&other);
    segments_release(&segments);
}

/* Logs that share segments, with a reference count per segment. */
struct world {
    struct dotlog logs[LOGS];
    struct plain_log plain[LOGS];
    struct segments segments;
    bool written[SEGMENTS_MAX], deleted[SEGMENTS_MAX];
    uint64_t next; /* The segment that is open. */
    uint64_t counter;
};

static uint32_t live_in(const struct world *world, uint64_t segment)
{
    uint32_t live = 0;

    for (unsigned l = 0; l < LOGS; l++) {
        for (uint32_t i = 0; i < world->plain[l].count; i++) {
            live += world->plain[l].entries[i].segment == segment;
        }
    }
    return live;
}

static void world_append(struct world *world, struct prng *prng)
{
    unsigned l = (unsigned)prng_below(prng, LOGS);

    if (world->plain[l].count < ENTRIES_MAX) {
        append(&world->logs[l], &world->plain[l], &world->segments,
               (struct entry){{1, ++world->counter}, world->next, prng_below(prng, 30)});
        world->written[world->next] = true;
    }
}

/* Drop a random subset of one log, with dot sets that cover exactly that subset. */
static void world_collect(struct world *world, struct prng *prng)
{
    unsigned l = (unsigned)prng_below(prng, LOGS);
    uint64_t one_in = 1 + prng_below(prng, 4);
    struct plain_log *plain = &world->plain[l];
    struct dotset vector;
    const struct dotset *reports[1] = {&vector};

    dotset_init(&vector);
    for (uint32_t i = plain->count; i > 0; i--) {
        if (prng_below(prng, one_in) == 0) {
            (void)dotset_add(&vector, plain->entries[i - 1].dot);
            drop(plain, i - 1);
        }
    }
    (void)dotlog_collect(&world->logs[l], &world->segments, reports, 1, 1);
    ck_assert(log_is(&world->logs[l], plain));
    dotset_release(&vector);
}

/* A pass may start in the middle and run out of steps. Twice the necessary calls must return
 * exactly the dead segments below `before`, each once. */
static void world_take(struct world *world, uint64_t before, size_t steps_each)
{
    size_t passes = 2 + 2 * (world->segments.count + 1) / steps_each;

    for (size_t pass = 0; pass < passes; pass++) {
        size_t steps = steps_each;
        for (;;) {
            uint64_t segment = segments_take_dead(&world->segments, before, &steps);
            ck_assert_uint_le(steps, steps_each);
            if (segment == 0) {
                break;
            }
            ck_assert_uint_lt(segment, before);
            ck_assert(!world->deleted[segment]);
            ck_assert_uint_eq(live_in(world, segment), 0);
            world->deleted[segment] = true;
        }
    }
    for (uint64_t segment = 1; segment < before; segment++) {
        if (world->written[segment] && !world->deleted[segment]) {
            ck_assert_uint_gt(live_in(world, segment), 0);
        }
    }
}

TEST(a_segment_is_dead_exactly_when_no_log_holds_an_entry_of_it)
{
    enum { RUNS = 150 };
    struct world *world = mem_alloc(sizeof(*world));
    struct prng prng;
    unsigned middle = 0;

    for (uint64_t run = 0; run < RUNS; run++) {
        *world = (struct world){.next = 1 + run % 5};
        prng_init(&prng, run);
        segments_init(&world->segments);
        for (unsigned l = 0; l < LOGS; l++) {
            dotlog_init(&world->logs[l]);
        }
        while (world->next < SEGMENTS_MAX - 1) {
            uint64_t what = prng_below(&prng, 10);
            if (what < 5) {
                world_append(world, &prng);
            } else if (what < 8) {
                world->next += 1 + (prng_chance(&prng, 5) ? prng_below(&prng, 4) : 0);
                world->next = MIN(world->next, (uint64_t)SEGMENTS_MAX - 1);
            } else if (what < 9) {
                world_collect(world, &prng);
            } else {
                world_take(world, world->next, 1 + prng_below(&prng, 200));
                middle += world->segments.count > 1 &&
                          world->segments.live[world->segments.head + 1] == SEGMENT_DELETED;
            }
        }
        for (unsigned l = 0; l < LOGS; l++) {
            static const struct dotset *const none[1];
            (void)dotlog_collect(&world->logs[l], &world->segments, none, 0, 0);
            world->plain[l].count = 0;
        }
        world_take(world, SEGMENTS_MAX, SIZE_MAX / 2);
        ck_assert_uint_eq(world->segments.count, 0);
        for (unsigned l = 0; l < LOGS; l++) {
            dotlog_release(&world->logs[l]);
        }
        segments_release(&world->segments);
    }
    mem_free(world);
    ck_assert_uint_gt(middle, 0); /* The run must have included dead segments behind a live one. */
    printf("COUNT dotlog_runs %d\nCOUNT dotlog_dead_in_the_middle %u\n", RUNS, middle);
}

UNIT_MAIN(entries_are_returned_in_order, an_entry_is_dropped_once_every_replica_has_its_dot,
          past_the_byte_limit_the_oldest_entries_go_and_are_counted,
          only_entries_that_may_have_become_droppable_are_scanned,
          dead_segments_behind_many_live_ones_are_found_without_walking_those_each_time,
          a_segment_is_dead_exactly_when_no_log_holds_an_entry_of_it)

/* tests/unit/quorum/anti_entropy/test_exchange.c - anti-entropy splits large reports into several
 * messages. An oversized frame would close the connection in every round. */
#include "keyspace/keyspace.h"
#include "keyspace/membership.h"
#include "keyspace/recovery.h"
#include "node/peer/wire.h"
#include "ring/placement/place.h"

#include <string.h>

#include "tests/lib/unit.h"

enum {
    PARTITIONS = 256,
    ENTRIES = 1000, /* One per unclean start, in every partition. */
    STEPS = 6,      /* The steps of a round. The last one sends the report. */
    FRAME_BODY_MIN = 1024 * 1024 + 64 * 1024 /* With the smallest max-value-bytes. */
};

static struct timers *timers;

static bool reported[PARTITIONS];
static size_t largest;

static void on_send(void *context, uint16_t member, const struct message *message)
{
    struct buf body;

    (void)context;
    ck_assert_uint_eq(member, 1);
    buf_init(&body, SIZE_MAX);
    wire_put_message(&body, message);
    largest = MAX(largest, body.size);
    buf_release(&body);
    for (uint32_t i = 0; i < message->report.vectors_count; i++) {
        ck_assert_uint_eq(message->report.vectors[i].vector.count, ENTRIES);
        reported[message->report.vectors[i].partition] = true;
    }
}

static void on_put(void *context, int family, struct bytes key, const struct bytes *value)
{
    (void)context, (void)family, (void)key, (void)value;
}

static void on_scan(void *context, uint64_t id, struct bytes from, struct bytes to, uint32_t count,
                    uint32_t bytes, bool skips_pages)
{
    (void)context, (void)id, (void)from, (void)to, (void)count, (void)bytes, (void)skips_pages;
}

static struct keyspace *start(const struct place *place)
{
    static const struct options config = {
        .n = 2,
        .r = 1,
        .w = 2,
        .cache_bytes = 2 * 1024 * 1024,
        .max_value_bytes = 1024 * 1024,
        .anti_entropy_interval_ms = 1000,
        .scrub_period_s = 86400,
    };
    timers = timers_new((struct timers_options){0});
    const struct quorum_options options = {
        .timers = timers,
        .members_count = 2,
        .partitions_count = PARTITIONS,
        .actor = 1ULL << 44,
        .hlc = 1,
        .place = place,
        .io = {.send = on_send, .put = on_put, .scan = on_scan},
    };

    return keyspace_new(&config, &options);
}

TEST(dot_sets_of_any_size_fit_into_frames)
{
    static const struct ring_member members[2] = {{.name = "n1", .weight = 1},
                                                  {.name = "n2", .weight = 1}};
    struct now now = {1000000000, 1750000000000};
    struct place place;
    struct dotset vector;
    struct buf value;

    dotset_init(&vector);
    for (uint64_t i = 1; i <= ENTRIES; i++) {
        (void)dotset_add(&vector, (struct dot){(1ULL << 44) + i * 977, 1});
    }
    buf_init(&value, SIZE_MAX);
    dotset_encode(&vector, &value);
    place_init(&place, members, 2, PARTITIONS, 2, NULL);
    struct keyspace *keyspace = start(&place);
    for (uint16_t i = 0; i < PARTITIONS; i++) {
        ck_assert_int_eq(keyspace_recover_checkpoint(keyspace, i, buf_bytes(&value)), OK);
    }
    keyspace_start_wall_clock(keyspace, now, now.wall_ms);
    keyspace_serve(keyspace, now);
    keyspace_on_durable(keyspace, now, keyspace_close_batch(keyspace, now));
    keyspace_on_member(keyspace, now, 1, REACH_LIVE, true);
    now.ns += 2000000000;
    for (unsigned steps = 0; steps < STEPS; steps++, now.ns += 1000000) {
        ck_assert(!reported[0]); /* A round in one step would delay client requests. */
        timers_run(timers, now);
    }
    for (unsigned i = 0; i < PARTITIONS; i++) {
        ck_assert(reported[i]);
    }
    ck_assert_uint_lt(largest, FRAME_BODY_MIN);
    keyspace_free(keyspace);
    timers_free(timers);
    place_release(&place);
    buf_release(&value);
    dotset_release(&vector);
}

UNIT_MAIN(dot_sets_of_any_size_fit_into_frames)

/* tests/unit/quorum/gc/test_sweep.c - the size and order of the sweep's scans. Scans are small
 * while clients are active, grow while the sweep falls behind, and starve no slot. */
#include "quorum/env/placement.h"
#include "quorum/gc/tombstone_gc.h"
#include "quorum/modules.h"
#include "quorum/quorum.h"
#include "quorum/record/key.h"
#include "quorum/record/object.h"
#include "ring/place.h"
#include "ring/slot.h"

#include <stdio.h>

#include "tests/lib/unit.h"

enum { PARTITIONS = 16, KEYS = 5, SLOT = 7000, DRIFT_MS = 500 };

static struct timers *timers;

static struct {
    uint64_t id;
    uint32_t count, slot;
} scan;

static void on_put(void *context, int family, struct bytes key, const struct bytes *value)
{
    (void)context, (void)family, (void)key, (void)value;
}

static void on_scan(void *context, uint64_t id, struct bytes from, struct bytes to, uint32_t count,
                    uint32_t bytes)
{
    (void)context, (void)to, (void)bytes;
    scan.id = id;
    scan.count = count;
    scan.slot = be16_at(from.data);
}

static void on_read(void *context, uint64_t id, int family, struct bytes key)
{
    (void)context, (void)id, (void)family, (void)key;
}

static void on_done(void *context, uint64_t token, const void *answer)
{
    const struct op_result *result = answer;

    (void)context, (void)token;
    ck_assert_int_eq(result->outcome, OUTCOME_BUSY);
}

/* Start a client request, and run the timer. Return the key limit of the resulting scan, or 0. */
static uint32_t next_scan(struct quorum *quorum, struct now now, struct bytes key)
{
    const struct op op = {.kind = OP_GET, .key = key, .timeout_ms = 1000};

    scan.count = 0;
    quorum_query(quorum, now,
                 &(struct cluster_query){CLUSTER_QUERY_OPERATION, .op = &op,
                                         .waiter = {.on_result = on_done}});
    timers_run(timers, now);
    return scan.count;
}

/* Build one record in each of KEYS adjacent slots. */
static void put_keys(struct arena *arena, int64_t expiry_ms, struct quorum_scanned keys[KEYS])
{
    char name[16];

    for (unsigned i = 0, n = 0; i < KEYS; n++) {
        struct version version = {.dot = {1ULL << 44, i + 1},
                                  .timestamp = 1,
                                  .kind = VERSION_VALUE,
                                  .expiry_ms = expiry_ms};
        struct object object = {.versions = &version, .versions_count = 1};
        struct buf record;
        (void)snprintf(name, sizeof(name), "%u", n);
        keys[i].key = key_encode(arena, 0, bytes_of(name));
        if (key_slot(keys[i].key) != SLOT + i) {
            continue;
        }
        buf_init(&record, SIZE_MAX);
        object_encode(&object, keys[i].key, &record);
        keys[i].value = arena_copy_bytes(arena, buf_bytes(&record));
        buf_release(&record);
        i++;
    }
}

/* Start a single node and finish its first pass. All its keys are due at `now`. */
static struct quorum *start(struct place *place, struct arena *arena, struct now *now,
                            struct quorum_scanned keys[KEYS])
{
    static const struct ring_member members[1] = {{.name = "n1", .weight = 1}};

    arena_init(arena, 4096);
    place_init(place, members, 1, PARTITIONS, 1, NULL);
    static const struct options config = {
        .n = 1,
        .r = 1,
        .w = 1,
        .cache_bytes = 2 * 1024 * 1024,
        .max_value_bytes = 1024 * 1024,
        .max_clock_drift_ms = DRIFT_MS,
        .anti_entropy_interval_ms = 1000,
        .scrub_period_s = 86400,
    };
    timers = timers_new((struct timers_options){0});
    const struct quorum_options options = {
        .timers = timers,
        .members_count = 1,
        .partitions_count = PARTITIONS,
        .actor = 1ULL << 44,
        .hlc = 1,
        .place = place,
        .io = {.put = on_put, .read = on_read, .scan = on_scan},
    };
    struct quorum *quorum = quorum_new(&config, &options);
    *now = (struct now){1000000000, 1750000000000};
    quorum_serve(quorum, *now);
    (void)quorum_close_batch(quorum, *now);
    put_keys(arena, now->wall_ms + 1000, keys);
    /* The first pass uses large scans. */
    ck_assert_uint_gt(next_scan(quorum, *now, keys[0].key), 256);
    quorum_on_scan(quorum, *now, scan.id, OK, keys, KEYS, false);
    now->ns += 1000000000;
    ck_assert_uint_eq(next_scan(quorum, *now, keys[0].key), 0);
    now->ns += 250000000;
    now->wall_ms += 1000 + DRIFT_MS;
    return quorum;
}

static void stop(struct quorum *quorum, struct place *place, struct arena *arena)
{
    quorum_free(quorum);
    timers_free(timers);
    place_release(place);
    arena_release(arena);
}

/* The slots that a scan has not reached stay due. */
TEST(scans_grow_while_the_sweep_falls_behind)
{
    static const uint32_t expected[KEYS] = {32, 64, 128, 256, 512};
    struct quorum_scanned keys[KEYS], others[KEYS];
    struct place place;
    struct arena arena;
    struct now now;
    struct quorum *quorum = start(&place, &arena, &now, keys);

    put_keys(&arena, 0, others); /* The keys were rewritten without a TTL. */
    for (unsigned i = 0; i < KEYS; i++) {
        ck_assert_uint_eq(next_scan(quorum, now, keys[0].key), expected[i]);
        quorum_on_scan(quorum, now, scan.id, OK, &others[i], 1, true);
        quorum_on_scan(quorum, now, scan.id, OK, NULL, 0, false); /* The rest of that slot. */
        now.ns += 300000000;
    }
    ck_assert_uint_eq(next_scan(quorum, now, keys[0].key), 0);
    stop(quorum, &place, &arena);
}

TEST(a_slot_that_is_due_again_waits_for_the_others)
{
    struct quorum_scanned keys[KEYS], others[KEYS];
    struct place place;
    struct arena arena;
    struct now now;
    struct quorum *quorum = start(&place, &arena, &now, keys);

    for (unsigned i = 0; i < 2 * KEYS; i++) {
        ck_assert_uint_gt(next_scan(quorum, now, keys[0].key), 0);
        ck_assert_uint_eq(scan.slot, SLOT + i % KEYS);
        put_keys(&arena, now.wall_ms + 1, others);
        quorum_on_scan(quorum, now, scan.id, OK, &others[i % KEYS], 1, true);
        quorum_on_scan(quorum, now, scan.id, OK, NULL, 0, false);
        now.ns += 1000000000;
        now.wall_ms += 1 + DRIFT_MS;
    }
    stop(quorum, &place, &arena);
}

TEST(the_tombstone_queue_shrinks_once_it_is_empty)
{
    struct quorum_scanned keys[KEYS];
    struct place place;
    struct arena arena;
    struct now now;
    struct quorum *quorum = start(&place, &arena, &now, keys);
    uint16_t index = partition_of_key(&quorum->env, keys[0].key);
    struct vnode *partition = &quorum->vnode.vnodes.partitions[index];

    for (unsigned i = 0; i < 1000; i++) {
        vnode_note_tombstone(partition, keys[0].key, true);
    }
    ck_assert_uint_eq(tombstone_gc(&quorum->sweep, index, 999), 999);
    ck_assert_uint_eq(partition->tombstones_count, 1);
    ck_assert_uint_eq(tombstone_gc(&quorum->sweep, index, 999), 1);
    ck_assert_uint_le(partition->tombstones.capacity, 256);
    stop(quorum, &place, &arena);
}

UNIT_MAIN(scans_grow_while_the_sweep_falls_behind, a_slot_that_is_due_again_waits_for_the_others,
          the_tombstone_queue_shrinks_once_it_is_empty)

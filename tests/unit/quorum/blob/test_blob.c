/* tests/unit/quorum/blob/test_blob.c - the rate limit, fetch windows and lifetime of large
 * values. */
#include "quorum/blob/blob.h"

#include "base/hash.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/record/message.h"
#include "quorum/vnode/layer.h"
#include "ring/place.h"

#include <string.h>

#include "tests/lib/unit.h"

enum { CHUNK = 64 * 1024, MB = 1024 * 1024 };

static const uint64_t MS = 1000000, SECOND = 1000000000;
static struct options config;
static struct env env;
static struct vnode_layer layer;
static struct blobs blobs;

/* Two live members, which are the replicas of all partitions. */
static void begin(void)
{
    static const struct ring_member members[] = {{.name = "n1", .weight = 1},
                                                 {.name = "n2", .weight = 1}};
    struct place place;

    place_init(&place, members, 2, 16, 2, NULL);
    config = (struct options){
        .n = 2,
        .r = 2,
        .w = 2,
        .large_bytes_per_second = (uint64_t)64 * MB,
    };
    const struct quorum_options options = {
        .members_count = 2,
        .partitions_count = 16,
        .place = &place,
    };
    env_init(&env, &config, &options, (struct dispatcher){0});
    place_release(&place);
    env.now.ns = SECOND;
    member_set_reach(&env, 1, REACH_LIVE, true /* fresh */);
    vnode_layer_init(&layer, &env);
    blobs_init(&blobs, &layer);
}

static void sync_batch(void)
{
    group_commit_on_durable(&layer.commit, group_commit_close(&layer.commit));
}

/* Handle chunks for one second, as fast as the rate limit allows. Return the megabytes. */
static uint64_t handled_mb(void)
{
    uint64_t end_ns = env.now.ns + SECOND, size = 0;

    while (env.now.ns < end_ns) {
        env.now.ns = blob_throttle(&blobs, CHUNK);
        size += CHUNK;
    }
    return size / MB;
}

TEST(chunks_are_handled_at_the_configured_rate)
{
    begin();
    ck_assert_uint_eq(handled_mb(), 64);
    env.now.ns += 60 * SECOND; /* Idle time earns no more than a short burst. */
    ck_assert_uint_eq(handled_mb(), 64);
}

TEST(unsynced_bytes_slow_chunks_down)
{
    begin();
    blobs.unsynced_size = BLOB_UNSYNCED_MAX + 1;
    ck_assert_uint_le(handled_mb(), 3);
}

TEST(the_delay_ends_when_the_disk_has_caught_up)
{
    begin();
    blobs.unsynced_size = BLOB_UNSYNCED_MAX + 1;
    for (unsigned client = 0; client < 500; client++) {
        ck_assert_uint_gt(blob_throttle(&blobs, CHUNK), env.now.ns + client * SECOND / 100);
    }
    blobs.unsynced_size = 0;
    env.now.ns += SECOND;
    ck_assert_uint_eq(blob_throttle(&blobs, CHUNK), env.now.ns);
}

/* -- Fetching many values from one member. */

enum { VALUES = 12, CHUNKS = 8, SOURCE = 1 };

/* The id of the last request for each chunk (0: none), and the number of requests. */
static struct requests {
    uint64_t request[VALUES][CHUNKS];
    unsigned open;
} requests;
static struct blob_ref refs[VALUES];

static void on_send(void *context, uint16_t member, const struct message *message)
{
    (void)context;
    ck_assert_uint_eq(member, SOURCE);
    ck_assert_int_eq(message->type, MESSAGE_BLOB_REQUEST);
    requests.request[message->blob_request.ref.data[13]][message->blob_request.index] =
        message->request;
    requests.open++;
}

/* The metadata record that was written last. */
static uint8_t meta_name[BLOB_NAME_SIZE], meta_value[64];
static size_t meta_size;
static unsigned deleted; /* The number of deleted chunks. */

static void on_put(void *context, int family, struct bytes key, const struct bytes *value)
{
    (void)context;
    if (family == QUORUM_FAMILY_META && value != NULL) {
        ck_assert_uint_eq(key.size, sizeof(meta_name));
        ck_assert_uint_le(value->size, sizeof(meta_value));
        memcpy(meta_name, key.data, key.size);
        memcpy(meta_value, value->data, value->size);
        meta_size = value->size;
    }
    deleted += family == QUORUM_FAMILY_BLOB && value == NULL;
}

static void on_put_chunk(void *context, struct bytes key, struct bytes checksum, struct bytes chunk)
{
    (void)context;
    ck_assert_uint_eq(key.size, BLOB_CHUNK_KEY_SIZE);
    ck_assert_uint_eq(checksum.size + chunk.size, 9); /* A checksum and one byte. */
}

/* The id of the last sync request. */
static uint64_t sync_id;

static void on_read(void *context, uint64_t id, int family, struct bytes key)
{
    (void)context;
    ck_assert_int_eq(family, QUORUM_FAMILY_BLOB);
    if (key.size == BLOB_ID_SIZE) {
        sync_id = id;
    }
}

static void begin_fetching(void)
{
    begin();
    requests = (struct requests){0};
    config.large_bytes_per_second = (uint64_t)1024 * MB;
    env.options.io = (struct quorum_io){
        .send = on_send, .put = on_put, .put_chunk = on_put_chunk, .read = on_read};
    for (unsigned i = 0; i < VALUES; i++) {
        refs[i] = (struct blob_ref){.size = CHUNKS, .chunk_size = 1, .id = {(uint8_t)i}};
        blob_fetch(&blobs, blob_find_or_add(&blobs, &refs[i], 0), SOURCE);
    }
    timers_run(env.background, env.now);
}

/* Deliver chunks `first` to before `end` of a value. */
static void deliver_range(unsigned value, unsigned first, unsigned end)
{
    for (unsigned i = first; i < end; i++) {
        uint8_t stored[9] = {0}, key[BLOB_CHUNK_KEY_SIZE] = {(uint8_t)value}, ref[BLOB_REF_SIZE];
        struct bytes name = {key, sizeof(key)};
        be32_set(key + BLOB_ID_SIZE, i);
        be64_set(stored, hash_xxh3_2(name, (struct bytes){stored + 8, 1}));
        blob_ref_encode(&refs[value], ref);
        struct message chunk = {.type = MESSAGE_BLOB_CHUNK,
                                .request = requests.request[value][i],
                                .blob_chunk.index = i,
                                .blob_chunk.ref = {ref, sizeof(ref)},
                                .blob_chunk.stored = {stored, sizeof(stored)}};
        (void)pending_on_response(&env, SOURCE, &chunk);
    }
}

static void deliver_first(unsigned value, unsigned count)
{
    deliver_range(value, 0, count);
}

/* Fetch the first value completely, and make it durable. */
static void fetch_first(void)
{
    env.now.ns += MS;
    deliver_first(0, CHUNKS);
    sync_batch();
    blob_on_read(&blobs, sync_id, OK, (struct bytes){NULL, 0});
}

/* Deliver all chunks of a value except the last. */
static void deliver_all_but_last(unsigned value)
{
    deliver_first(value, CHUNKS - 1);
}

TEST(all_values_share_one_window_per_member)
{
    begin_fetching();
    ck_assert_uint_eq(requests.open, 32);
    env.now.ns += MS;
    deliver_all_but_last(0);
    timers_run(env.background, env.now);
    ck_assert_uint_eq(requests.open, 32 + CHUNKS - 1);
}

TEST(a_lost_chunk_halves_the_window)
{
    begin_fetching();
    env.now.ns += MS;
    deliver_all_but_last(0);
    timers_run(env.background, env.now);
    requests.open = 0;
    env.now.ns += 2 * SECOND;
    timers_run(env.background, env.now);
    timers_run(env.background, env.now);
    ck_assert_uint_eq(requests.open, 16);
}

TEST(a_full_disk_stops_a_fetch)
{
    begin_fetching();
    env.members[0].disk_space = DISK_SPACE_FULL;
    env.now.ns += MS;
    requests.open = 0;
    deliver_all_but_last(0);
    timers_run(env.background, env.now);
    ck_assert_uint_eq(requests.open, 0);
}

/* Return true if a restart would recover the first value as complete. */
static bool is_complete_after_restart(void)
{
    struct vnode_layer next_layer;
    struct blobs next;

    vnode_layer_init(&next_layer, &env);
    blobs_init(&next, &next_layer);
    ck_assert_int_eq(blob_recover(&next, (struct bytes){meta_name, sizeof(meta_name)},
                                  (struct bytes){meta_value, meta_size}),
                     OK);
    bool complete = blob_find(&next, &refs[0])->complete;
    timer_cancel(env.background, &next.timer);
    blobs_release(&next);
    vnode_layer_release(&next_layer);
    return complete;
}

TEST(a_fetched_value_is_complete_only_after_its_sync)
{
    uint8_t ref[BLOB_REF_SIZE];
    struct version version = {.kind = VERSION_VALUE,
                              .flags = VERSION_LARGE,
                              .payload = {ref, sizeof(ref)},
                              .payload_size = sizeof(ref)};
    const struct object object = {.versions = &version, .versions_count = 1};

    begin_fetching();
    blob_ref_encode(&refs[0], ref);
    blob_on_referenced(&blobs, BYTES_LITERAL("\0\0 any key"), &object);
    ck_assert(!is_complete_after_restart());
    env.now.ns += MS;
    deliver_first(0, CHUNKS);
    sync_batch();
    ck_assert(!is_complete_after_restart());
    blob_on_read(&blobs, sync_id, ERR_NOT_FOUND, (struct bytes){NULL, 0});
    ck_assert(is_complete_after_restart());
}

/* Another member may fetch a value after its record has been replaced. */
TEST(an_unreferenced_value_stays_while_a_member_fetches_it)
{
    uint8_t ref[BLOB_REF_SIZE];
    struct message request = {
        .type = MESSAGE_BLOB_REQUEST, .request = 1, .blob_request.ref = {ref, sizeof(ref)}};

    begin_fetching();
    fetch_first();
    blob_ref_encode(&refs[0], ref);
    for (unsigned i = 0; i < 3 * BLOB_KEEP_S; i++) {
        env.now.ns += SECOND;
        blob_on_message(&blobs, SOURCE, &request);
        timers_run(env.background, env.now);
        ck_assert_ptr_nonnull(blob_find(&blobs, &refs[0]));
    }
    env.now.ns += BLOB_GRACE_S * SECOND;
    timers_run(env.background, env.now);
    ck_assert_ptr_null(blob_find(&blobs, &refs[0]));
}

/* A version that refers to the value may have been in flight during the pause. */
TEST(a_fetched_value_survives_a_process_pause)
{
    const uint64_t paused_ns = 60 * SECOND;

    begin_fetching();
    fetch_first();
    env.now.ns += paused_ns;
    blobs_on_resume(&blobs, paused_ns);
    timers_run(env.background, env.now);
    ck_assert_ptr_nonnull(blob_find(&blobs, &refs[0]));
    env.now.ns += paused_ns; /* This time the process is running. */
    timers_run(env.background, env.now);
    ck_assert_ptr_null(blob_find(&blobs, &refs[0]));
}

/* A power failure may bring the reference back. */
TEST(chunks_stay_until_the_metadata_is_durable)
{
    const struct bytes key = BYTES_LITERAL("\0\0 any key");
    uint8_t ref[BLOB_REF_SIZE];
    struct version version = {.kind = VERSION_VALUE,
                              .flags = VERSION_LARGE,
                              .payload = {ref, sizeof(ref)},
                              .payload_size = sizeof(ref)};
    const struct object object = {.versions = &version, .versions_count = 1}, empty = {0};

    begin_fetching();
    fetch_first();
    blob_ref_encode(&refs[0], ref);
    blob_on_change(&blobs, key, &object, &object);
    ck_assert(is_complete_after_restart());
    layer.commit.sequence = 4;
    layer.commit.durable = 3;

    blob_on_change(&blobs, key, &object, &empty);
    for (unsigned i = 0; i < 3 * BLOB_KEEP_S; i++) {
        env.now.ns += SECOND;
        timers_run(env.background, env.now);
        ck_assert_ptr_nonnull(blob_find(&blobs, &refs[0]));
    }
    layer.commit.durable = 4;
    env.now.ns += SECOND;
    timers_run(env.background, env.now);
    ck_assert_ptr_null(blob_find(&blobs, &refs[0]));
}

static bool is_replicated;

static void on_replicated(void *context, uint64_t token, enum err err, struct bytes chunk)
{
    (void)context, (void)token, (void)chunk;
    is_replicated = err == OK;
}

static void on_offer(void *context, uint16_t member, const struct message *message)
{
    (void)context;
    ck_assert_uint_eq(member, SOURCE);
    ck_assert_int_eq(message->type, MESSAGE_BLOB_OFFER);
}

/* The write that follows needs W replicas of each set, and its time does not suffice for a copy. */
TEST(a_value_is_replicated_to_both_sets_of_a_moving_partition)
{
    const struct replica_sets moving = {
        .epoch = 2, .old = {1, 1, 1, {0}}, .new = {1, 1, 1, {SOURCE}}};
    uint8_t ref[BLOB_REF_SIZE];
    const struct message holds = {.type = MESSAGE_BLOB_OFFER_RESPONSE,
                                  .blob_offer_response.ref = {ref, sizeof(ref)}};

    begin_fetching();
    fetch_first();
    blob_ref_encode(&refs[0], ref);
    placement_set(&env, 0, &moving);
    env.options.io.send = on_offer;
    env.options.io.chunk = on_replicated;
    is_replicated = false;
    ck_assert(blob_pin(&blobs, &refs[0]));
    blob_replicate(&blobs, &refs[0], 1 /* w */, 7 /* token */);
    ck_assert(!is_replicated);
    blob_on_message(&blobs, SOURCE, &holds);
    ck_assert(is_replicated);
}

UNIT_MAIN(chunks_are_handled_at_the_configured_rate, unsynced_bytes_slow_chunks_down,
          the_delay_ends_when_the_disk_has_caught_up, all_values_share_one_window_per_member,
          a_lost_chunk_halves_the_window, a_full_disk_stops_a_fetch,
          a_fetched_value_is_complete_only_after_its_sync,
          an_unreferenced_value_stays_while_a_member_fetches_it,
          a_fetched_value_survives_a_process_pause, chunks_stay_until_the_metadata_is_durable,
          a_value_is_replicated_to_both_sets_of_a_moving_partition)

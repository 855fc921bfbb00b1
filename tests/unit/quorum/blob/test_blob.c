/* tests/unit/quorum/blob/test_blob.c - how fast pieces of large values are handled, and how many
 * are asked for.
 */
#include "quorum/blob/blob.h"

#include "base/hash.h"
#include "quorum/blob/fetch.h"
#include "quorum/blob/refs.h"
#include "quorum/blob/throttle.h"
#include "quorum/env/env.h"
#include "quorum/record/message.h"
#include "quorum/vnode/layer.h"
#include "ring/place.h"

#include <string.h>

#include "tests/lib/unit.h"

enum { PIECE = 64 * 1024, MB = 1024 * 1024 };

static const uint64_t MS = 1000000, SECOND = 1000000000;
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
    const struct quorum_options options = {
        .members_count = 2,
        .n = 2,
        .r = 2,
        .w = 2,
        .partitions_count = 16,
        .blob_bytes_per_second = (uint64_t)64 * MB,
        .place = &place,
    };
    env_init(&env, &options, (struct dispatcher){0});
    place_release(&place);
    env.now.ns = SECOND;
    member_set_reach(&env, 1, REACH_LIVE, true /* fresh */);
    vnode_layer_init(&layer, &env);
    blobs_init(&blobs, &layer);
}

static void sync_batch(void)
{
    commit_on_durable(&layer.commit, commit_close(&layer.commit));
}

/* Handle pieces for a second, each as early as it is allowed. Return the megabytes. */
static uint64_t handled_mb(void)
{
    uint64_t end_ns = env.now.ns + SECOND, size = 0;

    while (env.now.ns < end_ns) {
        env.now.ns = blob_throttle(&blobs, PIECE);
        size += PIECE;
    }
    return size / MB;
}

TEST(pieces_are_handled_at_the_configured_rate)
{
    begin();
    ck_assert_uint_eq(handled_mb(), 64);
    env.now.ns += 60 * SECOND; /* Idle time earns no more than a short burst. */
    ck_assert_uint_eq(handled_mb(), 64);
}

TEST(a_disk_that_is_behind_slows_pieces_down)
{
    begin();
    blobs.unsynced_size = BLOB_UNSYNCED_MAX + 1;
    ck_assert_uint_le(handled_mb(), 3);
}

/* -- Asking a member for the pieces of many values. */

enum { VALUES = 12, PIECES = 8, SOURCE = 1 };

/* The last question for each piece; none: 0. */
static struct request_id {
    uint64_t request[VALUES][PIECES];
    unsigned open;
} request_id;
static struct blob_ref refs[VALUES];

static void on_send(void *context, uint16_t member, const struct message *message)
{
    (void)context;
    ck_assert_uint_eq(member, SOURCE);
    ck_assert_int_eq(message->type, MESSAGE_BLOB_REQUEST);
    request_id.request[message->blob_request.ref.data[13]][message->blob_request.index] =
        message->request;
    request_id.open++;
}

/* What is noted of a large value. */
static uint8_t noted_name[BLOB_NAME_SIZE], saved_sequence[64];
static size_t noted_size;
static unsigned deleted; /* Pieces. */

static void on_put(void *context, int family, struct bytes key, const struct bytes *value)
{
    (void)context;
    if (family == QUORUM_FAMILY_META && value != NULL) {
        ck_assert_uint_eq(key.size, sizeof(noted_name));
        ck_assert_uint_le(value->size, sizeof(saved_sequence));
        memcpy(noted_name, key.data, key.size);
        memcpy(saved_sequence, value->data, value->size);
        noted_size = value->size;
    }
    deleted += family == QUORUM_FAMILY_BLOB && value == NULL;
}

static void on_put_piece(void *context, struct bytes key, struct bytes checksum, struct bytes chunk)
{
    (void)context;
    ck_assert_uint_eq(key.size, BLOB_CHUNK_KEY_SIZE);
    ck_assert_uint_eq(checksum.size + chunk.size, 9); /* Of one byte. */
}

/* Whoever asks whether a value is durable. */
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
    request_id = (struct request_id){0};
    env.options.blob_bytes_per_second = (uint64_t)1024 * MB;
    env.options.io = (struct quorum_io){
        .send = on_send, .put = on_put, .put_chunk = on_put_piece, .read = on_read};
    for (unsigned i = 0; i < VALUES; i++) {
        refs[i] = (struct blob_ref){.size = PIECES, .chunk_size = 1, .id = {(uint8_t)i}};
        blob_fetch(&blobs, blob_find_or_add(&blobs, &refs[i], 0), SOURCE);
    }
    blobs_on_timer(&blobs);
}

/* The member sends these pieces of what it was asked for of this value. */
static void answer_from(unsigned value, unsigned first, unsigned end)
{
    for (unsigned i = first; i < end; i++) {
        uint8_t stored[9] = {0}, key[BLOB_CHUNK_KEY_SIZE] = {(uint8_t)value}, ref[BLOB_REF_SIZE];
        struct bytes name = {key, sizeof(key)};
        be32_set(key + BLOB_ID_SIZE, i);
        be64_set(stored, hash_xxh3_2(name, (struct bytes){stored + 8, 1}));
        blob_ref_encode(&refs[value], ref);
        struct message chunk = {.type = MESSAGE_BLOB_CHUNK,
                                .request = request_id.request[value][i],
                                .blob_chunk.index = i,
                                .blob_chunk.ref = {ref, sizeof(ref)},
                                .blob_chunk.stored = {stored, sizeof(stored)}};
        blob_on_message(&blobs, SOURCE, &chunk);
    }
}

static void answer_some(unsigned value, unsigned count)
{
    answer_from(value, 0, count);
}

/* The first value comes whole, and is kept. */
static void fetch_first(void)
{
    env.now.ns += MS;
    answer_some(0, PIECES);
    sync_batch();
    blob_on_read(&blobs, sync_id, OK, (struct bytes){NULL, 0});
}

/* All but the last piece. */
static void answer(unsigned value)
{
    answer_some(value, PIECES - 1);
}

TEST(a_member_is_asked_for_a_few_pieces_of_all_values_at_once)
{
    begin_fetching();
    ck_assert_uint_eq(request_id.open, 32);
    env.now.ns += MS;
    answer(0);
    blobs_on_timer(&blobs);
    ck_assert_uint_eq(request_id.open, 32 + PIECES - 1);
}

TEST(half_as_many_once_some_were_lost)
{
    begin_fetching();
    env.now.ns += MS;
    answer(0);
    blobs_on_timer(&blobs);
    request_id.open = 0;
    env.now.ns += 2 * SECOND;
    blobs_on_timer(&blobs);
    blobs_on_timer(&blobs);
    ck_assert_uint_eq(request_id.open, 16);
}

TEST(a_disk_that_gets_full_meanwhile_takes_no_more_pieces)
{
    begin_fetching();
    env.members[0].disk_space = DISK_SPACE_FULL;
    env.now.ns += MS;
    request_id.open = 0;
    answer(0);
    blobs_on_timer(&blobs);
    ck_assert_uint_eq(request_id.open, 0);
}

/* Would a process that begins now take the value that was noted last for whole? */
static bool is_whole_after_a_restart(void)
{
    struct vnode_layer next_layer;
    struct blobs next;

    vnode_layer_init(&next_layer, &env);
    blobs_init(&next, &next_layer);
    ck_assert_int_eq(blob_recover(&next, (struct bytes){noted_name, sizeof(noted_name)},
                                  (struct bytes){saved_sequence, noted_size}),
                     OK);
    bool complete = blob_find(&next, &refs[0])->complete;
    blobs_release(&next);
    vnode_layer_release(&next_layer);
    return complete;
}

TEST(a_value_that_a_record_names_is_whole_once_it_was_fetched)
{
    uint8_t ref[BLOB_REF_SIZE];
    struct version version = {.kind = VERSION_STRING,
                              .flags = VERSION_LARGE,
                              .payload = {ref, sizeof(ref)},
                              .payload_size = sizeof(ref)};
    const struct object object = {.versions = &version, .versions_count = 1};

    begin_fetching();
    blob_ref_encode(&refs[0], ref);
    blob_on_referenced(&blobs, BYTES_LITERAL("\0\0 any key"), &object);
    ck_assert(!is_whole_after_a_restart());
    env.now.ns += MS;
    answer_some(0, PIECES);
    sync_batch();
    ck_assert(!is_whole_after_a_restart());
    blob_on_read(&blobs, sync_id, ERR_NOT_FOUND, (struct bytes){NULL, 0});
    ck_assert(is_whole_after_a_restart());
}

/* By another member, which has read the record before it was replaced. */
TEST(what_nothing_names_any_more_stays_while_it_is_fetched)
{
    uint8_t ref[BLOB_REF_SIZE];
    struct message request_chunks = {
        .type = MESSAGE_BLOB_REQUEST, .request = 1, .blob_request.ref = {ref, sizeof(ref)}};

    begin_fetching();
    fetch_first();
    blob_ref_encode(&refs[0], ref);
    for (unsigned i = 0; i < 3 * BLOB_KEEP_S; i++) {
        env.now.ns += SECOND;
        blob_on_message(&blobs, SOURCE, &request_chunks);
        blobs_on_timer(&blobs);
        ck_assert_ptr_nonnull(blob_find(&blobs, &refs[0]));
    }
    env.now.ns += BLOB_GRACE_S * SECOND;
    blobs_on_timer(&blobs);
    ck_assert_ptr_null(blob_find(&blobs, &refs[0]));
}

/* A version that names it may have been on its way here all that time. */
TEST(what_was_fetched_stays_while_its_node_stands_still)
{
    const uint64_t slept_ns = 60 * SECOND;

    begin_fetching();
    fetch_first();
    env.now.ns += slept_ns;
    blobs_on_resume(&blobs, slept_ns);
    blobs_on_timer(&blobs);
    ck_assert_ptr_nonnull(blob_find(&blobs, &refs[0]));
    env.now.ns += slept_ns; /* Awake. */
    blobs_on_timer(&blobs);
    ck_assert_ptr_null(blob_find(&blobs, &refs[0]));
}

/* A power failure may take a batch that was not synced, and leave a later one. */
TEST(what_a_batch_says_of_a_value_needs_none_that_is_not_durable)
{
    const struct bytes key = BYTES_LITERAL("\0\0 any key");
    uint8_t ref[BLOB_REF_SIZE];
    struct version version = {.kind = VERSION_STRING,
                              .flags = VERSION_LARGE,
                              .payload = {ref, sizeof(ref)},
                              .payload_size = sizeof(ref)};
    const struct object object = {.versions = &version, .versions_count = 1}, empty = {0};

    begin_fetching();
    fetch_first();
    blob_ref_encode(&refs[0], ref);
    for (layer.commit.sequence = 2; layer.commit.sequence < 4; layer.commit.sequence++) {
        noted_size = 0;
        blob_on_change(&blobs, key, &object, &object);
        ck_assert_uint_gt(noted_size, 0);
        ck_assert(is_whole_after_a_restart());
    }
    layer.commit.durable = 3;
    noted_size = 0;
    blob_on_change(&blobs, key, &object, &object);
    ck_assert_uint_eq(noted_size, 0);

    blob_on_change(&blobs, key, &object, &empty);
    for (unsigned i = 0; i < 3 * BLOB_KEEP_S; i++) {
        env.now.ns += SECOND;
        blobs_on_timer(&blobs);
        ck_assert_ptr_nonnull(blob_find(&blobs, &refs[0]));
    }
    layer.commit.durable = 4;
    env.now.ns += SECOND;
    blobs_on_timer(&blobs);
    ck_assert_ptr_null(blob_find(&blobs, &refs[0]));
}

UNIT_MAIN(pieces_are_handled_at_the_configured_rate, a_disk_that_is_behind_slows_pieces_down,
          a_member_is_asked_for_a_few_pieces_of_all_values_at_once,
          half_as_many_once_some_were_lost, a_disk_that_gets_full_meanwhile_takes_no_more_pieces,
          a_value_that_a_record_names_is_whole_once_it_was_fetched,
          what_nothing_names_any_more_stays_while_it_is_fetched,
          what_was_fetched_stays_while_its_node_stands_still,
          what_a_batch_says_of_a_value_needs_none_that_is_not_durable)

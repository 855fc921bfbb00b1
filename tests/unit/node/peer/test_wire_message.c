/* tests/unit/node/peer/test_wire_message.c - round trips and corruption of data messages. */
#include "node/peer/hello.h"
#include "node/peer/wire.h"
#include "node/peer/wire_message.h"

#include "tests/lib/fakes/wire_fake.h"
#include "tests/lib/unit.h"

#include <stdlib.h>
#include <string.h>

enum { FRAME_MAX = 1 << 20 };

/* -- Comparing messages field by field. */

static bool dots_equal(const struct dot *a, const struct dot *b, uint32_t a_count, uint32_t b_count)
{
    bool same = a_count == b_count;

    for (uint32_t i = 0; same && i < a_count; i++) {
        same = dot_equal(a[i], b[i]);
    }
    return same;
}

static bool versions_equal(const struct version *a, const struct version *b, uint32_t a_count,
                           uint32_t b_count)
{
    bool same = a_count == b_count;

    for (uint32_t i = 0; same && i < a_count; i++) {
        same = dot_equal(a[i].dot, b[i].dot) && a[i].timestamp == b[i].timestamp &&
               a[i].expiry_ms == b[i].expiry_ms && a[i].kind == b[i].kind &&
               a[i].type == b[i].type && a[i].flags == b[i].flags &&
               dot_equal(a[i].origin, b[i].origin) && a[i].touches == b[i].touches &&
               a[i].payload_absent == b[i].payload_absent &&
               a[i].payload_size == b[i].payload_size && bytes_equal(a[i].payload, b[i].payload);
    }
    return same;
}

static bool context_equal(const struct seen_dot *a, const struct seen_dot *b, uint32_t a_count,
                          uint32_t b_count)
{
    bool same = a_count == b_count;

    for (uint32_t i = 0; same && i < a_count; i++) {
        same = dot_equal(a[i].dot, b[i].dot) && a[i].timestamp == b[i].timestamp;
    }
    return same;
}

static bool op_equal(const struct op *a, const struct op *b)
{
    return a->kind == b->kind && a->one_round == b->one_round && a->sloppy == b->sloppy &&
           a->keep_expiry == b->keep_expiry && a->want_old == b->want_old &&
           a->string_only == b->string_only && a->r == b->r && a->w == b->w &&
           a->timeout_ms == b->timeout_ms && a->waited_ms == b->waited_ms &&
           a->expiry_ms == b->expiry_ms && a->large == b->large &&
           bytes_equal(a->value, b->value) &&
           context_equal(a->context, b->context, a->context_count, b->context_count);
}

static bool result_equal(const struct op_result *a, const struct op_result *b)
{
    bool same =
        a->outcome == b->outcome && a->found == b->found && a->type == b->type &&
        a->needed == b->needed && a->got == b->got && a->fallbacks == b->fallbacks &&
        memcmp(&a->waits, &b->waits, sizeof(a->waits)) == 0 && a->waited_ms == b->waited_ms &&
        a->removed == b->removed && a->expiry_ms == b->expiry_ms && a->timestamp == b->timestamp &&
        dot_equal(a->dot, b->dot) && a->large == b->large && bytes_equal(a->value, b->value) &&
        versions_equal(a->siblings, b->siblings, a->siblings_count, b->siblings_count) &&
        context_equal(a->context, b->context, a->context_count, b->context_count) &&
        a->owners_count == b->owners_count;

    for (uint32_t i = 0; same && i < a->owners_count; i++) {
        const struct replica_view *x = &a->owners[i], *y = &b->owners[i];
        same = x->member == y->member && x->live == y->live && x->answered == y->answered &&
               x->unreadable == y->unreadable &&
               versions_equal(x->versions, y->versions, x->versions_count, y->versions_count);
    }
    return same;
}

static bool clocks_equal(const struct message_clock *a, const struct message_clock *b,
                         uint32_t a_count, uint32_t b_count)
{
    bool same = a_count == b_count;

    for (uint32_t i = 0; same && i < a_count; i++) {
        same = a[i].partition == b[i].partition && dotset_equal(&a[i].clock, &b[i].clock);
    }
    return same;
}

static bool logged_equal(const struct message_logged *a, const struct message_logged *b,
                         uint32_t a_count, uint32_t b_count)
{
    bool same = a_count == b_count;

    for (uint32_t i = 0; same && i < a_count; i++) {
        same = dot_equal(a[i].dot, b[i].dot) && bytes_equal(a[i].key, b[i].key);
    }
    return same;
}

static bool keys_equal(const struct message_key *a, const struct message_key *b, uint32_t a_count,
                       uint32_t b_count)
{
    bool same = a_count == b_count;

    for (uint32_t i = 0; same && i < a_count; i++) {
        same = bytes_equal(a[i].key, b[i].key) &&
               versions_equal(a[i].versions, b[i].versions, a[i].versions_count,
                              b[i].versions_count) &&
               dots_equal(a[i].residual, b[i].residual, a[i].residual_count, b[i].residual_count);
    }
    return same;
}

static bool listed_equal(const struct message_listed *a, const struct message_listed *b,
                         uint32_t a_count, uint32_t b_count)
{
    bool same = a_count == b_count;

    for (uint32_t i = 0; same && i < a_count; i++) {
        same = bytes_equal(a[i].user, b[i].user) && a[i].position == b[i].position &&
               a[i].live == b[i].live && a[i].type == b[i].type;
    }
    return same;
}

static bool body_equal(const struct message *a, const struct message *b)
{
    switch (a->type) {
    case MESSAGE_READ:
        return dots_equal(a->read.dots, b->read.dots, a->read.dots_count, b->read.dots_count) &&
               a->read.want_payloads == b->read.want_payloads &&
               a->read.want_clock == b->read.want_clock && a->read.wall_ms == b->read.wall_ms;
    case MESSAGE_READ_RESPONSE:
        return bytes_equal(a->read_response.statuses, b->read_response.statuses) &&
               versions_equal(a->read_response.versions, b->read_response.versions,
                              a->read_response.versions_count, b->read_response.versions_count) &&
               clocks_equal(a->read_response.clock, b->read_response.clock,
                            a->read_response.clock != NULL, b->read_response.clock != NULL) &&
               a->read_response.nothing_to_flush == b->read_response.nothing_to_flush &&
               a->read_response.may_lack == b->read_response.may_lack &&
               a->read_response.wall_ms == b->read_response.wall_ms;
    case MESSAGE_WRITE:
        return dots_equal(a->write.replaced, b->write.replaced, a->write.replaced_count,
                          b->write.replaced_count) &&
               versions_equal(a->write.versions, b->write.versions, a->write.versions_count,
                              b->write.versions_count) &&
               a->write.beside_lasting == b->write.beside_lasting &&
               dots_equal(a->write.joined, b->write.joined, a->write.joined_count,
                          b->write.joined_count) &&
               dots_equal(a->write.beside, b->write.beside, a->write.beside_count,
                          b->write.beside_count);
    case MESSAGE_REPAIR:
        return dots_equal(a->repair.obsolete, b->repair.obsolete, a->repair.obsolete_count,
                          b->repair.obsolete_count) &&
               versions_equal(a->repair.versions, b->repair.versions, a->repair.versions_count,
                              b->repair.versions_count) &&
               a->repair.loss_detected == b->repair.loss_detected &&
               a->repair.may_be_absent == b->repair.may_be_absent;
    case MESSAGE_ACKS:
        return bytes_equal(a->acks.ids, b->acks.ids);
    case MESSAGE_REFUSE:
        return a->refusal.reason == b->refusal.reason;
    case MESSAGE_REPORT:
        return clocks_equal(a->report.clocks, b->report.clocks, a->report.clocks_count,
                            b->report.clocks_count) &&
               bytes_equal(a->report.syncing, b->report.syncing) &&
               bytes_equal(a->report.digests, b->report.digests);
    case MESSAGE_PULL:
        return clocks_equal(a->pull.clock, b->pull.clock, a->pull.clock != NULL,
                            b->pull.clock != NULL);
    case MESSAGE_PULL_RESPONSE:
        return a->pull_response.may_lack == b->pull_response.may_lack &&
               clocks_equal(a->pull_response.clock, b->pull_response.clock,
                            a->pull_response.clock != NULL, b->pull_response.clock != NULL) &&
               logged_equal(a->pull_response.logged, b->pull_response.logged,
                            a->pull_response.logged_count, b->pull_response.logged_count) &&
               keys_equal(a->pull_response.keys, b->pull_response.keys, a->pull_response.keys_count,
                          b->pull_response.keys_count) &&
               a->pull_response.complete == b->pull_response.complete &&
               a->pull_response.log_truncated == b->pull_response.log_truncated;
    case MESSAGE_FORWARD:
        return op_equal(&a->forward.op, &b->forward.op) && a->forward.sent_ms == b->forward.sent_ms;
    case MESSAGE_RESULT:
        return result_equal(&a->result, &b->result);
    case MESSAGE_SCAN:
        return bytes_equal(a->scan.after, b->scan.after) && a->scan.position == b->scan.position &&
               a->scan.position_end == b->scan.position_end &&
               a->scan.count_max == b->scan.count_max && a->scan.database == b->scan.database;
    case MESSAGE_SCAN_PAGE:
        return bytes_equal(a->scan_page.last, b->scan_page.last) &&
               a->scan_page.reason == b->scan_page.reason &&
               a->scan_page.position_end == b->scan_page.position_end &&
               listed_equal(a->scan_page.listed, b->scan_page.listed, a->scan_page.listed_count,
                            b->scan_page.listed_count);
    case MESSAGE_COUNT:
        return bytes_equal(a->count.partitions, b->count.partitions);
    case MESSAGE_COUNT_RESPONSE:
        return a->count_response.reason == b->count_response.reason &&
               bytes_equal(a->count_response.counts, b->count_response.counts);
    case MESSAGE_STORE_EPOCHS:
        return bytes_equal(a->store_epochs.entries, b->store_epochs.entries);
    case MESSAGE_CHUNK_REQUEST:
        return bytes_equal(a->chunk_request.after, b->chunk_request.after) &&
               clocks_equal(a->chunk_request.clock, b->chunk_request.clock,
                            a->chunk_request.clock != NULL, b->chunk_request.clock != NULL) &&
               a->chunk_request.slot_end == b->chunk_request.slot_end &&
               a->chunk_request.drained == b->chunk_request.drained &&
               a->chunk_request.rebuilding == b->chunk_request.rebuilding &&
               a->chunk_request.recovering == b->chunk_request.recovering &&
               a->chunk_request.store_epoch == b->chunk_request.store_epoch;
    case MESSAGE_CHUNK:
        return bytes_equal(a->chunk.last, b->chunk.last) &&
               bytes_equal(a->chunk.digests, b->chunk.digests) &&
               bytes_equal(a->chunk.range_tombstones, b->chunk.range_tombstones) &&
               bytes_equal(a->chunk.watermark, b->chunk.watermark) &&
               clocks_equal(a->chunk.clock, b->chunk.clock, a->chunk.clock != NULL,
                            b->chunk.clock != NULL) &&
               keys_equal(a->chunk.keys, b->chunk.keys, a->chunk.keys_count, b->chunk.keys_count) &&
               a->chunk.complete == b->chunk.complete;
    case MESSAGE_HINT:
        return dots_equal(a->hint.replaced, b->hint.replaced, a->hint.replaced_count,
                          b->hint.replaced_count) &&
               versions_equal(a->hint.versions, b->hint.versions, a->hint.versions_count,
                              b->hint.versions_count) &&
               a->hint.target == b->hint.target &&
               dots_equal(a->hint.beside, b->hint.beside, a->hint.beside_count,
                          b->hint.beside_count);
    case MESSAGE_SCRUB:
        return a->scrub.wants_rebuild == b->scrub.wants_rebuild &&
               a->scrub.no_majority == b->scrub.no_majority && a->scrub.wall_ms == b->scrub.wall_ms;
    case MESSAGE_SCRUB_RESPONSE:
        return a->scrub_response.reason == b->scrub_response.reason &&
               clocks_equal(a->scrub_response.clock, b->scrub_response.clock,
                            a->scrub_response.clock != NULL, b->scrub_response.clock != NULL) &&
               a->scrub_response.digest == b->scrub_response.digest &&
               a->scrub_response.wall_ms == b->scrub_response.wall_ms &&
               bytes_equal(a->scrub_response.checksums, b->scrub_response.checksums);
    case MESSAGE_BLOB_REQUEST:
        return a->blob_request.reason == b->blob_request.reason &&
               a->blob_request.index == b->blob_request.index &&
               bytes_equal(a->blob_request.ref, b->blob_request.ref);
    case MESSAGE_BLOB_CHUNK:
        return a->blob_chunk.index == b->blob_chunk.index &&
               bytes_equal(a->blob_chunk.ref, b->blob_chunk.ref) &&
               bytes_equal(a->blob_chunk.stored, b->blob_chunk.stored);
    case MESSAGE_BLOB_OFFER:
        return bytes_equal(a->blob_offer.ref, b->blob_offer.ref);
    case MESSAGE_BLOB_OFFER_RESPONSE:
        return a->blob_offer_response.reason == b->blob_offer_response.reason &&
               bytes_equal(a->blob_offer_response.ref, b->blob_offer_response.ref);
    case MESSAGE_TXN_CALL:
        return versions_equal(a->txn_call.versions, b->txn_call.versions,
                              a->txn_call.versions_count, b->txn_call.versions_count) &&
               bytes_equal(a->txn_call.body, b->txn_call.body) &&
               a->txn_call.wall_ms == b->txn_call.wall_ms;
    case MESSAGE_TXN_FORWARD:
    case MESSAGE_TXN_RESULT:
    case MESSAGE_TXN_RESERVE:
        return bytes_equal(a->txn_schedule.body, b->txn_schedule.body);
    case MESSAGE_TXN_REPLY:
        return bytes_equal(a->txn_reply.body, b->txn_reply.body);
    case MESSAGE_SUBSCRIBE:
    case MESSAGE_UNSUBSCRIBE:
    case MESSAGE_NOTIFY:
        return a->subscription.changes == b->subscription.changes &&
               bytes_equal(a->subscription.rank, b->subscription.rank);
    case MESSAGE_END:
        break;
    }
    return false;
}

static bool message_equal(const struct message *a, const struct message *b)
{
    return a->type == b->type && a->partition == b->partition && a->request == b->request &&
           a->epoch == b->epoch && a->hlc == b->hlc && a->question == b->question &&
           bytes_equal(a->key, b->key) && body_equal(a, b);
}

/* -- Tests. */

static void put(struct buf *out, const struct message *message)
{
    buf_init(out, SIZE_MAX);
    wire_put_message(out, message);
}

TEST(every_field_survives_a_round_trip_and_a_copy)
{
    enum { ROUNDS = 300 };
    struct arena arena, copies;
    struct maker maker = {.arena = &arena};
    int count = 0;

    prng_init(&maker.prng, 1);
    arena_init(&arena, 1 << 14);
    arena_init(&copies, 1 << 14);
    for (int round = 0; round < ROUNDS; round++) {
        for (int type = MESSAGE_READ; type < MESSAGE_END; type++, count++) {
            struct message sent = some_message(&maker, (enum message_type)type), got;
            struct buf bytes;
            struct frame frame;
            size_t used = 0;
            put(&bytes, &sent);
            ck_assert_int_eq(wire_next(buf_bytes(&bytes), FRAME_MAX, &frame, &used), OK);
            ck_assert_uint_eq(used, bytes.size);
            ck_assert_int_eq(wire_get_message(&frame, &arena, &got), OK);
            if (!message_equal(&sent, &got)) {
                ck_abort_msg("type %d, round %d", type, round);
            }
            struct message *copy = message_copy(&got, &copies);
            memset(bytes.data, 0xee, bytes.size); /* The copy must not point here. */
            buf_release(&bytes);
            ck_assert(message_equal(&sent, copy));
            arena_reset(&arena);
            arena_reset(&copies);
        }
    }
    arena_release(&arena);
    arena_release(&copies);
    printf("COUNT wire_round_trips %d\n", count);
}

TEST(a_truncated_frame_is_incomplete_and_a_truncated_body_is_malformed)
{
    struct arena arena, decoded;
    struct maker maker = {.arena = &arena};
    struct frame frame;
    struct message got;
    size_t used = 0;

    prng_init(&maker.prng, 2);
    arena_init(&arena, 1 << 14);
    arena_init(&decoded, 1 << 14);
    for (int type = MESSAGE_READ; type < MESSAGE_END; type++) {
        struct message sent = some_message(&maker, (enum message_type)type);
        struct buf bytes;
        put(&bytes, &sent);
        for (size_t size = 0; size < bytes.size; size++) {
            struct bytes part = {bytes.data, size};
            ck_assert_int_eq(wire_next(part, FRAME_MAX, &frame, &used), ERR_INCOMPLETE);
        }
        ck_assert_int_eq(wire_next(buf_bytes(&bytes), FRAME_MAX, &frame, &used), OK);
        struct bytes body = frame.body;
        for (size_t size = 0; size < body.size; size++) {
            frame.body = (struct bytes){body.data, size};
            ck_assert_int_eq(wire_get_message(&frame, &decoded, &got), ERR_MALFORMED);
            arena_reset(&decoded);
        }
        buf_release(&bytes);
        arena_reset(&arena);
    }
    arena_release(&arena);
    arena_release(&decoded);
}

TEST(a_flipped_bit_fails_the_checksum_and_cannot_crash_the_decoder)
{
    enum { FLIPS = 100000 };
    struct arena arena;
    struct maker maker = {.arena = &arena};
    struct message sent, got;
    struct buf bytes;
    unsigned refused = 0;

    prng_init(&maker.prng, 3);
    arena_init(&arena, 1 << 14);
    buf_init(&bytes, SIZE_MAX);
    for (int flip = 0; flip < FLIPS; flip++) {
        struct frame frame;
        size_t used = 0;
        if (flip % 100 == 0) {
            arena_reset(&arena);
            sent = some_message(&maker, (enum message_type)(MESSAGE_READ + flip / 100 % 15));
            buf_release(&bytes);
            put(&bytes, &sent);
        }
        uint64_t bit = prng_below(&maker.prng, bytes.size * 8);
        uint8_t *at = &bytes.data[bit / 8], was = *at;
        *at ^= (uint8_t)(1 << bit % 8);
        ck_assert_int_ne(wire_next(buf_bytes(&bytes), FRAME_MAX, &frame, &used), OK);
        if (bit / 8 >= WIRE_HEADER_SIZE) { /* Decode it despite the checksum. */
            wire_end(&bytes, 0);
            ck_assert_int_eq(wire_next(buf_bytes(&bytes), FRAME_MAX, &frame, &used), OK);
            refused += wire_get_message(&frame, &arena, &got) != OK;
        }
        *at = was;
        wire_end(&bytes, 0);
    }
    buf_release(&bytes);
    arena_release(&arena);
    ck_assert_uint_gt(refused, FLIPS / 10);
    printf("COUNT wire_flips %d\nCOUNT wire_flips_refused_by_shape %u\n", FLIPS, refused);
}

/* -- The recorded encoding, on which nodes of other versions rely. */

static const char GOLDEN_PATH[] = "tests/upgrade/golden/frames.txt";

/* Compare a frame with the next line of the golden file, or write that line. */
static void check_golden(FILE *file, bool is_recording, int type, struct bytes frame)
{
    struct buf line;
    char *recorded = NULL;
    size_t capacity = 0;

    buf_init(&line, SIZE_MAX);
    buf_printf(&line, "%d ", type);
    for (size_t i = 0; i < frame.size; i++) {
        buf_printf(&line, "%02x", frame.data[i]);
    }
    buf_put_u8(&line, '\n');
    if (is_recording) {
        ck_assert_uint_eq(fwrite(line.data, line.size, 1, file), 1);
    } else if (getline(&recorded, &capacity, file) != (ssize_t)line.size ||
               memcmp(recorded, line.data, line.size) != 0) {
        ck_abort_msg("frame type %d differs from %s; see docs/operating/upgrade.md", type,
                     GOLDEN_PATH);
    }
    free(recorded);
    buf_release(&line);
}

static void put_hello(struct buf *out)
{
    const struct hello hello = {.cluster_name = BYTES_LITERAL("cluster"),
                                .bootstrap_hash = BYTES_LITERAL("bootstrap hash.."),
                                .cluster_id = BYTES_LITERAL("cluster id......"),
                                .node_name = BYTES_LITERAL("n1"),
                                .node_id = BYTES_LITERAL("node id........."),
                                .nonce = BYTES_LITERAL("nonce..........."),
                                .advertise = {BYTES_LITERAL("a:1"), BYTES_LITERAL("b:2")},
                                .cluster_ip = BYTES_LITERAL("10.0.0.1"),
                                .shards = 1,
                                .phase = 2,
                                .boot = 3,
                                .actor = 4,
                                .configuration = 5,
                                .transactional = 6,
                                .value_max = 7,
                                .store_epoch = 8,
                                .run_id = 9,
                                .users = 10,
                                .recovered = 11,
                                .durable = 12};

    buf_init(out, SIZE_MAX);
    size_t start = wire_begin(out, &(struct frame){.type = WIRE_HELLO});
    hello_encode(&hello, out);
    wire_end(out, start);
}

TEST(the_encoding_is_the_recorded_one)
{
    enum { SAMPLES = 4 };
    bool is_recording = getenv("RECORD_GOLDEN") != NULL;
    FILE *file = fopen(GOLDEN_PATH, is_recording ? "w" : "r");
    struct arena arena;
    struct maker maker = {.arena = &arena};
    struct buf frame;

    ck_assert_ptr_nonnull(file);
    put_hello(&frame);
    check_golden(file, is_recording, WIRE_HELLO, buf_bytes(&frame));
    buf_release(&frame);
    arena_init(&arena, 1 << 14);
    for (int type = MESSAGE_READ; type < MESSAGE_END; type++) {
        prng_init(&maker.prng, (uint64_t)type); /* A change to one type leaves the others alone. */
        for (int sample = 0; sample < SAMPLES; sample++) {
            struct message message = some_message(&maker, (enum message_type)type);
            put(&frame, &message);
            check_golden(file, is_recording, type, buf_bytes(&frame));
            buf_release(&frame);
        }
    }
    arena_release(&arena);
    ck_assert_int_eq(fclose(file), 0);
}

UNIT_MAIN(the_encoding_is_the_recorded_one, every_field_survives_a_round_trip_and_a_copy,
          a_truncated_frame_is_incomplete_and_a_truncated_body_is_malformed,
          a_flipped_bit_fails_the_checksum_and_cannot_crash_the_decoder)

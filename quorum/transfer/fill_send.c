#include "quorum/transfer/fill_send.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/range_scan.h"
#include "quorum/env/send.h"
#include "quorum/transfer/cursor.h"
#include "quorum/transfer/digest.h"
#include "quorum/transfer/send.h"
#include "quorum/transfer/store_epoch.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/layer.h"

enum {
    /* A piece of this size stays in the CPU cache and in the buffers that a connection keeps. Each
     * one takes a round trip, so those for another region are larger. A frame has room for one
     * megabyte beside the largest record. */
    PIECE_BYTES = 240 * 1024,
    REMOTE_PIECE_BYTES = 960 * 1024,
    /* A stream without a request for so long ends, because its snapshot keeps disk space in use. */
    IDLE_MS = 30000,
};

static uint32_t number_of(const struct transfers *transfers, const struct fill_stream *stream)
{
    return (uint32_t)(stream - transfers->fill_sender.streams);
}

static void wake(struct transfers *transfers, uint64_t at_ns)
{
    timer_set_by(transfers->env->background, &transfers->fill_sender.timer, at_ns);
}

static void stream_release(struct fill_stream *stream)
{
    dotset_release(&stream->vector);
    buf_release(&stream->after);
    *stream = (struct fill_stream){0};
}

static void stream_close(struct transfers *transfers, struct fill_stream *stream)
{
    const struct quorum_io *io = &transfers->env->options.io;

    ASSERT(stream->state != STREAM_FREE);
    if (stream->scanned_request != 0) {
        stream->state = STREAM_CLOSING;
        return;
    }
    if (stream->state == STREAM_REQUESTED) {
        transfers->fill_sender.requested_count--;
    } else {
        io->set_snapshot(io->context, number_of(transfers, stream), false /* is_held */);
    }
    stream_release(stream);
}

static bool is_in_use(const struct fill_stream *stream)
{
    return stream->state == STREAM_REQUESTED || stream->state == STREAM_OPEN;
}

/* Refuse the request that waits, if there is one, and close the stream. */
static void stream_fail(struct transfers *transfers, struct fill_stream *stream,
                        enum refuse_reason reason)
{
    if (stream->request != 0) {
        send_refusal(transfers->env, stream->member,
                     &(struct message){.partition = stream->partition, .request = stream->request},
                     reason);
    }
    stream_close(transfers, stream);
}

/* -- Chunks. */

static void send_piece(struct transfers *transfers, struct fill_stream *stream,
                       struct quorum_scanned piece, bool more)
{
    const struct message_vector vector = {stream->partition, stream->vector};
    struct message chunk = {
        .type = MESSAGE_CHUNK,
        .partition = stream->partition,
        .request = stream->request,
        .chunk = {.last = piece.key,
                  .vector = &vector,
                  .complete = !more,
                  .records = piece.value,
                  .checksum = stream->checksum},
    };

    transfer_send_charge(transfers, piece.value.size, piece.value.size / 1024);
    send_message(transfers->env, stream->member, &chunk);
    stream->request = 0;
}

static void on_scan(void *context, uint64_t number, enum err err,
                    const struct quorum_scanned *entries, size_t count, bool more)
{
    struct transfers *transfers = context;
    struct fill_stream *stream = &transfers->fill_sender.streams[number];
    bool is_current = stream->scanned_request == stream->request;

    stream->scanned_request = 0;
    throttle_charge(transfers->env, transfers->env->now.ns);
    if (stream->state == STREAM_CLOSING) {
        stream_close(transfers, stream);
    } else if (err != OK) {
        vnodes_notify_suspect(transfers->vnodes, stream->partition);
        stream_fail(transfers, stream, REFUSE_UNREADABLE);
    } else if (is_current) {
        send_piece(transfers, stream, count > 0 ? entries[0] : (struct quorum_scanned){0}, more);
    } else {
        wake(transfers, 0);
    }
}

/* Start the scan for the request that waits, if the limits allow that now. */
static void scan_if_due(struct transfers *transfers, struct fill_stream *stream)
{
    struct env *env = transfers->env;
    uint32_t first, end;
    uint64_t retry_ns;

    if (stream->state != STREAM_OPEN || stream->request == 0 || stream->scanned_request != 0 ||
        (!group_commit_may_reveal(transfers->commit, stream->sequence) &&
         !MUTANT(fill_sends_unsynced))) {
        return;
    }
    if (!transfer_send_begin_scan(transfers, &retry_ns)) {
        wake(transfers, retry_ns);
        return;
    }
    partition_slots(env, stream->partition, &first, &end);
    struct scan_range range =
        transfer_range(env, stream->partition, buf_bytes(&stream->after), end);
    uint32_t bytes = env->members[stream->member].is_remote ? REMOTE_PIECE_BYTES : PIECE_BYTES;
    transfer_limit_range(env, &range, stream->units_max, transfer_send_bytes_max(transfers, bytes));
    range.entries_max = env->config->transfer_chunk_keys; /* Only their size costs time here. */
    stream->scanned_request = stream->request;
    uint32_t number = number_of(transfers, stream);
    range_scan_packed(env, number, (struct scan_waiter){on_scan, transfers, number}, range);
}

/* The streams get their turns in the order in which their requests have arrived. */
static void on_timer(void *context, struct timer *timer)
{
    struct transfers *transfers = context;
    struct fill_stream *streams = transfers->fill_sender.streams, *oldest = NULL;

    (void)timer;
    for (struct fill_stream *stream = streams; stream < streams + FILLS_MAX; stream++) {
        if (stream->request != 0 && (oldest == NULL || stream->used_ns < oldest->used_ns)) {
            oldest = stream;
        }
    }
    for (unsigned i = 0; i < FILLS_MAX; i++) {
        struct fill_stream *stream =
            &streams[(i + (oldest != NULL ? number_of(transfers, oldest) : 0)) % FILLS_MAX];
        uint64_t end_ns = stream->used_ns + IDLE_MS * NS_PER_MS;
        if (is_in_use(stream) && transfers->env->now.ns >= end_ns) {
            stream_fail(transfers, stream, REFUSE_CATCHING_UP);
        } else if (is_in_use(stream)) {
            scan_if_due(transfers, stream);
            wake(transfers, end_ns);
        }
    }
}

/* -- Snapshots. */

static void on_durable(void *context, const struct durable_waiter *waiter)
{
    (void)waiter;
    wake(context, 0);
}

bool fill_send_wants_snapshots(const struct transfers *transfers)
{
    return transfers->fill_sender.requested_count > 0;
}

static void take_snapshot(struct transfers *transfers, struct fill_stream *stream)
{
    const struct quorum_io *io = &transfers->env->options.io;

    transfers->fill_sender.requested_count--;
    stream->state = STREAM_OPEN;
    stream->sequence = group_commit_newest(transfers->commit);
    stream->checksum = summary_partition_checksum(transfers->summary, stream->partition);
    dotset_copy(&stream->vector, &transfers->vnodes->partitions[stream->partition].vector);
    io->set_snapshot(io->context, number_of(transfers, stream), true /* is_held */);
}

void fill_send_take_snapshots(struct transfers *transfers)
{
    struct fill_stream *streams = transfers->fill_sender.streams;
    struct group_commit *commit = transfers->commit;
    uint64_t sequence = group_commit_newest(commit);

    ASSERT(!group_commit_is_open(commit));
    for (struct fill_stream *stream = streams; stream < streams + FILLS_MAX; stream++) {
        if (stream->state != STREAM_REQUESTED) {
            continue;
        }
        if (digest_offers_fill(transfers->layer, stream->partition)) {
            take_snapshot(transfers, stream);
        } else {
            stream_fail(transfers, stream, REFUSE_CATCHING_UP);
        }
    }
    if (sequence > commit->durable) {
        group_commit_wait(commit, sequence,
                          (struct durable_waiter){.on_durable = on_durable, .context = transfers});
    }
    wake(transfers, 0);
}

/* -- Requests. */

/* Return the stream of a request, or NULL. A member has one stream per partition, so any other is
 * left from a fill that it has given up, and is closed. */
static struct fill_stream *find(struct transfers *transfers, uint16_t from,
                                const struct message *request)
{
    struct fill_stream *streams = transfers->fill_sender.streams;

    for (struct fill_stream *stream = streams; stream < streams + FILLS_MAX; stream++) {
        if (!is_in_use(stream) || stream->member != from ||
            stream->partition != request->partition) {
            continue;
        }
        if (stream->id == request->chunk_request.fill) {
            return stream;
        }
        stream_close(transfers, stream);
    }
    return NULL;
}

/* Open the stream that a request names. Otherwise refuse the request, and return NULL. */
static struct fill_stream *open_or_refuse(struct transfers *transfers, uint16_t from,
                                          const struct message *request)
{
    struct env *env = transfers->env;
    struct fill_stream *streams = transfers->fill_sender.streams, *stream = streams;

    if (request->chunk_request.after.size > 0 || env->replicas[request->partition].self < 0 ||
        replica_index(env, request->partition, from) < 0) {
        send_refusal(env, from, request, REFUSE_CATCHING_UP);
        return NULL;
    }
    while (stream < streams + FILLS_MAX && stream->state != STREAM_FREE) {
        stream++;
    }
    if (stream == streams + FILLS_MAX) {
        send_refusal(env, from, request, REFUSE_BUSY);
        return NULL;
    }
    /* As for any transfer, the requester's store epoch is durable before it gets a record. */
    store_epoch_raise(transfers->epochs, from, request->chunk_request.store_epoch);
    *stream = (struct fill_stream){.state = STREAM_REQUESTED,
                                   .member = from,
                                   .partition = request->partition,
                                   .id = request->chunk_request.fill};
    buf_init(&stream->after, SIZE_MAX);
    transfers->fill_sender.requested_count++;
    return stream;
}

void fill_send_on_request(struct transfers *transfers, uint16_t from, const struct message *request)
{
    const struct message_chunk_request *body = &request->chunk_request;
    struct fill_stream *stream = find(transfers, from, request);

    if (body->fill_end == FILL_END_MISMATCH) {
        vnodes_notify_suspect(transfers->vnodes, request->partition);
    }
    if (body->fill_end != FILL_END_NONE) {
        if (stream != NULL) {
            stream_close(transfers, stream);
        }
        return;
    }
    if (request->request == 0 ||
        !transfer_cursor_is_valid(transfers->env, request->partition, body->after)) {
        return; /* No correct member sends this. */
    }
    if (stream == NULL) {
        stream = open_or_refuse(transfers, from, request);
    }
    if (stream == NULL) {
        return;
    }
    stream->request = request->request;
    stream->units_max = body->units_max != 0 ? body->units_max : UINT32_MAX;
    stream->used_ns = transfers->env->now.ns;
    buf_clear(&stream->after);
    buf_put_bytes(&stream->after, body->after);
    wake(transfers, 0);
}

void fill_send_on_reset(struct transfers *transfers, uint16_t partition)
{
    struct fill_stream *streams = transfers->fill_sender.streams;

    for (struct fill_stream *stream = streams; stream < streams + FILLS_MAX; stream++) {
        if (is_in_use(stream) && stream->partition == partition) {
            stream_fail(transfers, stream, REFUSE_CATCHING_UP);
        }
    }
}

void fill_send_init(struct transfers *transfers)
{
    transfers->fill_sender = (struct fill_sender){
        .timer = {.fire = on_timer, .context = transfers, .rank = TIMER_RANK_TRANSFERS}};
}

void fill_send_release(struct transfers *transfers)
{
    for (unsigned i = 0; i < FILLS_MAX; i++) {
        if (transfers->fill_sender.streams[i].state != STREAM_FREE) {
            stream_release(&transfers->fill_sender.streams[i]);
        }
    }
}

/* quorum/blob/fetch.c - copies the chunks of large values between members, and defers the messages
 * that need them.
 *
 * A node that lacks a value requests a few chunks at a time from one member. The window bounds what
 * the node must buffer, lets other messages pass between chunks on the connection, and limits what
 * a broken connection loses. The window is halved when the sender's queue drops a chunk. */
#include "quorum/blob/fetch.h"

#include "base/mutant.h"
#include "quorum/blob/blob.h"
#include "quorum/blob/throttle.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/conditions.h"
#include "quorum/env/deferred.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"

enum {
    READS_MAX = 4096,
    WINDOW = 8,               /* The requests in flight per value. */
    OPEN_MAX = 32,            /* The requests in flight per member. */
    HALVINGS_MAX = 5,         /* The smallest window is one request. */
    GROW_AFTER_CHUNKS = 1024, /* A halved window doubles after this many chunks. */
};

static const uint64_t SECOND = 1000000000, RESPONSE_TIMEOUT_NS = 2000000000;

/* A replication ends when no replica has requested a chunk for this long. */
static const uint64_t REPLICATE_IDLE_NS = 10000000000;

/* Each chunk extends the deadline of a waiting request to this far ahead. */
static const uint64_t EXTENSION_NS = 10000000000;

/* The large values of one message that are not complete on this node. */
struct refs {
    unsigned missing; /* The values that are being fetched. */
    unsigned lost;    /* The values that are not here and not being fetched. */
};

static const struct pending_kind FETCH;

static void send_offer(struct blobs *blobs, uint16_t member, const struct blob *blob)
{
    uint8_t ref[BLOB_REF_SIZE];
    struct message message = {.type = MESSAGE_BLOB_OFFER,
                              .partition = blob->partition,
                              .blob_offer.ref = {ref, sizeof(ref)}};

    blob_ref_encode(&blob->ref, ref);
    send_message(blobs->env, member, &message);
}

/* `reason` is 0 if the value is durable here. */
static void send_offer_response(struct blobs *blobs, uint16_t member, const struct blob *blob,
                                enum refuse_reason reason)
{
    uint8_t ref[BLOB_REF_SIZE];
    struct message message = {.type = MESSAGE_BLOB_OFFER_RESPONSE,
                              .partition = blob->partition,
                              .blob_offer_response.ref = {ref, sizeof(ref)},
                              .blob_offer_response.reason = reason};

    blob_ref_encode(&blob->ref, ref);
    send_message(blobs->env, member, &message);
}

static void send_request(struct blobs *blobs, uint16_t member, const struct blob *blob,
                         uint32_t index)
{
    uint8_t ref[BLOB_REF_SIZE];
    struct message message = {.type = MESSAGE_BLOB_REQUEST,
                              .partition = blob->partition,
                              .request = blob->request.id,
                              .blob_request.ref = {ref, sizeof(ref)},
                              .blob_request.index = index,
                              .blob_request.reason = blob->complete ? REFUSE_UNREADABLE : 0};

    ASSERT(index < blob->chunks_count);
    ASSERT(blob->request.id != 0);
    blob_ref_encode(&blob->ref, ref);
    send_message(blobs->env, member, &message);
}

/* -- Fetching. */

/* Return the n-th member to try, or QUORUM_MEMBER_NONE. The sender comes first, then the
 * replicas. */
static uint16_t source_of(const struct blobs *blobs, const struct blob *blob, unsigned n)
{
    unsigned count;
    const uint16_t *replicas = replicas_of(blobs->env, blob->partition, &count);

    if (blob->sender != QUORUM_MEMBER_NONE && n-- == 0) {
        return blob->sender;
    }
    for (unsigned i = 0; i < count; i++) {
        if (replicas[i] != blobs->env->options.self && replicas[i] != blob->sender && n-- == 0) {
            return replicas[i];
        }
    }
    return QUORUM_MEMBER_NONE;
}

/* Return true if another request may be sent to `member`. */
static bool window_is_open(const struct blobs *blobs, uint16_t member)
{
    const struct fetch_window *window = &blobs->windows[member];

    ASSERT(window->halvings <= HALVINGS_MAX);
    return window->open < OPEN_MAX >> window->halvings;
}

/* Remove `count` requests from the window, and wake the fetches that may be waiting for it. */
static void close_requests(struct blobs *blobs, struct blob *blob, uint16_t count)
{
    ASSERT(count <= blob->open);
    ASSERT(count <= blobs->windows[blob->source].open);
    if (count > 0) {
        blobs->windows[blob->source].open -= count;
        blob->open -= count;
        timer_set_by(blobs->env->background, &blobs->timer, blobs->env->now.ns);
    }
}

/* Abandon the requests in flight. Late responses are ignored. */
static void cancel_requests(struct blobs *blobs, struct blob *blob)
{
    close_requests(blobs, blob, blob->open);
    pending_remove(blobs->env, &blob->request);
}

/* Stop fetching, because no member can be asked. Only a stored, incomplete value is retried. */
static void give_up(struct blobs *blobs, struct blob *blob)
{
    ASSERT(blob->fetching);
    blob->tries = 0;
    cancel_requests(blobs, blob);
    blob->request_at_ns = blobs->env->now.ns + SECOND;
    if (blob->complete) {
        blob->fetching = false; /* The next read of the chunk starts another repair. */
    } else if (!blob->stored) {
        blob_fetch_end(blobs, blob, false);
    }
}

/* Request the next chunks, as far as the windows and the rate limit allow. */
static void request_chunks(struct blobs *blobs, struct blob *blob)
{
    struct env *env = blobs->env;
    uint16_t member = source_of(blobs, blob, blob->tries);

    ASSERT(blob->fetching);
    /* The last free space is reserved for the store. An offered value is refused sooner than one
     * that a message refers to. */
    if (!blob->complete && !disk_space_here(env, blob->offerers_count == 0)) {
        give_up(blobs, blob);
        return;
    }
    while (member != QUORUM_MEMBER_NONE && !env->members[member].live) {
        member = source_of(blobs, blob, ++blob->tries);
    }
    if (member == QUORUM_MEMBER_NONE) {
        give_up(blobs, blob);
        return;
    }
    if (blob->request.id == 0 || blob->source != member) {
        cancel_requests(blobs, blob);
        pending_add(env, &blob->request, &FETCH, blobs, UINT64_MAX);
        blob->requested_end = blob->complete ? blob->repair_index : blob->have_count;
        blob->source = member;
    }
    uint32_t end = blob->complete
                       ? blob->repair_index + 1
                       : (uint32_t)MIN((uint64_t)blob->have_count + WINDOW, blob->chunks_count);
    while (blob->requested_end < end && blob->request_at_ns <= env->now.ns &&
           window_is_open(blobs, member)) {
        uint32_t index = blob->requested_end++;
        if (blob->complete || (blob->received_mask >> (index - blob->have_count) & 1) == 0) {
            send_request(blobs, member, blob, index);
            blob->request_at_ns = blob_throttle(blobs, blob->ref.chunk_size);
            if (blob->open++ == 0) {
                blob->requested_ns = blob->received_ns = env->now.ns;
            }
            blobs->windows[member].open++;
        }
    }
    ASSERT(blobs->windows[member].open <= OPEN_MAX);
}

void blob_fetch(struct blobs *blobs, struct blob *blob, uint16_t sender)
{
    if (!blob->fetching) {
        blob->fetching = true;
        blob->sender = sender;
        blob->tries = 0;
        blob->request_at_ns = 0;
        blob_wake(blobs, blob, blobs->env->now.ns);
    }
}

static bool has_all_chunks(const struct blob *blob)
{
    return !blob->complete && blob->have_count == blob->chunks_count;
}

/* Return the time of a fetch's next step, or UINT64_MAX. */
static uint64_t fetch_next_ns(const struct blobs *blobs, const struct blob *blob)
{
    if (!blob->fetching || has_all_chunks(blob)) {
        return UINT64_MAX;
    }
    if (blob->request.id == 0) {
        return blob->request_at_ns;
    }
    bool may_request = !blob->complete && blob->requested_end < blob->chunks_count &&
                       blob->requested_end - blob->have_count < WINDOW &&
                       window_is_open(blobs, blob->source);
    uint64_t late_ns =
        (blob->open > 0 ? blob->received_ns : blobs->env->now.ns) + RESPONSE_TIMEOUT_NS;
    return may_request ? MIN(blob->request_at_ns, late_ns) : late_ns;
}

static void window_on_chunk(struct blobs *blobs, struct blob *blob)
{
    struct fetch_window *window = &blobs->windows[blob->source];

    ASSERT(blob->open > 0);
    close_requests(blobs, blob, 1);
    window->at_ns = blobs->env->now.ns;
    if (window->halvings > 0 && ++window->received == GROW_AFTER_CHUNKS) {
        window->received = 0;
        window->halvings--;
    }
}

/* Handle a timeout. If the source has sent other chunks since the request, its queue dropped this
 * one: halve the window. Otherwise try the next member. */
static void window_on_timeout(struct blobs *blobs, struct blob *blob)
{
    struct fetch_window *window = &blobs->windows[blob->source];
    bool lost = window->at_ns >= blob->requested_ns;

    ASSERT(blob->open > 0);
    /* Halve only once per timeout period. */
    if (lost && blobs->env->now.ns - window->lost_ns >= RESPONSE_TIMEOUT_NS) {
        window->halvings = (uint8_t)MIN(window->halvings + 1, (int)HALVINGS_MAX);
        window->received = 0;
        window->lost_ns = blobs->env->now.ns;
    }
    blob->tries += !lost;
}

/* Extend the deadline of the request that a deferred response belongs to. The request waits as long
 * as chunks arrive, because their rate depends on all other fetches. */
static void extend_deadline(struct blobs *blobs, const struct message *message)
{
    const struct blob_delay_handler *delay = &blobs->delay;

    if ((message->type == MESSAGE_READ_RESPONSE || message->type == MESSAGE_RESULT) &&
        delay->extend != NULL) {
        delay->extend(delay->context, message->request, blobs->env->now.ns + EXTENSION_NS);
    }
}

static void extend_deadlines(struct blobs *blobs)
{
    if (blobs->extended_ns + SECOND <= blobs->env->now.ns) {
        blobs->extended_ns = blobs->env->now.ns;
        LIST_FOR (link, &blobs->deferred.all) {
            extend_deadline(blobs, CONTAINER_OF(link, struct deferred_message, link)->message);
        }
    }
}

/* Continue a fetch after a chunk has arrived. */
static void on_progress(struct blobs *blobs, struct blob *blob)
{
    ASSERT(!blob->complete);
    blob->received_ns = blobs->env->now.ns;
    blob->keep_until_ns = blobs->env->now.ns + BLOB_KEEP_S * SECOND;
    extend_deadlines(blobs);
    if (!has_all_chunks(blob)) {
        request_chunks(blobs, blob);
    }
    /* If the fetch was abandoned, the timer must still delete the partial value. */
    blob_wake(blobs, blob, MIN(fetch_next_ns(blobs, blob), blob->keep_until_ns));
}

static void on_chunk(struct pending_request *request, uint16_t from, const struct message *message)
{
    struct blobs *blobs = request->context;
    struct blob *blob = CONTAINER_OF(request, struct blob, request);
    struct blob_ref ref;
    struct bytes chunk;
    uint64_t index = message->blob_chunk.index;
    bool awaited = blob->complete
                       ? index == blob->repair_index && blob->open > 0
                       : index >= blob->have_count && index < blob->requested_end &&
                             (blob->received_mask >> (index - blob->have_count) & 1) == 0;

    if (from != blob->source || !awaited || !blob_ref_decode(message->blob_chunk.ref, &ref) ||
        blob_find(blobs, &ref) != blob) {
        return;
    }
    if (!blob_chunk_verify(&blob->ref, (uint32_t)index, message->blob_chunk.stored, &chunk)) {
        blob->tries++;
        cancel_requests(blobs, blob);
        blob_wake(blobs, blob, blobs->env->now.ns);
        return;
    }
    blobs->env->stats.large_chunks_fetched++;
    window_on_chunk(blobs, blob);
    if (blob->complete) {
        blob_rewrite_chunk(blobs, blob, blob->repair_index, message->blob_chunk.stored);
        blob->fetching = false;
        cancel_requests(blobs, blob);
        return;
    }
    blob_put_chunk(blobs, blob, (uint32_t)index, message->blob_chunk.stored);
    /* Later chunks may have arrived already. */
    blob->requested_end = MAX(blob->requested_end, blob->have_count);
    on_progress(blobs, blob);
}

static const struct pending_kind FETCH = {
    .responses = PENDING_RESPONSE(MESSAGE_BLOB_CHUNK),
    .on_response = on_chunk,
};

/* -- Replicating and serving. */

static void replicate_end_if_done(struct blobs *blobs, struct blob *blob)
{
    struct env *env = blobs->env;
    const struct quorum_io *io = &env->options.io;
    bool own = replica_index(env, blob->partition, env->options.self) >= 0;
    uint64_t token = blob->replicate_token;

    if (token != 0 && blob->complete &&
        (blob->holders_count + own >= blob->needed || blob->offered_count == 0 ||
         blob->replicate_until_ns <= env->now.ns)) {
        blob->replicate_token = 0;
        io->chunk(io->context, token, OK, (struct bytes){NULL, 0});
    }
}

/* Offer a value to the live replicas. A failure is not reported here, but by the write. */
static void offer(struct blobs *blobs, struct blob *blob)
{
    struct env *env = blobs->env;
    unsigned count;
    const uint16_t *replicas = replicas_of(env, blob->partition, &count);

    ASSERT(blob->complete);
    ASSERT(blob->replicate_token != 0);
    blob->offered_count = blob->holders_count = 0;
    for (unsigned i = 0; i < count; i++) {
        if (replicas[i] != env->options.self && env->members[replicas[i]].live) {
            blob->offered[blob->offered_count++] = replicas[i];
            send_offer(blobs, replicas[i], blob);
        }
    }
    replicate_end_if_done(blobs, blob);
}

void blobs_on_member(struct blobs *blobs, uint16_t member, bool fresh)
{
    LIST_FOR (link, &blobs->busy) {
        struct blob *blob = CONTAINER_OF(link, struct blob, busy_link);
        if (fresh && blob->open > 0 && blob->source == member) {
            cancel_requests(blobs, blob); /* The next step repeats the requests. */
        }
        for (unsigned i = 0; blob->replicate_token != 0 && i < blob->offered_count; i++) {
            if (blob->offered[i] == member) {
                send_offer(blobs, member, blob);
            }
        }
    }
}

void blob_replicate(struct blobs *blobs, const struct blob_ref *ref, unsigned w, uint64_t token)
{
    struct blob *blob = blob_find(blobs, ref);

    ASSERT(token != 0);
    ASSERT(blob != NULL);
    ASSERT(blob->users > 0);
    blob->replicate_token = token;
    blob->replicate_until_ns = blobs->env->now.ns + REPLICATE_IDLE_NS;
    blob->needed = w != 0 ? w : blobs->env->w;
    blob_wake(blobs, blob, blob->replicate_until_ns);
    if (blob->complete) {
        offer(blobs, blob);
    }
}

static void on_offer_response(struct blobs *blobs, struct blob *blob, uint16_t from, bool has)
{
    ASSERT(blob->offered_count + blob->holders_count <= QUORUM_REPLICAS_MAX);
    for (unsigned i = 0; i < blob->offered_count; i++) {
        if (blob->offered[i] == from) {
            blob->offered[i] = blob->offered[--blob->offered_count];
            if (has) {
                blob->holders[blob->holders_count++] = from;
            }
            replicate_end_if_done(blobs, blob);
            return;
        }
    }
}

uint32_t blob_holders(const struct blobs *blobs, uint16_t partition, const struct op *op)
{
    struct blob_ref ref;
    const struct blob *blob =
        op->large && blob_ref_decode(op->value, &ref) ? blob_find(blobs, &ref) : NULL;
    uint32_t holders = 0;

    for (unsigned i = 0; blob != NULL && i < blob->holders_count; i++) {
        int replica = replica_index(blobs->env, partition, blob->holders[i]);
        holders |= replica >= 0 ? 1U << replica : 0;
    }
    return holders;
}

static void on_offer(struct blobs *blobs, struct blob *blob, uint16_t from)
{
    bool known = false;

    for (unsigned i = 0; i < blob->offerers_count; i++) {
        known = known || blob->offerers[i] == from;
    }
    if (blob->complete || (!known && blob->offerers_count == ARRAY_COUNT(blob->offerers))) {
        send_offer_response(blobs, from, blob, blob->complete ? 0 : REFUSE_BUSY);
        return;
    }
    if (!known) {
        blob->offerers[blob->offerers_count++] = from;
    }
    ASSERT(blob->offerers_count > 0);
    blob_fetch(blobs, blob, from);
}

static void on_request(struct blobs *blobs, uint16_t from, const struct message *message,
                       struct blob *blob)
{
    struct env *env = blobs->env;

    if (blob != NULL) {
        blob->replicate_until_ns = env->now.ns + REPLICATE_IDLE_NS;
        /* The value may have been replaced since the member read its record. */
        blob->keep_until_ns = MAX(blob->keep_until_ns, env->now.ns + BLOB_GRACE_S * SECOND);
    }
    if (blob != NULL && blob->complete && message->blob_request.index < blob->chunks_count &&
        blobs->reads.count < READS_MAX) {
        const struct blob_reader reader = {from, message->blob_request.reason != 0,
                                           message->request};
        blob_read(blobs, blob, (uint32_t)message->blob_request.index, &reader);
        return;
    }
    struct message none = {.type = MESSAGE_BLOB_CHUNK,
                           .request = message->request,
                           .blob_chunk.index = message->blob_request.index,
                           .blob_chunk.ref = message->blob_request.ref};
    send_message(env, from, &none);
}

void blob_on_message(struct blobs *blobs, uint16_t from, const struct message *message)
{
    struct blob_ref ref;

    if (!blob_ref_decode(message_blob_ref(message), &ref)) {
        return;
    }
    struct blob *blob = blob_find(blobs, &ref);
    if (message->type == MESSAGE_BLOB_REQUEST) {
        on_request(blobs, from, message, blob);
    } else if (message->type == MESSAGE_BLOB_OFFER) {
        bool accepts =
            disk_space_here(blobs->env, false) && blobs->env->write_stall != WRITE_STALL_STOPPED;
        blob = accepts ? blob_find_or_add(blobs, &ref, message->partition) : NULL;
        if (blob != NULL) {
            on_offer(blobs, blob, from);
        } else {
            struct blob unknown = {.ref = ref, .partition = message->partition};
            send_offer_response(blobs, from, &unknown, REFUSE_DISK_FULL);
        }
    } else if (blob != NULL) {
        on_offer_response(blobs, blob, from, message->blob_offer_response.reason == 0);
    }
}

uint64_t blob_step(struct blobs *blobs, struct blob *blob)
{
    struct env *env = blobs->env;
    uint64_t next_ns = UINT64_MAX;

    ASSERT(!list_empty(&blob->busy_link));
    if (blob->fetching && !has_all_chunks(blob)) {
        uint16_t source = source_of(blobs, blob, blob->tries);
        bool gone = source == QUORUM_MEMBER_NONE || !env->members[source].live;
        bool late = blob->open > 0 && blob->received_ns + RESPONSE_TIMEOUT_NS <= env->now.ns;
        if (blob->request.id != 0 && gone) {
            blob->tries++;
            cancel_requests(blobs, blob);
        } else if (late) {
            window_on_timeout(blobs, blob);
            cancel_requests(blobs, blob);
        }
        if (blob->request_at_ns <= env->now.ns) {
            request_chunks(blobs, blob);
        }
        next_ns = fetch_next_ns(blobs, blob);
    }
    if (blob->replicate_token != 0) {
        for (unsigned i = 0; i < blob->offered_count; i++) {
            if (!env->members[blob->offered[i]].live) {
                blob->offered[i--] = blob->offered[--blob->offered_count];
            }
        }
        replicate_end_if_done(blobs, blob);
    }
    if (blob->replicate_token != 0) {
        next_ns = MIN(next_ns, MIN(blob->replicate_until_ns, env->now.ns + SECOND));
    }
    return next_ns;
}

/* Count one reference in `refs`. If `fetch`, also start to fetch a missing value. */
static void check_ref(struct blobs *blobs, uint16_t from, const struct message *message,
                      const struct blob_ref *ref, bool fetch, struct refs *refs)
{
    struct blob *blob = blob_find(blobs, ref);

    if (fetch) {
        blob = blob_find_or_add(blobs, ref, message->partition);
        if (blob != NULL && !blob->complete) {
            blob_fetch(blobs, blob, from);
        }
    }
    if (blob == NULL || (!blob->complete && !blob->fetching)) {
        refs->lost++;
    } else if (!blob->complete) {
        refs->missing++;
    } else {
        blob->keep_until_ns = MAX(blob->keep_until_ns, blobs->env->now.ns + BLOB_KEEP_S * SECOND);
    }
}

static void check_versions(struct blobs *blobs, uint16_t from, const struct message *message,
                           const struct version *versions, uint32_t count, bool fetch,
                           struct refs *refs)
{
    struct blob_ref ref;

    for (uint32_t i = 0; i < count; i++) {
        if (version_blob(&versions[i], &ref)) {
            check_ref(blobs, from, message, &ref, fetch, refs);
        }
    }
}

static struct refs refs_of(struct blobs *blobs, uint16_t from, const struct message *message,
                           bool fetch)
{
    struct refs refs = {0};
    struct blob_ref ref;
    uint32_t versions_count, keys_count;
    const struct version *versions = message_versions(message, &versions_count);
    const struct message_key *keys = message_keys(message, &keys_count);

    check_versions(blobs, from, message, versions, versions_count, fetch, &refs);
    for (uint32_t i = 0; i < keys_count; i++) {
        check_versions(blobs, from, message, keys[i].versions, keys[i].versions_count, fetch,
                       &refs);
    }
    if (message->type == MESSAGE_FORWARD && message->forward.op.large &&
        blob_ref_decode(message->forward.op.value, &ref)) {
        check_ref(blobs, from, message, &ref, fetch, &refs);
    }
    if (message->type == MESSAGE_RESULT) {
        if (message->result.large && blob_ref_decode(message->result.value, &ref)) {
            check_ref(blobs, from, message, &ref, fetch, &refs);
        }
        check_versions(blobs, from, message, message->result.siblings,
                       message->result.siblings_count, fetch, &refs);
    }
    return refs;
}

bool blob_message_is_ready(struct blobs *blobs, uint16_t from, const struct message *message)
{
    bool has_space = disk_space_here(blobs->env, true);
    bool stores = message->type == MESSAGE_PULL_RESPONSE || message->type == MESSAGE_CHUNK;
    struct refs refs = refs_of(blobs, from, message, has_space);

    if (refs.missing + refs.lost == 0 || MUTANT(blob_not_waited_for)) {
        return true;
    }
    if (!has_space && refs.lost > 0 && !stores) {
        /* The handler refuses the message, or passes its versions on without storing them. */
        return true;
    }
    if (refs.lost == 0) {
        extend_deadline(blobs, message);
        deferred_add(&blobs->deferred, from, message);
    }
    return false;
}

void blob_fetch_end(struct blobs *blobs, struct blob *blob, bool complete)
{
    struct list ready;

    ASSERT(complete == blob->complete);
    blob->fetching = false;
    cancel_requests(blobs, blob);
    for (unsigned i = 0; i < blob->offerers_count; i++) {
        send_offer_response(blobs, blob->offerers[i], blob, complete ? 0 : REFUSE_BUSY);
    }
    blob->offerers_count = 0;
    if (complete && blob->replicate_token != 0) {
        offer(blobs, blob);
    }
    list_init(&ready);
    LIST_FOR_SAFE (link, after, &blobs->deferred.all) {
        struct deferred_message *deferred = CONTAINER_OF(link, struct deferred_message, link);
        struct refs refs = refs_of(blobs, deferred->from, deferred->message, false);
        if (refs.lost > 0) {
            deferred_drop(&blobs->deferred, deferred);
        } else if (refs.missing == 0) {
            list_remove(link);
            list_push_back(&ready, link);
        }
    }
    deferred_dispatch(blobs->env, &blobs->deferred, &ready);
}

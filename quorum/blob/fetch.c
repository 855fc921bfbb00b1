/* quorum/blob/fetch.c - pieces of large values from member to member, and messages that wait for
 * them.
 *
 * A node that lacks a value requests a few pieces at a time from one member. The window bounds what
 * the node must buffer, lets other messages pass between pieces on the connection, and limits what
 * a broken connection loses. The window is halved when the sender's queue drops a piece. */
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
    WINDOW = 8,     /* Pieces of one value that are under way; */
    OPEN_MAX = 32,  /* of all that one member was asked for. */
    HALVED_MAX = 5, /* Down to one. */
    MORE = 1024,    /* So many have to come until twice as many are tried again. */
};

static const uint64_t SECOND = 1000000000, ANSWER_NS = 2000000000;

static const uint64_t SILENCE_NS =
    10000000000; /* Nobody has fetched any more of what was offered. */

static const uint64_t HOLD_NS = 10000000000; /* No piece has come that a message waits for. */

struct refs {
    unsigned missing; /* Not here, and on their way; */
    unsigned lost;    /* or nobody has them. */
};

static void send_offer(struct blobs *blobs, uint16_t member, const struct blob *blob)
{
    uint8_t ref[BLOB_REF_SIZE];
    struct message message = {.type = MESSAGE_BLOB_OFFER,
                              .partition = blob->partition,
                              .request = blob->asked,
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
                              .request = blob->asked,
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
                              .request = blob->asked,
                              .blob_request.ref = {ref, sizeof(ref)},
                              .blob_request.index = index,
                              .blob_request.reason = blob->whole ? REFUSE_UNREADABLE : 0};

    blob_ref_encode(&blob->ref, ref);
    send_message(blobs->env, member, &message);
}

/* -- The side that lacks it. */

/* The n-th member that may have it: who has named it, then the owners. */
static uint16_t source_of(const struct blobs *blobs, const struct blob *blob, unsigned n)
{
    unsigned count;
    const uint16_t *owners = replicas_of(blobs->env, blob->partition, &count);

    if (blob->sender != QUORUM_MEMBER_NONE && n-- == 0) {
        return blob->sender;
    }
    for (unsigned i = 0; i < count; i++) {
        if (owners[i] != blobs->env->options.self && owners[i] != blob->sender && n-- == 0) {
            return owners[i];
        }
    }
    return QUORUM_MEMBER_NONE;
}

/* Another question may be sent to this member. */
static bool has_room(const struct blobs *blobs, uint16_t member)
{
    const struct pieces *pieces = &blobs->windows[member];

    return pieces->open < OPEN_MAX >> pieces->halved;
}

/* So many questions are answered, or given up: others may have waited for that. */
static void close_some(struct blobs *blobs, struct blob *blob, uint16_t count)
{
    if (count > 0) {
        blobs->windows[blob->source].open -= count;
        blob->open -= count;
        blobs->at_ns = blobs->env->now.ns;
    }
}

/* What is still answered to the questions so far does not count. */
static void unask(struct blobs *blobs, struct blob *blob)
{
    close_some(blobs, blob, blob->open);
    blob->asked = 0;
}

/* Nobody can be asked now. */
static void give_up(struct blobs *blobs, struct blob *blob)
{
    blob->tries = 0;
    unask(blobs, blob);
    blob->ask_at_ns = blobs->env->now.ns + SECOND;
    if (blob->whole) {
        blob->wanted = false; /* Perhaps it can be read the next time. */
    } else if (!blob->stored) {
        blob_settled(blobs, blob, false);
    }
}

/* Ask for the pieces that come next, as many as may be under way. */
static void ask(struct blobs *blobs, struct blob *blob)
{
    struct env *env = blobs->env;
    uint16_t member = source_of(blobs, blob, blob->tries);

    /* The last space is the store's; and what is only offered is refused sooner. */
    if (!blob->whole && !disk_space_here(env, blob->askers_count == 0)) {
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
    if (blob->asked == 0 || blob->source != member) {
        unask(blobs, blob);
        blob->asked = ++blobs->ask_next;
        blob->asked_end = blob->whole ? blob->mend_index : blob->have;
        blob->source = member;
    }
    uint32_t end = blob->whole ? blob->mend_index + 1
                               : (uint32_t)MIN((uint64_t)blob->have + WINDOW, blob->pieces);
    while (blob->asked_end < end && blob->ask_at_ns <= env->now.ns && has_room(blobs, member)) {
        uint32_t index = blob->asked_end++;
        if (blob->whole || (blob->ahead >> (index - blob->have) & 1) == 0) {
            send_request(blobs, member, blob, index);
            blob->ask_at_ns = blob_throttle(blobs, blob->ref.chunk_size);
            if (blob->open++ == 0) {
                blob->asked_ns = blob->heard_ns = env->now.ns;
            }
            blobs->windows[member].open++;
        }
    }
}

void blob_fetch(struct blobs *blobs, struct blob *blob, uint16_t sender)
{
    if (!blob->wanted) {
        blob->wanted = true;
        blob->sender = sender;
        blob->tries = 0;
        blob->ask_at_ns = 0;
        blob_wake(blobs, blob, blobs->env->now.ns);
    }
}

static bool is_complete(const struct blob *blob)
{
    return !blob->whole && blob->have == blob->pieces;
}

/* When to look at it again, while it is being fetched. */
static uint64_t fetch_next_ns(const struct blobs *blobs, const struct blob *blob)
{
    if (!blob->wanted || is_complete(blob)) {
        return UINT64_MAX;
    }
    if (blob->asked == 0) {
        return blob->ask_at_ns;
    }
    bool may_ask = !blob->whole && blob->asked_end < blob->pieces &&
                   blob->asked_end - blob->have < WINDOW && has_room(blobs, blob->source);
    uint64_t late_ns = (blob->open > 0 ? blob->heard_ns : blobs->env->now.ns) + ANSWER_NS;
    return may_ask ? MIN(blob->ask_at_ns, late_ns) : late_ns;
}

static void note_piece(struct blobs *blobs, struct blob *blob)
{
    struct pieces *pieces = &blobs->windows[blob->source];

    close_some(blobs, blob, 1);
    pieces->at_ns = blobs->env->now.ns;
    if (pieces->halved > 0 && ++pieces->came == MORE) {
        pieces->came = 0;
        pieces->halved--;
    }
}

/* No answer in time. Who has sent other pieces since has this one: it did not fit into the queue.
 */
static void note_late(struct blobs *blobs, struct blob *blob)
{
    struct pieces *pieces = &blobs->windows[blob->source];
    bool lost = pieces->at_ns >= blob->asked_ns;

    if (lost && blobs->env->now.ns - pieces->lost_ns >= ANSWER_NS) { /* Once for all of them. */
        pieces->halved = (uint8_t)MIN(pieces->halved + 1, (int)HALVED_MAX);
        pieces->came = 0;
        pieces->lost_ns = blobs->env->now.ns;
    }
    blob->tries += !lost;
}

/* Who asked for this waits as long as pieces come: how fast they do depends on all others. */
static void hold(struct blobs *blobs, const struct message *message)
{
    const struct blob_delay_handler *delay = &blobs->delay;

    if ((message->type == MESSAGE_READ_RESPONSE || message->type == MESSAGE_RESULT) &&
        delay->extend != NULL) {
        delay->extend(delay->context, message->request, blobs->env->now.ns + HOLD_NS);
    }
}

static void hold_all(struct blobs *blobs)
{
    if (blobs->held_ns + SECOND <= blobs->env->now.ns) {
        blobs->held_ns = blobs->env->now.ns;
        LIST_FOR (link, &blobs->parked.all) {
            hold(blobs, CONTAINER_OF(link, struct deferred_message, link)->message);
        }
    }
}

/* More of it is here. */
static void go_on(struct blobs *blobs, struct blob *blob)
{
    blob->heard_ns = blobs->env->now.ns;
    blob->keep_until_ns = blobs->env->now.ns + BLOB_KEEP_S * SECOND;
    hold_all(blobs);
    if (!is_complete(blob)) {
        ask(blobs, blob);
    }
    /* If it was given up meanwhile what has come must go in time. */
    blob_wake(blobs, blob, MIN(fetch_next_ns(blobs, blob), blob->keep_until_ns));
}

static void on_piece(struct blobs *blobs, struct blob *blob, const struct message *message)
{
    struct bytes piece;
    uint64_t index = message->blob_chunk.index;
    bool awaited = blob->whole ? index == blob->mend_index
                               : index >= blob->have && index < blob->asked_end &&
                                     (blob->ahead >> (index - blob->have) & 1) == 0;

    if (blob->asked != message->request || blob->asked == 0 || !awaited) {
        return; /* Of a question that was given up. */
    }
    if (!blob_piece_check(&blob->ref, (uint32_t)index, message->blob_chunk.stored, &piece)) {
        blob->tries++;
        unask(blobs, blob);
        blob_wake(blobs, blob, blobs->env->now.ns);
        return;
    }
    blobs->env->stats.large_chunks_fetched++;
    note_piece(blobs, blob);
    if (blob->whole) {
        blob_put_at(blobs, blob, blob->mend_index, message->blob_chunk.stored);
        blob->wanted = false;
        unask(blobs, blob);
        return;
    }
    /* With the checksum that it came with. */
    blob_put(blobs, blob, (uint32_t)index, message->blob_chunk.stored);
    blob->asked_end = MAX(blob->asked_end, blob->have); /* Those behind it were here. */
    go_on(blobs, blob);
}

/* -- The side that has it. */

static void spread_end_if_done(struct blobs *blobs, struct blob *blob)
{
    struct env *env = blobs->env;
    const struct quorum_io *io = &env->options.io;
    bool own = replica_index(env, blob->partition, env->options.self) >= 0;
    uint64_t token = blob->spread_token;

    if (token != 0 && blob->whole &&
        (blob->held_count + own >= blob->needed || blob->offered_count == 0 ||
         blob->spread_until_ns <= env->now.ns)) {
        blob->spread_token = 0;
        io->chunk(io->context, token, OK, (struct bytes){NULL, 0});
    }
}

/* Offer it to the owners there are. What fails here is for the write itself to tell. */
static void offer(struct blobs *blobs, struct blob *blob)
{
    struct env *env = blobs->env;
    unsigned count;
    const uint16_t *owners = replicas_of(env, blob->partition, &count);

    blob->offered_count = blob->held_count = 0;
    for (unsigned i = 0; i < count; i++) {
        if (owners[i] != env->options.self && env->members[owners[i]].live) {
            blob->offered[blob->offered_count++] = owners[i];
            send_offer(blobs, owners[i], blob);
        }
    }
    spread_end_if_done(blobs, blob);
}

void blobs_on_member(struct blobs *blobs, uint16_t member, bool fresh)
{
    LIST_FOR (link, &blobs->busy) {
        struct blob *blob = CONTAINER_OF(link, struct blob, busy_link);
        if (fresh && blob->open > 0 && blob->source == member) {
            unask(blobs, blob); /* And ask again at once. */
        }
        for (unsigned i = 0; blob->spread_token != 0 && i < blob->offered_count; i++) {
            if (blob->offered[i] == member) {
                send_offer(blobs, member, blob);
            }
        }
    }
}

void blob_replicate(struct blobs *blobs, const struct blob_ref *ref, unsigned w, uint64_t token)
{
    struct blob *blob = blob_find(blobs, ref);

    ASSERT(blob != NULL);
    ASSERT(blob->users > 0);
    blob->spread_token = token;
    blob->spread_until_ns = blobs->env->now.ns + SILENCE_NS;
    blob->needed = w != 0 ? w : blobs->env->w;
    blob_wake(blobs, blob, blob->spread_until_ns);
    if (blob->whole) {
        offer(blobs, blob);
    }
}

static void on_have(struct blobs *blobs, struct blob *blob, uint16_t from, bool has)
{
    for (unsigned i = 0; i < blob->offered_count; i++) {
        if (blob->offered[i] == from) {
            blob->offered[i] = blob->offered[--blob->offered_count];
            if (has) {
                blob->held[blob->held_count++] = from;
            }
            spread_end_if_done(blobs, blob);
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

    for (unsigned i = 0; blob != NULL && i < blob->held_count; i++) {
        int owner = replica_index(blobs->env, partition, blob->held[i]);
        holders |= owner >= 0 ? 1U << owner : 0;
    }
    return holders;
}

static void on_offer(struct blobs *blobs, struct blob *blob, uint16_t from)
{
    bool known = false;

    for (unsigned i = 0; i < blob->askers_count; i++) {
        known = known || blob->askers[i] == from;
    }
    if (blob->whole || (!known && blob->askers_count == ARRAY_COUNT(blob->askers))) {
        send_offer_response(blobs, from, blob, blob->whole ? 0 : REFUSE_BUSY);
        return;
    }
    if (!known) {
        blob->askers[blob->askers_count++] = from;
    }
    blob_fetch(blobs, blob, from);
}

static void on_ask(struct blobs *blobs, uint16_t from, const struct message *message,
                   struct blob *blob)
{
    struct env *env = blobs->env;

    if (blob != NULL) {
        blob->spread_until_ns = env->now.ns + SILENCE_NS;
        /* It may have been replaced since its record was read. */
        blob->keep_until_ns = MAX(blob->keep_until_ns, env->now.ns + BLOB_GRACE_S * SECOND);
    }
    if (blob != NULL && blob->whole && message->blob_request.index < blob->pieces &&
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
        on_ask(blobs, from, message, blob);
    } else if (message->type == MESSAGE_BLOB_OFFER) {
        bool takes =
            disk_space_here(blobs->env, false) && blobs->env->write_stall != WRITE_STALL_STOPPED;
        blob = takes ? blob_take(blobs, &ref, message->partition) : NULL;
        if (blob != NULL) {
            on_offer(blobs, blob, from);
        } else {
            struct blob nothing = {.ref = ref, .partition = message->partition};
            send_offer_response(blobs, from, &nothing, REFUSE_DISK_FULL);
        }
    } else if (blob != NULL && message->type == MESSAGE_BLOB_CHUNK) {
        on_piece(blobs, blob, message);
    } else if (blob != NULL) {
        on_have(blobs, blob, from, message->blob_offer_response.reason == 0);
    }
}

uint64_t blob_step(struct blobs *blobs, struct blob *blob)
{
    struct env *env = blobs->env;
    uint64_t next_ns = UINT64_MAX;

    if (blob->wanted && !is_complete(blob)) {
        uint16_t source = source_of(blobs, blob, blob->tries);
        bool gone = source == QUORUM_MEMBER_NONE || !env->members[source].live;
        bool late = blob->open > 0 && blob->heard_ns + ANSWER_NS <= env->now.ns;
        if (blob->asked != 0 && gone) {
            blob->tries++;
            unask(blobs, blob);
        } else if (late) {
            note_late(blobs, blob);
            unask(blobs, blob);
        }
        if (blob->ask_at_ns <= env->now.ns) {
            ask(blobs, blob);
        }
        next_ns = fetch_next_ns(blobs, blob);
    }
    if (blob->spread_token != 0) {
        for (unsigned i = 0; i < blob->offered_count; i++) {
            if (!env->members[blob->offered[i]].live) {
                blob->offered[i--] = blob->offered[--blob->offered_count];
            }
        }
        spread_end_if_done(blobs, blob);
    }
    if (blob->spread_token != 0) {
        next_ns = MIN(next_ns, MIN(blob->spread_until_ns, env->now.ns + SECOND));
    }
    return next_ns;
}

static void look_at(struct blobs *blobs, uint16_t from, const struct message *message,
                    const struct blob_ref *ref, bool fetch, struct refs *refs)
{
    struct blob *blob = blob_find(blobs, ref);

    if (fetch) {
        blob = blob_take(blobs, ref, message->partition);
        if (blob != NULL && !blob->whole) {
            blob_fetch(blobs, blob, from);
        }
    }
    if (blob == NULL || (!blob->whole && !blob->wanted)) {
        refs->lost++;
    } else if (!blob->whole) {
        refs->missing++;
    } else {
        blob->keep_until_ns = MAX(blob->keep_until_ns, blobs->env->now.ns + BLOB_KEEP_S * SECOND);
    }
}

static void look_at_versions(struct blobs *blobs, uint16_t from, const struct message *message,
                             const struct version *versions, uint32_t count, bool fetch,
                             struct refs *refs)
{
    struct blob_ref ref;

    for (uint32_t i = 0; i < count; i++) {
        if (version_blob(&versions[i], &ref)) {
            look_at(blobs, from, message, &ref, fetch, refs);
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

    look_at_versions(blobs, from, message, versions, versions_count, fetch, &refs);
    for (uint32_t i = 0; i < keys_count; i++) {
        look_at_versions(blobs, from, message, keys[i].versions, keys[i].versions_count, fetch,
                         &refs);
    }
    if (message->type == MESSAGE_FORWARD && message->forward.op.large &&
        blob_ref_decode(message->forward.op.value, &ref)) {
        look_at(blobs, from, message, &ref, fetch, &refs);
    }
    if (message->type == MESSAGE_RESULT) {
        if (message->result.large && blob_ref_decode(message->result.value, &ref)) {
            look_at(blobs, from, message, &ref, fetch, &refs);
        }
        look_at_versions(blobs, from, message, message->result.siblings,
                         message->result.siblings_count, fetch, &refs);
    }
    return refs;
}

bool blob_passes(struct blobs *blobs, uint16_t from, const struct message *message)
{
    bool room = disk_space_here(blobs->env, true);
    bool stores = message->type == MESSAGE_PULL_RESPONSE || message->type == MESSAGE_CHUNK;
    struct refs refs = refs_of(blobs, from, message, room);

    if (refs.missing + refs.lost == 0 || MUTANT(blob_not_waited_for)) {
        return true;
    }
    if (!room && refs.lost > 0 && !stores) {
        return true; /* It is refused, or its versions are told to a client and not written here. */
    }
    if (refs.lost == 0) {
        hold(blobs, message);
        deferred_add(&blobs->parked, from, message);
    }
    return false;
}

void blob_settled(struct blobs *blobs, struct blob *blob, bool whole)
{
    struct list ready;

    blob->wanted = false;
    unask(blobs, blob);
    for (unsigned i = 0; i < blob->askers_count; i++) {
        send_offer_response(blobs, blob->askers[i], blob, whole ? 0 : REFUSE_BUSY);
    }
    blob->askers_count = 0;
    if (whole && blob->spread_token != 0) {
        offer(blobs, blob);
    }
    list_init(&ready);
    LIST_FOR_SAFE (link, after, &blobs->parked.all) {
        struct deferred_message *parked = CONTAINER_OF(link, struct deferred_message, link);
        struct refs refs = refs_of(blobs, parked->from, parked->message, false);
        if (refs.lost > 0) {
            deferred_drop(&blobs->parked, parked);
        } else if (refs.missing == 0) {
            list_remove(link);
            list_push_back(&ready, link);
        }
    }
    deferred_dispatch(blobs->env, &blobs->parked, &ready);
}

/* quorum/blob_fetch.c - pieces of large values from member to member, and messages that wait for
 * them.
 *
 * A node that lacks a value requests a few pieces at a time from one member. The window bounds what
 * the node must buffer, lets other messages pass between pieces on the connection, and limits what
 * a broken connection loses. The window is halved when the sender's queue drops a piece. */
#include "quorum/blob.h"

enum {
    READS_MAX = 4096,
    WINDOW = 8,     /* Pieces of one value that are under way; */
    OPEN_MAX = 32,  /* of all that one member was asked for. */
    HALVED_MAX = 5, /* Down to one. */
    MORE = 1024,    /* So many have to come until twice as many are tried again. */
};

static const uint64_t SECOND = 1000000000, ANSWER_NS = 2000000000;
static const uint64_t SILENCE_NS =
    10000000000;                             /* Nobody has fetched any more of what was offered. */
static const uint64_t HOLD_NS = 10000000000; /* No piece has come that a message waits for. */

static void send_about(struct quorum *quorum, uint16_t member, enum message_type type,
                       const struct blob *blob, uint32_t index, enum refuse_reason reason)
{
    uint8_t ref[BLOB_REF_SIZE];

    blob_ref_encode(&blob->ref, ref);
    struct message message = {.type = type,
                              .partition = blob->partition,
                              .request = blob->asked,
                              .position = index,
                              .reason = reason,
                              .blob = {ref, sizeof(ref)}};
    send_message(quorum, member, &message);
}

/* -- The side that lacks it. */

/* The n-th member that may have it: who has named it, then the owners. */
static uint16_t source_of(const struct quorum *quorum, const struct blob *blob, unsigned n)
{
    unsigned count;
    const uint16_t *owners = owners_of(quorum, blob->partition, &count);

    if (blob->sender != QUORUM_MEMBER_NONE && n-- == 0) {
        return blob->sender;
    }
    for (unsigned i = 0; i < count; i++) {
        if (owners[i] != quorum->options.self && owners[i] != blob->sender && n-- == 0) {
            return owners[i];
        }
    }
    return QUORUM_MEMBER_NONE;
}

/* Another question may be sent to this member. */
static bool has_room(const struct quorum *quorum, uint16_t member)
{
    const struct pieces *pieces = &quorum->members[member].pieces;

    return pieces->open < OPEN_MAX >> pieces->halved;
}

/* So many questions are answered, or given up: others may have waited for that. */
static void close_some(struct quorum *quorum, struct blob *blob, uint16_t count)
{
    if (count > 0) {
        quorum->members[blob->source].pieces.open -= count;
        blob->open -= count;
        quorum->blobs.at_ns = quorum->now.ns;
    }
}

/* What is still answered to the questions so far does not count. */
static void unask(struct quorum *quorum, struct blob *blob)
{
    close_some(quorum, blob, blob->open);
    blob->asked = 0;
}

/* Nobody can be asked now. */
static void give_up(struct quorum *quorum, struct blob *blob)
{
    blob->tries = 0;
    unask(quorum, blob);
    blob->ask_at_ns = quorum->now.ns + SECOND;
    if (blob->whole) {
        blob->wanted = false; /* Perhaps it can be read the next time. */
    } else if (!blob->stored) {
        blob_settled(quorum, blob, false);
    }
}

/* Ask for the pieces that come next, as many as may be under way. */
static void ask(struct quorum *quorum, struct blob *blob)
{
    uint16_t member = source_of(quorum, blob, blob->tries);

    /* The last space is the store's; and what is only offered is refused sooner. */
    if (!blob->whole && !room_here(quorum, blob->askers_count == 0)) {
        give_up(quorum, blob);
        return;
    }
    while (member != QUORUM_MEMBER_NONE && !quorum->members[member].live) {
        member = source_of(quorum, blob, ++blob->tries);
    }
    if (member == QUORUM_MEMBER_NONE) {
        give_up(quorum, blob);
        return;
    }
    if (blob->asked == 0 || blob->source != member) {
        unask(quorum, blob);
        blob->asked = ++quorum->blobs.ask_next;
        blob->asked_end = blob->whole ? blob->mend_index : blob->have;
        blob->source = member;
    }
    uint32_t end = blob->whole ? blob->mend_index + 1
                               : (uint32_t)MIN((uint64_t)blob->have + WINDOW, blob->pieces);
    while (blob->asked_end < end && blob->ask_at_ns <= quorum->now.ns && has_room(quorum, member)) {
        uint32_t index = blob->asked_end++;
        if (blob->whole || (blob->ahead >> (index - blob->have) & 1) == 0) {
            send_about(quorum, member, MESSAGE_BLOB_ASK, blob, index,
                       blob->whole ? REFUSE_UNREADABLE : 0);
            blob->ask_at_ns = blob_pace(quorum, blob->ref.piece_size);
            if (blob->open++ == 0) {
                blob->asked_ns = blob->heard_ns = quorum->now.ns;
            }
            quorum->members[member].pieces.open++;
        }
    }
}

void blob_fetch(struct quorum *quorum, struct blob *blob, uint16_t sender)
{
    if (!blob->wanted) {
        blob->wanted = true;
        blob->sender = sender;
        blob->tries = 0;
        blob->ask_at_ns = 0;
        blob_wake(quorum, blob, quorum->now.ns);
    }
}

static bool is_complete(const struct blob *blob)
{
    return !blob->whole && blob->have == blob->pieces;
}

/* When to look at it again, while it is being fetched. */
static uint64_t fetch_next_ns(const struct quorum *quorum, const struct blob *blob)
{
    if (!blob->wanted || is_complete(blob)) {
        return UINT64_MAX;
    }
    if (blob->asked == 0) {
        return blob->ask_at_ns;
    }
    bool may_ask = !blob->whole && blob->asked_end < blob->pieces &&
                   blob->asked_end - blob->have < WINDOW && has_room(quorum, blob->source);
    uint64_t late_ns = (blob->open > 0 ? blob->heard_ns : quorum->now.ns) + ANSWER_NS;
    return may_ask ? MIN(blob->ask_at_ns, late_ns) : late_ns;
}

static void note_piece(struct quorum *quorum, struct blob *blob)
{
    struct pieces *pieces = &quorum->members[blob->source].pieces;

    close_some(quorum, blob, 1);
    pieces->at_ns = quorum->now.ns;
    if (pieces->halved > 0 && ++pieces->came == MORE) {
        pieces->came = 0;
        pieces->halved--;
    }
}

/* No answer in time. Who has sent other pieces since has this one: it did not fit into the queue.
 */
static void note_late(struct quorum *quorum, struct blob *blob)
{
    struct pieces *pieces = &quorum->members[blob->source].pieces;
    bool lost = pieces->at_ns >= blob->asked_ns;

    if (lost && quorum->now.ns - pieces->lost_ns >= ANSWER_NS) { /* Once for all of them. */
        pieces->halved = (uint8_t)MIN(pieces->halved + 1, (int)HALVED_MAX);
        pieces->came = 0;
        pieces->lost_ns = quorum->now.ns;
    }
    blob->tries += !lost;
}

/* Who asked for this waits as long as pieces come: how fast they do depends on all others. */
static void hold(struct quorum *quorum, const struct message *message)
{
    if (message->type == MESSAGE_ANSWER || message->type == MESSAGE_RESULT) {
        request_hold(quorum, message->request, quorum->now.ns + HOLD_NS);
    }
}

static void hold_all(struct quorum *quorum)
{
    if (quorum->blobs.held_ns + SECOND <= quorum->now.ns) {
        quorum->blobs.held_ns = quorum->now.ns;
        LIST_FOR (link, &quorum->blobs.parked.all) {
            hold(quorum, CONTAINER_OF(link, struct parked, link)->message);
        }
    }
}

/* More of it is here. */
static void go_on(struct quorum *quorum, struct blob *blob)
{
    blob->heard_ns = quorum->now.ns;
    blob->keep_until_ns = quorum->now.ns + BLOB_KEEP_S * SECOND;
    hold_all(quorum);
    if (!is_complete(blob)) {
        ask(quorum, blob);
    }
    /* If it was given up meanwhile what has come must go in time. */
    blob_wake(quorum, blob, MIN(fetch_next_ns(quorum, blob), blob->keep_until_ns));
}

static void on_piece(struct quorum *quorum, struct blob *blob, const struct message *message)
{
    struct bytes piece;
    uint64_t index = message->position;
    bool awaited = blob->whole ? index == blob->mend_index
                               : index >= blob->have && index < blob->asked_end &&
                                     (blob->ahead >> (index - blob->have) & 1) == 0;

    if (blob->asked != message->request || blob->asked == 0 || !awaited) {
        return; /* Of a question that was given up. */
    }
    if (!blob_piece_check(&blob->ref, (uint32_t)index, message->piece, &piece)) {
        blob->tries++;
        unask(quorum, blob);
        blob_wake(quorum, blob, quorum->now.ns);
        return;
    }
    quorum->stats.blob_pieces_fetched++;
    note_piece(quorum, blob);
    if (blob->whole) {
        blob_put_at(quorum, blob, blob->mend_index, message->piece);
        blob->wanted = false;
        unask(quorum, blob);
        return;
    }
    /* With the checksum that it came with. */
    blob_put(quorum, blob, (uint32_t)index, message->piece);
    blob->asked_end = MAX(blob->asked_end, blob->have); /* Those behind it were here. */
    go_on(quorum, blob);
}

/* -- The side that has it. */

static void spread_end_if_done(struct quorum *quorum, struct blob *blob)
{
    const struct quorum_io *io = &quorum->options.io;
    bool own = owner_index(quorum, blob->partition, quorum->options.self) >= 0;
    uint64_t token = blob->spread_token;

    if (token != 0 && blob->whole &&
        (blob->held_count + own >= blob->needed || blob->offered_count == 0 ||
         blob->spread_until_ns <= quorum->now.ns)) {
        blob->spread_token = 0;
        io->piece(io->context, token, OK, (struct bytes){NULL, 0});
    }
}

/* Offer it to the owners there are. What fails here is for the write itself to tell. */
static void offer(struct quorum *quorum, struct blob *blob)
{
    unsigned count;
    const uint16_t *owners = owners_of(quorum, blob->partition, &count);

    blob->offered_count = blob->held_count = 0;
    for (unsigned i = 0; i < count; i++) {
        if (owners[i] != quorum->options.self && quorum->members[owners[i]].live) {
            blob->offered[blob->offered_count++] = owners[i];
            send_about(quorum, owners[i], MESSAGE_BLOB_OFFER, blob, 0, 0);
        }
    }
    spread_end_if_done(quorum, blob);
}

void blobs_on_member(struct quorum *quorum, uint16_t member, bool fresh)
{
    LIST_FOR (link, &quorum->blobs.busy) {
        struct blob *blob = CONTAINER_OF(link, struct blob, busy_link);
        if (fresh && blob->open > 0 && blob->source == member) {
            unask(quorum, blob); /* And ask again at once. */
        }
        for (unsigned i = 0; blob->spread_token != 0 && i < blob->offered_count; i++) {
            if (blob->offered[i] == member) {
                send_about(quorum, member, MESSAGE_BLOB_OFFER, blob, 0, 0);
            }
        }
    }
}

void quorum_blob_spread(struct quorum *quorum, struct now now, const struct blob_ref *ref,
                        unsigned w, uint64_t token)
{
    struct blob *blob = blob_find(quorum, ref);

    quorum->now = now;
    ASSERT(blob != NULL);
    ASSERT(blob->users > 0);
    blob->spread_token = token;
    blob->spread_until_ns = now.ns + SILENCE_NS;
    blob->needed = w != 0 ? w : quorum->w;
    blob_wake(quorum, blob, blob->spread_until_ns);
    if (blob->whole) {
        offer(quorum, blob);
    }
}

static void on_have(struct quorum *quorum, struct blob *blob, uint16_t from, bool has)
{
    for (unsigned i = 0; i < blob->offered_count; i++) {
        if (blob->offered[i] == from) {
            blob->offered[i] = blob->offered[--blob->offered_count];
            if (has) {
                blob->held[blob->held_count++] = from;
            }
            spread_end_if_done(quorum, blob);
            return;
        }
    }
}

uint32_t blob_holders(const struct quorum *quorum, uint16_t partition, const struct op *op)
{
    struct blob_ref ref;
    const struct blob *blob =
        op->large && blob_ref_decode(op->value, &ref) ? blob_find(quorum, &ref) : NULL;
    uint32_t holders = 0;

    for (unsigned i = 0; blob != NULL && i < blob->held_count; i++) {
        int owner = owner_index(quorum, partition, blob->held[i]);
        holders |= owner >= 0 ? 1U << owner : 0;
    }
    return holders;
}

static void on_offer(struct quorum *quorum, struct blob *blob, uint16_t from)
{
    bool known = false;

    for (unsigned i = 0; i < blob->askers_count; i++) {
        known = known || blob->askers[i] == from;
    }
    if (blob->whole || (!known && blob->askers_count == ARRAY_COUNT(blob->askers))) {
        send_about(quorum, from, MESSAGE_BLOB_HAVE, blob, 0, blob->whole ? 0 : REFUSE_BUSY);
        return;
    }
    if (!known) {
        blob->askers[blob->askers_count++] = from;
    }
    blob_fetch(quorum, blob, from);
}

static void on_ask(struct quorum *quorum, uint16_t from, const struct message *message,
                   struct blob *blob)
{
    if (blob != NULL) {
        blob->spread_until_ns = quorum->now.ns + SILENCE_NS;
        /* It may have been replaced since its record was read. */
        blob->keep_until_ns = MAX(blob->keep_until_ns, quorum->now.ns + BLOB_GRACE_S * SECOND);
    }
    if (blob != NULL && blob->whole && message->position < blob->pieces &&
        quorum->blobs.reads.count < READS_MAX) {
        const struct blob_reader reader = {from, message->reason != 0, message->request};
        blob_read(quorum, blob, (uint32_t)message->position, &reader);
        return;
    }
    struct message none = {.type = MESSAGE_BLOB,
                           .request = message->request,
                           .position = message->position,
                           .blob = message->blob};
    send_message(quorum, from, &none);
}

void blob_on_message(struct quorum *quorum, uint16_t from, const struct message *message)
{
    struct blob_ref ref;

    if (!blob_ref_decode(message->blob, &ref)) {
        return;
    }
    struct blob *blob = blob_find(quorum, &ref);
    if (message->type == MESSAGE_BLOB_ASK) {
        on_ask(quorum, from, message, blob);
    } else if (message->type == MESSAGE_BLOB_OFFER) {
        bool takes = room_here(quorum, false) && quorum->strain != STRAIN_STOPPED;
        blob = takes ? blob_take(quorum, &ref, message->partition) : NULL;
        if (blob != NULL) {
            on_offer(quorum, blob, from);
        } else {
            struct blob nothing = {.ref = ref, .partition = message->partition};
            send_about(quorum, from, MESSAGE_BLOB_HAVE, &nothing, 0, REFUSE_NO_ROOM);
        }
    } else if (blob != NULL && message->type == MESSAGE_BLOB) {
        on_piece(quorum, blob, message);
    } else if (blob != NULL) {
        on_have(quorum, blob, from, message->reason == 0);
    }
}

uint64_t blob_step(struct quorum *quorum, struct blob *blob)
{
    uint64_t next_ns = UINT64_MAX;

    if (blob->wanted && !is_complete(blob)) {
        uint16_t source = source_of(quorum, blob, blob->tries);
        bool gone = source == QUORUM_MEMBER_NONE || !quorum->members[source].live;
        bool late = blob->open > 0 && blob->heard_ns + ANSWER_NS <= quorum->now.ns;
        if (blob->asked != 0 && gone) {
            blob->tries++;
            unask(quorum, blob);
        } else if (late) {
            note_late(quorum, blob);
            unask(quorum, blob);
        }
        if (blob->ask_at_ns <= quorum->now.ns) {
            ask(quorum, blob);
        }
        next_ns = fetch_next_ns(quorum, blob);
    }
    if (blob->spread_token != 0) {
        for (unsigned i = 0; i < blob->offered_count; i++) {
            if (!quorum->members[blob->offered[i]].live) {
                blob->offered[i--] = blob->offered[--blob->offered_count];
            }
        }
        spread_end_if_done(quorum, blob);
    }
    if (blob->spread_token != 0) {
        next_ns = MIN(next_ns, MIN(blob->spread_until_ns, quorum->now.ns + SECOND));
    }
    return next_ns;
}

/* -- Messages that name values which are not here. */

struct refs {
    unsigned missing; /* Not here, and on their way; */
    unsigned lost;    /* or nobody has them. */
};

static void look_at(struct quorum *quorum, uint16_t from, const struct message *message,
                    const struct blob_ref *ref, bool fetch, struct refs *refs)
{
    struct blob *blob = blob_find(quorum, ref);

    if (fetch) {
        blob = blob_take(quorum, ref, message->partition);
        if (blob != NULL && !blob->whole) {
            blob_fetch(quorum, blob, from);
        }
    }
    if (blob == NULL || (!blob->whole && !blob->wanted)) {
        refs->lost++;
    } else if (!blob->whole) {
        refs->missing++;
    } else {
        blob->keep_until_ns = MAX(blob->keep_until_ns, quorum->now.ns + BLOB_KEEP_S * SECOND);
    }
}

static void look_at_versions(struct quorum *quorum, uint16_t from, const struct message *message,
                             const struct version *versions, uint32_t count, bool fetch,
                             struct refs *refs)
{
    struct blob_ref ref;

    for (uint32_t i = 0; i < count; i++) {
        if (version_blob(&versions[i], &ref)) {
            look_at(quorum, from, message, &ref, fetch, refs);
        }
    }
}

static struct refs refs_of(struct quorum *quorum, uint16_t from, const struct message *message,
                           bool fetch)
{
    struct refs refs = {0};
    struct blob_ref ref;

    look_at_versions(quorum, from, message, message->versions, message->versions_count, fetch,
                     &refs);
    for (uint32_t i = 0; i < message->keys_count; i++) {
        look_at_versions(quorum, from, message, message->keys[i].versions,
                         message->keys[i].versions_count, fetch, &refs);
    }
    if (message->type == MESSAGE_FORWARD && message->op.large &&
        blob_ref_decode(message->op.value, &ref)) {
        look_at(quorum, from, message, &ref, fetch, &refs);
    }
    if (message->type == MESSAGE_RESULT) {
        if (message->result.large && blob_ref_decode(message->result.value, &ref)) {
            look_at(quorum, from, message, &ref, fetch, &refs);
        }
        look_at_versions(quorum, from, message, message->result.siblings,
                         message->result.siblings_count, fetch, &refs);
    }
    return refs;
}

bool blob_passes(struct quorum *quorum, uint16_t from, const struct message *message)
{
    bool room = room_here(quorum, true);
    bool stores = message->type == MESSAGE_STATE || message->type == MESSAGE_SYNC_CHUNK;
    struct refs refs = refs_of(quorum, from, message, room);

    if (refs.missing + refs.lost == 0 || MUTANT(blob_not_waited_for)) {
        return true;
    }
    if (!room && refs.lost > 0 && !stores) {
        return true; /* It is refused, or its versions are told to a client and not written here. */
    }
    if (refs.lost == 0) {
        hold(quorum, message);
        parking_add(&quorum->blobs.parked, from, message);
    }
    return false;
}

void blob_settled(struct quorum *quorum, struct blob *blob, bool whole)
{
    struct list ready;

    blob->wanted = false;
    unask(quorum, blob);
    for (unsigned i = 0; i < blob->askers_count; i++) {
        send_about(quorum, blob->askers[i], MESSAGE_BLOB_HAVE, blob, 0, whole ? 0 : REFUSE_BUSY);
    }
    blob->askers_count = 0;
    if (whole && blob->spread_token != 0) {
        offer(quorum, blob);
    }
    list_init(&ready);
    LIST_FOR_SAFE (link, after, &quorum->blobs.parked.all) {
        struct parked *parked = CONTAINER_OF(link, struct parked, link);
        struct refs refs = refs_of(quorum, parked->from, parked->message, false);
        if (refs.lost > 0) {
            parking_drop(&quorum->blobs.parked, parked);
        } else if (refs.missing == 0) {
            list_remove(link);
            list_push_back(&ready, link);
        }
    }
    parking_go_on(quorum, &quorum->blobs.parked, &ready);
}

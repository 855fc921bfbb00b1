/* quorum/dispatch.c - who handles which message, and which scan. */
#include "quorum/hint.h"
#include "quorum/stamp.h"

static void on_refuse(struct quorum *quorum, uint16_t from, const struct message *message)
{
    if (message->request >> 63 != 0) {
        hint_on_refuse(quorum, from, message->request);
    } else if ((message->request & SYNC_ID) != 0) {
        transfer_on_refuse(quorum, from, message);
    } else {
        request_on_refuse(quorum, from, message);
    }
}

/* What has nothing to do with a key. */
static void dispatch_other(struct quorum *quorum, uint16_t from, const struct message *message)
{
    switch (message->type) {
    case MESSAGE_STAMP:
    case MESSAGE_STAMPED:
        stamp_on_message(quorum, from, message);
        return;
    case MESSAGE_EPOCHS:
        epochs_on_message(quorum, from, message);
        return;
    case MESSAGE_SCRUB:
        scrub_on_ask(quorum, from, message);
        return;
    case MESSAGE_SCRUBBED:
        scrub_on_told(quorum, from, message);
        return;
    default:
        list_on_message(quorum, from, message);
        return;
    }
}

static void dispatch(struct quorum *quorum, uint16_t from, const struct message *message)
{
    switch (message->type) {
    case MESSAGE_ASK:
    case MESSAGE_DELTA:
    case MESSAGE_REPAIR:
        replica_on_message(quorum, from, message);
        return;
    case MESSAGE_ANSWER:
        request_on_answer(quorum, from, message);
        return;
    case MESSAGE_ACKS:
        for (size_t i = 0; i + 8 <= message->acks.size; i += 8) {
            uint64_t id = be64_at(message->acks.data + i);
            if (id >> 63 != 0) {
                hint_on_ack(quorum, from, id);
            } else {
                request_on_ack(quorum, from, id);
            }
        }
        return;
    case MESSAGE_REFUSE:
        on_refuse(quorum, from, message);
        return;
    case MESSAGE_HINT:
        hint_on_message(quorum, from, message);
        return;
    case MESSAGE_CLOCKS:
        repair_on_clocks(quorum, from, message);
        return;
    case MESSAGE_MISSING:
        repair_on_missing(quorum, from, message);
        return;
    case MESSAGE_STATE:
        repair_on_state(quorum, from, message);
        return;
    case MESSAGE_FORWARD:
        request_on_forward(quorum, from, message);
        return;
    case MESSAGE_RESULT:
        request_on_result(quorum, from, message);
        return;
    case MESSAGE_LIST:
    case MESSAGE_LISTED:
    case MESSAGE_COUNT:
    case MESSAGE_COUNTED:
    case MESSAGE_STAMP:
    case MESSAGE_STAMPED:
    case MESSAGE_EPOCHS:
    case MESSAGE_SCRUB:
    case MESSAGE_SCRUBBED:
        dispatch_other(quorum, from, message);
        return;
    case MESSAGE_SYNC_ASK:
        transfer_on_ask(quorum, from, message);
        return;
    case MESSAGE_SYNC_CHUNK:
        transfer_on_chunk(quorum, from, message);
        return;
    case MESSAGE_BLOB_ASK:
    case MESSAGE_BLOB:
    case MESSAGE_BLOB_OFFER:
    case MESSAGE_BLOB_HAVE:
        blob_on_message(quorum, from, message);
        return;
    case MESSAGE_END:
        return;
    }
}

void message_dispatch(struct quorum *quorum, uint16_t from, const struct message *message)
{
    if ((message->epoch == quorum->partitions[message->partition].epoch ||
         fence_passes(quorum, from, message)) &&
        retire_passes(quorum, from, message) && blob_passes(quorum, from, message)) {
        dispatch(quorum, from, message);
    }
}

/* What no correct member sends. */
static bool message_is_sound(const struct quorum *quorum, const struct message *message)
{
    if (message->partition >= quorum->options.partitions_count) {
        return false;
    }
    switch (message->type) {
    case MESSAGE_ASK:
    case MESSAGE_REPAIR:
    case MESSAGE_FORWARD:
        return partition_of_key(quorum, message->key) == message->partition;
    case MESSAGE_DELTA:
        return message->versions_count >= 1 &&
               partition_of_key(quorum, message->key) == message->partition;
    case MESSAGE_HINT:
        return message->versions_count == 1 && message->target < quorum->options.members_count &&
               partition_of_key(quorum, message->key) == message->partition;
    default:
        return true;
    }
}

void quorum_on_message(struct quorum *quorum, struct now now, uint16_t from,
                       const struct message *message)
{
    quorum->now = now;
    ASSERT(from < quorum->options.members_count);
    if (!message_is_sound(quorum, message)) {
        return; /* Another partition count is refused at the handshake: this is a damaged peer. */
    }
    if (quorum->depth++ == 0) {
        arena_reset(&quorum->step);
    }
    hear_hlc(quorum, message->hlc);
    if (epochs_fit(quorum, from, message)) {
        message_dispatch(quorum, from, message);
    }
    quorum->depth--;
}

void quorum_on_scan(struct quorum *quorum, struct now now, uint64_t id, enum err err,
                    const struct quorum_scanned *entries, size_t count, bool more)
{
    quorum->now = now;
    quorum->stats.records_scanned += err == OK ? count : 0;
    if (quorum->depth++ == 0) {
        arena_reset(&quorum->step);
    }
    if (!hint_on_scan(quorum, id, err, entries, count) &&
        !sweep_on_scan(quorum, id, err, entries, count, more) &&
        !transfer_on_scan(quorum, id, err, entries, count, more) &&
        !orphans_on_scan(quorum, id, err, entries, count, more) &&
        !patrol_on_scan(quorum, id, err, entries, count, more)) {
        bool known = list_on_scan(quorum, id, err, entries, count, more);
        MAYBE(known); /* The list may have ended meanwhile. */
    }
    quorum->depth--;
}

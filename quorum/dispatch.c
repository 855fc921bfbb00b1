/* quorum/dispatch.c - routes each incoming message to its module. */
#include "quorum/dispatch.h"

#include "quorum/anti_entropy/pull.h"
#include "quorum/blob/fetch.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/forward.h"
#include "quorum/coordinator/query.h"
#include "quorum/coordinator/replicate.h"
#include "quorum/coordinator/reroute.h"
#include "quorum/env/hlc.h"
#include "quorum/env/placement.h"
#include "quorum/hints/hint_replay.h"
#include "quorum/modules.h"
#include "quorum/replica/actor_fence.h"
#include "quorum/replica/missed_writes.h"
#include "quorum/scan/scan_replica.h"
#include "quorum/transfer/receive.h"
#include "quorum/transfer/send.h"

static void on_ack(struct quorum *quorum, uint16_t from, uint64_t id)
{
    if (id >> 63 != 0) {
        hint_on_ack(&quorum->hints, from, id);
    } else if (!txn_ops_on_ack(&quorum->txn.ops, from, id)) {
        replicate_on_ack(&quorum->coordinator, from, id);
    }
}

static void on_acks(struct quorum *quorum, uint16_t from, struct bytes ids)
{
    for (size_t i = 0; i + 8 <= ids.size; i += 8) {
        on_ack(quorum, from, be64_at(ids.data + i));
    }
}

/* Route a refusal by the tag bits of its request id. */
static void on_refuse(struct quorum *quorum, uint16_t from, const struct message *message)
{
    if (message->refusal.reason == REFUSE_LATE) {
        if (!reroute_on_late(&quorum->coordinator, from, message->request)) {
            on_ack(quorum, from, message->request);
        }
    } else if (message->request >> 63 != 0) {
        hint_on_refuse(&quorum->hints, from, message->request);
    } else if ((message->request & TRANSFER_ID) != 0) {
        transfer_on_refuse(&quorum->transfers, from, message);
    } else {
        reroute_on_refusal(&quorum->coordinator, from, message);
        (void)txn_ops_on_message(&quorum->txn.ops, from, message);
    }
}

/* Route a message that concerns no single key. */
static void dispatch_other(struct quorum *quorum, uint16_t from, const struct message *message)
{
    switch (message->type) {
    case MESSAGE_STORE_EPOCHS:
        store_epochs_on_message(&quorum->store_epochs, from, message);
        return;
    case MESSAGE_SCRUB:
        scrub_on_request(&quorum->scrub, from, message);
        return;
    case MESSAGE_SCRUB_RESPONSE:
        scrub_on_response(&quorum->scrub, from, message);
        return;
    case MESSAGE_SCAN:
        key_scan_on_request(&quorum->key_scans, from, message);
        return;
    case MESSAGE_SCAN_PAGE:
    case MESSAGE_COUNT_RESPONSE:
        (void)pending_on_response(&quorum->env, from, message);
        return;
    default:
        ASSERT(message->type == MESSAGE_COUNT);
        dbsize_on_request(&quorum->dbsize, from, message);
        return;
    }
}

static void dispatch(struct quorum *quorum, uint16_t from, const struct message *message)
{
    switch (message->type) {
    case MESSAGE_READ:
    case MESSAGE_WRITE:
    case MESSAGE_REPAIR:
        replica_on_message(&quorum->replica, from, message);
        return;
    case MESSAGE_READ_RESPONSE:
        if (!txn_ops_on_message(&quorum->txn.ops, from, message)) {
            query_on_response(&quorum->coordinator, from, message);
        }
        return;
    case MESSAGE_ACKS:
        on_acks(quorum, from, message->acks.ids);
        return;
    case MESSAGE_REFUSE:
        on_refuse(quorum, from, message);
        return;
    case MESSAGE_HINT:
        hint_on_message(&quorum->hints, from, message);
        return;
    case MESSAGE_REPORT:
        anti_entropy_on_report(&quorum->anti_entropy, from, message);
        return;
    case MESSAGE_PULL:
        missed_writes_on_request(&quorum->vnode.store, from, message);
        return;
    case MESSAGE_PULL_RESPONSE:
        pull_on_response(&quorum->anti_entropy, from, message);
        return;
    case MESSAGE_FORWARD:
        coordinator_on_forward(&quorum->coordinator, from, message);
        return;
    case MESSAGE_RESULT:
        forward_on_result(&quorum->coordinator, from, message);
        return;
    case MESSAGE_SCAN:
    case MESSAGE_SCAN_PAGE:
    case MESSAGE_COUNT:
    case MESSAGE_COUNT_RESPONSE:
    case MESSAGE_STORE_EPOCHS:
    case MESSAGE_SCRUB:
    case MESSAGE_SCRUB_RESPONSE:
        dispatch_other(quorum, from, message);
        return;
    case MESSAGE_CHUNK_REQUEST:
        transfer_send_on_request(&quorum->transfers, from, message);
        return;
    case MESSAGE_CHUNK:
        transfer_on_chunk(&quorum->transfers, from, message);
        return;
    case MESSAGE_BLOB_REQUEST:
    case MESSAGE_BLOB_CHUNK:
    case MESSAGE_BLOB_OFFER:
    case MESSAGE_BLOB_OFFER_RESPONSE:
        blob_on_message(&quorum->blobs, from, message);
        return;
    case MESSAGE_TXN_CALL:
    case MESSAGE_TXN_REPLY:
        txn_calls_on_message(&quorum->txn.calls, from, message);
        return;
    case MESSAGE_TXN_FORWARD:
    case MESSAGE_TXN_RESULT:
    case MESSAGE_TXN_RESERVE:
    case MESSAGE_SUBSCRIBE:
    case MESSAGE_UNSUBSCRIBE:
    case MESSAGE_NOTIFY:
    case MESSAGE_END:
        return;
    }
}

void message_dispatch(void *context, uint16_t from, const struct message *message)
{
    struct quorum *quorum = context;

    ASSERT(from < quorum->env.options.members_count);
    ASSERT(message->partition < quorum->env.options.partitions_count);
    if (message->type == MESSAGE_NOTIFY) { /* Subscriptions are valid in any epoch. */
        subscriber_on_message(&quorum->subscriber, from, message);
    } else if (message->type == MESSAGE_SUBSCRIBE || message->type == MESSAGE_UNSUBSCRIBE) {
        notifier_on_message(&quorum->notifier, from, message);
    } else if ((message->epoch == quorum->env.replicas[message->partition].epoch ||
                fence_passes(&quorum->fence, from, message)) &&
               actor_fence_passes(&quorum->fence, from, message) &&
               blob_message_is_ready(&quorum->blobs, from, message)) {
        dispatch(quorum, from, message);
    }
}

/* Return false for a message that no correct member sends. */
static bool message_is_valid(const struct quorum *quorum, const struct message *message)
{
    if (message->partition >= quorum->env.options.partitions_count) {
        return false;
    }
    switch (message->type) {
    case MESSAGE_READ:
    case MESSAGE_REPAIR:
    case MESSAGE_TXN_CALL:
    case MESSAGE_FORWARD:
    case MESSAGE_SUBSCRIBE:
    case MESSAGE_UNSUBSCRIBE:
    case MESSAGE_NOTIFY:
        return partition_of_key(&quorum->env, message->key) == message->partition;
    case MESSAGE_WRITE:
        return message->write.versions_count >= 1 &&
               partition_of_key(&quorum->env, message->key) == message->partition;
    case MESSAGE_HINT:
        return message->hint.versions_count == 1 &&
               message->hint.target < quorum->env.options.members_count &&
               partition_of_key(&quorum->env, message->key) == message->partition;
    default:
        return true;
    }
}

void quorum_on_message(struct quorum *quorum, struct now now, uint16_t from,
                       const struct message *message)
{
    env_set_now(&quorum->env, now);
    ASSERT(from < quorum->env.options.members_count);
    if (!message_is_valid(quorum, message)) {
        return; /* The peer is faulty: the handshake has checked its partition count. */
    }
    env_enter(&quorum->env, now);
    hlc_observe(&quorum->env, message->hlc);
    if (message->type >= MESSAGE_TXN_FORWARD && message->type <= MESSAGE_TXN_RESERVE) {
        txn_scheduler_on_message(&quorum->scheduler, from, message); /* No epoch applies. */
    } else if (store_epoch_is_current(&quorum->store_epochs, from, message)) {
        message_dispatch(quorum, from, message);
    }
    env_leave(&quorum->env);
}

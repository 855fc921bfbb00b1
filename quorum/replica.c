/* quorum/replica.c - the replica's side: answer what is held, apply deltas, take read repair. */
#include "quorum/clear.h"

void replica_refuse(struct quorum *quorum, uint16_t to, const struct message *message,
                    enum refuse_reason reason)
{
    struct message answer = {
        .type = MESSAGE_REFUSE,
        .partition = message->partition,
        .request = message->request,
        .question = message->question,
        .reason = reason,
    };
    send_message(quorum, to, &answer);
}

void replica_on_unreadable(struct quorum *quorum, uint16_t from, const struct message *message)
{
    quorum->stats.unreadable++;
    if (message->type == MESSAGE_ASK || message->type == MESSAGE_DELTA ||
        message->type == MESSAGE_REPAIR) {
        replica_refuse(quorum, from, message, REFUSE_UNREADABLE);
    } else if (message->type == MESSAGE_STATE) {
        repair_on_unreadable(quorum, from, message);
    } /* Nobody waits for the others: the next exchange of clocks asks again. */
}

/* One status per dot asked; empty when all are held. */
static struct bytes statuses_of(struct quorum *quorum, const struct message *ask,
                                const struct object *object, const struct clock *clock)
{
    uint8_t *statuses = arena_alloc(&quorum->step, ask->dots_count);
    bool all_held = true;

    for (uint32_t i = 0; i < ask->dots_count; i++) {
        enum dot_status status = DOT_UNKNOWN;
        if (object_find(object, ask->dots[i]) != NULL) {
            status = DOT_HELD;
        } else if (object_covers(object, clock, ask->dots[i])) {
            status = DOT_OBSOLETE;
        }
        statuses[i] = (uint8_t)status;
        all_held = all_held && status == DOT_HELD;
    }
    return all_held ? (struct bytes){NULL, 0} : (struct bytes){statuses, ask->dots_count};
}

static void on_ask(struct quorum *quorum, uint16_t from, const struct message *ask,
                   const struct object *object, uint64_t sequence)
{
    struct clock room;
    const struct clock *clock = clear_clock(quorum, ask->key, &room);
    struct message answer = {
        .type = MESSAGE_ANSWER,
        .partition = ask->partition,
        .request = ask->request,
        .question = ask->question,
        .position = expiry_told(quorum),
        .statuses = statuses_of(quorum, ask, object, clock),
        .truncated = doubt_covers(quorum, ask->partition, object),
    };
    struct version *versions = ARENA_ARRAY(&quorum->step, struct version, object->versions_count);
    struct message_clock known = {.partition = ask->partition,
                                  .clock = quorum->partitions[ask->partition].clock};

    clock_release(&room);
    for (uint32_t i = 0; i < object->versions_count; i++) {
        bool asked = false;
        for (uint32_t j = 0; j < ask->dots_count && !asked; j++) {
            asked = dot_equal(object->versions[i].dot, ask->dots[j]);
        }
        if (!asked) {
            struct version *version = &versions[answer.versions_count++];
            *version = object->versions[i];
            if (!ask->payloads) {
                version->payload_absent = true;
                version->payload = (struct bytes){NULL, 0};
            }
        }
    }
    answer.versions = versions;
    if (key_is_clear(ask->key)) { /* Its coordinator wants to know what there is to delete. */
        answer.clocks = &known;
        answer.clocks_count = 1;
        answer.complete = sweep_is_empty(quorum, ask->partition, key_database(ask->key));
        sequence = sequence_now(quorum);
    } else if (ask->complete || answer.truncated || answer.versions_count > 0 ||
               answer.statuses.size > 0) {
        /* It wants to know whether a dot is in any clock; or who has forgotten what: merge.c. */
        answer.clocks = &known;
        answer.clocks_count = 1;
    }
    quorum->stats.asks++;
    quorum->stats.answers_same += answer.statuses.size == 0 && answer.versions_count == 0;
    send_when_durable(quorum, from, &answer, sequence);
}

/* What is SYNCING applies, and acknowledges nothing: it counts in no quorum. */
void replica_ack(struct quorum *quorum, uint16_t to, const struct message *acked, uint64_t sequence)
{
    uint64_t request = acked->request;

    if (request == 0) {
        return; /* Nobody waits. */
    }
    if (syncing(quorum, acked->partition) && !MUTANT(sync_counts_while_syncing)) {
        quorum->stats.sync_refusals++;
        replica_refuse(quorum, to, acked, REFUSE_SYNCING);
        return;
    }
    if (sequence <= quorum->durable || MUTANT(ack_unsynced)) {
        uint8_t id[8];
        be64_set(id, request);
        struct message message = {.type = MESSAGE_ACKS, .acks = {id, sizeof(id)}};
        send_message(quorum, to, &message);
        return;
    }
    durable_wait(quorum, sequence,
                 (struct durable_waiter){.kind = DURABLE_ACK, .member = to, .id = request});
}

/* Several writes in one: the last, and those that it replaced on the way and stands for
 * (quorum/hint.h). Joined as a state of one key is. Return false when all of it was known. */
static bool apply_joined(struct quorum *quorum, const struct message *delta,
                         const struct version *version, struct object *object)
{
    struct partition *partition = &quorum->partitions[delta->partition];
    struct clock theirs;
    bool fresh = false;

    clock_init(&theirs);
    (void)clock_add(&theirs, version->dot);
    for (uint32_t i = 0; i < delta->joined_count; i++) {
        (void)clock_add(&theirs, delta->joined[i]);
    }
    partition_join_key(partition, object, &theirs, version, 1, delta->dots, delta->dots_count,
                       &quorum->step);
    clock_release(&theirs);
    for (uint32_t i = 0; i <= delta->joined_count; i++) {
        struct dot dot = i < delta->joined_count ? delta->joined[i] : version->dot;
        if (clock_add(&partition->clock, dot)) {
            partition->clock_version++;
            store_log(quorum, delta->partition, dot, delta->key);
            fresh = true;
        }
    }
    object_tidy(object, &partition->clock);
    return fresh;
}

/* Apply one delta to the object, and log it. Return false when it was known. */
static bool apply_delta(struct quorum *quorum, const struct message *delta,
                        const struct version *version, struct object *object)
{
    struct partition *partition = &quorum->partitions[delta->partition];

    if (MUTANT(hint_overwrites) && delta->request >> 63 != 0) {
        object->versions_count = 0;
    }
    if (delta->joined_count > 0) {
        return apply_joined(quorum, delta, version, object);
    }
    if (!partition_apply(partition, object, version, delta->dots, delta->dots_count,
                         &quorum->step)) {
        return false;
    }
    store_log(quorum, delta->partition, version->dot, delta->key);
    return true;
}

/* Versions of unknown ancestry, which do not bring their dots into the clock. */
static bool apply_repair(struct quorum *quorum, const struct message *repair,
                         const struct version *given, uint32_t given_count, struct object *object)
{
    struct version *versions = ARENA_ARRAY(&quorum->step, struct version, given_count);
    uint32_t count = 0;

    for (uint32_t i = 0; i < given_count; i++) {
        hear_hlc(quorum, given[i].timestamp);
        quorum->stats.read_repair_bytes += 40 + given[i].payload.size;
        if (!syncing_covers(quorum, repair->partition, repair->key, given[i].dot)) {
            versions[count++] = given[i];
        }
    }
    return partition_repair(&quorum->partitions[repair->partition], object, versions, count,
                            repair->dots, repair->dots_count, &quorum->step);
}

static void on_delta(struct quorum *quorum, uint16_t from, const struct message *delta,
                     const struct object *before)
{
    struct version local = delta->versions[0];
    const struct version *version = &local;
    struct object object = object_clone(before, &quorum->step);

    if (local.payload_absent &&
        !object_recall(before, &quorum->partitions[delta->partition].clock, &local)) {
        replica_refuse(quorum, from, delta, REFUSE_VALUE);
        return;
    }
    if (MUTANT(expiry_local) && local.expiry_ms != 0) {
        local.expiry_ms += quorum->now.wall_ms - (int64_t)(local.timestamp >> 16);
    }
    hear_hlc(quorum, version->timestamp);
    absence_on_delta(quorum, from, delta, before);
    if (syncing_covers(quorum, delta->partition, delta->key, version->dot) ||
        !apply_delta(quorum, delta, version, &object)) {
        quorum->stats.deltas_duplicate++;
        /* Its dot may have been adopted, which says nothing of what it replaced. */
        if (apply_repair(quorum, delta, delta->versions + 1, delta->versions_count - 1, &object)) {
            store_save(quorum, delta->key, &object, before);
        }
        /* It may have been applied in the batch that is still open. */
        replica_ack(quorum, from, delta, quorum->sequence - (quorum->batch_open ? 0 : 1));
        return;
    }
    quorum->stats.deltas_applied++;
    if (delta->versions_count > 1) { /* What its coordinator has seen: quorum/increment.c. */
        (void)apply_repair(quorum, delta, delta->versions + 1, delta->versions_count - 1, &object);
    }
    store_save(quorum, delta->key, &object, before);
    replica_ack(quorum, from, delta, quorum->sequence);
}

static void on_repair(struct quorum *quorum, uint16_t from, const struct message *repair,
                      const struct object *before, uint64_t sequence)
{
    struct partition *partition = &quorum->partitions[repair->partition];
    struct object object = object_clone(before, &quorum->step);
    bool changed = false;

    absence_on_repair(quorum, repair, before);
    absence_on_versions(quorum, repair->partition, before, repair->versions,
                        repair->versions_count);
    if (apply_repair(quorum, repair, repair->versions, repair->versions_count, &object)) {
        if (MUTANT(repair_clock)) {
            for (uint32_t i = 0; i < repair->versions_count; i++) {
                (void)clock_add(&partition->clock, repair->versions[i].dot);
            }
        }
        quorum->stats.repairs_applied++;
        changed = true;
    }
    /* What somebody's clock has comes by log as well, and says there what it has replaced. */
    changed = (MUTANT(repair_adopts) && !syncing(quorum, repair->partition) &&
               adopt_key(quorum, repair->partition, NULL, repair->key, &object)) ||
              changed;
    if (changed) {
        store_save(quorum, repair->key, &object, before);
        sequence = quorum->sequence;
    }
    replica_ack(quorum, from, repair, sequence);
}

void replica_on_message(struct quorum *quorum, uint16_t from, const struct message *message)
{
    struct object object;
    uint64_t sequence = 0;

    quorum->asked_ns = quorum->now.ns;
    if (strain_refuses(quorum, message)) {
        quorum->stats.busy_refusals++;
        replica_refuse(quorum, from, message, REFUSE_BUSY);
        return;
    }
    if (room_refuses(quorum, message)) {
        replica_refuse(quorum, from, message, REFUSE_NO_ROOM);
        return;
    }
    if (owner_index(quorum, message->partition, quorum->options.self) < 0) {
        replica_refuse(quorum, from, message, REFUSE_NOT_OWNER);
        return;
    }
    if (quorum_sync_reason(quorum, message->partition) == SYNC_DROPPING) {
        replica_refuse(quorum, from, message, REFUSE_SYNCING); /* It would be deleted as well. */
        return;
    }
    if (message->type == MESSAGE_ASK && syncing(quorum, message->partition) &&
        !MUTANT(sync_serves_reads)) {
        quorum->stats.sync_refusals++;
        replica_refuse(quorum, from, message, REFUSE_SYNCING);
        return;
    }
    enum load_result result =
        store_load(quorum, message->key, waiter_for_message(from, message), &object, &sequence);
    if (result == LOAD_WAITING) {
        return;
    }
    if (message->type == MESSAGE_ASK) {
        on_ask(quorum, from, message, &object, sequence);
    } else if (message->type == MESSAGE_DELTA) {
        on_delta(quorum, from, message, &object);
    } else {
        ASSERT(message->type == MESSAGE_REPAIR);
        on_repair(quorum, from, message, &object, sequence);
    }
}

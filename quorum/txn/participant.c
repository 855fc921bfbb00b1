/* quorum/txn/participant.c - serves the calls of coordinators at a replica. */
#include "quorum/txn/participant.h"

#include "base/mutant.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/record/key.h"
#include "quorum/txn/absence.h"
#include "quorum/txn/decision.h"
#include "quorum/txn/op.h"
#include "quorum/txn/paxos.h"
#include "quorum/txn/resolve.h"
#include "quorum/txn/watch.h"
#include "quorum/vnode/gc_watermark.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/settling.h"

enum { INQUIRY_VALUE_MAX = 64 * 1024 };
enum { OPS_MIN = 4096 }; /* So many operations are admitted, however few requests are. */

/* One call that is being served. */
struct service {
    struct txn_op op;
    struct txn_participant *participant;
    struct forward_origin caller;
    struct txn_call call;
    struct txn_reply reply;
    struct rank rank;         /* Of the intent, or of the version that is written back. */
    bool is_blocked_for_long; /* The key has an intent whose decision has no quorum. */
};

static struct service *service_of(struct txn_op *op)
{
    return CONTAINER_OF(op, struct service, op);
}

static void finish(struct txn_op *op, enum outcome outcome)
{
    struct service *service = service_of(op);
    struct txn_participant *participant = service->participant;

    ASSERT(service->reply.dot.counter == 0 || txn_call_has_value(service->call.kind));
    txn_watch_end(participant->watches, service->call.watch);
    if (outcome != OUTCOME_DONE) {
        txn_watch_end(participant->watches, service->reply.watch);
        service->reply.watch = 0;
    }
    service->reply.outcome = outcome;
    service->reply.disk_us = txn_op_charge_wait(op);
    txn_call_reply(participant->calls, service->caller, &service->reply);
    txn_op_free(op);
}

static void conflict(struct txn_op *op)
{
    struct service *service = service_of(op);

    service->reply.stale = true;
    service->reply.wall_ms = wall_clock_reported_ms(op->ops->env);
    finish(op, service->is_blocked_for_long ? OUTCOME_BLOCKED : OUTCOME_CONFLICT);
}

/* Rule 23. Return the record with the intent of the caller's predecessor committed, for use during
 * this step. A higher version may need a write-back, and a value that expires soon a larger quorum.
 * The intent then remains, and causes a conflict. */
static const struct object *as_seen(const struct service *service, const struct object *object)
{
    struct env *env = service->participant->env;
    const struct version *held = object_find(object, service->call.after);
    struct intent intent;

    if (held == NULL || !intent_decode(held, &intent) ||
        (rank_compare(rank_of(held), rank_highest(object->versions, object->versions_count)) <= 0 &&
         !MUTANT(txn_outranked_followed))) {
        return object;
    }
    struct object *seen = ARENA_ARRAY(&env->step, struct object, 1);
    *seen = object_clone(object, &env->step);
    txn_resolve_in_place(seen, held->dot, true /* commit */, &env->step);
    return round_expires_soon(&service->op.round, seen) ? object : seen;
}

/* Return true if `object` holds an intent other than ours, and note its coordinator. */
static bool is_blocked(struct service *service, const struct object *object)
{
    const struct version *other = intent_find_other(object, service->reply.dot);
    struct intent intent;

    if (other != NULL && intent_decode(other, &intent) &&
        intent.decision.member < service->participant->env->options.members_count) {
        service->reply.blocker = intent.decision.member;
    }
    service->is_blocked_for_long =
        other != NULL &&
        intent_index_is_blocked(&service->op.ops->layer->intents, service->op.key, object,
                                true /* with_sole */, &service->reply.blocking_partition);
    return other != NULL;
}

/* Return the state of the key at `wall_ms`. A token that expired early would let its request be
 * applied twice, so it expires by the clock that ignores a forward jump for a while. */
static struct txn_record record_at(const struct txn_op *op, const struct object *object,
                                   int64_t wall_ms, struct arena *arena)
{
    if (!key_is_token(op->key)) {
        return txn_record_of(op->key, object, wall_ms, arena);
    }
    struct txn_record record =
        txn_record_of(op->key, object, MIN(wall_ms, wall_clock_ms(op->ops->env)), arena);
    if (record.live) {
        record.expiry_ms = 0; /* The coordinator must not apply its own clock. */
    }
    return record;
}

/* A value that has expired for the caller is expired here too, even if the caller's clock is too
 * far ahead for this node to adopt it. Otherwise every attempt would conflict. */
static bool shows_at(const struct service *service, const struct object *object, int64_t wall_ms)
{
    if (service->call.access.stale_ms != 0 && service->call.access.stale_ms <= wall_ms) {
        return false;
    }
    if (!service->call.access.read.live) {
        wall_ms = MAX(wall_ms, service->call.wall_ms);
    }
    struct txn_record record =
        record_at(&service->op, object, wall_ms, &service->participant->env->step);

    return txn_record_same(&record, &service->call.access.read);
}

/* Any absence is as good as another for the commit, but WATCH needs the latest delete. */
static bool has_later_delete(const struct service *service, const struct object *object)
{
    const struct txn_record *read = &service->call.access.read;
    struct txn_record record = {.key = service->op.key};

    if (read->live || MUTANT(txn_watch_ignored)) {
        return false;
    }
    txn_absences_describe(service->participant->absences, object, &record);
    return txn_record_has_later_delete(&record, &read->stamp);
}

/* After a round: an expired value must have expired by the time that the replicas were sent, and a
 * live value must be live by every time that they have reported. */
static bool is_current(const struct service *service, const struct object *object)
{
    int64_t now_ms = service->participant->env->now.wall_ms;

    return shows_at(service, object, now_ms) && !has_later_delete(service, object) &&
           (service->op.wall_ms == now_ms || shows_at(service, object, service->op.wall_ms));
}

static void serve_read(struct txn_op *op, const struct object *stored)
{
    struct service *service = service_of(op);
    const struct object *object = as_seen(service, stored);
    struct txn_record *record = &service->reply.record;

    *record = record_at(op, object, op->ops->env->now.wall_ms, &op->arena);
    record->value = arena_copy_bytes(&op->arena, record->value); /* The caller may write the key. */
    if (!record->live) {
        txn_absences_describe(service->participant->absences, object, record);
        record->needs_tombstone = settling_needs_tombstone(&op->ops->layer->vnodes, op->partition);
    }
    (void)is_blocked(service, object);
    service->reply.stale = service->is_blocked_for_long;
    finish(op, OUTCOME_DONE);
}

/* -- Written keys. */

/* Return the highest rank here and in the responses. A merge ignores a version that we cover. The
 * watermark should be above it; if damage has lowered the watermark, the commit would be lost. */
static struct rank highest_seen(const struct txn_op *op, const struct object *object)
{
    struct rank highest = rank_highest(object->versions, object->versions_count);

    ASSERT(op->kind == TXN_ROUND_INTENT);
    for (unsigned i = 0; i < op->round.responses_count; i++) {
        highest = rank_max(highest, rank_highest(op->round.responses[i].versions,
                                                 op->round.responses[i].versions_count));
    }
    return highest;
}

/* Rule 8: the key is prepared if the record, with the acknowledgements of a quorum merged, shows no
 * other intent, the value that was read, and no rank above the intent. */
static void on_intent_acked(struct txn_op *op, const struct object *stored)
{
    struct service *service = service_of(op);
    const struct object *object = as_seen(service, stored);
    struct rank highest = highest_seen(op, object);
    bool rivals = is_blocked(service, object) && !MUTANT(txn_rivals_ignored);
    bool same = rank_compare(highest, service->rank) < 0 &&
                (is_current(service, object) || MUTANT(txn_value_below_watermark));

    ASSERT(service->reply.dot.counter != 0);
    if (rivals || !(same || MUTANT(txn_versions_ignored)) ||
        object_find(object, service->reply.dot) == NULL) {
        conflict(op);
    } else {
        finish(op, OUTCOME_DONE);
    }
}

/* Rules 7 and 20: return the lowest rank above the record and the gap, and above the GC watermark
 * if the record has no value. The implied tombstone of a FLUSHDB outlives higher tombstones of the
 * key, which other replicas may still hold. */
static struct rank intent_rank(const struct txn_op *op, const struct object *object)
{
    struct rank rank = rank_highest(object->versions, object->versions_count);
    const struct version *top = object_top(object);

    if (top == NULL || top->kind == VERSION_TOMBSTONE) {
        rank = rank_max(rank, gc_watermark_of(&op->ops->layer->vnodes, op->partition));
    }
    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        /* Only a higher timestamp ends a counter. With the lowest origin, the intent still ranks
         * below every plain write that has this timestamp. */
        if (version->kind == VERSION_COUNTER && version->timestamp >= rank.timestamp) {
            rank = (struct rank){version->timestamp + 1, RANK_BOTTOM.origin, 0};
        }
    }
    rank = rank_max(rank, settling_gap_end(op->ops->env));
    rank.revision++;
    ASSERT(rank_compare(rank, RANK_BOTTOM) > 0);
    return rank;
}

/* Causal versions do not yield to rank, so the commit must name them. */
static struct bytes causal_dots(const struct object *object, struct arena *arena)
{
    uint8_t *dots = arena_alloc(arena, object->versions_count * sizeof(struct dot));
    size_t size = 0;

    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if (version->kind == VERSION_VALUE && (version->flags & VERSION_CAUSAL) != 0) {
            be64_set(dots + size, version->dot.actor);
            be64_set(dots + size + 8, version->dot.counter);
            size += sizeof(struct dot);
        }
    }
    return (struct bytes){dots, size};
}

/* Rule 7: issue an intent if this replica holds exactly what the transaction read, and no intent.
 */
static void serve_intend(struct txn_op *op, const struct object *stored)
{
    struct service *service = service_of(op);
    const struct object *object = as_seen(service, stored);
    struct env *env = op->ops->env;
    struct txn_access *access = &service->call.access;
    const struct txn_record *write = &access->write;

    ASSERT(access->writes);
    if (access->blind) {
        access->read = record_at(op, object, env->now.wall_ms, &env->step);
    }
    if (is_blocked(service, object) || !shows_at(service, object, env->now.wall_ms)) {
        conflict(op);
        return;
    }
    enum outcome admitted = txn_op_admit(op, write->live);
    if (admitted != OUTCOME_DONE) {
        finish(op, admitted);
        return;
    }
    const struct intent intent = {.decision = service->call.decision,
                                  .sole = service->call.sole,
                                  .live = write->live,
                                  .expiry_ms = write->expiry_ms,
                                  .replaced = causal_dots(object, &env->step),
                                  .value = write->value,
                                  .type = write->type};
    struct version version = {.kind = VERSION_INTENT,
                              .payload = intent_encode(&intent, &op->arena)};
    service->rank = intent_rank(op, object);
    rank_assign(&version, service->rank);
    struct message *message = txn_op_issue(op, stored, version, NULL, 0);
    service->reply.dot = message->write.versions[0].dot;
    txn_op_round(op, TXN_ROUND_INTENT, message, on_intent_acked);
}

static void on_stored(struct txn_op *op, const struct object *object)
{
    (void)object;
    finish(op, OUTCOME_DONE);
}

/* A direct write: issue at once the version that the commit of an intent would leave. */
static void serve_write(struct txn_op *op, const struct object *object)
{
    struct service *service = service_of(op);
    const struct txn_record *write = &service->call.access.write;
    enum outcome admitted = txn_op_admit(op, write->live);
    struct version version = {.kind = write->live ? VERSION_VALUE : VERSION_TOMBSTONE,
                              .type = write->type,
                              .expiry_ms = write->expiry_ms,
                              .payload = write->value};

    if (is_blocked(service, object)) {
        conflict(op);
    } else if (admitted != OUTCOME_DONE) {
        finish(op, admitted);
    } else {
        rank_assign(&version, intent_rank(op, object));
        struct message *message = txn_op_issue(op, object, version, NULL, 0);
        service->reply.dot = message->write.versions[0].dot;
        txn_op_round(op, TXN_ROUND_ACKS, message, on_stored);
    }
}

/* -- Keys that are only read. */

/* Rules 5 and 21. Any intent may rank below the version that was written back. The responses are
 * merged, so the record shows whether a replica would have refused that version. */
static void on_written_back(struct txn_op *op, const struct object *object)
{
    struct service *service = service_of(op);
    bool may_be_skipped = settling_is_late(op->ops->env, service->rank) &&
                          !is_current(service, object) && !MUTANT(txn_write_back_in_gap);

    if (is_blocked(service, object) || may_be_skipped) {
        conflict(op);
    } else {
        finish(op, OUTCOME_DONE);
    }
}

/* Rules 6 and 9: confirm a key that is only read, like a GET. The key is watched from then on. */
static void on_confirm_read(struct txn_op *op, const struct object *stored)
{
    struct service *service = service_of(op);
    const struct object *object = as_seen(service, stored);

    if (is_blocked(service, object) || !is_current(service, object)) {
        conflict(op);
        return;
    }
    ASSERT(service->reply.watch == 0);
    service->rank = rank_highest(object->versions, object->versions_count);
    if (!service->call.sole) {
        service->reply.watch = txn_watch_begin(service->participant->watches, op->key,
                                               service->rank, op->round.pending.deadline_ns);
    }
    /* If the predecessor commits, a quorum has its intent. */
    if (object != stored || txn_op_is_stable(op, object) || MUTANT(txn_no_write_back)) {
        finish(op, OUTCOME_DONE);
    } else {
        txn_op_round(op, TXN_ROUND_WRITE_BACK,
                     round_repair_message(&op->round, object, false /* with_intents */),
                     on_written_back);
    }
}

/* Rule 10: a read is valid if a second quorum shows no intent and the watch saw no newer version.
 */
static void on_validate_read(struct txn_op *op, const struct object *stored)
{
    struct service *service = service_of(op);
    const struct object *object = as_seen(service, stored);
    bool unchanged =
        txn_watch_is_unchanged(service->participant->watches, service->call.watch, op->key);

    if (is_blocked(service, object) || !is_current(service, object) ||
        !(unchanged || MUTANT(txn_watch_ignored))) {
        conflict(op);
    } else {
        finish(op, OUTCOME_DONE);
    }
}

/* -- Resolution. */

/* Commit the intent, or tell the other replicas that it is gone. Return false, without an effect,
 * if this replica does not know the intent. */
static bool commit_intent(struct txn_op *op, const struct object *object)
{
    struct service *service = service_of(op);
    const struct vnode_layer *layer = op->ops->layer;
    struct dot dot = service->call.dot;
    bool known = object_covers(object, &layer->vnodes.partitions[op->partition].vector, dot) &&
                 object_find(object, dot) == NULL &&
                 !health_may_lack(&layer->health, op->partition, object);
    struct message *write = txn_resolve(op, object, dot, true);

    if (write == NULL && !known) {
        return false;
    }
    if (write == NULL) { /* The intent is resolved here; the others may not know that yet. */
        write = round_repair_message(&op->round, object, false /* with_intents */);
        write->repair.obsolete = &service->call.dot;
        write->repair.obsolete_count = 1;
    }
    txn_op_round(op, TXN_ROUND_ACKS, write, on_stored);
    return true;
}

/* A read quorum includes a replica that has stored the intent. If none knows its dot, the intent
 * was resolved, and rebuilds have since dropped the dot. Once W replicas have the version that the
 * read has found, an abort of a remaining copy of the intent loses nothing (rule 15). */
static void on_commit_read(struct txn_op *op, const struct object *object)
{
    if (commit_intent(op, object)) {
        return;
    }
    struct message *repair = round_repair_message(&op->round, object, false /* with_intents */);
    if (repair->repair.versions_count == 0) {
        finish(op, OUTCOME_DONE);
    } else {
        txn_op_round(op, TXN_ROUND_ACKS, repair, on_stored);
    }
}

/* Rules 14 and 16: replace the intent by its value. The decision may be deleted only once W
 * replicas know that the intent is gone. */
static void serve_commit(struct txn_op *op, const struct object *object)
{
    ASSERT(service_of(op)->call.dot.counter != 0);
    if (!commit_intent(op, object)) {
        txn_op_round(op, TXN_ROUND_READ, NULL, on_commit_read);
    }
}

static void serve_abort(struct txn_op *op, const struct object *object)
{
    struct message *write = txn_resolve(op, object, service_of(op)->call.dot, false);

    if (write != NULL) {
        round_broadcast(&op->round, write);
    }
    finish(op, OUTCOME_DONE);
}

/* -- Decisions. */

static void serve_inquire(struct txn_participant *participant, struct forward_origin caller,
                          const struct txn_call *call)
{
    const struct txn_decision *ours = txn_decision_find(participant->decisions, &call->decision);
    /* Resolving many or large intents takes long, and every replica would repeat the work. */
    bool answers = ours != NULL && ours->state == TXN_DECISION_KNOWN &&
                   ours->value.size <= INQUIRY_VALUE_MAX && ours->size <= TXN_BULK_SIZE;
    struct txn_reply reply = txn_reply_of(answers ? OUTCOME_DONE : OUTCOME_CONFLICT);

    reply.stale = ours == NULL;
    if (answers) {
        reply.record = (struct txn_record){.live = true, .value = buf_bytes(&ours->value)};
    }
    txn_call_reply(participant->calls, caller, &reply);
}

static void on_learned(void *context, uint16_t member, uint64_t id,
                       const struct txn_paxos_result *result)
{
    struct txn_participant *participant = context;
    struct txn_reply reply = txn_reply_of(result->outcome);

    ASSERT(result->outcome != OUTCOME_CONFLICT);
    reply.record.live = result->outcome == OUTCOME_DONE && !result->deleted;
    reply.record.value = result->value;
    txn_call_reply(participant->calls, (struct forward_origin){member, id}, &reply);
}

static void serve_decide(struct txn_participant *participant, struct forward_origin caller,
                         const struct txn_call *call)
{
    const struct txn_proposal proposal = {
        .name = call->decision,
        .deadline_ns = call->deadline_ns,
        .waiter = {on_learned, participant, caller.member, caller.id},
    };
    txn_paxos_learn(participant->ops, participant->watches, &proposal);
}

/* Only calls that begin work are refused; the others end it. */
static bool is_overloaded(const struct txn_participant *participant, enum txn_call_kind kind)
{
    size_t most = MAX(4 * (size_t)participant->env->config->requests_max, (size_t)OPS_MIN);
    bool begins = kind <= TXN_CALL_CONFIRM || kind >= TXN_CALL_REFRESH;

    return begins &&
           (participant->ops->count >= most || participant->watches->count >= TXN_WATCHES_MAX);
}

void txn_participant_serve(void *context, struct forward_origin caller, const struct txn_call *call)
{
    struct txn_participant *participant = context;

    env_note_request(participant->env);
    if (call->kind == TXN_CALL_INQUIRE || call->kind == TXN_CALL_DECIDE) {
        (call->kind == TXN_CALL_INQUIRE ? serve_inquire : serve_decide)(participant, caller, call);
        return;
    }
    struct service *service = txn_op_new(participant->ops, sizeof(*service), call->access.read.key,
                                         call->deadline_ns, finish);
    struct txn_op *op = &service->op;
    op->defers = call->deferred && (call->kind == TXN_CALL_COMMIT || call->kind == TXN_CALL_ABORT);
    service->participant = participant;
    service->caller = caller;
    service->call = *call;
    service->call.access.read.key = op->key;
    service->call.access.write.value = arena_copy_bytes(&op->arena, call->access.write.value);
    service->reply = txn_reply_of(OUTCOME_DONE);
    if (is_overloaded(participant, call->kind)) {
        finish(op, OUTCOME_BUSY);
    } else if (call->kind == TXN_CALL_READ) {
        txn_op_load(op, serve_read);
    } else if (call->kind == TXN_CALL_REFRESH) {
        txn_op_round(op, TXN_ROUND_READ, NULL, serve_read);
    } else if (call->kind == TXN_CALL_INTEND) {
        txn_op_load(op, serve_intend);
    } else if (call->kind == TXN_CALL_WRITE) {
        txn_op_load(op, serve_write);
    } else if (call->kind == TXN_CALL_CONFIRM) {
        txn_op_round(op, TXN_ROUND_READ, NULL, on_confirm_read);
    } else if (call->kind == TXN_CALL_VALIDATE) {
        txn_op_round(op, TXN_ROUND_READ, NULL, on_validate_read);
    } else if (call->kind == TXN_CALL_COMMIT) {
        txn_op_load(op, serve_commit);
    } else if (call->kind == TXN_CALL_ABORT) {
        txn_op_load(op, serve_abort);
    } else {
        ASSERT(call->kind == TXN_CALL_UNWATCH);
        finish(op, OUTCOME_DONE);
    }
}

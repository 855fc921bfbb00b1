/* quorum/coordinator/decide.c - between the rounds, what the answers mean; and round two, W durable
 * acks. */
#include "quorum/coordinator/decide.h"

#include "base/mutant.h"
#include "quorum/coordinator/admission.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/counter_compact.h"
#include "quorum/coordinator/expiry.h"
#include "quorum/coordinator/flush.h"
#include "quorum/coordinator/forward.h"
#include "quorum/coordinator/get.h"
#include "quorum/coordinator/increment.h"
#include "quorum/coordinator/notfound.h"
#include "quorum/coordinator/orphan.h"
#include "quorum/coordinator/put.h"
#include "quorum/coordinator/query.h"
#include "quorum/coordinator/read_request.h"
#include "quorum/coordinator/replicate.h"
#include "quorum/coordinator/request.h"
#include "quorum/coordinator/sloppy.h"
#include "quorum/coordinator/start.h"
#include "quorum/coordinator/write_at.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/members.h"
#include "quorum/replica/actor_fence.h"
#include "quorum/replica/epoch_fence.h"
#include "quorum/replica/lost_record.h"
#include "quorum/vnode/commit.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/range_tombstone.h"
#include "quorum/vnode/store_discard.h"
#include "quorum/vnode/vnodes.h"
#include "quorum/vnode/watermark.h"

/* One round: only our own copy says what was there before. */
static void request_write_blind(struct coordinator *coordinator, struct request *request,
                                const struct object *object)
{
    struct merged merged;

    if (request_is_causal(request)) {
        put_write(coordinator, request, object, NULL);
    } else {
        const struct dotset *clock = &coordinator->vnodes->partitions[request->partition].clock;
        const struct merge_own own = {object, clock, clock, request->wall_ms, false};
        merge_read_responses(&own, NULL, 0, &coordinator->env->step, &merged);
        get_result(coordinator, request, &merged);
        put_write(coordinator, request, object, &merged);
    }
    request_replicate(coordinator, request);
}

static void request_one_round(struct coordinator *coordinator, struct request *request,
                              const struct object *object, uint64_t sequence)
{
    if (request->state == REQUEST_BEGINNING && notfound_must_query(coordinator, request, object)) {
        request_round_one(coordinator, request, object, sequence);
        return;
    }
    if (request->state == REQUEST_DECIDING) {
        notfound_on_responses(coordinator, request, object);
    }
    if (request->op.stamp != 0 && !write_at_allows_blind(coordinator, request, object)) {
        return;
    }
    if (put_too_many_siblings(coordinator, request, object)) {
        request_finish(coordinator, request, OUTCOME_TOO_MANY_SIBLINGS);
    } else {
        request_write_blind(coordinator, request, object);
    }
}

/* It shows nothing of what was there, and leaves nothing of it. */
static bool replaces_all(const struct request *request)
{
    return request->op.kind == OP_DEL || !request_looks(request);
}

void request_on_loaded(struct coordinator *coordinator, uint64_t id, enum err err,
                       const struct object *object, uint64_t sequence)
{
    struct request *request = request_find(coordinator, id);

    if (request == NULL ||
        (request->state != REQUEST_BEGINNING && request->state != REQUEST_DECIDING)) {
        return; /* Its deadline has passed meanwhile, or it asks somebody else first. */
    }
    request->wall_ms =
        request->state == REQUEST_BEGINNING ? coordinator->env->now.wall_ms : request->wall_ms;
    if (request->origin.begins_until_ns != 0 &&
        coordinator->env->now.ns > request->origin.begins_until_ns) {
        request_leave(coordinator, request, REFUSE_BUSY);
        return;
    }
    struct object none;
    bool alone = err != OK && store_is_unrecoverable(coordinator->store, request->op.key);
    if (alone && replaces_all(request)) {
        object_init(&none);
        object = &none;
        err = OK;
        if (request->op.stamp > coordinator->vnodes->partitions[request->partition].watermark) {
            watermark_raise(coordinator->vnodes, request->partition);
        }
    }
    if (err != OK) {
        /* Our own copy is damaged. Nothing has been written: another owner can do better. */
        bool others = !alone && replica_count(request_ready(coordinator, request)) > 1;
        if (others) {
            request_leave(coordinator, request, REFUSE_UNREADABLE);
        } else {
            request_fail(coordinator, request, OUTCOME_UNREADABLE, request->r[0], 0);
        }
        return;
    }
    if (op_is_write(request->op.kind) && !request_two_rounds(request)) {
        request_one_round(coordinator, request, object, sequence);
    } else if (request->state == REQUEST_DECIDING) {
        request_decide(coordinator, request, object, sequence);
    } else {
        request_round_one(coordinator, request, object, sequence);
    }
}

/* What every owner holds, for RF.EXPLAIN. */
static void request_explain(struct coordinator *coordinator, struct request *request,
                            const struct object *object)
{
    struct replica_view *owners =
        arena_alloc_zero(&request->arena, sizeof(*owners) * request->owners_count);

    for (unsigned i = 0; i < request->owners_count; i++) {
        struct response *answer = &request->query.answers[i];
        bool self = i == request->self;
        uint32_t room = object->versions_count + answer->versions_count;
        struct version *versions = ARENA_ARRAY(&request->arena, struct version, room + 1);
        uint32_t count = 0;
        for (uint32_t j = 0; j < object->versions_count; j++) {
            bool spoken = false;
            bool held =
                self || (answer->answered &&
                         response_status(answer, object->versions[j].dot, &spoken) == DOT_HELD);
            if (held) {
                versions[count++] = object->versions[j];
            }
        }
        for (uint32_t j = 0; j < answer->versions_count && !self; j++) {
            if (object_find(object, answer->versions[j].dot) == NULL) {
                versions[count++] = answer->versions[j];
            }
        }
        for (uint32_t j = 0; j < count; j++) {
            versions[j].payload = (struct bytes){NULL, 0};
            versions[j].payload_absent = true;
        }
        owners[i] = (struct replica_view){
            .member = request->owners[i],
            .live = member_is_live(coordinator->env, request->owners[i]),
            .answered = self || answer->answered,
            .unreadable = (request->failed >> i & 1) != 0,
            .versions = versions,
            .versions_count = count,
        };
    }
    request->result.owners = owners;
    request->result.owners_count = request->owners_count;
}

/* Whose word is in doubt counts in no quorum here, as if its record could not be read: R other
 * owners know all that was acknowledged. Return true where the request goes on without it. */
static bool request_leave_out(struct coordinator *coordinator, struct request *request,
                              const struct object *object, const struct merged *merged)
{
    /* What was in memory when we asked may be gone from the disk that it was read from since. */
    if (merged->own_unverified || (request->query.held_value && object->versions_count == 0)) {
        request_leave(coordinator, request, REFUSE_UNREADABLE);
        return true;
    }
    uint32_t known = request->query.answered | request->failed | request_self_bit(request);
    bool others = (request_ready(coordinator, request) & ~known) != 0;
    uint32_t unverified = merged->unverified | (others ? merged->vouched : 0);
    if (unverified == 0) {
        return false;
    }
    for (unsigned i = 0; i < request->owners_count; i++) {
        request->query.answers[i].left_out |= (unverified >> i & 1) != 0;
    }
    request->query.answered &= ~unverified;
    request->failed |= unverified;
    request->state = REQUEST_ASKING;
    request->query.asked_ns = 0;
    if (request_is_answered(coordinator, request)) {
        request_load(coordinator, request, REQUEST_DECIDING);
    } else if (!request_ask_more(coordinator, request, 0)) {
        request_unanswered(coordinator, request, OUTCOME_NO_QUORUM,
                           request->query.answered | request_self_bit(request));
    }
    return true;
}

/* Ask again those whose answers said nothing of a dot that may be shown. */
static bool request_ask_unspoken(struct coordinator *coordinator, struct request *request,
                                 const struct merged *merged)
{
    if (merged->requery == 0) {
        return false;
    }
    request->query.mine =
        arena_copy(&request->arena, merged->held, merged->held_count * sizeof(struct dot));
    request->query.mine_count = merged->held_count;
    request->state = REQUEST_ASKING;
    request->query.asked_ns = 0;
    uint32_t live = request_ready(coordinator, request);
    for (unsigned i = 0; i < request->owners_count; i++) {
        if ((merged->requery >> i & 1) != 0 && (live >> i & 1) != 0) {
            request_ask(coordinator, request, i);
        } else if ((merged->requery >> i & 1) != 0) {
            request->query.answered &= ~(1U << i);
            request->query.answers[i] = (struct response){0};
            request->failed |= 1U << i;
        }
    }
    if (!request_ask_more(coordinator, request, 0)) {
        request_unanswered(coordinator, request, OUTCOME_NO_QUORUM,
                           request->query.answered | request_self_bit(request));
    }
    return true;
}

/* This node and W owners have room for what a read writes back. */
static bool request_can_write_back(const struct coordinator *coordinator,
                                   const struct request *request)
{
    uint32_t writable = request_writable(coordinator, request);

    return disk_space_here(coordinator->env, true) &&
           (request->op.one_round || request_met(request, writable, request->w));
}

/* With R > W a single owner is as many as a write needs, and may have missed it. */
static bool fill_both(const struct request *request, uint32_t owners)
{
    return request_met(request, owners, request->r) && request_met(request, owners, request->w);
}

/* Owners whose disks are full have missed what others still took. Any R that agree are an answer as
 * good as any other R, if they are W as well: so the read goes on as if it had not asked those who
 * differ, and then as if another owner had coordinated it. */
static bool request_pass_over(struct coordinator *coordinator, struct request *request,
                              const struct object *object)
{
    uint32_t self = request_self_bit(request);

    bool elsewhere = request->origin.member == QUORUM_MEMBER_NONE &&
                     !disk_space_here(coordinator->env, true) &&
                     (request_writable(coordinator, request) & ~self) != 0;
    if (elsewhere || request_asks_all(request)) {
        return false; /* Another owner can write back; or it is about the difference. */
    }
    for (unsigned i = 0; i < request->owners_count; i++) {
        struct response *answer = &request->query.answers[i];
        if ((request->query.answered >> i & 1) != 0 && !response_is_same(object, answer)) {
            answer->left_out = true;
            request->query.answered &= ~(1U << i);
            request->failed |= 1U << i;
        }
    }
    uint32_t able = request_ready(coordinator, request) & ~request->failed & ~self;
    if (!fill_both(request, able | self)) {
        return false;
    }
    request->state = REQUEST_ASKING;
    request->query.asked_ns = 0;
    for (unsigned i = 0; i < request->owners_count; i++) {
        if (((able & ~request->query.asked) >> i & 1) != 0) {
            request_ask(coordinator, request, i);
        }
    }
    if (fill_both(request, request->query.answered | self)) {
        request_load(coordinator, request, REQUEST_DECIDING);
    }
    return true;
}

static void request_pass_on(struct coordinator *coordinator, struct request *request)
{
    uint32_t writable = request_writable(coordinator, request);
    uint32_t others = request_ready(coordinator, request) & ~request_self_bit(request);

    if (request->origin.member == QUORUM_MEMBER_NONE && others != 0) {
        request_forget_answers(request);
        request_forward(coordinator, request);
    } else {
        request_fail_short(coordinator, request, OUTCOME_DISK_FULL, NEED_W, writable);
    }
}

static void request_decide_read(struct coordinator *coordinator, struct request *request,
                                const struct object *object, uint64_t sequence,
                                const struct merged *merged)
{
    uint32_t holders = request->query.answered | request_self_bit(request);
    bool held = MUTANT(write_back_needs_only_r) || request_met(request, holders, request->w);

    get_result(coordinator, request, merged);
    if (merged->same && (held || request->op.one_round)) {
        coordinator->env->stats.reads_without_repair++;
        request->result.held = held;
        request_reveal(coordinator, request, sequence);
        return;
    }
    if (MUTANT(no_write_back)) {
        request_reveal(coordinator, request, sequence);
        return;
    }
    uint32_t ready = request_ready(coordinator, request);
    if (!request_met(request, ready, request->w) && !request->op.one_round) {
        request_fail_short(coordinator, request, OUTCOME_NO_QUORUM, NEED_W, ready);
        return;
    }
    if (!request_can_write_back(coordinator, request)) {
        if (request->op.one_round) {
            request_reveal(coordinator, request, sequence); /* Its repair may wait. */
        } else if (!request_pass_over(coordinator, request, object)) {
            request_pass_on(coordinator, request);
        }
        return;
    }
    coordinator->env->stats.read_repair_started++;
    uint64_t revealed = put_back(coordinator, request, object, sequence, merged);
    request->state = REQUEST_REPAIRING;
    request->wait_sequence = revealed;
    request_arm(coordinator, request, request->deadline_ns);
    if (revealed <= coordinator->commit->durable) {
        request_on_durable(coordinator, request->id, coordinator->commit->durable);
        return;
    }
    request_wait_durable(coordinator, request, revealed);
}

/* A delete of what is not there changes nothing: it is a read that found nothing. What has merely
 * expired, by our clock, is deleted all the same: by another clock it may still be there. */
static bool write_is_idle(struct coordinator *coordinator, struct request *request,
                          const struct merged *merged)
{
    bool holds_value = false;

    if (request->op.kind == OP_INCREMENT) {
        return !increment_prepare(coordinator, request, merged);
    }
    if (request->op.kind == OP_DELETE_EXPIRED) {
        return reap_is_idle(coordinator, merged);
    }
    for (uint32_t i = 0; i < merged->object.versions_count; i++) {
        holds_value = holds_value || merged->object.versions[i].kind != VERSION_TOMBSTONE;
    }
    return request->op.kind == OP_DEL && merged->same && !holds_value &&
           !store_is_unreadable(coordinator->store, request->op.key) &&
           request_met(request, request->query.answered | request_self_bit(request), request->w);
}

/* May this touch change what there is? Redis 7.0.15, expireGenericCommand. */
static bool touch_applies(const struct op *op, const struct merged *merged, int64_t wall_ms)
{
    const struct version *seen = merged_winner(merged, wall_ms);
    int64_t expiry_ms = seen != NULL ? object_expiry(&merged->object, seen) : 0;
    bool expires = expiry_ms != 0;

    if (seen == NULL || ((op->touch & TOUCH_NX) != 0 && expires) ||
        ((op->touch & (TOUCH_XX | TOUCH_GT | TOUCH_PERSIST)) != 0 && !expires)) {
        return false;
    }
    bool later = !(op->touch & TOUCH_GT) || op->expiry_ms > expiry_ms;
    bool earlier = !(op->touch & TOUCH_LT) || !expires || op->expiry_ms < expiry_ms;
    return later && earlier;
}

/* Several values stand beside each other, and would not end together. */
static bool has_siblings(const struct request *request, const struct merged *merged)
{
    const struct version *winner = merged_winner(merged, request->wall_ms);

    for (uint32_t i = 0; i < merged->object.versions_count; i++) {
        const struct version *version = &merged->object.versions[i];
        if (version->kind == VERSION_STRING && winner->kind == VERSION_STRING &&
            !version_is_gone(version, request->wall_ms) &&
            !dot_equal(version_origin(version), version_origin(winner))) {
            return true;
        }
    }
    return false;
}

static void request_merge(struct coordinator *coordinator, struct request *request,
                          const struct object *object, struct merged *merged)
{
    struct dotset room;

    for (unsigned i = 0; i < request->owners_count; i++) {
        request->query.answers[i].earlier = request->query.known;
        request->query.answers[i].earlier_count = request->query.known_count;
    }
    const struct merge_own own = {
        .object = object,
        .clock = range_tombstone_dots(coordinator->vnodes, request->op.key, &room),
        .applied = &coordinator->vnodes->partitions[request->partition].clock,
        .wall_ms = request->wall_ms,
        .may_lack = health_may_lack(coordinator->health, request->partition, object),
    };
    merge_read_responses(&own, request->query.answers, request->owners_count,
                         &coordinator->env->step, merged);
    dotset_release(&room);
    if (merged->own_loss_detected) {
        lost_record_confirm(coordinator->health, request->partition);
    }
}

static void request_decide_write(struct coordinator *coordinator, struct request *request,
                                 const struct object *object, uint64_t sequence,
                                 const struct merged *merged)
{
    if (request_looks(request)) {
        get_result(coordinator, request, merged);
        request->result.found =
            request->result.found ||
            store_is_unreadable(coordinator->store, request->op.key); /* By a DEL. */
    }
    if (request->op.kind == OP_EXPIRE && !request_ends(request) && has_siblings(request, merged)) {
        request_finish(coordinator, request, OUTCOME_SIBLINGS);
        return;
    }
    if (write_is_idle(coordinator, request, merged)) {
        request_reveal(coordinator, request, sequence);
        return;
    }
    if (flush_is_idle(coordinator, request)) {
        request_reveal(coordinator, request, commit_newest(coordinator->commit));
        return;
    }
    unsigned needed, live;
    if (!request_suffices(request, request_ready(coordinator, request),
                          sloppy_spare(coordinator, request), NEED_W, &needed, &live)) {
        request_fail(coordinator, request, OUTCOME_NO_QUORUM, needed, live);
        return;
    }
    if (!MUTANT(disk_space_checked_late) && !request_has_room(coordinator, request)) {
        return;
    }
    put_write(coordinator, request, object, merged);
    if (MUTANT(disk_space_checked_late) && !request_has_room(coordinator, request)) {
        return;
    }
    if (MUTANT(refused_though_applied) && prng_chance(&coordinator->env->prng, 16)) {
        request_fail(coordinator, request, OUTCOME_NO_QUORUM, needed, live);
        return;
    }
    request_replicate(coordinator, request);
}

void request_decide(struct coordinator *coordinator, struct request *request,
                    const struct object *object, uint64_t sequence)
{
    struct merged merged;

    if (request->op.kind == OP_EXPLAIN) {
        request_explain(coordinator, request, object);
        request_reveal(coordinator, request, sequence);
        return;
    }
    request_merge(coordinator, request, object, &merged);
    if (coordinator->fence->promised > 0 && !merged.same &&
        !actor_fence_admits(coordinator->fence, request->partition, &merged.object)) {
        request_fail_short(coordinator, request, OUTCOME_NO_QUORUM, NEED_R,
                           request->query.answered);
        return;
    }
    if (expiry_needs_restart(coordinator, request, object)) {
        request_begin_again(coordinator, request);
        return;
    }
    bool looks = request_looks(request);
    if ((request->op.stamp != 0 && !write_at_allows(coordinator, request, object)) ||
        (looks && (request_leave_out(coordinator, request, object, &merged) ||
                   request_ask_unspoken(coordinator, request, &merged)))) {
        return;
    }
    if (request->op.kind == OP_RESOLVE_ORPHANS && merged.same) {
        orphan_decide(coordinator, request, object);
    }
    if (request->op.kind == OP_RESOLVE_ORPHANS &&
        counter_compact_prepare(coordinator, request, &merged)) {
        put_write(coordinator, request, object, &merged);
        request_replicate(coordinator, request);
        return;
    }
    request->idle =
        request->op.kind == OP_EXPIRE && !touch_applies(&request->op, &merged, request->wall_ms);
    if (!request_writes(request)) {
        request_decide_read(coordinator, request, object, sequence, &merged);
        return;
    }
    request_decide_write(coordinator, request, object, sequence, &merged);
}

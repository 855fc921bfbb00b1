/* quorum/coordinator/request.c - one operation at its coordinator: its life, its time, and who
 * passes it on.
 *
 * Attiya, Bar-Noy, Dolev 1995: a read asks R owners and writes back what it found where fewer than
 * W hold it; a write asks R owners, then writes one version above all that they hold to W of them.
 * The rounds are in coordinator/query.c and coordinator/decide.c, what is passed on in
 * coordinator/forward.c. */
#include "quorum/coordinator/request.h"

#include "base/mutant.h"
#include "quorum/blob/refs.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/vnode/status.h"

#include <stdlib.h>
#include <string.h>

enum { REQUEST_ARENA_SIZE = 1024, REQUESTS_FREE_MAX = 4096 };

/* -- Life. */

struct request *request_new(struct coordinator *coordinator)
{
    struct request *request;

    if (list_empty(&coordinator->requests_free)) {
        request = mem_alloc_zero(1, sizeof(*request));
        arena_init(&request->arena, REQUEST_ARENA_SIZE);
    } else {
        struct list *link = coordinator->requests_free.next;
        list_remove(link);
        coordinator->requests_free_count--;
        request = CONTAINER_OF(link, struct request, free_link);
        struct arena arena = request->arena;
        memset(request, 0, offsetof(struct request, query.answers));
        request->arena = arena;
    }
    request->id = env_next_id(coordinator->env);
    request->forward.to = request->forward.before = QUORUM_MEMBER_NONE;
    for (unsigned i = 0; i < QUORUM_REPLICAS_MAX; i++) {
        request->write.fallbacks[i] = QUORUM_MEMBER_NONE;
    }
    (void)map_set(&coordinator->requests, request->id, request);
    env_set_requests_in_flight(coordinator->env, coordinator->requests.count);
    return request;
}

static void request_unpin_blobs(struct coordinator *coordinator, struct request *request)
{
    for (uint32_t i = 0; i < request->kept_count; i++) {
        blob_unpin(coordinator->blobs, &request->kept[i]);
    }
}

void request_free(struct coordinator *coordinator, struct request *request)
{
    request_unpin_blobs(coordinator, request);
    if (coordinator->requests_free_count >= REQUESTS_FREE_MAX) {
        arena_release(&request->arena);
        mem_free(request);
        return;
    }
    arena_reset(&request->arena);
    list_push_front(&coordinator->requests_free, &request->free_link);
    coordinator->requests_free_count++;
}

void requests_release(struct coordinator *coordinator)
{
    MAP_FOR (i, &coordinator->requests) {
        struct request *request = coordinator->requests.slots[i].value;
        arena_release(&request->arena);
        mem_free(request);
    }
    while (!list_empty(&coordinator->requests_free)) {
        struct list *link = coordinator->requests_free.next;
        list_remove(link);
        struct request *request = CONTAINER_OF(link, struct request, free_link);
        arena_release(&request->arena);
        mem_free(request);
    }
}

struct request *request_find(struct coordinator *coordinator, uint64_t id)
{
    struct request *request = map_get(&coordinator->requests, id);

    if (MUTANT(stale_response_accepted) && request == NULL) {
        request = map_get(&coordinator->requests, coordinator->env->id_last);
    }
    return request;
}

bool request_writes(const struct request *request)
{
    return op_is_write(request->op.kind) && !request->idle;
}

bool request_is_causal(const struct request *request)
{
    return request->op.kind == OP_CAUSAL_SET || request->op.kind == OP_CAUSAL_DEL;
}

bool request_ends(const struct request *request)
{
    return request->op.kind == OP_EXPIRE && (request->op.touch & TOUCH_ENDS) != 0;
}

bool request_looks(const struct request *request)
{
    const struct op *op = &request->op;

    return op->kind != OP_SET || op->want_old || op->keep_expiry;
}

/* A write that takes part in the total order of its key: two rounds. */
bool request_two_rounds(const struct request *request)
{
    enum op_kind kind = request->op.kind;

    if ((kind == OP_SET && MUTANT(blind_set)) || (kind == OP_DEL && MUTANT(blind_del))) {
        return false;
    }
    if (kind == OP_EXPIRE || kind == OP_INCREMENT || kind == OP_DELETE_EXPIRED) {
        return true; /* They go by what there is, and one owner alone may not know that. */
    }
    return (kind == OP_SET || kind == OP_DEL) && !request->op.one_round;
}

bool request_suffices(const struct request *request, uint32_t mask, unsigned spare, int need,
                      unsigned *needed, unsigned *got)
{
    *needed = *got = 0;
    for (unsigned i = 0; i < 2 && request->sets[i] != 0; i++) {
        unsigned r = (need & NEED_R) != 0 ? request->r[i] : 0;
        unsigned w = (need & NEED_W) != 0 ? request->w[i] : 0;
        *needed = MAX(r, w);
        *got = MIN(replica_count(mask & request->sets[i]) + spare, replica_count(request->sets[i]));
        if (*got < *needed) {
            return false;
        }
    }
    return true;
}

void request_finish(struct coordinator *coordinator, struct request *request, enum outcome outcome)
{
    struct env *env = coordinator->env;
    struct op_result *result = &request->result;

    if (request->stamped.overtaken) { /* As a write: it shows nothing of what it read. */
        result->value = (struct bytes){NULL, 0};
        result->large = false;
    }
    request_unlink(coordinator, request);
    coordinator->suspect_waits_count -= request->state == REQUEST_HOPING;
    result->outcome = outcome;
    result->stale = request->stamped.stale && outcome == OUTCOME_NO_QUORUM;
    result->slot = key_slot(request->op.key);
    result->epoch = env->replicas[request->partition].epoch;
    result->partition = request->partition;
    result->waited_ms = (uint32_t)((env->now.ns - request->start_ns) / 1000000);
    env->stats.outcome_no_quorum += outcome == OUTCOME_NO_QUORUM;
    env->stats.outcome_uncertain += outcome == OUTCOME_UNCERTAIN;
    env->stats.outcome_busy += outcome == OUTCOME_BUSY;
    if (request->origin.member != QUORUM_MEMBER_NONE) {
        struct message message = {
            .type = MESSAGE_RESULT,
            .partition = request->partition,
            .request = request->origin.id,
            .key = request->op.key,
            .result = *result,
        };
        send_message(env, request->origin.member, &message);
    } else if (request->op.kind == OP_DELETE_EXPIRED) {
        if (outcome == OUTCOME_DONE && result->dot.counter != 0 && !result->found) {
            env->stats.versions_expired++;
            env->options.io.expired(env->options.io.context, request->op.key);
        }
    } else {
        op_waiter_notify(&request->waiter, result);
    }
    request_free(coordinator, request);
}

/* until then at most. */
static uint64_t suspect_wait_until_ns(const struct coordinator *coordinator,
                                      const struct request *request)
{
    uint32_t waited_ms = MIN(request->op.waited_ms, request->op.timeout_ms);

    return MIN(request->deadline_ns - waited_ms * 1000000ULL, coordinator->env->drain_ns);
}

/* A connection that is up and says nothing for a second mostly means a process that was stopped for
 * a moment, a full disk queue or a machine with too much to do. Where others suffice nobody waits
 * for it. Where they do not, and nothing was written yet, the request begins again as soon as an
 * owner is heard; its deadline says when that has taken too long. Who has waited for its turn has
 * waited for them already: else of many commands that a client sends at once each would take that
 * long, one after the other. */
static bool request_waits_for_suspects(struct coordinator *coordinator, struct request *request)
{
    struct env *env = coordinator->env;
    uint32_t hoped = request_ready(coordinator, request);
    int need = op_is_write(request->op.kind) ? NEED_R | NEED_W : NEED_R;
    unsigned needed, got;
    bool silent = false;

    for (unsigned i = 0; i < request->owners_count; i++) {
        if (env->members[request->owners[i]].silent) {
            silent = true;
            hoped |= 1U << i;
        }
    }
    if (!silent || request->stamped.stale || request->state == REQUEST_WRITING ||
        env->now.ns >= suspect_wait_until_ns(coordinator, request) ||
        !request_suffices(request, hoped, 0, need, &needed, &got)) {
        return false;
    }
    coordinator->suspect_waits_count += request->state != REQUEST_HOPING;
    request->state = REQUEST_HOPING;
    request_arm(coordinator, request, suspect_wait_until_ns(coordinator, request));
    env->stats.suspect_replica_waits++;
    return true;
}

void request_fail(struct coordinator *coordinator, struct request *request, enum outcome outcome,
                  unsigned needed, unsigned got)
{
    if (outcome == OUTCOME_NO_QUORUM && request_waits_for_suspects(coordinator, request)) {
        return;
    }
    request->result.needed = (uint8_t)needed;
    request->result.got = (uint8_t)got;
    request_finish(coordinator, request, outcome);
}

void request_fail_short(struct coordinator *coordinator, struct request *request,
                        enum outcome outcome, int need, uint32_t mask)
{
    unsigned needed, got;

    (void)request_suffices(request, mask, 0, need, &needed, &got);
    request_fail(coordinator, request, outcome, needed, got);
}

/* Bit i: owner i is this node or connected. */
uint32_t request_live(const struct coordinator *coordinator, const struct request *request)
{
    uint32_t live = 0;

    for (unsigned i = 0; i < request->owners_count; i++) {
        live |= (uint32_t)member_is_live(coordinator->env, request->owners[i]) << i;
    }
    return live;
}

uint32_t request_ready(const struct coordinator *coordinator, const struct request *request)
{
    uint32_t ready = 0;

    for (unsigned i = 0; i < request->owners_count; i++) {
        ready |= (uint32_t)replica_is_ready(coordinator->vnodes, request->partition, i) << i;
    }
    return ready;
}

uint32_t request_self_bit(const struct request *request)
{
    return 1U << request->self;
}

uint64_t request_until_ns(const struct coordinator *coordinator, const struct request *request)
{
    return request->state == REQUEST_HOPING ? suspect_wait_until_ns(coordinator, request)
                                            : MIN(request->deadline_ns, coordinator->env->drain_ns);
}

void request_arm(struct coordinator *coordinator, struct request *request, uint64_t at_ns)
{
    timer_set(&coordinator->env->timers, &request->timer,
              MIN(at_ns, request_until_ns(coordinator, request)));
}

/* -- Start. */

/* Defaults where the operation says 0; never more than there are owners. What is linearizable needs
 * the set's own R and W at least: it may have another size than when the operation was made. */
static void request_shape(const struct coordinator *coordinator, struct request *request,
                          unsigned i, const struct replica_set *set)
{
    bool shrunk = set->count < coordinator->env->options.n;
    uint8_t r = request->op.r, w = request->op.w;

    if (!request->op.one_round) {
        r = MAX(r, set->r);
        w = MAX(w, set->w);
    }
    request->r[i] = r == 0 || shrunk ? set->r : MIN(r, set->count);
    request->w[i] = w == 0 || shrunk ? set->w : MIN(w, set->count);
}

void request_take_owners(struct coordinator *coordinator, struct request *request)
{
    struct env *env = coordinator->env;
    const struct replica_list *holders = &env->replicas[request->partition];

    request->owners = replicas_of(env, request->partition, &request->owners_count);
    request->self = holders->self >= 0 ? (unsigned)holders->self : (unsigned)REQUEST_NO_OWNER;
    request->sets[0] = holders->new;
    request->sets[1] = MUTANT(no_joint) ? 0 : holders->old;
    request->query.alone_at_ns = 0; /* Its R is the owners' again. */
    request_shape(coordinator, request, 0, &env->replica_sets[request->partition].new);
    if (holders->old != 0) {
        request_shape(coordinator, request, 1, &env->replica_sets[request->partition].old);
        request->r[0] = MUTANT(joint_reads_old) ? 0 : request->r[0];
        request->w[0] = MUTANT(joint_writes_old) ? 0 : request->w[0];
    }
}

/* -- Time. */

void request_give_up(struct coordinator *coordinator, struct request *request)
{
    bool write = request_writes(request);
    uint32_t answered = request->query.answered | request_self_bit(request);

    switch (request->state) {
    case REQUEST_BEGINNING:
    case REQUEST_ASKING:
    case REQUEST_DECIDING:
        request_fail_short(coordinator, request, OUTCOME_NO_QUORUM, NEED_R, answered);
        return;
    case REQUEST_REVEALING:
    case REQUEST_REPAIRING:
        /* Only reads, and deletes of what is not there, come here: nothing was applied. */
        request_fail_short(coordinator, request, OUTCOME_NO_QUORUM, NEED_W, answered);
        return;
    case REQUEST_WRITING:
        request_fail_short(coordinator, request,
                           write && !MUTANT(timeout_means_failed) ? OUTCOME_UNCERTAIN
                                                                  : OUTCOME_NO_QUORUM,
                           NEED_W, request->write.acked | request->write.hinted);
        return;
    case REQUEST_FORWARDED:
        request_fail_short(coordinator, request, write ? OUTCOME_UNCERTAIN : OUTCOME_NO_QUORUM,
                           write ? NEED_W : NEED_R, 0);
        return;
    case REQUEST_WAITING:
        request_fail_short(coordinator, request, OUTCOME_NO_QUORUM, write ? NEED_W : NEED_R, 0);
        return;
    case REQUEST_HOPING:
        request_fail_short(coordinator, request, OUTCOME_NO_QUORUM,
                           write ? NEED_R | NEED_W : NEED_R, request_ready(coordinator, request));
        return;
    }
}

void request_extend_deadline(void *context, uint64_t id, uint64_t until_ns)
{
    struct coordinator *coordinator = context;
    struct request *request = request_find(coordinator, id);

    if (request != NULL) { /* Its timer looks at the deadline anew. */
        request->deadline_ns = MAX(request->deadline_ns, until_ns);
    }
}

static int id_compare(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

    return (x > y) - (x < y);
}

struct request_walk request_walk(struct coordinator *coordinator)
{
    uint64_t *ids = ARENA_ARRAY(&coordinator->env->step, uint64_t, coordinator->requests.count);
    size_t count = 0;

    MAP_FOR (i, &coordinator->requests) {
        ids[count++] = coordinator->requests.slots[i].key;
    }
    qsort(ids, count, sizeof(ids[0]), id_compare); /* No order may depend on the table. */
    return (struct request_walk){.ids = ids, .count = count};
}

struct request *request_next(struct coordinator *coordinator, struct request_walk *walk)
{
    struct request *request = NULL;

    while (request == NULL && walk->at < walk->count) {
        request = request_find(coordinator, walk->ids[walk->at++]);
    }
    return request;
}

void request_forget_answers(struct request *request)
{
    memset(request->query.answers, 0, request->owners_count * sizeof(request->query.answers[0]));
    request->query.asked = request->query.answered = request->failed = request->write.acked = 0;
    request->query.known_count = 0;
    request->query.hedged = false;
    request->forward.before = QUORUM_MEMBER_NONE;
}

bool request_wants_payloads(const struct request *request)
{
    bool set = request->op.kind == OP_SET && !request->op.want_old;

    return (!set && request->op.kind != OP_DEL && request->op.kind != OP_EXPLAIN &&
            request->op.kind != OP_DELETE_EXPIRED && !request_is_causal(request)) ||
           key_is_range_tombstone(request->op.key);
}

bool request_deletes(const struct request *request)
{
    return request->op.kind == OP_DEL || request->op.kind == OP_CAUSAL_DEL ||
           request->op.kind == OP_DELETE_EXPIRED || key_is_range_tombstone(request->op.key);
}

uint32_t request_room(const struct coordinator *coordinator, const struct request *request)
{
    uint32_t room = 0;
    /* The other half of a read, writing back, is small: it goes on for as long as a delete. */
    bool small = request_deletes(request) || !request_writes(request);

    for (unsigned i = 0; i < request->owners_count; i++) {
        room |= (uint32_t)disk_space_at(coordinator->env, request->owners[i], small) << i;
    }
    return room;
}

uint32_t request_writable(const struct coordinator *coordinator, const struct request *request)
{
    return request_ready(coordinator, request) & request_room(coordinator, request);
}

void request_unlink(struct coordinator *coordinator, struct request *request)
{
    timer_cancel(&coordinator->env->timers, &request->timer);
    (void)map_remove(&coordinator->requests, request->id);
    env_set_requests_in_flight(coordinator->env, coordinator->requests.count);
}

void op_waiter_notify(const struct op_waiter *waiter, const struct op_result *result)
{
    if (waiter->on_done != NULL) {
        waiter->on_done(waiter->context, waiter->token, result);
    }
}

void request_pin_blob(struct coordinator *coordinator, struct request *request,
                      const struct blob_ref *ref)
{
    if (blob_pin(coordinator->blobs, ref)) {
        uint32_t count = request->kept_count;
        struct blob_ref *kept = ARENA_ARRAY(&request->arena, struct blob_ref, count + 1);
        for (uint32_t i = 0; i < count; i++) {
            kept[i] = request->kept[i];
        }
        kept[count] = *ref;
        request->kept = kept;
        request->kept_count++;
    }
}

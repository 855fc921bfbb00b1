/* keyspace/scan/dbsize.c - DBSIZE: counts the keys of the whole cluster. */
#include "keyspace/scan/dbsize.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/env/snitch.h"
#include "quorum/record/multikey_op.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/vnodes.h"
#include "ring/membership/configuration.h"

#include <string.h>

enum {
    RETRY_DELAY_NS = 10000000, /* The delay before a retry. */
};

struct count_request {
    struct pending_request pending; /* Each attempt has its own id. */
    struct callback waiter;
    struct count_query query;
    uint64_t lock_serial;      /* The newest local lock when the request arrived. */
    uint64_t lock_deadline_ns; /* The count does not wait for locks beyond this time. */
    uint64_t sent_ns;
    bool awaits_retry;
    uint16_t partitions[CONFIGURATION_MEMBERS_MAX]; /* By awaited member: one that it counts. */
    bool awaited[CONFIGURATION_MEMBERS_MAX];        /* By member: a response is outstanding. */
    unsigned awaited_count;                         /* The number of those members. */
    uint8_t refusals[CONFIGURATION_MEMBERS_MAX];    /* By member. The counts may wrap around. */
    struct count_result result;
};

void dbsize_init(struct dbsize *dbsize, struct vnode_layer *layer)
{
    *dbsize = (struct dbsize){
        .env = layer->env,
        .vnodes = &layer->vnodes,
        .summary = &layer->summary,
        .locks = &layer->locks,
    };
}

static void add_partition(const struct dbsize *dbsize, struct count_result *sum, uint16_t partition)
{
    struct key_counts local;

    summary_counts(dbsize->summary, partition, &local);
    for (unsigned d = 0; d < QUORUM_DATABASES; d++) {
        sum->keys[d] += local.keys[d];
        sum->expires[d] += local.expires[d];
    }
}

static void finish(struct dbsize *dbsize, struct count_request *request, enum outcome outcome)
{
    ASSERT(outcome != OUTCOME_DONE || request->awaited_count == 0);
    request->result.outcome = outcome;
    pending_remove(dbsize->env, &request->pending);
    callback_run(&request->waiter, &request->result);
    mem_free(request);
}

static uint32_t prefer(uint32_t among, uint32_t better)
{
    return (among & better) != 0 ? among & better : among;
}

/* Return the mask of the replicas that may count a partition. A count uses one replica, so those
 * that are catching up after log truncation qualify only if no other in its scope does. */
static uint32_t counting_replicas(const struct dbsize *dbsize, uint16_t partition, bool is_regional)
{
    const struct replica_list *replicas = &dbsize->env->replicas[partition];
    uint32_t ready = 0, current = 0;

    for (unsigned i = 0; i < replicas->count; i++) {
        if (!replica_is_joining(dbsize->env, partition, i)) {
            if (replica_is_ready(dbsize->vnodes, partition, i)) {
                mask_add(&ready, i);
            }
            if (replica_is_current(dbsize->vnodes, partition, i)) {
                mask_add(&current, i);
            }
        }
    }
    return prefer(is_regional ? prefer(ready, replicas->local) : ready, current);
}

/* Return those of the replicas `among` that have refused the request least often. Only the other
 * replicas of a partition know that one is being rebuilt, so this node may have no other sign. */
static uint32_t least_refusing(const struct count_request *request,
                               const struct replica_list *replicas, uint32_t among)
{
    uint32_t best = 0;
    unsigned refusals_min = UINT8_MAX;

    for (unsigned i = 0; i < replicas->count; i++) {
        unsigned refusals = request->refusals[replicas->members[i]];
        if (!mask_has(among, i) || refusals > refusals_min) {
            continue;
        }
        if (refusals < refusals_min) {
            refusals_min = refusals;
            best = 0;
        }
        mask_add(&best, i);
    }
    return best;
}

/* Return the replicas of which the request should ask one, whatever their latency. */
static uint32_t candidates_of(const struct dbsize *dbsize, const struct count_request *request,
                              uint16_t partition)
{
    const struct replica_list *replicas = &dbsize->env->replicas[partition];
    uint32_t able = counting_replicas(dbsize, partition, request->query.regional);

    return prefer(least_refusing(request, replicas, able), replicas->local);
}

/* Start an attempt. The request ends at once if a partition has no quorum, or if all are local. */
static void start_attempt(struct dbsize *dbsize, struct count_request *request)
{
    struct env *env = dbsize->env;
    unsigned members = env->options.members_count;
    struct buf *assigned = arena_alloc_zero(&env->step, sizeof(*assigned) * members);
    bool is_regional = request->query.regional, reachable = true;
    bool takes_global = !is_regional || request->query.takes_global;

    pending_renumber(env, &request->pending);
    request->awaited_count = 0;
    request->result = (struct count_result){0};
    memset(request->awaited, 0, members * sizeof(request->awaited[0]));
    for (uint32_t p = 0; p < env->options.partitions_count; p++) {
        if (request->query.partitions != NULL && !request->query.partitions[p]) {
            continue;
        }
        uint16_t target;
        bool has_quorum = (takes_global && vnode_has_quorum(dbsize->vnodes, (uint16_t)p)) ||
                          (is_regional && vnode_has_regional_quorum(dbsize->vnodes, (uint16_t)p));
        uint32_t able = candidates_of(dbsize, request, (uint16_t)p);
        able = prefer(able, ~snitch_avoided_replicas(env, (uint16_t)p, able));
        if (!has_quorum || snitch_choose(env, (uint16_t)p, able, 1, &target) != 1) {
            reachable = false;
        } else if (target == env->options.self) {
            add_partition(dbsize, &request->result, (uint16_t)p);
        } else {
            request->partitions[target] = (uint16_t)p;
            assigned[target].size_max = SIZE_MAX;
            buf_put(&assigned[target], &(uint16_t){(uint16_t)p}, sizeof(uint16_t));
        }
    }
    /* A transaction that has already replied may not have been applied here yet. */
    const struct lock_holder *oldest = locks_oldest(dbsize->locks);
    bool waits = !is_regional && env->now.ns < request->lock_deadline_ns && oldest != NULL &&
                 oldest->serial <= request->lock_serial;
    request->awaits_retry = waits;
    request->sent_ns = env->now.ns;
    pending_wake_at(env, &request->pending,
                    waits ? env->now.ns + RETRY_DELAY_NS : snitch_next_probe_ns(env, env->now.ns));
    for (uint16_t m = 0; m < members; m++) {
        if (assigned[m].size == 0) {
            continue;
        }
        if (!waits) {
            struct message message = {.type = MESSAGE_COUNT,
                                      .request = request->pending.id,
                                      .count = {(const void *)assigned[m].data,
                                                (uint32_t)(assigned[m].size / sizeof(uint16_t))}};
            request->awaited[m] = true;
            request->awaited_count++;
            send_message(env, m, &message);
        }
        buf_release(&assigned[m]);
    }
    if (!reachable || (request->awaited_count == 0 && !waits)) {
        finish(dbsize, request, reachable ? OUTCOME_DONE : OUTCOME_NO_QUORUM);
    }
}

/* -- The replica's side. */

/* Return true if this node is an up-to-date replica of the partition, for its region. */
static bool can_count(const struct dbsize *dbsize, uint16_t partition)
{
    int self = dbsize->env->replicas[partition].self;

    return self >= 0 &&
           mask_has(counting_replicas(dbsize, partition, true /* is_regional */), (unsigned)self);
}

void dbsize_on_request(struct dbsize *dbsize, uint16_t from, const struct message *message)
{
    struct env *env = dbsize->env;
    struct count_result subtotal = {0};
    struct message_key_count counts[QUORUM_DATABASES];
    struct message response = {
        .type = MESSAGE_COUNT_RESPONSE, .request = message->request, .count_response = {0}};

    ASSERT(message->type == MESSAGE_COUNT);
    for (uint32_t i = 0; i < message->count.partitions_count; i++) {
        uint16_t partition = message->count.partitions[i];
        if (partition >= env->options.partitions_count || !can_count(dbsize, partition)) {
            response.count_response.reason = REFUSE_NOT_REPLICA;
            send_message(env, from, &response);
            return;
        }
        add_partition(dbsize, &subtotal, partition);
    }
    for (unsigned d = 0; d < QUORUM_DATABASES; d++) {
        counts[d] = (struct message_key_count){subtotal.keys[d], subtotal.expires[d]};
    }
    response.count_response.counts = counts;
    response.count_response.counts_count = QUORUM_DATABASES;
    send_message(env, from, &response);
}

/* -- The events of a request. */

static void counts_add(struct count_result *counts, const struct message_count_response *response)
{
    for (unsigned d = 0; d < QUORUM_DATABASES && d < response->counts_count; d++) {
        counts->keys[d] += response->counts[d].keys;
        counts->expires[d] += response->counts[d].expires;
    }
}

static struct count_request *request_of(struct pending_request *pending)
{
    return CONTAINER_OF(pending, struct count_request, pending);
}

static void on_response(struct pending_request *pending, uint16_t from,
                        const struct message *message)
{
    struct dbsize *dbsize = pending->context;
    struct count_request *request = request_of(pending);

    if (request->awaits_retry || !request->awaited[from]) {
        return;
    }
    ASSERT(request->awaited_count > 0);
    request->awaited[from] = false;
    if (message->count_response.reason != 0) {
        if (!MUTANT(dbsize_ignores_refusal)) {
            request->refusals[from]++;
        }
        request->awaits_retry = true;
        pending_wake_at(dbsize->env, pending, dbsize->env->now.ns + RETRY_DELAY_NS);
        return;
    }
    counts_add(&request->result, &message->count_response);
    if (--request->awaited_count == 0) {
        finish(dbsize, request, OUTCOME_DONE);
    }
}

static void on_timeout(struct pending_request *pending)
{
    finish(pending->context, request_of(pending), OUTCOME_SLOW_QUORUM);
}

/* Return true if an awaited member is very slow, and another attempt would give its partition to a
 * replica that is not. */
static bool should_replace(struct dbsize *dbsize, const struct count_request *request,
                           uint16_t member)
{
    uint16_t partition = request->partitions[member];
    uint32_t able = candidates_of(dbsize, request, partition);

    return snitch_avoids(dbsize->env, member, partition) &&
           snitch_avoided_replicas(dbsize->env, partition, able) != able;
}

static void on_wake(struct pending_request *pending)
{
    struct dbsize *dbsize = pending->context;
    struct count_request *request = request_of(pending);
    struct env *env = dbsize->env;

    for (uint16_t m = 0; m < env->options.members_count; m++) {
        if (request->awaited[m] && !request->awaits_retry) {
            snitch_probe(env, m, request->partitions[m]);
            request->awaits_retry = should_replace(dbsize, request, m);
        }
    }
    if (request->awaits_retry) {
        start_attempt(dbsize, request);
    } else {
        pending_wake_at(env, pending, snitch_next_probe_ns(env, request->sent_ns));
    }
}

static void on_member(struct pending_request *pending, struct member_change change)
{
    struct dbsize *dbsize = pending->context;

    if (change.was_live && request_of(pending)->awaited[change.member]) {
        request_of(pending)->awaits_retry = true;
        pending_wake_at(dbsize->env, pending, dbsize->env->now.ns);
    }
}

static const struct pending_kind COUNT = {
    .holds_trace = true,
    .responses = PENDING_RESPONSE(MESSAGE_COUNT_RESPONSE),
    .on_response = on_response,
    .on_timeout = on_timeout,
    .on_wake = on_wake,
    .on_member = on_member,
};

void dbsize_start(struct dbsize *dbsize, struct count_query query, struct callback waiter)
{
    struct env *env = dbsize->env;
    struct count_request *request = mem_alloc_zero(1, sizeof(*request));

    request->waiter = waiter;
    request->query = query;
    request->lock_serial = dbsize->locks->serial;
    request->lock_deadline_ns = env->now.ns + (uint64_t)(query.timeout_ms / 2) * NS_PER_MS;
    pending_add(env, &request->pending, &COUNT, dbsize, env->now.ns + query.timeout_ms * NS_PER_MS);
    start_attempt(dbsize, request);
}

bool dbsize_is_idle(const struct dbsize *dbsize)
{
    return pending_first(dbsize->env, &COUNT) == NULL;
}

void dbsize_release(struct dbsize *dbsize)
{
    struct pending_iterator all = pending_iterate(dbsize->env, &COUNT);

    for (struct pending_request *pending; (pending = pending_next(dbsize->env, &all)) != NULL;) {
        pending_remove(dbsize->env, pending);
        mem_free(request_of(pending));
    }
}

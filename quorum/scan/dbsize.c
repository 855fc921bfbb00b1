/* quorum/scan/dbsize.c - DBSIZE: counts the keys of the whole cluster. */
#include "quorum/scan/dbsize.h"

#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/env/snitch.h"
#include "quorum/record/multikey_op.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/status.h"
#include "quorum/vnode/summary.h"
#include "ring/configuration.h"
#include "ring/slot.h"

#include <string.h>

enum {
    RETRY_DELAY_MS = 10,       /* The delay before a retry. */
    SAMPLE_PARTITIONS_MIN = 2, /* An estimate needs this many fully counted partitions. */
};

struct count_request {
    uint64_t id, token;
    uint64_t deadline_ns;
    uint64_t intent_serial;      /* The newest local intent when the request arrived. */
    uint64_t intent_deadline_ns; /* The count does not wait for intents beyond this time. */
    uint64_t retry_ns;           /* If not 0, the count waits until then, and restarts. */
    uint64_t attempt;            /* Identifies late responses. */
    bool pending[CONFIGURATION_MEMBERS_MAX]; /* By member: a response is outstanding. */
    unsigned pending_count;                  /* The number of those members. */
    struct count_result result;
};

/* The key counts of the partitions that one member is responsible for. */
struct subtotal {
    struct count_result counts;     /* Of all partitions, as far as they have been scanned. */
    struct count_result of_counted; /* Of the partitions that the startup scan has finished. */
    uint32_t partitions;
    uint32_t counted;  /* The number of finished partitions. */
    uint32_t nonempty; /* The number of finished partitions that have a key. */
};

void dbsize_init(struct dbsize *dbsize, struct vnode_layer *layer)
{
    *dbsize = (struct dbsize){
        .env = layer->env,
        .vnodes = &layer->vnodes,
        .summary = &layer->summary,
        .intents = &layer->intents,
    };
    map_init(&dbsize->all);
}

static void subtotal_add(const struct dbsize *dbsize, struct subtotal *subtotal, uint16_t partition)
{
    uint32_t partitions = dbsize->env->options.partitions_count;
    uint32_t end = slot_partition_first(partition, partitions) + SLOTS_COUNT / partitions;
    struct key_counts local;
    bool any = false;

    ASSERT(partition < partitions);
    bool counted = end <= summary_counted_slots(dbsize->summary);
    summary_counts(dbsize->summary, partition, &local);
    for (unsigned d = 0; d < QUORUM_DATABASES; d++) {
        subtotal->counts.keys[d] += local.keys[d];
        subtotal->counts.expires[d] += local.expires[d];
        subtotal->of_counted.keys[d] += counted ? local.keys[d] : 0;
        subtotal->of_counted.expires[d] += counted ? local.expires[d] : 0;
        any = any || local.keys[d] > 0;
    }
    subtotal->partitions++;
    if (counted) {
        subtotal->counted++;
        subtotal->nonempty += any;
    }
}

/* Return true if the startup scan has not yet counted enough for an estimate. */
static bool subtotal_is_premature(const struct dbsize *dbsize, const struct subtotal *subtotal)
{
    return subtotal->counted < MIN(subtotal->partitions, SAMPLE_PARTITIONS_MIN) &&
           !summary_is_usable(dbsize->summary);
}

/* While the startup scan runs, extrapolate from the finished partitions, because hashing spreads
 * keys evenly. That is skipped if most of them are empty, as with hash tags. */
static void subtotal_extrapolate(struct subtotal *subtotal)
{
    ASSERT(subtotal->counted <= subtotal->partitions);
    ASSERT(subtotal->nonempty <= subtotal->counted);
    if (subtotal->counted < SAMPLE_PARTITIONS_MIN || subtotal->nonempty <= subtotal->counted / 2) {
        return;
    }
    for (unsigned d = 0; d < QUORUM_DATABASES; d++) {
        subtotal->counts.keys[d] =
            subtotal->of_counted.keys[d] * subtotal->partitions / subtotal->counted;
        subtotal->counts.expires[d] =
            subtotal->of_counted.expires[d] * subtotal->partitions / subtotal->counted;
    }
}

static uint64_t attempt_id(const struct count_request *request)
{
    return request->id << 24 | (request->attempt & 0xffffff);
}

void dbsize_release(struct dbsize *dbsize)
{
    MAP_FOR (i, &dbsize->all) {
        mem_free(dbsize->all.slots[i].value);
    }
    map_release(&dbsize->all);
}

static void finish(struct dbsize *dbsize, struct count_request *request, enum outcome outcome)
{
    ASSERT(map_get(&dbsize->all, request->id) == request);
    ASSERT(outcome != OUTCOME_DONE || request->pending_count == 0);
    request->result.outcome = outcome;
    (void)map_remove(&dbsize->all, request->id);
    dbsize->env->options.io.counted(dbsize->env->options.io.context, request->token,
                                    &request->result);
    mem_free(request);
}

/* Return the mask of the replicas that may count a partition. A count uses one replica, so those
 * that are catching up after log truncation qualify only if no other does. */
static uint32_t counting_replicas(const struct dbsize *dbsize, uint16_t partition)
{
    uint32_t ready = 0, current = 0;

    for (unsigned i = 0; i < dbsize->env->replicas[partition].count; i++) {
        if (!replica_is_joining(dbsize->env, partition, i)) {
            ready |= (uint32_t)replica_is_ready(dbsize->vnodes, partition, i) << i;
            current |= (uint32_t)replica_is_current(dbsize->vnodes, partition, i) << i;
        }
    }
    return current != 0 ? current : ready;
}

/* Choose the member that counts a partition. Other replicas are preferred while the local startup
 * scan runs. Return false if no replica is ready. */
static bool choose_replica(const struct dbsize *dbsize, uint16_t partition, uint16_t *member)
{
    const struct env *env = dbsize->env;
    const struct replica_list *replicas = &env->replicas[partition];
    uint32_t usable = counting_replicas(dbsize, partition);
    uint32_t others = replicas->self >= 0 ? usable & ~(1U << replicas->self) : usable;

    if (!summary_is_complete(dbsize->summary) && others != 0) {
        usable = others;
    }
    return snitch_choose(env, partition, usable, 1, member) == 1;
}

/* Start an attempt. The request ends at once if a partition has no quorum, or if all are local. */
static void start_attempt(struct dbsize *dbsize, struct count_request *request)
{
    struct env *env = dbsize->env;
    unsigned members = env->options.members_count;
    struct buf *assigned = arena_alloc_zero(&env->step, sizeof(*assigned) * members);
    bool reachable = true;

    request->attempt++; /* Responses to earlier attempts are ignored from now on. */
    request->retry_ns = 0;
    request->pending_count = 0;
    struct subtotal local = {0};
    memset(request->pending, 0, members * sizeof(request->pending[0]));
    for (uint32_t p = 0; p < env->options.partitions_count; p++) {
        uint16_t target;
        if (!vnode_has_quorum(dbsize->vnodes, (uint16_t)p) ||
            !choose_replica(dbsize, (uint16_t)p, &target)) {
            reachable = false;
        } else if (target == env->options.self) {
            subtotal_add(dbsize, &local, (uint16_t)p);
        } else {
            assigned[target].size_max = SIZE_MAX;
            buf_put_be16(&assigned[target], (uint16_t)p);
        }
    }
    /* A transaction that has already replied may not have resolved its intents here yet. */
    bool awaits_intents = env->now.ns < request->intent_deadline_ns &&
                          intent_index_has_older(dbsize->intents, request->intent_serial);
    if (awaits_intents || subtotal_is_premature(dbsize, &local)) {
        request->retry_ns = env->now.ns + (uint64_t)RETRY_DELAY_MS * 1000000;
    }
    subtotal_extrapolate(&local);
    request->result = local.counts;
    for (uint16_t m = 0; m < members; m++) {
        if (assigned[m].size == 0) {
            continue;
        }
        if (request->retry_ns == 0) {
            struct message message = {.type = MESSAGE_COUNT,
                                      .request = attempt_id(request),
                                      .count.partitions = buf_bytes(&assigned[m])};
            request->pending[m] = true;
            request->pending_count++;
            send_message(env, m, &message);
        }
        buf_release(&assigned[m]);
    }
    if (!reachable || (request->pending_count == 0 && request->retry_ns == 0)) {
        finish(dbsize, request, reachable ? OUTCOME_DONE : OUTCOME_NO_QUORUM);
    }
}

void dbsize_start(struct dbsize *dbsize, uint32_t timeout_ms, uint64_t token)
{
    struct count_request *request = mem_alloc_zero(1, sizeof(*request));

    request->id = env_next_id(dbsize->env) & 0xffffffffffU;
    request->token = token;
    request->deadline_ns = dbsize->env->now.ns + (uint64_t)timeout_ms * 1000000;
    request->intent_serial = dbsize->intents->serial;
    request->intent_deadline_ns = dbsize->env->now.ns + (uint64_t)(timeout_ms / 2) * 1000000;
    (void)map_set(&dbsize->all, request->id, request);
    start_attempt(dbsize, request);
}

/* -- The replica's side. */

/* Return true if this node is an up-to-date replica of the partition. */
static bool can_count(const struct dbsize *dbsize, uint16_t partition)
{
    int self = dbsize->env->replicas[partition].self;

    return self >= 0 && (counting_replicas(dbsize, partition) >> self & 1) != 0;
}

static void on_request(struct dbsize *dbsize, uint16_t from, const struct message *message)
{
    struct env *env = dbsize->env;
    struct subtotal subtotal = {0};
    uint8_t *bytes = arena_alloc(&env->step, QUORUM_DATABASES * 16);
    struct message response = {
        .type = MESSAGE_COUNT_RESPONSE, .request = message->request, .count_response = {0}};

    ASSERT(message->type == MESSAGE_COUNT);
    for (size_t i = 0; i + 2 <= message->count.partitions.size; i += 2) {
        uint16_t partition = be16_at(message->count.partitions.data + i);
        if (partition >= env->options.partitions_count || !can_count(dbsize, partition)) {
            response.count_response.reason = REFUSE_NOT_REPLICA;
            send_message(env, from, &response);
            return;
        }
        subtotal_add(dbsize, &subtotal, partition);
    }
    if (subtotal_is_premature(dbsize, &subtotal)) {
        response.count_response.reason = REFUSE_BUSY;
        send_message(env, from, &response);
        return;
    }
    subtotal_extrapolate(&subtotal);
    for (unsigned d = 0; d < QUORUM_DATABASES; d++) {
        be64_set(bytes + d * 16, subtotal.counts.keys[d]);
        be64_set(bytes + d * 16 + 8, subtotal.counts.expires[d]);
    }
    response.count_response.counts = (struct bytes){bytes, QUORUM_DATABASES * 16};
    send_message(env, from, &response);
}

/* -- Responses, timeouts and membership changes. */

static void counts_add(struct count_result *counts, struct bytes bytes)
{
    for (unsigned d = 0; d < QUORUM_DATABASES && bytes.size >= (d + 1) * 16U; d++) {
        counts->keys[d] += be64_at(bytes.data + d * 16);
        counts->expires[d] += be64_at(bytes.data + d * 16 + 8);
    }
}

static void on_response(struct dbsize *dbsize, uint16_t from, const struct message *message)
{
    struct count_request *request = map_get(&dbsize->all, message->request >> 24);

    ASSERT(message->type == MESSAGE_COUNT_RESPONSE);
    if (request == NULL || attempt_id(request) != message->request || request->retry_ns != 0 ||
        !request->pending[from]) {
        return;
    }
    ASSERT(request->pending_count > 0);
    request->pending[from] = false;
    if (message->count_response.reason != 0) {
        request->retry_ns = dbsize->env->now.ns + (uint64_t)RETRY_DELAY_MS * 1000000;
        return;
    }
    counts_add(&request->result, message->count_response.counts);
    if (--request->pending_count == 0) {
        finish(dbsize, request, OUTCOME_DONE);
    }
}

void dbsize_on_message(struct dbsize *dbsize, uint16_t from, const struct message *message)
{
    if (message->type == MESSAGE_COUNT) {
        on_request(dbsize, from, message);
    } else {
        on_response(dbsize, from, message);
    }
}

uint64_t dbsize_deadline_ns(const void *context)
{
    const struct dbsize *dbsize = context;
    uint64_t deadline = UINT64_MAX;

    if (dbsize->all.count == 0) {
        return deadline; /* The common case: this function runs after every step. */
    }
    MAP_FOR (i, &dbsize->all) {
        const struct count_request *request = dbsize->all.slots[i].value;
        deadline = MIN(deadline, request->deadline_ns);
        deadline = request->retry_ns != 0 ? MIN(deadline, request->retry_ns) : deadline;
    }
    return deadline;
}

/* Return the due request with the lowest id, or NULL. Hash order must not affect behaviour. */
static struct count_request *next_due(const struct dbsize *dbsize)
{
    struct count_request *found = NULL;

    MAP_FOR (i, &dbsize->all) {
        struct count_request *request = dbsize->all.slots[i].value;
        bool due = request->deadline_ns <= dbsize->env->now.ns ||
                   (request->retry_ns != 0 && request->retry_ns <= dbsize->env->now.ns);
        if (due && (found == NULL || request->id < found->id)) {
            found = request;
        }
    }
    return found;
}

void dbsize_drain(struct dbsize *dbsize)
{
    ASSERT(dbsize->env->drain_ns != UINT64_MAX);
    MAP_FOR (i, &dbsize->all) {
        struct count_request *request = dbsize->all.slots[i].value;
        request->deadline_ns = MIN(request->deadline_ns, dbsize->env->drain_ns);
    }
}

void dbsize_on_timer(void *context)
{
    struct dbsize *dbsize = context;

    for (struct count_request *due = next_due(dbsize); due != NULL; due = next_due(dbsize)) {
        if (due->deadline_ns <= dbsize->env->now.ns) {
            finish(dbsize, due, OUTCOME_NO_QUORUM);
        } else {
            start_attempt(dbsize, due);
        }
    }
}

void dbsize_on_resume(struct dbsize *dbsize, uint64_t slept_ns)
{
    MAP_FOR (i, &dbsize->all) {
        struct count_request *request = dbsize->all.slots[i].value;
        request->deadline_ns += slept_ns;
    }
}

void dbsize_on_member(struct dbsize *dbsize, uint16_t member, bool live)
{
    ASSERT(member < CONFIGURATION_MEMBERS_MAX);
    MAP_FOR (i, &dbsize->all) {
        struct count_request *request = dbsize->all.slots[i].value;
        if (!live && request->pending[member]) {
            request->retry_ns = dbsize->env->now.ns; /* The next timer event restarts the count. */
        }
    }
}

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
#include "ring/slot.h"
#include "txn/commit/range_watch.h"

enum {
    RETRY_DELAY_NS = 10000000, /* The delay before a retry. */
    BRIDGED_KEYS_MAX = 200,    /* Listing so many keys takes about as long as a round trip. */
};

struct count_request {
    struct pending_request pending; /* Each attempt has its own id. */
    struct callback waiter;
    struct count_query query;
    uint64_t lock_serial; /* The newest local lock when the request arrived. */
    uint64_t half_ns;     /* Half of its time has passed. It then waits for no lock. */
    /* A member has refused it since then. Replicas that have all just begun to catch up do so until
     * their next reports, because each takes the others for current. */
    bool accepts_behind;
    uint64_t sent_ns;
    /* A member whose disk hangs still answers probes. Those that are awaited at this time count as
     * having refused, which happens only once. */
    uint64_t late_ns;
    bool awaits_retry;
    uint16_t partitions[CONFIGURATION_MEMBERS_MAX]; /* By awaited member: one that it counts. */
    bool awaited[CONFIGURATION_MEMBERS_MAX];        /* By member: a response is outstanding. */
    unsigned awaited_count;                         /* The number of those members. */
    uint8_t refusals[CONFIGURATION_MEMBERS_MAX];    /* By member. The counts may wrap around. */
    struct count_result result;
    struct message_partition_count first[]; /* With a watch, by partition: the first response. */
};

void dbsize_init(struct dbsize *dbsize, struct vnode_layer *layer, struct txn_protocol *protocol)
{
    *dbsize = (struct dbsize){
        .env = layer->env,
        .vnodes = &layer->vnodes,
        .summary = &layer->summary,
        .locks = &layer->locks,
        .commit = &layer->commit,
        .protocol = protocol,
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

/* Add up the partitions on which the replicas agree. Each run of the others costs the caller a
 * round trip, so a few keys between two such runs are scanned with them. */
static void add_undisputed(struct count_request *request, uint32_t partitions_count)
{
    bool *disputed = request->query.disputed;
    uint32_t run_begin = 0;
    uint64_t run_keys = 0;

    for (uint32_t p = 0; p < partitions_count; p++) {
        if (!disputed[p] && request->first[p].digest != 0) {
            run_keys += request->first[p].keys;
            continue;
        }
        if (run_begin == 0 || run_keys > BRIDGED_KEYS_MAX) {
            request->result.keys[request->query.database] += run_keys;
            run_begin = p;
        }
        while (run_begin <= p) {
            disputed[run_begin++] = true;
        }
        run_keys = 0;
    }
    request->result.keys[request->query.database] += run_keys;
}

static void finish(struct dbsize *dbsize, struct count_request *request, enum outcome outcome)
{
    ASSERT(outcome != OUTCOME_DONE || request->awaited_count == 0);
    request->result.outcome = outcome;
    if (request->query.watch != 0) {
        add_undisputed(request, dbsize->env->options.partitions_count);
    }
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
static uint32_t counting_replicas(const struct dbsize *dbsize, uint16_t partition, bool is_regional,
                                  bool accepts_behind)
{
    const struct replica_list *replicas = &dbsize->env->replicas[partition];
    uint32_t ready = 0, current = 0;

    for (unsigned i = 0; i < replicas->count; i++) {
        if (!replica_is_joining(dbsize->env, partition, i)) {
            if (replica_is_ready(dbsize->vnodes, partition, i)) {
                mask_add(&ready, i);
            }
            if (accepts_behind || replica_is_current(dbsize->vnodes, partition, i)) {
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
    uint32_t able =
        counting_replicas(dbsize, partition, request->query.regional, request->accepts_behind);

    able = least_refusing(request, replicas, able);
    return request->query.watch != 0 ? able : prefer(able, replicas->local);
}

/* Store the members that are to count a partition, and return their number, or -1 if it has no
 * quorum. With a watch, the number is 0 if the partition must be scanned instead. */
static int choose_targets(const struct dbsize *dbsize, const struct count_request *request,
                          uint16_t partition, uint16_t *targets)
{
    struct env *env = dbsize->env;
    const struct count_query *query = &request->query;
    bool takes_global = !query->regional || query->takes_global;
    uint32_t able = candidates_of(dbsize, request, partition);
    uint32_t prompt = prefer(able, ~snitch_avoided_replicas(env, partition, able));

    if (!(takes_global && vnode_has_quorum(dbsize->vnodes, partition)) &&
        !(query->regional && vnode_has_regional_quorum(dbsize->vnodes, partition))) {
        return -1;
    }
    if (query->watch == 0) {
        return snitch_choose(env, partition, prompt, 1, targets) == 1 ? 1 : -1;
    }
    unsigned r = env->replica_sets[partition].new.r;
    bool is_moving = env->replicas[partition].old != 0;
    return !is_moving && snitch_choose(env, partition, prompt, r, targets) == r ? (int)r : 0;
}

/* A response of this node can end the request. */
static void send_request(struct dbsize *dbsize, const struct count_request *request,
                         uint16_t member, const struct buf *partitions)
{
    struct message message = {
        .type = MESSAGE_COUNT,
        .request = request->pending.id,
        .count = {.partitions = (const void *)partitions->data,
                  .partitions_count = (uint32_t)(partitions->size / sizeof(uint16_t)),
                  .is_durable = request->query.is_durable,
                  .is_compared = request->query.watch != 0,
                  .database = request->query.database}};

    range_watch_open(dbsize->protocol, request->query.watch, member);
    if (member == dbsize->env->options.self) {
        dbsize_on_request(dbsize, member, &message);
    } else {
        send_message(dbsize->env, member, &message);
    }
}

/* Append each partition to the lists of the members that are to count it. Return false if one has
 * no quorum. */
static bool assign(struct dbsize *dbsize, struct count_request *request, struct buf *assigned)
{
    for (uint32_t p = 0; p < dbsize->env->options.partitions_count; p++) {
        uint16_t targets[QUORUM_REPLICAS_MAX];
        bool is_wanted = request->query.partitions == NULL || request->query.partitions[p];
        int count = is_wanted ? choose_targets(dbsize, request, (uint16_t)p, targets) : 0;
        if (count < 0) {
            return false;
        }
        for (int i = 0; i < count; i++) {
            request->partitions[targets[i]] = (uint16_t)p;
            assigned[targets[i]].size_max = SIZE_MAX;
            buf_put(&assigned[targets[i]], &(uint16_t){(uint16_t)p}, sizeof(uint16_t));
        }
        if (request->query.watch != 0) {
            request->query.disputed[p] = false;
            request->first[p].digest = 0;
        }
    }
    return true;
}

/* Start an attempt. The request may end at once. */
static void start_attempt(struct dbsize *dbsize, struct count_request *request)
{
    struct env *env = dbsize->env;
    uint16_t members = env->options.members_count, self = env->options.self;
    struct buf *assigned = arena_alloc_zero(&env->step, sizeof(*assigned) * members);
    bool is_reachable = assign(dbsize, request, assigned);
    /* A transaction that has already replied may not have been applied here yet. */
    const struct lock_holder *oldest = locks_oldest(dbsize->locks);
    bool waits = !request->query.regional && env->now.ns < request->half_ns && oldest != NULL &&
                 oldest->serial <= request->lock_serial;

    pending_renumber(env, &request->pending);
    request->awaited_count = 0;
    request->result = (struct count_result){0};
    request->awaits_retry = waits;
    request->sent_ns = env->now.ns;
    if (request->late_ns != UINT64_MAX) {
        request->late_ns = env->now.ns + (uint64_t)(request->query.timeout_ms / 3) * NS_PER_MS;
    }
    pending_wake_at(env, &request->pending,
                    waits ? env->now.ns + RETRY_DELAY_NS : snitch_next_probe_ns(env, env->now.ns));
    for (uint16_t m = 0; m < members; m++) {
        request->awaited[m] = is_reachable && !waits && assigned[m].size > 0;
        request->awaited_count += request->awaited[m];
        if (request->awaited[m] && m != self) {
            send_request(dbsize, request, m, &assigned[m]);
        }
    }
    if (request->awaited[self]) {
        send_request(dbsize, request, self, &assigned[self]);
    } else if (!is_reachable || (request->awaited_count == 0 && !waits)) {
        finish(dbsize, request, is_reachable ? OUTCOME_DONE : OUTCOME_NO_QUORUM);
    }
    for (uint16_t m = 0; m < members; m++) {
        if (assigned[m].size > 0) {
            buf_release(&assigned[m]);
        }
    }
}

/* -- The replica's side. */

/* Return true if this node is an up-to-date replica of the partition, for its region. */
static bool can_count(const struct dbsize *dbsize, uint16_t partition)
{
    int self = dbsize->env->replicas[partition].self;

    return self >= 0 && mask_has(counting_replicas(dbsize, partition, true /* is_regional */,
                                                   false /* accepts_behind */),
                                 (unsigned)self);
}

/* The counts are not exact until the flushed keys have been swept, so the digest is then unknown.
 */
static struct message_partition_count describe(const struct dbsize *dbsize, uint16_t partition,
                                               uint8_t database)
{
    uint32_t slots_count = SLOTS_COUNT / dbsize->env->options.partitions_count;
    struct key_counts counts;
    uint64_t sum = 0;

    summary_counts(dbsize->summary, partition, &counts);
    for (uint32_t i = 0; i < slots_count; i++) {
        sum += dbsize->summary->sums[partition * slots_count + i].all;
    }
    bool is_known = dbsize->summary->hidden[partition][database].keys == 0 &&
                    !summary_has_unreliable(dbsize->summary, partition);
    return (struct message_partition_count){
        partition, MIN(counts.keys[database], DATABASE_SIZE_MAX), is_known ? sum | 1 : 0};
}

static void on_own_count_durable(void *env, const struct durable_waiter *waiter)
{
    (void)pending_on_response(env, waiter->member, waiter->message);
}

/* Deliver a response once the batch `sequence` is durable. */
static void deliver(struct dbsize *dbsize, uint16_t to, const struct message *response,
                    uint64_t sequence)
{
    if (to != dbsize->env->options.self) {
        send_when_durable(dbsize->commit, to, response, sequence);
    } else if (group_commit_may_reveal(dbsize->commit, sequence)) {
        (void)pending_on_response(dbsize->env, to, response);
    } else {
        const struct durable_waiter waiter = {
            .on_durable = on_own_count_durable, .context = dbsize->env, .member = to};
        group_commit_wait_with_message(dbsize->commit, sequence, waiter, response);
    }
}

void dbsize_on_request(struct dbsize *dbsize, uint16_t from, const struct message *message)
{
    struct env *env = dbsize->env;
    const struct message_count *body = &message->count;
    uint32_t each_count = body->is_compared ? body->partitions_count : 0;
    struct message_partition_count *each =
        ARENA_ARRAY(&env->step, struct message_partition_count, each_count);
    struct count_result subtotal = {0};
    struct message_key_count counts[QUORUM_DATABASES];
    struct message response = {
        .type = MESSAGE_COUNT_RESPONSE, .request = message->request, .count_response = {0}};

    ASSERT(message->type == MESSAGE_COUNT);
    for (uint32_t i = 0; i < body->partitions_count; i++) {
        uint16_t partition = body->partitions[i];
        if (partition >= env->options.partitions_count ||
            (from != env->options.self && !can_count(dbsize, partition))) {
            response.count_response.reason = REFUSE_NOT_REPLICA;
            send_message(env, from, &response);
            return;
        }
        if (body->is_compared) {
            each[i] = describe(dbsize, partition, body->database);
        } else {
            add_partition(dbsize, &subtotal, partition);
        }
    }
    for (unsigned d = 0; d < QUORUM_DATABASES; d++) {
        counts[d] = (struct message_key_count){subtotal.keys[d], subtotal.expires[d]};
    }
    response.count_response = (struct message_count_response){.counts = counts,
                                                              .counts_count = QUORUM_DATABASES,
                                                              .partitions = each,
                                                              .partitions_count = each_count};
    bool waits = body->is_durable && !MUTANT(dbsize_counts_unsynced);
    deliver(dbsize, from, &response, waits ? group_commit_newest(dbsize->commit) : 0);
}

/* -- The events of a request. */

static void counts_add(struct count_result *counts, const struct message_count_response *response)
{
    for (unsigned d = 0; d < QUORUM_DATABASES && d < response->counts_count; d++) {
        counts->keys[d] += response->counts[d].keys;
        counts->expires[d] += response->counts[d].expires;
    }
}

static void compare(const struct dbsize *dbsize, struct count_request *request,
                    const struct message_count_response *response)
{
    for (uint32_t i = 0; i < response->partitions_count; i++) {
        const struct message_partition_count *count = &response->partitions[i];
        if (count->partition >= dbsize->env->options.partitions_count) {
            continue;
        }
        struct message_partition_count *first = &request->first[count->partition];
        if (first->digest == 0) {
            *first = *count;
        }
        request->query.disputed[count->partition] |=
            count->digest == 0 || count->digest != first->digest || count->keys != first->keys;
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
        request->accepts_behind = dbsize->env->now.ns >= request->half_ns;
        request->awaits_retry = true;
        pending_wake_at(dbsize->env, pending, dbsize->env->now.ns + RETRY_DELAY_NS);
        return;
    }
    counts_add(&request->result, &message->count_response);
    if (request->query.watch != 0) {
        range_watch_rely_on(dbsize->protocol, request->query.watch, from);
        compare(dbsize, request, &message->count_response);
    }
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
    bool is_late = !request->awaits_retry && env->now.ns >= request->late_ns;

    for (uint16_t m = 0; m < env->options.members_count; m++) {
        if (request->awaited[m] && is_late) {
            request->refusals[m]++;
            request->awaits_retry = true;
            request->late_ns = UINT64_MAX;
        } else if (request->awaited[m] && !request->awaits_retry && m != env->options.self) {
            snitch_probe(env, m, request->partitions[m]);
            request->awaits_retry = should_replace(dbsize, request, m);
        }
    }
    if (request->awaits_retry) {
        start_attempt(dbsize, request);
    } else {
        pending_wake_at(env, pending,
                        MIN(snitch_next_probe_ns(env, request->sent_ns), request->late_ns));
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
    size_t count = query.watch != 0 ? env->options.partitions_count : 0;
    struct count_request *request =
        mem_alloc_zero(1, sizeof(*request) + count * sizeof(request->first[0]));

    range_watch_widen(dbsize->protocol, query.watch, query.database, (struct bytes){0});
    request->waiter = waiter;
    request->query = query;
    request->late_ns = query.is_durable ? 0 : UINT64_MAX;
    request->lock_serial = dbsize->locks->serial;
    request->half_ns = env->now.ns + (uint64_t)(query.timeout_ms / 2) * NS_PER_MS;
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

/* quorum/multikey/timestamp.c - chooses one timestamp for the writes of an MSET. */
#include "quorum/multikey/timestamp.h"

#include "base/mutant.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/request.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/env/snitch.h"
#include "quorum/record/multikey_op.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/status.h"
#include "ring/configuration.h"

#include <stdlib.h>
#include <string.h>

/* A member refuses if it has lost data, because its clock may then be too low. */
enum response_state { RESPONSE_PENDING, RESPONSE_RECEIVED, RESPONSE_REFUSED };

struct partition_entry {
    uint16_t partition;
    bool unmet;
    struct bytes key; /* The first key to be written there. Borrowed. */
};

struct timestamp_request {
    uint64_t id, token;
    uint64_t deadline_ns;
    uint64_t half_ns;  /* The end of the wait for clocks. */
    uint64_t hurry_ns; /* For single-phase writes, the end of the wait for more than R. */
    uint64_t wake_ns;  /* The earliest of these times that is still ahead. */
    uint64_t epoch;    /* The newest epoch when the clocks were requested; 0: query again. */
    bool one_round, few;
    uint8_t responses[CONFIGURATION_MEMBERS_MAX]; /* By member: an enum response_state. */
    uint32_t count, open; /* Entries of `partitions`. The first `open` wait for clocks. */
    uint32_t late;        /* The last `late` entries got too few clocks, and are read instead. */
    uint32_t reading;     /* The number of those reads in flight. */
    uint32_t timeout_ms, waited_ms;
    struct op_result why; /* The first failure. */
    struct partition_entry partitions[];
};

enum clock_state { CLOCKS_PENDING, CLOCKS_SUFFICIENT, CLOCKS_INSUFFICIENT };

void timestamps_init(struct timestamps *timestamps, struct vnode_layer *layer,
                     struct coordinator *coordinator)
{
    *timestamps = (struct timestamps){
        .env = layer->env,
        .vnodes = &layer->vnodes,
        .coordinator = coordinator,
    };
    map_init(&timestamps->all);
}

void timestamps_release(struct timestamps *timestamps)
{
    MAP_FOR (i, &timestamps->all) {
        mem_free(timestamps->all.slots[i].value);
    }
    map_release(&timestamps->all);
}

/* Return the mask of the ready replicas that have sent their clock or, with `include_pending`,
 * still can. */
static uint32_t clock_sources(const struct timestamps *timestamps,
                              const struct timestamp_request *request, uint16_t partition,
                              bool include_pending)
{
    const struct replica_list *replicas = &timestamps->env->replicas[partition];
    uint32_t available = 0;

    for (unsigned i = 0; i < replicas->count; i++) {
        uint16_t member = replicas->members[i];
        enum response_state state = member == timestamps->env->options.self
                                        ? RESPONSE_RECEIVED
                                        : request->responses[member];
        bool counts = state == RESPONSE_RECEIVED || (state == RESPONSE_PENDING && include_pending);
        available |= (uint32_t)(counts && replica_is_ready(timestamps->vnodes, partition, i)) << i;
    }
    return available;
}

/* Stop waiting for clocks of the partition at `index`. */
static void stop_waiting(struct timestamp_request *request, uint32_t index)
{
    struct partition_entry partition = request->partitions[index];

    ASSERT(index < request->open);
    ASSERT(request->open + request->late <= request->count);
    partition.unmet = true;
    request->partitions[index] = request->partitions[--request->open];
    request->partitions[request->count - ++request->late] = partition;
}

static void record_failure(struct timestamp_request *request, const struct op_result *result)
{
    if (request->why.outcome == OUTCOME_DONE) {
        request->why = (struct op_result){
            .outcome = result->outcome == OUTCOME_UNCERTAIN ? OUTCOME_NO_QUORUM : result->outcome,
            .slot = result->slot,
            .needed = result->needed,
            .got = result->got,
            .waited_ms = result->waited_ms,
        };
    }
}

static void finish(struct timestamps *timestamps, struct timestamp_request *request)
{
    struct env *env = timestamps->env;
    const struct quorum_io *io = &env->options.io;

    ASSERT(map_get(&timestamps->all, request->id) == request);
    ASSERT(request->open == 0);
    uint16_t *unmet = ARENA_ARRAY(&env->step, uint16_t, request->late);
    struct stamp_result result = {.timestamp = hlc_next_unique(env), .unmet = unmet};

    for (uint32_t i = request->count - request->late; i < request->count; i++) {
        const struct partition_entry *late = &request->partitions[i];
        if (late->unmet) {
            record_failure(request,
                           &(struct op_result){.outcome = OUTCOME_NO_QUORUM,
                                               .slot = key_slot(late->key),
                                               .needed = env->replica_sets[late->partition].new.r,
                                               .waited_ms = request->timeout_ms});
            unmet[result.unmet_count++] = late->partition;
        }
    }
    result.why = request->why;
    (void)map_remove(&timestamps->all, request->id);
    io->stamped(io->context, request->token, &result);
    mem_free(request);
}

/* -- Partitions with too few clocks. A forwarded read of one key may still reach R replicas, and
 * its result advances the local clock. */

static void count_read(struct timestamps *timestamps, struct timestamp_request *request)
{
    ASSERT(request->reading > 0);
    if (--request->reading == 0) {
        finish(timestamps, request);
    }
}

static void on_read(void *context, uint64_t token, const struct op_result *result)
{
    struct timestamps *timestamps = context;
    struct timestamp_request *request = map_get(&timestamps->all, token >> 23);

    if (request == NULL) {
        return;
    }
    request->partitions[token & 0x7fffff].unmet = result->outcome != OUTCOME_DONE;
    record_failure(request, result);
    count_read(timestamps, request);
}

static void read_late_partitions(struct timestamps *timestamps, struct timestamp_request *request)
{
    uint64_t left_ns = request->deadline_ns - MIN(timestamps->env->now.ns, request->deadline_ns);

    ASSERT(request->open == 0);
    ASSERT(request->reading == 0);
    request->reading = 1 + request->late; /* One extra, because results may be immediate. */
    for (uint32_t i = request->count - request->late; i < request->count; i++) {
        struct op op = {
            .kind = OP_GET,
            .one_round = true,
            .key = request->partitions[i].key,
            .timeout_ms = (uint32_t)MAX(left_ns / 1000000, 1U),
            .waited_ms = request->waited_ms,
        };
        timestamps->env->stats.stamps_read++;
        coordinator_start(timestamps->coordinator, &op,
                          (struct op_waiter){on_read, timestamps, request->id << 23 | i});
    }
    count_read(timestamps, request);
}

/* -- Clocks. */

/* Return true if `mask` is a read quorum of each replica set of the partition. */
static bool is_read_quorum(const struct timestamps *timestamps, uint16_t partition, uint32_t mask)
{
    const struct replica_list *replicas = &timestamps->env->replicas[partition];
    const struct replica_sets *sets = &timestamps->env->replica_sets[partition];

    return replica_count(mask & replicas->new) >= sets->new.r &&
           (replicas->old == 0 || replica_count(mask & replicas->old) >= sets->old.r);
}

/* A single-phase write is ordered by its coordinator's record alone, so the timestamp should exceed
 * the clock of every possible coordinator. A slow replica is not awaited once R have responded. If
 * the write needs fewer than R replicas, the wait ends at `hurry_ns`. */
static enum clock_state single_phase_state(const struct timestamps *timestamps,
                                           const struct timestamp_request *request,
                                           uint16_t partition)
{
    uint32_t responded = clock_sources(timestamps, request, partition, false);
    uint32_t available = clock_sources(timestamps, request, partition, true);
    uint64_t now_ns = timestamps->env->now.ns;

    ASSERT(request->one_round);
    if (!request->few &&
        !is_read_quorum(timestamps, partition, now_ns < request->half_ns ? available : responded)) {
        return CLOCKS_INSUFFICIENT;
    }
    if (responded == available || now_ns >= request->half_ns) {
        return CLOCKS_SUFFICIENT;
    }
    bool enough = is_read_quorum(timestamps, partition, responded) ||
                  !is_read_quorum(timestamps, partition, available);
    uint32_t slow = snitch_slow_coordinators(timestamps->env, partition, available);
    bool met = now_ns >= request->hurry_ns ? enough || request->few
                                           : enough && (available & ~responded & ~slow) == 0;
    return met ? CLOCKS_SUFFICIENT : CLOCKS_PENDING;
}

/* Return whether enough replicas of the partition have sent their clocks, or still can. */
static enum clock_state partition_state(const struct timestamps *timestamps,
                                        const struct timestamp_request *request, uint16_t partition)
{
    if (MUTANT(mset_timestamp_unqueried)) {
        return CLOCKS_SUFFICIENT;
    }
    if (request->one_round) {
        return single_phase_state(timestamps, request, partition);
    }
    if (is_read_quorum(timestamps, partition,
                       clock_sources(timestamps, request, partition, false))) {
        return CLOCKS_SUFFICIENT;
    }
    bool possible =
        timestamps->env->now.ns < request->half_ns &&
        is_read_quorum(timestamps, partition, clock_sources(timestamps, request, partition, true));
    return possible ? CLOCKS_PENDING : CLOCKS_INSUFFICIENT;
}

/* Remove the partitions that have a quorum, and move those that cannot get one to the end. From
 * `half_ns` on, none stays open. */
static void sort_partitions(struct timestamps *timestamps, struct timestamp_request *request)
{
    for (uint32_t i = 0; i < request->open;) {
        enum clock_state state =
            partition_state(timestamps, request, request->partitions[i].partition);
        if (state == CLOCKS_PENDING) {
            i++;
        } else if (state == CLOCKS_INSUFFICIENT) {
            stop_waiting(request, i);
        } else {
            request->partitions[i] = request->partitions[--request->open];
        }
    }
}

static void advance(struct timestamps *timestamps, struct timestamp_request *request)
{
    if (request->reading > 0) {
        return;
    }
    sort_partitions(timestamps, request);
    if (request->open == 0) {
        read_late_partitions(timestamps, request);
    }
}

/* Request the clock of every live replica of the open partitions. Earlier responses are
 * discarded. */
static void request_clocks(struct timestamps *timestamps, struct timestamp_request *request)
{
    struct env *env = timestamps->env;
    bool *queried = arena_alloc_zero(&env->step, env->options.members_count);

    request->epoch = env->newest_epoch;
    memset(request->responses, RESPONSE_PENDING, sizeof(request->responses));
    queried[env->options.self] = true;
    for (uint32_t i = 0; i < request->open; i++) {
        const struct replica_list *replicas = &env->replicas[request->partitions[i].partition];
        for (unsigned j = 0; j < replicas->count; j++) {
            uint16_t member = replicas->members[j];
            if (!queried[member] && member_is_live(env, member)) {
                struct message message = {.type = MESSAGE_TIMESTAMP, .request = request->id};
                queried[member] = true;
                send_message(env, member, &message);
            }
        }
    }
}

/* Set the time at which the request is next examined. */
static void set_wake_time(struct timestamp_request *request, uint64_t now_ns)
{
    uint64_t hurry_ns = request->one_round ? request->hurry_ns : 0;
    const uint64_t times[] = {hurry_ns, request->half_ns};

    request->wake_ns = request->deadline_ns;
    for (unsigned i = 0; i < ARRAY_COUNT(times); i++) {
        if (now_ns < times[i]) {
            request->wake_ns = MIN(request->wake_ns, times[i]);
        }
    }
}

void timestamp_start(struct timestamps *timestamps, const struct stamp_query *query, uint64_t token)
{
    struct env *env = timestamps->env;
    struct timestamp_request *request =
        mem_alloc(sizeof(*request) + query->count * sizeof(request->partitions[0]));
    uint64_t until_ns = MIN(env->now.ns + query->timeout_ms * 1000000ULL, env->drain_ns);
    uint64_t left_ns = until_ns - MIN(env->now.ns, until_ns);

    *request = (struct timestamp_request){
        .id = env_next_id(env) & 0xffffffffffU,
        .token = token,
        .one_round = query->one_round,
        .few = query->few,
        .timeout_ms = (uint32_t)(left_ns / 1000000),
        .waited_ms = query->waited_ms,
        .deadline_ns = env->now.ns + left_ns,
        .half_ns = env->now.ns + left_ns / 2,
        .hurry_ns = env->now.ns + (uint64_t)env->options.hedge_ms * 1000000,
    };
    bool *known = arena_alloc_zero(&env->step, env->options.partitions_count);
    for (uint32_t i = 0; i < query->count; i++) {
        uint16_t partition = partition_of_key(env, query->keys[i]);
        if (!known[partition]) {
            request->partitions[request->count++] =
                (struct partition_entry){.partition = partition, .key = query->keys[i]};
        }
        known[partition] = true;
    }
    request->open = request->count;
    set_wake_time(request, env->now.ns);
    (void)map_set(&timestamps->all, request->id, request);
    request_clocks(timestamps, request);
    advance(timestamps, request);
}

/* -- Messages. */

static void on_request(struct timestamps *timestamps, uint16_t from, const struct message *message)
{
    struct message response = {
        .type = MESSAGE_TIMESTAMP_RESPONSE,
        .request = message->request,
        .timestamp_response.newest_epoch = timestamps->env->newest_epoch,
    };

    ASSERT(message->type == MESSAGE_TIMESTAMP);
    if (vnodes_lost_data(timestamps->vnodes)) {
        response.timestamp_response.reason = REFUSE_SYNCING; /* The clock may be too low. */
    }
    send_message(timestamps->env, from, &response);
}

static void on_response(struct timestamps *timestamps, uint16_t from, const struct message *message)
{
    struct env *env = timestamps->env;
    struct timestamp_request *request = map_get(&timestamps->all, message->request);

    ASSERT(message->type == MESSAGE_TIMESTAMP_RESPONSE);
    if (message->timestamp_response.newest_epoch > env->newest_epoch) {
        report_newer_epoch(env, from, message->partition, message->timestamp_response.newest_epoch);
        return; /* The replicas are queried again when the new placement arrives. */
    }
    if (request != NULL && request->epoch == env->newest_epoch) {
        request->responses[from] =
            message->timestamp_response.reason == 0 ? RESPONSE_RECEIVED : RESPONSE_REFUSED;
        advance(timestamps, request);
    }
}

void timestamps_on_message(struct timestamps *timestamps, uint16_t from,
                           const struct message *message)
{
    if (message->type == MESSAGE_TIMESTAMP) {
        on_request(timestamps, from, message);
    } else {
        on_response(timestamps, from, message);
    }
}

/* -- Timeouts and membership changes. */

static bool is_due(const struct timestamps *timestamps, const struct timestamp_request *request)
{
    return request->wake_ns <= timestamps->env->now.ns ||
           request->epoch != timestamps->env->newest_epoch;
}

uint64_t timestamps_deadline_ns(const void *context)
{
    const struct timestamps *timestamps = context;
    uint64_t deadline = UINT64_MAX;

    if (timestamps->all.count == 0) {
        return deadline; /* The common case: this function runs after every step. */
    }
    MAP_FOR (i, &timestamps->all) {
        const struct timestamp_request *request = timestamps->all.slots[i].value;
        deadline =
            MIN(deadline, request->epoch != timestamps->env->newest_epoch ? 0 : request->wake_ns);
    }
    return deadline;
}

static int id_compare(const void *a, const void *b)
{
    uint64_t left = *(const uint64_t *)a, right = *(const uint64_t *)b;

    return (left > right) - (left < right);
}

static void run_due(struct timestamps *timestamps, struct timestamp_request *request)
{
    struct env *env = timestamps->env;

    ASSERT(is_due(timestamps, request));
    if (request->deadline_ns <= env->now.ns) {
        sort_partitions(timestamps, request);
        finish(timestamps, request);
        return;
    }
    if (request->epoch != env->newest_epoch) { /* The placement or a member has changed. */
        request_clocks(timestamps, request);
    }
    set_wake_time(request, env->now.ns);
    advance(timestamps, request);
}

void timestamps_on_timer(void *context)
{
    struct timestamps *timestamps = context;
    uint64_t *due = ARENA_ARRAY(&timestamps->env->step, uint64_t, timestamps->all.count);
    uint32_t count = 0;

    MAP_FOR (i, &timestamps->all) {
        const struct timestamp_request *request = timestamps->all.slots[i].value;
        if (is_due(timestamps, request)) {
            due[count++] = request->id;
        }
    }
    if (count > 1) {
        qsort(due, count, sizeof(*due), id_compare);
    }
    for (uint32_t i = 0; i < count; i++) {
        struct timestamp_request *request = map_get(&timestamps->all, due[i]);
        if (request != NULL && is_due(timestamps, request)) { /* A callback may have ended it. */
            run_due(timestamps, request);
        }
    }
}

void timestamps_on_member(struct timestamps *timestamps, uint16_t member, bool live)
{
    ASSERT(member < CONFIGURATION_MEMBERS_MAX);
    MAP_FOR (i, &timestamps->all) {
        struct timestamp_request *request = timestamps->all.slots[i].value;
        bool matters = live || request->responses[member] == RESPONSE_PENDING;
        request->epoch = matters ? 0 : request->epoch;
    }
}

void timestamps_on_unsupported(struct timestamps *timestamps, uint16_t member)
{
    MAP_FOR (i, &timestamps->all) {
        struct timestamp_request *request = timestamps->all.slots[i].value;
        if (request->responses[member] == RESPONSE_PENDING) {
            request->responses[member] = RESPONSE_REFUSED;
            request->wake_ns = 0;
        }
    }
}

void timestamps_drain(struct timestamps *timestamps)
{
    ASSERT(timestamps->env->drain_ns != UINT64_MAX);
    MAP_FOR (i, &timestamps->all) {
        struct timestamp_request *request = timestamps->all.slots[i].value;
        request->deadline_ns = MIN(request->deadline_ns, timestamps->env->drain_ns);
        request->half_ns = MIN(request->half_ns, request->deadline_ns);
        request->wake_ns = MIN(request->wake_ns, request->deadline_ns);
    }
}

void timestamps_on_resume(struct timestamps *timestamps, uint64_t slept_ns)
{
    MAP_FOR (i, &timestamps->all) {
        struct timestamp_request *request = timestamps->all.slots[i].value;
        request->deadline_ns += slept_ns;
        request->half_ns += slept_ns;
        request->hurry_ns += slept_ns;
        request->wake_ns += slept_ns;
    }
}

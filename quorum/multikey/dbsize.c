/* quorum/multikey/dbsize.c - DBSIZE: counts the keys of the whole cluster. */
#include "quorum/multikey/dbsize.h"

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
    COUNT_AGAIN_MS = 10,   /* Until those who refused are asked again. */
    SHARE_COUNTED_MIN = 2, /* Partitions. */
};

struct counting {
    uint64_t id, token;
    uint64_t deadline_ns;
    uint64_t again_ns;                     /* Not 0: nobody is asked until then. */
    uint64_t turn;                         /* Rises, so that late answers are known. */
    bool asked[CONFIGURATION_MEMBERS_MAX]; /* Its answer is still to come. */
    unsigned open;                         /* So many are. */
    struct count_result result;
};

/* What one member counts of the partitions that it is asked for. */
struct share {
    struct count_result counts, whole;    /* All; what is in partitions read to their ends. */
    uint32_t partitions, counted, filled; /* All; those that have been counted; with any key. */
};

void dbsize_init(struct dbsize *dbsize, struct vnode_layer *layer)
{
    *dbsize = (struct dbsize){
        .env = layer->env,
        .vnodes = &layer->vnodes,
        .summary = &layer->summary,
    };
    map_init(&dbsize->all);
}

static void share_add(const struct dbsize *dbsize, struct share *share, uint16_t partition)
{
    uint32_t partitions = dbsize->env->options.partitions_count;
    uint32_t end = slot_partition_first(partition, partitions) + SLOTS_COUNT / partitions;
    struct key_counts own;
    bool any = false;

    bool counted = end <= summary_counted_slots(dbsize->summary);
    summary_counts(dbsize->summary, partition, &own);
    for (unsigned d = 0; d < QUORUM_DATABASES; d++) {
        share->counts.keys[d] += own.keys[d];
        share->counts.expires[d] += own.expires[d];
        share->whole.keys[d] += counted ? own.keys[d] : 0;
        share->whole.expires[d] += counted ? own.expires[d] : 0;
        any = any || own.keys[d] > 0;
    }
    share->partitions++;
    if (counted) {
        share->counted++;
        share->filled += any;
    }
}

/* The first pass after a start has read next to nothing: in a moment it tells more. */
static bool share_is_early(const struct dbsize *dbsize, const struct share *share)
{
    return share->counted < MIN(share->partitions, SHARE_COUNTED_MIN) &&
           !summary_is_usable(dbsize->summary);
}

/* While the first pass after a start has not read everything, what it has read tells how much there
 * is in the rest, since keys are hashed. Not so where hash tags keep them together in a few slots.
 */
static void share_end(struct share *share)
{
    if (share->counted < SHARE_COUNTED_MIN || share->filled <= share->counted / 2) {
        return;
    }
    for (unsigned d = 0; d < QUORUM_DATABASES; d++) {
        share->counts.keys[d] = share->whole.keys[d] * share->partitions / share->counted;
        share->counts.expires[d] = share->whole.expires[d] * share->partitions / share->counted;
    }
}

static uint64_t turn_request(const struct counting *counting)
{
    return counting->id << 24 | (counting->turn & 0xffffff);
}

void dbsize_release(struct dbsize *dbsize)
{
    MAP_FOR (i, &dbsize->all) {
        mem_free(dbsize->all.slots[i].value);
    }
    map_release(&dbsize->all);
}

static void count_done(struct dbsize *dbsize, struct counting *counting, enum outcome outcome)
{
    counting->result.outcome = outcome;
    (void)map_remove(&dbsize->all, counting->id);
    dbsize->env->options.io.counted(dbsize->env->options.io.context, counting->token,
                                    &counting->result);
    mem_free(counting);
}

/* Others, while we have just started and do not know yet how many there are. */
static bool choose_counter(const struct dbsize *dbsize, uint16_t partition, uint16_t *member)
{
    const struct env *env = dbsize->env;
    const struct replica_list *holders = &env->replicas[partition];
    uint32_t able = 0, others = 0;

    for (unsigned i = 0; i < holders->count; i++) {
        bool can = replica_is_ready(dbsize->vnodes, partition, i) &&
                   !replica_is_joining(env, partition, i);
        able |= (uint32_t)can << i;
        others |= (uint32_t)(can && (int)i != holders->self) << i;
    }
    if (!summary_is_complete(dbsize->summary) && others != 0) {
        able = others;
    }
    return snitch_choose(env, partition, able, 1, member) == 1;
}

/* Ask every member that is to count some. Ends the count when a partition has no quorum, or when
 * nobody has to be asked. */
static void count_begin(struct dbsize *dbsize, struct counting *counting)
{
    struct env *env = dbsize->env;
    unsigned members = env->options.members_count;
    struct buf *asks = arena_alloc_zero(&env->step, sizeof(*asks) * members);
    bool reachable = true;

    counting->turn++; /* What still comes for the one before is late. */
    counting->again_ns = 0;
    counting->open = 0;
    struct share own = {0};
    memset(counting->asked, 0, sizeof(counting->asked));
    for (uint32_t p = 0; p < env->options.partitions_count; p++) {
        uint16_t target;
        if (!vnode_has_quorum(dbsize->vnodes, (uint16_t)p) ||
            !choose_counter(dbsize, (uint16_t)p, &target)) {
            reachable = false;
        } else if (target == env->options.self) {
            share_add(dbsize, &own, (uint16_t)p);
        } else {
            asks[target].size_max = SIZE_MAX;
            buf_put_be16(&asks[target], (uint16_t)p);
        }
    }
    if (share_is_early(dbsize, &own)) {
        counting->again_ns = env->now.ns + (uint64_t)COUNT_AGAIN_MS * 1000000;
    }
    share_end(&own);
    counting->result = own.counts;
    for (uint16_t m = 0; m < members; m++) {
        if (asks[m].size == 0) {
            continue;
        }
        if (counting->again_ns == 0) {
            struct message ask = {.type = MESSAGE_COUNT,
                                  .request = turn_request(counting),
                                  .count.partitions = buf_bytes(&asks[m])};
            counting->asked[m] = true;
            counting->open++;
            send_message(env, m, &ask);
        }
        buf_release(&asks[m]);
    }
    if (!reachable || (counting->open == 0 && counting->again_ns == 0)) {
        count_done(dbsize, counting, reachable ? OUTCOME_DONE : OUTCOME_NO_QUORUM);
    }
}

void dbsize_start(struct dbsize *dbsize, uint32_t timeout_ms, uint64_t token)
{
    struct counting *counting = mem_alloc_zero(1, sizeof(*counting));

    counting->id = env_next_id(dbsize->env) & 0xffffffffffU;
    counting->token = token;
    counting->deadline_ns = dbsize->env->now.ns + (uint64_t)timeout_ms * 1000000;
    (void)map_set(&dbsize->all, counting->id, counting);
    count_begin(dbsize, counting);
}

/* -- Who is asked. */

/* We have, or had when we last heard of it, every key of the partition. */
static bool can_count(const struct dbsize *dbsize, uint16_t partition)
{
    int self = dbsize->env->replicas[partition].self;

    return self >= 0 && !vnode_is_syncing(dbsize->vnodes, partition) &&
           !replica_is_joining(dbsize->env, partition, (unsigned)self);
}

static void on_count(struct dbsize *dbsize, uint16_t from, const struct message *message)
{
    struct env *env = dbsize->env;
    struct share share = {0};
    uint8_t *bytes = arena_alloc(&env->step, QUORUM_DATABASES * 16);
    struct message counted = {
        .type = MESSAGE_COUNT_RESPONSE, .request = message->request, .count_response = {0}};

    for (size_t i = 0; i + 2 <= message->count.partitions.size; i += 2) {
        uint16_t partition = be16_at(message->count.partitions.data + i);
        if (partition >= env->options.partitions_count || !can_count(dbsize, partition)) {
            counted.count_response.reason = REFUSE_NOT_REPLICA;
            send_message(env, from, &counted);
            return;
        }
        share_add(dbsize, &share, partition);
    }
    if (share_is_early(dbsize, &share)) {
        counted.count_response.reason = REFUSE_BUSY;
        send_message(env, from, &counted);
        return;
    }
    share_end(&share);
    for (unsigned d = 0; d < QUORUM_DATABASES; d++) {
        be64_set(bytes + d * 16, share.counts.keys[d]);
        be64_set(bytes + d * 16 + 8, share.counts.expires[d]);
    }
    counted.count_response.counts = (struct bytes){bytes, QUORUM_DATABASES * 16};
    send_message(env, from, &counted);
}

/* -- Answers, time and members. */

static void counts_add(struct count_result *counts, struct bytes bytes)
{
    for (unsigned d = 0; d < QUORUM_DATABASES && bytes.size >= (d + 1) * 16U; d++) {
        counts->keys[d] += be64_at(bytes.data + d * 16);
        counts->expires[d] += be64_at(bytes.data + d * 16 + 8);
    }
}

static void on_counted(struct dbsize *dbsize, uint16_t from, const struct message *message)
{
    struct counting *counting = map_get(&dbsize->all, message->request >> 24);

    if (counting == NULL || turn_request(counting) != message->request || counting->again_ns != 0 ||
        !counting->asked[from]) {
        return;
    }
    counting->asked[from] = false;
    if (message->count_response.reason != 0) {
        counting->again_ns = dbsize->env->now.ns + (uint64_t)COUNT_AGAIN_MS * 1000000;
        return;
    }
    counts_add(&counting->result, message->count_response.counts);
    if (--counting->open == 0) {
        count_done(dbsize, counting, OUTCOME_DONE);
    }
}

void dbsize_on_message(struct dbsize *dbsize, uint16_t from, const struct message *message)
{
    if (message->type == MESSAGE_COUNT) {
        on_count(dbsize, from, message);
    } else {
        on_counted(dbsize, from, message);
    }
}

uint64_t dbsize_deadline_ns(const void *context)
{
    const struct dbsize *dbsize = context;
    uint64_t deadline = UINT64_MAX;

    if (dbsize->all.count == 0) {
        return deadline; /* Asked for after every step. */
    }
    MAP_FOR (i, &dbsize->all) {
        const struct counting *counting = dbsize->all.slots[i].value;
        deadline = MIN(deadline, counting->deadline_ns);
        deadline = counting->again_ns != 0 ? MIN(deadline, counting->again_ns) : deadline;
    }
    return deadline;
}

/* The first by its id for which it is time, so that the order is the same every time. */
static struct counting *count_due(const struct dbsize *dbsize)
{
    struct counting *found = NULL;

    MAP_FOR (i, &dbsize->all) {
        struct counting *counting = dbsize->all.slots[i].value;
        bool due = counting->deadline_ns <= dbsize->env->now.ns ||
                   (counting->again_ns != 0 && counting->again_ns <= dbsize->env->now.ns);
        if (due && (found == NULL || counting->id < found->id)) {
            found = counting;
        }
    }
    return found;
}

void dbsize_drain(struct dbsize *dbsize)
{
    MAP_FOR (i, &dbsize->all) {
        struct counting *counting = dbsize->all.slots[i].value;
        counting->deadline_ns = MIN(counting->deadline_ns, dbsize->env->drain_ns);
    }
}

void dbsize_on_timer(void *context)
{
    struct dbsize *dbsize = context;

    for (struct counting *due = count_due(dbsize); due != NULL; due = count_due(dbsize)) {
        if (due->deadline_ns <= dbsize->env->now.ns) {
            count_done(dbsize, due, OUTCOME_NO_QUORUM);
        } else {
            count_begin(dbsize, due);
        }
    }
}

void dbsize_on_resume(struct dbsize *dbsize, uint64_t slept_ns)
{
    MAP_FOR (i, &dbsize->all) {
        struct counting *counting = dbsize->all.slots[i].value;
        counting->deadline_ns += slept_ns;
    }
}

void dbsize_on_member(struct dbsize *dbsize, uint16_t member, bool live)
{
    MAP_FOR (i, &dbsize->all) {
        struct counting *counting = dbsize->all.slots[i].value;
        if (!live && counting->asked[member]) {
            counting->again_ns = dbsize->env->now.ns; /* With the next timer. */
        }
    }
}

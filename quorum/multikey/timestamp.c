/* quorum/multikey/timestamp.c - one timestamp for writes of several keys: above all that had ended
 * before. */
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

enum told { TOLD_NOTHING, TOLD_CLOCK, TOLD_NO_CLOCK }; /* It may have forgotten what it was. */

struct stamped {
    uint16_t partition;
    bool unmet;
    struct bytes key; /* The first one that is to be written there. Borrowed. */
};

struct stamping {
    uint64_t id, token;
    uint64_t deadline_ns;
    uint64_t half_ns;  /* Clocks are waited for until then, */
    uint64_t hurry_ns; /* and in one round those of more than R owners until then. */
    uint64_t wake_ns;  /* The next of these. */
    uint64_t epoch;    /* The newest when it began: owners have changed since. */
    bool one_round, few;
    uint8_t told[CONFIGURATION_MEMBERS_MAX]; /* enum told: by each member, since then. */
    uint32_t count, open; /* Of `partitions`; the first `open` still wait for clocks, */
    uint32_t late;        /* and of the last `late` too few have come: a key of each is read. */
    uint32_t reading, timeout_ms, waited_ms;
    struct op_result why;
    struct stamped partitions[];
};

enum meeting { MEETING_OPEN, MEETING_MET, MEETING_HOPELESS };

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

/* Bit i: owner i is there and has told its clock; or, with `hopeful`, may do so still. */
static uint32_t owners_there(const struct timestamps *timestamps, const struct stamping *stamping,
                             uint16_t partition, bool hopeful)
{
    const struct replica_list *holders = &timestamps->env->replicas[partition];
    uint32_t there = 0;

    for (unsigned i = 0; i < holders->count; i++) {
        uint16_t member = holders->members[i];
        enum told told =
            member == timestamps->env->options.self ? TOLD_CLOCK : stamping->told[member];
        bool counts = told == TOLD_CLOCK || (told == TOLD_NOTHING && hopeful);
        there |= (uint32_t)(counts && replica_is_ready(timestamps->vnodes, partition, i)) << i;
    }
    return there;
}

/* It waits for no more clocks of this one. */
static void turn_late(struct stamping *stamping, uint32_t place)
{
    struct stamped partition = stamping->partitions[place];

    partition.unmet = true;
    stamping->partitions[place] = stamping->partitions[--stamping->open];
    stamping->partitions[stamping->count - ++stamping->late] = partition;
}

static void note_why(struct stamping *stamping, const struct op_result *result)
{
    if (stamping->why.outcome == OUTCOME_DONE) {
        stamping->why = (struct op_result){
            .outcome = result->outcome == OUTCOME_UNCERTAIN ? OUTCOME_NO_QUORUM : result->outcome,
            .slot = result->slot,
            .needed = result->needed,
            .got = result->got,
            .waited_ms = result->waited_ms,
        };
    }
}

static void stamp_done(struct timestamps *timestamps, struct stamping *stamping)
{
    struct env *env = timestamps->env;
    const struct quorum_io *io = &env->options.io;

    ASSERT(stamping->open == 0);
    uint16_t *unmet = ARENA_ARRAY(&env->step, uint16_t, stamping->late);
    struct stamp_result result = {.timestamp = hlc_next_unique(env), .unmet = unmet};

    for (uint32_t i = stamping->count - stamping->late; i < stamping->count; i++) {
        const struct stamped *late = &stamping->partitions[i];
        if (late->unmet) {
            note_why(stamping,
                     &(struct op_result){.outcome = OUTCOME_NO_QUORUM,
                                         .slot = key_slot(late->key),
                                         .needed = env->replica_sets[late->partition].new.r,
                                         .waited_ms = stamping->timeout_ms});
            unmet[result.unmet_count++] = late->partition;
        }
    }
    result.why = stamping->why;
    (void)map_remove(&timestamps->all, stamping->id);
    io->stamped(io->context, stamping->token, &result);
    mem_free(stamping);
}

/* -- Partitions whose owners this node does not reach itself. One that it reaches may reach them.
 * So it reads a key of each: whoever coordinates that has heard R owners before it answers. */

static void read_ended(struct timestamps *timestamps, struct stamping *stamping)
{
    if (--stamping->reading == 0) {
        stamp_done(timestamps, stamping);
    }
}

/* A key was read that timestamp_start has asked for. */
static void stamp_on_op(void *context, uint64_t token, const struct op_result *result)
{
    struct timestamps *timestamps = context;
    struct stamping *stamping = map_get(&timestamps->all, token >> 23);

    if (stamping == NULL) {
        return;
    }
    stamping->partitions[token & 0x7fffff].unmet = result->outcome != OUTCOME_DONE;
    note_why(stamping, result);
    read_ended(timestamps, stamping);
}

static void stamp_read(struct timestamps *timestamps, struct stamping *stamping)
{
    uint64_t left_ns = stamping->deadline_ns - MIN(timestamps->env->now.ns, stamping->deadline_ns);

    ASSERT(stamping->open == 0);
    ASSERT(stamping->reading == 0);
    stamping->reading = 1 + stamping->late; /* One for ourselves: answers may come at once. */
    for (uint32_t i = stamping->count - stamping->late; i < stamping->count; i++) {
        struct op op = {
            .kind = OP_GET,
            .one_round = true,
            .key = stamping->partitions[i].key,
            .timeout_ms = (uint32_t)MAX(left_ns / 1000000, 1U),
            .waited_ms = stamping->waited_ms,
        };
        timestamps->env->stats.stamps_read++;
        coordinator_start(timestamps->coordinator, &op,
                          (struct op_waiter){stamp_on_op, timestamps, stamping->id << 23 | i});
    }
    read_ended(timestamps, stamping);
}

/* -- Clocks. */

/* R owners in `mask`, of the old ones too while they change. */
static bool suffices(const struct timestamps *timestamps, uint16_t partition, uint32_t mask)
{
    const struct replica_list *holders = &timestamps->env->replicas[partition];
    const struct replica_sets *owners = &timestamps->env->replica_sets[partition];

    return replica_count(mask & holders->new) >= owners->new.r &&
           (holders->old == 0 || replica_count(mask & holders->old) >= owners->old.r);
}

/* A write in one round goes by what its coordinator holds. So the timestamp shall be above the
 * clock of whoever may coordinate it: all that are there tell. One that is slow is not waited for
 * once R have; where fewer will do for the write it is waited for until hurry_ns. */
static enum meeting meeting_in_one_round(const struct timestamps *timestamps,
                                         const struct stamping *stamping, uint16_t partition)
{
    uint32_t told = owners_there(timestamps, stamping, partition, false);
    uint32_t there = owners_there(timestamps, stamping, partition, true);
    uint64_t now_ns = timestamps->env->now.ns;

    if (!stamping->few &&
        !suffices(timestamps, partition, now_ns < stamping->half_ns ? there : told)) {
        return MEETING_HOPELESS;
    }
    if (told == there || now_ns >= stamping->half_ns) {
        return MEETING_MET;
    }
    bool enough = suffices(timestamps, partition, told) || !suffices(timestamps, partition, there);
    uint32_t slow = snitch_slow_coordinators(timestamps->env, partition, there);
    bool met = now_ns >= stamping->hurry_ns ? enough || stamping->few
                                            : enough && (there & ~told & ~slow) == 0;
    return met ? MEETING_MET : MEETING_OPEN;
}

/* Have enough of its owners told their clocks, or will they? */
static enum meeting meeting_of(const struct timestamps *timestamps, const struct stamping *stamping,
                               uint16_t partition)
{
    if (MUTANT(mset_timestamp_unqueried)) {
        return MEETING_MET;
    }
    if (stamping->one_round) {
        return meeting_in_one_round(timestamps, stamping, partition);
    }
    if (suffices(timestamps, partition, owners_there(timestamps, stamping, partition, false))) {
        return MEETING_MET;
    }
    bool hopeful =
        timestamps->env->now.ns < stamping->half_ns &&
        suffices(timestamps, partition, owners_there(timestamps, stamping, partition, true));
    return hopeful ? MEETING_OPEN : MEETING_HOPELESS;
}

/* Partitions that are met go, hopeless ones are put at the end. From half_ns on none is left. */
static void sort_partitions(struct timestamps *timestamps, struct stamping *stamping)
{
    for (uint32_t i = 0; i < stamping->open;) {
        enum meeting meeting = meeting_of(timestamps, stamping, stamping->partitions[i].partition);
        if (meeting == MEETING_OPEN) {
            i++;
        } else if (meeting == MEETING_HOPELESS) {
            turn_late(stamping, i);
        } else {
            stamping->partitions[i] = stamping->partitions[--stamping->open];
        }
    }
}

static void stamp_look(struct timestamps *timestamps, struct stamping *stamping)
{
    if (stamping->reading > 0) {
        return;
    }
    sort_partitions(timestamps, stamping);
    if (stamping->open == 0) {
        stamp_read(timestamps, stamping);
    }
}

/* Ask every owner that is there; who is asked already is asked again. */
static void stamp_ask(struct timestamps *timestamps, struct stamping *stamping)
{
    struct env *env = timestamps->env;
    bool *asked = arena_alloc_zero(&env->step, env->options.members_count);

    stamping->epoch = env->newest_epoch;
    memset(stamping->told, TOLD_NOTHING, sizeof(stamping->told));
    asked[env->options.self] = true;
    for (uint32_t i = 0; i < stamping->open; i++) {
        const struct replica_list *holders = &env->replicas[stamping->partitions[i].partition];
        for (unsigned j = 0; j < holders->count; j++) {
            uint16_t member = holders->members[j];
            if (!asked[member] && member_is_live(env, member)) {
                struct message ask = {.type = MESSAGE_TIMESTAMP, .request = stamping->id};
                asked[member] = true;
                send_message(env, member, &ask);
            }
        }
    }
}

/* When it has to look again, after this. */
static void stamp_arm(struct stamping *stamping, uint64_t now_ns)
{
    uint64_t hurry_ns = stamping->one_round ? stamping->hurry_ns : 0;
    const uint64_t times[] = {hurry_ns, stamping->half_ns};

    stamping->wake_ns = stamping->deadline_ns;
    for (unsigned i = 0; i < ARRAY_COUNT(times); i++) {
        if (now_ns < times[i]) {
            stamping->wake_ns = MIN(stamping->wake_ns, times[i]);
        }
    }
}

void timestamp_start(struct timestamps *timestamps, const struct stamp_query *query, uint64_t token)
{
    struct env *env = timestamps->env;
    struct stamping *stamping =
        mem_alloc(sizeof(*stamping) + query->count * sizeof(stamping->partitions[0]));
    uint64_t until_ns = MIN(env->now.ns + query->timeout_ms * 1000000ULL, env->drain_ns);
    uint64_t left_ns = until_ns - MIN(env->now.ns, until_ns);

    *stamping = (struct stamping){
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
            stamping->partitions[stamping->count++] =
                (struct stamped){.partition = partition, .key = query->keys[i]};
        }
        known[partition] = true;
    }
    stamping->open = stamping->count;
    stamp_arm(stamping, env->now.ns);
    (void)map_set(&timestamps->all, stamping->id, stamping);
    stamp_ask(timestamps, stamping);
    stamp_look(timestamps, stamping);
}

/* -- The other side. */

static void on_ask(struct timestamps *timestamps, uint16_t from, const struct message *ask)
{
    struct message answer = {
        .type = MESSAGE_TIMESTAMP_RESPONSE,
        .request = ask->request,
        .timestamp_response.newest_epoch = timestamps->env->newest_epoch,
    };

    if (vnodes_lost_data(timestamps->vnodes)) {
        answer.timestamp_response.reason = REFUSE_SYNCING; /* Its clock may have forgotten, too. */
    }
    send_message(timestamps->env, from, &answer);
}

static void on_told(struct timestamps *timestamps, uint16_t from, const struct message *told)
{
    struct env *env = timestamps->env;
    struct stamping *stamping = map_get(&timestamps->all, told->request);

    if (told->timestamp_response.newest_epoch > env->newest_epoch) {
        report_newer_epoch(env, from, told->partition, told->timestamp_response.newest_epoch);
        return; /* Others may own the keys by now: once we know them all are asked again. */
    }
    if (stamping != NULL && stamping->epoch == env->newest_epoch) {
        stamping->told[from] = told->timestamp_response.reason == 0 ? TOLD_CLOCK : TOLD_NO_CLOCK;
        stamp_look(timestamps, stamping);
    }
}

void timestamps_on_message(struct timestamps *timestamps, uint16_t from,
                           const struct message *message)
{
    if (message->type == MESSAGE_TIMESTAMP) {
        on_ask(timestamps, from, message);
    } else {
        on_told(timestamps, from, message);
    }
}

/* -- Time and members. */

static bool is_due(const struct timestamps *timestamps, const struct stamping *stamping)
{
    return stamping->wake_ns <= timestamps->env->now.ns ||
           stamping->epoch != timestamps->env->newest_epoch;
}

uint64_t timestamps_deadline_ns(const void *context)
{
    const struct timestamps *timestamps = context;
    uint64_t deadline = UINT64_MAX;

    if (timestamps->all.count == 0) {
        return deadline; /* Asked for after every step. */
    }
    MAP_FOR (i, &timestamps->all) {
        const struct stamping *stamping = timestamps->all.slots[i].value;
        deadline =
            MIN(deadline, stamping->epoch != timestamps->env->newest_epoch ? 0 : stamping->wake_ns);
    }
    return deadline;
}

static int id_compare(const void *a, const void *b)
{
    uint64_t left = *(const uint64_t *)a, right = *(const uint64_t *)b;

    return (left > right) - (left < right);
}

static void on_time(struct timestamps *timestamps, struct stamping *stamping)
{
    struct env *env = timestamps->env;

    if (stamping->deadline_ns <= env->now.ns) {
        sort_partitions(timestamps, stamping);
        stamp_done(timestamps, stamping);
        return;
    }
    if (stamping->epoch != env->newest_epoch) { /* Owners have changed. */
        stamp_ask(timestamps, stamping);
    }
    stamp_arm(stamping, env->now.ns);
    stamp_look(timestamps, stamping);
}

void timestamps_on_timer(void *context)
{
    struct timestamps *timestamps = context;
    uint64_t *due = ARENA_ARRAY(&timestamps->env->step, uint64_t, timestamps->all.count);
    uint32_t count = 0;

    MAP_FOR (i, &timestamps->all) {
        const struct stamping *stamping = timestamps->all.slots[i].value;
        if (is_due(timestamps, stamping)) {
            due[count++] = stamping->id;
        }
    }
    if (count > 1) {
        qsort(due, count, sizeof(*due), id_compare);
    }
    for (uint32_t i = 0; i < count; i++) {
        struct stamping *stamping = map_get(&timestamps->all, due[i]);
        if (stamping != NULL && is_due(timestamps, stamping)) { /* Others may have ended it. */
            on_time(timestamps, stamping);
        }
    }
}

void timestamps_on_member(struct timestamps *timestamps, uint16_t member, bool live)
{
    MAP_FOR (i, &timestamps->all) { /* With the next timer: ask it, or see who is left. */
        struct stamping *stamping = timestamps->all.slots[i].value;
        bool matters = live || stamping->told[member] == TOLD_NOTHING;
        stamping->epoch = matters ? 0 : stamping->epoch;
    }
}

void timestamps_on_unsupported(struct timestamps *timestamps, uint16_t member)
{
    MAP_FOR (i, &timestamps->all) { /* With the next timer: see who is left. */
        struct stamping *stamping = timestamps->all.slots[i].value;
        if (stamping->told[member] == TOLD_NOTHING) {
            stamping->told[member] = TOLD_NO_CLOCK;
            stamping->wake_ns = 0;
        }
    }
}

void timestamps_drain(struct timestamps *timestamps)
{
    MAP_FOR (i, &timestamps->all) {
        struct stamping *stamping = timestamps->all.slots[i].value;
        stamping->deadline_ns = MIN(stamping->deadline_ns, timestamps->env->drain_ns);
        stamping->half_ns = MIN(stamping->half_ns, stamping->deadline_ns);
        stamping->wake_ns = MIN(stamping->wake_ns, stamping->deadline_ns);
    }
}

void timestamps_on_resume(struct timestamps *timestamps, uint64_t slept_ns)
{
    MAP_FOR (i, &timestamps->all) {
        struct stamping *stamping = timestamps->all.slots[i].value;
        stamping->deadline_ns += slept_ns;
        stamping->half_ns += slept_ns;
        stamping->hurry_ns += slept_ns;
        stamping->wake_ns += slept_ns;
    }
}

/* tests/unit/txn/scheduler/scheduler_world.h - three schedulers in virtual time, above a fake
 * commit protocol.
 *
 * This file defines txn_read, txn_commit and coordinator_start, so the linker takes
 * none of them from the libraries. The fake has one store of counters and receipts. A commit holds
 * locks for COMMIT_MS, and conflicts with a lock, with a receipt, or with a change of a key that it
 * has read.
 *
 * A program is a verb and one letter per key:
 *
 *     i  increment the keys, and output the last value     g  read the keys
 *     a  increment the keys, then abort                    w  read the stamps of the keys
 *     y  yield for ever                                    m  read WIDE_KEYS numbered keys
 *     d  read WIDE_KEYS numbered keys in turn, and then increment the keys
 *     o  increment the keys, once `lacks_fibers` is false
 *
 * Each output is followed by `output_padding` zero bytes. */
#pragma once

#include "base/hash.h"
#include "base/time_units.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/snitch.h"
#include "quorum/record/key.h"
#include "quorum/record/message.h"
#include "quorum/vnode/vnodes.h"
#include "ring/placement/place.h"
#include "txn/commit/commit.h"
#include "txn/commit/read.h"
#include "txn/commit/read_ahead.h"
#include "txn/scheduler/scheduler.h"
#include "txn/scheduler/view.h"

#include "tests/lib/unit.h"

enum {
    NODES = 3,
    TICK_NS = 250000,
    COMMIT_MS = 4,
    TIMEOUT_MS = 400,
    TIME_MAX_MS = 2000,
    RESULTS_MAX = 20000,
    WIDE_KEYS = 100000,
};

struct cell {
    uint8_t type;
    uint64_t version;
    struct bytes bytes;
    int64_t expiry_ms;
    uint16_t lock; /* 1 + the coordinator; 0: none. */
};

/* A message, a read or a commit that is in flight. */
struct event {
    struct list link;
    uint64_t at_ns;
    uint16_t from, to;
    struct message *message;
    struct bytes key;
    struct txn_read_waiter reader;
    struct txn_access *accesses;
    uint32_t count;
    struct txn_commit_waiter committer;
    uint16_t blocker;
};

struct outcome_of_request {
    bool done, replayed;
    enum outcome outcome;
    uint64_t value;
};

struct test_node {
    struct options config;
    struct env env;
    struct vnodes vnodes; /* All are ready. */
    struct txn_scheduler scheduler;
};

static struct {
    struct place place;
    struct arena arena;
    struct test_node nodes[NODES];
    struct map cells;
    struct list events;
    uint64_t now_ns;
    struct outcome_of_request results[RESULTS_MAX];
    unsigned started, finished;
    unsigned executions, commits, commits_in_flight, reads, reads_in_flight, reads_in_flight_max;
    unsigned wide_keys, commit_ms; /* WIDE_KEYS and COMMIT_MS unless a test changes them. */
    size_t key_padding;            /* The zero bytes that follow the letter of a key. */
    size_t output_padding;
    struct bytes letter_keys[256];
    bool slow_reads, loses_results, lacks_fibers;
    bool reads_ahead;                             /* txn_read_ahead begins a lookup. */
    const uint8_t *prefetched[PREFETCH_KEYS_MAX]; /* The keys of the latest txn_prefetch. */
    unsigned prefetched_lookups;                  /* The calls of txn_read_ahead for those. */
    uint64_t cached_ns;   /* From this time on, no read is slow; 0: never. */
    unsigned read_ms;     /* What a slow read takes beyond one tick. */
    unsigned work_ms;     /* What each call of a program adds to the clock. */
    uint64_t clock_ns;    /* When the last such call ended. */
    enum outcome failure; /* Of every commit that touches `failing_key`. */
    char failing_key;
    void (*on_result)(unsigned node);
} world;

static inline struct bytes letter_key(char letter)
{
    struct bytes *key = &world.letter_keys[(uint8_t)letter];

    if (key->size == 0) {
        uint8_t *name = arena_alloc_zero(&world.arena, 1 + world.key_padding);
        name[0] = (uint8_t)letter;
        *key = key_encode(&world.arena, 0, (struct bytes){name, 1 + world.key_padding});
    }
    return *key;
}

static inline struct cell *cell_of(struct bytes key)
{
    struct cell *cell = map_get(&world.cells, hash_xxh3(key));

    if (cell == NULL) {
        cell = arena_alloc_zero(&world.arena, sizeof(*cell));
        map_set(&world.cells, hash_xxh3(key), cell);
    }
    return cell;
}

static inline uint64_t counter_in(struct bytes bytes)
{
    return bytes.size >= 8 ? be64_at(bytes.data) : 0;
}

static inline uint64_t stored(char letter)
{
    return counter_in(cell_of(letter_key(letter))->bytes);
}

static inline struct event *add_event(uint16_t from, uint64_t delay_ns)
{
    struct event *event = arena_alloc_zero(&world.arena, sizeof(*event));

    *event = (struct event){.at_ns = world.now_ns + delay_ns, .from = from, .to = from};
    list_push_back(&world.events, &event->link);
    return event;
}

static inline uint16_t self_of(const void *node)
{
    return ((const struct test_node *)node)->env.options.self;
}

/* -- The fake protocol. */

static inline void answer_read(struct bytes key, struct txn_read_waiter waiter)
{
    const struct cell *cell = cell_of(key);
    const struct txn_read_result result = {.record = {.key = key,
                                                      .live = cell->version != 0,
                                                      .type = cell->type,
                                                      .value = cell->bytes,
                                                      .expiry_ms = cell->expiry_ms,
                                                      .stamp.timestamp = cell->version}};

    world.reads_in_flight--;
    waiter.on_read(waiter.context, waiter.token, &result);
}

void txn_read(struct txn_protocol *protocol, struct bytes key, uint64_t deadline_ns,
              struct txn_read_waiter waiter)
{
    ck_assert(deadline_ns > world.now_ns);
    world.reads++;
    world.reads_in_flight++;
    world.reads_in_flight_max = MAX(world.reads_in_flight_max, world.reads_in_flight);
    if (!world.slow_reads || (world.cached_ns != 0 && world.now_ns >= world.cached_ns)) {
        answer_read(key, waiter);
        return;
    }
    struct event *event = add_event(self_of(protocol), TICK_NS + world.read_ms * NS_PER_MS);
    event->key = arena_copy_bytes(&world.arena, key);
    event->reader = waiter;
}

void txn_prefetch(const struct txn_protocol *protocol, const struct bytes *keys, uint32_t count)
{
    (void)protocol;
    ck_assert_uint_le(count, PREFETCH_KEYS_MAX);
    for (uint32_t i = 0; i < PREFETCH_KEYS_MAX; i++) {
        world.prefetched[i] = i < count ? keys[i].data : NULL;
    }
}

bool txn_read_ahead(struct txn_protocol *protocol, struct bytes key)
{
    (void)protocol;
    for (uint32_t i = 0; i < PREFETCH_KEYS_MAX; i++) {
        world.prefetched_lookups += world.prefetched[i] == key.data;
    }
    if (world.reads_ahead) {
        world.cached_ns = world.now_ns + 1 + world.read_ms * NS_PER_MS;
    }
    return world.reads_ahead;
}

void txn_read_latest(struct txn_protocol *protocol, struct bytes key, uint64_t deadline_ns,
                     struct txn_read_waiter waiter)
{
    txn_read(protocol, key, deadline_ns, waiter);
}

void txn_read_range(struct txn_protocol *protocol, struct bytes key, struct txn_range range,
                    bool wants_latest, uint64_t deadline_ns, struct txn_read_waiter waiter)
{
    (void)protocol, (void)key, (void)range, (void)wants_latest, (void)deadline_ns, (void)waiter;
    ck_abort_msg("no record of this world has an omitted value");
}

void txn_commit(struct txn_protocol *protocol, struct txn_accesses source, uint64_t deadline_ns,
                struct txn_commit_waiter waiter)
{
    struct event *event = add_event(self_of(protocol), (uint64_t)world.commit_ms * NS_PER_MS);

    (void)deadline_ns;
    world.commits_in_flight++;
    uint32_t count = source.count;
    struct txn_access *accesses = ARENA_ARRAY(&world.arena, struct txn_access, count);
    for (uint32_t i = 0; i < count; i++) {
        accesses[i] = *source.at(source.context, i);
    }
    event->accesses = accesses;
    event->count = count;
    event->committer = waiter;
    event->blocker = QUORUM_MEMBER_NONE;
    for (uint32_t i = 0; i < count; i++) {
        uint16_t lock = cell_of(accesses[i].read.key)->lock;
        if (lock != 0) {
            event->blocker = (uint16_t)(lock - 1);
        }
    }
    for (uint32_t i = 0; event->blocker == QUORUM_MEMBER_NONE && i < count; i++) {
        cell_of(accesses[i].read.key)->lock = accesses[i].writes ? (uint16_t)(event->from + 1) : 0;
    }
}

static inline void end_commit(const struct event *event)
{
    uint32_t *stale = ARENA_ARRAY(&world.arena, uint32_t, event->count);
    struct txn_refusal *refusals = arena_alloc_zero(&world.arena, event->count * sizeof(*refusals));
    struct txn_commit_result result = {.stale = stale, .blocker = event->blocker};

    for (uint32_t i = 0; i < event->count; i++) {
        const struct txn_access *access = &event->accesses[i];
        struct cell *cell = cell_of(access->read.key);
        if (event->blocker != QUORUM_MEMBER_NONE ||
            (!access->blind && cell->version != access->read.stamp.timestamp)) {
            result.outcome = OUTCOME_CONFLICT;
            stale[result.stale_count++] = i;
        }
        if (key_is_job(access->read.key) && cell->version != 0) {
            result.outcome = OUTCOME_CONFLICT;
            refusals[i] = (struct txn_refusal){true, true, cell->bytes};
            result.refusals = refusals;
        }
        if (event->blocker == QUORUM_MEMBER_NONE) {
            cell->lock = 0;
        }
        if (world.failing_key != 0 &&
            bytes_equal(access->read.key, letter_key(world.failing_key))) {
            result.outcome = world.failure;
            result.partition = partition_of_key(&world.nodes[0].env, access->read.key);
        }
    }
    for (uint32_t i = 0; result.outcome == OUTCOME_DONE && i < event->count; i++) {
        const struct txn_access *access = &event->accesses[i];
        struct cell *cell = cell_of(access->read.key);
        if (access->writes) {
            cell->bytes = arena_copy_bytes(&world.arena, access->write.value);
            cell->expiry_ms = access->write.expiry_ms;
            cell->version++;
        }
    }
    world.commits_in_flight--;
    world.commits += result.outcome == OUTCOME_DONE;
    event->committer.on_done(event->committer.context, event->committer.token, &result);
}

uint64_t txn_commit_memory(uint32_t keys_count, uint32_t written_count)
{
    (void)written_count;
    return keys_count * sizeof(struct txn_access);
}

/* A plain write changes the key's version at once. */
void coordinator_start(struct coordinator *coordinator, const struct op *op, struct callback waiter)
{
    (void)coordinator, (void)waiter;
    cell_of(op->key)->version++;
}

/* -- The node above the scheduler. */

static inline struct bytes wide_key(struct arena *arena, uint32_t index)
{
    return key_encode(arena, 0, (struct bytes){(const uint8_t *)&index, sizeof(index)});
}

/* Read the numbered keys, and go on where the previous call has stopped. Return true at the end. */
static inline bool read_in_turn(struct txn_view *view)
{
    uint32_t *next = txn_view_continuation(view);
    struct txn_value value;

    if (next == NULL) {
        next = arena_alloc_zero(txn_view_arena(view), sizeof(*next));
        txn_view_set_continuation(view, (struct txn_continuation){.state = next});
    }
    while (*next < world.wide_keys &&
           txn_view_get(view, wide_key(txn_view_arena(view), *next), &value) == TXN_GET_ABSENT) {
        ++*next;
    }
    return *next == world.wide_keys;
}

static inline uint64_t read_clock(void)
{
    return MAX(world.now_ns, world.clock_ns);
}

static inline enum txn_execution execute(void *context, struct bytes program, struct txn_view *view,
                                         struct buf *output)
{
    char verb = (char)program.data[0];
    uint8_t number[8] = {0};

    (void)context;
    world.executions++;
    world.clock_ns = read_clock() + world.work_ms * NS_PER_MS;
    if (verb == 'o' && world.lacks_fibers) {
        txn_view_await_others(view);
        return TXN_EXECUTION_YIELD;
    }
    if (verb == 'd' && !read_in_turn(view)) {
        return TXN_EXECUTION_YIELD;
    }
    /* The first pass only reads, so that the program can begin again after it has yielded. */
    uint32_t count = verb == 'm' ? world.wide_keys : (uint32_t)program.size - 1;
    for (uint32_t step = 0; step < 2 * count; step++) {
        uint32_t i = step % count;
        struct bytes key =
            verb == 'm' ? wide_key(txn_view_arena(view), i) : letter_key((char)program.data[i + 1]);
        struct txn_value value = {0};
        struct txn_stamp stamp = {0};
        enum txn_get found =
            verb == 'w' ? txn_view_stamp(view, key, &stamp) : txn_view_get(view, key, &value);
        if (found == TXN_GET_NOT_LOADED || found == TXN_GET_FAILED) {
            return TXN_EXECUTION_YIELD;
        }
        be64_set(number, verb == 'w' ? stamp.timestamp : counter_in(value.bytes));
        if (step >= count && strchr("iaydo", verb) != NULL) {
            be64_set(number, be64_at(number) + 1);
            txn_view_put(view, key, &(struct txn_value){.bytes = {number, 8}});
        }
    }
    buf_put(output, number, verb == 'y' ? 0 : 8);
    buf_put(output, arena_alloc_zero(txn_view_arena(view), world.output_padding),
            world.output_padding);
    return verb == 'y'   ? TXN_EXECUTION_YIELD
           : verb == 'a' ? TXN_EXECUTION_ABORT
                         : TXN_EXECUTION_DONE;
}

static inline void on_done(void *context, uint64_t id, const void *answer)
{
    const struct txn_result *result = answer;

    ck_assert(!world.results[id].done);
    world.results[id] = (struct outcome_of_request){true, result->replayed, result->outcome,
                                                    counter_in(result->output)};
    world.finished++;
    if (world.on_result != NULL) {
        world.on_result(self_of(context));
    }
}

static inline void on_send(void *context, uint16_t member, const struct message *message)
{
    if (message->type != MESSAGE_TXN_RESULT || !world.loses_results) {
        struct event *event = add_event(self_of(context), TICK_NS);
        event->to = member;
        event->message = message_copy(message, &world.arena);
    }
}

static inline void set_time(uint64_t now_ns)
{
    world.now_ns = now_ns;
    for (unsigned i = 0; i < NODES; i++) {
        env_set_now(&world.nodes[i].env, (struct now){now_ns, (int64_t)(now_ns / NS_PER_MS)});
    }
}

/* Create the nodes. Each partition has `n` replicas. */
static inline void world_init(uint8_t n)
{
    static const struct ring_member members[] = {
        {.name = "n1", .weight = 1}, {.name = "n2", .weight = 1}, {.name = "n3", .weight = 1}};

    memset(&world, 0, sizeof(world));
    arena_init(&world.arena, 65536);
    world.wide_keys = WIDE_KEYS;
    world.commit_ms = COMMIT_MS;
    list_init(&world.events);
    place_init(&world.place, members, NODES, 1024, n, NULL);
    for (uint16_t i = 0; i < NODES; i++) {
        struct test_node *node = &world.nodes[i];
        node->config = (struct options){
            .n = n,
            .r = (uint8_t)(n / 2 + 1),
            .w = (uint8_t)(n / 2 + 1),
            .requests_max = 1000,
            .max_value_bytes = 1024,
            .txn_keys_max = WIDE_KEYS,
            .txn_bytes_max = 1 << 24,
            .txn_time_max_ms = TIME_MAX_MS,
            .txn_token_ttl_s = 5,
        };
        const struct quorum_options options = {
            .self = i,
            .members_count = NODES,
            .partitions_count = 1024,
            .hash_seed = i,
            .place = &world.place,
            .clock_ns = read_clock,
            .io = {.context = node, .send = on_send, .txn_execute = execute},
        };
        env_init(&node->env, &node->config, &options, (struct dispatcher){0});
        node->vnodes = (struct vnodes){
            .env = &node->env,
            .partitions = arena_alloc_zero(&world.arena, 1024 * sizeof(struct vnode))};
        txn_scheduler_init(&node->scheduler, &node->vnodes, NULL, (struct txn_protocol *)node);
        for (uint16_t peer = 0; peer < NODES; peer++) {
            member_set_reach(&node->env, peer, REACH_LIVE, true /* fresh */);
        }
    }
    set_time(1000ULL * NS_PER_MS);
}

static inline void world_release(void)
{
    for (unsigned i = 0; i < NODES; i++) {
        txn_scheduler_release(&world.nodes[i].scheduler);
        env_release(&world.nodes[i].env);
    }
    map_release(&world.cells);
    place_release(&world.place);
    arena_release(&world.arena);
}

static inline void tick(void)
{
    set_time(read_clock() + TICK_NS);
    LIST_FOR_SAFE (item, after, &world.events) {
        struct event *event = CONTAINER_OF(item, struct event, link);
        if (event->at_ns > world.now_ns) {
            continue;
        }
        list_remove(item);
        struct env *env = &world.nodes[event->to].env;
        if (event->message != NULL && event->message->type == MESSAGE_PROBE) {
            snitch_on_probe(env, event->from, event->message);
        } else if (event->message != NULL) {
            txn_scheduler_on_message(&world.nodes[event->to].scheduler, event->from,
                                     event->message);
        } else if (event->reader.on_read != NULL) {
            answer_read(event->key, event->reader);
        } else {
            end_commit(event);
        }
    }
    for (unsigned i = 0; i < NODES; i++) {
        arena_reset(&world.nodes[i].env.step);
        timers_run(world.nodes[i].env.timers, world.nodes[i].env.now);
    }
}

/* Tell `node` that `member` has become live, suspect or down. */
static inline void set_reach(unsigned node, uint16_t member, enum reach reach)
{
    struct env *env = &world.nodes[node].env;
    struct member_change change = {.member = member, .was_live = env->members[member].live};

    member_set_reach(env, member, reach, false /* fresh */);
    pending_on_member(env, change);
    txn_scheduler_on_member(&world.nodes[node].scheduler, member, false /* reconnected */);
}

static inline void run_ms(unsigned ms)
{
    for (uint64_t end_ns = world.now_ns + (uint64_t)ms * NS_PER_MS; world.now_ns < end_ns;) {
        tick();
    }
}

/* Run until every request has its result. */
static inline void run_to_end(void)
{
    for (unsigned ticks = 0; world.finished < world.started; ticks++) {
        ck_assert_uint_lt(ticks, 100000);
        tick();
    }
}

/* Start a request, and return the place of its result. */
static inline const struct outcome_of_request *start_request(unsigned node,
                                                             struct txn_request request)
{
    ck_assert_uint_lt(world.started, RESULTS_MAX);
    unsigned id = world.started++;

    request.timeout_ms = TIMEOUT_MS;
    request.read_only = strchr("gwm", request.program.data[0]) != NULL;
    txn_scheduler_start(&world.nodes[node].scheduler, &request,
                        (struct callback){on_done, &world.nodes[node], id});
    return &world.results[id];
}

/* Return a request that declares all keys of its program. */
static inline struct txn_request request_of(const char *program)
{
    uint32_t count = (uint32_t)strlen(program) - 1;
    struct bytes *keys = ARENA_ARRAY(&world.arena, struct bytes, count);

    for (uint32_t i = 0; i < count; i++) {
        keys[i] = letter_key(program[i + 1]);
    }
    return (struct txn_request){.program = bytes_of(program), .keys = keys, .keys_count = count};
}

static inline const struct outcome_of_request *start(unsigned node, const char *program)
{
    return start_request(node, request_of(program));
}

static inline struct quorum_stats stats_of(unsigned node)
{
    return world.nodes[node].env.stats;
}

static inline uint64_t retries(void)
{
    return stats_of(0).txn_retries + stats_of(1).txn_retries + stats_of(2).txn_retries;
}

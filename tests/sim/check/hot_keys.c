#include "tests/sim/check/hot_keys.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/time_units.h"
#include "tests/sim/check/refusals.h"
#include "tests/sim/sim.h"
#include "tests/sim/world/state.h"

enum {
    READERS_COUNT = 3,
    WRITERS_COUNT = 24, /* The limit on writes in flight, which keeps the load within capacity. */
    CLIENTS_COUNT = READERS_COUNT + WRITERS_COUNT,
    READS_MAX = 16,
    BEGIN_MS = 3000,
    FINISH_MAX_MS = 60000,
    INTERVAL_MIN_US = 1500,
    WRITE_LINK_BYTES = 4000, /* The bandwidth that is set aside for one write and its reads. */
    FIELDS_COUNT = 200,
    LARGE_CHUNK_KEYS = 100,
    /* A read is forwarded, and waits for an earlier one. Each takes two queries and a write-back.
     */
    READ_ROUNDS_MAX = 8,
};

enum write_kind {
    SET,
    SET_LARGE,
    SET_TWO_KEYS,
    INCREMENT,
    SET_FIELD,
    PUSH,
    ADD_MEMBER,
    SET_SIBLING
};

#define SCANS "SCAN 0", "KEYS *", "DBSIZE"

/* Beside a GET in the linearizable database, no read changes the number with which the value
 * begins. The first kind has no transactions. */
static const struct kind {
    enum write_kind write;
    unsigned database;
    const char *reads[READS_MAX];
} KINDS[] = {
    {SET, HOT_KEYS_DATABASE, {"GET hot", "STRLEN hot", "GETRANGE hot 1 3", "RF.GET hot", SCANS}},
    {SET,
     HOT_KEYS_DATABASE,
     {"APPEND hot x", "GET hot", "COPY hot other REPLACE", "EXPIRE hot 100000", "MGET hot other",
      "EVAL \"return redis.call('append', KEYS[1], 'x')\" 1 hot"}},
    {SET, HOT_KEYS_DATABASE, {"EVAL \"return redis.call('append', 'hot', 'x')\" 0", "GET hot"}},
    {SET_LARGE, HOT_KEYS_DATABASE, {"GET hot", "GETRANGE hot 1 3", "MGET hot other", SCANS}},
    {SET_TWO_KEYS,
     HOT_KEYS_DATABASE,
     {"MGET hot other", "EXISTS hot other", "MSET hot 0 other 0", "DEL hot other", "SET hot 0 GET",
      "SET hot 0", "FLUSHDB", SCANS}},
    {INCREMENT, HOT_KEYS_DATABASE, {"GET hot", "MGET other hot", "COPY hot other REPLACE", SCANS}},
    {SET_FIELD,
     HOT_KEYS_DATABASE,
     {"HGETALL hot", "HGET hot 1", "HLEN hot", "HSCAN hot 0", "HDEL hot 2", SCANS}},
    {PUSH, HOT_KEYS_DATABASE, {"LRANGE hot -20 -1", "LPOP hot", "LMOVE hot other LEFT RIGHT"}},
    {SET_SIBLING, HOT_KEYS_DATABASE, {"RF.GET hot", "GET hot", "MGET hot other", SCANS}},
    {SET_TWO_KEYS,
     HOT_KEYS_QUORUM_DATABASE,
     {"MGET hot other", "GET hot", "EXPIRE hot 100000", "DEL hot", SCANS}},
    {INCREMENT, HOT_KEYS_QUORUM_DATABASE, {"GET hot", "EXPIRE hot 100000", "DEL hot", SCANS}},
    {ADD_MEMBER, HOT_KEYS_QUORUM_DATABASE, {"SMEMBERS hot", "SCARD hot", "SREM hot 1", SCANS}},
};

enum state { CLOSED, CONNECTING, SELECTING, IDLE, READING, READING_CONTEXT, WRITING };

struct hot_client {
    enum state state;
    unsigned node;
    uint64_t connection;
    struct resp_client parser;
    struct command command;
    /* A write has its number, from 1. A read has the `acknowledged` of the time when it was sent.
     */
    uint64_t number;
};

struct sim_hot_keys {
    struct prng prng;
    struct sim_event tick;
    struct arena arena;
    const struct kind *kind;
    unsigned reads_count; /* The run uses so many reads of its kind. */
    unsigned first_node, writing_nodes_count;
    uint64_t interval_ns;
    uint64_t writes_count;
    uint64_t acknowledged; /* The highest number of an acknowledged SET, or the highest counter. */
    struct map overlaps;   /* The number of a SET -> `writes_count` at its acknowledgement. */
    struct hot_client clients[CLIENTS_COUNT]; /* The readers come first. */
};

/* -- Commands. */

static void send_line(struct sim *sim, struct hot_client *client, enum state state,
                      const char *line)
{
    struct sim_hot_keys *hot = sim->hot_keys;

    client->state = state;
    client->command = (struct command){
        .kind = COMMAND_OTHER,
        .name = state == READING ? line : "a writer of a hot key",
        .is_unrepeatable =
            hot->kind->database == HOT_KEYS_QUORUM_DATABASE || hot->kind->write == SET_SIBLING,
        .sent_ns = sim->now_ns,
    };
    net_send(sim, client->connection, bytes_of(arena_printf(&hot->arena, "%s\r\n", line)));
}

static const char *write_line(struct sim_hot_keys *hot, unsigned number)
{
    switch (hot->kind->write) {
    case SET:
        return arena_printf(&hot->arena, "SET hot %u", number);
    case SET_LARGE:
        return arena_printf(&hot->arena, "SET hot %0*u", HOT_KEYS_LARGE_BYTES + 1, number);
    case SET_TWO_KEYS:
        return arena_printf(&hot->arena, "SET %s %u", number % 2 == 0 ? "hot" : "other", number);
    case INCREMENT:
        return "INCR hot";
    case SET_FIELD:
        return arena_printf(&hot->arena, "HSET hot %u %050u", number % FIELDS_COUNT, number);
    case PUSH:
        return arena_printf(&hot->arena, "RPUSH hot %050u", number);
    case ADD_MEMBER:
        return arena_printf(&hot->arena, "SADD hot %u", number % 8);
    default:
        return "RF.GET hot";
    }
}

/* A writer keeps to the nodes of the writers as long as they run. */
static void connect(struct sim *sim, unsigned index)
{
    struct sim_hot_keys *hot = sim->hot_keys;
    struct hot_client *client = &hot->clients[index];

    client->node = (hot->first_node + index % hot->writing_nodes_count) % sim->swarm.shape.nodes;
    if (index < READERS_COUNT || !node_is_up(sim, client->node)) {
        client->node = (unsigned)prng_below(&hot->prng, sim->swarm.shape.nodes);
    }
    resp_client_clear(&client->parser);
    client->state = CONNECTING;
    client->connection =
        net_connect(sim, HOT_KEYS_FIRST_CLIENT + index, client->node, LISTENER_STANDALONE);
}

static void disconnect(struct sim *sim, struct hot_client *client)
{
    net_close(sim, client->connection);
    client->state = CLOSED;
}

static void send_write(struct sim *sim)
{
    struct sim_hot_keys *hot = sim->hot_keys;

    for (unsigned i = 0; i < WRITERS_COUNT; i++) {
        unsigned index = READERS_COUNT + (unsigned)((hot->writes_count + i) % WRITERS_COUNT);
        struct hot_client *client = &hot->clients[index];
        if (client->state == CLOSED) {
            connect(sim, index);
        } else if (client->state == IDLE) {
            client->number = ++hot->writes_count;
            send_line(sim, client, hot->kind->write == SET_SIBLING ? READING_CONTEXT : WRITING,
                      write_line(hot, (unsigned)client->number));
            return;
        }
    }
}

static void send_read(struct sim *sim)
{
    struct sim_hot_keys *hot = sim->hot_keys;
    unsigned index = (unsigned)prng_below(&hot->prng, READERS_COUNT);
    struct hot_client *client = &hot->clients[index];

    if (client->state == CLOSED) {
        connect(sim, index);
    } else if (client->state == IDLE && prng_chance(&hot->prng, 4)) {
        disconnect(sim, client);
    } else if (client->state == IDLE) {
        client->number = hot->acknowledged;
        send_line(sim, client, READING, hot->kind->reads[prng_below(&hot->prng, hot->reads_count)]);
    }
}

static void tick_run(struct sim *sim, struct sim_event *event)
{
    struct sim_hot_keys *hot = sim->hot_keys;

    arena_reset(&hot->arena);
    send_write(sim);
    if (!sim->faults_ended && prng_chance(&hot->prng, 3)) {
        send_read(sim);
    }
    sim_after(sim, event, hot->interval_ns);
}

/* -- Replies. */

static void on_written(struct sim_hot_keys *hot, const struct hot_client *client,
                       const struct resp_value *reply)
{
    if (hot->kind->write == INCREMENT) {
        hot->acknowledged = MAX(hot->acknowledged, (uint64_t)reply->integer);
    } else if (hot->kind->write == SET) {
        hot->acknowledged = MAX(hot->acknowledged, client->number);
        (void)map_set(&hot->overlaps, client->number,
                      (void *)(uintptr_t)hot->writes_count); /* NOLINT: the map stores a number. */
    }
}

/* Concurrent SETs take effect in any order. A value is stale only if its SET had been acknowledged
 * before another one was sent, which was in turn acknowledged before the GET. */
static void check_get(struct sim *sim, const struct hot_client *client,
                      const struct resp_value *reply)
{
    struct sim_hot_keys *hot = sim->hot_keys;
    uint64_t value = 0;

    if (reply->type == RESP_BULK) {
        value = strtoull(arena_printf(&hot->arena, "%.*s", (int)reply->text.size,
                                      (const char *)reply->text.data),
                         NULL, 10);
    }
    bool is_stale = value < client->number;
    if (hot->kind->write == SET && value != 0) {
        uint64_t last_concurrent = (uintptr_t)map_get(&hot->overlaps, value);
        is_stale = last_concurrent != 0 && last_concurrent < client->number;
    }
    if (is_stale || value > hot->writes_count) {
        sim_fail(sim, CHECK_LINEARIZABLE,
                 "n%u returns %" PRIu64 " for a hot key after %" PRIu64 " was acknowledged",
                 client->node + 1, value, client->number);
    }
}

/* Return the longest time for a round trip and a sync. */
static uint64_t round_ns(const struct swarm *swarm)
{
    const struct layout *layout = &swarm->layout;
    uint64_t wan_ns =
        MAX(layout->delay_ns[0][1], MAX(layout->delay_ns[0][2], layout->delay_ns[1][2]));

    return 2 * (swarm->net.high + wan_ns) + swarm->disk_sync.high;
}

/* On a fast network, a read could take a hundred rounds before it timed out. The limit applies if
 * the read waits for no transaction, fault, move or bandwidth. */
static void check_rounds(struct sim *sim, const struct hot_client *client)
{
    const struct swarm *swarm = &sim->swarm;
    const struct kind *kind = sim->hot_keys->kind;
    bool is_plain = kind == &KINDS[0] || kind->database == HOT_KEYS_QUORUM_DATABASE;

    /* Excuse: The rounds of a read of a hot key are limited only in runs without transactions on
     * it, faults, moves or slow links. */
    if (!is_plain || client->command.name != kind->reads[0] || swarm->faults_any ||
        members_replicas_change(sim) || swarm->link_bytes_per_s > 0) {
        return;
    }
    /* A sync may have to wait for the one that is running. */
    uint64_t each_ns = round_ns(swarm) + swarm->disk_sync.high + swarm->disk_read.high;
    uint64_t rounds = (sim->now_ns - client->command.sent_ns) / each_ns;
    if (rounds > READ_ROUNDS_MAX) {
        sim_fail(sim, CHECK_ROUND_TRIPS, "%s took the time of %" PRIu64 " rounds on n%u",
                 client->command.name, rounds, client->node + 1);
    }
}

static void on_reply(struct sim *sim, struct hot_client *client, const struct resp_value *reply)
{
    struct sim_hot_keys *hot = sim->hot_keys;
    const struct resp_value *context = resp_field(reply, "context");
    enum state state = client->state;

    client->state = IDLE;
    refusals_check(sim, client->node, NULL, &client->command, reply);
    if (reply->type == RESP_ERROR) {
        disconnect(sim, client);
    } else if (state == READING_CONTEXT && (context == NULL || context->text.size == 0)) {
        send_line(sim, client, WRITING, "RF.SET hot 0");
    } else if (state == READING_CONTEXT) {
        send_line(sim, client, WRITING,
                  arena_printf(&hot->arena, "RF.SET hot 0 CONTEXT %.*s", (int)context->text.size,
                               (const char *)context->text.data));
    } else if (state == WRITING) {
        sim_mark(sim, MARK_HOT_KEY_WRITTEN);
        on_written(hot, client, reply);
    } else if (state == READING) {
        sim_mark(sim, MARK_HOT_KEY_READ);
        check_rounds(sim, client);
        /* Excuse: Of the reads of a hot key, only a linearizable `GET` has its value checked. */
        if (hot->kind->database == HOT_KEYS_DATABASE &&
            strcmp(client->command.name, "GET hot") == 0) {
            check_get(sim, client, reply);
        }
    }
}

static struct hot_client *client_of(struct sim *sim, unsigned index)
{
    return &sim->hot_keys->clients[index - HOT_KEYS_FIRST_CLIENT];
}

void hot_keys_on_bytes(struct sim *sim, unsigned index, struct bytes bytes)
{
    struct hot_client *client = client_of(sim, index);
    struct resp_value reply;
    enum err err = resp_client_feed(&client->parser, bytes);

    if (err == OK) {
        err = resp_client_next(&client->parser, &sim->hot_keys->arena, &reply);
    }
    if (err == OK && client->state != IDLE) {
        on_reply(sim, client, &reply);
    } else if (err != ERR_INCOMPLETE) {
        sim_fail(sim, CHECK_REPLY, "a client of a hot key has received an invalid or extra reply");
    }
}

void hot_keys_on_open(struct sim *sim, unsigned index)
{
    struct sim_hot_keys *hot = sim->hot_keys;

    send_line(sim, client_of(sim, index), SELECTING,
              arena_printf(&hot->arena, "SELECT %u", hot->kind->database));
}

void hot_keys_on_closed(struct sim *sim, unsigned index)
{
    client_of(sim, index)->state = CLOSED;
}

/* -- The run. */

/* Choose the time between two writes, so that several arrive during a round trip and a sync. */
static uint64_t draw_interval_ns(const struct swarm *swarm, struct prng *prng)
{
    uint64_t interval_ns = round_ns(swarm) / PICK(prng, 2, 4, 8);

    if (swarm->link_bytes_per_s > 0) {
        interval_ns = MAX(interval_ns, WRITE_LINK_BYTES * NS_PER_SECOND / swarm->link_bytes_per_s);
    }
    return MAX(interval_ns, INTERVAL_MIN_US * NS_PER_US);
}

void hot_keys_begin(struct sim *sim)
{
    if (!sim->swarm.has_hot_keys) {
        return;
    }
    struct sim_hot_keys *hot = sim->hot_keys = mem_alloc_zero(1, sizeof(*hot));
    prng_init(&hot->prng, sim->swarm.seed ^ 0x484f54ULL);
    hot->tick.run = tick_run;
    do {
        hot->kind = &KINDS[prng_below(&hot->prng, ARRAY_COUNT(KINDS))];
    } while (hot->kind->write == SET_LARGE && sim->swarm.link_bytes_per_s > 0);
    if (hot->kind->write == SET_LARGE) {
        /* Excuse: A hot key with large values is not tested on slow links or with tiny chunks. Each
         * write adds pages, whose tombstones stay until a rebuild ends, so the partition could be
         * copied more slowly than it grows. */
        sim->swarm.transfer_chunk_keys = LARGE_CHUNK_KEYS;
    }
    /* One read can help another, as when a transaction delays the writers. */
    bool has_all_reads = prng_chance(&hot->prng, 2);
    hot->reads_count = 1;
    while (has_all_reads && hot->kind->reads[hot->reads_count] != NULL) {
        hot->reads_count++;
    }
    hot->first_node = (unsigned)prng_below(&hot->prng, sim->swarm.shape.nodes);
    hot->writing_nodes_count = (unsigned)PICK(&hot->prng, 1, 1, 2, sim->swarm.shape.nodes);
    hot->interval_ns = draw_interval_ns(&sim->swarm, &hot->prng);
    arena_init(&hot->arena, 4096);
    map_init(&hot->overlaps);
    for (unsigned i = 0; i < CLIENTS_COUNT; i++) {
        resp_client_init(&hot->clients[i].parser, 1 << 20);
    }
    trace_line(&sim->trace, sim->now_ns,
               "hot key: %.20s in database %u every %" PRIu64 " us, through %u nodes from n%u",
               write_line(hot, 0), hot->kind->database, hot->interval_ns / NS_PER_US,
               hot->writing_nodes_count, hot->first_node + 1);
    sim_after(sim, &hot->tick, BEGIN_MS * NS_PER_MS);
}

/* Return whether the commands sent until `sent_ns` have been answered, and no partition is being
 * copied. Otherwise describe in `detail` what remains. */
static bool has_finished(struct sim *sim, uint64_t sent_ns, char *detail, size_t size)
{
    for (unsigned i = 0; i < CLIENTS_COUNT; i++) {
        const struct hot_client *client = &sim->hot_keys->clients[i];
        if (client->state > IDLE && client->command.sent_ns <= sent_ns) {
            (void)snprintf(detail, size, "n%u has not answered %s", client->node + 1,
                           client->command.name);
            return false;
        }
    }
    if (state_has_transfers(sim)) {
        (void)snprintf(detail, size, "a partition transfer has not ended");
        return false;
    }
    return members_settled(sim, detail, size);
}

static void wait_until_finished(struct sim *sim, uint64_t sent_ns)
{
    uint64_t max_ms = FINISH_MAX_MS + sim_copying_ms(sim);
    uint64_t until_ns = sim_awake_ns(sim) + max_ms * NS_PER_MS;
    char detail[sizeof(sim->detail)];

    while (sim->failed == CHECK_NONE && !has_finished(sim, sent_ns, detail, sizeof(detail))) {
        if (sim->now_ns >= until_ns) {
            sim_fail(sim, CHECK_LIVENESS, "beside a hot key, %d s after the faults ended: %s",
                     (int)(max_ms / 1000), detail);
        }
        sim_until(sim, sim->now_ns + 50 * NS_PER_MS);
    }
}

void hot_keys_finish(struct sim *sim)
{
    if (sim->hot_keys != NULL) {
        wait_until_finished(sim, sim->now_ns);
        sim_cancel(sim, &sim->hot_keys->tick);
        wait_until_finished(sim, UINT64_MAX);
    }
}

void hot_keys_release(struct sim *sim)
{
    struct sim_hot_keys *hot = sim->hot_keys;

    if (hot == NULL) {
        return;
    }
    sim_cancel(sim, &hot->tick);
    for (unsigned i = 0; i < CLIENTS_COUNT; i++) {
        resp_client_release(&hot->clients[i].parser);
    }
    map_release(&hot->overlaps);
    arena_release(&hot->arena);
    mem_free(hot);
}

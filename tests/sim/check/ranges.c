/* tests/sim/check/ranges.c - clients that scan and flush a database while others rename its keys.
 */
#include "tests/sim/check/ranges.h"

#include "base/time_units.h"
#include "ring/membership/feature_level.h"
#include "tests/sim/sim.h"

enum { CLIENTS_COUNT = 3, COMMANDS_COUNT_MAX = 60 };

/* Each script returns 0 if it has seen a state that no transaction leaves behind. */
#define SCRIPT(body)                                                                               \
    "EVAL \"local p = redis.call('GET', 'p') local t = 't' .. (p or '') " body "\" 0"
#define HAS_ONLY_T "return (p and #k == 1 and k[1] == t or not p and #k == 0) and 1 or 0"

static const char MOVE[] =
    SCRIPT("if not p then redis.call('MSET', 'p', 0, 't0', 'v') return 1 end "
           "if redis.call('EXISTS', t) == 0 then return 0 end "
           "redis.call('RENAME', t, 't' .. redis.call('INCR', 'p')) return 1");
/* The last database has at most one key that begins with `seat`. No key is read by name. */
static const char SEAT[] =
    "EVAL \"redis.call('SELECT', 15) local k = redis.call('KEYS', 'seat*') "
    "if #k == 0 then redis.call('SET', 'seat' .. redis.call('TIME')[2], 1) "
    "elseif #k == 1 then redis.call('DEL', k[1]) end return #k < 2 and 1 or 0\" 0";
static const char *const SCANS[] = {
    SCRIPT("local k = redis.call('KEYS', 't*') " HAS_ONLY_T),
    /* The other scans would conflict by p alone. */
    "EVAL \"local k = redis.call('KEYS', '*') return (#k == 0 or #k == 2) and 1 or 0\" 0",
    "EVAL \"local n = redis.call('DBSIZE') return (n == 0 or n == 2) and 1 or 0\" 0",
    "EVAL \"local c, n = '0', 0 repeat local r = redis.call('SCAN', c) c, n = r[1], n + #r[2] "
    "until c == '0' return (n == 0 or n == 2) and 1 or 0\" 0",
    "EVAL \"redis.call('FLUSHDB') return 1\" 0",
};

struct range_client {
    struct sim_event step;
    struct resp_client parser;
    uint64_t connection; /* 0: none. */
    const char *command; /* In flight, or NULL. */
    unsigned commands_count;
    bool has_selected;
};

struct sim_ranges {
    struct prng prng;
    struct arena arena;
    struct range_client clients[CLIENTS_COUNT];
    const char *suspect; /* A script that has returned 0 during the plain flush in flight. */
    bool is_half_flushed;
    bool has_seats; /* The clients send only SEAT. */
};

static const char FLUSH[] = "FLUSHDB";

/* The database holds no other keys. Those of caches.c are in 9 if the main database is 8. */
static unsigned database_of(const struct sim *sim)
{
    return sim->swarm.database == 10 ? 9 : 10;
}

static void send_line(struct sim *sim, struct range_client *client, const char *line)
{
    client->command = line;
    trace_line(&sim->trace, sim->now_ns, "range client %u < %s",
               (unsigned)(client - sim->ranges->clients), line);
    net_send(sim, client->connection, bytes_of(arena_printf(&sim->ranges->arena, "%s\r\n", line)));
}

static void disconnect(struct sim *sim, struct range_client *client)
{
    if (client->connection != 0) {
        net_close(sim, client->connection);
    }
    client->connection = 0;
}

static void run_step(struct sim *sim, struct sim_event *event)
{
    struct sim_ranges *ranges = sim->ranges;
    struct range_client *client = CONTAINER_OF(event, struct range_client, step);
    unsigned index = (unsigned)(client - ranges->clients);

    arena_reset(&ranges->arena);
    if (sim->faults_ended || client->commands_count++ >= COMMANDS_COUNT_MAX) {
        disconnect(sim, client);
    } else if (client->connection == 0) {
        resp_client_clear(&client->parser);
        client->has_selected = false;
        client->connection = net_connect(
            sim, RANGES_FIRST_CLIENT + index,
            (unsigned)prng_below(&ranges->prng, sim->swarm.shape.nodes), LISTENER_STANDALONE);
    } else if (ranges->has_seats) {
        send_line(sim, client, SEAT);
    } else if (index == 0 && prng_chance(&ranges->prng, 3)) {
        send_line(sim, client, FLUSH);
    } else if (index == CLIENTS_COUNT - 1 || prng_chance(&ranges->prng, 4)) {
        send_line(sim, client, MOVE);
    } else {
        send_line(sim, client, SCANS[prng_below(&ranges->prng, ARRAY_COUNT(SCANS))]);
    }
}

/* Judge what a script has seen, once it is known whether the flush beside it has succeeded. */
static void end_command(struct sim *sim, struct range_client *client, bool has_failed)
{
    struct sim_ranges *ranges = sim->ranges;

    /* Excuse: A plain flush that fails can stay half done, and transactions then see that. */
    ranges->is_half_flushed |= has_failed && client->command == FLUSH;
    client->command = NULL;
    if (ranges->suspect != NULL && ranges->clients[0].command != FLUSH &&
        !ranges->is_half_flushed &&
        !excuses_allow_ever(sim, ANOMALY_CHANGED_RECORD | ANOMALY_DISJOINT_QUORUMS,
                            (struct subject){0})) {
        sim_fail(sim, CHECK_SCAN, "a script has seen half of a transaction or of a flush: %s",
                 ranges->suspect);
    }
}

void ranges_on_bytes(struct sim *sim, unsigned index, struct bytes bytes)
{
    struct sim_ranges *ranges = sim->ranges;
    struct range_client *client = &ranges->clients[index - RANGES_FIRST_CLIENT];
    struct resp_value reply;
    enum err err = resp_client_feed(&client->parser, bytes);

    arena_reset(&ranges->arena);
    if (err == OK) {
        err = resp_client_next(&client->parser, &ranges->arena, &reply);
    }
    if (err == ERR_INCOMPLETE) {
        return;
    }
    if (err != OK || client->command == NULL) {
        sim_fail(sim, CHECK_REPLY, "a client that scans in scripts has an invalid or extra reply");
        return;
    }
    bool has_failed = reply.type == RESP_ERROR;
    trace_line(&sim->trace, sim->now_ns, "range client %u > %.*s", index - RANGES_FIRST_CLIENT,
               (int)(has_failed ? reply.text.size : 0),
               has_failed ? (const char *)reply.text.data : "");
    if (reply.type == RESP_INTEGER) {
        sim_mark(sim, MARK_RANGE_CHECKED);
        if (reply.integer == 0) {
            ranges->suspect = client->command;
        }
    }
    if (has_failed && !client->has_selected) {
        disconnect(sim, client);
    }
    client->has_selected = true;
    end_command(sim, client, has_failed);
    sim_after(sim, &client->step, around(&ranges->prng, (has_failed ? 50 : 3) * NS_PER_MS));
}

void ranges_on_open(struct sim *sim, unsigned index)
{
    send_line(sim, &sim->ranges->clients[index - RANGES_FIRST_CLIENT],
              arena_printf(&sim->ranges->arena, "SELECT %u", database_of(sim)));
}

void ranges_on_closed(struct sim *sim, unsigned index)
{
    struct range_client *client = &sim->ranges->clients[index - RANGES_FIRST_CLIENT];

    end_command(sim, client, true /* has_failed */);
    client->connection = 0;
    sim_cancel(sim, &client->step);
    sim_after(sim, &client->step, around(&sim->ranges->prng, 50 * NS_PER_MS));
}

void ranges_begin(struct sim *sim)
{
    struct prng prng;

    prng_init(&prng, sim->swarm.seed ^ 0x52414e4745ULL);
    if (!sim->swarm.has_scans || sim->swarm.has_consumer || sim->swarm.has_undo ||
        !prng_chance(&prng, 2) || swarm_feature_level(&sim->swarm) < FEATURE_LEVEL_3_0) {
        return;
    }
    struct sim_ranges *ranges = sim->ranges = mem_alloc_zero(1, sizeof(*ranges));
    ranges->has_seats =
        prng_chance(&prng, 2) && sim->swarm.database != 15 && sim->swarm.quorum_database != 15;
    ranges->prng = prng;
    arena_init(&ranges->arena, 1024);
    for (unsigned i = 0; i < CLIENTS_COUNT; i++) {
        ranges->clients[i].step.run = run_step;
        resp_client_init(&ranges->clients[i].parser, 1 << 20);
        sim_after(sim, &ranges->clients[i].step, 200 * NS_PER_MS);
    }
}

void ranges_release(struct sim *sim)
{
    if (sim->ranges == NULL) {
        return;
    }
    for (unsigned i = 0; i < CLIENTS_COUNT; i++) {
        sim_cancel(sim, &sim->ranges->clients[i].step);
        resp_client_release(&sim->ranges->clients[i].parser);
    }
    arena_release(&sim->ranges->arena);
    mem_free(sim->ranges);
}

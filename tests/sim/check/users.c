#include "tests/sim/check/users.h"

#include <inttypes.h>

#include "base/time_units.h"
#include "node/wiring.h"
#include "tests/sim/sim.h"

enum { CLIENTS_COUNT = 4, USERS_MAX = 128, REPLY_SIZE_MAX = 1 << 20 };
enum { THINK_MS = 400, GIVE_UP_MS = 20000 };
/* The default of users-max-stale-ms, and the drift of a node's monotonic clock in that time. */
enum { STALE_MAX_MS = 10000 + 1 };

enum awaited { AWAITS_NOTHING, AWAITS_CHANGE, AWAITS_SCRIPT, AWAITS_LIST };

struct users_client {
    struct sim_event step;
    struct resp_client parser;
    uint64_t connection; /* 0: none. */
    unsigned node;
    enum awaited awaited;
    unsigned user;   /* The number of the user that is being created. */
    uint64_t due_ns; /* The list must have the users that were acknowledged before this time. */
};

struct sim_users {
    struct prng prng;
    struct arena arena;
    struct users_client clients[CLIENTS_COUNT];
    uint64_t acknowledged_ns[USERS_MAX]; /* By the number of the user; 0: never. */
    unsigned count;
};

static void send_change(struct sim *sim, struct users_client *client)
{
    struct sim_users *users = sim->users;

    client->awaited = AWAITS_CHANGE;
    client->user = users->count++;
    trace_line(&sim->trace, sim->now_ns, "n%u is asked to create user %u", client->node + 1,
               client->user);
    net_send(sim, client->connection,
             bytes_of(arena_printf(&users->arena, "ACL SETUSER %u on >secret\r\n", client->user)));
}

/* A paused node gets the script only when it resumes. */
static void send_probe(struct sim *sim, struct users_client *client)
{
    const struct sim_node *node = &sim->nodes[client->node];
    uint64_t ready_ns = node_ready_ns(sim, client->node);

    client->awaited = AWAITS_SCRIPT;
    client->due_ns = MAX(ready_ns - MIN(ready_ns, STALE_MAX_MS * NS_PER_MS), node->boot_at_ns);
    /* Excuse: A node that knows no password when a command is sent may serve it in a minority. */
    if (node->core == NULL || !node->core->user_replication.names_users) {
        client->due_ns = 0;
    }
    net_send(sim, client->connection, BYTES_LITERAL("EVAL \"return 1\" 0\r\nACL USERS\r\n"));
}

static void run_step(struct sim *sim, struct sim_event *event)
{
    struct sim_users *users = sim->users;
    struct users_client *client = CONTAINER_OF(event, struct users_client, step);

    arena_reset(&users->arena);
    if (sim->faults_ended || client->awaited != AWAITS_NOTHING || prng_chance(&users->prng, 4)) {
        net_close(sim, client->connection);
        client->connection = 0;
        client->awaited = AWAITS_NOTHING;
    }
    if (sim->faults_ended) {
        return;
    }
    if (client->connection == 0) {
        resp_client_clear(&client->parser);
        client->node = (unsigned)prng_below(&users->prng, sim->swarm.shape.nodes);
        client->connection =
            net_connect(sim, USERS_FIRST_CLIENT + (unsigned)(client - users->clients), client->node,
                        LISTENER_STANDALONE);
        return;
    }
    if (users->count < USERS_MAX && prng_chance(&users->prng, 2)) {
        send_change(sim, client);
    } else {
        send_probe(sim, client);
    }
    sim_after(sim, event, GIVE_UP_MS * NS_PER_MS);
}

static void think(struct sim *sim, struct users_client *client)
{
    client->awaited = AWAITS_NOTHING;
    sim_after(sim, &client->step, around(&sim->users->prng, THINK_MS * NS_PER_MS));
}

void users_on_change(struct sim *sim, unsigned index, bool is_open)
{
    struct users_client *client = &sim->users->clients[index - USERS_FIRST_CLIENT];

    if (!is_open) {
        client->connection = 0;
    }
    think(sim, client);
}

static void check_list(struct sim *sim, const struct users_client *client,
                       const struct resp_value *list)
{
    const struct sim_users *users = sim->users;
    bool is_listed[USERS_MAX] = {false};

    for (size_t i = 0; i < list->items_count; i++) {
        int64_t user;
        if (bytes_to_i64(list->items[i].text, &user) && user >= 0 && user < USERS_MAX) {
            is_listed[user] = true;
        }
    }
    for (unsigned user = 0; user < users->count; user++) {
        uint64_t at_ns = users->acknowledged_ns[user];
        if (at_ns != 0 && at_ns < client->due_ns && !is_listed[user]) {
            sim_fail(sim, CHECK_USERS, "n%u serves without user %u, created %" PRIu64 " ms ago",
                     client->node + 1, user, (uint64_t)((sim->now_ns - at_ns) / NS_PER_MS));
        }
    }
}

static void on_reply(struct sim *sim, struct users_client *client, const struct resp_value *reply)
{
    bool has_succeeded = reply->type != RESP_ERROR;

    switch (client->awaited) {
    case AWAITS_NOTHING:
        sim_fail(sim, CHECK_REPLY, "a client that changes users has an extra reply");
        return;
    case AWAITS_CHANGE:
        trace_line(&sim->trace, sim->now_ns, "user %u: %.*s", client->user, (int)reply->text.size,
                   (const char *)reply->text.data);
        sim->users->acknowledged_ns[client->user] = has_succeeded ? sim->now_ns : 0;
        break;
    case AWAITS_SCRIPT:
        client->awaited = AWAITS_LIST;
        if (!has_succeeded) {
            client->due_ns = 0;
        }
        return;
    case AWAITS_LIST:
        check_list(sim, client, reply);
        break;
    }
    think(sim, client);
}

void users_on_bytes(struct sim *sim, unsigned index, struct bytes bytes)
{
    struct sim_users *users = sim->users;
    struct users_client *client = &users->clients[index - USERS_FIRST_CLIENT];
    enum err err = resp_client_feed(&client->parser, bytes);

    arena_reset(&users->arena);
    while (err == OK) {
        struct resp_value reply;
        err = resp_client_next(&client->parser, &users->arena, &reply);
        if (err == OK) {
            on_reply(sim, client, &reply);
        }
    }
    if (err != ERR_INCOMPLETE) {
        sim_fail(sim, CHECK_REPLY, "a client that changes users has an invalid reply");
    }
}

void users_begin(struct sim *sim)
{
    if (!sim->swarm.has_users) {
        return;
    }
    struct sim_users *users = sim->users = mem_alloc_zero(1, sizeof(*users));
    prng_init(&users->prng, sim->swarm.seed ^ 0x5553455253ULL);
    arena_init(&users->arena, 1024);
    for (unsigned i = 0; i < CLIENTS_COUNT; i++) {
        users->clients[i].step.run = run_step;
        resp_client_init(&users->clients[i].parser, REPLY_SIZE_MAX);
        think(sim, &users->clients[i]);
    }
}

void users_release(struct sim *sim)
{
    if (sim->users == NULL) {
        return;
    }
    for (unsigned i = 0; i < CLIENTS_COUNT; i++) {
        sim_cancel(sim, &sim->users->clients[i].step);
        resp_client_release(&sim->users->clients[i].parser);
    }
    arena_release(&sim->users->arena);
    mem_free(sim->users);
}

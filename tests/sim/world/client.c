#include "tests/sim/world/client.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/time_units.h"
#include "tests/sim/check/caches.h"
#include "tests/sim/check/hot_keys.h"
#include "tests/sim/check/latency.h"
#include "tests/sim/check/messages.h"
#include "tests/sim/check/ranges.h"
#include "tests/sim/check/refusals.h"
#include "tests/sim/check/scans.h"
#include "tests/sim/check/subscriptions.h"
#include "tests/sim/check/undo.h"
#include "tests/sim/check/users.h"
#include "tests/sim/sim.h"

struct sim_client_events {
    unsigned index;
    struct sim_event wake, give_up;
};

enum { REPLIES_MAX = 64 << 20 };

static bool is_audit(const struct sim_client *client)
{
    return client->index >= CLIENTS_AUDIT;
}

static bool is_convergent(const struct sim *sim, const struct sim_client *client)
{
    return client->index - sim->swarm.clients_count < sim->swarm.convergent_clients;
}

static bool is_timed(const struct sim *sim, const struct sim_client *client)
{
    return client->index >= sim->swarm.clients_count + sim->swarm.convergent_clients &&
           !is_audit(client);
}

/* Return a random node. A client of convergent collections stays in one region. */
static unsigned pick_node(struct sim *sim, const struct sim_client *client)
{
    unsigned regions = is_convergent(sim, client) ? sim->swarm.layout.count : 0, node;

    do {
        node = (unsigned)prng_below(&sim->prng, sim->swarm.shape.nodes);
    } while (regions > 0 && regions_of(sim, node) != client->index % regions);
    return node;
}

static void connect(struct sim *sim, struct sim_client *client)
{
    unsigned nodes = sim->swarm.shape.nodes;
    bool is_workload = client->index < sim->swarm.clients_count;
    client->node = is_audit(client) ? client->index - CLIENTS_AUDIT : client->index % nodes;
    if (!is_audit(client) && (!is_workload || !sim->swarm.locality || prng_chance(&sim->prng, 4))) {
        client->node = pick_node(sim, client);
    }
    client->listener_mode = LISTENER_STANDALONE;
    if (is_workload && percent(&sim->prng, sim->swarm.cluster_mode_percent)) {
        client->listener_mode = LISTENER_CLUSTER;
    }
    client->resp3 = percent(&sim->prng, sim->swarm.resp3_percent);
    client->connecting = true;
    resp_client_clear(&client->parser);
    client->conn = net_connect(sim, client->index, client->node, client->listener_mode);
}

void client_wake(struct sim *sim, unsigned index, uint64_t delay_ns)
{
    sim_after(sim, &sim->clients.items[index].events->wake, delay_ns);
}

bool client_is_waking(const struct sim *sim, unsigned index)
{
    return sim_is_pending(&sim->clients.items[index].events->wake);
}

static void wake_run(struct sim *sim, struct sim_event *event)
{
    unsigned index = CONTAINER_OF(event, struct sim_client_events, wake)->index;
    struct sim_client *client = &sim->clients.items[index];
    if (client->open && is_convergent(sim, client)) {
        convergent_on_wake(sim, client);
    } else if (client->open && is_timed(sim, client)) {
        latency_on_wake(sim, client);
    } else if (client->open) {
        workload_on_wake(sim, client);
    } else if (!client->connecting && (is_audit(client) || !sim->faults_ended)) {
        connect(sim, client);
    }
}

uint64_t clients_wait_max_ms(const struct sim *sim)
{
    /* Excuse: After links below 10 Mbit/s, a reply may take three times as long as otherwise,
     * because it can wait for all large values that the nodes have queued meanwhile. */
    return (uint64_t)CLIENT_WAIT_MAX_MS * (sim->swarm.has_unsupported_links ? 3 : 1);
}

/* Restart the timeout of the oldest command in flight. */
static void watch(struct sim *sim, struct sim_client *client)
{
    if (client->count == 0) {
        sim_cancel(sim, &client->events->give_up);
        return;
    }
    uint64_t wait_ns = (uint64_t)CLIENT_WAIT_MAX_MS * NS_PER_MS;
    if (!sim->faults_ended && sim->swarm.patience_ns != 0) {
        wait_ns = around(&sim->prng, sim->swarm.patience_ns);
    } else if (!sim->faults_ended) {
        wait_ns = around(&sim->prng, 4 * (uint64_t)sim->swarm.request_timeout_ms * NS_PER_MS);
    }
    sim_after(sim, &client->events->give_up, wait_ns);
}

static void give_up_run(struct sim *sim, struct sim_event *event)
{
    unsigned index = CONTAINER_OF(event, struct sim_client_events, give_up)->index;
    struct sim_client *client = &sim->clients.items[index];
    if (!sim->faults_ended &&
        !refusals_are_failures(sim, client->node, &client->commands[client->first])) {
        sim_mark(sim, MARK_CLIENT_TIMEOUT);
        client_drop(sim, index);
        return;
    }
    /* The time limit starts when the node's pause ends. */
    uint64_t from_ns = MAX(client->commands[client->first].sent_ns,
                           MIN(sim->nodes[client->node].paused_until_ns, sim->now_ns));
    uint64_t waited_ms = (sim->now_ns - from_ns) / NS_PER_MS;
    if (waited_ms < clients_wait_max_ms(sim)) {
        sim_after(sim, event, (clients_wait_max_ms(sim) - waited_ms) * NS_PER_MS);
        return;
    }
    sim_fail(sim, CHECK_LIVENESS, "client %u: no reply from n%u for %" PRIu64 " ms, %u in flight",
             index, client->node + 1, waited_ms, client->count);
}

void client_send(struct sim *sim, struct sim_client *client, const struct command *command,
                 const struct bytes *args, size_t args_count)
{
    ASSERT(client->open);
    if (command->keys_count > 0) {
        client_select(sim, client, sim->workload.keys[command->keys[0]].database);
    }
    ASSERT(client->count < COMMANDS_MAX);
    struct command *added = &client->commands[(client->first + client->count) % COMMANDS_MAX];
    *added = *command;
    added->sent_ns = sim->now_ns;
    client->count++;
    if (client->count == 1) {
        watch(sim, client);
    } else {
        sim_mark(sim, MARK_PIPELINED);
    }
    buf_clear(&sim->clients.out);
    resp_client_command(&sim->clients.out, args, args_count);
    net_send(sim, client->conn, buf_bytes(&sim->clients.out));
}

static void send_select(struct sim *sim, struct sim_client *client, enum command_kind kind,
                        unsigned database)
{
    char number[12];
    (void)snprintf(number, sizeof(number), "%u", database);
    struct bytes select[] = {BYTES_LITERAL("SELECT"), bytes_of(number)};
    client->database = database;
    client_send(sim, client, &(struct command){.kind = kind}, select, ARRAY_COUNT(select));
}

void client_select(struct sim *sim, struct sim_client *client, unsigned database)
{
    if (client->database != database) {
        send_select(sim, client, COMMAND_OK, database);
    }
}

static void send_setup(struct sim *sim, struct sim_client *client)
{
    struct command command = {.kind = COMMAND_SETUP};
    if (client->resp3) {
        struct bytes hello[] = {BYTES_LITERAL("HELLO"), BYTES_LITERAL("3")};
        client_send(sim, client, &command, hello, ARRAY_COUNT(hello));
    }
    client->database = 0;
    if (sim->swarm.database != 0) {
        send_select(sim, client, COMMAND_SETUP, sim->swarm.database);
    }
}

void client_on_open(struct sim *sim, unsigned index, uint64_t conn)
{
    if (index >= USERS_FIRST_CLIENT) {
        users_on_change(sim, index, true /* is_open */);
        return;
    }
    if (index >= HOT_KEYS_FIRST_CLIENT) {
        hot_keys_on_open(sim, index);
        return;
    }
    if (index == UNDO_CLIENT) {
        undo_on_open(sim);
        return;
    }
    if (index >= EVICTIONS_FIRST_CLIENT) {
        evictions_on_open(sim, index);
        return;
    }
    if (index >= SUBSCRIPTIONS_FIRST_CLIENT) {
        subscriptions_on_change(sim, index, true /* is_open */);
        return;
    }
    if (index >= MESSAGES_FIRST_CLIENT) {
        messages_on_open(sim, index);
        return;
    }
    if (index >= RANGES_FIRST_CLIENT) {
        ranges_on_open(sim, index);
        return;
    }
    if (index == SCANS_CLIENT) {
        scans_on_open(sim);
        return;
    }
    if (index >= CACHES_FIRST_CLIENT) {
        caches_on_open(sim, index);
        return;
    }
    struct sim_client *client = &sim->clients.items[index];
    ASSERT(client->connecting);
    ASSERT(client->conn == conn);
    client->connecting = false;
    client->open = true;
    send_setup(sim, client);
    client_wake(sim, index, 0);
}

static void take_reply(struct sim *sim, struct sim_client *client, const struct resp_value *reply)
{
    if (client->count == 0) {
        sim_fail(sim, CHECK_REPLY, "client %u: n%u sent a reply without a command: %.*s",
                 client->index, client->node + 1, (int)MIN(reply->text.size, (size_t)80),
                 reply->text.size > 0 ? (const char *)reply->text.data : "");
        return;
    }
    struct command command = client->commands[client->first];
    client->first = (client->first + 1) % COMMANDS_MAX;
    client->count--;
    client->done++;
    watch(sim, client);
    latency_check(sim, client, &command, reply);
    workload_on_reply(sim, client, &command, reply);
}

void client_on_bytes(struct sim *sim, unsigned index, uint64_t conn, struct bytes bytes)
{
    if (index >= USERS_FIRST_CLIENT) {
        users_on_bytes(sim, index, bytes);
        return;
    }
    if (index >= HOT_KEYS_FIRST_CLIENT) {
        hot_keys_on_bytes(sim, index, bytes);
        return;
    }
    if (index == UNDO_CLIENT) {
        undo_on_bytes(sim, bytes);
        return;
    }
    if (index >= EVICTIONS_FIRST_CLIENT) {
        evictions_on_bytes(sim, index, bytes);
        return;
    }
    if (index >= SUBSCRIPTIONS_FIRST_CLIENT) {
        subscriptions_on_bytes(sim, index, bytes);
        return;
    }
    if (index >= MESSAGES_FIRST_CLIENT) {
        messages_on_bytes(sim, index, bytes);
        return;
    }
    if (index >= RANGES_FIRST_CLIENT) {
        ranges_on_bytes(sim, index, bytes);
        return;
    }
    if (index == SCANS_CLIENT) {
        scans_on_bytes(sim, bytes);
        return;
    }
    if (index >= CACHES_FIRST_CLIENT) {
        caches_on_bytes(sim, index, bytes);
        return;
    }
    struct sim_client *client = &sim->clients.items[index];
    ASSERT(client->open);
    ASSERT(client->conn == conn);
    enum err err = resp_client_feed(&client->parser, bytes);
    while (err == OK && client->open && client->conn == conn && sim->failed == CHECK_NONE) {
        struct resp_value reply;
        arena_reset(&client->arena);
        err = resp_client_next(&client->parser, &client->arena, &reply);
        if (err == OK) {
            take_reply(sim, client, &reply);
        }
    }
    if (err != OK && err != ERR_INCOMPLETE) {
        sim_fail(sim, CHECK_REPLY, "client %u: n%u sent invalid RESP: %s", index, client->node + 1,
                 err_text(err));
    }
}

/* Guarantee 16 covers the writes of `command` from `left_ns` on. */
static void abandon(struct sim *sim, const struct command *command, uint64_t left_ns)
{
    if (command->kind > COMMAND_FLUSH) {
        return; /* Its keys have no history of a register. */
    }
    for (unsigned i = 0; i < command->keys_count; i++) {
        struct sim_key *key = &sim->workload.keys[command->keys[i]];
        if (key->class == KEY_PLAIN || key->class == KEY_EXPIRY) {
            key->history.ops[command->ops[i]].abandoned_ns = left_ns;
        }
    }
}

/* Reset the client after its connection has ended, which its node can know from `left_ns` on.
 * Commands in flight keep an unknown outcome. */
static void reset_client(struct sim *sim, struct sim_client *client, uint64_t left_ns)
{
    if (client->count > 0) {
        latency_check(sim, client, &client->commands[client->first], NULL);
    }
    for (unsigned i = 0; i < client->count; i++) {
        abandon(sim, &client->commands[(client->first + i) % COMMANDS_MAX], left_ns);
    }
    client->open = client->connecting = false;
    client->first = client->count = 0;
    watch(sim, client);
    /* In a long run, the clients that move between nodes would connect all the time. */
    bool moves = is_convergent(sim, client) || is_timed(sim, client);
    client_wake(sim, client->index,
                around(&sim->prng, moves ? sim->swarm.think_ns : 20 * NS_PER_MS));
}

void client_on_closed(struct sim *sim, unsigned index, uint64_t conn)
{
    if (index >= USERS_FIRST_CLIENT) {
        users_on_change(sim, index, false /* is_open */);
        return;
    }
    if (index >= HOT_KEYS_FIRST_CLIENT) {
        hot_keys_on_closed(sim, index);
        return;
    }
    if (index == UNDO_CLIENT) {
        undo_on_closed(sim);
        return;
    }
    if (index >= EVICTIONS_FIRST_CLIENT) {
        evictions_on_closed(sim, index);
        return;
    }
    if (index >= SUBSCRIPTIONS_FIRST_CLIENT) {
        subscriptions_on_change(sim, index, false /* is_open */);
        return;
    }
    if (index >= MESSAGES_FIRST_CLIENT) {
        messages_on_closed(sim, index);
        return;
    }
    if (index >= RANGES_FIRST_CLIENT) {
        ranges_on_closed(sim, index);
        return;
    }
    if (index == SCANS_CLIENT) {
        scans_on_closed(sim);
        return;
    }
    if (index >= CACHES_FIRST_CLIENT) {
        caches_on_closed(sim, index);
        return;
    }
    struct sim_client *client = &sim->clients.items[index];
    ASSERT(client->conn == conn);
    if (client->open) {
        sim_mark(sim, MARK_CLIENT_LOST);
    }
    reset_client(sim, client, sim->now_ns);
}

void client_drop(struct sim *sim, unsigned index)
{
    struct sim_client *client = &sim->clients.items[index];
    if (client->open) {
        if (client->count > 0) {
            sim_mark(sim, MARK_CLIENT_DROP);
        }
        reset_client(sim, client, net_hang_up(sim, client->conn, prng_chance(&sim->prng, 2)));
    }
}

bool clients_busy(const struct sim *sim)
{
    for (unsigned i = 0; i < CLIENTS_MAX; i++) {
        if (sim->clients.items[i].count > 0) {
            return true;
        }
    }
    return false;
}

void clients_init(struct sim *sim)
{
    buf_init(&sim->clients.out, REPLIES_MAX);
    for (unsigned i = 0; i < CLIENTS_MAX; i++) {
        struct sim_client *client = &sim->clients.items[i];
        memset(client, 0, sizeof(*client));
        client->index = i;
        resp_client_init(&client->parser, REPLIES_MAX);
        arena_init(&client->arena, 1024);
        client->events = mem_alloc_zero(1, sizeof(*client->events));
        *client->events = (struct sim_client_events){
            .index = i, .wake.run = wake_run, .give_up.run = give_up_run};
    }
}

void clients_release(struct sim *sim)
{
    for (unsigned i = 0; i < CLIENTS_MAX; i++) {
        struct sim_client *client = &sim->clients.items[i];
        sim_cancel(sim, &client->events->wake);
        sim_cancel(sim, &client->events->give_up);
        resp_client_release(&client->parser);
        arena_release(&client->arena);
        mem_free(client->events);
    }
    buf_release(&sim->clients.out);
}

void clients_begin(struct sim *sim)
{
    const struct swarm *swarm = &sim->swarm;
    unsigned count = swarm->clients_count + swarm->convergent_clients + swarm->timed_clients;

    ASSERT(count <= SIM_CLIENTS_MAX);
    for (unsigned i = 0; i < count; i++) {
        client_wake(sim, i, prng_below(&sim->prng, 100 * NS_PER_MS));
    }
}

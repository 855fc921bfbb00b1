#include "tests/sim/check/subscriptions.h"

#include <inttypes.h>

#include "base/time_units.h"
#include "node/wiring.h"
#include "tests/sim/sim.h"

enum { SUBSCRIBER, PUBLISHER, CLIENTS_COUNT };
enum { CONNECT_MS = 2500, STEP_MS = 20, REPLY_SIZE_MAX = 1 << 20 };

struct sim_subscriptions {
    struct arena arena;
    struct sim_event step;
    uint64_t ids[CLIENTS_COUNT]; /* 0: the client has no connection. */
    bool is_open[CLIENTS_COUNT];
    struct resp_client parser;     /* Of the subscriber. */
    unsigned requested, confirmed; /* The last channels. */
    int64_t published, received;   /* The last numbers. */
    uint64_t link_id;              /* Of the connection between the two nodes. */
    int64_t link_first; /* The first number that was published since all connections exist. */
};

static unsigned node_of(const struct sim *sim, unsigned client)
{
    return (sim->swarm.victim + (client == SUBSCRIBER)) % sim->swarm.shape.nodes;
}

static void watch_link(struct sim *sim)
{
    struct sim_subscriptions *state = sim->subscriptions;
    const struct node *node = sim->nodes[node_of(sim, SUBSCRIBER)].core;
    const struct connection *link = node->links.peers[sim->swarm.victim].connection;

    if (link == NULL || link->id != state->link_id) {
        state->link_id = link != NULL ? link->id : 0;
        state->link_first = state->published + 1;
    }
}

static void run_step(struct sim *sim, struct sim_event *event)
{
    struct sim_subscriptions *state = sim->subscriptions;

    if (sim->faults_ended) {
        net_close(sim, state->ids[SUBSCRIBER]);
        net_close(sim, state->ids[PUBLISHER]);
        return;
    }
    arena_reset(&state->arena);
    watch_link(sim);
    for (unsigned i = 0; i < CLIENTS_COUNT; i++) {
        if (state->ids[i] == 0) {
            state->ids[i] = net_connect(sim, SUBSCRIPTIONS_FIRST_CLIENT + i, node_of(sim, i),
                                        LISTENER_STANDALONE);
        }
    }
    if (state->is_open[SUBSCRIBER] && state->confirmed == state->requested) {
        net_send(sim, state->ids[SUBSCRIBER],
                 bytes_of(arena_printf(&state->arena, "SUBSCRIBE c%u\r\n", ++state->requested)));
    }
    if (state->is_open[PUBLISHER] && state->confirmed > 0) {
        /* The message without subscribers makes the node ask for leases. */
        state->published++;
        const char *lines =
            arena_printf(&state->arena, "PUBLISH none x\r\nPUBLISH c%u %" PRId64 "\r\n",
                         state->published % 4 == 0 ? 1 : state->confirmed, state->published);
        net_send(sim, state->ids[PUBLISHER], bytes_of(lines));
    }
    sim_after(sim, event, STEP_MS * NS_PER_MS);
}

void subscriptions_on_change(struct sim *sim, unsigned index, bool is_open)
{
    struct sim_subscriptions *state = sim->subscriptions;

    index -= SUBSCRIPTIONS_FIRST_CLIENT;
    state->is_open[index] = is_open;
    if (!is_open && index == SUBSCRIBER) {
        sim_fail(sim, CHECK_BYSTANDER, "n%u has closed a connection", node_of(sim, index) + 1);
    } else if (!is_open) {
        state->ids[index] = 0;
        state->link_first = state->published + 1;
    } else if (sim->faults_ended) {
        net_close(sim, state->ids[index]);
    }
}

static void on_number(struct sim *sim, int64_t number)
{
    struct sim_subscriptions *state = sim->subscriptions;

    watch_link(sim);
    /* Excuse: A subscriber may miss messages after the publisher or its node has reconnected, until
     * the first new one arrives. */
    if (state->received >= state->link_first && number != state->received + 1) {
        sim_fail(sim, CHECK_MESSAGES,
                 "a new subscriber of n%u has received %" PRId64 " after %" PRId64,
                 node_of(sim, SUBSCRIBER) + 1, number, state->received);
    }
    state->received = number;
}

void subscriptions_on_bytes(struct sim *sim, unsigned index, struct bytes bytes)
{
    struct sim_subscriptions *state = sim->subscriptions;
    struct resp_value value;
    int64_t number;

    if (index != SUBSCRIPTIONS_FIRST_CLIENT + SUBSCRIBER) {
        return;
    }
    enum err err = resp_client_feed(&state->parser, bytes);
    while (err == OK && (err = resp_client_next(&state->parser, &state->arena, &value)) == OK) {
        if (value.items_count == 3 && value.items[2].type == RESP_INTEGER) {
            state->confirmed++;
        } else if (value.items_count == 3 && bytes_to_i64(value.items[2].text, &number)) {
            on_number(sim, number);
        } else {
            err = ERR_MALFORMED;
        }
    }
    if (err != ERR_INCOMPLETE) {
        sim_fail(sim, CHECK_REPLY, "a new subscriber has received an invalid reply");
    }
}

void subscriptions_begin(struct sim *sim)
{
    if (!sim->swarm.has_victim) {
        return;
    }
    struct sim_subscriptions *state = sim->subscriptions = mem_alloc_zero(1, sizeof(*state));
    arena_init(&state->arena, 1024);
    resp_client_init(&state->parser, REPLY_SIZE_MAX);
    state->step.run = run_step;
    sim_after(sim, &state->step, CONNECT_MS * NS_PER_MS);
}

void subscriptions_release(struct sim *sim)
{
    struct sim_subscriptions *state = sim->subscriptions;

    if (state == NULL) {
        return;
    }
    sim_cancel(sim, &state->step);
    resp_client_release(&state->parser);
    arena_release(&state->arena);
    mem_free(state);
}

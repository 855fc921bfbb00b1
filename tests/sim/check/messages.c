/* tests/sim/check/messages.c - publishers and subscribers, and the check of guarantee 19. */
#include "tests/sim/check/messages.h"

#include <inttypes.h>

#include "base/time_units.h"
#include "tests/sim/sim.h"

enum {
    KEYS_COUNT = 2,
    RELAY = KEYS_COUNT, /* The series of PUBLISH. The others belong to keys. */
    SERIES_COUNT,
    CONNECT_MS = 1000,
    STEP_MS = 8,
};

struct connection {
    uint64_t id; /* 0: the node has none. */
    struct resp_client parser;
    unsigned awaited;               /* The number of replies. */
    unsigned series;                /* A publisher: of the command in flight. */
    int64_t received[SERIES_COUNT]; /* A subscriber: the last numbers. */
};

struct sim_messages {
    struct prng prng;
    struct arena arena;
    struct sim_event step;
    unsigned setups_left; /* Connections and replies that are awaited before the first command. */
    bool is_relaying;
    int64_t acknowledged[SERIES_COUNT];               /* The number of commands. */
    struct connection connections[2 * SIM_NODES_MAX]; /* Per node: subscriber, publisher. */
};

static bool is_subscriber(unsigned index)
{
    return index % 2 == 0;
}

/* The database holds no other keys. */
static unsigned database_of(const struct sim *sim)
{
    return sim->swarm.database == 12 ? 11 : 12;
}

static void send_line(struct sim *sim, struct connection *connection, const char *line)
{
    trace_line(&sim->trace, sim->now_ns, "message connection %" PRIu64 " < %s", connection->id,
               line);
    net_send(sim, connection->id, bytes_of(arena_printf(&sim->messages->arena, "%s\r\n", line)));
}

static void publish(struct sim *sim, struct connection *connection)
{
    static const char SCRIPT[] = "local n = redis.call('incr', KEYS[1]) "
                                 "redis.call('publish', KEYS[1], n) return n";
    struct sim_messages *messages = sim->messages;
    unsigned series = (unsigned)prng_below(&messages->prng, SERIES_COUNT - messages->is_relaying);

    connection->awaited++;
    connection->series = series;
    messages->is_relaying |= series == RELAY;
    send_line(sim, connection,
              series == RELAY ? arena_printf(&messages->arena, "PUBLISH %u %" PRId64, series,
                                             messages->acknowledged[RELAY] + 1)
                              : arena_printf(&messages->arena, "EVAL \"%s\" 1 %u", SCRIPT, series));
}

/* All idle publishers send at once, so that their commits follow each other closely. */
static void run_step(struct sim *sim, struct sim_event *event)
{
    struct sim_messages *messages = sim->messages;

    if (sim->faults_ended) {
        return;
    }
    arena_reset(&messages->arena);
    for (unsigned i = 0; i < ARRAY_COUNT(messages->connections); i++) {
        struct connection *connection = &messages->connections[i];
        if (!is_subscriber(i) && connection->id != 0 && connection->awaited == 0) {
            publish(sim, connection);
        }
    }
    sim_after(sim, event, around(&messages->prng, STEP_MS * NS_PER_MS * sim->swarm.shape.nodes));
}

static void connect_all(struct sim *sim, struct sim_event *event)
{
    struct sim_messages *messages = sim->messages;

    event->run = run_step;
    for (unsigned i = 0; i < 2 * sim->swarm.shape.nodes; i++) {
        if (i / 2 != sim->swarm.victim) {
            messages->setups_left++;
            messages->connections[i].id =
                net_connect(sim, MESSAGES_FIRST_CLIENT + i, i / 2, LISTENER_STANDALONE);
        }
    }
}

void messages_on_open(struct sim *sim, unsigned index)
{
    struct connection *connection = &sim->messages->connections[index - MESSAGES_FIRST_CLIENT];

    connection->awaited = is_subscriber(index) ? SERIES_COUNT : 1;
    send_line(sim, connection,
              is_subscriber(index)
                  ? "SUBSCRIBE 0 1 2"
                  : arena_printf(&sim->messages->arena, "SELECT %u", database_of(sim)));
}

void messages_on_closed(struct sim *sim, unsigned index)
{
    sim_fail(sim, CHECK_BYSTANDER, "n%u has closed a connection",
             (index - MESSAGES_FIRST_CLIENT) / 2 + 1);
}

static void on_message(struct sim *sim, unsigned index, const struct resp_value *message)
{
    struct connection *connection = &sim->messages->connections[index];
    int64_t series, number;

    if (message->items_count != 3 || !bytes_to_i64(message->items[1].text, &series) || series < 0 ||
        series >= SERIES_COUNT || !bytes_to_i64(message->items[2].text, &number)) {
        sim_fail(sim, CHECK_REPLY, "a subscriber has received an invalid message");
    } else if (number != ++connection->received[series]) {
        sim_fail(sim, CHECK_MESSAGES,
                 "the subscriber of n%u has received %" PRId64 " after %" PRId64
                 " on channel %" PRId64,
                 index / 2 + 1, number, connection->received[series] - 1, series);
    }
}

static void on_reply(struct sim *sim, unsigned index, const struct resp_value *reply)
{
    struct sim_messages *messages = sim->messages;
    struct connection *connection = &messages->connections[index];

    connection->awaited--;
    if (reply->type == RESP_ERROR) {
        sim_fail(sim, CHECK_BYSTANDER, "n%u replied -%.*s", index / 2 + 1, (int)reply->text.size,
                 (const char *)reply->text.data);
    } else if (messages->setups_left > 0) {
        if (connection->awaited == 0 && --messages->setups_left == 0) {
            sim_after(sim, &messages->step, 0);
        }
    } else if (connection->series == RELAY && reply->integer != sim->swarm.shape.nodes - 1) {
        sim_fail(sim, CHECK_MESSAGES, "PUBLISH at n%u counts %" PRId64 " subscribers",
                 index / 2 + 1, reply->integer);
    } else {
        messages->acknowledged[connection->series]++;
        messages->is_relaying &= connection->series != RELAY;
        if (connection->series == RELAY && !sim->faults_ended && prng_chance(&messages->prng, 2)) {
            sim_cancel(sim, &messages->step); /* The next message may overtake this one. */
            sim_after(sim, &messages->step, 0);
        }
    }
}

void messages_on_bytes(struct sim *sim, unsigned index, struct bytes bytes)
{
    struct sim_messages *messages = sim->messages;
    struct connection *connection = &messages->connections[index -= MESSAGES_FIRST_CLIENT];
    enum err err = resp_client_feed(&connection->parser, bytes);

    while (err == OK && sim->failed == CHECK_NONE) {
        struct resp_value value;
        arena_reset(&messages->arena);
        err = resp_client_next(&connection->parser, &messages->arena, &value);
        if (err == OK && connection->awaited > 0) {
            on_reply(sim, index, &value);
        } else if (err == OK) {
            on_message(sim, index, &value);
        }
    }
    if (err != OK && err != ERR_INCOMPLETE) {
        sim_fail(sim, CHECK_REPLY, "a publisher or subscriber has received invalid RESP");
    }
}

void messages_begin(struct sim *sim)
{
    if (!sim->swarm.has_victim) {
        return;
    }
    struct sim_messages *messages = sim->messages = mem_alloc_zero(1, sizeof(*messages));
    prng_init(&messages->prng, sim->swarm.seed ^ 0x4d455353414745ULL);
    arena_init(&messages->arena, 1024);
    for (unsigned i = 0; i < ARRAY_COUNT(messages->connections); i++) {
        resp_client_init(&messages->connections[i].parser, 1 << 20);
    }
    messages->step.run = connect_all;
    sim_after(sim, &messages->step, CONNECT_MS * NS_PER_MS);
}

void messages_check(struct sim *sim)
{
    struct sim_messages *messages = sim->messages;

    if (messages == NULL) {
        return;
    }
    sim_until(sim, sim->now_ns + PUBLICATION_WAIT_MS * NS_PER_MS);
    for (unsigned i = 0; i < ARRAY_COUNT(messages->connections) && sim->failed == CHECK_NONE; i++) {
        const struct connection *connection = &messages->connections[i];
        if (connection->id == 0) {
            continue;
        }
        if (connection->awaited > 0) {
            sim_fail(sim, CHECK_LIVENESS, "a client of n%u gets no reply", i / 2 + 1);
        }
        for (unsigned series = 0; is_subscriber(i) && series < SERIES_COUNT; series++) {
            if (connection->received[series] != messages->acknowledged[series]) {
                sim_fail(sim, CHECK_MESSAGES,
                         "the subscriber of n%u has %" PRId64 " of %" PRId64
                         " messages on channel %u",
                         i / 2 + 1, connection->received[series], messages->acknowledged[series],
                         series);
            }
        }
        net_close(sim, connection->id);
    }
}

void messages_release(struct sim *sim)
{
    struct sim_messages *messages = sim->messages;

    if (messages == NULL) {
        return;
    }
    sim_cancel(sim, &messages->step);
    for (unsigned i = 0; i < ARRAY_COUNT(messages->connections); i++) {
        resp_client_release(&messages->connections[i].parser);
    }
    arena_release(&messages->arena);
    mem_free(messages);
}

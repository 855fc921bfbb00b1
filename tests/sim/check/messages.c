/* tests/sim/check/messages.c - publishers and subscribers, and the check of guarantee 19. */
#include "tests/sim/check/messages.h"

#include <inttypes.h>

#include "base/time_units.h"
#include "node/wiring.h"
#include "tests/sim/sim.h"

enum {
    KEYS_COUNT = 2,
    RELAY = KEYS_COUNT, /* The series of PUBLISH. The others belong to keys. */
    SERIES_COUNT,
    CONNECT_MS = 1000,
    STEP_MS = 8,
    REPLY_SIZE_MAX = 1 << 20,
};

struct message_client {
    uint64_t id; /* 0: the node has none. */
    struct resp_client parser;
    unsigned awaited;               /* The number of replies. */
    unsigned series;                /* A publisher: of the command in flight. */
    int64_t received[SERIES_COUNT]; /* A subscriber: the highest numbers, */
    int64_t counts[SERIES_COUNT];   /* and how many messages were not those of the victim. */
    int64_t unawaited;              /* The last PUBLISH that did not wait for its node, or 0. */
    uint32_t unaware_nodes;         /* The mask of those for which its SUBSCRIBE has not waited. */
};

struct sim_messages {
    struct prng prng;
    struct arena arena;
    struct sim_event step;
    unsigned setups_left; /* Connections and replies that are awaited before the first command. */
    bool is_relaying;
    uint64_t relayed_ns; /* When the last PUBLISH was sent, by the clock of its node. */
    uint64_t changed_ns[SIM_NODES_MAX];                   /* Of each node's link to the victim. */
    int64_t acknowledged[SERIES_COUNT];                   /* The number of commands. */
    struct message_client connections[2 * SIM_NODES_MAX]; /* Per node: subscriber, publisher. */
};

static bool is_at_victim(const struct sim *sim, unsigned index)
{
    return index / 2 == sim->swarm.victim;
}

static bool is_subscriber(const struct sim *sim, unsigned index)
{
    return index % 2 == 0 && !is_at_victim(sim, index);
}

/* The database holds no other keys. */
static unsigned database_of(const struct sim *sim)
{
    return sim->swarm.database == 12 ? 11 : 12;
}

static void send_line(struct sim *sim, struct message_client *connection, const char *line)
{
    trace_line(&sim->trace, sim->now_ns, "message connection %" PRIu64 " < %s", connection->id,
               line);
    net_send(sim, connection->id, bytes_of(arena_printf(&sim->messages->arena, "%s\r\n", line)));
}

/* A node that answers a barrier in time again has learned of the subscriptions before it. */
static void forget_unaware_nodes(struct sim *sim)
{
    for (unsigned node = 0; node < sim->swarm.shape.nodes; node++) {
        uint32_t *unaware = &sim->messages->connections[2 * node].unaware_nodes;
        const struct node *core = sim->nodes[node].core;
        for (unsigned i = 0; core != NULL && i < sim->swarm.shape.nodes; i++) {
            if (!core->barriers.peers[i].is_slow) {
                mask_remove(unaware, i);
            }
        }
    }
}

/* A message is a number. That of a script is followed by a space and the time of its command, which
 * is negated unless the node is the victim. */
static void publish(struct sim *sim, unsigned index)
{
    static const char SCRIPT[] = "local n = redis.call('incr', KEYS[1]) "
                                 "redis.call('publish', KEYS[1], table.concat({n, ARGV[1]}, ' '))";
    struct sim_messages *messages = sim->messages;
    struct message_client *connection = &messages->connections[index];
    bool may_relay = !messages->is_relaying && !is_at_victim(sim, index);
    unsigned series = (unsigned)prng_below(&messages->prng, KEYS_COUNT + (unsigned)may_relay);
    const char *time = arena_printf(&messages->arena, "%s%" PRIu64,
                                    is_at_victim(sim, index) ? "" : "-", sim->now_ns);

    connection->awaited++;
    connection->series = series;
    if (series == RELAY) {
        forget_unaware_nodes(sim);
        messages->is_relaying = true;
        messages->relayed_ns = sim->nodes[index / 2].core->env.now.ns;
    }
    send_line(sim, connection,
              series == RELAY
                  ? arena_printf(&messages->arena, "PUBLISH %u %" PRId64, series,
                                 messages->acknowledged[RELAY] + 1)
                  : arena_printf(&messages->arena, "EVAL \"%s\" 1 %u %s", SCRIPT, series, time));
}

/* On a link below 10 Mbit/s, one large frame can silence a node that has no fault. */
static void watch_silenced_nodes(struct sim *sim, unsigned observer)
{
    for (unsigned i = 0; sim->swarm.has_unsupported_links && i < sim->swarm.shape.nodes; i++) {
        if (i != observer && !sim->nodes[observer].core->links.peers[i].live) {
            excuses_note(sim, EXCUSE_NODE_CONSIDERED_DOWN, (struct subject){.nodes = 1U << i},
                         sim->now_ns, sim->now_ns);
        }
    }
}

static void watch_victim(struct sim *sim)
{
    struct sim_messages *messages = sim->messages;
    const struct subject victim = {.nodes = 1U << sim->swarm.victim};

    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        if (i == sim->swarm.victim) {
            continue;
        }
        const struct link_peer *link = &sim->nodes[i].core->links.peers[sim->swarm.victim];
        if (!link->live || link->changed_ns != messages->changed_ns[i]) {
            excuses_note(sim, EXCUSE_NODE_CONSIDERED_DOWN, victim, sim->now_ns, sim->now_ns);
        }
        messages->changed_ns[i] = link->changed_ns;
        watch_silenced_nodes(sim, i);
    }
}

/* Excuse: On a link below 10 Mbit/s, one large frame can silence a node that has no fault. If the
 * publisher's node considers it down during a PUBLISH, that command need not count its subscriber
 * or wait for it. The message must still arrive exactly once. */
static bool was_silenced(const struct sim *sim, unsigned publisher, unsigned node)
{
    const struct link_peer *link = &sim->nodes[publisher].core->links.peers[node];

    return sim->swarm.has_unsupported_links && node != publisher && node != sim->swarm.victim &&
           (!link->live || link->changed_ns > sim->messages->relayed_ns);
}

/* Excuse: On a link below 10 Mbit/s, a node can take more than 200 ms to learn of a subscription.
 * SUBSCRIBE does not wait for it, and its PUBLISH need not count that subscriber. */
static void note_unaware_nodes(struct sim *sim, unsigned index)
{
    for (unsigned i = 0; sim->swarm.has_unsupported_links && i < sim->swarm.shape.nodes; i++) {
        if (sim->nodes[index / 2].core->barriers.peers[i].is_slow) {
            mask_add(&sim->messages->connections[index].unaware_nodes, i);
        }
    }
}

static bool is_valid_count(const struct sim *sim, unsigned publisher, int64_t count)
{
    int64_t count_max = sim->swarm.shape.nodes - 1, count_min = count_max;

    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        count_min -= was_silenced(sim, publisher, i) ||
                     mask_has(sim->messages->connections[2 * i].unaware_nodes, publisher);
    }
    return count >= count_min && count <= count_max;
}

/* Excuse: On a link with a limited rate, a message can wait for more than 200 ms behind other data.
 * PUBLISH does not wait for a node that has been so slow, and a later message may overtake it
 * there. It must still arrive exactly once. */
static void watch_slow_nodes(struct sim *sim, unsigned publisher)
{
    struct sim_messages *messages = sim->messages;

    for (unsigned i = 0; sim->swarm.link_bytes_per_s > 0 && i < sim->swarm.shape.nodes; i++) {
        if (sim->nodes[publisher].core->barriers.peers[i].is_slow ||
            was_silenced(sim, publisher, i)) {
            messages->connections[2 * i].unawaited =
                messages->acknowledged[RELAY] + messages->is_relaying;
        }
    }
}

static void connect_one(struct sim *sim, unsigned index)
{
    struct message_client *connection = &sim->messages->connections[index];

    connection->awaited = is_subscriber(sim, index) ? SERIES_COUNT : 1;
    connection->id =
        net_connect(sim, MESSAGES_FIRST_CLIENT + index, index / 2, LISTENER_STANDALONE);
}

/* All idle publishers send at once, so that their commits follow each other closely. */
static void run_step(struct sim *sim, struct sim_event *event)
{
    struct sim_messages *messages = sim->messages;

    if (sim->faults_ended) {
        return;
    }
    arena_reset(&messages->arena);
    watch_victim(sim);
    for (unsigned i = 0; i < 2 * sim->swarm.shape.nodes; i++) {
        const struct message_client *connection = &messages->connections[i];
        if (connection->id == 0) {
            connect_one(sim, i);
        } else if (!is_subscriber(sim, i) && connection->awaited == 0) {
            publish(sim, i);
            if (connection->series == RELAY) { /* A node may recover before the reply. */
                watch_slow_nodes(sim, i / 2);
            }
        }
    }
    sim_after(sim, event, around(&messages->prng, STEP_MS * NS_PER_MS * sim->swarm.shape.nodes));
}

static void connect_all(struct sim *sim, struct sim_event *event)
{
    struct sim_messages *messages = sim->messages;

    event->run = run_step;
    for (unsigned i = 0; i < 2 * sim->swarm.shape.nodes; i++) {
        if (!is_at_victim(sim, i)) {
            messages->setups_left++;
            connect_one(sim, i);
        }
    }
}

void messages_on_open(struct sim *sim, unsigned index)
{
    struct message_client *connection = &sim->messages->connections[index -= MESSAGES_FIRST_CLIENT];

    send_line(sim, connection,
              is_subscriber(sim, index)
                  ? "SUBSCRIBE 0 1 2"
                  : arena_printf(&sim->messages->arena, "SELECT %u", database_of(sim)));
}

void messages_on_closed(struct sim *sim, unsigned index)
{
    struct message_client *connection = &sim->messages->connections[index -= MESSAGES_FIRST_CLIENT];

    if (!is_at_victim(sim, index)) {
        sim_fail(sim, CHECK_BYSTANDER, "n%u has closed a connection", index / 2 + 1);
    }
    connection->id = 0;
    resp_client_release(&connection->parser);
    resp_client_init(&connection->parser, REPLY_SIZE_MAX);
}

/* `*sent_ns` is 0 unless the message is one of a script. */
static bool parse_message(struct bytes text, int64_t *number, int64_t *sent_ns)
{
    const uint8_t *space = text.size > 0 ? memchr(text.data, ' ', text.size) : NULL;
    size_t size = space != NULL ? (size_t)(space - text.data) : text.size;

    *sent_ns = 0;
    return bytes_to_i64((struct bytes){text.data, size}, number) &&
           (space == NULL ||
            bytes_to_i64((struct bytes){space + 1, text.size - size - 1}, sent_ns));
}

static void on_message(struct sim *sim, unsigned index, const struct resp_value *message)
{
    struct message_client *connection = &sim->messages->connections[index];
    int64_t series, number, sent_ns;

    if (message->items_count != 3 || !bytes_to_i64(message->items[1].text, &series) || series < 0 ||
        series >= SERIES_COUNT || !parse_message(message->items[2].text, &number, &sent_ns)) {
        sim_fail(sim, CHECK_REPLY, "a subscriber has received an invalid message");
        return;
    }
    watch_victim(sim);
    struct anomaly late = {ANOMALY_LATE_MESSAGE,
                           subject_of_name(sim, (char[]){(char)('0' + series), '\0'}),
                           .from_ns = (uint64_t)imaxabs(sent_ns)};
    late.subject.nodes = sent_ns > 0 ? 1U << sim->swarm.victim : ~(1U << sim->swarm.victim);
    if (number <= connection->received[series] &&
        (series == RELAY ? number > connection->unawaited : !excuses_allow(sim, &late))) {
        sim_fail(sim, CHECK_MESSAGES,
                 "the subscriber of n%u has received %" PRId64 " after %" PRId64
                 " on channel %" PRId64,
                 index / 2 + 1, number, connection->received[series], series);
    }
    connection->received[series] = MAX(connection->received[series], number);
    connection->counts[series] += sent_ns <= 0;
}

/* Excuse: On links below 10 Mbit/s, a script that publishes may be refused until convergence. No
 * subscriber may then receive its message. */
static bool is_excused_refusal(const struct sim *sim, const struct message_client *connection,
                               const struct resp_value *reply)
{
    return sim->swarm.has_unsupported_links && !sim->converged && sim->messages->setups_left == 0 &&
           connection->series != RELAY &&
           (resp_is_error(reply, "TRYAGAIN") || resp_is_error(reply, "BUSY") ||
            resp_is_error(reply, "UNCERTAIN"));
}

static void on_reply(struct sim *sim, unsigned index, const struct resp_value *reply)
{
    struct sim_messages *messages = sim->messages;
    struct message_client *connection = &messages->connections[index];

    connection->awaited--;
    /* Excuse: The clients of the node that fails may get any error, and their messages may be
     * lost. */
    if (is_at_victim(sim, index) || is_excused_refusal(sim, connection, reply)) {
        return;
    }
    if (reply->type == RESP_ERROR) {
        sim_fail(sim, CHECK_BYSTANDER, "n%u replied -%.*s", index / 2 + 1, (int)reply->text.size,
                 (const char *)reply->text.data);
    } else if (messages->setups_left > 0) {
        note_unaware_nodes(sim, index);
        if (connection->awaited == 0 && --messages->setups_left == 0) {
            sim_after(sim, &messages->step, 0);
        }
    } else if (connection->series == RELAY && !is_valid_count(sim, index / 2, reply->integer)) {
        sim_fail(sim, CHECK_MESSAGES, "PUBLISH at n%u counts %" PRId64 " subscribers",
                 index / 2 + 1, reply->integer);
    } else {
        messages->acknowledged[connection->series]++;
        messages->is_relaying &= connection->series != RELAY;
        if (connection->series == RELAY) {
            watch_slow_nodes(sim, index / 2);
        }
        if (connection->series == RELAY && !sim->faults_ended && prng_chance(&messages->prng, 2)) {
            sim_cancel(sim, &messages->step); /* The next message may overtake this one. */
            sim_after(sim, &messages->step, 0);
        }
    }
}

void messages_on_bytes(struct sim *sim, unsigned index, struct bytes bytes)
{
    struct sim_messages *messages = sim->messages;
    struct message_client *connection = &messages->connections[index -= MESSAGES_FIRST_CLIENT];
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
        resp_client_init(&messages->connections[i].parser, REPLY_SIZE_MAX);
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
    sim_until(sim, sim->now_ns + PUBLICATION_RECENT_MS * NS_PER_MS);
    for (unsigned i = 0; i < ARRAY_COUNT(messages->connections) && sim->failed == CHECK_NONE; i++) {
        const struct message_client *connection = &messages->connections[i];
        if (connection->id == 0) {
            continue;
        }
        if (connection->awaited > 0 && !is_at_victim(sim, i)) {
            sim_fail(sim, CHECK_LIVENESS, "a client of n%u gets no reply", i / 2 + 1);
        }
        for (unsigned series = 0; is_subscriber(sim, i) && series < SERIES_COUNT; series++) {
            if (connection->counts[series] != messages->acknowledged[series]) {
                sim_fail(
                    sim, CHECK_MESSAGES,
                    "the subscriber of n%u has %" PRId64 " of %" PRId64 " messages on channel %u",
                    i / 2 + 1, connection->counts[series], messages->acknowledged[series], series);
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

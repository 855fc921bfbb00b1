#include "tests/sim/check/latency.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/time_units.h"
#include "node/wiring.h"
#include "tests/sim/sim.h"

/* The time for all work within a region. It is less than the shortest WAN round trip. */
static const uint64_t LOCAL_MAX_NS = 40000000;

enum { LINES_MAX = 5, WORDS_MAX = 4 };

/* The words x, y and z stand for new keys. */
static const struct {
    unsigned round_trips;
    bool is_transaction;
    const char *name, *lines[LINES_MAX][WORDS_MAX];
} COMMANDS[] = {
    {1, false, "GET", {{"GET", "x"}}},
    {1, false, "HGET", {{"HGET", "x", "f"}}},
    {2, false, "SET", {{"SET", "x", "1"}}},
    {2, true, "INCR", {{"INCR", "x"}}},
    {2, true, "HSET", {{"HSET", "x", "f", "1"}}},
    {2, true, "MULTI with two writes", {{"MULTI"}, {"INCR", "x"}, {"INCR", "y"}, {"EXEC"}}},
    {2,
     true,
     "MULTI with a read",
     {{"MULTI"}, {"INCR", "x"}, {"INCR", "y"}, {"GET", "z"}, {"EXEC"}}},
};

static void send_line(struct sim *sim, struct sim_client *client, const struct command *command,
                      const char *const *words)
{
    struct bytes args[WORDS_MAX];
    char key[32];
    size_t count = 0;

    for (; count < WORDS_MAX && words[count] != NULL; count++) {
        args[count] = bytes_of(words[count]);
    }
    if (count > 1) {
        (void)snprintf(key, sizeof(key), "%s%" PRIu64, words[1], sim->now_ns);
        args[1] = bytes_of(key);
    }
    client_send(sim, client, command, args, count);
}

void latency_on_wake(struct sim *sim, struct sim_client *client)
{
    if (sim->faults_ended || client->count > 0) {
        return;
    }
    if (!regions_has_quorum(sim, regions_of(sim, client->node), sim->now_ns) ||
        prng_chance(&sim->prng, 2)) {
        client_drop(sim, client->index);
        return;
    }
    uint64_t row = prng_below(&sim->prng, ARRAY_COUNT(COMMANDS));
    client_select(sim, client, sim->swarm.timed_database);
    for (unsigned i = 0; i < LINES_MAX && COMMANDS[row].lines[i][0] != NULL; i++) {
        send_line(sim, client,
                  &(struct command){.kind = COMMAND_TIMED,
                                    .marker = row,
                                    .is_transaction = COMMANDS[row].is_transaction},
                  COMMANDS[row].lines[i]);
    }
}

static uint64_t longest_round_trip_ns(const struct sim *sim, unsigned node)
{
    uint64_t delay_ns = 0;

    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        delay_ns = MAX(delay_ns, regions_delay_ns(sim, node, i));
    }
    return 2 * delay_ns;
}

void latency_check(struct sim *sim, const struct sim_client *client, const struct command *command,
                   const struct resp_value *reply)
{
    unsigned region = regions_of(sim, client->node);
    uint64_t limit_ns = LOCAL_MAX_NS, took_ns = sim->now_ns - command->sent_ns;
    const char *name = "a regional request";

    if (reply != NULL && reply->type == RESP_SIMPLE && command->kind == COMMAND_TIMED &&
        client->count > 0) {
        return; /* MULTI, or a queued command. */
    }
    if (command->kind == COMMAND_TIMED && regions_has_quorum(sim, region, command->sent_ns)) {
        bool is_steady = regions_are_steady(sim, command->sent_ns);
        name = COMMANDS[command->marker].name;
        limit_ns +=
            COMMANDS[command->marker].round_trips * longest_round_trip_ns(sim, client->node);
        if (is_steady && command->is_transaction) {
            sim->slow_transactions = took_ns > limit_ns ? sim->slow_transactions + 1 : 0;
        }
        sim_mark(sim, is_steady ? MARK_ROUND_TRIPS_TIMED : MARK_SERVED_AFTER_FAULT);
    } else if (command->kind == COMMAND_CONVERGENT && command->is_regional &&
               regions_is_healthy(sim, region, command->sent_ns)) {
        sim_mark(sim, MARK_REGIONAL_TIMED);
    } else {
        return;
    }
    bool has_failed =
        reply != NULL && reply->type == RESP_ERROR && !resp_is_error(reply, "WRONGTYPE");
    const struct anomaly anomaly = {.kinds = has_failed ? ANOMALY_UNAVAILABLE : ANOMALY_SLOW,
                                    .subject = subject_of_command(sim, command, client->node),
                                    .from_ns = command->sent_ns,
                                    .command = command,
                                    .reply = reply};
    if ((!has_failed && took_ns <= limit_ns) || excuses_allow(sim, &anomaly)) {
        return;
    }
    if (has_failed) {
        sim_fail(sim, CHECK_AVAILABLE, "%s of client %u failed on n%u after %" PRIu64 " ms: %.*s",
                 name, client->index, client->node + 1, took_ns / NS_PER_MS,
                 (int)MIN(reply->text.size, (size_t)200), (const char *)reply->text.data);
    } else {
        sim_fail(sim, CHECK_ROUND_TRIPS,
                 "%s of client %u took %" PRIu64 " ms on n%u, and may take %" PRIu64 " ms", name,
                 client->index, took_ns / NS_PER_MS, client->node + 1, limit_ns / NS_PER_MS);
    }
}

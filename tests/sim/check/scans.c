/* tests/sim/check/scans.c - a client that scans its own keys while it changes them. */
#include "tests/sim/check/scans.h"

#include <inttypes.h>
#include <string.h>

#include "base/time_units.h"
#include "tests/sim/check/changes.h"
#include "tests/sim/check/refusals.h"
#include "tests/sim/check/retries.h"
#include "tests/sim/sim.h"

enum {
    KEYS_COUNT = COPIED_KEYS_COUNT, /* Enough for four pages. */
    LOAD_KEYS = 16,                 /* The keys of one MSET. */
    COMMANDS_COUNT_MAX = 300,
    CONSUMER_COMMANDS_COUNT_MAX = 1500,
};

enum state { ABSENT, STRING, HASH, UNKNOWN };
enum kind { NONE, SELECT, WRITE, SCAN, KEYS, CONSUME, DELETE_CONSUMER };

struct scanned_key {
    enum state state;
    unsigned value;   /* Of a string. */
    bool is_required; /* It has passed the filter since the scan began. */
    bool is_returned;
};

struct sim_scans {
    struct prng prng;
    struct sim_event step;
    struct arena arena;
    struct resp_client parser;
    uint64_t connection; /* 0: none. */
    unsigned node;
    bool has_flushes;
    unsigned commands_count, loaded_count;
    struct scanned_key keys[KEYS_COUNT];

    /* The command in flight. A write gives the keys from `first` to `end` the state `written`. */
    enum kind kind;
    uint64_t sent_ns;
    unsigned first, end;
    enum state written;

    /* The scan. */
    bool is_scanning, has_pattern;
    enum state type; /* UNKNOWN: any. */
    int64_t cursor;

    struct sim_consumer consumer;
    struct retries retries; /* Of the consumer, which meanwhile stays with its node. */
    bool has_consumer;      /* It may exist in the cluster. */
    bool is_draining;       /* No key is written until the consumer has caught up. */
    bool has_drained;       /* That has happened after the last write of the run. */
};

/* The database holds no other keys. */
static unsigned database_of(const struct sim *sim)
{
    unsigned database = 2;

    while (database == sim->swarm.database || database == sim->swarm.quorum_database) {
        database++;
    }
    return database;
}

/* Return true if a key in a known state passes the filter. The pattern is *[0-6]. */
static bool passes(const struct sim_scans *scans, unsigned key)
{
    enum state state = scans->keys[key].state;

    return state != ABSENT && (scans->type == UNKNOWN || state == scans->type) &&
           (!scans->has_pattern || key % 10 <= 6);
}

/* -- Commands. */

static void send_line(struct sim *sim, enum kind kind, const char *line)
{
    struct sim_scans *scans = sim->scans;

    scans->kind = kind;
    scans->sent_ns = sim->now_ns;
    trace_line(&sim->trace, sim->now_ns, "scanner < %s", line);
    net_send(sim, scans->connection, bytes_of(arena_printf(&scans->arena, "%s\r\n", line)));
}

static void send_write(struct sim *sim, unsigned first, unsigned count, enum state state,
                       const char *line)
{
    sim->scans->first = first;
    sim->scans->end = first + count;
    sim->scans->written = state;
    send_line(sim, WRITE, line);
}

static void send_load(struct sim *sim)
{
    struct sim_scans *scans = sim->scans;
    const char *line = "MSET";

    for (unsigned i = 0; i < LOAD_KEYS; i++) {
        line = arena_printf(&scans->arena, "%s s%u %u", line, scans->loaded_count + i,
                            scans->commands_count);
    }
    send_write(sim, scans->loaded_count, LOAD_KEYS, STRING, line);
    scans->loaded_count += LOAD_KEYS;
}

static void send_change(struct sim *sim)
{
    struct sim_scans *scans = sim->scans;
    unsigned key = (unsigned)prng_below(&scans->prng, KEYS_COUNT);
    enum state state = (enum state)prng_below(&scans->prng, UNKNOWN);

    if (scans->has_flushes && prng_chance(&scans->prng, 20)) {
        scans->loaded_count = 0;
        send_write(sim, 0, KEYS_COUNT, ABSENT, "FLUSHDB");
    } else if (state == HASH && scans->keys[key].state == ABSENT) {
        send_write(sim, key, 1, HASH, arena_printf(&scans->arena, "HSET s%u f v", key));
    } else if (state == STRING) {
        send_write(sim, key, 1, STRING,
                   arena_printf(&scans->arena, "SET s%u %u", key, scans->commands_count));
    } else {
        send_write(sim, key, 1, ABSENT, arena_printf(&scans->arena, "DEL s%u", key));
    }
}

static void send_scan(struct sim *sim)
{
    static const char *const TYPES[] = {"", " TYPE string", " TYPE hash", ""};
    struct sim_scans *scans = sim->scans;
    bool is_new = !scans->is_scanning;

    if (is_new) {
        scans->is_scanning = true;
        scans->cursor = 0;
        scans->has_pattern = prng_chance(&scans->prng, 2);
        scans->type = prng_chance(&scans->prng, 2)   ? UNKNOWN
                      : prng_chance(&scans->prng, 4) ? HASH
                                                     : STRING;
        for (unsigned key = 0; key < KEYS_COUNT; key++) {
            scans->keys[key].is_required = scans->keys[key].state != UNKNOWN && passes(scans, key);
            scans->keys[key].is_returned = false;
        }
    }
    if (is_new && scans->type == UNKNOWN && prng_chance(&scans->prng, 4)) {
        send_line(sim, KEYS, scans->has_pattern ? "KEYS *[0-6]" : "KEYS *");
        return;
    }
    send_line(sim, SCAN,
              arena_printf(&scans->arena, "SCAN %" PRId64 "%s%s", scans->cursor,
                           scans->has_pattern ? " MATCH *[0-6]" : "", TYPES[scans->type]));
}

/* The consumer is deleted in the end, so that the logs become empty. That waits for the writes of
 * failed commands, which could otherwise restore a cursor. */
static void send_for_consumer(struct sim *sim, bool has_ended)
{
    struct sim_scans *scans = sim->scans;

    scans->is_draining = has_ended || (scans->is_draining ? !prng_chance(&scans->prng, 16)
                                                          : prng_chance(&scans->prng, 16));
    if (scans->has_drained && !invariants_writes_have_arrived(sim)) {
        sim_after(sim, &scans->step, 250 * NS_PER_MS);
    } else if (scans->has_drained) {
        send_line(sim, DELETE_CONSUMER, "RF.CHANGES DELETE c");
    } else if (scans->is_draining || prng_chance(&scans->prng, 4) ||
               retries_are_running(&scans->retries)) {
        send_line(sim, CONSUME,
                  sim_consumer_command(&scans->consumer, &scans->prng, &scans->arena));
    } else if (scans->loaded_count < KEYS_COUNT) {
        send_load(sim);
    } else {
        send_change(sim);
    }
}

static void disconnect(struct sim *sim)
{
    net_close(sim, sim->scans->connection);
    sim->scans->connection = 0;
}

static void run_step(struct sim *sim, struct sim_event *event)
{
    struct sim_scans *scans = sim->scans;
    unsigned count_max = sim->swarm.has_consumer ? CONSUMER_COMMANDS_COUNT_MAX : COMMANDS_COUNT_MAX;
    bool has_ended = sim->faults_ended || scans->commands_count++ >= count_max;

    arena_reset(&scans->arena);
    if (has_ended && !scans->has_consumer) {
        if (scans->connection != 0) {
            disconnect(sim);
        }
    } else if (scans->connection == 0) {
        resp_client_clear(&scans->parser);
        scans->node = (unsigned)prng_below(&scans->prng, sim->swarm.shape.nodes);
        scans->connection = net_connect(sim, SCANS_CLIENT, scans->node, LISTENER_STANDALONE);
    } else if (prng_chance(&scans->prng, 16) && !retries_are_running(&scans->retries)) {
        disconnect(sim);
        sim_after(sim, event, 0);
    } else if (scans->has_consumer) {
        send_for_consumer(sim, has_ended);
    } else if (scans->loaded_count < KEYS_COUNT && !scans->is_scanning) {
        send_load(sim);
    } else if (prng_chance(&scans->prng, 2)) {
        send_change(sim);
    } else {
        send_scan(sim);
    }
}

/* -- Replies. */

static void apply_write(struct sim_scans *scans, enum state state)
{
    for (unsigned key = scans->first; key < scans->end; key++) {
        struct scanned_key *item = &scans->keys[key];
        /* Excuse: After one uncertain write, which may be late, scans and consumers may show any
         * state of that key for the rest of the run. */
        item->state = item->state == UNKNOWN ? UNKNOWN : state;
        item->value = scans->commands_count;
        item->is_required = item->is_required && item->state != UNKNOWN && passes(scans, key);
    }
}

static bool is_excused(struct sim *sim, unsigned key)
{
    char name[16];

    (void)snprintf(name, sizeof(name), "s%u", key);
    return excuses_allow_ever(sim, ANOMALY_CHANGED_RECORD | ANOMALY_DISJOINT_QUORUMS,
                              subject_of_name(sim, name));
}

static void check_keys(struct sim *sim, const struct resp_value *names)
{
    struct sim_scans *scans = sim->scans;

    for (uint32_t i = 0; i < names->items_count; i++) {
        struct bytes name = names->items[i].text;
        int64_t key;
        if (name.size < 2 || !bytes_to_i64((struct bytes){name.data + 1, name.size - 1}, &key) ||
            key < 0 || key >= KEYS_COUNT) {
            sim_fail(sim, CHECK_SCAN, "a scan returns a key that nobody has written");
            return;
        }
        struct scanned_key *item = &scans->keys[key];
        if (item->is_returned) {
            sim_fail(sim, CHECK_SCAN, "a scan returns s%u twice", (unsigned)key);
        } else if (item->state != UNKNOWN && !passes(scans, (unsigned)key) &&
                   !is_excused(sim, (unsigned)key)) {
            sim_fail(sim, CHECK_SCAN, "a scan returns s%u, which is absent or fails the filter",
                     (unsigned)key);
        }
        item->is_returned = true;
    }
}

static void end_scan(struct sim *sim)
{
    struct sim_scans *scans = sim->scans;

    scans->is_scanning = false;
    sim_mark(sim, MARK_SCAN_CHECKED);
    for (unsigned key = 0; key < KEYS_COUNT; key++) {
        if (scans->keys[key].is_required && !scans->keys[key].is_returned &&
            !is_excused(sim, key)) {
            sim_fail(sim, CHECK_SCAN, "a scan misses s%u, which has existed throughout", key);
            return;
        }
    }
}

static void check_copy(struct sim *sim)
{
    struct sim_scans *scans = sim->scans;

    sim_mark(sim, scans->consumer.has_fallen_behind ? MARK_CHANGES_BEHIND
                  : scans->consumer.has_flush       ? MARK_CHANGES_FLUSH
                                                    : MARK_CHANGES_CHECKED);
    for (unsigned key = 0; key < KEYS_COUNT; key++) {
        const struct scanned_key *item = &scans->keys[key];
        int64_t expected = item->state == STRING ? (int64_t)item->value
                           : item->state == HASH ? COPIED_HASH
                                                 : COPIED_ABSENT;
        if (item->state != UNKNOWN && scans->consumer.copy[key] != expected &&
            !is_excused(sim, key)) {
            sim_fail(sim, CHECK_CHANGES, "the consumer has %" PRId64 " for s%u instead of %" PRId64,
                     scans->consumer.copy[key], key, expected);
            return;
        }
    }
    scans->is_draining = false;
    scans->has_drained = sim->faults_ended;
}

static void on_consumer_reply(struct sim *sim, const struct resp_value *reply)
{
    enum consumer_result result = sim_consumer_on_reply(&sim->scans->consumer, reply);

    if (result == CONSUMER_CAUGHT_UP) {
        check_copy(sim);
    } else if (result == CONSUMER_INVALID_REPLY &&
               !excuses_allow_ever(sim, ANOMALY_CHANGED_RECORD | ANOMALY_DISJOINT_QUORUMS,
                                   (struct subject){0})) {
        sim_fail(sim, CHECK_CHANGES, "the consumer has received an invalid reply");
    } else if (result == CONSUMER_INVALID_REPLY) {
        sim->scans->has_drained = true;
    }
}

/* An error that is not for a retry, and the last one of too many, are judged as those of clients.
 */
static void check_progress(struct sim *sim, const struct resp_value *reply)
{
    struct sim_scans *scans = sim->scans;
    struct command command = {
        .kind = COMMAND_OTHER, .name = "repeated calls of RF.CHANGES", .sent_ns = scans->sent_ns};

    /* check/changes.h judges whether the consumer may be gone. */
    if (reply->type != RESP_ERROR || resp_is_error(reply, "BUSYCONSUMER") ||
        resp_is_error(reply, "NOCONSUMER")) {
        retries_on_progress(&scans->retries);
    } else if (!refusals_is_for_retry(reply)) {
        refusals_check(sim, scans->node, NULL, &command, reply);
    } else if (retries_on_failure(sim, &scans->retries, scans->sent_ns,
                                  refusals_are_failures(sim, scans->node, &command))) {
        command.sent_ns = scans->retries.since_ns;
        refusals_check(sim, scans->node, NULL, &command, reply);
    }
}

static void on_reply(struct sim *sim, const struct resp_value *reply)
{
    struct sim_scans *scans = sim->scans;
    bool has_failed = reply->type == RESP_ERROR;
    bool is_refused = has_failed && reply->text.size >= 8 &&
                      scans->end - scans->first < KEYS_COUNT &&
                      memcmp(reply->text.data, "TRYAGAIN", 8) == 0;

    trace_line(&sim->trace, sim->now_ns, "scanner > %s", has_failed ? "an error" : "done");
    if (scans->kind >= CONSUME) {
        check_progress(sim, reply);
    } else {
        refusals_check(sim, scans->node, NULL,
                       &(struct command){.kind = COMMAND_OTHER,
                                         .name = "the client that scans",
                                         .sent_ns = scans->sent_ns},
                       reply);
    }
    if (scans->kind == WRITE && !is_refused) {
        apply_write(scans, has_failed ? UNKNOWN : scans->written);
    } else if (scans->kind == SELECT && has_failed) {
        disconnect(sim);
    } else if (scans->kind == CONSUME) {
        on_consumer_reply(sim, reply);
    } else if (scans->kind == DELETE_CONSUMER) {
        scans->has_consumer = has_failed;
    } else if (scans->kind == KEYS && !has_failed) {
        check_keys(sim, reply);
        end_scan(sim);
    } else if (scans->kind == SCAN && !has_failed) {
        if (reply->items_count != 2 || !bytes_to_i64(reply->items[0].text, &scans->cursor)) {
            sim_fail(sim, CHECK_REPLY, "the reply to SCAN is invalid");
            return;
        }
        check_keys(sim, &reply->items[1]);
        if (scans->cursor == 0) {
            end_scan(sim);
        }
    }
    scans->kind = NONE;
    unsigned pause_ms = sim->swarm.has_consumer && !sim->faults_ended ? 15 : 2;
    sim_after(sim, &scans->step, around(&scans->prng, (has_failed ? 50 : pause_ms) * NS_PER_MS));
}

void scans_on_bytes(struct sim *sim, struct bytes bytes)
{
    struct sim_scans *scans = sim->scans;
    struct resp_value reply;
    enum err err = resp_client_feed(&scans->parser, bytes);

    arena_reset(&scans->arena);
    if (err == OK) {
        err = resp_client_next(&scans->parser, &scans->arena, &reply);
    }
    if (err == OK && scans->kind != NONE) {
        on_reply(sim, &reply);
    } else if (err != ERR_INCOMPLETE) {
        sim_fail(sim, CHECK_REPLY, "the client that scans has received an invalid or extra reply");
    }
}

/* -- The run. */

void scans_on_open(struct sim *sim)
{
    send_line(sim, SELECT, arena_printf(&sim->scans->arena, "SELECT %u", database_of(sim)));
}

void scans_on_closed(struct sim *sim)
{
    struct sim_scans *scans = sim->scans;

    if (scans->kind == WRITE) {
        apply_write(scans, UNKNOWN);
    }
    scans->kind = NONE;
    scans->connection = 0;
    sim_cancel(sim, &scans->step);
    sim_after(sim, &scans->step, around(&scans->prng, 50 * NS_PER_MS));
}

void scans_begin(struct sim *sim)
{
    if (!sim->swarm.has_scans) {
        return;
    }
    struct sim_scans *scans = sim->scans = mem_alloc_zero(1, sizeof(*scans));
    prng_init(&scans->prng, sim->swarm.seed ^ 0x5343414eULL);
    scans->step.run = run_step;
    scans->has_flushes = prng_chance(&scans->prng, sim->swarm.has_consumer ? 2 : 4);
    scans->has_consumer = sim->swarm.has_consumer;
    sim_consumer_init(&scans->consumer, database_of(sim));
    arena_init(&scans->arena, 1024);
    resp_client_init(&scans->parser, 1 << 20);
    sim_after(sim, &scans->step, 200 * NS_PER_MS);
}

bool scans_have_consumer(const struct sim *sim)
{
    return sim->scans != NULL && sim->scans->has_consumer;
}

void scans_release(struct sim *sim)
{
    if (sim->scans != NULL) {
        sim_cancel(sim, &sim->scans->step);
        sim_consumer_release(&sim->scans->consumer);
        resp_client_release(&sim->scans->parser);
        arena_release(&sim->scans->arena);
        mem_free(sim->scans);
    }
}

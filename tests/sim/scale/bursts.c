#include "tests/sim/scale/bursts.h"

#include "base/prng.h"
#include "tests/sim/scale/scale.h"

#include <stdio.h>
#include <string.h>

enum { ATTEMPTS_MAX = 1 << 17, TRIES = 3, SYNC_MS = 40, CHECKED_REFUSALS = 20 };

/* What a client does with its connection when it gives up. */
enum leaving { CLOSES, RESETS, STAYS };

static const struct scenario {
    const char *name;
    const char *request; /* Inline commands. Each # stands for the number of the attempt. */
    unsigned timeout_ms;
    enum leaving leaving;
    unsigned least_percent; /* Of the capacity, during the burst. */
    unsigned more_nodes;    /* Beyond three, so that requests are forwarded. */
    unsigned record_ms;     /* If set, the disks limit the throughput, instead of a small window. */
    bool is_pipeline;
} SCENARIOS[] = {
    {"SET", "SET k# v\n", 800, CLOSES, .least_percent = 70},
    {"short timeout", "SET k# v\n", 300, CLOSES, .least_percent = 70},
    {"connections stay", "SET k# v\n", 800, STAYS, .least_percent = 70},
    {"pipeline", "SET k# v\nSET l# v\nSET m# v\nSET n# v\n", 800, CLOSES, 50, .is_pipeline = true},
    /* The first window holds work for several timeouts. */
    {"saturated disks", "SET k# v\n", 150, CLOSES, 40, .record_ms = 5},
    {"saturated, stay", "SET k# v\n", 800, STAYS, 30, .record_ms = 10},
    {"short, stay", "SET k# v\n", 300, STAYS, .least_percent = 50},
    {"pipeline stays", "SET k# v\nSET l# v\nSET m# v\n", 800, STAYS, 40, .is_pipeline = true},
    {"connections reset", "SET k# v\n", 300, RESETS, .least_percent = 70},
    {"transaction", "MULTI\nINCR k#\nINCR l#\nEXEC\n", 800, CLOSES, .least_percent = 70},
    {"script", "EVAL \"return redis.call('incr', KEYS[1])\" 1 k#\n", 800, STAYS,
     .least_percent = 60},
    {"hot key", "INCR hot\n", 800, CLOSES, .least_percent = 70},
    {"forwarded", "SET k# v\n", 800, CLOSES, 70, .more_nodes = 3},
};

/* The requests that began in one part of a run. */
struct tally {
    unsigned begun, succeeded, refused;
};

/* One try of a request, which has its own connection to the first host. */
struct attempt {
    struct tally *tally;  /* NULL for a connection of cluster_call. */
    uint64_t deadline_ns; /* UINT64_MAX: the client waits, and then sends its next request. */
    unsigned tries_left;
    unsigned lines_count; /* Of the replies so far. */
    bool is_answered, has_failed, is_refused, is_over;
};

static struct run {
    const struct scenario *scenario;
    struct cluster cluster;
    struct prng prng;
    struct attempt *attempts; /* By the id of the connection. */
    uint64_t oldest;          /* All attempts before this one are over. */
    unsigned replies_count;   /* The lines that answer one request. */
    struct tally *waiting;    /* Of the clients without a timeout. NULL makes them stop. */
    uint64_t disk_free_ns[3];
    bool has_failed;
} run;

static void check(bool holds, const char *claim)
{
    if (!holds && !run.has_failed) {
        printf("FAILED in the scenario \"%s\": %s\n", run.scenario->name, claim);
        run.has_failed = true;
    }
}

/* ---- The disks and the clients ---- */

static void on_reply(uint64_t id, struct bytes bytes)
{
    struct attempt *attempt = &run.attempts[id];

    for (size_t i = 0; i < bytes.size; i++) {
        attempt->lines_count += bytes.data[i] == '\n';
    }
    attempt->has_failed |= memchr(bytes.data, '-', bytes.size) != NULL;
    attempt->is_answered = attempt->has_failed || attempt->lines_count == run.replies_count;
    if (memmem(bytes.data, bytes.size, "-BUSY", 5) != NULL) {
        attempt->is_refused = true;
        attempt->tally->refused++;
        check(!run.scenario->is_pipeline, "a pipeline is never refused");
    }
}

static bool on_effect(struct cluster *cluster, unsigned host, struct effect *effect)
{
    if (effect->type == EFFECT_CLIENT_SEND && run.attempts[effect->client_send.id].tally != NULL) {
        on_reply(effect->client_send.id, effect->client_send.bytes);
    }
    if (run.scenario->record_ms > 0) {
        uint64_t *free_ns = &run.disk_free_ns[host];
        *free_ns = MAX(*free_ns, cluster->now_ns);
        if (effect->type == EFFECT_DISK_PUT && effect->disk_put.family == STORAGE_DATA) {
            *free_ns += run.scenario->record_ms * NS_PER_MS;
        }
        cluster->hosts[host].sync_ns = *free_ns - cluster->now_ns + NS_PER_MS;
    }
    return true;
}

static void send_attempt(struct tally *tally, unsigned tries_left, uint64_t deadline_ns)
{
    uint64_t id = cluster_connect(&run.cluster, 0, LISTENER_STANDALONE);
    struct buf request;

    ASSERT(id < ATTEMPTS_MAX - CHECKED_REFUSALS);
    run.attempts[id] =
        (struct attempt){.tally = tally, .deadline_ns = deadline_ns, .tries_left = tries_left};
    buf_init(&request, SIZE_MAX);
    for (const char *at = run.scenario->request; *at != '\0'; at++) {
        if (*at == '#') {
            buf_printf(&request, "%u", (unsigned)id);
        } else {
            buf_put(&request, at, 1);
        }
    }
    cluster_send(&run.cluster, 0, id, buf_bytes(&request));
    buf_release(&request);
}

static uint64_t next_deadline_ns(void)
{
    return run.cluster.now_ns + run.scenario->timeout_ms * NS_PER_MS;
}

static void end_attempt(uint64_t id)
{
    struct attempt *attempt = &run.attempts[id];
    bool has_succeeded = attempt->is_answered && !attempt->has_failed;

    attempt->is_over = true;
    attempt->tally->succeeded += has_succeeded;
    if (attempt->is_answered || run.scenario->leaving == RESETS) {
        cluster_disconnect(&run.cluster, 0, id);
    } else if (run.scenario->leaving == CLOSES) {
        cluster_deliver(&run.cluster, 0,
                        &(struct event){.type = EVENT_CLIENT_EOF, .client_eof.id = id});
    }
    if (attempt->deadline_ns == UINT64_MAX && run.waiting != NULL) {
        send_attempt(run.waiting, 0 /* tries_left */, UINT64_MAX);
    } else if (!has_succeeded && attempt->tries_left > 0) {
        send_attempt(attempt->tally, attempt->tries_left - 1, next_deadline_ns());
    }
}

/* Let `rate` requests per second begin at random times, for `duration_ms`. */
static void offer(struct tally *tally, unsigned rate, unsigned duration_ms)
{
    ASSERT(rate <= 1000);
    for (unsigned ms = 0; ms < duration_ms && !run.has_failed; ms++) {
        if (prng_below(&run.prng, 1000) < rate) {
            tally->begun++;
            send_attempt(tally, TRIES - 1, next_deadline_ns());
        }
        cluster_run(&run.cluster, NS_PER_MS);
        for (uint64_t id = run.oldest, last = run.cluster.client_last; id <= last; id++) {
            const struct attempt *attempt = &run.attempts[id];
            if (attempt->is_over || attempt->tally == NULL) {
                run.oldest += id == run.oldest;
            } else if (attempt->is_answered || attempt->deadline_ns <= run.cluster.now_ns) {
                end_attempt(id);
            }
        }
    }
}

static void pass(unsigned duration_ms)
{
    offer(NULL, 0 /* rate */, duration_ms);
}

/* Clients that began at one instant would share every sync, which overstates the capacity. */
static void start_waiting_clients(struct tally *tally, unsigned count)
{
    run.waiting = tally;
    for (unsigned i = 0; i < count; i++) {
        send_attempt(tally, 0 /* tries_left */, UINT64_MAX);
        pass(3);
    }
}

/* ---- The runs ---- */

static void run_init(const struct scenario *scenario, uint64_t seed)
{
    struct cluster *cluster = &run.cluster;
    unsigned nodes = 3 + scenario->more_nodes;

    run = (struct run){.scenario = scenario,
                       .attempts = mem_alloc_zero(ATTEMPTS_MAX, sizeof(struct attempt)),
                       .oldest = 1};
    for (const char *at = scenario->request; *at != '\0'; at++) {
        run.replies_count += *at == '\n';
    }
    if (strstr(scenario->request, "EXEC") != NULL) {
        run.replies_count += run.replies_count - 2; /* The results of the queued commands. */
    }
    prng_init(&run.prng, seed);
    scale_init(cluster, nodes, nodes);
    cluster->seed = seed;
    cluster->options->partitions = 16;
    cluster->options->requests_max = 4000;
    cluster->options->max_clients = ATTEMPTS_MAX;
    if (scenario->record_ms == 0) {
        cluster->options->admitted_requests_max = 8;
    }
    for (unsigned host = 0; host < nodes; host++) {
        cluster->hosts[host].sync_ns = SYNC_MS * NS_PER_MS;
        cluster_start(cluster, host);
    }
    cluster_run(cluster, 3 * NS_PER_SECOND);
    cluster->hooks.effect = on_effect;
}

/* Free the run, and return whether it has passed. */
static bool run_release(void)
{
    run.cluster.hooks.effect = NULL;
    cluster_release(&run.cluster);
    mem_free(run.attempts);
    return !run.has_failed;
}

static bool is_ready(void)
{
    struct bytes info = cluster_call(&run.cluster, 0, 0, "INFO ringfort").text;

    return memmem(info.data, info.size, "\nready:1", strlen("\nready:1")) != NULL;
}

static void check_refused_writes(void)
{
    unsigned checked = 0;

    for (uint64_t id = 1; id < run.oldest && checked < CHECKED_REFUSALS; id++) {
        if (run.attempts[id].is_refused) {
            checked++;
            check(cluster_call(&run.cluster, 0, 0, "GET k%u", (unsigned)id).type == RESP_NIL,
                  "a refused write is not applied");
        }
    }
}

static bool recovers(const struct scenario *scenario, uint64_t seed)
{
    struct tally measured = {0}, before = {0}, burst = {0}, recovery = {0}, after = {0};

    run_init(scenario, seed);
    start_waiting_clients(&measured, 16);
    pass(2000);
    unsigned capacity = measured.succeeded / 2;
    run.waiting = NULL;
    pass(1000);
    offer(&before, capacity / 2, 1000);
    check(capacity >= 10 && measured.refused + before.refused == 0, "ordinary load is served");
    offer(&burst, capacity * 3, 5000);
    unsigned percent = 100 * burst.succeeded / MAX(5 * capacity, 1U);
    check(is_ready(), "the node stays ready");
    offer(&recovery, capacity / 2, 2000);
    offer(&after, capacity / 2, 6000);
    pass(TRIES * scenario->timeout_ms + TRIES);
    printf("%-18s capacity %3u/s, of which %3u%% during the burst; then %u of %u succeeded\n",
           scenario->name, capacity, percent, after.succeeded, after.begun);
    check(100 * after.succeeded >= 99 * after.begun, "requests succeed after the burst");
    check(percent >= scenario->least_percent, "requests succeed during the burst");
    check_refused_writes();
    return run_release();
}

/* These clients wait for about twice the request timeout, as a benchmark may on a slow disk. */
static bool serves_waiting_clients(uint64_t seed)
{
    static const struct scenario SCENARIO = {"waiting clients", "SET k# v\n", .timeout_ms = 800};
    struct tally before = {0}, burst = {0}, after = {0};

    run_init(&SCENARIO, seed);
    start_waiting_clients(&before, 250);
    pass(5000);
    check(before.succeeded > 250 && before.refused == 0, "a standing queue is not shed");
    run.waiting = &burst;
    offer(&burst, 200, 2000);
    pass(6000);
    run.waiting = &after;
    pass(5000);
    check(burst.refused > 0, "the burst is shed");
    check(after.succeeded > 250 && after.refused == 0, "shedding ends beside a standing queue");
    return run_release();
}

bool bursts_run(uint64_t seed)
{
    bool passes = serves_waiting_clients(seed);

    for (size_t i = 0; i < ARRAY_COUNT(SCENARIOS) && passes; i++) {
        passes = recovers(&SCENARIOS[i], seed);
    }
    return passes;
}

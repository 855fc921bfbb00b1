/* tests/sim/check/caches.c - clients with a cache, and the check that no stale entry stays. */
#include "tests/sim/check/caches.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/time_units.h"
#include "tests/sim/check/refusals.h"
#include "tests/sim/sim.h"

enum {
    CACHES_COUNT = 4,
    KEYS_COUNT = 48,
    STEPS_PER_KEY = 10,
    IN_FLIGHT_MAX = 128,
    QUIET_MS = 5000, /* For the last invalidations and expiries. */
    WEAK_ONE_IN = 6, /* These keys are used with consistency = quorum. */
};

enum mode { MODE_DEFAULT, MODE_OPTIN, MODE_BCAST, MODE_REDIRECT, MODES_COUNT };
/* A SET changes its key unless a DEL in its batch undoes that. A WRITE or a DEL may change it. */
enum kind { IGNORED, TARGET_ID, TRACKING, READ, SET, WRITE, DEL, AUDIT };

struct request {
    enum kind kind;
    unsigned key;
    uint64_t sent_ns;
};

struct connection {
    uint64_t id; /* 0: closed. */
    unsigned node;
    bool is_open;
    struct resp_client parser;
    struct request requests[IN_FLIGHT_MAX];
    unsigned first, count;
};

struct entry {
    bool is_cached;
    char value[64];
    uint64_t read_ns;     /* When a client, not necessarily this one, had received the value. */
    uint64_t dropped_ns;  /* When the key was last invalidated. */
    uint64_t deadline_ns; /* 0: none. */
};

struct cache {
    struct connection data, target;
    enum mode mode;
    bool has_noloop, is_tracking;
    struct entry entries[KEYS_COUNT];
};

struct sim_caches {
    struct prng prng;
    struct sim_event step;
    unsigned steps_count, values_count;
    uint64_t step_ns; /* The mean time between the commands for one key. */
    bool has_flushes;
    struct arena arena;
    struct cache items[CACHES_COUNT];
    struct entry last_reads[KEYS_COUNT];
    unsigned open_deletes[KEYS_COUNT]; /* Sent, and not acknowledged. */
    uint64_t deleted_ns[KEYS_COUNT];   /* The last acknowledgement of a DEL. */
};

/* The database holds no other keys. */
static unsigned database_of(const struct sim *sim)
{
    unsigned database = 8;

    while (database == sim->swarm.database || database == sim->swarm.quorum_database ||
           database == collections_database(sim)) {
        database++;
    }
    return database;
}

static struct cache *cache_of(struct sim *sim, unsigned index)
{
    return &sim->caches->items[(index - CACHES_FIRST_CLIENT) / 2];
}

static struct connection *connection_of(struct sim *sim, unsigned index)
{
    struct cache *cache = cache_of(sim, index);

    return (index - CACHES_FIRST_CLIENT) % 2 == 0 ? &cache->data : &cache->target;
}

/* -- Commands. */

static void send_line(struct sim *sim, struct connection *connection, enum kind kind, unsigned key,
                      const char *line)
{
    ASSERT(connection->count < IN_FLIGHT_MAX);
    connection->requests[(connection->first + connection->count++) % IN_FLIGHT_MAX] =
        (struct request){kind, key, sim->now_ns};
    trace_line(&sim->trace, sim->now_ns, "cache connection %" PRIu64 " < %s", connection->id, line);
    net_send(sim, connection->id, bytes_of(arena_printf(&sim->caches->arena, "%s\r\n", line)));
}

#define SEND(sim, connection, kind, key, ...)                                                      \
    send_line(sim, connection, kind, key, arena_printf(&(sim)->caches->arena, __VA_ARGS__))

static void send_read(struct sim *sim, struct cache *cache, unsigned key)
{
    struct connection *data = &cache->data;
    uint64_t form = prng_below(&sim->caches->prng, 6);

    if (cache->mode == MODE_OPTIN) {
        SEND(sim, data, IGNORED, key, "CLIENT CACHING YES");
    }
    if (key % WEAK_ONE_IN == 0) {
        SEND(sim, data, READ, key, "RF.WITH CONSISTENCY quorum R 1 GET c%u", key);
    } else if (form == 0) {
        SEND(sim, data, IGNORED, key, "MULTI");
        SEND(sim, data, IGNORED, key, "PTTL c%u", key);
        SEND(sim, data, IGNORED, key, "GET c%u", key);
        SEND(sim, data, READ, key, "EXEC");
    } else if (form == 1) {
        SEND(sim, data, READ, key, "EVAL \"return redis.call('get', 'c%u')\" 0", key);
    } else {
        SEND(sim, data, READ, key, "GET c%u", key);
    }
}

/* A value that has expired by a wrong clock can return, without any write. And its expiry is
 * announced late while no majority of the clocks agrees, which drift causes in a long run. */
static bool has_good_clocks(const struct sim *sim)
{
    int64_t drift_ms = sim->swarm.wall_drift_ppm * (int64_t)(sim->now_ns / NS_PER_MS) / 1000000;

    /* Excuse: Client-side caches get no keys with TTLs in runs whose clocks jump or differ. */
    return !sim->swarm.faults[FAULT_CLOCK] && sim->swarm.wall_spread_ms < 100 && drift_ms < 500;
}

static void send_write(struct sim *sim, struct cache *cache, unsigned key)
{
    struct sim_caches *caches = sim->caches;
    struct connection *data = &cache->data;
    uint64_t form = prng_below(&caches->prng, 10);
    unsigned value = ++caches->values_count;

    if (key % WEAK_ONE_IN == 0) {
        SEND(sim, data, WRITE, key, "RF.WITH CONSISTENCY quorum SET c%u %u", key, value);
    } else if (form < 2) {
        SEND(sim, data, SET, key, "APPEND c%u +%u", key, value);
    } else if (form == 2) {
        caches->open_deletes[key]++;
        SEND(sim, data, DEL, key, "DEL c%u", key);
    } else if (form == 3 && has_good_clocks(sim)) {
        SEND(sim, data, WRITE, key, "SET c%u %u PX %u", key, value, 1 + value * 37 % 500);
    } else if (form == 4 && caches->has_flushes && prng_chance(&caches->prng, 4)) {
        SEND(sim, data, IGNORED, key, "FLUSHDB");
    } else {
        SEND(sim, data, SET, key, "SET c%u %u", key, value);
    }
}

/* -- Connections. */

static void connect_to_any(struct sim *sim, struct cache *cache, struct connection *connection)
{
    unsigned index = CACHES_FIRST_CLIENT + 2 * (unsigned)(cache - sim->caches->items);
    unsigned node = (unsigned)prng_below(&sim->caches->prng, sim->swarm.shape.nodes);

    resp_client_clear(&connection->parser);
    connection->node = node;
    connection->id =
        net_connect(sim, index + (connection == &cache->target), node, LISTENER_STANDALONE);
}

static void connect_cache(struct sim *sim, struct cache *cache)
{
    cache->mode = (enum mode)prng_below(&sim->caches->prng, MODES_COUNT);
    if (cache == sim->caches->items) {
        cache->mode = MODE_BCAST;
    }
    cache->has_noloop = prng_chance(&sim->caches->prng, 3);
    connect_to_any(sim, cache, cache->mode == MODE_REDIRECT ? &cache->target : &cache->data);
}

static void drop(struct sim *sim, struct entry *entry)
{
    *entry = (struct entry){.dropped_ns = sim->now_ns};
}

static void drop_all(struct sim *sim, struct cache *cache)
{
    for (unsigned key = 0; key < KEYS_COUNT; key++) {
        drop(sim, &cache->entries[key]);
    }
}

/* A connection that is still being opened is closed when it opens. */
static void disconnect(struct sim *sim, struct cache *cache)
{
    struct connection *connections[] = {&cache->data, &cache->target};

    for (size_t i = 0; i < ARRAY_COUNT(connections); i++) {
        if (connections[i]->is_open) {
            net_close(sim, connections[i]->id);
            connections[i]->is_open = false;
            connections[i]->id = connections[i]->count = 0;
        }
    }
    cache->is_tracking = false;
    drop_all(sim, cache);
}

void caches_on_open(struct sim *sim, unsigned index)
{
    static const char *const MODES[] = {"", "OPTIN", "BCAST PREFIX c"};
    struct cache *cache = cache_of(sim, index);
    struct connection *connection = connection_of(sim, index);

    connection->is_open = true;
    if (sim->faults_ended || (cache->mode == MODE_REDIRECT && !cache->target.is_open)) {
        disconnect(sim, cache);
        return;
    }
    SEND(sim, connection, IGNORED, 0, "HELLO 3");
    if (connection == &cache->target) {
        return;
    }
    SEND(sim, connection, TRACKING, 0, "SELECT %u", database_of(sim));
    if (cache->mode == MODE_REDIRECT) {
        SEND(sim, &cache->target, TARGET_ID, 0, "CLIENT ID");
    } else {
        SEND(sim, connection, TRACKING, 1, "CLIENT TRACKING ON %s %s", MODES[cache->mode],
             cache->has_noloop ? "NOLOOP" : "");
    }
}

void caches_on_closed(struct sim *sim, unsigned index)
{
    struct connection *connection = connection_of(sim, index);

    connection->is_open = false;
    connection->id = connection->count = 0;
    disconnect(sim, cache_of(sim, index));
}

/* -- Replies. */

static void format_value(const struct resp_value *reply, char *out, size_t size)
{
    const struct resp_value *value = reply->items_count == 2 ? &reply->items[1] : reply;

    (void)snprintf(out, size, "%.*s", (int)value->text.size,
                   value->text.size > 0 ? (const char *)value->text.data : "");
}

/* A read right after an announcement may ask the replicas that have not reported the write. */
static void refresh(struct sim *sim, struct cache *cache, unsigned key)
{
    if (cache->mode == MODE_BCAST && cache->is_tracking && !sim->faults_ended &&
        key % WEAK_ONE_IN != 0 && cache->data.count < IN_FLIGHT_MAX / 2) {
        SEND(sim, &cache->data, READ, key, "GET c%u", key);
    }
}

static void on_push(struct sim *sim, struct cache *cache, const struct resp_value *push)
{
    if (push->items_count != 2 || !bytes_equal(push->items[0].text, BYTES_LITERAL("invalidate"))) {
        disconnect(sim, cache);
    } else if (push->items[1].type == RESP_NIL) {
        sim_mark(sim, MARK_CACHE_DROPPED);
        drop_all(sim, cache);
    }
    for (uint32_t i = 0; push->items_count == 2 && i < push->items[1].items_count; i++) {
        struct bytes name = push->items[1].items[i].text;
        int64_t key;
        if (name.size > 1 && bytes_to_i64((struct bytes){name.data + 1, name.size - 1}, &key) &&
            name.data[0] == 'c' && key < KEYS_COUNT) {
            trace_line(&sim->trace, sim->now_ns, "cache connection %" PRIu64 " drops c%u",
                       cache->data.id, (unsigned)key);
            drop(sim, &cache->entries[key]);
            refresh(sim, cache, (unsigned)key);
        }
    }
}

static bool is_excused(struct sim *sim, unsigned key)
{
    char name[16];

    (void)snprintf(name, sizeof(name), "c%u", key);
    /* An invalidation of any partition can go to the wrong one of two clones. */
    return excuses_allow_ever(sim, ANOMALY_CHANGED_RECORD | ANOMALY_DISJOINT_QUORUMS,
                              (struct subject){.key = subject_of_name(sim, name).key});
}

/* Return the time for which an entry may be stale after an acknowledged write. */
static uint64_t stale_max_ns(const struct sim *sim)
{
    return (MAX(sim->swarm.peer_alive_ms + 1000, 2000U) + 100) * NS_PER_MS;
}

static void on_set(struct sim *sim, const struct request *request)
{
    bool meets_delete = sim->caches->open_deletes[request->key] > 0 ||
                        sim->caches->deleted_ns[request->key] >= request->sent_ns;

    for (unsigned i = 0; i < CACHES_COUNT; i++) {
        struct entry *entry = &sim->caches->items[i].entries[request->key];
        /* Excuse: A cached absence has no deadline for its invalidation if a `DEL` overlaps the
         * write. */
        bool may_stay_absent = meets_delete && entry->value[0] == '\0';
        if (entry->is_cached && entry->read_ns < request->sent_ns && entry->deadline_ns == 0 &&
            !may_stay_absent) {
            entry->deadline_ns = sim->now_ns + stale_max_ns(sim);
        }
    }
}

/* A reply follows the invalidations that the node had sent when the request was sent. */
static void check_deadlines(struct sim *sim, const struct cache *cache, uint64_t sent_ns)
{
    /* Excuse: An invalidation through `REDIRECT` has no deadline before the end of the run. */
    if (cache->mode == MODE_REDIRECT) {
        return;
    }
    for (unsigned key = 0; key < KEYS_COUNT; key++) {
        uint64_t deadline_ns = cache->entries[key].deadline_ns;
        if (deadline_ns == 0 || deadline_ns >= sent_ns) {
            continue;
        }
        const struct anomaly late = {.kinds = ANOMALY_LATE_INVALIDATION,
                                     .subject.nodes = 1U << cache->data.node,
                                     .from_ns = deadline_ns - stale_max_ns(sim)};
        if (!excuses_allow(sim, &late) && !is_excused(sim, key)) {
            sim_fail(sim, CHECK_CACHE, "connection %" PRIu64 " still caches c%u long after a write",
                     cache->data.id, key);
        }
    }
}

/* No value is written twice. A write that began after any read of a value therefore replaces it,
 * even in a cache that has read it during that write. */
static uint64_t first_read_ns(struct sim *sim, unsigned key, const char *value)
{
    struct entry *last = &sim->caches->last_reads[key];
    size_t size = strlen(value);

    if (key % WEAK_ONE_IN == 0 || size == 0 || size + 1 == sizeof(last->value)) {
        return sim->now_ns;
    }
    if (strcmp(last->value, value) != 0) {
        memcpy(last->value, value, size + 1);
        last->read_ns = sim->now_ns;
    }
    return last->read_ns;
}

/* Only a client with two connections must expect an invalidation ahead of the reply. */
static void on_read(struct sim *sim, struct cache *cache, const struct request *request,
                    const struct resp_value *reply)
{
    struct entry *entry = &cache->entries[request->key];
    char value[sizeof(entry->value)];

    format_value(reply, value, sizeof(value));
    trace_line(&sim->trace, sim->now_ns, "cache connection %" PRIu64 " > c%u is '%s'",
               cache->data.id, request->key, value);
    if (request->kind == AUDIT && entry->is_cached) {
        sim_mark(sim, MARK_CACHE_AUDITED);
        if (strcmp(value, entry->value) != 0 && !is_excused(sim, request->key)) {
            sim_fail(sim, CHECK_CACHE,
                     "connection %" PRIu64 " caches '%s' for c%u, whose value is '%s'",
                     cache->data.id, entry->value, request->key, value);
        }
    } else if (cache->mode != MODE_REDIRECT || entry->dropped_ns < request->sent_ns) {
        *entry = (struct entry){.is_cached = true,
                                .read_ns = first_read_ns(sim, request->key, value),
                                .dropped_ns = entry->dropped_ns};
        memcpy(entry->value, value, sizeof(value));
    }
}

static void on_reply(struct sim *sim, struct cache *cache, const struct request *request,
                     const struct resp_value *reply)
{
    bool is_done = reply->type != RESP_ERROR;

    check_deadlines(sim, cache, request->sent_ns);
    if ((request->kind == TRACKING || request->kind == TARGET_ID) && !is_done) {
        disconnect(sim, cache);
    } else if (request->kind == TRACKING) {
        cache->is_tracking = request->key == 1;
    } else if (request->kind == TARGET_ID) {
        SEND(sim, &cache->data, TRACKING, 1, "CLIENT TRACKING ON REDIRECT %" PRId64,
             reply->integer);
    } else if ((request->kind == READ || request->kind == AUDIT) && is_done &&
               (reply->items_count < 2 || reply->items[1].type != RESP_ERROR)) {
        on_read(sim, cache, request, reply);
    } else if (request->kind == SET || request->kind == WRITE || request->kind == DEL) {
        if (cache->has_noloop && is_done) {
            drop(sim, &cache->entries[request->key]);
        }
        if (request->kind == SET && is_done) {
            on_set(sim, request);
        } else if (request->kind == DEL && is_done) {
            sim->caches->open_deletes[request->key]--;
            sim->caches->deleted_ns[request->key] = sim->now_ns;
        }
    }
}

static void check_refusal(struct sim *sim, const struct connection *connection,
                          const struct request *request, const struct resp_value *reply)
{
    const struct command command = {.kind = COMMAND_OTHER,
                                    .name = "a client with a cache",
                                    .is_unrepeatable =
                                        request->kind == WRITE && request->key % WEAK_ONE_IN == 0,
                                    .sent_ns = request->sent_ns};

    refusals_check(sim, connection->node, NULL, &command, reply);
}

void caches_on_bytes(struct sim *sim, unsigned index, struct bytes bytes)
{
    struct connection *connection = connection_of(sim, index);
    enum err err = resp_client_feed(&connection->parser, bytes);

    while (err == OK && connection->is_open) {
        struct resp_value reply;
        arena_reset(&sim->caches->arena);
        err = resp_client_next(&connection->parser, &sim->caches->arena, &reply);
        if (err == OK && reply.type == RESP_PUSH) {
            on_push(sim, cache_of(sim, index), &reply);
        } else if (err == OK && connection->count == 0) {
            err = ERR_MALFORMED;
        } else if (err == OK) {
            struct request request = connection->requests[connection->first];
            connection->first = (connection->first + 1) % IN_FLIGHT_MAX;
            connection->count--;
            check_refusal(sim, connection, &request, &reply);
            on_reply(sim, cache_of(sim, index), &request, &reply);
        }
    }
    if (err != OK && err != ERR_INCOMPLETE) {
        sim_fail(sim, CHECK_REPLY, "a client with a cache has received an invalid or extra reply");
    }
}

/* -- The run. */

/* Change a key that another client has cached for some time, so that faults have passed since. */
static void write_cached_key(struct sim *sim, struct cache *writer, unsigned keys_count)
{
    struct sim_caches *caches = sim->caches;
    const struct cache *reader = &caches->items[prng_below(&caches->prng, CACHES_COUNT)];
    unsigned key = (unsigned)prng_below(&caches->prng, keys_count);

    if (reader != writer && reader->entries[key].is_cached) {
        send_write(sim, writer, key);
    }
}

static void run_step(struct sim *sim, struct sim_event *event)
{
    struct sim_caches *caches = sim->caches;
    struct cache *cache = &caches->items[prng_below(&caches->prng, CACHES_COUNT)];
    unsigned key = caches->steps_count++ / STEPS_PER_KEY;

    if (sim->faults_ended || key == KEYS_COUNT) {
        return;
    }
    arena_reset(&caches->arena);
    if (cache->data.id == 0 && cache->target.id == 0) {
        connect_cache(sim, cache);
    } else if (cache->data.id == 0 && cache->target.is_open) {
        connect_to_any(sim, cache, &cache->data);
    } else if (cache->is_tracking && cache->data.count < IN_FLIGHT_MAX / 2) {
        (prng_chance(&caches->prng, 3) ? send_write : send_read)(sim, cache, key);
        if (prng_chance(&caches->prng, 4)) {
            write_cached_key(sim, cache, key + 1);
        }
    }
    bool ends_key = caches->steps_count % STEPS_PER_KEY == 0;
    sim_after(sim, event,
              around(&caches->prng, ends_key ? sim->swarm.load_ns / KEYS_COUNT : caches->step_ns));
}

void caches_begin(struct sim *sim)
{
    if (!sim->swarm.has_caches) {
        return;
    }
    struct sim_caches *caches = sim->caches = mem_alloc_zero(1, sizeof(*caches));
    prng_init(&caches->prng, sim->swarm.seed ^ 0x4341434845ULL);
    caches->step.run = run_step;
    caches->step_ns = (1 + sim->swarm.net.high / 4) << prng_below(&caches->prng, 5);
    caches->step_ns = MIN(caches->step_ns, 10 * NS_PER_MS);
    caches->has_flushes = prng_chance(&caches->prng, 4);
    arena_init(&caches->arena, 1024);
    for (unsigned i = 0; i < CACHES_COUNT; i++) {
        resp_client_init(&caches->items[i].data.parser, 1 << 20);
        resp_client_init(&caches->items[i].target.parser, 1 << 20);
    }
    sim_after(sim, &caches->step, 200 * NS_PER_MS);
}

static bool is_busy(const struct sim_caches *caches)
{
    for (unsigned i = 0; i < CACHES_COUNT; i++) {
        if (caches->items[i].data.count > 0) {
            return true;
        }
    }
    return false;
}

static void wait_for_replies(struct sim *sim)
{
    uint64_t until_ns = sim->now_ns + CLIENT_WAIT_MAX_MS * NS_PER_MS;

    while (sim->failed == CHECK_NONE && is_busy(sim->caches)) {
        if (sim->now_ns >= until_ns) {
            sim_fail(sim, CHECK_LIVENESS, "a client with a cache gets no reply");
        }
        sim_until(sim, sim->now_ns + 10 * NS_PER_MS);
    }
}

void caches_check(struct sim *sim)
{
    if (sim->caches == NULL || sim->failed != CHECK_NONE) {
        return;
    }
    wait_for_replies(sim);
    sim_until(sim, sim->now_ns + QUIET_MS * NS_PER_MS);
    for (unsigned i = 0; i < CACHES_COUNT; i++) {
        struct cache *cache = &sim->caches->items[i];
        for (unsigned key = 0; key < KEYS_COUNT && sim->failed == CHECK_NONE; key++) {
            if (cache->entries[key].is_cached) {
                SEND(sim, &cache->data, AUDIT, key, "GET c%u", key);
            }
        }
    }
    wait_for_replies(sim);
    for (unsigned i = 0; i < CACHES_COUNT; i++) {
        disconnect(sim, &sim->caches->items[i]);
    }
}

void caches_release(struct sim *sim)
{
    struct sim_caches *caches = sim->caches;

    if (caches == NULL) {
        return;
    }
    sim_cancel(sim, &caches->step);
    for (unsigned i = 0; i < CACHES_COUNT; i++) {
        resp_client_release(&caches->items[i].data.parser);
        resp_client_release(&caches->items[i].target.parser);
    }
    arena_release(&caches->arena);
    mem_free(caches);
}

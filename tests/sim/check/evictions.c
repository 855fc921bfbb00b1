/* tests/sim/check/evictions.c - clients of databases with a limit, and the check of eviction. */
#include "tests/sim/check/evictions.h"

#include <string.h>

#include "base/time_units.h"
#include "keyspace/stats.h"
#include "quorum/record/key.h"
#include "quorum/record/object.h"
#include "tests/sim/check/refusals.h"
#include "tests/sim/sim.h"

enum {
    CLIENTS_COUNT = 6,
    CACHE = 10,
    QUORUM_CACHE,
    KEPT,
    /* One key without a TTL leaves room for two others, so keys are evicted while they are new. The
     * limit is large, so that its slack lets them be overwritten meanwhile. */
    LIMIT_BYTES = 12800,
    FILLER_BYTES = LIMIT_BYTES - 150,
    /* Where errors are judged, the keys without a TTL must usually stay well below the limit. */
    SMALL_FILLER_BYTES = 8000,
    PAUSE_MS = 8,
    SETTLE_MS = 30000,
    /* Excuse: A key without a TTL may explain -OOM for REPORT_MS after its delete. A partition
     * keeps its last size until the failure of the replica that reports it has been noticed. */
    REPORT_MS = 2000,
};

enum step { STEP_SELECT, STEP_FILL, STEP_CREATE, STEP_OVERWRITE, STEP_READ, STEP_DELETE };

struct writer {
    struct sim_event event;
    uint64_t connection; /* 0: there is none. */
    struct resp_client parser;
    unsigned node, database;
    enum step step;
    unsigned key;     /* The number of the current key. */
    uint64_t sent_ns; /* Of the command in flight, or 0. */
    bool is_doubtful; /* A write of the key has failed, and may take effect after its delete. */
};

struct deletion {
    uint64_t at_ns, bytes;
};

/* An upper bound on the keys of a database that cannot be evicted. */
struct kept {
    uint64_t bytes;
    struct buf deletions; /* Of such keys: an array of struct deletion, oldest first. */
};

struct sim_evictions {
    struct prng prng;
    struct arena arena;
    unsigned keys_count;
    struct writer writers[CLIENTS_COUNT];
    struct kept kept[2]; /* Of CACHE and QUORUM_CACHE, without the filler. */
};

void evictions_configure(const struct sim *sim, struct options *options)
{
    if (!sim->swarm.has_evictions) {
        return;
    }
    options->policy = (enum eviction_policy)(sim->swarm.seed % (POLICY_VOLATILE_TTL + 1));
    options->access_table_bytes = 256 * 1024;
    for (unsigned d = 0; d < OPTIONS_DATABASES_COUNT; d++) {
        struct options_database *database = &options->databases[d];
        bool is_cache = d == CACHE || d == QUORUM_CACHE;
        database->policy = is_cache ? POLICY_DEFAULT : POLICY_NO_EVICTION;
        database->maxmemory = is_cache ? LIMIT_BYTES : d == KEPT;
        if (d == QUORUM_CACHE || d == KEPT) {
            database->consistency_set = true;
            database->consistency = CONSISTENCY_QUORUM;
        }
    }
}

/* -- The size of the keys without a TTL, which alone can explain -OOM. */

static uint64_t size_of(struct sim *sim, const char *name, size_t value_size)
{
    struct bytes key = key_encode(&sim->evictions->arena, CACHE, bytes_of(name));

    return value_logical_size(key, VALUE_STRING, (struct bytes){NULL, 0}) + value_size;
}

static uint64_t size_of_key(struct sim *sim, const struct writer *writer)
{
    return size_of(sim, arena_printf(&sim->evictions->arena, "k%u", writer->key), 1);
}

static int filler_bytes(const struct sim *sim)
{
    return swarm_is_within_capacity(&sim->swarm) ? SMALL_FILLER_BYTES : FILLER_BYTES;
}

/* Record that the writer's key, which it has overwritten, is certainly gone. */
static void note_deleted(struct sim *sim, const struct writer *writer)
{
    struct kept *kept = &sim->evictions->kept[writer->database - CACHE];
    const struct deletion deletion = {sim->now_ns, size_of_key(sim, writer)};

    kept->bytes -= deletion.bytes;
    buf_put(&kept->deletions, &deletion, sizeof(deletion));
}

static bool may_be_out_of_memory(struct sim *sim, const struct writer *writer)
{
    if (writer->step < STEP_FILL || writer->step > STEP_OVERWRITE) {
        return false;
    }
    if (writer->database == KEPT) {
        return true;
    }
    const struct kept *kept = &sim->evictions->kept[writer->database - CACHE];
    const struct deletion *deletions = (const void *)kept->deletions.data;
    uint64_t bytes = size_of(sim, "filler", (size_t)filler_bytes(sim)) + kept->bytes;
    for (size_t i = kept->deletions.size / sizeof(*deletions);
         i-- > 0 && deletions[i].at_ns + REPORT_MS * NS_PER_MS >= writer->sent_ns;) {
        bytes += deletions[i].bytes;
    }
    return bytes > LIMIT_BYTES;
}

static void check_reply(struct sim *sim, const struct writer *writer,
                        const struct resp_value *reply)
{
    const struct command command = {.kind = COMMAND_OTHER,
                                    .name = "a client of a cache",
                                    .is_unrepeatable = writer->database != CACHE,
                                    .sent_ns = writer->sent_ns};

    if (!resp_is_error(reply, "OOM") || !may_be_out_of_memory(sim, writer)) {
        refusals_check(sim, writer->node, NULL, &command, reply);
    }
}

/* -- The clients. */

static void send_step(struct sim *sim, struct writer *writer)
{
    static const char *const COMMANDS[][2] = {
        [STEP_SELECT] = {"SELECT ", ""},    [STEP_CREATE] = {"SET k", " v EX 100000"},
        [STEP_OVERWRITE] = {"SET k", " v"}, [STEP_READ] = {"GET k", ""},
        [STEP_DELETE] = {"DEL k", ""},
    };
    struct sim_evictions *evictions = sim->evictions;

    if (writer->step == STEP_CREATE) {
        writer->key = ++evictions->keys_count;
        writer->is_doubtful = false;
    }
    arena_reset(&evictions->arena);
    writer->sent_ns = sim->now_ns;
    if (writer->step == STEP_OVERWRITE) {
        evictions->kept[writer->database - CACHE].bytes += size_of_key(sim, writer);
    }
    const char *line =
        writer->step == STEP_FILL
            ? arena_printf(&evictions->arena, "SET filler %0*d", filler_bytes(sim), 0)
            : arena_printf(&evictions->arena, "%s%u%s", COMMANDS[writer->step][0],
                           writer->step == STEP_SELECT ? writer->database : writer->key,
                           COMMANDS[writer->step][1]);
    trace_line(&sim->trace, sim->now_ns, "n%u, database %u < %.40s", writer->node + 1,
               writer->database, line);
    net_send(sim, writer->connection, bytes_of(arena_printf(&evictions->arena, "%s\r\n", line)));
}

static void run_writer(struct sim *sim, struct sim_event *event)
{
    struct writer *writer = CONTAINER_OF(event, struct writer, event);
    unsigned index = EVICTIONS_FIRST_CLIENT + (unsigned)(writer - sim->evictions->writers);

    if (sim->faults_ended) {
        return;
    }
    if (writer->connection != 0) {
        send_step(sim, writer);
        return;
    }
    writer->node = (unsigned)prng_below(&sim->evictions->prng, sim->swarm.shape.nodes);
    writer->connection = net_connect(sim, index, writer->node, LISTENER_STANDALONE);
}

static void pause_writer(struct sim *sim, struct writer *writer)
{
    sim_cancel(sim, &writer->event);
    sim_after(sim, &writer->event, prng_below(&sim->evictions->prng, 2 * PAUSE_MS * NS_PER_MS));
}

static struct writer *writer_of(struct sim *sim, unsigned index)
{
    return &sim->evictions->writers[index - EVICTIONS_FIRST_CLIENT];
}

void evictions_on_open(struct sim *sim, unsigned index)
{
    writer_of(sim, index)->step = STEP_SELECT;
    send_step(sim, writer_of(sim, index));
}

void evictions_on_closed(struct sim *sim, unsigned index)
{
    struct writer *writer = writer_of(sim, index);

    writer->connection = writer->sent_ns = 0;
    resp_client_release(&writer->parser);
    resp_client_init(&writer->parser, 1 << 20);
    pause_writer(sim, writer);
}

/* A key is given up after an error, because its write may take effect later. */
static enum step next_step(struct sim *sim, const struct writer *writer,
                           const struct resp_value *reply)
{
    if (reply->type == RESP_ERROR) {
        return writer->step == STEP_SELECT                                  ? STEP_SELECT
               : writer->step <= STEP_CREATE || writer->step == STEP_DELETE ? STEP_CREATE
                                                                            : STEP_DELETE;
    }
    if (writer->step == STEP_SELECT && writer->database == KEPT) {
        return STEP_CREATE;
    }
    if (writer->step == STEP_READ && !bytes_equal(reply->text, BYTES_LITERAL("v"))) {
        sim_fail(sim, CHECK_EVICTION, "key k%u of database %u was evicted", writer->key,
                 writer->database);
    }
    if (writer->step == STEP_CREATE) {
        return writer->database == KEPT                ? STEP_READ
               : prng_chance(&sim->evictions->prng, 2) ? STEP_OVERWRITE
                                                       : STEP_CREATE;
    }
    return writer->step == STEP_DELETE ? STEP_CREATE : writer->step + 1;
}

void evictions_on_bytes(struct sim *sim, unsigned index, struct bytes bytes)
{
    struct writer *writer = writer_of(sim, index);
    struct resp_value reply;
    enum err err = resp_client_feed(&writer->parser, bytes);

    if (err == OK) {
        err = resp_client_next(&writer->parser, &sim->evictions->arena, &reply);
    }
    if (err == OK) {
        check_reply(sim, writer, &reply);
        writer->is_doubtful |= resp_is_error(&reply, "UNCERTAIN");
        if (writer->step == STEP_DELETE && writer->database != KEPT && reply.type != RESP_ERROR &&
            !writer->is_doubtful) {
            note_deleted(sim, writer);
        }
        writer->sent_ns = 0;
        writer->step = next_step(sim, writer, &reply);
        pause_writer(sim, writer);
    } else if (err != ERR_INCOMPLETE) {
        sim_fail(sim, CHECK_REPLY, "a client of a cache has received invalid RESP");
    }
}

void evictions_begin(struct sim *sim)
{
    static const unsigned DATABASES[CLIENTS_COUNT] = {CACHE,        CACHE,        QUORUM_CACHE,
                                                      QUORUM_CACHE, QUORUM_CACHE, KEPT};

    if (!sim->swarm.has_evictions) {
        return;
    }
    struct sim_evictions *evictions = sim->evictions = mem_alloc_zero(1, sizeof(*evictions));
    prng_init(&evictions->prng, sim->swarm.seed ^ 0x4556494354ULL);
    arena_init(&evictions->arena, 1024);
    for (size_t i = 0; i < ARRAY_COUNT(evictions->kept); i++) {
        buf_init(&evictions->kept[i].deletions, SIZE_MAX);
    }
    for (unsigned i = 0; i < CLIENTS_COUNT; i++) {
        struct writer *writer = &evictions->writers[i];
        writer->database = DATABASES[i];
        writer->event.run = run_writer;
        resp_client_init(&writer->parser, 1 << 20);
        sim_after(sim, &writer->event, 300 * NS_PER_MS);
    }
}

/* Return what has yet to settle, or NULL. */
static const char *find_unsettled(const struct sim *sim)
{
    const struct database_size *first = NULL;

    for (unsigned i = 0; i < CLIENTS_COUNT; i++) {
        if (sim->evictions->writers[i].sent_ns != 0) {
            return "a client of a cache gets no reply";
        }
    }
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        if (sim->nodes[i].core == NULL || node_keyspace(sim->nodes[i].core) == NULL) {
            return "a node is down";
        }
        /* The call only brings the figures up to date. */
        struct keyspace *keyspace = (struct keyspace *)(uintptr_t)node_keyspace(sim->nodes[i].core);
        const struct database_size *sizes = keyspace_dataset(keyspace)->databases;
        if (first == NULL) {
            first = sizes;
        }
        if (memcmp(first, sizes, QUORUM_DATABASES * sizeof(*sizes)) != 0) {
            return "the nodes disagree about the sizes of the databases";
        }
        for (unsigned d = CACHE; d <= QUORUM_CACHE; d++) {
            if (sizes[d].bytes > LIMIT_BYTES && sizes[d].expires > 0) {
                return "a database stays above its limit";
            }
        }
    }
    return NULL;
}

void evictions_check(struct sim *sim)
{
    uint64_t until_ns = sim->now_ns + SETTLE_MS * NS_PER_MS;

    if (sim->evictions == NULL) {
        return;
    }
    while (sim->failed == CHECK_NONE && find_unsettled(sim) != NULL) {
        if (sim->now_ns >= until_ns) {
            sim_fail(sim, CHECK_EVICTION, "%s", find_unsettled(sim));
        }
        sim_until(sim, sim->now_ns + 200 * NS_PER_MS);
    }
    for (unsigned i = 0; i < CLIENTS_COUNT; i++) {
        if (sim->evictions->writers[i].connection != 0) {
            net_close(sim, sim->evictions->writers[i].connection);
        }
    }
}

void evictions_release(struct sim *sim)
{
    struct sim_evictions *evictions = sim->evictions;

    if (evictions == NULL) {
        return;
    }
    for (unsigned i = 0; i < CLIENTS_COUNT; i++) {
        sim_cancel(sim, &evictions->writers[i].event);
        resp_client_release(&evictions->writers[i].parser);
    }
    for (size_t i = 0; i < ARRAY_COUNT(evictions->kept); i++) {
        buf_release(&evictions->kept[i].deletions);
    }
    arena_release(&evictions->arena);
    mem_free(evictions);
}

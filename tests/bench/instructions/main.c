/* tests/bench/instructions/main.c - the workload whose instructions gate.py counts.
 *
 *     instructions REQUESTS VALUE_SIZE
 *     instructions --bulk FEW_KEYS MANY_KEYS
 *
 * The program first creates the keys, which also caches them, apart from those that it creates
 * before a restart. Callgrind then counts one pass of each workload over its keys, and writes one
 * profile per workload. The three nodes have default options. Callgrind collects only inside
 * node_step, which excludes the harness and the stores. */
#include "base/time_units.h"
#include "tests/lib/harnesses/cluster.h"

#include <stdio.h>
#include <stdlib.h>
#include <valgrind/callgrind.h>

enum {
    NODES = 3,
    CLIENTS = 50,     /* All are connected to the first node. */
    TICK_NS = 100000, /* The duration of a message, a disk request, a sync and a loop iteration. */
    BOOTSTRAP_MS = 3000,
    SETTLE_MS = 20, /* Long enough for the slowest replica to apply the last write. */
    IDLE_MS = 100,  /* The passes then fall between two recounts of the partitions' sizes. */
    REPLY_MAX_MS = 10000,
};

/* A command that is sent once for each of several keys. */
struct pass {
    const char *command;
    const char *prefix;        /* Of the keys: three letters. */
    const char *field, *value; /* The further arguments, or NULL. */
};

static struct buf replies[CLIENTS];
static uint64_t first_client; /* The others have the following ids. */

static void step(struct cluster *cluster, unsigned index, const struct event *event,
                 struct effects *effects)
{
    struct node *core = cluster->hosts[index].core;

    CALLGRIND_TOGGLE_COLLECT;
    node_step(core, event, effects);
    CALLGRIND_TOGGLE_COLLECT;
}

static bool keep_reply(struct cluster *cluster, unsigned index, struct effect *effect)
{
    (void)cluster, (void)index;
    if (effect->type == EFFECT_CLIENT_SEND) {
        buf_put_bytes(&replies[effect->client_send.id - first_client], effect->client_send.bytes);
    }
    return true;
}

static void set_up(struct cluster *cluster)
{
    cluster_init(cluster, NODES);
    cluster_set_members(cluster, NODES);
    cluster->hooks = (struct cluster_hooks){.step = step, .effect = keep_reply};
    cluster->network_ns = TICK_NS;
    cluster->options->cache_bytes = 1 << 30; /* The shell would derive it from the machine. */
    cluster->options->gossip_probe_ms = 0;
    cluster->options->secret_size = 32;
    memset(cluster->options->secret, 's', cluster->options->secret_size);
    for (unsigned i = 0; i < NODES; i++) {
        struct host *host = &cluster->hosts[i];
        host->turn_ns = host->sync_ns = host->read_ns = host->scan_ns = TICK_NS;
    }
    for (unsigned client = 0; client < CLIENTS; client++) {
        buf_init(&replies[client], SIZE_MAX);
    }
}

/* Start the nodes with empty caches, and connect the clients. */
static void start_nodes(struct cluster *cluster)
{
    for (unsigned i = 0; i < NODES; i++) {
        if (cluster->hosts[i].core != NULL) {
            cluster_kill(cluster, i, false /* power */);
        }
        cluster_start(cluster, i);
    }
    cluster_run(cluster, BOOTSTRAP_MS * NS_PER_MS);
    first_client = cluster_connect(cluster, 0, LISTENER_STANDALONE);
    for (unsigned client = 1; client < CLIENTS; client++) {
        (void)cluster_connect(cluster, 0, LISTENER_STANDALONE);
    }
}

/* Send requests[i] from client i, for `count` clients at once, and run until all have a reply. Exit
 * unless every reply equals `expected`. */
static void call_all(struct cluster *cluster, const struct buf *requests, unsigned count,
                     struct bytes expected)
{
    uint64_t deadline_ns = cluster->now_ns + REPLY_MAX_MS * NS_PER_MS;

    for (unsigned client = 0; client < count; client++) {
        struct event event = {
            .type = EVENT_CLIENT_BYTES,
            .client_bytes = {first_client + client, buf_bytes(&requests[client])}};
        buf_clear(&replies[client]);
        cluster_post(cluster, 0, TICK_NS, event);
    }
    for (const struct buf *reply = replies; reply < replies + count; reply++) {
        while (reply->size < expected.size && cluster->now_ns < deadline_ns) {
            cluster_run(cluster, TICK_NS);
        }
        if (!bytes_equal(buf_bytes(reply), expected)) {
            fprintf(stderr, "instructions: unexpected reply '%.*s' %s\n", (int)reply->size,
                    (const char *)reply->data, cluster->hosts[0].fatal);
            exit(EXIT_FAILURE);
        }
    }
}

static void run_pass(struct cluster *cluster, int64_t count, struct pass pass,
                     struct bytes expected)
{
    const char *const more[] = {pass.field, pass.value};
    struct buf requests[CLIENTS];

    for (int64_t first = 0; first < count; first += CLIENTS) {
        for (int client = 0; client < CLIENTS; client++) {
            struct buf *request = &requests[client];
            buf_init(request, SIZE_MAX);
            buf_printf(request, "*%d\r\n$%zu\r\n%s\r\n$16\r\n%s:%012lld\r\n",
                       2 + (pass.field != NULL) + (pass.value != NULL), strlen(pass.command),
                       pass.command, pass.prefix, (long long)(first + client));
            for (size_t i = 0; i < ARRAY_COUNT(more); i++) {
                if (more[i] != NULL) {
                    buf_printf(request, "$%zu\r\n%s\r\n", strlen(more[i]), more[i]);
                }
            }
        }
        call_all(cluster, requests, CLIENTS, expected);
        for (int client = 0; client < CLIENTS; client++) {
            buf_release(&requests[client]);
        }
    }
    cluster_run(cluster, SETTLE_MS * NS_PER_MS);
}

static void count_pass(struct cluster *cluster, int64_t count, struct pass pass,
                       struct bytes expected)
{
    CALLGRIND_ZERO_STATS;
    run_pass(cluster, count, pass, expected);
    CALLGRIND_DUMP_STATS;
}

static void tear_down(struct cluster *cluster)
{
    for (unsigned client = 0; client < CLIENTS; client++) {
        buf_release(&replies[client]);
    }
    cluster_release(cluster);
}

/* -- Commands with many keys. */

enum bulk_command { BULK_MGET_ABSENT, BULK_MGET, BULK_MSET, BULK_MULTI, BULK_DEL };

struct bulk_pass {
    enum bulk_command command;
    char prefix; /* Of the keys. */
};

static void repeat(struct buf *out, const char *text, int count)
{
    for (int i = 0; i < count; i++) {
        buf_put_bytes(out, bytes_of(text));
    }
}

static void encode_bulk(struct bulk_pass pass, int count, struct buf *request, struct buf *reply)
{
    const char *before_key = "", *after_key = "", *end = "";

    if (pass.command == BULK_MSET) {
        buf_printf(request, "*%d\r\n$4\r\nMSET\r\n", 2 * count + 1);
        after_key = "$5\r\nvalue\r\n";
        buf_printf(reply, "+OK\r\n");
    } else if (pass.command == BULK_MULTI) {
        buf_printf(request, "MULTI\r\n");
        before_key = "*4\r\n$5\r\nSETEX\r\n";
        after_key = "$4\r\n3600\r\n$5\r\nvalue\r\n";
        end = "EXEC\r\n";
        buf_printf(reply, "+OK\r\n");
        repeat(reply, "+QUEUED\r\n", count);
        buf_printf(reply, "*%d\r\n", count);
        repeat(reply, "+OK\r\n", count);
    } else if (pass.command == BULK_DEL) {
        buf_printf(request, "*%d\r\n$3\r\nDEL\r\n", count + 1);
        buf_printf(reply, ":%d\r\n", count);
    } else {
        buf_printf(request, "*%d\r\n$4\r\nMGET\r\n", count + 1);
        buf_printf(reply, "*%d\r\n", count);
        repeat(reply, pass.command == BULK_MGET ? "$5\r\nvalue\r\n" : "$-1\r\n", count);
    }
    for (int i = 0; i < count; i++) {
        buf_printf(request, "%s$16\r\n%c%07d:%07d\r\n%s", before_key, pass.prefix, count, i,
                   after_key);
    }
    buf_put_bytes(request, bytes_of(end));
}

static void run_bulk(struct cluster *cluster, struct bulk_pass pass, int count)
{
    struct buf request, reply;

    buf_init(&request, SIZE_MAX);
    buf_init(&reply, SIZE_MAX);
    encode_bulk(pass, count, &request, &reply);
    call_all(cluster, &request, 1 /* count */, buf_bytes(&reply));
    cluster_run(cluster, SETTLE_MS * NS_PER_MS);
    buf_release(&request);
    buf_release(&reply);
}

/* Write a profile for each of NAMES in bulk_commands.py. The first use of a prefix finds its keys
 * uncached. */
static void count_bulk_commands(const int sizes[2])
{
    static const struct bulk_pass PASSES[] = {
        {BULK_MGET_ABSENT, 'a'}, {BULK_MGET, 'b'}, {BULK_MGET, 'b'},
        {BULK_MSET, 'c'},        {BULK_MSET, 'c'}, {BULK_MULTI, 'd'},
        {BULK_MULTI, 'd'},       {BULK_DEL, 'e'},  {BULK_DEL, 'b'}};
    struct cluster cluster;

    set_up(&cluster);
    /* The partitions of a command then grow with its keys, so work for each pair of them shows. */
    cluster.options->partitions = 1024;
    cluster.options->anti_entropy_interval_ms = 60000; /* No round falls into a pass. */
    start_nodes(&cluster);
    for (unsigned i = 0; i < 2; i++) {
        run_bulk(&cluster, (struct bulk_pass){BULK_MSET, 'b'}, sizes[i]);
        run_bulk(&cluster, (struct bulk_pass){BULK_MSET, 'e'}, sizes[i]);
    }
    cluster_run(&cluster, BOOTSTRAP_MS * NS_PER_MS); /* A restart then has nothing to replay. */
    start_nodes(&cluster);
    cluster_run(&cluster, IDLE_MS * NS_PER_MS);
    CALLGRIND_START_INSTRUMENTATION;
    for (unsigned i = 0; i < 2; i++) {
        for (size_t pass = 0; pass < ARRAY_COUNT(PASSES); pass++) {
            CALLGRIND_ZERO_STATS;
            run_bulk(&cluster, PASSES[pass], sizes[i]);
            CALLGRIND_DUMP_STATS;
        }
    }
    CALLGRIND_STOP_INSTRUMENTATION;
    tear_down(&cluster);
}

int main(int arguments_count, char **arguments)
{
    int64_t count, size;

    if (arguments_count == 4 && strcmp(arguments[1], "--bulk") == 0 &&
        bytes_to_i64(bytes_of(arguments[2]), &count) &&
        bytes_to_i64(bytes_of(arguments[3]), &size)) {
        count_bulk_commands((const int[]){(int)count, (int)size});
        return 0;
    }
    if (arguments_count != 3 || !bytes_to_i64(bytes_of(arguments[1]), &count) ||
        !bytes_to_i64(bytes_of(arguments[2]), &size) || count % CLIENTS != 0 || size < 1) {
        fprintf(stderr, "usage: instructions REQUESTS VALUE_SIZE; REQUESTS is a multiple of %d\n",
                CLIENTS);
        return 2;
    }
    char *value = memset(mem_alloc_zero((size_t)size + 1, 1), 'a', (size_t)size);
    const struct pass set = {"SET", "key", NULL, value}, hset = {"HSET", "map", "field", value};
    const struct bytes ok = BYTES_LITERAL("+OK\r\n");
    struct cluster cluster;
    struct buf reply;

    set_up(&cluster);
    start_nodes(&cluster);
    run_pass(&cluster, count, (struct pass){"SET", "old", NULL, value}, ok);
    start_nodes(&cluster);
    run_pass(&cluster, count, set, ok);
    run_pass(&cluster, count, hset, BYTES_LITERAL(":1\r\n"));
    buf_init(&reply, SIZE_MAX);
    buf_printf(&reply, "$%lld\r\n%s\r\n", (long long)size, value);

    cluster_run(&cluster, IDLE_MS * NS_PER_MS);
    CALLGRIND_START_INSTRUMENTATION; /* The order of the passes is that of WORKLOADS in gate.py. */
    count_pass(&cluster, count, (struct pass){"GET", .prefix = "key"}, buf_bytes(&reply));
    count_pass(&cluster, count, (struct pass){"GET", .prefix = "old"}, buf_bytes(&reply));
    count_pass(&cluster, count, (struct pass){"GET", .prefix = "new"}, BYTES_LITERAL("$-1\r\n"));
    value[0] = 'b'; /* A write of the same value could be skipped. */
    count_pass(&cluster, count, set, ok);
    count_pass(&cluster, count, hset, BYTES_LITERAL(":0\r\n"));
    CALLGRIND_STOP_INSTRUMENTATION;

    buf_release(&reply);
    tear_down(&cluster);
    mem_free(value);
    return 0;
}

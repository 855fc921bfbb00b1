/* tests/bench/instructions/main.c - the workload whose instructions gate.py counts.
 *
 *     instructions REQUESTS VALUE_SIZE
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
    cluster->options->gossip.probe_ms = 0;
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

/* Send requests[i] from client i, for all clients at once, and run until all have a reply. Exit
 * unless every reply equals `expected`. */
static void call_all(struct cluster *cluster, const struct buf *requests, struct bytes expected)
{
    uint64_t deadline_ns = cluster->now_ns + REPLY_MAX_MS * NS_PER_MS;

    for (unsigned client = 0; client < CLIENTS; client++) {
        struct event event = {
            .type = EVENT_CLIENT_BYTES,
            .client_bytes = {first_client + client, buf_bytes(&requests[client])}};
        buf_clear(&replies[client]);
        cluster_post(cluster, 0, TICK_NS, event);
    }
    for (const struct buf *reply = replies; reply < replies + CLIENTS; reply++) {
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
        call_all(cluster, requests, expected);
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

int main(int arguments_count, char **arguments)
{
    int64_t count, size;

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
    for (unsigned client = 0; client < CLIENTS; client++) {
        buf_release(&replies[client]);
    }
    cluster_release(&cluster);
    mem_free(value);
    return 0;
}

/* tests/lib/harnesses/transcript_load.c - the `load` and `burst` commands of transcripts.
 *
 * Each request has its own connection, so no request waits for another. Only the latency
 * percentiles are printed, and for a given command the conflicts of transactions. */
#include "base/time_units.h"
#include "tests/lib/harnesses/transcript_world.h"

#include "keyspace/stats.h"
#include "node/wiring.h"

#include <stdlib.h>

enum { LOAD_KEYS = 97, LOAD_END_MS = 60000 };

struct load_request {
    uint64_t began_ns, took_ns;
    unsigned node;
};

struct load {
    uint64_t first; /* Id of the first connection. */
    struct load_request *requests;
    size_t begun, ended, failed;
    const struct bytes *words; /* The command; none: GET and SET. */
    size_t words_count;
};

bool world_load_bytes(struct world *world, uint64_t id, struct bytes bytes)
{
    struct load *load = world->load;

    if (load == NULL || id < load->first || id - load->first >= load->begun) {
        return false;
    }
    struct load_request *request = &load->requests[id - load->first];
    ASSERT(request->took_ns == 0);
    request->took_ns = MAX(world->cluster.now_ns - request->began_ns, (uint64_t)1);
    load->ended++;
    load->failed += bytes.data[0] == '-';
    return true;
}

static void put_command(const struct load *load, size_t i, struct buf *out)
{
    bool sets = i / 7 % 2 == 0;
    const struct bytes plain[] = {bytes_of(sets ? "set" : "get"), BYTES_LITERAL("load%"),
                                  BYTES_LITERAL("v")};
    const struct bytes *words = load->words_count > 0 ? load->words : plain;
    size_t count = load->words_count > 0 ? load->words_count : 2U + sets;
    struct arena arena;

    arena_init(&arena, 256);
    struct bytes *args = arena_copy(&arena, words, count * sizeof(*words));
    for (struct bytes *arg = args; arg < args + count; arg++) {
        if (arg->size > 1 && arg->data[arg->size - 2] == '%' && arg->data[arg->size - 1] == '%') {
            *arg = bytes_of(
                arena_printf(&arena, "%.*s%zu", (int)arg->size - 2, (const char *)arg->data, i));
        } else if (arg->data[arg->size - 1] == '%') {
            *arg = bytes_of(arena_printf(&arena, "%.*s%zu", (int)arg->size - 1,
                                         (const char *)arg->data, i * 31 % LOAD_KEYS));
        }
    }
    resp_client_command(out, args, count);
    arena_release(&arena);
}

static uint64_t conflicts_of(const struct world *world)
{
    struct quorum_stats stats;
    uint64_t sum = 0;

    for (unsigned i = 0; i < world->cluster.hosts_count; i++) {
        if (world->cluster.hosts[i].core != NULL) {
            keyspace_stats(world->cluster.hosts[i].core->env.keyspace, &stats);
            sum += stats.txn_retries;
        }
    }
    return sum;
}

static void begin(struct world *world, struct load *load, unsigned node)
{
    size_t i = load->begun++;
    struct buf bytes;

    uint64_t id = cluster_connect(&world->cluster, node, LISTENER_STANDALONE);
    ASSERT(id == load->first + i);
    load->requests[i] = (struct load_request){.began_ns = world->cluster.now_ns, .node = node};
    buf_init(&bytes, SIZE_MAX);
    put_command(load, i, &bytes);
    cluster_send(&world->cluster, node, id, buf_bytes(&bytes));
    buf_release(&bytes);
}

static int took_compare(const void *a, const void *b)
{
    const struct load_request *x = a, *y = b;

    return (x->took_ns > y->took_ns) - (x->took_ns < y->took_ns);
}

static void print_load(struct world *world, struct load *load)
{
    size_t count = load->begun;

    qsort(load->requests, count, sizeof(load->requests[0]), took_compare);
    print_line(world,
               "%zu requests: half took %u ms, 99 %% up to %u ms, all up to %u ms; %zu failed",
               count, (unsigned)(load->requests[count / 2].took_ns / NS_PER_MS),
               (unsigned)(load->requests[count * 99 / 100].took_ns / NS_PER_MS),
               (unsigned)(load->requests[count - 1].took_ns / NS_PER_MS), load->failed);
}

void world_load(struct world *world, const unsigned *nodes, unsigned nodes_count, unsigned count,
                uint64_t step_ns, const struct bytes *words, size_t words_count)
{
    struct load load = {.first = world->cluster.client_last + 1,
                        .requests = mem_alloc_zero(count, sizeof(load.requests[0])),
                        .words = words,
                        .words_count = words_count};
    uint64_t conflicts = conflicts_of(world);
    uint64_t end_ns = world->cluster.now_ns + count * step_ns + LOAD_END_MS * NS_PER_MS;

    world->load = &load;
    world->quiet = true;
    for (unsigned i = 0; i < count; i++) {
        begin(world, &load, nodes[i % nodes_count]);
        cluster_run(&world->cluster, step_ns);
    }
    while (load.ended < load.begun && world->cluster.now_ns < end_ns) {
        (void)cluster_step(&world->cluster, UINT64_MAX);
    }
    ASSERT(load.ended == load.begun);
    for (size_t i = 0; i < load.begun; i++) {
        cluster_disconnect(&world->cluster, load.requests[i].node, load.first + i);
    }
    world->quiet = false;
    world->load = NULL;
    print_load(world, &load);
    if (words_count > 0) {
        print_line(world, "%u conflicts", (unsigned)(conflicts_of(world) - conflicts));
    }
    mem_free(load.requests);
}

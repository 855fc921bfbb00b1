/* tests/lib/harnesses/transcript_load.c - the `load` and `burst` commands of transcripts.
 *
 * Each request is a GET or SET on its own connection, so no request waits for another. Only the
 * latency percentiles are printed. */
#include "tests/lib/harnesses/transcript_world.h"

#include <stdio.h>
#include <stdlib.h>

enum { LOAD_KEYS = 97, LOAD_END_MS = 5000 };

struct load_request {
    uint64_t began_ns, took_ns;
    unsigned node;
};

struct load {
    uint64_t first; /* Id of the first connection. */
    struct load_request *requests;
    size_t begun, ended, failed;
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

static void begin(struct world *world, struct load *load, unsigned node)
{
    size_t i = load->begun++;
    char key[16];
    struct buf bytes;

    (void)snprintf(key, sizeof(key), "load%zu", i * 31 % LOAD_KEYS);
    const struct bytes args[] = {bytes_of(i / 7 % 2 == 0 ? "set" : "get"), bytes_of(key),
                                 BYTES_LITERAL("v")};
    uint64_t id = cluster_connect(&world->cluster, node, LISTENER_STANDALONE);
    ASSERT(id == load->first + i);
    load->requests[i] = (struct load_request){.began_ns = world->cluster.now_ns, .node = node};
    buf_init(&bytes, SIZE_MAX);
    resp_client_command(&bytes, args, i / 7 % 2 == 0 ? 3 : 2);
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
               count, (unsigned)(load->requests[count / 2].took_ns / MS),
               (unsigned)(load->requests[count * 99 / 100].took_ns / MS),
               (unsigned)(load->requests[count - 1].took_ns / MS), load->failed);
}

void world_load(struct world *world, const unsigned *nodes, unsigned nodes_count, unsigned count,
                uint64_t step_ns)
{
    struct load load = {.first = world->cluster.client_last + 1,
                        .requests = mem_alloc_zero(count, sizeof(load.requests[0]))};
    uint64_t end_ns = world->cluster.now_ns + count * step_ns + LOAD_END_MS * MS;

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
    mem_free(load.requests);
}

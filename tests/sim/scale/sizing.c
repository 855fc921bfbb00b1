#include "tests/sim/scale/sizing.h"

#include "base/time_units.h"
#include "node/wiring.h"
#include "tests/sim/scale/scale.h"

#include <stdio.h>
#include <string.h>

enum {
    FORM_MAX_S = 60,
    WARM_UP_S = 3,
    IDLE_S = 4,
    REQUESTS = 100,
    SLICE_MS = 100,
    PROGRESS_S = 10
};

/* What the first host has sent and used. */
struct usage {
    uint64_t frames, bytes; /* On peer connections. */
    uint64_t datagrams, datagram_bytes;
    uint64_t cpu_ns;
};

struct sizing {
    const struct sizing_options *options;
    struct cluster cluster;
    bool *shares; /* [a * nodes + b]: both hosts are replicas of some partition. */
    uint64_t reported_ns;
    struct usage usage;
    size_t heap_bytes; /* Of the first host's core. */
    uint64_t messages; /* The frames of all hosts that serve requests: no heartbeats or reports. */
};

static struct route route(struct cluster *cluster, unsigned from, unsigned to)
{
    const struct sizing *sizing = CONTAINER_OF(cluster, struct sizing, cluster);
    unsigned nodes = sizing->options->nodes; /* Also the index of the host that joins. */
    bool is_open = MIN(from, to) < CONFIGURATION_VOTERS_MAX || MAX(from, to) == nodes ||
                   sizing->shares[from * nodes + to];

    return (struct route){.delay_ns = cluster->network_ns, .ignores_dials = !is_open};
}

static void step(struct cluster *cluster, unsigned index, const struct event *event,
                 struct effects *effects)
{
    struct sizing *sizing = CONTAINER_OF(cluster, struct sizing, cluster);
    uint64_t cpu_ns = index == 0 ? clock_ns(CLOCK_THREAD_CPUTIME_ID) : 0;
    size_t used = mem_used();

    node_step(cluster->hosts[index].core, event, effects);
    if (index == 0) {
        sizing->heap_bytes += mem_used() - used;
        sizing->usage.cpu_ns += clock_ns(CLOCK_THREAD_CPUTIME_ID) - cpu_ns;
    }
}

static bool count_effect(struct cluster *cluster, unsigned index, struct effect *effect)
{
    struct sizing *sizing = CONTAINER_OF(cluster, struct sizing, cluster);
    struct usage ignored = {0}, *usage = index == 0 ? &sizing->usage : &ignored;

    if (effect->type == EFFECT_PEER_UDP) {
        usage->datagrams++;
        usage->datagram_bytes += effect->peer_udp.bytes.size;
    } else if (effect->type == EFFECT_PEER_SEND) {
        struct bytes bytes = effect->peer_send.bytes;
        usage->bytes += bytes.size;
        for (size_t at = 0; at < bytes.size; at += 4 + be32_at(bytes.data + at)) {
            uint8_t type = bytes.data[at + 4];
            usage->frames++;
            sizing->messages += type >= MESSAGE_READ && type < MESSAGE_END &&
                                type != MESSAGE_REPORT && type != MESSAGE_DATASET;
        }
    }
    return true;
}

/* The names sort in the order of the hosts, so a member's index is that of its host. */
static void find_sharing(struct sizing *sizing)
{
    const struct configuration *first = &sizing->cluster.hosts[0].core->topology.latest;

    for (uint32_t p = 0; p < first->partitions_count; p++) {
        const struct configured_set *set = &first->partitions[p].new;
        for (unsigned i = 0; i < (unsigned)set->count * set->count; i++) {
            sizing->shares[(size_t)set->members[i / set->count] * first->members_count +
                           set->members[i % set->count]] = true;
        }
    }
}

/* Print a progress line now and then. Return false if the time is up. */
static bool in_time(struct sizing *sizing, const char *phase, unsigned done, unsigned all)
{
    uint64_t real_ns = clock_ns(CLOCK_MONOTONIC);

    if (real_ns >= sizing->options->deadline_ns) {
        printf("the time is up while %s: raise --minutes\n", phase);
        return false;
    }
    if (real_ns > sizing->reported_ns + PROGRESS_S * NS_PER_SECOND) {
        sizing->reported_ns = real_ns;
        printf("%s: %u of %u, %zu MB\n", phase, done, all, mem_used() >> 20);
        (void)fflush(stdout);
    }
    return true;
}

static bool run_for(struct sizing *sizing, const char *phase, unsigned seconds)
{
    for (unsigned ms = 0; ms < seconds * 1000; ms += SLICE_MS) {
        cluster_run(&sizing->cluster, SLICE_MS * NS_PER_MS);
        if (!in_time(sizing, phase, ms, seconds * 1000)) {
            return false;
        }
    }
    return true;
}

static bool form(struct sizing *sizing)
{
    struct cluster *cluster = &sizing->cluster;
    unsigned nodes = sizing->options->nodes, serving = 0;
    size_t used = mem_used();

    cluster_start(cluster, 0);
    sizing->heap_bytes = mem_used() - used;
    /* A larger table would be most of a node's memory, and only the first host is measured. */
    cluster->options->requests_max = 1000;
    for (unsigned i = 1; i < nodes; i++) {
        cluster_start(cluster, i);
        /* Real nodes do not tick in step. If they did, both ends would send each heartbeat. */
        cluster_pause(cluster, i, cluster->now_ns + (1 + i % 40) * NS_PER_MS);
        if (!in_time(sizing, "starting nodes", i, nodes)) {
            return false;
        }
    }
    find_sharing(sizing);
    while (serving < nodes && cluster->now_ns < FORM_MAX_S * NS_PER_SECOND) {
        cluster_run(cluster, SLICE_MS * NS_PER_MS);
        serving = 0;
        for (unsigned i = 0; i < nodes; i++) {
            serving += cluster_serves(cluster, i);
        }
        if (!in_time(sizing, "bootstrapping nodes", serving, nodes)) {
            return false;
        }
    }
    if (serving < nodes) {
        printf("only %u of %u nodes serve\n", serving, nodes);
    }
    return serving == nodes;
}

static bool measure_idle(struct sizing *sizing)
{
    struct host *host = &sizing->cluster.hosts[0];
    const struct links *links = &host->core->links;
    uint64_t start_ns = sizing->cluster.now_ns;
    unsigned steady = 0, replicas = 0;

    sizing->usage = (struct usage){0};
    if (!run_for(sizing, "measuring idle milliseconds", IDLE_S)) {
        return false;
    }
    for (unsigned i = 1; i < sizing->options->nodes; i++) {
        steady += links->peers[i].live && links->peers[i].changed_ns < start_ns;
    }
    for (uint32_t p = 0; p < sizing->options->partitions; p++) {
        replicas += configured_partition_has(&host->core->topology.latest.partitions[p], 0);
    }
    printf("%u nodes, %u partitions; per node:\n"
           "  partition replicas    %u\n"
           "  peer connections      %zu\n"
           "  memory of the core    %.1f MB\n"
           "  idle TCP sent         %.0f frames/s, %.1f KB/s\n"
           "  idle UDP sent         %.1f datagrams/s, %.1f KB/s\n"
           "  idle CPU of the core  %.1f ms/s\n",
           sizing->options->nodes, sizing->options->partitions, replicas, links->connections_count,
           (double)sizing->heap_bytes / 1e6, (double)sizing->usage.frames / IDLE_S,
           (double)sizing->usage.bytes / 1e3 / IDLE_S, (double)sizing->usage.datagrams / IDLE_S,
           (double)sizing->usage.datagram_bytes / 1e3 / IDLE_S,
           (double)sizing->usage.cpu_ns / 1e6 / IDLE_S);
    if (steady + 1 < sizing->options->nodes) {
        printf("only %u peers were live all the time\n", steady);
    }
    return steady + 1 == sizing->options->nodes;
}

/* Send the first node one request at a time, each for another key, and count the messages of all
 * nodes. */
static bool measure_requests(struct sizing *sizing, const char *command, const char *key,
                             const char *rest)
{
    struct cluster *cluster = &sizing->cluster;
    uint64_t before = sizing->messages;

    for (unsigned i = 0; i < REQUESTS; i++) {
        struct resp_value reply = cluster_call(cluster, 0, 0, "%s %s%u %s", command, key, i, rest);
        if (reply.type == RESP_ERROR) {
            printf("%s failed: %.*s\n", command, (int)reply.text.size, reply.text.data);
            return false;
        }
    }
    cluster_run(cluster, 10 * NS_PER_MS); /* The last acknowledgements follow the reply. */
    printf("  messages per %-8s %.1f\n", command, (double)(sizing->messages - before) / REQUESTS);
    return true;
}

/* Return whether the first node has one more member, and the moves to that member have finished. */
static bool has_grown(const struct sizing *sizing)
{
    const struct configuration *latest = &sizing->cluster.hosts[0].core->topology.latest;
    unsigned nodes = sizing->options->nodes;

    return latest->members_count > nodes && latest->members[nodes].status == MEMBER_ACTIVE &&
           latest->copies + change_moving(latest) == 0;
}

/* Add one node through the first, which is a voter and proposes every step. */
static bool measure_join(struct sizing *sizing)
{
    struct cluster *cluster = &sizing->cluster;
    struct host *first = &cluster->hosts[0], *joiner = &cluster->hosts[sizing->options->nodes];
    uint64_t start_ns = cluster->now_ns;

    sizing->usage = (struct usage){0};
    for (unsigned ms = 0; !has_grown(sizing); ms += SLICE_MS) {
        if (joiner->admission.size == 0) {
            struct resp_value reply =
                cluster_call(cluster, 0, 0, "RF.JOIN %s %s \"\" 1 LEVEL %u", joiner->name,
                             joiner->address, joiner->feature_level);
            if (reply.type == RESP_BULK) {
                buf_put_bytes(&joiner->admission, reply.text);
                cluster_start(cluster, sizing->options->nodes);
            }
        }
        cluster_run(cluster, SLICE_MS * NS_PER_MS);
        if (ms > FORM_MAX_S * 1000 ||
            !in_time(sizing, "joining milliseconds", ms, FORM_MAX_S * 1000)) {
            printf("the join has not finished\n");
            return false;
        }
    }
    printf(
        "  one join              %.1f s, %llu configurations of %.1f KB; a voter sends %.1f MB\n",
        (double)(cluster->now_ns - start_ns) / 1e9,
        (unsigned long long)first->core->topology.latest.number - 1,
        (double)first->core->topology.encoded.size / 1e3, (double)sizing->usage.bytes / 1e6);
    return true;
}

bool sizing_run(const struct sizing_options *options)
{
    struct sizing sizing = {
        .options = options,
        .shares = mem_alloc_zero((size_t)options->nodes * options->nodes, sizeof(bool)),
        .reported_ns = clock_ns(CLOCK_MONOTONIC),
    };
    struct cluster *cluster = &sizing.cluster;

    scale_init(cluster, options->nodes + 1, options->nodes);
    cluster->hooks = (struct cluster_hooks){options->full_mesh ? NULL : route, step, count_effect};
    cluster->verbose = options->verbose;
    cluster->options->partitions = options->partitions;
    bool passed = form(&sizing) && run_for(&sizing, "warming up milliseconds", WARM_UP_S) &&
                  measure_idle(&sizing) && measure_requests(&sizing, "SET", "s", "value") &&
                  measure_requests(&sizing, "GET", "s", "") &&
                  measure_requests(&sizing, "HSET", "h", "field value") && measure_join(&sizing);
    cluster_release(cluster);
    mem_free(sizing.shares);
    return passed;
}

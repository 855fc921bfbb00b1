/* tests/sim/scale/capacity.c - `./dev sim --capacity`: the throughput per node by cluster size.
 *
 * Clients in a closed loop saturate production cores, each of which has a processor of its own. The
 * counts are those of the real protocol. The times are a model: each request, frame, record, commit
 * and system call keeps its node busy for a fixed virtual time, so every run gives the same
 * figures. The model omits compaction, TLS and the processor's caches. */
#include "base/map.h"
#include "base/prng.h"
#include "node/wiring.h"
#include "ring/slot.h"
#include "tests/sim/scale/scale.h"

#include <stdio.h>
#include <string.h>

static const char USAGE[] =
    "usage: ringfort-capacity --capacity NODES [--founders F] [--copysets 0] [--least PERCENT]\n"
    "Compares NODES, from 4 to 256, with 3 nodes. With --founders, the cluster has the table that\n"
    "results if it begins with F nodes, and the others join one by one. The run fails if\n"
    "cluster-mode clients get less than PERCENT of the throughput per node of 3 nodes.\n";

/* These times reproduce the costs of a SET and a GET on three nodes in docs/benchmarks.md. */
enum {
    REQUEST_NS = 5000,
    FRAME_NS = 3000,
    RECORD_NS = 10000,
    COMMIT_NS = 20000,
    WRITE_NS = 8000,
    READ_NS = 2000,
    ITERATION_NS = 4000,
    NETWORK_NS = 50000,
    SYNC_NS = 200000,
    PEER_JITTER_NS = 5000,
    CLIENT_JITTER_NS = 20000,
};

enum { NODES_MAX = 256, PARTITIONS = 1024, CLIENTS_PER_NODE = 64, KEYS_PER_CLIENT = 4 };
enum { KEYS_PER_NODE = CLIENTS_PER_NODE * KEYS_PER_CLIENT, MEASURED_PER_NODE = 600 };

/* Each GET reads the keys of the SET before it. */
static const struct workload {
    bool is_set, is_cluster_mode;
} WORKLOADS[] = {{true, true}, {false, true}, {true, false}, {false, false}};

/* One end of a connection between nodes. */
struct peer_socket {
    uint64_t id;
    uint64_t read_in; /* The last iteration that has read from it. */
    struct buf output;
};

struct client {
    uint64_t id;
    unsigned host, sent, keys[KEYS_PER_CLIENT];
    char line[32];
};

/* A node's processor, and what its current iteration of the event loop has produced. */
struct machine {
    uint64_t iteration, cost_ns;
    struct peer_socket sockets[NODES_MAX], *written[NODES_MAX];
    struct client clients[CLIENTS_PER_NODE], *answered[CLIENTS_PER_NODE];
    unsigned written_count, answered_count;
};

static struct model {
    struct cluster cluster;
    struct prng prng;
    struct machine *machines;
    struct map clients;              /* By id. */
    const struct workload *workload; /* NULL while the clients are stopping. */
    unsigned ended;                  /* The host whose iteration has just ended, or HOST_NONE. */
    uint64_t requests, replies, writes;
} model;

/* -- The processors. */

static struct peer_socket *socket_of(unsigned host, uint64_t id)
{
    unsigned peer = cluster_far_host(&model.cluster, id);

    ASSERT(peer != HOST_NONE);
    model.machines[host].sockets[peer].id = id;
    return &model.machines[host].sockets[peer];
}

static void on_step(struct cluster *cluster, unsigned host, const struct event *event,
                    struct effects *effects)
{
    struct machine *machine = &model.machines[host];

    node_step(cluster->hosts[host].core, event, effects);
    if (event->type == EVENT_BATCH_END) {
        model.ended = host;
    } else if (event->type == EVENT_CLIENT_BYTES) {
        machine->cost_ns += REQUEST_NS + READ_NS;
    } else if (event->type == EVENT_DURABLE) {
        machine->cost_ns += READ_NS;
    } else if (event->type == EVENT_PEER_BYTES) {
        struct peer_socket *socket = socket_of(host, event->peer_bytes.id);
        struct bytes bytes = event->peer_bytes.bytes;
        machine->cost_ns += socket->read_in != machine->iteration ? READ_NS : 0;
        socket->read_in = machine->iteration;
        for (size_t at = 0; at < bytes.size; at += 4 + be32_at(bytes.data + at)) {
            machine->cost_ns += FRAME_NS;
        }
    }
}

static bool on_effect(struct cluster *cluster, unsigned host, struct effect *effect)
{
    struct machine *machine = &model.machines[host];

    if (effect->type == EFFECT_DISK_PUT) {
        machine->cost_ns += effect->disk_put.family == STORAGE_DATA ? RECORD_NS : 0;
    } else if (effect->type == EFFECT_DISK_COMMIT) {
        machine->cost_ns += COMMIT_NS;
        cluster->hosts[host].sync_ns = machine->cost_ns + SYNC_NS;
    } else if (effect->type == EFFECT_CLIENT_SEND) {
        ASSERT(effect->client_send.bytes.data[0] != '-');
        ASSERT(machine->answered_count < CLIENTS_PER_NODE);
        machine->answered[machine->answered_count++] =
            map_get(&model.clients, effect->client_send.id);
    } else if (effect->type == EFFECT_PEER_SEND) {
        struct peer_socket *socket = socket_of(host, effect->peer_send.id);
        if (socket->output.size == 0) {
            machine->written[machine->written_count++] = socket;
        }
        buf_put_bytes(&socket->output, effect->peer_send.bytes);
        return false;
    }
    return true;
}

static void send_request(struct client *client, uint64_t delay_ns)
{
    if (model.workload == NULL) {
        return;
    }
    snprintf(client->line, sizeof(client->line),
             model.workload->is_set ? "SET k%u 10000000\r\n" : "GET k%u\r\n",
             client->keys[client->sent++ % KEYS_PER_CLIENT]);
    model.requests++;
    cluster_post(
        &model.cluster, client->host, delay_ns + prng_below(&model.prng, CLIENT_JITTER_NS),
        (struct event){.type = EVENT_CLIENT_BYTES,
                       .client_bytes = {.id = client->id, .bytes = bytes_of(client->line)}});
}

/* Write the output of an iteration to one socket after the other, as the shell does. */
static void end_iteration(unsigned host)
{
    struct cluster *cluster = &model.cluster;
    struct machine *machine = &model.machines[host];
    uint64_t cost_ns = machine->cost_ns + ITERATION_NS;

    for (unsigned i = 0; i < machine->written_count; i++) {
        cost_ns += WRITE_NS;
        cluster->network_ns = cost_ns + NETWORK_NS + prng_below(&model.prng, PEER_JITTER_NS);
        cluster_transmit(cluster, machine->written[i]->id, buf_bytes(&machine->written[i]->output));
        buf_clear(&machine->written[i]->output);
    }
    cluster->network_ns = NETWORK_NS;
    for (unsigned i = 0; i < machine->answered_count; i++) {
        cost_ns += WRITE_NS;
        send_request(machine->answered[i], cost_ns + 2 * NETWORK_NS);
    }
    model.writes += machine->written_count;
    model.replies += machine->answered_count;
    machine->cost_ns = machine->written_count = machine->answered_count = 0;
    machine->iteration++;
    cluster->hosts[host].busy_until_ns = cluster->now_ns + cost_ns;
}

static void await_replies(uint64_t count)
{
    uint64_t deadline_ns = model.cluster.now_ns + 10 * NS_PER_SECOND;

    for (uint64_t goal = model.replies + count; model.replies < goal;) {
        model.ended = HOST_NONE;
        bool is_in_time = cluster_step(&model.cluster, deadline_ns);
        ASSERT(is_in_time);
        if (model.ended != HOST_NONE) {
            end_iteration(model.ended);
        }
    }
}

/* -- The runs. */

static void model_init(unsigned nodes, bool has_copysets)
{
    struct cluster *cluster = &model.cluster;

    model = (struct model){.machines = mem_alloc_zero(nodes, sizeof(struct machine))};
    prng_init(&model.prng, 1);
    map_init(&model.clients);
    scale_init(cluster, nodes, nodes);
    cluster->options->partitions = PARTITIONS;
    cluster->options->requests_max = 4000;
    cluster->network_ns = NETWORK_NS;
    cluster->overdue_ns = NS_PER_US;
    cluster->begins_as_2_0 = !has_copysets;
    for (unsigned host = 0; host < nodes; host++) {
        cluster_start(cluster, host);
        /* The timers of real nodes do not fire together. */
        cluster_pause(cluster, host, cluster->now_ns + (1 + host % 40) * NS_PER_MS);
    }
    cluster_run(cluster, 1500 * NS_PER_MS);
    cluster->begins_as_2_0 = false;
    for (unsigned host = 0; host < nodes; host++) {
        ASSERT(cluster_serves(cluster, host));
        for (unsigned peer = 0; peer < nodes; peer++) {
            buf_init(&model.machines[host].sockets[peer].output, SIZE_MAX);
        }
        for (unsigned i = 0; i < CLIENTS_PER_NODE; i++) {
            struct client *client = &model.machines[host].clients[i];
            *client = (struct client){.id = cluster_connect(cluster, host, LISTENER_STANDALONE),
                                      .host = host};
            (void)map_set(&model.clients, client->id, client);
        }
    }
    cluster->hooks = (struct cluster_hooks){.step = on_step, .effect = on_effect};
}

static void model_release(void)
{
    for (unsigned host = 0; host < model.cluster.hosts_count; host++) {
        for (unsigned peer = 0; peer < model.cluster.hosts_count; peer++) {
            buf_release(&model.machines[host].sockets[peer].output);
        }
    }
    cluster_release(&model.cluster);
    map_release(&model.clients);
    mem_free(model.machines);
}

/* Give each client keys of its own. A cluster-mode client sends a key to its primary. */
static void choose_keys(bool is_cluster_mode)
{
    const struct place *place = &model.cluster.hosts[0].core->topology.place;
    unsigned nodes = model.cluster.hosts_count, counts[NODES_MAX] = {0};
    char name[16];

    for (unsigned key = 0, left = nodes * KEYS_PER_NODE; left > 0; key++) {
        snprintf(name, sizeof(name), "k%u", key);
        uint16_t partition = slot_partition(slot_of(bytes_of(name)), PARTITIONS);
        unsigned host = is_cluster_mode ? place_replicas(place, partition)[0] : key % nodes;
        unsigned at = counts[host]++;
        if (at < KEYS_PER_NODE) {
            model.machines[host].clients[at % CLIENTS_PER_NODE].keys[at / CLIENTS_PER_NODE] = key;
            left--;
        }
    }
}

/* Print and return the requests per node and second. `baseline` is that of three nodes, or 0. */
static double measure(const struct workload *workload, double baseline)
{
    unsigned nodes = model.cluster.hosts_count;

    model.workload = workload;
    choose_keys(workload->is_cluster_mode);
    for (unsigned i = 0; i < nodes * CLIENTS_PER_NODE; i++) {
        send_request(&model.machines[i % nodes].clients[i / nodes],
                     prng_below(&model.prng, NS_PER_MS));
    }
    await_replies(nodes * (KEYS_PER_NODE + CLIENTS_PER_NODE));
    const struct model before = model;
    await_replies(MAX(nodes, 12U) * MEASURED_PER_NODE);
    double replies = (double)(model.replies - before.replies);
    double rate = replies * 1e9 / (double)(model.cluster.now_ns - before.cluster.now_ns) / nodes;
    printf("  %s, %-12s %6.0f per node and second (%.2f), %.2f writes to peers each\n",
           workload->is_set ? "SET" : "GET",
           workload->is_cluster_mode ? "cluster mode" : "ordinary", rate,
           baseline > 0 ? rate / baseline : 1, (double)(model.writes - before.writes) / replies);
    model.workload = NULL;
    await_replies(model.requests - model.replies);
    return rate;
}

/* Print the price of the placement. A member's partners are the sources of its rebuild. While it is
 * dead, the other replicas of each of its partitions divide its part of the work. */
static void print_partners(void)
{
    const struct place *place = &model.cluster.hosts[0].core->topology.place;
    unsigned nodes = place->members_count, n = place->replicas_count, pairs = 0;
    unsigned *shared = mem_alloc_zero(nodes * nodes, sizeof(*shared));
    double most = 0;

    for (uint32_t p = 0; p < PARTITIONS; p++) {
        for (unsigned i = 0; i < n * n; i++) {
            shared[place_replicas(place, p)[i / n] * nodes + place_replicas(place, p)[i % n]]++;
        }
    }
    for (unsigned i = 0; i < nodes * nodes; i++) {
        if (i / nodes != i % nodes && shared[i] > 0) {
            pairs++;
            most = MAX(most, (double)shared[i] / (n - 1) / shared[i % nodes * (nodes + 1)]);
        }
    }
    printf("%u nodes: a member has %.1f partners (%.0f%% of the others), and its death brings one "
           "of them up to %.0f%% more requests\n",
           nodes, (double)pairs / nodes, 100.0 * pairs / nodes / (nodes - 1), 100 * most);
    mem_free(shared);
}

int main(int count, char **words)
{
    int64_t nodes = 0, copysets = 1, least = 0, founders = NODES_MAX;
    double baselines[ARRAY_COUNT(WORKLOADS)];
    bool is_valid = count % 2 == 1, passes = true;

    for (int i = 1; i < count && is_valid; i += 2) {
        int64_t *value = strcmp(words[i], "--capacity") == 0   ? &nodes
                         : strcmp(words[i], "--copysets") == 0 ? &copysets
                         : strcmp(words[i], "--least") == 0    ? &least
                         : strcmp(words[i], "--founders") == 0 ? &founders
                                                               : NULL;
        is_valid = value != NULL && bytes_to_i64(bytes_of(words[i + 1]), value) && *value >= 0;
    }
    if (!is_valid || founders < 1 || founders > NODES_MAX || nodes < 4 || nodes > NODES_MAX) {
        fputs(USAGE, stderr);
        return 2;
    }
    model_init(3, true /* has_copysets */);
    print_partners();
    for (size_t i = 0; i < ARRAY_COUNT(WORKLOADS); i++) {
        baselines[i] = measure(&WORKLOADS[i], 0);
    }
    model_release();
    scale_set_founders((unsigned)founders);
    model_init((unsigned)nodes, copysets != 0);
    print_partners();
    for (size_t i = 0; i < ARRAY_COUNT(WORKLOADS); i++) {
        double percent = 100 * measure(&WORKLOADS[i], baselines[i]) / baselines[i];
        passes = passes && (percent >= (double)least || !WORKLOADS[i].is_cluster_mode);
    }
    model_release();
    return passes ? 0 : 1;
}

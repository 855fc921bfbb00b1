#include "tests/sim/scale/sizing.h"

#include "base/time_units.h"
#include "keyspace/membership.h"
#include "node/wiring.h"
#include "ring/host.h"
#include "tests/sim/scale/load.h"
#include "tests/sim/scale/recording.h"
#include "tests/sim/scale/scale.h"

#include <malloc.h>
#include <stdio.h>
#include <string.h>

enum {
    FORM_MAX_S = 60,
    WARM_UP_S = 3,
    IDLE_S = 2,
    REQUESTS = 100,
    RACKS = 8, /* Each voter has its own, so the first hosts are the voters. */
    PROGRESS_S = 10
};

/* What a host has sent and used in the current phase. */
struct usage {
    uint64_t frames, bytes; /* On peer connections. */
    uint64_t datagrams, datagram_bytes;
    uint64_t cpu_ns, longest_ns; /* Only for hosts with all connections. */
    char longest_cause[32];
};

struct sizing {
    const struct sizing_options *options;
    struct cluster cluster;
    struct load load;
    bool *shares; /* [a * nodes + b]: both hosts are or were replicas of some partition. */
    bool reaches_all[CONFIGURATION_MEMBERS_MAX];
    uint64_t reported_ns;
    uint64_t phase_ns;    /* When the current phase began. */
    struct usage *usages; /* By host. */
    size_t heap_bytes;    /* Of the observed host's core. */
    uint64_t messages; /* The frames of all hosts that serve requests: no heartbeats or reports. */
};

static const struct node *observed(const struct sizing *sizing)
{
    return sizing->cluster.hosts[LOAD_OBSERVED].core;
}

/* The two distances are among those over which a configuration is passed on. */
static bool may_connect(const struct sizing *sizing, unsigned a, unsigned b)
{
    unsigned distance = MAX(a, b) - MIN(a, b);

    return distance == 1 || distance == 32 || sizing->reaches_all[a] || sizing->reaches_all[b] ||
           sizing->shares[a * sizing->options->nodes + b];
}

static struct route route(struct cluster *cluster, unsigned from, unsigned to)
{
    const struct sizing *sizing = CONTAINER_OF(cluster, struct sizing, cluster);
    bool is_observed = from == LOAD_OBSERVED || to == LOAD_OBSERVED;

    return (struct route){.delay_ns =
                              cluster->network_ns + (is_observed ? sizing->load.delay_ns : 0),
                          .ignores_dials = !may_connect(sizing, from, to)};
}

static void describe(const struct event *event, char out[32])
{
    if (event->type == EVENT_CLIENT_BYTES) {
        struct bytes text = event->client_bytes.bytes;
        (void)snprintf(out, 32, "%.*s", (int)text.size, text.data);
        out[strcspn(out, "\r\n")] = '\0';
    } else if (event->type == EVENT_PEER_BYTES) {
        (void)snprintf(out, 32, "frame of type %u", event->peer_bytes.bytes.data[4]);
    } else {
        (void)snprintf(out, 32, event->type == EVENT_TIMER ? "timer" : "event of type %d",
                       event->type);
    }
}

static void step(struct cluster *cluster, unsigned index, const struct event *event,
                 struct effects *effects)
{
    struct sizing *sizing = CONTAINER_OF(cluster, struct sizing, cluster);
    struct usage *usage = &sizing->usages[index];
    struct node *core = cluster->hosts[index].core;

    if (index == LOAD_OBSERVED && sizing->options->recording != NULL) {
        recording_put_event(sizing->options->recording, core, event);
    }
    if (!sizing->reaches_all[index]) {
        node_step(core, event, effects);
        return;
    }
    size_t used = mem_used();
    uint64_t start_ns = clock_ns(CLOCK_THREAD_CPUTIME_ID);
    node_step(core, event, effects);
    uint64_t cpu_ns = clock_ns(CLOCK_THREAD_CPUTIME_ID) - start_ns;
    usage->cpu_ns += cpu_ns;
    if (cpu_ns > usage->longest_ns && core->env.state >= NODE_BOOTSTRAPPING) {
        usage->longest_ns = cpu_ns;
        describe(event, usage->longest_cause);
    }
    sizing->heap_bytes += index == LOAD_OBSERVED ? mem_used() - used : 0;
}

static bool count_effect(struct cluster *cluster, unsigned index, struct effect *effect)
{
    struct sizing *sizing = CONTAINER_OF(cluster, struct sizing, cluster);
    struct usage *usage = &sizing->usages[index];

    if (effect->type == EFFECT_CLIENT_SEND) {
        load_on_output(&sizing->load, effect->client_send.bytes);
    } else if (effect->type == EFFECT_PEER_UDP) {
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

/* Compute the configuration that the nodes will have once they have agreed on the feature level. */
static void predict_first(const struct sizing *sizing, struct configuration *first)
{
    configuration_copy(first, &observed(sizing)->topology.latest, 0);
    const struct place_rules rules = {
        .partitions_count = first->partitions_count, .n = first->n, .uses_copysets = true};
    struct ring_member *members = mem_alloc_zero(first->members_count, sizeof(*members));
    struct place place;

    for (unsigned i = 0; i < first->members_count; i++) {
        members[i] = first->members[i].ring;
    }
    place_init_regions(&place, members, first->members_count, &rules, NULL);
    for (uint32_t p = 0; p < first->partitions_count; p++) {
        memcpy(first->partitions[p].new.members, place_replicas(&place, p),
               place.replicas_count * sizeof(uint16_t));
    }
    place_release(&place);
    mem_free(members);
}

/* Let the replicas of each partition connect. The names sort in the order of the hosts, so a
 * member's index is that of its host. */
static void connect_replicas(struct sizing *sizing, const struct configuration *latest)
{
    for (uint32_t p = 0; p < latest->partitions_count; p++) {
        const struct configured_set *old = &latest->partitions[p].old;
        const struct configured_set *new = &latest->partitions[p].new;
        for (unsigned i = 0; i < (unsigned)new->count *(new->count + old->count); i++) {
            unsigned k = i / new->count;
            uint16_t a = new->members[i % new->count];
            uint16_t b = k < new->count ? new->members[k] : old->members[k - new->count];
            if (a == b || may_connect(sizing, a, b)) {
                continue;
            }
            sizing->shares[a * sizing->options->nodes + b] = true;
            sizing->shares[b * sizing->options->nodes + a] = true;
            if (latest->number > 1) { /* The first dial is still unanswered. */
                cluster_post(
                    &sizing->cluster, MIN(a, b), 0,
                    (struct event){.type = EVENT_PEER_FAILED, .peer_failed.member = MAX(a, b)});
            }
        }
    }
}

/* Begin a new phase. The one that ends has `name` in the recording. */
static void end_phase(struct sizing *sizing, const char *name)
{
    if (sizing->options->recording != NULL) {
        recording_put_phase(sizing->options->recording, name);
    }
    (void)malloc_trim(0);
    memset(sizing->usages, 0, sizing->cluster.hosts_count * sizeof(sizing->usages[0]));
    sizing->phase_ns = sizing->cluster.now_ns;
}

/* Print the highest figures of any host, and end the phase. Return false if a client has failed.
 *
 * A host with few connections sends most heartbeats of its quiet links to the same few hosts, which
 * a full mesh would spread. The CPU time of the observed host is therefore printed too. */
static bool report_phase(struct sizing *sizing, const char *name)
{
    double seconds = (double)(sizing->cluster.now_ns - sizing->phase_ns) / 1e9;
    const struct usage *slowest = sizing->usages;
    struct usage most = {0};

    for (unsigned i = 0; i < sizing->cluster.hosts_count; i++) {
        const struct usage *usage = &sizing->usages[i];
        most.frames = MAX(most.frames, usage->frames);
        most.cpu_ns = MAX(most.cpu_ns, usage->cpu_ns);
        if (usage->longest_ns > slowest->longest_ns) {
            slowest = usage;
        }
    }
    printf("| %-14s | %7.2f | %10.0f | %5.2f%% | %10.2f%% | %6.1f ms, %s\n", name, seconds,
           (double)most.frames / seconds, (double)most.cpu_ns / 1e7 / seconds,
           (double)sizing->usages[LOAD_OBSERVED].cpu_ns / 1e7 / seconds,
           (double)slowest->longest_ns / 1e6, slowest->longest_cause);
    if (sizing->load.error[0] != '\0') {
        printf("a client has received %s\n", sizing->load.error);
    }
    (void)fflush(stdout);
    end_phase(sizing, name);
    return sizing->load.error[0] == '\0';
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
    for (unsigned ms = 0; ms < seconds * 1000; ms += LOAD_TICK_MS) {
        load_tick(&sizing->load);
        if (!in_time(sizing, phase, ms, seconds * 1000)) {
            return false;
        }
    }
    return true;
}

static void start(struct sizing *sizing, unsigned index)
{
    struct options *options = sizing->cluster.options;
    const char *address = sizing->cluster.hosts[index].address;
    int size = (int)strcspn(address, ":");
    uint32_t requests_max = options->requests_max;

    (void)snprintf(options->client_listen, sizeof(options->client_listen), "%.*s:6379", size,
                   address);
    (void)snprintf(options->cluster_listen, sizeof(options->cluster_listen), "%.*s:7379", size,
                   address);
    (void)snprintf(options->sentinel_listen, sizeof(options->sentinel_listen), "%.*s:26379", size,
                   address);
    /* With the default, the table of requests would be most of a node's memory. */
    options->requests_max = index == LOAD_OBSERVED ? requests_max : 1000;
    /* A node that reaches too few members cannot confirm its users, and would stop serving. */
    options->users_max_stale_ms = sizing->reaches_all[index] ? OPTIONS_USERS_STALE_AUTO : 0;
    cluster_start(&sizing->cluster, index);
    options->requests_max = requests_max;
}

static bool form(struct sizing *sizing)
{
    struct cluster *cluster = &sizing->cluster;
    unsigned nodes = sizing->options->nodes, serving = 0;

    for (unsigned i = 0; i < nodes; i++) {
        size_t used = mem_used();
        start(sizing, i);
        if (i == LOAD_OBSERVED) {
            sizing->heap_bytes = mem_used() - used;
        }
        /* Real nodes do not tick in step. If they did, both ends would send each heartbeat. */
        cluster_pause(cluster, i, cluster->now_ns + (1 + i % 40) * NS_PER_MS);
        if (!in_time(sizing, "starting nodes", i, nodes)) {
            return false;
        }
    }
    struct configuration first;
    predict_first(sizing, &first);
    load_init(&sizing->load, cluster, &first);
    for (uint16_t i = 0; i < nodes; i++) {
        sizing->reaches_all[i] |=
            configured_partition_has(&first.partitions[sizing->load.script_partition], i);
    }
    connect_replicas(sizing, &first);
    configuration_release(&first);
    while (serving < nodes && cluster->now_ns < FORM_MAX_S * NS_PER_SECOND) {
        cluster_run(cluster, LOAD_TICK_MS * NS_PER_MS);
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
    printf("the longest step of the first founder takes %.1f ms\n",
           (double)sizing->usages[0].longest_ns / 1e6);
    return serving == nodes;
}

static bool measure_idle(struct sizing *sizing)
{
    const struct usage *usage = &sizing->usages[LOAD_OBSERVED];
    const struct links *links = &observed(sizing)->links;
    uint64_t start_ns = sizing->cluster.now_ns;
    unsigned steady = 0, replicas = 0, partners = 0;

    end_phase(sizing, "");
    if (!run_for(sizing, "measuring idle milliseconds", IDLE_S)) {
        return false;
    }
    for (unsigned i = 0; i < sizing->options->nodes; i++) {
        steady += links->peers[i].live && links->peers[i].changed_ns < start_ns;
        partners += i != LOAD_OBSERVED && keyspace_is_partner(links->env->keyspace, (uint16_t)i);
    }
    for (uint32_t p = 0; p < sizing->options->partitions; p++) {
        replicas += configured_partition_has(&observed(sizing)->topology.latest.partitions[p],
                                             LOAD_OBSERVED);
    }
    printf("%u nodes, %u partitions; per node:\n"
           "  partition replicas    %u\n"
           "  partners              %u\n"
           "  peer connections      %zu\n"
           "  memory of the core    %.1f MB\n"
           "  idle TCP sent         %.0f frames/s, %.1f KB/s\n"
           "  idle UDP sent         %.1f datagrams/s, %.1f KB/s\n"
           "  idle CPU of the core  %.1f ms/s\n",
           sizing->options->nodes, sizing->options->partitions, replicas, partners,
           links->connections_count, (double)sizing->heap_bytes / 1e6,
           (double)usage->frames / IDLE_S, (double)usage->bytes / 1e3 / IDLE_S,
           (double)usage->datagrams / IDLE_S, (double)usage->datagram_bytes / 1e3 / IDLE_S,
           (double)usage->cpu_ns / 1e6 / IDLE_S);
    if (steady + 1 < sizing->options->nodes) {
        printf("only %u peers were live all the time\n", steady);
    }
    return steady + 1 == sizing->options->nodes;
}

/* Send the observed node one request at a time, each for another key, and count the messages of all
 * nodes. */
static bool measure_requests(struct sizing *sizing, const char *command, const char *key,
                             const char *rest)
{
    struct cluster *cluster = &sizing->cluster;
    uint64_t before = sizing->messages;

    for (unsigned i = 0; i < REQUESTS; i++) {
        struct resp_value reply =
            cluster_call(cluster, LOAD_OBSERVED, 0, "%s %s%u %s", command, key, i, rest);
        if (reply.type == RESP_ERROR) {
            printf("%s failed: %.*s\n", command, (int)reply.text.size, reply.text.data);
            return false;
        }
    }
    cluster_run(cluster, 10 * NS_PER_MS); /* The last acknowledgements follow the reply. */
    printf("  messages per %-8s %.1f\n", command, (double)(sizing->messages - before) / REQUESTS);
    return true;
}

static bool measure_phase(struct sizing *sizing, const char *name, unsigned seconds)
{
    return run_for(sizing, name, seconds) && report_phase(sizing, name);
}

/* Measure each feature together with plain requests, once its clients have settled. */
static bool measure_features(struct sizing *sizing)
{
    static const struct {
        const char *name;
        unsigned features, settling_s;
    } PHASES[] = {{"requests", 0, 2},
                  {"scripts", LOAD_SCRIPTS, 1},
                  {"reservations", LOAD_RESERVATIONS, 0},
                  {"tracking", LOAD_TRACKING, 1},
                  {"remote keys", LOAD_REMOTE_KEYS, 3},
                  {"prefixes", LOAD_PREFIXES, 2},
                  {"eviction", LOAD_EVICTION, 5},
                  {"users", LOAD_USERS, 1}};

    printf("the highest figures of any node:\n"
           "| phase          | seconds | messages/s |    CPU | CPU, node 1 | longest step\n");
    for (size_t i = 0; i < ARRAY_COUNT(PHASES); i++) {
        load_set_features(&sizing->load, LOAD_REQUESTS | PHASES[i].features);
        if (!run_for(sizing, PHASES[i].name, PHASES[i].settling_s)) {
            return false;
        }
        end_phase(sizing, "");
        /* Among a thousand members, the lease of a script lasts two seconds, and other periodic
         * work can miss a single second too. */
        if (!measure_phase(sizing, PHASES[i].name, 2)) {
            return false;
        }
    }
    load_set_features(&sizing->load, LOAD_ALL);
    return measure_phase(sizing, "clients arrive", 1) && measure_phase(sizing, "everything", 1);
}

/* Return whether the joining host is active, and the moves to its members have finished. */
static bool has_grown(const struct sizing *sizing)
{
    const struct configuration *latest = &observed(sizing)->topology.latest;
    unsigned nodes = sizing->options->nodes;

    return latest->members_count > nodes && latest->members[nodes].status == MEMBER_ACTIVE &&
           latest->copies + change_moving(latest) == 0;
}

/* Ask for the admission of a member of the joining host, and start it if that is granted. */
static void admit(struct sizing *sizing, unsigned index)
{
    struct host *joiner = &sizing->cluster.hosts[index];
    struct resp_value reply = cluster_call(
        &sizing->cluster, LOAD_OBSERVED, 0, "RF.JOIN %s %s %s 1 INSTANCES %d LEVEL %u",
        joiner->name, joiner->address, joiner->rack, SIZING_JOINERS, joiner->feature_level);

    if (reply.type == RESP_BULK) {
        buf_put_bytes(&joiner->admission, reply.text);
        start(sizing, index);
    }
}

static bool measure_join(struct sizing *sizing)
{
    const struct topology *topology = &observed(sizing)->topology;

    for (unsigned ms = 0; !has_grown(sizing) || ms % 1000 != 0; ms += LOAD_TICK_MS) {
        for (unsigned i = sizing->options->nodes; i < sizing->cluster.hosts_count; i++) {
            if (sizing->cluster.hosts[i].core == NULL &&
                sizing->cluster.hosts[i - 1].core != NULL) {
                admit(sizing, i);
            }
        }
        load_tick(&sizing->load);
        connect_replicas(sizing, &observed(sizing)->topology.latest);
        if (ms > FORM_MAX_S * 1000 ||
            !in_time(sizing, "joining milliseconds", ms, FORM_MAX_S * 1000)) {
            printf("the join has not finished %s\n", sizing->load.error);
            return false;
        }
    }
    printf("  the join takes %llu configurations of %.1f KB, and a voter sends %.1f MB meanwhile\n",
           (unsigned long long)topology->latest.number - 1, (double)topology->encoded.size / 1e3,
           (double)sizing->usages[LOAD_OBSERVED].bytes / 1e6);
    return report_phase(sizing, "a host joins");
}

static bool measure_failures(struct sizing *sizing)
{
    cluster_kill(&sizing->cluster, 0, false /* power */);
    if (!measure_phase(sizing, "a member dies", 1)) {
        return false;
    }
    for (unsigned i = 0; i < sizing->options->nodes; i += RACKS) {
        cluster_kill(&sizing->cluster, i, false /* power */);
    }
    return measure_phase(sizing, "its rack dies", 3);
}

/* Return whether the load has had the effects that the phases are meant to measure. */
static bool check_effects(const struct sizing *sizing)
{
    unsigned long long reservations = 0,
                       evictions = keyspace_dataset(observed(sizing)->env.keyspace)->evicted_count;

    for (unsigned i = 0; i < sizing->cluster.hosts_count; i++) {
        const struct node *core = sizing->cluster.hosts[i].core;
        struct quorum_stats stats = {0};
        if (core != NULL) {
            keyspace_stats(core->env.keyspace, &stats);
        }
        reservations += stats.txn_reservations;
    }
    printf("%llu reservations, %llu evictions\n", reservations, evictions);
    return reservations > 0 && evictions > 0;
}

static void name_hosts(struct sizing *sizing)
{
    struct host *hosts = sizing->cluster.hosts;
    unsigned nodes = sizing->options->nodes;

    for (unsigned i = 0; i < nodes + SIZING_JOINERS; i++) {
        (void)snprintf(hosts[i].rack, sizeof(hosts[i].rack), "r%u", i < nodes ? i % RACKS : 1);
        sizing->reaches_all[i] =
            sizing->options->full_mesh || i < CONFIGURATION_VOTERS_MAX || i >= nodes;
        if (i >= nodes) {
            (void)snprintf(hosts[i].name, sizeof(hosts[i].name), i > nodes ? "new+%u" : "new",
                           i - nodes);
            bool fits = host_shift_address(hosts[nodes].address, (int)(i - nodes), hosts[i].address,
                                           sizeof(hosts[i].address));
            ASSERT(fits);
        }
    }
    cluster_set_members(&sizing->cluster, nodes);
}

bool sizing_run(const struct sizing_options *options)
{
    struct sizing sizing = {
        .options = options,
        .shares = mem_alloc_zero((size_t)options->nodes * options->nodes, sizeof(bool)),
        .usages = mem_alloc_zero(options->nodes + SIZING_JOINERS, sizeof(struct usage)),
        .reported_ns = clock_ns(CLOCK_MONOTONIC),
    };
    struct cluster *cluster = &sizing.cluster;

    /* Most large tables of a node stay empty. Mapped memory takes no space until it is used. */
    (void)mallopt(M_MMAP_THRESHOLD, 96 * 1024);
    scale_init(cluster, options->nodes + SIZING_JOINERS, options->nodes);
    name_hosts(&sizing);
    cluster->hooks = (struct cluster_hooks){route, step, count_effect};
    cluster->verbose = options->verbose;
    cluster->options->access_table_bytes = 256 * 1024;
    cluster->options->partitions = options->partitions;
    bool passed = form(&sizing) && run_for(&sizing, "warming up milliseconds", WARM_UP_S) &&
                  measure_idle(&sizing) && measure_requests(&sizing, "SET", "s", "value") &&
                  measure_requests(&sizing, "GET", "s", "") &&
                  measure_requests(&sizing, "HSET", "h", "field value") &&
                  measure_features(&sizing) && measure_join(&sizing) && measure_failures(&sizing) &&
                  check_effects(&sizing);
    cluster_release(cluster);
    load_release(&sizing.load);
    mem_free(sizing.usages);
    mem_free(sizing.shares);
    return passed;
}

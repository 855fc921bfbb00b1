/* tests/bench/instructions/work.c - counts the messages, records, fsyncs and copies of a request.
 *
 *     work [VALUE_SIZE]
 *
 * One client sends one request after another to three nodes with default options. The program
 * prints one line per workload, with the sums over all nodes divided by the number of requests. A
 * pipeline counts as one request.
 *
 * A workload with zones has nine nodes in three racks, and its key has no replica on the client's
 * node. Only the messages between racks are counted then.
 *
 * An fsync takes a thousand times as long as anything else, so the virtual time that the client
 * waits is the number of sequential fsyncs. The linker redirects the calls of memcpy and memmove to
 * this file, which counts those inside node_step. */
#include "base/time_units.h"
#include "keyspace/modules.h"
#include "keyspace/stats.h"
#include "node/peer/wire.h"
#include "quorum/env/placement.h"
#include "quorum/record/key.h"
#include "tests/lib/harnesses/cluster.h"

#include <stdio.h>
#include <stdlib.h>

enum {
    NODES = 3,
    ZONES = 3,
    ZONED_NODES = 9,
    REQUESTS = 50,
    PIPELINES = 2,       /* The requests of a workload that is a pipeline. */
    PIPELINE_TURNS = 40, /* How often a pipeline repeats its commands. */
    HASH_FIELDS = 20000,
    SET_MEMBERS = 300000,
    SET_BATCH = 100000,
    SCORE_STRIDE = 7919, /* A prime, which scatters the scores of a batch. */
    TICK_NS = 1000,      /* The duration of a message, a disk read and a loop iteration. */
    SYNC_NS = 1000 * TICK_NS,
    BOOTSTRAP_MS = 3000,
    SETTLE_MS = 10, /* Long enough for a client to block, and for all work after a reply. */
    REPLY_MAX_MS = 10000,
    TAG_SIZE = 12, /* Each value begins with a tag that no other value has. */
};

/* The connections. The first two are to the same node. */
enum client {
    CLIENT_MAIN = 1,
    CLIENT_BESIDE,
    CLIENT_ELSEWHERE,
    CLIENT_WORKER, /* The first of two workers per node, which pop jobs from two lists. */
    CLIENTS_END = CLIENT_WORKER + 2 * NODES
};

struct workload {
    const char *name;
    const char *request; /* An inline command. A final space stands for the value. */
    enum client waiter;  /* The client that is blocked in BLPOP before each request, or 0. */
    bool has_workers;    /* The next request does not wait for them. */
    bool is_pipeline;    /* `request` has several commands, and # is the number of their turn. */
    bool has_zones;     /* @ in `request` stands for a key of which the first node is no replica. */
    const char *before; /* NULL, or a request that prepares the keys. */
};

#define SCRIPT "EVAL \"return redis.call('INCR', KEYS[1])\" 1 a#\n"
#define LAST_REPLY "last-reply"

static const struct workload WORKLOADS[] = {
    {"SET", .request = "SET string "},
    {"INCR", .request = "INCR counter"},
    {"LPUSH", .request = "LPUSH list "},
    {"HSET-large", .request = "HSET hash field:10000 "},
    {"ZINCRBY-large", .request = "ZINCRBY scores 5000 000000000000"},
    {"EVAL-two-keys", .request = "EVAL \"redis.call('INCR', KEYS[1]) "
                                 "return redis.call('SET', KEYS[2], ARGV[1])\" 2 a b "},
    {"EVAL-17-keys", .request =
                         "EVAL \"for _, key in ipairs(KEYS) do redis.call('INCR', key) end\" 17 "
                         "a b c d e f g h i j k l m n o p q"},
    {"BLPOP-same-node", "RPUSH near ", .waiter = CLIENT_BESIDE},
    {"BLPOP-other-node", "RPUSH far ", .waiter = CLIENT_ELSEWHERE},
    {"BRPOP-workers", "LPUSH jobs ", .has_workers = true},
    {"EVAL+GET", SCRIPT "GET b#\n", .is_pipeline = true},
    {"EVAL+writes", "SET b# 1\n" SCRIPT "HSET c# f 1\n", .is_pipeline = true},
    {"EVAL+reads", SCRIPT "EXISTS b#\nHGET c# f\nPING\n", .is_pipeline = true},
    {"GET+EXPIRE", "GET a#\nEXPIRE a# 100\n", .is_pipeline = true},
    {"MULTI", "MULTI\nINCR a#\nEXEC\n", .is_pipeline = true},
    {"MULTI+others", "MULTI\nSELECT 0\nINCR b#\nEXEC\nGET c#\n" SCRIPT, .is_pipeline = true},
    {"INCR+SELECT", "SELECT 0\nINCR a#\nSELECT 1\nINCR b#\n", .is_pipeline = true},
    {"INCR+PUBLISH", "INCR a#\nPUBLISH news #\n", .is_pipeline = true},
    {"SUBSCRIBE", "SUBSCRIBE a#\nPSUBSCRIBE b#\nUNSUBSCRIBE a#\nPUNSUBSCRIBE b#\n",
     .is_pipeline = true},
    {"MGET-after-SET", "MGET string absent", .before = "SET string "},
    {"HGET-large", .request = "HGET hash field:10000"},
    {"GET-zones", "GET @", .before = "SET @ ", .has_zones = true},
    {"SET-zones", "SET @ ", .has_zones = true},
    {"MSET-zones", "MSET @ ", .has_zones = true},
};

static struct counts {
    uint64_t messages, message_bytes, records, record_bytes, fsyncs, bytes_copied, value_copies;
    uint64_t reply_ns; /* The wait for the reply to the request. */
    uint64_t done_ns;  /* The wait for the replies of all clients. */
} counts;

static bool is_in_step, is_in_pipeline;
static unsigned foreign_key; /* The number that @ stands for. */
static char *value;
static unsigned jobs_count;              /* Pushed, and not yet received by a worker. */
static uint64_t replied_ns[CLIENTS_END]; /* 0 while a client waits. */

/* -- Counting. */

void *__real_memcpy(void *to, const void *from, size_t size);
void *__real_memmove(void *to, const void *from, size_t size);
void *__wrap_memcpy(void *to, const void *from, size_t size);
void *__wrap_memmove(void *to, const void *from, size_t size);

static void count_copy(const char *from, size_t size)
{
    if (!is_in_step || size == 0) {
        return;
    }
    const char *end = from + size;
    counts.bytes_copied += size;
    while ((from = memmem(from, (size_t)(end - from), value, TAG_SIZE)) != NULL) {
        counts.value_copies++;
        from += TAG_SIZE;
    }
}

void *__wrap_memcpy(void *to, const void *from, size_t size)
{
    count_copy(from, size);
    return __real_memcpy(to, from, size);
}

void *__wrap_memmove(void *to, const void *from, size_t size)
{
    count_copy(from, size);
    return __real_memmove(to, from, size);
}

static void step(struct cluster *cluster, unsigned index, const struct event *event,
                 struct effects *effects)
{
    counts.fsyncs += event->type == EVENT_DURABLE;
    is_in_step = true;
    node_step(cluster->hosts[index].core, event, effects);
    is_in_step = false;
}

/* Control messages, such as pings, depend on time and not on requests, and are left out. Those with
 * which a subscription reaches the other nodes are counted. */
static void count_messages(struct bytes bytes)
{
    struct frame frame;
    size_t size;

    while (wire_next(bytes, SIZE_MAX, &frame, &size) == OK) {
        if (message_row(frame.type) != NULL || frame.type == WIRE_SUBSCRIBERS ||
            frame.type == WIRE_BARRIER || frame.type == WIRE_BARRIER_ANSWER) {
            counts.messages++;
            counts.message_bytes += size;
        }
        bytes = (struct bytes){bytes.data + size, bytes.size - size};
    }
}

static unsigned host_of(enum client client)
{
    return client >= CLIENT_WORKER ? (unsigned)client % NODES : client == CLIENT_ELSEWHERE;
}

static void ask_for_job(struct cluster *cluster, enum client worker)
{
    cluster_post(cluster, host_of(worker), TICK_NS,
                 (struct event){.type = EVENT_CLIENT_BYTES,
                                .client_bytes = {worker, bytes_of("BRPOP urgent jobs 0\r\n")}});
}

static void note_reply(struct cluster *cluster, const struct effect_client_send *send)
{
    if (send->bytes.data[0] == '-' ||
        memmem(send->bytes.data, send->bytes.size, "\n-", 2) != NULL) {
        fprintf(stderr, "work: unexpected reply %.*s", (int)send->bytes.size,
                (const char *)send->bytes.data);
        exit(EXIT_FAILURE);
    }
    if (!is_in_pipeline ||
        memmem(send->bytes.data, send->bytes.size, LAST_REPLY, strlen(LAST_REPLY)) != NULL) {
        replied_ns[send->id] = cluster->now_ns;
    }
    if (send->id >= CLIENT_WORKER) {
        jobs_count--;
        ask_for_job(cluster, (enum client)send->id);
    }
}

/* Return true if a connection of host `index` stays within a rack. */
static bool is_within_rack(const struct cluster *cluster, unsigned index, uint64_t id)
{
    const char *rack = cluster->hosts[index].rack;
    unsigned far = cluster_far_host(cluster, id);

    return rack[0] != '\0' && far != HOST_NONE && strcmp(rack, cluster->hosts[far].rack) == 0;
}

static bool count_effect(struct cluster *cluster, unsigned index, struct effect *effect)
{
    if (effect->type == EFFECT_PEER_SEND && !is_within_rack(cluster, index, effect->peer_send.id)) {
        count_messages(effect->peer_send.bytes);
    } else if (effect->type == EFFECT_DISK_PUT) {
        counts.records += effect->disk_put.family == STORAGE_DATA;
        counts.record_bytes +=
            effect->disk_put.family == STORAGE_DATA ? effect->disk_put.value.size : 0;
    } else if (effect->type == EFFECT_DISK_DELETE) {
        counts.records += effect->disk_delete.family == STORAGE_DATA;
    } else if (effect->type == EFFECT_CLIENT_SEND) {
        note_reply(cluster, &effect->client_send);
    }
    return true;
}

/* -- The workloads. */

static void step_until(struct cluster *cluster, uint64_t deadline_ns)
{
    if (!cluster_step(cluster, deadline_ns)) {
        fprintf(stderr, "work: no reply %s\n", cluster->hosts[0].fatal);
        exit(EXIT_FAILURE);
    }
}

/* Send the text of `line` as an inline command, and empty `line`. */
static void send_line(struct cluster *cluster, enum client client, struct buf *line)
{
    buf_printf(line, "\r\n");
    replied_ns[client] = 0;
    cluster_send(cluster, host_of(client), client, buf_bytes(line));
    buf_release(line);
}

/* Run until the client has a reply, and return the time of the reply. */
static uint64_t await_reply(struct cluster *cluster, enum client client)
{
    uint64_t deadline_ns = cluster->now_ns + REPLY_MAX_MS * NS_PER_MS;

    while (replied_ns[client] == 0) {
        step_until(cluster, deadline_ns);
    }
    return replied_ns[client];
}

static void start(struct cluster *cluster, bool has_zones)
{
    cluster_init(cluster, has_zones ? ZONED_NODES : NODES);
    for (unsigned i = 0; has_zones && i < cluster->hosts_count; i++) {
        (void)snprintf(cluster->hosts[i].rack, sizeof(cluster->hosts[i].rack), "z%u", i % ZONES);
    }
    cluster_set_members(cluster, cluster->hosts_count);
    cluster->hooks = (struct cluster_hooks){.step = step, .effect = count_effect};
    cluster->network_ns = TICK_NS;
    cluster->options->cache_bytes = 1 << 30; /* The shell would derive it from the machine. */
    cluster->options->gossip_probe_ms = 0;
    for (unsigned i = 0; i < cluster->hosts_count; i++) {
        struct host *host = &cluster->hosts[i];
        host->turn_ns = host->read_ns = host->scan_ns = TICK_NS;
        host->sync_ns = SYNC_NS;
        cluster_start(cluster, i);
    }
    cluster_run(cluster, BOOTSTRAP_MS * NS_PER_MS);
    for (enum client client = CLIENT_MAIN; client < CLIENTS_END; client++) {
        (void)cluster_connect(cluster, host_of(client), LISTENER_STANDALONE);
    }
}

static void fill_hash(struct cluster *cluster)
{
    struct buf line;

    buf_init(&line, SIZE_MAX);
    for (unsigned field = 0; field < HASH_FIELDS; field++) {
        buf_printf(&line, "%s field:%u some-value", line.size == 0 ? "HSET hash" : "", field);
        if (field % 1000 == 999) {
            send_line(cluster, CLIENT_MAIN, &line);
            (void)await_reply(cluster, CLIENT_MAIN);
        }
    }
}

/* The commands are too long to be inline. */
static void fill_sorted_set(struct cluster *cluster)
{
    struct buf line;

    buf_init(&line, SIZE_MAX);
    for (unsigned first = 0; first < SET_MEMBERS; first += SET_BATCH) {
        buf_printf(&line, "*%d\r\n$4\r\nZADD\r\n$6\r\nscores", 2 + 2 * SET_BATCH);
        for (unsigned i = first; i < first + SET_BATCH; i++) {
            buf_printf(&line, "\r\n$6\r\n%06u\r\n$12\r\n%012u", i * SCORE_STRIDE % SET_MEMBERS, i);
        }
        send_line(cluster, CLIENT_MAIN, &line);
        (void)await_reply(cluster, CLIENT_MAIN);
    }
    cluster_run(cluster, BOOTSTRAP_MS * NS_PER_MS);
}

/* Advance `foreign_key` to the next key of which the first node is no replica. */
static void find_foreign_key(struct cluster *cluster)
{
    const struct env *env = &node_keyspace(cluster->hosts[0].core)->env;
    struct arena arena;

    arena_init(&arena, 256);
    for (bool is_replica = true; is_replica;) {
        struct bytes name = bytes_of(arena_printf(&arena, "%u", ++foreign_key));
        is_replica = env->replicas[partition_of_key(env, key_encode(&arena, 0, name))].self >= 0;
    }
    arena_release(&arena);
}

static void put_request(struct buf *line, const char *request)
{
    for (const char *at = request; *at != '\0'; at++) {
        if (*at == '@') {
            buf_printf(line, "%u", foreign_key);
        } else {
            buf_put_u8(line, (uint8_t)*at);
        }
    }
    if (request[strlen(request) - 1] == ' ') {
        buf_printf(line, "%s", value);
    }
}

static void put_pipeline(struct buf *line, const char *commands)
{
    for (unsigned turn = 0; turn < PIPELINE_TURNS; turn++) {
        for (const char *at = commands; *at != '\0'; at++) {
            if (*at == '#') {
                buf_printf(line, "%u", turn);
            } else {
                buf_put_u8(line, (uint8_t)*at);
            }
        }
    }
    buf_printf(line, "ECHO " LAST_REPLY);
}

static uint64_t commits_count(const struct cluster *cluster)
{
    uint64_t count = 0;

    for (unsigned i = 0; i < cluster->hosts_count; i++) {
        struct quorum_stats stats;
        keyspace_stats(node_keyspace(cluster->hosts[i].core), &stats);
        count += stats.txn_batches;
    }
    return count;
}

static void run_request(struct cluster *cluster, const struct workload *workload)
{
    static unsigned serial;
    const char *request = workload->request;
    char tag[TAG_SIZE + 1];
    struct buf line;

    (void)snprintf(tag, sizeof(tag), "value-%06u", serial++);
    memcpy(value, tag, TAG_SIZE);
    buf_init(&line, SIZE_MAX);
    if (workload->waiter != 0) {
        buf_printf(&line, "BLPOP%s0", strchr(request, ' '));
        send_line(cluster, workload->waiter, &line);
        cluster_run(cluster, SETTLE_MS * NS_PER_MS);
    }
    uint64_t sent_ns = cluster->now_ns;
    jobs_count += workload->has_workers;
    is_in_pipeline = workload->is_pipeline;
    if (is_in_pipeline) {
        put_pipeline(&line, request);
    } else {
        put_request(&line, request);
    }
    send_line(cluster, CLIENT_MAIN, &line);
    counts.reply_ns += await_reply(cluster, CLIENT_MAIN) - sent_ns;
    is_in_pipeline = false;
    if (workload->waiter != 0) {
        (void)await_reply(cluster, workload->waiter);
    }
    counts.done_ns += cluster->now_ns - sent_ns;
}

static void measure(struct cluster *cluster, const struct workload *workload)
{
    const unsigned requests_count = workload->is_pipeline ? PIPELINES : REQUESTS;
    const double each = requests_count;

    for (enum client worker = CLIENT_WORKER; workload->has_workers && worker < CLIENTS_END;
         worker++) {
        ask_for_job(cluster, worker);
    }
    if (workload->before != NULL) {
        run_request(cluster, &(struct workload){.request = workload->before});
    }
    run_request(cluster, workload); /* Creates the keys, and compiles the script. */
    cluster_run(cluster, SETTLE_MS * NS_PER_MS);
    counts = (struct counts){0};
    uint64_t earlier_commits = commits_count(cluster);
    for (unsigned i = 0; i < requests_count; i++) {
        run_request(cluster, workload);
    }
    uint64_t pushed_ns = cluster->now_ns;
    while (jobs_count > 0) {
        step_until(cluster, pushed_ns + REPLY_MAX_MS * NS_PER_MS);
    }
    counts.done_ns += cluster->now_ns - pushed_ns;
    cluster_run(cluster, SETTLE_MS * NS_PER_MS);
    printf("%-16s %8.1f %13.0f %7.1f %6.1f %17.1f %15.1f %12.0f %12.1f %7.1f %12.0f\n",
           workload->name, (double)counts.messages / each, (double)counts.message_bytes / each,
           (double)counts.records / each, (double)counts.fsyncs / each,
           (double)counts.done_ns / SYNC_NS / each, (double)counts.reply_ns / SYNC_NS / each,
           (double)counts.bytes_copied / each, (double)counts.value_copies / each,
           (double)(commits_count(cluster) - earlier_commits) / each,
           (double)counts.record_bytes / each);
}

int main(int arguments_count, char **arguments)
{
    int64_t size = 100;

    if (arguments_count > 2 ||
        (arguments_count == 2 && !bytes_to_i64(bytes_of(arguments[1]), &size)) || size < TAG_SIZE ||
        size > 60000) {
        fprintf(stderr, "usage: work [VALUE_SIZE]; VALUE_SIZE is from %d to 60000\n", TAG_SIZE);
        return 2;
    }
    value = memset(mem_alloc_zero((size_t)size + 1, 1), '#', (size_t)size);
    printf("workload         messages message_bytes records fsyncs sequential_fsyncs "
           "fsyncs_to_reply bytes_copied value_copies commits record_bytes\n");
    for (size_t i = 0; i < ARRAY_COUNT(WORKLOADS); i++) {
        struct cluster cluster;
        start(&cluster, WORKLOADS[i].has_zones);
        if (WORKLOADS[i].has_zones) {
            find_foreign_key(&cluster);
        } else if (strstr(WORKLOADS[i].request, " hash ") != NULL) {
            fill_hash(&cluster);
        } else if (strncmp(WORKLOADS[i].request, "ZINCRBY", 7) == 0) {
            fill_sorted_set(&cluster);
        }
        measure(&cluster, &WORKLOADS[i]);
        cluster_release(&cluster);
    }
    mem_free(value);
    return 0;
}

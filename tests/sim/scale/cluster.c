#include "tests/sim/scale/cluster.h"

#include "node/wiring.h"
#include "storage/memory.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { NETWORK_NS = 250000, SYNC_NS = 1000000, READ_NS = 100000, BATCH_NS = 10000 };

static const int64_t WALL_START_MS = 1750000000000; /* An arbitrary day in 2025. */

/* A TCP connection. The id of end i of wire w is 2 * (w + 1) + i, and end 0 has dialed. */
struct wire {
    unsigned hosts[2];
    bool open[2];
};

/* An event that is scheduled for a process. */
struct pending {
    struct heap_item item;
    unsigned host;
    uint64_t process;
    struct event event;
    struct storage_range range; /* For a read or scan. A read's key is `from`. */
    uint8_t data[];
};

static void deliver(struct cluster *cluster, unsigned index, struct event *event);

static uint64_t clock_ns(clockid_t clock)
{
    struct timespec now;

    clock_gettime(clock, &now);
    return (uint64_t)now.tv_sec * SECOND + (uint64_t)now.tv_nsec;
}

uint64_t cluster_real_ns(void)
{
    return clock_ns(CLOCK_MONOTONIC);
}

/* Queue an event with `size` bytes of space for its data. */
static struct pending *post(struct cluster *cluster, unsigned index, uint64_t delay_ns,
                            enum event_type type, size_t size)
{
    struct pending *pending = mem_alloc(sizeof(*pending) + size);

    *pending = (struct pending){
        .host = index, .process = cluster->hosts[index].process, .event.type = type};
    heap_insert(&cluster->events, &pending->item, cluster->now_ns + delay_ns);
    return pending;
}

static void post_stats(struct cluster *cluster, unsigned index, uint64_t delay_ns)
{
    static const struct shell_stats stats = {.disk_free_bytes = 1ULL << 40};

    post(cluster, index, delay_ns, EVENT_STATS, 0)->event.stats = &stats;
}

static struct bytes keep(uint8_t *to, struct bytes bytes)
{
    if (bytes.size > 0) {
        memcpy(to, bytes.data, bytes.size);
    }
    return (struct bytes){to, bytes.size};
}

/* -- The network. */

/* Return the host of an address "10.0.HIGH.LOW:PORT". */
static unsigned host_at(const struct cluster *cluster, const char *address)
{
    char *end;
    unsigned long high = strtoul(address + strlen("10.0."), &end, 10);
    unsigned index = (unsigned)(high << 8 | strtoul(end + 1, NULL, 10));

    ASSERT(index < cluster->hosts_count);
    return index;
}

static enum route route_of(const struct cluster *cluster, unsigned from, unsigned to)
{
    return cluster->route == NULL ? ROUTE_OPEN : cluster->route(cluster->context, from, to);
}

static void dial(struct cluster *cluster, unsigned from, const struct effect_peer_dial *effect)
{
    unsigned to = host_at(cluster, effect->address);
    enum route route = route_of(cluster, from, to);

    if (route == ROUTE_SILENT) {
        return;
    }
    if (route == ROUTE_REFUSED || cluster->hosts[to].core == NULL) {
        post(cluster, from, 2 * NETWORK_NS, EVENT_PEER_FAILED, 0)->event.peer_failed =
            (struct event_peer_failed){effect->member, route == ROUTE_OPEN, "no connection"};
        return;
    }
    if (cluster->wires_count == cluster->wires_capacity) {
        cluster->wires_capacity = MAX((size_t)64, 2 * cluster->wires_capacity);
        cluster->wires = mem_resize(cluster->wires, cluster->wires_capacity * sizeof(struct wire));
    }
    cluster->wires[cluster->wires_count++] = (struct wire){{from, to}, {true, true}};
    uint64_t id = 2 * cluster->wires_count;
    post(cluster, to, NETWORK_NS, EVENT_PEER_OPEN, 0)->event.peer_open =
        (struct event_peer_open){id + 1, MEMBER_NONE, cluster->hosts[from].address, NULL};
    post(cluster, from, NETWORK_NS, EVENT_PEER_OPEN, 0)->event.peer_open =
        (struct event_peer_open){id, effect->member, cluster->hosts[to].address, NULL};
}

static void count_frames(struct usage *usage, struct bytes bytes)
{
    usage->bytes += bytes.size;
    for (size_t at = 0; at < bytes.size; at += 4 + be32_at(bytes.data + at)) {
        uint8_t type = bytes.data[at + 4];
        usage->frames++;
        usage->messages += type >= MESSAGE_READ && type < MESSAGE_END && type != MESSAGE_REPORT;
    }
}

static void send_bytes(struct cluster *cluster, uint64_t id, struct bytes bytes)
{
    const struct wire *wire = &cluster->wires[id / 2 - 1];

    count_frames(&cluster->hosts[wire->hosts[id % 2]].usage, bytes);
    if (wire->open[1 - id % 2]) {
        struct pending *pending =
            post(cluster, wire->hosts[1 - id % 2], NETWORK_NS, EVENT_PEER_BYTES, bytes.size);
        pending->event.peer_bytes = (struct connection_bytes){id ^ 1, keep(pending->data, bytes)};
    }
}

static void close_end(struct cluster *cluster, uint64_t id)
{
    struct wire *wire = &cluster->wires[id / 2 - 1];

    if (wire->open[id % 2] && wire->open[1 - id % 2]) {
        post(cluster, wire->hosts[1 - id % 2], NETWORK_NS, EVENT_PEER_CLOSED, 0)
            ->event.peer_closed.id = id ^ 1;
    }
    wire->open[id % 2] = false;
}

static void send_datagram(struct cluster *cluster, unsigned from,
                          const struct effect_peer_udp *effect)
{
    unsigned to = host_at(cluster, effect->address);

    cluster->hosts[from].usage.datagrams++;
    cluster->hosts[from].usage.datagram_bytes += effect->bytes.size;
    if (route_of(cluster, from, to) != ROUTE_REFUSED) {
        struct pending *pending = post(cluster, to, NETWORK_NS, EVENT_PEER_UDP, effect->bytes.size);
        pending->event.peer_udp = (struct event_peer_udp){cluster->hosts[from].address,
                                                          keep(pending->data, effect->bytes)};
    }
}

/* -- The disk. */

static void post_read(struct cluster *cluster, unsigned index, enum event_type type, uint64_t id,
                      struct storage_range range)
{
    struct pending *pending = post(cluster, index, READ_NS, type, range.from.size + range.to.size);

    pending->range = range;
    pending->range.from = keep(pending->data, range.from);
    pending->range.to = keep(pending->data + range.from.size, range.to);
    if (type == EVENT_DISK_READ) {
        pending->event.disk_read.id = id;
    } else {
        pending->event.disk_scan.id = id;
    }
}

/* The commit is durable at once, and the node learns that after SYNC_NS. */
static void commit(struct cluster *cluster, unsigned index, const struct effect_disk_commit *effect)
{
    struct directory *directory = &cluster->hosts[index].directory;
    enum err err = storage_commit(directory->storage);

    err = err == OK ? storage_sync(directory->storage) : err;
    ASSERT(err == OK);
    directory->marker = *effect->commit_marker;
    directory->has_marker = true;
    post(cluster, index, SYNC_NS, EVENT_DURABLE, 0)->event.durable.sequence = effect->sequence;
}

static void complete_read(struct cluster *cluster, struct pending *pending)
{
    struct storage *storage = cluster->hosts[pending->host].directory.storage;
    struct event *event = &pending->event;
    struct storage_entry *entries = NULL;
    struct arena arena;
    struct buf value;

    arena_init(&arena, 1024);
    buf_init(&value, SIZE_MAX);
    if (event->type == EVENT_DISK_READ) {
        event->disk_read.err = storage_get(storage, pending->range.family, pending->range.from,
                                           STORAGE_TIER_ALL, &value);
        event->disk_read.value = buf_bytes(&value);
    } else {
        event->disk_scan.err =
            storage_scan(storage, &pending->range, &arena, &entries,
                         &event->disk_scan.entries_count, &event->disk_scan.more);
        event->disk_scan.entries = entries;
    }
    deliver(cluster, pending->host, event);
    buf_release(&value);
    arena_release(&arena);
}

/* -- Processes. */

/* Return false if the effect ends the process. */
static bool execute(struct cluster *cluster, unsigned index, const struct effect *effect)
{
    struct host *host = &cluster->hosts[index];
    struct storage *storage = host->directory.storage;

    if (effect->type == EFFECT_PEER_SEND) {
        send_bytes(cluster, effect->peer_send.id, effect->peer_send.bytes);
    } else if (effect->type == EFFECT_PEER_DIAL) {
        dial(cluster, index, &effect->peer_dial);
    } else if (effect->type == EFFECT_PEER_CLOSE) {
        close_end(cluster, effect->peer_close.id);
    } else if (effect->type == EFFECT_PEER_UDP) {
        send_datagram(cluster, index, &effect->peer_udp);
    } else if (effect->type == EFFECT_CLIENT_SEND && effect->client_send.id == cluster->client) {
        enum err err = resp_client_feed(&cluster->replies, effect->client_send.bytes);
        ASSERT(err == OK);
    } else if (effect->type == EFFECT_DISK_READ) {
        const struct effect_disk_read *read = &effect->disk_read;
        post_read(cluster, index, EVENT_DISK_READ, read->id,
                  (struct storage_range){.family = read->family, .from = read->key});
    } else if (effect->type == EFFECT_DISK_SCAN) {
        post_read(cluster, index, EVENT_DISK_SCAN, effect->disk_scan.id, effect->disk_scan.range);
    } else if (effect->type == EFFECT_DISK_PUT) {
        storage_put(storage, effect->disk_put.family, effect->disk_put.key, effect->disk_put.value);
    } else if (effect->type == EFFECT_DISK_DELETE) {
        storage_delete(storage, effect->disk_delete.family, effect->disk_delete.key);
    } else if (effect->type == EFFECT_DISK_COMMIT) {
        commit(cluster, index, &effect->disk_commit);
    } else if (effect->type == EFFECT_LOG && cluster->verbose) {
        printf("%9.3f %s: %s\n", (double)cluster->now_ns / 1e9, host->name, effect->log.text);
    } else if (effect->type == EFFECT_FATAL || effect->type == EFFECT_REJOIN ||
               effect->type == EFFECT_DISK_CORRUPT) {
        (void)snprintf(host->fatal, sizeof(host->fatal), "%s",
                       effect->type == EFFECT_FATAL ? effect->fatal.text : "unexpected restart");
        return false;
    }
    return effect->type != EFFECT_STOPPED;
}

static void deliver(struct cluster *cluster, unsigned index, struct event *event)
{
    struct host *host = &cluster->hosts[index];
    uint64_t cpu_ns = index == 0 ? clock_ns(CLOCK_THREAD_CPUTIME_ID) : 0;
    size_t used = mem_used();
    struct effects effects;

    event->now_ns = cluster->now_ns;
    event->wall_ms = WALL_START_MS + (int64_t)(cluster->now_ns / MILLI);
    node_step(host->core, event, &effects);
    host->heap_bytes += (int64_t)mem_used() - (int64_t)used;
    host->usage.cpu_ns += index == 0 ? clock_ns(CLOCK_THREAD_CPUTIME_ID) - cpu_ns : 0;
    for (size_t i = 0; i < effects.count; i++) {
        if (!execute(cluster, index, &effects.items[i])) {
            cluster_kill(cluster, index);
            return;
        }
    }
    heap_remove(&cluster->timers, &host->timer);
    if (effects.deadline_ns != UINT64_MAX) {
        /* An event loop has timers of one millisecond. */
        uint64_t at_ns = MAX(effects.deadline_ns, cluster->now_ns);
        heap_insert(&cluster->timers, &host->timer, (at_ns / MILLI + 1) * MILLI);
    }
    host->batch_due = host->batch_due && event->type != EVENT_BATCH_END;
    if (effects.batch_pending && !host->batch_due) {
        host->batch_due = true;
        (void)post(cluster, index, BATCH_NS, EVENT_BATCH_END, 0);
    }
}

void cluster_start(struct cluster *cluster, unsigned index)
{
    struct host *host = &cluster->hosts[index];
    struct directory *directory = &host->directory;
    struct options *options = cluster->options;
    unsigned initial_count = options->members_count, requests_max = options->requests_max;
    uint64_t seed[4];
    struct buf stored;

    ASSERT(host->core == NULL);
    (void)snprintf(options->node_name, sizeof(options->node_name), "%s", host->name);
    (void)snprintf(options->peer_listen, sizeof(options->peer_listen), "%s", host->address);
    for (unsigned i = 0; i < ARRAY_COUNT(seed); i++) {
        seed[i] = prng_next(&cluster->prng);
    }
    memory_reopen(directory->storage);
    buf_init(&stored, SIZE_MAX);
    bool has_configuration =
        storage_get(directory->storage, STORAGE_META, BYTES_LITERAL(NODE_CONFIGURATION_RECORD),
                    STORAGE_TIER_ALL, &stored) == OK;
    buf_release(&stored);
    options->members_count = has_configuration || host->joined.size > 0 ? 0 : initial_count;
    /* A table of this size is most of a small node's memory, and only host 0 is measured. */
    options->requests_max = index == 0 ? requests_max : MIN(requests_max, 1000U);
    size_t used = mem_used();
    host->core = node_new(options);
    host->heap_bytes = (int64_t)(mem_used() - used);
    options->members_count = initial_count;
    options->requests_max = requests_max;
    host->fatal[0] = '\0';
    struct event start = {
        .type = EVENT_START,
        .start = {.seed = (const uint8_t *)seed,
                  .commit_marker = directory->has_marker ? &directory->marker : NULL,
                  .configuration =
                      has_configuration ? (struct bytes){0} : buf_bytes(&host->joined)}};
    post_stats(cluster, index, MILLI);
    deliver(cluster, index, &start);
}

void cluster_kill(struct cluster *cluster, unsigned index)
{
    struct host *host = &cluster->hosts[index];

    if (host->core == NULL) {
        return;
    }
    node_free(host->core);
    host->core = NULL;
    host->process++;
    host->batch_due = false;
    heap_remove(&cluster->timers, &host->timer);
    (void)memory_crash(host->directory.storage, MEMORY_CRASH_PROCESS, 0);
    for (uint64_t id = 2; id < 2 * (cluster->wires_count + 1); id++) {
        if (cluster->wires[id / 2 - 1].hosts[id % 2] == index) {
            close_end(cluster, id);
        }
    }
}

struct directory cluster_take_directory(struct cluster *cluster, unsigned index)
{
    struct directory taken = cluster->hosts[index].directory;

    ASSERT(cluster->hosts[index].core == NULL);
    cluster->hosts[index].directory = (struct directory){.storage = memory_new()};
    return taken;
}

bool cluster_serves(const struct cluster *cluster, unsigned index)
{
    const struct node *core = cluster->hosts[index].core;

    return core != NULL && core->env.state == NODE_SERVING && !core->durability.rebuilding;
}

/* -- Time. */

/* Handle the next event or timer. Return false if there is none up to `until_ns`. */
static bool step(struct cluster *cluster, uint64_t until_ns)
{
    struct heap_item *event = heap_first(&cluster->events), *timer = heap_first(&cluster->timers);
    struct heap_item *next =
        timer == NULL || (event != NULL && event->key <= timer->key) ? event : timer;

    if (next == NULL || next->key > until_ns) {
        cluster->now_ns = until_ns;
        return false;
    }
    cluster->now_ns = next->key;
    if (next == timer) {
        deliver(cluster, (unsigned)(CONTAINER_OF(timer, struct host, timer) - cluster->hosts),
                &(struct event){.type = EVENT_TIMER});
        return true;
    }
    struct pending *pending = CONTAINER_OF(event, struct pending, item);
    const struct host *host = &cluster->hosts[pending->host];
    heap_remove(&cluster->events, event);
    if (host->core != NULL && host->process == pending->process) {
        if (pending->event.type == EVENT_STATS) {
            post_stats(cluster, pending->host, SECOND);
        }
        if (pending->event.type == EVENT_DISK_READ || pending->event.type == EVENT_DISK_SCAN) {
            complete_read(cluster, pending);
        } else {
            deliver(cluster, pending->host, &pending->event);
        }
    }
    mem_free(pending);
    return true;
}

void cluster_run(struct cluster *cluster, uint64_t ns)
{
    for (uint64_t until_ns = cluster->now_ns + ns; step(cluster, until_ns);) {
    }
}

static struct resp_value exchange(struct cluster *cluster, unsigned index, const char *line)
{
    const struct host *host = &cluster->hosts[index];
    struct event event = {.type = EVENT_CLIENT_BYTES,
                          .client_bytes = {cluster->client, bytes_of(line)}};
    uint64_t until_ns = cluster->now_ns + 20 * SECOND;
    struct resp_value reply = {.type = RESP_ERROR, .text = BYTES_LITERAL("NOREPLY")};

    if (host->core != NULL) {
        deliver(cluster, index, &event);
    }
    while (resp_client_next(&cluster->replies, &cluster->arena, &reply) == ERR_INCOMPLETE) {
        if (host->core == NULL || !step(cluster, until_ns)) {
            return (struct resp_value){.type = RESP_ERROR, .text = BYTES_LITERAL("NOREPLY")};
        }
    }
    return reply;
}

struct resp_value cluster_call(struct cluster *cluster, unsigned index, unsigned database,
                               const char *format, ...)
{
    struct event open = {.type = EVENT_CLIENT_OPEN,
                         .client_open = {++cluster->client, LISTENER_STANDALONE, "127.0.0.1:1"}};
    char line[256];
    va_list arguments;

    arena_reset(&cluster->arena);
    resp_client_clear(&cluster->replies);
    if (cluster->hosts[index].core != NULL) {
        deliver(cluster, index, &open);
    }
    if (database != 0) {
        (void)snprintf(line, sizeof(line), "SELECT %u\r\n", database);
        (void)exchange(cluster, index, line);
    }
    va_start(arguments, format);
    int size = vsnprintf(line, sizeof(line) - 2, format, arguments);
    va_end(arguments);
    ASSERT((size_t)size < sizeof(line) - 2);
    memcpy(line + size, "\r\n", 3);
    struct resp_value reply = exchange(cluster, index, line);
    if (cluster->hosts[index].core != NULL) {
        deliver(cluster, index,
                &(struct event){.type = EVENT_CLIENT_CLOSED, .client_closed.id = cluster->client});
    }
    return reply;
}

/* -- Life cycle. */

void cluster_init(struct cluster *cluster, unsigned hosts_count, unsigned initial_count,
                  uint64_t seed)
{
    *cluster = (struct cluster){.hosts = mem_alloc_zero(hosts_count, sizeof(struct host)),
                                .hosts_count = hosts_count,
                                .options = mem_alloc(sizeof(struct options)),
                                .now_ns = SECOND};
    prng_init(&cluster->prng, seed);
    heap_init(&cluster->events);
    heap_init(&cluster->timers);
    resp_client_init(&cluster->replies, SIZE_MAX);
    arena_init(&cluster->arena, 4096);
    options_init(cluster->options);
    cluster->options->allow_open = ALLOW_OPEN_YES;
    cluster->options->members_count = initial_count;
    for (unsigned i = 0; i < hosts_count; i++) {
        struct host *host = &cluster->hosts[i];
        (void)snprintf(host->name, sizeof(host->name), "n%04u", i + 1);
        (void)snprintf(host->address, sizeof(host->address), "10.0.%u.%u:8379", i >> 8 & 255,
                       i & 255);
        host->directory.storage = memory_new();
        buf_init(&host->joined, SIZE_MAX);
        if (i < initial_count) {
            struct options_member *member = &cluster->options->members[i];
            *member = (struct options_member){.weight = 1};
            memcpy(member->name, host->name, sizeof(host->name));
            memcpy(member->address, host->address, sizeof(host->address));
        }
    }
}

void cluster_release(struct cluster *cluster)
{
    for (unsigned i = 0; i < cluster->hosts_count; i++) {
        if (cluster->hosts[i].core != NULL) {
            node_free(cluster->hosts[i].core);
        }
        storage_close(cluster->hosts[i].directory.storage);
        buf_release(&cluster->hosts[i].joined);
    }
    for (struct heap_item *item; (item = heap_first(&cluster->events)) != NULL;) {
        heap_remove(&cluster->events, item);
        mem_free(CONTAINER_OF(item, struct pending, item));
    }
    heap_release(&cluster->events);
    heap_release(&cluster->timers);
    resp_client_release(&cluster->replies);
    arena_release(&cluster->arena);
    mem_free(cluster->wires);
    mem_free(cluster->options);
    mem_free(cluster->hosts);
}

/* tests/lib/harnesses/txn_cluster.c - a few quorums in virtual time, for tests of the commit
 * protocol. */
#include "tests/lib/harnesses/txn_cluster.h"

#include "base/time_units.h"
#include "quorum/dispatch.h"
#include "quorum/membership.h"
#include "quorum/quorum.h"

enum { RECORDS_MAX = 4096, TIMEOUT_MS = 60000 };

/* A message, or else a disk read or scan of node `envelope.to`. */
struct txn_cluster_event {
    struct envelope envelope;
    uint64_t id;
    struct bytes from, to;
    uint32_t entries_max; /* 0 for a read. */
    int family;
};

struct now txn_cluster_now(const struct txn_cluster *cluster)
{
    return (struct now){cluster->now_ns, 1750000000000 + cluster->wall_offset_ms +
                                             (int64_t)(cluster->now_ns / NS_PER_MS)};
}

static void push(struct txn_cluster *cluster, struct txn_cluster_event event)
{
    ASSERT(cluster->queue_end - cluster->queue_first < TXN_CLUSTER_QUEUE_MAX);
    cluster->queue[cluster->queue_end++ % TXN_CLUSTER_QUEUE_MAX] = event;
}

/* Return the message that a peer decodes, which must be valid. */
static struct message *over_the_wire(const struct message *message, struct arena *arena)
{
    struct message *decoded = arena_alloc_zero(arena, sizeof(*decoded));
    struct buf encoded;

    buf_init(&encoded, SIZE_MAX);
    message_encode(message, &encoded);
    memcpy(decoded, message, offsetof(struct message, key)); /* The frame header. */
    ASSERT(message_decode(arena_copy_bytes(arena, buf_bytes(&encoded)), arena, decoded));
    buf_release(&encoded);
    return decoded;
}

static void on_send(void *context, uint16_t member, const struct message *message)
{
    struct txn_cluster_node *node = context;
    const struct envelope envelope = {node->index, member,
                                      over_the_wire(message, &node->cluster->arena)};

    push(node->cluster, (struct txn_cluster_event){.envelope = envelope});
}

static void on_scan_family(void *context, uint64_t id, int family, struct bytes from,
                           struct bytes to, uint32_t entries_max, uint32_t bytes_max)
{
    struct txn_cluster_node *node = context;
    struct arena *arena = &node->cluster->arena;

    (void)bytes_max;
    push(node->cluster, (struct txn_cluster_event){{.to = node->index},
                                                   id,
                                                   arena_copy_bytes(arena, from),
                                                   arena_copy_bytes(arena, to),
                                                   entries_max,
                                                   family});
}

static void on_scan(void *context, uint64_t id, struct bytes from, struct bytes to,
                    uint32_t entries_max, uint32_t bytes_max)
{
    on_scan_family(context, id, QUORUM_FAMILY_DATA, from, to, entries_max, bytes_max);
}

static void on_read(void *context, uint64_t id, int family, struct bytes key)
{
    ASSERT(family == QUORUM_FAMILY_DATA);
    on_scan(context, id, key, key, 0, 0);
}

/* The sorted entries of one family. */
struct table {
    struct quorum_scanned *entries;
    size_t *count;
};

static struct table table_of(struct txn_cluster_node *node, int family)
{
    ASSERT(family == QUORUM_FAMILY_DATA || family == QUORUM_FAMILY_DUE);
    return family == QUORUM_FAMILY_DATA ? (struct table){node->records, &node->records_count}
                                        : (struct table){node->due, &node->due_count};
}

static size_t lower_bound(struct table table, struct bytes key)
{
    size_t low = 0, high = *table.count;

    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (bytes_compare(table.entries[middle].key, key) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static void on_put(void *context, int family, struct bytes key, const struct bytes *value)
{
    struct txn_cluster_node *node = context;
    struct arena *arena = &node->cluster->arena;

    if (family != QUORUM_FAMILY_DATA && family != QUORUM_FAMILY_DUE) {
        return;
    }
    struct table table = table_of(node, family);
    size_t at = lower_bound(table, key), size = sizeof(table.entries[0]);
    if (at < *table.count && bytes_equal(table.entries[at].key, key)) {
        memmove(&table.entries[at], &table.entries[at + 1], (--*table.count - at) * size);
    }
    if (value != NULL) {
        ASSERT(*table.count < RECORDS_MAX);
        memmove(&table.entries[at + 1], &table.entries[at], ((*table.count)++ - at) * size);
        table.entries[at] =
            (struct quorum_scanned){arena_copy_bytes(arena, key), arena_copy_bytes(arena, *value)};
    }
}

static void on_log(void *context, enum log_level level, const char *text)
{
    (void)context, (void)level, (void)text;
}

static void on_expired(void *context, struct bytes key)
{
    (void)key;
    ((struct txn_cluster_node *)context)->cluster->expired_count++;
}

static void on_key_changed(void *context, struct bytes key)
{
    (void)key;
    ((struct txn_cluster_node *)context)->changes_count++;
}

static void on_done(void *context, uint64_t token, const void *answer)
{
    const struct op_result *result = answer;
    struct txn_cluster_node *node = context;
    struct outcome_of *outcome = (struct outcome_of *)(uintptr_t)token;

    outcome->done = true;
    outcome->ok = result->outcome == OUTCOME_DONE;
    outcome->record.live = result->found;
    outcome->record.value = arena_copy_bytes(&node->cluster->arena, result->value);
}

struct txn_cluster *txn_cluster_new(uint16_t count, uint8_t n, uint8_t r, uint8_t w)
{
    static const struct ring_member MEMBERS[TXN_CLUSTER_MAX] = {
        {.name = "a", .weight = 1}, {.name = "b", .weight = 1}, {.name = "c", .weight = 1},
        {.name = "d", .weight = 1}, {.name = "e", .weight = 1}, {.name = "f", .weight = 1}};
    struct txn_cluster *cluster = mem_alloc_zero(1, sizeof(*cluster));

    arena_init(&cluster->arena, 1 << 16);
    place_init(&cluster->place, MEMBERS, count, TXN_CLUSTER_PARTITIONS, n, NULL);
    cluster->count = count;
    cluster->now_ns = 1000 * NS_PER_MS;
    cluster->timeout_ms = TIMEOUT_MS;
    cluster->queue = ARENA_ARRAY(&cluster->arena, struct txn_cluster_event, TXN_CLUSTER_QUEUE_MAX);
    cluster->parked = ARENA_ARRAY(&cluster->arena, struct envelope, TXN_CLUSTER_QUEUE_MAX);
    for (uint16_t i = 0; i < count; i++) {
        struct txn_cluster_node *node = &cluster->nodes[i];
        cluster->config = (struct options){
            .n = n,
            .r = r,
            .w = w,
            .cache_bytes = 2 << 20,
            .log_tail_bytes = 1 << 24,
            .transfer_chunk_keys = 64,
            .transfer_bytes_per_second = 1 << 24,
            .max_value_bytes = 1 << 20,
            .scrub_bytes_per_second = 1 << 20,
            .scrub_period_s = 86400,
            .max_clock_drift_ms = 100,
            .hedge_ms = 10,
            .requests_max = 1024,
            .siblings_max = 8,
            .anti_entropy_interval_ms = 200,
        };
        const struct quorum_options options = {
            .timers = timers_new((struct timers_options){0}),
            .self = i,
            .members_count = count,
            .partitions_count = TXN_CLUSTER_PARTITIONS,
            .actor = (i + 1ULL) << 44 | 7,
            .hash_seed = i + 1U,
            .place = &cluster->place,
            .io = {.context = node,
                   .send = on_send,
                   .read = on_read,
                   .scan = on_scan,
                   .scan_family = on_scan_family,
                   .put = on_put,
                   .log = on_log,
                   .key_changed = on_key_changed,
                   .expired = on_expired},
        };
        *node = (struct txn_cluster_node){.cluster = cluster, .index = i, .timers = options.timers};
        node->records = ARENA_ARRAY(&cluster->arena, struct quorum_scanned, RECORDS_MAX);
        node->due = ARENA_ARRAY(&cluster->arena, struct quorum_scanned, RECORDS_MAX);
        node->quorum = quorum_new(&cluster->config, &options);
        quorum_start_wall_clock(node->quorum, txn_cluster_now(cluster),
                                txn_cluster_now(cluster).wall_ms);
        quorum_serve(node->quorum, txn_cluster_now(cluster));
        for (uint16_t j = 0; j < count; j++) {
            if (j != i) {
                quorum_on_member(node->quorum, txn_cluster_now(cluster), j, REACH_LIVE, true);
            }
        }
    }
    txn_cluster_run(cluster, 500);
    return cluster;
}

void txn_cluster_free(struct txn_cluster *cluster)
{
    for (uint16_t i = 0; i < cluster->count; i++) {
        if (cluster->nodes[i].quorum != NULL) {
            quorum_free(cluster->nodes[i].quorum);
        }
        timers_free(cluster->nodes[i].timers);
    }
    place_release(&cluster->place);
    arena_release(&cluster->arena);
    mem_free(cluster);
}

static void read_disk(struct txn_cluster_node *node, const struct txn_cluster_event *event)
{
    struct now now = txn_cluster_now(node->cluster);
    struct table table = table_of(node, event->family);
    size_t first = lower_bound(table, event->from);
    size_t end = event->to.size > 0 ? lower_bound(table, event->to) : *table.count;

    if (event->entries_max == 0) {
        bool found = first < *table.count && bytes_equal(table.entries[first].key, event->from);
        quorum_on_read(node->quorum, now, event->id, found ? OK : ERR_NOT_FOUND,
                       found ? table.entries[first].value : (struct bytes){NULL, 0});
        return;
    }
    size_t count = MIN(end - first, (size_t)event->entries_max);
    const struct quorum_scanned *entries =
        arena_copy(&node->cluster->arena, &table.entries[first], count * sizeof(*entries));
    quorum_on_scan(node->quorum, now, event->id, OK, entries, count, first + count < end);
}

static void handle(struct txn_cluster *cluster, struct txn_cluster_event event)
{
    const struct envelope *envelope = &event.envelope;
    struct txn_cluster_node *node = &cluster->nodes[envelope->to];

    if (node->quorum == NULL) {
        return;
    }
    if (envelope->message == NULL) {
        read_disk(node, &event);
        return;
    }
    enum fate fate = cluster->filter != NULL ? cluster->filter(cluster, envelope) : FATE_DELIVER;
    if (fate == FATE_DELIVER) {
        quorum_on_message(node->quorum, txn_cluster_now(cluster), envelope->from,
                          envelope->message);
    } else if (fate == FATE_PARK) {
        ASSERT(cluster->parked_count < TXN_CLUSTER_QUEUE_MAX);
        cluster->parked[cluster->parked_count++] = *envelope;
    }
}

/* Sync the disks and run the due timers. Return the time of the next event. */
static uint64_t step_nodes(struct txn_cluster *cluster)
{
    struct now now = txn_cluster_now(cluster);
    uint64_t next_ns = UINT64_MAX;

    for (uint16_t i = 0; i < cluster->count; i++) {
        struct quorum *quorum = cluster->nodes[i].quorum;
        if (quorum == NULL) {
            continue;
        }
        uint64_t sequence = quorum_close_batch(quorum, now);
        if (sequence != 0) {
            quorum_on_durable(quorum, now, sequence);
        }
        if (!cluster->nodes[i].paused) {
            timers_run(cluster->nodes[i].timers, now);
        }
        next_ns =
            MIN(next_ns, cluster->nodes[i].paused ? UINT64_MAX
                                                  : timers_deadline_ns(cluster->nodes[i].timers));
        next_ns = quorum_batch_is_open(quorum) ? now.ns : next_ns;
    }
    return cluster->queue_first < cluster->queue_end ? now.ns : MAX(next_ns, now.ns);
}

void txn_cluster_run(struct txn_cluster *cluster, uint32_t ms)
{
    uint64_t until_ns = cluster->now_ns + ms * NS_PER_MS;

    for (uint64_t next_ns = cluster->now_ns; next_ns <= until_ns; next_ns = step_nodes(cluster)) {
        cluster->now_ns = next_ns;
        while (cluster->queue_first < cluster->queue_end) {
            handle(cluster, cluster->queue[cluster->queue_first++ % TXN_CLUSTER_QUEUE_MAX]);
        }
    }
    cluster->now_ns = until_ns;
}

void txn_cluster_filter(struct txn_cluster *cluster,
                        enum fate (*filter)(const struct txn_cluster *, const struct envelope *))
{
    cluster->filter = filter;
    for (size_t i = 0; i < cluster->parked_count; i++) {
        push(cluster, (struct txn_cluster_event){.envelope = cluster->parked[i]});
    }
    cluster->parked_count = 0;
    txn_cluster_run(cluster, 0);
}

void txn_cluster_deliver_parked(struct txn_cluster *cluster)
{
    for (size_t i = 0; i < cluster->parked_count; i++) {
        const struct envelope *envelope = &cluster->parked[i];
        struct quorum *quorum = cluster->nodes[envelope->to].quorum;
        if (quorum != NULL) {
            quorum_on_message(quorum, txn_cluster_now(cluster), envelope->from, envelope->message);
        }
    }
    cluster->parked_count = 0;
    txn_cluster_run(cluster, 0);
}

void txn_cluster_set_reach(struct txn_cluster *cluster, uint16_t node, enum reach reach)
{
    for (uint16_t i = 0; i < cluster->count; i++) {
        if (i != node && cluster->nodes[i].quorum != NULL) {
            quorum_on_member(cluster->nodes[i].quorum, txn_cluster_now(cluster), node, reach,
                             false);
        }
    }
}

void txn_cluster_kill(struct txn_cluster *cluster, uint16_t node, bool noticed)
{
    quorum_free(cluster->nodes[node].quorum);
    cluster->nodes[node].quorum = NULL;
    if (noticed) {
        txn_cluster_set_reach(cluster, node, REACH_DOWN);
    }
}

struct bytes txn_cluster_key(struct txn_cluster *cluster, const char *name)
{
    return key_encode(&cluster->arena, 0, bytes_of(name));
}

const struct outcome_of *txn_cluster_start(struct txn_cluster *cluster, uint16_t node, struct op op)
{
    struct outcome_of *outcome = arena_alloc_zero(&cluster->arena, sizeof(*outcome));

    op.timeout_ms = TIMEOUT_MS;
    struct cluster_query query = {CLUSTER_QUERY_OPERATION, .op = &op,
                                  .waiter = {on_done, &cluster->nodes[node], (uintptr_t)outcome}};
    quorum_query(cluster->nodes[node].quorum, txn_cluster_now(cluster), &query);
    txn_cluster_run(cluster, 0);
    return outcome;
}

static void on_txn_read(void *context, uint64_t token, const struct txn_read_result *result)
{
    struct txn_cluster *cluster = context;
    struct outcome_of *outcome = (struct outcome_of *)(uintptr_t)token;

    *outcome = (struct outcome_of){true, result->outcome == OUTCOME_DONE, result->outcome,
                                   result->record, QUORUM_MEMBER_NONE};
    outcome->record.key = arena_copy_bytes(&cluster->arena, result->record.key);
    outcome->record.siblings = arena_copy_bytes(&cluster->arena, result->record.siblings);
    outcome->record.value = arena_copy_bytes(&cluster->arena, result->record.value);
}

const struct outcome_of *txn_cluster_read(struct txn_cluster *cluster, uint16_t node,
                                          struct bytes key)
{
    struct outcome_of *outcome = arena_alloc_zero(&cluster->arena, sizeof(*outcome));
    struct quorum *quorum = cluster->nodes[node].quorum;

    env_enter(&quorum->env, txn_cluster_now(cluster));
    txn_read(&quorum->txn, key, cluster->now_ns + TIMEOUT_MS * NS_PER_MS,
             (struct txn_read_waiter){
                 .on_read = on_txn_read, .context = cluster, .token = (uintptr_t)outcome});
    env_leave(&quorum->env);
    txn_cluster_run(cluster, 0);
    return outcome;
}

static void on_txn_done(void *context, uint64_t token, const struct txn_commit_result *result)
{
    struct outcome_of *outcome = context;

    (void)token;
    ASSERT(!outcome->done);
    *outcome = (struct outcome_of){.done = true,
                                   .ok = result->outcome == OUTCOME_DONE,
                                   .outcome = result->outcome,
                                   .blocker = result->blocker};
}

const struct outcome_of *txn_cluster_begin_commit(struct txn_cluster *cluster, uint16_t node,
                                                  const struct txn_access *accesses, uint32_t count)
{
    struct outcome_of *outcome = arena_alloc_zero(&cluster->arena, sizeof(*outcome));
    struct quorum *quorum = cluster->nodes[node].quorum;
    struct txn_access *copies = arena_copy(&cluster->arena, accesses, count * sizeof(*accesses));

    for (uint32_t i = 0; i < count; i++) {
        copies[i].read.key = arena_copy_bytes(&cluster->arena, accesses[i].read.key);
        copies[i].write.value = arena_copy_bytes(&cluster->arena, accesses[i].write.value);
    }
    env_enter(&quorum->env, txn_cluster_now(cluster));
    txn_commit(&quorum->txn, copies, count, cluster->now_ns + cluster->timeout_ms * NS_PER_MS,
               (struct txn_commit_waiter){.on_done = on_txn_done, .context = outcome});
    env_leave(&quorum->env);
    return outcome;
}

const struct outcome_of *txn_cluster_commit(struct txn_cluster *cluster, uint16_t node,
                                            const struct txn_access *accesses, uint32_t count)
{
    const struct outcome_of *outcome = txn_cluster_begin_commit(cluster, node, accesses, count);

    txn_cluster_run(cluster, 0);
    return outcome;
}

size_t txn_cluster_leftovers(struct txn_cluster *cluster)
{
    size_t count = 0;

    for (uint16_t i = 0; i < cluster->count; i++) {
        const struct txn_cluster_node *node = &cluster->nodes[i];
        if (node->quorum != NULL) {
            count += node->quorum->txn.voter.entries.by_id.count +
                     node->quorum->txn.decisions.by_id.count;
        }
        for (size_t j = 0; j < node->records_count && node->quorum != NULL; j++) {
            const struct quorum_scanned *record = &node->records[j];
            struct object object;
            enum err err = object_decode(record->value, record->key, &cluster->arena, &object);
            ASSERT(err == OK);
            count += object_has_tombstone(&object) || object.residual_count > 0;
        }
    }
    return count;
}

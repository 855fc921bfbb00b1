/* tests/sim/world/disk.c - a simulated disk with slow and failing reads, scans and syncs. */
#include <string.h>

#include "base/mutant.h"
#include "node/wiring.h"
#include "quorum/record/blob_ref.h"
#include "storage/memory.h"
#include "tests/sim/check/blobs.h"
#include "tests/sim/check/tombstones.h"
#include "tests/sim/sim.h"

enum { DISK_VALUE_MAX = 128 << 20, MARKERS_OLD = 512, HISTORY_MAX = 2000 };

/* A read or scan in flight. */
struct sim_request {
    struct list link;
    struct sim_event event;
    struct sim *sim;
    unsigned index;
    uint64_t id;
    bool is_scan, is_early; /* is_early: the data is read at submission, not at completion. */
    enum storage_family family;
    struct bytes key;
    struct storage_range range;
    struct arena arena;
    enum err err;
    struct buf value;
    struct storage_entry *entries;
    size_t entries_count;
    bool more;
};

/* The stages of the commit marker: last commit, running sync, page cache and disk. */
enum marker_stage {
    MARKER_COMMITTED,
    MARKER_SYNCING,
    MARKER_WRITTEN,
    MARKER_SYNCED,
    MARKER_STAGES,
};

struct sim_disk {
    struct sim *sim;
    unsigned index;
    struct sim_event sync;
    struct commit_marker markers[MARKER_STAGES];
    struct commit_marker old[MARKERS_OLD]; /* Ring buffer of earlier commit markers. */
    unsigned old_count;
    bool has_marker;
    struct last_commit
        last_commit; /* The shared-memory commit marker, which may outlive the process. */
};

static uint64_t slowed(const struct sim *sim, const struct sim_node *node, uint64_t delay_ns)
{
    bool slow = sim->now_ns < node->disk_slow_until_ns;
    return MIN(slow ? delay_ns * node->disk_slow_factor : delay_ns, DELAY_MAX_NS);
}

static void request_free(struct sim *sim, struct sim_request *request)
{
    sim_cancel(sim, &request->event);
    list_remove(&request->link);
    buf_release(&request->value);
    arena_release(&request->arena);
    mem_free(request);
}

/* Perform the read or scan, with any injected fault. */
static void request_do(struct sim *sim, struct sim_request *request)
{
    struct sim_node *node = &sim->nodes[request->index];
    if (sim->now_ns < node->read_error_until_ns) {
        sim_mark(sim, MARK_READ_ERROR);
        request->err = ERR_IO;
    } else if (request->is_scan) {
        request->err = storage_scan(node->storage, &request->range, &request->arena,
                                    &request->entries, &request->entries_count, &request->more);
    } else {
        request->err = storage_get(node->storage, request->family, request->key, STORAGE_TIER_ALL,
                                   &request->value);
        if (request->err == OK && sim->now_ns < node->read_corrupt_until_ns) {
            sim_mark(sim, MARK_READ_CORRUPT);
            request->value.data[prng_below(&sim->prng, request->value.size)] ^=
                (uint8_t)(1U << prng_below(&sim->prng, 8));
        }
    }
}

static void request_run(struct sim *sim, struct sim_event *at)
{
    struct sim_request *request = CONTAINER_OF(at, struct sim_request, event);
    uint64_t ready = node_ready_ns(sim, request->index);
    if (ready > sim->now_ns) {
        sim_at(sim, at, ready);
        return;
    }
    if (!request->is_early) {
        request_do(sim, request);
    }
    struct event event;
    if (request->is_scan) {
        event = (struct event){.type = EVENT_DISK_SCAN,
                               .disk_scan = {.id = request->id, .err = request->err}};
        event.disk_scan.entries = request->entries;
        event.disk_scan.entries_count = request->entries_count;
        event.disk_scan.more = request->more;
    } else {
        event = (struct event){.type = EVENT_DISK_READ,
                               .disk_read = {.id = request->id,
                                             .err = request->err,
                                             .value = buf_bytes(&request->value)}};
    }
    list_remove(&request->link); /* The node may exit while it handles the event. */
    node_deliver(sim, request->index, &event);
    request_free(sim, request);
}

static struct sim_request *request_new(struct sim *sim, unsigned index, uint64_t id)
{
    struct sim_request *request = mem_alloc_zero(1, sizeof(*request));
    request->event.run = request_run;
    request->sim = sim;
    request->index = index;
    request->id = id;
    arena_init(&request->arena, 512);
    buf_init(&request->value, DISK_VALUE_MAX);
    list_push_back(&sim->nodes[index].requests, &request->link);
    return request;
}

/* Schedule the completion: at once for a cache hit, and after a disk delay for a miss. */
static void request_begin(struct sim *sim, struct sim_request *request, bool miss)
{
    struct sim_node *node = &sim->nodes[request->index];
    request->is_early = !miss || !sim->swarm.disk_late || prng_chance(&sim->prng, 2);
    if (request->is_early) {
        request_do(sim, request);
    }
    if (miss) {
        sim_mark(sim, MARK_DISK_MISS);
    }
    uint64_t delay_ns = miss ? delay_draw(&sim->swarm.disk_read, &sim->prng) : 0;
    sim_after(sim, &request->event, slowed(sim, node, delay_ns));
}

void disk_read(struct sim *sim, unsigned index, const struct effect_disk_read *effect)
{
    struct sim_request *request = request_new(sim, index, effect->id);
    request->family = effect->family;
    request->key = arena_copy_bytes(&request->arena, effect->key);
    request_begin(sim, request, percent(&sim->prng, sim->swarm.disk_miss_percent));
}

void disk_scan(struct sim *sim, unsigned index, const struct effect_disk_scan *effect)
{
    struct sim_request *request = request_new(sim, index, effect->id);
    request->is_scan = true;
    request->range = effect->range;
    request->range.from = arena_copy_bytes(&request->arena, effect->range.from);
    request->range.to = arena_copy_bytes(&request->arena, effect->range.to);
    request_begin(sim, request, true);
}

static void sync_begin(struct sim *sim, struct sim_node *node)
{
    if (node->syncing == 0 && node->wanted > node->durable) {
        node->syncing = node->committed;
        node->disk->markers[MARKER_SYNCING] = node->disk->markers[MARKER_COMMITTED];
        node->syncing_max = node->applied_max;
        uint64_t delay_ns = delay_draw(&sim->swarm.disk_sync, &sim->prng);
        sim_after(sim, &node->disk->sync, slowed(sim, node, delay_ns) + sim->swarm.sync_delay_ns);
    }
}

/* Write the commit marker after a sync. The marker itself is synced the first time, so that the
 * file exists, and at random afterwards. */
static void marker_write(struct sim *sim, struct sim_disk *disk, enum marker_stage from)
{
    disk->markers[MARKER_WRITTEN] = disk->markers[from];
    disk->old[disk->old_count++ % MARKERS_OLD] = disk->markers[from];
    if (!disk->has_marker || prng_chance(&sim->prng, 4)) {
        disk->markers[MARKER_SYNCED] = disk->markers[from];
    }
    disk->has_marker = true;
}

const struct commit_marker *disk_marker(const struct sim *sim, unsigned index)
{
    const struct sim_disk *disk = sim->nodes[index].disk;
    return disk->has_marker ? &disk->markers[MARKER_WRITTEN] : NULL;
}

const struct last_commit *disk_shared_marker(const struct sim *sim, unsigned index)
{
    return &sim->nodes[index].disk->last_commit;
}

void disk_clear_shared_marker(struct sim *sim, unsigned index)
{
    sim->nodes[index].disk->last_commit = (struct last_commit){0};
}

static void sync_run(struct sim *sim, struct sim_event *at)
{
    struct sim_disk *disk = CONTAINER_OF(at, struct sim_disk, sync);
    struct sim_node *node = &sim->nodes[disk->index];
    uint64_t ready = node_ready_ns(sim, node->index);
    if (ready > sim->now_ns) {
        sim_at(sim, at, ready);
        return;
    }
    if (storage_sync(node->storage) != OK) {
        node_disk_failed(sim, node->index);
        return;
    }
    ASSERT(node->syncing > node->durable);
    marker_write(sim, disk, MARKER_SYNCING);
    node->durable = node->syncing;
    node->durable_max = node->syncing_max;
    node->syncing = 0;
    sync_begin(sim, node);
    struct event event = {.type = EVENT_DURABLE, .durable = {.sequence = node->durable}};
    node_deliver(sim, node->index, &event);
}

bool disk_commit(struct sim *sim, unsigned index, const struct effect_disk_commit *effect)
{
    struct sim_node *node = &sim->nodes[index];
    ASSERT(effect->sequence > node->committed);
    if (storage_commit(node->storage) != OK) {
        return false;
    }
    node->committed = effect->sequence;
    node->disk->markers[MARKER_COMMITTED] = *effect->commit_marker;
    node->disk->last_commit = (struct last_commit){effect->sequence, effect->commit_marker->hash};
    if (MUTANT(commit_marker_before_sync)) {
        marker_write(sim, node->disk, MARKER_COMMITTED);
    }
    node->wanted = effect->sequence;
    sync_begin(sim, node);
    return true;
}

void disk_node_gone(struct sim *sim, unsigned index, bool power)
{
    struct sim_node *node = &sim->nodes[index];
    LIST_FOR_SAFE (item, after, &node->requests) {
        request_free(sim, CONTAINER_OF(item, struct sim_request, link));
    }
    sim_cancel(sim, &node->disk->sync);
    enum memory_crash how = MEMORY_CRASH_PROCESS;
    if (power) {
        how = prng_chance(&sim->prng, 2) ? MEMORY_CRASH_POWER : MEMORY_CRASH_PREFIX;
    }
    uint64_t random = prng_next(&sim->prng);
    if (how == MEMORY_CRASH_PREFIX && random >> 63 == 0) {
        how = MEMORY_CRASH_HOLE;
    }
    struct memory_loss loss = memory_crash(node->storage, how, random);
    if (loss.behind_hole > 0) {
        sim_mark(sim, MARK_HOLE);
        node->hole = true;
        node->disk->last_commit =
            (struct last_commit){0}; /* A power failure clears shared memory. */
    }
    if (loss.lost > 0) {
        sim_mark(sim, MARK_COMMITS_LOST);
    }
    /* A dying process loses its uncommitted writes. */
    tombstones_on_loss(sim, index, power ? 0 : node->committed);
    node->committed = node->wanted = node->syncing = node->durable = 0;
    if (power && prng_chance(&sim->prng, 2)) {
        node->disk->markers[MARKER_WRITTEN] = node->disk->markers[MARKER_SYNCED];
    }
    if (power) { /* New timestamps need to exceed only the durable ones. */
        node->applied_max = node->durable_max;
    }
}

/* Return the number of `size` bytes (4 or 8) that begins a metadata record, or 0 without one. */
static uint64_t meta_number(struct storage *storage, struct bytes name, size_t size)
{
    struct buf value;
    buf_init(&value, 1024);
    uint64_t number = 0;
    if (storage_get(storage, STORAGE_META, name, STORAGE_TIER_ALL, &value) == OK) {
        ASSERT(value.size >= size);
        number = size == 8 ? be64_at(value.data) : be32_at(value.data);
    }
    buf_release(&value);
    return number;
}

/* Restore the last commit marker written at or before `commit`. Return false if there is none. */
static bool marker_roll_back(struct sim_disk *disk, uint64_t commit)
{
    const struct commit_marker *best = NULL;
    for (unsigned i = 0; i < MIN(disk->old_count, (unsigned)MARKERS_OLD); i++) {
        const struct commit_marker *old = &disk->old[i];
        if (old->commit <= commit && old->bootstrapped &&
            (best == NULL || old->commit > best->commit)) {
            best = old;
        }
    }
    if (best != NULL) {
        disk->markers[MARKER_WRITTEN] = disk->markers[MARKER_SYNCED] = *best;
    }
    return best != NULL;
}

enum data_loss disk_lose_data(struct sim *sim, unsigned index, enum data_loss kind,
                              struct peer_record *copy)
{
    struct storage *storage = sim->nodes[index].storage;
    struct sim_disk *disk = sim->nodes[index].disk;
    uint8_t epoch[3] = {'e'};
    be16_set(epoch + 1, (uint16_t)index);
    if (kind == DATA_LOSS_TAIL || kind == DATA_LOSS_ROLLBACK) {
        struct memory_loss loss =
            memory_crash(storage, MEMORY_CRASH_LOST_SYNC, prng_next(&sim->prng));
        memory_reopen(storage);
        copy->commit = meta_number(storage, BYTES_LITERAL("commit"), 8);
        copy->boot = meta_number(storage, BYTES_LITERAL("boot"), 8) + 1;
        copy->epoch = (uint32_t)meta_number(storage, (struct bytes){epoch, sizeof(epoch)}, 4);
        bool turned = loss.lost_synced > 0 &&
                      (kind == DATA_LOSS_TAIL || marker_roll_back(disk, copy->commit));
        kind = turned ? kind : DATA_LOSS_MARKER;
    }
    if (kind == DATA_LOSS_STORE || kind == DATA_LOSS_ALL) {
        memory_wipe(storage);
    }
    if (kind == DATA_LOSS_MARKER || kind == DATA_LOSS_ALL) {
        disk->has_marker = false;
    }
    if (kind == DATA_LOSS_ALL) {
        disk->old_count = 0; /* A new data directory has no earlier state to return to. */
    }
    return kind;
}

struct copying {
    struct storage *to;
    enum storage_family family;
};

static void copy_one(void *context, struct bytes key, struct bytes value)
{
    const struct copying *copying = context;

    storage_put(copying->to, copying->family, key, value);
}

void disk_copy(struct sim *sim, unsigned from, unsigned to)
{
    static const enum storage_family FAMILIES[] = {STORAGE_DATA, STORAGE_LOG, STORAGE_HINT,
                                                   STORAGE_META, STORAGE_BLOB};
    struct sim_disk *disk = sim->nodes[to].disk;
    struct storage *storage = sim->nodes[to].storage;

    memory_reopen(storage);
    for (unsigned i = 0; i < ARRAY_COUNT(FAMILIES); i++) {
        struct copying copying = {storage, FAMILIES[i]};
        memory_for_each(sim->nodes[from].storage, FAMILIES[i], copy_one, &copying);
    }
    enum err err = storage_commit(storage);
    ASSERT(err == OK);
    err = storage_sync(storage);
    ASSERT(err == OK);
    memcpy(disk->markers, sim->nodes[from].disk->markers, sizeof(disk->markers));
    disk->has_marker = sim->nodes[from].disk->has_marker;
}

void disk_fail_write(struct sim *sim, unsigned index)
{
    uint64_t nth = 1 + prng_below(&sim->prng, 3);
    if (prng_chance(&sim->prng, 2)) {
        memory_fail_commit(sim->nodes[index].storage, nth);
    } else {
        memory_fail_sync(sim->nodes[index].storage, nth);
    }
}

void disk_end_faults(struct sim *sim, unsigned index)
{
    struct sim_node *node = &sim->nodes[index];
    node_disk_short(sim, index, 0);
    node->disk_slow_until_ns = node->read_error_until_ns = node->read_corrupt_until_ns = 0;
    if (sim_is_pending(&node->disk->sync)) {
        sim_after(sim, &node->disk->sync, 0);
    }
    LIST_FOR (item, &node->requests) {
        sim_after(sim, &CONTAINER_OF(item, struct sim_request, link)->event, 0);
    }
    if (node_is_up(sim, index)) {
        memory_fail_commit(node->storage, 0);
        memory_fail_sync(node->storage, 0);
    }
}

void disk_start(struct sim *sim, unsigned index)
{
    memory_reopen(sim->nodes[index].storage);
    if (sim->nodes[index].hole) {
        blobs_on_start(sim, index);
    }
    hints_on_start(sim, index);
}

void disk_init(struct sim *sim, unsigned index)
{
    struct sim_node *node = &sim->nodes[index];
    list_init(&node->requests);
    node->storage = memory_new();
    if (sim->swarm.faults[FAULT_DATA_LOSS]) {
        memory_keep_history(node->storage, HISTORY_MAX);
    }
    node->disk = mem_alloc_zero(1, sizeof(*node->disk));
    *node->disk = (struct sim_disk){.sim = sim, .index = index, .sync.run = sync_run};
}

void disk_release(struct sim *sim, unsigned index)
{
    struct sim_node *node = &sim->nodes[index];
    ASSERT(list_empty(&node->requests));
    sim_cancel(sim, &node->disk->sync);
    storage_close(node->storage);
    mem_free(node->disk);
}

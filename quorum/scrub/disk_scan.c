/* quorum/scrub/disk_scan.c - reads all stored records slowly, to find corruption before a client
 * does.
 *
 * The scan reads one partition after another at up to `scrub-bytes-per-second`, and more slowly
 * under load. A pass begins every `scrub-period-s`. The scan verifies each record's checksum. It
 * also recomputes each slot's checksum and compares it with the one in memory, which reflects every
 * write since the start. A mismatch proves local corruption without the help of another replica.
 *
 * A partition in which a read has failed is scanned next. It counts as corrupt only if the scan
 * fails too, because the first error may have been transient. */
#include "quorum/scrub/disk_scan.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/range_scan.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/vnodes.h"
#include "ring/slot.h"

#include <string.h>

enum {
    SCAN_ENTRIES_MAX = 512,
    SCAN_BYTES_MAX = 256 * 1024,
    ENTRY_COST = 64,  /* The bytes that the rate limit adds per entry. */
    WRITTEN_MS = 1,   /* The wait for the open batch to close. */
    FAILED_MS = 1000, /* The pause after a failed scan. */
    IDLE_MS = 250,    /* The polling interval while there is no work. */
    BUSY = 64,        /* With this many requests in flight, the scan is BUSY_TIMES slower. */
    BUSY_TIMES = 4,
    FAILURES_MAX = 3, /* After this many failures in a row, a table file counts as corrupt. */
    /* Members take turns of this length, and may discard their store in the first half. */
    TURN_MS = 4000,
};

static void on_timer(void *context, struct timer *timer);

void disk_scan_wake(struct disk_scan *disk_scan)
{
    struct env *env = disk_scan->env;

    timer_set_by(env->background, &disk_scan->timer, env->now.ns + (uint64_t)WRITTEN_MS * 1000000);
}

/* Schedule a partition ahead of the regular pass, after a read error or a rebuild. */
static void disk_scan_request(void *context, uint16_t partition)
{
    struct disk_scan *disk_scan = context;

    disk_scan->due_count += !disk_scan->due[partition];
    disk_scan->due[partition] = true;
    disk_scan_wake(disk_scan);
    ASSERT(disk_scan->due_count <= disk_scan->env->options.partitions_count);
}

/* Publish whether the partition that is being read has shown a mismatch, so that it is not sent. */
static void publish_mismatch(struct disk_scan *disk_scan)
{
    bool found = disk_scan->reading && disk_scan->differs;

    health_set_mismatch(disk_scan->health, found ? disk_scan->partition : UINT32_MAX);
}

/* Handle a failed scan. A corrupt block in a table file cannot be repaired record by record,
 * because it breaks every scan and compaction of that file. The node serves its other records until
 * the store can be discarded. */
static void disk_scan_on_failure(void *context, enum err err)
{
    struct disk_scan *disk_scan = context;
    struct env *env = disk_scan->env;

    ASSERT(err != OK);
    timer_set(env->background, &disk_scan->timer, env->now.ns + (uint64_t)FAILED_MS * 1000000);
    if (err != ERR_CORRUPT || ++disk_scan->failures < FAILURES_MAX) {
        return;
    }
    disk_scan->failures = 0;
    disk_scan->reading = false;
    publish_mismatch(disk_scan);
    if (!disk_scan->health->file_corrupt) {
        env_log(env, 3, "a table file of the store is corrupt; %s",
                env->n == 1
                    ? "there is no other copy: restore a backup"
                    : "the store will be discarded and rebuilt once all other members are up");
    }
    health_set_file_corrupt(disk_scan->health, true);
}

static void mark_changed(struct disk_scan *disk_scan, struct bytes key)
{
    disk_scan->changed[key_slot(key)] = 1;
    disk_scan->any_changed =
        disk_scan->any_changed || partition_of_key(disk_scan->env, key) == disk_scan->partition;
}

static void on_change(void *context, struct bytes key, const struct object *before,
                      const struct object *after)
{
    (void)before;
    (void)after;
    mark_changed(context, key);
}

static void on_discard(void *context, struct bytes key, const struct object *cached)
{
    (void)cached;
    mark_changed(context, key);
}

void disk_scan_init(struct disk_scan *disk_scan, struct vnode_layer *layer)
{
    uint32_t partitions = layer->env->options.partitions_count;

    *disk_scan = (struct disk_scan){
        .env = layer->env,
        .commit = &layer->commit,
        .vnodes = &layer->vnodes,
        .summary = &layer->summary,
        .health = &layer->health,
        .store = &layer->store,
        .timer = {.fire = on_timer, .context = disk_scan, .rank = TIMER_RANK_DISK_SCAN},
    };
    timer_set(layer->env->background, &disk_scan->timer, 0);
    disk_scan->read_ns = mem_alloc_zero(partitions, sizeof(disk_scan->read_ns[0]));
    disk_scan->due = mem_alloc_zero(partitions, sizeof(disk_scan->due[0]));
    disk_scan->changed = mem_alloc_zero(SLOTS_COUNT, 1);
    disk_scan->next = partitions;
    buf_init(&disk_scan->cursor, SIZE_MAX);
    vnodes_observe(disk_scan->vnodes,
                   (struct vnode_observer){.context = disk_scan,
                                           .on_change = on_change,
                                           .on_discard = on_discard,
                                           .on_suspect = disk_scan_request,
                                           .on_scan_failed = disk_scan_on_failure});
}

void disk_scan_release(struct disk_scan *disk_scan)
{
    mem_free(disk_scan->read_ns);
    mem_free(disk_scan->due);
    mem_free(disk_scan->changed);
    buf_release(&disk_scan->cursor);
}

bool disk_scan_is_due(const struct disk_scan *disk_scan, uint16_t partition)
{
    return disk_scan->due[partition] || (disk_scan->reading && disk_scan->partition == partition);
}

uint64_t disk_scan_age_ms(const struct disk_scan *disk_scan, uint16_t partition)
{
    uint64_t read_ns = MAX(disk_scan->read_ns[partition], disk_scan->counted_ns);

    if (disk_scan->counted_ns == 0) {
        return 0; /* The sweep's first pass is still reading. */
    }
    return (disk_scan->env->now.ns - MIN(read_ns, disk_scan->env->now.ns)) / 1000000;
}

/* -- Checking records. */

/* Check the slot that has been read completely, and advance to the next. */
static void slot_end(struct disk_scan *disk_scan)
{
    const struct content *sum = &disk_scan->summary->sums[disk_scan->slot];
    bool unreliable = disk_scan->summary->unreliable[disk_scan->slot];

    ASSERT(disk_scan->slot < SLOTS_COUNT);
    if (disk_scan->changed[disk_scan->slot] == 0 && !MUTANT(scrub_checks_nothing)) {
        disk_scan->differs = disk_scan->differs || (sum->all != disk_scan->sum.all && !unreliable);
        summary_set_slot(disk_scan->summary, disk_scan->slot, disk_scan->sum);
    } else {
        disk_scan->skipped_slot = true;
    }
    disk_scan->slot++;
    disk_scan->sum = (struct content){0};
}

static void read_entry(struct disk_scan *disk_scan, const struct quorum_scanned *entry)
{
    struct object object;

    if (!key_has_slot(entry->key)) {
        return;
    }
    while (disk_scan->slot < key_slot(entry->key)) {
        slot_end(disk_scan);
    }
    if (object_decode(entry->value, entry->key, &disk_scan->env->step, &object) != OK) {
        if (MUTANT(scrub_checks_nothing)) {
            return;
        }
        disk_scan->env->stats.corrupt_records++;
        if (!store_restore_range_tombstone(disk_scan->store, entry->key)) {
            health_on_unreadable(disk_scan->health, entry->key);
            disk_scan->differs = true;
        }
        return;
    }
    content_add(&disk_scan->sum, summary_checksum(entry->key, &object), 1);
    key_counts_add(&disk_scan->counts, entry->key, &object);
    vnodes_notify_scrubbed(disk_scan->vnodes, entry->key, &object);
}

static void partition_end(struct disk_scan *disk_scan)
{
    struct env *env = disk_scan->env;
    uint32_t end = slot_partition_first(disk_scan->partition + 1U, env->options.partitions_count);
    uint32_t first = slot_partition_first(disk_scan->partition, env->options.partitions_count);

    ASSERT(disk_scan->scan_id == 0);
    while (disk_scan->slot < end) {
        slot_end(disk_scan);
    }
    if (memchr(disk_scan->summary->unreliable + first, true, end - first) != NULL) {
        /* A slot was written to while it was read, so read the partition again. */
        disk_scan_request(disk_scan, disk_scan->partition);
    }
    /* Correct the counts, which may include a record that has become corrupt. */
    if (!disk_scan->any_changed) {
        summary_set_counts(disk_scan->summary, disk_scan->partition, &disk_scan->counts);
    }
    if (disk_scan->differs) {
        env->stats.scrub_scan_mismatches++;
        health_mark_corrupt(disk_scan->health, disk_scan->partition,
                            "its records do not match their checksums");
    } else if (disk_scan->skipped_slot &&
               disk_scan->health->partitions[disk_scan->partition].loss != LOSS_NONE) {
        disk_scan_request(disk_scan, disk_scan->partition);
    } else {
        health_on_intact(disk_scan->health, disk_scan->partition);
        health_update_total(disk_scan->health);
    }
    env->stats.scrub_scanned_partitions++;
    disk_scan->read_ns[disk_scan->partition] = env->now.ns;
    disk_scan->reading = false;
}

static void disk_scan_on_result(void *context, uint64_t id, enum err err,
                                const struct quorum_scanned *entries, size_t count, bool more)
{
    struct disk_scan *disk_scan = context;
    struct env *env = disk_scan->env;
    uint64_t bytes = ENTRY_COST;

    if (id != disk_scan->scan_id) {
        return;
    }
    disk_scan->scan_id = 0;
    if (err != OK) {
        disk_scan_on_failure(disk_scan, err);
        return;
    }
    disk_scan->failures = 0;
    for (size_t i = 0; i < count; i++) {
        read_entry(disk_scan, &entries[i]);
        bytes += ENTRY_COST + entries[i].key.size + entries[i].value.size;
    }
    env->stats.scrub_scanned_bytes += bytes;
    if (more && count > 0) {
        buf_clear(&disk_scan->cursor);
        buf_put_bytes(&disk_scan->cursor, entries[count - 1].key);
        buf_put_u8(&disk_scan->cursor, 0); /* The next possible key. */
    } else {
        partition_end(disk_scan);
    }
    publish_mismatch(disk_scan);
    uint64_t wait_ns = bytes * 1000000000 / env->config->scrub_bytes_per_second;
    wait_ns *= env->requests_in_flight >= BUSY ? BUSY_TIMES : 1;
    timer_set(env->background, &disk_scan->timer, env->now.ns + wait_ns);
}

/* -- Scanning. */

static void scan_next(struct disk_scan *disk_scan)
{
    struct env *env = disk_scan->env;
    uint32_t end = slot_partition_first(disk_scan->partition + 1U, env->options.partitions_count);
    struct bytes from = buf_bytes(&disk_scan->cursor);
    struct bytes to = end < SLOTS_COUNT ? key_at_slot(&env->step, end) : (struct bytes){NULL, 0};

    ASSERT(disk_scan->reading);
    ASSERT(disk_scan->scan_id == 0);
    ASSERT(!disk_scan->commit->batch_open);
    /* For the slots that begin in this scan, only later writes matter. */
    uint32_t fresh = disk_scan->slot + (from.size > 0);
    memset(disk_scan->changed + fresh, 0, end - MIN(fresh, end));
    if (from.size == 0) {
        from = key_at_slot(&env->step, disk_scan->slot);
    }
    disk_scan->scan_id = ++disk_scan->scan_next;
    timer_cancel(env->background, &disk_scan->timer);
    range_scan(env, (struct scan_waiter){disk_scan_on_result, disk_scan, disk_scan->scan_id},
               (struct scan_range){from, to, SCAN_ENTRIES_MAX, SCAN_BYTES_MAX});
}

static void read_begin(struct disk_scan *disk_scan, uint16_t partition)
{
    ASSERT(!disk_scan->reading);
    ASSERT(summary_is_complete(disk_scan->summary));
    disk_scan->reading = true;
    disk_scan->partition = partition;
    disk_scan->due_count -= disk_scan->due[partition];
    disk_scan->due[partition] = false;
    disk_scan->slot = slot_partition_first(partition, disk_scan->env->options.partitions_count);
    disk_scan->sum = (struct content){0};
    disk_scan->differs = disk_scan->any_changed = disk_scan->skipped_slot = false;
    disk_scan->counts = (struct key_counts){0};
    buf_clear(&disk_scan->cursor);
    scan_next(disk_scan);
}

static bool may_read(const struct disk_scan *disk_scan, uint32_t partition)
{
    return replica_index(disk_scan->env, (uint16_t)partition, disk_scan->env->options.self) >= 0;
}

/* Start to read the next partition. Return false if none is due. */
static bool begin_next_partition(struct disk_scan *disk_scan)
{
    struct env *env = disk_scan->env;
    uint32_t partitions = env->options.partitions_count;
    uint64_t period_ns = (uint64_t)env->config->scrub_period_s * 1000000000;

    ASSERT(disk_scan->next <= partitions);
    for (uint32_t i = 1; i <= partitions && disk_scan->due_count > 0; i++) {
        uint32_t p = (disk_scan->partition + i) % partitions;
        if (disk_scan->due[p] && may_read(disk_scan, p)) {
            read_begin(disk_scan, (uint16_t)p);
            return true;
        }
    }
    if (disk_scan->next == partitions && env->now.ns - disk_scan->pass_ns >= period_ns) {
        disk_scan->next = 0;
        disk_scan->pass_ns = env->now.ns;
    }
    while (disk_scan->next < partitions) {
        uint32_t p = disk_scan->next++;
        if (may_read(disk_scan, p)) {
            read_begin(disk_scan, (uint16_t)p);
            return true;
        }
    }
    return false;
}

/* Return true if the store may be discarded: all replicas are ready, every write has reached
 * another node, and the turn is this node's, so that no other node discards its store now. */
static bool may_discard_store(const struct disk_scan *disk_scan)
{
    const struct env *env = disk_scan->env;
    unsigned count;
    int64_t turn = env->now.wall_ms / TURN_MS % env->options.members_count;

    if (env->n == 1 || env->w == 1 || turn != env->options.self ||
        env->now.wall_ms % TURN_MS > TURN_MS / 2) {
        return false;
    }
    for (uint32_t p = 0; p < env->options.partitions_count; p++) {
        (void)replicas_of(env, (uint16_t)p, &count);
        for (unsigned i = 0; i < count; i++) {
            if (!replica_is_current(disk_scan->vnodes, (uint16_t)p, i)) {
                return false;
            }
        }
    }
    return true;
}

/* Start the next scan. If a table file is corrupt, call io.discard_store once that is safe. */
static void on_timer(void *context, struct timer *timer)
{
    struct disk_scan *disk_scan = context;
    struct env *env = disk_scan->env;

    if (disk_scan->scan_id != 0) {
        return; /* The result of the scan sets the timer. */
    }
    timer_set(env->background, timer, env->now.ns + (uint64_t)IDLE_MS * 1000000);
    if (disk_scan->health->file_corrupt && may_discard_store(disk_scan)) {
        health_set_file_corrupt(disk_scan->health, false);
        env->options.io.discard_store(env->options.io.context);
        return;
    }
    if (!summary_is_complete(disk_scan->summary)) {
        return; /* The sweep's first pass reads every record too. */
    }
    if (disk_scan->counted_ns == 0) {
        disk_scan->counted_ns = disk_scan->pass_ns = env->now.ns;
    }
    if (disk_scan->commit->batch_open) { /* The scan must see all earlier writes. */
        timer_set(env->background, timer, env->now.ns + (uint64_t)WRITTEN_MS * 1000000);
    } else if (disk_scan->reading) {
        scan_next(disk_scan);
    } else {
        (void)begin_next_partition(disk_scan);
    }
}

uint32_t disk_scan_request_range(struct disk_scan *disk_scan, uint16_t first, uint16_t last)
{
    uint32_t count = 0;

    for (uint32_t p = first; p <= last; p++) {
        if (replica_index(disk_scan->env, (uint16_t)p, disk_scan->env->options.self) >= 0) {
            disk_scan_request(disk_scan, (uint16_t)p);
            count++;
        }
    }
    return count;
}

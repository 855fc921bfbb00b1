/* quorum/scrub/disk_scan.c - reads all stored records slowly, to find corruption before a client
 * does.
 *
 * The scan reads one partition after another at up to `scrub-bytes-per-second`, and more slowly
 * under load. A pass begins every `scrub-period-s`, and a restart continues it at its stored
 * position. The scan verifies each record's checksum. It also recomputes each slot's
 * checksum and compares it with the stored one, which reflects every write. A mismatch proves that
 * the disk has lost a record, without the help of another replica.
 *
 * A partition in which a read has failed, or has returned a corrupt record, is scanned next. It
 * counts as corrupt only if the scan fails too, because the first error may have been transient.
 *
 * A pass ends with the other column families, whose blocks the storage engine verifies. Damage to
 * the metadata would otherwise show only at the next start, and would then cost the whole store.
 *
 * The scan also collects the largest keys (largest.h), because it reads every key anyway. */
#include "quorum/scrub/disk_scan.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/range_scan.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/range_tombstone.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/vnodes.h"
#include "ring/slot.h"

#include <string.h>

enum {
    SCAN_ENTRIES_MAX = 512,
    SCAN_BYTES_MAX = 256 * 1024,
    ENTRY_COST = 64,  /* The bytes that the rate limit adds per entry. */
    FAILED_MS = 1000, /* The pause after a failed scan. */
    IDLE_MS = 250,    /* The polling interval while there is no work. */
    BUSY = 64,        /* With this many requests in flight, the scan is BUSY_TIMES slower. */
    BUSY_TIMES = 4,
    FAILURES_MAX = 3,   /* After this many failures in a row, a table file counts as corrupt. */
    URGENT_DIVISOR = 4, /* An urgent scan may use this part of transfer-bytes-per-second. */
    SAVE_BYTES = 1024 * 1024, /* The position is stored only after reading this much. */
    SAVE_MS = 5000,           /* Inside a partition, it is stored at this interval. */
    POSITION_SIZE = 12,
    SUM_SIZE = 40,
};

static void on_timer(void *context, struct timer *timer);

void disk_scan_wake(struct disk_scan *disk_scan)
{
    struct env *env = disk_scan->env;

    timer_set_by(env->background, &disk_scan->timer, env->now.ns);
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

/* Handle a failed scan. A corrupt block in a table file cannot be repaired record by record,
 * because it breaks every scan and compaction of that file. The node serves its other records until
 * the store can be set aside (set_aside.h). */
static void disk_scan_on_failure(void *context, enum err err)
{
    struct disk_scan *disk_scan = context;
    struct env *env = disk_scan->env;

    ASSERT(err != OK);
    timer_set(env->background, &disk_scan->timer, env->now.ns + FAILED_MS * NS_PER_MS);
    if (err != ERR_CORRUPT || ++disk_scan->failures < FAILURES_MAX) {
        return;
    }
    disk_scan->failures = 0;
    disk_scan_on_corrupt_file(disk_scan);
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
    disk_scan->verified_ns = mem_alloc_zero(partitions, sizeof(disk_scan->verified_ns[0]));
    disk_scan->next = partitions;
    recount_init(&disk_scan->recount, disk_scan->summary);
    recount_init(&disk_scan->saved, disk_scan->summary);
    buf_init(&disk_scan->stored_key, SIZE_MAX);
    buf_init(&disk_scan->other_key, SIZE_MAX);
    largest_init(&disk_scan->largest, partitions);
    vnodes_observe(disk_scan->vnodes,
                   (struct vnode_observer){.context = disk_scan,
                                           .on_suspect = disk_scan_request,
                                           .on_scan_failed = disk_scan_on_failure});
}

void disk_scan_release(struct disk_scan *disk_scan)
{
    mem_free(disk_scan->read_ns);
    mem_free(disk_scan->due);
    mem_free(disk_scan->verified_ns);
    recount_release(&disk_scan->recount);
    recount_release(&disk_scan->saved);
    buf_release(&disk_scan->stored_key);
    buf_release(&disk_scan->other_key);
    largest_release(&disk_scan->largest);
}

bool disk_scan_is_due(const struct disk_scan *disk_scan, uint16_t partition)
{
    return disk_scan->due[partition] || (disk_scan->reading && disk_scan->partition == partition);
}

uint64_t disk_scan_age_ms(const struct disk_scan *disk_scan, uint16_t partition)
{
    int64_t age_ns = (int64_t)disk_scan->env->now.ns - disk_scan->read_ns[partition];

    return disk_scan->env->serving ? (uint64_t)MAX(age_ns, (int64_t)0) / NS_PER_MS : 0;
}

/* -- The largest keys. */

/* Offer a key that the scan has read, even if it has changed since: a busy key always has. */
static void measure_key(struct disk_scan *disk_scan, struct bytes key, struct object *object)
{
    if (key_database(key) >= QUORUM_DATABASES) {
        return;
    }
    range_tombstone_apply(disk_scan->vnodes, key, object, false /* implied */);
    uint64_t size = object_logical_size(key, object);
    if (size > 0) {
        largest_add(&disk_scan->largest, (struct large_key){size, key});
    }
}

/* Store the largest keys, because a restart does not repeat the scans that have found them. */
static void save_largest(struct disk_scan *disk_scan)
{
    struct buf record;

    buf_init(&record, SIZE_MAX);
    if (largest_encode(&disk_scan->largest, &record)) {
        struct bytes value = buf_bytes(&record);
        group_commit_put_meta(disk_scan->commit, BYTES_LITERAL("scrub-largest"),
                              value.size > 0 ? &value : NULL);
    }
    buf_release(&record);
}

void disk_scan_recover_largest(struct disk_scan *disk_scan, struct bytes record)
{
    largest_recover(&disk_scan->largest, record);
}

unsigned disk_scan_largest(const struct disk_scan *disk_scan, uint8_t database,
                           struct large_key out[LARGEST_KEYS_MAX])
{
    return largest_list(&disk_scan->largest, database, out);
}

/* -- The stored position.
 *
 *     "scrub"       partition u32 | start of the pass (Unix ms) i64 | next key, if inside the
 * partition "scrub-sum"   the five fields of struct content, u64 each
 *
 * One slot can hold the whole store, so the scan must be able to resume inside a slot. The second
 * record is the sum of that slot's records before the next key. Every batch that changes one of
 * those records stores the new sum. */

static void save_sum(struct disk_scan *disk_scan)
{
    const struct content *sum = &recount_current(&disk_scan->saved)->sum;
    uint8_t record[SUM_SIZE];

    be64_set(record, sum->all);
    be64_set(record + 8, sum->lasting);
    be64_set(record + 16, sum->tombstones);
    be64_set(record + 24, sum->residual);
    be64_set(record + 32, sum->cost);
    group_commit_set_meta(disk_scan->commit, BYTES_LITERAL("scrub-sum"),
                          (struct bytes){record, sizeof(record)});
    disk_scan->saved_sum = *sum;
}

/* Make a restart continue at the beginning of the partition. */
static void discard_sum(struct disk_scan *disk_scan)
{
    if (recount_is_active(&disk_scan->saved)) {
        recount_end(&disk_scan->saved);
        group_commit_put_meta(disk_scan->commit, BYTES_LITERAL("scrub-sum"), NULL);
    }
}

/* Store the position: `next_key` of `partition`, or its beginning if the key is empty. */
static void save_position(struct disk_scan *disk_scan, uint32_t partition, struct bytes next_key)
{
    struct env *env = disk_scan->env;
    int64_t pass_ms =
        env->now.wall_ms - ((int64_t)env->now.ns - disk_scan->pass_ns) / (int64_t)NS_PER_MS;
    struct buf record;

    if (disk_scan->health->file_corrupt) { /* A restart must find the file again. */
        partition = 0;
        next_key = (struct bytes){NULL, 0};
    }
    buf_init(&record, SIZE_MAX);
    buf_put_be32(&record, partition);
    buf_put_be64(&record, (uint64_t)pass_ms);
    buf_put_bytes(&record, next_key);
    group_commit_set_meta(disk_scan->commit, BYTES_LITERAL("scrub"), buf_bytes(&record));
    buf_release(&record);
    save_largest(disk_scan);
    disk_scan->unsaved_bytes = 0;
    disk_scan->saved_ns = env->now.ns;
}

void disk_scan_on_corrupt_file(struct disk_scan *disk_scan)
{
    if (!disk_scan->health->file_corrupt) {
        health_on_corrupt_file(disk_scan->health);
        discard_sum(disk_scan);
        save_position(disk_scan, 0, (struct bytes){NULL, 0});
    }
}

/* Store the position inside the partition from time to time, but never one beyond a finding. */
static void save_progress(struct disk_scan *disk_scan)
{
    const struct recounted_slot *found = recount_current(&disk_scan->recount);
    struct bytes next_key = buf_bytes(&disk_scan->recount.next_key);

    if (disk_scan->is_regular && !disk_scan->has_unreadable && !disk_scan->has_mismatch &&
        !found->is_spoiled && disk_scan->env->now.ns - disk_scan->saved_ns >= SAVE_MS * NS_PER_MS) {
        recount_resume(&disk_scan->saved, next_key, found->sum);
        save_position(disk_scan, disk_scan->partition, next_key);
        save_sum(disk_scan);
    }
}

/* Return true if the stored position is inside `partition`. */
static bool is_saved_in(const struct disk_scan *disk_scan, uint16_t partition)
{
    return recount_is_active(&disk_scan->saved) &&
           partition_of_key(disk_scan->env, buf_bytes(&disk_scan->saved.next_key)) == partition;
}

void disk_scan_on_batch_end(struct disk_scan *disk_scan)
{
    if (!recount_is_active(&disk_scan->saved) || !disk_scan->commit->batch_open) {
        return;
    }
    const struct recounted_slot *found = recount_current(&disk_scan->saved);
    if (found->is_spoiled) {
        discard_sum(disk_scan);
    } else if (memcmp(&found->sum, &disk_scan->saved_sum, sizeof(found->sum)) != 0) {
        save_sum(disk_scan);
    }
}

void disk_scan_recover(struct disk_scan *disk_scan, struct bytes record)
{
    bool is_valid = record.size >= POSITION_SIZE && (int64_t)be64_at(record.data + 4) > 0 &&
                    be32_at(record.data) <= disk_scan->env->options.partitions_count;

    disk_scan->next = is_valid ? be32_at(record.data) : 0;
    disk_scan->stored_pass_ms = is_valid ? (int64_t)be64_at(record.data + 4) : 0;
    if (is_valid) {
        buf_put(&disk_scan->stored_key, record.data + POSITION_SIZE, record.size - POSITION_SIZE);
    }
}

void disk_scan_recover_sum(struct disk_scan *disk_scan, struct bytes record)
{
    struct bytes next_key = buf_bytes(&disk_scan->stored_key);

    if (record.size == SUM_SIZE && key_has_slot(next_key) &&
        partition_of_key(disk_scan->env, next_key) == disk_scan->next) {
        disk_scan->saved_sum = (struct content){
            be64_at(record.data), be64_at(record.data + 8), be64_at(record.data + 16),
            be64_at(record.data + 24), be64_at(record.data + 32)};
        recount_resume(&disk_scan->saved, next_key, disk_scan->saved_sum);
    }
}

void disk_scan_serve(struct disk_scan *disk_scan)
{
    const int64_t age_max_ms = (int64_t)1 << 40;
    struct env *env = disk_scan->env;
    int64_t age_ms = env->now.wall_ms - disk_scan->stored_pass_ms;
    bool is_known = disk_scan->stored_pass_ms != 0 && age_ms >= 0;

    disk_scan->pass_ns =
        (int64_t)env->now.ns - (is_known ? MIN(age_ms, age_max_ms) * (int64_t)NS_PER_MS : 0);
    for (uint32_t p = 0; p < env->options.partitions_count; p++) {
        disk_scan->read_ns[p] = disk_scan->pass_ns;
    }
    if (!is_known) {
        discard_sum(disk_scan);
        save_position(disk_scan, disk_scan->next, (struct bytes){NULL, 0});
    }
}

/* -- Checking records. */

/* Handle a record that the scan has decoded and that has not changed since. */
static void check_object(struct disk_scan *disk_scan, struct bytes key, const struct object *object)
{
    orphan_set_note(disk_scan->store->orphans, key, object, NULL);
    vnodes_notify_scrubbed(disk_scan->vnodes, key, object);
}

static void read_entry(struct disk_scan *disk_scan, const struct quorum_scanned *entry)
{
    struct object object;

    if (object_decode(entry->value, entry->key, &disk_scan->env->step, &object) == OK) {
        if (recount_record(&disk_scan->recount, entry->key, &object)) {
            check_object(disk_scan, entry->key, &object);
        }
        measure_key(disk_scan, entry->key, &object);
        return;
    }
    if (MUTANT(scrub_checks_nothing)) {
        return;
    }
    disk_scan->env->stats.corrupt_records++;
    (void)store_restore_range_tombstone(disk_scan->store, entry->key); /* This changes the key. */
    if (recount_record(&disk_scan->recount, entry->key, NULL)) {
        health_on_unreadable(disk_scan->health, entry->key);
        disk_scan->has_unreadable = true;
    }
}

/* Check the slots that a scan has completed. `last` is as for recount_advance. */
static void check_slots(struct disk_scan *disk_scan, struct bytes last)
{
    struct env *env = disk_scan->env;
    uint16_t partition = disk_scan->partition;
    uint32_t end = slot_partition_first(partition + 1U, env->options.partitions_count);
    bool is_only_copy = !placement_has_other_copy(env, partition);

    if (vnode_is_in_corruption_rebuild(disk_scan->vnodes, partition)) {
        /* The rebuild may still rewrite lost records from the cache. Its end requests a scan. */
        summary_invalidate(disk_scan->summary, partition);
    }
    uint32_t lost = recount_advance(&disk_scan->recount, last, end,
                                    is_only_copy ? RECOUNT_ACCEPT : RECOUNT_CORRECT);
    if (lost == 0) {
        return;
    }
    if (is_only_copy && !disk_scan->has_mismatch) {
        env_log(env, LOG_ERROR,
                "records of partition %u are missing from the disk; there is no other copy",
                partition);
    }
    if (is_only_copy) { /* The lost keys no longer count, so a flush could pass over them. */
        store_invalidate_cache(disk_scan->store, partition, UINT32_MAX);
    }
    env->stats.scrub_slots_lost += lost;
    disk_scan->has_mismatch = true;
    health_on_mismatch(disk_scan->health, partition);
}

static void partition_end(struct disk_scan *disk_scan)
{
    struct env *env = disk_scan->env;
    uint16_t partition = disk_scan->partition;

    ASSERT(disk_scan->scan_id == 0);
    recount_end(&disk_scan->recount);
    if (disk_scan->has_unreadable || disk_scan->has_mismatch) {
        env->stats.scrub_scan_mismatches++;
    } else if (!summary_has_unreliable(disk_scan->summary, partition)) {
        if (!disk_scan->is_resumed) { /* A suspicion may concern the part that was read earlier. */
            health_on_intact(disk_scan->health, partition);
        }
    } else if (!vnode_is_in_corruption_rebuild(disk_scan->vnodes, partition)) {
        disk_scan_request(disk_scan, partition); /* A record was discarded during the scan. */
    }
    if (!disk_scan->is_resumed) {
        largest_forget_partition(&disk_scan->largest, partition);
        disk_scan->verified_ns[partition] = disk_scan->began_ns;
    }
    disk_scan->is_urgent &= disk_scan->due_count > 0;
    env->stats.scrub_scanned_partitions++;
    disk_scan->read_ns[partition] = (int64_t)env->now.ns;
    disk_scan->reading = false;
    bool was_saved = is_saved_in(disk_scan, partition);
    if (was_saved || (disk_scan->is_regular && disk_scan->unsaved_bytes >= SAVE_BYTES)) {
        discard_sum(disk_scan);
        save_position(disk_scan, disk_scan->next, (struct bytes){NULL, 0});
    }
}

/* Return true if the scan has read all that the checksum of its current slot describes. */
static bool has_read_whole_slot(const struct disk_scan *disk_scan)
{
    const struct recounted_slot *found = recount_current(&disk_scan->recount);
    uint32_t slot = disk_scan->recount.checked_slot;
    const struct content *written = &disk_scan->summary->sums[slot];

    return !found->is_spoiled && !disk_scan->summary->unreliable[slot] &&
           found->sum.all == written->all && found->sum.tombstones == written->tombstones;
}

/* Record the slots of the unreadable range from the scan's position to `unreadable_end`, and
 * continue after them. Their checksums stay valid, so a transfer can still tell whether it needs
 * those slots. */
static void skip_unreadable_range(struct disk_scan *disk_scan, struct bytes unreadable_end)
{
    uint32_t first, end;

    partition_slots(disk_scan->env, disk_scan->partition, &first, &end);
    uint32_t next = unreadable_end.size > 0 ? MIN(key_slot(unreadable_end) + 1U, end) : end;
    health_on_unreadable_range(disk_scan->health, disk_scan->partition,
                               disk_scan->recount.checked_slot + has_read_whole_slot(disk_scan),
                               next);
    disk_scan->has_unreadable = true;
    if (next < end) {
        recount_begin(&disk_scan->recount, next);
    } else {
        partition_end(disk_scan);
    }
}

/* Return the limit of the scan in bytes per second. */
static uint64_t scan_rate(const struct disk_scan *disk_scan)
{
    const struct options *config = disk_scan->env->config;

    if (!disk_scan->is_urgent) {
        return config->scrub_bytes_per_second;
    }
    return MAX(config->scrub_bytes_per_second, config->transfer_bytes_per_second / URGENT_DIVISOR);
}

/* Set the timer for the next scan, after one that has read `bytes`. */
static void pause_after(struct disk_scan *disk_scan, uint64_t bytes)
{
    struct env *env = disk_scan->env;
    uint64_t wait_ns = bytes * NS_PER_SECOND / scan_rate(disk_scan);

    wait_ns *= env->requests_in_flight >= BUSY ? BUSY_TIMES : 1;
    timer_set(env->background, &disk_scan->timer, env->now.ns + wait_ns);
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
    if (store_is_hidden(disk_scan->store, disk_scan->partition)) { /* It is being dropped. */
        recount_end(&disk_scan->recount);
        disk_scan->reading = false;
        disk_scan_request(disk_scan, disk_scan->partition);
        return;
    }
    err = range_scan_omit_malformed(env, err, &entries, &count, more);
    bool has_unreadable_range = err == ERR_CORRUPT && disk_scan->health->file_corrupt;
    struct bytes unreadable_end = {NULL, 0};
    if (has_unreadable_range) {
        unreadable_end = range_scan_take_unreadable(env, &entries, &count, more);
        bytes += SCAN_BYTES_MAX; /* For the search for the end of the unreadable range. */
    } else if (err != OK) {
        recount_cancel_scan(&disk_scan->recount);
        disk_scan_on_failure(disk_scan, err);
        return;
    }
    disk_scan->failures = 0;
    for (size_t i = 0; i < count; i++) {
        read_entry(disk_scan, &entries[i]);
        bytes += ENTRY_COST + entries[i].key.size + entries[i].value.size;
    }
    env->stats.scrub_scanned_bytes += bytes;
    disk_scan->unsaved_bytes += bytes;
    if (has_unreadable_range) {
        if (count > 0) {
            check_slots(disk_scan, entries[count - 1].key);
        }
        skip_unreadable_range(disk_scan, unreadable_end);
    } else if (more && count > 0) {
        check_slots(disk_scan, entries[count - 1].key);
        save_progress(disk_scan);
    } else {
        check_slots(disk_scan, (struct bytes){NULL, 0});
        partition_end(disk_scan);
    }
    pause_after(disk_scan, bytes);
}

/* -- The other column families. */

/* Under heavy writes, the last two can grow faster than they are read. Nothing therefore waits for
 * their end, and each pass begins again with the metadata. */
static const int OTHER_FAMILIES[] = {QUORUM_FAMILY_META, QUORUM_FAMILY_HINT, QUORUM_FAMILY_DUE,
                                     QUORUM_FAMILY_LOG};

bool disk_scan_is_metadata_due(const struct disk_scan *disk_scan)
{
    return !disk_scan->health->file_corrupt &&
           (disk_scan->are_others_due || disk_scan->others_left == ARRAY_COUNT(OTHER_FAMILIES));
}

static void on_other_family(void *context, uint64_t id, enum err err,
                            const struct quorum_scanned *entries, size_t count, bool more)
{
    struct disk_scan *disk_scan = context;
    uint64_t bytes = ENTRY_COST;

    ASSERT(id == disk_scan->scan_id);
    disk_scan->scan_id = 0;
    if (err != OK) {
        disk_scan_on_failure(disk_scan, err);
        return;
    }
    disk_scan->failures = 0;
    for (size_t i = 0; i < count; i++) {
        bytes += ENTRY_COST + entries[i].key.size + entries[i].value.size;
    }
    buf_clear(&disk_scan->other_key);
    if (more && count > 0) {
        buf_put_bytes(&disk_scan->other_key, entries[count - 1].key);
        buf_put_u8(&disk_scan->other_key, 0);
    } else {
        disk_scan->others_left--;
    }
    pause_after(disk_scan, bytes);
}

/* Start the next scan of the other families, if there is one. One corrupt file is enough to know.
 */
static void scan_other_families(struct disk_scan *disk_scan)
{
    if (disk_scan->are_others_due) {
        disk_scan->are_others_due = false;
        disk_scan->others_left = ARRAY_COUNT(OTHER_FAMILIES);
        buf_clear(&disk_scan->other_key);
    }
    if (disk_scan->others_left == 0 || disk_scan->health->file_corrupt) {
        return;
    }
    int family = OTHER_FAMILIES[ARRAY_COUNT(OTHER_FAMILIES) - disk_scan->others_left];
    disk_scan->scan_id = ++disk_scan->scan_next;
    range_scan_family(disk_scan->env, family,
                      (struct scan_waiter){on_other_family, disk_scan, disk_scan->scan_id},
                      (struct scan_range){.from = buf_bytes(&disk_scan->other_key),
                                          .entries_max = SCAN_ENTRIES_MAX,
                                          .bytes_max = SCAN_BYTES_MAX});
}

/* -- Scanning. */

static void scan_next(struct disk_scan *disk_scan)
{
    struct env *env = disk_scan->env;
    uint32_t end = slot_partition_first(disk_scan->partition + 1U, env->options.partitions_count);
    struct bytes from = buf_bytes(&disk_scan->recount.next_key);
    struct bytes to = key_at_slot(&env->step, end);

    ASSERT(disk_scan->reading);
    ASSERT(disk_scan->scan_id == 0);
    recount_begin_scan(&disk_scan->recount);
    disk_scan->scan_id = ++disk_scan->scan_next;
    timer_cancel(env->background, &disk_scan->timer);
    range_scan_to_unreadable(
        env, (struct scan_waiter){disk_scan_on_result, disk_scan, disk_scan->scan_id},
        (struct scan_range){from, to, SCAN_ENTRIES_MAX, SCAN_BYTES_MAX});
}

static void read_begin(struct disk_scan *disk_scan, uint16_t partition, bool is_regular)
{
    ASSERT(!disk_scan->reading);
    disk_scan->reading = true;
    disk_scan->partition = partition;
    disk_scan->is_regular = is_regular;
    disk_scan->due_count -= disk_scan->due[partition];
    disk_scan->due[partition] = false;
    disk_scan->has_unreadable = disk_scan->has_mismatch = false;
    disk_scan->began_ns = disk_scan->saved_ns = disk_scan->env->now.ns;
    largest_begin_partition(&disk_scan->largest, partition);
    disk_scan->is_resumed = is_regular && is_saved_in(disk_scan, partition);
    if (disk_scan->is_resumed) {
        recount_resume(&disk_scan->recount, buf_bytes(&disk_scan->saved.next_key),
                       recount_current(&disk_scan->saved)->sum);
    } else {
        recount_begin(&disk_scan->recount,
                      slot_partition_first(partition, disk_scan->env->options.partitions_count));
    }
    scan_next(disk_scan);
}

static bool may_read(const struct disk_scan *disk_scan, uint32_t partition)
{
    return replica_index(disk_scan->env, (uint16_t)partition, disk_scan->env->options.self) >= 0 &&
           !store_is_hidden(disk_scan->store, (uint16_t)partition);
}

/* Start to read the next partition. Return false if none is due. */
static bool begin_next_partition(struct disk_scan *disk_scan)
{
    struct env *env = disk_scan->env;
    uint32_t partitions = env->options.partitions_count;
    int64_t period_ns = (int64_t)(env->config->scrub_period_s * NS_PER_SECOND);

    ASSERT(disk_scan->next <= partitions);
    for (uint32_t i = 1; i <= partitions && disk_scan->due_count > 0; i++) {
        uint32_t p = (disk_scan->partition + i) % partitions;
        if (disk_scan->due[p] && may_read(disk_scan, p)) {
            read_begin(disk_scan, (uint16_t)p, false /* is_regular */);
            return true;
        }
    }
    if (disk_scan->next == partitions && !disk_scan_is_metadata_due(disk_scan) &&
        (int64_t)env->now.ns - disk_scan->pass_ns >= period_ns) {
        disk_scan->next = 0;
        disk_scan->pass_ns = (int64_t)env->now.ns;
    }
    while (disk_scan->next < partitions) {
        uint32_t p = disk_scan->next++;
        if (disk_scan->next == partitions) {
            disk_scan->are_others_due = true;
        }
        if (may_read(disk_scan, p)) {
            read_begin(disk_scan, (uint16_t)p, true /* is_regular */);
            return true;
        }
        largest_forget_partition(&disk_scan->largest, (uint16_t)p); /* It may have moved away. */
    }
    return false;
}

/* Start the next scan. */
static void on_timer(void *context, struct timer *timer)
{
    struct disk_scan *disk_scan = context;
    struct env *env = disk_scan->env;

    if (disk_scan->scan_id != 0) {
        return; /* The result of the scan sets the timer. */
    }
    timer_set(env->background, timer, env->now.ns + IDLE_MS * NS_PER_MS);
    if (disk_scan->reading) {
        scan_next(disk_scan);
    } else if (!begin_next_partition(disk_scan)) {
        disk_scan->is_urgent = false; /* The partitions that are still due have moved away. */
        save_largest(disk_scan);
        scan_other_families(disk_scan);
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
    if (first == 0 && last + 1U == disk_scan->env->options.partitions_count) {
        disk_scan->are_others_due = true;
    }
    return count;
}

static bool is_intact(struct env *env, const struct quorum_scanned *entry, bool omits_payloads)
{
    struct object object;

    if (object_is_metadata(entry->value) && !omits_payloads) {
        return object_decode(entry->value, entry->key, &env->step, &object) == OK;
    }
    return object_verify(entry->value, entry->key) == OK;
}

/* The record may have been replaced since it was read, above all if it is from a snapshot. It is
 * therefore only a reason to read its partition. */
void disk_scan_check_records(struct disk_scan *disk_scan, const struct quorum_scanned *entries,
                             size_t count, bool omits_payloads)
{
    for (size_t i = 0; i < count; i++) {
        if (!key_has_slot(entries[i].key)) {
            continue;
        }
        uint16_t partition = partition_of_key(disk_scan->env, entries[i].key);
        if (!disk_scan_is_due(disk_scan, partition) &&
            !is_intact(disk_scan->env, &entries[i], omits_payloads) &&
            may_read(disk_scan, partition) &&
            !quarantine_has(disk_scan->health->quarantine, entries[i].key)) {
            disk_scan_request(disk_scan, partition);
        }
    }
}

static bool is_within(const struct disk_scan *disk_scan, uint64_t at_ns, uint64_t age_max_ms)
{
    return at_ns != 0 && (disk_scan->env->now.ns - at_ns) / NS_PER_MS <= age_max_ms;
}

bool disk_scan_require(struct disk_scan *disk_scan, uint16_t partition, uint64_t age_max_ms)
{
    if (is_within(disk_scan, disk_scan->verified_ns[partition], age_max_ms)) {
        return true;
    }
    if (!disk_scan->is_urgent) {
        disk_scan->is_urgent = true;
        disk_scan_wake(disk_scan);
    }
    /* If the running scan is too old, a later call schedules another. */
    if (!disk_scan_is_due(disk_scan, partition)) {
        disk_scan_request(disk_scan, partition);
    }
    return false;
}

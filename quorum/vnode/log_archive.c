/* quorum/vnode/log_archive.c - the log archive: the part of the dot logs that is only on disk. */
#include "quorum/vnode/log_archive.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/deferred.h"
#include "quorum/env/env.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/env/range_scan.h"
#include "quorum/record/message.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/vnodes.h"

#include <string.h>

enum {
    RECORD_FORMAT = 1,
    RUNS_MAX = 8,
    RANGES_MAX = 65536, /* One per actor. */
    BLOCK_KEY_SIZE = 1 + 2 + 8,
    CHECKSUM_SIZE = 8,
    BLOCK_BYTES = 32 * 1024, /* A block ends with the entry that reaches this size. */
    READ_BLOCKS_MAX = 1024,
    READ_SIZE_IN_BLOCKS = 4, /* One read returns about this many full blocks. */
    READ_TRIES_MAX = 3,
    OVERLAP_MS = 1000, /* For this long after a pull, one with fewer dots is a duplicate. */
    IDLE_MS = 4000,    /* A reader without pulls frees its entries after this time. */
    TRIMMED_RUNS_MAX = 256,
    BATCH_BLOCKS_MAX = 1 << 16, /* More than a batch writes for one partition. */
    PAGE_ENTRIES_MAX = 8192,
    PAGE_BYTES = 256 * 1024, /* A page of the tail ends with the entry that reaches this size. */

    /* The limits that log-max-bytes implies. */
    AUTO_DISK_DIVISOR = 20,
    AUTO_UNKNOWN_DISK_BYTES = 1024 * 1024 * 1024,
    /* This part of disk-reserve stays on a nearly full disk. It is not worth a transfer. */
    RESERVE_DIVISOR = 128,
    TAIL_DIVISOR = 16,
    TAIL_MEMORY_DIVISOR = 128, /* Of memory-bytes. The buffers take up to twice their contents. */
    TAIL_BYTES_MIN = 64 * 1024,
    TAIL_BYTES_MAX = 16 * 1024 * 1024,
};

/* The blocks from the end of the previous run to `end`, exclusive. */
struct run {
    uint64_t end, bytes, entries;
    struct dotset ranges; /* For each actor, the interval from its lowest to its highest dot. */
};

/* The position of one replica's pulls. It is valid for any dot set that covers `theirs`. */
struct archive_reader {
    struct dotset theirs; /* The dot set of the last pull, which needs no block before `block`. */
    uint16_t member;
    uint32_t units_max;
    uint64_t epoch, pulled_ns;
    uint64_t block, end; /* The blocks in `entries`, or those that are being read. */
    struct buf entries;
    bool is_loaded, is_reading;
    unsigned failures; /* Consecutive read errors. */
};

/* A call of log_archive_list that waits for the disk. */
struct log_listing {
    struct list link;
    struct vnodes *vnodes;
    uint16_t partition;
    struct dotset dots;
    uint64_t end; /* Of the blocks that are being read. */
    struct callback waiter;
};

struct partition_archive {
    uint64_t deleted; /* The blocks from here to `first` are given up, and still on the disk. */
    uint64_t first;
    struct run runs[RUNS_MAX + 1]; /* Oldest first. */
    unsigned runs_count;
    uint64_t bytes;
    struct dotset lost; /* The ranges of the dots that a replica may lack, and no run has. */
    bool is_changed;    /* The meta record is out of date. */
    uint64_t saved;     /* The batch that last wrote the meta record. */
    struct archive_reader *readers[VNODE_REPLICAS_MAX]; /* By replica index; may be NULL. */
};

static void partition_free(struct partition_archive *archive)
{
    for (unsigned i = 0; i < archive->runs_count; i++) {
        dotset_release(&archive->runs[i].ranges);
    }
    for (unsigned i = 0; i < VNODE_REPLICAS_MAX; i++) {
        if (archive->readers[i] != NULL) {
            dotset_release(&archive->readers[i]->theirs);
            buf_release(&archive->readers[i]->entries);
            mem_free(archive->readers[i]);
        }
    }
    dotset_release(&archive->lost);
    mem_free(archive);
}

static void listing_free(struct log_listing *listing)
{
    list_remove(&listing->link);
    dotset_release(&listing->dots);
    mem_free(listing);
}

void log_archive_init(struct vnodes *vnodes)
{
    vnodes->archive =
        (struct log_archive){.partitions = mem_alloc_zero(vnodes->env->options.partitions_count,
                                                          sizeof(struct partition_archive *))};
    list_init(&vnodes->archive.listings);
}

void log_archive_release(struct vnodes *vnodes)
{
    for (uint32_t i = 0; i < vnodes->env->options.partitions_count; i++) {
        if (vnodes->archive.partitions[i] != NULL) {
            partition_free(vnodes->archive.partitions[i]);
        }
    }
    mem_free(vnodes->archive.partitions);
    LIST_FOR_SAFE (item, after, &vnodes->archive.listings) {
        listing_free(CONTAINER_OF(item, struct log_listing, link));
    }
}

/* -- Limits. */

static uint64_t configured_bytes(const struct options *config)
{
    if (config->log_max_bytes != OPTIONS_AUTO) {
        return config->log_max_bytes;
    }
    return config->disk_bytes != 0
               ? config->disk_bytes / AUTO_DISK_DIVISOR / MAX(config->instances, 1U)
               : AUTO_UNKNOWN_DISK_BYTES;
}

uint64_t log_tail_bytes_max(const struct vnodes *vnodes)
{
    const struct options *config = vnodes->env->config;
    uint64_t share = MIN(configured_bytes(config) / TAIL_DIVISOR, (uint64_t)TAIL_BYTES_MAX);

    share = MIN(share, config->memory_bytes / TAIL_MEMORY_DIVISOR);
    return config->log_tail_bytes != 0 ? config->log_tail_bytes
                                       : MAX(share, (uint64_t)TAIL_BYTES_MIN);
}

uint64_t log_archive_bytes_max(const struct vnodes *vnodes)
{
    const struct options *config = vnodes->env->config;
    uint64_t bytes = configured_bytes(config);

    return disk_space_here(vnodes->env, false)
               ? bytes
               : MIN(bytes, config->disk_reserve_bytes / RESERVE_DIVISOR);
}

static size_t block_bytes(const struct vnodes *vnodes)
{
    return (size_t)MIN(log_tail_bytes_max(vnodes), (uint64_t)BLOCK_BYTES);
}

/* -- Runs and their meta record. */

static uint64_t next_block(const struct partition_archive *archive)
{
    return archive->runs_count > 0 ? archive->runs[archive->runs_count - 1].end : archive->first;
}

/* Extend the one interval that `ranges` has for an actor, so that it includes `interval`. */
static void ranges_extend(struct dotset *ranges, struct dotset_interval interval)
{
    uint64_t last = dotset_last(ranges, interval.actor);

    if (last != 0) {
        interval.first = MIN(interval.first, last);
        interval.last = MAX(interval.last, last);
    }
    dotset_add_interval(ranges, interval);
}

static void ranges_join(struct dotset *ranges, const struct dotset *other)
{
    for (uint32_t i = 0; i < other->count; i++) {
        ranges_extend(ranges, other->intervals[i]);
    }
}

/* Return true if `theirs` lacks a dot that is within `ranges` and was applied by `vnode`. */
static bool lacks_some(const struct vnode *vnode, const struct dotset *theirs,
                       const struct dotset *ranges)
{
    struct dotset applied;

    if (dotset_covers(theirs, ranges)) {
        return false;
    }
    dotset_init(&applied);
    dotset_copy(&applied, ranges);
    dotset_intersect(&applied, &vnode->vector);
    bool lacks = !dotset_covers(theirs, &applied);
    dotset_release(&applied);
    return lacks;
}

static void run_remove(struct partition_archive *archive, unsigned at)
{
    ASSERT(at < archive->runs_count);
    dotset_release(&archive->runs[at].ranges);
    archive->runs_count--;
    memmove(&archive->runs[at], &archive->runs[at + 1],
            (archive->runs_count - at) * sizeof(archive->runs[0]));
}

/* Merge the two adjacent runs that are smallest in relation to all that follows them. */
static void runs_merge(struct partition_archive *archive)
{
    unsigned best = 0;
    double best_ratio = 0, newer = 0;

    ASSERT(archive->runs_count > 2);
    for (unsigned i = archive->runs_count - 2; i > 0; i--) {
        newer += (double)archive->runs[i + 1].bytes;
        double pair = (double)archive->runs[i - 1].bytes + (double)archive->runs[i].bytes;
        double ratio = newer / (pair + 1);
        if (best == 0 || ratio > best_ratio) {
            best = i;
            best_ratio = ratio;
        }
    }
    struct run *older = &archive->runs[best - 1];
    older->end = archive->runs[best].end;
    older->bytes += archive->runs[best].bytes;
    older->entries += archive->runs[best].entries;
    ranges_join(&older->ranges, &archive->runs[best].ranges);
    run_remove(archive, best);
}

static void run_append(struct vnodes *vnodes, struct partition_archive *archive, struct run run)
{
    ASSERT(archive->runs_count <= RUNS_MAX);
    archive->runs[archive->runs_count++] = run;
    archive->bytes += run.bytes;
    vnodes->archive.bytes += run.bytes;
    vnodes->archive.entries += run.entries;
    if (archive->runs_count > RUNS_MAX) {
        runs_merge(archive);
    }
}

/* Give up the oldest run. `is_lost` means that some replica lacks its dots. */
static void run_drop(struct vnodes *vnodes, struct partition_archive *archive, bool is_lost)
{
    const struct run *run = &archive->runs[0];

    ASSERT(archive->runs_count > 0);
    if (is_lost) {
        ranges_join(&archive->lost, &run->ranges);
    }
    archive->first = run->end;
    archive->bytes -= run->bytes;
    archive->is_changed = true;
    vnodes->archive.bytes -= run->bytes;
    vnodes->archive.entries -= run->entries;
    run_remove(archive, 0);
}

static bool is_empty(const struct partition_archive *archive)
{
    return archive->deleted == next_block(archive) && archive->lost.count == 0;
}

/* A change waits until the previous one is durable, unless they share a batch. The archive
 * therefore adds little to the backlog of a slow disk. */
static bool may_save(const struct vnodes *vnodes, const struct partition_archive *archive)
{
    return archive->saved <= vnodes->commit->durable || archive->saved == vnodes->commit->sequence;
}

/* Write the meta record, whose key is "a" and the partition (be16), or delete it. */
static void save(struct vnodes *vnodes, uint16_t index)
{
    struct partition_archive *archive = vnodes->archive.partitions[index];
    uint8_t name[3] = {'a'};
    struct buf record;

    be16_set(name + 1, index);
    buf_init(&record, SIZE_MAX);
    buf_put_u8(&record, RECORD_FORMAT);
    buf_put_varint(&record, archive->deleted);
    buf_put_varint(&record, archive->first);
    dotset_encode(&archive->lost, &record);
    for (unsigned i = 0; i < archive->runs_count; i++) {
        buf_put_varint(&record, archive->runs[i].end);
        buf_put_varint(&record, archive->runs[i].bytes);
        buf_put_varint(&record, archive->runs[i].entries);
        dotset_encode(&archive->runs[i].ranges, &record);
    }
    struct bytes value = buf_bytes(&record);
    group_commit_put_meta(vnodes->commit, (struct bytes){name, sizeof(name)},
                          is_empty(archive) ? NULL : &value);
    buf_release(&record);
    archive->is_changed = false;
    archive->saved = vnodes->commit->sequence;
}

static bool decode_ranges(struct dotset *ranges, struct reader *in)
{
    return dotset_decode(ranges, in, RANGES_MAX) == OK && dotset_closed(ranges) == 0;
}

enum err log_archive_recover(struct vnodes *vnodes, uint16_t index, struct bytes value)
{
    struct reader in = reader_of(value);

    if (index >= vnodes->env->options.partitions_count ||
        vnodes->archive.partitions[index] != NULL || reader_u8(&in) != RECORD_FORMAT) {
        return ERR_MALFORMED;
    }
    struct partition_archive *archive = mem_alloc_zero(1, sizeof(*archive));
    archive->deleted = reader_varint(&in);
    archive->first = reader_varint(&in);
    bool is_valid = decode_ranges(&archive->lost, &in) && archive->deleted <= archive->first;
    while (is_valid && reader_left(&in) > 0) {
        struct run run = {.end = reader_varint(&in)};
        run.bytes = reader_varint(&in);
        run.entries = reader_varint(&in);
        is_valid = decode_ranges(&run.ranges, &in) && run.end > next_block(archive);
        run_append(vnodes, archive, run);
    }
    if (!is_valid || next_block(archive) > INT64_MAX) {
        while (archive->runs_count > 0) {
            run_drop(vnodes, archive, false /* is_lost */);
        }
        partition_free(archive);
        return ERR_MALFORMED;
    }
    vnodes->archive.partitions[index] = archive;
    return OK;
}

/* -- Writing and deleting blocks. */

static struct bytes block_key(uint16_t index, uint64_t block, uint8_t key[BLOCK_KEY_SIZE])
{
    key[0] = LOG_ARCHIVE_PREFIX;
    be16_set(key + 1, index);
    be64_set(key + 3, block);
    return (struct bytes){key, BLOCK_KEY_SIZE};
}

static struct bytes block_entries(struct bytes value)
{
    ASSERT(value.size >= CHECKSUM_SIZE);
    return (struct bytes){value.data + CHECKSUM_SIZE, value.size - CHECKSUM_SIZE};
}

static uint64_t block_checksum(struct bytes key, struct bytes value)
{
    return hash_seeded(block_entries(value), hash_xxh3(key));
}

/* Write `block` as the next one of `run`, and empty it. */
static void block_write(struct vnodes *vnodes, uint16_t index, struct run *run, struct buf *block)
{
    uint8_t storage[BLOCK_KEY_SIZE];
    struct bytes key = block_key(index, run->end++, storage), value = buf_bytes(block);

    be64_set(block->data, block_checksum(key, value));
    group_commit_put(vnodes->commit, QUORUM_FAMILY_LOG, key, &value);
    run->bytes += key.size + value.size;
    buf_clear(block);
}

/* Write the first `size` bytes of a tail as the blocks of `run`. */
static void blocks_write(struct vnodes *vnodes, uint16_t index, size_t size, struct run *run)
{
    size_t at = 0, full_size = block_bytes(vnodes);
    struct dotlog_entry entry;
    struct buf block;

    buf_init(&block, SIZE_MAX);
    while (at < size && dotlog_next(&vnodes->partitions[index].log, &at, &entry)) {
        struct dot dot = entry.dot;
        if (block.size == 0) {
            buf_put_be64(&block, 0);
        }
        buf_put_bytes(&block, entry.replaced);
        dotlog_put_item(&block, dot, entry.key);
        run->entries++;
        if (dot.actor != 0) { /* Only a damaged segment names the reserved actor. */
            ranges_extend(&run->ranges,
                          (struct dotset_interval){dot.actor, dot.counter, dot.counter});
        }
        if (block.size >= full_size || at == size) {
            block_write(vnodes, index, run, &block);
        }
    }
    buf_release(&block);
}

uint64_t log_archive_count(const struct vnodes *vnodes, uint16_t index)
{
    const struct partition_archive *archive = vnodes->archive.partitions[index];
    uint64_t count = 0;

    if (archive != NULL) {
        for (unsigned i = 0; i < archive->runs_count; i++) {
            count += archive->runs[i].entries;
        }
    }
    return count;
}

/* Return the archive of a partition, after creating it if there is none. */
static struct partition_archive *archive_of(struct vnodes *vnodes, uint16_t index)
{
    struct partition_archive **archive = &vnodes->archive.partitions[index];

    if (*archive == NULL) {
        /* Cursors keep the numbers of blocks, so those of an earlier archive must not return. */
        *archive = mem_alloc_zero(1, sizeof(**archive));
        (*archive)->deleted = (*archive)->first = vnodes->commit->sequence * BATCH_BLOCKS_MAX;
    }
    return *archive;
}

void log_archive_note_unlogged(struct vnodes *vnodes, uint16_t index, const struct dotset *dots)
{
    bool is_changed = false;

    for (uint32_t i = 0; i < dots->count; i++) {
        const struct dotset one = {.intervals = &dots->intervals[i], .count = 1};
        if (one.intervals->actor != 0 && !dotset_covers(&vnodes->partitions[index].vector, &one)) {
            ranges_extend(&archive_of(vnodes, index)->lost, *one.intervals);
            is_changed = true;
        }
    }
    if (is_changed) {
        save(vnodes, index);
    }
}

void log_archive_add(struct vnodes *vnodes, uint16_t index)
{
    struct vnode *vnode = &vnodes->partitions[index];
    struct partition_archive *archive = vnodes->archive.partitions[index];
    size_t size = vnode->log.entries.size;

    if (size == 0 || (archive != NULL && !may_save(vnodes, archive))) {
        return;
    }
    archive = archive_of(vnodes, index);
    struct run run = {.end = next_block(archive)};
    blocks_write(vnodes, index, size, &run);
    vnodes->env->stats.log_archive_written += run.entries;
    run_append(vnodes, archive, run);
    save(vnodes, index);
    (void)vnode_truncate_log(vnode, &vnodes->segments, 0);
}

/* Which of the other replicas lack some dots of a range. */
enum demand {
    DEMAND_NONE,
    DEMAND_FUTILE, /* Only replicas that this log cannot serve anyway, such as after a lost run. */
    DEMAND_NEEDED,
};

static enum demand demand_for(const struct vnodes *vnodes, uint16_t index,
                              const struct dotset *ranges)
{
    const struct replica_list *list = &vnodes->env->replicas[index];
    const struct vnode *vnode = &vnodes->partitions[index];
    const struct dotset *lost = &vnodes->archive.partitions[index]->lost, none = {0};
    enum demand demand = DEMAND_NONE;

    /* A vnode that is leaving gets no reports, and may become a replica again with its data. */
    if (list->self < 0) {
        return lacks_some(vnode, &none, ranges) ? DEMAND_FUTILE : DEMAND_NONE;
    }
    for (int i = 0; i < list->count; i++) {
        const struct dotset *report = vnode->report_valid[i] ? &vnode->reports[i] : &none;
        if (i == list->self || !lacks_some(vnode, report, ranges) ||
            (!vnode->report_valid[i] && MUTANT(archive_deleted_early))) {
            continue;
        }
        if (!vnode->report_valid[i] || member_is_live(vnodes->env, list->members[i]) ||
            !lacks_some(vnode, report, lost)) {
            return DEMAND_NEEDED;
        }
        demand = DEMAND_FUTILE;
    }
    return demand;
}

static bool is_held(const struct vnode *vnode, const struct dotset *ranges)
{
    return vnode->is_held && lacks_some(vnode, &vnode->held, ranges);
}

/* Free the entries of the idle readers. Return true if a disk read is in flight. */
static bool readers_expire(const struct env *env, struct partition_archive *archive)
{
    bool is_reading = false;

    for (unsigned i = 0; i < VNODE_REPLICAS_MAX; i++) {
        struct archive_reader *reader = archive->readers[i];
        if (reader != NULL && env->now.ns - reader->pulled_ns >= IDLE_MS * NS_PER_MS) {
            buf_clear_shrink(&reader->entries, 0);
            reader->is_loaded = false;
        }
        is_reading = is_reading || (reader != NULL && reader->is_reading);
    }
    return is_reading;
}

uint32_t log_archive_collect(struct vnodes *vnodes, uint16_t index, uint32_t blocks_max)
{
    struct partition_archive *archive = vnodes->archive.partitions[index];
    uint32_t count = 0;
    enum demand demand;

    if (archive == NULL || !may_save(vnodes, archive)) {
        return 0;
    }
    while (archive->runs_count > 0 &&
           !is_held(&vnodes->partitions[index], &archive->runs[0].ranges) &&
           (demand = demand_for(vnodes, index, &archive->runs[0].ranges)) != DEMAND_NEEDED) {
        if (demand == DEMAND_FUTILE && vnodes->env->replicas[index].self >= 0) {
            vnodes->env->stats.log_truncated += archive->runs[0].entries;
        }
        run_drop(vnodes, archive, demand == DEMAND_FUTILE);
    }
    if (archive->lost.count > 0 && demand_for(vnodes, index, &archive->lost) == DEMAND_NONE) {
        dotset_release(&archive->lost);
        archive->is_changed = true;
    }
    for (; count < blocks_max && archive->deleted < archive->first; count++) {
        uint8_t key[BLOCK_KEY_SIZE];
        group_commit_put(vnodes->commit, QUORUM_FAMILY_LOG,
                         block_key(index, archive->deleted++, key), NULL);
    }
    if (count > 0 || archive->is_changed) {
        save(vnodes, index);
    }
    bool is_reading = readers_expire(vnodes->env, archive);
    if (is_empty(archive) && !is_reading && archive->saved <= vnodes->commit->durable) {
        partition_free(archive);
        vnodes->archive.partitions[index] = NULL;
    }
    return count;
}

void log_archive_trim(struct vnodes *vnodes)
{
    uint64_t bytes_max = log_archive_bytes_max(vnodes);

    for (unsigned n = 0; n < TRIMMED_RUNS_MAX && vnodes->archive.bytes > bytes_max; n++) {
        struct partition_archive *largest = NULL;
        for (uint32_t i = 0; i < vnodes->env->options.partitions_count; i++) {
            struct partition_archive *archive = vnodes->archive.partitions[i];
            if (archive != NULL && archive->runs_count > 0 &&
                (largest == NULL || archive->bytes > largest->bytes)) {
                largest = archive;
            }
        }
        ASSERT(largest != NULL);
        vnodes->env->stats.log_truncated += largest->runs[0].entries;
        run_drop(vnodes, largest, true /* is_lost */);
    }
}

/* -- Reading. The id of a read is the partition, times VNODE_REPLICAS_MAX, plus the replica. */

static struct archive_reader *reader_by_id(const struct vnodes *vnodes, uint64_t id)
{
    struct archive_reader *reader =
        vnodes->archive.partitions[id / VNODE_REPLICAS_MAX]->readers[id % VNODE_REPLICAS_MAX];

    ASSERT(reader->is_reading);
    return reader;
}

static bool block_is_intact(const struct quorum_scanned *block)
{
    return block->value.size >= CHECKSUM_SIZE &&
           be64_at(block->value.data) == block_checksum(block->key, block->value);
}

/* Append the entries of the intact blocks that a scan up to block `end` has returned. Return the
 * block at which it has stopped. */
static uint64_t take_blocks(struct env *env, enum err err, const struct quorum_scanned *blocks,
                            size_t count, bool more, uint64_t end, struct buf *entries)
{
    if (err != OK) {
        env_log(env, LOG_WARNING, "a part of the dot log cannot be read and is skipped: %s",
                err_text(err));
        return end;
    }
    for (size_t i = 0; i < count; i++) {
        const struct quorum_scanned *block = &blocks[i];
        if (!block_is_intact(block)) {
            env_log(env, LOG_WARNING, "a block of the dot log has a wrong checksum and is skipped");
            continue;
        }
        buf_put_bytes(entries, block_entries(block->value));
        env->stats.log_archive_bytes_read += block->key.size + block->value.size;
    }
    return more && count > 0 && blocks[count - 1].key.size >= BLOCK_KEY_SIZE
               ? be64_at(blocks[count - 1].key.data + 3) + 1
               : end;
}

static void scan_blocks(struct vnodes *vnodes, uint16_t index, uint64_t block, uint64_t end,
                        struct scan_waiter waiter)
{
    uint8_t from[BLOCK_KEY_SIZE], to[BLOCK_KEY_SIZE];

    range_scan_family(vnodes->env, QUORUM_FAMILY_LOG, waiter,
                      (struct scan_range){block_key(index, block, from), block_key(index, end, to),
                                          READ_BLOCKS_MAX,
                                          (uint32_t)(READ_SIZE_IN_BLOCKS * block_bytes(vnodes))});
}

/* Advance `*block` to the first run, from there on, of which `theirs` lacks something, and set
 * `*end` to the end of that run. Return false if there is none. */
static bool seek(const struct vnode *vnode, const struct partition_archive *archive,
                 const struct dotset *theirs, uint64_t *block, uint64_t *end)
{
    *block = MAX(*block, archive->first);
    for (unsigned i = 0; i < archive->runs_count; i++) {
        const struct run *run = &archive->runs[i];
        if (*block < run->end && lacks_some(vnode, theirs, &run->ranges)) {
            *end = run->end;
            return true;
        }
        *block = MAX(*block, run->end);
    }
    return false;
}

/* Count the run of a damaged block as lost, so that no replica is sent the writes after it. */
static void note_damage(struct partition_archive *archive, uint64_t block)
{
    for (unsigned i = 0; i < archive->runs_count; i++) {
        if (block < archive->runs[i].end) {
            ranges_join(&archive->lost, &archive->runs[i].ranges);
            archive->is_changed = true;
            return;
        }
    }
}

static void on_scan(void *context, uint64_t id, enum err err, const struct quorum_scanned *blocks,
                    size_t count, bool more)
{
    struct vnodes *vnodes = context;
    struct env *env = vnodes->env;
    struct archive_reader *reader = reader_by_id(vnodes, id);

    reader->is_reading = false;
    if (err != OK && ++reader->failures < READ_TRIES_MAX) {
        return; /* The replica asks again. */
    }
    bool is_intact = err == OK;
    for (size_t i = 0; i < count && is_intact; i++) {
        is_intact = block_is_intact(&blocks[i]);
    }
    if (!is_intact) {
        note_damage(vnodes->archive.partitions[id / VNODE_REPLICAS_MAX], reader->block);
    }
    reader->end = take_blocks(env, err, blocks, count, more, reader->end, &reader->entries);
    reader->failures = 0;
    reader->is_loaded = true;

    struct message_vector vector = {.partition = (uint16_t)(id / VNODE_REPLICAS_MAX)};
    const struct message pull = {.type = MESSAGE_PULL,
                                 .partition = vector.partition,
                                 .epoch = reader->epoch,
                                 .pull = {&vector, reader->units_max}};
    dotset_copy(&vector.vector, &reader->theirs);
    dispatch_again(env, reader->member, &pull);
    dotset_release(&vector.vector);
}

/* Make `pull` the reader's last pull. Return false if it overlaps with another one. */
static bool reader_accept(const struct env *env, struct archive_reader *reader, uint16_t from,
                          const struct message *pull)
{
    const struct dotset *theirs = &pull->pull.vector->vector;
    bool has_fewer = !dotset_covers(theirs, &reader->theirs);

    if (reader->is_reading ||
        (has_fewer && env->now.ns - reader->pulled_ns < OVERLAP_MS * NS_PER_MS)) {
        return false;
    }
    if (has_fewer) { /* The replica has restarted without some of what it was sent. */
        reader->block = 0;
        reader->is_loaded = false;
    }
    dotset_release(&reader->theirs);
    dotset_copy(&reader->theirs, theirs);
    reader->member = from;
    reader->units_max = pull->pull.units_max;
    reader->epoch = pull->epoch;
    reader->pulled_ns = env->now.ns;
    return true;
}

enum archive_result log_archive_read(struct vnodes *vnodes, uint16_t from,
                                     const struct message *pull, struct bytes *entries)
{
    struct partition_archive *archive = vnodes->archive.partitions[pull->partition];
    const struct vnode *vnode = &vnodes->partitions[pull->partition];
    int replica = replica_index(vnodes->env, pull->partition, from);

    ASSERT(replica >= 0);
    /* A replica that lacks a lost entry needs a transfer, which also brings the later writes. */
    if (archive == NULL || lacks_some(vnode, &pull->pull.vector->vector, &archive->lost)) {
        return ARCHIVE_END;
    }
    if (archive->readers[replica] == NULL) {
        archive->readers[replica] = mem_alloc_zero(1, sizeof(struct archive_reader));
        buf_init(&archive->readers[replica]->entries, SIZE_MAX);
    }
    struct archive_reader *reader = archive->readers[replica];
    if (!reader_accept(vnodes->env, reader, from, pull)) {
        return ARCHIVE_WAITING;
    }
    if (reader->is_loaded) {
        *entries = buf_bytes(&reader->entries);
        return ARCHIVE_READY;
    }
    buf_clear_shrink(&reader->entries, 0);
    if (!seek(vnode, archive, &reader->theirs, &reader->block, &reader->end)) {
        return ARCHIVE_END;
    }
    uint64_t id = (uint64_t)pull->partition * VNODE_REPLICAS_MAX + (unsigned)replica;
    reader->is_reading = true;
    scan_blocks(vnodes, pull->partition, reader->block, reader->end,
                (struct scan_waiter){on_scan, vnodes, id});
    return ARCHIVE_WAITING;
}

void log_archive_advance(struct vnodes *vnodes, uint16_t from, uint16_t index)
{
    int replica = replica_index(vnodes->env, index, from);

    ASSERT(replica >= 0);
    struct archive_reader *reader = vnodes->archive.partitions[index]->readers[replica];
    ASSERT(reader->is_loaded);
    reader->block = reader->end;
    reader->is_loaded = false;
}

bool log_archive_next(struct reader *in, struct dotlog_entry *entry)
{
    if (reader_left(in) == 0) {
        return false;
    }
    *entry = (struct dotlog_entry){.replaced.data = in->at};
    while (entry->key.size == 0 && !in->failed) {
        entry->replaced.size = (size_t)(in->at - entry->replaced.data);
        entry->key = dotlog_read_item(in, &entry->dot);
    }
    return !in->failed && key_has_slot(entry->key);
}

/* -- Listing for a cursor, which unlike a replica keeps its own position. */

/* The vnode may have been reset since an entry was written. */
static bool is_wanted(const struct vnode *vnode, const struct dotset *dots, struct dot dot)
{
    return !dotset_has(dots, dot) && dotset_has(&vnode->vector, dot);
}

static void on_listed(void *context, uint64_t id, enum err err, const struct quorum_scanned *blocks,
                      size_t count, bool more)
{
    struct log_listing *listing = context;
    const struct vnode *vnode = &listing->vnodes->partitions[listing->partition];
    struct dotlog_entry entry;
    struct buf all, wanted;

    (void)id;
    buf_init(&all, SIZE_MAX);
    buf_init(&wanted, SIZE_MAX);
    uint64_t end = take_blocks(listing->vnodes->env, err, blocks, count, more, listing->end, &all);
    for (struct reader in = reader_of(buf_bytes(&all)); log_archive_next(&in, &entry);) {
        if (is_wanted(vnode, &listing->dots, entry.dot)) {
            dotlog_put_item(&wanted, entry.dot, entry.key);
        }
    }
    callback_run(&listing->waiter, &(struct log_page){buf_bytes(&wanted), .position = end});
    buf_release(&all);
    buf_release(&wanted);
    listing_free(listing);
}

static void list_tail(const struct vnode *vnode, const struct dotset *dots, uint64_t position,
                      struct callback waiter)
{
    struct dotlog_entry entry;
    struct buf wanted;
    size_t at = 0, count = 0;

    buf_init(&wanted, SIZE_MAX);
    while (count < PAGE_ENTRIES_MAX && wanted.size < PAGE_BYTES &&
           dotlog_next(&vnode->log, &at, &entry)) {
        if (is_wanted(vnode, dots, entry.dot) && key_has_slot(entry.key)) {
            dotlog_put_item(&wanted, entry.dot, entry.key);
            count++;
        }
    }
    callback_run(&waiter,
                 &(struct log_page){buf_bytes(&wanted), position, at == vnode->log.entries.size});
    buf_release(&wanted);
}

void log_archive_list(struct vnodes *vnodes, const struct log_query *query, struct callback waiter)
{
    ASSERT(query->partition < vnodes->env->options.partitions_count);
    const struct partition_archive *archive = vnodes->archive.partitions[query->partition];
    const struct vnode *vnode = &vnodes->partitions[query->partition];
    /* A position beyond the archive is from before this node lost its disk. */
    uint64_t block =
        archive != NULL && query->position <= next_block(archive) ? query->position : 0;
    uint64_t end;

    if (archive == NULL || !seek(vnode, archive, query->dots, &block, &end)) {
        list_tail(vnode, query->dots, archive != NULL ? next_block(archive) : 0, waiter);
        return;
    }
    struct log_listing *listing = mem_alloc(sizeof(*listing));
    *listing = (struct log_listing){
        .vnodes = vnodes, .partition = query->partition, .end = end, .waiter = waiter};
    dotset_copy(&listing->dots, query->dots);
    list_push_back(&vnodes->archive.listings, &listing->link);
    scan_blocks(vnodes, query->partition, block, end, (struct scan_waiter){on_listed, listing, 0});
}

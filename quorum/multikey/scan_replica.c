/* quorum/multikey/scan_replica.c - what one owner lists: a page of its own store, for itself or a
 * member that asks.
 *
 * The store steps over each deleted key until a compaction has removed it. So partitions without a
 * key of the database, as the sweep counts them, are passed over: else a few keys behind many
 * deletes, or none at all, would take as long as the deleted ones. */
#include "quorum/multikey/scan_replica.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/range_scan.h"
#include "quorum/env/send.h"
#include "quorum/multikey/scan.h"
#include "quorum/record/counter.h"
#include "quorum/vnode/commit.h"
#include "quorum/vnode/range_tombstone.h"
#include "quorum/vnode/status.h"
#include "quorum/vnode/summary.h"
#include "ring/slot.h"

#include <string.h>

enum {
    LIST_SCAN_MIN = 64,
    LIST_BYTES_MAX = 4 * 1024 * 1024,
    LIST_BYTES_MIN = 896 * 1024, /* With two more keys, this fits the smallest frame limit. */
    GAP_SLOTS = 256, /* So many without a key in a row are worth another scan behind them. */
};

/* A scan of the local store for ourselves or for a member that asked. */
struct list_scan {
    uint64_t id;
    uint16_t from;    /* QUORUM_MEMBER_NONE: our own list. */
    uint64_t request; /* Their request, or list id << 20 | page. */
    uint8_t database;
    uint64_t position, position_end;
    uint32_t count_max;
    uint64_t sequence; /* The open batch when the scan began. */
    size_t first_size; /* Not 0: the scan begins inside `position`, at the key `first`. */
    uint8_t first[];
};

static void scan_start(struct key_scans *scans, struct list_scan *scan, uint64_t position,
                       uint32_t bytes_max);

static struct list_scan *scan_new(struct key_scans *scans, uint16_t from, const struct message *ask)
{
    struct list_scan *scan = mem_alloc_zero(1, sizeof(*scan) + ask->scan.after.size + 1);

    if (ask->scan.after.size > 0 && key_position(ask->scan.after) == ask->scan.position) {
        /* With a zero byte appended, it is the next possible key. */
        memcpy(scan->first, ask->scan.after.data, ask->scan.after.size);
        scan->first_size = ask->scan.after.size + 1;
    }
    /* Bit 40 and above tell a scan from a list in one table. */
    scan->id = (env_next_id(scans->env) & 0xffffffffffU) | 1ULL << 41;
    scan->from = from;
    scan->request = ask->request;
    scan->database = ask->scan.database;
    scan->position_end = ask->scan.position_end;
    scan->count_max = ask->scan.count_max;
    (void)map_set(&scans->all, scan->id, scan);
    return scan;
}

static uint64_t partition_end(const struct key_scans *scans, uint64_t position)
{
    uint32_t partitions = scans->env->options.partitions_count;
    uint32_t partition = slot_partition((uint16_t)(position >> 32), partitions);

    return (uint64_t)(partition + 1) * (SLOTS_COUNT / partitions) << 32;
}

/* The first position from `position` on whose partition may hold a key, or the end. */
static uint64_t pass_over(const struct key_scans *scans, const struct list_scan *scan,
                          uint64_t position)
{
    uint32_t partitions = scans->env->options.partitions_count;

    while (position < scan->position_end &&
           summary_is_empty(scans->summary, slot_partition((uint16_t)(position >> 32), partitions),
                            scan->database)) {
        position = partition_end(scans, position);
    }
    return MIN(position, scan->position_end);
}

/* Up to where the store must be read from `from` on. What lies between there and the end of the
 * scan, which may come nearer, holds no key. */
static uint64_t scan_to(const struct key_scans *scans, struct list_scan *scan, uint64_t from)
{
    uint64_t to = from;

    while (to < scan->position_end) {
        uint64_t end = MIN(partition_end(scans, to), scan->position_end);
        to = pass_over(scans, scan, end);
        if (to == scan->position_end || to - end >= (uint64_t)GAP_SLOTS << 32) {
            scan->position_end = to;
            return end;
        }
    }
    return to;
}

static uint32_t page_bytes(const struct key_scans *scans)
{
    return scans->env->options.value_max_bytes > 2ULL * LIST_BYTES_MAX ? LIST_BYTES_MAX
                                                                       : LIST_BYTES_MIN;
}

/* How far the entries reach: everything of our database before the returned position is among them.
 */
static uint64_t scan_reach(const struct list_scan *scan, struct bytes last, bool more)
{
    if (!more) {
        return scan->position_end;
    }
    uint64_t slot = (uint64_t)key_slot(last) << 32;
    uint64_t reach = key_position(last); /* Others of this position may follow. */
    if (key_database(last) > scan->database) {
        reach = slot + (1ULL << 32);
    } else if (key_database(last) < scan->database) {
        reach = slot;
    }
    return MIN(reach, scan->position_end);
}

/* A partition has lost its last clear since the scan began, or got one: what was read alive may be
 * deleted. The next scan shows it as it is now. */
static bool is_outdated(struct key_scans *scans, const struct list_scan *scan,
                        const struct quorum_scanned *entries, size_t count)
{
    struct object object;

    for (size_t i = 0; i < count; i++) {
        if (key_has_slot(entries[i].key) &&
            range_tombstone_changed(scans->vnodes, entries[i].key, scan->sequence) &&
            object_decode(entries[i].value, entries[i].key, &scans->env->step, &object) == OK) {
            range_tombstone_apply(scans->vnodes, entries[i].key, &object, false);
            if (object_winner(&object, scans->env->now.wall_ms) != NULL) {
                return true;
            }
        }
    }
    return false;
}

static void on_own_page_durable(void *context, const struct durable_waiter *waiter)
{
    struct key_scans *scans = context;

    key_scan_on_page(scans, scans->env->options.self, waiter->message);
}

static void list_on_scan(void *context, uint64_t id, enum err err,
                         const struct quorum_scanned *entries, size_t count, bool more)
{
    struct key_scans *scans = context;
    struct env *env = scans->env;
    struct list_scan *scan = map_get(&scans->all, id);
    struct message listed = {.type = MESSAGE_SCAN_PAGE, .scan_page = {0}};

    if (scan == NULL) {
        return;
    }
    struct key_parts parts;
    bool crowded = err == OK && more && count > 0 &&
                   scan_reach(scan, entries[count - 1].key, more) <= scan->position;
    if (crowded && key_decode(entries[count - 1].key, &parts) != OK) {
        /* A corrupt key cannot mark the end of a page: read past it. */
        scan->count_max = MAX(scan->count_max, (uint32_t)LIST_SCAN_MIN) + (uint32_t)count;
        scan_start(scans, scan, scan->position, UINT32_MAX);
        return;
    }
    if (err == OK && is_outdated(scans, scan, entries, count)) {
        scan_start(scans, scan, scan->position, page_bytes(scans));
        return;
    }
    (void)map_remove(&scans->all, id);
    listed.request = scan->request;
    struct message_listed *items = ARENA_ARRAY(&env->step, struct message_listed, count);
    if (err == OK) {
        listed.scan_page.position_end =
            count == 0 ? scan->position_end : scan_reach(scan, entries[count - 1].key, more);
        listed.scan_page.last = crowded ? entries[count - 1].key : listed.scan_page.last;
        for (size_t i = 0; i < count; i++) {
            struct object object;
            if (key_decode(entries[i].key, &parts) != OK || parts.database != scan->database ||
                parts.tag != KEY_TAG_STRING ||
                key_position(entries[i].key) >= listed.scan_page.position_end + crowded) {
                continue;
            }
            /* A damaged record may hold the key: it is listed, and a quorum read decides. */
            bool live = object_decode(entries[i].value, entries[i].key, &env->step, &object) != OK;
            if (!live) {
                range_tombstone_apply(scans->vnodes, entries[i].key, &object, false);
                live = object_winner(&object, env->now.wall_ms) != NULL;
            }
            items[listed.scan_page.listed_count++] =
                (struct message_listed){parts.user, key_position(entries[i].key), live};
        }
    } else {
        listed.scan_page.reason = REFUSE_UNREADABLE;
    }
    listed.scan_page.listed = items;
    /* What the scan saw may not be durable yet. */
    uint64_t sequence = commit_newest(scans->commit);
    if (scan->from != QUORUM_MEMBER_NONE) {
        send_when_durable(scans->commit, scan->from, &listed, sequence);
    } else if (sequence <= scans->commit->durable) {
        key_scan_on_page(scans, env->options.self, &listed);
    } else {
        struct durable_waiter waiter = {.on_durable = on_own_page_durable, .context = scans};
        commit_wait_with_message(scans->commit, sequence, waiter, &listed);
    }
    mem_free(scan);
}

static void scan_start(struct key_scans *scans, struct list_scan *scan, uint64_t position,
                       uint32_t bytes_max)
{
    struct env *env = scans->env;
    uint8_t *first = arena_alloc(&env->step, KEY_PREFIX_SIZE);
    uint64_t from = pass_over(scans, scan, position);
    uint32_t slot_end = (uint32_t)((scan_to(scans, scan, from) + UINT32_MAX) >> 32);
    struct bytes to = {NULL, 0};

    scan->position = position;
    scan->sequence = scans->commit->sequence;
    be16_set(first, (uint16_t)(from >> 32));
    first[2] = scan->database;
    be32_set(first + 3, (uint32_t)from);
    if (slot_end < SLOTS_COUNT) {
        to = key_at_slot(&env->step, slot_end);
    }
    bool nothing = from >= scan->position_end && to.size > 0; /* Asked all the same: it waits. */
    struct bytes begin = {first, KEY_PREFIX_SIZE};
    if (from == position && scan->first_size > 0) {
        begin = (struct bytes){scan->first, scan->first_size};
    }
    range_scan(env, (struct scan_waiter){list_on_scan, scans, scan->id},
               (struct scan_range){nothing ? to : begin, to,
                                   MAX(scan->count_max, (uint32_t)LIST_SCAN_MIN), bytes_max});
}

uint16_t key_scan_newest_partition(const struct key_scans *scans, uint64_t position,
                                   uint64_t position_end)
{
    const struct env *env = scans->env;
    uint32_t partitions = env->options.partitions_count;
    uint32_t newest = slot_partition((uint16_t)(position >> 32), partitions);
    uint32_t last = slot_partition((uint16_t)((position_end - 1) >> 32), partitions);

    for (uint32_t p = newest + 1; p <= last; p++) {
        newest = env->replicas[p].epoch > env->replicas[newest].epoch ? p : newest;
    }
    return (uint16_t)newest;
}

/* Why the range cannot be listed here, and because of which partition; 0: it can. */
static enum refuse_reason range_refuses(struct key_scans *scans, uint16_t from,
                                        const struct message *ask, uint16_t *partition)
{
    struct env *env = scans->env;
    uint32_t partitions = env->options.partitions_count;
    uint32_t first = slot_partition((uint16_t)(ask->scan.position >> 32), partitions);
    uint32_t last = slot_partition((uint16_t)((ask->scan.position_end - 1) >> 32), partitions);

    *partition = key_scan_newest_partition(scans, ask->scan.position, ask->scan.position_end);
    uint64_t epoch = env->replicas[*partition].epoch;
    if (ask->epoch != epoch && !MUTANT(no_fence)) {
        if (ask->epoch > epoch && ask->partition >= first && ask->partition <= last) {
            *partition = ask->partition;
            report_newer_epoch(env, from, ask->partition, ask->epoch);
        }
        return REFUSE_EPOCH;
    }
    for (uint32_t p = first; p <= last; p++) {
        *partition = (uint16_t)p;
        if (env->replicas[p].self < 0) {
            return REFUSE_NOT_REPLICA;
        }
        if (vnode_is_syncing(scans->vnodes, (uint16_t)p) && !MUTANT(catch_up_serves_reads)) {
            return REFUSE_SYNCING;
        }
    }
    return 0;
}

void key_scan_read_page(struct key_scans *scans, uint16_t from, const struct message *ask)
{
    scan_start(scans, scan_new(scans, from, ask), ask->scan.position, page_bytes(scans));
}

void key_scan_on_request(struct key_scans *scans, uint16_t from, const struct message *ask)
{
    uint64_t limit = (uint64_t)SLOTS_COUNT << 32;

    if (ask->scan.position >= ask->scan.position_end || ask->scan.position_end > limit) {
        return;
    }
    struct message listed = {.type = MESSAGE_SCAN_PAGE, .request = ask->request, .scan_page = {0}};
    listed.scan_page.reason = range_refuses(scans, from, ask, &listed.partition);
    if (listed.scan_page.reason != 0) {
        send_message(scans->env, from, &listed);
        return;
    }
    key_scan_read_page(scans, from, ask);
}

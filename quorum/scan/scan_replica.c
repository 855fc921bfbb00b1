/* quorum/scan/scan_replica.c - SCAN on a replica: lists one page of the local store.
 *
 * RocksDB iterates over deleted keys until compaction removes them. Partitions that have no key in
 * the database are therefore skipped, so that a SCAN after many deletes stays fast. */
#include "quorum/scan/scan_replica.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/range_scan.h"
#include "quorum/env/send.h"
#include "quorum/record/counter.h"
#include "quorum/record/page.h"
#include "quorum/scan/scan.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/intent_index.h"
#include "quorum/vnode/range_tombstone.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/vnodes.h"
#include "ring/slot.h"

#include <string.h>

enum {
    SCAN_COUNT_MIN = 64,
    PAGE_SIZE_MAX = 4 * 1024 * 1024,
    PAGE_SIZE_MIN = 896 * 1024, /* With two more keys, this fits the smallest frame limit. */
    GAP_SLOTS = 256,            /* After this many empty slots, a new range scan is cheaper. */
};

/* A scan of the local store, for this node or for another member. */
struct local_scan {
    uint64_t id;
    uint16_t from;    /* The requesting member; QUORUM_MEMBER_NONE for this node. */
    uint64_t request; /* The id that the response repeats. */
    uint8_t database;
    uint64_t position, position_end;
    uint32_t count_max;
    uint64_t sequence; /* The open batch when the scan began. */
    size_t first_size; /* Not 0: the scan begins inside `position`, at the key `first`. */
    uint8_t first[];
};

static void scan_start(struct key_scans *scans, struct local_scan *scan, uint64_t position,
                       uint32_t bytes_max);

static struct local_scan *scan_new(struct key_scans *scans, uint16_t from,
                                   const struct message *message)
{
    struct local_scan *scan = mem_alloc_zero(1, sizeof(*scan) + message->scan.after.size + 1);

    ASSERT(message->type == MESSAGE_SCAN);
    ASSERT(message->scan.position < message->scan.position_end);
    if (message->scan.after.size > 0 &&
        key_position(message->scan.after) == message->scan.position) {
        /* A zero byte is appended, which gives the next possible key. */
        memcpy(scan->first, message->scan.after.data, message->scan.after.size);
        scan->first_size = message->scan.after.size + 1;
    }
    scan->id = env_next_id(scans->env);
    scan->from = from;
    scan->request = message->request;
    scan->database = message->scan.database;
    scan->position_end = message->scan.position_end;
    scan->count_max = message->scan.count_max;
    (void)map_set(&scans->local_scans, scan->id, scan);
    return scan;
}

static uint64_t partition_end(const struct key_scans *scans, uint64_t position)
{
    uint32_t partitions = scans->env->options.partitions_count;
    uint32_t partition = slot_partition((uint16_t)(position >> 32), partitions);

    ASSERT(position >> 32 < SLOTS_COUNT);
    return (uint64_t)(partition + 1) * (SLOTS_COUNT / partitions) << 32;
}

/* Return true if the database has an intent in the partition of `position`. */
static bool has_intents(const struct key_scans *scans, const struct local_scan *scan,
                        uint64_t position)
{
    return scans->intents->intents_count > 0 &&
           intent_index_pins(scans->intents,
                             key_encode_range_tombstone(&scans->env->step, scan->database,
                                                        (uint16_t)(position >> 32)),
                             RANK_TOP);
}

/* Append the listing of a record to `items`, and return its number of entries. A corrupt record is
 * listed as live. A record with an intent is listed as both live and deleted, so that a quorum
 * read decides. */
static uint32_t list_record(struct key_scans *scans, const struct quorum_scanned *entry,
                            struct bytes user, struct message_listed *items)
{
    struct env *env = scans->env;
    struct object object;

    items[0] = items[1] =
        (struct message_listed){user, key_position(entry->key), true, VALUE_STRING};
    if (object_decode(entry->value, entry->key, &env->step, &object) != OK) {
        return 1;
    }
    if (intent_is_present(&object)) {
        items[1].live = false;
        return 2;
    }
    range_tombstone_apply(scans->vnodes, entry->key, &object, false);
    const struct version *winner = object_winner(&object, env->now.wall_ms);
    items[0].live =
        winner != NULL && !page_head_has_ended(winner->type, winner->payload, env->now.wall_ms);
    items[0].type = winner != NULL ? winner->type : VALUE_STRING;
    return 1;
}

/* Return the first position at or after `position` whose partition may hold a key, or the end. */
static uint64_t skip_empty(const struct key_scans *scans, const struct local_scan *scan,
                           uint64_t position)
{
    uint32_t partitions = scans->env->options.partitions_count;

    while (position < scan->position_end &&
           summary_is_empty(scans->summary, slot_partition((uint16_t)(position >> 32), partitions),
                            scan->database) &&
           !has_intents(scans, scan, position)) {
        position = partition_end(scans, position);
    }
    return MIN(position, scan->position_end);
}

/* Return the position up to which the store must be read, starting at `from`. The scan is shortened
 * at the first large gap, and no key lies between the result and its end. */
static uint64_t read_limit(const struct key_scans *scans, struct local_scan *scan, uint64_t from)
{
    uint64_t to = from;

    ASSERT(from <= scan->position_end);
    while (to < scan->position_end) {
        uint64_t end = MIN(partition_end(scans, to), scan->position_end);
        to = skip_empty(scans, scan, end);
        if (to == scan->position_end || to - end >= (uint64_t)GAP_SLOTS << 32) {
            scan->position_end = to;
            return end;
        }
    }
    return to;
}

static uint32_t page_bytes(const struct key_scans *scans)
{
    return scans->env->config->max_value_bytes > 2ULL * PAGE_SIZE_MAX ? PAGE_SIZE_MAX
                                                                      : PAGE_SIZE_MIN;
}

/* Return the position before which the entries, ending with `last`, include every key of the
 * database. */
static uint64_t covered_until(const struct local_scan *scan, struct bytes last, bool more)
{
    if (!more) {
        return scan->position_end;
    }
    uint64_t slot = (uint64_t)key_slot(last) << 32;
    uint64_t covered = key_position(last); /* More keys may have this position. */
    if (key_database(last) > scan->database) {
        covered = slot + (1ULL << 32);
    } else if (key_database(last) < scan->database) {
        covered = slot;
    }
    return MIN(covered, scan->position_end);
}

/* Return true if a range tombstone has changed during the scan, so that a key that appears live may
 * be deleted. The scan is then repeated. */
static bool is_outdated(struct key_scans *scans, const struct local_scan *scan,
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

    ASSERT(waiter->message->type == MESSAGE_SCAN_PAGE);
    (void)pending_on_response(scans->env, scans->env->options.self, waiter->message);
}

static void on_scanned(void *context, uint64_t id, enum err err,
                       const struct quorum_scanned *entries, size_t count, bool more)
{
    struct key_scans *scans = context;
    struct env *env = scans->env;
    struct local_scan *scan = map_get(&scans->local_scans, id);
    struct message response = {.type = MESSAGE_SCAN_PAGE, .scan_page = {0}};

    if (scan == NULL) {
        return;
    }
    struct key_parts parts;
    bool colliding = err == OK && more && count > 0 &&
                     covered_until(scan, entries[count - 1].key, more) <= scan->position;
    if (colliding && key_decode(entries[count - 1].key, &parts) != OK) {
        /* A corrupt key cannot mark the end of a page: read past it. */
        scan->count_max = MAX(scan->count_max, (uint32_t)SCAN_COUNT_MIN) + (uint32_t)count;
        scan_start(scans, scan, scan->position, UINT32_MAX);
        return;
    }
    if (err == OK && is_outdated(scans, scan, entries, count)) {
        scan_start(scans, scan, scan->position, page_bytes(scans));
        return;
    }
    (void)map_remove(&scans->local_scans, id);
    response.request = scan->request;
    struct message_listed *items = ARENA_ARRAY(&env->step, struct message_listed, 2 * count);
    if (err == OK) {
        response.scan_page.position_end =
            count == 0 ? scan->position_end : covered_until(scan, entries[count - 1].key, more);
        response.scan_page.last = colliding ? entries[count - 1].key : response.scan_page.last;
        for (size_t i = 0; i < count; i++) {
            if (key_decode(entries[i].key, &parts) != OK || parts.database != scan->database ||
                parts.tag != KEY_TAG_STRING ||
                key_position(entries[i].key) >= response.scan_page.position_end + colliding) {
                continue;
            }
            response.scan_page.listed_count += list_record(scans, &entries[i], parts.user,
                                                           &items[response.scan_page.listed_count]);
        }
    } else {
        response.scan_page.reason = REFUSE_UNREADABLE;
    }
    response.scan_page.listed = items;
    /* What the scan saw may not be durable yet. */
    uint64_t sequence = group_commit_newest(scans->commit);
    if (scan->from != QUORUM_MEMBER_NONE) {
        send_when_durable(scans->commit, scan->from, &response, sequence);
    } else if (sequence <= scans->commit->durable) {
        (void)pending_on_response(env, env->options.self, &response);
    } else {
        struct durable_waiter waiter = {.on_durable = on_own_page_durable, .context = scans};
        group_commit_wait_with_message(scans->commit, sequence, waiter, &response);
    }
    mem_free(scan);
}

static void scan_start(struct key_scans *scans, struct local_scan *scan, uint64_t position,
                       uint32_t bytes_max)
{
    struct env *env = scans->env;
    uint8_t *first = arena_alloc(&env->step, KEY_PREFIX_SIZE);
    uint64_t from = skip_empty(scans, scan, position);
    uint32_t slot_end = (uint32_t)((read_limit(scans, scan, from) + UINT32_MAX) >> 32);
    struct bytes to = {NULL, 0};

    ASSERT(map_get(&scans->local_scans, scan->id) == scan);
    scan->position = position;
    scan->sequence = scans->commit->sequence;
    be16_set(first, (uint16_t)(from >> 32));
    first[2] = scan->database;
    be32_set(first + 3, (uint32_t)from);
    if (slot_end < SLOTS_COUNT) {
        to = key_at_slot(&env->step, slot_end);
    }
    /* An empty range is still scanned, so that the callback is always asynchronous. */
    bool nothing = from >= scan->position_end && to.size > 0;
    struct bytes begin = {first, KEY_PREFIX_SIZE};
    if (from == position && scan->first_size > 0) {
        begin = (struct bytes){scan->first, scan->first_size};
    }
    range_scan(env, (struct scan_waiter){on_scanned, scans, scan->id},
               (struct scan_range){nothing ? to : begin, to,
                                   MAX(scan->count_max, (uint32_t)SCAN_COUNT_MIN), bytes_max});
}

uint16_t key_scan_newest_partition(const struct key_scans *scans, uint64_t position,
                                   uint64_t position_end)
{
    const struct env *env = scans->env;
    uint32_t partitions = env->options.partitions_count;
    uint32_t newest = slot_partition((uint16_t)(position >> 32), partitions);
    uint32_t last = slot_partition((uint16_t)((position_end - 1) >> 32), partitions);

    ASSERT(position < position_end);
    for (uint32_t p = newest + 1; p <= last; p++) {
        newest = env->replicas[p].epoch > env->replicas[newest].epoch ? p : newest;
    }
    return (uint16_t)newest;
}

/* Return why this node cannot list the range, and set `partition` to the cause. Return 0 if it
 * can. */
static enum refuse_reason check_range(struct key_scans *scans, uint16_t from,
                                      const struct message *message, uint16_t *partition)
{
    struct env *env = scans->env;
    uint32_t partitions = env->options.partitions_count;
    uint32_t first = slot_partition((uint16_t)(message->scan.position >> 32), partitions);
    uint32_t last = slot_partition((uint16_t)((message->scan.position_end - 1) >> 32), partitions);

    ASSERT(last < partitions);
    *partition =
        key_scan_newest_partition(scans, message->scan.position, message->scan.position_end);
    uint64_t epoch = env->replicas[*partition].epoch;
    if (message->epoch != epoch && !MUTANT(no_fence)) {
        if (message->epoch > epoch && message->partition >= first && message->partition <= last) {
            *partition = message->partition;
            report_newer_epoch(env, from, message->partition, message->epoch);
        }
        return REFUSE_EPOCH;
    }
    for (uint32_t p = first; p <= last; p++) {
        *partition = (uint16_t)p;
        if (env->replicas[p].self < 0) {
            return REFUSE_NOT_REPLICA;
        }
        if (vnode_is_excluded(scans->vnodes, (uint16_t)p) && !MUTANT(catch_up_serves_reads)) {
            return REFUSE_CATCHING_UP;
        }
    }
    return 0;
}

void key_scan_read_page(struct key_scans *scans, uint16_t from, const struct message *message)
{
    scan_start(scans, scan_new(scans, from, message), message->scan.position, page_bytes(scans));
}

void key_scan_on_request(struct key_scans *scans, uint16_t from, const struct message *message)
{
    uint64_t limit = (uint64_t)SLOTS_COUNT << 32;

    if (message->scan.position >= message->scan.position_end ||
        message->scan.position_end > limit) {
        return;
    }
    struct message response = {
        .type = MESSAGE_SCAN_PAGE, .request = message->request, .scan_page = {0}};
    response.scan_page.reason = check_range(scans, from, message, &response.partition);
    if (response.scan_page.reason != 0) {
        send_message(scans->env, from, &response);
        return;
    }
    key_scan_read_page(scans, from, message);
}

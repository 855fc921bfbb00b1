/* keyspace/scan/scan_replica.c - SCAN on a replica: lists pages of the local store, and reads
 * ahead.
 *
 * Every page comes from a listing (listing.h). After a page of a scan that is going to continue,
 * the listing is kept and extended, so that the disk works while the page is merged and sent. Any
 * request with the same filter can use it. The size of these reads doubles, and starts small again
 * when a write has made a listing useless.
 *
 * RocksDB iterates over deleted keys until compaction removes them. Long runs of partitions that
 * have no key in the database are therefore skipped, so that a SCAN after many deletes stays fast.
 * Each skip costs a round, so longer runs are read for as long as such reads turn out to be fast.
 * A round of a batch (scan_batch.h) involves many members, so its page goes on after a skip.
 */
#include "keyspace/scan/scan_replica.h"

#include "base/glob.h"
#include "base/mutant.h"
#include "base/time_units.h"
#include "keyspace/scan/listing.h"
#include "keyspace/scan/scan.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/range_scan.h"
#include "quorum/env/send.h"
#include "quorum/record/counter.h"
#include "quorum/record/page.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/locks.h"
#include "quorum/vnode/range_tombstone.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/vnodes.h"
#include "ring/slot.h"
#include "txn/commit/range_watch.h"

#include <stdlib.h>
#include <string.h>

enum {
    READ_SIZE_MAX = 4 * 1024 * 1024,
    READ_SIZE_MIN = 896 * 1024, /* With two more keys, this fits the smallest frame limit. */
    MATCH_STEPS = 1024, /* A pattern may take this many steps, and two per byte of the key. */

    /* A kept listing has at most KEPT_SIZE_MAX bytes, and the keys of one read of READ_SIZE_MIN. */
    KEPT_MAX = 32,
    KEPT_SIZE_MAX = 1024 * 1024,
    KEPT_MS = 2000,       /* An unused listing is dropped after this time. */
    AHEAD_RECORDS = 1024, /* Reads grow to this size, or to that of a page. */

    EMPTY_RUN_SLOTS_MIN = 256, /* A shorter run of empty slots is always read. */
    EMPTY_RUN_FAST_MS = 2,
    EMPTY_RUN_SLOW_MS = 20,
    BATCH_READS_MS = 50, /* A page of a batch goes on for this long: half of a call of SCAN. */
    EMPTY_RUN_REMOVALS =
        4096, /* After so many records were removed, earlier timings mean nothing. */
};

/* A scan of the local store, for this node or for another member. */
struct local_scan {
    struct list link; /* In scans->kept, or else in scans->unkept. */
    struct timer timer;
    struct listing listing;
    bool is_kept;

    /* The filter. */
    uint8_t database;
    bool omits_absent;
    uint32_t skipped_types;
    struct bytes pattern;
    struct scan_partitions partitions; /* Owned. A scan that has some is not kept. */

    /* The latest request. */
    bool is_waiting;         /* It has no response yet. */
    uint16_t from;           /* The requesting member; QUORUM_MEMBER_NONE for this node. */
    uint64_t request;        /* The id that the response repeats. */
    uint64_t span;           /* Of its wait for keys that are read ahead, or 0. */
    uint64_t reads_until_ns; /* After this time, a page of a batch ends at the next long run of
                                empty slots. */
    struct listing_request page;
    struct bytes first; /* If not empty, the page begins inside its position, at this key. */

    /* The latest read. */
    uint64_t id;
    uint64_t sequence; /* The open batch when it began. */
    uint64_t start_ns;
    uint64_t read_end;
    uint32_t records_max;
    uint32_t empty_run_slots; /* The longest run of empty slots in its range. */
    uint64_t revealed;        /* The newest batch that the listing may reflect. */

    uint8_t storage[]; /* For `pattern` and `first`. */
};

static void read_start(struct key_scans *scans, struct local_scan *scan, uint32_t bytes_max);

static void scan_free(struct key_scans *scans, struct local_scan *scan)
{
    scans->kept_count -= scan->is_kept;
    (void)map_remove(&scans->reads, scan->id);
    timer_cancel(scans->env->timers, &scan->timer);
    list_remove(&scan->link);
    listing_release(&scan->listing);
    mem_free((void *)(uintptr_t)scan->partitions.items);
    mem_free(scan);
}

/* -- Requested partitions. */

static int partition_compare(const void *a, const void *b)
{
    return *(const uint16_t *)a - *(const uint16_t *)b;
}

static bool includes(struct scan_partitions partitions, uint16_t partition)
{
    return partitions.count == 0 || bsearch(&partition, partitions.items, partitions.count,
                                            sizeof(partition), partition_compare) != NULL;
}

bool key_scan_includes(const struct key_scans *scans, struct scan_partitions partitions,
                       uint64_t position)
{
    return partitions.count == 0 ||
           includes(partitions, slot_partition((uint16_t)(position >> 32),
                                               scans->env->options.partitions_count));
}

/* Return why this node cannot list a partition, or 0 if it can. */
static enum refuse_reason check_partition(const struct key_scans *scans, uint16_t partition)
{
    if (scans->env->replicas[partition].self < 0) {
        return REFUSE_NOT_REPLICA;
    }
    return vnode_is_excluded(scans->vnodes, partition) && !MUTANT(catch_up_serves_reads)
               ? REFUSE_CATCHING_UP
               : 0;
}

/* Return why this node cannot list one of the `requested` partitions from `position` to before
 * `position_end`, and set `partition` to it. Return 0 if it can list them all. */
static enum refuse_reason check_partitions(const struct key_scans *scans,
                                           struct scan_partitions requested, uint64_t position,
                                           uint64_t position_end, uint16_t *partition)
{
    uint32_t partitions = scans->env->options.partitions_count;
    uint32_t last = slot_partition((uint16_t)((position_end - 1) >> 32), partitions);

    for (uint32_t p = slot_partition((uint16_t)(position >> 32), partitions); p <= last; p++) {
        enum refuse_reason reason =
            includes(requested, (uint16_t)p) ? check_partition(scans, (uint16_t)p) : 0;
        if (reason != 0) {
            *partition = (uint16_t)p;
            return reason;
        }
    }
    return 0;
}

/* -- Empty partitions. */

static uint64_t partition_end(const struct key_scans *scans, uint64_t position)
{
    uint32_t partitions = scans->env->options.partitions_count;
    uint32_t partition = slot_partition((uint16_t)(position >> 32), partitions);

    ASSERT(position >> 32 < SLOTS_COUNT);
    return (uint64_t)(partition + 1) * (SLOTS_COUNT / partitions) << 32;
}

/* Return true if the scan would list nothing of the partition of `position`. Flushed keys stay on
 * the disk until the sweep reaches them, and matter only to a scan that lists absent keys. */
static bool has_no_key(const struct key_scans *scans, const struct local_scan *scan,
                       uint64_t position)
{
    uint16_t partition =
        slot_partition((uint16_t)(position >> 32), scans->env->options.partitions_count);

    return summary_is_empty(scans->summary, partition, scan->database) ||
           (scan->omits_absent &&
            summary_is_all_flushed(scans->summary, partition, scan->database));
}

/* Return the first position at or after `position` whose partition may hold a requested key, or the
 * end. */
static uint64_t skip_empty(const struct key_scans *scans, const struct local_scan *scan,
                           uint64_t position)
{
    while (position < scan->read_end && (has_no_key(scans, scan, position) ||
                                         !key_scan_includes(scans, scan->partitions, position))) {
        position = partition_end(scans, position);
    }
    return MIN(position, scan->read_end);
}

/* Return the position up to which the store must be read, starting at `from`. The read is shortened
 * at the first long run of empty slots, and no key lies between the result and `read_end`. */
static uint64_t read_limit(const struct key_scans *scans, struct local_scan *scan, uint64_t from)
{
    uint64_t to = from;

    ASSERT(from <= scan->read_end);
    scan->empty_run_slots = 0;
    while (to < scan->read_end) {
        uint64_t end = MIN(partition_end(scans, to), scan->read_end);
        to = skip_empty(scans, scan, end);
        uint32_t empty_run_slots = (uint32_t)((to - end) >> 32);
        if (to == scan->read_end || empty_run_slots >= scans->empty_run_slots) {
            scan->read_end = to;
            return end;
        }
        scan->empty_run_slots = MAX(scan->empty_run_slots, empty_run_slots);
    }
    return to;
}

/* Adapt the length of the empty runs that are read to the duration of a read. */
static void adapt_empty_runs(struct key_scans *scans, const struct local_scan *scan, bool more)
{
    uint64_t taken_ms = (scans->env->now.ns - scan->start_ns) / NS_PER_MS;

    if (taken_ms >= EMPTY_RUN_SLOW_MS) {
        scans->empty_run_slots = EMPTY_RUN_SLOTS_MIN;
    } else if (taken_ms < EMPTY_RUN_FAST_MS && !more) {
        scans->empty_run_slots = MAX(scans->empty_run_slots, 4 * scan->empty_run_slots);
    }
}

/* -- From records to keys. */

/* Return false if the key certainly does not match. The result depends only on the key and the
 * pattern, so all replicas agree. The client's node decides about the keys that cost too much. */
static bool may_match(const struct local_scan *scan, struct bytes user)
{
    uint64_t budget = MATCH_STEPS + 2 * user.size;

    return scan->pattern.size == 0 || glob_match(scan->pattern, user, &budget) != GLOB_MISMATCH;
}

/* Set the state, type and expiry time of `key` from its decoded record. */
static void describe(struct key_scans *scans, struct bytes stored_key, struct object *object,
                     struct listed_key *key)
{
    int64_t wall_ms = scans->env->now.wall_ms;

    range_tombstone_apply(scans->vnodes, stored_key, object, false);
    const struct version *winner = object_shown(object, wall_ms, &scans->env->step);
    if (winner == NULL || page_head_has_ended(winner->type, winner->payload, wall_ms)) {
        key->state = LISTED_ABSENT;
        return;
    }
    int64_t expiry_ms = object_expiry(object, winner);
    int64_t end_ms = page_head_ttls(winner->type, winner->payload).end_ms;
    key->type = winner->type;
    key->expiry_ms = expiry_ms == 0 || (end_ms != 0 && end_ms < expiry_ms) ? end_ms : expiry_ms;
}

/* Add a record to the listing, unless the filter rejects it. A record that is corrupt is in doubt,
 * and is not rejected for its type. A corrupt record without another copy counts as a live string,
 * because no read could decide about it. */
static void list_record(struct key_scans *scans, struct local_scan *scan,
                        const struct quorum_scanned *entry, struct bytes user)
{
    struct listed_key key = {user, key_position(entry->key), .type = VALUE_STRING};
    struct object object;
    bool matches = may_match(scan, user), has_other_type = false;

    /* A single SCAN of a small database should reach its end although many keys were deleted. A
     * longer scan saves the decoding, and counts those keys too. */
    if (!matches && scan->is_kept) {
        listing_skip(&scan->listing);
        return;
    }
    if (object_decode_metadata(entry->value, entry->key, &scans->env->step, &object) == OK) {
        describe(scans, entry->key, &object, &key);
        has_other_type = key.state == LISTED_LIVE && (scan->skipped_types >> key.type & 1) != 0;
    } else if (placement_has_other_copy(scans->env, partition_of_key(scans->env, entry->key))) {
        key.state = LISTED_IN_DOUBT;
    }
    bool is_wanted = key.state != LISTED_ABSENT && !has_other_type;
    if ((is_wanted || !scan->omits_absent) && matches) {
        if (!is_wanted) {
            key.state = LISTED_ABSENT;
        }
        listing_add(&scan->listing, &key);
    } else if (key.state != LISTED_ABSENT) {
        listing_skip(&scan->listing);
    }
}

/* Add the records before the position `end` to the listing, and end its read. */
static void list_records(struct key_scans *scans, struct local_scan *scan,
                         const struct quorum_scanned *entries, size_t count, uint64_t end)
{
    struct key_parts parts;

    for (size_t i = 0; i < count; i++) {
        if (key_decode(entries[i].key, &parts) == OK && parts.database == scan->database &&
            parts.tag == KEY_TAG_STRING && key_position(entries[i].key) < end &&
            key_scan_includes(scans, scan->partitions, key_position(entries[i].key))) {
            list_record(scans, scan, &entries[i], parts.user);
        }
    }
    listing_end_read(&scan->listing, end);
    scan->revealed = group_commit_newest(scans->commit);
}

/* Return the position before which the entries, ending with `last`, include every key of the
 * database. */
static uint64_t covered_until(const struct local_scan *scan, struct bytes last, bool more)
{
    if (!more) {
        return scan->read_end;
    }
    if (!key_has_slot(last)) {
        return 0;
    }
    uint64_t slot = (uint64_t)key_slot(last) << 32;
    uint64_t covered = key_position(last); /* More keys may have this position. */
    if (key_database(last) > scan->database) {
        covered = slot + (1ULL << 32);
    } else if (key_database(last) < scan->database) {
        covered = slot;
    }
    return MIN(covered, scan->read_end);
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
            object_decode_metadata(entries[i].value, entries[i].key, &scans->env->step, &object) ==
                OK) {
            range_tombstone_apply(scans->vnodes, entries[i].key, &object, false);
            if (object_shown(&object, scans->env->now.wall_ms, &scans->env->step) != NULL) {
                return true;
            }
        }
    }
    return false;
}

/* -- Responses. */

static void on_own_page_durable(void *context, const struct durable_waiter *waiter)
{
    struct key_scans *scans = context;

    ASSERT(waiter->message->type == MESSAGE_SCAN_PAGE);
    (void)pending_on_response(scans->env, scans->env->options.self, waiter->message);
}

/* Deliver a response once the batch `sequence` is durable. The local request copies it, and may
 * then ask for its next page, which takes over or frees any scan that is not waiting. */
static void deliver(struct key_scans *scans, uint16_t to, const struct message *response,
                    uint64_t sequence)
{
    if (to != QUORUM_MEMBER_NONE) {
        send_when_durable(scans->commit, to, response, sequence);
    } else if (sequence <= scans->commit->durable) {
        (void)pending_on_response(scans->env, scans->env->options.self, response);
    } else {
        struct durable_waiter waiter = {.on_durable = on_own_page_durable, .context = scans};
        group_commit_wait_with_message(scans->commit, sequence, waiter, response);
    }
}

static uint32_t read_size(const struct key_scans *scans)
{
    return scans->env->config->max_value_bytes > 2ULL * READ_SIZE_MAX ? READ_SIZE_MAX
                                                                      : READ_SIZE_MIN;
}

/* Return the number of records to read for one page. The last position of a read is incomplete, so
 * there are some to spare. */
static uint32_t page_records(const struct local_scan *scan)
{
    return scan->page.count_max + LISTING_SLACK / 2;
}

/* Discard the listing, and read the requested page from the store. */
static void read_afresh(struct key_scans *scans, struct local_scan *scan, uint32_t bytes_max)
{
    listing_restart(&scan->listing, scan->page.position);
    scan->page.is_fresh = true;
    read_start(scans, scan, bytes_max);
}

/* Extend the listing, unless it has enough keys for the next pages or is outdated. */
static void read_ahead(struct key_scans *scans, struct local_scan *scan)
{
    const struct listing *listing = &scan->listing;
    uint32_t records = MAX(page_records(scan), MIN(2 * scan->records_max, (uint32_t)AHEAD_RECORDS));

    if (!listing->is_reading && listing->changed == UINT64_MAX &&
        listing->end < scan->page.position_end &&
        listing_ahead(listing) < MAX(records / 2, scan->page.count_max)) {
        scan->records_max = records;
        scan->page.is_fresh = false;
        uint64_t outer = tracer_enter(&scans->env->tracer, 0); /* No request waits for it yet. */
        read_start(scans, scan, READ_SIZE_MIN);
        tracer_leave(&scans->env->tracer, outer);
    }
}

/* Answer the waiting request from the listing, or else start a read for it. `last` is the stored
 * key at which a page ends inside its first position, or empty. The request is refused if a
 * partition has left this node or is being rebuilt by now, because a drop may have emptied it. */
static void respond(struct key_scans *scans, struct local_scan *scan, struct bytes last)
{
    struct env *env = scans->env;
    struct message response = {
        .type = MESSAGE_SCAN_PAGE, .request = scan->request, .scan_page.last = last};

    ASSERT(scan->is_waiting);
    scan->page.wall_ms = env->now.wall_ms;
    if (!listing_take_page(&scan->listing, &scan->page, &env->step, &response)) {
        scan->records_max = page_records(scan);
        read_afresh(scans, scan, read_size(scans));
        return;
    }
    struct message refusal = {.type = MESSAGE_SCAN_PAGE, .request = scan->request};
    refusal.scan_page.reason = check_partitions(scans, scan->partitions, scan->page.position,
                                                scan->page.position_end, &refusal.partition);
    if (refusal.scan_page.reason != 0) {
        deliver(scans, scan->from, &refusal, scan->revealed);
        scan_free(scans, scan);
        return;
    }
    env->stats.scan_pages_read_ahead += !scan->page.is_fresh;
    response.scan_page.position_end -= last.size > 0;
    bool continues = scan->is_kept && last.size == 0 && scan->listing.keys.size <= KEPT_SIZE_MAX &&
                     response.scan_page.position_end < scan->page.position_end;
    if (!continues) {
        deliver(scans, scan->from, &response, scan->revealed);
        scan_free(scans, scan);
        return;
    }
    read_ahead(scans, scan);
    scan->is_waiting = false;
    timer_set(env->timers, &scan->timer, env->now.ns + KEPT_MS * NS_PER_MS);
    deliver(scans, scan->from, &response, scan->revealed);
}

/* Respond to a request that has waited for keys that were read ahead. */
static void resume(struct key_scans *scans, struct local_scan *scan)
{
    uint64_t outer = tracer_resume(&scans->env->tracer, scan->span);

    scan->span = 0;
    timer_cancel(scans->env->timers, &scan->timer);
    respond(scans, scan, (struct bytes){0});
    tracer_leave(&scans->env->tracer, outer);
}

/* -- Reading. */

/* Return true if a page of a batch takes another read, after one of `count` records that has ended
 * at a run of empty slots. This node may have lost a partition since the request arrived. */
static bool reads_on(const struct key_scans *scans, const struct local_scan *scan, size_t count)
{
    for (uint32_t i = 0; i < scan->partitions.count; i++) {
        if (check_partition(scans, scan->partitions.items[i]) != 0) {
            return false;
        }
    }
    return scan->partitions.count > 0 && scan->listing.end < scan->page.position_end &&
           scans->env->now.ns < scan->reads_until_ns &&
           count + LISTING_SLACK / 2 < scan->records_max &&
           scan->listing.keys.size < LISTING_PAGE_SIZE;
}

/* Handle the records that a scan has read from the disk.
 *
 * For example, n1 asks n2 for a page of keys. n2 has not listed them yet, so it starts a fresh
 * read, and responds here. A read that n2 has started ahead of the next request only extends the
 * listing, and resumes that request if it has arrived meanwhile. If a fresh read ends among the
 * keys that share the page's first position, no position can mark the end of the page, so the
 * response names the last key. */
static void on_read(void *context, uint64_t id, enum err err, const struct quorum_scanned *entries,
                    size_t count, bool more)
{
    struct key_scans *scans = context;
    struct local_scan *scan = map_remove(&scans->reads, id);
    struct key_parts parts;

    if (scan == NULL) {
        return;
    }
    adapt_empty_runs(scans, scan, more);
    bool is_fresh = scan->page.is_fresh;
    struct bytes last = err == OK && count > 0 ? entries[count - 1].key : (struct bytes){0};
    uint64_t end = err != OK ? 0 : covered_until(scan, last, more && count > 0);
    bool collides = is_fresh && MAX(end, scan->listing.end) <= scan->page.position;
    if (err != OK && is_fresh) {
        struct message refusal = {.type = MESSAGE_SCAN_PAGE,
                                  .request = scan->request,
                                  .scan_page.reason = REFUSE_UNREADABLE};
        deliver(scans, scan->from, &refusal, group_commit_newest(scans->commit));
        scan_free(scans, scan);
    } else if (collides && key_decode(last, &parts) != OK) {
        scan->records_max += (uint32_t)count; /* A corrupt key cannot mark the end of a page. */
        read_afresh(scans, scan, UINT32_MAX);
    } else if (is_fresh && is_outdated(scans, scan, entries, count)) {
        read_afresh(scans, scan, read_size(scans));
    } else {
        if (collides) {
            end = scan->page.position + 1;
        }
        list_records(scans, scan, entries, end > scan->listing.end ? count : 0, end);
        if (is_fresh && !more && reads_on(scans, scan, count)) {
            scan->records_max -= (uint32_t)count;
            read_start(scans, scan, READ_SIZE_MIN);
        } else if (is_fresh) {
            respond(scans, scan, collides ? last : (struct bytes){0});
        } else if (scan->is_waiting) {
            resume(scans, scan);
        }
    }
}

/* Read `records_max` records from the end of the listing on, in place of any read in flight. */
static void read_start(struct key_scans *scans, struct local_scan *scan, uint32_t bytes_max)
{
    struct env *env = scans->env;
    uint8_t *first = arena_alloc(&env->step, KEY_PREFIX_SIZE);
    struct bytes to = {NULL, 0};

    scan->read_end = scan->page.position_end;
    uint64_t from = skip_empty(scans, scan, scan->listing.end);
    uint32_t slot_end = (uint32_t)((read_limit(scans, scan, from) + UINT32_MAX) >> 32);
    (void)map_remove(&scans->reads, scan->id);
    scan->id = env_next_id(env);
    (void)map_set(&scans->reads, scan->id, scan);
    scan->sequence = scans->commit->sequence;
    scan->start_ns = env->now.ns;
    listing_begin_read(&scan->listing);
    be16_set(first, (uint16_t)(from >> 32));
    first[2] = scan->database;
    be32_set(first + 3, (uint32_t)from);
    if (slot_end < SLOTS_COUNT) {
        to = key_at_slot(&env->step, slot_end);
    }
    /* An empty range is still read, so that the callback is always asynchronous. */
    bool nothing = from >= scan->read_end && to.size > 0;
    struct bytes begin = {first, KEY_PREFIX_SIZE};
    if (from == scan->page.position && scan->first.size > 0) {
        begin = scan->first;
    }
    range_scan_keys(env, (struct scan_waiter){on_read, scans, scan->id},
                    (struct scan_range){nothing ? to : begin, to, scan->records_max, bytes_max});
}

/* -- Requests. */

static void on_timer(void *context, struct timer *timer)
{
    struct local_scan *scan = CONTAINER_OF(timer, struct local_scan, timer);

    if (scan->is_waiting) {
        resume(context, scan);
    } else {
        scan_free(context, scan);
    }
}

static bool may_read_ahead(const struct message *message)
{
    return message->scan.after.size == 0 && message->scan.partitions_count == 0;
}

/* Return a kept scan that has read ahead for this request, or NULL. */
static struct local_scan *find_kept(struct key_scans *scans, const struct message *message)
{
    struct local_scan *outdated = NULL;

    LIST_FOR (link, &scans->kept) {
        struct local_scan *scan = CONTAINER_OF(link, struct local_scan, link);
        if (scan->is_waiting || scan->database != message->scan.database ||
            scan->skipped_types != message->scan.skipped_types ||
            scan->omits_absent != message->scan.omits_absent ||
            !bytes_equal(scan->pattern, message->scan.pattern)) {
            continue;
        }
        if (listing_covers(&scan->listing, message->scan.position)) {
            return scan;
        }
        if (scan->listing.served == message->scan.position) {
            outdated = scan;
        }
    }
    if (outdated != NULL) {
        scan_free(scans, outdated);
    }
    return NULL;
}

static struct local_scan *scan_new(struct key_scans *scans, const struct message *message)
{
    struct bytes pattern = message->scan.pattern, after = message->scan.after;
    struct local_scan *scan = mem_alloc_zero(1, sizeof(*scan) + pattern.size + after.size + 1);

    if (pattern.size > 0) {
        scan->pattern =
            (struct bytes){memcpy(scan->storage, pattern.data, pattern.size), pattern.size};
    }
    if (after.size > 0 && key_position(after) == message->scan.position) {
        /* A zero byte is appended, which gives the next possible key. */
        scan->first.data = memcpy(scan->storage + pattern.size, after.data, after.size);
        scan->first.size = after.size + 1;
    }
    if (message->scan.partitions_count > 0) {
        size_t size = message->scan.partitions_count * sizeof(uint16_t);
        scan->partitions.items = memcpy(mem_alloc(size), message->scan.partitions, size);
        scan->partitions.count = message->scan.partitions_count;
    }
    scan->database = message->scan.database;
    scan->skipped_types = message->scan.skipped_types;
    scan->omits_absent = message->scan.omits_absent;
    scan->timer = (struct timer){.fire = on_timer, .context = scans};
    scan->is_kept =
        message->scan.continues && may_read_ahead(message) && scans->kept_count < KEPT_MAX;
    scans->kept_count += scan->is_kept;
    list_push_back(scan->is_kept ? &scans->kept : &scans->unkept, &scan->link);
    listing_init(&scan->listing);
    return scan;
}

static void read_page(struct key_scans *scans, uint16_t from, const struct message *message)
{
    struct local_scan *kept = may_read_ahead(message) ? find_kept(scans, message) : NULL;
    struct local_scan *scan = kept != NULL ? kept : scan_new(scans, message);

    ASSERT(message->type == MESSAGE_SCAN);
    ASSERT(message->scan.position < message->scan.position_end);
    timer_cancel(scans->env->timers, &scan->timer);
    scan->is_waiting = true;
    scan->from = from;
    scan->reads_until_ns = scans->env->now.ns + BATCH_READS_MS * NS_PER_MS;
    scan->request = message->request;
    scan->page = (struct listing_request){
        .position = message->scan.position,
        .position_end = message->scan.position_end,
        .count_max = MIN(MAX(message->scan.count_max, (uint32_t)SCAN_COUNT_MIN), 1U << 16),
    };
    const struct listing *listing = &scan->listing;
    bool awaits_read =
        listing->is_reading && listing->changed >= listing->end &&
        (listing_ahead(listing) < scan->page.count_max || listing->end == scan->page.position);
    if (!awaits_read && (kept == NULL || from != QUORUM_MEMBER_NONE)) {
        respond(scans, scan, (struct bytes){0});
        return;
    }
    scan->span = tracer_suspend(&scans->env->tracer, "wait for read-ahead");
    if (!awaits_read) {
        timer_set(scans->env->timers, &scan->timer, scans->env->now.ns);
    }
}

static enum refuse_reason check_range(struct key_scans *scans, uint16_t from,
                                      const struct message *message, uint16_t *partition);

/* Return true if a peer's request has been refused. */
static bool refuses(struct key_scans *scans, uint16_t from, const struct message *message)
{
    struct message response = {.type = MESSAGE_SCAN_PAGE, .request = message->request};

    response.scan_page.reason = check_range(scans, from, message, &response.partition);
    if (response.scan_page.reason != 0) {
        send_message(scans->env, from, &response);
    }
    return response.scan_page.reason != 0;
}

static void on_unlocked(void *context, const struct lock_waiter *waiter)
{
    if (waiter->member == QUORUM_MEMBER_NONE ||
        !refuses(context, waiter->member, waiter->message)) {
        read_page(context, waiter->member, waiter->message);
    }
}

/* A scan waits for the locks in its range (rule 19 of model/txn_model.py), because a key that a
 * transaction has created may be in no record yet. */
static struct lock_filter awaited_locks(uint8_t database, uint64_t position, uint64_t position_end)
{
    return (struct lock_filter){.database = database,
                                .position = position,
                                .position_end = position_end,
                                .modes = LOCK_WRITE};
}

bool key_scan_is_blocked(const struct key_scans *scans, uint8_t database, uint64_t position,
                         uint64_t position_end)
{
    const struct lock_filter filter = awaited_locks(database, position, position_end);

    return locks_are_blocked(scans->locks, &filter, &(uint16_t){0});
}

static void read_when_unlocked(struct key_scans *scans, uint16_t from,
                               const struct message *message)
{
    const struct lock_filter filter =
        awaited_locks(message->scan.database, message->scan.position, message->scan.position_end);
    const struct lock_waiter waiter = {.on_released = on_unlocked,
                                       .context = scans,
                                       .member = from,
                                       .id = message->request,
                                       .message = message};

    if (MUTANT(txn_scan_no_wait) || !locks_wait(scans->locks, &filter, waiter)) {
        read_page(scans, from, message);
    }
}

void key_scan_request_page(struct key_scans *scans, uint16_t member, struct message *message,
                           uint64_t watch)
{
    range_watch_open(scans->protocol, watch, member);
    if (member == scans->env->options.self) {
        read_when_unlocked(scans, QUORUM_MEMBER_NONE, message);
    } else {
        send_message(scans->env, member, message);
    }
}

/* -- Writes. */

static void note_write(struct key_scans *scans, struct bytes key)
{
    LIST_FOR (link, &scans->kept) {
        struct local_scan *scan = CONTAINER_OF(link, struct local_scan, link);
        if (!key_has_slot(key) || key_is_range_tombstone(key)) {
            listing_on_flush(&scan->listing);
        } else if (key_database(key) == scan->database) {
            listing_on_write(&scan->listing, key_position(key));
        }
    }
}

static void on_change(void *context, struct bytes key, const struct object *before,
                      const struct object *after)
{
    struct key_scans *scans = context;

    (void)before;
    note_write(scans, key);
    if (object_is_empty(after) && ++scans->removed_count == EMPTY_RUN_REMOVALS) {
        scans->removed_count = 0;
        scans->empty_run_slots = EMPTY_RUN_SLOTS_MIN;
    }
}

static void on_discard(void *context, struct bytes key, const struct object *cached)
{
    (void)cached;
    note_write(context, key);
}

/* A drop or a fill replaces the records of a partition without a change of each. */
static void on_rebuilt(void *context, uint16_t partition)
{
    struct key_scans *scans = context;

    (void)partition;
    LIST_FOR (link, &scans->kept) {
        listing_on_flush(&CONTAINER_OF(link, struct local_scan, link)->listing);
    }
}

void local_scans_init(struct key_scans *scans)
{
    map_init(&scans->reads);
    list_init(&scans->kept);
    list_init(&scans->unkept);
    scans->empty_run_slots = EMPTY_RUN_SLOTS_MIN;
    vnodes_observe(scans->vnodes, (struct vnode_observer){.context = scans,
                                                          .on_change = on_change,
                                                          .on_discard = on_discard,
                                                          .on_rebuilt = on_rebuilt});
}

void local_scans_release(struct key_scans *scans)
{
    struct list *lists[] = {&scans->kept, &scans->unkept};

    for (size_t i = 0; i < ARRAY_COUNT(lists); i++) {
        LIST_FOR_SAFE (link, next, lists[i]) {
            scan_free(scans, CONTAINER_OF(link, struct local_scan, link));
        }
    }
    map_release(&scans->reads);
}

/* -- Placement. */

uint16_t key_scan_newest_partition(const struct key_scans *scans, uint64_t position,
                                   uint64_t position_end)
{
    const struct env *env = scans->env;
    uint32_t partitions = env->options.partitions_count;
    uint32_t newest = slot_partition((uint16_t)(position >> 32), partitions);
    uint32_t last = slot_partition((uint16_t)((position_end - 1) >> 32), partitions);

    ASSERT(position < position_end);
    for (uint32_t p = newest + 1; p <= last; p++) {
        if (env->replicas[p].epoch > env->replicas[newest].epoch) {
            newest = p;
        }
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
    const struct scan_partitions requested = {message->scan.partitions,
                                              message->scan.partitions_count};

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
    enum refuse_reason reason = check_partitions(scans, requested, message->scan.position,
                                                 message->scan.position_end, partition);
    if (reason != 0) {
        return reason;
    }
    *partition = (uint16_t)first;
    return key_scan_is_blocked(scans, message->scan.database, message->scan.position,
                               message->scan.position_end)
               ? REFUSE_BLOCKED
               : 0;
}

void key_scan_on_request(struct key_scans *scans, uint16_t from, const struct message *message)
{
    uint64_t limit = (uint64_t)SLOTS_COUNT << 32;

    if (message->scan.position >= message->scan.position_end ||
        message->scan.position_end > limit) {
        return;
    }
    for (uint32_t i = 0; i < message->scan.partitions_count; i++) {
        const uint16_t *partitions = message->scan.partitions;
        if (partitions[i] >= scans->env->options.partitions_count ||
            (i > 0 && partitions[i] <= partitions[i - 1])) {
            return;
        }
    }
    if (!refuses(scans, from, message)) {
        read_when_unlocked(scans, from, message);
    }
}

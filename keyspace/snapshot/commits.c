#include "keyspace/snapshot/commits.h"

#include "base/map.h"
#include "quorum/record/key.h"
#include "txn/commit/log.h"
#include "txn/commit/receipts.h"

#include <stdlib.h>

enum { ARENA_BLOCK_SIZE = 64 * 1024 };

/* An attempt that has locks in some source. */
struct attempt {
    const struct attempt_header *header;
    const struct snapshot_entry **entries; /* By source; NULL if it has none. */
    bool has_committed;
    struct map items;  /* The writes that have been read, by index. */
    struct map values; /* The struct bytes that the logs have for items without a payload. */
};

/* The state of snapshot_commits_load. */
struct load {
    struct snapshot_commits *commits;
    const struct snapshot_sources *sources;
    struct snapshot_io io;
    struct map attempts; /* By attempt_id_key. */
    struct arena arena;  /* The memory of the attempts. */
};

static struct attempt *attempt_of(const struct load *load, struct attempt_id id)
{
    return map_get(&load->attempts, attempt_id_key(id));
}

static void add_attempts(struct load *load, unsigned source)
{
    const struct snapshot_entry *entries = load->sources->descriptions[source].entries;
    size_t count = load->sources->descriptions[source].entries_count;

    for (size_t i = 0; i < count; i++) {
        if (entries[i].header != NULL && attempt_of(load, entries[i].id) == NULL) {
            struct attempt *attempt = arena_alloc_zero(&load->arena, sizeof(*attempt));
            attempt->header = entries[i].header;
            attempt->entries =
                arena_alloc_zero(&load->arena, load->sources->count * sizeof(*attempt->entries));
            map_init(&attempt->items);
            map_init(&attempt->values);
            (void)map_set(&load->attempts, attempt_id_key(entries[i].id), attempt);
        }
    }
}

static void add_entries(struct load *load, unsigned source)
{
    const struct snapshot_entry *entries = load->sources->descriptions[source].entries;
    size_t count = load->sources->descriptions[source].entries_count;

    for (size_t i = 0; i < count; i++) {
        struct attempt *attempt = attempt_of(load, entries[i].id);
        if (attempt != NULL) {
            attempt->entries[source] = &entries[i];
        }
    }
}

/* -- Deciding each attempt from all copies (rule 3 of model/snapshot_model.py). */

static bool is_voter(const struct snapshot_description *copy, const struct attempt_header *header,
                     const struct attempt_group *group)
{
    int index = attempt_voter_index(header, copy->member);

    return index >= 0 && attempt_group_has(group, (unsigned)index);
}

/* Return true if the member has copied one of the attempt's partitions since the attempt began, in
 * a move or after losing its log. The sources of that copy have waited for their locks and handed
 * over their commits, but not their aborts. If the member knows of no commit, there will thus be
 * none, whatever votes other members still hold. This is the answer of a successor (rule 13 of
 * model/txn_model.py). */
static bool is_successor(const struct snapshot_description *copy,
                         const struct attempt_header *header)
{
    int index = attempt_voter_index(header, copy->member);
    bool has_lost_log = index >= 0 && (header->voters[index].store_epoch < copy->log_epoch ||
                                       header->voters[index].admitted != copy->admitted);

    for (unsigned i = 0; i < header->groups_count && copy->partitions_count > 0; i++) {
        const struct attempt_group *group = &header->groups[i];
        uint64_t copied_epoch = copy->partitions[group->partition].copied_epoch;
        if (copied_epoch > group->epoch ||
            (copied_epoch == group->epoch && has_lost_log && is_voter(copy, header, group))) {
            return true;
        }
    }
    return false;
}

/* Return true if every usable copy that is a voter has said yes. */
static bool is_unanimous(const struct snapshot_sources *sources, const struct attempt *attempt)
{
    const struct attempt_header *header = attempt->header;

    for (unsigned i = 0; i < header->groups_count; i++) {
        const struct attempt_group *group = &header->groups[i];
        const struct snapshot_copies copies = snapshot_sources_copies(sources, group->partition);
        for (unsigned j = 0; j < copies.count; j++) {
            unsigned source = copies.items[j].source;
            const struct snapshot_entry *entry = attempt->entries[source];
            if (is_voter(&sources->descriptions[source], header, group) &&
                (entry == NULL || !entry->has_yes)) {
                return false;
            }
        }
    }
    return true;
}

static bool has_committed(const struct snapshot_sources *sources, const struct attempt *attempt)
{
    const struct snapshot_entry *highest = NULL;
    bool has_aborted = false;

    for (unsigned i = 0; i < sources->count; i++) {
        const struct snapshot_entry *entry = attempt->entries[i];
        enum txn_verdict outcome = entry != NULL ? entry->outcome : TXN_UNDECIDED;
        if (outcome == TXN_COMMIT) {
            return true;
        }
        has_aborted |= outcome == TXN_ABORT;
        has_aborted |= is_successor(&sources->descriptions[i], attempt->header);
        if (entry != NULL && entry->accepted != TXN_UNDECIDED &&
            (highest == NULL || entry->accepted_ballot > highest->accepted_ballot)) {
            highest = entry;
        }
    }
    if (has_aborted) {
        return false;
    }
    /* Nobody knows the outcome, but the client may have been told of a commit: after a quorum has
     * accepted it, or after all voters have said yes. The snapshot must then have the writes. */
    if (highest != NULL) {
        return highest->accepted == TXN_COMMIT;
    }
    return !attempt->header->is_two_round && is_unanimous(sources, attempt);
}

/* -- Reading the writes of committed attempts (rule 4 of model/snapshot_model.py). */

/* Return true if the attempt has committed, and the source still has its locks. */
static bool must_apply(const struct attempt *attempt, unsigned source)
{
    return attempt != NULL && attempt->has_committed && attempt->entries[source] != NULL &&
           attempt->entries[source]->segments.size > 0;
}

/* Return false if the member has left or copied the partition since the attempt. It may then have
 * missed a later delete of the key, which its locked write would undo. */
static bool still_replicates(const struct snapshot_description *copy,
                             const struct attempt_group *group)
{
    const struct snapshot_partition *state = &copy->partitions[group->partition];
    const struct replica_set *authoritative = state->old.count > 0 ? &state->old : &state->new;

    return state->epoch <= group->epoch || (replica_set_index(authoritative, copy->member) >= 0 &&
                                            state->copied_epoch <= group->epoch);
}

static void add_write(struct load *load, unsigned source, struct attempt *attempt,
                      const struct attempt_item *it)
{
    struct arena *arena = &load->commits->arena;
    struct attempt_item *item = map_get(&attempt->items, it->index);

    if (item == NULL) {
        item = arena_copy(arena, it, sizeof(*it));
        item->key = arena_copy_bytes(arena, it->key);
        item->replaced = arena_copy_bytes(arena, it->replaced);
        item->version.payload = arena_copy_bytes(arena, it->version.payload);
        (void)map_set(&attempt->items, it->index, item);
    }
    const struct snapshot_write write = {item, source};
    buf_put(&load->commits->writes, &write, sizeof(write));
}

static bool read_value(struct load *load, struct attempt *attempt, struct reader in)
{
    uint32_t index = (uint32_t)reader_varint(&in);
    struct bytes payload =
        arena_copy_bytes(&load->commits->arena, reader_bytes(&in, reader_left(&in)));

    if (!in.failed) {
        (void)map_set(&attempt->values, index, arena_copy(&load->arena, &payload, sizeof(payload)));
    }
    return !in.failed;
}

/* Give the items the values that any source has copied into its log (txn/commit/kept_value.h). */
static void complete_items(const struct attempt *attempt)
{
    MAP_FOR (i, &attempt->items) {
        struct attempt_item *item = attempt->items.slots[i].value;
        const struct bytes *payload = map_get(&attempt->values, item->index);
        if (payload != NULL) {
            version_share_payload(&item->version, &(struct version){.payload = *payload});
        }
    }
}

/* Read a slot of the log, as txn/commit/entry.h describes it. Return false if it is malformed. A
 * segment is shared by many attempts, so it may have parts that the source has already applied.
 * They are skipped, because they would bring back the keys that were deleted since. */
static bool read_slot(struct load *load, unsigned source, struct reader in)
{
    uint8_t kind = reader_u8(&in);

    if (kind != TXN_LOG_PART && kind != TXN_LOG_VALUE) {
        return !in.failed;
    }
    struct attempt *attempt = attempt_of(load, attempt_id_decode(&in));
    if (!must_apply(attempt, source)) {
        return !in.failed;
    }
    if (kind == TXN_LOG_VALUE) {
        return read_value(load, attempt, in);
    }
    const struct attempt_header *header = attempt->header;
    (void)reader_varint(&in); /* The number of the part. */
    for (uint64_t left = reader_varint(&in); left > 0; left--) {
        struct attempt_item it;
        if (!attempt_item_decode(&in, &it) || it.group >= header->groups_count) {
            return false;
        }
        if (it.writes && !key_is_job(it.key) &&
            still_replicates(&load->sources->descriptions[source], &header->groups[it.group])) {
            add_write(load, source, attempt, &it);
        }
    }
    return reader_done(&in);
}

static bool read_segment(struct load *load, unsigned source, uint64_t number)
{
    uint8_t name[TXN_LOG_NAME_SIZE];
    struct bytes segment = {NULL, 0};
    struct arena arena;

    arena_init(&arena, ARENA_BLOCK_SIZE);
    load->io.send(
        load->io.context, source,
        &(struct snapshot_request){.action = SNAPSHOT_GET, .key = txn_log_name(number, name)});
    bool is_ok = load->io.receive(load->io.context, source, &arena, &segment) && segment.size > 0;
    for (struct reader in = reader_of(segment); is_ok && reader_left(&in) > 0;) {
        is_ok = read_slot(load, source, reader_of(reader_sized(&in)));
    }
    arena_release(&arena);
    return is_ok;
}

/* Read each segment once that has a part to apply. Return false if the source cannot supply one. */
static bool read_log(struct load *load, unsigned source)
{
    const struct snapshot_entry *entries = load->sources->descriptions[source].entries;
    size_t count = load->sources->descriptions[source].entries_count;
    struct map seen;
    bool is_ok = true;

    map_init(&seen);
    for (size_t i = 0; i < count && is_ok; i++) {
        struct attempt *attempt = attempt_of(load, entries[i].id);
        struct reader in = reader_of(entries[i].segments);
        while (is_ok && must_apply(attempt, source) && reader_left(&in) > 0) {
            uint64_t number = reader_be64(&in);
            is_ok = map_set(&seen, number, attempt) != NULL || read_segment(load, source, number);
        }
    }
    map_release(&seen);
    return is_ok;
}

static int compare_writes(const void *a, const void *b)
{
    return bytes_compare(((const struct snapshot_write *)a)->item->key,
                         ((const struct snapshot_write *)b)->item->key);
}

static size_t writes_count(const struct snapshot_commits *commits)
{
    return commits->writes.size / sizeof(struct snapshot_write);
}

void snapshot_commits_load(struct snapshot_commits *commits, struct snapshot_sources *sources,
                           struct snapshot_io io)
{
    struct load load = {.commits = commits, .sources = sources, .io = io};

    buf_init(&commits->writes, SIZE_MAX);
    arena_init(&commits->arena, ARENA_BLOCK_SIZE);
    map_init(&load.attempts);
    arena_init(&load.arena, ARENA_BLOCK_SIZE);
    for (unsigned i = 0; i < sources->count; i++) {
        add_attempts(&load, i);
    }
    for (unsigned i = 0; i < sources->count; i++) {
        add_entries(&load, i);
    }
    MAP_FOR (i, &load.attempts) {
        struct attempt *attempt = load.attempts.slots[i].value;
        attempt->has_committed = has_committed(sources, attempt);
    }
    for (unsigned i = 0; i < sources->count; i++) {
        /* A source whose log cannot be read lacks committed writes. If it counted toward a quorum,
         * the snapshot could have only a part of a transaction. */
        if (!read_log(&load, i)) {
            snapshot_sources_exclude(sources, i);
        }
    }
    if (writes_count(commits) > 0) {
        qsort(commits->writes.data, writes_count(commits), sizeof(struct snapshot_write),
              compare_writes);
    }
    MAP_FOR (i, &load.attempts) {
        struct attempt *attempt = load.attempts.slots[i].value;
        complete_items(attempt);
        map_release(&attempt->items);
        map_release(&attempt->values);
    }
    map_release(&load.attempts);
    arena_release(&load.arena);
}

void snapshot_commits_release(struct snapshot_commits *commits)
{
    buf_release(&commits->writes);
    arena_release(&commits->arena);
}

/* -- Finding the writes. */

static const struct snapshot_write *write_at(const struct snapshot_commits *commits, size_t index)
{
    return (const struct snapshot_write *)(const void *)commits->writes.data + index;
}

/* Return the index of the first write whose key is not below `key`. */
static size_t lower_bound(const struct snapshot_commits *commits, struct bytes key)
{
    size_t low = 0, high = writes_count(commits);

    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (bytes_compare(write_at(commits, middle)->item->key, key) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

void snapshot_commits_find(const struct snapshot_commits *commits, struct bytes key,
                           struct snapshot_copies *copies)
{
    for (unsigned i = 0; i < copies->count; i++) {
        copies->items[i].locked = NULL;
    }
    for (size_t at = lower_bound(commits, key);
         at < writes_count(commits) && bytes_equal(write_at(commits, at)->item->key, key); at++) {
        for (unsigned i = 0; i < copies->count; i++) {
            if (copies->items[i].source == write_at(commits, at)->source) {
                copies->items[i].locked = write_at(commits, at)->item;
            }
        }
    }
}

struct snapshot_commits_cursor snapshot_commits_seek(const struct snapshot_commits *commits,
                                                     struct bytes from, struct bytes end)
{
    struct snapshot_commits_cursor cursor = {
        .commits = commits, .index = lower_bound(commits, from), .end = end};

    snapshot_commits_advance(&cursor);
    return cursor;
}

void snapshot_commits_advance(struct snapshot_commits_cursor *cursor)
{
    for (; cursor->index < writes_count(cursor->commits); cursor->index++) {
        struct bytes key = write_at(cursor->commits, cursor->index)->item->key;
        if (bytes_compare(key, cursor->end) >= 0) {
            break;
        }
        if (!bytes_equal(key, cursor->key)) {
            cursor->key = key;
            return;
        }
    }
    cursor->key = cursor->end;
}

#include "tests/lib/fakes/memory.h"

#include <string.h>

#include "base/list.h"
#include "base/prefix_filter.h"
#include "base/prng.h"
#include "tests/lib/fakes/memory_table.h"

enum { OPERATIONS_FIRST = 8, SCAN_ENTRIES_FIRST = 32, LOAD_FILE_KEYS = 3 };

/* One put or delete of a batch, with its undo information. */
struct memory_operation {
    enum storage_family family;
    bool is_delete;
    struct memory_record *record; /* Holds only the key for a delete. */
    struct memory_record *before; /* The replaced record; NULL if none, or not yet applied. */
};

/* An open batch, which becomes a journal entry when it is committed. */
struct memory_commit {
    struct list link;
    size_t count, capacity;
    struct memory_operation operations[];
};

struct memory_faults {
    uint64_t read_in, commit_in, sync_in; /* Calls until the failure; 0 if disarmed. */
    enum err read_err;
    struct prng *miss_prng;
    uint64_t miss_one_in;
};

struct memory {
    struct storage storage;
    struct memory_table tables[STORAGE_FAMILIES_COUNT];
    struct list journal; /* Oldest first: the synced commits, then the unsynced ones. */
    uint64_t synced_count, unsynced_count;
    uint64_t history_max;
    struct memory_commit *batch;  /* The open batch, or NULL. */
    struct memory_commit *failed; /* The batch whose commit failed. A crash may still keep it. */
    const char *failure;          /* The message for storage_failure. */
    bool is_failed;               /* A commit or sync has failed. */
    bool is_down;                 /* Between memory_crash and memory_reopen. */
    struct memory_faults faults;
    struct storage_stats stats;
    struct memory_table loads[STORAGE_LOADS_MAX]; /* The entries that are not in the store yet. */
    /* A copy of STORAGE_DATA for each snapshot of a fill. The other snapshots have no effect. */
    struct memory_table snapshots[STORAGE_FILL_SNAPSHOTS_MAX];
};

static struct memory *memory_of(struct storage *storage)
{
    return CONTAINER_OF(storage, struct memory, storage);
}

static void memory_apply(struct memory *memory, struct memory_commit *commit)
{
    for (size_t i = 0; i < commit->count; i++) {
        struct memory_operation *operation = &commit->operations[i];
        struct memory_table *table = &memory->tables[operation->family];
        ASSERT(operation->before == NULL);
        operation->before = operation->is_delete
                                ? memory_table_remove(table, memory_record_key(operation->record))
                                : memory_table_set(table, operation->record);
    }
}

/* Undo `commit`, which must be the last one applied. The commit can be applied again. */
static void memory_revert(struct memory *memory, struct memory_commit *commit)
{
    for (size_t i = commit->count; i-- > 0;) {
        struct memory_operation *operation = &commit->operations[i];
        struct memory_table *table = &memory->tables[operation->family];
        struct memory_record *after =
            operation->before != NULL
                ? memory_table_set(table, operation->before)
                : memory_table_remove(table, memory_record_key(operation->record));
        ASSERT(after == (operation->is_delete ? NULL : operation->record));
        operation->before = NULL;
    }
}

/* Free a commit that is not applied. NULL is allowed. */
static void memory_drop(struct memory_commit *commit)
{
    if (commit == NULL) {
        return;
    }
    for (size_t i = 0; i < commit->count; i++) {
        mem_free(commit->operations[i].record);
    }
    mem_free(commit);
}

/* Drop the undo information of all but the newest history_max synced commits. */
static void memory_trim(struct memory *memory)
{
    while (memory->synced_count > memory->history_max) {
        struct memory_commit *commit =
            CONTAINER_OF(memory->journal.next, struct memory_commit, link);
        for (size_t i = 0; i < commit->count; i++) {
            mem_free(commit->operations[i].before);
            if (commit->operations[i].is_delete) {
                mem_free(commit->operations[i].record);
            }
        }
        list_remove(&commit->link);
        mem_free(commit);
        memory->synced_count--;
    }
}

static void batch_add(struct memory *memory, enum storage_family family, bool is_delete,
                      struct memory_record *record)
{
    struct memory_commit *batch = memory->batch;

    ASSERT(!memory->is_down);
    if (batch == NULL || batch->count == batch->capacity) {
        size_t capacity = batch == NULL ? OPERATIONS_FIRST : batch->capacity * 2;
        size_t size = sizeof(*batch) + capacity * sizeof(batch->operations[0]);
        size_t held = batch == NULL ? 0 : batch->count;
        batch = mem_resize(batch, size);
        batch->count = held;
        batch->capacity = capacity;
        memory->batch = batch;
    }
    batch->operations[batch->count++] = (struct memory_operation){
        .family = family, .is_delete = is_delete, .record = record, .before = NULL};
}

static void put(struct storage *storage, enum storage_family family, struct bytes key,
                struct bytes value)
{
    struct memory *memory = memory_of(storage);
    batch_add(memory, family, false, memory_record_new(key, value));
    memory->stats.puts++;
}

static void del(struct storage *storage, enum storage_family family, struct bytes key)
{
    struct memory *memory = memory_of(storage);
    batch_add(memory, family, true, memory_record_new(key, (struct bytes){0}));
    memory->stats.deletes++;
}

/* Count down to an injected fault. Return true for the one call that must fail. */
static bool fires(uint64_t *calls_left)
{
    return *calls_left > 0 && --*calls_left == 0;
}

static uint64_t commit_size(const struct memory_commit *commit)
{
    uint64_t size = 0;
    for (size_t i = 0; i < commit->count; i++) {
        const struct memory_record *record = commit->operations[i].record;
        size += (uint64_t)record->key_size + record->value_size;
    }
    return size;
}

static enum err commit(struct storage *storage)
{
    struct memory *memory = memory_of(storage);
    struct memory_commit *batch = memory->batch;

    ASSERT(!memory->is_down);
    memory->batch = NULL;
    if (memory->is_failed) {
        memory_drop(batch);
        return ERR_IO;
    }
    if (batch == NULL) {
        return OK;
    }
    if (fires(&memory->faults.commit_in)) {
        ASSERT(memory->failed == NULL);
        memory->failed = batch;
        memory->failure = "commit: injected failure";
        memory->is_failed = true;
        return ERR_IO;
    }
    memory_apply(memory, batch);
    list_push_back(&memory->journal, &batch->link);
    memory->unsynced_count++;
    memory->stats.commits++;
    memory->stats.commit_bytes += commit_size(batch);
    return OK;
}

enum err memory_sync_oldest(struct storage *storage, uint64_t count)
{
    struct memory *memory = memory_of(storage);

    ASSERT(!memory->is_down);
    ASSERT(count <= memory->unsynced_count);
    if (memory->is_failed) {
        return ERR_IO;
    }
    if (fires(&memory->faults.sync_in)) {
        memory->failure = "sync: injected failure";
        memory->is_failed = true;
        return ERR_IO;
    }
    memory->synced_count += count;
    memory->unsynced_count -= count;
    memory_trim(memory);
    memory->stats.syncs++;
    return OK;
}

static enum err sync(struct storage *storage)
{
    return memory_sync_oldest(storage, memory_unsynced(storage));
}

static enum err read_fault(struct memory *memory)
{
    if (!fires(&memory->faults.read_in)) {
        return OK;
    }
    if (!memory->is_failed) {
        memory->failure = "read: injected failure";
    }
    return memory->faults.read_err;
}

static enum err get(struct storage *storage, enum storage_family family, struct bytes key,
                    enum storage_tier tier, struct buf *value)
{
    struct memory *memory = memory_of(storage);

    ASSERT(!memory->is_down);
    memory->stats.gets++;
    if (tier == STORAGE_TIER_MEMORY && memory->faults.miss_prng != NULL &&
        prng_chance(memory->faults.miss_prng, memory->faults.miss_one_in)) {
        memory->stats.gets_missed_memory++;
        return ERR_WOULD_BLOCK;
    }
    enum err err = read_fault(memory);
    if (err != OK) {
        return err;
    }
    const struct memory_record *record = memory_table_get(&memory->tables[family], key);
    if (record == NULL || record->is_lost) {
        return ERR_NOT_FOUND;
    }
    if (record->is_unreadable) {
        return ERR_CORRUPT;
    }
    struct bytes bytes = memory_record_value(record);
    return buf_append(value, bytes.data, bytes.size);
}

static void get_many(struct storage *storage, enum storage_family family,
                     struct storage_read *reads, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        reads[i].err = get(storage, family, reads[i].key, STORAGE_TIER_ALL, &reads[i].value);
    }
}

/* Return whether `record` is beyond the end of the range. */
static bool is_past(const struct storage_range *range, const struct memory_record *record)
{
    return record == NULL ||
           (range->to.size > 0 && bytes_compare(memory_record_key(record), range->to) >= 0);
}

static struct storage_entry *entries_grow(struct arena *arena, struct storage_entry *old,
                                          size_t count, size_t *capacity)
{
    *capacity = MAX((size_t)SCAN_ENTRIES_FIRST, *capacity * 2);
    struct storage_entry *entries = ARENA_ARRAY(arena, struct storage_entry, *capacity);
    if (count > 0) {
        memcpy(entries, old, count * sizeof(*entries));
    }
    return entries;
}

/* Move `place` to the next record that the filter selects, and return that record or NULL. */
static const struct memory_record *find_selected(const struct memory_table *table,
                                                 struct memory_place *place,
                                                 struct prefix_filter *filter)
{
    for (const struct memory_record *record; (record = memory_table_at(table, *place)) != NULL;) {
        enum prefix_match match = prefix_filter_test(filter, memory_record_key(record));
        if (match != PREFIX_IS_AHEAD) {
            return match == PREFIX_MATCHES ? record : NULL;
        }
        *place = memory_table_seek(table, filter->prefix);
    }
    return NULL;
}

static const struct memory_table *table_of(const struct memory *memory,
                                           const struct storage_range *range)
{
    return range->snapshot > STORAGE_SNAPSHOTS_MAX
               ? &memory->snapshots[range->snapshot - STORAGE_SNAPSHOTS_MAX - 1]
               : &memory->tables[range->family];
}

/* Append the separate payload of `entry`, as a scan of `range` does. Return its record, or NULL. */
static const struct memory_record *append_payload(const struct memory *memory,
                                                  const struct storage_range *range,
                                                  struct storage_entry *entry, struct arena *arena)
{
    struct bytes key = storage_payload_key(range, entry, arena);
    const struct memory_record *payload =
        key.size > 0 ? memory_table_get(table_of(memory, range), key) : NULL;

    if (payload != NULL && !payload->is_lost) {
        storage_append_payload(entry, memory_record_value(payload), arena);
    }
    return payload;
}

static enum err scan(struct storage *storage, const struct storage_range *range,
                     struct arena *arena, struct storage_entry **entries, size_t *entries_count,
                     bool *more)
{
    struct memory *memory = memory_of(storage);
    const struct memory_table *table = table_of(memory, range);
    struct storage_entry *found = NULL;
    size_t count = 0, capacity = 0, bytes = 0;

    ASSERT(!memory->is_down);
    memory->stats.scans++;
    enum err err = read_fault(memory);
    if (err != OK) {
        return err;
    }
    struct prefix_filter filter = prefix_filter_of(range->prefixes);
    struct memory_place place = memory_table_seek(table, range->from);
    const struct memory_record *record = find_selected(table, &place, &filter);
    while (!is_past(range, record) && count < range->entries_max && bytes <= range->bytes_max) {
        if (record->is_lost) {
            memory_table_next(table, &place);
            record = find_selected(table, &place, &filter);
            continue;
        }
        if (count == capacity) {
            found = entries_grow(arena, found, count, &capacity);
        }
        found[count++] = (struct storage_entry){
            .key = arena_copy_bytes(arena, memory_record_key(record)),
            .value = arena_copy_bytes(arena, memory_record_value(record)),
        };
        const struct memory_record *payload =
            append_payload(memory, range, &found[count - 1], arena);
        if (record->is_unreadable || (payload != NULL && payload->is_unreadable)) {
            found[count - 1].value =
                (struct bytes){NULL, 0}; /* The entry is the end of the unreadable range. */
            *entries = found;
            *entries_count = count;
            *more = true;
            return ERR_CORRUPT;
        }
        bytes += record->key_size + found[count - 1].value.size;
        uint8_t next[STORAGE_SKIP_SIZE];
        if (storage_skips_after(range, memory_record_key(record), next)) {
            place = memory_table_seek(table, (struct bytes){next, sizeof(next)});
        } else {
            memory_table_next(table, &place);
        }
        record = find_selected(table, &place, &filter);
    }
    *entries = found;
    *entries_count = count;
    *more = !is_past(range, record);
    return OK;
}

/* The deletions are a commit of their own, and need no compaction. */
static enum storage_dropped drop(struct storage *storage, const struct storage_drop *slots)
{
    struct memory *memory = memory_of(storage);
    const struct memory_table *table = &memory->tables[STORAGE_DATA];
    struct memory_commit *open = memory->batch;

    memory->batch = NULL;
    for (size_t i = 0; i < table->chunks_count && !slots->only_checks; i++) {
        for (size_t j = 0; j < table->chunks[i]->count; j++) {
            struct bytes key = memory_record_key(table->chunks[i]->entries[j].record);
            if (memory_is_dropped(slots, key)) {
                del(storage, STORAGE_DATA, key);
            }
        }
    }
    enum err err = commit(storage);
    memory->batch = open;
    return err == OK ? STORAGE_DROP_CLEAR : STORAGE_DROP_FAILED;
}

/* Add copies of the records of `from` to `to`, which has none of their keys. */
static void copy_table(struct memory_table *to, const struct memory_table *from)
{
    for (size_t i = 0; i < from->chunks_count; i++) {
        for (size_t j = 0; j < from->chunks[i]->count; j++) {
            const struct memory_record *record = from->chunks[i]->entries[j].record;
            struct memory_record *copy =
                memory_record_new(memory_record_key(record), memory_record_value(record));
            copy->is_unreadable = record->is_unreadable;
            copy->is_lost = record->is_lost;
            struct memory_record *replaced = memory_table_set(to, copy);
            ASSERT(replaced == NULL);
        }
    }
}

static bool has_any_key(const struct memory_table *table, const struct memory_table *keys)
{
    for (size_t i = 0; i < keys->chunks_count; i++) {
        for (size_t j = 0; j < keys->chunks[i]->count; j++) {
            if (memory_table_get(table, memory_record_key(keys->chunks[i]->entries[j].record))) {
                return true;
            }
        }
    }
    return false;
}

/* The entries enter the store in small groups, and no crash removes them. The history of synced
 * commits ends there, because it may have deletions of the same keys. */
static enum err load(struct storage *storage, const struct storage_load *part, bool *is_behind)
{
    struct memory *memory = memory_of(storage);
    struct memory_table *pending = &memory->loads[part->number];
    uint64_t history_max = memory->history_max;

    ASSERT(!memory->is_down);
    *is_behind = false;
    if (part->is_first) {
        memory_table_clear(pending);
    }
    for (size_t i = 0; i < part->entries_count; i++) {
        const struct storage_entry *entry = &part->entries[i];
        mem_free(memory_table_set(pending, memory_record_new(entry->key, entry->value)));
    }
    if (pending->keys == 0 || (!part->is_last && pending->keys < LOAD_FILE_KEYS)) {
        return OK;
    }
    bool fails = memory->is_failed || has_any_key(&memory->tables[STORAGE_DATA], pending);
    if (!fails) {
        copy_table(&memory->tables[STORAGE_DATA], pending);
        memory_keep_history(storage, 0);
        memory_keep_history(storage, history_max);
    }
    memory_table_clear(pending);
    return fails ? ERR_IO : OK;
}

static void set_snapshot(struct storage *storage, uint32_t number, bool is_held)
{
    struct memory *memory = memory_of(storage);

    if (number <= STORAGE_SNAPSHOTS_MAX) {
        return;
    }
    struct memory_table *snapshot = &memory->snapshots[number - STORAGE_SNAPSHOTS_MAX - 1];
    memory_table_clear(snapshot);
    if (is_held) {
        copy_table(snapshot, &memory->tables[STORAGE_DATA]);
    }
}

static void stats(struct storage *storage, struct storage_stats *out)
{
    struct memory *memory = memory_of(storage);

    *out = memory->stats;
    for (size_t i = 0; i < STORAGE_FAMILIES_COUNT; i++) {
        out->disk_bytes += memory->tables[i].bytes;
    }
    out->memory_bytes = out->disk_bytes;
}

static const char *failure(struct storage *storage)
{
    return memory_of(storage)->failure;
}

static void memory_close(struct storage *storage)
{
    memory_wipe(storage);
    mem_free(memory_of(storage));
}

static const struct storage_functions memory_functions = {
    .get = get,
    .get_many = get_many,
    .put = put,
    .del = del,
    .commit = commit,
    .sync = sync,
    .scan = scan,
    .drop = drop,
    .load = load,
    .set_snapshot = set_snapshot,
    .stats = stats,
    .failure = failure,
    .close = memory_close,
};

struct storage *memory_new(void)
{
    struct memory *memory = mem_alloc_zero(1, sizeof(*memory));
    memory->storage.functions = &memory_functions;
    list_init(&memory->journal);
    memory_reopen(&memory->storage);
    return &memory->storage;
}

/* -- Crashes and fault injection. */

static const struct memory *memory_of_const(const struct storage *storage)
{
    return CONTAINER_OF(storage, const struct memory, storage);
}

static struct memory_commit *revert_newest(struct memory *memory)
{
    ASSERT(!list_empty(&memory->journal));
    struct memory_commit *commit = CONTAINER_OF(memory->journal.prev, struct memory_commit, link);
    list_remove(&commit->link);
    memory_revert(memory, commit);
    return commit;
}

static void undo_newest(struct memory *memory)
{
    memory_drop(revert_newest(memory));
}

/* Apply the batch whose commit failed, as if it had reached the disk anyway. */
static void keep_failed(struct memory *memory)
{
    memory_apply(memory, memory->failed);
    list_push_back(&memory->journal, &memory->failed->link);
    memory->failed = NULL;
    memory->unsynced_count++;
}

static uint64_t commits_to_keep(const struct memory *memory, enum memory_crash how, uint64_t random)
{
    switch (how) {
    case MEMORY_CRASH_PROCESS:
        return memory->unsynced_count;
    case MEMORY_CRASH_PREFIX:
        return random % (memory->unsynced_count + (memory->failed != NULL ? 1 : 0) + 1);
    case MEMORY_CRASH_POWER:
    case MEMORY_CRASH_LOST_SYNC:
        break;
    }
    return 0;
}

struct memory_loss memory_crash(struct storage *storage, enum memory_crash how, uint64_t random)
{
    struct memory *memory = memory_of(storage);
    struct memory_loss loss = {0};

    memory_drop(memory->batch);
    memory->batch = NULL;
    loss.kept = commits_to_keep(memory, how, random);
    if (loss.kept > memory->unsynced_count) {
        keep_failed(memory);
    }
    memory_drop(memory->failed);
    memory->failed = NULL;
    while (memory->unsynced_count > loss.kept) {
        undo_newest(memory);
        memory->unsynced_count--;
        loss.lost++;
    }
    if (how == MEMORY_CRASH_LOST_SYNC && memory->synced_count > 0) {
        for (uint64_t left = 1 + random % memory->synced_count; left > 0; left--) {
            undo_newest(memory);
            memory->synced_count--;
            loss.lost_synced++;
        }
    }
    memory->is_down = true;
    return loss;
}

void memory_reopen(struct storage *storage)
{
    struct memory *memory = memory_of(storage);

    memory_drop(memory->batch);
    memory_drop(memory->failed);
    memory->batch = NULL;
    memory->failed = NULL;
    memory->synced_count += memory->unsynced_count;
    memory->unsynced_count = 0;
    memory_trim(memory);
    for (size_t i = 0; i < STORAGE_LOADS_MAX; i++) {
        memory_table_clear(&memory->loads[i]);
    }
    for (size_t i = 0; i < STORAGE_FILL_SNAPSHOTS_MAX; i++) {
        memory_table_clear(&memory->snapshots[i]);
    }
    memory->failure = "no failure";
    memory->is_failed = false;
    memory->is_down = false;
    memory->faults = (struct memory_faults){0};
    memory->stats = (struct storage_stats){0};
}

void memory_wipe(struct storage *storage)
{
    struct memory *memory = memory_of(storage);
    uint64_t history_max = memory->history_max;

    memory->history_max = 0;
    memory_reopen(storage);
    ASSERT(list_empty(&memory->journal));
    memory->history_max = history_max;
    for (size_t i = 0; i < STORAGE_FAMILIES_COUNT; i++) {
        memory_table_clear(&memory->tables[i]);
    }
}

void memory_keep_history(struct storage *storage, uint64_t commits_max)
{
    struct memory *memory = memory_of(storage);
    memory->history_max = commits_max;
    memory_trim(memory);
}

uint64_t memory_unsynced(const struct storage *storage)
{
    return memory_of_const(storage)->unsynced_count;
}

void memory_fail_read(struct storage *storage, uint64_t nth, enum err err)
{
    ASSERT(err == ERR_IO || err == ERR_CORRUPT);
    memory_of(storage)->faults.read_in = nth;
    memory_of(storage)->faults.read_err = err;
}

void memory_fail_commit(struct storage *storage, uint64_t nth)
{
    memory_of(storage)->faults.commit_in = nth;
}

void memory_fail_sync(struct storage *storage, uint64_t nth)
{
    memory_of(storage)->faults.sync_in = nth;
}

void memory_miss(struct storage *storage, struct prng *prng, uint64_t one_in)
{
    memory_of(storage)->faults.miss_prng = prng;
    memory_of(storage)->faults.miss_one_in = one_in;
}

bool memory_corrupt(struct storage *storage, enum storage_family family, struct bytes key,
                    enum memory_corruption how, uint64_t random)
{
    struct memory *memory = memory_of(storage);
    struct memory_record *record = memory_table_get(&memory->tables[family], key);

    if (record == NULL) {
        return false;
    }
    if (how == MEMORY_CORRUPT_UNREADABLE || how == MEMORY_CORRUPT_LOST) {
        record->is_unreadable = how == MEMORY_CORRUPT_UNREADABLE;
        record->is_lost = how == MEMORY_CORRUPT_LOST;
        return true;
    }
    if (record->value_size == 0) {
        return false;
    }
    uint64_t bit = random % ((uint64_t)record->value_size * 8);
    record->data[record->key_size + bit / 8] ^= (uint8_t)(1U << (bit % 8));
    return true;
}

bool memory_pick(const struct storage *storage, enum storage_family family, uint64_t random,
                 struct bytes *key)
{
    const struct memory_table *table = &memory_of_const(storage)->tables[family];

    if (table->keys == 0) {
        return false;
    }
    uint64_t left = random % table->keys;
    size_t index = 0;
    while (left >= table->chunks[index]->count) {
        left -= table->chunks[index]->count;
        index++;
    }
    *key = memory_record_key(table->chunks[index]->entries[left].record);
    return true;
}

bool memory_is_durable(const struct storage *storage, enum storage_family family, struct bytes key)
{
    const struct memory *memory = memory_of_const(storage);
    const struct list *link = &memory->journal;

    for (uint64_t i = 0; i < memory->unsynced_count; i++) {
        link = link->prev;
        const struct memory_commit *commit = CONTAINER_OF(link, const struct memory_commit, link);
        for (size_t j = 0; j < commit->count; j++) {
            const struct memory_operation *operation = &commit->operations[j];
            if (operation->family == family && operation->before == NULL &&
                bytes_equal(memory_record_key(operation->record), key)) {
                return false;
            }
        }
    }
    return memory_table_get(&memory->tables[family], key) != NULL;
}

uint64_t memory_keys(const struct storage *storage, enum storage_family family)
{
    return memory_of_const(storage)->tables[family].keys;
}

uint64_t memory_bytes(const struct storage *storage, enum storage_family family)
{
    return memory_of_const(storage)->tables[family].bytes;
}

void memory_for_each(const struct storage *storage, enum storage_family family,
                     void (*visit)(void *context, struct bytes key, struct bytes value),
                     void *context)
{
    const struct memory_table *table = &memory_of_const(storage)->tables[family];

    for (size_t i = 0; i < table->chunks_count; i++) {
        for (size_t j = 0; j < table->chunks[i]->count; j++) {
            const struct memory_record *record = table->chunks[i]->entries[j].record;
            visit(context, memory_record_key(record), memory_record_value(record));
        }
    }
}

void memory_for_each_record(const struct storage *storage, struct arena *arena,
                            void (*visit)(void *context, struct bytes key, struct bytes value),
                            void *context)
{
    const struct memory *memory = memory_of_const(storage);
    const struct memory_table *table = &memory->tables[STORAGE_DATA];

    for (size_t i = 0; i < table->chunks_count; i++) {
        for (size_t j = 0; j < table->chunks[i]->count; j++) {
            const struct memory_record *record = table->chunks[i]->entries[j].record;
            struct storage_entry entry = {memory_record_key(record), memory_record_value(record)};
            if (entry.key.data[0] < STORAGE_PAYLOAD_BIT) {
                (void)append_payload(memory, &(struct storage_range){.family = STORAGE_DATA},
                                     &entry, arena);
                visit(context, entry.key, entry.value);
            }
        }
    }
}

struct bytes memory_record_key_of(struct bytes key, struct arena *arena)
{
    uint8_t *copy = arena_copy(arena, key.data, key.size);

    copy[0] &= (uint8_t)~STORAGE_PAYLOAD_BIT;
    return (struct bytes){copy, key.size};
}

bool memory_is_dropped(const struct storage_drop *slots, struct bytes key)
{
    uint32_t slot = key.size >= 2 ? be16_at(key.data) % (STORAGE_PAYLOAD_BIT * 256U) : UINT32_MAX;

    return slot >= slots->first_slot && slot < slots->end_slot;
}

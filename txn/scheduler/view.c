/* txn/scheduler/view.c - the entries of a view, their hash index, and the undo log. */
#include "txn/scheduler/view.h"

#include "base/arena.h"
#include "base/hash.h"
#include "base/list.h"
#include "base/mutant.h"
#include "quorum/record/key.h"
#include "quorum/record/page.h"
#include "quorum/record/rank.h"
#include "txn/commit/commit.h"

enum {
    ARENA_BLOCK_SIZE = 1536,
    BUCKETS_MIN = 4,
    /* A commit copies a write into the cache, the write batch and the messages to the replicas. It
     * holds these copies for at most so many bytes at a time. */
    COMMIT_COPIES = 3,
    COMMIT_COPIED_MAX = 8 * 1024 * 1024,
    /* One record cannot be sent in parts, so its size beyond TXN_BULK_SIZE counts in full. The
     * measured copies are those of its log entry and its version in the cache, the write batch, the
     * memtable and the messages. */
    RECORD_COPIES = 10,
    RANGE_COST = 32 * 1024, /* A request for a range costs about as much as so many more bytes. */
    WRITE_SIZE = 40,        /* What each write counts toward `bytes_max`, besides its value. */
    /* The bytes for each key in the view's index, and in the scheduler's queue. */
    INDEXES_SIZE = 48,
    SHARED_KEYS_SIZE = 64 * 1024, /* A larger view reuses the encoded keys of its entries. */
    /* Temporary memory is released at this part of `large_size`. A page that is used again soon,
     * as by the next command of a script, is then usually still there. */
    TEMPORARY_DIVISOR = 8,
};

/* A page that was loaded into a large view. It is not in the arena, so that it can be freed. */
struct releasable_page {
    struct list link;  /* In `temporary_pages` if `is_temporary`, and otherwise in `kept_pages`. */
    uint32_t index;    /* Of its entry, whose `base` is another copy after txn_view_reload. */
    bool is_temporary; /* The running program has read the page, but does not keep it. */
    struct txn_record record;
    uint8_t value[];
};

/* The state of an entry before its first read, or before a write. */
struct change {
    uint32_t index;
    bool is_write;
    bool written, live;
    const struct txn_value *value;
};

static const struct txn_record NO_RECORD;
static const struct txn_value NO_VALUE;
static const struct txn_view_details NO_DETAILS;

struct txn_view {
    struct txn_view_options options;
    struct arena arena;
    struct txn_view_entry *entries;
    uint32_t *buckets; /* 1 + the index of the first entry of each chain; 0: none. */
    uint32_t *used;    /* The entries that the running program has used. */
    uint32_t count, used_count;
    uint32_t capacity; /* Of the three arrays above: 0 or a power of two. */
    struct change *changes;
    size_t changes_count, changes_capacity;
    const struct txn_record *absence; /* The latest record that was supplied as absent, or NULL. */
    size_t structs_size;              /* The bytes of the arena that are neither keys nor values. */
    uint64_t keys_size;               /* Of all entries. */
    uint32_t written_count;
    uint64_t written_size; /* The keys and values of the buffered writes. */
    uint64_t kept_size;    /* The values that those writes keep. */
    uint64_t loading_size; /* The ranges that are being loaded. */
    size_t largest_size;   /* Of a value that has been written. */

    bool is_large;
    struct arena temporary_arena;
    struct list kept_pages, temporary_pages; /* Of struct releasable_page. */
    uint64_t pages_size;                     /* The values in both lists. */
    uint64_t temporary_size;                 /* The values in `temporary_pages`. */

    /* The running program. */
    uint32_t program; /* Its number, from 1. */
    const struct splices *splices;
    uint64_t bytes, held;
    uint32_t flushed; /* A bit for each database. */
    enum outcome outcome;
    bool must_defer, is_provisional, publishes, has_script;
    struct txn_continuation continuation;
};

struct txn_view *txn_view_new(const struct txn_view_options *options)
{
    struct txn_view *view = mem_alloc_zero(1, sizeof(*view));

    view->options = *options;
    view->program = 1;
    arena_init(&view->arena, ARENA_BLOCK_SIZE);
    arena_init(&view->temporary_arena, ARENA_BLOCK_SIZE);
    list_init(&view->kept_pages);
    list_init(&view->temporary_pages);
    return view;
}

static void release_continuation(struct txn_view *view)
{
    struct txn_continuation continuation = view->continuation;

    view->continuation = (struct txn_continuation){0};
    if (continuation.release != NULL) {
        continuation.release(continuation.state);
    }
}

void txn_view_free(struct txn_view *view)
{
    release_continuation(view);
    txn_view_release_temporary(view);
    LIST_FOR_SAFE (item, after, &view->kept_pages) {
        mem_free(CONTAINER_OF(item, struct releasable_page, link));
    }
    arena_release(&view->arena);
    mem_free(view->entries);
    mem_free(view->buckets);
    mem_free(view->changes);
    mem_free(view);
}

/* -- Entries. */

static void link_entry(struct txn_view *view, uint32_t index)
{
    uint32_t *bucket = &view->buckets[view->entries[index].hash & (view->capacity - 1)];

    ASSERT(index < view->capacity);
    view->entries[index].next = *bucket;
    *bucket = index + 1;
}

static void grow(struct txn_view *view)
{
    ASSERT(view->capacity < UINT32_MAX / 2);
    uint32_t capacity = MAX((uint32_t)BUCKETS_MIN, view->capacity * 2);
    uint32_t *buckets = mem_alloc_zero(2 * (size_t)capacity, sizeof(*buckets));

    if (view->used_count > 0) {
        memcpy(buckets + capacity, view->used, view->used_count * sizeof(*buckets));
    }
    mem_free(view->buckets);
    view->buckets = buckets;
    view->used = buckets + capacity;
    view->capacity = capacity;
    view->entries = mem_resize(view->entries, capacity * sizeof(*view->entries));
    for (uint32_t i = 0; i < view->count; i++) {
        link_entry(view, i);
    }
}

/* Return 1 + the index of the entry of `key`, or 0 if there is none. */
static uint32_t find(const struct txn_view *view, struct bytes key, uint64_t hash)
{
    uint32_t next = view->capacity == 0 ? 0 : view->buckets[hash & (view->capacity - 1)];

    for (; next != 0; next = view->entries[next - 1].next) {
        const struct txn_view_entry *entry = &view->entries[next - 1];
        if (entry->hash == (uint32_t)hash && bytes_equal(entry->key, key)) {
            break;
        }
    }
    return next;
}

/* Return the index of the entry of `key`, which is created if necessary. */
static uint32_t index_of(struct txn_view *view, struct bytes key)
{
    uint64_t hash = hash_seeded(key, view->options.hash_seed);
    uint32_t found = find(view, key, hash);

    if (found != 0) {
        return found - 1;
    }
    if (view->count == view->capacity) {
        grow(view);
    }
    view->entries[view->count] = (struct txn_view_entry){.key = arena_copy_bytes(&view->arena, key),
                                                         .base = &NO_RECORD,
                                                         .value = &NO_VALUE,
                                                         .hash = (uint32_t)hash};
    view->keys_size += key.size;
    link_entry(view, view->count);
    return view->count++;
}

static void *copy_struct(struct txn_view *view, const void *original, size_t size)
{
    size_t used = view->arena.used;
    void *copy = arena_copy(&view->arena, original, size);

    view->structs_size += view->arena.used - used;
    return copy;
}

const struct txn_view_details *txn_view_details(const struct txn_view_entry *entry)
{
    return entry->details != NULL ? entry->details : &NO_DETAILS;
}

/* Return the details of an entry, which are created if necessary. */
static struct txn_view_details *details_of(struct txn_view *view, uint32_t index)
{
    struct txn_view_entry *entry = &view->entries[index];

    if (entry->details == NULL) {
        entry->details = copy_struct(view, &NO_DETAILS, sizeof(NO_DETAILS));
    }
    return entry->details;
}

static void request(struct txn_view *view, uint32_t index)
{
    struct txn_view_entry *entry = &view->entries[index];

    ASSERT(index < view->count);
    if (entry->requested) {
        return;
    }
    entry->requested = true;
    if (view->options.load == NULL) {
        entry->loaded = true;
    } else {
        view->options.load(view->options.context, index, entry->key);
    }
}

static void log_change(struct txn_view *view, uint32_t index, bool is_write)
{
    const struct txn_view_entry *entry = &view->entries[index];

    ASSERT(entry->used_by == view->program);
    if (view->changes_count == view->changes_capacity) {
        view->changes_capacity = MAX((size_t)4, view->changes_capacity * 2);
        view->changes = mem_resize(view->changes, view->changes_capacity * sizeof(*view->changes));
    }
    view->changes[view->changes_count++] =
        (struct change){index, is_write, entry->written, entry->live, entry->value};
}

static uint64_t written_size_of(const struct txn_view_entry *entry)
{
    return entry->written ? entry->key.size + entry->value->bytes.size : 0;
}

static void set_write(struct txn_view *view, const struct change *state)
{
    struct txn_view_entry *entry = &view->entries[state->index];

    view->written_size -= written_size_of(entry);
    view->kept_size += (uint64_t)state->value->omitted_size - entry->value->omitted_size;
    view->written_count = view->written_count - entry->written + state->written;
    entry->written = state->written;
    entry->live = state->live;
    entry->value = state->value;
    view->written_size += written_size_of(entry);
}

static bool has_expired(const struct txn_view *view, int64_t expiry_ms)
{
    return expiry_ms != 0 && expiry_ms <= view->options.now_ms;
}

/* -- What a large view does not keep. */

static bool is_large(struct txn_view *view)
{
    if (!view->is_large && view->options.large_size != 0) {
        view->is_large = txn_view_size(view) + view->held > view->options.large_size;
    }
    return view->is_large;
}

/* Return true if a large view omits the value of a live record. */
static bool may_drop_value(const struct txn_view *view, const struct txn_view_entry *entry,
                           const struct txn_record *record)
{
    /* A second read does not pay for a value that is smaller than the state of that read, or so
     * small that `keys_max` of them fill at most half of `bytes_max`. */
    uint64_t small_size = MAX(view->options.bytes_max / 2 / MAX(view->options.keys_max, 1U),
                              (uint64_t)sizeof(struct txn_view_details));

    /* Even a command that deletes a collection needs the size of its pages, and its field TTLs.
     * A second read of a key with siblings would load all of them again. */
    return record->value.size > small_size && !record->has_siblings && !entry->is_lookup &&
           !key_is_internal(entry->key) && page_head_paged_size(record->type, record->value) == 0 &&
           page_head_ttls(record->type, record->value).count == 0;
}

/* Return a copy of the live page `record`, which entry `index` has loaded. */
static struct txn_record *releasable_page_new(struct txn_view *view, uint32_t index,
                                              const struct txn_record *record)
{
    struct releasable_page *page = mem_alloc(sizeof(*page) + record->value.size);

    *page = (struct releasable_page){.index = index, .record = *record};
    page->record.value.data = memcpy(page->value, record->value.data, record->value.size);
    list_push_back(&view->kept_pages, &page->link);
    view->pages_size += record->value.size;
    return &page->record;
}

static void set_temporary(struct txn_view *view, const struct txn_view_entry *entry,
                          bool is_temporary)
{
    struct releasable_page *page =
        CONTAINER_OF((uintptr_t)entry->base, struct releasable_page, record);

    ASSERT(entry->is_releasable);
    if (page->is_temporary == is_temporary) {
        return;
    }
    page->is_temporary = is_temporary;
    list_remove(&page->link);
    if (is_temporary) {
        list_push_back(&view->temporary_pages, &page->link);
        view->temporary_size += page->record.value.size;
    } else {
        list_push_back(&view->kept_pages, &page->link);
        view->temporary_size -= page->record.value.size;
    }
}

struct arena *txn_view_temporary_arena(struct txn_view *view)
{
    return is_large(view) ? &view->temporary_arena : NULL;
}

bool txn_view_should_release(const struct txn_view *view)
{
    return view->temporary_size + view->temporary_arena.used >
           view->options.large_size / TEMPORARY_DIVISOR;
}

void txn_view_release_temporary(struct txn_view *view)
{
    if (!view->is_large) {
        return;
    }
    LIST_FOR_SAFE (item, after, &view->temporary_pages) {
        struct releasable_page *page = CONTAINER_OF(item, struct releasable_page, link);
        struct txn_view_entry *entry = &view->entries[page->index];
        if (entry->is_releasable && entry->base == &page->record) {
            ASSERT(!entry->read);
            entry->requested = entry->loaded = entry->is_releasable = false;
        }
        if (entry->base == &page->record) {
            entry->base = &NO_RECORD;
        }
        mem_free(page);
    }
    list_init(&view->temporary_pages);
    view->pages_size -= view->temporary_size;
    view->temporary_size = 0;
    arena_release(&view->temporary_arena);
}

/* -- Limits. Each function returns false if the program has failed. */

static bool fail(struct txn_view *view, enum outcome outcome)
{
    ASSERT(outcome != OUTCOME_DONE);
    if (view->outcome == OUTCOME_DONE) {
        view->outcome = outcome;
    }
    return false;
}

static bool charge(struct txn_view *view, size_t size)
{
    view->bytes += size;
    if (view->options.bytes_max != 0 && txn_view_used_bytes(view) > view->options.bytes_max) {
        return fail(view, OUTCOME_SIZE_LIMIT);
    }
    return true;
}

static bool claim(struct txn_view *view)
{
    enum outcome outcome =
        view->options.claim != NULL ? view->options.claim(view->options.context) : OUTCOME_DONE;

    return outcome == OUTCOME_DONE || fail(view, outcome);
}

/* Claim the copies of a value that is about to be written, before the view makes the first one. */
static bool claim_value(struct txn_view *view, size_t size)
{
    view->largest_size = MAX(view->largest_size, size);
    return size <= TXN_BULK_SIZE || claim(view);
}

static bool delete_entry(struct txn_view *view, uint32_t index)
{
    if (!charge(view, WRITE_SIZE)) {
        return false;
    }
    log_change(view, index, true /* is_write */);
    set_write(view, &(struct change){.index = index, .written = true, .value = &NO_VALUE});
    return claim(view);
}

/* A key that was created after the scan of a flush must not be visible to the program. */
static bool delete_if_flushed(struct txn_view *view, uint32_t index, uint32_t databases)
{
    const struct txn_view_entry *entry = &view->entries[index];
    uint8_t database = key_database(entry->key);

    return database >= QUORUM_DATABASES || (databases >> database & 1) == 0 ||
           (entry->written && !entry->live) || delete_entry(view, index);
}

static bool use(struct txn_view *view, struct bytes key, uint32_t *index)
{
    if (view->outcome != OUTCOME_DONE) {
        return false;
    }
    *index = index_of(view, key);
    if (view->entries[*index].used_by == view->program) {
        return true;
    }
    if (view->options.keys_max != 0 && view->used_count == view->options.keys_max) {
        return fail(view, OUTCOME_KEYS_LIMIT);
    }
    ASSERT(view->used_count < view->capacity);
    view->entries[*index].used_by = view->program;
    view->used[view->used_count++] = *index;
    /* The number of a collection's pages depends on its history, so only their contents count. */
    return charge(view, key_is_page(key) ? 0 : key.size) &&
           (view->flushed == 0 || delete_if_flushed(view, *index, view->flushed));
}

/* -- For programs. */

/* Load the record of `key` unless the view has written the key. Its value is not charged. */
static inline enum txn_get load_entry(struct txn_view *view, struct bytes key, uint32_t *index)
{
    if (!use(view, key, index)) {
        return TXN_GET_FAILED;
    }
    if (view->entries[*index].written) {
        return view->entries[*index].live ? TXN_GET_FOUND : TXN_GET_ABSENT;
    }
    request(view, *index);
    struct txn_view_entry *entry = &view->entries[*index];
    if (entry->failure != OUTCOME_DONE) {
        fail(view, entry->failure);
        return TXN_GET_FAILED;
    }
    if (!entry->loaded) {
        return TXN_GET_NOT_LOADED;
    }
    return entry->base->live ? TXN_GET_FOUND : TXN_GET_ABSENT;
}

static enum txn_get peek_entry(struct txn_view *view, struct bytes key, uint32_t *index)
{
    enum txn_get found = load_entry(view, key, index);

    if ((found != TXN_GET_FOUND && found != TXN_GET_ABSENT) || view->entries[*index].written) {
        return found;
    }
    struct txn_view_entry *entry = &view->entries[*index];
    if (entry->is_releasable) {
        set_temporary(view, entry, false);
        entry->is_releasable = false;
    }
    if (entry->read_by != view->program && !charge(view, entry->base->value.size)) {
        return TXN_GET_FAILED;
    }
    entry->read_by = view->program;
    return found;
}

static enum txn_get read_entry(struct txn_view *view, struct bytes key, uint32_t *index)
{
    enum txn_get found = peek_entry(view, key, index);

    if ((found == TXN_GET_FOUND || found == TXN_GET_ABSENT) && !view->entries[*index].written &&
        !view->entries[*index].read) {
        log_change(view, *index, false /* is_write */);
        view->entries[*index].read = true;
    }
    return found;
}

static struct txn_value value_in(const struct txn_record *record)
{
    return (struct txn_value){.type = record->type,
                              .has_siblings = record->has_siblings,
                              .is_as_read = true,
                              .omitted_size = record->omitted_size,
                              .bytes = record->value,
                              .expiry_ms = record->expiry_ms};
}

static struct txn_value value_of(const struct txn_view_entry *entry)
{
    ASSERT(entry->written ? entry->live : entry->base->live);
    return entry->written ? *entry->value : value_in(entry->base);
}

enum txn_get txn_view_get(struct txn_view *view, struct bytes key, struct txn_value *value)
{
    uint32_t index = 0;
    enum txn_get found = read_entry(view, key, &index);

    if (found == TXN_GET_FOUND) {
        *value = value_of(&view->entries[index]);
    }
    return found;
}

enum txn_get txn_view_peek(struct txn_view *view, struct bytes key, struct txn_value *value)
{
    uint32_t index = 0;
    enum txn_get found = peek_entry(view, key, &index);

    if (found == TXN_GET_FOUND) {
        *value = value_of(&view->entries[index]);
    }
    return found;
}

enum txn_get txn_view_peek_temporary(struct txn_view *view, struct bytes key,
                                     struct txn_value *value)
{
    uint32_t index = 0;
    enum txn_get found = load_entry(view, key, &index);

    if (found != TXN_GET_FOUND) {
        return found;
    }
    const struct txn_view_entry *entry = &view->entries[index];
    if (!entry->is_releasable || entry->written) {
        return txn_view_peek(view, key, value);
    }
    set_temporary(view, entry, true);
    if (!charge(view, 0) || !claim(view)) {
        return TXN_GET_FAILED;
    }
    *value = value_of(entry);
    return TXN_GET_FOUND;
}

static bool contains(struct txn_range outer, struct txn_range inner)
{
    return outer.offset <= inner.offset && inner.offset + inner.size <= outer.offset + outer.size;
}

/* Once the ranges have cost as much as the whole value, the next request is for all of it. */
static void request_range(struct txn_view *view, uint32_t index, struct txn_range range)
{
    struct txn_view_entry *entry = &view->entries[index];
    struct txn_view_details *details = details_of(view, index);

    details->ranges_cost += RANGE_COST + range.size;
    if (details->ranges_cost >= entry->base->omitted_size) {
        range = (struct txn_range){0, entry->base->omitted_size};
    }
    view->loading_size += range.size;
    if (!charge(view, range.size) || !claim(view)) {
        view->loading_size -= range.size;
        return;
    }
    details->range = range;
    details->range_data = NULL;
    view->options.load(view->options.context, index, entry->key);
}

enum txn_get txn_view_get_range(struct txn_view *view, struct bytes key, struct txn_range range,
                                struct bytes *bytes)
{
    uint32_t index = index_of(view, key);
    const struct txn_view_entry *entry = &view->entries[index];
    const struct txn_view_details *details = details_of(view, index);
    bool is_loading = details->range.size > 0 && details->range_data == NULL;

    ASSERT(range.size > 0);
    ASSERT(contains((struct txn_range){0, entry->base->omitted_size}, range));
    if (view->outcome == OUTCOME_DONE && !is_loading && !contains(details->range, range)) {
        request_range(view, index, range);
    }
    if (entry->failure != OUTCOME_DONE) {
        fail(view, entry->failure);
    }
    if (view->outcome != OUTCOME_DONE || details->range_data == NULL) {
        return view->outcome != OUTCOME_DONE ? TXN_GET_FAILED : TXN_GET_NOT_LOADED;
    }
    *bytes =
        (struct bytes){details->range_data + (range.offset - details->range.offset), range.size};
    return TXN_GET_FOUND;
}

enum txn_get txn_view_lookup(struct txn_view *view, struct bytes key, struct txn_lookup *lookup)
{
    uint32_t index = index_of(view, key);
    struct txn_view_entry *entry = &view->entries[index];

    if (entry->written || (entry->requested && !entry->is_lookup)) {
        /* The key may have been requested only because an earlier attempt has waited for it. */
        bool is_missing = !entry->written && outcome_lacks_responses(entry->failure);
        *lookup = (struct txn_lookup){.certainty = is_missing ? TXN_UNCONFIRMED : TXN_CHANGING};
        return TXN_GET_ABSENT;
    }
    entry->is_lookup = true;
    request(view, index);
    if (entry->failure != OUTCOME_DONE) {
        fail(view, entry->failure);
    }
    if (view->outcome != OUTCOME_DONE || !entry->loaded) {
        return view->outcome != OUTCOME_DONE ? TXN_GET_FAILED : TXN_GET_NOT_LOADED;
    }
    const struct txn_record *base = entry->base;
    *lookup = (struct txn_lookup){
        .certainty = entry->certainty,
        .value = value_in(base),
        .stamp = base->stamp,
    };
    return base->live ? TXN_GET_FOUND : TXN_GET_ABSENT;
}

uint64_t txn_view_began_ns(const struct txn_view *view)
{
    return view->options.began_ns;
}

void txn_view_reload(struct txn_view *view, struct bytes key)
{
    uint32_t index = index_of(view, key);
    struct txn_view_entry *entry = &view->entries[index];

    if (entry->loaded && !entry->read && !entry->written && !entry->wants_latest) {
        entry->requested = entry->loaded = entry->is_releasable = false;
        entry->wants_latest = true;
    }
}

enum txn_get txn_view_stamp(struct txn_view *view, struct bytes key, struct txn_stamp *stamp)
{
    uint32_t index = 0;
    enum txn_get found = read_entry(view, key, &index);

    if ((found == TXN_GET_FOUND || found == TXN_GET_ABSENT) && view->entries[index].written) {
        view->must_defer = true;
        fail(view, OUTCOME_BUSY);
        return TXN_GET_FAILED;
    }
    if (found == TXN_GET_FOUND) {
        *stamp = view->entries[index].base->stamp;
    } else if (found == TXN_GET_ABSENT) {
        *stamp = txn_stamp_absent(&view->entries[index].base->stamp, view->options.now_ms);
    }
    return found;
}

enum txn_get txn_view_check_stamp(struct txn_view *view, struct bytes key,
                                  const struct txn_stamp *stamp, bool *unchanged)
{
    uint32_t index = 0;
    enum txn_get found = read_entry(view, key, &index);

    if (found == TXN_GET_FOUND || found == TXN_GET_ABSENT) {
        const struct txn_view_entry *entry = &view->entries[index];
        struct txn_record record = *entry->base;
        record.collected_ms = entry->collected_ms;
        *unchanged = !entry->written && txn_record_is_unchanged(&record, stamp);
    }
    return found;
}

/* Make `value` the buffered write of an entry. Its bytes must belong to the view. */
static bool write_entry(struct txn_view *view, uint32_t index, const struct txn_value *value)
{
    struct txn_view_entry *entry = &view->entries[index];

    if (!entry->written && entry->read_by == view->program && entry->base->live &&
        entry->base->has_siblings) {
        return fail(view, OUTCOME_SIBLINGS);
    }
    log_change(view, index, true /* is_write */);
    set_write(view, &(struct change){.index = index,
                                     .written = true,
                                     .live = true,
                                     .value = copy_struct(view, value, sizeof(*value))});
    return claim(view);
}

bool txn_view_put(struct txn_view *view, struct bytes key, const struct txn_value *value)
{
    struct txn_value copy = {
        .type = value->type, .bytes = value->bytes, .expiry_ms = value->expiry_ms};
    uint32_t index = 0;

    if (has_expired(view, value->expiry_ms)) {
        return txn_view_delete(view, key);
    }
    if (!use(view, key, &index) || !charge(view, WRITE_SIZE + value->bytes.size) ||
        !claim_value(view, value->bytes.size)) {
        return false;
    }
    copy.bytes = arena_copy_bytes(&view->arena, value->bytes);
    return write_entry(view, index, &copy);
}

bool txn_view_rewrite(struct txn_view *view, struct bytes key, const struct txn_value *value)
{
    struct txn_value copy = {
        .type = value->type, .bytes = value->bytes, .expiry_ms = value->expiry_ms};
    size_t size = value->bytes.size;
    uint32_t index = 0;

    if (has_expired(view, value->expiry_ms)) {
        return txn_view_delete(view, key);
    }
    if (!use(view, key, &index) || !charge(view, WRITE_SIZE) || !claim_value(view, size)) {
        return false;
    }
    struct txn_view_details *details = details_of(view, index);
    bool is_first = details->buffer_of != view->program;
    if (is_first || size > details->buffer_size) {
        size_t buffer_size = is_first ? size : size + size / 2;
        if (!charge(view, buffer_size)) {
            return false;
        }
        details->buffer = arena_alloc(&view->arena, buffer_size);
        details->buffer_size = buffer_size;
        details->buffer_of = view->program;
    }
    if (size > 0) {
        memmove(details->buffer, value->bytes.data, size);
    }
    copy.bytes.data = details->buffer;
    return write_entry(view, index, &copy);
}

bool txn_view_keep_value(struct txn_view *view, struct bytes key, int64_t expiry_ms)
{
    uint32_t index = index_of(view, key);
    const struct txn_view_entry *entry = &view->entries[index];
    struct txn_value value = value_of(entry);

    if (value.omitted_size == 0 || entry->is_dropped) {
        return false;
    }
    ASSERT(entry->read);
    value.expiry_ms = expiry_ms;
    value.is_as_read = false;
    if (charge(view, WRITE_SIZE + (entry->written ? 0 : value.omitted_size))) {
        (void)write_entry(view, index, &value);
    }
    return true;
}

void txn_view_note_only_expiry(struct txn_view *view, struct bytes key)
{
    uint32_t index = index_of(view, key);
    struct txn_view_entry *entry = &view->entries[index];

    if (view->outcome == OUTCOME_DONE && entry->written && entry->live) {
        ASSERT(entry->read);
        ((struct txn_value *)(uintptr_t)entry->value)->is_as_read = true; /* The view's own copy. */
    }
}

void txn_view_note_sibling_read(struct txn_view *view, struct bytes key)
{
    details_of(view, index_of(view, key))->sibling_read_by = view->program;
}

bool txn_view_delete(struct txn_view *view, struct bytes key)
{
    uint32_t index = 0;

    if (!use(view, key, &index)) {
        return false;
    }
    if (txn_view_details(&view->entries[index])->sibling_read_by == view->program &&
        !MUTANT(read_siblings_deleted)) {
        return fail(view, OUTCOME_SIBLINGS);
    }
    return delete_entry(view, index);
}

bool txn_view_delete_absent(struct txn_view *view, struct bytes key, bool *was_expired)
{
    uint32_t index = 0;

    *was_expired = false;
    if (!use(view, key, &index)) {
        return false;
    }
    const struct txn_view_entry *entry = &view->entries[index];
    if (entry->written) {
        return true;
    }
    *was_expired = !entry->base->live && entry->base->expiry_ms != 0;
    return !(*was_expired || entry->base->needs_tombstone) || txn_view_delete(view, key);
}

bool txn_view_flush(struct txn_view *view, uint8_t database)
{
    ASSERT(database < QUORUM_DATABASES);
    for (uint32_t i = 0; i < view->used_count && view->outcome == OUTCOME_DONE; i++) {
        (void)delete_if_flushed(view, view->used[i], 1U << database);
    }
    view->flushed |= 1U << database;
    return view->outcome == OUTCOME_DONE;
}

bool txn_view_is_flushed(const struct txn_view *view, uint8_t database)
{
    ASSERT(database < QUORUM_DATABASES);
    return (view->flushed >> database & 1) != 0;
}

bool txn_view_is_written(const struct txn_view *view, struct bytes key)
{
    uint32_t found = find(view, key, hash_seeded(key, view->options.hash_seed));

    return found != 0 && view->entries[found - 1].written;
}

int64_t txn_view_written_ms(struct txn_view *view, struct bytes key)
{
    uint32_t found = find(view, key, hash_seeded(key, view->options.hash_seed));

    ASSERT(found != 0);
    const struct txn_view_entry *entry = &view->entries[found - 1];
    const struct txn_stamp *stamp = &entry->base->stamp;
    return entry->written
               ? view->options.now_ms
               : rank_written_ms((struct rank){stamp->timestamp, stamp->origin, stamp->revision});
}

struct bytes txn_view_key(struct txn_view *view, uint8_t database, struct bytes user)
{
    struct arena scratch;

    if (view->arena.used < SHARED_KEYS_SIZE) {
        return key_encode(&view->arena, database, user);
    }
    /* The limits count a key once, so a loop over one key must not allocate it each time. */
    arena_init(&scratch, ARENA_BLOCK_SIZE);
    struct bytes key = key_encode(&scratch, database, user);
    uint32_t found = find(view, key, hash_seeded(key, view->options.hash_seed));
    key = found != 0 ? view->entries[found - 1].key : arena_copy_bytes(&view->arena, key);
    arena_release(&scratch);
    return key;
}

void txn_view_expect_size(struct txn_view *view, struct bytes key, uint32_t size)
{
    uint32_t index = index_of(view, key);

    details_of(view, index)->expected_size = size;
}

void txn_view_note_new_id(struct txn_view *view, struct bytes descriptor_key)
{
    uint32_t index = index_of(view, descriptor_key);

    view->entries[index].has_new_id = true;
}

void txn_view_note_expiry(struct txn_view *view, struct bytes key, int64_t expiry_ms)
{
    uint32_t index = index_of(view, key);
    struct txn_view_entry *entry = &view->entries[index];
    /* Other clients see only the stored fields, so no time before their first one matters. */
    int64_t first_ms = page_head_ttls(entry->base->type, entry->base->value).first_ms;
    int64_t stale_ms = MAX(expiry_ms, first_ms);

    ASSERT(expiry_ms > 0);
    if (first_ms == 0) {
        return;
    }
    struct txn_view_details *details = details_of(view, index);
    if (details->stale_ms == 0 || stale_ms < details->stale_ms) {
        details->stale_ms = stale_ms;
    }
}

const struct splices *txn_view_splices(const struct txn_view *view)
{
    return view->splices;
}

int64_t txn_view_now_ms(const struct txn_view *view)
{
    return view->options.now_ms;
}

uint64_t txn_view_random(struct txn_view *view)
{
    ASSERT(view->options.prng != NULL);
    return prng_next(view->options.prng);
}

struct arena *txn_view_arena(struct txn_view *view)
{
    return &view->arena;
}

bool txn_view_hold(struct txn_view *view, uint64_t size)
{
    view->held = size;
    return view->outcome == OUTCOME_DONE && claim(view);
}

bool txn_view_has_space(struct txn_view *view, struct bytes key, enum disk_space fullest)
{
    return view->options.has_space == NULL ||
           view->options.has_space(view->options.context, key, fullest);
}

static bool report_wait(struct txn_view *view, enum txn_wait_event event)
{
    enum outcome outcome = view->options.wait != NULL
                               ? view->options.wait(view->options.context, event)
                               : OUTCOME_DONE;

    return outcome == OUTCOME_DONE || fail(view, outcome);
}

bool txn_view_begin_wait(struct txn_view *view)
{
    return view->outcome == OUTCOME_DONE && report_wait(view, TXN_WAIT_BEGIN);
}

bool txn_view_continue_wait(struct txn_view *view)
{
    return view->outcome == OUTCOME_DONE && report_wait(view, TXN_WAIT_CONTINUE);
}

void txn_view_end_wait(struct txn_view *view)
{
    (void)report_wait(view, TXN_WAIT_END);
}

uint64_t txn_view_range_watch(struct txn_view *view)
{
    return view->options.range_watch != NULL ? view->options.range_watch(view->options.context) : 0;
}

void txn_view_validate(struct txn_view *view, uint32_t index)
{
    ASSERT(index < view->count);
    ASSERT(view->entries[index].loaded);
    view->entries[index].read = true;
}

void txn_view_await_others(struct txn_view *view)
{
    (void)report_wait(view, TXN_WAIT_FOR_OTHERS);
}

void txn_view_fix_deadline(struct txn_view *view)
{
    (void)report_wait(view, TXN_WAIT_FIXED_DEADLINE);
}

void txn_view_await_applied(struct txn_view *view)
{
    (void)report_wait(view, TXN_WAIT_UNTIL_APPLIED);
}

void txn_view_fail(struct txn_view *view, enum outcome outcome)
{
    (void)fail(view, outcome);
}

enum outcome txn_view_outcome(const struct txn_view *view)
{
    return view->outcome;
}

void txn_view_set_continuation(struct txn_view *view, struct txn_continuation continuation)
{
    ASSERT(view->continuation.state == NULL);
    ASSERT(continuation.state != NULL);
    view->continuation = continuation;
}

void *txn_view_continuation(const struct txn_view *view)
{
    return view->continuation.state;
}

/* -- For the owner of a view. */

struct txn_savepoint txn_view_begin(struct txn_view *view)
{
    ASSERT(view->program < UINT32_MAX);
    release_continuation(view);
    txn_view_release_temporary(view);
    view->program++;
    view->used_count = 0;
    view->bytes = view->held = 0;
    view->flushed = 0;
    view->outcome = OUTCOME_DONE;
    view->must_defer = false;
    view->is_provisional = view->publishes = view->has_script = false;
    return (struct txn_savepoint){view->changes_count, view->largest_size};
}

void txn_view_set_splices(struct txn_view *view, const struct splices *splices)
{
    view->splices = splices;
}

void txn_view_rollback(struct txn_view *view, struct txn_savepoint savepoint, bool keep_reads)
{
    size_t kept = savepoint.changes_count;

    ASSERT(kept <= view->changes_count);
    for (size_t i = view->changes_count; i-- > savepoint.changes_count;) {
        const struct change *change = &view->changes[i];
        struct txn_view_entry *entry = &view->entries[change->index];
        if (change->is_write) {
            set_write(view, change);
        } else if (!keep_reads) {
            entry->read = false;
        }
    }
    /* The reads that remain stay in the log, so that an earlier savepoint can still undo them. */
    if (keep_reads) {
        for (size_t i = savepoint.changes_count; i < view->changes_count; i++) {
            if (!view->changes[i].is_write) {
                view->changes[kept++] = view->changes[i];
            }
        }
    }
    view->changes_count = kept;
    view->largest_size = savepoint.largest_size;
}

bool txn_view_wrote_since(const struct txn_view *view, struct txn_savepoint savepoint)
{
    ASSERT(savepoint.changes_count <= view->changes_count);
    for (size_t i = savepoint.changes_count; i < view->changes_count; i++) {
        if (view->changes[i].is_write) {
            return true;
        }
    }
    return false;
}

void txn_view_set_publishes(struct txn_view *view)
{
    view->publishes = true;
}

void txn_view_set_has_script(struct txn_view *view)
{
    view->has_script = true;
}

bool txn_view_has_script(const struct txn_view *view)
{
    return view->has_script;
}

bool txn_view_publishes(const struct txn_view *view)
{
    return view->publishes;
}

void txn_view_set_provisional(struct txn_view *view)
{
    view->is_provisional = true;
}

bool txn_view_is_provisional(const struct txn_view *view)
{
    return view->is_provisional;
}

bool txn_view_must_defer(const struct txn_view *view)
{
    return view->must_defer;
}

void txn_view_prefetch(struct txn_view *view, struct bytes key)
{
    request(view, index_of(view, key));
}

void txn_view_prefetch_latest(struct txn_view *view, struct bytes key)
{
    uint32_t index = index_of(view, key);

    view->entries[index].wants_latest = true;
    request(view, index);
}

void txn_view_dispute(struct txn_view *view, struct bytes key)
{
    uint32_t index = index_of(view, key);

    view->entries[index].requested = true;
    txn_view_supply_failure(view, index, OUTCOME_DISPUTED);
}

/* Return true if a record shows that nothing is stored but, at most, a tombstone. */
static bool is_absence(const struct txn_record *record)
{
    return !record->live && record->expiry_ms == 0 && record->siblings.size == 0;
}

static bool is_same_absence(const struct txn_record *a, const struct txn_record *b)
{
    return txn_stamp_equal(&a->stamp, &b->stamp) && rank_compare(a->rank, b->rank) == 0 &&
           dot_equal(a->dot, b->dot) && a->needs_tombstone == b->needs_tombstone &&
           a->latest_hlc == b->latest_hlc;
}

void txn_view_supply(struct txn_view *view, const struct txn_record *record)
{
    uint32_t index = index_of(view, record->key);
    struct txn_view_entry *entry = &view->entries[index];

    ASSERT(!entry->loaded);
    entry->requested = entry->loaded = true;
    entry->collected_ms = record->collected_ms;
    if (is_absence(record) && view->absence != NULL && is_same_absence(record, view->absence)) {
        entry->base = view->absence;
        return;
    }
    bool is_live = record->live && !has_expired(view, record->expiry_ms);
    bool saves_memory = is_live && record->value.size > 0 && is_large(view);
    entry->is_releasable = saves_memory && key_is_page(entry->key);
    entry->is_dropped = saves_memory && may_drop_value(view, entry, record);
    struct txn_record *base = entry->is_releasable ? releasable_page_new(view, index, record)
                                                   : copy_struct(view, record, sizeof(*record));
    base->key = (struct bytes){NULL, 0};
    base->collected_ms = 0;
    base->siblings = arena_copy_bytes(&view->arena, record->siblings);
    base->live = is_live;
    if (entry->is_dropped) {
        base->omitted_size = (uint32_t)record->value.size;
    }
    if (!is_live || entry->is_dropped) {
        base->value = (struct bytes){NULL, 0};
    } else if (!entry->is_releasable) {
        base->value = arena_copy_bytes(&view->arena, record->value);
    }
    entry->base = base;
    if (is_absence(record)) {
        view->absence = base;
    }
}

bool txn_view_supply_range(struct txn_view *view, uint32_t index, const struct txn_record *record)
{
    ASSERT(index < view->count);
    struct txn_view_entry *entry = &view->entries[index];
    struct txn_view_details *details = details_of(view, index);

    view->loading_size -= details->range.size;
    if (record->value.size != details->range.size ||
        (!txn_record_same(record, entry->base) && !MUTANT(range_of_any_version))) {
        return false;
    }
    details->range_data = arena_copy_bytes(&view->arena, record->value).data;
    return true;
}

void txn_view_set_certainty(struct txn_view *view, uint32_t index, enum txn_certainty certainty)
{
    ASSERT(index < view->count);
    view->entries[index].certainty = certainty;
}

void txn_view_supply_failure(struct txn_view *view, uint32_t index, enum outcome outcome)
{
    ASSERT(index < view->count);
    ASSERT(!view->entries[index].loaded || txn_view_details(&view->entries[index])->range.size > 0);
    ASSERT(outcome != OUTCOME_DONE);
    view->entries[index].failure = outcome;
}

uint32_t txn_view_count(const struct txn_view *view)
{
    return view->count;
}

const struct txn_view_entry *txn_view_entry(const struct txn_view *view, uint32_t index)
{
    ASSERT(index < view->count);
    return &view->entries[index];
}

const struct txn_view_entry *txn_view_find(const struct txn_view *view, struct bytes key)
{
    uint32_t found = find(view, key, hash_seeded(key, view->options.hash_seed));

    return found != 0 ? &view->entries[found - 1] : NULL;
}

const uint32_t *txn_view_used(const struct txn_view *view, uint32_t *count)
{
    ASSERT(view->used_count <= view->count);
    *count = view->used_count;
    return view->used;
}

uint64_t txn_view_used_bytes(const struct txn_view *view)
{
    return view->bytes + view->temporary_size;
}

size_t txn_view_size(const struct txn_view *view)
{
    return view->arena.used - view->structs_size + view->kept_size + view->pages_size;
}

uint64_t txn_view_memory(const struct txn_view *view)
{
    uint64_t record_size = view->largest_size;

    return view->arena.used + view->temporary_arena.used + view->pages_size + view->held +
           view->loading_size +
           RECORD_COPIES * (record_size - MIN(record_size, (uint64_t)TXN_BULK_SIZE)) +
           COMMIT_COPIES * MIN(view->written_size, (uint64_t)COMMIT_COPIED_MAX) +
           (uint64_t)view->count * (sizeof(struct txn_view_entry) + INDEXES_SIZE) +
           txn_commit_memory(view->count, view->written_count) + view->keys_size +
           view->changes_count * sizeof(struct change);
}

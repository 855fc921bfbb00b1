#include "keyspace/snapshot/fetch.h"

#include "base/map.h"
#include "quorum/record/key.h"

struct snapshot_record {
    struct bytes key, record;
    uint64_t digest;
};

static struct snapshot_copy *copy_at(const struct snapshot_fetch *fetch, unsigned index)
{
    return &fetch->options.copies->items[index];
}

/* Return true if the copy is of a joining replica that had no records at its snapshot. A fill may
 * load later ones, which the store does not hide from the snapshot (storage_load). */
static bool is_empty_new_replica(const struct snapshot_fetch *fetch, unsigned index)
{
    const struct snapshot_sources *sources = fetch->options.sources;
    const struct snapshot_partition *state =
        snapshot_sources_state(sources, fetch->options.copies, index);

    return snapshot_sources_is_joining(sources, fetch->options.copies, index) &&
           state->vector.count == 0 && state->stored.count == 0;
}

static void ask(struct snapshot_fetch *fetch, unsigned index, bool has_digests, struct bytes wanted)
{
    const struct snapshot_fetch_options *options = &fetch->options;
    struct snapshot_selection selection = options->selection;
    struct bytes end = is_empty_new_replica(fetch, index) ? options->from : fetch->end;
    struct buf encoded;

    selection.has_digests = has_digests;
    selection.wanted = wanted;
    buf_init(&encoded, SIZE_MAX);
    snapshot_selection_encode(&selection, &encoded);
    snapshot_call_start(
        options->calls, &fetch->copies[index].call, copy_at(fetch, index)->source,
        &(struct snapshot_request){SNAPSHOT_SCAN, options->from, end, buf_bytes(&encoded)},
        options->arena);
    buf_release(&encoded);
}

void snapshot_fetch_start(struct snapshot_fetch *fetch,
                          const struct snapshot_fetch_options *options)
{
    *fetch = (struct snapshot_fetch){.options = *options, .end = options->end};
    for (unsigned i = 0; i < options->copies->count; i++) {
        struct snapshot_copy *copy = copy_at(fetch, i);
        copy->is_failed |= snapshot_calls_have_failed(options->calls, copy->source);
    }
    fetch->nearest = snapshot_sources_nearest(options->sources, options->copies);
    for (unsigned i = 0; i < options->copies->count; i++) {
        if (!copy_at(fetch, i)->is_failed) {
            ask(fetch, i, (int)i != fetch->nearest, (struct bytes){NULL, 0});
        }
    }
}

void snapshot_fetch_cancel(struct snapshot_fetch *fetch)
{
    for (unsigned i = 0; i < ARRAY_COUNT(fetch->copies); i++) {
        snapshot_call_cancel(&fetch->copies[i].call);
    }
}

/* -- Receiving. */

/* Wait for the batch of a copy, lower fetch->end to its next key, and return the rest of it. */
static struct reader receive(struct snapshot_fetch *fetch, unsigned index)
{
    struct snapshot_call *call = &fetch->copies[index].call;

    if (!snapshot_call_wait(fetch->options.calls, call)) {
        return (struct reader){.failed = true};
    }
    struct reader in = reader_of(call->body);
    struct bytes next = reader_sized(&in);
    /* If a faulty source did not advance, the reader would ask for the same batch forever. */
    in.failed |= next.size > 0 && bytes_compare(next, fetch->options.from) <= 0;
    if (!in.failed && next.size > 0 && bytes_compare(next, fetch->end) < 0) {
        fetch->end = next;
    }
    return in;
}

static const struct snapshot_record *read_record(struct snapshot_fetch *fetch, struct reader *in)
{
    struct snapshot_record *record = arena_alloc(fetch->options.arena, sizeof(*record));

    record->key = reader_sized(in);
    record->record = reader_sized(in);
    record->digest = snapshot_digest(record->key, record->record);
    in->failed |= record->record.size == 0 || !key_has_slot(record->key);
    return record;
}

static bool receive_records(struct snapshot_fetch *fetch, unsigned index)
{
    struct snapshot_fetched *fetched = &fetch->copies[index];
    struct reader in = receive(fetch, index);
    size_t count_max = MIN(fetch->options.selection.entries_max, reader_left(&in));

    fetched->records = ARENA_ARRAY(fetch->options.arena, const struct snapshot_record *, count_max);
    while (reader_left(&in) > 0 && fetched->count < count_max) {
        fetched->records[fetched->count++] = read_record(fetch, &in);
    }
    fetched->is_complete = true;
    return reader_done(&in);
}

static uint64_t digest_at(const struct snapshot_fetched *fetched, size_t index)
{
    return be64_at(fetched->digests.data + index * sizeof(uint64_t));
}

static bool receive_digests(struct snapshot_fetch *fetch, unsigned index)
{
    struct snapshot_fetched *fetched = &fetch->copies[index];
    struct reader in = receive(fetch, index);

    fetched->count = reader_left(&in) / sizeof(uint64_t);
    fetched->digests = reader_bytes(&in, fetched->count * sizeof(uint64_t));
    return reader_done(&in) && fetched->count <= fetch->options.selection.entries_max;
}

/* Find a copy's records among those of the nearest copy, and ask for the others. */
static void match_digests(struct snapshot_fetch *fetch, unsigned index)
{
    const struct snapshot_fetched *nearest = &fetch->copies[fetch->nearest];
    struct snapshot_fetched *fetched = &fetch->copies[index];
    size_t wanted_size = fetched->count / 8 + 1, equal = 0;
    uint8_t *wanted = arena_alloc_zero(fetch->options.arena, wanted_size);
    struct map by_digest;

    fetched->records =
        ARENA_ARRAY(fetch->options.arena, const struct snapshot_record *, fetched->count);
    fetched->is_complete = true;
    for (; equal < MIN(fetched->count, nearest->count) &&
           nearest->records[equal]->digest == digest_at(fetched, equal);
         equal++) {
        fetched->records[equal] = nearest->records[equal];
    }
    map_init(&by_digest);
    for (size_t i = equal; i < nearest->count; i++) {
        (void)map_set(&by_digest, nearest->records[i]->digest, &nearest->records[i]);
    }
    for (size_t i = equal; i < fetched->count; i++) {
        const struct snapshot_record **found = map_get(&by_digest, digest_at(fetched, i));
        fetched->records[i] = found != NULL ? *found : NULL;
        wanted[i / 8] |= (uint8_t)((found == NULL) << i % 8);
        fetched->is_complete &= found != NULL;
    }
    map_release(&by_digest);
    if (!fetched->is_complete) {
        ask(fetch, index, false /* has_digests */, (struct bytes){wanted, wanted_size});
    }
}

/* Receive the records that match_digests has asked for. The copy's digests may reach beyond
 * fetch->end, where this reply stops, so the copy's list is cut at the first record that is
 * missing. */
static bool receive_missing(struct snapshot_fetch *fetch, unsigned index)
{
    struct snapshot_fetched *fetched = &fetch->copies[index];
    struct reader in = receive(fetch, index);

    for (size_t i = 0; i < fetched->count; i++) {
        if (fetched->records[i] == NULL && reader_left(&in) == 0) {
            fetched->count = i;
        } else if (fetched->records[i] == NULL) {
            fetched->records[i] = read_record(fetch, &in);
            in.failed |= fetched->records[i]->digest != digest_at(fetched, i);
        }
    }
    fetched->is_complete = true;
    return reader_done(&in);
}

/* Handle the first replies. Return false if the nearest copy has failed. */
static bool receive_first(struct snapshot_fetch *fetch)
{
    unsigned count = fetch->options.copies->count, nearest = (unsigned)fetch->nearest;

    if (!receive_records(fetch, nearest)) {
        copy_at(fetch, nearest)->is_failed = true;
        return false;
    }
    for (unsigned i = 0; i < count; i++) {
        if (i != nearest && !copy_at(fetch, i)->is_failed) {
            copy_at(fetch, i)->is_failed = !receive_digests(fetch, i);
        }
    }
    for (unsigned i = 0; i < count; i++) {
        if (i != nearest && !copy_at(fetch, i)->is_failed) {
            match_digests(fetch, i);
        }
    }
    return true;
}

static bool lacks_records(const struct snapshot_fetch *fetch, unsigned index)
{
    return !copy_at(fetch, index)->is_failed && !fetch->copies[index].is_complete;
}

static void skip_unselected_locks(struct snapshot_fetch *fetch)
{
    struct snapshot_commits_cursor *locked = &fetch->locked;

    while (!bytes_equal(locked->key, fetch->end) &&
           ((key_is_page(locked->key) && !fetch->options.selection.has_pages) ||
            prefix_filter_test(&fetch->locked_filter, locked->key) != PREFIX_MATCHES)) {
        snapshot_commits_advance(locked);
    }
}

bool snapshot_fetch_wait(struct snapshot_fetch *fetch)
{
    const struct snapshot_fetch_options options = fetch->options;
    bool is_first = fetch->nearest >= 0 && !fetch->copies[fetch->nearest].is_complete;

    /* If the copy that was to send the records has failed, the digests of the others are of no use.
     * The fetch begins again with another copy in that role. */
    if (is_first && !receive_first(fetch)) {
        snapshot_fetch_cancel(fetch);
        snapshot_fetch_start(fetch, &options);
        return false;
    }
    for (unsigned i = 0; i < options.copies->count; i++) {
        if (lacks_records(fetch, i) && is_first) {
            return false;
        }
        if (lacks_records(fetch, i)) {
            copy_at(fetch, i)->is_failed = !receive_missing(fetch, i);
        }
    }
    fetch->locked = snapshot_commits_seek(options.commits, options.from, fetch->end);
    fetch->locked_filter = prefix_filter_of(options.selection.prefixes);
    skip_unselected_locks(fetch);
    return true;
}

/* -- Merging. */

static const struct snapshot_record *peek(const struct snapshot_fetch *fetch, unsigned index)
{
    const struct snapshot_fetched *fetched = &fetch->copies[index];

    return copy_at(fetch, index)->is_failed || fetched->index == fetched->count
               ? NULL
               : fetched->records[fetched->index];
}

/* Put the records of the least key into the copies. Return that key, or no bytes at the end. */
static struct bytes take_least(struct snapshot_fetch *fetch)
{
    unsigned count = fetch->options.copies->count;
    struct bytes least = fetch->locked.key;

    for (unsigned i = 0; i < count; i++) {
        const struct snapshot_record *next = peek(fetch, i);
        if (next != NULL && bytes_compare(next->key, least) < 0) {
            least = next->key;
        }
    }
    if (bytes_equal(least, fetch->end)) {
        return (struct bytes){NULL, 0};
    }
    if (bytes_equal(least, fetch->locked.key)) {
        snapshot_commits_advance(&fetch->locked);
        skip_unselected_locks(fetch);
    }
    for (unsigned i = 0; i < count; i++) {
        const struct snapshot_record *next = peek(fetch, i);
        bool has_key = next != NULL && bytes_equal(next->key, least);
        copy_at(fetch, i)->record = has_key ? next->record : (struct bytes){NULL, 0};
        fetch->copies[i].index += has_key;
    }
    return least;
}

bool snapshot_fetch_next(struct snapshot_fetch *fetch, struct bytes *key, struct object *object)
{
    const struct snapshot_fetch_options *options = &fetch->options;

    do {
        *key = take_least(fetch);
    } while (key->size > 0 && key_is_range_tombstone(*key));
    if (key->size > 0) {
        snapshot_commits_find(options->commits, *key, options->copies);
        enum snapshot_merge result =
            snapshot_sources_merge(options->sources, options->copies, *key, options->arena, object);
        fetch->is_partial = result == SNAPSHOT_MERGED_SOME;
        if (result != SNAPSHOT_MERGED_TOO_FEW) {
            snapshot_sources_apply_range_tombstones(options->sources, options->copies, *key,
                                                    options->arena, object);
            return true;
        }
    }
    /* Copies may have failed during the batch. Without a quorum, even a batch that has ended
     * normally could lack a key that only the failed copies hold. */
    if (!snapshot_sources_have_quorum(options->sources, options->copies)) {
        fetch->failure = SNAPSHOT_FAILURE_QUORUM;
    } else if (key->size > 0) {
        fetch->failure = SNAPSHOT_FAILURE_CORRUPT;
    }
    return false;
}

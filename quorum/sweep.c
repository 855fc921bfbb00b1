/* quorum/sweep.c - a slow walk over the stored keys: expiry, forgotten tombstones, counts of keys.
 *
 * The first pass after a start visits every slot and counts. Later a slot is visited again only
 * when something in it falls due: the earliest expiry found there, plus the drift of clocks. */
#include "quorum/clear.h"

#include "base/coverage.h"
#include "base/hash.h"
#include "quorum/counter.h"
#include "quorum/damage.h"
#include "ring/slot.h"

#include <string.h>

enum {
    SWEEP_BYTES_MAX = 4 * 1024 * 1024,
    SWEEP_PERIOD_MS = 10,             /* Between scans while there is work. */
    SWEEP_LATE_MS = 1,                /* The same when there has been work for SWEEP_IDLE_MS. */
    REAPS_PER_MS = 2,                 /* Then: each is a write of a quorum. */
    SWEEP_FAILED_MS = 1000,           /* After a scan that failed. */
    SWEEP_WRITTEN_MS = 1,             /* The open batch is written by then, as a rule. */
    SWEEP_IDLE_MS = 250,              /* Between looks at what is due. */
    SWEEP_BEGUN_MS = 900,             /* So long a count of all keys waits for the first ones. */
    TOMBSTONES_NOTED_MAX = 64 * 1024, /* Bytes per partition; beyond, the sweep finds them. */
    RETRY_MS = 5000,
    SETTLED_MS = 1000, /* By then all owners have made a tombstone of what expired. */
    GAP_MAX = 64,      /* Slots between two that are due, which one scan reads as well, */
    GAP_ENTRIES = 64,  /* where there are no more keys in them, or a clear has to be done. */
    CLEARED_MS = 250,  /* Where a clear had left something all slots are looked at again at once. */
};

/* Of a slot: are all its keys stored as clears leave them? */
enum swept { SWEPT, UNSWEPT, SWEEPING };

struct key_state {
    bool live;
    uint64_t end_ms; /* 0: it never expires. */
    struct content content;
};

struct sweep {
    int64_t *due_ms;           /* By slot: when it must be looked at; INT64_MAX: never. */
    uint8_t *swept;            /* By slot: enum swept. */
    int64_t earliest_ms;       /* No slot is due before; so an idle node need not search. */
    struct key_counts *counts; /* By partition. */
    /* By partition and database, of these: gone by a clear, not swept yet. */
    uint64_t (*hidden)[QUORUM_DATABASES];
    uint32_t first_pass;     /* Slots below it have been counted. */
    uint64_t began_ns;       /* The first pass; 0: not yet. */
    struct buf from_key;     /* Where the running scan, or the next of this pass, begins. */
    uint32_t slot, slot_end; /* The running scan's slots. */
    bool counting;           /* The running scan belongs to the first pass. */
    uint64_t scan_id;        /* 0: none is running. */
    uint64_t scan_next;
    uint64_t at_ns;
    int64_t wall_ms;    /* At the last look. */
    uint32_t cursor;    /* Where the search for due slots goes on. */
    uint32_t gap;       /* So many slots had GAP_ENTRIES keys in the last scan, at most GAP_MAX. */
    uint32_t retries;   /* Of sweep_retry_key, since that began. */
    struct map changed; /* Keys changed while a counting scan runs: hash -> struct changed. */
    struct arena arena; /* Of `changed`. */
};

/* The scan may have seen this key before or after its change: its state now is what counts. */
struct changed {
    struct bytes key;
    struct key_state state;
};

/* Scan ids of the sweep have the top bit; those of lists have not. */
static const uint64_t SWEEP_ID = 1ULL << 63;

void sweep_init(struct quorum *quorum)
{
    struct sweep *sweep = mem_alloc_zero(1, sizeof(*sweep));

    sweep->counts = mem_alloc_zero(quorum->options.partitions_count, sizeof(sweep->counts[0]));
    sweep->hidden = mem_alloc_zero(quorum->options.partitions_count, sizeof(sweep->hidden[0]));
    sweep->due_ms = mem_alloc(SLOTS_COUNT * sizeof(sweep->due_ms[0]));
    sweep->swept = mem_alloc_zero(SLOTS_COUNT, 1);
    for (uint32_t i = 0; i < SLOTS_COUNT; i++) {
        sweep->due_ms[i] = INT64_MAX;
    }
    sweep->earliest_ms = INT64_MAX;
    map_init(&sweep->changed);
    arena_init(&sweep->arena, 4096);
    buf_init(&sweep->from_key, SIZE_MAX);
    quorum->sweep = sweep;
}

void sweep_release(struct quorum *quorum)
{
    mem_free(quorum->sweep->counts);
    mem_free(quorum->sweep->hidden);
    mem_free(quorum->sweep->due_ms);
    mem_free(quorum->sweep->swept);
    map_release(&quorum->sweep->changed);
    arena_release(&quorum->sweep->arena);
    buf_release(&quorum->sweep->from_key);
    mem_free(quorum->sweep);
}

static struct key_state state_of(struct bytes key, const struct object *object)
{
    struct key_state state = {.content = scrub_content(key, object)};

    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        state.live =
            state.live || version->kind == VERSION_STRING || version->kind == VERSION_COUNTER;
        state.end_ms = MAX(state.end_ms, end_counted(version->expiry_ms));
    }
    return state;
}

static void counts_add(struct key_counts *counts, struct bytes key, struct key_state state,
                       int sign)
{
    uint8_t database = key_database(key) % QUORUM_DATABASES;

    counts->keys[database] += state.live ? (uint64_t)sign : 0;
    counts->expires[database] += state.live && state.end_ms != 0 ? (uint64_t)sign : 0;
    counts->ends_ms[database] += state.live ? (uint64_t)sign * state.end_ms : 0;
}

static void count(struct quorum *quorum, struct bytes key, struct key_state state, int sign)
{
    scrub_count(quorum, key, state.content, sign);
    counts_add(&quorum->sweep->counts[partition_of_key(quorum, key)], key, state, sign);
}

void sweep_count_object(struct key_counts *counts, struct bytes key, const struct object *object)
{
    counts_add(counts, key, state_of(key, object), 1);
}

void sweep_set_counts(struct quorum *quorum, uint16_t partition, const struct key_counts *counts)
{
    quorum->sweep->counts[partition] = *counts;
}

bool sweep_has_counted(const struct quorum *quorum)
{
    return quorum->sweep->first_pass == SLOTS_COUNT;
}

uint32_t sweep_counted_slots(const struct quorum *quorum)
{
    return quorum->sweep->first_pass;
}

bool sweep_has_begun(const struct quorum *quorum)
{
    const struct sweep *sweep = quorum->sweep;

    return sweep_has_counted(quorum) ||
           (sweep->began_ns != 0 &&
            quorum->now.ns - sweep->began_ns >= (uint64_t)SWEEP_BEGUN_MS * 1000000);
}

/* Look at a slot at `due_ms`, or before. */
static void slot_due(struct sweep *sweep, uint32_t slot, int64_t due_ms)
{
    ASSERT(slot < SLOTS_COUNT);
    if (due_ms != INT64_MAX) { /* Most keys never expire: their slot is not touched. */
        sweep->due_ms[slot] = MIN(sweep->due_ms[slot], due_ms);
        sweep->earliest_ms = MIN(sweep->earliest_ms, due_ms);
    }
}

static bool has_tombstone(const struct object *object)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        uint8_t kind = object->versions[i].kind;
        if (kind == VERSION_TOMBSTONE || kind == VERSION_CLEAR) {
            return true;
        }
    }
    return false;
}

void sweep_note_due(struct quorum *quorum, struct bytes key, const struct object *object)
{
    slot_due(quorum->sweep, key_slot(key),
             object_due(object, quorum_wall_ms(quorum), quorum->options.max_clock_drift_ms));
}

void sweep_note_tombstone(struct quorum *quorum, struct bytes key, const struct object *object,
                          bool fresh)
{
    struct partition *partition = &quorum->partitions[partition_of_key(quorum, key)];

    if (!has_tombstone(object)) {
        return;
    }
    if (partition->tombstones.size < TOMBSTONES_NOTED_MAX) {
        partition_note_tombstone(partition, key, fresh);
    } else {
        slot_due(quorum->sweep, key_slot(key), quorum_wall_ms(quorum) + RETRY_MS);
    }
}

/* The first pass has been here. */
static bool is_counted(const struct sweep *sweep, struct bytes key)
{
    if (sweep->from_key.size > 0 && sweep->first_pass < SLOTS_COUNT) {
        return bytes_compare(key, buf_bytes(&sweep->from_key)) < 0;
    }
    return key_slot(key) < sweep->first_pass;
}

static void note_changed(struct quorum *quorum, struct bytes key, struct key_state state)
{
    struct sweep *sweep = quorum->sweep;
    uint64_t hash = hash_seeded(key, quorum->options.hash_seed);
    struct changed *changed = map_get(&sweep->changed, hash);

    if (changed == NULL) {
        changed = arena_alloc(&sweep->arena, sizeof(*changed));
        changed->key = arena_copy_bytes(&sweep->arena, key);
        (void)map_set(&sweep->changed, hash, changed);
    }
    changed->state = state;
}

static uint64_t *hidden_of(const struct quorum *quorum, struct bytes key)
{
    return &quorum->sweep
                ->hidden[partition_of_key(quorum, key)][key_database(key) % QUORUM_DATABASES];
}

void sweep_unhide(struct quorum *quorum, struct bytes key, const struct object *stored,
                  const struct object *seen)
{
    uint64_t *hidden = hidden_of(quorum, key);
    bool counted = is_counted(quorum->sweep, key);

    if (counted && state_of(key, stored).live && !state_of(key, seen).live && *hidden > 0) {
        (*hidden)--;
    }
}

void sweep_on_change(struct quorum *quorum, struct bytes key, const struct object *before,
                     const struct object *after)
{
    struct sweep *sweep = quorum->sweep;
    struct key_state was = state_of(key, before), is = state_of(key, after);

    doubt_on_change(quorum, was.content.all, is.content.all);
    if (is_counted(sweep, key)) {
        if (was.live != is.live || was.end_ms != is.end_ms || was.content.all != is.content.all) {
            count(quorum, key, was, -1);
            count(quorum, key, is, 1);
        }
    } else if (sweep->scan_id != 0) {
        note_changed(quorum, key, is);
    } /* Else the first pass will find the key as it is by then. */
    sweep_note_due(quorum, key, after);
    sweep_note_tombstone(quorum, key, after, true);
}

/* -- Scanning. */

static void scan_start(struct quorum *quorum, uint32_t slot, uint32_t slot_end, bool counting)
{
    struct sweep *sweep = quorum->sweep;
    const struct quorum_io *io = &quorum->options.io;
    struct bytes from = buf_bytes(&sweep->from_key);
    struct bytes to = {NULL, 0};

    if (from.size == 0) {
        from = key_at_slot(&quorum->step, slot);
    }
    if (slot_end < SLOTS_COUNT) {
        to = key_at_slot(&quorum->step, slot_end);
    }
    for (uint32_t i = slot; i < slot_end && !counting && sweep->from_key.size == 0; i++) {
        sweep->swept[i] = sweep->swept[i] == SWEPT ? SWEPT : SWEEPING;
    }
    sweep->slot = slot;
    sweep->slot_end = slot_end;
    sweep->counting = counting;
    sweep->scan_id = SWEEP_ID | ++sweep->scan_next;
    sweep->retries = 0;
    uint32_t most = tidy_keys_max(quorum, counting);
    io->scan(io->context, sweep->scan_id, from, to, most, SWEEP_BYTES_MAX);
}

uint64_t sweep_deadline_ns(const struct quorum *quorum)
{
    return quorum->sweep->scan_id != 0 ? UINT64_MAX : quorum->sweep->at_ns;
}

/* The wall clock was set back: what was to be looked at in an hour is looked at now. */
static void clock_fell(struct quorum *quorum)
{
    for (uint32_t i = 0; i < SLOTS_COUNT; i++) {
        if (quorum->sweep->due_ms[i] != INT64_MAX) {
            slot_due(quorum->sweep, i, quorum_wall_ms(quorum));
        }
    }
}

/* It must be looked at now. What a clear has left is not put off by a wall clock set back. */
static bool is_due(const struct sweep *sweep, uint32_t slot, int64_t wall_ms)
{
    int64_t left_ms = sweep->due_ms[slot] - wall_ms;

    return left_ms <= 0 || (sweep->swept[slot] != SWEPT && left_ms > SETTLED_MS);
}

/* From `slot` on, as far as slots are due: a partition that is looked at again is one scan or a
 * few, and not one for each of its slots. Returns where they end. */
static uint32_t take_due(struct quorum *quorum, uint32_t slot)
{
    struct sweep *sweep = quorum->sweep;
    int64_t wall_ms = quorum_wall_ms(quorum);
    uint32_t end = slot, gap = quorum->clears_count > 0 ? GAP_MAX : sweep->gap;

    for (; slot < SLOTS_COUNT && slot <= end + gap; slot++) {
        if (is_due(sweep, slot, wall_ms)) {
            sweep->due_ms[slot] = INT64_MAX;
            end = slot + 1;
        }
    }
    return end;
}

/* Scan the next slots that are due. Return false when none is; then the earliest is known again. */
static bool scan_next_due(struct quorum *quorum)
{
    struct sweep *sweep = quorum->sweep;
    int64_t earliest_ms = INT64_MAX, wall_ms = quorum_wall_ms(quorum);

    for (uint32_t i = 0; i < SLOTS_COUNT; i++) {
        uint32_t slot = (sweep->cursor + i) % SLOTS_COUNT;
        if (is_due(sweep, slot, wall_ms)) {
            scan_start(quorum, slot, take_due(quorum, slot), false);
            return true;
        }
        earliest_ms = MIN(earliest_ms, sweep->due_ms[slot]);
    }
    sweep->earliest_ms = earliest_ms;
    return false;
}

void sweep_on_timer(struct quorum *quorum)
{
    struct sweep *sweep = quorum->sweep;

    if (quorum_wall_ms(quorum) < sweep->wall_ms) {
        clock_fell(quorum);
    }
    sweep->wall_ms = quorum_wall_ms(quorum);
    if (sweep->first_pass < SLOTS_COUNT) {
        sweep->began_ns = sweep->began_ns == 0 ? quorum->now.ns : sweep->began_ns;
        if (quorum->batch_open && !MUTANT(count_open_batch)) {
            /* Changes made before the scan must be in what it reads: let the turn end first. */
            sweep->at_ns = quorum->now.ns + (uint64_t)SWEEP_WRITTEN_MS * 1000000;
            return;
        }
        scan_start(quorum, sweep->first_pass, SLOTS_COUNT, true);
        return;
    }
    if (quorum->clears_count > 0 && quorum->batch_open) { /* As above: nothing may be missed. */
        sweep->at_ns = quorum->now.ns + (uint64_t)SWEEP_WRITTEN_MS * 1000000;
        return;
    }
    bool due = sweep->earliest_ms <= quorum_wall_ms(quorum) || quorum->clears_count > 0;
    if (due && scan_next_due(quorum)) {
        return;
    }
    quorum->rested_ns = quorum->now.ns;
    sweep->at_ns = quorum->now.ns + (uint64_t)SWEEP_IDLE_MS * 1000000;
}

/* A clear has left something to do here. `hidden`: it has deleted the key. */
static bool is_stale(struct quorum *quorum, struct bytes key, const struct object *stored,
                     bool *hidden)
{
    *hidden = false;
    if (quorum->clears_count == 0) {
        return false;
    }
    struct object seen = object_clone(stored, &quorum->step);
    clear_see(quorum, key, &seen, false);
    *hidden = state_of(key, stored).live && !state_of(key, &seen).live;
    return !object_same(stored, &seen);
}

/* Its slot is looked at again soon, and no clear goes until nothing in it is to be stored anew. */
static void unswept(struct quorum *quorum, uint16_t slot)
{
    quorum->sweep->swept[slot] = UNSWEPT;
    slot_due(quorum->sweep, slot, (quorum_wall_ms(quorum) / CLEARED_MS + 2) * CLEARED_MS);
}

/* What the cache holds of a damaged record is as good as ever (quorum/unreadable.c), so a clear
 * must have reached it before the clear goes: what it had deleted would be there again. */
static void sweep_damaged(struct quorum *quorum, struct bytes key)
{
    struct object object;
    uint64_t sequence;

    quorum->stats.corrupt_records++;
    if (!key_is_placed(key) || clear_mend(quorum, key)) {
        return;
    }
    uint64_t cleared_at;
    bool cleared = clear_concerns(quorum, key, &cleared_at) || key_is_clear(key);
    blob_on_found(quorum, key, NULL);
    bool cached = store_peek(quorum, key, &object, &sequence);
    if (quorum->sweep->counting || (cleared && !cached)) {
        scrub_unreadable(quorum, key);
    }
    if (!cleared || MUTANT(clear_skips_damaged)) {
        return;
    }
    if (cleared_at > 0 && quorum->scrub->written[key_slot(key)] <= cleared_at &&
        unreadable_alone(quorum, key)) {
        unreadable_drop(quorum, key); /* It was there when all was deleted. */
        return;
    }
    if (!cached || store_is_stale(quorum, key)) {
        unswept(quorum, key_slot(key));
    }
    if (cached) {
        tidy_key(quorum, key, &object);
    }
}

static void sweep_entry(struct quorum *quorum, const struct quorum_scanned *entry)
{
    struct sweep *sweep = quorum->sweep;
    struct object object;

    if (entry->key.size <= KEY_PREFIX_SIZE ||
        object_decode(entry->value, entry->key, &quorum->step, &object) != OK) {
        sweep_damaged(quorum, entry->key);
        return;
    }
    if (sweep->counting) {
        store_hear(quorum, &object);
        settle_note(quorum, entry->key, &object, NULL);
        blob_on_found(quorum, entry->key, &object);
    }
    struct key_state state = state_of(entry->key, &object);
    int64_t due = object_due(&object, quorum_wall_ms(quorum), quorum->options.max_clock_drift_ms);
    bool hidden, stale = is_stale(quorum, entry->key, &object, &hidden);
    if (stale) {
        unswept(quorum, key_slot(entry->key));
    }
    bool over = due <= quorum_wall_ms(quorum);
    if (!over) { /* Also where something else of it may go now. */
        COVERAGE_MARK(residual_ttl, sweep->counting && due < INT64_MAX && object.residual_count);
        slot_due(sweep, key_slot(entry->key), due);
    }
    if (stale || over || has_tombstone(&object) || object.residual_count > 0 ||
        object_has_hidden(&object, quorum_wall_ms(quorum))) {
        uint64_t sequence;
        if (store_load(quorum, entry->key, (struct waiter){.kind = WAITER_TIDY}, &object,
                       &sequence) == LOAD_READY) {
            tidy_key(quorum, entry->key, &object);
        }
    }
    /* Tidying may just have changed it; then count_changed counts it. */
    if (sweep->counting &&
        map_get(&sweep->changed, hash_seeded(entry->key, quorum->options.hash_seed)) == NULL) {
        count(quorum, entry->key, state, 1);
        *hidden_of(quorum, entry->key) += hidden;
        blob_on_named(quorum, entry->key, &object);
    }
}

/* What could not be read is looked at again later. */
static void retry_slots(struct quorum *quorum, uint32_t slot, uint32_t slot_end)
{
    int64_t due = quorum_wall_ms(quorum) + RETRY_MS;

    for (; slot < slot_end; slot++) {
        slot_due(quorum->sweep, slot, due);
    }
}

static void partition_slots(const struct quorum *quorum, uint16_t partition, uint32_t *first,
                            uint32_t *end)
{
    uint32_t partitions = quorum->options.partitions_count;

    *first = slot_partition_first(partition, partitions);
    *end = *first + SLOTS_COUNT / partitions;
}

void sweep_look_again(struct quorum *quorum, uint16_t partition)
{
    uint32_t slot, end;

    partition_slots(quorum, partition, &slot, &end);
    for (; slot < end; slot++) {
        slot_due(quorum->sweep, slot, quorum_wall_ms(quorum));
    }
}

void sweep_on_clear(struct quorum *quorum, uint16_t partition, uint8_t database)
{
    struct key_counts *counts = &quorum->sweep->counts[partition];
    uint32_t slot, end;

    partition_slots(quorum, partition, &slot, &end);
    for (; slot < end; slot++) {
        quorum->sweep->swept[slot] = UNSWEPT;
        slot_due(quorum->sweep, slot, quorum_wall_ms(quorum));
    }
    for (unsigned i = 0; i < QUORUM_DATABASES; i++) {
        if (database == KEY_DATABASE_ALL || database == i) {
            quorum->sweep->hidden[partition][i] = counts->keys[i];
        }
    }
}

bool sweep_is_done(const struct quorum *quorum, uint16_t partition)
{
    uint32_t slot, end;

    partition_slots(quorum, partition, &slot, &end);
    /* The first is, and each is as the one before it. */
    const uint8_t *swept = quorum->sweep->swept;
    return swept[slot] == SWEPT && memcmp(swept + slot, swept + slot + 1, end - slot - 1) == 0;
}

bool sweep_is_empty(const struct quorum *quorum, uint16_t partition, uint8_t database)
{
    const struct key_counts *counts = &quorum->sweep->counts[partition];
    uint32_t slot, end;
    uint64_t keys = 0;

    partition_slots(quorum, partition, &slot, &end);
    for (unsigned i = 0; i < QUORUM_DATABASES; i++) {
        keys += database == KEY_DATABASE_ALL || database == i ? counts->keys[i] : 0;
    }
    return keys == 0 && quorum->sweep->first_pass >= end && sweep_is_done(quorum, partition);
}

/* The slots have been read to their ends. */
static void slots_swept(struct quorum *quorum, uint32_t slot, uint32_t end)
{
    struct sweep *sweep = quorum->sweep;
    uint32_t slots = SLOTS_COUNT / quorum->options.partitions_count;
    while (slot < end) {
        uint16_t index = (uint16_t)(slot / slots);
        uint32_t part_end = MIN(end, (index + 1U) * slots);
        bool any = false;
        for (; slot < part_end; slot++) {
            any = any || sweep->swept[slot] == SWEEPING;
            sweep->swept[slot] = sweep->swept[slot] == SWEEPING ? SWEPT : sweep->swept[slot];
        }
        if (any && sweep_is_done(quorum, index)) { /* The clears themselves may go now. */
            memset(sweep->hidden[index], 0, sizeof(sweep->hidden[index]));
            quorum->partitions[index].tombstones_due = true;
        }
    }
}

/* How long before and after its time clocks that are as close as they should be may disagree. */
static int64_t soon_ms(const struct quorum *quorum)
{
    return 2 * (int64_t)quorum->options.max_clock_drift_ms + SETTLED_MS;
}

void sweep_comparable(const struct quorum *quorum, uint32_t first, uint32_t end, int64_t latest_ms,
                      uint8_t *out)
{
    const struct sweep *sweep = quorum->sweep;
    int64_t settled_ms = latest_ms + soon_ms(quorum);
    uint32_t scanned = sweep->scan_id != 0 ? sweep->slot : end;

    for (uint32_t slot = first; slot < end; slot++) {
        bool known = slot < sweep->first_pass && sweep->swept[slot] == SWEPT &&
                     (slot < scanned || slot >= sweep->slot_end);
        *out++ = !known                             ? DAMAGE_NONE
                 : sweep->due_ms[slot] > settled_ms ? DAMAGE_ALL
                                                    : DAMAGE_LASTING;
    }
}

void sweep_retry_key(struct quorum *quorum, struct bytes key)
{
    quorum->sweep->retries++;
    retry_slots(quorum, key_slot(key), key_slot(key) + 1U);
}

/* Count the keys that changed during the scan, as far as it reached. */
static void count_changed(struct quorum *quorum, struct bytes covered)
{
    struct sweep *sweep = quorum->sweep;

    MAP_FOR (i, &sweep->changed) {
        const struct changed *changed = sweep->changed.slots[i].value;
        if (covered.size == 0 || bytes_compare(changed->key, covered) <= 0) {
            count(quorum, changed->key, changed->state, 1);
        }
    }
    map_release(&sweep->changed);
    arena_reset(&sweep->arena);
}

/* The first pass tries the same range again; a slot that was due stays due. */
static void scan_failed(struct quorum *quorum, enum err err)
{
    struct sweep *sweep = quorum->sweep;

    if (!patrol_is_rotten(quorum)) {
        quorum_log(quorum, 3, "the sweep cannot read slots %u to %u: %s", sweep->slot,
                   sweep->slot_end - 1, err_text(err));
    }
    if (sweep->counting) { /* Nobody else reads all before this pass has ended. */
        patrol_on_failure(quorum, err);
    } else {
        buf_clear(&sweep->from_key);
        retry_slots(quorum, sweep->slot, sweep->slot_end);
    }
    map_release(&sweep->changed);
    arena_reset(&sweep->arena);
    sweep->scan_id = 0;
    sweep->at_ns = quorum->now.ns + (uint64_t)SWEEP_FAILED_MS * 1000000;
}

/* Where more falls due than one scan in a while can end, the next one follows soon. */
static uint64_t pause_ns(const struct quorum *quorum)
{
    const struct sweep *sweep = quorum->sweep;
    bool late =
        quorum->clears_count == 0 && sweep->earliest_ms <= quorum_wall_ms(quorum) - SWEEP_IDLE_MS;

    return (late ? SWEEP_LATE_MS + sweep->retries / REAPS_PER_MS : SWEEP_PERIOD_MS) * 1000000ULL;
}

bool sweep_on_scan(struct quorum *quorum, uint64_t id, enum err err,
                   const struct quorum_scanned *entries, size_t entries_count, bool more)
{
    struct sweep *sweep = quorum->sweep;

    if ((id & SWEEP_ID) == 0 || id != sweep->scan_id) {
        return (id & SWEEP_ID) != 0;
    }
    if (err != OK) {
        scan_failed(quorum, err);
        return true;
    }
    for (size_t i = 0; i < entries_count; i++) {
        sweep_entry(quorum, &entries[i]);
    }
    struct bytes covered = {NULL, 0}; /* Empty: all of the range. */
    buf_clear(&sweep->from_key);
    uint32_t next = sweep->slot_end;
    if (more && entries_count > 0) {
        /* Go on behind the last key: the key with a zero byte more is the next possible one. */
        const struct bytes last = entries[entries_count - 1].key;
        buf_put_bytes(&sweep->from_key, last);
        buf_put_u8(&sweep->from_key, 0);
        next = key_slot(last);
        covered = last;
    }
    if (sweep->counting) {
        count_changed(quorum, covered);
        sweep->first_pass = next;
        if (next == SLOTS_COUNT) {
            blob_on_all_found(quorum);
            doubt_on_counted(quorum);
        }
    } else {
        slots_swept(quorum, sweep->slot, next);
        sweep->cursor = next; /* Not where the scan was to end: what is behind would starve. */
    }
    uint64_t near = (uint64_t)GAP_ENTRIES * (next - sweep->slot) / (entries_count + 1);
    sweep->gap = (uint32_t)MIN(near, (uint64_t)GAP_MAX);
    bool again = !sweep->counting && sweep->from_key.size > 0;
    sweep->scan_id = 0;
    if (again) { /* A slot with many keys: its rest at once; the slots behind it in their turn. */
        for (uint32_t slot = next + 1; slot < sweep->slot_end; slot++) {
            slot_due(sweep, slot, quorum_wall_ms(quorum));
        }
        scan_start(quorum, next, next + 1, false);
        return true;
    }
    sweep->at_ns = quorum->now.ns + pause_ns(quorum);
    return true;
}

void sweep_counts(const struct quorum *quorum, uint16_t partition, struct key_counts *out)
{
    ASSERT(partition < quorum->options.partitions_count);
    *out = quorum->sweep->counts[partition];
    for (unsigned d = 0; d < QUORUM_DATABASES; d++) {
        uint64_t hidden = quorum->sweep->hidden[partition][d];
        out->keys[d] -= MIN(hidden, out->keys[d]);
        out->expires[d] = hidden > 0 ? 0 : out->expires[d];
    }
}

/* quorum/vnode/summary.c - per-slot checksums and per-partition key counts, kept current by every
 * write. */
#include "quorum/vnode/summary.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/record/blob_ref.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/sweep_schedule.h"
#include "quorum/vnode/vnodes.h"
#include "ring/slot.h"

#include <string.h>

enum {
    PASS_PAUSE_MAX_NS = 100000000, /* A healthy first pass pauses for less than this. */
};

enum {
    DBSIZE_WAIT_MS = 900, /* DBSIZE waits this long for the first pass. */
};

/* A record's contribution to the summary. */
struct key_state {
    bool live;
    uint64_t end_ms; /* The expiry time; 0: none. */
    struct content content;
};

/* A key that changed during a scan of the first pass. The scan may have seen either version, so the
 * latest state is counted instead. */
struct changed {
    struct bytes key;
    struct key_state state;
};

void summary_init(struct summary *summary, struct sweep_schedule *schedule)
{
    uint32_t partitions = schedule->env->options.partitions_count;

    *summary = (struct summary){
        .env = schedule->env,
        .commit = schedule->vnodes->commit,
        .vnodes = schedule->vnodes,
        .schedule = schedule,
    };
    summary->sums = mem_alloc_zero(SLOTS_COUNT, sizeof(summary->sums[0]));
    summary->written = mem_alloc_zero(SLOTS_COUNT, sizeof(summary->written[0]));
    summary->unreliable = mem_alloc_zero(SLOTS_COUNT, sizeof(summary->unreliable[0]));
    summary->counts = mem_alloc_zero(partitions, sizeof(summary->counts[0]));
    summary->hidden = mem_alloc_zero(partitions, sizeof(summary->hidden[0]));
    buf_init(&summary->next_key, SIZE_MAX);
    map_init(&summary->changed);
    arena_init(&summary->arena, 4096);
}

void summary_release(struct summary *summary)
{
    mem_free(summary->sums);
    mem_free(summary->written);
    mem_free(summary->unreliable);
    mem_free(summary->counts);
    mem_free(summary->hidden);
    buf_release(&summary->next_key);
    map_release(&summary->changed);
    arena_release(&summary->arena);
}

/* Cap an expiry time at the year 2248, so that a million of them fit into the sum. */
static uint64_t capped_expiry(int64_t expiry_ms)
{
    return expiry_ms == 0 ? 0 : (uint64_t)MIN(MAX(expiry_ms, 1), 1LL << 43);
}

uint64_t version_cost(const struct version *version)
{
    struct blob_ref ref;

    if (version->payload_absent) {
        return VERSION_COST + version->payload_size;
    }
    bool large = (version->flags & VERSION_LARGE) != 0 && version_blob(version, &ref);
    return VERSION_COST + (large ? ref.size : version->payload.size);
}

struct content summary_checksum(struct bytes key, const struct object *object)
{
    struct content content = {0};

    if (object_is_empty(object)) {
        return content;
    }
    uint64_t name = hash_xxh3(key);
    content.residual = object->residual_count > 0 ? name | 1 : 0;
    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        uint64_t parts[6] = {name,
                             version->dot.actor,
                             version->dot.counter,
                             version->timestamp,
                             (uint64_t)version->expiry_ms,
                             (uint64_t)version_kind_byte(version) << 8 | version->flags};
        uint64_t hash = hash_xxh3((struct bytes){(const uint8_t *)parts, sizeof(parts)});
        content.cost += version_cost(version);
        if (version->kind == VERSION_TOMBSTONE || version->kind == VERSION_RANGE_TOMBSTONE) {
            content.tombstones += MUTANT(digest_omits_tombstones) ? 0 : hash;
            continue;
        }
        hash = hash_seeded(version->payload, hash);
        content.all += hash;
        content.lasting += version->expiry_ms == 0 && !key_is_decision(key) ? hash : 0;
    }
    return content;
}

void content_add(struct content *sum, struct content content, int sign)
{
    uint64_t factor = (uint64_t)sign; /* Unsigned arithmetic wraps around. */

    ASSERT(sign == 1 || sign == -1);
    sum->all += factor * content.all;
    sum->lasting += factor * content.lasting;
    sum->tombstones += factor * content.tombstones;
    sum->residual += factor * content.residual;
    sum->cost += factor * content.cost;
}

static void add_checksum(struct summary *summary, struct bytes key, struct content content,
                         int sign)
{
    ASSERT(key_slot(key) < SLOTS_COUNT);
    content_add(&summary->sums[key_slot(key)], content, sign);
    summary->sums_all += (uint64_t)sign * content.all;
}

uint64_t summary_slot_digest(const struct summary *summary, uint32_t slot)
{
    ASSERT(slot < SLOTS_COUNT);
    uint64_t sum = summary->sums[slot].all + summary->sums[slot].tombstones;

    return summary->unreliable[slot] ? DIGEST_UNKNOWN : sum == 0 ? DIGEST_EMPTY : sum | 1;
}

uint64_t summary_durable_digest(const struct summary *summary, uint32_t slot)
{
    ASSERT(slot < SLOTS_COUNT);
    bool is_known = summary_is_complete(summary) && !summary->unreliable[slot];
    bool is_durable = summary->written[slot] <= summary->commit->durable || MUTANT(digest_unsynced);

    return is_known && is_durable ? summary->sums[slot].all : 0;
}

bool summary_slot_has_residual(const struct summary *summary, uint32_t slot)
{
    ASSERT(slot < SLOTS_COUNT);
    return summary->sums[slot].residual != 0;
}

uint64_t summary_slot_cost(const struct summary *summary, uint32_t slot)
{
    ASSERT(slot < SLOTS_COUNT);
    /* Deleting a record that was never counted can take the sum below zero. */
    return summary->sums[slot].cost <= INT64_MAX ? summary->sums[slot].cost : 0;
}

bool summary_slot_is_empty(const struct summary *summary, struct bytes key)
{
    uint16_t slot = key_slot(key);

    return summary->verified && summary->sums[slot].all == 0 && !summary->unreliable[slot];
}

void summary_prefetch(const struct summary *summary, struct bytes key)
{
    if (key.size >= 2) {
        mem_prefetch(&summary->sums[be16_at(key.data) % SLOTS_COUNT], sizeof(struct content));
    }
}

static struct key_state state_of(struct bytes key, const struct object *object)
{
    struct key_state state = {.content = summary_checksum(key, object)};

    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        state.live =
            state.live || version->kind == VERSION_VALUE || version->kind == VERSION_COUNTER;
        state.end_ms = MAX(state.end_ms, capped_expiry(version->expiry_ms));
    }
    state.live = state.live && !key_is_internal(key);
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

static void count(struct summary *summary, struct bytes key, struct key_state state, int sign)
{
    add_checksum(summary, key, state.content, sign);
    counts_add(&summary->counts[partition_of_key(summary->env, key)], key, state, sign);
}

void key_counts_add(struct key_counts *counts, struct bytes key, const struct object *object)
{
    counts_add(counts, key, state_of(key, object), 1);
}

void summary_set_counts(struct summary *summary, uint16_t partition,
                        const struct key_counts *counts)
{
    ASSERT(partition < summary->env->options.partitions_count);
    summary->counts[partition] = *counts;
}

bool summary_is_complete(const struct summary *summary)
{
    return summary->first_pass == SLOTS_COUNT;
}

uint32_t summary_counted_slots(const struct summary *summary)
{
    return summary->first_pass;
}

bool summary_is_usable(const struct summary *summary)
{
    return summary_is_complete(summary) ||
           (summary->began_ns != 0 &&
            summary->env->now.ns - summary->began_ns >= (uint64_t)DBSIZE_WAIT_MS * 1000000);
}

/* Return true if the first pass has already counted `key`. */
static bool is_counted(const struct summary *summary, struct bytes key)
{
    if (summary->next_key.size > 0 && summary->first_pass < SLOTS_COUNT) {
        return bytes_compare(key, buf_bytes(&summary->next_key)) < 0;
    }
    return key_slot(key) < summary->first_pass;
}

static void note_changed(struct summary *summary, struct bytes key, struct key_state state)
{
    uint64_t hash = hash_seeded(key, summary->env->options.hash_seed);
    struct changed *changed = map_get(&summary->changed, hash);

    ASSERT(!summary_is_complete(summary));
    if (changed == NULL) {
        changed = arena_alloc(&summary->arena, sizeof(*changed));
        changed->key = arena_copy_bytes(&summary->arena, key);
        (void)map_set(&summary->changed, hash, changed);
    }
    changed->state = state;
}

static uint64_t *hidden_of(const struct summary *summary, struct bytes key)
{
    return &summary
                ->hidden[partition_of_key(summary->env, key)][key_database(key) % QUORUM_DATABASES];
}

void summary_unhide(struct summary *summary, struct bytes key, const struct object *stored,
                    const struct object *visible)
{
    uint64_t *hidden = hidden_of(summary, key);
    bool counted = is_counted(summary, key);

    if (counted && state_of(key, stored).live && !state_of(key, visible).live && *hidden > 0) {
        (*hidden)--;
    }
}

void summary_on_change(struct summary *summary, struct bytes key, const struct object *before,
                       const struct object *after)
{
    struct key_state was = state_of(key, before), is = state_of(key, after);

    summary->content += is.content.all - was.content.all;
    if (is_counted(summary, key)) {
        count(summary, key, was, -1);
        count(summary, key, is, 1);
    } else if (summary->schedule->next_ns == UINT64_MAX) {
        note_changed(summary, key, is);
    } /* Otherwise the first pass will read the new state. */
    sweep_schedule_on_change(summary->schedule, key, before, after);
}

void summary_on_range_tombstone(struct summary *summary, uint16_t partition, uint8_t database)
{
    struct key_counts *counts = &summary->counts[partition];

    ASSERT(partition < summary->env->options.partitions_count);
    ASSERT(database <= KEY_DATABASE_ALL);
    sweep_schedule_on_range_tombstone(summary->schedule, partition);
    for (unsigned i = 0; i < QUORUM_DATABASES; i++) {
        if (database == KEY_DATABASE_ALL || database == i) {
            summary->hidden[partition][i] = counts->keys[i];
        }
    }
}

bool summary_is_empty(const struct summary *summary, uint16_t partition, uint8_t database)
{
    const struct key_counts *counts = &summary->counts[partition];
    uint32_t slot, end;
    uint64_t keys = 0;

    ASSERT(partition < summary->env->options.partitions_count);
    partition_slots(summary->env, partition, &slot, &end);
    for (unsigned i = 0; i < QUORUM_DATABASES; i++) {
        keys += database == KEY_DATABASE_ALL || database == i ? counts->keys[i] : 0;
    }
    return keys == 0 && summary->first_pass >= end &&
           sweep_schedule_is_swept(summary->schedule, partition);
}

void summary_on_swept(struct summary *summary, uint16_t partition)
{
    ASSERT(sweep_schedule_is_swept(summary->schedule, partition));
    memset(summary->hidden[partition], 0, sizeof(summary->hidden[partition]));
    vnode_recheck_tombstones(&summary->vnodes->partitions[partition]);
}

/* Count the keys that changed during the scan, up to `covered`; empty means all of them. */
static void count_changed(struct summary *summary, struct bytes covered)
{
    MAP_FOR (i, &summary->changed) {
        const struct changed *changed = summary->changed.slots[i].value;
        if (covered.size == 0 || bytes_compare(changed->key, covered) <= 0) {
            count(summary, changed->key, changed->state, 1);
        }
    }
    summary_forget_changes(summary);
}

void summary_counts(const struct summary *summary, uint16_t partition, struct key_counts *out)
{
    ASSERT(partition < summary->env->options.partitions_count);
    *out = summary->counts[partition];
    for (unsigned d = 0; d < QUORUM_DATABASES; d++) {
        uint64_t hidden = summary->hidden[partition][d];
        out->keys[d] -= MIN(hidden, out->keys[d]);
        out->expires[d] = hidden > 0 ? 0 : out->expires[d];
    }
}

void summary_recover_total(struct summary *summary, uint64_t content)
{
    summary->content = content;
    summary->content_known = true;
}

bool summary_total(const struct summary *summary, uint64_t *content)
{
    *content = summary->content;
    return summary->content_known;
}

static uint64_t sum_of(const struct summary *summary, uint32_t first, uint32_t slots)
{
    uint64_t sum = 0;

    ASSERT(first + slots <= SLOTS_COUNT);
    for (uint32_t slot = first; slot < first + slots; slot++) {
        sum += summary->sums[slot].all;
    }
    return sum;
}

void summary_on_lost(struct summary *summary, struct bytes key)
{
    ASSERT(key_has_slot(key));
    summary->content_known = false;
    summary->unreliable[key_slot(key)] = true;
}

bool summary_check_pending(const struct summary *summary)
{
    uint64_t scan_ns = summary->schedule->next_ns; /* Postponed after a read error. */
    bool counts = scan_ns == UINT64_MAX || scan_ns <= summary->env->now.ns + PASS_PAUSE_MAX_NS;

    return summary->content_known && !summary_is_complete(summary) && counts &&
           !MUTANT(startup_checksum_ignored);
}

void summary_note_written(struct summary *summary, struct bytes key)
{
    ASSERT(summary->written[key_slot(key)] <= summary->commit->sequence);
    summary->written[key_slot(key)] = summary->commit->sequence;
}

bool summary_is_live(struct bytes key, const struct object *object)
{
    return state_of(key, object).live;
}

void summary_begin_pass(struct summary *summary)
{
    if (summary->began_ns == 0) {
        summary->began_ns = summary->env->now.ns;
    }
}

bool summary_count_scanned(struct summary *summary, struct bytes key, const struct object *object,
                           bool hidden)
{
    ASSERT(!summary_is_complete(summary));
    if (map_get(&summary->changed, hash_seeded(key, summary->env->options.hash_seed)) != NULL) {
        return false;
    }
    count(summary, key, state_of(key, object), 1);
    *hidden_of(summary, key) += hidden;
    return true;
}

void summary_advance(struct summary *summary, struct bytes last)
{
    ASSERT(!summary_is_complete(summary));
    count_changed(summary, last);
    buf_clear(&summary->next_key);
    summary->first_pass = last.size > 0 ? key_slot(last) : SLOTS_COUNT;
    if (last.size > 0) {
        buf_put_bytes(&summary->next_key, last);
        buf_put_u8(&summary->next_key, 0);
    }
}

void summary_forget_changes(struct summary *summary)
{
    map_release(&summary->changed);
    arena_reset(&summary->arena);
}

bool summary_verify_total(struct summary *summary, bool unsynced)
{
    bool same = !summary->content_known || summary->content == summary->sums_all;

    ASSERT(summary_is_complete(summary));
    ASSERT(summary->sums_all == sum_of(summary, 0, SLOTS_COUNT));
    summary->verified = same && (summary->content_known || summary->sums_all == 0) && !unsynced;
    return same;
}

void summary_accept_total(struct summary *summary)
{
    ASSERT(summary_is_complete(summary));
    summary->content = summary->sums_all;
    summary->content_known = true;
}

void summary_forget_total(struct summary *summary)
{
    summary->content_known = false;
}

void summary_set_slot(struct summary *summary, uint32_t slot, struct content content)
{
    ASSERT(slot < SLOTS_COUNT);
    summary->sums_all += content.all - summary->sums[slot].all;
    summary->sums[slot] = content;
    summary->unreliable[slot] = false;
}

void summary_invalidate(struct summary *summary, uint16_t partition)
{
    uint32_t first, end;

    ASSERT(partition < summary->env->options.partitions_count);
    partition_slots(summary->env, partition, &first, &end);
    memset(summary->unreliable + first, true, end - first);
}

void summary_on_emptied(struct summary *summary, uint16_t partition)
{
    uint32_t slot, end;

    ASSERT(partition < summary->env->options.partitions_count);
    partition_slots(summary->env, partition, &slot, &end);
    for (; slot < end; slot++) {
        summary_set_slot(summary, slot, (struct content){0});
    }
    summary->counts[partition] = (struct key_counts){0};
}

#include "keyspace/undo/rules.h"

#include "base/mutant.h"
#include "quorum/record/key.h"
#include "quorum/record/tally.h"
#include "quorum/vnode/range_tombstone.h"

enum {
    /* Writers may add this part of the entries' size until compaction has removed them. */
    MARGIN_DIVISOR = 16,
    COMPACTION_BUFFERS = 24, /* With less space than so many write buffers, nothing is compacted. */
};

/* -- What a node keeps. */

/* The entries can free no more than their size, so small ones need only a small margin. They free
 * it only through a compaction, for which a low disk-reserve leaves no space. */
uint64_t undo_least_free_bytes(uint64_t stored_size, uint64_t reserve_bytes, uint64_t buffer_bytes)
{
    reserve_bytes = MAX(reserve_bytes, COMPACTION_BUFFERS * buffer_bytes);
    return reserve_bytes + MIN(2 * stored_size, reserve_bytes) + stored_size / MARGIN_DIVISOR;
}

/* A flush ends like a TTL, so a clock that jumps ahead destroys nothing at once. One that was set
 * far back must not keep deleted data for as long. */
bool undo_is_too_old(int64_t flush_ms, int64_t limit_ms, int64_t wall_ms, int64_t confirmed_ms)
{
    return limit_ms == 0 || flush_ms - limit_ms > wall_ms || confirmed_ms >= flush_ms + limit_ms;
}

/* The new flush is one of the newest. Of the others the smallest goes, and of equals the oldest. */
unsigned undo_choose_victim(const uint64_t sizes[KEPT_PER_PARTITION_MAX])
{
    unsigned smallest = 0;

    for (unsigned i = 1; i < KEPT_PER_PARTITION_MAX - (KEPT_NEWEST - 1); i++) {
        if (sizes[i] < sizes[smallest]) {
            smallest = i;
        }
    }
    return smallest;
}

uint64_t undo_implied_timestamp(const struct object *object)
{
    uint64_t timestamp = 0;

    for (uint32_t i = 0; i < object->versions_count; i++) {
        if ((object->versions[i].flags & VERSION_IMPLIED) != 0) {
            timestamp = MAX(timestamp, object->versions[i].timestamp);
        }
    }
    return timestamp;
}

/* Return true if the flush removes or trims a version that the earlier flushes have left. */
static bool is_changed_by(const struct kept_flush *flush, struct bytes key,
                          const struct object *stored, struct arena *step)
{
    struct object before = object_clone(stored, step);

    kept_flush_apply_earlier(flush, key, &before, step);
    struct object after = object_clone(&before, step);
    range_tombstone_apply_one(&flush->range, &flush->vector, key, &after, step);
    for (uint32_t i = 0; i < before.versions_count; i++) {
        const struct version *was = &before.versions[i], *is = object_find(&after, was->dot);
        if ((was->flags & VERSION_IMPLIED) == 0 &&
            (is == NULL || is->payload.size != was->payload.size)) {
            return true;
        }
    }
    return false;
}

bool undo_needs_entry(const struct kept_flush *flush, struct bytes key, const struct object *stored,
                      const struct object *after, struct arena *step)
{
    /* Only the implied tombstones show what such a flush deletes. But a node that leaves the
     * partition deletes its records, and may get the range tombstone afterwards. */
    if (flush->state == KEPT_IMPLIED) {
        return undo_implied_timestamp(stored) < flush->range.timestamp &&
               (flush->range.timestamp <= undo_implied_timestamp(after) ||
                after->versions_count == 0);
    }
    return flush->state == KEPT_SWEEPING && kept_flush_covers(flush, key_database(key)) &&
           is_changed_by(flush, key, stored, step);
}

/* -- Which copies suffice. */

bool undo_is_readable(const struct flush_copy *copy)
{
    return !copy->is_failed && copy->kept.state == KEPT_COMPLETE && !copy->is_corrupt;
}

bool undo_is_present(const struct flush_copy *copy)
{
    return !copy->is_failed;
}

/* What some of the copies of a part amount to. */
struct coverage {
    bool meets_every_quorum;
    /* The copies are enough to read the part (rule 6 of model/flush_undo_model.py). */
    bool suffices;
};

static struct coverage coverage_of(const struct flush_part *part,
                                   bool (*counts)(const struct flush_copy *), bool with_overtaken)
{
    const struct kept_flush *latest = &part->copies[0].kept;
    struct dotset applied = {0};
    bool has_any = false;

    for (unsigned i = 1; i < part->count; i++) {
        if (part->copies[i].kept.epoch > latest->epoch) {
            latest = &part->copies[i].kept;
        }
    }
    uint32_t present = 0;
    for (const struct flush_copy *copy = part->copies; copy < part->copies + part->count; copy++) {
        if (counts(copy) && (with_overtaken || !copy->kept.is_overtaken)) {
            int position = replica_set_index(&latest->replicas, copy->member);
            if (position >= 0) {
                mask_add(&present, (unsigned)position);
            }
            dotset_join(&applied, &copy->kept.vector);
            has_any = true;
        }
    }
    struct tally w = tally_of_list(latest->replicas.count, latest->replicas.w);
    /* A part of which no member has a copy names no replicas. */
    struct coverage coverage = {.meets_every_quorum =
                                    present != 0 && tally_is_met(tally_blocking(w), present)};
    coverage.suffices =
        coverage.meets_every_quorum ||
        (has_any && (dotset_covers(&applied, &latest->range.gone) || MUTANT(undo_trusts_any_copy)));
    dotset_release(&applied);
    return coverage;
}

bool undo_copies_suffice(const struct flush_part *part, bool (*counts)(const struct flush_copy *))
{
    return coverage_of(part, counts, true /* with_overtaken */).suffices;
}

/* An overtaken copy can claim a write whose value it no longer had. */
bool undo_is_certain(const struct flush_part *part)
{
    return coverage_of(part, undo_is_readable, false /* with_overtaken */).suffices;
}

/* A transaction can commit below the flush after a replica has saved its vector. Only a quorum is
 * sure to have its versions, so the reader waits for one while it can still get one. */
bool undo_must_wait(const struct flush_part *part)
{
    bool is_sweeping = false;

    for (unsigned i = 0; i < part->count; i++) {
        is_sweeping |= undo_is_present(&part->copies[i]) && !undo_is_readable(&part->copies[i]);
    }
    return is_sweeping &&
           !coverage_of(part, undo_is_readable, false /* with_overtaken */).meets_every_quorum;
}

uint64_t undo_count_keys(const struct flush_part *part)
{
    uint64_t keys_count = 0, least = UINT64_MAX;

    for (unsigned i = 0; i < part->count; i++) {
        const struct kept_flush *kept = &part->copies[i].kept;
        uint64_t missing = dotset_missing_count(&kept->range.gone, &kept->vector);
        if (missing < least || (missing == least && kept->keys_count > keys_count)) {
            least = missing;
            keys_count = kept->keys_count;
        }
    }
    return keys_count;
}

/* -- Merging. */

/* A convergent collection can be later than the flush and still have earlier elements. */
bool undo_precedes(const struct version *version, const struct range_tombstone *range)
{
    return version->timestamp < range->timestamp || dotset_has(&range->gone, version->dot) ||
           version->kind == VERSION_CONVERGENT;
}

/* A version that another copy covers and lacks does not count (rule 7 of
 * model/flush_undo_model.py). A copy that has missed a delete still has the deleted version. The
 * only sign may be another copy that had applied the version and no longer held it. But that copy
 * may instead have missed the flush and taken a later write, so it is believed only if the rest do
 * not suffice. */
static bool is_replaced(const struct flush_part *part, struct dot dot, struct arena *arena)
{
    struct flush_part rest = *part;

    for (unsigned i = 0; i < part->count && !MUTANT(undo_ignores_vectors); i++) {
        const struct flush_copy *copy = &part->copies[i];
        if (undo_is_readable(copy) && object_find(&copy->object, dot) == NULL &&
            object_covers(&copy->object, &copy->kept.vector, dot)) {
            rest.copies = arena_copy(arena, rest.copies, rest.count * sizeof(*copy));
            rest.copies[i].is_failed = true;
        }
    }
    return rest.copies != part->copies && !undo_copies_suffice(&rest, undo_is_readable);
}

struct object undo_merge(const struct flush_part *part, struct bytes key, struct arena *arena)
{
    const struct dotset none = {0};
    struct object merged = {0};

    for (const struct flush_copy *copy = part->copies; copy < part->copies + part->count; copy++) {
        if (!undo_is_readable(copy)) {
            continue;
        }
        for (uint32_t i = 0; i < copy->object.versions_count; i++) {
            const struct version *version = &copy->object.versions[i];
            if (version_deletes(version) || !is_replaced(part, version->dot, arena)) {
                (void)object_insert(&merged, &none, version, arena);
            }
        }
    }
    /* The earlier flushes of all copies apply (rule 8 of model/flush_undo_model.py). A replica that
     * has missed an earlier flush has set the keys of that one aside too. */
    for (unsigned i = 0; i < part->count; i++) {
        kept_flush_apply_earlier(&part->copies[i].kept, key, &merged, arena);
    }
    return merged;
}

#include "keyspace/snapshot/sources.h"

#include "quorum/record/key.h"
#include "quorum/record/merge.h"
#include "quorum/record/tally.h"
#include "quorum/vnode/range_tombstone.h"
#include "txn/commit/apply.h"

#include <stdlib.h>

enum { NEAR_SLACK_US = 5000 }; /* A round trip that is longer by less than this is as good. */

void snapshot_sources_init(struct snapshot_sources *sources, unsigned count)
{
    *sources = (struct snapshot_sources){.count = count, .wall_ms = INT64_MAX};
    sources->descriptions = mem_alloc_zero(count, sizeof(*sources->descriptions));
    sources->round_trips_us = mem_alloc_zero(count, sizeof(*sources->round_trips_us));
}

void snapshot_sources_release(struct snapshot_sources *sources)
{
    for (unsigned i = 0; i < sources->count; i++) {
        snapshot_description_release(&sources->descriptions[i]);
    }
    mem_free(sources->descriptions);
    mem_free(sources->round_trips_us);
    *sources = (struct snapshot_sources){0};
}

static const char *find_conflict(const struct snapshot_sources *sources,
                                 const struct snapshot_description *added)
{
    if (sources->partitions_count > 0 &&
        (added->partitions_count != sources->partitions_count ||
         memcmp(added->cluster_id, sources->cluster_id, sizeof(added->cluster_id)) != 0)) {
        return "the node belongs to another cluster";
    }
    for (unsigned i = 0; i < sources->count; i++) {
        const struct snapshot_description *other = &sources->descriptions[i];
        if (other->partitions_count > 0 && other->member == added->member) {
            return "another address leads to the same member";
        }
    }
    return NULL;
}

const char *snapshot_sources_add(struct snapshot_sources *sources, unsigned source,
                                 struct bytes description)
{
    struct snapshot_description added;

    ASSERT(source < sources->count);
    ASSERT(sources->descriptions[source].partitions_count == 0);
    if (!snapshot_description_decode(description, &added)) {
        return "the node's snapshot has an unknown format: use the version of Ringfort that the "
               "node runs";
    }
    const char *conflict = find_conflict(sources, &added);
    if (conflict != NULL) {
        snapshot_description_release(&added);
        return conflict;
    }
    sources->descriptions[source] = added;
    sources->partitions_count = added.partitions_count;
    sources->feature_level = MAX(sources->feature_level, added.feature_level);
    sources->wall_ms = MIN(sources->wall_ms, added.wall_ms);
    memcpy(sources->cluster_id, added.cluster_id, sizeof(added.cluster_id));
    return NULL;
}

static int compare_times(const void *left, const void *right)
{
    int64_t a = *(const int64_t *)left, b = *(const int64_t *)right;

    return (a > b) - (a < b);
}

int64_t snapshot_sources_time_ms(const struct snapshot_sources *sources)
{
    int64_t *times = mem_alloc_zero(sources->count, sizeof(*times));
    size_t count = 0;

    for (unsigned i = 0; i < sources->count; i++) {
        if (sources->descriptions[i].partitions_count != 0) {
            times[count++] = sources->descriptions[i].wall_ms;
        }
    }
    qsort(times, count, sizeof(*times), compare_times);
    int64_t time_ms = count > 0 ? times[(count - 1) / 2] : sources->wall_ms;
    mem_free(times);
    return time_ms;
}

void snapshot_sources_exclude(struct snapshot_sources *sources, unsigned source)
{
    struct snapshot_description *description = &sources->descriptions[source];

    for (uint32_t p = 0; p < description->partitions_count; p++) {
        description->partitions[p].trust = SNAPSHOT_UNUSABLE;
    }
}

/* -- Quorums. */

struct snapshot_copies snapshot_sources_copies(const struct snapshot_sources *sources,
                                               uint16_t partition)
{
    struct snapshot_copies copies = {.partition = partition};
    uint64_t latest = 0;

    for (unsigned i = 0; i < sources->count; i++) {
        if (partition >= sources->descriptions[i].partitions_count) {
            continue;
        }
        const struct snapshot_partition *state = &sources->descriptions[i].partitions[partition];
        /* A member that has not learned of a move still takes itself for a replica. A quorum of
         * such copies could lack the writes that only the new replicas have acknowledged. */
        if (state->epoch > latest) {
            latest = state->epoch;
            copies.count = 0;
        }
        if (state->epoch == latest && state->trust != SNAPSHOT_UNUSABLE &&
            copies.count < ARRAY_COUNT(copies.items)) {
            copies.items[copies.count++].source = i;
        }
    }
    return copies;
}

const struct snapshot_partition *snapshot_sources_state(const struct snapshot_sources *sources,
                                                        const struct snapshot_copies *copies,
                                                        unsigned index)
{
    ASSERT(index < copies->count);
    return &sources->descriptions[copies->items[index].source].partitions[copies->partition];
}

bool snapshot_sources_is_joining(const struct snapshot_sources *sources,
                                 const struct snapshot_copies *copies, unsigned index)
{
    const struct replica_set *old = &snapshot_sources_state(sources, copies, index)->old;
    uint16_t member = sources->descriptions[copies->items[index].source].member;

    return old->count > 0 && replica_set_index(old, member) < 0;
}

int snapshot_sources_nearest(const struct snapshot_sources *sources,
                             const struct snapshot_copies *copies)
{
    uint64_t least_us = UINT64_MAX;
    int near[QUORUM_REPLICAS_MAX];
    unsigned count = 0;

    for (unsigned i = 0; i < copies->count; i++) {
        if (!copies->items[i].is_failed) {
            least_us = MIN(least_us, sources->round_trips_us[copies->items[i].source]);
        }
    }
    for (unsigned i = 0; i < copies->count; i++) {
        if (!copies->items[i].is_failed &&
            sources->round_trips_us[copies->items[i].source] - least_us < NEAR_SLACK_US) {
            near[count++] = (int)i;
        }
    }
    return count > 0 ? near[copies->partition % count] : -1;
}

/* Return true if the copies meet every write quorum of `set`. If R + W <= N, reads do not promise
 * that either, and R copies suffice. */
static bool covers_set(const struct snapshot_sources *sources, const struct snapshot_copies *copies,
                       const struct replica_set *set)
{
    uint32_t found = 0;

    for (unsigned i = 0; i < copies->count; i++) {
        const struct snapshot_copy *copy = &copies->items[i];
        int position = replica_set_index(set, sources->descriptions[copy->source].member);
        if (position >= 0 && !copy->is_failed &&
            snapshot_sources_state(sources, copies, i)->trust > SNAPSHOT_UNVERIFIED) {
            mask_add(&found, (unsigned)position);
        }
    }
    return tally_is_met(tally_blocking(tally_of_list(set->count, set->w)), found) ||
           tally_is_met(tally_of_list(set->count, set->r), found);
}

bool snapshot_sources_have_quorum(const struct snapshot_sources *sources,
                                  const struct snapshot_copies *copies)
{
    return copies->count > 0 &&
           covers_set(sources, copies, &snapshot_sources_state(sources, copies, 0)->old) &&
           covers_set(sources, copies, &snapshot_sources_state(sources, copies, 0)->new);
}

/* -- Merging. */

/* A readable copy of one record. */
struct decoded {
    struct object object;
    const struct snapshot_partition *state;
};

/* Return true if the copy lacks the value that its locked write keeps (txn/commit/kept_value.h). An
 * old replica had the value when it said yes, so it has lost the record. A joining one may have
 * voted during a fill (quorum/transfer/fill.h). It is then only behind, and skips the write, which
 * the quorum of the old replicas supplies. */
static bool lacks_kept_value(const struct snapshot_copy *copy, const struct object *object)
{
    const struct attempt_item *it = copy->locked;

    return it != NULL && it->version.payload_absent && apply_is_news(it, object) &&
           attempt_item_find_value(it, object) == NULL;
}

/* Apply a committed write to the copy that still has it locked, and return true if that changes the
 * record. The key may have been deleted since, and the other copies may have collected that
 * tombstone. The merge then drops it, so applying the write after the merge would bring the key
 * back. */
static bool apply_locked(const struct snapshot_copy *copy, struct object *object,
                         struct arena *arena)
{
    const struct attempt_item *it = copy->locked;
    const struct dotset none = {0};

    if (it == NULL || !apply_is_news(it, object) || lacks_kept_value(copy, object)) {
        return false;
    }
    struct version version = it->version;
    if (version.payload_absent) {
        version_share_payload(&version, attempt_item_find_value(it, object));
    }
    /* The write has no dot yet, and the merge would take it for replaced if a vector covered the
     * one that it gets. No vector covers this one: no actor has the member number 0, and actor GC
     * never closes the last generation. */
    version.dot = (struct dot){ACTOR_OF_NO_MEMBER, copy->source + 1ULL};
    *object = object_clone(object, arena);
    (void)object_insert(object, &none, &version, arena);
    for (size_t at = 0; at < it->replaced.size; at += sizeof(struct dot)) {
        object_drop(object, txn_dot_at(it->replaced, at), arena);
    }
    return true;
}

/* Return the response of a replica to a read request that lists the dots of `asked`. */
static struct response response_of(const struct decoded *copy, const struct dot *asked,
                                   uint32_t asked_count, struct arena *arena)
{
    uint8_t *statuses = arena_alloc(arena, asked_count);

    for (uint32_t i = 0; i < asked_count; i++) {
        if (object_find(&copy->object, asked[i]) != NULL) {
            statuses[i] = DOT_HELD;
        } else if (object_covers(&copy->object, &copy->state->vector, asked[i])) {
            statuses[i] = DOT_OBSOLETE;
        } else {
            statuses[i] = DOT_UNKNOWN;
        }
    }
    return (struct response){.answered = true,
                             .has_unapplied =
                                 object_has_unapplied(&copy->object, &copy->state->vector),
                             .asked = asked,
                             .asked_count = asked_count,
                             .statuses = {statuses, asked_count},
                             .versions = copy->object.versions,
                             .versions_count = copy->object.versions_count,
                             .vector = &copy->state->vector,
                             .may_lack = copy->state->trust != SNAPSHOT_INTACT};
}

/* Run the merge of a quorum read, with the first copy in the coordinator's role. Every copy reports
 * on every dot, so no second round is needed. */
static struct object merge_copies(const struct decoded *copies, unsigned count, int64_t wall_ms,
                                  struct arena *arena)
{
    const struct dotset *vector = &copies[0].state->vector;
    const struct merge_own own = {.object = &copies[0].object,
                                  .vector = vector,
                                  .applied = vector,
                                  .wall_ms = wall_ms,
                                  .may_lack = copies[0].state->trust != SNAPSHOT_INTACT};
    struct response responses[QUORUM_REPLICAS_MAX];
    struct merged merged;
    uint32_t dots_count = 0;

    ASSERT(count >= 1);
    for (unsigned i = 0; i < count; i++) {
        dots_count += copies[i].object.versions_count;
    }
    struct dot *dots = ARENA_ARRAY(arena, struct dot, dots_count);
    for (unsigned i = 0, at = 0; i < count; i++) {
        for (uint32_t j = 0; j < copies[i].object.versions_count; j++) {
            dots[at++] = copies[i].object.versions[j].dot;
        }
    }
    for (unsigned i = 1; i < count; i++) {
        responses[i - 1] = response_of(&copies[i], dots, dots_count, arena);
    }
    merge_read_responses(&own, responses, count - 1, arena, &merged);
    ASSERT(merged.requery == 0);
    return merged.object;
}

/* Return true if the merge has kept a version that one copy has applied and no longer holds. The
 * other copies may only have missed the write that replaced it. When they get that write, the key
 * changes without a new dot in the union of the vectors, so the next increment would miss the
 * change unless the cursor lists the key. */
static bool is_disputed(const struct decoded *copies, unsigned count, const struct object *merged)
{
    for (unsigned i = 0; i < count; i++) {
        for (uint32_t j = 0; j < merged->versions_count; j++) {
            struct dot dot = merged->versions[j].dot;
            if (object_find(&copies[i].object, dot) == NULL &&
                object_covers(&copies[i].object, &copies[i].state->vector, dot)) {
                return true;
            }
        }
    }
    return false;
}

/* For example, n1, n2 and n3 each have a copy of the key. Usually the three records have the same
 * bytes and no lock changes them, so only the first is decoded, and it is the result. If n3 has
 * missed a write, the copies are merged. If the record of n3 cannot be decoded, n1 and n2 still
 * form a quorum, but the result is SNAPSHOT_MERGED_SOME. With n1 alone, it is
 * SNAPSHOT_MERGED_TOO_FEW. */
enum snapshot_merge snapshot_sources_merge(const struct snapshot_sources *sources,
                                           const struct snapshot_copies *copies, struct bytes key,
                                           struct arena *arena, struct object *out)
{
    struct snapshot_copies readable = *copies;
    struct decoded decoded[QUORUM_REPLICAS_MAX];
    struct bytes first = {NULL, 0};
    unsigned count = 0;
    bool are_equal = true, are_readable = true;

    for (unsigned i = 0; i < copies->count; i++) {
        struct snapshot_copy *copy = &readable.items[i];
        bool is_repeated = count > 0 && are_equal && bytes_equal(copy->record, first);
        struct object object = is_repeated ? decoded[0].object : (struct object){0};
        if (copy->is_failed ||
            (copy->record.size > 0 && !is_repeated &&
             object_decode(copy->record, key, arena, &object) != OK) ||
            (lacks_kept_value(copy, &object) && !snapshot_sources_is_joining(sources, copies, i))) {
            are_readable = are_readable && copy->is_failed;
            copy->is_failed = true;
            continue;
        }
        if (count == 0) {
            first = copy->record;
        }
        are_equal = !apply_locked(copy, &object, arena) && (count == 0 || is_repeated);
        decoded[count++] = (struct decoded){object, snapshot_sources_state(sources, copies, i)};
    }
    if (count == 0 || !snapshot_sources_have_quorum(sources, &readable)) {
        return SNAPSHOT_MERGED_TOO_FEW;
    }
    *out = are_equal ? decoded[0].object : merge_copies(decoded, count, sources->wall_ms, arena);
    /* Residual dots let a replica refuse late writes, and a snapshot receives none. */
    out->residual_count = 0;
    bool is_settled = are_readable && (are_equal || !is_disputed(decoded, count, out));
    return is_settled ? SNAPSHOT_MERGED_ALL : SNAPSHOT_MERGED_SOME;
}

void snapshot_sources_apply_range_tombstones(const struct snapshot_sources *sources,
                                             const struct snapshot_copies *copies, struct bytes key,
                                             struct arena *arena, struct object *object)
{
    for (unsigned i = 0; i < copies->count; i++) {
        const struct snapshot_partition *state = snapshot_sources_state(sources, copies, i);
        for (uint32_t j = 0; j < state->range_tombstones_count; j++) {
            range_tombstone_apply_one(&state->range_tombstones[j], &state->vector, key, object,
                                      arena);
        }
    }
}

bool snapshot_sources_are_complete(const struct snapshot_sources *sources)
{
    for (uint32_t p = 0; p < sources->partitions_count; p++) {
        const struct snapshot_copies copies = snapshot_sources_copies(sources, (uint16_t)p);
        if (!snapshot_sources_have_quorum(sources, &copies)) {
            return false;
        }
    }
    return sources->partitions_count > 0;
}

/* quorum/record/convergent.h - convergent collections: the sets, sorted sets and hashes of a
 * `quorum` database.
 *
 * A version holds a whole collection, as an observed-remove map without tombstones (Bieniusa et
 * al., An optimized conflict-free replicated set, 2012). Concurrent versions stay side by side in
 * the record. A read joins them, and the next write replaces them. model/convergent_model.py is the
 * specification, and its rules are cited by number.
 *
 *     payload  type u8 | floor u64 | TTL | count varint | writers | entries
 *     TTL      timestamp u64, 0 if there is none | otherwise: actor u64 | start of the series u64
 *     writer   actor u64 | first timestamp u64 | last timestamp u64
 *     entry    length varint | name | 2 * index of the writer + is a sum, varint
 *              | timestamp - the writer's first, varint | length varint | value
 *
 * The writers are the context: an entry that a version lacks, although its timestamp is in the
 * range of one of the version's writers, was removed. Everything at or below the floor is deleted.
 * The expiry time of the TTL is that of the version. A sum is an exact decimal (number.h).
 *
 * Pure. Times are in Unix ms. Results are allocated from the arena or point into the payloads. An
 * omitted payload counts as that of an empty collection. */
#pragma once

#include "quorum/record/elements.h"
#include "quorum/record/object.h"

/* -- Single versions. */

/* Return true if a VERSION_CONVERGENT from a peer or from the disk is well formed. */
bool convergent_is_valid(const struct version *version);
/* Return true if a VERSION_CONVERGENT has no entries. */
bool convergent_is_empty(const struct version *version);
/* Return true if the write of a VERSION_CONVERGENT has added or overwritten an entry. */
bool convergent_adds(const struct version *version);
/* Return the timestamp at or below which a version of any kind deletes all entries. */
uint64_t convergent_floor(const struct version *version);
/* Return true if `held` supersedes `version`. At least one of them must be a VERSION_CONVERGENT. */
bool convergent_supersedes(const struct version *held, const struct version *version);

/* -- Records. */

/* Return true if the object has a VERSION_CONVERGENT. */
static inline bool object_has_convergent(const struct object *object)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (object->versions[i].kind == VERSION_CONVERGENT) {
            return true;
        }
    }
    return false;
}

/* Drop the versions that convergent_supersedes names, and trim what is at or below the key's floor
 * out of the remaining collections (the dropping of superseded versions, rule 4 of
 * model/convergent_model.py). This is a part of object_rank. */
void convergent_rank(struct object *object, struct arena *arena);
/* Return true if the object has a collection that no string hides, and that is empty or whose TTL
 * has ended by `wall_ms`. Only a compaction may then remove it (rule 10 of
 * model/convergent_model.py). */
bool convergent_needs_compaction(const struct object *object, int64_t wall_ms, struct arena *arena);

/* -- The join. */

struct convergent;

/* Join the collections of an object, which need not have any, as of `wall_ms`. The caller must
 * check whether a string hides the result (object_winner). */
struct convergent *convergent_join(const struct object *object, int64_t wall_ms,
                                   struct arena *arena);
/* Return the joined value as a version with the type, the list of elements (elements.h) and the
 * expiry time that clients see, or NULL if it has no elements. */
const struct version *convergent_show(struct convergent *joined);
/* Return the timestamp that a write of the joined value must exceed. */
uint64_t convergent_timestamp(const struct convergent *joined);
/* Apply `edit` to the joined value, which cannot be used afterwards. Return the version that holds
 * the result and supersedes all joined ones, with its payload in `arena`. */
struct version convergent_write(struct convergent *joined, const struct edit *edit, struct dot dot,
                                uint64_t timestamp, struct arena *arena);

/* quorum/record/sibling.h - the rule for keys on which causal and plain writes meet.
 *
 * model/mixed_write_model.py is the specification. A plain write removes every older version. A
 * causal write removes only what its context has seen: the dots that it names, and what its *floor*
 * covers. The floor is the rank of the newest plain write that the context has seen, directly or
 * through other causal writes.
 *
 * For example, A is a causal value, P a later SET, and B a causal write that has read P. A replica
 * that receives A, P and B holds only B. One that receives P, B and A has dropped P before A
 * arrives, so the floor of B removes A there. Whatever removes a version thus takes over all of its
 * effects, and the order of arrival does not matter.
 *
 * A change of the TTL leaves contexts valid:
 *
 * - A causal value keeps its dot. The change is a *mark*: a version without a value, ranked like a
 *   TTL update. The highest mark gives the value its expiry time, and all go with the value. A
 * replica may have missed a mark, so only a request that has asked all replicas deletes an expired
 * causal value.
 * - A plain value is written again, and may then rank above a floor that had covered it. The floor
 *   turns it into a tombstone, which still removes the older versions.
 *
 * A causal version from before feature level 4 has no floor. Only a write that names it removes its
 * value, and it removes every older plain value.
 *
 * Pure. All times are Unix ms. */
#pragma once

#include "quorum/record/object.h"

/* Return true for a causal value or tombstone that has a floor, which may be zero. */
static inline bool version_has_floor(const struct version *version)
{
    return (version->flags & VERSION_CAUSAL) != 0 && (version->flags & VERSION_HAS_BASE) != 0;
}
/* Return true if the object has a version with a floor, or a mark. */
bool object_has_floor(const struct object *object);
/* Make `version` a causal one with this floor. */
void version_set_floor(struct version *version, struct rank floor);
/* Return the floor that a causal write needs in order to replace `version`, or zero. */
struct rank version_floor(const struct version *version);
/* Return the rank that a plain value had before any change of its TTL. */
struct rank version_first_rank(const struct version *version);

/* Return true if no record holds `version` beside `held`, whatever their writes have named. Both
 * may be of any kind, but counters and convergent collections have rules of their own. */
bool version_removes(const struct version *held, const struct version *version);
/* Return true if `held` turns `version` into a tombstone. */
bool version_ends(const struct version *held, const struct version *version);
/* Return true if `object` has a copy of the write of `version`, or a version that removes it. */
bool object_outranks(const struct object *object, const struct version *version);
/* Apply version_ends, and the expiry times of the marks. This is a part of object_rank. */
void siblings_rank(struct object *object);

/* Return a mark that gives a causal value a new expiry time, or none if that is 0. `rank` is from
 * sibling_marked_rank. The mark has no dot yet. */
struct version mark_make(struct rank rank, int64_t expiry_ms);
/* Return the rank above which the next mark of `value` goes. Its origin is the value's dot. */
struct rank sibling_marked_rank(const struct object *object, const struct version *value);
/* Return true if `mark` is a mark, and belongs to `value`. */
bool mark_belongs_to(const struct version *mark, const struct version *value);
/* Remove the marks of values that were replaced. `vector` is the vnode's dot set. */
void object_prune_marks(struct object *object, const struct dotset *vector);
/* Return true for a causal value that has expired by `wall_ms`, and for a mark of no other value.
 */
bool sibling_is_dead(const struct object *object, const struct version *version, int64_t wall_ms);
/* Return true if sibling_is_dead holds for any version. */
bool object_has_dead_sibling(const struct object *object, int64_t wall_ms);
/* Return the time at which the last sibling has expired by `wall_ms`, if another value remains and
 * no tombstone has announced that time. Otherwise return 0.
 *
 * The change stream reports only writes, and the write that deletes an expired sibling needs all
 * replicas. While one is away, the expiry is therefore announced by a tombstone that removes no
 * value, and has that time as its revision. Consumers then get the value that has taken over. */
int64_t sibling_unannounced_ms(const struct object *object, int64_t wall_ms);

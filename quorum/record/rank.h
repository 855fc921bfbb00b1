/* quorum/record/rank.h - the position of a version in the order of its key, without its dot.
 *
 * A transaction writes directly above a recent version that it read, by raising `revision` (Burke,
 * Cheng and Lloyd, Gryff, NSDI 2020). If the version is older, the transaction writes at the
 * horizon, and skips the ranks in between (vnode/settling.h). Several versions can have one rank:
 * they are copies of one transaction's write, or of a plain write that was forwarded.
 */
#pragma once

#include "quorum/record/object.h"

enum { RANK_SIZE = 32 };

/* A transaction's timestamp is at most this far behind the hybrid clock of its issuer. The value is
 * part of the peer protocol: serializability needs all members to use the same one. */
enum { RANK_HORIZON_MS = 2000 };

/* The rank below that of every write. */
#define RANK_BOTTOM ((struct rank){1, {0, 1}, 0})
/* The rank above that of every write. */
#define RANK_TOP ((struct rank){UINT64_MAX, {UINT64_MAX, UINT64_MAX}, UINT64_MAX})

/* Return the rank of a version. */
struct rank rank_of(const struct version *version);
/* Compare by timestamp, origin and revision. Return <0, 0 or >0. */
int rank_compare(struct rank a, struct rank b);
/* Return the higher of two ranks. */
struct rank rank_max(struct rank a, struct rank b);
/* Return the highest rank of `count` versions, or RANK_BOTTOM if that is higher. */
struct rank rank_highest(const struct version *versions, uint32_t count);
/* Return the lowest rank such that every higher one supersedes all of `object` but its siblings. */
struct rank rank_to_exceed(const struct object *object);
/* Return true for the rank of a version that no transaction has written, such as that of a SET. */
bool rank_is_plain(struct rank rank);
/* Return the time in Unix ms at which a version of this rank was written, by the hybrid clock. The
 * result is up to RANK_HORIZON_MS early if a transaction has changed a value of about that age.
 * Return 0 if the rank has no time, as in the keys that transactions of older builds created. */
int64_t rank_written_ms(struct rank rank);
/* Return rank_written_ms of the newest version of `object`, or 0 if it has none. */
int64_t object_written_ms(const struct object *object);
/* Return the rank of a plain write that the node with `actor` forwards at `timestamp`, which that
 * node uses only once. Its origin has a counter that no actor ever reaches. */
struct rank rank_for_forwarding(uint64_t actor, uint64_t timestamp);
/* Return true for a result of rank_for_forwarding. */
bool rank_is_forwarded(struct rank rank);
/* Return the dot of the version of `object` that has this rank, or the rank's origin if none has.
 */
struct dot rank_dot_in(struct rank rank, const struct object *object);
/* Give `version` an explicit rank. Unless that is plain, mark it as written by a transaction. */
void rank_assign(struct version *version, struct rank rank);
/* Write the RANK_SIZE bytes of a rank. */
void rank_encode(struct rank rank, uint8_t out[RANK_SIZE]);
/* Return false, leaving `out` unchanged, unless `bytes` is a rank that a version can have. */
MUST_CHECK bool rank_decode(struct bytes bytes, struct rank *out);

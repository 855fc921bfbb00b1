/* quorum/record/denial.h - decides whether a version that a replica lacks was replaced or lost.
 *
 * A replica denies a version if it covers the dot and does not hold the version. With healthy
 * disks, that means that a later write has replaced it. But a disk can silently lose a record, or
 * return an earlier one, and believing that replica would spread the damage to the others.
 *
 * For example, n1 holds version A of a key, and n2 denies it:
 *
 *     n2 holds a version that outranks A          The denial is trusted, and A is obsolete.
 *     n2 holds nothing, and n1 has applied        The denial is refuted: none of those writes has
 *     every write that n2 has applied             replaced A. One record is wrong, so n3 is asked.
 *     n2 holds nothing, and has applied           The denial is unconfirmed. n2 does not count
 *     writes that n1 lacks                        toward R, and n3 is asked in its place.
 *
 * model/silent_loss_model.py is the specification. Pure. */
#pragma once

#include "quorum/record/merge.h"

/* The inputs of a merge. Copy i is that of response i, and the coordinator's comes last. */
struct denial_evidence {
    const struct merge_own *own;
    const struct response *responses;
    unsigned count; /* Of the responses. */
    const struct denial_copy *copies;
};

/* What becomes of a version in a merge. */
enum fate {
    FATE_KEPT,
    FATE_OBSOLETE,
    /* The version is left out, but not removed. The majority can be wrong, because a replica that
     * has missed a write can take its dot from one that has lost it. The scrub decides. */
    FATE_OUTVOTED,
};

/* Work out what each replica holds of the key. `all` has the versions of all replicas. The result
 * points into `arena` and into the inputs. */
struct denial_evidence denial_gather_evidence(const struct merge_own *own,
                                              const struct response *responses, unsigned count,
                                              const struct object *all, struct arena *arena);
/* Weigh the denials of `version`, which some replica holds, and return its fate. Record in `out`
 * which replicas are damaged or cannot be trusted, and whether another one must be asked. */
enum fate denial_judge(const struct denial_evidence *evidence, const struct version *version,
                       struct merged *out);

/* Decide between "replaced" and "lost" for a replica that has applied `version`. Return true if its
 * `copy` of the key has neither the version, nor its residual dot, nor a version that could have
 * replaced it. `may_lack` states that the replica is already suspected of losses. `holder` is NULL,
 * or the dot set of a replica that still holds the version: the writes in it then count as
 * replacements only if their rank proves it. The caller must still rule out a collected tombstone.
 * See model/silent_loss_model.py. */
bool version_may_be_lost(const struct version *version, const struct message_key *copy,
                         bool may_lack, const struct dotset *holder);
/* Return true if `version` is a convergent collection, or a value or counter without a TTL. Only
 * a write can remove these. */
bool version_is_persistent(const struct version *version);

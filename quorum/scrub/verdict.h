/* quorum/scrub/verdict.h - decides which replicas are corrupt, when their dot sets are equal but
 * their checksums differ.
 *
 * A replica is corrupt if a majority agrees on another checksum for some slot. There may be no
 * majority, for example after a read repair has spread a loss to only one other replica. Corruption
 * removes records, so the replica with the most keys is then trusted, and all that differ from it
 * are corrupt. These are rebuilt one at a time, the one with the fewest keys first. Meanwhile they
 * declare no key deleted (transfer/send.c), or a rebuilt replica would inherit their losses. If
 * only two replicas exist, neither is trusted, and an operator must decide. */
#pragma once

#include "quorum/record/message.h"

/* The result for one slot. PERSISTENT_SAME: the values without a TTL match, and the others were not
 * compared. */
enum verdict { VERDICT_UNKNOWN, VERDICT_SAME, VERDICT_PERSISTENT_SAME, VERDICT_DIFFERS };

/* The evaluation of one partition's checksums. */
struct verdicts {
    const struct message_checksums *checksums; /* By replica; borrowed. */
    unsigned count;
    unsigned largest;        /* The first replica with the most keys. */
    uint32_t outvoted;       /* Bit i: a majority disagrees with replica i on some slot. */
    uint32_t differing_mask; /* Bit i: replica i differs from `largest`. */
};

/* Begin to evaluate the checksums of `count` replicas, which must outlive `verdicts`. */
void verdicts_init(struct verdicts *verdicts, const struct message_checksums *checksums,
                   unsigned count);
/* Judge one slot, counted from the partition's first. Call this for every slot before the functions
 * below. */
enum verdict verdicts_judge_slot(struct verdicts *verdicts, uint32_t slot);
/* Return true if three or more replicas differ, but none is outvoted. */
bool verdicts_has_no_majority(const struct verdicts *verdicts);
/* Return true if a replica must be rebuilt. */
bool verdicts_is_corrupt(const struct verdicts *verdicts, unsigned replica);
/* Return the replica that is rebuilt first when there is no majority. */
unsigned verdicts_first_to_rebuild(const struct verdicts *verdicts);

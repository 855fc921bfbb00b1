/* quorum/scrub/verdict.h - decides which replicas are corrupt, when their dot sets are equal but
 * their checksums differ.
 *
 * A replica is corrupt if a majority agrees on another checksum for some slot. There may be no
 * majority, for example after a read repair has spread a loss to only one other replica. Corruption
 * removes records, so the replica with the most keys is then trusted, and all that differ from it
 * are corrupt. These are rebuilt one at a time, the one with the fewest keys first. Meanwhile they
 * declare no key deleted (transfer/send.c), or a rebuilt replica would inherit their losses. If
 * only two replicas exist, neither is trusted, and an operator must decide.
 *
 * Replicas also differ while only some have removed an expired value. Such a difference changes
 * when the others remove it too. A difference in values with a TTL therefore counts only if it is
 * still the same after all replicas have removed what had expired on any clock when it was first
 * seen.
 *
 * While writes are in flight, the dot sets differ. A difference then proves nothing, but slots with
 * equal checksums are still identical, and are reported as such. */
#pragma once

#include "quorum/record/message.h"

/* The result for one slot. PERSISTENT_SAME: the values without a TTL match, and the others were not
 * compared, or may differ only because they are expiring. */
enum verdict { VERDICT_UNKNOWN, VERDICT_SAME, VERDICT_PERSISTENT_SAME, VERDICT_DIFFERS };

/* The last difference that was seen in one slot. All zero: none. */
struct slot_difference {
    uint64_t hash;      /* Of the differences between the replicas' checksums. */
    int64_t expired_ms; /* That of `struct verdicts` when the difference was first seen. */
};

enum slot_state {
    SLOT_UNKNOWN,
    SLOT_IDENTICAL,
    SLOT_DIFFERING,
    SLOT_BUSY, /* Two comparisons in a row have each met other writes or expiries in progress. */
};

/* What the comparisons so far have shown about one slot. All zero: nothing. */
struct slot_result {
    enum slot_state state;
    uint64_t found_ns;   /* When a comparison last showed that state. */
    uint64_t difference; /* A hash of the difference at the last comparison; 0: there was none. */
    bool has_stayed; /* Since the slot was last identical, a difference has appeared twice in a row.
                      */
};

/* The evaluation of one partition's checksums. */
struct verdicts {
    const struct message_checksums *checksums; /* By replica; borrowed. */
    unsigned count;
    int64_t expired_ms;      /* No replica has removed a value that expires after this Unix time. */
    unsigned largest;        /* The first replica with the most keys. */
    uint32_t outvoted;       /* Bit i: a majority disagrees with replica i on some slot. */
    uint32_t differing_mask; /* Bit i: replica i differs from `largest`. */
};

/* Begin to evaluate the checksums of `count` replicas, which must outlive `verdicts`. */
void verdicts_init(struct verdicts *verdicts, const struct message_checksums *checksums,
                   unsigned count, int64_t expired_ms);
/* Update the `result` of one slot, counted from the partition's first. The dot sets need not be
 * equal. `is_proven` says that verdicts_judge_slot has returned VERDICT_DIFFERS. Any other
 * difference leaves the state and its time unchanged when it first appears. */
void verdicts_update_result(const struct verdicts *verdicts, uint32_t slot, bool is_proven,
                            uint64_t now_ns, struct slot_result *result);
/* Judge one slot of replicas with equal dot sets. Call this for every slot before the functions
 * below. The caller keeps `last` from one comparison of the slot to the next. */
enum verdict verdicts_judge_slot(struct verdicts *verdicts, uint32_t slot,
                                 struct slot_difference *last);
/* Return true if three or more replicas differ, but none is outvoted. */
bool verdicts_has_no_majority(const struct verdicts *verdicts);
/* Return true if a replica must be rebuilt. */
bool verdicts_is_corrupt(const struct verdicts *verdicts, unsigned replica);
/* Return the replica that is rebuilt first when there is no majority. */
unsigned verdicts_first_to_rebuild(const struct verdicts *verdicts);

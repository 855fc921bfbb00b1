/* quorum/scrub/verdict.h - owners of a partition hold different things under equal clocks: who is
 * damaged?
 *
 * Whoever holds something else than more than half of the owners agree on. But a read through a
 * copy that lacks a record may have told one other owner, and not all, that it is gone. Then too
 * few agree: the partition is *torn*. Damage takes records away, so the copy with most keys is
 * right, and whoever differs from it is damaged. These heal one after the other, who has fewest
 * keys first, and say nothing meanwhile of what they do not list (quorum/transfer/verify.c): else
 * who is healed would lack what either of the others lacks. Of two owners none is believed: people
 * decide. */
#pragma once

#include "base/bytes.h"

#include <stdbool.h>
#include <stdint.h>

/* What an owner tells: how many keys it has in the partition, be64; then of each slot what can be
 * compared just now, u8, and the sums of its contents, be64: of all, and of what has no time to
 * live. */
enum { CHECKSUMS_HEADER_SIZE = 8, CHECKSUMS_SLOT_SIZE = 17 };
enum { COMPARABLE_ALL, COMPARABLE_PERSISTENT, COMPARABLE_NONE };

/* LASTING: the same but for what may have expired somewhere. */
enum verdict { VERDICT_UNKNOWN, VERDICT_SAME, VERDICT_PERSISTENT_SAME, VERDICT_DIFFERS };

struct verdicts {
    uint8_t *const *checksums; /* By owner; borrowed. */
    unsigned count;
    unsigned largest;        /* The owner with most keys, the first of them. */
    uint32_t outvoted;       /* Bit i: more than half agree on something else than owner i holds. */
    uint32_t differing_mask; /* Bit i: owner i differs from the fullest. */
};

void verdicts_init(struct verdicts *verdicts, uint8_t *const *checksums, unsigned count);
/* Each slot once. Never SAME where only a part can be compared. */
enum verdict verdicts_judge_slot(struct verdicts *verdicts, uint32_t slot);
/* When all slots have been looked at: no copy is the odd one out, and yet they differ. */
bool verdicts_has_no_majority(const struct verdicts *verdicts);
/* This owner's copy is damaged. */
bool verdicts_is_corrupt(const struct verdicts *verdicts, unsigned replica);
/* Torn: who heals first. */
unsigned verdicts_first_to_rebuild(const struct verdicts *verdicts);

/* quorum/record/merge.h - what a round of answers about one key means: a pure decision.
 *
 * model/quorum_model.py, decide(): a version is obsolete if ANY answer covers it and does not hold
 * it. An answer speaks of the dots it was asked about and of all that it holds besides; of any
 * other dot it says nothing, and its owner has to be asked again before the dot may be shown
 * (so it is not enough to compare answers with the coordinator's copy). */
#pragma once

#include "quorum/record/counter.h"
#include "quorum/record/message.h"

struct response {
    bool answered;
    uint16_t question;       /* Which question of the request; only its own answer counts. */
    const struct dot *asked; /* The dots that the request carried, sorted. */
    uint32_t asked_count;
    struct bytes statuses;          /* One enum dot_status per dot asked; empty: all held. */
    const struct version *versions; /* Held there and not asked about. */
    uint32_t versions_count;
    const struct version *earlier; /* What any answer has brought before. */
    uint32_t earlier_count;
    const struct dotset *clock; /* What is applied there; NULL: it did not say. */
    bool empty;                 /* Of a clear: nothing is there that it would delete. */
    bool left_out;              /* Its word was in doubt: it counts where a second one says so. */
    bool may_lack; /* What it does not hold may have vanished there: scrub/startup_check.c. */
};

struct merged {
    struct object object; /* What counts, ranked. */
    struct dot *held;     /* Every dot that anyone holds. */
    uint32_t held_count;
    struct dot *lost; /* Dots that someone holds and that do not count any more. */
    uint32_t lost_count;
    uint64_t timestamp_max; /* Over every version that anyone holds. */
    bool same;              /* All hold exactly what we hold. */
    uint32_t requery;       /* Bit i: answer i has to be asked again. */
    uint32_t unverified;    /* Bit i: answer i alone says that something is gone, and cannot show
                            it. It may have lost it: ask another owner instead. */
    bool own_unverified;    /* The same of our own record. */
    bool own_loss_detected; /* Something has vanished from our own disk, for certain; */
    bool loss_detected;     /* from that of an answer's owner. */
    uint32_t vouched;       /* Bit i: answer i counts where no other can be had: its disk has lost
                               something, but somebody else has applied all that it has. */
};

/* The coordinator's own side. */
struct merge_own {
    const struct object *object;
    const struct dotset *clock;   /* All dots known here, with those that a clear has ended. */
    const struct dotset *applied; /* The partition's. */
    int64_t wall_ms;
    bool may_lack; /* As that of an answer. */
};

/* Merge the answers of `count` owners (unanswered ones are skipped) with our own object. */
void merge_read_responses(const struct merge_own *own, const struct response *answers,
                          unsigned count, struct arena *arena, struct merged *out);
/* As object_winner. Where causal siblings stand beside a tombstone, or
 * one has expired, the others are still there: the answer must not change when the tombstone is
 * forgotten. */
const struct version *merged_winner(const struct merged *merged, int64_t wall_ms);
/* What `answer` says of a dot. */
enum dot_status response_status(const struct response *answer, struct dot dot, bool *spoken);
/* Only a write ends it. What expires may be gone where the clock is ahead. */
bool version_is_persistent(const struct version *version);
/* The answer holds exactly our versions. */
bool response_is_same(const struct object *own, const struct response *answer);

/* quorum/record/merge.h - merges the read responses for one key into the versions that count.
 *
 * decide() in model/quorum_model.py is the specification: a version is obsolete if any replica
 * covers its dot and does not hold it. So comparing each response with the coordinator's copy is
 * not enough: every response must report on every version that the merge shows (response.h).
 *
 * For example, n1 holds version A, and n2 responds that it holds B and has replaced A. The merge
 * shows B and lists A as obsolete. Had n2 never heard of A, the one of higher rank would stay, or
 * both if they are siblings.
 *
 * A replica that has silently lost a record, or whose disk returns an outdated one, looks like one
 * that has seen a delete. denial.h therefore checks each such response against the others.
 * Pure. */
#pragma once

#include "quorum/record/counter.h"
#include "quorum/record/response.h"

/* The result of a merge. In the bit masks, bit i stands for response i. */
struct merged {
    struct object object; /* The surviving versions. */
    struct dot *held;     /* The dots that at least one replica holds. */
    uint32_t held_count;
    struct dot *obsolete; /* The held dots whose versions are replaced or outranked. */
    uint32_t obsolete_count;
    uint64_t timestamp_max; /* The highest timestamp of any held version. */
    bool same;              /* Every replica holds exactly the coordinator's versions. */
    uint32_t requery;       /* These responses are not complete, and omit a held dot. */
    /* These replicas may have lost a version, so another replica should be asked instead. */
    uint32_t unverified;
    /* Either the holder or the denier of a version has a wrong record, and further responses could
     * tell which. Without them, the other fields are the best guess. */
    bool disputed;
    bool own_outvoted;      /* Most replicas deny a version that the coordinator holds. */
    bool own_unverified;    /* The coordinator's record may have lost a version. */
    bool own_loss_detected; /* The coordinator has certainly lost a version. */
    bool falsely_denied;    /* A replica lacks a version that no write has replaced. */
    bool loss_detected;     /* Another replica has lost a version, or is outvoted. */
    /* These replicas may have lost records, but a healthy replica has applied all of their writes.
     * Their responses count if no other replica is available. */
    uint32_t vouched;
};

/* The coordinator's own copy. */
struct merge_own {
    const struct object *object;
    const struct dotset *vector;  /* `applied`, plus the dots that range tombstones delete. */
    const struct dotset *applied; /* The vnode's dot set. */
    /* Versions that the requests have listed, without payloads. The coordinator may have replaced
     * them since, and a response that holds one gives only its dot. */
    const struct version *listed;
    uint32_t listed_count;
    int64_t wall_ms;
    bool may_lack;   /* The coordinator may have silently lost versions. */
    bool arbitrates; /* A response with a dot set denies the dots in it that it does not mention. */
};

/* Merge `count` responses with the coordinator's copy, skipping those not yet answered. `out`
 * points into `arena` and into the inputs. */
void merge_read_responses(const struct merge_own *own, const struct response *responses,
                          unsigned count, struct arena *arena, struct merged *out);
/* Return object_winner of the merged versions. A tombstone or an expired sibling does not hide live
 * siblings, because the result must not change when the tombstone is collected. */
const struct version *merged_winner(const struct merged *merged, int64_t wall_ms);

/* quorum/record/merge.h - merges the read responses for one key into the versions that count.
 *
 * decide() in model/quorum_model.py is the specification: a version is obsolete if any replica
 * covers its dot and does not hold it. So comparing each response with the coordinator's copy is
 * not enough: every response must report on every version that the merge shows.
 *
 * A short response only says that the replica holds exactly the requested dots. A complete response
 * also names all dots that the replica covers, and so reports on any version, even on one that is
 * written later. If a short response does not suffice, the replica is asked for a complete one.
 *
 * A replica that has silently lost a record, or whose disk returns an outdated one, looks like one
 * that has seen a delete. merge.c therefore checks each denial against the other responses
 * (model/silent_loss_model.py). Pure. */
#pragma once

#include "quorum/record/counter.h"
#include "quorum/record/message.h"

/* One replica's read response, with the request that it belongs to. */
struct response {
    bool answered;
    uint16_t read_number; /* The number of the latest read request; older responses are ignored. */
    const struct dot *asked; /* The dots in the request, sorted. */
    uint32_t asked_count;
    struct bytes statuses;          /* One enum dot_status per requested dot; empty: all held. */
    const struct version *versions; /* The replica's versions that the request did not list. */
    uint32_t versions_count;
    const struct version *earlier; /* The versions from all earlier responses. */
    uint32_t earlier_count;
    const struct dotset *vector; /* The replica's dot set; NULL if it was not sent. */
    const struct dotset
        *covered; /* All dots that it covers; NULL unless the response is complete. */
    const struct record_digest *digest; /* NULL if it was not sent. */
    bool empty;         /* The replica has no key that the range tombstone would delete. */
    bool left_out;      /* Not counted toward R, but its denial can confirm another one. */
    bool may_lack;      /* The replica may have silently lost versions. */
    bool has_unapplied; /* See object_has_unapplied. */
};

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
/* Return the status of `dot` in a response. `reported` is set to false, and the result is
 * DOT_UNKNOWN, if the response does not mention the dot. */
enum dot_status response_status(const struct response *response, struct dot dot, bool *reported);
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
/* Return true if the replica holds exactly the versions of `own`. */
bool response_is_same(const struct object *own, const struct response *response);

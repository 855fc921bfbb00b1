/* ring/membership/change_request.h - operator requests to change the cluster, and their effect on a
 * configuration.
 *
 * A request states a desired result, not an action. Applying it is therefore idempotent, and the
 * requester can tell from any later configuration whether it was applied. ring/membership/change.h
 * then moves the data. Compatible requests merge into one change. A second change of N, or of the
 * same member's weight, waits until the first has finished. Pure. */
#pragma once

#include "ring/membership/configuration.h"

enum change_kind {
    CHANGE_NONE, /* Only continue the change in progress. */
    CHANGE_JOIN,
    CHANGE_LEAVE,
    CHANGE_REMOVE, /* The member is dead and will not return. */
    CHANGE_PAUSE,  /* Stop moving data until CHANGE_RESUME. */
    CHANGE_RESUME,
    CHANGE_CANCEL,        /* Restore the state from before the current change. */
    CHANGE_WEIGHTS,       /* Change member weights. */
    CHANGE_REPLICATION,   /* Change N, R and W, or the counts per region. */
    CHANGE_RESHAPE,       /* Place the partitions on copysets from now on. */
    CHANGE_FEATURE_LEVEL, /* Adopt a higher feature level. */
    CHANGE_RACK,          /* Move a host to another rack of its region. */
};

struct change_request {
    enum change_kind kind;
    bool follows;            /* The request was already accepted; only report its progress. */
    bool force;              /* Allowed despite a risk, or if fewer than n members remain. */
    uint64_t capacity_bytes; /* JOIN dry run: disk bytes available for partitions; 0 if unknown. */
    char replaces[64];       /* JOIN: name of the member or host to replace, or empty. */
    /* JOIN: the number of members on the joiner's host, which join with it; 0 stands for 1. */
    uint8_t instances;
    /* JOIN: every field except admitted, epoch and status. LEAVE, REMOVE: only the name, which
     * stands for all members of a host if it is the host's (ring/host.h). RACK: the host's name and
     * its rack. */
    struct configured_member member;
    uint16_t weights[CONFIGURATION_MEMBERS_MAX]; /* WEIGHTS: per member; 0 keeps the weight. */
    struct configured_replication replication;   /* REPLICATION. */
    /* FEATURE_LEVEL: the level to adopt. JOIN: the highest one that the joiner supports. */
    uint8_t feature_level;
};

/* Return a static message that explains why `request` is invalid, or NULL if it is valid. */
const char *change_request_error(const struct configuration *now,
                                 const struct change_request *request);
/* Return a static message that says which protection of the data the cluster gives up with
 * `request`, or NULL if it gives up none. The request must be valid if it is forced. */
const char *change_request_risk(const struct configuration *now,
                                const struct change_request *request);
/* Return whether `request` is valid only with `force`. */
bool change_request_needs_force(const struct configuration *now,
                                const struct change_request *request);
/* Return the name of the first of `regions` that has fewer active members than replicas, or NULL.
 * The name is borrowed from `regions`. */
const char *change_request_short_region(const struct configuration *now,
                                        const struct region_counts *regions);
/* Return a static message that names the change that `request` must wait for, or NULL. */
const char *change_request_blocker(const struct configuration *now,
                                   const struct change_request *request);
/* Apply a valid, unblocked request to `next`, which must carry its new number and have space for
 * the members that join. Return false if the request was already applied. */
bool change_request_apply(struct configuration *next, const struct change_request *request);
/* Return whether `now` reflects `request`. The resulting data movement may still be in progress. */
bool change_request_is_applied(const struct configuration *now,
                               const struct change_request *request);

/* ring/membership/change.h - computes the next cluster configuration, one rebalancing step at a
 * time.
 *
 * The goal of a change is part of the configuration: the JOINING and LEAVING members, and the table
 * that ring/placement/place.h computes for the ACTIVE members. Any live member can therefore drive
 * a change. It computes the next step from the configuration and the members' reports, and proposes
 * the result through Paxos. Each partition moves in stages, as in Raft's joint consensus (Ongaro
 * and Ousterhout 2014, section 6; checked in model/move_model.py):
 *
 *     stable --> joint epoch: old and new --> new replicas serve, old --> stable
 *                replicas serve until the     replicas are leaving until
 *                new ones have caught up      their handoff is complete
 *
 * Each request for a moving partition goes to more replicas, and no throttle applies to that. So a
 * member gets only the moves that it will soon finish: CHANGE_INCOMING_MIN at a time, or
 * CHANGE_INCOMING_TIMES as many as it has finished since the previous configuration, up to
 * CHANGE_INCOMING_MAX and as far as they fit on its disk. At most CHANGE_MOVES_MAX partitions, and
 * at most half of all, move at once. A cancelled move returns to the old replicas, which hold every
 * acknowledged write. Pure. */
#pragma once

#include "ring/membership/change_request.h"
#include "ring/membership/change_target.h"
#include "ring/membership/configuration.h"
#include "ring/membership/generation.h"

enum {
    CHANGE_MOVES_MAX = 256,
    CHANGE_INCOMING_MIN = 16, /* A node copies this many partitions at once. */
    /* A member applies a configuration in one step. With this many copies, the handoffs of the
       previous ones fit in CHANGE_MOVES_MAX too, so all configurations change equally few. */
    CHANGE_INCOMING_MAX = 96,
    /* Configurations follow within a second, so this is a few seconds of work at most. */
    CHANGE_INCOMING_TIMES = 8,
};

/* Progress of one partition's move, as reported by members under the current configuration. */
struct change_report {
    uint16_t joined;  /* Bit i: new.members[i] has caught up with the old replicas. */
    uint16_t drained; /* Bit i: the new replicas hold all data of leaving[i]. */
};

/* The proposer's view of the cluster. All arrays are borrowed. */
struct change_facts {
    unsigned members_count; /* Length of the per-member arrays. Later members are not known yet. */
    const bool *live;       /* Per member: connected, and serving or ready to serve. */
    const uint32_t *epochs; /* Per member: the store epoch known to this node. */
    const struct change_report *reports; /* Per partition. */
    /* Per member: bit p % 8 of byte p / 8 is set while it deletes its former copy of partition p.
     * Trailing zero bytes may be omitted. NULL: no member deletes one. */
    const struct bytes *cleanups;
    /* Per member: by its last report, it stores hints or still accepts them. NULL: none does. */
    const bool *may_have_hints;
    const bool *dead; /* Per member: declared dead for long enough. NULL: none is. */
    const bool *full; /* Per member: its disk is full. NULL: none is. */
    /* Per member: how many more partitions fit on its disk, including those now moving to it. NULL:
     * unlimited. */
    const uint32_t *partitions_fit;
    /* For change_target_fit, with CONFIGURATION_MEMBERS_MAX entries. Unlike in `partitions_fit`, a
     * member that has not reported its disk has room: it is awaited, not avoided. May be NULL. */
    const uint32_t *room;
    const bool *low; /* Per member: it is below disk-reserve, and copies nothing. NULL: none is. */
    struct generation_facts generation;
    /* These two cover all members that are not removed, including routers. */
    uint8_t common_level;    /* The feature level that all support; 0 unless all are live. */
    bool all_have_stored;    /* All have stored the current configuration. */
    struct planner *planner; /* For change_target. May be NULL. */
};

/* Compute the successor of `now`, applying `request` if it is valid. The caller releases *next.
 * Return false, leaving *next untouched, if nothing can change yet, or if the planner has counted a
 * deferral. */
bool change_next(const struct configuration *now, const struct change_facts *facts,
                 const struct change_request *request, struct configuration *next);
/* For dry runs: set *then to `now` with `request` applied and all joining members active, but with
 * the partitions unmoved. The caller releases *then. */
void change_preview(const struct configuration *now, const struct change_request *request,
                    struct configuration *then);
/* Return whether `member` has no data that the cluster needs: it is still joining, or it holds
 * no partition and is leaving irrevocably, as after a join that was cancelled or replaced. */
bool change_has_no_data(const struct configuration *configuration, uint16_t member);
/* Return whether `member` is leaving because an active member replaces it. If such a member dies,
 * it is removed automatically, because the new replicas hold every acknowledged write. */
bool change_is_replaced(const struct configuration *configuration, uint16_t member);
/* Set `awaited`, which has an entry for each member, to whether some move waits for that member to
 * catch up, hand off or accept a handoff. */
void change_find_awaited(const struct configuration *configuration, bool *awaited);
/* Return whether every replica that must copy `partition`, which is in a joint epoch, has done so.
 */
bool change_is_caught_up(const struct configuration *configuration,
                         const struct configured_partition *partition,
                         const struct change_report *report);
/* The moving partitions that wait for one member. */
struct change_waits {
    uint32_t copies;   /* It has yet to catch up on so many as a new replica, ... */
    uint32_t merges;   /* ... to merge so many from former replicas, at most, ... */
    uint32_t handoffs; /* ... and to hand off so many as a former replica. */
};
/* Set `waits`, which has an entry for each member. `reports` has one for each partition. */
void change_count_waits(const struct configuration *configuration,
                        const struct change_report *reports, struct change_waits *waits);
/* Return the number of partitions that are moving. */
uint32_t change_moving(const struct configuration *configuration);
/* Return the vnodes that must still be copied to reach `target`, which is from change_target. When
 * N, R or W changes, every vnode counts, because the replicas of a partition copy from each other.
 */
uint32_t change_copies_left(const struct configuration *configuration, const struct place *target);
/* Return the vnodes of the partitions that do not have the configured N, R, W and counts per region
 * yet. */
uint32_t change_replication_copies_left(const struct configuration *configuration);
/* Set counts[m] to the partitions that member m has yet to receive for `target`, including those
 * moving now. `counts` has members_count entries. */
void change_incoming(const struct configuration *configuration, const struct place *target,
                     uint32_t *counts);

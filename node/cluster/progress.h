/* node/cluster/progress.h - tracks how far the members have carried out the latest configuration.
 *
 * Every PING carries the number of the sender's stored configuration and its handoff reports. Any
 * member can therefore decide when a configuration is effective and what the next one should be,
 * and no further messages are needed. A report has this layout:
 *
 *     partition u16 | partition epoch u64 | 1: the sender has caught up, 2: it has handed off */
#pragma once

#include "node/cluster/capacity.h"
#include "node/cluster/removed.h"
#include "redis/host/cluster_view.h"
#include "redis/host/member_counts.h"
#include "ring/membership/change.h"

struct progress_tracker {
    struct node_env *env;
    const struct member_table *members;
    const struct links *links;
    struct topology *topology;
    struct removed *removed;
    struct capacity *capacity;

    uint64_t stored[CONFIGURATION_MEMBERS_MAX]; /* Each peer's stored configuration number. */
    struct change_report *reports;              /* The members' reports, per partition. */
    struct buf own_reports;                     /* An array of struct control_report. */
    /* Owned: the bitmap of each member for struct change_facts, which is usually empty. */
    struct bytes cleanups[CONFIGURATION_MEMBERS_MAX];
    bool may_have_hints[CONFIGURATION_MEMBERS_MAX]; /* For struct change_facts. */
    /* When each member's incoming transfers should end. 0: it has none; UINT64_MAX: unknown. */
    uint64_t ends_ns[CONFIGURATION_MEMBERS_MAX];
    bool awaits_compaction[CONFIGURATION_MEMBERS_MAX];
    uint64_t recount_ns;   /* When the partitions that will move here are next counted. */
    uint64_t rechecked_ns; /* When the moves that have not begun were last considered. */
    bool lacks_space;      /* See progress_on_planned. */
    struct member_counts member_counts;
};

/* Initialize the tracker. The caller has set the first six fields and zeroed the rest. */
void progress_init(struct progress_tracker *progress);
/* Free the reports. */
void progress_release(struct progress_tracker *progress);
/* Discard the reports of the partitions that differ from `previous`, or all reports if it is NULL.
 * Call this function when the latest configuration has been replaced. */
void progress_on_configuration(struct progress_tracker *progress,
                               const struct configuration *previous);
/* Record a member's stored configuration number, which may make the latest one effective. */
void progress_on_stored(struct progress_tracker *progress, uint16_t member, uint64_t number);
/* Return whether a member, which may be this node, has stored the latest configuration. */
bool progress_has_stored(const struct progress_tracker *progress, uint16_t member);
/* Return the number of members that have not, apart from removed ones. */
unsigned progress_count_unstored(const struct progress_tracker *progress, bool only_live);
/* Record a member's reports. Reports about other partition epochs are ignored. */
void progress_on_reports(struct progress_tracker *progress, uint16_t member,
                         const struct control_report *reports, uint32_t count);
/* Return this node's reports, which are valid until the next tick, and set `count`. */
const struct control_report *progress_own_reports(const struct progress_tracker *progress,
                                                  uint32_t *count);
/* Return whether this node had handoff reports or incoming transfers at the last tick. */
bool progress_is_reporting(const struct progress_tracker *progress);
/* Record a copy of the bitmap of the partitions whose former copies a member is deleting. */
void progress_on_cleanups(struct progress_tracker *progress, uint16_t member, struct bytes bitmap);
/* Return that bitmap for this node. It is valid until the next tick. */
struct bytes progress_own_cleanups(const struct progress_tracker *progress);
/* Record whether a member stores hints or still accepts them, so that it must not leave yet. */
void progress_on_hints(struct progress_tracker *progress, uint16_t member, bool may_have_hints);
/* Record whether this node's last plan has left out moves for lack of disk space. If so, they are
 * considered again periodically, even after the change has ended. */
void progress_on_planned(struct progress_tracker *progress, bool lacks_space);
/* Refresh this node's own reports, and set the dirty flags for any progress. */
void progress_on_tick(struct progress_tracker *progress);

/* Record a member's estimate of the seconds until its incoming transfers end, or ETA_UNKNOWN, and
 * whether they wait for its compaction. */
void progress_on_eta(struct progress_tracker *progress, uint16_t member, uint64_t eta_s,
                     bool awaits_compaction);
/* Return the estimated seconds until handoff ends: 0 if none is running, or ETA_UNKNOWN. */
uint32_t progress_eta_s(const struct progress_tracker *progress);
/* Return the number of former copies that the live members are deleting. */
uint32_t progress_cleanups_left(const struct progress_tracker *progress);
/* Set the field `move` of all `members`. */
void progress_describe_moves(const struct progress_tracker *progress, struct view_member *members);
/* The moving partitions in one stage, and those of them whose reports allow the next stage. */
struct stage_count {
    uint32_t moving, reported;
};
/* Count the partitions that are being copied, and those that former replicas are handing off. */
void progress_count_stages(const struct progress_tracker *progress, struct stage_count *copies,
                           struct stage_count *handoffs);
/* Return the number of partitions with too few live replicas to fill a new replica. */
uint32_t progress_count_stuck(const struct progress_tracker *progress);

/* node/cluster/member_health.h - whether each member's disk responds and is intact, which
 * members it cannot reach, and whether its requests succeed.
 *
 * A member can answer every PING and still be of no use to a quorum. Each member therefore reports
 * on itself in its PINGs. A report never changes whether any member is live.
 *
 * A disk is judged by the time that it costs a request, so one rule covers a disk that is slow and
 * one that hangs. Once a second, the shell says how long an operation on the disk takes. A request
 * can wait for several operations in a row: a GET may meet the lock of a transaction, whose vote
 * and outcome are each synced after the sync that is already running. A sample is therefore *late*
 * from an eighth of request-timeout-ms, which is 125 ms by default:
 *
 *              a late sample            two more late samples
 *     prompt -----------------> slow --------------------------> too slow
 *        ^                        |                                  |
 *        +------------------------+---- none for three seconds ------+
 *
 * A slow disk holds back the restart of other members. A node whose disk is too slow *withdraws*:
 * it passes its requests on, and no node sends clients to it. It does so only while a partner has a
 * better disk, so some node always keeps the clients. It remains a replica, because a quorum may
 * still need it.
 *
 * A node that has announced its stop gives up its clients too, likewise only while another member
 * can take them. Its disk is sound, so it passes no requests on, and no replica avoids it.
 *
 * A report lists all partners that its sender cannot reach. Of the other such members, it lists one
 * that is alive according to gossip, or else the one that it has lost last. That suffices to hold
 * back a restart, and keeps the size of a report independent of the size of the cluster.
 *
 * Partners get every change within a second. The other members get only what lasts: a disk that is
 * too slow, a corrupt file, its state toward clients, the symptoms of its requests
 * (redis/session/symptoms.h), and the loss of a partner that is alive according to gossip. The
 * death of a member therefore does not make each of the others ping the whole cluster, but only
 * those whose requests it has failed. */
#pragma once

#include "node/cluster/liveness.h"
#include "node/peer/control.h"

/* Whether a member takes clients, apart from the state of its disk. */
struct client_state {
    bool is_at_max_clients;
    bool stops_soon;
    bool gives_up_clients; /* Only with stops_soon. */
};

/* The caller sets the pointers to modules and zeroes the rest. */
struct member_health {
    struct node_env *env;
    const struct member_table *members;
    const struct links *links;
    const struct liveness *liveness;

    unsigned late_count; /* The late samples since the disk was last prompt. */
    uint64_t late_ns;    /* The time of the last one. */
    bool is_withdrawn;
    struct client_state clients;
    uint32_t symptoms;
    bool has_seen_corrupt_partner; /* Since this process began. */
    struct health_report {
        bool is_known, disk_is_slow, disk_is_too_slow, disk_hangs, has_corrupt_file;
        uint32_t symptoms;
        struct client_state clients;
        struct hint_report hints;
        uint64_t overdue_writes; /* See keyspace_overdue_writes. */
        uint16_t unreached_count;
        uint16_t *unreached;              /* Owned. */
    } reports[CONFIGURATION_MEMBERS_MAX]; /* This node's own entry is what its partners get. */
    struct health_report lasting;         /* What the other members get. */
    /* By member: the unreached members whose datagrams it receives. This only serves diagnosis, so
     * a change waits for the next PING. */
    struct heard_list {
        uint16_t count;
        uint16_t *members; /* Owned. */
    } heard[CONFIGURATION_MEMBERS_MAX];
};

/* Free the reports. */
void member_health_release(struct member_health *health);
/* Judge this node's disk by new shell statistics, and withdraw or return if that is due. Keep
 * `symptoms`, the set of this node's symptoms, for the next reports. */
void member_health_on_stats(struct member_health *health, uint32_t symptoms);
/* Record whether this node has reached max-clients, and log a change. */
void member_health_set_at_max_clients(struct member_health *health, bool is_at_max_clients);
/* Tell all members that this node is about to stop, and give up its clients if possible. */
void member_health_announce_stop(struct member_health *health);
/* Return true if this node has withdrawn, and one operation on its disk outlasts a request. It
 * could then acknowledge no write in time, and further writes would only fill its memory. */
bool member_health_stops_writes(const struct member_health *health);
/* Bring this node's reports up to date. Call this function at each tick. Return true if the members
 * that are not partners need a PING, because their report has changed. */
bool member_health_update(struct member_health *health);
/* Return this node's report to `member`. Its list is valid until the step ends. */
struct control_health member_health_report_to(const struct member_health *health, uint16_t member);
/* Store a copy of a member's report, without any index that names no other member. NULL discards
 * the report, for a member that sends none or whose connection has closed. */
void member_health_on_report(struct member_health *health, uint16_t member,
                             const struct control_health *report);
/* Return true if every partner serves, and reports that it has no corrupt file and reaches the
 * other partners. A partner whose disk was rolled back may learn of that only from one of those. */
bool member_health_partners_are_sound(const struct member_health *health);
/* Return true if a partner has reported a corrupt file to this process, even if it has restarted
 * since and no longer knows of the file. */
bool member_health_has_seen_corrupt_partner(const struct member_health *health);
/* Set the fields of `out` that describe the health of a member, which may be this node. The list is
 * borrowed until DIRTY_VIEW is next set. */
void member_health_describe(const struct member_health *health, uint16_t member,
                            struct view_member *out);

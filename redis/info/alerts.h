/* redis/info/alerts.h - the readiness signals, and the one list of states that need an operator.
 *
 * RF.STATUS (text and JSON), INFO, /readyz, /metrics and the console all report what these
 * functions return, so a new alert appears everywhere at once. Pure. */
#pragma once

#include "redis/session/env.h"
#include "redis/session/symptoms.h"

/* The numbers are on the wire (redis/activity/report.h), so a new kind comes last. */
enum alert_kind {
    ALERT_NO_QUORUM,
    ALERT_NEEDS_RECOVERY,
    ALERT_DUPLICATE_NODE,
    ALERT_CLUSTER_SPLIT,
    ALERT_CHANGES_BLOCKED,
    ALERT_MEMBER_DOWN,
    ALERT_REGION_DOWN,
    ALERT_TOO_FEW_MEMBERS,
    ALERT_TOO_FEW_RACKS,
    ALERT_TOO_FEW_HOSTS,
    ALERT_TOO_FEW_COPIES,
    ALERT_TOO_FEW_PARTITIONS,
    ALERT_UNEQUAL_REGIONS,
    ALERT_UNEQUAL_OPTIONS,
    ALERT_HANDOFF_PAUSED,
    ALERT_HANDOFF_BLOCKED,
    ALERT_HANDOFF_LACKS_SPACE,
    ALERT_HANDOFF_STUCK,
    ALERT_DISK_FULL,
    ALERT_CORRUPTION,
    ALERT_CLOCK_SKEW,
    ALERT_CERTIFICATE_EXPIRY,
    ALERT_BACKUP_OVERDUE,
    ALERT_DISK_EVICTION,
    ALERT_OVERLOAD,
    ALERT_DISK_HUNG,
    ALERT_LINK_DOWN,
    ALERT_UDP_BLOCKED,
    ALERT_WRONG_SECRET,
    ALERT_MAX_CLIENTS,
    ALERT_REQUESTS_FAILING,
    ALERT_REQUESTS_STALLED,
    ALERT_HINTS_FULL,
    ALERT_KINDS_COUNT,
};

struct alert {
    enum alert_kind kind;
    const char *text; /* One line: what is wrong, and what the operator can do. */
    struct alert *next;
};

/* Return the current alerts as a list, or NULL if there are none. The list lives in the arena of
 * `clients`. */
const struct alert *alerts_list(struct clients *clients);
/* Return the set of symptoms (redis/session/symptoms.h) of a member of the view. */
uint32_t alerts_symptoms_of(const struct clients *clients, const struct view_member *member);
/* Return the kind of the alert that reports `symptom`. */
enum alert_kind alerts_kind_of_symptom(enum symptom symptom);
/* Return how many alerts of `list` have this kind; ALERT_KINDS_COUNT counts all of them. */
unsigned alerts_count(const struct alert *list, enum alert_kind kind);
/* Return a live member whose configuration differs from this node's in common option number `index`
 * (config/common_options.h), or NULL. The result is part of the view. */
const struct view_member *alerts_find_differing_member(struct clients *clients, unsigned index);
/* Return the name of a kind in JSON and metrics. */
const char *alerts_kind_name(enum alert_kind kind);
/* Return NULL if this node is ready: it serves, has neither withdrawn nor announced a stop, and
 * each of its partitions has a quorum, has caught up with the other replicas and counts in quorums.
 * Otherwise return the reason, which lives in the arena of `clients`. */
const char *alerts_why_not_ready(struct clients *clients);
/* Return NULL if clients should be sent to this node: it serves, has neither withdrawn nor
 * announced a stop, has caught up once since its start, and reaches a quorum of some partition, or
 * can write to all databases without one. The failure of other members does not change that, or a
 * load balancer would drop all survivors. Otherwise return the reason, as above. */
const char *alerts_why_no_own_traffic(struct clients *clients);
/* As alerts_why_no_own_traffic, but all instances of the host must also have caught up once. */
const char *alerts_why_no_traffic(struct clients *clients);
/* As alerts_why_no_traffic, for the clients of one database. */
const char *alerts_why_no_traffic_in(struct clients *clients, unsigned database);

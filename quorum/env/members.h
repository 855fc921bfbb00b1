/* quorum/env/members.h - what this node knows about each member: reachability, disk space and
 * latency. */
#pragma once

#include "quorum/env/conditions.h"
#include "quorum/env/hedge.h"
#include "quorum/env/latency.h"
#include "quorum/record/message.h"
#include "ring/region.h"

struct env;

/* Bounds on the local monotonic clock minus a member's. */
struct clock_offset {
    bool known;
    int64_t least_ns, most_ns;
};

struct member {
    /* Tells apart the successive members of an index (ring/membership/configuration.h). */
    uint64_t admitted;
    uint32_t store_epoch;  /* The highest one learned from any node: transfer/store_epoch.h. */
    bool is_removed;       /* The operator has given up the member's data. */
    bool is_gone;          /* The member has left, and its connections are refused. */
    bool is_router;        /* The member stores nothing, and never has. */
    bool is_leaving;       /* The member is leaving or removed, and so no fallback. */
    bool shares_partition; /* The member and this node are replicas of a common partition. */
    bool is_remote;        /* The member is in another region than this node. */
    bool shares_rack;      /* This node has a rack, and the member is in it. */
    bool live;
    uint64_t live_since_ns; /* When the member last became reachable. */
    bool silent;            /* The member is suspect: connected, but not responding. */
    bool stops;             /* The member is shutting down and accepts no forwarded operations. */
    bool is_withdrawn;      /* Its disk is too slow, so it coordinates only what no other can. */
    bool has_used_relay;    /* A request of the member has arrived through a relay: relay.h. */
    struct latency latencies[LATENCY_KINDS];
    struct latency probes;    /* snitch.h */
    struct hedge_times times; /* Response times of read requests that were not hedged. */
    struct clock_offset lag;
    uint64_t ping_us; /* The round trip of the last heartbeat; 0: none yet. */
    /* The shortest one in this period and in the one before, which a pause does not lengthen. */
    uint64_t best_ping_us[2], best_since_ns;
    enum disk_space disk_space;
    uint64_t busy_until_ns; /* It has refused a request as busy, and may do so until then. */
    struct message_trace announced; /* The trace of its next message, or zero: tracer.h. */
    char region[REGION_NAME_SIZE];  /* Empty until it is set; see member_region. */
};

/* Record the disk space of a member, which may be this node. The default is DISK_SPACE_OK. */
void member_set_disk_space(struct env *env, uint16_t member, enum disk_space space);
/* Record whether a member is shutting down gracefully. */
void member_set_stopping(struct env *env, uint16_t member, bool stops);
/* Record whether a member, which may be this node, has given up its clients. */
void member_set_withdrawn(struct env *env, uint16_t member, bool is_withdrawn);
/* Narrow a member's clock offset: its monotonic clock showed `clock_ns` between `asked_ns` and now.
 * The offset gives the age of forwarded writes. The interval counts as a heartbeat's round trip. */
void member_observe_clock(struct env *env, uint16_t member, uint64_t asked_ns, uint64_t clock_ns);
/* Record the response of `member` to request `id`. If that request was being timed, its round trip
 * enters the member's latency estimate and the statistics. */
void member_on_response(struct env *env, uint16_t member, enum latency_kind kind, uint64_t id);
/* Return the time in ns after which a live member that has not answered has probably stopped: a few
 * of its heartbeats' round trips, and the length of a stall that a busy process can have. */
uint64_t member_patience_ns(const struct env *env, uint16_t member);
/* Return the shortest recent round trip to `member` in ns, which is 0 for this node. Return
 * UINT64_MAX if the member is not live, or has not been measured for two seconds yet. */
uint64_t member_round_trip_ns(const struct env *env, uint16_t member);
/* Return the interval in ns of a message that goes to all members: `least_ms`, or more in a large
 * cluster, so that a node gets at most a thousand such messages per second. */
uint64_t members_broadcast_interval_ns(const struct env *env, uint32_t least_ms);
/* Return true if `member` is this node or is reachable. */
bool member_is_live(const struct env *env, uint16_t member);
/* Return the name of a member's region (ring/region.h), borrowed until the members change. */
const char *member_region(const struct env *env, uint16_t member);
/* Take the racks of all members from racks[member]. Return true if any region has changed. */
bool members_set_racks(struct env *env, const char *const *racks);
/* Add members until there are `count`. Existing members keep their indexes. */
void members_grow(struct env *env, uint16_t count);
/* Forget everything about an index, which now belongs to the member that `admitted` identifies. */
void member_reset(struct env *env, uint16_t index, uint64_t admitted);
/* Bring `shares_partition` of all members up to date, if any replicas have changed. */
void members_find_sharing(struct env *env);
/* Record whether a member is reachable. `fresh` means that the connection is a new one. */
void member_set_reach(struct env *env, uint16_t index, enum reach reach, bool fresh);
/* Discard the latency estimates of a member that has become reachable again. */
void member_reset_latencies(struct env *env, uint16_t member);

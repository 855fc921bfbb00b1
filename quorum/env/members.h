/* quorum/env/members.h - what this node knows about each member: reachability, disk space and
 * latency. */
#pragma once

#include "quorum/env/conditions.h"
#include "quorum/env/hedge.h"
#include "quorum/env/latency.h"

struct env;

/* How much less a member's monotonic clock says than ours: between these. */
struct clock_offset {
    bool known;
    int64_t least_ns, most_ns;
};

struct member {
    bool live;
    bool silent; /* Not live, but it may be in a moment. */
    bool stops;  /* It ends what it has begun, and coordinates nothing more for others. */
    struct latency latencies[LATENCY_KINDS];
    struct hedge_times times; /* Of its answers to questions that were not hedged. */
    struct clock_offset lag;
    enum disk_space disk_space;
};

/* What is known of the disk of a member, this node included. Until the first call: DISK_SPACE_OK.
 */
void member_set_disk_space(struct env *env, uint16_t member, enum disk_space room);
/* A member stops in good order: nothing more is passed on to it. */
void member_set_stopping(struct env *env, uint16_t member, bool stops);
/* A member has answered what it was asked at `asked_ns`, and said what its own monotonic clock
 * shows: so it is known how long ago it passed a write on. */
void member_observe_clock(struct env *env, uint16_t member, uint64_t asked_ns, uint64_t clock_ns);
/* Return true if `member` is this node or is reachable. */
bool member_is_live(const struct env *env, uint16_t member);
/* Add members until there are `count`. Existing members keep their indexes. */
void members_grow(struct env *env, uint16_t count);
/* Record whether a member is reachable. `fresh` means that the connection is a new one. */
void member_set_reach(struct env *env, uint16_t index, enum reach reach, bool fresh);
/* Discard the latency estimates of a member that has become reachable again. */
void member_reset_latencies(struct env *env, uint16_t member);

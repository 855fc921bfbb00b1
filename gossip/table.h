/* gossip/table.h - this node's view of every member's liveness, and the suspicion state machine.
 *
 *              any accusation                enough accusers, and timeout
 *     ALIVE ---------------------> SUSPECT ---------------------------------> DEAD
 *       ^                             |                                        |
 *       +------- refutation: the member announces a higher incarnation --------+---- LEFT
 *
 * Suspicion follows SWIM, section 4.2, with Lifeguard's timeout, which starts long and shrinks with
 * each independent accuser. In addition, with three or more active members a single accuser never
 * marks a member dead, so a node that cannot receive causes no false deaths. Pure. */
#pragma once

#include "gossip/broadcast.h"
#include "gossip/rumor.h"
#include "gossip/timing.h"

struct table_record {
    struct rumor rumor;
    uint64_t since_ns; /* When the member entered its state, or its suspicion restarted. */
    bool is_member;
};

/* The effect of a received rumor. */
enum table_effect {
    TABLE_UNCHANGED, /* The rumor was stale, implausible or about a non-member. */
    TABLE_UPDATED,
    TABLE_REFUTED, /* The rumor was about this node, which raised its incarnation. */
};

struct table {
    struct table_record *records; /* Indexed by member. */
    uint16_t capacity, self;
    uint16_t members_count; /* Including this node. */
    uint16_t active_count;  /* Members that are alive or suspect. */
    uint16_t *suspects;
    uint16_t suspects_count;
    uint32_t probe_ms;
    uint64_t expire_ns; /* Next time that a suspicion may expire. */
    bool left;          /* This node has announced its shutdown and no longer refutes. */
    struct broadcast broadcast;
    void *context; /* Passed to `changed`. */
    void (*changed)(void *context, uint16_t member);
};

/* Initialise an empty table. `changed` may be NULL; it is called whenever another member's state or
 * number of accusers changes. */
void table_init(struct table *table, uint16_t capacity, uint16_t self, uint32_t probe_ms,
                void (*changed)(void *context, uint16_t member), void *context);
/* Free the table's arrays. */
void table_release(struct table *table);
/* Add `member` as alive. `incarnation` is 0, except for this node. */
void table_add(struct table *table, uint64_t now_ns, uint16_t member, uint64_t incarnation);
/* Remove `member`, which must not be this node. Do nothing if it is absent. */
void table_remove(struct table *table, uint16_t member);
/* Merge a received rumor, and queue any resulting change for broadcast. */
enum table_effect table_merge(struct table *table, uint64_t now_ns, const struct rumor *received);
/* Add this node as an accuser of `member` after a failed probe. */
void table_accuse(struct table *table, uint64_t now_ns, uint16_t member);
/* Restart a suspect's timeout after its direct ACK, to give it time to refute. */
void table_restart_suspicion(struct table *table, uint64_t now_ns, uint16_t member);
/* Mark the suspects whose timeout has passed as dead. */
void table_expire(struct table *table, uint64_t now_ns);
/* Extend every suspicion by the time for which this process was paused. */
void table_extend_suspicions(struct table *table, uint64_t paused_ns);
/* Mark this node as LEFT and queue that rumor. Call this at most once. */
void table_leave(struct table *table, uint64_t now_ns);
/* Return whether `member` is alive or suspect. */
bool table_is_active(const struct table *table, uint16_t member);

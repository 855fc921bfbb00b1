/* node/peer/clock_skew.h - detects wrong wall clocks and chooses the time that TTLs use.
 *
 * Every PONG carries the sender's wall time, which was read between the PING and the PONG
 * (Cristian, "Probabilistic clock synchronization", 1989). A slow answer only replaces an estimate
 * that it contradicts. Of the offsets that it allows, the one nearest to the cluster's time is
 * taken, so that a distant clock counts as right again once it has been corrected.
 *
 * Each clock is compared with the median of all known clocks, so every node blames the same clock.
 * With only two clocks the wrong one cannot be identified, and both are reported.
 *
 * The handshake carries the time too, so a starting node has it before it can reach a quorum. Until
 * a majority of the clocks that it knows agree, the node takes over the median of a peer. If it
 * knows all clocks and still has no median, its hybrid clock follows the latest of them.
 *
 * A node whose own clock is skewed uses the median instead, stored as an offset from its monotonic
 * clock. A node also never uses an earlier time than a peer has reported, so that no client reads a
 * key that has already expired for another client.
 *
 * Expired data is deleted by the confirmed time (quorum/env/hlc.h), which this module stores. */
#pragma once

#include "node/peer/control.h"
#include "node/peer/link.h"

#define CLOCK_SKEW_RECORD "confirmed-time"

struct member_clock {
    int64_t offset_ms; /* The member's wall clock minus this node's monotonic clock. */
    bool known;
    bool skewed;      /* The clock differs from the median by more than max-clock-drift-ms. */
    int64_t ahead_ms; /* The difference from the median. */
};

/* The caller sets the first three fields and zeroes the rest. */
struct clock_skew {
    struct node_env *env;
    const struct member_table *members;
    const struct links *links;

    int64_t own_ms;           /* The local wall clock in this step. */
    int64_t trusted_ms;       /* own_ms, or the median if the local clock is skewed. */
    int64_t median_offset_ms; /* The last median that a majority was close to; 0 if none. */
    uint64_t compare_at_ns;   /* When the clocks are next compared. */
    int64_t latest_ms;        /* The latest time that this node has used or been sent. */
    uint64_t latest_ns; /* From when latest_ms advances; 0 means from the next change of time. */
    bool has_record;    /* The confirmed time has been stored, ... */
    uint64_t stored_ms; /* ... with this value. */
    struct member_clock clocks[CONFIGURATION_MEMBERS_MAX];
};

/* Return the Unix time in milliseconds for the step that `event` begins. Call this function before
 * the environment's time is updated. */
int64_t clock_skew_now_ms(struct clock_skew *skew, const struct event *event);
/* Advance the time of this step if a request or response carries a later, plausible time. */
void clock_skew_on_message(struct clock_skew *skew, const struct message *message);
/* Return the time that this node sends in a handshake. */
struct control_clock clock_skew_report(const struct clock_skew *skew);
/* Record the time that a member has sent since `connection`, now established, was opened. The time
 * of the current step changes if this shows that the local clock is skewed. */
void clock_skew_on_handshake(struct clock_skew *skew, const struct connection *connection,
                             struct control_clock report);
/* Record a member's wall time from the answer to a PING that was sent at `sent_ns`. The clocks are
 * compared once a second, and at once when a clock is new or has jumped. */
void clock_skew_on_pong(struct clock_skew *skew, uint16_t member, uint64_t sent_ns,
                        int64_t wall_ms);
/* Track the clock of a cluster of one node, which gets no PONG, so that a jump is noticed. Call
 * this function at the beginning of each step. */
void clock_skew_on_step(struct clock_skew *skew);
/* Load the meta record CLOCK_SKEW_RECORD. A malformed one confirms no time. */
void clock_skew_load(struct clock_skew *skew, struct bytes record);
/* Resume the confirmed time. Version 1.0 has not stored it, so the stored bound of the hybrid clock
 * stands in for a missing record. */
void clock_skew_start(struct clock_skew *skew, uint64_t hlc_bound);
/* Return the confirmed time in Unix ms. */
uint64_t clock_skew_confirmed_ms(const struct clock_skew *skew);
/* Add the confirmed time to the open batch. */
void clock_skew_store(struct clock_skew *skew);
/* Forget the clock of a member whose index passes to a new member. */
void clock_skew_forget_member(struct clock_skew *skew, uint16_t member);

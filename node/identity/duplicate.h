/* node/identity/duplicate.h - detects two processes with one node id, and keeps both out.
 *
 * A duplicate arises when a data directory or a machine is copied and both copies run. Each process
 * sends a random run id in its HELLO. For every member, a node records the recent run ids and when
 * each was certainly alive: the process answered a PING that was sent then, or authenticated a
 * connection that was opened then. Two runs are duplicates if each was alive after the other was
 * first seen. A restart, a process that was paused until its successor started, and a delayed
 * packet do not meet that condition.
 *
 *     HELLO --- member is connected with another run id ---> PING the other process
 *       |                                                            | it answers
 *       | no other process                                           v
 *       v                       one exits or falls silent       hold both connections
 *     admitted <--- redial <--- close the connection <--------- and send WIRE_DUPLICATE
 *
 * While its connections are held, the member counts as down, and a notified process serves nothing.
 * Members exchange run ids in PONG, so all of them refuse a duplicate that one of them has found. A
 * process whose duplicate was admitted may have missed writes, so it rebuilds. */
#pragma once

#include "node/identity/peer_record.h"

/* What is known about one run id of a member. */
struct sighting {
    uint64_t run_id;   /* 0 for an unused entry. */
    uint64_t first_ns; /* When the run was first seen. */
    uint64_t alive_ns; /* When the run was last certainly alive; 0 after it has exited. */
    uint64_t exited_ns;
    bool admitted; /* Some member has accepted the run as the member. */
};

struct member_runs {
    struct sighting sightings[3];
    uint64_t rival_id; /* A run that connected while another was established, or 0. */
    uint64_t rival_ns; /* When that happened. */
};

/* The caller sets the fields up to `ping` and zeroes the rest. */
struct duplicates {
    struct node_env *env;
    const struct member_table *members;
    struct links *links;
    struct durability *durability;
    struct actor *actor;
    const struct peer_records *records;
    void *context;
    void (*ping)(void *context, struct connection *connection); /* Send a PING. */

    /* These three fields apply while this node itself has a duplicate. */
    char other_address[128];  /* The peer address of the other process; "" if unknown. */
    uint64_t missed_first_ns; /* The first notice in a series that reports missed writes. */
    uint64_t missed_last_ns;  /* The last such notice; 0 if there is none. */

    bool may_have_found; /* False only if no member is known to have a duplicate. */
    struct member_runs runs[CONFIGURATION_MEMBERS_MAX];
};

/* Decide whether a newly authenticated connection may be established. If the result is false, the
 * connection has been held or closed. A reverse dial (`is_reverse`) is never established. */
MUST_CHECK bool duplicate_admit(struct duplicates *duplicates, struct connection *connection,
                                bool is_reverse);
/* Return whether a process other than `run_id` may be running as this member. */
bool duplicate_is_possible(const struct duplicates *duplicates, uint16_t member, uint64_t run_id);
/* Forget the rival of a member whose new connection is being established. */
void duplicate_on_established(struct duplicates *duplicates, uint16_t member);
/* Record that the process on an established or held connection has closed it. */
void duplicate_on_closed(struct duplicates *duplicates, const struct connection *connection);
/* Forget the runs of a member whose index passes to a new member. */
void duplicate_forget_member(struct duplicates *duplicates, uint16_t member);
/* Re-examine a held connection. Return false if it was closed. */
bool duplicate_on_tick(struct duplicates *duplicates, struct connection *connection);
/* Handle a frame on a held connection. Only PONG and WIRE_DUPLICATE have an effect. */
void duplicate_on_held_frame(struct duplicates *duplicates, struct connection *connection,
                             const struct control *control);
/* Handle WIRE_DUPLICATE, with which a member refuses this node as a duplicate. */
void duplicate_on_notice(struct duplicates *duplicates, struct connection *connection,
                         const struct control *control);

/* Record the answer to a PING that was sent at `sent_ns`. The answer shows that the peer's process
 * was alive then, and that the peer does not refuse this node. */
void duplicate_on_pong(struct duplicates *duplicates, const struct connection *connection,
                       uint64_t sent_ns);
/* Return the runs for a PONG, in the step's arena, and set `count`: each recently alive connection
 * in `state`, which is CONNECTION_ESTABLISHED or CONNECTION_HELD. A node with more than 16
 * connections considers 16 of them, which vary from call to call. */
const struct control_run *duplicate_list_runs(struct duplicates *duplicates,
                                              enum connection_state state, uint32_t *count);
/* Record such a run from the answer to a PING that was sent at `sent_ns`. */
void duplicate_on_run(struct duplicates *duplicates, enum connection_state state, uint64_t sent_ns,
                      const struct control_run *run);
/* Hold the established connection of every member that is known to have a duplicate. */
void duplicate_refuse_known(struct duplicates *duplicates);

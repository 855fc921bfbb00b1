/* node/cluster/split.h - what a node does when `ringfort recover` took running members for lost.
 *
 * A forced reconfiguration in a part of the cluster that was only cut off makes two clusters, whose
 * data cannot be merged. When they meet, the recovered side tells the others that they are no
 * longer members. A node that hears this keeps serving, apart from that side, if it has a majority
 * of its voters and was running all along. Any other node stops, so that members which really were
 * lost do not serve old data when they return. No data is changed, and both sides raise an alert.
 *
 * A node knows that it was running before a recovery if it has met a survivor in the old series of
 * configurations, which is certain once it has met all members. It passes that knowledge to the
 * members of its series, so that they can restart one at a time. */
#pragma once

#include "node/cluster/force_recover.h"

/* The meta record with the configuration in which this node has gone on serving after such news. */
#define SPLIT_RECORD "split"

/* The caller sets the first five fields and zeroes the rest. */
struct split {
    struct node_env *env;
    const struct member_table *members;
    struct links *links;
    const struct topology *topology;
    const struct force_recover *force_recover;

    struct {
        bool has_met;      /* The member has been in this node's series of configurations. */
        bool is_recovered; /* Its last HELLO named a later series. */
    } peers[CONFIGURATION_MEMBERS_MAX];
    bool has_rejected;    /* This node has not followed a forced reconfiguration. */
    bool is_lost;         /* That reconfiguration has dropped this node. */
    bool was_running;     /* This node's side has run since before any recovery that drops it. */
    uint64_t stored;      /* The value of SPLIT_RECORD; 0 if there is none. */
    uint64_t outvoted_ns; /* Since when this node lacks a majority; 0 if it has one. */
    char other_name[64];  /* The member of the other side that was heard last. */
    uint64_t other_ns;    /* When that was; 0: never. */
};

/* Handle SPLIT_RECORD at startup. */
void split_load(struct split *split, struct bytes record);
/* Handle the HELLO of a current member, with its configuration and its `was_running`. Return true
 * if the member is on the other side. The connection is then closed, and the node may have stopped.
 */
MUST_CHECK bool split_on_hello(struct split *split, struct connection *connection,
                               uint64_t configuration, bool was_running);
/* Handle the `was_running` that a connected member reports. */
void split_on_status(struct split *split, uint16_t member, bool was_running);
/* Stop a node that is about to serve if it has returned after a recovery. Return true if so. */
MUST_CHECK bool split_stop_if_returned(struct split *split);
/* Return whether the last HELLO of `member`, which may be MEMBER_NONE, named a forced
 * reconfiguration that this node has not followed. */
bool split_is_recovered(const struct split *split, uint16_t member);
/* Handle the news of a forced reconfiguration that this node does not follow. `is_lost` says
 * whether it has dropped this node. Close the connection, and stop the node if it must not go on.
 */
void split_on_rejected(struct split *split, struct connection *connection, bool is_lost);
/* Handle the HELLO of a former member. Return true if the member was dropped by a forced
 * reconfiguration, and the other side has been heard recently, so that it needs no log line. */
bool split_on_former_member(struct split *split, struct bytes name, uint64_t configuration);
/* Return the name of a member of the other side if that has been heard recently, or else NULL. */
const char *split_other_side(const struct split *split);
/* Handle a new latest configuration. `previous` is NULL at startup. */
void split_on_configuration(struct split *split, const struct configuration *previous);

/* node/cluster/feature_levels.h - keeps programs that lack the cluster's feature level out of it.
 *
 * ring/membership/feature_level.h describes how a level is adopted. This module holds the level
 * that each member has announced in its HELLO, and the level that this node requires. That level
 * never falls, not even in a forced reconfiguration. It is part of the meta record "format", which
 * every release reads first (node/io/datadir.h).
 *
 * A node whose store is from before 2.3 must require the base level before it serves. It waits
 * for a majority that supports that level. Until then, the older program can open the store again,
 * and the members that run it are not disturbed. */
#pragma once

#include "node/peer/link.h"

/* The caller sets the pointers and zeroes the rest. */
struct feature_levels {
    struct node_env *env;
    const struct member_table *members;
    struct links *links;

    uint8_t supported, required;
    bool has_turned_away;                         /* A peer below the base level has been logged. */
    uint8_t announced[CONFIGURATION_MEMBERS_MAX]; /* By each peer, in its last handshake. */
};

/* Set the highest level that this node supports. */
void feature_levels_start(struct feature_levels *levels, uint8_t supported);
/* Return true if this node supports `level`. Otherwise stop it with a fatal error. */
bool feature_levels_check(struct feature_levels *levels, unsigned level);
/* Require a level that was found at startup. The result is that of feature_levels_check. */
bool feature_levels_load(struct feature_levels *levels, unsigned level);
/* Add the record "format" to the open batch. */
void feature_levels_store(struct feature_levels *levels);
/* Require a level: store it, refuse the connected peers that lack it, and make the others require
 * it before they get any further data. The error is fatal if this node does not support it. */
void feature_levels_require(struct feature_levels *levels, uint8_t level);
/* Require the base level if a majority of `voters` is connected or is this node. Return whether it
 * is required. */
MUST_CHECK bool feature_levels_require_base(struct feature_levels *levels, const uint16_t *voters,
                                            unsigned voters_count);
/* Record the level in a member's HELLO. If it is too low, close the connection and return false. */
MUST_CHECK bool feature_levels_admit(struct feature_levels *levels, struct connection *connection,
                                     uint8_t level);
/* Return the highest level that a member supports, or 0 unless it is connected. */
uint8_t feature_levels_of(const struct feature_levels *levels, uint16_t member);
/* Return the lowest result of feature_levels_of among the members that are not removed. */
uint8_t feature_levels_common(const struct feature_levels *levels);

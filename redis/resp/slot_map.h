/* redis/resp/slot_map.h - the ring as a Redis Cluster slot map, with one primary for each slot.
 *
 * Ringfort has no primaries, but cluster-mode clients need one address per slot. These functions
 * choose that address from a node's view of the cluster. Any node can coordinate any key, so a
 * client with a stale map only pays for an extra hop. Members are identified by their index in the
 * view. Pure and stateless.
 *
 * With counts per region, the members of each region agree on a map of their own, which covers all
 * slots. A client therefore stays in the region of the node that it has asked. */
#pragma once

#include "redis/host/cluster_view.h"
#include "redis/resp/reply.h"

/* Return the primary of a slot: its first available replica in the map's region, otherwise any
 * available member there, otherwise its global primary. */
unsigned slot_map_primary(const struct cluster_view *view, unsigned slot);
/* Return the member that all regions choose for a slot: its first available replica, otherwise any
 * available member, otherwise its first replica with a known address. Return QUORUM_MEMBER_NONE
 * before bootstrap. */
unsigned slot_map_global_primary(const struct cluster_view *view, unsigned slot);
/* Return a replica that may serve the slot on the other side of a network partition. Return -1 if
 * the slot has a quorum on this side, or if the unreachable replicas are too few for a quorum. */
int slot_map_unreachable_primary(const struct cluster_view *view, unsigned slot);
/* Return the member that CLUSTER SLOTS advertises for a slot: the unreachable primary if there is
 * one, because clients may be able to reach it, and otherwise the primary. */
unsigned slot_map_advertised(const struct cluster_view *view, unsigned slot);
/* Return the member that takes a slot's clients from this node: the first available other replica,
 * otherwise any available other member, otherwise -1. The map's region comes first. The cluster
 * must have been bootstrapped. */
int slot_map_successor(const struct cluster_view *view, unsigned slot);
/* Return true if this node is the primary of the partition's slots. The cluster must have been
 * bootstrapped. */
bool slot_map_is_local(const struct cluster_view *view, uint32_t partition);
/* If no slot has a quorum and no other member's address is known yet, write -CLUSTERDOWN to `reply`
 * and return true. That error makes clients fetch the map elsewhere; -TRYAGAIN does not. */
bool slot_map_reply_if_down(struct reply *reply, const struct cluster_view *view);

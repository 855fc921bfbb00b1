/* redis/discovery/routing.h - keeps the slot maps of cluster-mode clients up to date.
 *
 * Most clients fetch the map again only after a broken connection or a MOVED. A node that hangs
 * breaks no connection, so clients would keep sending to it. While cluster-mode clients are
 * connected, this module compares the advertised primaries (redis/resp/slot_map.h) with the
 * previous ones ten times a second, and announces each change in one of two ways.
 *
 * A RESP3 client with CLIENT MAINT_NOTIFICATIONS ON gets a push in the format of Redis Enterprise:
 *
 *     >3 "SMIGRATED" :sequence *n ["from host:port" "to host:port" "0-511,600"] ...
 *
 * Any other client gets one MOVED to another live node, which can coordinate any key. Clients are
 * also redirected when this node stops or has left, and when a slot may have a quorum on the other
 * side of a network partition. Pure. */
#pragma once

#include "redis/session/env.h"

struct invocation;

/* Return a new clients->routing. */
struct routing *routing_new(struct clients *clients);
/* Free clients->routing. */
void routing_free(struct clients *clients);
/* Count a new session if it is in cluster mode. */
void routing_attach(struct session *session);
/* Stop counting a session that is being closed. */
void routing_detach(struct session *session);
/* Turn SMIGRATED pushes for a session on or off. */
void routing_set_pushes(struct session *session, bool on);

/* Make a check due now, because a member has failed or is stopping. */
void routing_check_soon(struct clients *clients);
/* Return true if the session's client may still take this node for the primary of a partition. SCAN
 * and FLUSHALL include such partitions, because the client would ask no other node for them. */
bool routing_was_local(const struct session *session, uint32_t partition);

/* If the client should send this request to another node, write -MOVED or -CLUSTERDOWN to in->reply
 * and return true. Requests without keys are never redirected. */
bool routing_redirect(struct invocation *in);
/* Record that the node has begun to stop, for routing_is_quiet. */
void routing_drain(struct clients *clients);
/* Return true if there is no cluster-mode session, or if the shutdown began and the last
 * redirection was sent before `since_ns`. */
bool routing_is_quiet(const struct clients *clients, uint64_t since_ns);

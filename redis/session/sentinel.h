/* redis/session/sentinel.h - the node that Sentinel clients are sent to, and the messages about it.
 *
 * redis/host/master.h chooses the *master*.
 *
 * While a client may be subscribed to Sentinel's channels, the choice is checked ten times a
 * second. A change is announced to this node's subscribers, once for each master name:
 *
 *     +sdown           master NAME OLD-HOST OLD-PORT                  if the old node is down
 *     +switch-master   NAME OLD-HOST OLD-PORT NEW-HOST NEW-PORT
 *     +slave           slave OLD OLD-HOST OLD-PORT @ NAME NEW-HOST NEW-PORT
 *
 * The last one is what node-redis reacts to.
 *
 * The other hosts that are ready are named as *replicas*. Many clients refuse a replica that calls
 * itself a master, and clients without Sentinel refuse the opposite. The role therefore belongs to
 * the port: a node is always a master on client-listen, and always a replica on replica-listen.
 * The role changes nothing else, and no connection's role ever becomes false. Pure. */
#pragma once

#include "redis/session/env.h"

/* Return a new clients->sentinel. */
struct sentinel *sentinel_new(struct clients *clients);
/* Free clients->sentinel. */
void sentinel_free(struct clients *clients);

/* Return the port for the clients of a member: the shared one if its host has several members. */
uint16_t sentinel_client_port(const struct cluster_view *view, const struct view_member *member);
/* Return true if `member` is named as a replica of `master`, which may be NULL. */
bool sentinel_is_replica(const struct cluster_view *view, const struct view_member *member,
                         const struct view_member *master);
/* Return the master that a session of replica-listen is told to replicate, which is this node if
 * there is no other. Return NULL for any other session, to which this node is a master. */
const struct view_member *sentinel_master_of(const struct session *session);
/* Take the next name from `*names`, a value of sentinel-master-names. Return false at the end. */
bool sentinel_next_name(const char **names, struct bytes *out);

/* Include a master name that a client has used in later messages. Only the 16 latest are kept. */
void sentinel_remember_name(struct clients *clients, struct bytes name);
/* Begin to watch the master if a new subscription of the session may concern it. */
void sentinel_on_subscribe(struct session *session, struct bytes name);
/* Act on a change of the master at once, if it is being watched. No reply may be half written. */
void sentinel_check(struct clients *clients);

/* redis/command/admin/sentinel.h - the SENTINEL command, and what a client may do on
 * sentinel-listen.
 *
 * Each host appears as a Sentinel that monitors one master and its replicas, under any name.
 * redis/discovery/sentinel.h chooses the master. Both client-listen and sentinel-listen answer the
 * command. It is unknown in cluster mode, and on client-listen if sentinel-master-names is empty.
 *
 * sentinel-listen needs no password, so it offers nothing but discovery: its subscribers receive no
 * messages of applications, and its INFO has no statistics. */
#pragma once

#include "redis/session/env.h"

/* Return true if the listener of the session offers SENTINEL. */
bool sentinel_is_offered(const struct session *session);
/* Return true if a request may run on sentinel-listen. Otherwise write its reply to in->reply. */
bool sentinel_admits(struct invocation *in);

/* SENTINEL GET-MASTER-ADDR-BY-NAME name: reply with the host and port of the master, or with null
 * if this node knows none. */
enum run run_sentinel_address(struct invocation *in);
/* SENTINEL MASTERS: describe the master under each of sentinel-master-names. If this node knows no
 * master, it describes itself with the flag s_down. */
enum run run_sentinel_masters(struct invocation *in);
/* SENTINEL MASTER name: describe the master, or reply with -LOADING if this node knows none. */
enum run run_sentinel_master(struct invocation *in);
/* SENTINEL REPLICAS name: describe at most 8 hosts that are ready, other than the master's. */
enum run run_sentinel_replicas(struct invocation *in);
/* SENTINEL SENTINELS name: describe at most 8 other hosts, the live ones first. */
enum run run_sentinel_sentinels(struct invocation *in);
/* SENTINEL CKQUORUM name: reply with OK if this node knows a master, and otherwise -NOQUORUM. */
enum run run_sentinel_ckquorum(struct invocation *in);
/* SENTINEL MYID: reply with this node's id. */
enum run run_sentinel_myid(struct invocation *in);
/* Reply to INFO on sentinel-listen. */
enum run sentinel_reply_info(struct invocation *in);
/* Reply to ROLE on sentinel-listen. */
enum run sentinel_reply_role(struct invocation *in);

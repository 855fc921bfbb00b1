/* quorum/coordinator/restart.h - restarts or fails a request whose round cannot complete.
 *
 * A request that has created no version can safely begin again, for example when its partition
 * moves or a suspect replica returns. One that has created a version cannot, because its write
 * would be applied twice. Every function here may end the request, apart from restart_prepare. */
#pragma once

#include "quorum/round/round.h"

struct coordinator;
struct request;

/* Start a request from scratch, with the current replicas and its original deadline. The request
 * must not be in its write phase. */
void restart_request(struct coordinator *coordinator, struct request *request);
/* Restart a read whose repair a replica has refused (vnode/settling.h). */
void restart_read(struct coordinator *coordinator, struct request *request);
/* Return a request to its initial state. The caller lets it begin, or wait for an upload. */
void restart_prepare(struct coordinator *coordinator, struct request *request);

/* The handlers for the events of a request's round. struct round_owner describes them. */
void restart_on_failed(struct round *round, enum outcome outcome);
void restart_on_restart(struct round *round);
void restart_on_discard(struct round *round);
void restart_on_wake(struct round *round);
void restart_on_member(struct round *round, struct member_change change);

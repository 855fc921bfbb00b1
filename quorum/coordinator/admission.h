/* quorum/coordinator/admission.h - admits a write only if enough replicas have free disk space. */
#pragma once

#include "base/base.h"

struct coordinator;
struct request;

/* This node and W owners have room for a write. False: nothing was applied, and the request has
 * ended or, where only this node is short of room, gone to another owner. */
bool request_has_room(struct coordinator *coordinator, struct request *request);

/* quorum/coordinator/orphan.h - the last step of orphan resolution (vnode/orphan_set.c): adopts
 * dots that no replica has. */
#pragma once

#include "base/base.h"

struct coordinator;
struct object;
struct request;

/* Owners hold the same of the key: put into clock and log what is in nobody's. */
void orphan_decide(struct coordinator *coordinator, struct request *request,
                   const struct object *before);

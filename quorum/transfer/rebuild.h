/* quorum/transfer/rebuild.h - rebuilds a corrupt vnode from the other replicas. */
#pragma once

#include "base/base.h"

struct transfer;
struct transfers;

/* Begin to rebuild a vnode. The other replicas have agreed that they will not do so meanwhile. */
void rebuild_begin(struct transfers *transfers, uint16_t partition);
/* A record that is to be joined will never be readable: all is joined anew, without it. */
void rebuild_restart(struct transfers *transfers, uint16_t partition);
/* Is it told? Return false when something else is to be done next. */
bool rebuild_push_step(struct transfers *transfers, struct transfer *transfer);

/* quorum/transfer/data_loss.h - rebuilds all vnodes of a node that may have lost acknowledged
 * writes. */
#pragma once

#include "base/base.h"

struct transfers;

/* This node cannot prove its memory: all its vnodes are SYNCING until each has joined the full
 * states of enough other owners, which note `epoch` (above every epoch this member ever had)
 * before. What is stored stays and is joined with; the clocks begin empty. After recovery, or while
 * serving: open requests end. The caller gives a new actor (vnodes_set_identity) before the next
 * operation. */
void data_loss_begin(struct transfers *transfers, uint32_t epoch);
/* An operator takes what is stored for the truth: no vnode is amnesiac any more. */
void data_loss_accept(struct transfers *transfers);

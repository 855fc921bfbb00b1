/* quorum/transfer/source.h - chooses the replicas from which a transfer copies. */
#pragma once

#include "base/base.h"

struct transfer;
struct transfers;

/* How many others have to be joined; 0: there is nobody whose state would be enough. */
unsigned transfer_sources_needed(const struct transfers *transfers,
                                 const struct transfer *transfer);
/* Whose states can be joined. */
const uint16_t *transfer_sources(const struct transfers *transfers, const struct transfer *transfer,
                                 unsigned *count);
bool transfer_has_merged(const struct transfer *transfer, uint16_t member);
/* Find somebody to ask. Return false when nobody is there, or worth it. */
bool transfer_choose_sender(struct transfers *transfers, struct transfer *transfer);
/* Who needs full states begins with the next one anew. */
void transfer_drop_sender(struct transfer *transfer);
/* All other owners are there, and none has told of a dot that we lack: what was to be fetched may
 * have been given up where it was. */
bool transfer_is_caught_up(const struct transfers *transfers, uint16_t index);

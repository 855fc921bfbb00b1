/* quorum/transfer/verify.h - checks a chunk against the slot checksums before it is sent. */
#pragma once

#include "base/base.h"

struct quorum_scanned;
struct send_job;
struct transfers;

/* Return how many of the scanned entries go into one chunk. The chunk ends at a slot boundary
 * unless its only slot is too large. `more` means that the scan stopped before the partition's
 * end. */
size_t transfer_chunk_end(const struct transfers *transfers, const struct quorum_scanned *entries,
                          size_t count, bool more);
/* Return true if, as far as this node can tell, the first `end` entries are all that was written in
 * their range. Only then may the chunk's dot set declare other keys deleted. */
bool transfer_chunk_is_intact(struct transfers *transfers, const struct send_job *job,
                              const struct quorum_scanned *entries, size_t end, size_t count,
                              bool more);
/* Return false if the local copy of a partition is known or suspected to lack records. */
bool transfer_copy_is_intact(const struct transfers *transfers, uint16_t partition);

/* quorum/transfer/verify.h - checks a chunk against the slot checksums before it is sent. */
#pragma once

#include "base/base.h"

struct quorum_scanned;
struct send_job;
struct transfers;

/* How many of the entries that were read go into one chunk: as many as may, and whole slots where
 * one fits. */
size_t transfer_chunk_end(const struct transfers *transfers, const struct quorum_scanned *entries,
                          size_t count, bool more);
/* The first `end` of the entries are all that was written in their range, as far as this node can
 * know: the chunk's clock may say that nothing else is there. */
bool transfer_chunk_is_intact(struct transfers *transfers, const struct send_job *job,
                              const struct quorum_scanned *entries, size_t end, size_t count,
                              bool more);

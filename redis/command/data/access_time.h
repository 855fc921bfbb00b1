/* redis/command/data/access_time.h - reads the table of keyspace/eviction/access.h, for OBJECT
 * IDLETIME and OBJECT FREQ. */
#pragma once

#include "quorum/record/op.h"

struct clients;

/* Return what this node knows of the use of the encoded key, which was last written at
 * `written_ms` (Unix ms). */
struct key_access access_time_of(const struct clients *clients, struct bytes key,
                                 int64_t written_ms);
/* Return the same for the key of a read, together with what its coordinator has reported. */
struct key_access access_time_of_result(const struct clients *clients, struct bytes key,
                                        const struct op_result *result);

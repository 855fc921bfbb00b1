/* redis/command/data/access_time.h - when keys were last used through this node.
 *
 * OBJECT IDLETIME needs access times, but reads write nothing to disk, and a transaction does not
 * advance a key's timestamp. The times are kept in a
 * direct-mapped table in memory, so a colliding key evicts an entry. */
#pragma once

#include <stdint.h>

struct call;
struct clients;
struct op_result;

/* Return a new clients->access_times. */
struct access_time *access_time_new(void);
/* Free clients->access_times. */
void access_time_free(struct clients *clients);
/* Record that a key was used now. `position` is the result of key_position. */
void access_time_record(struct clients *clients, uint8_t database, uint64_t position);
/* Return the seconds since the latest of a key's recorded use, `written_ms` (Unix ms) and the start
 * of this node. */
int64_t access_time_idle_s(const struct clients *clients, uint8_t database, uint64_t position,
                           int64_t written_ms);
/* Return the idle time in seconds of a value that was found at the ring position `position`. */
int64_t access_time_idle_of_result(const struct call *call, uint64_t position,
                                   const struct op_result *result);

/* node/command/data/access_time.h - when keys were last read through this node.
 *
 * OBJECT IDLETIME needs access times, but reads write nothing to disk. The times are kept in a
 * direct-mapped table in memory, so a colliding key evicts an entry. */
#pragma once

#include <stdint.h>

struct clients;

/* Create clients->access_times. */
void access_time_init(struct clients *clients);
/* Free clients->access_times. */
void access_time_release(struct clients *clients);
/* Record that a key was read now. `position` is the result of key_position. */
void access_time_record(struct clients *clients, uint8_t database, uint64_t position);
/* Return the Unix time in seconds of a key's last recorded read, or 0. */
uint32_t access_time_find(const struct clients *clients, uint8_t database, uint64_t position);

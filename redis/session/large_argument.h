/* redis/session/large_argument.h - stores a large value in chunks while it is arriving.
 *
 * When a request announces a large value, its bytes bypass the input buffer and go to the store. A
 * reference takes their place in the request:
 *
 *     *3 $3 SET $1 k $67108864 ...   ->   *3 $3 SET $1 k $29 <reference>
 *
 * The socket is read only as fast as the store accepts chunks. If the user may not write the key,
 * or the disk fills up, the value is read and discarded, and the command is then rejected. Pure. */
#pragma once

#include "redis/session/env.h"

/* If the session's input ends inside a large value, begin to store it, and return the reference,
 * borrowed, that must take its place. Otherwise return NULL. Overwrites clients->args. */
const struct blob_ref *large_argument_try_begin(struct session *session);
/* Consume the part of `bytes` that belongs to the session's large argument, and return the rest. */
struct bytes large_argument_take(struct session *session, struct bytes bytes);
/* Release the session's large argument, if it has one. `executed` tells whether its request ran. */
void large_argument_end(struct session *session, bool executed);

/* Return true if argument `index` of the request being executed is a reference to chunks. */
bool large_argument_is_reference(const struct session *session, uint32_t index);
/* Return true if the large argument of the request being executed was discarded. */
bool large_argument_was_discarded(const struct session *session);
/* Return true if the socket must not be read until the store has caught up. */
bool large_argument_is_throttled(const struct session *session);

/* End the throttling of all sessions, because large-bytes-per-second has changed. */
void large_argument_end_pauses(struct clients *clients);
/* Return the chunk size in bytes for a value of `size` bytes. */
uint32_t large_argument_chunk_size(const struct clients *clients, uint64_t size);

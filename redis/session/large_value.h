/* redis/session/large_value.h - writes and reads large values chunk by chunk.
 *
 *     write       STORING locally -> REPLICATING to W replicas -> the operation
 *     GET         the operation -> STREAMING: each chunk is sent as soon as it is read
 *     other read  the operation -> ASSEMBLING: the handler gets the whole value
 *
 * The replication layer stores the chunks and sets the pace. A value that is held in memory as a
 * whole counts toward the claim of its call on the memory budget. Pure. */
#pragma once

#include "redis/session/env.h"

/* Return a new clients->large_values. */
struct large_values *large_value_new(struct clients *clients);
/* Free clients->large_values, and the calls that only wait for a large value. */
void large_value_free(struct clients *clients);

/* Return false unless `op` writes a large value. Otherwise copy `op`, submit it once the chunks are
 * replicated, and return true. On failure call->on_op gets OUTCOME_BUSY or OUTCOME_DISK_FULL. */
bool large_value_takes_op(struct call *call, uint32_t part, const struct op *op);
/* Return false unless `result` refers to chunks that the call needs (call->value_use). Otherwise
 * read the chunks and return true. A streamed value finishes the call. In all other cases
 * call->on_op gets the whole value, or OUTCOME_BUSY or OUTCOME_UNREADABLE (OUTCOME_UNCERTAIN for a
 * write). */
bool large_value_takes_result(struct call *call, uint32_t part, const struct op_result *result);
/* Handle a chunk that was read, or the end of a replication. An unknown `token` is ignored. */
void large_value_on_chunk(struct clients *clients, uint64_t token, enum err err,
                          struct bytes chunk);

/* Make the timer due, because a value may be able to continue. */
void large_value_wake(struct clients *clients);
/* End the waits for the rate limit, because large-bytes-per-second has changed. */
void large_value_end_pauses(struct clients *clients);
/* Give the values in progress four more seconds, because the node is stopping. */
void large_value_drain(struct clients *clients);

/* Return the bytes of the large values that are held in memory as a whole. */
uint64_t large_value_memory(const struct clients *clients);
/* Return the part of large_value_memory that belongs to a session's calls. */
size_t large_value_session_memory(const struct session *session);

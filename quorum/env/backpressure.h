/* quorum/env/backpressure.h - free disk space, write stalls and client load, by which work is
 * refused or throttled. */
#pragma once

#include "quorum/env/conditions.h"

struct env;
struct message;

/* Record the write stall state of the local storage engine. */
void write_stall_set(struct env *env, enum write_stall stall);
/* Record whether the local store is behind with its compaction. While it is, transfers bring it no
 * more keys, so that they cause no write stall. */
void store_lag_set(struct env *env, bool is_behind);
/* Return true if the store has been behind for several seconds, which is worth reporting. */
bool store_lag_is_lasting(const struct env *env);
/* Return true if `member` last reported enough disk space for a value, or with `deletes` for a
 * write that may use disk-reserve. */
bool disk_space_at(const struct env *env, uint16_t member, bool deletes);
/* Return disk_space_at for this node. */
bool disk_space_here(const struct env *env, bool deletes);
/* Return true if `member`, which may be this node, is known to store not even a delete, because its
 * disk is full or its store is stalled. Its copies fall behind, and no read can repair them. */
bool member_refuses_repairs(const struct env *env, uint16_t member);
/* Return true if a write stall forbids coordinating a new write now. */
bool write_stall_refuses(const struct env *env);
/* Return true if `message` is a write, hint or read repair for which this node lacks disk space. */
bool disk_space_refuses(const struct env *env, const struct message *message);
/* Record that a client or another coordinator has just sent a request. */
void env_note_request(struct env *env);
/* Record how many requests this node coordinates. */
void env_set_requests_in_flight(struct env *env, size_t count);

/* quorum/env/backpressure.h - free disk space, write stalls and client load, by which work is
 * refused or throttled. */
#pragma once

#include "quorum/env/conditions.h"

struct env;
struct message;

void write_stall_set(struct env *env, enum write_stall write_stall);
/* A member has room for a value, or for a delete, as far as it has said. */
bool disk_space_at(const struct env *env, uint16_t member, bool deletes);
/* This node has. */
bool disk_space_here(const struct env *env, bool deletes);
/* No write is begun here for the time being: the store is behind. */
bool write_stall_refuses(const struct env *env);
/* A message from a coordinator that this node's disk has no room for. */
bool disk_space_refuses(const struct env *env, const struct message *message);
/* Record that a client or another coordinator has just sent a request. */
void env_note_request(struct env *env);
/* Record how many requests this node coordinates. */
void env_set_requests_in_flight(struct env *env, size_t count);

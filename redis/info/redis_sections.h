/* redis/info/redis_sections.h - the sections of INFO that Redis 7.0 defines.
 *
 * Each function appends the `name:value` lines of one section, without its heading. Fields for
 * features that Ringfort lacks are constants, because monitoring tools expect them. Pure. */
#pragma once

#include "redis/session/env.h"

/* Append the versions, process id, uptime, and the mode and port of the client's listener. */
void redis_sections_put_server(struct clients *clients, enum listener_mode listener_mode,
                               struct buf *out);
/* Return the numbers of this node's clients. */
struct client_counts redis_sections_count_clients(const struct clients *clients);
/* Append those numbers plus `others`, and the largest client buffers. */
void redis_sections_put_clients(struct clients *clients, const struct client_counts *others,
                                struct buf *out);
/* Append the memory use of the process. The "dataset" is the record cache. */
void redis_sections_put_memory(struct clients *clients, struct buf *out);
/* Append `loading`, which is 1 while the node cannot serve, and constants that describe a Redis
 * server with an append-only file. */
void redis_sections_put_persistence(struct clients *clients, struct buf *out);
/* Append the counters of connections, commands, traffic, expiry and pub/sub. */
void redis_sections_put_stats(struct clients *clients, enum listener_mode listener_mode,
                              struct buf *out);
/* Append the fields of a Redis primary without replicas, or of a replica if the session expects
 * one (redis/session/sentinel.h). */
void redis_sections_put_replication(struct session *session, struct buf *out);
/* Append the CPU time of the process. */
void redis_sections_put_cpu(struct clients *clients, struct buf *out);
/* Append the counters of each command that was called. `usec` is the time from request to reply,
 * including waits for replicas and disks. */
void redis_sections_put_commandstats(struct clients *clients, struct buf *out);
/* Append the configured latency percentiles of each command that was called. */
void redis_sections_put_latencystats(struct clients *clients, struct buf *out);
/* Append the number of error replies per prefix. */
void redis_sections_put_errorstats(struct clients *clients, struct buf *out);
/* Append the key counts of each database. Append nothing if `counts` is NULL or reports a failure.
 */
void redis_sections_put_keyspace(struct clients *clients, const struct count_result *counts,
                                 struct buf *out);

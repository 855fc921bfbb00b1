/* keyspace/maintenance.h - scrubs, rebuilds and snapshots for an operator, and the steps of actor
 * GC.
 *
 * ring/membership/generation.h describes actor GC, and scrub/actor_gc.h its precondition. */
#pragma once

#include "quorum/env/io.h"
#include "quorum/scrub/largest.h"
#include "quorum/scrub/report.h"

struct kept_flush;

struct keyspace;
struct throttle_stream;

/* Return the largest number of actors in the dot set of any partition. */
unsigned keyspace_actors_max(const struct keyspace *keyspace);
/* Return the latest generation that was closed in any partition on this node. */
unsigned keyspace_closed_generation(const struct keyspace *keyspace);
/* Return true if, as far as this node knows, every replica has all dots of the actors older than
 * `generation`. Otherwise schedule the replica comparisons that are still needed. */
bool keyspace_actor_gc_is_ready(struct keyspace *keyspace, struct now now, unsigned generation);
/* Reject new dots of actors older than `generation`, until the next call. 0 accepts all dots. */
void keyspace_set_actor_fence(struct keyspace *keyspace, unsigned generation);
/* Return true if the actor fence has rejected a dot since it was set. */
bool keyspace_actor_fence_was_hit(const struct keyspace *keyspace);
/* Treat every dot of the actors older than `generation` as known in partition `index`. All members
 * must have set the actor fence. Call this before the partition's next keyspace_set_replicas. */
void keyspace_close_generation(struct keyspace *keyspace, uint16_t index, unsigned generation);
/* Report the latest comparison results for slots `first` to `last` inclusive, and schedule a new
 * comparison. A later call returns the newer results. */
void keyspace_verify(struct keyspace *keyspace, struct now now, uint32_t first, uint32_t last,
                     struct verify_result *out);
/* Schedule partitions `first` to `last` inclusive to be scrubbed next. Return how many of them this
 * node replicates. */
uint32_t keyspace_scrub(struct keyspace *keyspace, struct now now, uint16_t first, uint16_t last);
/* Note that the storage engine has met a corrupt file. Further calls have no effect. */
void keyspace_on_corrupt_file(struct keyspace *keyspace, struct now now);
/* Record the slots whose drop would delete a corrupt file, as in struct storage_stats. */
void keyspace_set_corrupt_slots(struct keyspace *keyspace, uint32_t first_slot, uint32_t end_slot);
/* Verify the records that a scan of the data family has returned, before its reader gets them. See
 * disk_scan_check_records. */
void keyspace_check_records(struct keyspace *keyspace, struct now now,
                            const struct quorum_scanned *entries, size_t count,
                            bool omits_payloads);
/* Return true if this process has found a corrupt file in its store. */
bool keyspace_has_corrupt_file(const struct keyspace *keyspace);
/* Return set_aside_proof (scrub/set_aside.h). Call this only from io.discard_store. */
uint64_t keyspace_set_aside_proof(const struct keyspace *keyspace);
/* Return set_aside_current_digest. */
uint64_t keyspace_replicas_digest(const struct keyspace *keyspace);
/* Return set_aside_sees_damage. */
bool keyspace_sees_damaged_replica(const struct keyspace *keyspace);
/* Record whether a store that was set aside still uses disk space: see data_loss_set_old_store. */
void keyspace_set_old_store(struct keyspace *keyspace, bool exists);
/* Return the largest keys of a database that this node has scrubbed, as largest_list does. */
unsigned keyspace_largest_keys(const struct keyspace *keyspace, uint8_t database,
                               struct large_key out[LARGEST_KEYS_MAX]);
/* Visit what this node keeps of flushes, as kept_flushes_visit does. */
void keyspace_visit_flushes(const struct keyspace *keyspace,
                            void (*visit)(void *context, const struct kept_flush *flush),
                            void *context);
/* Mark this node's copy of a partition for rebuild, even if it looks intact. See rebuild_request in
 * scrub/compare.h for the result. */
bool keyspace_rebuild(struct keyspace *keyspace, struct now now, uint16_t partition);
/* Append the description of a snapshot of the store (keyspace/snapshot/description.h). The open
 * batch must be empty. */
void keyspace_describe_snapshot(struct keyspace *keyspace, struct now now,
                                const uint8_t cluster_id[16], uint8_t feature_level,
                                struct buf *out);
/* Begin a step of background work in `stream`, and return the units that it should have, from 1 to
 * `units_max`. Return 0 and set `*retry_ns` if it has to wait (env/throttle.h). */
uint32_t keyspace_begin_background_step(struct keyspace *keyspace, struct now now,
                                        struct throttle_stream *stream, uint32_t units_max,
                                        uint64_t *retry_ns);
/* End a step of `stream` that began at `began_ns` and has had `units`. */
void keyspace_end_background_step(struct keyspace *keyspace, struct now now,
                                  struct throttle_stream *stream, uint64_t began_ns,
                                  uint64_t units);

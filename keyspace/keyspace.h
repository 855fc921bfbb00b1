/* keyspace/keyspace.h - reads and writes keys on N replicas. This is the interface of keyspace/,
 * txn/ and quorum/.
 *
 * The node starts operations here and passes in the results of disk I/O. The keyspace responds
 * through their waiters and `struct quorum_io`. It performs no I/O and reads no clock: the caller
 * passes the time. The other headers in this directory cover messages, membership, recovery, large
 * values, maintenance and statistics.
 *
 * model/quorum_model.py and model/partition_model.py are the specification. Sources: DeCandia et
 * al., Dynamo (SOSP 2007); Attiya, Bar-Noy and Dolev, Sharing memory robustly in message-passing
 * systems (JACM 1995), for two-phase writes and reads that write back; Goncalves et al., DottedDB
 * (SRDS 2017), for dot sets and anti-entropy. */
#pragma once

#include "base/bytes.h"
#include "base/err.h"
#include "config/options.h"
#include "keyspace/cluster_query.h"
#include "quorum/env/conditions.h"
#include "quorum/env/counters.h"
#include "quorum/env/io.h"
#include "quorum/env/options.h"
#include "quorum/record/key.h"
#include "quorum/record/replicas.h"
#include "quorum/scrub/report.h"

struct fill_report;
struct keyspace;
struct feed_consumer;

/* Create the keyspace, which borrows the node's `config` and copies `options`. Recovery
 * (recovery.h) follows, then keyspace_serve. */
struct keyspace *keyspace_new(const struct options *config, const struct quorum_options *options);
/* Free the keyspace. Operations in flight are dropped without a callback. */
void keyspace_free(struct keyspace *keyspace);
/* Add a put of `name` in the meta column family to the open batch, or a delete if `value` is
 * NULL. */
void keyspace_put_meta(struct keyspace *keyspace, struct bytes name, const struct bytes *value);
/* End recovery, and start the background work. */
void keyspace_serve(struct keyspace *keyspace, struct now now);
/* Start a query of a kind that the keyspace answers. For a transaction, io.txn_execute may be
 * called before the waiter, on this node or on another one. */
void keyspace_query(struct keyspace *keyspace, struct now now, const struct cluster_query *query);
/* Return true if a transaction would overwrite the encoded `key` sooner than a plain write, while
 * `requests_count` other requests are in flight (txn/scheduler/write_choice.h). */
bool keyspace_prefers_commit(struct keyspace *keyspace, struct now now, struct bytes key,
                             uint32_t requests_count);
/* Subscribe to the encoded key `key`, which must have no subscription yet. io.key_changed is called
 * soon, and after each later change, but never before this function returns
 * (keyspace/notify/subscriber.h). Return false if this node has too many subscriptions. */
MUST_CHECK bool keyspace_subscribe(struct keyspace *keyspace, struct now now, struct bytes key);
/* End the subscription to `key`, which must exist. */
void keyspace_unsubscribe(struct keyspace *keyspace, struct now now, struct bytes key);
/* Return the feed consumer of client-side caching (keyspace/notify/feed_consumer.h), for use during
 * this step. */
struct feed_consumer *keyspace_feed_consumer(struct keyspace *keyspace, struct now now);
/* Return the tracer (env/tracer.h), which lives as long as the keyspace. */
struct tracer *keyspace_tracer(struct keyspace *keyspace);
/* Handle the result of io.read. The record is borrowed. */
void keyspace_on_read(struct keyspace *keyspace, struct now now, uint64_t id, enum err err,
                      struct bytes record);
/* Handle the result of io.scan or io.scan_family. The entries are borrowed. */
void keyspace_on_scan(struct keyspace *keyspace, struct now now, uint64_t id, enum err err,
                      const struct quorum_scanned *entries, size_t count, bool more);
/* Handle the result of io.drop. */
void keyspace_on_drop(struct keyspace *keyspace, struct now now, enum quorum_dropped result);
/* Handle the result of io.load, which is borrowed. */
void keyspace_on_load(struct keyspace *keyspace, struct now now, const struct fill_report *report);
/* Return true if the caller must close the open batch, and then call keyspace_take_snapshots. */
bool keyspace_wants_snapshots(const struct keyspace *keyspace);
/* Take the snapshots from which other members are filled. The batch must have just been closed. */
void keyspace_take_snapshots(struct keyspace *keyspace, struct now now);
/* Return true if anything was written since the last keyspace_close_batch. */
bool keyspace_batch_is_open(const struct keyspace *keyspace);
/* Have the open batch synced before it is reported durable, whatever the option `sync` says. */
void keyspace_require_sync(struct keyspace *keyspace);
/* Remove the names of deleted keys from the journal (vnode/checkpoint.h), in the open batch. */
void keyspace_erase_journal(struct keyspace *keyspace);
/* Return true if batch `sequence`, which has just been closed, must be synced in every mode. */
bool keyspace_must_sync(const struct keyspace *keyspace, uint64_t sequence);
/* Return true if batch `sequence`, which has just been closed, is left to the sync of a later one.
 */
bool keyspace_is_deferred(const struct keyspace *keyspace, uint64_t sequence);
/* Close the open batch, and add its dot log segment to it. Return the batch's sequence number, or 0
 * if there was nothing to write. */
uint64_t keyspace_close_batch(struct keyspace *keyspace, struct now now);
/* Record that all batches up to `sequence` are durable, and resume the work that waited for
 * them. */
void keyspace_on_durable(struct keyspace *keyspace, struct now now, uint64_t sequence);
/* Extend all deadlines after the process was paused for `paused_ns`. Writes that other nodes
 * forwarded during the pause are not applied. */
void keyspace_on_resume(struct keyspace *keyspace, struct now now, uint64_t paused_ns);
/* Return true if the process has been paused for long since the monotonic time `arrived_ns`. A
 * write that arrived then must not be started: its client may have given up and written again. */
bool keyspace_is_overdue(const struct keyspace *keyspace, uint64_t arrived_ns);
/* Apply a change of `cutoff` to the transaction that was started with it. Nothing happens if that
 * has ended. No result is delivered during the call. */
void keyspace_on_cutoff(struct keyspace *keyspace, struct now now, const struct cutoff *cutoff);
/* Wake the work that sleeps according to the `old` options, which the node has just replaced. */
void keyspace_on_options_changed(struct keyspace *keyspace, struct now now,
                                 const struct options *old);
/* Record that a client's small read or write has ended. Large and background work on all members
 * leaves time for such requests (env/throttle.h). */
void keyspace_note_small_request(struct keyspace *keyspace);
/* Record whether the storage engine currently delays or stops writes. */
void keyspace_set_write_stall(struct keyspace *keyspace, enum write_stall write_stall);
/* Record whether compaction is so far behind that transfers must wait. */
void keyspace_set_store_behind(struct keyspace *keyspace, bool is_behind);
/* Return true if that has been so for several seconds. */
bool keyspace_awaits_compaction(const struct keyspace *keyspace);
/* Record how many bytes of closed commits wait to be written to the store. */
void keyspace_set_unwritten(struct keyspace *keyspace, uint64_t bytes);
/* Record the free space of this node's disk in bytes, for eviction; UINT64_MAX: it is unknown. */
void keyspace_set_disk_free(struct keyspace *keyspace, struct now now, uint64_t free_bytes);
/* Return true if eviction is freeing space on this node's disk, for at most 30 seconds in a row. */
bool keyspace_expects_space(struct keyspace *keyspace);
/* Return true if the commands that add data to `database` must be refused
 * (keyspace/eviction/size_limit.h).
 */
bool keyspace_is_out_of_memory(struct keyspace *keyspace, uint8_t database);
/* Return true if the size is within `bytes` of a limit that refuses writes, on either side. */
bool keyspace_is_near_refusal(struct keyspace *keyspace, uint64_t bytes);
/* Return true if a member, which may be this node, has lately evicted for lack of disk space. */
bool keyspace_evicts_for_disk(const struct keyspace *keyspace, uint16_t member);
/* Return true if a write that adds about `bytes` to `database` may start now, while this node has
 * such writes of `running_bytes` in flight. Otherwise the caller must ask again soon. */
bool keyspace_admit_write(struct keyspace *keyspace, struct now now, uint8_t database,
                          uint64_t bytes, uint64_t running_bytes);
/* Record that a client has used a key (keyspace/eviction/access.h). */
void keyspace_touch(struct keyspace *keyspace, struct now now, struct key_use use);
/* Return what this node knows of the use of an encoded key that was last written at `written_ms`.
 */
struct key_access keyspace_access(struct keyspace *keyspace, struct now now, struct bytes key,
                                  int64_t written_ms);
/* Set the size limit of the record cache, in bytes. A lower limit takes effect gradually. */
void keyspace_set_cache_bytes(struct keyspace *keyspace, uint64_t bytes);
/* Return the bytes by which the records of each of QUORUM_RANGES_COUNT slot ranges have shrunk
 * since their peak, which estimates the deleted data on disk. The caller may lower the entries. */
uint64_t *keyspace_shrinkage(struct keyspace *keyspace);
/* Return the sequence number of the open batch. Its writes are durable once keyspace_on_durable
 * reports that number. */
uint64_t keyspace_sequence(const struct keyspace *keyspace);
/* Return the highest hybrid logical clock (HLC) timestamp that was issued, applied or received. */
uint64_t keyspace_hlc(const struct keyspace *keyspace);
/* Return a new id for a pub/sub message of this node (record/publication.h). */
uint64_t keyspace_next_publication(struct keyspace *keyspace);
/* Stop naming the publications that were applied before the previous call. */
void keyspace_age_publications(struct keyspace *keyspace);
/* Return a monotonic time such that every transaction that this node has started earlier has had
 * its result. Return UINT64_MAX if all have. */
uint64_t keyspace_oldest_transaction_ns(const struct keyspace *keyspace);
/* Advance the HLC to at least `hlc`. */
void keyspace_observe_hlc(struct keyspace *keyspace, uint64_t hlc);
/* Resume the confirmed time (env/hlc.h), by which expired data is deleted, from `stored_ms`. Call
 * this after keyspace_set_identity and before keyspace_serve. These times are all in Unix ms. */
void keyspace_start_wall_clock(struct keyspace *keyspace, struct now now, int64_t stored_ms);
/* Record the cluster's common wall clock. The confirmed time follows a forward jump after ten
 * minutes; until then the values that it has ended are only hidden. */
void keyspace_observe_wall_clock(struct keyspace *keyspace, struct now now, int64_t common_ms);
/* Record a time that is known to have passed, such as the confirmed time of a peer. */
void keyspace_confirm_wall_clock(struct keyspace *keyspace, struct now now, int64_t confirmed_ms);
/* Return the confirmed time. */
int64_t keyspace_confirmed_time_ms(struct keyspace *keyspace, struct now now);
/* Return the number of requests that are waiting for suspect replicas. */
uint32_t keyspace_suspect_waits(const struct keyspace *keyspace);
/* Begin a graceful shutdown. Each request in flight ends by `until_ns`, or immediately if too few
 * of its replicas remain. */
void keyspace_drain(struct keyspace *keyspace, struct now now, uint64_t until_ns);
/* Return true if no request that this node coordinates is in flight. */
bool keyspace_idle(const struct keyspace *keyspace);
/* Return true if any work, such as that of a replica for a peer, waits for a disk read or a sync.
 */
bool keyspace_awaits_disk(const struct keyspace *keyspace);
/* Return the dot set of a partition, borrowed. The simulator's checkers use it. */
const struct dotset *keyspace_dotset(const struct keyspace *keyspace, uint16_t partition);

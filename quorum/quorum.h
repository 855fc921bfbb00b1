/* quorum/quorum.h - reads and writes of keys on N replicas: the one door of this folder.
 *
 * model/quorum_model.py and model/partition_model.py are the specification. A node's core starts
 * operations here and hands in what peers and disk say; the quorum answers through the functions of
 * `struct quorum_io`. Pure: time comes with every call.
 *
 * Sources: DeCandia et al., Dynamo (SOSP 2007); Attiya, Bar-Noy, Dolev, Sharing memory robustly
 * (JACM 1995): two-round writes and write-back reads; Goncalves et al., DottedDB (SRDS 2017). */
#pragma once

#include "base/bytes.h"
#include "base/err.h"
#include "quorum/env/conditions.h"
#include "quorum/env/counters.h"
#include "quorum/env/io.h"
#include "quorum/env/options.h"
#include "quorum/record/blob_ref.h"
#include "quorum/record/key.h"
#include "quorum/record/multikey_op.h"
#include "quorum/record/op.h"
#include "quorum/record/replicas.h"
#include "quorum/scrub/report.h"

struct quorum;

/* Create the quorum, with a copy of `options`. Recovery (recovery.h) follows, then quorum_serve. */
struct quorum *quorum_new(const struct quorum_options *options);
/* Free the quorum. Operations in flight are dropped without a callback. */
void quorum_free(struct quorum *quorum);
/* Put (value) or delete (NULL) a name of the meta family in the open batch. */
void quorum_put_meta(struct quorum *quorum, struct bytes name, const struct bytes *value);
/* End recovery, and start the background work. */
void quorum_serve(struct quorum *quorum, struct now now);
/* Start an operation. It ends in exactly one io.done with `token`, possibly before this returns. */
void quorum_start(struct quorum *quorum, struct now now, const struct op *op, uint64_t token);
void quorum_scan_keys(struct quorum *quorum, struct now now, const struct list_query *query,
                      uint64_t token);
void quorum_count_keys(struct quorum *quorum, struct now now, uint32_t timeout_ms, uint64_t token);
/* A timestamp above that of every write in the partitions of these keys that has ended, for
 * op.stamp: of two such groups of writes the higher one wins every key that both write. Each key is
 * written under it or not at all. Ends in io.stamped with `token`, possibly before this returns. */
void quorum_get_timestamp(struct quorum *quorum, struct now now, const struct stamp_query *query,
                          uint64_t token);
/* Handle the result of io.read. The record is borrowed. */
void quorum_on_read(struct quorum *quorum, struct now now, uint64_t id, enum err err,
                    struct bytes record);
/* Handle the result of io.scan or io.scan_hints. The entries are borrowed. */
void quorum_on_scan(struct quorum *quorum, struct now now, uint64_t id, enum err err,
                    const struct quorum_scanned *entries, size_t count, bool more);
/* Something was put since the last quorum_close_batch. */
bool quorum_batch_is_open(const struct quorum *quorum);
/* Close the open batch: puts the log segment. Return its sequence, 0 when there was nothing to
 * write. */
uint64_t quorum_close_batch(struct quorum *quorum, struct now now);
void quorum_on_durable(struct quorum *quorum, struct now now, uint64_t sequence);
/* Run everything that is due at `now`. */
void quorum_on_timer(struct quorum *quorum, struct now now);
/* This process has stood still for so long: all that wait have so much more time. What others have
 * passed on to it meanwhile is not written any more. */
void quorum_on_resume(struct quorum *quorum, struct now now, uint64_t paused_ns);
/* Return when quorum_on_timer must be called next, in ns; UINT64_MAX: never. */
uint64_t quorum_deadline_ns(const struct quorum *quorum);
void quorum_set_write_stall(struct quorum *quorum, enum write_stall write_stall);
/* The sequence that the writes of this turn will carry; they are durable once it is. */
uint64_t quorum_sequence(const struct quorum *quorum);
/* The highest hybrid timestamp issued, applied or heard of. */
uint64_t quorum_hlc(const struct quorum *quorum);
void quorum_observe_hlc(struct quorum *quorum, uint64_t hlc);
/* What time it is for the members together (unix ms): no later than that is quorum_wall_ms, by
 * which data goes whose time is over, as long as our own wall clock is too far ahead. Where theirs
 * leaps ahead that counts after ten minutes: what has expired is hidden, and may come back. Who has
 * just started removes nothing until it is told, for a minute at most. */
void quorum_observe_wall_clock(struct quorum *quorum, struct now now, int64_t common_ms);
int64_t quorum_wall_ms(const struct quorum *quorum);
/* Requests that wait for members that have fallen silent; see quorum/coordinator/request.c. */
uint32_t quorum_suspect_waits(const struct quorum *quorum);
/* An orderly stop has begun: whatever is in flight ends at `until_ns` at the latest, and at once
 * where too few owners are left for it. */
void quorum_drain(struct quorum *quorum, struct now now, uint64_t until_ns);
/* Nothing in flight: no request, load or waiter. */
bool quorum_idle(const struct quorum *quorum);
/* For the simulator's checkers. */
const struct dotset *quorum_dotset(const struct quorum *quorum, uint16_t partition);

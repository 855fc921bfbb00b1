/* keyspace/scan/scan_batch.h - lists partitions that have different replicas, with one request to
 * each member.
 *
 * Every member gets the same range of positions, and the partitions in it that it must list. The
 * batch joins the responses into one page, which has a key once for each replica that lists it.
 *
 * A batch repeats nothing. If it ends early, the scan requests the rest separately (scan.h). */
#pragma once

#include "base/base.h"

struct key_scans;
struct message;
struct message_scan_page;
struct scan_batch;

/* Return an empty batch. `scans` must outlive it. */
struct scan_batch *scan_batch_new(struct key_scans *scans);
/* Free a batch and its page. NULL is ignored. */
void scan_batch_free(struct scan_batch *batch);
/* Have `member` list `partition`. The partitions of a member must be added in ascending order. */
void scan_batch_add(struct scan_batch *batch, uint16_t member, uint16_t partition);
/* Return the number of members that have yet to respond. */
unsigned scan_batch_awaited_count(const struct scan_batch *batch);
/* Return true if `member` is one of them. */
bool scan_batch_awaits(const struct scan_batch *batch, uint16_t member);
/* Send each member `request`, a MESSAGE_SCAN, with its partitions. No response arrives during the
 * call. `watch` is that of the struct list_query. */
void scan_batch_send(struct scan_batch *batch, const struct message *request, uint64_t watch);
/* Copy a response, unless none is awaited from that member. Return false if the batch must end:
 * the member refuses, its page makes no progress, or the pages together take too much memory. */
MUST_CHECK bool scan_batch_on_page(struct scan_batch *batch, uint16_t from,
                                   const struct message_scan_page *page);
/* Probe the awaited members. Return true if one of them is so slow that it should be avoided. */
bool scan_batch_probe(struct scan_batch *batch);
/* Return the keys of the responses so far in no order, and the sum of `skipped`. The page ends with
 * the shortest response, and before any partition of an awaited member. Keys beyond that end must
 * be ignored. The keys belong to the batch. */
struct message_scan_page scan_batch_page(const struct scan_batch *batch);

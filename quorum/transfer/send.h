/* quorum/transfer/send.h - the sending side of partition transfers. */
#pragma once

#include "base/base.h"
#include "base/map.h"
#include "quorum/env/throttle.h"

struct message;
struct transfers;

/* The chunk requests of other members. Only send.c writes this struct. */
struct transfer_sender {
    struct send_job *jobs; /* In order of arrival. */
    size_t jobs_count, jobs_capacity;
    struct map checks;  /* The checks against the slot checksums, by member and partition. */
    int64_t tokens;     /* The bytes that may be sent now. */
    uint64_t filled_ns; /* When tokens were last added. */
    struct throttle_stream stream;
    uint64_t retry_ns;  /* The throttle permits no scan before this time. */
    uint64_t warned_ns; /* When a partition was last logged as impossible to send. */
};

/* Handle a MESSAGE_CHUNK_REQUEST for digests or keys: queue it, or refuse it with
 * REFUSE_NOT_REPLICA, REFUSE_CATCHING_UP or REFUSE_BUSY. */
void transfer_send_on_request(struct transfers *transfers, uint16_t from,
                              const struct message *request);
/* Start the scans of queued requests, as far as the rate limit and the throttle allow. */
void transfer_send_step(struct transfers *transfers);
/* Return true if the rate limit and the throttle allow a scan for a chunk now, and count it as
 * begun. Otherwise set `retry_ns` to the time at which to ask again. */
bool transfer_send_begin_scan(struct transfers *transfers, uint64_t *retry_ns);
/* Return the bytes that one chunk should have under the rate limit, at most `bytes_max`. */
uint32_t transfer_send_bytes_max(const struct transfers *transfers, uint32_t bytes_max);
/* Account for a chunk of `bytes`, which was `units` of work (env/throttle.h). */
void transfer_send_charge(struct transfers *transfers, uint64_t bytes, uint64_t units);
/* Suspend the requests of a suspect member, and resume them when it is live. They are dropped if
 * the member is down or has a `fresh` connection, over which it repeats them. */
void transfer_send_on_member(struct transfers *transfers, uint16_t member, bool live, bool fresh);
/* The vnode is about to discard its dot set, and perhaps records. A scan in flight may then miss
 * those records, while its chunk still has their dots, and the receiver would take them for
 * deleted. Let the partition's queued requests be refused instead. */
void transfer_send_on_reset(struct transfers *transfers, uint16_t partition);
/* Free all queued requests. */
void transfer_send_release(struct transfers *transfers);
/* Return when transfer_send_step must run next, or UINT64_MAX if no request is waiting. */
uint64_t transfer_send_at_ns(const struct transfers *transfers);

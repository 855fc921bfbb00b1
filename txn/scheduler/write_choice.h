/* txn/scheduler/write_choice.h - tells whether a commit is the faster way to overwrite a key.
 *
 * A plain write waits for a query of R replicas, and then for W acknowledgements. A commit waits
 * only once, but for all replicas, and takes more CPU time. This module compares the two, from the
 * round trips of the heartbeats and the response times of recent writes. With R = W = 2:
 *
 *     round trips to the replicas   plain write    commit   choice
 *     0, 0.1 and 0.1 ms             0.1 + 0.1 ms   0.1 ms   plain: the saving is too small
 *     0, 1 and 1 ms                 1 + 1 ms       1 ms     commit
 *     0, 1 and 50 ms                1 + 1 ms       50 ms    plain
 *
 * Commits of one key conflict with each other and with plain writes, while plain writes never do.
 * A key that is written concurrently therefore keeps the plain write. Both ways are correct at any
 * time, so a wrong choice costs only time. */
#pragma once

#include "base/bytes.h"
#include "base/recent_map.h"

struct txn_protocol;

enum {
    /* A commit must save this much. On a faster network, its CPU time makes it the slower way. */
    WRITE_CHOICE_SAVING_MIN_US = 500,
    /* It must save this much more for each request in flight, whose further CPU time as a commit
     * it would have to wait for. */
    WRITE_CHOICE_SAVING_PER_REQUEST_US = 20,
    /* A contended key keeps the plain write for this time, plus this many round trips. An attempt
     * that conflicts then wastes only a small part of the key's time. */
    WRITE_CHOICE_CONTENDED_MS = 1000,
    WRITE_CHOICE_CONTENDED_ROUND_TRIPS = 16,
};

/* Both maps have monotonic times, by the hash of a key. */
struct txn_write_choice {
    const struct txn_protocol *protocol;
    struct recent_map written;   /* When a commit was last considered for the key. */
    struct recent_map contended; /* When two of its writes last overlapped or conflicted. */
};

/* Initialize the module. `protocol` must outlive it. */
void txn_write_choice_init(struct txn_write_choice *choice, const struct txn_protocol *protocol);
/* Free all memory. */
void txn_write_choice_release(struct txn_write_choice *choice);
/* Return true if a write of the encoded `key` that begins now should be a commit, while this node
 * has `requests_count` other requests in flight. The call counts as a write of the key. */
bool txn_write_choice_commits(struct txn_write_choice *choice, struct bytes key,
                              uint32_t requests_count);
/* Record that such a commit has met another write of `key`. */
void txn_write_choice_on_conflict(struct txn_write_choice *choice, struct bytes key);

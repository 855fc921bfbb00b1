/* quorum/vnode/group_commit.h - group commit: all writes of one event loop iteration share one
 * batch and one sync.
 *
 * Batches are numbered by sequence. Whatever reveals a write to a client or a peer must wait until
 * the sequence of that write is durable.
 *
 * A batch that nobody needs soon is *deferred*: it is written, but shares the sync of a later
 * batch. A waiter ends the deferral at once, and a timer ends it after GROUP_COMMIT_DEFER_MS. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"
#include "base/timers.h"
#include "quorum/record/dotset.h"

struct env;
struct message;

enum { GROUP_COMMIT_DEFER_MS = 100 };

/* The waiters of one batch. */
struct durable_batch {
    struct durable_waiter *waiters;
    size_t count, capacity;
};

/* `on_durable` is called once with `context` and the waiter itself, which is borrowed. */
struct durable_waiter {
    void (*on_durable)(void *context, const struct durable_waiter *waiter);
    void *context;
    uint64_t id;
    uint16_t member;
    struct message *message; /* Set by group_commit_wait_with_message; allocated from `arena`. */
    struct arena arena;
    uint64_t span; /* Set by group_commit_wait. */
};

/* The open batch, and the batches that wait for their sync. */
struct group_commit {
    struct env *env;

    uint64_t sequence;     /* The number of the open batch. */
    uint64_t durable;      /* The highest sequence that is known to be durable. */
    bool batch_open;       /* Something was written since the last group_commit_close. */
    uint64_t must_sync;    /* The last batch for which group_commit_require_sync was called. */
    uint64_t wanted;       /* The last batch that is not deferred. */
    bool defers;           /* See group_commit_defer. */
    bool follows_deferred; /* The last closed batch is deferred. */
    struct timer timer;    /* Ends the deferral. */
    struct buf segment;    /* The dot log entries of the open batch. */
    struct durable_batch *batches; /* A ring, at sequence % capacity, for durable+1..sequence. */
    size_t batches_capacity;
    size_t waiters_count;
};

/* Initialize with sequence 1 as the open, empty batch. */
void group_commit_init(struct group_commit *commit, struct env *env);
/* Free all memory. Waiters are dropped without a callback. */
void group_commit_release(struct group_commit *commit);
/* Call `waiter` once everything up to `sequence` is durable, which must not be the case yet. */
void group_commit_wait(struct group_commit *commit, uint64_t sequence,
                       struct durable_waiter waiter);
/* Send `message` now if `sequence` is durable; otherwise copy it and send it then. */
void send_when_durable(struct group_commit *commit, uint16_t member, const struct message *message,
                       uint64_t sequence);
/* Continue the numbering after `last`, a batch found during recovery, and treat it as durable. */
void group_commit_recover_sequence(struct group_commit *commit, uint64_t last);
/* Write a record of the meta family in the open batch; NULL deletes it. */
void group_commit_put_meta(struct group_commit *commit, struct bytes name,
                           const struct bytes *value);
/* Return true if something was written since the last group_commit_close. */
bool group_commit_is_open(const struct group_commit *commit);
/* Close the open batch and write its dot log segment. Return its sequence, or 0 if it is empty. */
uint64_t group_commit_close(struct group_commit *commit);
/* Record that all batches up to `sequence` are durable, and run their waiters in order. */
void group_commit_on_durable(struct group_commit *commit, uint64_t sequence);
/* Return the sequence of the newest write that our state may reflect. */
uint64_t group_commit_newest(const struct group_commit *commit);
/* Write `value` under `key` into the meta family, in the open batch. */
void group_commit_set_meta(struct group_commit *commit, struct bytes key, struct bytes value);
/* Mark the open batch as not empty, so that it is committed at the end of the iteration. */
void group_commit_open(struct group_commit *commit);
/* Have the open batch synced before it is reported durable, whatever the option `sync` says. */
void group_commit_require_sync(struct group_commit *commit);
/* Choose whether the writes and waiters that follow leave the open batch deferred. Return the
 * previous choice, which the caller must restore within the same step. */
bool group_commit_defer(struct group_commit *commit, bool defers);
/* Return true if batch `sequence`, which has just been closed, needs no sync of its own. */
bool group_commit_is_deferred(const struct group_commit *commit, uint64_t sequence);
/* Write `value` under `key` into the open batch; NULL deletes the key. Both are borrowed. */
void group_commit_put(struct group_commit *commit, int family, struct bytes key,
                      const struct bytes *value);
/* Append a dot log item to the segment of the open batch. dotlog.h describes the format. */
void group_commit_log(struct group_commit *commit, uint16_t partition, struct dot dot,
                      struct bytes key);
/* Discard the dot log entries of the open batch. */
void group_commit_discard_log(struct group_commit *commit);
/* As group_commit_wait, and give the waiter its own copy of `message`. */
void group_commit_wait_with_message(struct group_commit *commit, uint64_t sequence,
                                    struct durable_waiter waiter, const struct message *message);
/* Acknowledge request `id` to `member` once `sequence`, which is not durable yet, is durable. All
 * acknowledgements of one sync to one member share a message. */
void group_commit_ack_when_durable(struct group_commit *commit, uint64_t sequence, uint16_t member,
                                   uint64_t id);
/* Return true if a message may reveal the writes up to `sequence` now. */
bool group_commit_may_reveal(const struct group_commit *commit, uint64_t sequence);

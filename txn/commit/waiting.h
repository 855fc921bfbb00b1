/* txn/commit/waiting.h - how the files of the voter wait and answer.
 *
 * The voter never blocks. When an entry needs a record from the disk or the release of a lock, or
 * has used up its turn, the work on it returns, and `voter->run` continues it later. An answer that
 * depends on a write is held back until that write is durable. Only vote.c, apply.c and voter.c use
 * this header. */
#pragma once

#include "quorum/vnode/store.h"
#include "txn/commit/voter.h"

/* The voter checks so many items of an entry before it lets other events pass, which takes a
 * millisecond or two. The keys stay locked in between, so no other request sees a half-done
 * attempt. */
enum { VOTER_ITEMS_PER_TURN = 256 };

/* Have the voter continue with an entry on its next turn. */
void voter_run_later(struct txn_voter *voter, struct entry *entry);
/* The same, but that turn comes only after `pause_ns`, unless another entry needs it earlier. */
void voter_run_after(struct txn_voter *voter, struct entry *entry, uint64_t pause_ns);
/* Return false if the entry waits for a record, for a lock or for the voter's next turn. */
bool voter_may_run(const struct entry *entry);

enum voter_load {
    VOTER_LOADED,
    VOTER_LOAD_WAITING,   /* The voter continues with the entry when the record has been read. */
    VOTER_LOAD_UNREADABLE /* The record is quarantined, or the entry's last disk read has failed. */
};

/* Load the record of `key` for an entry, like store_load. */
enum voter_load voter_load(struct txn_voter *voter, struct entry *entry, struct bytes key,
                           enum load_need need, struct object *object, uint64_t *sequence);
/* Return true if `key` is locked by an attempt whose outcome is known and is being applied. The
 * entry of `part` then waits, and the voter continues with it when that lock is gone. */
bool voter_awaits_decided(struct txn_voter *voter, const struct entry_part *part, struct bytes key);

/* Send the response to a request of `member`, which may be this node, once the batch `sequence` is
 * durable. The message is borrowed. */
void voter_answer(struct txn_voter *voter, uint16_t member, const struct message *message,
                  uint64_t sequence);
/* As voter_answer, with a plain acknowledgement of the request `id`. */
void voter_acknowledge(struct txn_voter *voter, uint16_t member, uint64_t id, uint64_t sequence);

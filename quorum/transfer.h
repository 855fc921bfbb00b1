/* quorum/transfer.h - vnodes that lack what no log has any more, and full sync, which brings it
 * from other owners. Comes with state.h. */
#pragma once

#include "quorum/state.h"

/* A vnode that is SYNCING. What is durable of it: see syncing_store. */
struct transfer {
    uint16_t partition;
    enum sync_reason reason;
    uint16_t joined[QUORUM_OWNERS_MAX]; /* Members whose full state is here; not TRUNCATED. */
    uint8_t joined_count;
    uint16_t sender;    /* Whose chunks are being joined, QUORUM_MEMBER_NONE: nobody's. */
    struct buf cursor;  /* Keys up to here are joined; empty: none yet. */
    struct clock clock; /* The intersection of all chunks' clocks since the cursor was empty.
                         * Telling: what is lacking here, when it was TRUNCATED before. */
    struct clock goal;  /* TRUNCATED: what was lacking. Telling: what the others have to have. Then:
                           what all had, which is claimed again at the end. */

    /* Not durable. */
    bool telling; /* DAMAGED, and has forgotten nothing yet; see quorum/healing.c. */
    uint64_t told[QUORUM_OWNERS_MAX]; /* Telling: digest of an owner's clock when it was told. */
    uint64_t tell_at_ns;              /* The others are looked at, and told, again. */
    uint64_t ask;                     /* Number of the last SYNC_ASK. */
    bool asking;                      /* No chunk has come yet. */
    bool again;                       /* The next question repeats one, or an earlier run's. */
    uint64_t asked_ns;
    uint64_t gone_ns;          /* Since when the sender has not been there; 0: it is. */
    uint32_t refused;          /* Bit i: source i would not send; asked again after a while. */
    struct message *chunk;     /* Being joined; NULL: none. */
    struct arena arena;        /* Of the chunk and of `keys`. */
    bool unsettled;            /* DRAINING: another who leaves has to be heard first. */
    bool scanning, scan_waits; /* Our own keys of the same range. */
    bool joining, rests;       /* Now; with keys left, until the next turn. */
    struct bytes cut; /* The last key of the chunk that is joined; empty: the range's end. */
    struct bytes *keys;
    uint32_t keys_count, keys_capacity, at;
    uint32_t listed; /* Keys before this one were there first; the others have changed since. */
    uint64_t saved, saved_before; /* The last batches in which something was joined. */
    uint32_t chunk_at; /* Place in chunk->keys; they are in order, as `keys` are at first. */
};

/* A question for a chunk, waiting for its turn or being read. */
struct sync_job {
    uint16_t member, partition;
    uint64_t request;
    struct buf from;
    struct clock clock; /* Judges the chunk: never younger than what the scan sees. */
    bool clock_ready;
    bool anew;         /* It has given up its clock. */
    bool forgotten;    /* The vnode's clock has been given up since the question came. */
    bool held;         /* The asker cannot be sent anything just now. */
    bool waits;        /* Its chunk waits until what it shows is synced. */
    uint64_t scan_id;  /* 0: not begun. */
    uint64_t sequence; /* The scan sees all batches before this one. */
};

/* -- syncing.c */
/* This vnode is SYNCING, and counts in no quorum. */
static inline bool syncing(const struct quorum *quorum, uint16_t partition)
{
    const struct transfer *transfer = quorum->partitions[partition].transfer;

    return transfer != NULL && sync_is_silent(transfer->reason);
}
/* Owner `owner` of the partition counts: it is live, and not SYNCING as far as we know. */
bool owner_ready(const struct quorum *quorum, uint16_t partition, unsigned owner);
/* Record whether `member` is catching up. The call has no effect unless both `member` and this node
 * are replicas of the partition. */
void syncing_note(struct quorum *quorum, uint16_t partition, uint16_t member, bool syncing);
/* And that it is, or will be, filled anew from others. */
void syncing_note_forgot(struct quorum *quorum, uint16_t partition, uint16_t member);
void syncing_begin(struct quorum *quorum, uint16_t partition, enum sync_reason reason);
void syncing_end(struct quorum *quorum, uint16_t partition);
/* Other owners: begin anew what still has to be done, and forget the rest. */
void syncing_on_owners(struct quorum *quorum, uint16_t partition);
/* The clock and the log begin anew, now and after a crash. */
void syncing_forget_clock(struct quorum *quorum, uint16_t partition);
/* A copy that is to be healed: first the others take what only it has. Not durable: after a crash
 * it is READY as it was. */
void syncing_begin_telling(struct quorum *quorum, uint16_t partition);
/* It is not healed now, and is again what it was. */
void syncing_call_off(struct quorum *quorum, uint16_t partition);
/* A record that is to be joined will never be readable: all is joined anew, without it. */
void syncing_begin_again(struct quorum *quorum, uint16_t partition);
/* What this vnode holds is not to be believed: it joins others and answers nobody. */
bool syncing_forgot(const struct quorum *quorum, uint16_t partition);
/* Put what must survive a crash into the open batch. */
void syncing_store(struct quorum *quorum, const struct transfer *transfer);
/* A delta's or repair's dot is part of what full sync has judged here already. */
bool syncing_covers(const struct quorum *quorum, uint16_t partition, struct bytes key,
                    struct dot dot);
void syncing_release(struct quorum *quorum);

/* -- healing.c */
/* Ask the other owners of a damaged partition whether it may be healed now: one at a time. When all
 * say yes it tells them what it has. */
void healing_next(struct quorum *quorum);
void healing_on_ask(struct quorum *quorum, uint16_t from, const struct message *ask);
/* Return false when it answers something else. */
bool healing_on_answer(struct quorum *quorum, uint16_t from, const struct message *answer);
/* Is it told? Return false when something else is to be done next. */
bool healing_tell_step(struct quorum *quorum, struct transfer *transfer);
/* Clock, log and unreadable records go; SYNC_DAMAGED begins, or begins anew. */
void healing_forget(struct quorum *quorum, uint16_t partition);

/* -- transfer.c: the side that lacks. */
void transfer_on_timer(struct quorum *quorum);
uint64_t transfer_deadline_ns(const struct quorum *quorum);
void transfer_on_chunk(struct quorum *quorum, uint16_t from, const struct message *chunk);
void transfer_on_refuse(struct quorum *quorum, uint16_t from, const struct message *refuse);
bool transfer_on_scan(struct quorum *quorum, uint64_t id, enum err err,
                      const struct quorum_scanned *entries, size_t count, bool more);
void transfer_on_member(struct quorum *quorum, uint16_t member, bool live, bool fresh);
/* The batch has just been closed. */
void transfer_on_turn(struct quorum *quorum);
void transfer_chunk_release(struct transfer *transfer);
/* Whose last question has this number; NULL: it is over. */
struct transfer *transfer_of(struct quorum *quorum, uint64_t ask);
/* Nothing is under way: go on. False: there is nothing to do, or nobody to ask. */
bool transfer_step(struct quorum *quorum, struct transfer *transfer);
/* Our own side cannot be read: give the chunk up, and ask for it again after a while. */
void transfer_ask_later(struct quorum *quorum, struct transfer *transfer);
/* Ids of questions and scans of full sync: this bit, and not the top one. */
static const uint64_t SYNC_ID = 1ULL << 62;

/* -- transfer_join.c */
/* Join the keys of the chunk and our `own` of its range, in order; what has changed meanwhile is
 * joined at the end once more. */
void transfer_join(struct quorum *quorum, struct transfer *transfer,
                   const struct quorum_scanned *own, size_t count);
/* Go on where it `rests`. */
void transfer_join_more(struct quorum *quorum, struct transfer *transfer);
/* A power failure may take something that was joined and leave the open batch: so that must not say
 * yet that it is here. */
bool transfer_may_lose(const struct quorum *quorum, const struct transfer *transfer);
void transfer_on_loaded(struct quorum *quorum, uint64_t ask, enum err err, struct bytes key);
void transfer_on_durable(struct quorum *quorum, uint64_t ask);
/* A record of a partition that is being joined changes. */
void transfer_on_change(struct quorum *quorum, struct bytes key);

/* -- transfer_source.c */
/* How many others have to be joined; 0: there is nobody whose state would be enough. */
unsigned transfer_joins_needed(const struct quorum *quorum, const struct transfer *transfer);
/* Somebody else knows all that counts: what is damaged here can be healed. */
bool transfer_has_others(const struct quorum *quorum, uint16_t partition);
/* Whose states can be joined. */
const uint16_t *transfer_sources(const struct quorum *quorum, const struct transfer *transfer,
                                 unsigned *count);
bool transfer_has_joined(const struct transfer *transfer, uint16_t member);
/* Find somebody to ask. Return false when nobody is there, or worth it. */
bool transfer_choose_sender(struct quorum *quorum, struct transfer *transfer);
void transfer_drop_sender(struct transfer *transfer);
/* All other owners are there, and none has told of a dot that we lack: what was to be fetched may
 * have been given up where it was. */
bool transfer_is_in_step(const struct quorum *quorum, uint16_t partition);

/* -- transfer_send.c: the side that has. */
void transfer_on_ask(struct quorum *quorum, uint16_t from, const struct message *ask);
void transfer_send_turn(struct quorum *quorum);
void transfer_send_step(struct quorum *quorum);
bool transfer_send_on_scan(struct quorum *quorum, uint64_t id, enum err err,
                           const struct quorum_scanned *entries, size_t count, bool more);
/* What a chunk shows is synced: send it, unless nobody waits for it any more. */
void transfer_send_on_durable(struct quorum *quorum, uint16_t member, struct message *chunk);
void transfer_send_on_member(struct quorum *quorum, uint16_t member, bool live, bool fresh);
/* The partition's clock is given up here, and keys with it: who has asked must ask anew. */
void transfer_send_forget(struct quorum *quorum, uint16_t partition);
void transfer_send_release(struct quorum *quorum);
/* When the next question may be served, UINT64_MAX: there is none. */
uint64_t transfer_send_at_ns(const struct quorum *quorum);

/* -- epochs.c */
/* Note a member's store epoch: durable with the open batch, told to everybody at once. */
void epochs_note(struct quorum *quorum, uint16_t member, uint32_t epoch);
void epochs_tell(struct quorum *quorum, uint16_t member);
void epochs_on_message(struct quorum *quorum, uint16_t from, const struct message *message);
/* False: the message is of a store epoch that has passed. */
bool epochs_fit(struct quorum *quorum, uint16_t from, const struct message *message);

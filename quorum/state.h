/* quorum/state.h - the inside of struct quorum, for the files of this folder only.
 *
 *      quorum.c    life cycle, timers;  dispatch.c  messages;  durable.c  what waits for a sync
 *      moving.c    owners that change;  follow.c  requests go on with them
 *      fence.c     messages of other epochs;  leaving.c  data of who owns no more
 *      store.c     keys to objects: cache, disk reads, records put and read
 *      request.c   one operation in flight;  forward.c  one that others coordinate;  choose.c  whom
 *      ask.c       its first round;  decide.c  what the answers mean, and its second round
 *      merge.c     a round of answers, merged;  get.c put.c  results, and what is written
 *      replica.c   the other side: answers, deltas, repairs;  ahead.c  cache lines they need
 *      repair.c    durable clocks;  collect.c  what they allow to go;  missing*.c  missed writes
 *      syncing.c   vnodes that count in no quorum;  epochs.c  who forgot;  transfer*.c  full sync
 *      settle.c    dots that are stored and in no clock;  adopt.c  those of an amnesiac
 *      hint.c hint_deliver.c sloppy.c  deltas kept for owners that are down
 *      stamp.c stamp_write.c  writes of several keys under one timestamp
 *      clear.c     FLUSHDB, FLUSHALL;  fold.c  counters of a node's earlier actors
 *      scrub.c     contents compared with the other owners;  damage.c  which copy is damaged
 *      patrol.c    all is read again
 *      unreadable.c  what cannot be read;  room.c  disks that are nearly full
 *      sweep*.c    finds what expires, and counts keys;  tidy.c  one key;  list.c, list_scan.c
 *                  pages of keys
 *      blob*.c     large values, in pieces
 *      retire.c    clock entries of actors that are no more
 *      stats.c     what INFO shows
 *
 * Invariants: an object is only read or changed while its record is in the cache (store_load); a
 * change goes to cache and open batch in the same call; whatever reveals a record to a client or
 * peer waits until the record's sequence is durable. */
#pragma once

#include "base/eta.h"
#include "base/heap.h"
#include "base/list.h"
#include "base/map.h"
#include "base/mutant.h"
#include "quorum/blobs.h"
#include "quorum/cache.h"
#include "quorum/durable.h"
#include "quorum/hedge.h"
#include "quorum/latency.h"
#include "quorum/message.h"
#include "quorum/parked.h"
#include "quorum/partition.h"
#include "quorum/quorum.h"
#include "quorum/yield.h"
#include "ring/place.h"

enum {
    QUORUM_FAMILY_DATA = 0, /* As enum storage_family. */
    QUORUM_FAMILY_LOG = 1,
    QUORUM_FAMILY_HINT = 2,
    QUORUM_FAMILY_META = 3,
    QUORUM_FAMILY_BLOB = 4,
};

/* Pieces of large values that a member was asked for. */
struct pieces {
    uint16_t open;    /* They have not come. */
    uint16_t came;    /* Since the last change of */
    uint8_t halved;   /* how often fewer were asked for at once, as some had been lost. */
    uint64_t at_ns;   /* When one came last, */
    uint64_t lost_ns; /* or was given up. */
};

/* How much less a member's monotonic clock says than ours: between these. */
struct lag {
    bool known;
    int64_t least_ns, most_ns;
};

struct member {
    bool live;
    bool silent; /* Not live, but it may be in a moment. */
    bool stops;  /* It ends what it has begun, and coordinates nothing more for others. */
    struct latency latencies[LATENCY_KINDS];
    struct hedge_times times; /* Of its answers to questions that were not hedged. */
    struct pieces pieces;
    struct lag lag;
    enum room room;
    uint32_t epoch;       /* Highest store epoch noted. */
    uint32_t epoch_heard; /* As it said itself; what it sends counts only when it is `epoch`. */
};

/* Sums over keys of a hash of what is alive. By clocks that are apart owners differ about what has
 * a time to live, and not about the rest. */
struct content {
    uint64_t all, lasting;
};

/* What was read of a slot, see quorum/transfer_whole.c. */
struct slot_sum {
    uint64_t sum;
    uint64_t sequence; /* All batches before this one are in it. */
    uint64_t behind;   /* Hash of the last key that was sent. */
};

enum { SENT_SUMS = 64, TRANSFER_CHUNK_BYTES = 256 * 1024 };

/* Live keys of one partition. */
struct key_counts {
    uint64_t keys[QUORUM_DATABASES], expires[QUORUM_DATABASES];
    uint64_t ends_ms[QUORUM_DATABASES]; /* When those that expire do: the sum of their times. */
};

/* An expiry as it enters that sum: by the year 2248, so that a million fit. */
static inline uint64_t end_counted(int64_t expiry_ms)
{
    return expiry_ms == 0 ? 0 : (uint64_t)MIN(MAX(expiry_ms, 1), 1LL << 43);
}

enum lacks { LACKS_NOTHING, LACKS_PERHAPS, LACKS_SOMETHING };

/* What is thought of a partition's records here. */
struct suspect {
    uint64_t compared_ns; /* Last, with all owners and equal clocks; 0: never. */
    uint64_t since_ns;    /* It is the odd one out since then; 0: it is not. */
    uint64_t looked_ns;
    uint64_t not_before_ns; /* Not healed again before. */
    bool alike;             /* So all slots were then: no hurry to look again; */
    bool lasting_alike;     /* or what will not expire in them. */
    bool torn;              /* They differed, and no half agreed: see quorum/damage.h. */
    bool undecided;         /* The only two replicas differ. */
    uint8_t tries;
    bool damaged;     /* To be healed when all owners are there and say yes. */
    bool doubted;     /* What it lacks may have vanished: see quorum/doubt.c. */
    bool gave_up;     /* Of what could not be read here its new owners may have something. */
    enum lacks lacks; /* The same of siblings: see quorum/absence.c. */
};

/* May we heal this partition? All other owners have to say yes; see quorum/healing.c. */
struct turn {
    uint64_t request; /* 0: nobody is asked. */
    uint64_t asked_ns;
    uint16_t partition;
    uint32_t said_mask; /* Bit i: owner i has said yes. */
};

struct scrub {
    struct content *sums; /* By slot. */
    uint64_t sums_all;    /* The sum of those of all slots. */
    uint64_t *written;    /* By slot: the last batch that changed it. */
    bool *unsure;      /* By slot: what was healed was counted as it was; the patrol counts anew. */
    uint8_t *verdicts; /* By slot: enum verdict. */
    uint64_t content;  /* What the sums of all slots come to; goes with every commit. */
    bool content_known;
    bool unsynced; /* What the store ends with was perhaps not synced when the power failed. */
    struct suspect *suspects;
    uint32_t damaged_count, doubted_count;
    bool proven; /* At its start this process found all that was written before. */
    uint64_t doubted_until_ns;
    struct turn turn;
    uint32_t next, hurry; /* Partition compared next; how many of them soon. */
    uint64_t at_ns;
    /* The comparison that is under way. */
    uint64_t request, request_next; /* 0: none. */
    uint64_t asked_ns;
    uint16_t partition;
    uint64_t digest;
    int64_t latest_ms;              /* Of the wall clocks of those who compare. */
    uint32_t asked_mask, told_mask; /* Bit i: owner i is compared, and has told; self included. */
    uint8_t *told[QUORUM_OWNERS_MAX];
};

/* One that is under way: see repair.c. */
struct exchange {
    unsigned step;   /* 0: none is. */
    uint64_t at_ns;  /* When this step comes. */
    uint32_t start;  /* The partition that it begins with, */
    uint32_t next;   /* and the next one. */
    size_t log_left; /* What it may still look at: bytes, */
    uint32_t tombstones_left;
    bool is_cut;       /* It is not done all at once. */
    uint64_t sequence; /* When it began. */
    bool checkpointed; /* The last checkpoint is durable. */
};

/* The owners of a partition, as every message needs them. */
struct holders {
    uint16_t members[QUORUM_OWNERS_MAX]; /* The new owners, then the old ones that are none. */
    uint8_t count;
    int8_t self;       /* Our place among them, -1: none. */
    uint16_t new, old; /* Bit i: member i is in that set; old is 0 where no move is on. */
    uint16_t lost;     /* Given up for good, so that nobody waits for them. */
};

/* What this node has done for a partition whose owners changed. Durable: see moving_store. */
struct move {
    uint64_t joined_epoch; /* The joint epoch whose old owners have been joined here. */
    uint64_t joined_sequence;
    uint16_t drained[OWNERS_LEAVING_MAX]; /* In this epoch: leavers whose full state is here. */
    uint8_t drained_count;
    bool keeps; /* We own it no more and have all that we had. */
    uint64_t dropped_sequence;
    uint64_t log_floor; /* Segments up to this one say nothing of the partition. */
    /* Not durable. */
    uint16_t holders; /* Bit i: owner i holds durably what we keep. */
};

struct quorum {
    struct quorum_options options;
    uint8_t n, r, w; /* Effective defaults. */
    uint8_t owners_max;
    struct now now;
    struct arena step;  /* Scratch of one quorum_* call. */
    unsigned depth;     /* Nested calls share the scratch. */
    struct buf scratch; /* Encoded records. */
    struct partition *partitions;
    struct holders *holders; /* By partition, as are `owners`. */
    struct owners *owners;
    struct move *moves;
    struct parking fenced; /* Messages of epochs that we have not heard of yet. */
    struct member *members;
    struct cache cache;
    struct prng prng;

    /* Writes. */
    uint64_t hlc;
    uint64_t woke_ns;            /* When this process had stood still; 0: it never has. */
    int64_t common_wall_ms;      /* Less the monotonic clock; 0: nobody has told, */
    uint64_t hear_wall_until_ns; /* and may still, until then. */
    uint64_t leapt_ns;           /* Since when it would be far ahead of that; 0: it is not. */
    uint64_t sequence;           /* Of the open batch. */
    uint64_t durable;            /* Highest sequence known durable. */
    uint64_t checkpointed;       /* That of the last checkpoint. */
    bool batch_open;             /* Something was put since the last quorum_turn. */
    struct buf segment;          /* Log entries of the open batch. */
    struct segments segments;
    struct durable_batch *batches; /* Ring: index sequence % capacity, for durable+1..sequence. */
    size_t batches_capacity;
    size_t durable_waiting;

    /* Requests. */
    struct hedge_budget hedges;
    enum strain strain;
    struct map requests;
    uint32_t hoping_count; /* Of them, those that are REQUEST_HOPING. */
    struct heap timers;
    uint64_t drain_ns; /* An orderly stop: until then all ends (quorum/drain.c); else UINT64_MAX. */
    uint64_t request_next;
    struct list requests_free;
    size_t requests_free_count;

    /* Loads. */
    struct map loads_by_id, loads_by_key;
    uint64_t load_next;
    size_t loads_count;

    struct map lists, counts, stamps; /* By id. */

    /* Full sync. */
    struct sync_job *jobs; /* In order of arrival. */
    size_t jobs_count, jobs_capacity;
    struct slot_sum sent[SENT_SUMS]; /* By member and partition: where its last chunk ended. */
    struct map syncs;                /* Number of a question -> struct transfer. */
    uint64_t sync_next;              /* Numbers of questions and scans. */
    int64_t sync_tokens;             /* Bytes that may be sent. */
    uint64_t sync_filled_ns;         /* When tokens were last added. */
    uint64_t unsent_ns;              /* When it was last said that something cannot be copied. */
    uint64_t sync_at_ns;             /* When transfer_on_timer wants to look again. */
    bool sync_waits;                 /* Or as soon as more is durable. */
    struct yield yield;              /* Between chunks, sent and joined: */
    struct yield_kind joins, sends;  /* what is sent need not wait for what is joined. */
    uint32_t sync_cursor;            /* The partition looked at first. */
    uint32_t syncing_count;          /* Vnodes that count in no quorum. */
    uint32_t moving_count;           /* Those that join, drain or drop. */
    uint64_t sync_began_ns, sync_told_ns, sync_bytes_before, sync_keys_before;
    struct eta sync_eta; /* In vnodes that are SYNCING. */

    /* Background. */
    bool serving, paused; /* Paused: nothing is copied because owners change. */
    uint64_t asked_ns;    /* When an operation came last, from a client or another coordinator. */
    uint64_t exchange_at_ns; /* When the next exchange of clocks begins; */
    struct exchange exchange;
    uint32_t exchanges;      /* counts them. */
    uint32_t owners_changed; /* The exchange before which owners last changed. */
    uint64_t owners_changes; /* How often they have, and 1. */
    uint64_t newest_epoch;   /* Of any partition. */
    uint32_t missing_cursor;
    uint32_t missing_open; /* Questions whose last answer has not come. */
    struct sweep *sweep;
    uint64_t rested_ns; /* When nothing was due for it last. */
    struct hints *hints;
    struct scrub *scrub;
    struct patrol *patrol;
    struct map unreadable; /* Hash of a key -> struct unreadable. */
    struct orphans *orphans;
    struct settle *settle;
    struct fold *folds; /* That some owner may lack. Owned. */
    uint32_t folds_count;
    uint32_t clears_count; /* Of all partitions. */
    unsigned promised;     /* Nothing more of earlier generations is taken in; 0: all is. */
    bool regrets;          /* Some has come since. */
    uint32_t retire_next;  /* The partition that quorum_may_promise begins with. */
    struct blobs blobs;
    struct quorum_stats stats;
};

/* -- quorum.c, dispatch.c */
void send_message(struct quorum *quorum, uint16_t member, struct message *message);
void quorum_log(struct quorum *quorum, int level, const char *format, ...) PRINTF_LIKE(3, 4);
/* Effective n, r, w for the members there are. */
void quorum_reshape(struct quorum *quorum);
/* Owners of a partition: effective N of them, and more while it moves. */
static inline const uint16_t *owners_of(const struct quorum *quorum, uint16_t partition,
                                        unsigned *count)
{
    *count = quorum->holders[partition].count;
    return quorum->holders[partition].members;
}
/* The index of a member among the owners, -1 when it is none. */
static inline int owner_index(const struct quorum *quorum, uint16_t partition, uint16_t member)
{
    const struct holders *holders = &quorum->holders[partition];

    if (member == quorum->options.self) {
        return holders->self;
    }
    for (int i = 0; i < holders->count; i++) {
        if (holders->members[i] == member) {
            return i;
        }
    }
    return -1;
}
/* Owner `owner` comes only now, and may lack keys. */
static inline bool owner_is_newcomer(const struct quorum *quorum, uint16_t partition,
                                     unsigned owner)
{
    uint16_t old = quorum->holders[partition].old;

    return old != 0 && (old >> owner & 1) == 0;
}
/* Owner `owner` was given up for good. */
static inline bool owner_is_lost(const struct quorum *quorum, uint16_t partition, unsigned owner)
{
    return (quorum->holders[partition].lost >> owner & 1) != 0;
}
uint16_t partition_of_key(const struct quorum *quorum, struct bytes key);
void hear_hlc(struct quorum *quorum, uint64_t hlc);
/* Handle a sound message, now or after it has waited for a record. */
void message_dispatch(struct quorum *quorum, uint16_t from, const struct message *message);

/* -- moving.c */
void moving_init(struct quorum *quorum);
void moving_release(struct quorum *quorum);
/* Put what must survive a crash into the open batch. */
void moving_store(struct quorum *quorum, uint16_t partition);
/* Begin what this vnode has to do next for the change of its owners, if nothing is under way. */
void moving_next(struct quorum *quorum, uint16_t partition);
/* A new owner that was none before and has not joined the old ones yet: it coordinates nothing. */
bool moving_joins_anew(const struct quorum *quorum, uint16_t partition);
/* How many others a new owner has to join, in a joint epoch. */
unsigned moving_joins_needed(const struct quorum *quorum, uint16_t partition);
/* All that `transfer` was begun for is joined. */
void moving_joined(struct quorum *quorum, const struct transfer *transfer);
/* This leaver's full state is here. */
void moving_drained(struct quorum *quorum, uint16_t partition, uint16_t leaver);
bool moving_has_drained(const struct quorum *quorum, uint16_t partition, uint16_t leaver);
/* Tell it so, from time to time: it may have been away. */
void moving_tell(struct quorum *quorum, uint16_t partition);
/* An owner says that. */
void moving_on_drained(struct quorum *quorum, uint16_t from, uint16_t partition);
/* A tombstone must stay: somebody may still bring what it dominates. */
bool moving_keeps_tombstones(const struct quorum *quorum, uint16_t partition);

/* -- leaving.c */
/* What is kept of a partition that we own no more claims nothing from now on. */
void leaving_forget_clock(struct quorum *quorum, uint16_t partition);
/* All that was applied here is held by the owners, or given up: delete it. */
void leaving_begin(struct quorum *quorum, uint16_t partition);
/* Delete the next keys. Return true while there is something to do. */
bool leaving_step(struct quorum *quorum, struct transfer *transfer);
void leaving_on_scan(struct quorum *quorum, struct transfer *transfer, enum err err,
                     const struct quorum_scanned *entries, size_t count, bool more);

/* -- fence.c */
/* The message may be handled now. Only to be asked where its epoch is not that of its partition. */
bool fence_passes(struct quorum *quorum, uint16_t from, const struct message *message);
/* Handle what has waited for the partition's epoch. */
void fence_open(struct quorum *quorum, uint16_t partition);
/* A member knows a newer epoch than we do. */
void fence_behind(struct quorum *quorum, uint16_t from, uint16_t partition, uint64_t epoch);

/* -- follow.c, patience.c */
void patience_on_member(struct quorum *quorum); /* It is heard again, or given up. */
/* The owners of a partition have changed; `before` says who they were. */
void follow_owners(struct quorum *quorum, uint16_t partition, const struct holders *before);

/* -- request*.c, ask.c, decide.c, forward.c */
void request_on_loaded(struct quorum *quorum, uint64_t id, enum err err,
                       const struct object *object, uint64_t sequence);
void request_on_durable(struct quorum *quorum, uint64_t id, uint64_t sequence);
void request_on_answer(struct quorum *quorum, uint16_t from, const struct message *message);
/* An answer is here and waits for a large value: the request does so too, until then at least. */
void request_hold(struct quorum *quorum, uint64_t id, uint64_t until_ns);
void request_on_ack(struct quorum *quorum, uint16_t from, uint64_t id);
void request_on_refuse(struct quorum *quorum, uint16_t from, const struct message *message);
void request_on_result(struct quorum *quorum, uint16_t from, const struct message *message);
void request_on_forward(struct quorum *quorum, uint16_t from, const struct message *message);
void request_on_member(struct quorum *quorum, uint16_t member, bool live, bool fresh);
/* While an orderly stop drains: end what too few owners are left for. */
void drain_on_member(struct quorum *quorum);
/* What a member said in an older store epoch counts no more. */
void request_on_epoch(struct quorum *quorum, uint16_t member);
/* This node forgot: what it coordinates ends. */
void request_on_amnesia(struct quorum *quorum);
void request_on_timer(struct quorum *quorum, struct heap_item *item);
void request_on_sleep(struct quorum *quorum, uint64_t slept_ns);
void requests_release(struct quorum *quorum);

/* -- replica.c */
void replica_refuse(struct quorum *quorum, uint16_t to, const struct message *message,
                    enum refuse_reason reason);
/* Acknowledge the message's request once `sequence` is durable. */
void replica_ack(struct quorum *quorum, uint16_t to, const struct message *acked,
                 uint64_t sequence);
void replica_on_message(struct quorum *quorum, uint16_t from, const struct message *message);
/* The record of the key of a waiting message could not be read. */
void replica_on_unreadable(struct quorum *quorum, uint16_t from, const struct message *message);

/* -- repair.c, missing*.c */
void repair_on_clocks(struct quorum *quorum, uint16_t from, const struct message *message);
void repair_on_missing(struct quorum *quorum, uint16_t from, const struct message *message);
void repair_on_state(struct quorum *quorum, uint16_t from, const struct message *message);
/* A key of it cannot be read here: go on with the others. */
void repair_on_unreadable(struct quorum *quorum, uint16_t from, const struct message *state);
void repair_on_member(struct quorum *quorum, uint16_t member, bool live);
/* An exchange of clocks, or the next step of one. */
void repair_on_timer(struct quorum *quorum);
uint64_t repair_deadline_ns(const struct quorum *quorum);
/* The sequence of the newest write that may be reflected in our state. */
uint64_t sequence_now(const struct quorum *quorum);

/* -- missing.c */
void missing_note(struct quorum *quorum, uint16_t partition);
void missing_ask(struct quorum *quorum);

/* -- room.c */
/* A member has room for a value, or for a delete, as far as it has said. */
bool room_at(const struct quorum *quorum, uint16_t member, bool deletes);
/* This node has. */
bool room_here(const struct quorum *quorum, bool deletes);
/* No write is begun here for the time being: the store is behind. */
bool strain_refuses_write(const struct quorum *quorum);
/* A message from a coordinator that this node is too busy for. */
bool strain_refuses(const struct quorum *quorum, const struct message *message);
/* A message from a coordinator that this node's disk has no room for. */
bool room_refuses(const struct quorum *quorum, const struct message *message);

/* -- collect.c */
enum {
    COLLECT_SEGMENTS = 128 * 1024,       /* Looked at in one exchange. */
    COLLECT_TOMBSTONES = 8192,           /* Keys looked at in one exchange, */
    COLLECT_LOG_BYTES = 4 * 1024 * 1024, /* and bytes of log entries. */
};
/* Drop what the owners' reports allow, and what passes the byte limit, from a partition's log. A
 * checkpoint of its clock has to follow in the same batch. Return how many bytes were looked at. */
size_t collect_log(struct quorum *quorum, uint16_t index);
/* Delete the segments none of whose entries is needed: one pass over all of them, or `steps`. */
void collect_segments(struct quorum *quorum, size_t steps);
/* With partition_may_forget: look at up to `budget` keys that may hold a tombstone; those that must
 * stay are noted again. Return how many were looked at. */
uint32_t collect_tombstones(struct quorum *quorum, uint16_t index, uint32_t budget);

/* -- adopt.c */
/* Put into clock and log what the key holds of our own earlier actors and neither our clock nor
 * `theirs` (NULL: nobody else's) has. The vnode is READY, or `theirs` is that of the last owner
 * that an amnesiac has to join. Return true when there was such a version; the caller saves the
 * object, unless it only tells what is stored. */
bool adopt_key(struct quorum *quorum, uint16_t partition, const struct clock *theirs,
               struct bytes key, struct object *object);
void orphans_init(struct quorum *quorum);
void orphans_release(struct quorum *quorum);
/* Owners of this partition differ although their clocks do not: look through it. */
void orphans_note(struct quorum *quorum, uint16_t partition);
/* Begin what is due. */
void orphans_step(struct quorum *quorum);
bool orphans_on_scan(struct quorum *quorum, uint64_t id, enum err err,
                     const struct quorum_scanned *entries, size_t count, bool more);
/* Ids of its scans: this bit, and none above. */
static const uint64_t ORPHAN_ID = 1ULL << 60;

/* -- retire.c */
/* Nothing of the object is what this member has promised not to take in. Else the promise is to be
 * taken back as soon as may be. */
bool retire_knows(struct quorum *quorum, uint16_t partition, const struct object *object);
/* The same of all that the message brings. Else it is refused. */
bool retire_passes(struct quorum *quorum, uint16_t from, const struct message *message);

/* -- settle.c */
void settle_init(struct quorum *quorum);
void settle_release(struct quorum *quorum);
/* Note what the object names and neither our clock nor `theirs` has. NULL: the vnode is READY, or
 * nothing is noted. */
void settle_note(struct quorum *quorum, struct bytes key, const struct object *object,
                 const struct clock *theirs);
/* Other owners are there, or READY, than before: what could not be settled may be now. */
void settle_again(struct quorum *quorum);
/* Something is stored here that is in no clock, as far as is known. */
bool settle_has_orphans(const struct quorum *quorum);
/* Some seconds have passed since: what an earlier life had sent has arrived, or is lost. */
bool settle_is_quiet(const struct quorum *quorum);
/* Begin what is due. */
void settle_exchange(struct quorum *quorum);

/* -- fold.c */
void folds_release(struct quorum *quorum);
/* Those that every owner has by now. */
void folds_forget(struct quorum *quorum);
/* This node counts on under a new actor what it had counted as `earlier`. */
bool fold_wanted(const struct quorum *quorum, const struct object *object, struct dot *earlier);

/* -- sweep.c */
void sweep_init(struct quorum *quorum);
void sweep_release(struct quorum *quorum);
/* An object changed: keep counts, remember when its slot needs a look. */
void sweep_on_change(struct quorum *quorum, struct bytes key, const struct object *before,
                     const struct object *after);
void sweep_on_timer(struct quorum *quorum);
uint64_t sweep_deadline_ns(const struct quorum *quorum);
/* Return true when the scan was the sweep's. */
bool sweep_on_scan(struct quorum *quorum, uint64_t id, enum err err,
                   const struct quorum_scanned *entries, size_t count, bool more);
/* Look at a partition's slots again soon: something in them has to be tidied. */
void sweep_look_again(struct quorum *quorum, uint16_t partition);
/* Look at the object's slot when something of it ends. */
void sweep_note_due(struct quorum *quorum, struct bytes key, const struct object *object);
/* If the object holds a tombstone, look at it again when it may go. */
void sweep_note_tombstone(struct quorum *quorum, struct bytes key, const struct object *object,
                          bool fresh);
/* A key that had to be tidied could not be read: look at it again later. */
void sweep_retry_key(struct quorum *quorum, struct bytes key);
void sweep_counts(const struct quorum *quorum, uint16_t partition, struct key_counts *out);
/* The first pass after a start has counted the keys of all slots below this one. */
uint32_t sweep_counted_slots(const struct quorum *quorum);
/* It has ended, or goes on for so long that nobody should wait for it. */
bool sweep_has_begun(const struct quorum *quorum);

/* A clear of this database (KEY_DATABASE_ALL: of all) has come to be held: store every key of the
 * partition anew as it is seen now. */
void sweep_on_clear(struct quorum *quorum, uint16_t partition, uint8_t database);
/* What is stored of a key is replaced by what clears have left of it: it is counted no more. */
void sweep_unhide(struct quorum *quorum, struct bytes key, const struct object *stored,
                  const struct object *seen);
/* That has been done. */
bool sweep_is_done(const struct quorum *quorum, uint16_t partition);
/* No key of the database is there, for certain. */
bool sweep_is_empty(const struct quorum *quorum, uint16_t partition, uint8_t database);
/* What can be compared of the slots from `first` to before `end`, as quorum/damage.h has it, a byte
 * for each: nothing where keys are not counted yet or are being looked at; only what lasts where
 * something is about to expire by a wall clock that shows `latest_ms`. */
void sweep_comparable(const struct quorum *quorum, uint32_t first, uint32_t end, int64_t latest_ms,
                      uint8_t *out);

/* -- tidy.c */
/* How many keys the sweep may read at once: all may have to be tidied. */
uint32_t tidy_keys_max(const struct quorum *quorum, bool counting);
/* Expire what is over, and forget what no owner needs. The record is in the cache. */
void tidy_key(struct quorum *quorum, struct bytes key, struct object *object);

/* -- list_scan.c */
/* A member asks what this node holds in a range. */
void list_on_ask(struct quorum *quorum, uint16_t from, const struct message *ask);
/* Look it up: `list_on_page` gets the answer when `from` is QUORUM_MEMBER_NONE, else that member.
 */
void list_scan(struct quorum *quorum, uint16_t from, const struct message *ask);
/* The partition of the range whose owners changed last. Epochs are numbers of configurations: who
 * agrees with us on its epoch knows the same owners of the whole range. */
uint16_t list_newest(const struct quorum *quorum, uint64_t position, uint64_t position_end);
bool list_on_scan(struct quorum *quorum, uint64_t id, enum err err,
                  const struct quorum_scanned *entries, size_t count, bool more);

/* -- list.c */
void list_on_message(struct quorum *quorum, uint16_t from, const struct message *message);
/* One owner's part of a page. */
void list_on_page(struct quorum *quorum, uint16_t from, const struct message *listed);
void list_on_member(struct quorum *quorum, uint16_t member, bool live);
/* A verifying read of a list has ended. */
/* False: it was started for no list that there is. */
bool list_on_op(struct quorum *quorum, uint64_t token, const struct op_result *result);
void list_on_timer(struct quorum *quorum);
void list_drain(struct quorum *quorum); /* None ends later than drain_ns. */
void list_on_sleep(struct quorum *quorum, uint64_t slept_ns);
uint64_t list_deadline_ns(const struct quorum *quorum);
void lists_release(struct quorum *quorum);

#include "quorum/store.h"
#include "quorum/transfer.h"
#include "quorum/verify.h"

/* quorum/quorum.h - reads and writes of keys on N replicas: the one door of this folder.
 *
 * model/quorum_model.py and model/partition_model.py are the specification. A node's core starts
 * operations here and hands in what peers and disk say; the quorum answers through the functions of
 * `struct quorum_io`. Pure: time comes with every call.
 *
 * Sources: DeCandia et al., Dynamo (SOSP 2007); Attiya, Bar-Noy, Dolev, Sharing memory robustly
 * (JACM 1995): two-round writes and write-back reads; Goncalves et al., DottedDB (SRDS 2017). */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"
#include "base/prng.h"
#include "quorum/clock.h"
#include "quorum/key.h"
#include "quorum/object.h"
#include "quorum/owners.h"

struct message;
struct place;
struct quorum;

enum {
    QUORUM_MEMBER_NONE = 0xffff,
    QUORUM_OWNERS_MAX = 2 * OWNERS_SET_MAX, /* Of one partition, while it moves. */
    QUORUM_DATABASES = 16,
    QUORUM_AHEAD_MAX = 16
};

/* Why a vnode is SYNCING: it counts in no quorum, coordinates nothing and serves no read. */
enum sync_reason {
    SYNC_NONE,      /* READY. */
    SYNC_TRUNCATED, /* What it lacks is in no live owner's log any more. */
    SYNC_AMNESIAC,  /* The node cannot prove that it remembers what it acknowledged. */
    SYNC_DAMAGED,   /* A record is unreadable, or not what the other owners agree on. */
    SYNC_DROPPING,  /* No owner any more, and drained: its data is being deleted. */
    /* These answer, acknowledge and count; see quorum/moving.c. */
    SYNC_JOINING,  /* A new owner, while the old ones still count as well. */
    SYNC_DRAINING, /* An owner, which joins the state of one that has left. */
    SYNC_REASONS,
};

/* A vnode that is SYNCING for this reason counts in no quorum. */
static inline bool sync_is_silent(enum sync_reason reason)
{
    return reason != SYNC_NONE && reason < SYNC_JOINING;
}

enum op_kind {
    OP_GET,        /* The winning version, or nothing. */
    OP_SET,        /* Plain write. */
    OP_DEL,        /* Plain delete; says whether a live value was there. */
    OP_CAUSAL_GET, /* All siblings and the context. */
    OP_CAUSAL_SET, /* Replaces exactly what the context saw. */
    OP_CAUSAL_DEL,
    OP_TOUCH,     /* Another expiry for the value there is: see enum touch. */
    OP_INCREMENT, /* INCR and its kin: `value` is the amount; see quorum/counter.h. */
    OP_REAP,      /* Delete the counters of a value that has expired. */
    OP_EXPLAIN,   /* What every owner holds; for people. */
    OP_SETTLE,    /* All owners get the same; see quorum/settle.c. Never passed on. */
};

/* Flags of OP_TOUCH. It goes by what a quorum holds when it starts: of two at the same time both
 * may find their condition true, and one of them counts afterwards. */
enum touch {
    TOUCH_NX = 1,       /* Only where the value never expires. */
    TOUCH_XX = 2,       /* Only where it does. */
    TOUCH_GT = 4,       /* Only to a later time; never is later than all. */
    TOUCH_LT = 8,       /* Only to an earlier time. */
    TOUCH_PERSIST = 16, /* It shall never expire; only where it does. */
    TOUCH_ENDS = 32,    /* The time has passed, by the clock that the client asked: delete. */
};

enum {
    BLOB_ID_SIZE = 16,
    BLOB_REF_SIZE = 29,
    BLOB_PIECE_MAX = 64 * 1024,
};

/* What stands for a large value: see quorum/blob.h. */
struct blob_ref {
    uint8_t id[BLOB_ID_SIZE];
    uint64_t size;
    uint32_t piece_size; /* All have it but the last. */
};

void blob_ref_encode(const struct blob_ref *ref, uint8_t out[BLOB_REF_SIZE]);
/* Return false for anything that it would not have written. */
MUST_CHECK bool blob_ref_decode(struct bytes payload, struct blob_ref *out);
/* What is said to be one is one. */
bool blob_ref_fits(bool large, struct bytes payload);
/* The reference that a version holds; false: its payload is the value, or is not here. */
bool version_blob(const struct version *version, struct blob_ref *out);

/* One (dot, timestamp) that a client has seen. */
struct seen_dot {
    struct dot dot;
    uint64_t timestamp;
};

/* One operation on one key. Borrowed during quorum_start, which copies what it needs. */
struct op {
    enum op_kind kind;
    bool one_round;   /* consistency = quorum: no first round, no waiting for write-back. */
    bool sloppy;      /* A write in one round may count hints on fallbacks. */
    bool keep_expiry; /* SET ... KEEPTTL: take over the expiry of the version it replaces. */
    bool want_old;    /* SET ... GET, GETEX: the result carries the old value. */
    uint8_t touch;    /* TOUCH: enum touch. */
    bool is_float;    /* INCREMENT: as INCRBYFLOAT. */
    bool large;       /* SET, CAUSAL_SET: `value` is a reference. */
    uint8_t r, w;     /* Before shrinking to the members there are; 0: the default. */
    uint32_t timeout_ms;
    uint32_t waited_ms; /* Before it began: silent owners are waited for so much less. */
    uint64_t stamp;    /* SET: its rank, which others have too (quorum_stamp); 0: one of its own. */
    int64_t expiry_ms; /* Unix ms; 0: never. TOUCH: in the past where it ENDS. */
    struct bytes key;  /* As key_encode makes it. */
    struct bytes value;
    const struct seen_dot *context;
    uint32_t context_count;
};

enum outcome {
    OUTCOME_DONE,
    OUTCOME_NO_QUORUM,         /* Refused; certainly nothing was applied. */
    OUTCOME_UNCERTAIN,         /* It may have been applied, or may still be. */
    OUTCOME_BUSY,              /* Refused: too much in flight; nothing was applied. */
    OUTCOME_UNREADABLE,        /* Too few owners can read their copy; nothing was applied. */
    OUTCOME_TOO_MANY_SIBLINGS, /* Refused; nothing was applied. */
    OUTCOME_NO_ROOM, /* Refused: the disk of the coordinator, or of too many owners, is nearly full;
                        nothing was applied. */
    OUTCOME_SIBLINGS,    /* Refused: a touch of concurrent causal versions; nothing was applied. */
    OUTCOME_NOT_INTEGER, /* INCREMENT: refused for the value that is there. */
    OUTCOME_OVERFLOW,
    OUTCOME_NOT_FLOAT,
    OUTCOME_NOT_FINITE,
};

/* What a member's disk has room for. */
enum room {
    ROOM_ENOUGH,
    ROOM_SHORT, /* Deletes and repairs. */
    ROOM_NONE,
};

struct owner_view { /* One owner of OP_EXPLAIN. */
    uint16_t member;
    bool live, answered, unreadable;
    const struct version *versions; /* Without payloads. */
    uint32_t versions_count;
};

/* Lent for the call of quorum_io.done. */
struct op_result {
    enum outcome outcome;
    bool settled;   /* GET in one round: all owners hold what was found, or outlived it. */
    bool held;      /* W owners have on disk all that was found, or what was written. */
    bool stale;     /* NO_QUORUM: with a newer stamp it may be written. */
    bool plain;     /* GET: it was written at once, and nobody has counted or touched it since. */
    bool valueless; /* GET: counts alone. They end no older value, but are added to it. */
    bool found;     /* GET, SET..GET: a live value; DEL: there was one to remove. */
    bool large;     /* `value` is a reference. */
    uint16_t slot;
    uint16_t partition;
    uint64_t epoch;      /* Of the partition. */
    uint8_t needed, got; /* How many owners (or fallbacks) were needed and answered. */
    uint8_t fallbacks;   /* A write that is done: how many of `got` were hints on fallbacks. */
    uint32_t waited_ms;
    uint32_t removed;               /* CAUSAL_DEL: versions removed; TOUCH: 1 if it took effect. */
    int64_t expiry_ms;              /* Of the value found; 0: none. */
    uint64_t timestamp;             /* Of what was found or hides it, or was written. */
    struct dot dot;                 /* Of the value found, or of the version written. */
    struct bytes value;             /* GET, SET..GET: what was there; INCREMENT: what is now. */
    const struct version *siblings; /* CAUSAL_GET: live versions, newest first. */
    uint32_t siblings_count;
    const struct seen_dot *context; /* CAUSAL_GET: every version held, tombstones included. */
    uint32_t context_count;
    const struct owner_view *owners; /* EXPLAIN */
    uint32_t owners_count;
};

/* A page of the keys of one database, in the order of slot and hash. */
struct list_query {
    uint8_t database, r;
    uint64_t position;     /* Where to begin: slot << 32 | hash. */
    uint64_t position_end; /* Exclusive; 16384 << 32 for all. */
    struct bytes after;    /* If not empty, skip the keys of `position` up to this stored key. */
    uint32_t count_max;    /* Keys wanted; a few more may come. */
    uint32_t timeout_ms;
    uint32_t enough_ms; /* Then it ends with what there is, if it has come anywhere; 0: when half of
                           its time is over. */
};

struct list_result {
    enum outcome outcome;
    uint8_t needed, got;
    uint16_t slot;
    uint32_t waited_ms;
    const struct bytes *keys; /* Names as the client calls them. */
    uint32_t keys_count;
    uint64_t position_next; /* position_end: the range is done. */
    /* Not empty if the first position has more keys than fit in a page (their hashes collide). The
     * result then has keys of that position only, and the next query passes this as `after`. */
    struct bytes after;
};

struct count_result {
    enum outcome outcome;
    uint64_t keys[QUORUM_DATABASES], expires[QUORUM_DATABASES];
};

/* One timestamp for writes of several keys. */
struct stamp_query {
    const struct bytes *keys; /* As key_encode makes them; borrowed until it is answered. */
    uint32_t count, timeout_ms;
    uint32_t waited_ms; /* As of an operation. */
    bool one_round;     /* The writes are, */
    bool few;           /* and need fewer owners than a read. */
};

struct stamp_result {
    uint64_t timestamp;
    const uint16_t *unmet; /* Partitions of which too few owners answer: not for their keys. */
    uint32_t unmet_count;
    struct op_result why; /* Of the first of them; nothing is lent. */
};

enum { VERIFY_SLOTS_MAX = 32 };

/* What the last comparisons of all owners' contents said, slot by slot. */
struct verify_result {
    uint32_t identical, differing;
    uint32_t unknown;   /* Writes or expiry were in motion, or an owner was not there. */
    uint32_t elsewhere; /* Not ours: ask one of their owners. */
    uint64_t oldest_ms; /* Since the oldest comparison that counts here. */
    uint32_t reading;   /* Partitions that are about to be read through. */
    uint32_t damaged;   /* Partitions that are to be healed, or are being. */
    uint64_t unread_ms; /* Since the partition read through longest ago. */
    uint16_t slots[VERIFY_SLOTS_MAX]; /* The first of those that differ. */
};

/* How the quorum reaches the world; every function is called only from within a quorum_* call. */
struct quorum_io {
    void *context;
    /* Send to a member; the message is borrowed. Dropped when the member is not connected. */
    void (*send)(void *context, uint16_t member, const struct message *message);
    /* Read one record of the data or blob family; answered by quorum_on_read. Of the blob family an
     * id alone, without the number of a piece, is answered ERR_NOT_FOUND once all that was put of
     * it is durable, which a commit does not say. */
    void (*read)(void *context, uint64_t id, int family, struct bytes key);
    /* Answers quorum_blob_read: a piece; ERR_WOULD_BLOCK: it is being fetched, ask again;
     * ERR_CORRUPT or ERR_NOT_FOUND: the value is not here any more. And quorum_blob_spread: OK. */
    void (*piece)(void *context, uint64_t token, enum err err, struct bytes piece);
    /* Scan records of slots [from, to); answered by quorum_on_scan. */
    void (*scan)(void *context, uint64_t id, struct bytes from, struct bytes to,
                 uint32_t entries_max, uint32_t bytes_max);
    /* The same for the hint family: from inclusive, to exclusive. */
    void (*scan_hints)(void *context, uint64_t id, struct bytes from, struct bytes to,
                       uint32_t entries_max, uint32_t bytes_max);
    /* Put into (value) or delete from (value.data NULL) a family, in the open batch. */
    void (*put)(void *context, int family, struct bytes key, const struct bytes *value);
    /* Put a piece of a large value: its checksum, and what it is of. */
    void (*put_piece)(void *context, struct bytes key, struct bytes checksum, struct bytes piece);
    void (*log)(void *context, int level, const char *text);
    /* A table file is damaged, and all others are there and whole: this node shall put its store
     * aside and begin with an empty one, as an amnesiac. */
    void (*rotten)(void *context);
    void (*done)(void *context, uint64_t token, const struct op_result *result);
    void (*listed)(void *context, uint64_t token, const struct list_result *result);
    void (*counted)(void *context, uint64_t token, const struct count_result *result);
    void (*stamped)(void *context, uint64_t token, const struct stamp_result *result);
    /* `member` has named epoch `epoch` of a partition, and we know an older one: get the newer
     * configuration and, after the quorum_* call that runs, quorum_set_owners. Told again as long
     * as it matters. May be NULL. */
    void (*behind)(void *context, uint16_t member, uint16_t partition, uint64_t epoch);
    /* A key whose copy here had a value has none any more, for its time has come. */
    void (*expired)(void *context, struct bytes key);
};

struct quorum_options {
    uint16_t self; /* Member index in `place`. */
    uint16_t members_count;
    uint8_t n, r, w; /* As configured; shrunk while there are fewer members than n. */
    uint32_t partitions_count;
    uint64_t actor; /* Durable before it is given here. */
    uint64_t hlc;   /* At or above everything ever issued or applied here. */
    uint64_t hash_seed;
    uint64_t cache_bytes;
    uint64_t log_partition_max_bytes;
    uint32_t transfer_chunk_keys;       /* Most keys of one chunk of full sync. */
    uint64_t transfer_bytes_per_second; /* Of chunks sent, all partitions together. */
    uint64_t value_max_bytes;
    uint64_t blob_bytes_per_second; /* Pieces of large values. */
    uint64_t hint_bytes_max, hint_bytes_per_second;
    uint64_t scrub_bytes_per_second; /* Read again, slowly. */
    uint32_t scrub_period_s;         /* Between the begins of two such passes. */
    uint32_t max_clock_drift_ms, hedge_ms, requests_max, siblings_max, clock_exchange_ms;
    const struct place *place; /* The owners at first; read by quorum_new only. */
    struct quorum_io io;
};

/* Time of this call: monotonic ns and unix ms. */
struct now {
    uint64_t ns;
    int64_t wall_ms;
};

struct quorum_stats {
    uint64_t ttl_ms[QUORUM_DATABASES]; /* Of the keys here that expire, on average. */
    uint64_t ops[OP_SETTLE + 1], forwarded, fast_reads, write_backs, hedges, hedges_denied,
        hedges_late, probes, asking;
    uint64_t no_quorum, hoped, uncertain, busy, busy_refusals, unreadable, no_room;
    uint64_t deltas_applied, deltas_duplicate, repairs_applied, asks, answers_same;
    uint64_t cache_hits, cache_misses, cache_bytes, cache_entries;
    uint64_t records_read, records_scanned; /* One by one, and in ranges. */
    uint64_t log_entries, log_bytes, log_segments, log_truncated, log_bytes_walked,
        tombstones_collected, versions_expired;
    uint64_t clocks_sent, states_sent, states_joined, state_keys, corrupt_records;
    /* Intervals in the clocks of all partitions, and in the largest one: an actor has one or more.
     */
    uint64_t clock_entries, clock_entries_max;
    uint64_t requests, loads, waiting_durable;
    uint64_t syncing[SYNC_REASONS]; /* Own vnodes by reason; [SYNC_NONE]: those that are READY. */
    /* Received, by cause: missed writes, read repair, full sync. */
    uint64_t missed_bytes, read_repair_bytes, sync_bytes_of[SYNC_REASONS];
    uint64_t sync_keys, sync_bytes, sync_chunks, sync_chunks_sent, sync_bytes_sent,
        sync_chunks_again;
    uint32_t sync_eta_s;          /* Until no vnode is SYNCING, as eta_seconds returns it. */
    uint64_t records_quarantined; /* Records that cannot be read now. */
    uint64_t scrub_undecided;     /* Partitions whose only two replicas differ. */
    uint64_t digests_sent, digests_differing, state_bytes;
    uint64_t scrub_compared, scrub_differing, scrub_damaged, scrub_waiting, scrub_healed;
    uint64_t doubts;           /* Starts that found that something had vanished from the store. */
    uint64_t scrub_called_off; /* Copies that were about to be healed when an owner went away. */
    uint64_t patrol_partitions, patrol_bytes, patrol_differing, patrol_due, patrol_unread_ms;
    uint64_t epochs_refused, epochs_behind; /* Messages of older epochs, and of newer ones. */
    uint64_t drops_keys;                    /* Deleted here because others own them now. */
    uint64_t syncs_begun, syncs_ended, sync_refusals, stale_epoch_messages, adopted;
    uint64_t clocks_closed; /* For actors that are no more. */
    uint64_t folded;        /* Keys whose counters of this node's earlier actors became one. */
    uint64_t unsettled;     /* Dots that are stored here and in no clock, as far as noted. */
    /* recovered + stored = delivered + joined + damaged + pending; see quorum/hint.h. */
    uint64_t hints_recovered, hints_stored, hints_delivered, hints_joined, hints_damaged;
    uint64_t hints_refused, hints_pending, hints_pending_bytes;
    int64_t hints_oldest_ms; /* Unix ms at which the oldest pending one was stored; 0: none. */
    uint64_t sloppy_writes;  /* Done with the help of fallbacks. */
    uint64_t stamps_read;    /* Keys that were read for the timestamp of an MSET. */
    uint64_t stamps_refused; /* Writes that an owner refused because theirs was too old. */
    uint64_t blobs, blob_messages_waiting, blob_pieces_fetched; /* Large values. */
};

/* In the meta family while an owner may lack a fold of this node's counters (fold.c): the next
 * process must not issue under the same actor. */
#define QUORUM_FOLDING_RECORD "folding"

struct quorum *quorum_new(const struct quorum_options *options);
void quorum_free(struct quorum *quorum);

/* Recovery, before anything else: checkpoints of clocks (meta family), then segments of the log. */
MUST_CHECK enum err quorum_recover_clock(struct quorum *quorum, uint16_t partition,
                                         struct bytes value);
MUST_CHECK enum err quorum_recover_log(struct quorum *quorum, struct bytes key, struct bytes value);
/* One entry of the hint family. What is damaged is dropped with words: repair takes over. */
void quorum_recover_hint(struct quorum *quorum, struct bytes key, struct bytes value);
/* What the meta family holds under "e" and a member, under "s" and a partition (be16 each). */
MUST_CHECK enum err quorum_recover_epoch(struct quorum *quorum, uint16_t member,
                                         struct bytes value);
MUST_CHECK enum err quorum_recover_sync(struct quorum *quorum, uint16_t partition,
                                        struct bytes value);
/* The same under "l" and a partition. */
MUST_CHECK enum err quorum_recover_absence(struct quorum *quorum, uint16_t partition,
                                           struct bytes value);
/* The same under "o" and a partition: before any segment of the log. */
MUST_CHECK enum err quorum_recover_owners(struct quorum *quorum, uint16_t partition,
                                          struct bytes value);
/* The same under "b" and the id of a large value. */
MUST_CHECK enum err quorum_recover_blob(struct quorum *quorum, struct bytes name,
                                        struct bytes value);
/* The number of the last commit that was recovered: sequences go on behind it. */
void quorum_recover_sequence(struct quorum *quorum, uint64_t last);
/* What quorum_content said at the last commit. */
void quorum_recover_content(struct quorum *quorum, uint64_t content);
/* The last commits may not have been synced when the machine failed: some may be missing while
 * later ones are there. */
void quorum_recover_unsynced(struct quorum *quorum);
/* A sum over the contents of all that is stored, which goes into the store with every commit: at
 * the next start it tells whether something has vanished. Return false where it is not known. */
bool quorum_content(const struct quorum *quorum, uint64_t *content);
/* Who issues dots from now on, and a hybrid timestamp at or above all that went before. The actor
 * must be durable before the first operation. */
void quorum_set_identity(struct quorum *quorum, uint64_t actor, uint64_t hlc);
/* Put (value) or delete (NULL) a name of the meta family in the open batch. */
void quorum_put_meta(struct quorum *quorum, struct bytes name, const struct bytes *value);
/* This node cannot prove its memory: all its vnodes are SYNCING until each has joined the full
 * states of enough other owners, which note `epoch` (above every epoch this member ever had)
 * before. What is stored stays and is joined with; the clocks begin empty. After recovery, or while
 * serving: open requests end. The caller gives a new actor (quorum_set_identity) before the next
 * operation. */
void quorum_set_amnesiac(struct quorum *quorum, struct now now, uint32_t epoch);
/* An operator takes what is stored for the truth: no vnode is amnesiac any more. */
void quorum_accept_loss(struct quorum *quorum, struct now now);
/* Some vnode still is. */
bool quorum_is_amnesiac(const struct quorum *quorum);
/* A member's store epoch, as its hello says it; our own after a start. It is noted durably. */
void quorum_member_epoch(struct quorum *quorum, struct now now, uint16_t member, uint32_t epoch);
/* The highest one noted, 0 at first. */
uint32_t quorum_epoch_of(const struct quorum *quorum, uint16_t member);
enum sync_reason quorum_sync_reason(const struct quorum *quorum, uint16_t partition);
/* What the meta family holds under "f", a partition (be16) and a database. */
MUST_CHECK enum err quorum_recover_clear(struct quorum *quorum, uint16_t partition,
                                         uint8_t database, struct bytes record);
/* Recovery is over: the background sweep may begin. */
void quorum_serve(struct quorum *quorum, struct now now);

/* -- Owners that change (quorum/owners.h, model/move_model.py). Once quorum_serve has been called;
 * what is set is durable with the batch that is open then.
 *
 *   joint epoch {old, new}    every newcomer joins: quorum_joined at all of them, then
 *   next epoch {new, leaving} the leavers drain:    quorum_drained at each, then
 *   same epoch                without it in `leaving`.
 */
/* Before anything is loaded: the owners of a partition that has had the same ones ever since the
 * cluster was formed, though other partitions have others. `place` cannot tell that. */
void quorum_begin_owners(struct quorum *quorum, uint16_t partition, const struct owners *owners);
/* Obey a chosen configuration. An older epoch than the one obeyed changes nothing; the same epoch
 * changes only `leaving`, which shrinks, and the fallbacks. After a start the quorum remembers the
 * last epoch it obeyed: call it again with what is known, in any order. The members exist. */
void quorum_set_owners(struct quorum *quorum, struct now now, uint16_t partition,
                       const struct owners *owners);
/* The newest of any partition: who knows an older one may take former owners for today's. */
uint64_t quorum_newest_epoch(const struct quorum *quorum);
/* What is obeyed; borrowed until the next call. */
const struct owners *quorum_owners(const struct quorum *quorum, uint16_t partition);
/* There are more members: the indexes of those so far stay theirs for ever. */
void quorum_set_members(struct quorum *quorum, struct now now, uint16_t members_count);
/* The configured n, r and w, and how many owners the partition with most has: fewer than n while
 * there are fewer members, who has left not counted. What each set needs comes with
 * quorum_set_owners. */
void quorum_set_shape(struct quorum *quorum, uint8_t n, uint8_t r, uint8_t w, uint8_t owners_max);
/* While paused no vnode is copied from the old owners to the new ones; all else goes on. */
void quorum_set_paused(struct quorum *quorum, bool paused);
/* Actors in the clock of the partition that has most. */
unsigned quorum_actors(const struct quorum *quorum);
/* The latest generation before which a clock here is closed. */
unsigned quorum_closed(const struct quorum *quorum);
/* As far as this node knows, every owner has all that there is of actors of earlier generations.
 * While it may not be so, contents are compared. See quorum/retire.c. */
bool quorum_may_promise(struct quorum *quorum, struct now now, unsigned generation);
/* Take in nothing more of them, until this is called again. 0: take in all. */
void quorum_promise(struct quorum *quorum, unsigned generation);
/* Something of them has come since. */
bool quorum_regrets(const struct quorum *quorum);
/* All members have promised, and this one may still say so: every dot of earlier generations counts
 * as known in this partition. Before its next owners are set. */
void quorum_close(struct quorum *quorum, uint16_t partition, unsigned generation);
/* In a joint epoch, at one of its new owners: what it had to join is durable here. */
bool quorum_joined(const struct quorum *quorum, uint16_t partition);
/* At a member in `leaving`: all owners hold durably what it has applied. It drops its data then. */
bool quorum_drained(const struct quorum *quorum, uint16_t partition);

/* Start an operation. Ends in exactly one io.done with `token`, possibly before this returns. The
 * top bit of a token is reserved. */
void quorum_start(struct quorum *quorum, struct now now, const struct op *op, uint64_t token);
void quorum_list(struct quorum *quorum, struct now now, const struct list_query *query,
                 uint64_t token);
void quorum_count(struct quorum *quorum, struct now now, uint32_t timeout_ms, uint64_t token);
/* A timestamp above that of every write in the partitions of these keys that has ended, for
 * op.stamp: of two such groups of writes the higher one wins every key that both write. Each key is
 * written under it or not at all. Ends in io.stamped with `token`, possibly before this returns. */
void quorum_stamp(struct quorum *quorum, struct now now, const struct stamp_query *query,
                  uint64_t token);

/* What is known of slots first..last, and compare them anew at once: ask again for newer news. */
void quorum_verify(struct quorum *quorum, struct now now, uint32_t first, uint32_t last,
                   struct verify_result *out);
/* Read all that is stored of these partitions again, before all others. Return how many they are.
 */
uint32_t quorum_scrub(struct quorum *quorum, struct now now, uint16_t first, uint16_t last);
/* An operator wants this node's copy of a partition rejoined from its other owners, whatever it
 * says. Return false where this node is no owner, or the only one. */
bool quorum_repair(struct quorum *quorum, struct now now, uint16_t partition);

/* Bring what these messages will touch into the processor's caches. Changes nothing: it only makes
 * the calls of quorum_on_message that follow faster, since their cache misses overlap. */
void quorum_ahead(const struct quorum *quorum, const struct message *messages, size_t count);
void quorum_on_message(struct quorum *quorum, struct now now, uint16_t from,
                       const struct message *message);
void quorum_on_read(struct quorum *quorum, struct now now, uint64_t id, enum err err,
                    struct bytes record);
struct quorum_scanned {
    struct bytes key, value;
};
void quorum_on_scan(struct quorum *quorum, struct now now, uint64_t id, enum err err,
                    const struct quorum_scanned *entries, size_t count, bool more);
/* Something was put since the last quorum_turn. */
bool quorum_batch_is_open(const struct quorum *quorum);
/* Close the open batch: puts the log segment. Return its sequence, 0 when there was nothing to
 * write. */
uint64_t quorum_turn(struct quorum *quorum, struct now now);
void quorum_on_durable(struct quorum *quorum, struct now now, uint64_t sequence);
void quorum_on_timer(struct quorum *quorum, struct now now);
/* This process has stood still for so long: all that wait have so much more time. What others have
 * passed on to it meanwhile is not written any more. */
void quorum_on_sleep(struct quorum *quorum, struct now now, uint64_t slept_ns);
/* When quorum_on_timer wants to be called; UINT64_MAX: never. */
uint64_t quorum_deadline_ns(const struct quorum *quorum);
enum reach {
    REACH_GONE,
    REACH_SILENT, /* It is connected, and does not answer just now. */
    REACH_LIVE,   /* Its connection is usable, its queue not full. */
};

/* Whether a member can be reached. `fresh`: over another connection than when it was last live, and
 * what was sent over that one may be lost. */
void quorum_on_member(struct quorum *quorum, struct now now, uint16_t member, enum reach reach,
                      bool fresh);

/* How far this node's store has fallen behind its writes. */
enum strain {
    STRAIN_NONE,
    STRAIN_DELAYED, /* It slows writes down: few are admitted at a time. */
    STRAIN_STOPPED, /* It would block the next one: none are. */
};
void quorum_set_strain(struct quorum *quorum, enum strain strain);
/* What is known of the disk of a member, this node included. Until the first call: ROOM_ENOUGH. */
void quorum_set_room(struct quorum *quorum, uint16_t member, enum room room);
/* Partitions are sent or joined here, and the loop comes late to its timers: clients wait. */
bool quorum_is_late(const struct quorum *quorum);
/* A member stops in good order: nothing more is passed on to it. */
void quorum_set_stops(struct quorum *quorum, uint16_t member, bool stops);
/* A member has answered what it was asked at `asked_ns`, and said what its own monotonic clock
 * shows: so it is known how long ago it passed a write on. */
void quorum_hear_clock(struct quorum *quorum, struct now now, uint16_t member, uint64_t asked_ns,
                       uint64_t clock_ns);
/* It is of an older version, and does not know a message that it was sent. */
void quorum_on_unsupported(struct quorum *quorum, uint16_t member);

/* The sequence that the writes of this turn will carry; they are durable once it is. */
uint64_t quorum_sequence(const struct quorum *quorum);
/* The highest hybrid timestamp issued, applied or heard of. */
uint64_t quorum_hlc(const struct quorum *quorum);
void quorum_hear_hlc(struct quorum *quorum, uint64_t hlc);
/* What time it is for the members together (unix ms): no later than that is quorum_wall_ms, by
 * which data goes whose time is over, as long as our own wall clock is too far ahead. Where theirs
 * leaps ahead that counts after ten minutes: what has expired is hidden, and may come back. Who has
 * just started removes nothing until it is told, for a minute at most. */
void quorum_hear_wall(struct quorum *quorum, struct now now, int64_t common_ms);
int64_t quorum_wall_ms(const struct quorum *quorum);
bool quorum_member_live(const struct quorum *quorum, uint16_t member);
/* Effective n, r, w with the members there are. */
void quorum_effective(const struct quorum *quorum, uint8_t *n, uint8_t *r, uint8_t *w);
/* True when enough owners of the partition are live for default reads and writes. */
bool quorum_partition_reachable(const struct quorum *quorum, uint16_t partition);
/* True if this node is a replica of the partition and has not caught up: see quorum/readiness.h. */
bool quorum_partition_behind(struct quorum *quorum, uint16_t partition);
void quorum_stats(const struct quorum *quorum, struct quorum_stats *out);
/* Requests that wait for members that have fallen silent; see quorum/patience.c. */
uint32_t quorum_hoping(const struct quorum *quorum);
/* An orderly stop has begun: whatever is in flight ends at `until_ns` at the latest, and at once
 * where too few owners are left for it. */
void quorum_drain(struct quorum *quorum, struct now now, uint64_t until_ns);
/* Nothing in flight: no request, load or waiter. */
bool quorum_idle(const struct quorum *quorum);

/* -- Large values (quorum/blob.h). */

/* Begin one that `key` shall have; the caller uses it from now on. Return false when the disk has
 * no room for it. `out` names it. */
MUST_CHECK bool quorum_blob_new(struct quorum *quorum, struct now now, uint64_t size,
                                uint32_t piece_size, struct bytes key, struct blob_ref *out);
/* Whether the disk still has room for its next piece. */
bool quorum_blob_has_room(const struct quorum *quorum);
/* Write its next piece. Return when the one after it may come, in ns: others are served meanwhile.
 */
uint64_t quorum_blob_put(struct quorum *quorum, struct now now, const struct blob_ref *ref,
                         struct bytes piece);
/* All pieces are put: have W owners fetch them (0: the default). Answered by io.piece, perhaps at
 * once; then the value can be written. */
void quorum_blob_spread(struct quorum *quorum, struct now now, const struct blob_ref *ref,
                        unsigned w, uint64_t token);
/* Somebody reads it: it stays until he leaves. */
void quorum_blob_use(struct quorum *quorum, struct now now, const struct blob_ref *ref);
/* The caller needs it no more. `done`: a write that names it is on its way. */
void quorum_blob_leave(struct quorum *quorum, struct now now, const struct blob_ref *ref,
                       bool done);
/* Read a piece; answered by io.piece, perhaps at once. Return when the next may be asked for. */
uint64_t quorum_blob_read(struct quorum *quorum, struct now now, const struct blob_ref *ref,
                          uint32_t index, uint64_t token);

/* For the simulator's checkers. */
const struct clock *quorum_clock(const struct quorum *quorum, uint16_t partition);

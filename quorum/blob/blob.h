/* quorum/blob/blob.h - large values: stored in chunks beside the records, and fetched chunk by
 * chunk.
 *
 * The version of a large value (VERSION_LARGE) holds a reference in place of the value: the size,
 * the chunk size and a random id. Such a version is ranked, merged, repaired and transferred like
 * any other, and no message or record is large.
 *
 * Invariant: a node stores a version only after all its chunks are durable on that node. Therefore:
 *
 * - The coordinator writes the chunks, has W replicas fetch them, and only then writes the version.
 * - A message that refers to a missing value is deferred while the chunks are fetched from the
 *   sender or another replica. If no node has them, the message is dropped as if it were lost.
 * - Chunks are deleted, last one first, once no stored version or local request refers to them.
 *   Each node decides this alone.
 *
 *           all chunks durable              a version is stored
 *   partial -----------------> `complete` ----------------------> `complete` and `stored`
 *                              (deleted if it stays unused)
 *
 * On disk:
 *   blob family: id, chunk index u32 -> XXH3-64 of key and chunk u64, chunk
 *   meta family: "b", id -> size u64, chunk size u32, partition u16, complete and stored u8,
 *                XXH3-64 of the key of the referring record u64 */
#pragma once

#include "base/base.h"
#include "base/bytes.h"
#include "base/err.h"
#include "base/list.h"
#include "base/map.h"
#include "quorum/env/deferred.h"
#include "quorum/env/pending.h"
#include "quorum/record/blob_ref.h"
#include "quorum/record/replicas.h"
#include "ring/configuration.h"

struct blob_ref;
struct env;
struct group_commit;
struct message;
struct object;
struct op;
struct store;
struct vnode_layer;
struct vnodes;

enum {
    BLOB_KEEP_S = 10,                    /* How long an unreferenced value waits for its version. */
    BLOB_GRACE_S = 5,                    /* How long a replaced value stays for its readers. */
    BLOB_TICK_NS = 1000000,              /* The pause between two batches of chunk deletes. */
    BLOB_UNSYNCED_MAX = 8 * 1024 * 1024, /* More unsynced bytes than this slow chunks down. */
    BLOB_CREDIT_NS = 5000000, /* The burst that the rate limit allows after a late timer. */
};

/* The highest set bit in the ids of this module's disk reads. */
static const uint64_t BLOB_READ_ID = 1ULL << 58;

/* The flow control of chunk requests to one member. */
struct fetch_window {
    uint16_t open;     /* The requests in flight. */
    uint16_t received; /* The chunks received since `halvings` last changed. */
    uint8_t halvings;  /* How often the window has been halved because chunks were lost. */
    uint64_t at_ns;    /* When the last chunk arrived. */
    uint64_t lost_ns;  /* When the window was last halved. */
};

/* One large value on this node. */
struct blob {
    struct blob_ref ref;
    uint16_t partition;
    uint32_t chunks_count;
    uint32_t have_count;        /* All chunks below this index are written. */
    uint32_t written_end;       /* No chunk at or above this index is on the disk. */
    uint64_t sequence;          /* The batch of the last chunk that was written. */
    uint64_t sync_id;           /* The id of the sync that makes the value complete. */
    bool complete;              /* All chunks are durable. */
    bool stored;                /* A stored version refers to the value. */
    uint64_t key;               /* The hash of that version's key. */
    uint64_t saved_sequence;    /* The batch in which the metadata was last written. */
    bool found;                 /* A record with a reference has been seen since the start. */
    unsigned users;             /* The clients and requests that hold the value open. */
    uint64_t keep_until_ns;     /* The value is not deleted before this time. */
    struct list partition_link; /* In blobs.by_partition. */
    struct list busy_link;      /* In blobs.busy. */

    /* Fetching: the missing chunks, or one unreadable chunk of a complete value. */
    bool fetching;
    uint32_t repair_index;          /* The unreadable chunk that is being fetched. */
    uint32_t unreadable;            /* 1 + the index of the last unreadable chunk; 0: none. */
    uint16_t sender;                /* The member whose message referred to the value. */
    unsigned tries;                 /* How many members lacked the value or did not respond. */
    struct pending_request request; /* The current requests share its id; 0: there are none. */
    uint64_t requested_ns;          /* When the first open request was sent. */
    uint16_t source;                /* The member to which the requests went. */
    uint16_t open;                  /* The requests in flight. */
    uint32_t requested_end;         /* All chunks below this index have been requested. */
    uint64_t received_mask;         /* Bit i: chunk have_count + i has arrived out of order. */
    uint64_t received_ns;           /* When the fetch last made progress. */
    uint64_t request_at_ns;         /* The earliest time for the next request. */
    uint16_t offerers[QUORUM_REPLICAS_MAX]; /* The members that await an offer response. */
    unsigned offerers_count;

    /* Replication: offers to the other replicas, before the version is written. */
    uint64_t replicate_token; /* 0: no replication is in progress. */
    uint64_t replicate_until_ns;
    uint16_t offered[QUORUM_REPLICAS_MAX]; /* The replicas that have not responded. */
    uint16_t holders[QUORUM_REPLICAS_MAX]; /* The replicas that have the complete value. */
    unsigned offered_count, holders_count;
    unsigned w; /* The write's W; 0: the default of each replica set. */
};

/* The recipient of a chunk that is being read. */
struct blob_reader {
    uint16_t member;  /* QUORUM_MEMBER_NONE: a client of this node. */
    bool repairing;   /* The member has the value, but cannot read this chunk. */
    uint64_t request; /* The member's request id, or the client's token. */
};

/* Called when a response to request `id` waits for a large value. The request should not time out
 * before `until_ns`. */
struct blob_delay_handler {
    void (*extend)(void *context, uint64_t id, uint64_t until_ns);
    void *context;
};

/* All large values on this node. */
struct blobs {
    struct env *env;
    struct group_commit *commit;
    struct vnodes *vnodes;
    struct store *store;

    struct map all;                /* The values, owned, by the first 8 bytes of their id. */
    struct list *by_partition;     /* The values of each partition, for the scrub. */
    struct map reads;              /* The disk reads and syncs in flight, by id. */
    struct list busy;              /* The values that are being fetched, replicated or deleted. */
    struct timer timer;            /* Makes the busy values take their next step. */
    uint64_t throttled_until_ns;   /* When the rate limit allows the next chunk. */
    uint64_t disk_behind_until_ns; /* When to retry after too many bytes were not durable. */
    size_t sync_pending_size;      /* The chunk bytes for which no sync has been requested. */
    size_t unsynced_size;          /* The chunk bytes that are not durable yet. */
    uint64_t read_next;
    struct deferred_queue deferred; /* The messages that wait for a fetch. */
    uint64_t extended_ns;           /* When the deadlines of their requests were last extended. */
    struct fetch_window windows[CONFIGURATION_MEMBERS_MAX]; /* By member. */
    struct blob_delay_handler delay;
};

/* Initialize the module. `layer` must outlive it. */
void blobs_init(struct blobs *blobs, struct vnode_layer *layer);
/* Free all values' state and the deferred messages. The disk does not change. */
void blobs_release(struct blobs *blobs);
/* Return the value with this reference, or NULL. */
struct blob *blob_find(const struct blobs *blobs, const struct blob_ref *ref);
/* Return the value with this reference, adding it if necessary, and keep it for BLOB_KEEP_S. Return
 * NULL if the first 8 bytes of its id collide with another value's. */
struct blob *blob_find_or_add(struct blobs *blobs, const struct blob_ref *ref, uint16_t partition);
/* Return true if `stored` has the size and checksum of chunk `index`. `chunk` then points to the
 * data inside `stored`. */
bool blob_chunk_verify(const struct blob_ref *ref, uint32_t index, struct bytes stored,
                       struct bytes *chunk);
/* Handle the result of a disk read or sync. If a chunk is unreadable, its reader gets an error and
 * may retry; meanwhile the chunk is fetched from another replica. */
void blob_on_read(struct blobs *blobs, uint64_t id, enum err err, struct bytes stored);
/* Keep all values `paused_ns` longer, because the process was paused for that long. */
void blobs_on_resume(struct blobs *blobs, uint64_t paused_ns);
/* Restore a value from its meta record. Return ERR_MALFORMED if the record is invalid. */
MUST_CHECK enum err blob_recover(struct blobs *blobs, struct bytes name, struct bytes value);
/* Create and open a value of `size` bytes for `key`, and set `out` to its reference. Return false
 * if disk space is low, the storage engine has stopped writes, or the id collides. */
MUST_CHECK bool blob_create(struct blobs *blobs, uint64_t size, uint32_t chunk_size,
                            struct bytes key, struct blob_ref *out);
/* Return true if the disk has space for another chunk. */
bool blob_has_disk_space(const struct blobs *blobs);
/* Write the next chunk of a created value. Return the earliest time for the chunk after it, in
 * ns. */
uint64_t blob_append(struct blobs *blobs, const struct blob_ref *ref, struct bytes chunk);
/* Keep the chunks of a value until blob_close. An unknown value is ignored. */
void blob_open(struct blobs *blobs, const struct blob_ref *ref);
/* Undo blob_create or blob_open. If `done`, a write of the value is in flight, and the chunks stay
 * for BLOB_KEEP_S. */
void blob_close(struct blobs *blobs, const struct blob_ref *ref, bool done);
/* Read chunk `index`, and return the earliest time for the next read, in ns. The call ends in
 * io.chunk with `token`, possibly before it returns. The errors are ERR_WOULD_BLOCK (the chunk is
 * still being fetched), ERR_NOT_FOUND (the value is not here) and ERR_CORRUPT. */
uint64_t blob_read_for_client(struct blobs *blobs, const struct blob_ref *ref, uint32_t index,
                              uint64_t token);
/* Set the handler for delayed responses. Without one, no deadline is extended. */
void blobs_set_delay_handler(struct blobs *blobs, struct blob_delay_handler handler);

/* -- The rate limit. */

/* Charge `size` bytes to the rate limit for large values. Return the earliest time, in ns, at which
 * the next chunk may be handled. */
uint64_t blob_throttle(struct blobs *blobs, size_t size);
/* End the waits that the rate limit has imposed on fetches so far, and start it afresh. */
void blob_throttle_reset(struct blobs *blobs);

/* -- Fetching chunks, and the messages that wait for them. */

/* Start to fetch a value, unless a fetch is in progress. `sender` is tried first, unless it is
 * QUORUM_MEMBER_NONE; then the replicas are tried in order. */
void blob_fetch(struct blobs *blobs, struct blob *blob, uint16_t sender);
/* Handle a MESSAGE_BLOB_* message, which is borrowed. A malformed reference is ignored. */
void blob_on_message(struct blobs *blobs, uint16_t from, const struct message *message);
/* Repeat the offers to a member that is live again. If the connection is `fresh`, also repeat the
 * chunk requests. */
void blobs_on_member(struct blobs *blobs, uint16_t member, bool fresh);
/* Return a mask with bit i set if replica i has confirmed the large value that `op` writes. */
uint32_t blob_holders(const struct blobs *blobs, uint16_t partition, const struct op *op);
/* Return true if a message can be handled now, normally because all large values that it refers to
 * are here. Otherwise the message is copied and deferred, or dropped. */
bool blob_message_is_ready(struct blobs *blobs, uint16_t from, const struct message *message);
/* After the last chunk, have `w` replicas of each set fetch the value (0: the default W). The call
 * ends in io.chunk with OK and `token` (not 0), possibly before it returns, even if too few
 * replicas respond: the write that follows reports that. */
void blob_replicate(struct blobs *blobs, const struct blob_ref *ref, unsigned w, uint64_t token);

/* -- References from records and requests. */

/* Update the references of a record that changes from `before`, as it is stored, to `after`. */
void blob_on_change(struct blobs *blobs, struct bytes key, const struct object *before,
                    const struct object *after);
/* Drop the references of an unreadable record that is being discarded. */
void blob_on_lost(struct blobs *blobs, struct bytes key);
/* Record that the scrub has read a record. `object` is NULL if it is corrupt. */
void blob_on_found(struct blobs *blobs, struct bytes key, const struct object *object);
/* After the scrub has read a whole partition, release the values whose records the disk has
 * silently lost. */
void blob_on_all_found(struct blobs *blobs, uint16_t partition);
/* Check the references of a record that predates the start. If the metadata of a value was lost,
 * the value is fetched again. */
void blob_on_referenced(struct blobs *blobs, struct bytes key, const struct object *object);
/* Keep the chunks of a value until blob_unpin. Return false if the value is not on this node. */
bool blob_pin(struct blobs *blobs, const struct blob_ref *ref);
/* Undo blob_pin. The chunks stay for BLOB_KEEP_S, for readers that have just received the
 * reference. */
void blob_unpin(struct blobs *blobs, const struct blob_ref *ref);

/* quorum/blob/blob.h - large values: kept in pieces beside the records, fetched piece by piece.
 *
 * The version of a large value (VERSION_LARGE) holds a reference instead of the value: its size,
 * the size of its pieces, and a random id. So all that is said of versions holds for it as it
 * stands: it is ranked, merged, repaired and joined as any other, and no message or record is
 * large.
 *
 * One invariant: *who stores a version has all its pieces, and had them durably before.* Hence
 *
 *   - a coordinator writes the pieces first, has W owners fetch them (OFFER, HAVE), and writes the
 *     version then;
 *   - a message that names a value whose pieces are not here waits while they are fetched from its
 *     sender, or from any other owner; when nobody has them, it is dropped, as if it was lost;
 *   - pieces go, the last one first, once no version in the store names them, and no write that has
 *     begun here: that is decided here alone, so that no other node has to agree.
 *
 *     put or fetched          all durable            a version is stored
 *         GROWING ------------> WHOLE (idle a while: deleted) ----> WHOLE, `stored`
 *
 * Family blob: id, number of the piece u32 -> XXH3-64 over key and piece, u64; piece. Meta: "b" and
 * id -> size u64, piece size u32, partition u16, u8: 1 when it is whole and `stored`, XXH3-64 of
 * the stored key whose record names it. */
#pragma once

#include "base/bytes.h"
#include "base/err.h"
#include "base/list.h"
#include "base/map.h"
#include "quorum/env/deferred.h"
#include "quorum/record/blob_ref.h"
#include "quorum/record/replicas.h"
#include "ring/configuration.h"

struct commit;
struct env;
struct store;
struct vnode_layer;
struct vnodes;

enum {
    BLOB_KEEP_S = 10, /* What was fetched or written stays so long for the version to come; */
    BLOB_GRACE_S = 5, /* and what was replaced for those who have begun to read it. */
    BLOB_TICK_NS = 1000000,
    BLOB_UNSYNCED_MAX = 8 * 1024 * 1024, /* Written, and not durable: then pieces come slowly. */
    BLOB_CREDIT_NS = 5000000, /* What a late timer has missed may be made up for, as far as this. */
};

static const uint64_t BLOB_READ_ID = 1ULL << 58; /* Ids of reads: this bit, and none above. */

/* Pieces of large values that a member was asked for. */
struct fetch_window {
    uint16_t open;     /* They have not come. */
    uint16_t received; /* Since the last change of */
    uint8_t halvings;  /* how often fewer were asked for at once, as some had been lost. */
    uint64_t at_ns;    /* When one came last, */
    uint64_t lost_ns;  /* or was given up. */
};

struct blob {
    struct blob_ref ref;
    uint16_t partition;
    uint32_t chunks_count;   /* As many as there are. */
    uint32_t have_count;     /* The first ones, which are here; */
    uint32_t written_end;    /* behind these none is on the disk. */
    uint64_t sequence;       /* Of the last one that was put. */
    uint64_t sync_id;        /* The question whether all are durable. */
    bool complete;           /* All are here, durably. */
    bool stored;             /* A version in the store names it: */
    uint64_t key;            /* of the key with this hash; */
    uint64_t saved_sequence; /* in this batch that was last written down; */
    bool found;              /* the sweep has seen it, or it has been named since the start. */
    unsigned users;          /* Who writes or reads it. */
    uint64_t keep_until_ns;
    struct list busy_link; /* Something is still to be done. */

    /* Fetching: the next piece; of what is whole the one that cannot be read. */
    bool fetching;
    uint32_t repair_index;
    uint32_t unreadable;   /* The piece behind the last one that could not be read; 0: all could. */
    uint16_t sender;       /* Who has named it. */
    unsigned tries;        /* Members that did not have it, or did not answer. */
    uint64_t request_id;   /* Number of the questions that count; 0: there are none. */
    uint64_t requested_ns; /* When the first of them was sent, */
    uint16_t source;       /* to this member, */
    uint16_t open;         /* and how many it has not answered. */
    uint32_t requested_end; /* Pieces before this one have been asked for. */
    uint64_t received_mask; /* Bit i: piece have + i is here already. */
    uint64_t received_ns, request_at_ns;
    uint16_t offerers[QUORUM_REPLICAS_MAX]; /* Whom to tell once it is whole. */
    unsigned offerers_count;

    /* Offered to the other owners. */
    uint64_t replicate_token; /* 0: it is not. */
    uint64_t replicate_until_ns;
    uint16_t offered[QUORUM_REPLICAS_MAX]; /* Who has not answered. */
    uint16_t holders[QUORUM_REPLICAS_MAX]; /* Who has all of it. */
    unsigned offered_count, holders_count, needed;
};

/* Who wants a piece. */
struct blob_reader {
    uint16_t member; /* QUORUM_MEMBER_NONE: a client of ours. */
    bool repairing;  /* It has the value, and cannot read this piece. */
    uint64_t request;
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
    struct commit *commit;
    struct vnodes *vnodes;
    struct store *store;

    struct map all;              /* By the beginning of the id. */
    struct map reads;            /* Id of a read -> who wants the piece. */
    struct list busy;            /* Something is still to be done for them. */
    uint64_t at_ns;              /* When to look at those. */
    uint64_t throttled_until_ns; /* When the next piece may be handled. */
    size_t sync_pending_size;    /* Bytes of pieces that no sync has been asked for, */
    size_t unsynced_size;        /* and those which none has made durable yet. */
    uint64_t read_next, request_next;
    struct deferred_queue deferred; /* Messages that name values which are being fetched. */
    uint64_t extended_ns;           /* When those who wait for these were last given more time. */
    struct fetch_window windows[CONFIGURATION_MEMBERS_MAX]; /* By member. */
    struct blob_delay_handler delay;
};

void blobs_init(struct blobs *blobs, struct vnode_layer *layer);
void blobs_release(struct blobs *blobs);
struct blob *blob_find(const struct blobs *blobs, const struct blob_ref *ref);
/* Find or make. NULL: another value has the same beginning of its id, which chance does not do. */
struct blob *blob_find_or_add(struct blobs *blobs, const struct blob_ref *ref, uint16_t partition);
/* Write down what a start has to know of it. */
void blob_save_metadata(struct blobs *blobs, struct blob *blob);
/* Put a piece, in its stored form, into the open batch: the next one, or one of those behind it. */
void blob_put_chunk(struct blobs *blobs, struct blob *blob, uint32_t index, struct bytes stored);
/* Put piece `index` once more. */
void blob_rewrite_chunk(struct blobs *blobs, const struct blob *blob, uint32_t index,
                        struct bytes stored);
/* Look at it on the next timer. */
void blob_wake(struct blobs *blobs, struct blob *blob, uint64_t at_ns);
/* The stored form of a piece is what was written under this key; `piece` is what it holds. */
bool blob_chunk_verify(const struct blob_ref *ref, uint32_t index, struct bytes stored,
                       struct bytes *chunk);
void blob_read(struct blobs *blobs, const struct blob *blob, uint32_t index,
               const struct blob_reader *reader);
/* A piece that cannot be read may be readable the next time; if others have it, it is written anew.
 * Whoever wants it asks again. */
void blob_on_read(struct blobs *blobs, uint64_t id, enum err err, struct bytes stored);
/* The deadline and the body of this module's task (env/timers.h). */
uint64_t blobs_deadline_ns(const void *context);
void blobs_on_timer(void *context);
/* This process stood still for so long. */
void blobs_on_resume(struct blobs *blobs, uint64_t paused_ns);
/* The same under "b" and the id of a large value. */
MUST_CHECK enum err blob_recover(struct blobs *blobs, struct bytes name, struct bytes value);
/* Begin one that `key` shall have; the caller uses it from now on. Return false when the disk has
 * no room for it. `out` names it. */
MUST_CHECK bool blob_create(struct blobs *blobs, uint64_t size, uint32_t chunk_size,
                            struct bytes key, struct blob_ref *out);
/* Whether the disk still has room for its next piece. */
bool blob_has_disk_space(const struct blobs *blobs);
/* Write its next piece. Return when the one after it may come, in ns: others are served meanwhile.
 */
uint64_t blob_append(struct blobs *blobs, const struct blob_ref *ref, struct bytes chunk);
/* Somebody reads it: it stays until he leaves. */
void blob_open(struct blobs *blobs, const struct blob_ref *ref);
/* The caller needs it no more. `done`: a write that names it is on its way. */
void blob_close(struct blobs *blobs, const struct blob_ref *ref, bool done);
/* Read a piece; answered by io.chunk, perhaps at once. Return when the next may be asked for. */
uint64_t blob_read_for_client(struct blobs *blobs, const struct blob_ref *ref, uint32_t index,
                              uint64_t token);
/* Set the handler for delayed responses. Without one, no deadline is extended. */
void blobs_set_delay_handler(struct blobs *blobs, struct blob_delay_handler handler);

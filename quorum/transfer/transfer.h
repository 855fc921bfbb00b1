/* quorum/transfer/transfer.h - the state of partition transfers, and its durable record.
 *
 * A transfer copies a whole partition from another replica: to catch up when anti-entropy cannot,
 * to rebuild after data loss or corruption, or for a handoff. receive.h drives the transfers of
 * this node, and send.h serves those of other members. model/partition_model.py is the
 * specification. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"
#include "base/err.h"
#include "base/eta.h"
#include "base/map.h"
#include "quorum/env/throttle.h"
#include "quorum/record/dotset.h"
#include "quorum/record/replicas.h"
#include "quorum/record/sync_reason.h"
#include "quorum/vnode/vnode.h"

struct blobs;
struct commit;
struct coordinator;
struct env;
struct fence;
struct health;
struct message_chunk;
struct orphan_set;
struct quarantine;
struct readiness;
struct store;
struct store_epochs;
struct summary;
struct sweep_schedule;
struct vnodes;

/* The highest set bit in the ids of transfer requests and scans. */
static const uint64_t TRANSFER_ID = 1ULL << 62;

enum { SENT_CHECKSUMS = 64, TRANSFER_CHUNK_BYTES = 256 * 1024 };

/* The running checksum of a slot that is sent in several chunks (verify.h). */
struct slot_checksum {
    uint64_t sum;
    uint64_t sequence;      /* The sum includes all batches before this one. */
    uint64_t last_key_hash; /* The hash of the last key that was sent. */
};

/* The transfer into one vnode. transfer_save writes the durable fields. */
struct transfer {
    uint16_t partition;
    struct sync_progress progress;        /* Published to the vnode. */
    uint16_t merged[QUORUM_REPLICAS_MAX]; /* The members whose whole copy has been merged. */
    uint8_t merged_count;
    uint16_t sender; /* The current source, or QUORUM_MEMBER_NONE. */
    /* For SYNC_TRUNCATED: the dots to obtain. During the push phase of a rebuild: the dots that the
     * other replicas must obtain. After that phase: the dots to restore when the rebuild ends. */
    struct dotset goal;

    /* The remaining fields are not durable. These two serve the push phase (rebuild.c). */
    uint64_t pushed_digests[QUORUM_REPLICAS_MAX]; /* Each replica's dot set at the last push. */
    uint64_t push_at_ns;                          /* When the next push is due. */

    uint64_t request_id; /* The id of the latest chunk request or cleanup scan. */
    bool awaiting_chunk; /* No new request may be sent before the timeout. */
    bool retry; /* The next request repeats an earlier one. For a cleanup: another pass is due. */
    uint64_t requested_ns;   /* When the latest request was sent, or the current wait began. */
    uint64_t sender_down_ns; /* When the sender became unavailable; 0: it is available. */
    uint32_t refused;        /* Bit i: source i has refused recently. */

    /* The chunk that is being applied (apply.h). */
    const struct message_chunk *chunk; /* NULL: there is none. */
    struct arena arena;                /* Holds the chunk and the bytes of `keys`. */
    bool needs_other_source;  /* SYNC_DRAINING: another leaving member must be read first. */
    bool scanning;            /* The local keys of the chunk's range have not been read yet. */
    bool scan_deferred;       /* That scan starts when the open batch closes. */
    bool applying;            /* The write in progress is the transfer's own. */
    bool yielded;             /* Keys remain, and the next step continues with them. */
    struct bytes apply_until; /* The last key to merge; empty: the end of the partition. */
    struct bytes *keys;       /* The keys to merge. */
    uint32_t keys_count, keys_capacity;
    uint32_t at;                  /* The index of the next key to merge. */
    uint32_t initial_count;       /* The keys from this index on were written during the merge. */
    uint64_t saved, saved_before; /* The last two batches that hold merged keys. */
};

/* Another member's request for one chunk, from its arrival until the chunk is sent. */
struct send_job {
    uint16_t member, partition;
    uint64_t request;
    struct buf from;     /* The chunk begins after this key; empty: at the first key. */
    struct dotset clock; /* The chunk's dot set. It is never newer than what the scan sees. */
    bool clock_ready;
    bool rebuilding;      /* The requester has discarded its own dot set. */
    bool vnode_was_reset; /* The local dot set was discarded after the request arrived. */
    bool suspended;       /* The requester cannot be sent anything at the moment. */
    bool awaits_durable;  /* The chunk is built, and waits until its contents are durable. */
    uint64_t scan_id;     /* 0: the scan has not started. */
    uint64_t sequence;    /* The scan sees all batches before this one. */
};

/* The chunk requests of other members. */
struct transfer_sender {
    struct send_job *jobs; /* In order of arrival. */
    size_t jobs_count, jobs_capacity;
    struct slot_checksum sent[SENT_CHECKSUMS]; /* Indexed by a hash of member and partition. */
    int64_t tokens;                            /* The bytes that may be sent now. */
    uint64_t filled_ns;                        /* When tokens were last added. */
    uint64_t warned_ns; /* When a partition was last logged as impossible to send. */
};

/* The baseline for progress messages in the log. */
struct transfer_report {
    uint64_t began_ns; /* 0: no vnode is catching up. */
    uint64_t logged_ns;
    uint64_t bytes_before, keys_before; /* The statistics at `began_ns`. */
    struct eta eta;                     /* Counts the vnodes that are catching up. */
};

/* All partition transfers of this node, in both directions. */
struct transfers {
    struct env *env;
    struct commit *commit;
    struct vnodes *vnodes;
    struct sweep_schedule *schedule;
    struct summary *summary;
    struct quarantine *quarantine;
    struct orphan_set *orphans;
    struct health *health;
    struct store *store;
    struct readiness *readiness;
    struct blobs *blobs;
    struct fence *fence;
    struct coordinator *coordinator;
    struct store_epochs *epochs;

    /* Receiving. */
    struct transfer **by_partition; /* Owned; NULL: the vnode has no transfer. */
    struct map by_id;               /* By the id of the transfer's latest request or scan. */
    uint64_t id_last;
    uint32_t syncing_count; /* The vnodes that catch up or are rebuilt. */
    uint32_t moving_count;  /* The vnodes that join, drain or are deleted. */
    uint64_t at_ns;         /* When the transfers take their next step. */
    bool waits_for_sync;    /* They also take it as soon as another batch is durable. */
    bool paused;            /* No transfer for a change of replicas begins a new chunk. */
    struct transfer_report report;

    struct transfer_sender sender;

    /* Both directions share one throttle, but neither waits for the other. */
    struct throttle throttle;
    struct throttle_work receives, sends;
};

/* Restore a transfer from its durable record. Return ERR_UNSUPPORTED for an unknown format, and
 * ERR_MALFORMED for an invalid or duplicate record. */
MUST_CHECK enum err transfer_recover(struct transfers *transfers, uint16_t partition,
                                     struct bytes value);
/* Discard a vnode's dot set, dot log and unreadable records, in one batch. The counter of this
 * node's own dots is kept, so that no dot is issued twice. */
void transfer_discard_vnode(struct transfers *transfers, uint16_t index);
/* Create the transfer of a vnode that has none. Nothing is written to the disk. */
struct transfer *transfer_new(struct transfers *transfers, uint16_t partition,
                              enum sync_reason reason);
/* Free a transfer. Its durable record stays. */
void transfer_free(struct transfers *transfers, struct transfer *transfer);
/* Begin a transfer into a vnode, in place of any other, and record it in the open batch. */
void transfer_begin(struct transfers *transfers, uint16_t partition, enum sync_reason reason);
/* Empty a vnode's dot set and dot log, durably with the open batch. The records stay. */
void transfer_reset_vnode(struct transfers *transfers, uint16_t index);
/* Write the durable record of a transfer to the open batch. */
void transfer_save(struct transfers *transfers, const struct transfer *transfer);
/* Free the chunk that is being applied, if there is one. */
void transfer_chunk_release(struct transfer *transfer);
/* Return the transfer whose latest request or scan has this id, or NULL. */
struct transfer *transfer_find(struct transfers *transfers, uint64_t request_id);
/* Delete the durable record of a vnode's transfer, in the open batch. */
void transfer_delete_record(struct transfers *transfers, uint16_t partition);

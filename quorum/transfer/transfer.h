/* quorum/transfer/transfer.h - the state of partition transfers, and its durable record.
 *
 * A transfer copies a whole partition from another replica: to catch up, to rebuild, or for a
 * handoff. receive.h drives the transfers of this node, and send.h serves those of other members.
 */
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

/* Ids of questions and scans of full sync: this bit, and not the top one. */
static const uint64_t TRANSFER_ID = 1ULL << 62;

enum { SENT_CHECKSUMS = 64, TRANSFER_CHUNK_BYTES = 256 * 1024 };

/* What was read of a slot, see quorum/transfer/verify.c. */
struct slot_checksum {
    uint64_t sum;
    uint64_t sequence;      /* All batches before this one are in it. */
    uint64_t last_key_hash; /* Hash of the last key that was sent. */
};

/* A vnode that is SYNCING. What is durable of it: see transfer_save. */
struct transfer {
    uint16_t partition;
    struct sync_progress progress;        /* Published to the vnode. */
    uint16_t merged[QUORUM_REPLICAS_MAX]; /* Members whose full state is here; not TRUNCATED. */
    uint8_t merged_count;
    uint16_t sender;    /* Whose chunks are being joined, QUORUM_MEMBER_NONE: nobody's. */
    struct dotset goal; /* TRUNCATED: what was lacking. Telling: what the others have to have. Then:
                          what all had, which is claimed again at the end. */

    /* Not durable. */
    uint64_t pushed_digests[QUORUM_REPLICAS_MAX]; /* Telling: digest of an owner's clock when it was
                                                     told. */
    uint64_t push_at_ns;                          /* The others are looked at, and told, again. */
    uint64_t request_id;                          /* Number of the last SYNC_ASK. */
    bool awaiting_chunk;                          /* No chunk has come yet. */
    bool retry; /* The next question repeats one, or an earlier run's. */
    uint64_t requested_ns;
    uint64_t sender_down_ns; /* Since when the sender has not been there; 0: it is. */
    uint32_t refused;        /* Bit i: source i would not send; asked again after a while. */
    const struct message_chunk *chunk; /* Being joined; NULL: none. */
    struct arena arena;                /* Of the chunk and of `keys`. */
    bool needs_other_source;           /* DRAINING: another who leaves has to be heard first. */
    bool scanning, scan_deferred;      /* Our own keys of the same range. */
    bool applying, yielded;            /* Now; with keys left, until the next turn. */
    struct bytes
        apply_until; /* The last key of the chunk that is joined; empty: the range's end. */
    struct bytes *keys;
    uint32_t keys_count, keys_capacity, at;
    uint32_t
        initial_count; /* Keys before this one were there first; the others have changed since. */
    uint64_t saved, saved_before; /* The last batches in which something was joined. */
};

/* A question for a chunk, waiting for its turn or being read. */
struct send_job {
    uint16_t member, partition;
    uint64_t request;
    struct buf from;
    struct dotset clock; /* Judges the chunk: never younger than what the scan sees. */
    bool clock_ready;
    bool rebuilding;      /* It has given up its clock. */
    bool vnode_was_reset; /* The vnode's clock has been given up since the question came. */
    bool suspended;       /* The asker cannot be sent anything just now. */
    bool awaits_durable;  /* Its chunk waits until what it shows is synced. */
    uint64_t scan_id;     /* 0: not begun. */
    uint64_t sequence;    /* The scan sees all batches before this one. */
};

/* The chunk requests of other members. */
struct transfer_sender {
    struct send_job *jobs; /* In order of arrival. */
    size_t jobs_count, jobs_capacity;
    struct slot_checksum
        sent[SENT_CHECKSUMS]; /* By member and partition: where the last chunk ended. */
    int64_t tokens;           /* The bytes that may be sent now. */
    uint64_t filled_ns;       /* When tokens were last added. */
    uint64_t warned_ns;       /* When a partition was last logged as impossible to send. */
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
    uint32_t syncing_count; /* The vnodes that count toward no quorum. */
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

MUST_CHECK enum err transfer_recover(struct transfers *transfers, uint16_t partition,
                                     struct bytes value);
/* What is kept of a partition that we own no more claims nothing from now on. */
void transfer_discard_vnode(struct transfers *transfers, uint16_t index);
/* Create the transfer of a vnode that has none. Nothing is written to the disk. */
struct transfer *transfer_new(struct transfers *transfers, uint16_t partition,
                              enum sync_reason reason);
/* Free a transfer. Its durable record stays. */
void transfer_free(struct transfers *transfers, struct transfer *transfer);
/* Begin a transfer into a vnode, in place of any other, and record it in the open batch. */
void transfer_begin(struct transfers *transfers, uint16_t partition, enum sync_reason reason);
/* The clock and the log begin anew, now and after a crash. */
void transfer_reset_vnode(struct transfers *transfers, uint16_t index);
/* Put what must survive a crash into the open batch. */
void transfer_save(struct transfers *transfers, const struct transfer *transfer);
void transfer_chunk_release(struct transfer *transfer);
/* Whose last question has this number; NULL: it is over. */
struct transfer *transfer_find(struct transfers *transfers, uint64_t request_id);
/* Delete the durable record of a vnode's transfer, in the open batch. */
void transfer_delete_record(struct transfers *transfers, uint16_t partition);

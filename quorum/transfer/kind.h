/* quorum/transfer/kind.h - the description of one kind of transfer.
 *
 * All transfers share the code that chooses a sender, merges its keys and stores the progress. That
 * code never asks why a transfer runs. Whatever differs between the kinds is a member of the struct
 * below, and each kind is one constant of that type, a *row*, in the module that begins it.
 * transfer.h lists the rows, and docs/internals/anti-entropy.md shows them as a table.
 *
 * A transfer keeps its row until it is freed. Work that has two phases has two rows: the first
 * phase ends by calling transfer_begin with the second row, as in rebuild.c.
 *
 * To add a kind, define its row. If it needs state of its own, add a member to struct transfer. If
 * it must continue after a restart, give it a number in record/transfer_reason.h, which is a change
 * of the disk format, and list it in kinds.c. */
#pragma once

#include "base/bytes.h"
#include "base/err.h"
#include "quorum/record/transfer_reason.h"
#include "quorum/transfer/receiver.h"
#include "quorum/vnode/vnode.h"

struct transfer;

/* How many transfers of this node are at work in each way. Each count has a limit. */
struct transfers_in_flight {
    unsigned copies;      /* They wait for a chunk, or merge one. */
    unsigned comparisons; /* They wait for the digests of a sender. */
};

/* How much a transfer is expected to copy, for the estimate of the remaining time. */
enum transfer_size {
    TRANSFER_SIZE_AVERAGE, /* As much as the other partitions have needed. */
    TRANSFER_SIZE_SMALL,   /* Nothing, unless its own comparison finds a difference. */
    TRANSFER_SIZE_NONE,    /* The transfer copies nothing, and the estimate leaves it out. */
};

/* A function may be NULL unless its comment says that it is required. A missing function does
 * nothing, or answers false, unless its comment names another default. */
struct transfer_kind {
    /* -- How the transfer appears to the rest of the node. */

    enum transfer_reason reason;     /* The number in the stored record and in the metrics. */
    struct transfer_effects effects; /* What the vnode may do while the transfer runs. */
    /* True if the transfer is a step of moving a partition, which `ringfort pause` can keep from
     * copying. False if it repairs the vnode, which is then shown as catching up. */
    bool is_handoff;
    bool is_counted; /* It counts in the metrics transfers_started and transfers_completed. */
    enum transfer_size size;

    /* -- The state that the kind keeps in struct transfer. It starts as all zeros. */

    void (*init)(struct transfer *transfer);
    void (*release)(struct transfer *transfer);
    /* Append the kind's part of the stored record to `out`. That part must begin with a dot set,
     * and is an empty dot set by default. Return the flags to store, in the three highest bits. */
    uint8_t (*save)(const struct transfer *transfer, struct buf *out);
    /* Read what `save` has written. Return ERR_MALFORMED if it is invalid. */
    enum err (*recover)(struct transfer *transfer, uint8_t flags, struct reader *in);

    /* -- The work. By default a transfer merges the copies of other members, as the following
     * groups describe. A kind that does something else sets `step`. */

    /* Return true if the transfer may begin with a fill (fill.h), should the vnode be empty. */
    bool (*may_fill)(const struct transfer *transfer);
    /* Do the next piece of work, and add what has begun to `in_flight`. The function may free the
     * transfer, and must end it eventually. */
    void (*step)(struct transfer *transfer, struct transfers_in_flight *in_flight);
    /* Add to `in_flight` the work that an earlier call of `step` has begun and that still runs. */
    void (*count_in_flight)(const struct transfer *transfer, struct transfers_in_flight *in_flight);

    /* -- The choice of sources (sources.h). A kind that merges requires all four functions. */

    /* Return the members that may be asked, borrowed, and set `count`. This node may be listed. */
    const uint16_t *(*sources)(const struct transfer *transfer, unsigned *count);
    /* Return how many whole copies the transfer expects to merge. */
    unsigned (*sources_needed)(const struct transfer *transfer);
    /* Rate a live source. The highest score becomes the sender, and 0 means "not needed". */
    uint64_t (*score)(const struct transfer *transfer, uint16_t member);
    /* Return true if the transfer has obtained all that it needs. */
    bool (*has_enough)(struct transfer *transfer);
    /* True if the vnode's own records are intact, and count like those of a source. */
    bool counts_own_copy;
    /* Return true if a source counts even though it could not read all of its records. */
    bool (*accepts_loss)(const struct transfer *transfer);

    /* -- The merge (receiver.h). */

    struct receiver_rules rules;
    /* Complete `role`, in which only `is_last` and `follows_all` are set. */
    void (*describe_sender)(const struct transfer *transfer, struct sender_role *role);
    /* The last source cannot read its record of `key`. Return true if the transfer must wait until
     * that record is known to be dispensable, and false if it may end without the record. */
    bool (*waits_for_unreadable)(const struct transfer *transfer, struct bytes key);
    /* Return true if the disk has space for the next response. By default, a transfer may use the
     * space that `disk-reserve` keeps free. */
    bool (*has_disk_space)(const struct transfer *transfer);

    /* -- Events. */

    /* The whole copy of `sender` is merged. The caller stores the transfer afterwards. */
    void (*on_copied)(struct transfer *transfer, uint16_t sender);
    /* `sender` has refused a request. The function stores the transfer if it needs to. */
    void (*on_refused)(struct transfer *transfer, uint16_t sender, enum refuse_reason reason);
    /* The merge has met a local record that it cannot read. The function must discard that record
     * and replace the transfer. It is required if the kind merges and `effects.is_untrusted`. */
    void (*on_unreadable)(struct transfer *transfer);
    /* The partition has other replicas now. The function may free the transfer. */
    void (*on_new_replicas)(struct transfer *transfer);

    /* -- The end (finish.h). */

    /* Return true if the transfer obtains all that a join would, so that none has to follow. */
    bool (*completes_join)(const struct transfer *transfer);
    /* Return true if the node may have lost its log of votes together with the records. */
    bool (*has_lost_votes)(const struct transfer *transfer);
    /* The transfer has enough, and all merged keys are durable. Return true to let it end, which is
     * the default. Return false after replacing it by another transfer. */
    bool (*prepare_end)(struct transfer *transfer);
    /* The transfer ends, and is freed after the call. */
    void (*on_end)(struct transfer *transfer);
};

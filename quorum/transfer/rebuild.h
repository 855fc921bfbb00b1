/* quorum/transfer/rebuild.h - rebuilds a corrupt vnode from the other replicas.
 *
 *   ready ---> push phase (KIND_PUSH) ---> merge (KIND_CORRUPTION) ---> ready
 *     ^            |
 *     +------------+ another replica is down or is being rebuilt
 *
 * The dot set of a corrupt vnode lists writes whose records are missing or wrong. Suppose that n1
 * has lost the version (n2,5) of `k`. If n2 sent it again, n1 would find the dot in its dot set,
 * conclude that the version was replaced, and drop it. So n1 must discard its dot set before it
 * merges. But n1 may also hold writes that no other replica has, and only its dot set and log know
 * what those writes have replaced.
 *
 * The rebuild therefore begins with a push phase (push.h), in which the vnode sends the other
 * replicas the logged writes that they lack. It then discards its dot set, its log and its
 * unreadable records, and merges as many whole copies as after a data loss. In both phases it
 * counts toward no quorum and coordinates nothing. model/partition_model.py is the specification.
 *
 * If only this vnode had a write, and the record is unreadable, the write is lost. No other node
 * has acknowledged it. Its dot does not return to the dot set, or the replicas would differ
 * forever. The dot is not issued again either, because the vnode keeps its counter.
 *
 * A vnode with records in a corrupt table file has a drop phase (KIND_DROP) in place of the push
 * phase, because the other replicas have proved that they have its writes (scrub/set_aside.h). It
 * drops all its records, waits for the node's restart, and drops them again, now with compaction.
 * It is then filled (fill.h), and merges. The phase is stored. */
#pragma once

#include "base/bytes.h"
#include "base/map.h"
#include "quorum/record/dotset.h"

struct transfer_kind;
struct transfers;

/* The keys whose records a corrupt vnode has lost. */
struct lost_keys {
    struct map hashes; /* Of the keys of the records that it has discarded. Values are unused. */
    bool is_complete;  /* False if any other key may be lost too, as after a silent loss. */
};

/* The state of a rebuild after its push phase. Only rebuild.c uses it. */
struct rebuild_state {
    /* The dots that all replicas had when the vnode discarded its dot set. They return to the dot
     * set when the rebuild ends, and are stored until then. */
    struct dotset common_dots;
    struct lost_keys lost;
    bool awaits_restart; /* The drop phase has begun in this process. */
    bool is_dropped;     /* It has ended in this process, so a fill may follow. */
    bool has_lost_data;  /* A rebuild after a data loss follows the drop phase. */
};

extern const struct transfer_kind KIND_CORRUPTION;

/* Begin to rebuild a vnode. The other replicas must have agreed not to rebuild theirs meanwhile
 * (scrub/compare.h). */
void rebuild_begin(struct transfers *transfers, uint16_t partition);
/* Begin the drop phase of a vnode, which must take requests and not be rebuilt after a data loss.
 * The other replicas must have agreed as for rebuild_begin, and the node must restart later. */
void rebuild_begin_with_drop(struct transfers *transfers, uint16_t partition);
/* If the vnode is in a drop phase, let KIND_DATA_LOSS follow it, and return true. */
bool rebuild_defers_data_loss(struct transfers *transfers, uint16_t partition);

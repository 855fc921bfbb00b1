/* quorum/round/sloppy.h - sloppy quorum, the first half of hinted handoff: stores hints on
 * fallbacks in place of unreachable replicas.
 *
 * Dynamo, section 4.6. A hint goes to the first live fallback (ring/membership/fallbacks.h). A
 * replica counts towards W once, by its own acknowledgement or by that of its fallback. Only writes
 * that are not linearizable use a sloppy quorum.
 *
 * For example, n1 coordinates a write with W = 2 while the replicas n2 and n3 are down. It sends
 * one hint to the fallback n4 and one to n5, and replies when either is durable
 * (hints/hint_store.h). When n2 returns, n4 sends it the write, and then deletes the hint
 * (hints/hint_replay.h).
 *
 * A hint is sent only after the write is durable locally. The coordinator's dot set then contains
 * the write, so tombstone GC waits for it, and a late hint cannot restore a deleted key
 * (model/hint_model.py). vnode/hint_wait.h takes over if that dot set is lost.
 *
 * Every missing replica gets a hint, but a hint that the quorum does not need is marked as spare. A
 * fallback may decline it (hints/hint_store.h), and is asked again if the hint becomes needed. */
#pragma once

#include "quorum/env/pending.h"
#include "quorum/record/replicas.h"
#include "quorum/record/tally.h"

struct group_commit;

/* The hints of one write. */
struct sloppy {
    /* The hints have an id of their own, which the owner adds to the table. After a change of the
     * placement, one member may acknowledge both a hint and the write. */
    struct pending_request pending;
    struct group_commit *commit;
    const struct message *write;
    uint64_t sequence;                       /* The batch that holds the write. */
    uint32_t hinted;                         /* Replica mask: a hint for the replica is durable. */
    uint32_t offered;                        /* Bit k: fallback k was sent a hint. */
    uint32_t declined;                       /* Bit k: it has no room for a spare one. */
    uint16_t fallbacks[QUORUM_REPLICAS_MAX]; /* The member that stores the hint for replica i. */
};

/* Return the number of live fallbacks with disk space for a write, which may be `small`. */
unsigned sloppy_usable_fallbacks(const struct env *env, uint16_t partition, bool small);
/* Initialize without hints. `write` is a replicated write in batch `sequence`, and is borrowed. */
void sloppy_init(struct sloppy *sloppy, struct group_commit *commit, const struct message *write,
                 uint64_t sequence);
/* Send a hint for each replica in the mask `missing` that has no live fallback yet. The write needs
 * the quorum `need`, and expects acknowledgements from the replicas in the mask `able`. */
void sloppy_send(struct sloppy *sloppy, uint32_t missing, struct tally need, uint32_t able);
/* Record that member `from` has refused its hint, or has stored it durably if `refusal` is 0. */
void sloppy_on_response(struct sloppy *sloppy, uint16_t from, enum refuse_reason refusal);
/* Let `member` be sent its hint again, because the hint may have been lost. The member's
 * acknowledgement is discarded too if it has `lost_data`. */
void sloppy_forget(struct sloppy *sloppy, uint16_t member, bool lost_data);
/* Translate the hints from the placement `before` to the current one. */
void sloppy_on_epoch(struct sloppy *sloppy, const struct replica_list *before);

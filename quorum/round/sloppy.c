/* quorum/round/sloppy.c - sloppy quorum, the first half of hinted handoff: stores hints on
 * fallbacks in place of unreachable replicas. */
#include "quorum/round/sloppy.h"

#include "base/mutant.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/placement.h"
#include "quorum/record/message.h"
#include "quorum/vnode/group_commit.h"

#include <string.h>

/* A former replica can be its own partition's fallback. */
static bool is_usable(const struct env *env, uint16_t fallback)
{
    return fallback != env->options.self && member_is_live(env, fallback);
}

unsigned sloppy_usable_fallbacks(const struct env *env, uint16_t partition, bool small)
{
    const struct replica_sets *sets = &env->replica_sets[partition];
    unsigned count = 0;

    for (unsigned k = 0; k < sets->fallbacks_count; k++) {
        count +=
            is_usable(env, sets->fallbacks[k]) && disk_space_at(env, sets->fallbacks[k], small);
    }
    return count;
}

void sloppy_init(struct sloppy *sloppy, struct group_commit *commit, const struct message *write,
                 uint64_t sequence)
{
    ASSERT(write->type == MESSAGE_WRITE);
    *sloppy = (struct sloppy){.commit = commit, .write = write, .sequence = sequence};
    for (unsigned i = 0; i < QUORUM_REPLICAS_MAX; i++) {
        sloppy->fallbacks[i] = QUORUM_MEMBER_NONE;
    }
}

/* Return the replica for which `member` stores the hint, or -1. */
static int replica_of_fallback(const struct sloppy *sloppy, uint16_t member)
{
    for (int i = 0; i < QUORUM_REPLICAS_MAX; i++) {
        if (sloppy->fallbacks[i] == member) {
            return i;
        }
    }
    return -1;
}

static void send_hint(struct sloppy *sloppy, unsigned replica, bool is_spare)
{
    const struct message *original = sloppy->write;
    const struct message hint = {
        .type = MESSAGE_HINT,
        .partition = original->partition,
        .request = sloppy->pending.id,
        .key = original->key,
        .hint =
            {
                .versions = original->write.versions,
                .versions_count = 1,
                .replaced = original->write.replaced,
                .replaced_count = original->write.replaced_count,
                .beside = original->write.beside,
                .beside_count = original->write.beside_count,
                .target = sloppy->commit->env->replicas[original->partition].members[replica],
                .is_spare = is_spare,
            },
    };

    ASSERT(hint.request != 0);
    send_when_durable(sloppy->commit, sloppy->fallbacks[replica], &hint,
                      MUTANT(hint_before_durable) ? 0 : sloppy->sequence);
}

/* Send the hint to the first live fallback that has not been sent one. A fallback gets only one
 * attempt, because the hint itself may be what overflows its queue. If none is left, the earlier
 * fallback may still respond. Return true if the hint was sent. */
static bool try_next_fallback(struct sloppy *sloppy, unsigned replica, bool is_spare)
{
    const struct env *env = sloppy->commit->env;
    const struct replica_sets *sets = &env->replica_sets[sloppy->write->partition];
    uint32_t tried = is_spare ? sloppy->offered : sloppy->offered & ~sloppy->declined;

    for (unsigned k = 0; k < sets->fallbacks_count; k++) {
        if (is_usable(env, sets->fallbacks[k]) && !mask_has(tried, k) &&
            replica_of_fallback(sloppy, sets->fallbacks[k]) < 0) {
            sloppy->fallbacks[replica] = sets->fallbacks[k];
            mask_add(&sloppy->offered, k);
            mask_remove(&sloppy->declined, k);
            send_hint(sloppy, replica, is_spare);
            return true;
        }
    }
    return false;
}

void sloppy_send(struct sloppy *sloppy, uint32_t missing, struct tally need, uint32_t able)
{
    uint32_t covered = sloppy->hinted; /* The replicas whose hint is stored, or on its way. */

    ASSERT(missing >> QUORUM_REPLICAS_MAX == 0);
    for (unsigned i = 0; i < QUORUM_REPLICAS_MAX; i++) {
        uint16_t fallback = sloppy->fallbacks[i];
        if (fallback != QUORUM_MEMBER_NONE && member_is_live(sloppy->commit->env, fallback)) {
            mask_add(&covered, i);
        }
    }
    for (unsigned i = 0; i < QUORUM_REPLICAS_MAX; i++) {
        if (mask_has(missing & ~covered, i) &&
            try_next_fallback(sloppy, i, tally_is_met(need, able | covered))) {
            mask_add(&covered, i);
        }
    }
}

/* Return the mask that has only the position of `member` among the fallbacks, or 0. */
static uint32_t fallback_bit(const struct sloppy *sloppy, uint16_t member)
{
    const struct replica_sets *sets = &sloppy->commit->env->replica_sets[sloppy->write->partition];

    for (unsigned k = 0; k < sets->fallbacks_count; k++) {
        if (sets->fallbacks[k] == member) {
            return mask_of(k);
        }
    }
    return 0;
}

void sloppy_on_response(struct sloppy *sloppy, uint16_t from, enum refuse_reason refusal)
{
    int replica = replica_of_fallback(sloppy, from);

    if (replica >= 0 && refusal == 0) {
        mask_add(&sloppy->hinted, (unsigned)replica);
    } else if (replica >= 0) {
        sloppy->fallbacks[replica] = QUORUM_MEMBER_NONE;
    }
    if (refusal == REFUSE_SPARE) {
        sloppy->declined |= fallback_bit(sloppy, from);
    }
}

void sloppy_forget(struct sloppy *sloppy, uint16_t member, bool lost_data)
{
    int replica = replica_of_fallback(sloppy, member);

    sloppy->offered &= ~fallback_bit(sloppy, member);
    if (replica >= 0 && (lost_data || !mask_has(sloppy->hinted, (unsigned)replica))) {
        mask_remove(&sloppy->hinted, (unsigned)replica);
        sloppy->fallbacks[replica] = QUORUM_MEMBER_NONE;
    }
}

/* A fallback that has become a replica loses its hint's acknowledgement, because one disk must not
 * count twice. */
void sloppy_on_epoch(struct sloppy *sloppy, const struct replica_list *before)
{
    const struct env *env = sloppy->commit->env;
    uint16_t partition = sloppy->write->partition, fallbacks[QUORUM_REPLICAS_MAX];

    memcpy(fallbacks, sloppy->fallbacks, sizeof(fallbacks));
    sloppy->hinted = tally_translate(sloppy->hinted, before, &env->replicas[partition]);
    sloppy->offered = sloppy->declined = 0;
    for (unsigned i = 0; i < QUORUM_REPLICAS_MAX; i++) {
        sloppy->fallbacks[i] = QUORUM_MEMBER_NONE;
    }
    for (unsigned i = 0; i < before->count; i++) {
        int replica = replica_index(env, partition, before->members[i]);
        if (replica >= 0 && replica_index(env, partition, fallbacks[i]) < 0) {
            sloppy->fallbacks[replica] = fallbacks[i];
        } else if (replica >= 0) {
            mask_remove(&sloppy->hinted, (unsigned)replica);
        }
    }
}

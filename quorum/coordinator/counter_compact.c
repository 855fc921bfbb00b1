/* quorum/coordinator/counter_compact.c - one counter of a node, instead of one for each of its
 * unclean starts.
 *
 * A node that starts anew after an unclean stop counts on under a new actor, since the last sum of
 * the earlier one may be known to others only. So a key that goes on being counted would grow with
 * each such start. The earlier counters are folded into the present one (model/partition_model.py,
 * fold) when all owners have answered and hold the same last sum of each, some seconds after
 * members were last seen to come or go: what an earlier life had sent has arrived by then, or is
 * lost with its connection. Only their own node folds them: two that did it would count twice. The
 * new one has the highest rank of theirs; having been asked, every owner ranks what it writes from
 * now on above that, so what would have ended one of them ends the new one.
 *
 * What goes on from the new counter has the earlier ones in its sum, and whoever gets it may never
 * get the fold itself: a connection closes, then we lose power. So until every owner is known to
 * have the fold, what goes on from it replaces the earlier counters as well. That is remembered by
 * this process alone: the record QUORUM_COMPACTION_RECORD tells the next one to count under a new
 * actor, which goes on from nothing. */
#include "quorum/coordinator/counter_compact.h"

#include "base/mutant.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/request.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/record/meta.h"
#include "quorum/vnode/commit.h"
#include "quorum/vnode/orphan_set.h"
#include "quorum/vnode/vnodes.h"

#include <string.h>

enum { COMPACTIONS_MAX = 1024 };

/* A fold that some owner may lack. */
struct counter_compaction {
    struct counter_compaction *next;
    uint16_t partition;
    struct dot dot; /* Its own, */
    uint32_t replaced_count;
    struct dot *replaced; /* and those of the earlier counters. */
    size_t key_size;
    uint8_t key[];
};

static void compaction_free(struct coordinator *coordinator, struct counter_compaction **at)
{
    struct counter_compaction *compaction = *at;

    *at = compaction->next;
    coordinator->compactions_count--;
    mem_free(compaction->replaced);
    mem_free(compaction);
}

void counter_compact_release(struct coordinator *coordinator)
{
    while (coordinator->compactions != NULL) {
        compaction_free(coordinator, &coordinator->compactions);
    }
}

static bool is_on_all_replicas(const struct coordinator *coordinator,
                               const struct counter_compaction *compaction)
{
    const struct vnode *partition = &coordinator->vnodes->partitions[compaction->partition];
    unsigned count;
    const uint16_t *owners = replicas_of(coordinator->env, compaction->partition, &count);

    for (unsigned i = 0; i < count; i++) {
        if (owners[i] != coordinator->env->options.self &&
            (!partition->report_valid[i] || !dotset_has(&partition->reports[i], compaction->dot))) {
            return false;
        }
    }
    return true;
}

void counter_compact_prune(struct coordinator *coordinator)
{
    if (coordinator->compactions == NULL) {
        return;
    }
    for (struct counter_compaction **at = &coordinator->compactions; *at != NULL;) {
        if (is_on_all_replicas(coordinator, *at)) {
            compaction_free(coordinator, at);
        } else {
            at = &(*at)->next;
        }
    }
    if (coordinator->compactions == NULL) {
        commit_put_meta(coordinator->commit, BYTES_LITERAL(QUORUM_COMPACTION_RECORD), NULL);
    }
}

void counter_compact_record(struct coordinator *coordinator, const struct request *request,
                            struct dot dot)
{
    const struct counter_update *counted = request->counter.counted;
    struct counter_compaction *compaction =
        mem_alloc_zero(1, sizeof(*compaction) + request->op.key.size);

    if (coordinator->compactions == NULL) {
        const struct bytes yes = BYTES_LITERAL("1");
        commit_put_meta(coordinator->commit, BYTES_LITERAL(QUORUM_COMPACTION_RECORD), &yes);
    }
    compaction->next = coordinator->compactions;
    compaction->partition = request->partition;
    compaction->dot = dot;
    compaction->replaced = mem_alloc_zero(counted->own_count, sizeof(compaction->replaced[0]));
    memcpy(compaction->replaced, counted->own,
           counted->own_count * sizeof(compaction->replaced[0]));
    compaction->replaced_count = counted->own_count;
    compaction->key_size = request->op.key.size;
    memcpy(compaction->key, request->op.key.data, compaction->key_size);
    coordinator->compactions = compaction;
    coordinator->compactions_count++;
}

const struct dot *counter_compact_replaced(struct coordinator *coordinator, struct request *request,
                                           uint32_t *count)
{
    const struct counter_update *counted = request->counter.counted;
    const struct dot *replaced = counted->own;

    *count = counted->own_count;
    if (counted->own_count == 0 || MUTANT(compacted_dots_dropped)) {
        return replaced;
    }
    for (const struct counter_compaction *compaction = coordinator->compactions; compaction != NULL;
         compaction = compaction->next) {
        if (!bytes_equal((struct bytes){compaction->key, compaction->key_size}, request->op.key)) {
            continue;
        }
        struct dot *more =
            ARENA_ARRAY(&request->arena, struct dot, *count + compaction->replaced_count);
        memcpy(more, replaced, *count * sizeof(more[0]));
        for (uint32_t i = 0; i < compaction->replaced_count; i++) {
            bool there = false;
            for (uint32_t j = 0; j < *count; j++) {
                there = there || dot_equal(more[j], compaction->replaced[i]);
            }
            if (!there) {
                more[(*count)++] = compaction->replaced[i];
            }
        }
        replaced = more;
    }
    return replaced;
}

/* Every other owner has answered, and holds it. */
static bool all_replicas_hold(const struct request *request, struct dot dot)
{
    for (unsigned i = 0; i < request->replicas_count; i++) {
        bool reported = false;
        if (i != request->self &&
            (!request->query.responses[i].answered ||
             response_status(&request->query.responses[i], dot, &reported) != DOT_HELD)) {
            return false;
        }
    }
    return true;
}

bool counter_compact_prepare(struct coordinator *coordinator, struct request *request,
                             const struct merged *merged)
{
    struct env *env = coordinator->env;
    const struct replica_list *holders = &env->replicas[request->partition];
    struct counter_update *counted = arena_alloc_zero(&request->arena, sizeof(*counted));
    uint64_t actor = env->options.actor;

    counter_compact_prune(coordinator);
    if (!orphan_set_is_quiet(coordinator->orphans) ||
        coordinator->compactions_count == COMPACTIONS_MAX || holders->old != 0 ||
        env->replica_sets[request->partition].leaving_count > 0 ||
        !object_compact_counters(&merged->object, actor, request->wall_ms, &request->arena,
                                 counted) ||
        !disk_space_here(env, false)) {
        return false;
    }
    for (uint32_t i = 0; i < counted->own_count; i++) {
        if (counted->own[i].actor != actor && !all_replicas_hold(request, counted->own[i]) &&
            !MUTANT(counter_compacted_early)) {
            return false;
        }
    }
    request->counter.counted = counted;
    request->counter.compacts = true;
    request->op.kind = OP_INCREMENT; /* By nothing. */
    env->stats.counters_compacted++;
    return true;
}

/* quorum/coordinator/counter_compact.c - merges the counters that this node wrote under earlier
 * actors.
 *
 * A compaction requires that all replicas hold the same last sum of each old actor, and that
 * membership has been stable for some seconds, so that no write of an old actor is still in flight.
 * Only the node that wrote the counters compacts them, because two compactions would count them
 * twice. The new counter takes the highest timestamp of the old ones. Every replica has been
 * queried and will use higher timestamps, so a write that would have replaced an old counter also
 * replaces the new one.
 *
 * Later increments include the old sums, and can reach a replica that has missed the compaction.
 * They therefore replace the old counters too, until every replica has the compaction. That list is
 * kept in memory only. While it is not empty, QUORUM_COMPACTION_RECORD makes the next process start
 * with a new actor. */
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

/* A compaction that some replica may lack. */
struct counter_compaction {
    struct counter_compaction *next;
    uint16_t partition;
    struct dot dot; /* The new counter. */
    uint32_t replaced_count;
    struct dot *replaced; /* The old counters. Owned. */
    size_t key_size;
    uint8_t key[];
};

static void compaction_free(struct coordinator *coordinator, struct counter_compaction **link)
{
    struct counter_compaction *compaction = *link;

    ASSERT(coordinator->compactions_count > 0);
    *link = compaction->next;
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
    const uint16_t *replicas = replicas_of(coordinator->env, compaction->partition, &count);

    for (unsigned i = 0; i < count; i++) {
        if (replicas[i] != coordinator->env->options.self &&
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
    for (struct counter_compaction **link = &coordinator->compactions; *link != NULL;) {
        if (is_on_all_replicas(coordinator, *link)) {
            compaction_free(coordinator, link);
        } else {
            link = &(*link)->next;
        }
    }
    if (coordinator->compactions == NULL) {
        ASSERT(coordinator->compactions_count == 0);
        commit_put_meta(coordinator->commit, BYTES_LITERAL(QUORUM_COMPACTION_RECORD), NULL);
    }
}

void counter_compact_record(struct coordinator *coordinator, const struct request *request,
                            struct dot dot)
{
    const struct counter_update *counted = request->counter.counted;
    struct counter_compaction *compaction =
        mem_alloc_zero(1, sizeof(*compaction) + request->op.key.size);

    ASSERT(coordinator->compactions_count < COMPACTIONS_MAX);
    ASSERT(counted->own_count > 0);
    if (coordinator->compactions == NULL) {
        const struct bytes present = BYTES_LITERAL("1");
        commit_put_meta(coordinator->commit, BYTES_LITERAL(QUORUM_COMPACTION_RECORD), &present);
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

    ASSERT(request->op.kind == OP_INCREMENT);
    *count = counted->own_count;
    if (counted->own_count == 0 || MUTANT(compacted_dots_dropped)) {
        return replaced;
    }
    for (const struct counter_compaction *compaction = coordinator->compactions; compaction != NULL;
         compaction = compaction->next) {
        if (!bytes_equal((struct bytes){compaction->key, compaction->key_size}, request->op.key)) {
            continue;
        }
        struct dot *combined =
            ARENA_ARRAY(&request->arena, struct dot, *count + compaction->replaced_count);
        memcpy(combined, replaced, *count * sizeof(combined[0]));
        for (uint32_t i = 0; i < compaction->replaced_count; i++) {
            bool listed = false;
            for (uint32_t j = 0; j < *count; j++) {
                listed = listed || dot_equal(combined[j], compaction->replaced[i]);
            }
            if (!listed) {
                combined[(*count)++] = compaction->replaced[i];
            }
        }
        replaced = combined;
    }
    return replaced;
}

/* Return true if every other replica has responded that it holds `dot`. */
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
    const struct replica_list *replicas = &env->replicas[request->partition];
    struct counter_update *counted = arena_alloc_zero(&request->arena, sizeof(*counted));
    uint64_t actor = env->options.actor;

    ASSERT(request_queries_all(request));
    counter_compact_prune(coordinator);
    if (!orphan_set_is_quiet(coordinator->orphans) ||
        coordinator->compactions_count == COMPACTIONS_MAX || replicas->old != 0 ||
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
    request->op.kind = OP_INCREMENT; /* The amount is zero. */
    env->stats.counters_compacted++;
    return true;
}

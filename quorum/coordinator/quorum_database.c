/* quorum/coordinator/quorum_database.c - the operations that only a `quorum` database needs:
 * convergent counters, TTL updates and eviction. */
#include "quorum/coordinator/quorum_database.h"

#include "base/mutant.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/edit.h"
#include "quorum/coordinator/operation.h"
#include "quorum/coordinator/request.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/env/placement.h"
#include "quorum/record/meta.h"
#include "quorum/record/sibling.h"
#include "quorum/round/messages.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/orphan_set.h"
#include "quorum/vnode/range_tombstone.h"
#include "quorum/vnode/sweep_schedule.h"
#include "quorum/vnode/vnodes.h"

#include <string.h>

/* -- Counter compaction: merges the counters that this node wrote under earlier actors.
 *
 * After an unclean stop a node counts under a new actor, because only other replicas may know the
 * last sum of the old one. Without compaction, a counter key would grow with every such restart.
 * model/partition_model.py is the specification.
 *
 * A compaction requires that all replicas hold the same last sum of each old actor, and that
 * membership has been stable for some seconds, so that no write of an old actor is still in flight.
 * Only the node that wrote the counters compacts them, because two compactions would count them
 * twice. The new counter takes the highest timestamp of the old ones. Every replica has been
 * queried and will use higher timestamps, so a write that would have replaced an old counter also
 * replaces the new one. Expiry is judged at the end of the query, because a sum that has expired
 * meanwhile must not get the timestamp of a later increment.
 *
 * Later increments include the old sums, and can reach a replica that has missed the compaction.
 * They therefore replace the old counters too, until every replica has the compaction. That list is
 * kept in memory only. While it is not empty, QUORUM_COMPACTION_RECORD makes the next process start
 * with a new actor. */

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
        group_commit_put_meta(coordinator->commit, BYTES_LITERAL(QUORUM_COMPACTION_RECORD), NULL);
    }
}

/* Remember the dots that the compaction `dot` replaces, until every replica has applied it. */
static void counter_compact_record(struct coordinator *coordinator, const struct request *request,
                                   struct dot dot)
{
    const struct counter_update *counted = request->counter.counted;
    struct counter_compaction *compaction =
        mem_alloc_zero(1, sizeof(*compaction) + request->op.key.size);

    ASSERT(coordinator->compactions_count < COMPACTIONS_MAX);
    ASSERT(counted->own_count > 0);
    if (coordinator->compactions == NULL) {
        const struct bytes present = BYTES_LITERAL("1");
        group_commit_put_meta(coordinator->commit, BYTES_LITERAL(QUORUM_COMPACTION_RECORD),
                              &present);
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

/* Return the dots that an increment replaces, and set `count`: this node's counters, and those of
 * any compaction that a replica may still lack. The array is in the request's arena. */
static const struct dot *counter_compact_replaced(struct coordinator *coordinator,
                                                  struct request *request, uint32_t *count)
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
    for (unsigned i = 0; i < request->round.replicas_count; i++) {
        bool reported = false;
        if (i != request->round.self &&
            (!request->round.responses.slots[i].answered ||
             response_status(&request->round.responses.slots[i], dot, &reported) != DOT_HELD)) {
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
        !object_compact_counters(&merged->object, actor, env->now.wall_ms, &request->arena,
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

/* -- INCR and related commands, and the active expiry of counters.
 *
 * Each node keeps its own running sum as a version of the key, and the value is the total.
 * record/counter.h has the rules. */

static struct dot next_dot(struct coordinator *coordinator, const struct request *request)
{
    return vnode_next_dot(&coordinator->vnodes->partitions[request->partition],
                          coordinator->env->options.actor);
}

/* The `decide` step of an increment: compute this node's new sum and the new total. Nothing is
 * written, and the outcome gives the reason, if the value is not a number or would overflow. */
static enum decision increment_decide(struct coordinator *coordinator, struct request *request,
                                      const struct query_result *found)
{
    static const enum outcome OUTCOMES[] = {
        [NUMBER_OK] = OUTCOME_DONE,
        [NUMBER_NOT_INTEGER] = OUTCOME_NOT_INTEGER,
        [NUMBER_OVERFLOW] = OUTCOME_OVERFLOW,
        [NUMBER_NOT_FLOAT] = OUTCOME_NOT_FLOAT,
        [NUMBER_NOT_FINITE] = OUTCOME_NOT_FINITE,
    };
    const struct increment increment = {
        .amount = request->op.value,
        .is_float = request->op.is_float,
        .actor = coordinator->env->options.actor,
        .wall_ms = request->wall_ms,
    };
    struct counter_update *counted = arena_alloc_zero(&request->arena, sizeof(*counted));

    ASSERT(request->op.kind == OP_INCREMENT);
    put_report_previous(coordinator, request, found);
    enum number_error error =
        object_increment(&found->merged.object, &increment, &request->arena, counted);
    request->outcome = OUTCOMES[error];
    request->counter.counted = counted;
    request->result.value = counted->value;
    return error == NUMBER_OK ? DECISION_WRITE : DECISION_REPLY;
}

/* The `build` step of an increment: a counter that replaces this node's earlier ones. */
static struct new_version increment_build(struct coordinator *coordinator, struct request *request,
                                          const struct query_result *found)
{
    const struct counter_update *counted = request->counter.counted;

    ASSERT(counted != NULL); /* The decision has computed it. */
    struct new_version write = {
        .version = {
            .dot = next_dot(coordinator, request),
            .kind = VERSION_COUNTER,
            .flags = counted->compacted ? VERSION_COMPACTED : 0,
            .expiry_ms = counted->expiry_ms,
            .payload = counted->sum,
            .payload_size = counted->sum.size,
            .timestamp = counted->timestamp != 0
                             ? counted->timestamp
                             : hlc_next(coordinator->env, found->merged.timestamp_max),
        }};
    write.replaced = counter_compact_replaced(coordinator, request, &write.replaced_count);
    if (request->counter.compacts) {
        counter_compact_record(coordinator, request, write.version.dot);
    }
    return write;
}

static bool write_replaces(const struct message_write *write, struct dot dot)
{
    for (uint32_t i = 0; i < write->replaced_count; i++) {
        if (dot_equal(write->replaced[i], dot)) {
            return true;
        }
    }
    return false;
}

/* A replica that missed a counter compaction still holds the compacted counters. It would count
 * them twice beside the attached sum, so the write replaces them. Return how many were added. */
static uint32_t replace_obsolete_counters(struct request *request, const struct merged *merged,
                                          const struct object *local)
{
    struct message_write *write = &request->write.message->write;
    uint32_t count = write->replaced_count;
    struct dot *dots = ARENA_ARRAY(&request->arena, struct dot, count + merged->obsolete_count + 1);

    if (count > 0) {
        memcpy(dots, write->replaced, count * sizeof(dots[0]));
    }
    for (uint32_t i = 0; i < merged->obsolete_count; i++) {
        const struct version *version =
            round_find_version(&request->round, local, merged->obsolete[i]);
        if (version != NULL && version->kind == VERSION_COUNTER &&
            !write_replaces(write, merged->obsolete[i])) {
            dots[count++] = merged->obsolete[i];
        }
    }
    uint32_t added = count - write->replaced_count;
    write->replaced = dots;
    write->replaced_count = count;
    return added;
}

/* The `amend` step of an increment. The reply includes the sums of other nodes, so W replicas must
 * hold those too. Unless they already do, the other versions are added as a read repair. */
static void increment_amend(struct coordinator *coordinator, struct request *request,
                            const struct query_result *found, struct object *updated)
{
    const struct merged *merged = &found->merged;
    struct message_write *write = &request->write.message->write;

    ASSERT(write->versions_count == 1);
    ASSERT(request_wants_payloads(request)); /* The attached versions must carry their values. */
    if (merged->same && request_has_w_responders(request)) {
        return;
    }
    struct version *versions =
        ARENA_ARRAY(&request->arena, struct version, merged->object.versions_count + 1);
    versions[0] = write->versions[0];
    write->versions = versions;
    for (uint32_t i = 0; i < merged->object.versions_count; i++) {
        struct version version = merged->object.versions[i];
        if (!write_replaces(write, version.dot)) {
            version.payload = arena_copy_bytes(&request->arena, version.payload);
            versions[write->versions_count++] = version;
        }
    }
    uint32_t added = replace_obsolete_counters(request, merged, updated);
    (void)vnode_repair(&coordinator->vnodes->partitions[request->partition], updated, versions + 1,
                       write->versions_count - 1, write->replaced + write->replaced_count - added,
                       added, &coordinator->env->step);
}

/* -- Active expiry. */

/* Return true if the key has expired causal values, and the request has asked all replicas. */
static bool ends_siblings(const struct env *env, const struct request *request,
                          const struct object *object, int64_t wall_ms)
{
    return request->op.r == ROUND_ALL_REPLICAS && object_awaits_all_replicas(env, object, wall_ms);
}

/* Return true if the key has expired versions that a replica must not delete by itself. */
static bool has_expired(const struct env *env, const struct request *request,
                        const struct object *object, int64_t wall_ms)
{
    return object_has_hidden(object, wall_ms) || ends_siblings(env, request, object, wall_ms);
}

/* The `decide` step of active expiry. Nothing is written unless the key has expired versions, or
 * the tombstone of a flush that was lost. */
static enum decision increment_decide_expiry(struct coordinator *coordinator,
                                             struct request *request,
                                             const struct query_result *found)
{
    ASSERT(request->op.kind == OP_DELETE_EXPIRED);
    put_report_previous(coordinator, request, found);
    const struct object *object = &found->merged.object;
    int64_t wall_ms = object_expired_ms(coordinator->env, object);
    if (has_expired(coordinator->env, request, object, wall_ms)) {
        /* If only a mark is left, the value has been replaced, so no event is due. */
        request->result.found |=
            object_winner(object, 0) == NULL && !object_has_hidden(object, wall_ms);
        return DECISION_WRITE;
    }
    if (range_tombstone_find_stranded(coordinator->vnodes, request->op.key, object) == NULL) {
        return DECISION_REPLY;
    }
    request->result.found = true; /* Nothing has expired, so no event is due. */
    return DECISION_WRITE;
}

static bool is_expired(const struct object *object, const struct version *version, int64_t wall_ms)
{
    if (version->kind == VERSION_COUNTER) {
        return counter_is_hidden(object, version, wall_ms);
    }
    if (version->kind == VERSION_COUNTER_TTL) {
        return counter_ttl_has_expired(object, version, wall_ms);
    }
    return version_is_gone(version, wall_ms) && (version->flags & VERSION_CAUSAL) == 0 &&
           version->kind != VERSION_CONVERGENT;
}

/* Return a tombstone that ranks directly above `version`, like a TTL update of it. Any later write
 * therefore wins over the tombstone. */
static struct version tombstone_above(const struct version *version, struct dot dot)
{
    return (struct version){
        .dot = dot,
        .kind = VERSION_TOMBSTONE,
        .flags = VERSION_HAS_ORIGIN,
        .timestamp = version->timestamp,
        .origin = version_origin(version),
        .revision = version->revision + 1,
    };
}

/* The `build` step of active expiry: a tombstone that replaces the expired versions, or that
 * outranks the tombstone of a lost flush. */
static struct new_version increment_build_expiry(struct coordinator *coordinator,
                                                 struct request *request,
                                                 const struct query_result *found)
{
    const struct object *object = &found->merged.object;
    struct dot *replaced = ARENA_ARRAY(&request->arena, struct dot, object->versions_count);
    struct new_version write = {.replaced = replaced};
    int64_t wall_ms = object_expired_ms(coordinator->env, object);
    const struct version *newest = NULL;

    if (!has_expired(coordinator->env, request, object, wall_ms)) {
        write.version = tombstone_above(
            range_tombstone_find_stranded(coordinator->vnodes, request->op.key, object),
            next_dot(coordinator, request));
        return write;
    }
    bool has_dead = ends_siblings(coordinator->env, request, object, wall_ms);
    struct rank floor = {0};
    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if (is_expired(object, version, wall_ms) ||
            (has_dead && sibling_is_dead(object, version, wall_ms))) {
            if (newest == NULL || version_compare_rank(version, newest) > 0) {
                newest = version;
            }
            floor = rank_max(floor, version_floor(version));
            if ((version->flags & VERSION_IMPLIED) == 0 || !has_dead) {
                replaced[write.replaced_count++] = version->dot;
            }
        }
    }
    ASSERT(newest != NULL); /* increment_decide_expiry has found one. */
    write.version = tombstone_above(newest, next_dot(coordinator, request));
    if ((has_dead || object_has_floor(object)) && !MUTANT(expiry_removes_siblings)) {
        version_set_floor(&write.version, floor); /* Older siblings stay. */
    }
    return write;
}

static int64_t unannounced_ms(const struct env *env, const struct query_result *found)
{
    const struct object *object = &found->merged.object;

    return sibling_unannounced_ms(object, object_expired_ms(env, object));
}

/* The `decide` step of the announcement that a sibling has expired. */
static enum decision announce_decide(struct coordinator *coordinator, struct request *request,
                                     const struct query_result *found)
{
    request->result.found = true; /* The key remains, so no event is due. */
    return unannounced_ms(coordinator->env, found) != 0 ? DECISION_WRITE : DECISION_REPLY;
}

/* The `build` step: a tombstone that names nothing and has no floor. It ranks directly above the
 * key's versions, so none of them drops it, and it outranks no later write. */
static struct new_version announce_build(struct coordinator *coordinator, struct request *request,
                                         const struct query_result *found)
{
    struct version version =
        tombstone_above(object_top(&found->merged.object), next_dot(coordinator, request));

    version_set_floor(&version, (struct rank){0});
    version.revision = MAX(version.revision, (uint64_t)unannounced_ms(coordinator->env, found));
    return (struct new_version){.version = version};
}

/* -- Eviction (keyspace/eviction/eviction.h). */

static bool was_sampled(const struct op *op, struct dot dot)
{
    for (uint32_t i = 0; i < op->context_count; i++) {
        if (dot_equal(op->context[i].dot, dot)) {
            return true;
        }
    }
    return false;
}

/* The `decide` step. Nothing is written if the key is gone, or has a version that was not sampled.
 */
static enum decision evict_decide(struct coordinator *coordinator, struct request *request,
                                  const struct query_result *found)
{
    const struct object *object = &found->merged.object;

    for (uint32_t i = 0; i < object->versions_count && !MUTANT(eviction_ignores_change); i++) {
        if (!was_sampled(&request->op, object->versions[i].dot)) {
            return DECISION_REPLY;
        }
    }
    return object_shown(object, request->wall_ms, &coordinator->env->step) != NULL ? DECISION_WRITE
                                                                                   : DECISION_REPLY;
}

/* The `build` step: a tombstone that replaces all versions. */
static struct new_version evict_build(struct coordinator *coordinator, struct request *request,
                                      const struct query_result *found)
{
    const struct object *object = &found->merged.object;
    struct new_version write = put_build(coordinator, request, found);
    const struct version *newest = object->versions;

    ASSERT(object->versions_count > 0);
    for (uint32_t i = 1; i < object->versions_count; i++) {
        if (version_compare_rank(&object->versions[i], newest) > 0) {
            newest = &object->versions[i];
        }
    }
    if (!MUTANT(eviction_outranks_writes)) {
        write.version = tombstone_above(newest, write.version.dot);
    }
    request->result.removed = 1;
    return write;
}

/* -- EXPIRE, PERSIST and GETEX: changes the TTL of a stored value.
 *
 * A TTL update writes the value again under a new dot, but keeps the value's timestamp. It
 * therefore never overwrites a concurrent SET (record/object.h). A causal value gets a mark
 * instead (record/sibling.h). A time in the past deletes the key. */

static bool deletes_key(const struct request *request)
{
    ASSERT(request->op.kind == OP_EXPIRE);
    return (request->op.ttl_flags & TTL_ENDS) != 0;
}

/* The conditions behave as in Redis 7.0, where no TTL counts as an infinite one. */
static bool conditions_hold(const struct op *op, const struct merged *merged,
                            const struct version *winner)
{
    int64_t expiry_ms = winner != NULL ? object_expiry(&merged->object, winner) : 0;
    bool expires = expiry_ms != 0;

    if (winner == NULL || ((op->ttl_flags & TTL_NX) != 0 && expires) ||
        ((op->ttl_flags & (TTL_XX | TTL_GT | TTL_PERSIST)) != 0 && !expires)) {
        return false;
    }
    bool later = !(op->ttl_flags & TTL_GT) || op->expiry_ms > expiry_ms;
    bool earlier = !(op->ttl_flags & TTL_LT) || !expires || op->expiry_ms < expiry_ms;
    return later && earlier;
}

/* Return true if the key has live values from different writes. One TTL cannot cover them all. A
 * collection hides the causal values that rank below it. */
static bool has_siblings(const struct request *request, const struct merged *merged,
                         const struct version *winner)
{
    for (uint32_t i = 0; i < merged->object.versions_count && !version_is_head(winner); i++) {
        const struct version *version = &merged->object.versions[i];
        if (version->kind == VERSION_VALUE && winner->kind == VERSION_VALUE &&
            !version_is_gone(version, request->wall_ms) &&
            !dot_equal(version_origin(version), version_origin(winner))) {
            return true;
        }
    }
    return false;
}

/* The `decide` step. The request continues as a read if the key is missing or a condition (NX, XX,
 * GT, LT) is false. It ends with OUTCOME_SIBLINGS if the key has concurrent values. */
static enum decision ttl_update_decide(struct coordinator *coordinator, struct request *request,
                                       const struct query_result *found)
{
    const struct version *winner =
        object_shown(&found->merged.object, request->wall_ms, &coordinator->env->step);

    request->read_only = !conditions_hold(&request->op, &found->merged, winner);
    if (request->read_only) {
        return DECISION_READ;
    }
    put_report_previous(coordinator, request, found);
    if (!deletes_key(request) && has_siblings(request, &found->merged, winner)) {
        request_finish(coordinator, request, OUTCOME_SIBLINGS);
        return DECISION_HANDLED;
    }
    return DECISION_WRITE;
}

/* Return true if the object has a counter from the node that issued `dot`. */
static bool has_counter_of_issuer(const struct object *object, struct dot dot)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if (version->kind == VERSION_COUNTER && dot_issuer(version->dot) == dot_issuer(dot)) {
            return true;
        }
    }
    return false;
}

/* A TTL update replaces only the copies of `value`. Siblings and counters stay. An obsolete counter
 * stays too, because a replica that holds it may lack its successor. A tombstone of the same origin
 * loses by its rank, and is left to tombstone GC. */
static bool is_replaced(const struct object *merged, const struct version *value, struct dot dot)
{
    const struct version *version = object_find(merged, dot);

    if (version == NULL) {
        return !has_counter_of_issuer(merged, dot);
    }
    return version->kind != VERSION_TOMBSTONE &&
           dot_equal(version_origin(version), version_origin(value));
}

/* The `build` step: the current value with the new TTL, or a tombstone. */
static struct new_version ttl_update_build(struct coordinator *coordinator, struct request *request,
                                           const struct query_result *found)
{
    const struct object *merged = &found->merged.object;
    int64_t expiry_ms = (request->op.ttl_flags & TTL_PERSIST) != 0 ? 0 : request->op.expiry_ms;
    struct version created; /* Holds the TTL of a key that has only counters. */
    uint32_t count;

    request->result.removed = 1;
    if (deletes_key(request)) {
        return put_build(coordinator, request, found);
    }
    const struct version *value =
        object_ttl_base(merged, request->wall_ms, &request->arena, &created);
    if (value == NULL) {
        return edit_build_ttl(coordinator, request, found, expiry_ms);
    }
    if (version_is_sibling(value) && env_uses_floors(coordinator->env, merged) &&
        !MUTANT(ttl_update_copies_sibling)) {
        struct version mark = mark_make(sibling_marked_rank(merged, value), expiry_ms);
        mark.dot = next_dot(coordinator, request);
        return (struct new_version){.version = mark};
    }
    struct dot *dots = put_replaced_dots(request, found, &count);
    struct new_version write = {.version = *value, .replaced = dots};
    for (uint32_t i = 0; i < count; i++) {
        if (is_replaced(merged, value, dots[i])) {
            dots[write.replaced_count++] = dots[i];
        }
    }
    struct version *version = &write.version;
    version->dot = vnode_next_dot(&coordinator->vnodes->partitions[request->partition],
                                  coordinator->env->options.actor);
    version->timestamp = value->timestamp;
    if (value != &created) {
        version->flags |= VERSION_HAS_ORIGIN;
        version->origin = version_origin(value);
        version->revision = value->revision + 1;
    }
    version->expiry_ms = expiry_ms;
    version->payload = arena_copy_bytes(&request->arena, version->payload);
    return write;
}

/* The `amend` step: attach the key's counters, and omit the value where replicas likely have it. */
static void ttl_update_amend(struct coordinator *coordinator, struct request *request,
                             const struct query_result *found, struct object *updated)
{
    const struct message *message = request->write.message;

    if (deletes_key(request) || message->write.versions[0].kind == VERSION_CONVERGENT) {
        return;
    }
    if (!MUTANT(ttl_update_omits_counts)) {
        increment_amend(coordinator, request, found, updated);
    }
    if (message->write.versions_count > 1 || message->write.versions[0].kind == VERSION_TTL_MARK ||
        (message->write.versions[0].flags & (VERSION_HAS_ORIGIN | VERSION_TRANSACTIONAL)) !=
            VERSION_HAS_ORIGIN) {
        return;
    }
    request->write.short_form = round_short_form(&request->round, message);
}

const struct operation OPERATION_INCREMENT = {
    .decide = increment_decide, .build = increment_build, .amend = increment_amend};
const struct operation OPERATION_DELETE_EXPIRED = {.decide = increment_decide_expiry,
                                                   .build = increment_build_expiry};
const struct operation OPERATION_TTL_UPDATE = {
    .decide = ttl_update_decide, .build = ttl_update_build, .amend = ttl_update_amend};
const struct operation OPERATION_ANNOUNCE = {.decide = announce_decide, .build = announce_build};
const struct operation OPERATION_EVICT = {.decide = evict_decide, .build = evict_build};

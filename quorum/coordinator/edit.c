/* quorum/coordinator/edit.c - the operations on convergent collections: edits and compaction. */
#include "quorum/coordinator/edit.h"

#include "base/mutant.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/record/convergent.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/sweep_schedule.h"
#include "quorum/vnode/vnodes.h"

/* The joined value and its edit, from the `decide` step to the `build` step. */
struct prepared_edit {
    struct convergent *joined;
    const struct version *shown; /* NULL if the collection has no elements. */
    struct edit edit;
};

/* Join the versions as of `wall_ms`, and prepare an edit that changes nothing. */
static struct prepared_edit *prepare(struct coordinator *coordinator, struct request *request,
                                     const struct query_result *found, int64_t wall_ms)
{
    struct arena *step = &coordinator->env->step;
    struct prepared_edit *prepared = arena_alloc_zero(step, sizeof(*prepared));

    prepared->joined = convergent_join(&found->merged.object, wall_ms, step);
    prepared->shown = convergent_show(prepared->joined);
    request->prepared = prepared;
    return prepared;
}

/* Return a write with a new dot and without a version. It replaces what the query has merged, and
 * the obsolete collections, which an outdated record may hold although nothing supersedes them. */
static struct new_version begin_write(struct coordinator *coordinator, struct request *request,
                                      const struct query_result *found)
{
    const struct object *merged = &found->merged.object;
    struct dot *dots = ARENA_ARRAY(&request->arena, struct dot,
                                   merged->versions_count + found->merged.obsolete_count);
    struct new_version write = {
        .version.dot = vnode_next_dot(&coordinator->vnodes->partitions[request->partition],
                                      coordinator->env->options.actor),
        .replaced = dots,
    };

    for (uint32_t i = 0; i < merged->versions_count; i++) {
        const struct version *version = &merged->versions[i];
        if ((version->flags & VERSION_IMPLIED) == 0) {
            dots[write.replaced_count++] = version->dot;
        }
    }
    for (uint32_t i = 0; i < found->merged.obsolete_count; i++) {
        const struct version *version =
            round_find_version(&request->round, found->local.object, found->merged.obsolete[i]);
        if (version != NULL && version->kind == VERSION_CONVERGENT) {
            dots[write.replaced_count++] = version->dot;
        }
    }
    return write;
}

/* -- Edits. */

/* The `decide` step: run the command. The request continues as a read if that changes nothing. */
static enum decision edit_decide(struct coordinator *coordinator, struct request *request,
                                 const struct query_result *found)
{
    struct env *env = coordinator->env;
    const struct object *merged = &found->merged.object;
    struct prepared_edit *prepared = prepare(coordinator, request, found, request->wall_ms);
    const struct edit *edit = &prepared->edit;
    const struct version *shown = prepared->shown,
                         *string = object_winner(merged, request->wall_ms);
    struct edit_input input = {
        .key = request->op.key, .program = request->op.value, .now_ms = request->wall_ms};
    struct version visible;

    if (string != NULL && object_visible_value(merged, request->wall_ms, &env->step, &visible)) {
        shown = &visible;
    }
    if (shown != NULL) {
        request->result.found = input.found = true;
        request->result.type = input.type = shown->type;
        input.value = shown->payload;
        input.expiry_ms = shown->expiry_ms;
        for (uint32_t i = 0; i < merged->versions_count; i++) {
            input.stored_size = MAX(input.stored_size, merged->versions[i].payload_size);
        }
    }
    env->options.io.edit(env->options.io.context, &input, &env->step, &prepared->edit);
    request->result.value = arena_copy_bytes(&request->arena, edit->output);
    request->read_only = edit->changes_count == 0 && !edit->replaces && !edit->sets_expiry;
    prepared->edit.replaces |= string != NULL; /* The command has not seen what the string hides. */
    return request->read_only ? DECISION_READ : DECISION_WRITE;
}

/* The `build` step: the whole collection after the edit. */
static struct new_version edit_build(struct coordinator *coordinator, struct request *request,
                                     const struct query_result *found)
{
    const struct prepared_edit *prepared = request->prepared;
    struct new_version write = begin_write(coordinator, request, found);
    uint64_t after = MAX(found->merged.timestamp_max, convergent_timestamp(prepared->joined));

    request->result.removed = 1;
    write.version = convergent_write(prepared->joined, &prepared->edit, write.version.dot,
                                     hlc_next(coordinator->env, after), &request->arena);
    return write;
}

struct new_version edit_build_ttl(struct coordinator *coordinator, struct request *request,
                                  const struct query_result *found, int64_t expiry_ms)
{
    struct prepared_edit *prepared = prepare(coordinator, request, found, request->wall_ms);

    ASSERT(prepared->shown != NULL);
    prepared->edit =
        (struct edit){.type = prepared->shown->type, .sets_expiry = true, .expiry_ms = expiry_ms};
    return edit_build(coordinator, request, found);
}

/* -- Compaction of a collection (rule 10 of model/convergent_model.py).
 *
 * A tombstone deletes concurrent writes, and any replica may have extended the TTL. A compaction
 * therefore acts only if all replicas hold the same versions. Every later write then has a higher
 * timestamp, and finds the TTL expired if the slowest clock had passed it before the query. */

static bool all_replicas_agree(const struct coordinator *coordinator, const struct request *request,
                               const struct merged *merged)
{
    /* A former replica may still hand off a write. */
    return (merged->same || MUTANT(convergent_compact_despite_differences)) &&
           replica_count(request_responders(request)) == request->round.replicas_count &&
           !handoff_keeps_tombstones(coordinator->vnodes, request->partition);
}

static enum decision compact_decide(struct coordinator *coordinator, struct request *request,
                                    const struct query_result *found)
{
    struct env *env = coordinator->env;
    const struct object *merged = &found->merged.object;
    int64_t wall_ms = object_expired_ms(env, merged);

    wall_ms = MIN(wall_ms, request->wall_ms - env->config->max_clock_drift_ms);
    if ((!all_replicas_agree(coordinator, request, &found->merged) &&
         !MUTANT(convergent_compact_early)) ||
        !convergent_needs_compaction(merged, wall_ms, &env->step)) {
        return DECISION_REPLY;
    }
    const struct prepared_edit *prepared = prepare(coordinator, request, found, wall_ms);
    /* Clients are told of an expiry only if the key is gone, and had elements until then. */
    request->result.found = prepared->shown != NULL || object_shown(merged, 0, &env->step) == NULL;
    return DECISION_WRITE;
}

static struct new_version compact_build(struct coordinator *coordinator, struct request *request,
                                        const struct query_result *found)
{
    struct prepared_edit *prepared = request->prepared;

    if (prepared->shown != NULL) { /* Some elements are later than the end of the TTL. */
        prepared->edit.type = prepared->shown->type;
        return edit_build(coordinator, request, found);
    }
    struct new_version write = begin_write(coordinator, request, found);
    write.version.kind = VERSION_TOMBSTONE;
    write.version.timestamp = found->merged.timestamp_max;
    return write;
}

const struct operation OPERATION_EDIT = {.decide = edit_decide, .build = edit_build};
const struct operation OPERATION_COMPACT = {.decide = compact_decide, .build = compact_build};

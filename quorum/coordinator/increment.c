/* quorum/coordinator/increment.c - INCR and related commands, and the active expiry of counters. */
#include "quorum/coordinator/increment.h"

#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/counter_compact.h"
#include "quorum/coordinator/put.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/vnode/vnodes.h"

#include <string.h>

static struct dot next_dot(struct coordinator *coordinator, const struct request *request)
{
    return vnode_next_dot(&coordinator->vnodes->partitions[request->partition],
                          coordinator->env->options.actor);
}

/* -- Increments. */

enum decision increment_decide(struct coordinator *coordinator, struct request *request,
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

struct new_version increment_build(struct coordinator *coordinator, struct request *request,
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
    struct dot *dots = ARENA_ARRAY(&request->arena, struct dot, count + merged->lost_count + 1);

    if (count > 0) {
        memcpy(dots, write->replaced, count * sizeof(dots[0]));
    }
    for (uint32_t i = 0; i < merged->lost_count; i++) {
        const struct version *version = request_find_version(request, local, merged->lost[i]);
        if (version != NULL && version->kind == VERSION_COUNTER &&
            !write_replaces(write, merged->lost[i])) {
            dots[count++] = merged->lost[i];
        }
    }
    uint32_t added = count - write->replaced_count;
    write->replaced = dots;
    write->replaced_count = count;
    return added;
}

void increment_amend(struct coordinator *coordinator, struct request *request,
                     const struct query_result *found, struct object *updated)
{
    const struct merged *merged = &found->merged;
    struct message_write *write = &request->write.message->write;

    ASSERT(write->versions_count == 1);
    ASSERT(request_wants_payloads(request)); /* The attached versions must carry their values. */
    if (merged->same && request_has_quorum(request, request_responders(request), request->w)) {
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

/* Return a time that the wall clock of every member has passed. */
static int64_t slowest_clock_ms(const struct coordinator *coordinator)
{
    return wall_clock_ms(coordinator->env) - coordinator->env->options.max_clock_drift_ms;
}

enum decision increment_decide_expiry(struct coordinator *coordinator, struct request *request,
                                      const struct query_result *found)
{
    ASSERT(request->op.kind == OP_DELETE_EXPIRED);
    put_report_previous(coordinator, request, found);
    bool expired = object_has_hidden(&found->merged.object, slowest_clock_ms(coordinator));
    return expired ? DECISION_WRITE : DECISION_REPLY;
}

static bool is_expired(const struct object *object, const struct version *version, int64_t wall_ms)
{
    if (version->kind == VERSION_COUNTER) {
        return counter_is_hidden(object, version, wall_ms);
    }
    if (version->kind == VERSION_COUNTER_TTL) {
        return counter_ttl_has_expired(object, version, wall_ms);
    }
    return version_is_gone(version, wall_ms) && (version->flags & VERSION_CAUSAL) == 0;
}

/* The tombstone ranks directly above the newest expired version, like a TTL update of that version.
 * Any later write therefore wins over the tombstone. */
struct new_version increment_build_expiry(struct coordinator *coordinator, struct request *request,
                                          const struct query_result *found)
{
    const struct object *object = &found->merged.object;
    struct dot *replaced = ARENA_ARRAY(&request->arena, struct dot, object->versions_count);
    struct new_version write = {.replaced = replaced};
    int64_t wall_ms = slowest_clock_ms(coordinator);
    const struct version *newest = NULL;

    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if (is_expired(object, version, wall_ms)) {
            newest = newest == NULL || version_compare_rank(version, newest) > 0 ? version : newest;
            replaced[write.replaced_count++] = version->dot;
        }
    }
    ASSERT(newest != NULL); /* increment_decide_expiry has found one. */
    write.version = (struct version){
        .dot = next_dot(coordinator, request),
        .kind = VERSION_TOMBSTONE,
        .flags = VERSION_TTL_UPDATE,
        .timestamp = newest->timestamp,
        .origin = version_origin(newest),
        .touches = newest->touches + 1,
    };
    return write;
}

/* quorum/coordinator/increment.c - writes that depend on what is there: INCR and its kin, and the
 * end of expired counters. quorum/record/counter.h has the rules. */
#include "quorum/coordinator/increment.h"

#include "base/mutant.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/counter_compact.h"
#include "quorum/coordinator/request.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/vnode/vnodes.h"

#include <string.h>

bool increment_prepare(struct coordinator *coordinator, struct request *request,
                       const struct merged *merged)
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
    enum number_error error =
        object_increment(&merged->object, &increment, &request->arena, counted);

    request->verdict = OUTCOMES[error];
    request->counter.counted = counted;
    request->result.value = counted->value;
    return error == NUMBER_OK;
}

/* By then every clock has seen the value expire. */
static int64_t reap_wall_ms(const struct coordinator *coordinator)
{
    return wall_clock_ms(coordinator->env) - coordinator->env->options.max_clock_drift_ms;
}

bool reap_is_idle(const struct coordinator *coordinator, const struct merged *merged)
{
    return !object_has_hidden(&merged->object, reap_wall_ms(coordinator));
}

/* A tombstone that ranks right above what has expired, as a touch of it would: whatever was written
 * since outranks it, and it outranks all that had yielded to what it ends. */
static const struct dot *reap_version(struct coordinator *coordinator, struct request *request,
                                      const struct object *object, struct version *version,
                                      uint32_t *replaced_count)
{
    struct dot *replaced = ARENA_ARRAY(&request->arena, struct dot, object->versions_count);
    int64_t wall_ms = reap_wall_ms(coordinator);
    const struct version *last = NULL;

    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *held = &object->versions[i];
        bool hidden = held->kind == VERSION_COUNTER ? counter_is_hidden(object, held, wall_ms)
                      : held->kind == VERSION_COUNTER_TTL
                          ? counter_ttl_has_expired(object, held, wall_ms)
                          : version_is_gone(held, wall_ms) && !(held->flags & VERSION_CAUSAL);
        if (hidden) {
            last = last == NULL || version_compare_rank(held, last) > 0 ? held : last;
            replaced[(*replaced_count)++] = held->dot;
        }
    }
    ASSERT(last != NULL); /* reap_is_idle */
    version->kind = VERSION_TOMBSTONE;
    version->flags = VERSION_TTL_UPDATE;
    version->timestamp = last->timestamp;
    version->origin = version_origin(last);
    version->touches = last->touches + 1;
    return replaced;
}

const struct dot *increment_version(struct coordinator *coordinator, struct request *request,
                                    const struct merged *merged, struct version *version,
                                    uint32_t *replaced_count)
{
    const struct counter_update *counted = request->counter.counted;

    *replaced_count = 0;
    *version =
        (struct version){.dot = vnode_next_dot(&coordinator->vnodes->partitions[request->partition],
                                               coordinator->env->options.actor)};
    if (request->op.kind == OP_DELETE_EXPIRED) {
        return reap_version(coordinator, request, &merged->object, version, replaced_count);
    }
    version->kind = VERSION_COUNTER;
    version->flags = counted->compacted ? VERSION_COMPACTED : 0;
    version->expiry_ms = counted->expiry_ms;
    version->payload = counted->sum;
    version->payload_size = counted->sum.size;
    version->timestamp = counted->timestamp != 0
                             ? counted->timestamp
                             : hlc_next(coordinator->env, merged->timestamp_max);
    const struct dot *replaced = counter_compact_replaced(coordinator, request, replaced_count);
    if (request->counter.folds) {
        counter_compact_note(coordinator, request, version->dot);
    }
    return replaced;
}

/* Somebody holds it, it is a counter, and the message does not replace it yet. */
static bool is_lost_counter(const struct request *request, const struct object *own,
                            const struct message *message, struct dot dot)
{
    const struct version *version = object_find(own, dot);

    for (uint32_t i = 0; i < message->write.replaced_count; i++) {
        if (dot_equal(message->write.replaced[i], dot)) {
            return false;
        }
    }
    for (unsigned i = 0; i < request->owners_count && version == NULL; i++) {
        const struct response *answer = &request->query.answers[i];
        for (uint32_t j = 0; j < answer->versions_count && version == NULL; j++) {
            version = dot_equal(answer->versions[j].dot, dot) ? &answer->versions[j] : NULL;
        }
    }
    return version != NULL && version->kind == VERSION_COUNTER;
}

/* Counters that are gone, and that an owner still holds since it lacks the fold that has them in
 * its sum: beside that sum, which is taken along, they would count twice. Return how many. */
static uint32_t replace_lost(struct request *request, const struct merged *merged,
                             const struct object *own, struct message *message)
{
    uint32_t room = message->write.replaced_count + merged->lost_count,
             count = message->write.replaced_count;
    struct dot *dots = ARENA_ARRAY(&request->arena, struct dot, room + 1);

    if (count > 0) {
        memcpy(dots, message->write.replaced, count * sizeof(dots[0]));
    }
    for (uint32_t i = 0; i < merged->lost_count; i++) {
        dots[count] = merged->lost[i];
        count += is_lost_counter(request, own, message, merged->lost[i]);
    }
    uint32_t lost = count - message->write.replaced_count;
    message->write.replaced = dots;
    message->write.replaced_count = count;
    return lost;
}

void write_take_along(struct coordinator *coordinator, struct request *request,
                      const struct merged *merged, struct object *object, struct message *message)
{
    bool touches =
        request->op.kind == OP_EXPIRE && !request_ends(request) && !MUTANT(ttl_update_omits_counts);
    uint32_t count = merged->object.versions_count;
    bool known =
        merged->same &&
        request_met(request, request->query.answered | request_self_bit(request), request->w);

    if ((request->op.kind != OP_INCREMENT && !touches) || known) {
        return;
    }
    struct version *versions = ARENA_ARRAY(&request->arena, struct version, count + 1);
    versions[0] = message->write.versions[0];
    message->write.versions = versions;
    for (uint32_t i = 0; i < count; i++) {
        const struct version *seen = &merged->object.versions[i];
        bool replaced = false;
        for (uint32_t j = 0; j < message->write.replaced_count; j++) {
            replaced = replaced || dot_equal(message->write.replaced[j], seen->dot);
        }
        if (!replaced) {
            versions[message->write.versions_count] = *seen;
            versions[message->write.versions_count++].payload =
                arena_copy_bytes(&request->arena, seen->payload);
        }
    }
    uint32_t lost = replace_lost(request, merged, object, message);
    (void)vnode_repair(&coordinator->vnodes->partitions[request->partition], object, versions + 1,
                       message->write.versions_count - 1,
                       message->write.replaced + message->write.replaced_count - lost, lost,
                       &coordinator->env->step);
}

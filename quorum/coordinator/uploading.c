/* quorum/coordinator/uploading.c - lets a write wait until its value has crossed slow links. */
#include "quorum/coordinator/uploading.h"

#include "base/time_units.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/restart.h"
#include "quorum/env/env.h"
#include "quorum/env/upload.h"
#include "quorum/record/key.h"

bool uploading_start_if_needed(struct coordinator *coordinator, struct request *request)
{
    return uploading_is_needed(coordinator, request) && uploading_start(coordinator, request);
}

/* A coordinator needs only a quorum of fast links. Any other node may forward to any replica. */
bool uploading_is_needed(const struct coordinator *coordinator, const struct request *request)
{
    const struct round *round = &request->round;
    uint32_t slow =
        upload_slow_replicas(coordinator->env, request->partition, request->op.value.size);

    for (unsigned i = 0; slow >> i != 0 && request->upload != NULL; i++) {
        if (upload_is_held(request->upload, round->replicas[i])) {
            mask_remove(&slow, i);
        }
    }
    if ((slow & tally_members(round->w)) == 0 || key_is_range_tombstone(request->op.key)) {
        return false;
    }
    return request->state == REQUEST_FORWARDED ||
           !rounds_can_run(coordinator->rounds, request->partition) ||
           (request_stores_value(request) && !tally_is_met(round->w, round_ready(round) & ~slow));
}

bool uploading_is_needed_at_origin(const struct coordinator *coordinator,
                                   const struct request *request)
{
    const struct round *round = &request->round;
    uint32_t congested =
        upload_congested_replicas(coordinator->env, request->partition, request->op.value.size);

    return congested != 0 && request->upload_name.id == 0 && request_stores_value(request) &&
           !tally_is_met(round->w, round_ready(round) & ~congested);
}

static void on_uploaded(void *context, uint64_t token, const void *answer)
{
    struct request *request = context;
    struct coordinator *coordinator = request->round.options.context;
    struct env *env = coordinator->env;

    (void)token;
    (void)answer;
    if (upload_holds_up(request->upload, request->round.w)) {
        request->op.waited_ms += (uint32_t)((env->now.ns - request->upload->start_ns) / NS_PER_MS);
    }
    list_remove(&request->link);
    request_move(coordinator, request, REQUEST_LOADING);
    round_return(&request->round, env->now.ns + request->op.timeout_ms * NS_PER_MS);
    if (env->now.ns >= env->drain_ns) {
        request_finish(coordinator, request, OUTCOME_BUSY);
    } else if (!uploading_start_if_needed(coordinator, request)) {
        coordinator->begin(coordinator, request);
    }
}

bool uploading_start(struct coordinator *coordinator, struct request *request)
{
    struct env *env = coordinator->env;
    const struct upload_options options = {.partition = request->partition,
                                           .value = request->op.value,
                                           .need = request->round.w,
                                           .timeout_ms = request->op.timeout_ms,
                                           .parent = request->op.parent,
                                           .waiter = {on_uploaded, request, 0}};

    if (request->upload == NULL) {
        request->upload = ARENA_ARRAY(&request->arena, struct upload, 1);
        upload_start(env, request->upload, &options);
        request->upload->kept = request->op.value;
        request->upload_name =
            (struct message_upload_name){env->options.self, request->upload->pending.id};
    } else if (request->may_be_issued || /* Its rank is final, and would become too old. */
               !upload_extend(env, request->upload, &options, options.value.size)) {
        return false;
    }
    if (request->op.cutoff != NULL) {
        request->op.cutoff->has_upload = true;
    }
    restart_prepare(coordinator, request);
    request_move(coordinator, request, REQUEST_UPLOADING);
    list_push_back(&coordinator->uploading, &request->link);
    round_leave(&request->round);
    return true;
}

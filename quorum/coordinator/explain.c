/* quorum/coordinator/explain.c - RF.EXPLAIN: reports what each replica holds of a key. */
#include "quorum/coordinator/explain.h"

#include "quorum/coordinator/coordinator.h"
#include "quorum/env/env.h"
#include "quorum/env/members.h"

/* Reconstruct the record of a replica from its response, which is relative to `local`. */
static struct replica_view describe_replica(const struct coordinator *coordinator,
                                            struct request *request, const struct object *local,
                                            unsigned replica)
{
    const struct response *response = &request->query.responses[replica];
    bool self = replica == request->self;
    uint32_t capacity = local->versions_count + response->versions_count, count = 0;
    struct version *versions = ARENA_ARRAY(&request->arena, struct version, capacity + 1);

    for (uint32_t i = 0; i < local->versions_count; i++) {
        bool reported = false;
        if (self || (response->answered &&
                     response_status(response, local->versions[i].dot, &reported) == DOT_HELD)) {
            versions[count++] = local->versions[i];
        }
    }
    for (uint32_t i = 0; i < response->versions_count && !self; i++) {
        if (object_find(local, response->versions[i].dot) == NULL) {
            versions[count++] = response->versions[i];
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        versions[i].payload = (struct bytes){NULL, 0};
        versions[i].payload_absent = true;
    }
    return (struct replica_view){
        .member = request->replicas[replica],
        .live = member_is_live(coordinator->env, request->replicas[replica]),
        .answered = self || response->answered,
        .unreadable = (request->failed >> replica & 1) != 0,
        .versions = versions,
        .versions_count = count,
    };
}

enum decision explain_decide(struct coordinator *coordinator, struct request *request,
                             const struct query_result *found)
{
    struct replica_view *views =
        ARENA_ARRAY(&request->arena, struct replica_view, request->replicas_count);

    ASSERT(request_queries_all(request));
    for (unsigned i = 0; i < request->replicas_count; i++) {
        views[i] = describe_replica(coordinator, request, found->local.object, i);
    }
    request->result.owners = views;
    request->result.owners_count = request->replicas_count;
    return DECISION_REPLY;
}

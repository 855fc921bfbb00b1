/* quorum/coordinator/flush.c - FLUSHDB and FLUSHALL: writes the range tombstone of one partition.
 */
#include "quorum/coordinator/flush.h"

#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/put.h"
#include "quorum/coordinator/replicate.h"
#include "quorum/vnode/commit.h"
#include "quorum/vnode/intent_index.h"
#include "quorum/vnode/range_tombstone.h"
#include "quorum/vnode/settling.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/vnodes.h"

/* Return true if W replicas have no key in the database, and have applied the same writes. */
static bool is_empty_everywhere(const struct coordinator *coordinator,
                                const struct request *request)
{
    const struct dotset *applied = &coordinator->vnodes->partitions[request->partition].clock;
    bool empty =
        !intent_index_pins(coordinator->intents, request->op.key, RANK_TOP) &&
        summary_is_empty(coordinator->summary, request->partition, key_database(request->op.key)) &&
        request_has_quorum(request, request_responders(request), request->w);

    for (unsigned i = 0; i < request->replicas_count && empty; i++) {
        const struct response *response = &request->query.responses[i];
        empty = !response->answered || (response->empty && response->clock != NULL &&
                                        dotset_equal(response->clock, applied));
    }
    return empty;
}

enum decision flush_decide(struct coordinator *coordinator, struct request *request,
                           const struct query_result *found)
{
    ASSERT(key_is_range_tombstone(request->op.key));
    put_report_previous(coordinator, request, found);
    if (!is_empty_everywhere(coordinator, request) ||
        settling_needs_tombstone(coordinator->vnodes, request->partition)) {
        return DECISION_WRITE;
    }
    /* The deletes that emptied the partition must be durable before the reply. */
    replicate_reply_when_durable(coordinator, request, commit_newest(coordinator->commit));
    return DECISION_HANDLED;
}

/* Return the encoded union of the replicas' dot sets and of the earlier range tombstones. */
static struct bytes deleted_dots(struct coordinator *coordinator, struct request *request,
                                 const struct object *merged)
{
    struct dotset deleted;
    struct range_tombstone earlier;

    dotset_init(&deleted);
    dotset_copy(&deleted, &coordinator->vnodes->partitions[request->partition].clock);
    for (unsigned i = 0; i < request->replicas_count; i++) {
        const struct response *response = &request->query.responses[i];
        if (response->answered && response->clock != NULL) {
            dotset_join(&deleted, response->clock);
        }
    }
    for (uint32_t i = 0; i < merged->versions_count; i++) {
        if (range_tombstone_decode(&merged->versions[i], 0, &earlier)) {
            dotset_join(&deleted, &earlier.gone);
            dotset_release(&earlier.gone);
        }
    }
    struct bytes encoded = range_tombstone_encode(&deleted, &request->arena);
    dotset_release(&deleted);
    return encoded;
}

struct new_version flush_build(struct coordinator *coordinator, struct request *request,
                               const struct query_result *found)
{
    struct new_version write = put_build(coordinator, request, found);

    ASSERT(key_is_range_tombstone(request->op.key));
    write.version.kind = VERSION_RANGE_TOMBSTONE;
    write.version.flags = VERSION_CAUSAL; /* Only a flush that includes its dots replaces it. */
    write.version.payload = deleted_dots(coordinator, request, &found->merged.object);
    write.version.payload_size = write.version.payload.size;
    return write;
}

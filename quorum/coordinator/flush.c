/* quorum/coordinator/flush.c - FLUSHDB and FLUSHALL: builds the range tombstone of one partition.
 */
#include "quorum/coordinator/flush.h"

#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/request.h"
#include "quorum/vnode/range_tombstone.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/vnodes.h"

struct bytes flush_payload(struct coordinator *coordinator, const struct request *request,
                           const struct merged *merged, struct arena *arena)
{
    struct dotset gone;
    struct range_tombstone earlier;

    dotset_init(&gone);
    dotset_copy(&gone, &coordinator->vnodes->partitions[request->partition].clock);
    for (unsigned i = 0; i < request->owners_count; i++) {
        if (request->query.answers[i].answered && request->query.answers[i].clock != NULL) {
            dotset_join(&gone, request->query.answers[i].clock);
        }
    }
    for (uint32_t i = 0; i < merged->object.versions_count; i++) {
        if (range_tombstone_decode(&merged->object.versions[i], 0, &earlier)) {
            dotset_join(&gone, &earlier.gone);
            dotset_release(&earlier.gone);
        }
    }
    struct bytes out = range_tombstone_encode(&gone, arena);
    dotset_release(&gone);
    return out;
}

bool flush_is_idle(const struct coordinator *coordinator, const struct request *request)
{
    const struct dotset *clock = &coordinator->vnodes->partitions[request->partition].clock;
    bool idle =
        key_is_range_tombstone(request->op.key) &&
        summary_is_empty(coordinator->summary, request->partition, key_database(request->op.key)) &&
        request_met(request, request->query.answered | request_self_bit(request), request->w);

    for (unsigned i = 0; i < request->owners_count && idle; i++) {
        const struct response *answer = &request->query.answers[i];
        idle = !answer->answered ||
               (answer->empty && answer->clock != NULL && dotset_equal(answer->clock, clock));
    }
    return idle;
}

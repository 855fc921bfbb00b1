/* quorum/coordinator/coordinator.c - the coordinator: runs each operation as a request to R or W
 * replicas. */
#include "quorum/coordinator/coordinator.h"

#include "quorum/blob/blob.h"
#include "quorum/coordinator/counter_compact.h"
#include "quorum/coordinator/request.h"
#include "quorum/replica/epoch_fence.h"
#include "quorum/vnode/layer.h"

void coordinator_init(struct coordinator *coordinator, struct vnode_layer *layer,
                      struct blobs *blobs, struct fence *fence)
{
    *coordinator = (struct coordinator){
        .env = layer->env,
        .commit = &layer->commit,
        .vnodes = &layer->vnodes,
        .summary = &layer->summary,
        .orphans = &layer->orphans,
        .health = &layer->health,
        .store = &layer->store,
        .blobs = blobs,
        .fence = fence,
    };
    map_init(&coordinator->requests);
    list_init(&coordinator->requests_free);
    hedge_init(&coordinator->hedges);
    blobs_set_delay_handler(coordinator->blobs,
                            (struct blob_delay_handler){request_extend_deadline, coordinator});
}

void coordinator_release(struct coordinator *coordinator)
{
    requests_release(coordinator);
    map_release(&coordinator->requests);
    counter_compact_release(coordinator);
}

uint32_t coordinator_suspect_waits(const struct coordinator *coordinator)
{
    return coordinator->suspect_waits_count;
}

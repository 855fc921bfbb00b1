/* quorum/coordinator/bulk_request.c - the request that stores a batch of new keys. */
#include "quorum/coordinator/bulk_request.h"

#include "quorum/coordinator/admission.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/replicate.h"
#include "quorum/env/env.h"
#include "quorum/replica/bulk_write.h"
#include "quorum/vnode/group_commit.h"

static void on_read(void *context, uint64_t id, struct bulk_write *write)
{
    struct coordinator *coordinator = context;
    struct request *request = request_find(coordinator, id);

    if (request == NULL || request->state != REQUEST_LOADING ||
        !admission_begin(coordinator, request) ||
        !admission_after_load(coordinator, request, OK, NULL)) {
        return;
    }
    request_move(coordinator, request, REQUEST_DECIDING);
    struct message *message = write != NULL ? bulk_write_issue(write, &request->arena) : NULL;
    if (message == NULL) {
        request_finish(coordinator, request, OUTCOME_CONFLICT);
        return;
    }
    message->key = request->op.key;
    message->bulk_write.batch = request->op.value;
    request->write.message = message;
    request->result.timestamp = message->bulk_write.timestamp;
    replicate_start(coordinator, request, coordinator->commit->sequence);
}

void bulk_request_begin(struct coordinator *coordinator, struct request *request)
{
    const struct bulk_waiter waiter = {on_read, coordinator, request->round.pending.id};

    if (bulk_writes_are_busy(coordinator->bulk_writes)) {
        request_fail(coordinator, request, OUTCOME_BUSY, request->round.w.needed[0], 0);
    } else if (!bulk_write_read(coordinator->bulk_writes, request->partition, request->op.value,
                                waiter)) {
        request_finish(coordinator, request, OUTCOME_CONFLICT);
    }
}

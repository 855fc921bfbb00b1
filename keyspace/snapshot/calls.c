#include "keyspace/snapshot/calls.h"

struct snapshot_link {
    struct list pending; /* The calls, oldest first. */
    uint64_t sent, received;
    bool has_failed;
};

void snapshot_calls_init(struct snapshot_calls *calls, unsigned count, struct snapshot_io io)
{
    *calls = (struct snapshot_calls){io, mem_alloc_zero(count, sizeof(*calls->links))};
    for (unsigned i = 0; i < count; i++) {
        list_init(&calls->links[i].pending);
    }
}

void snapshot_calls_release(struct snapshot_calls *calls)
{
    mem_free(calls->links);
    calls->links = NULL;
}

bool snapshot_calls_have_failed(const struct snapshot_calls *calls, unsigned source)
{
    return calls->links[source].has_failed;
}

void snapshot_call_start(struct snapshot_calls *calls, struct snapshot_call *call, unsigned source,
                         const struct snapshot_request *request, struct arena *arena)
{
    struct snapshot_link *link = &calls->links[source];

    ASSERT(!call->is_pending);
    *call = (struct snapshot_call){
        .is_pending = true, .source = source, .number = link->sent++, .arena = arena};
    list_push_back(&link->pending, &call->link);
    if (!link->has_failed) {
        calls->io.send(calls->io.context, source, request);
    }
}

void snapshot_call_cancel(struct snapshot_call *call)
{
    if (call->is_pending) {
        list_remove(&call->link);
        call->is_pending = false;
    }
}

static void receive_next(struct snapshot_calls *calls, unsigned source)
{
    struct snapshot_link *link = &calls->links[source];
    struct snapshot_call *oldest = CONTAINER_OF(link->pending.next, struct snapshot_call, link);
    bool is_cancelled = oldest->number != link->received;
    struct bytes ignored;
    struct arena scratch;

    arena_init(&scratch, 4096);
    link->has_failed =
        !calls->io.receive(calls->io.context, source, is_cancelled ? &scratch : oldest->arena,
                           is_cancelled ? &ignored : &oldest->body);
    arena_release(&scratch);
    link->received += !link->has_failed;
    if (!is_cancelled) {
        snapshot_call_cancel(oldest);
    }
}

bool snapshot_call_wait(struct snapshot_calls *calls, struct snapshot_call *call)
{
    const struct snapshot_link *link = &calls->links[call->source];

    while (call->is_pending && !link->has_failed) {
        receive_next(calls, call->source);
    }
    snapshot_call_cancel(call);
    return call->number < link->received;
}

/* keyspace/snapshot/calls.h - requests to the sources whose replies can be awaited in any order.
 *
 * A source replies in the order of its requests. Waiting for one reply therefore also receives the
 * earlier ones of that source, each into the memory of its own call. Pure. */
#pragma once

#include "base/list.h"
#include "keyspace/snapshot/sources.h"

/* One request. All zero: none was started. */
struct snapshot_call {
    struct list link;
    bool is_pending;
    unsigned source;
    uint64_t number; /* Among the requests to the source. */
    struct arena *arena;
    struct bytes body; /* The reply. */
};

struct snapshot_calls {
    struct snapshot_io io;
    struct snapshot_link *links; /* By source. */
};

/* Initialize the calls to `count` sources, none of which may have an unanswered request. */
void snapshot_calls_init(struct snapshot_calls *calls, unsigned count, struct snapshot_io io);
/* Free the memory. No call may be pending. */
void snapshot_calls_release(struct snapshot_calls *calls);
/* Return true if a source has failed to answer some request. */
bool snapshot_calls_have_failed(const struct snapshot_calls *calls, unsigned source);
/* Send a request. `call` must not move while it is pending. Its reply is allocated from `arena`. */
void snapshot_call_start(struct snapshot_calls *calls, struct snapshot_call *call, unsigned source,
                         const struct snapshot_request *request, struct arena *arena);
/* Wait until call->body has the reply. Return false if the source has failed. */
MUST_CHECK bool snapshot_call_wait(struct snapshot_calls *calls, struct snapshot_call *call);
/* End a call if it is pending. Its reply will be discarded. */
void snapshot_call_cancel(struct snapshot_call *call);

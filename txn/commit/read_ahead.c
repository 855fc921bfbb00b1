#include "txn/commit/read_ahead.h"

#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/round/round.h"
#include "quorum/vnode/layer.h"
#include "txn/commit/protocol.h"

void txn_prefetch(const struct txn_protocol *protocol, const struct bytes *keys, uint32_t count)
{
    prefetch_to_read(protocol->rounds->layer, keys, count);
}

bool txn_read_ahead(struct txn_protocol *protocol, struct bytes key)
{
    const struct env *env = protocol->env;
    const struct member *self = &env->members[env->options.self];

    return !self->is_withdrawn && self->disk_space == DISK_SPACE_OK &&
           rounds_can_run(protocol->rounds, partition_of_key(env, key)) &&
           prefetch_record(&protocol->rounds->layer->store, key);
}

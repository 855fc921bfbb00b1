/* quorum/anti_entropy/orphan.c - starts the requests that resolve orphans. */
#include "quorum/anti_entropy/orphan.h"

#include "quorum/coordinator/coordinator.h"
#include "quorum/vnode/orphan_set.h"

enum { TIMEOUT_MS = 1000 };

static void resolve_key(void *coordinator, struct bytes key)
{
    const struct op op = {.kind = OP_RESOLVE_ORPHANS, .timeout_ms = TIMEOUT_MS, .key = key};

    coordinator_start(coordinator, &op, (struct callback){0});
}

void orphan_resolve_due(struct orphan_set *orphans, struct coordinator *coordinator)
{
    orphan_set_resolve_due(orphans, (struct orphan_resolver){resolve_key, coordinator});
}

/* quorum/replica/digest_read.c - lets a replica answer a query from the digest of the key's slot,
 * without reading its disk. */
#include "quorum/replica/digest_read.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/record/message.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/range_tombstone.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/summary.h"

/* Return the digest of the key's slot, or 0 if it may not describe what a read would find. A range
 * tombstone changes records without changing the digest. */
static uint64_t usable_digest(const struct store *store, struct bytes key)
{
    uint64_t arrived;

    if (!store->env->config->digest_reads ||
        !health_is_sound(store->health, partition_of_key(store->env, key)) ||
        (range_tombstone_covers(store->vnodes, key, &arrived) && !MUTANT(digest_ignores_flush))) {
        return 0;
    }
    return summary_durable_digest(store->summary, key_slot(key));
}

/* No tombstone can stay beside a plain value: one of the two outranks the other. The digest can
 * therefore omit tombstones, which the replicas collect at different times. */
static bool is_one_plain_value(const struct object *object)
{
    return object->versions_count == 1 && object->versions[0].kind == VERSION_VALUE &&
           (object->versions[0].flags & VERSION_CAUSAL) == 0;
}

uint64_t digest_read_offer(const struct store *store, struct bytes key, const struct object *local)
{
    return is_one_plain_value(local) || MUTANT(digest_for_any_record) ? usable_digest(store, key)
                                                                      : 0;
}

bool digest_read_confirms(struct store *store, const struct message *read)
{
    struct object cached;
    uint64_t sequence;

    ASSERT(read->type == MESSAGE_READ);
    return read->read.digest != 0 &&
           (read->read.digest == usable_digest(store, read->key) || MUTANT(digest_not_compared)) &&
           !store_peek(store, read->key, &cached, &sequence);
}

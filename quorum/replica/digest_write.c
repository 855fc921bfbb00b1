/* quorum/replica/digest_write.c - lets a replica apply a write without reading its record. */
#include "quorum/replica/digest_write.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/record/message.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/range_tombstone.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/vnodes.h"

/* Return the digest of the key's slot, or 0 if it may not describe what a read would find. A range
 * tombstone changes records without changing the digest. */
static uint64_t usable_digest(const struct store *store, struct bytes key)
{
    uint64_t arrived;

    if (!health_is_sound(store->health, partition_of_key(store->env, key)) ||
        range_tombstone_covers(store->vnodes, key, &arrived)) {
        return 0;
    }
    return summary_values_digest(store->summary, key_slot(key));
}

/* No tombstone can stay beside a plain value: one of the two outranks the other. The digest can
 * therefore omit tombstones, which the replicas collect at different times. The payload of any
 * other type can name pages or TTLs, which the write must release. The allowed flags concern only
 * the rank. */
bool digest_write_is_possible(const struct object *object)
{
    return object->versions_count == 1 && object->versions[0].kind == VERSION_VALUE &&
           object->versions[0].type == VALUE_STRING &&
           (object->versions[0].flags & ~(VERSION_HAS_ORIGIN | VERSION_TRANSACTIONAL)) == 0;
}

const struct record_digest *digest_write_report(const struct store *store, struct bytes key,
                                                const struct object *local)
{
    struct record_digest digest = {.slot = usable_digest(store, key)};

    if (digest.slot == 0 || !digest_write_is_possible(local)) {
        return NULL;
    }
    digest.checksum = summary_checksum(key, local).all;
    return arena_copy(&store->env->step, &digest, sizeof(digest));
}

const struct message_previous *digest_write_describe(const struct store *store, struct bytes key,
                                                     const struct object *local,
                                                     const struct record_digest *reported)
{
    const struct record_digest *own = digest_write_report(store, key, local);

    if (own == NULL || (own->slot != reported->slot && !MUTANT(write_digest_unconfirmed)) ||
        own->checksum != reported->checksum) {
        return NULL;
    }
    struct message_previous previous = {.version = local->versions[0], .digest = *own};
    previous.version.payload = (struct bytes){NULL, 0};
    previous.version.payload_absent = true;
    return arena_copy(&store->env->step, &previous, sizeof(previous));
}

/* Return true if `write` is new here, and leaves only its own value in place of the one that it
 * describes. Nothing then needs the old payload. */
static bool replaces_previous(const struct store *store, const struct message *write)
{
    const struct message_write *body = &write->write;
    const struct version *old = &body->previous->version, *next = &body->versions[0];
    const struct vnode *vnode = &store->vnodes->partitions[write->partition];

    return body->versions_count == 1 && body->joined_count == 0 && body->replaced_count == 1 &&
           dot_equal(body->replaced[0], old->dot) && !dot_equal(next->dot, old->dot) &&
           next->kind == VERSION_VALUE && next->flags == 0 && next->timestamp > old->timestamp &&
           vnode->transfer == NULL && !dotset_has(&vnode->vector, next->dot);
}

bool digest_write_accepts(struct store *store, const struct message *write, struct object *before)
{
    const struct message_previous *previous = write->write.previous;

    ASSERT(write->type == MESSAGE_WRITE);
    if (previous == NULL || !store_may_bypass_cache(store, write->key)) {
        return false;
    }
    const struct object described = {
        .versions = arena_copy(&store->env->step, &previous->version, sizeof(previous->version)),
        .versions_count = 1,
        .versions_capacity = 1,
        .checksum = previous->digest.checksum,
    };
    bool is_same = previous->digest.slot == usable_digest(store, write->key) ||
                   MUTANT(write_digest_not_compared);
    /* The digest omits residual dots, which the new record must keep. */
    bool may_have_residual = summary_slot_has_residual(store->summary, key_slot(write->key));
    if (!is_same || may_have_residual || key_is_internal(write->key) ||
        !digest_write_is_possible(&described) || !replaces_previous(store, write)) {
        return false;
    }
    *before = described;
    return true;
}

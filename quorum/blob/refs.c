/* quorum/blob/refs.c - tracks which records and requests refer to each large value.
 *
 * The chunks of a value stay while a record or request refers to it, and a little longer for reads
 * in progress. This file observes every change of a record. The first pass of the sweep finds the
 * records that the disk has lost or corrupted. */
#include "quorum/blob/refs.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "quorum/blob/blob.h"
#include "quorum/blob/fetch.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/observer.h"
#include "quorum/vnode/store.h"

#include <string.h>

static const uint64_t SECOND = 1000000000;

static bool refers_to(const struct object *object, const struct blob_ref *ref)
{
    struct blob_ref other;

    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (version_blob(&object->versions[i], &other) &&
            memcmp(other.id, ref->id, BLOB_ID_SIZE) == 0) {
            return true;
        }
    }
    return false;
}

static void set_stored(struct blobs *blobs, struct blob *blob, bool stored)
{
    if (blob->stored != stored) {
        blob->stored = stored;
        blob->keep_until_ns = blobs->env->now.ns + BLOB_GRACE_S * SECOND;
        blob_save_metadata(blobs, blob);
        blob_wake(blobs, blob, blobs->env->now.ns);
    }
}

void blob_on_lost(struct blobs *blobs, struct bytes key)
{
    uint64_t hash = hash_xxh3(key);

    MAP_FOR (i, &blobs->all) {
        struct blob *blob = blobs->all.slots[i].value;
        if (blob->stored && blob->key == hash) {
            set_stored(blobs, blob, false);
        }
    }
}

void blob_on_found(struct blobs *blobs, struct bytes key, const struct object *object)
{
    uint64_t hash = object == NULL && blobs->all.count > 0 ? hash_xxh3(key) : 0;
    struct blob_ref ref;

    for (uint32_t i = 0; object != NULL && i < object->versions_count; i++) {
        struct blob *blob =
            version_blob(&object->versions[i], &ref) ? blob_find(blobs, &ref) : NULL;
        if (blob != NULL) {
            blob->found = true;
        }
    }
    for (size_t i = 0; object == NULL && i < blobs->all.capacity; i++) {
        struct blob *blob = blobs->all.slots[i].value;
        if (blob != NULL && blob->key == hash) {
            blob->found = true;
        }
    }
}

void blob_on_referenced(struct blobs *blobs, struct bytes key, const struct object *object)
{
    struct blob_ref ref;

    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (version_blob(&object->versions[i], &ref)) {
            const struct blob *blob = blob_find(blobs, &ref);
            if (blob == NULL || !blob->stored) {
                blob_on_change(blobs, key, object, object);
                return;
            }
        }
    }
}

void blob_on_all_found(struct blobs *blobs)
{
    MAP_FOR (i, &blobs->all) {
        struct blob *blob = blobs->all.slots[i].value;
        if (blob->stored && !blob->found) {
            set_stored(blobs, blob, false);
        }
    }
}

void blob_on_change(struct blobs *blobs, struct bytes key, const struct object *before,
                    const struct object *after)
{
    uint16_t partition = partition_of_key(blobs->env, key);
    struct blob_ref ref;

    for (uint32_t i = 0; i < before->versions_count; i++) {
        struct blob *blob = version_blob(&before->versions[i], &ref) && !refers_to(after, &ref)
                                ? blob_find(blobs, &ref)
                                : NULL;
        if (blob != NULL && !MUTANT(blob_kept_in_use)) {
            set_stored(blobs, blob, false);
        }
    }
    for (uint32_t i = 0; i < after->versions_count; i++) {
        struct blob *blob = version_blob(&after->versions[i], &ref)
                                ? blob_find_or_add(blobs, &ref, partition)
                                : NULL;
        if (blob != NULL) {
            blob->key = hash_xxh3(key);
            blob->found = true;
            set_stored(blobs, blob, true);
            /* A power failure could drop the batch with the metadata and keep this one. */
            if (blob->saved_sequence > blobs->commit->durable &&
                blob->saved_sequence < blobs->commit->sequence) {
                blob_save_metadata(blobs, blob);
            }
            if (!blob->complete) { /* The chunks were lost or corrupted. */
                blob_fetch(blobs, blob, QUORUM_MEMBER_NONE);
            }
        }
    }
}

bool blob_pin(struct blobs *blobs, const struct blob_ref *ref)
{
    struct blob *blob = blob_find(blobs, ref);

    if (blob == NULL || MUTANT(blob_collected_in_flight)) {
        return false;
    }
    blob->users++;
    return true;
}

void blob_unpin(struct blobs *blobs, const struct blob_ref *ref)
{
    struct blob *blob = blob_find(blobs, ref);

    if (blob != NULL && blob->users > 0) {
        blob->users--;
        blob->keep_until_ns = MAX(blob->keep_until_ns, blobs->env->now.ns + BLOB_KEEP_S * SECOND);
        blob_wake(blobs, blob, blobs->env->now.ns);
    }
}

static void on_change(void *context, struct bytes key, const struct object *before,
                      const struct object *after)
{
    struct blobs *blobs = context;

    if (blobs->all.count > 0) {
        /* `before` may lack the versions that a range tombstone hides. */
        struct object stored = store_stored_object(blobs->store, key, before);
        blob_on_change(blobs, key, &stored, after);
    }
}

static void on_load(void *context, struct bytes key, const struct object *object)
{
    struct blobs *blobs = context;

    blob_on_referenced(blobs, key, object); /* The sweep may not have reached the record yet. */
}

/* A rewritten record repeats the metadata of its large values. That metadata may be in an earlier
 * batch, which a power failure can drop while it keeps this one. */
static void on_discard(void *context, struct bytes key, const struct object *cached)
{
    struct blobs *blobs = context;

    if (cached == NULL) {
        blob_on_lost(blobs, key);
    } else if (blobs->all.count > 0) {
        blob_on_change(blobs, key, cached, cached);
    }
}

void blob_refs_observe(struct blobs *blobs)
{
    vnodes_observe(blobs->vnodes, (struct vnode_observer){.context = blobs,
                                                          .on_change = on_change,
                                                          .on_load = on_load,
                                                          .on_discard = on_discard});
}

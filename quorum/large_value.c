/* quorum/large_value.c - passes the node's calls for large values to blob/. */
#include "quorum/large_value.h"

#include "quorum/blob/blob.h"
#include "quorum/env/backpressure.h"
#include "quorum/modules.h"
#include "ring/slot.h"

bool quorum_blob_create(struct quorum *quorum, struct now now, uint64_t size, uint32_t chunk_size,
                        struct bytes key, struct blob_ref *out)
{
    env_set_now(&quorum->env, now);
    return blob_create(&quorum->blobs, size, chunk_size, key, out);
}

bool quorum_blob_has_disk_space(const struct quorum *quorum)
{
    return blob_has_disk_space(&quorum->blobs);
}

uint64_t quorum_blob_append(struct quorum *quorum, struct now now, const struct blob_ref *ref,
                            struct bytes chunk)
{
    env_set_now(&quorum->env, now);
    return blob_append(&quorum->blobs, ref, chunk);
}

void quorum_blob_replicate(struct quorum *quorum, struct now now, const struct blob_ref *ref,
                           unsigned w, uint64_t token)
{
    env_set_now(&quorum->env, now);
    blob_replicate(&quorum->blobs, ref, w, token);
}

void quorum_blob_fetch(struct quorum *quorum, struct now now, const struct blob_ref *ref,
                       uint16_t slot)
{
    uint16_t partition = slot_partition(slot, quorum->env.options.partitions_count);

    env_set_now(&quorum->env, now);
    struct blob *blob = disk_space_here(&quorum->env, true)
                            ? blob_find_or_add(&quorum->blobs, ref, partition)
                            : NULL;
    if (blob != NULL && !blob->complete) {
        blob_fetch(&quorum->blobs, blob, QUORUM_MEMBER_NONE);
    }
}

void quorum_blob_open(struct quorum *quorum, struct now now, const struct blob_ref *ref)
{
    env_set_now(&quorum->env, now);
    blob_open(&quorum->blobs, ref);
}

void quorum_blob_close(struct quorum *quorum, struct now now, const struct blob_ref *ref, bool done)
{
    env_set_now(&quorum->env, now);
    blob_close(&quorum->blobs, ref, done);
}

uint64_t quorum_blob_read(struct quorum *quorum, struct now now, const struct blob_ref *ref,
                          uint32_t index, uint64_t token)
{
    env_set_now(&quorum->env, now);
    return blob_read_for_client(&quorum->blobs, ref, index, token);
}

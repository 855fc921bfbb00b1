/* quorum/blob/throttle.c - the rate limit for large values.
 *
 * Chunks share the event loop with small requests and heartbeats. One token bucket per node spaces
 * the chunks out, so that the loop serves other work between them. */
#include "quorum/blob/throttle.h"

#include "quorum/blob/blob.h"
#include "quorum/env/env.h"

static const uint64_t SECOND_NS = 1000000000;

/* The extra delay per chunk while more than BLOB_UNSYNCED_MAX bytes wait for the disk. */
static const uint64_t DISK_BEHIND_NS = 20000000;

uint64_t blob_throttle(struct blobs *blobs, size_t size)
{
    struct env *env = blobs->env;
    uint64_t earliest_ns = env->now.ns - MIN(env->now.ns, (uint64_t)BLOB_CREDIT_NS);
    uint64_t cost_ns = size * SECOND_NS / env->config->large_bytes_per_second;

    ASSERT(size <= BLOB_CHUNK_MAX);
    blobs->throttled_until_ns = MAX(blobs->throttled_until_ns, earliest_ns) + cost_ns;
    if (blobs->unsynced_size <= BLOB_UNSYNCED_MAX) {
        return MAX(blobs->throttled_until_ns, env->now.ns);
    }
    /* This delay is not charged to the bucket. Hundreds of writers would run up a debt of many
     * seconds, during which the disk is idle. */
    blobs->disk_behind_until_ns = MAX(blobs->disk_behind_until_ns, env->now.ns) + DISK_BEHIND_NS;
    return MAX(blobs->throttled_until_ns, blobs->disk_behind_until_ns);
}

void blob_throttle_reset(struct blobs *blobs)
{
    uint64_t now_ns = blobs->env->now.ns;

    blobs->throttled_until_ns = now_ns;
    LIST_FOR (link, &blobs->busy) {
        struct blob *blob = CONTAINER_OF(link, struct blob, busy_link);
        blob->request_at_ns = MIN(blob->request_at_ns, now_ns);
        blob_wake(blobs, blob, now_ns);
    }
}

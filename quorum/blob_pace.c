/* quorum/blob_pace.c - the rate limit for large values.
 *
 * Pieces share the event loop with small requests and heartbeats. One token bucket per node spaces
 * them out, so that the loop serves other work between them. */
#include "quorum/blob.h"

static const uint64_t SECOND_NS = 1000000000;
/* Extra delay per piece while more than BLOB_OWED_MAX bytes wait for the disk. */
static const uint64_t DISK_BEHIND_NS = 20000000;

uint64_t blob_pace(struct quorum *quorum, size_t size)
{
    struct blobs *blobs = &quorum->blobs;
    uint64_t earliest_ns = quorum->now.ns - MIN(quorum->now.ns, (uint64_t)BLOB_CREDIT_NS);
    uint64_t cost_ns = size * SECOND_NS / quorum->options.blob_bytes_per_second;

    if (blobs->owed > BLOB_OWED_MAX) {
        cost_ns += DISK_BEHIND_NS;
    }
    blobs->paced_ns = MAX(blobs->paced_ns, earliest_ns) + cost_ns;
    return MAX(blobs->paced_ns, quorum->now.ns);
}

uint64_t blobs_deadline_ns(const struct quorum *quorum)
{
    return quorum->blobs.at_ns;
}

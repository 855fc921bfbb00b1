/* quorum/transfer/verify.c - checks a chunk against the slot checksums before it is sent.
 *
 * A chunk declares every key that it omits deleted. If a disk silently lost a record, a transfer
 * would spread that loss to the receiver. A delete updates the slot's checksum in memory, but a
 * silent loss does not. So the sender recomputes the checksum of each slot that ends in the chunk,
 * and refuses to send on a mismatch. A vnode that is known or suspected to be corrupt refuses too.
 *
 * If a slot spans several chunks, its checksum carries over. A mismatch at the slot's end still
 * keeps the receiver from adopting the dot set. */
#include "quorum/transfer/verify.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "quorum/blob/blob.h"
#include "quorum/env/env.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/summary.h"
#include "ring/slot.h"

/* The receiver fetches all large values of a chunk before it merges the chunk. */
enum { LARGE_BYTES_MAX = 16 * 1024 * 1024 };

/* Return the total size of the large values to which a record refers. */
static uint64_t large_bytes(const struct transfers *transfers, const struct quorum_scanned *entry)
{
    struct object object;
    struct blob_ref ref;
    uint64_t size = 0;

    if (transfers->blobs->all.count == 0 ||
        object_decode(entry->value, entry->key, &transfers->env->step, &object) != OK) {
        return 0;
    }
    for (uint32_t i = 0; i < object.versions_count; i++) {
        size += version_blob(&object.versions[i], &ref) ? ref.size : 0;
    }
    return size;
}

size_t transfer_chunk_end(const struct transfers *transfers, const struct quorum_scanned *entries,
                          size_t count, bool more)
{
    size_t end = 0, bytes = 0;
    uint64_t large = 0;

    while (end < count && end < transfers->env->options.transfer_chunk_keys) {
        bytes += entries[end].key.size + entries[end].value.size;
        large += large_bytes(transfers, &entries[end]);
        if (end > 0 && (bytes > TRANSFER_CHUNK_BYTES || large > LARGE_BYTES_MAX)) {
            break;
        }
        end++;
    }
    if (end == count && !more) {
        return count;
    }
    uint16_t next = key_slot(entries[MIN(end, count - 1)].key);
    size_t slot_start = end;
    while (slot_start > 0 && key_slot(entries[slot_start - 1].key) == next) {
        slot_start--;
    }
    return slot_start > 0 ? slot_start : end;
}

/* Return true if the checksum that was read matches the one in memory, or cannot be checked. */
static bool slot_is_intact(const struct transfers *transfers, uint32_t slot,
                           const struct slot_checksum *read)
{
    return transfers->summary->written[slot] >= read->sequence ||
           transfers->summary->unreliable[slot] || transfers->summary->sums[slot].all == read->sum;
}

/* Return the checksum of what earlier chunks held of this chunk's first slot. */
static struct slot_checksum partial_checksum(const struct send_job *job,
                                             const struct slot_checksum *last)
{
    if (job->from.size == 0) {
        return (struct slot_checksum){.sequence = job->sequence};
    }
    bool follows = last->last_key_hash == hash_xxh3(buf_bytes(&job->from));
    /* Sequence 0 disables the check for this slot. */
    return follows ? *last : (struct slot_checksum){0};
}

bool transfer_copy_is_intact(const struct transfers *transfers, uint16_t partition)
{
    const struct partition_health *health = &transfers->health->partitions[partition];

    return !health->corrupt && !health->unverified && health->loss == LOSS_NONE &&
           health->since_ns == 0 && transfers->health->mismatch != partition;
}

bool transfer_chunk_is_intact(struct transfers *transfers, const struct send_job *job,
                              const struct quorum_scanned *entries, size_t end, size_t count,
                              bool more)
{
    uint32_t partitions = transfers->env->options.partitions_count;
    uint32_t slot = slot_partition_first(job->partition, partitions);
    struct slot_checksum *last =
        &transfers->sender.sent[(job->member * 31U + job->partition) % SENT_CHECKSUMS];
    struct slot_checksum read = partial_checksum(job, last);
    bool intact = transfer_copy_is_intact(transfers, job->partition);

    ASSERT(end <= count);
    if (!summary_is_complete(transfers->summary) || MUTANT(transfer_trusts_disk)) {
        return true;
    }
    slot = job->from.size > 0 ? key_slot(buf_bytes(&job->from)) : slot;
    for (size_t i = 0; i <= end; i++) {
        if (i == end && end > 0) { /* Save the checksum for the next chunk. */
            *last = read;
            last->last_key_hash = hash_xxh3(entries[end - 1].key);
        }
        uint32_t unread = more ? slot : job->slot_end;
        uint32_t next = i < count ? key_slot(entries[i].key) : unread;
        for (; slot < next; slot++) {
            intact = intact && slot_is_intact(transfers, slot, &read);
            read = (struct slot_checksum){.sequence = job->sequence};
        }
        struct object object;
        if (i < end &&
            object_decode(entries[i].value, entries[i].key, &transfers->env->step, &object) == OK) {
            read.sum += summary_checksum(entries[i].key, &object).all;
        }
    }
    return intact;
}

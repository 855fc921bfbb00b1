/* quorum/transfer/verify.c - full sync: does the disk still hold all that was written to it?
 *
 * What a chunk does not list its clock declares gone. So a record that has vanished from one disk
 * would be deleted by all who are filled from there, while its own node may go on showing it from
 * memory. Absence on the disk proves nothing: a delete changes the sum of its slot's contents in
 * memory (quorum/scrub/compare.c), and damage does not. Hence of each slot that a chunk has to its
 * end the sum is made anew, as the patrol does it, and a copy that is known or believed to be
 * damaged says nothing of what it does not list.
 *
 * A slot is sent in one chunk where it fits. Of one that does not, the sum goes on from chunk to
 * chunk: what is found at its end still keeps the clock from being joined. */
#include "quorum/transfer/verify.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/summary.h"
#include "ring/slot.h"

size_t transfer_chunk_end(const struct transfers *transfers, const struct quorum_scanned *entries,
                          size_t count, bool more)
{
    size_t end = 0, bytes = 0;

    while (end < count && end < transfers->env->options.transfer_chunk_keys) {
        bytes += entries[end].key.size + entries[end].value.size;
        if (end > 0 && bytes > TRANSFER_CHUNK_BYTES) {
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

/* What was read is what memory says, or the slot has been written to since. */
static bool slot_is_intact(const struct transfers *transfers, uint32_t slot,
                           const struct slot_checksum *read)
{
    return transfers->summary->written[slot] >= read->sequence ||
           transfers->summary->unreliable[slot] || transfers->summary->sums[slot].all == read->sum;
}

/* The slot in which the chunk begins: its sum so far, if this member has been sent that part. */
static struct slot_checksum partial_checksum(const struct send_job *job,
                                             const struct slot_checksum *last)
{
    if (job->from.size == 0) {
        return (struct slot_checksum){.sequence = job->sequence};
    }
    bool follows = last->last_key_hash == hash_xxh3(buf_bytes(&job->from));
    return follows ? *last : (struct slot_checksum){0}; /* Written to since: nothing can be said. */
}

bool transfer_chunk_is_intact(struct transfers *transfers, const struct send_job *job,
                              const struct quorum_scanned *entries, size_t end, size_t count,
                              bool more)
{
    const struct partition_health *health = &transfers->health->partitions[job->partition];
    uint32_t partitions = transfers->env->options.partitions_count;
    uint32_t slot = slot_partition_first(job->partition, partitions);
    uint32_t slots_end = slot + SLOTS_COUNT / partitions;
    struct slot_checksum *last =
        &transfers->sender.sent[(job->member * 31U + job->partition) % SENT_CHECKSUMS];
    struct slot_checksum read = partial_checksum(job, last);
    bool intact = !health->corrupt && !health->unverified && health->loss == LOSS_NONE &&
                  health->since_ns == 0 && transfers->health->mismatch != job->partition;

    if (!summary_is_complete(transfers->summary) || MUTANT(transfer_trusts_disk)) {
        return true;
    }
    slot = job->from.size > 0 ? key_slot(buf_bytes(&job->from)) : slot;
    for (size_t i = 0; i <= end; i++) {
        if (i == end && end > 0) { /* The next chunk begins in the same slot. */
            *last = read;
            last->last_key_hash = hash_xxh3(entries[end - 1].key);
        }
        uint32_t unread = more ? slot : slots_end;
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

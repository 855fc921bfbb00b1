#include "keyspace/scan/scan_batch.h"

#include "base/mutant.h"
#include "keyspace/scan/scan.h"
#include "keyspace/scan/scan_replica.h"
#include "quorum/env/env.h"
#include "quorum/env/send.h"
#include "quorum/env/snitch.h"
#include "ring/slot.h"

enum { PAGE_SIZE_MAX = 8 * 1024 * 1024 };

struct scan_batch {
    struct key_scans *scans;
    struct arena arena; /* For the bytes of the keys. */
    struct buf listed;  /* An array of struct message_listed. */
    size_t size;        /* Of both. */
    uint64_t position, position_end;
    uint32_t skipped;
    unsigned members_count, awaited_count;
    /* By member: an array of uint16_t, which is empty after its response. */
    struct buf partitions[];
};

struct scan_batch *scan_batch_new(struct key_scans *scans)
{
    unsigned count = scans->env->options.members_count;
    struct scan_batch *batch = mem_alloc_zero(1, sizeof(*batch) + count * sizeof(struct buf));

    batch->scans = scans;
    batch->members_count = count;
    arena_init(&batch->arena, 4096);
    buf_init(&batch->listed, SIZE_MAX);
    for (unsigned i = 0; i < count; i++) {
        buf_init(&batch->partitions[i], SIZE_MAX);
    }
    return batch;
}

void scan_batch_free(struct scan_batch *batch)
{
    if (batch == NULL) {
        return;
    }
    for (unsigned i = 0; i < batch->members_count; i++) {
        buf_release(&batch->partitions[i]);
    }
    buf_release(&batch->listed);
    arena_release(&batch->arena);
    mem_free(batch);
}

void scan_batch_add(struct scan_batch *batch, uint16_t member, uint16_t partition)
{
    ASSERT(member < batch->members_count);
    batch->awaited_count += !scan_batch_awaits(batch, member);
    buf_put(&batch->partitions[member], &partition, sizeof(partition));
}

unsigned scan_batch_awaited_count(const struct scan_batch *batch)
{
    return batch->awaited_count;
}

bool scan_batch_awaits(const struct scan_batch *batch, uint16_t member)
{
    return member < batch->members_count && batch->partitions[member].size > 0;
}

static struct scan_partitions partitions_of(const struct scan_batch *batch, uint16_t member)
{
    const struct buf *array = &batch->partitions[member];

    return (struct scan_partitions){(const void *)array->data,
                                    (uint32_t)(array->size / sizeof(uint16_t))};
}

void scan_batch_send(struct scan_batch *batch, const struct message *request, uint64_t watch)
{
    struct message message = *request;

    batch->position = request->scan.position;
    batch->position_end = request->scan.position_end;
    for (uint16_t member = 0; member < batch->members_count; member++) {
        struct scan_partitions partitions = partitions_of(batch, member);
        if (partitions.count > 0) {
            message.scan.partitions = partitions.items;
            message.scan.partitions_count = partitions.count;
            key_scan_request_page(batch->scans, member, &message, watch);
        }
    }
}

bool scan_batch_on_page(struct scan_batch *batch, uint16_t from,
                        const struct message_scan_page *page)
{
    if (!scan_batch_awaits(batch, from)) {
        return true;
    }
    if (page->reason != 0 || page->last.size > 0 || page->position_end <= batch->position) {
        return false;
    }
    if (!MUTANT(scan_batch_ignores_end)) {
        batch->position_end = MIN(batch->position_end, page->position_end);
    }
    batch->skipped += page->skipped;
    for (uint32_t i = 0; i < page->listed_count; i++) {
        struct message_listed key = page->listed[i];
        if (key.position < batch->position_end &&
            key_scan_includes(batch->scans, partitions_of(batch, from), key.position)) {
            key.user = arena_copy_bytes(&batch->arena, key.user);
            buf_put(&batch->listed, &key, sizeof(key));
            batch->size += sizeof(key) + key.user.size;
        }
    }
    buf_clear(&batch->partitions[from]);
    batch->awaited_count--;
    return batch->size <= PAGE_SIZE_MAX;
}

bool scan_batch_probe(struct scan_batch *batch)
{
    struct env *env = batch->scans->env;

    for (uint16_t member = 0; member < batch->members_count; member++) {
        if (member != env->options.self && scan_batch_awaits(batch, member)) {
            uint16_t partition = partitions_of(batch, member).items[0];
            snitch_probe(env, member, partition);
            if (snitch_avoids(env, member, partition)) {
                return true;
            }
        }
    }
    return false;
}

struct message_scan_page scan_batch_page(const struct scan_batch *batch)
{
    uint32_t partitions_count = batch->scans->env->options.partitions_count;
    uint64_t end = batch->position_end;

    for (uint16_t member = 0; member < batch->members_count; member++) {
        if (scan_batch_awaits(batch, member)) {
            uint64_t slot =
                slot_partition_first(partitions_of(batch, member).items[0], partitions_count);
            end = MIN(end, slot << 32);
        }
    }
    return (struct message_scan_page){
        .position_end = end,
        .listed = (const void *)batch->listed.data,
        .listed_count = (uint32_t)(batch->listed.size / sizeof(struct message_listed)),
        .skipped = batch->skipped,
    };
}

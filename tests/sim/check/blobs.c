#include "tests/sim/check/blobs.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "quorum/quorum.h"
#include "quorum/record/blob_ref.h"
#include "storage/memory.h"
#include "tests/sim/sim.h"

enum {
    PAGE_BYTES = 256 << 20,
    PAGE_ENTRIES = 1 << 20,
    CHUNK_KEY_SIZE = BLOB_ID_SIZE + 4,
    CHUNK_HASH_SIZE = 8,
    NAME_SIZE_MAX = 32, /* Longest key name plus value id. */
};

static uint32_t chunks_of(const struct blob_ref *ref)
{
    return (uint32_t)((ref->size - 1) / ref->chunk_size) + 1;
}

/* Return the index of the first chunk that `node` lacks, or the chunk count if it has all. */
static uint32_t missing_chunk(struct sim *sim, unsigned node, const struct blob_ref *ref)
{
    uint8_t key[CHUNK_KEY_SIZE];
    uint32_t index = 0;
    struct buf chunk;

    buf_init(&chunk, SIZE_MAX);
    memcpy(key, ref->id, BLOB_ID_SIZE);
    for (; index < chunks_of(ref); index++) {
        be32_set(key + BLOB_ID_SIZE, index);
        buf_clear(&chunk);
        if (storage_get(sim->nodes[node].storage, STORAGE_BLOB, (struct bytes){key, sizeof(key)},
                        STORAGE_TIER_ALL, &chunk) != OK) {
            break;
        }
    }
    buf_release(&chunk);
    return index;
}

/* Append the contents of a chunk to `out`. Return false if the chunk is missing. */
static bool read_chunk(struct sim *sim, unsigned node, const struct blob_ref *ref, uint32_t index,
                       struct buf *out)
{
    uint8_t key[CHUNK_KEY_SIZE];
    struct buf chunk;

    memcpy(key, ref->id, BLOB_ID_SIZE);
    be32_set(key + BLOB_ID_SIZE, index);
    buf_init(&chunk, SIZE_MAX);
    bool there = storage_get(sim->nodes[node].storage, STORAGE_BLOB,
                             (struct bytes){key, sizeof(key)}, STORAGE_TIER_ALL, &chunk) == OK;
    if (there) {
        ASSERT(chunk.size > CHUNK_HASH_SIZE);
        buf_put_bytes(out,
                      (struct bytes){chunk.data + CHUNK_HASH_SIZE, chunk.size - CHUNK_HASH_SIZE});
    }
    buf_release(&chunk);
    return there;
}

uint64_t blobs_value_id(struct sim *sim, unsigned node, const struct version *version)
{
    struct blob_ref ref;
    struct buf text;

    if (!version_blob(version, &ref)) {
        return workload_value_id(sim, version->payload);
    }
    buf_init(&text, SIZE_MAX);
    uint32_t index = 0;
    while (text.size < NAME_SIZE_MAX && index < chunks_of(&ref) &&
           read_chunk(sim, node, &ref, index, &text)) {
        index++;
    }
    uint64_t value = workload_value_id(sim, buf_bytes(&text));
    buf_release(&text);
    return value;
}

void blobs_on_version(struct sim *sim, unsigned node, const struct version *version)
{
    struct blob_ref ref;

    if (!version_blob(version, &ref)) {
        return;
    }
    sim_mark(sim, MARK_LARGE_VALUE);
    uint32_t missing = missing_chunk(sim, node, &ref);
    if (missing < chunks_of(&ref)) {
        sim_fail(sim, CHECK_DOT, "n%u stores a large value without chunk %u of %u", node + 1,
                 missing, chunks_of(&ref));
    }
}

bool blobs_are_referenced(struct sim *sim, char *detail, size_t detail_size)
{
    struct arena *scratch = &sim->invariants.scratch;

    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        struct storage_range range = {
            .family = STORAGE_DATA, .entries_max = PAGE_ENTRIES, .bytes_max = PAGE_BYTES};
        struct storage_entry *entries = NULL;
        size_t count = 0, named = 0;
        bool more = false;
        if (!node_is_up(sim, i)) {
            continue; /* The node has left the cluster. */
        }
        arena_reset(scratch);
        enum err err =
            storage_scan(sim->nodes[i].storage, &range, scratch, &entries, &count, &more);
        ASSERT(err == OK);
        for (size_t j = 0; j < count; j++) {
            struct object object;
            struct blob_ref ref;
            uint64_t last = 0;
            if (object_decode(entries[j].value, entries[j].key, scratch, &object) != OK) {
                continue;
            }
            for (uint32_t k = 0; k < object.versions_count; k++) {
                bool large = version_blob(&object.versions[k], &ref);
                /* Adjacent versions can share one value, whose chunks count once. */
                named += large && be64_at(ref.id) != last ? chunks_of(&ref) : 0;
                last = large ? be64_at(ref.id) : last;
            }
        }
        size_t kept = memory_keys(sim->nodes[i].storage, STORAGE_BLOB);
        /* The chunks of a silently lost record remain until a scrub after the next start. */
        if (kept != named && (kept < named || !sim->nodes[i].silently_lost)) {
            (void)snprintf(detail, detail_size,
                           "n%u stores %zu chunks of large values, but its records refer to %zu",
                           i + 1, kept, named);
            return false;
        }
    }
    return true;
}

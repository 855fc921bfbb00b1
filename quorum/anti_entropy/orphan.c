/* quorum/anti_entropy/orphan.c - searches partitions for orphans, and starts the requests that
 * resolve them. */
#include "quorum/anti_entropy/orphan.h"

#include "quorum/coordinator/coordinator.h"
#include "quorum/env/env.h"
#include "quorum/env/range_scan.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/orphan_set.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/vnodes.h"
#include "ring/slot.h"

#include <string.h>

enum {
    TIMEOUT_MS = 1000,
};

enum {
    SCAN_ENTRIES_MAX = 256,
    SCAN_BYTES_MAX = 1024 * 1024,
};

static void scan_next(struct orphan_scan *orphan_scan);

void orphan_scan_init(struct orphan_scan *orphan_scan, struct vnode_layer *layer,
                      struct coordinator *coordinator)
{
    *orphan_scan = (struct orphan_scan){
        .env = layer->env,
        .vnodes = &layer->vnodes,
        .orphans = &layer->orphans,
        .store = &layer->store,
        .coordinator = coordinator,
    };
    orphan_scan->due = mem_alloc_zero(orphan_scan->env->options.partitions_count, sizeof(bool));
    buf_init(&orphan_scan->cursor, SIZE_MAX);
}

void orphan_scan_release(struct orphan_scan *orphan_scan)
{
    mem_free(orphan_scan->due);
    buf_release(&orphan_scan->cursor);
}

void orphan_scan_request(struct orphan_scan *orphan_scan, uint16_t partition)
{
    orphan_scan->due_count += !orphan_scan->due[partition];
    orphan_scan->due[partition] = true;
    ASSERT(orphan_scan->due_count <= orphan_scan->env->options.partitions_count);
}

static void check_entry(struct orphan_scan *orphan_scan, const struct quorum_scanned *entry)
{
    struct object object;
    uint64_t sequence;

    if (!store_peek(orphan_scan->store, entry->key, &object, &sequence) &&
        object_decode(entry->value, entry->key, &orphan_scan->env->step, &object) != OK) {
        return; /* The scrub deals with corrupt records. */
    }
    orphan_set_note(orphan_scan->orphans, entry->key, &object, NULL);
}

static void orphan_on_scan(void *context, uint64_t id, enum err err,
                           const struct quorum_scanned *entries, size_t count, bool more)
{
    struct orphan_scan *orphan_scan = context;

    if (id != orphan_scan->scan_id) {
        return;
    }
    ASSERT(orphan_scan->due_count > 0);
    orphan_scan->scan_id = 0;
    bool ready = !vnode_is_catching_up(orphan_scan->vnodes, orphan_scan->partition);
    for (size_t i = 0; i < count && err == OK && ready; i++) {
        check_entry(orphan_scan, &entries[i]);
    }
    buf_clear(&orphan_scan->cursor);
    if (err == OK && more && count > 0 && ready) {
        buf_put_bytes(&orphan_scan->cursor, entries[count - 1].key);
        scan_next(orphan_scan);
        return;
    }
    /* If the search ended early, the next comparison requests another. */
    orphan_scan->due[orphan_scan->partition] = false;
    orphan_scan->due_count--;
}

static void scan_next(struct orphan_scan *orphan_scan)
{
    struct env *env = orphan_scan->env;
    uint32_t partitions = env->options.partitions_count;
    uint32_t first = slot_partition_first(orphan_scan->partition, partitions);
    uint32_t end = first + SLOTS_COUNT / partitions;
    struct bytes from = key_at_slot(&env->step, first);

    ASSERT(orphan_scan->scan_id == 0);
    ASSERT(orphan_scan->due[orphan_scan->partition]);
    if (orphan_scan->cursor.size > 0) {
        uint8_t *after_cursor = arena_alloc_zero(&env->step, orphan_scan->cursor.size + 1);
        memcpy(after_cursor, orphan_scan->cursor.data, orphan_scan->cursor.size);
        from = (struct bytes){after_cursor, orphan_scan->cursor.size + 1};
    }
    struct bytes to = end < SLOTS_COUNT ? key_at_slot(&env->step, end) : (struct bytes){NULL, 0};
    orphan_scan->scan_id = ++orphan_scan->scan_next;
    range_scan(env, (struct scan_waiter){orphan_on_scan, orphan_scan, orphan_scan->scan_id},
               (struct scan_range){from, to, SCAN_ENTRIES_MAX, SCAN_BYTES_MAX});
}

void orphan_scan_step(struct orphan_scan *orphan_scan)
{
    if (orphan_scan->scan_id != 0 || orphan_scan->due_count == 0) {
        return;
    }
    while (!orphan_scan->due[orphan_scan->partition]) {
        buf_clear(&orphan_scan->cursor);
        orphan_scan->partition =
            (uint16_t)((orphan_scan->partition + 1U) % orphan_scan->env->options.partitions_count);
    }
    scan_next(orphan_scan);
}

static void resolve_key(void *context, struct bytes key)
{
    struct orphan_scan *orphan_scan = context;
    const struct op op = {.kind = OP_RESOLVE_ORPHANS, .timeout_ms = TIMEOUT_MS, .key = key};

    coordinator_start(orphan_scan->coordinator, &op, (struct callback){0});
}

void orphan_resolve_due(struct orphan_scan *orphan_scan)
{
    orphan_set_resolve_due(orphan_scan->orphans,
                           (struct orphan_resolver){resolve_key, orphan_scan});
}

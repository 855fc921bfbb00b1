/* tests/lib/harnesses/transcript_disk.c - transcript disks. A sync takes a fixed time and covers
 * all earlier commits. */
#include "tests/lib/harnesses/transcript_world.h"

#include "storage/memory.h"

#include <string.h>

void world_disk_sync(struct world *world, unsigned index)
{
    struct world_node *node = &world->nodes[index];

    if (node->syncing == 0 && node->committed > node->durable) {
        node->syncing = node->committed;
        node->markers[1] = node->markers[0];
        (void)world_add(world, SCHEDULED_SYNCED, index, world->now_ns + node->sync_ns);
        if (node->written.size > 0) {
            buf_put_u8(&node->written, '|'); /* Later writes belong to the next sync. */
        }
    }
}

void world_disk_synced(struct world *world, unsigned index)
{
    struct world_node *node = &world->nodes[index];
    struct event event = {.type = EVENT_DURABLE, .durable = {.sequence = node->syncing}};

    enum err err = storage_sync(node->storage);
    ASSERT(err == OK);
    node->durable = node->syncing;
    node->markers[2] = node->markers[1];
    node->has_marker = true;
    node->syncing = 0;
    const uint8_t *end =
        node->written.size > 0 ? memchr(node->written.data, '|', node->written.size) : NULL;
    if (end != NULL) {
        size_t size = (size_t)(end - node->written.data);
        if (size > 0 && !world->hide_replication) {
            print_line(world, "%s synced:%.*s", node->name, (int)size, (char *)node->written.data);
        }
        buf_consume(&node->written, size + 1);
    }
    world_disk_sync(world, index);
    world_deliver(world, index, &event);
}

static void copy_data(void *context, struct bytes key, struct bytes value)
{
    storage_put(context, STORAGE_DATA, key, value);
}

static void copy_log(void *context, struct bytes key, struct bytes value)
{
    storage_put(context, STORAGE_LOG, key, value);
}

static void copy_hint(void *context, struct bytes key, struct bytes value)
{
    storage_put(context, STORAGE_HINT, key, value);
}

static void copy_meta(void *context, struct bytes key, struct bytes value)
{
    storage_put(context, STORAGE_META, key, value);
}

static void copy_all(const struct storage *from, struct storage *to)
{
    memory_for_each(from, STORAGE_DATA, copy_data, to);
    memory_for_each(from, STORAGE_LOG, copy_log, to);
    memory_for_each(from, STORAGE_HINT, copy_hint, to);
    memory_for_each(from, STORAGE_META, copy_meta, to);
    enum err err = storage_commit(to);
    ASSERT(err == OK);
    err = storage_sync(to);
    ASSERT(err == OK);
}

void world_disk_copy(struct world_node *node)
{
    if (node->copy != NULL) {
        storage_close(node->copy);
    }
    node->copy = memory_new();
    memory_reopen(node->copy);
    copy_all(node->storage, node->copy);
    node->copied_marker = node->markers[2];
}

void world_disk_restore(struct world_node *node, const struct world_node *from)
{
    ASSERT(node->core == NULL);
    ASSERT(from->copy != NULL);
    memory_wipe(node->storage);
    memory_reopen(node->storage);
    copy_all(from->copy, node->storage);
    node->markers[2] = from->copied_marker;
    node->has_marker = true;
}

bool world_disk_age(struct world_node *node)
{
    const struct bytes name = BYTES_LITERAL("commit");
    struct buf value;

    buf_init(&value, SIZE_MAX);
    memory_reopen(node->storage);
    enum err err = storage_get(node->storage, STORAGE_META, name, STORAGE_TIER_ALL, &value);
    if (err == OK) {
        storage_put(node->storage, STORAGE_META, name, (struct bytes){value.data, 16});
        err = storage_commit(node->storage);
        err = err == OK ? storage_sync(node->storage) : err;
    }
    buf_release(&value);
    return err == OK;
}

void world_disk_read(struct world *world, const struct scheduled *scheduled)
{
    struct event event = {.type = EVENT_DISK_READ, .disk_read = {.id = scheduled->id}};
    struct buf value;

    buf_init(&value, SIZE_MAX);
    event.disk_read.err =
        storage_get(world->nodes[scheduled->node].storage, scheduled->range.family,
                    scheduled->bytes, STORAGE_TIER_ALL, &value);
    event.disk_read.value = buf_bytes(&value);
    world_deliver(world, scheduled->node, &event);
    buf_release(&value);
}

void world_disk_scan(struct world *world, struct scheduled *scheduled)
{
    struct event event = {.type = EVENT_DISK_SCAN, .disk_scan = {.id = scheduled->id}};
    struct storage_entry *entries = NULL;

    event.disk_scan.err =
        storage_scan(world->nodes[scheduled->node].storage, &scheduled->range, &scheduled->arena,
                     &entries, &event.disk_scan.entries_count, &event.disk_scan.more);
    event.disk_scan.entries = entries;
    world_deliver(world, scheduled->node, &event);
}

void world_disk_request(struct world *world, unsigned index, const struct effect *effect)
{
    bool read = effect->type == EFFECT_DISK_READ;
    uint64_t took_ns = read ? world->nodes[index].read_ns : world->nodes[index].scan_ns;
    struct scheduled *scheduled =
        world_add(world, read ? SCHEDULED_READ : SCHEDULED_SCAN, index, world->now_ns + took_ns);

    if (read) {
        scheduled->id = effect->disk_read.id;
        scheduled->range.family = effect->disk_read.family;
        scheduled->bytes = arena_copy_bytes(&scheduled->arena, effect->disk_read.key);
        return;
    }
    ASSERT(effect->type == EFFECT_DISK_SCAN);
    scheduled->id = effect->disk_scan.id;
    scheduled->range = effect->disk_scan.range;
    scheduled->range.from = arena_copy_bytes(&scheduled->arena, effect->disk_scan.range.from);
    scheduled->range.to = arena_copy_bytes(&scheduled->arena, effect->disk_scan.range.to);
}

void world_disk_write(struct world *world, struct world_node *node, const struct effect *effect)
{
    bool put = effect->type == EFFECT_DISK_PUT;
    enum storage_family family = put ? effect->disk_put.family : effect->disk_delete.family;
    struct bytes key = put ? effect->disk_put.key : effect->disk_delete.key;

    if (put) {
        storage_put(node->storage, family, key, effect->disk_put.value);
    } else {
        storage_delete(node->storage, family, key);
    }
    if (family == STORAGE_DATA) {
        buf_printf(&node->written, " %s%s", put ? "" : "nothing of ", format_key(world, key));
    }
}

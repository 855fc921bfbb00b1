/* cli/migrate/old_vnodes.c - what an old node would recover about its partitions at a start. */
#include "cli/migrate/old_vnodes.h"

#include "quorum/record/key.h"
#include "quorum/record/object.h"
#include "quorum/vnode/range_tombstone.h"
#include "ring/slot.h"

enum {
    NAME_SIZE = 3, /* A letter and a partition. */
    /* The reasons for a transfer up to this one keep a vnode out of quorums. */
    TRANSFER_REASON_DROPPING = 4,
    TRANSFER_REASON_MASK = 0x1f,
    HEALTH_MISMATCH = '3',
    REPLICAS_TAIL_SIZE = 24, /* The floor of the log, and a dot. */
    SEGMENT_KEY_SIZE = 8,
    LOG_ARCHIVE_PREFIX = 0xff,
};

/* Apply the record of a partition whose name begins with `letter`. Return false if it is malformed.
 */
static bool recover_record(struct old_vnode *vnode, uint8_t letter, struct bytes value)
{
    struct reader in = reader_of(value);

    if (letter == 'c') {
        return dotset_decode(&vnode->vector, &in, UINT32_MAX) == OK && reader_done(&in);
    }
    if (letter == 'l') {
        enum snapshot_trust trust =
            reader_u8(&in) == HEALTH_MISMATCH ? SNAPSHOT_UNVERIFIED : SNAPSHOT_SUSPECT;
        vnode->trust = MIN(vnode->trust, trust);
    } else if (letter == 'o') {
        (void)reader_bytes(&in, value.size - MIN(value.size, (size_t)REPLICAS_TAIL_SIZE));
        vnode->log_floor = reader_be64(&in);
    } else if (letter == 's') {
        (void)reader_u8(&in); /* The format. */
        uint8_t reason = reader_u8(&in) & TRANSFER_REASON_MASK;
        vnode->is_dropping = reason == TRANSFER_REASON_DROPPING;
        if (reason <= TRANSFER_REASON_DROPPING) {
            vnode->trust = SNAPSHOT_UNUSABLE;
        }
    }
    return !in.failed;
}

/* Return the vnode of a partition that the store names, or NULL if there can be no such one. */
static struct old_vnode *use_vnode(struct old_vnodes *vnodes, uint16_t partition)
{
    if (partition >= SLOTS_COUNT) {
        return NULL;
    }
    vnodes->used_count = MAX(vnodes->used_count, partition + 1U);
    return &vnodes->items[partition];
}

static bool recover_metadata(struct old_vnodes *vnodes, const struct old_store *store)
{
    struct old_cursor cursor;
    bool is_valid = true;

    old_cursor_init(&cursor, store, OLD_FAMILY_META);
    for (old_cursor_seek(&cursor, BYTES_LITERAL("c")); is_valid && cursor.key.size > 0;
         old_cursor_next(&cursor)) {
        uint8_t letter = cursor.key.data[0];
        if (cursor.key.size == NAME_SIZE &&
            (letter == 'c' || letter == 'l' || letter == 'o' || letter == 's')) {
            struct old_vnode *vnode = use_vnode(vnodes, be16_at(cursor.key.data + 1));
            is_valid = vnode != NULL && recover_record(vnode, letter, cursor.value);
        }
    }
    is_valid = is_valid && !cursor.has_failed;
    old_cursor_release(&cursor);
    return is_valid || old_store_refuse_damage(store, "the metadata");
}

static bool recover_segment(struct old_vnodes *vnodes, uint64_t sequence, struct bytes entries)
{
    struct reader in = reader_of(entries);

    while (reader_left(&in) > 0) {
        struct old_vnode *vnode = use_vnode(vnodes, reader_be16(&in));
        struct dot dot = {.actor = reader_be64(&in)};
        dot.counter = reader_varint(&in);
        (void)reader_bytes(&in, (size_t)reader_varint(&in)); /* The key. */
        if (in.failed || vnode == NULL || dot.counter == 0 || dot.counter > DOT_COUNTER_MAX) {
            return false;
        }
        if (sequence > vnode->log_floor) {
            (void)dotset_add(&vnode->vector, dot);
        }
    }
    return true;
}

/* The dots in the log's archive, which follows the segments, are already in the checkpoints. */
static bool recover_log(struct old_vnodes *vnodes, const struct old_store *store)
{
    struct old_cursor cursor;
    bool is_valid = true;

    old_cursor_init(&cursor, store, OLD_FAMILY_LOG);
    for (old_cursor_seek(&cursor, BYTES_LITERAL(""));
         is_valid && cursor.key.size > 0 && cursor.key.data[0] != LOG_ARCHIVE_PREFIX;
         old_cursor_next(&cursor)) {
        is_valid = cursor.key.size == SEGMENT_KEY_SIZE &&
                   recover_segment(vnodes, be64_at(cursor.key.data), cursor.value);
    }
    is_valid = is_valid && !cursor.has_failed;
    old_cursor_release(&cursor);
    return is_valid || old_store_refuse_damage(store, "the dot log");
}

bool old_vnodes_init(struct old_vnodes *vnodes, const struct old_store *store)
{
    static const enum snapshot_trust TRUST[] = {[OLD_LOSS_NONE] = SNAPSHOT_INTACT,
                                                [OLD_LOSS_UNSYNCED] = SNAPSHOT_SUSPECT,
                                                [OLD_LOSS_SYNCED] = SNAPSHOT_UNVERIFIED};

    *vnodes = (struct old_vnodes){.items = mem_alloc_zero(SLOTS_COUNT, sizeof(*vnodes->items))};
    for (uint32_t p = 0; p < SLOTS_COUNT; p++) {
        vnodes->items[p].trust = TRUST[store->loss];
    }
    return recover_metadata(vnodes, store) && recover_log(vnodes, store);
}

void old_vnodes_release(struct old_vnodes *vnodes)
{
    for (uint32_t p = 0; p < vnodes->used_count; p++) {
        dotset_release(&vnodes->items[p].vector);
    }
    mem_free(vnodes->items);
    *vnodes = (struct old_vnodes){0};
}

/* -- Descriptions. */

/* Add the range tombstones in the copy of a record whose name is "f", a partition and a database.
 */
static bool add_range_tombstones(struct snapshot_description *description, struct bytes name,
                                 struct bytes record, struct arena *arena)
{
    uint16_t partition = be16_at(name.data + 1);
    uint8_t database = name.data[NAME_SIZE];
    struct object object;

    if (partition >= description->partitions_count || database > KEY_DATABASE_ALL) {
        return false;
    }
    struct snapshot_partition *state = &description->partitions[partition];
    const struct bytes key = key_encode_range_tombstone(
        arena, database, slot_partition_first(partition, description->partitions_count));
    if (object_decode(record, key, arena, &object) != OK) {
        return false;
    }
    for (uint32_t i = 0; i < object.versions_count; i++) {
        struct range_tombstone range;
        /* A range tombstone that has done its work is replaced by an ordinary one. */
        if (range_tombstone_decode(&object.versions[i], database, &range)) {
            state->range_tombstones = mem_resize(
                state->range_tombstones, (state->range_tombstones_count + 1) * sizeof(range));
            state->range_tombstones[state->range_tombstones_count++] = range;
        }
    }
    return true;
}

bool old_vnodes_describe(const struct old_vnodes *vnodes, const struct old_store *store,
                         uint32_t partitions_count, struct snapshot_description *description)
{
    struct old_cursor cursor;
    bool is_valid = true;

    description->partitions_count = partitions_count;
    description->partitions = mem_alloc_zero(partitions_count, sizeof(*description->partitions));
    arena_init(&description->arena, 4096);
    for (uint32_t p = 0; p < partitions_count; p++) {
        description->partitions[p].trust = vnodes->items[p].trust;
        dotset_copy(&description->partitions[p].vector, &vnodes->items[p].vector);
    }
    old_cursor_init(&cursor, store, OLD_FAMILY_META);
    for (old_cursor_seek(&cursor, BYTES_LITERAL("f"));
         is_valid && cursor.key.size > 0 && cursor.key.data[0] == 'f'; old_cursor_next(&cursor)) {
        if (cursor.key.size == NAME_SIZE + 1) {
            is_valid =
                add_range_tombstones(description, cursor.key, cursor.value, &description->arena);
            arena_reset(&description->arena);
        }
    }
    is_valid = is_valid && !cursor.has_failed;
    old_cursor_release(&cursor);
    return is_valid || old_store_refuse_damage(store, "the record of a flush");
}

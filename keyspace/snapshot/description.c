#include "keyspace/snapshot/description.h"

#include "keyspace/snapshot/request.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/range_tombstone.h"
#include "quorum/vnode/vnodes.h"
#include "ring/membership/feature_level.h"
#include "ring/slot.h"
#include "txn/commit/voter.h"

enum {
    FORMAT = 3,
    ORPHAN_SIZE_MIN = 10,
    RANGE_TOMBSTONE_SIZE_MIN = 26,
    ENTRY_SIZE_MIN = 14,
    ARENA_BLOCK_SIZE = 16 * 1024
};

static enum snapshot_trust trust_of(const struct vnode_layer *layer, uint16_t partition)
{
    const struct replica_list *list = &layer->env->replicas[partition];

    if (list->self < 0 || vnode_is_excluded(&layer->vnodes, partition)) {
        return SNAPSHOT_UNUSABLE;
    }
    /* A copy that may have lost records counts toward no quorum. The only replica of a partition
     * counts anyway, or no snapshot could be taken. */
    if (health_is_unverified(&layer->health, partition) && list->count > 1) {
        return SNAPSHOT_UNVERIFIED;
    }
    return health_may_lack_siblings(&layer->health, partition) ? SNAPSHOT_SUSPECT : SNAPSHOT_INTACT;
}

static void encode_set(const struct replica_set *set, struct buf *out)
{
    ASSERT(set->count <= REPLICA_SET_MAX);
    buf_put_u8(out, set->count);
    buf_put_u8(out, set->r);
    buf_put_u8(out, set->w);
    for (unsigned i = 0; i < set->count; i++) {
        buf_put_be16(out, set->members[i]);
    }
}

static void encode_partition(const struct vnode_layer *layer, uint16_t partition, struct buf *out)
{
    const struct replica_sets *sets = placement_replica_sets(layer->env, partition);
    const struct vnode *vnode = &layer->vnodes.partitions[partition];
    enum snapshot_trust trust = trust_of(layer, partition);

    ASSERT(sets->new.count > 0);
    buf_put_varint(out, sets->epoch);
    buf_put_varint(out, layer->vnodes.handoffs[partition].copied_epoch);
    encode_set(&sets->old, out);
    encode_set(&sets->new, out);
    buf_put_u8(out, (uint8_t)trust);
    if (trust == SNAPSHOT_UNUSABLE) {
        return;
    }
    dotset_encode(&vnode->vector, out);
    dotset_encode(
        dotset_covers(&vnode->vector, &vnode->stored) ? &(struct dotset){0} : &vnode->stored, out);
    buf_put_varint(out, vnode->range_tombstones_held);
    for (uint32_t i = 0; i < vnode->range_tombstones_held; i++) {
        range_tombstone_put(&vnode->range_tombstones[i], out);
    }
}

/* Encode an entry, with the log segments from which the reader can fetch its writes. A part is in
 * the log from its yes until the outcome is applied. */
static void encode_entry(const struct entry *entry, struct buf *out)
{
    uint32_t count = 0;

    attempt_id_encode(entry->id, out);
    buf_put_u8(out, entry->has_yes);
    buf_put_u8(out, (uint8_t)entry->outcome);
    buf_put_u8(out, (uint8_t)entry->accepted);
    buf_put_varint(out, entry->accepted_ballot);
    LIST_FOR (link, &entry->parts) {
        count += CONTAINER_OF(link, const struct entry_part, link)->slot.segment != NULL;
    }
    LIST_FOR (link, &entry->values) {
        count++;
    }
    buf_put_varint(out, count);
    LIST_FOR (link, &entry->values) {
        buf_put_be64(out,
                     txn_log_segment_of(&CONTAINER_OF(link, const struct entry_value, link)->slot));
    }
    LIST_FOR (link, &entry->parts) {
        const struct entry_part *part = CONTAINER_OF(link, const struct entry_part, link);
        if (part->slot.segment != NULL) {
            buf_put_be64(out, txn_log_segment_of(&part->slot));
        }
    }
    if (count > 0) {
        buf_put_sized(out, entry->header);
    }
}

/* Encode the logged entries. Any other entry has neither said yes nor accepted anything, so no
 * quorum relies on it. Its outcome may come from a recovery that ran after the voters had forgotten
 * the attempt, and could make the reader decide wrongly. */
static void encode_entries(const struct entries *entries, struct buf *out)
{
    size_t count = 0;

    LIST_FOR (link, &entries->all) {
        count += CONTAINER_OF(link, const struct entry, link)->slot.segment != NULL;
    }
    buf_put_varint(out, count);
    LIST_FOR (link, &entries->all) {
        const struct entry *entry = CONTAINER_OF(link, const struct entry, link);
        if (entry->slot.segment != NULL) {
            encode_entry(entry, out);
        }
    }
}

static void encode_orphan(void *context, struct dot dot, struct bytes key)
{
    buf_put_be64(context, dot.actor);
    buf_put_varint(context, dot.counter);
    buf_put_sized(context, key);
}

void snapshot_description_encode(const struct txn_voter *voter,
                                 const uint8_t cluster_id[SNAPSHOT_CLUSTER_ID_SIZE],
                                 uint8_t feature_level, struct buf *out)
{
    const struct vnode_layer *layer = voter->layer;
    const struct env *env = layer->env;

    ASSERT(!group_commit_is_open(&layer->commit));
    buf_put_u8(out, FORMAT);
    buf_put_u8(out, feature_level);
    buf_put(out, cluster_id, SNAPSHOT_CLUSTER_ID_SIZE);
    buf_put_be16(out, env->options.self);
    buf_put_varint(out, env->members[env->options.self].admitted);
    buf_put_be32(out, voter->log_epoch);
    buf_put_be64(out, (uint64_t)env->now.wall_ms);
    buf_put_varint(out, env->options.partitions_count);
    for (uint32_t p = 0; p < env->options.partitions_count; p++) {
        encode_partition(layer, (uint16_t)p, out);
    }
    encode_entries(&voter->entries, out);
    buf_put_varint(out, orphan_set_for_each(&layer->orphans, NULL, NULL));
    (void)orphan_set_for_each(&layer->orphans, encode_orphan, out);
}

static void require(struct reader *in, bool condition)
{
    in->failed = in->failed || !condition;
}

static void decode_set(struct reader *in, struct replica_set *set)
{
    set->count = reader_u8(in);
    set->r = reader_u8(in);
    set->w = reader_u8(in);
    require(in, set->count <= REPLICA_SET_MAX);
    require(in, set->count == 0 || (set->r >= 1 && set->w >= 1 && set->w <= set->count));
    for (unsigned i = 0; i < set->count && !in->failed; i++) {
        set->members[i] = reader_be16(in);
    }
}

static void decode_partition(struct reader *in, struct snapshot_partition *out)
{
    out->epoch = reader_varint(in);
    out->copied_epoch = reader_varint(in);
    decode_set(in, &out->old);
    decode_set(in, &out->new);
    out->trust = (enum snapshot_trust)reader_u8(in);
    require(in, out->new.count > 0 && out->trust <= SNAPSHOT_INTACT);
    if (in->failed || out->trust == SNAPSHOT_UNUSABLE) {
        return;
    }
    require(in, dotset_decode(&out->vector, in, UINT32_MAX) == OK);
    require(in, dotset_decode(&out->stored, in, UINT32_MAX) == OK);
    uint64_t count = reader_varint(in);
    require(in, count <= reader_left(in) / RANGE_TOMBSTONE_SIZE_MIN);
    if (in->failed || count == 0) {
        return;
    }
    out->range_tombstones = mem_alloc_zero(count, sizeof(*out->range_tombstones));
    out->range_tombstones_count = (uint32_t)count;
    for (uint32_t i = 0; i < count && !in->failed; i++) {
        require(in, range_tombstone_get(in, &out->range_tombstones[i]));
    }
}

static enum txn_verdict decode_verdict(struct reader *in)
{
    uint8_t verdict = reader_u8(in);

    require(in, verdict <= TXN_COMMIT);
    return in->failed ? TXN_UNDECIDED : (enum txn_verdict)verdict;
}

static struct snapshot_entry decode_entry(struct reader *in, struct snapshot_description *out)
{
    struct snapshot_entry entry = {.id = attempt_id_decode(in)};

    entry.has_yes = reader_u8(in) != 0;
    entry.outcome = decode_verdict(in);
    entry.accepted = decode_verdict(in);
    entry.accepted_ballot = reader_varint(in);
    uint64_t count = reader_varint(in);
    require(in, count <= reader_left(in) / sizeof(uint64_t));
    if (!in->failed && count > 0) {
        struct attempt_header *header = arena_alloc(&out->arena, sizeof(*header));
        entry.segments = arena_copy_bytes(&out->arena, reader_bytes(in, count * sizeof(uint64_t)));
        entry.header = header;
        require(in, attempt_header_decode(reader_sized(in), out->partitions_count, &out->arena,
                                          header));
    }
    return entry;
}

static void decode_entries(struct reader *in, struct snapshot_description *out)
{
    uint64_t count = reader_varint(in);

    require(in, count <= reader_left(in) / ENTRY_SIZE_MIN);
    if (in->failed) {
        return;
    }
    out->entries = ARENA_ARRAY(&out->arena, struct snapshot_entry, count);
    while (out->entries_count < count && !in->failed) {
        out->entries[out->entries_count++] = decode_entry(in, out);
    }
}

static void decode_orphans(struct reader *in, struct snapshot_description *out)
{
    uint64_t count = reader_varint(in);

    require(in, count <= reader_left(in) / ORPHAN_SIZE_MIN);
    if (in->failed) {
        return;
    }
    out->orphans = ARENA_ARRAY(&out->arena, struct snapshot_orphan, count);
    while (out->orphans_count < count && !in->failed) {
        struct snapshot_orphan *orphan = &out->orphans[out->orphans_count++];
        orphan->dot.actor = reader_be64(in);
        orphan->dot.counter = reader_varint(in);
        orphan->key = arena_copy_bytes(&out->arena, reader_sized(in));
        require(in, orphan->dot.counter >= 1 && orphan->dot.counter <= DOT_COUNTER_MAX);
    }
}

bool snapshot_description_decode(struct bytes bytes, struct snapshot_description *out)
{
    struct reader in = reader_of(bytes);

    *out = (struct snapshot_description){0};
    require(&in, reader_u8(&in) == FORMAT);
    out->feature_level = reader_u8(&in);
    require(&in, out->feature_level <= feature_level_supported());
    struct bytes cluster_id = reader_bytes(&in, SNAPSHOT_CLUSTER_ID_SIZE);
    out->member = reader_be16(&in);
    out->admitted = reader_varint(&in);
    out->log_epoch = reader_be32(&in);
    out->wall_ms = (int64_t)reader_be64(&in);
    uint64_t count = reader_varint(&in);
    require(&in, count <= SLOTS_COUNT && slot_partitions_count_valid((uint32_t)count));
    if (!in.failed) {
        memcpy(out->cluster_id, cluster_id.data, cluster_id.size);
        out->partitions_count = (uint32_t)count;
        out->partitions = mem_alloc_zero(count, sizeof(*out->partitions));
        arena_init(&out->arena, ARENA_BLOCK_SIZE);
    }
    for (uint32_t p = 0; p < out->partitions_count && !in.failed; p++) {
        decode_partition(&in, &out->partitions[p]);
    }
    decode_entries(&in, out);
    decode_orphans(&in, out);
    if (!reader_done(&in)) {
        snapshot_description_release(out);
        return false;
    }
    ASSERT(out->partitions_count > 0);
    return true;
}

void snapshot_description_release(struct snapshot_description *description)
{
    for (uint32_t p = 0; p < description->partitions_count; p++) {
        struct snapshot_partition *partition = &description->partitions[p];
        for (uint32_t i = 0; i < partition->range_tombstones_count; i++) {
            dotset_release(&partition->range_tombstones[i].gone);
        }
        mem_free(partition->range_tombstones);
        dotset_release(&partition->vector);
        dotset_release(&partition->stored);
    }
    mem_free(description->partitions);
    if (description->partitions_count > 0) {
        arena_release(&description->arena);
    }
    *description = (struct snapshot_description){0};
}

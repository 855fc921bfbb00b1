/* quorum/vnode/range_tombstone.c - FLUSHDB and FLUSHALL: one version that deletes all keys of a
 * database in a partition. */
#include "quorum/vnode/range_tombstone.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/record/rank.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/settling.h"
#include "quorum/vnode/vnodes.h"

/* -- Applying range tombstones. */

static bool applies(const struct range_tombstone *range, struct bytes key)
{
    return (range->database == KEY_DATABASE_ALL && !key_is_internal(key)) ||
           range->database == key_database(key);
}

/* Return false if no range tombstone can apply to `key`. This is the fast path. */
static bool may_apply(const struct vnodes *vnodes, struct bytes key)
{
    return vnodes->range_tombstones_count > 0 && !key_is_range_tombstone(key) &&
           vnodes->partitions[partition_of_key(vnodes->env, key)].range_tombstones_held > 0;
}

static uint8_t origin_flag(const struct range_tombstone *range)
{
    return range->origin.counter != 0 ? VERSION_HAS_ORIGIN : 0;
}

void range_tombstone_apply_one(const struct range_tombstone *range, const struct dotset *vector,
                               struct bytes key, struct object *object, struct arena *arena)
{
    const struct dotset none = {0};
    const struct version tombstone = {
        .dot = range->dot,
        .timestamp = range->timestamp,
        .origin = range->origin,
        .kind = VERSION_TOMBSTONE,
        .flags = VERSION_IMPLIED | origin_flag(range),
    };

    ASSERT(range->dot.counter > 0);
    if (!applies(range, key)) {
        return;
    }
    for (uint32_t i = object->versions_count; i > 0; i--) {
        struct dot dot = object->versions[i - 1].dot;
        if (dotset_has(&range->gone, dot)) {
            object_drop(object, dot, arena);
        }
    }
    object_prune_residual(object, vector);
    (void)object_insert(object, &none, &tombstone, arena);
}

void range_tombstone_apply(struct vnodes *vnodes, struct bytes key, struct object *object,
                           bool implied)
{
    uint64_t arrived;

    if (!may_apply(vnodes, key) || !range_tombstone_covers(vnodes, key, &arrived)) {
        return;
    }
    const struct vnode *vnode = &vnodes->partitions[partition_of_key(vnodes->env, key)];
    ASSERT(vnode->range_tombstones_held <= vnodes->range_tombstones_count);
    for (uint32_t i = 0; i < vnode->range_tombstones_held; i++) {
        const struct range_tombstone *range = &vnode->range_tombstones[i];
        const struct version *top = implied ? object_top(object) : NULL;
        const struct version before = top != NULL ? *top : (struct version){0};
        /* Some dots may be pinned, so the residual dots are pruned only at the end. */
        range_tombstone_apply_one(range, &(struct dotset){0}, key, object, &vnodes->env->step);
        if (top != NULL && object_find(object, before.dot) == NULL &&
            !MUTANT(watch_misses_flushed_key)) {
            vnodes_notify_collected(vnodes, key, &before, (int64_t)(range->timestamp >> 16));
        }
    }
    for (uint32_t i = 0; i < vnode->range_tombstones_held && !implied; i++) {
        if (applies(&vnode->range_tombstones[i], key)) {
            object_remove(object, vnode->range_tombstones[i].dot);
        }
    }
    vnode_prune_residual(vnode, object);
}

const struct dotset *range_tombstone_dots(const struct vnodes *vnodes, struct bytes key,
                                          struct dotset *scratch)
{
    const struct vnode *vnode = &vnodes->partitions[partition_of_key(vnodes->env, key)];

    dotset_init(scratch);
    if (!may_apply(vnodes, key)) {
        return &vnode->vector;
    }
    dotset_copy(scratch, &vnode->vector);
    for (uint32_t i = 0; i < vnode->range_tombstones_held; i++) {
        if (applies(&vnode->range_tombstones[i], key)) {
            dotset_join(scratch, &vnode->range_tombstones[i].gone);
        }
    }
    return scratch;
}

bool range_tombstone_deletes_all(const struct vnodes *vnodes, struct bytes key)
{
    const struct vnode *vnode = &vnodes->partitions[partition_of_key(vnodes->env, key)];
    bool deletes_all = false;

    ASSERT(key_is_range_tombstone(key));
    for (uint32_t i = 0; i < vnode->range_tombstones_held && !deletes_all; i++) {
        const struct range_tombstone *range = &vnode->range_tombstones[i];
        if (range->database != key_database(key)) {
            continue;
        }
        struct dotset dots;
        dotset_init(&dots);
        dotset_copy(&dots, &range->gone);
        (void)dotset_add(&dots, range->dot);
        deletes_all = dotset_covers(&dots, &vnode->vector) && dotset_covers(&dots, &vnode->stored);
        dotset_release(&dots);
    }
    return deletes_all;
}

uint64_t range_tombstone_sequence(const struct vnodes *vnodes, struct bytes key)
{
    return may_apply(vnodes, key)
               ? vnodes->partitions[partition_of_key(vnodes->env, key)].range_tombstones_sequence
               : 0;
}

bool range_tombstone_changed(const struct vnodes *vnodes, struct bytes key, uint64_t sequence)
{
    return vnodes->partitions[partition_of_key(vnodes->env, key)].range_tombstones_sequence >=
           sequence;
}

bool range_tombstone_covers(const struct vnodes *vnodes, struct bytes key, uint64_t *arrived)
{
    const struct vnode *vnode = &vnodes->partitions[partition_of_key(vnodes->env, key)];
    bool covered = false;

    *arrived = 0;
    if (!key_is_range_tombstone(key)) {
        for (uint32_t i = 0; i < vnode->range_tombstones_held; i++) {
            if (applies(&vnode->range_tombstones[i], key)) {
                covered = true;
                *arrived = MAX(*arrived, vnode->range_tombstones[i].sequence);
            }
        }
    }
    return covered;
}

const struct version *range_tombstone_find_stranded(const struct vnodes *vnodes, struct bytes key,
                                                    const struct object *object)
{
    const struct vnode *vnode = &vnodes->partitions[partition_of_key(vnodes->env, key)];

    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if ((version->flags & VERSION_IMPLIED) != 0 && !dotset_has(&vnode->vector, version->dot) &&
            version->timestamp < settling_collectable(vnodes->env->hlc) &&
            range_tombstone_find(vnode, version->dot) == NULL) {
            return version;
        }
    }
    return NULL;
}

/* -- The range tombstones of a vnode. */

struct bytes range_tombstone_encode(const struct dotset *gone, uint64_t label, struct arena *arena)
{
    struct buf payload;

    buf_init(&payload, SIZE_MAX);
    dotset_encode(gone, &payload);
    if (label != 0) {
        buf_put_be64(&payload, label);
    }
    struct bytes out = arena_copy_bytes(arena, buf_bytes(&payload));
    buf_release(&payload);
    return out;
}

static const struct range_tombstone *find(const struct range_tombstone *range_tombstones,
                                          uint32_t count, struct dot dot)
{
    for (uint32_t i = 0; i < count; i++) {
        if (dot_equal(range_tombstones[i].dot, dot)) {
            return &range_tombstones[i];
        }
    }
    return NULL;
}

const struct range_tombstone *range_tombstone_find(const struct vnode *vnode, struct dot dot)
{
    return find(vnode->range_tombstones, vnode->range_tombstones_held, dot);
}

struct version range_tombstone_version(const struct range_tombstone *range, struct arena *arena)
{
    struct bytes gone = range_tombstone_encode(&range->gone, range->label, arena);

    return (struct version){
        .dot = range->dot,
        .timestamp = range->timestamp,
        .origin = range->origin,
        .kind = VERSION_RANGE_TOMBSTONE,
        .flags = VERSION_CAUSAL | origin_flag(range),
        .payload = gone,
        .payload_size = gone.size,
    };
}

void range_tombstone_put(const struct range_tombstone *range, struct buf *out)
{
    buf_put_be64(out, range->dot.actor);
    buf_put_be64(out, range->dot.counter);
    buf_put_be64(out, range->timestamp);
    buf_put_be64(out, range->origin.actor);
    buf_put_be64(out, range->origin.counter);
    buf_put_be64(out, range->label);
    buf_put_u8(out, range->database);
    dotset_encode(&range->gone, out);
}

bool range_tombstone_get(struct reader *in, struct range_tombstone *out)
{
    struct range_tombstone range = {0};

    range.dot.actor = reader_be64(in);
    range.dot.counter = reader_be64(in);
    range.timestamp = reader_be64(in);
    range.origin.actor = reader_be64(in);
    range.origin.counter = reader_be64(in);
    range.label = reader_be64(in);
    range.database = reader_u8(in);
    if (dotset_decode(&range.gone, in, UINT32_MAX) != OK || range.dot.actor == 0 ||
        range.dot.counter == 0 || range.dot.counter > DOT_COUNTER_MAX ||
        range.origin.counter > DOT_COUNTER_MAX || range.database > KEY_DATABASE_ALL) {
        dotset_release(&range.gone);
        return false;
    }
    *out = range;
    return true;
}

bool range_tombstone_decode(const struct version *version, uint8_t database,
                            struct range_tombstone *out)
{
    struct reader in = reader_of(version->payload);

    *out = (struct range_tombstone){.dot = version->dot,
                                    .timestamp = version->timestamp,
                                    .origin = version->origin,
                                    .database = database};
    dotset_init(&out->gone);
    bool valid = version->kind == VERSION_RANGE_TOMBSTONE &&
                 dotset_decode(&out->gone, &in, UINT32_MAX) == OK;
    out->label = valid && reader_left(&in) > 0 ? reader_be64(&in) : 0;
    valid = valid && reader_done(&in);
    if (!valid) {
        dotset_release(&out->gone);
    }
    return valid;
}

bool range_tombstone_includes(const struct version *version, struct dot dot)
{
    struct range_tombstone range;

    if (!range_tombstone_decode(version, 0, &range)) {
        return false;
    }
    bool includes = dotset_has(&range.gone, dot);
    dotset_release(&range.gone);
    return includes;
}

bool range_tombstones_replace(struct vnodes *vnodes, struct bytes key, const struct object *object,
                              uint64_t sequence)
{
    struct vnode *vnode = &vnodes->partitions[partition_of_key(vnodes->env, key)];
    struct range_tombstone *old = vnode->range_tombstones;
    uint32_t old_count = vnode->range_tombstones_held;
    uint32_t count = 0;
    bool fresh = false;

    ASSERT(key_is_range_tombstone(key));
    ASSERT(old_count <= vnodes->range_tombstones_count);
    ASSERT(sequence <= vnodes->commit->sequence);
    struct range_tombstone *range_tombstones =
        mem_alloc((old_count + object->versions_count + 1) * sizeof(*range_tombstones));
    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (range_tombstone_decode(&object->versions[i], key_database(key),
                                   &range_tombstones[count])) {
            const struct range_tombstone *known = find(old, old_count, range_tombstones[count].dot);
            range_tombstones[count].sequence = known != NULL ? known->sequence : sequence;
            fresh = fresh || known == NULL;
            count++;
        }
    }
    for (uint32_t i = 0; i < old_count; i++) {
        if (old[i].database != key_database(key)) {
            range_tombstones[count++] = old[i];
        } else {
            dotset_release(&old[i].gone);
        }
    }
    mem_free(old);
    vnodes->range_tombstones_count += count;
    vnodes->range_tombstones_count -= old_count;
    vnode->range_tombstones = range_tombstones;
    vnode->range_tombstones_sequence = MAX(vnode->range_tombstones_sequence, sequence);
    vnode->range_tombstones_held = count;
    return fresh;
}

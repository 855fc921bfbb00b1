/* quorum/vnode/range_tombstone.c - FLUSHDB and FLUSHALL: a delete of all keys of a partition as one
 * version.
 *
 * model/range_tombstone_model.py is the specification. A *clear* is a version of a key of its own,
 * one per partition and database (or for all of them): asked for, replicated, logged and forgotten
 * like any other. Its payload names the dots that a read quorum knew. While it is held here, every
 * key of its database is looked at through it (range_tombstone_apply): versions with these dots are
 * gone, and a tombstone with the clear's own dot and tag stands in the key, *implied*, so that an
 * older write that no quorum knew stays outranked as it is by a DEL. So it counts at once, also for
 * keys that only an owner holds that is down. The sweep stores the keys anew as they are seen;
 * after that, and when a tombstone could go, the clear goes.
 *
 * An implied tombstone is stored only where the clear itself is not yet: brought by read repair. It
 * has a flag, since its dot stands for more than the key: no clock ever takes it from there. */
#include "quorum/vnode/range_tombstone.h"

#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/vnode/vnodes.h"

/* ---- Looking through clears ---- */

static bool applies(const struct range_tombstone *clear, struct bytes key)
{
    return (clear->database == KEY_DATABASE_ALL && !key_is_internal(key)) ||
           clear->database == key_database(key);
}

/* False, in a moment, where nothing is being cleared. */
static bool is_concerned(const struct vnodes *vnodes, struct bytes key)
{
    return vnodes->range_tombstones_count > 0 && !key_is_range_tombstone(key) &&
           vnodes->partitions[partition_of_key(vnodes->env, key)].range_tombstones_held > 0;
}

static void see_one(const struct vnode *partition, const struct range_tombstone *clear,
                    struct object *object, struct arena *arena)
{
    const struct dotset none = {0};
    const struct version tombstone = {
        .dot = clear->dot,
        .timestamp = clear->timestamp,
        .kind = VERSION_TOMBSTONE,
        .flags = VERSION_IMPLIED,
    };

    for (uint32_t i = object->versions_count; i > 0; i--) {
        struct dot dot = object->versions[i - 1].dot;
        if (dotset_has(&clear->gone, dot) && object->versions[i - 1].kind != VERSION_INTENT) {
            object_drop(object, dot, arena);
        }
    }
    object_prune_residual(object, &partition->clock);
    (void)object_insert(object, &none, &tombstone, arena);
}

void range_tombstone_apply(struct vnodes *vnodes, struct bytes key, struct object *object,
                           bool implied)
{
    if (!is_concerned(vnodes, key)) {
        return;
    }
    const struct vnode *partition = &vnodes->partitions[partition_of_key(vnodes->env, key)];
    for (uint32_t i = 0; i < partition->range_tombstones_held; i++) {
        if (applies(&partition->range_tombstones[i], key)) {
            see_one(partition, &partition->range_tombstones[i], object, &vnodes->env->step);
        }
    }
    for (uint32_t i = 0; i < partition->range_tombstones_held && !implied; i++) {
        if (applies(&partition->range_tombstones[i], key)) {
            object_remove(object, partition->range_tombstones[i].dot);
        }
    }
    object_prune_residual(object, &partition->clock);
}

const struct dotset *range_tombstone_dots(const struct vnodes *vnodes, struct bytes key,
                                          struct dotset *room)
{
    const struct vnode *partition = &vnodes->partitions[partition_of_key(vnodes->env, key)];

    dotset_init(room);
    if (!is_concerned(vnodes, key)) {
        return &partition->clock;
    }
    dotset_copy(room, &partition->clock);
    for (uint32_t i = 0; i < partition->range_tombstones_held; i++) {
        if (applies(&partition->range_tombstones[i], key)) {
            dotset_join(room, &partition->range_tombstones[i].gone);
        }
    }
    return room;
}

uint64_t range_tombstone_sequence(const struct vnodes *vnodes, struct bytes key)
{
    return is_concerned(vnodes, key)
               ? vnodes->partitions[partition_of_key(vnodes->env, key)].range_tombstones_sequence
               : 0;
}

bool range_tombstone_changed(const struct vnodes *vnodes, struct bytes key, uint64_t sequence)
{
    return vnodes->partitions[partition_of_key(vnodes->env, key)].range_tombstones_sequence >=
           sequence;
}

bool range_tombstone_covers(const struct vnodes *vnodes, struct bytes key, uint64_t *came)
{
    const struct vnode *partition = &vnodes->partitions[partition_of_key(vnodes->env, key)];
    bool concerns = false;

    *came = 0;
    for (uint32_t i = 0; i < partition->range_tombstones_held && !key_is_range_tombstone(key);
         i++) {
        if (applies(&partition->range_tombstones[i], key)) {
            concerns = true;
            *came = MAX(*came, partition->range_tombstones[i].sequence);
        }
    }
    return concerns;
}

/* ---- Which there are ---- */

struct bytes range_tombstone_encode(const struct dotset *gone, struct arena *arena)
{
    struct buf payload;

    buf_init(&payload, SIZE_MAX);
    dotset_encode(gone, &payload);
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

bool range_tombstone_decode(const struct version *version, uint8_t database,
                            struct range_tombstone *out)
{
    struct reader in = reader_of(version->payload);

    *out = (struct range_tombstone){
        .dot = version->dot, .timestamp = version->timestamp, .database = database};
    dotset_init(&out->gone);
    bool good = version->kind == VERSION_RANGE_TOMBSTONE &&
                dotset_decode(&out->gone, &in, UINT32_MAX) == OK && reader_done(&in);
    if (!good) {
        dotset_release(&out->gone);
    }
    return good;
}

bool range_tombstones_replace(struct vnodes *vnodes, struct bytes key, const struct object *object,
                              uint64_t sequence)
{
    struct vnode *partition = &vnodes->partitions[partition_of_key(vnodes->env, key)];
    struct range_tombstone *old = partition->range_tombstones;
    uint32_t old_count = partition->range_tombstones_held;
    uint32_t count = 0;
    bool fresh = false;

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
    partition->range_tombstones = range_tombstones;
    partition->range_tombstones_sequence = MAX(partition->range_tombstones_sequence, sequence);
    partition->range_tombstones_held = count;
    return fresh;
}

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

static bool applies(const struct clear *clear, struct bytes key)
{
    return clear->database == KEY_DATABASE_ALL || clear->database == key_database(key);
}

/* False, in a moment, where nothing is being cleared. */
static bool is_concerned(const struct vnodes *vnodes, struct bytes key)
{
    return vnodes->range_tombstones_count > 0 && !key_is_clear(key) &&
           vnodes->partitions[partition_of_key(vnodes->env, key)].clears_count > 0;
}

static void see_one(const struct partition *partition, const struct clear *clear,
                    struct object *object, struct arena *arena)
{
    const struct clock none = {0};
    const struct version tombstone = {
        .dot = clear->dot,
        .timestamp = clear->timestamp,
        .kind = VERSION_TOMBSTONE,
        .flags = VERSION_IMPLIED,
    };

    for (uint32_t i = object->versions_count; i > 0; i--) {
        struct dot dot = object->versions[i - 1].dot;
        if (clock_has(&clear->gone, dot)) {
            object_drop(object, dot, arena);
        }
    }
    object_tidy(object, &partition->clock);
    (void)object_insert(object, &none, &tombstone, arena);
}

void range_tombstone_apply(struct vnodes *vnodes, struct bytes key, struct object *object,
                           bool implied)
{
    if (!is_concerned(vnodes, key)) {
        return;
    }
    const struct partition *partition = &vnodes->partitions[partition_of_key(vnodes->env, key)];
    for (uint32_t i = 0; i < partition->clears_count; i++) {
        if (applies(&partition->clears[i], key)) {
            see_one(partition, &partition->clears[i], object, &vnodes->env->step);
        }
    }
    for (uint32_t i = 0; i < partition->clears_count && !implied; i++) {
        if (applies(&partition->clears[i], key)) {
            object_forget(object, partition->clears[i].dot);
        }
    }
    object_tidy(object, &partition->clock);
}

const struct clock *range_tombstone_dots(const struct vnodes *vnodes, struct bytes key,
                                         struct clock *room)
{
    const struct partition *partition = &vnodes->partitions[partition_of_key(vnodes->env, key)];

    clock_init(room);
    if (!is_concerned(vnodes, key)) {
        return &partition->clock;
    }
    clock_copy(room, &partition->clock);
    for (uint32_t i = 0; i < partition->clears_count; i++) {
        if (applies(&partition->clears[i], key)) {
            clock_join(room, &partition->clears[i].gone);
        }
    }
    return room;
}

uint64_t range_tombstone_sequence(const struct vnodes *vnodes, struct bytes key)
{
    return is_concerned(vnodes, key)
               ? vnodes->partitions[partition_of_key(vnodes->env, key)].clears_sequence
               : 0;
}

bool range_tombstone_changed(const struct vnodes *vnodes, struct bytes key, uint64_t sequence)
{
    return vnodes->partitions[partition_of_key(vnodes->env, key)].clears_sequence >= sequence;
}

bool range_tombstone_covers(const struct vnodes *vnodes, struct bytes key, uint64_t *came)
{
    const struct partition *partition = &vnodes->partitions[partition_of_key(vnodes->env, key)];
    bool concerns = false;

    *came = 0;
    for (uint32_t i = 0; i < partition->clears_count && !key_is_clear(key); i++) {
        if (applies(&partition->clears[i], key)) {
            concerns = true;
            *came = MAX(*came, partition->clears[i].sequence);
        }
    }
    return concerns;
}

/* ---- Which there are ---- */

struct bytes range_tombstone_encode(const struct clock *gone, struct arena *arena)
{
    struct buf payload;

    buf_init(&payload, SIZE_MAX);
    clock_encode(gone, &payload);
    struct bytes out = arena_copy_bytes(arena, buf_bytes(&payload));
    buf_release(&payload);
    return out;
}

static const struct clear *find(const struct clear *clears, uint32_t count, struct dot dot)
{
    for (uint32_t i = 0; i < count; i++) {
        if (dot_equal(clears[i].dot, dot)) {
            return &clears[i];
        }
    }
    return NULL;
}

bool range_tombstone_decode(const struct version *version, uint8_t database, struct clear *out)
{
    struct reader in = reader_of(version->payload);

    *out =
        (struct clear){.dot = version->dot, .timestamp = version->timestamp, .database = database};
    clock_init(&out->gone);
    bool good = version->kind == VERSION_CLEAR && clock_decode(&out->gone, &in, UINT32_MAX) == OK &&
                reader_done(&in);
    if (!good) {
        clock_release(&out->gone);
    }
    return good;
}

bool range_tombstones_replace(struct vnodes *vnodes, struct bytes key, const struct object *object,
                              uint64_t sequence)
{
    struct partition *partition = &vnodes->partitions[partition_of_key(vnodes->env, key)];
    struct clear *old = partition->clears;
    uint32_t old_count = partition->clears_count;
    uint32_t count = 0;
    bool fresh = false;

    struct clear *clears = mem_alloc((old_count + object->versions_count + 1) * sizeof(*clears));
    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (range_tombstone_decode(&object->versions[i], key_database(key), &clears[count])) {
            const struct clear *known = find(old, old_count, clears[count].dot);
            clears[count].sequence = known != NULL ? known->sequence : sequence;
            fresh = fresh || known == NULL;
            count++;
        }
    }
    for (uint32_t i = 0; i < old_count; i++) {
        if (old[i].database != key_database(key)) {
            clears[count++] = old[i];
        } else {
            clock_release(&old[i].gone);
        }
    }
    mem_free(old);
    vnodes->range_tombstones_count += count;
    vnodes->range_tombstones_count -= old_count;
    partition->clears = clears;
    partition->clears_sequence = MAX(partition->clears_sequence, sequence);
    partition->clears_count = count;
    return fresh;
}

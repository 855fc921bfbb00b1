/* quorum/vnode/quarantine.c - records that a pass over the disk could not read, until they are
 * given up.
 *
 * Giving one up makes it absent, and that is a claim: a clock that covers what the record held
 * would tell everybody that it is gone. So it is done in the very batch in which the vnode's clock
 * is laid aside, and full sync brings back what the others hold. */
#include "quorum/vnode/quarantine.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/record/message.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/observer.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/vnode.h"

#include <string.h>

enum { UNREADABLE_MAX = 65536 };

/* What those who leave hold of a key that its only owner cannot read: joined as their states are,
 * and not with our clock, which claims what is lost. */
struct gathered {
    struct buf record;
    struct dotset clock;
    uint16_t heard[REPLICAS_LEAVING_MAX];
    uint8_t heard_count;
};

struct unreadable {
    struct gathered *gathered; /* NULL: nothing. */
    size_t size;
    uint8_t key[];
};

void quarantine_init(struct quarantine *quarantine, struct summary *summary)
{
    *quarantine = (struct quarantine){
        .env = summary->env,
        .vnodes = summary->vnodes,
        .summary = summary,
    };
    map_init(&quarantine->records);
}

static struct bytes key_of(const struct unreadable *one)
{
    return (struct bytes){one->key, one->size};
}

static void gathered_free(struct unreadable *one)
{
    if (one->gathered != NULL) {
        buf_release(&one->gathered->record);
        dotset_release(&one->gathered->clock);
        mem_free(one->gathered);
        one->gathered = NULL;
    }
}

static void unreadable_free(struct unreadable *one)
{
    if (one != NULL) {
        gathered_free(one);
        mem_free(one);
    }
}

void quarantine_release(struct quarantine *quarantine)
{
    MAP_FOR (i, &quarantine->records) {
        unreadable_free(quarantine->records.slots[i].value);
    }
    map_release(&quarantine->records);
}

void quarantine_add(struct quarantine *quarantine, struct bytes key)
{
    if (quarantine->records.count == UNREADABLE_MAX || quarantine_has(quarantine, key)) {
        return; /* The next pass finds it again. */
    }
    struct unreadable *one = mem_alloc(sizeof(*one) + key.size);
    one->gathered = NULL;
    one->size = key.size;
    memcpy(one->key, key.data, key.size);
    unreadable_free(
        map_set(&quarantine->records, hash_seeded(key, quarantine->env->options.hash_seed), one));
}

bool quarantine_has(const struct quarantine *quarantine, struct bytes key)
{
    const struct unreadable *one =
        map_get(&quarantine->records, hash_seeded(key, quarantine->env->options.hash_seed));

    return one != NULL && bytes_equal(key_of(one), key);
}

void quarantine_on_saved(struct quarantine *quarantine, struct bytes key)
{
    if (quarantine->records.count > 0 && quarantine_has(quarantine, key)) {
        summary_on_lost(quarantine->summary, key); /* What was read of the slot did not have it. */
        vnodes_notify_suspect(quarantine->vnodes, partition_of_key(quarantine->env, key));
        quarantine_remove(quarantine, key);
    }
}

/* -- Gathering. */

void quarantine_on_replicas(struct quarantine *quarantine, uint16_t partition)
{
    MAP_FOR (i, &quarantine->records) {
        struct unreadable *one = quarantine->records.slots[i].value;
        if (partition_of_key(quarantine->env, key_of(one)) == partition) {
            gathered_free(one);
        }
    }
}

static bool has_heard(const struct gathered *gathered, uint16_t member)
{
    for (unsigned i = 0; i < gathered->heard_count; i++) {
        if (gathered->heard[i] == member) {
            return true;
        }
    }
    return false;
}

/* Nobody is left who could know better. */
static bool has_heard_all(const struct quarantine *quarantine, uint16_t partition,
                          const struct gathered *gathered)
{
    const struct replica_sets *owners = &quarantine->env->replica_sets[partition];

    for (unsigned i = 0; i < owners->leaving_count; i++) {
        if (!MUTANT(repair_from_first_leaver) &&
            !handoff_has_drained(quarantine->vnodes, partition, owners->leaving[i]) &&
            !has_heard(gathered, owners->leaving[i])) {
            return false;
        }
    }
    return true;
}

bool quarantine_gather(struct quarantine *quarantine, uint16_t leaver,
                       const struct message_key *theirs, const struct dotset *clock,
                       struct object *together)
{
    struct env *env = quarantine->env;
    struct unreadable *one =
        map_get(&quarantine->records, hash_seeded(theirs->key, env->options.hash_seed));
    struct vnode blank;
    struct object before;

    ASSERT(one != NULL);
    if (one->gathered == NULL) {
        one->gathered = mem_alloc_zero(1, sizeof(*one->gathered));
        buf_init(&one->gathered->record, SIZE_MAX);
        dotset_init(&one->gathered->clock);
    }
    struct gathered *gathered = one->gathered;
    struct bytes record = arena_copy_bytes(&env->step, buf_bytes(&gathered->record));
    object_init(&before);
    if (record.size > 0) {
        enum err err = object_decode(record, theirs->key, &env->step, &before);
        ASSERT(err == OK);
    }
    *together = object_clone(&before, &env->step);
    vnode_init(&blank);
    dotset_copy(&blank.clock, &gathered->clock);
    vnode_join_key(&blank, together, clock, theirs->versions, theirs->versions_count,
                   theirs->residual, theirs->residual_count, &env->step);
    vnode_release(&blank);
    dotset_join(&gathered->clock, clock);
    object_prune_residual(together, &gathered->clock);
    buf_clear(&gathered->record);
    if (!object_is_empty(together)) {
        object_encode(together, theirs->key, &gathered->record);
    }
    if (!has_heard(gathered, leaver) && gathered->heard_count < REPLICAS_LEAVING_MAX) {
        gathered->heard[gathered->heard_count++] = leaver;
    }
    return has_heard_all(quarantine, partition_of_key(env, theirs->key), gathered);
}

void quarantine_remove(struct quarantine *quarantine, struct bytes key)
{
    unreadable_free(
        map_remove(&quarantine->records, hash_seeded(key, quarantine->env->options.hash_seed)));
}

struct bytes *quarantine_keys(struct quarantine *quarantine, uint16_t partition, size_t *count)
{
    struct bytes *keys =
        ARENA_ARRAY(&quarantine->env->step, struct bytes, quarantine->records.count + 1);

    *count = 0;
    MAP_FOR (i, &quarantine->records) {
        struct bytes key = key_of(quarantine->records.slots[i].value);
        if (partition_of_key(quarantine->env, key) == partition) {
            keys[(*count)++] = key;
        }
    }
    return keys;
}

/* quorum/vnode/quarantine.c - the set of records that cannot be read. */
#include "quorum/vnode/quarantine.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/record/message.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/vnode.h"
#include "quorum/vnode/vnodes.h"

#include <string.h>

enum { UNREADABLE_MAX = 65536 };

/* The merged copies that leaving members hold of a quarantined key. The merge ignores the local dot
 * set, which still covers the lost versions. */
struct gathered {
    struct buf record;
    struct dotset vector;
    uint16_t senders[REPLICAS_LEAVING_MAX];
    uint8_t senders_count;
};

struct unreadable {
    struct gathered *gathered; /* NULL until the first copy arrives. */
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

static struct bytes key_of(const struct unreadable *entry)
{
    return (struct bytes){entry->key, entry->size};
}

static void gathered_free(struct unreadable *entry)
{
    if (entry->gathered != NULL) {
        buf_release(&entry->gathered->record);
        dotset_release(&entry->gathered->vector);
        mem_free(entry->gathered);
        entry->gathered = NULL;
    }
}

static void unreadable_free(struct unreadable *entry)
{
    if (entry != NULL) {
        gathered_free(entry);
        mem_free(entry);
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
    ASSERT(key_has_slot(key));
    ASSERT(quarantine->records.count <= UNREADABLE_MAX);
    if (quarantine->records.count == UNREADABLE_MAX || quarantine_has(quarantine, key)) {
        return; /* If the set is full, the next scrub finds the key again. */
    }
    struct unreadable *entry = mem_alloc(sizeof(*entry) + key.size);
    entry->gathered = NULL;
    entry->size = key.size;
    memcpy(entry->key, key.data, key.size);
    unreadable_free(
        map_set(&quarantine->records, hash_seeded(key, quarantine->env->options.hash_seed), entry));
}

bool quarantine_has(const struct quarantine *quarantine, struct bytes key)
{
    const struct unreadable *entry =
        map_get(&quarantine->records, hash_seeded(key, quarantine->env->options.hash_seed));

    return entry != NULL && bytes_equal(key_of(entry), key);
}

void quarantine_on_saved(struct quarantine *quarantine, struct bytes key)
{
    if (quarantine->records.count > 0 && quarantine_has(quarantine, key)) {
        /* The slot's checksum did not include the old record. */
        summary_on_lost(quarantine->summary, key);
        vnodes_notify_suspect(quarantine->vnodes, partition_of_key(quarantine->env, key));
        quarantine_remove(quarantine, key);
    }
}

/* -- Gathering. */

void quarantine_on_replicas(struct quarantine *quarantine, uint16_t partition)
{
    MAP_FOR (i, &quarantine->records) {
        struct unreadable *entry = quarantine->records.slots[i].value;
        if (partition_of_key(quarantine->env, key_of(entry)) == partition) {
            gathered_free(entry);
        }
    }
}

static bool has_sender(const struct gathered *gathered, uint16_t member)
{
    ASSERT(gathered->senders_count <= REPLICAS_LEAVING_MAX);
    for (unsigned i = 0; i < gathered->senders_count; i++) {
        if (gathered->senders[i] == member) {
            return true;
        }
    }
    return false;
}

/* Return true if every leaving member has sent its copy or has been drained. */
static bool has_all_senders(const struct quarantine *quarantine, uint16_t partition,
                            const struct gathered *gathered)
{
    const struct replica_sets *sets = &quarantine->env->replica_sets[partition];

    for (unsigned i = 0; i < sets->leaving_count; i++) {
        if (!MUTANT(repair_from_first_leaver) &&
            !handoff_has_drained(quarantine->vnodes, partition, sets->leaving[i]) &&
            !has_sender(gathered, sets->leaving[i])) {
            return false;
        }
    }
    return true;
}

bool quarantine_gather(struct quarantine *quarantine, uint16_t leaver,
                       const struct message_key *theirs, const struct dotset *vector,
                       struct object *together)
{
    struct env *env = quarantine->env;
    struct unreadable *entry =
        map_get(&quarantine->records, hash_seeded(theirs->key, env->options.hash_seed));
    struct vnode blank;
    struct object before;

    ASSERT(entry != NULL);
    ASSERT(leaver < env->options.members_count);
    if (entry->gathered == NULL) {
        entry->gathered = mem_alloc_zero(1, sizeof(*entry->gathered));
        buf_init(&entry->gathered->record, SIZE_MAX);
        dotset_init(&entry->gathered->vector);
    }
    struct gathered *gathered = entry->gathered;
    struct bytes record = arena_copy_bytes(&env->step, buf_bytes(&gathered->record));
    object_init(&before);
    if (record.size > 0) {
        enum err err = object_decode(record, theirs->key, &env->step, &before);
        ASSERT(err == OK);
    }
    *together = object_clone(&before, &env->step);
    vnode_init(&blank);
    dotset_copy(&blank.vector, &gathered->vector);
    vnode_join_key(&blank, together, vector, theirs->versions, theirs->versions_count,
                   theirs->residual, theirs->residual_count, &env->step);
    vnode_release(&blank);
    dotset_join(&gathered->vector, vector);
    object_prune_residual(together, &gathered->vector);
    buf_clear(&gathered->record);
    if (!object_is_empty(together)) {
        object_encode(together, theirs->key, &gathered->record);
    }
    if (!has_sender(gathered, leaver) && gathered->senders_count < REPLICAS_LEAVING_MAX) {
        gathered->senders[gathered->senders_count++] = leaver;
    }
    return has_all_senders(quarantine, partition_of_key(env, theirs->key), gathered);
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
    ASSERT(*count <= quarantine->records.count);
    return keys;
}

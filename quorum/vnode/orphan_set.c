/* quorum/vnode/orphan_set.c - dots that a stored record names and no dot set contains. */
#include "quorum/vnode/orphan_set.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/vnodes.h"

#include <string.h>

enum {
    NOTES_MAX = 4096,
    NOTES_BYTES_MAX = 1024 * 1024,
    AFTER_MS = 4000, /* A normal write reaches the dot set within this time. */
    TURN_MS = 1000,  /* The delay between replicas, so that only one resolves a dot. */
    RETRY_MS = 2000, /* Doubled each time. */
    RETRY_DOUBLED_MAX = 5,
    BATCH_MAX = 16, /* Resolutions that start together. */
};

struct note {
    struct list link;
    uint64_t due_ns;
    struct dot dot;
    uint16_t partition;
    uint8_t tries;
    bool compacts; /* Not an orphan: a counter for coordinator/quorum_database.c. */
    size_t key_size;
    uint8_t key[];
};

void orphan_set_init(struct orphan_set *orphans, struct vnodes *vnodes)
{
    *orphans = (struct orphan_set){.env = vnodes->env, .vnodes = vnodes};
    list_init(&orphans->notes);
    map_init(&orphans->by_dot);
}

/* The hash includes the partition, because dots are unique only within one. */
static uint64_t dot_hash(const struct orphan_set *orphans, uint16_t partition, struct dot dot,
                         bool compacts)
{
    uint64_t parts[4] = {partition, dot.actor, dot.counter, compacts};

    return hash_seeded((struct bytes){(const uint8_t *)parts, sizeof(parts)},
                       orphans->env->options.hash_seed);
}

static void note_free(struct orphan_set *orphans, struct note *note)
{
    ASSERT(orphans->bytes >= note->key_size);
    list_remove(&note->link);
    (void)map_remove(&orphans->by_dot,
                     dot_hash(orphans, note->partition, note->dot, note->compacts));
    orphans->bytes -= note->key_size;
    orphans->env->stats.orphan_writes_pending--;
    mem_free(note);
}

void orphan_set_release(struct orphan_set *orphans)
{
    LIST_FOR_SAFE (link, after, &orphans->notes) {
        note_free(orphans, CONTAINER_OF(link, struct note, link));
    }
    ASSERT(orphans->bytes == 0);
    map_release(&orphans->by_dot);
}

/* Return when to resolve a new orphan. Replicas try in the order of their index. */
static uint64_t due_ns(const struct orphan_set *orphans, uint16_t partition)
{
    const struct env *env = orphans->env;
    uint64_t turn = (uint64_t)MAX(replica_index(env, partition, env->options.self), 0);

    return env->now.ns + (AFTER_MS + turn * TURN_MS) * NS_PER_MS;
}

/* -- Recording. */

static void note_dot(struct orphan_set *orphans, uint16_t partition, struct bytes key,
                     struct dot dot, bool compacts)
{
    uint64_t hash = dot_hash(orphans, partition, dot, compacts);

    if (map_get(&orphans->by_dot, hash) != NULL) {
        return;
    }
    if (orphans->by_dot.count >= NOTES_MAX || orphans->bytes + key.size > NOTES_BYTES_MAX) {
        return; /* Tombstone GC, a replica comparison or the scrub finds the dot again. */
    }
    struct note *note = mem_alloc_zero(1, sizeof(*note) + key.size);
    *note = (struct note){.due_ns = due_ns(orphans, partition),
                          .dot = dot,
                          .partition = partition,
                          .compacts = compacts,
                          .key_size = key.size};
    memcpy(note->key, key.data, key.size);
    list_push_back(&orphans->notes, &note->link);
    (void)map_set(&orphans->by_dot, hash, note);
    orphans->bytes += key.size;
    journal_add_key(&orphans->vnodes->journal, JOURNAL_ORPHAN, key);
    orphans->env->stats.orphan_writes_pending++;
    ASSERT(orphans->by_dot.count <= NOTES_MAX);
}

/* Return true if the object has counters of both the current and an earlier actor of this node. Set
 * `earlier` to the dot of the latter. */
static bool needs_compaction(const struct orphan_set *orphans, const struct object *object,
                             struct dot *earlier)
{
    uint64_t actor = orphans->env->options.actor;
    bool counts = false, counted = false;

    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if (version->kind == VERSION_COUNTER && version->dot.actor == actor) {
            counts = true;
        } else if (version->kind == VERSION_COUNTER &&
                   dot_issuer(version->dot) == dot_issuer((struct dot){actor, 1})) {
            counted = true;
            *earlier = version->dot;
        }
    }
    return counts && counted;
}

static void note_stored(struct orphan_set *orphans, struct vnode *vnode, struct bytes key,
                        struct dot dot)
{
    struct dotset_interval dots = {dot.actor, 1, dot.counter};

    if (vnode_note_stored(vnode, dot) && !MUTANT(journal_omits_stored_dots)) {
        journal_add_stored(&orphans->vnodes->journal, key_slot(key),
                           &(struct dotset){.intervals = &dots, .count = 1});
    }
}

/* Record one dot of a stored record, unless the vnode has applied it. */
static void note_if_unknown(struct orphan_set *orphans, uint16_t index, struct bytes key,
                            struct dot dot, const struct dotset *theirs)
{
    struct vnode *vnode = &orphans->vnodes->partitions[index];

    if (dotset_has(&vnode->vector, dot)) {
        /* A start ignores the log entries of the batch that has reset the vnode, even those that
         * follow the reset. It would then know nothing of a dot that the disk holds. */
        if (orphans->vnodes->commit->sequence <= orphans->vnodes->handoffs[index].log_floor) {
            note_stored(orphans, vnode, key, dot);
        }
        return;
    }
    note_stored(orphans, vnode, key, dot);
    /* During a transfer the dot set is incomplete. The transfer records orphans itself. */
    if (theirs != NULL ? !dotset_has(theirs, dot) : vnode->transfer == NULL) {
        note_dot(orphans, index, key, dot, false);
    }
}

void orphan_set_note(struct orphan_set *orphans, struct bytes key, const struct object *object,
                     const struct dotset *theirs)
{
    uint16_t index = partition_of_key(orphans->env, key);
    struct vnode *vnode = &orphans->vnodes->partitions[index];
    struct dot earlier;

    for (uint32_t i = 0; i < object->versions_count; i++) {
        if ((object->versions[i].flags & VERSION_IMPLIED) == 0) {
            note_if_unknown(orphans, index, key, object->versions[i].dot, theirs);
        } else {
            note_stored(orphans, vnode, key, object->versions[i].dot);
        }
    }
    for (uint32_t i = 0; i < object->residual_count; i++) {
        note_if_unknown(orphans, index, key, object->residual[i], theirs);
    }
    if ((theirs != NULL || vnode->transfer == NULL) &&
        needs_compaction(orphans, object, &earlier)) {
        note_dot(orphans, index, key, earlier, true);
    }
}

void orphan_set_add_to_journal(const struct orphan_set *orphans)
{
    LIST_FOR (link, &orphans->notes) {
        const struct note *note = CONTAINER_OF(link, struct note, link);
        journal_add_key(&orphans->vnodes->journal, JOURNAL_ORPHAN,
                        (struct bytes){note->key, note->key_size});
    }
}

size_t orphan_set_for_each(const struct orphan_set *orphans,
                           void (*visit)(void *context, struct dot dot, struct bytes key),
                           void *context)
{
    size_t count = 0;

    LIST_FOR (link, &orphans->notes) {
        const struct note *note = CONTAINER_OF(link, struct note, link);
        if (note->compacts ||
            dotset_has(&orphans->vnodes->partitions[note->partition].vector, note->dot)) {
            continue;
        }
        count++;
        if (visit != NULL) {
            visit(context, note->dot, (struct bytes){note->key, note->key_size});
        }
    }
    return count;
}

bool orphan_set_has_any(const struct orphan_set *orphans)
{
    return orphans->by_dot.count >= NOTES_MAX || orphan_set_for_each(orphans, NULL, NULL) > 0;
}

const bool *orphan_set_slots(const struct orphan_set *orphans, uint16_t partition)
{
    const struct dotset *vector = &orphans->vnodes->partitions[partition].vector;
    uint32_t first, end;

    partition_slots(orphans->env, partition, &first, &end);
    bool *slots = arena_alloc_zero(&orphans->env->step, (end - first) * sizeof(*slots));
    LIST_FOR (link, &orphans->notes) {
        const struct note *note = CONTAINER_OF(link, struct note, link);
        if (note->partition == partition && !note->compacts && !dotset_has(vector, note->dot)) {
            uint16_t slot = key_slot((struct bytes){note->key, note->key_size});
            ASSERT(slot - first < end - first);
            slots[slot - first] = true;
        }
    }
    return slots;
}

bool orphan_set_is_quiet(const struct orphan_set *orphans)
{
    return orphans->env->now.ns - orphans->moved_ns >= AFTER_MS * NS_PER_MS;
}

void orphan_set_retry(struct orphan_set *orphans)
{
    orphans->moved_ns = orphans->env->now.ns;
    LIST_FOR (link, &orphans->notes) {
        struct note *note = CONTAINER_OF(link, struct note, link);
        uint64_t due = due_ns(orphans, note->partition);
        /* Only a compaction is postponed, so that a flapping member cannot starve resolution. */
        note->due_ns = note->compacts ? due : MIN(note->due_ns, due);
        note->tries = 0;
    }
}

/* -- Resolution. */

/* Return true if a ready replica has reported the dot, so that anti-entropy will deliver it. */
static bool is_known(const struct orphan_set *orphans, const struct note *note)
{
    const struct vnode *partition = &orphans->vnodes->partitions[note->partition];
    unsigned count;

    (void)replicas_of(orphans->env, note->partition, &count);
    for (unsigned i = 0; i < count; i++) {
        if (replica_is_ready(orphans->vnodes, note->partition, i) && partition->report_valid[i] &&
            dotset_has(&partition->reports[i], note->dot)) {
            return true;
        }
    }
    return false;
}

bool orphan_set_resolve_due(struct orphan_set *orphans, struct orphan_resolver resolver)
{
    struct env *env = orphans->env;
    struct list due;
    unsigned begun = 0;

    list_init(&due);
    if (MUTANT(orphans_unresolved)) {
        return false;
    }
    LIST_FOR_SAFE (link, after, &orphans->notes) {
        struct note *note = CONTAINER_OF(link, struct note, link);
        bool is_replica = replica_index(env, note->partition, env->options.self) >= 0;
        bool known = dotset_has(&orphans->vnodes->partitions[note->partition].vector, note->dot);
        if (!is_replica || (known && !note->compacts)) {
            note_free(orphans, note);
        } else if (note->due_ns <= env->now.ns && begun < BATCH_MAX &&
                   !vnode_is_catching_up(orphans->vnodes, note->partition) &&
                   (note->compacts || !is_known(orphans, note))) {
            ASSERT(note->tries <= RETRY_DOUBLED_MAX);
            uint64_t wait_ms = (uint64_t)RETRY_MS << note->tries;
            note->due_ns = env->now.ns + wait_ms * NS_PER_MS;
            note->tries = (uint8_t)MIN(note->tries + 1, (int)RETRY_DOUBLED_MAX);
            list_remove(&note->link);
            list_push_back(&due, &note->link);
            begun++;
        }
    }
    ASSERT(begun <= BATCH_MAX);
    while (!list_empty(&due)) { /* A resolution may finish at once and free its note. */
        struct list *link = due.next;
        struct note *note = CONTAINER_OF(link, struct note, link);
        struct bytes key = arena_copy_bytes(&env->step, (struct bytes){note->key, note->key_size});
        list_remove(link);
        list_push_back(&orphans->notes, link);
        resolver.resolve(resolver.context, key);
    }
    return begun == BATCH_MAX;
}

void orphan_set_prune(struct orphan_set *orphans, struct bytes key, const struct object *object)
{
    LIST_FOR_SAFE (link, after, &orphans->notes) {
        struct note *note = CONTAINER_OF(link, struct note, link);
        if (bytes_equal((struct bytes){note->key, note->key_size}, key) &&
            object_find(object, note->dot) == NULL && !object_residual_has(object, note->dot)) {
            note_free(orphans, note);
        }
    }
}

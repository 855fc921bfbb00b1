/* quorum/vnode/orphan_set.c - dots that a key's record names and no clock has.
 *
 * A dot enters clocks with its write's own delta. When its coordinator dies, or its disk forgets,
 * after read repair had spread the version, the version is an orphan: it is stored here and there,
 * no log would ever send it, and as a tombstone it could never vanish. The same is true of a dot
 * that is only known to have been replaced (residual).
 *
 * So whoever stores such a dot notes it. What is in no clock after a few seconds is settled
 * (model/partition_model.py, settle): all owners that are there are asked what they hold of the
 * key, and for their clocks. First they all get the same, as by a read. Where they hold the same,
 * every owner has answered, and the dot is in nobody's clock, it enters ours and our log, which
 * brings it to the others as it brings a missed write. What it had replaced is gone by then as far
 * as anybody knows; what its delta alone would have said may come back beside it, and was never
 * acknowledged.
 *
 * While its issuer is an owner and down, nothing enters a clock: it may come back and know. */
#include "quorum/vnode/orphan_set.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/vnode/status.h"
#include "quorum/vnode/vnodes.h"

#include <string.h>

enum {
    NOTES_MAX = 4096,
    NOTES_BYTES_MAX = 1024 * 1024,
    AFTER_MS = 4000, /* Its delta, or a log, has brought a dot into the clock by then. */
    TURN_MS = 1000,  /* Between owners, so that one of them does it. */
    RETRY_MS = 2000, /* Doubled each time. */
    RETRY_DOUBLED_MAX = 5,
    OPEN_MAX = 16, /* Begun in one exchange of clocks. */
};

struct note {
    struct list link;
    uint64_t due_ns;
    struct dot dot;
    uint16_t partition;
    uint8_t tries;
    bool folds; /* A clock has it: it is a counter that quorum/coordinator/counter_compact.c wants
                   to be rid of. */
    size_t key_size;
    uint8_t key[];
};

void orphan_set_init(struct orphan_set *orphans, struct vnodes *vnodes)
{
    *orphans = (struct orphan_set){.env = vnodes->env, .vnodes = vnodes};
    list_init(&orphans->notes);
    map_init(&orphans->by_dot);
}

/* Each partition counts its own dots. */
static uint64_t dot_hash(const struct orphan_set *orphans, uint16_t partition, struct dot dot,
                         bool folds)
{
    uint64_t parts[4] = {partition, dot.actor, dot.counter, folds};

    return hash_seeded((struct bytes){(const uint8_t *)parts, sizeof(parts)},
                       orphans->env->options.hash_seed);
}

static void note_free(struct orphan_set *orphans, struct note *note)
{
    list_remove(&note->link);
    (void)map_remove(&orphans->by_dot, dot_hash(orphans, note->partition, note->dot, note->folds));
    orphans->bytes -= note->key_size;
    orphans->env->stats.orphan_writes_pending--;
    mem_free(note);
}

void orphan_set_release(struct orphan_set *orphans)
{
    LIST_FOR_SAFE (link, after, &orphans->notes) {
        note_free(orphans, CONTAINER_OF(link, struct note, link));
    }
    map_release(&orphans->by_dot);
}

/* Owners take turns, the first one first. */
static uint64_t due_ns(const struct orphan_set *orphans, uint16_t partition)
{
    const struct env *env = orphans->env;
    uint64_t turn = (uint64_t)MAX(replica_index(env, partition, env->options.self), 0);

    return env->now.ns + (AFTER_MS + turn * TURN_MS) * 1000000;
}

/* -- Noting. */

static void note_dot(struct orphan_set *orphans, uint16_t partition, struct bytes key,
                     struct dot dot, bool folds)
{
    uint64_t hash = dot_hash(orphans, partition, dot, folds);

    if (map_get(&orphans->by_dot, hash) != NULL) {
        return;
    }
    if (orphans->by_dot.count >= NOTES_MAX || orphans->bytes + key.size > NOTES_BYTES_MAX) {
        return; /* Found again with its tombstone, when contents are compared, or by a start. */
    }
    struct note *note = mem_alloc_zero(1, sizeof(*note) + key.size);
    *note = (struct note){.due_ns = due_ns(orphans, partition),
                          .dot = dot,
                          .partition = partition,
                          .folds = folds,
                          .key_size = key.size};
    memcpy(note->key, key.data, key.size);
    list_push_back(&orphans->notes, &note->link);
    (void)map_set(&orphans->by_dot, hash, note);
    orphans->bytes += key.size;
    orphans->env->stats.orphan_writes_pending++;
}

/* This node counts on under a new actor what it had counted as `earlier`. */
static bool fold_wanted(const struct orphan_set *orphans, const struct object *object,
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

void orphan_set_note(struct orphan_set *orphans, struct bytes key, const struct object *object,
                     const struct dotset *theirs)
{
    uint16_t index = partition_of_key(orphans->env, key);
    const struct dotset *clock = &orphans->vnodes->partitions[index].clock;

    if (theirs == NULL && orphans->vnodes->partitions[index].sync != NULL) {
        return; /* Its clock says little: what is joined is noted with that of its sender. */
    }
    for (uint32_t i = 0; i < object->versions_count; i++) {
        struct dot dot = object->versions[i].dot;
        bool implied = (object->versions[i].flags & VERSION_IMPLIED) != 0;
        if (!implied && !dotset_has(clock, dot) && (theirs == NULL || !dotset_has(theirs, dot))) {
            note_dot(orphans, index, key, dot, false);
        }
    }
    for (uint32_t i = 0; i < object->residual_count; i++) {
        struct dot dot = object->residual[i];
        if (!dotset_has(clock, dot) && (theirs == NULL || !dotset_has(theirs, dot))) {
            note_dot(orphans, index, key, dot, false);
        }
    }
    struct dot earlier;
    if (fold_wanted(orphans, object, &earlier)) {
        note_dot(orphans, index, key, earlier, true);
    }
}

bool orphan_set_has_any(const struct orphan_set *orphans)
{
    LIST_FOR (link, &orphans->notes) {
        const struct note *note = CONTAINER_OF(link, struct note, link);
        if (!note->folds &&
            !dotset_has(&orphans->vnodes->partitions[note->partition].clock, note->dot)) {
            return true;
        }
    }
    return orphans->by_dot.count >= NOTES_MAX;
}

bool orphan_set_is_quiet(const struct orphan_set *orphans)
{
    return orphans->env->now.ns - orphans->moved_ns >= (uint64_t)AFTER_MS * 1000000;
}

void orphan_set_retry(struct orphan_set *orphans)
{
    orphans->moved_ns = orphans->env->now.ns;
    LIST_FOR (link, &orphans->notes) {
        struct note *note = CONTAINER_OF(link, struct note, link);
        uint64_t due = due_ns(orphans, note->partition);
        /* Members may come and go all the time, and only a fold has to wait for what they sent. */
        note->due_ns = note->folds ? due : MIN(note->due_ns, due);
        note->tries = 0;
    }
}

/* -- Settling. */

/* An owner that is there has the dot, as it said: its log brings it. */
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

void orphan_set_resolve_due(struct orphan_set *orphans, struct orphan_resolver resolver)
{
    struct env *env = orphans->env;
    struct list due;
    unsigned begun = 0;

    list_init(&due);
    if (MUTANT(orphans_unresolved)) {
        return;
    }
    LIST_FOR_SAFE (link, after, &orphans->notes) {
        struct note *note = CONTAINER_OF(link, struct note, link);
        bool owner = replica_index(env, note->partition, env->options.self) >= 0;
        bool known = dotset_has(&orphans->vnodes->partitions[note->partition].clock, note->dot);
        if (!owner || (known && !note->folds)) {
            note_free(orphans, note);
        } else if (note->due_ns <= env->now.ns && begun < OPEN_MAX &&
                   !vnode_is_syncing(orphans->vnodes, note->partition) &&
                   (note->folds || !is_known(orphans, note))) {
            uint64_t wait_ms = (uint64_t)RETRY_MS << note->tries;
            note->due_ns = env->now.ns + wait_ms * 1000000;
            note->tries = (uint8_t)MIN(note->tries + 1, (int)RETRY_DOUBLED_MAX);
            list_remove(&note->link);
            list_push_back(&due, &note->link);
            begun++;
        }
    }
    while (!list_empty(&due)) { /* Starting may end at once, and free the note. */
        struct list *link = due.next;
        struct note *note = CONTAINER_OF(link, struct note, link);
        struct bytes key = arena_copy_bytes(&env->step, (struct bytes){note->key, note->key_size});
        list_remove(link);
        list_push_back(&orphans->notes, link);
        resolver.resolve(resolver.context, key);
    }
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

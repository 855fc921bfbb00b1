/* quorum/transfer/receiver.c - copies a partition from one sender, and merges it into the vnode. */
#include "quorum/transfer/receiver.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/env/members.h"
#include "quorum/env/pending.h"
#include "quorum/env/placement.h"
#include "quorum/env/range_scan.h"
#include "quorum/env/send.h"
#include "quorum/env/throttle.h"
#include "quorum/record/denial.h"
#include "quorum/record/timestamp.h"
#include "quorum/replica/lost_record.h"
#include "quorum/transfer/cursor.h"
#include "quorum/transfer/digest.h"
#include "quorum/transfer/schedule.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/range_tombstone.h"
#include "ring/slot.h"

enum {
    REQUEST_TIMEOUT_MS = 10000, /* Long, because a throttled sender responds late. */
    PULLS_STALLED_MS = 10000,   /* After a fill, pulls without progress are awaited so long. */
    UNREADABLE_MS = 1000,       /* The delay of a retry after a local read error. */
    /* The vnode can have far more keys in the range of a chunk than the sender. The local scan
     * reads at most this many times the keys of a chunk, and this many bytes. If it stops early,
     * the rest of the chunk is requested again. */
    OWN_KEYS_FACTOR = 4,
    OWN_BYTES_MAX = 4 * 1024 * 1024,
};

/* One key of the range that is being merged. */
struct merge_entry {
    struct bytes key;
    const struct message_key *theirs; /* NULL: the chunk does not list the key. */
    struct bytes record;              /* What the local scan has found; empty: nothing. */
    bool changed;                     /* The key was written since, so `record` is stale. */
};

/* The chunk that is being merged. All zero: there is none. */
struct chunk_merge {
    const struct message_chunk *chunk;
    struct arena arena;          /* Holds the chunk, `entries` and the bytes of `written`. */
    struct bytes until;          /* The last key to merge; empty: the end of the partition. */
    struct merge_entry *entries; /* The keys of the chunk and of the local scan, in order. */
    struct bytes *written;       /* The keys that were written meanwhile. They are merged last. */
    uint32_t entries_count, written_count, written_capacity;
    uint32_t at;     /* The next key to merge, counted through `entries` and then `written`. */
    bool applying;   /* The write in progress is the receiver's own. */
    bool yielded;    /* Keys remain, and the next step continues with them. */
    bool prefetched; /* The following chunk has been requested. */
};

/* The latest request to the sender, until its response is taken up. */
struct chunk_request {
    struct pending_request pending;
    struct buf after; /* The response applies when the cursor is here. */
    bool for_digests;
    bool awaited;                         /* No new request may be sent before the timeout. */
    const struct message_chunk *response; /* NULL: it has not arrived. */
    struct arena arena;                   /* Holds `response`. */
};

struct receiver {
    struct vnode_layer *layer; /* The next seven pointers are its parts. */
    struct env *env;
    struct group_commit *commit;
    struct vnodes *vnodes;
    struct quarantine *quarantine;
    struct orphan_set *orphans;
    struct health *health;
    struct store *store;
    const struct voter_hooks *votes;
    struct transfer_schedule *schedule;
    struct throttle_stream *throttle;
    uint64_t *bytes_received;
    const struct receiver_hooks *hooks;
    void *context;
    uint16_t partition;
    struct receiver_rules rules;

    uint16_t sender; /* Or QUORUM_MEMBER_NONE. */
    struct transfer_position position;
    struct chunk_request request;
    bool retry;            /* For the metrics: the next request repeats an earlier one. */
    uint64_t requested_ns; /* When the latest request was sent. */
    /* The records that `deletes_orphans` has removed, until their number is logged. */
    uint64_t deleted_count;

    /* The result of the last comparison with the sender (digest.h). */
    uint32_t slot_end;  /* The keys before this slot must be copied; 0: there was no comparison. */
    uint64_t cost_left; /* Of the differing slots. */

    /* After a fill: how many of the sender's dots the vnode lacks, and when that last changed. */
    uint64_t missing_count, pulled_ns;

    /* The following fields matter only if a store has a corrupt file. */
    struct dotset sender_dots; /* The dot set in the sender's first response. */
    bool has_sender_dots;
    bool has_gained_dots;      /* The vnode has gained the dots of an earlier sender. */
    bool has_unreadable_range; /* The sender could not read all keys before the cursor. */
    bool is_exact;             /* A scan has failed on either side: see struct digest_comparison. */

    struct chunk_merge merge;
    struct pending_request scan; /* The latest local scan, and the loads that follow it. */
    uint64_t scan_began_ns;
    bool scanning;                /* The local keys have not been read yet. */
    bool needs_other_source;      /* In a drain: another leaving member must be read first. */
    uint64_t saved, saved_before; /* The last two batches that hold merged keys or a cursor. */
};

static const struct pending_kind LOCAL_SCAN = {.responses = 0};
static const struct pending_kind CHUNK_REQUEST;

/* Free the chunk that is being applied, if there is one. */
static void release_chunk(struct receiver *receiver)
{
    if (receiver->merge.chunk != NULL) {
        arena_release(&receiver->merge.arena);
        mem_free(receiver->merge.written);
    }
    receiver->merge = (struct chunk_merge){0};
    receiver->scanning = false;
}

/* Forget the latest request and free its response. A response that arrives later is ignored. */
static void release_request(struct receiver *receiver)
{
    if (receiver->request.response != NULL) {
        arena_release(&receiver->request.arena);
    }
    receiver->request.response = NULL;
    receiver->request.awaited = false;
}

static void rewind_position(struct receiver *receiver)
{
    buf_clear(&receiver->position.cursor);
    receiver->position.vector.count = 0;
    receiver->has_sender_dots = receiver->has_unreadable_range = false;
}

/* Return the receiver whose latest local scan has this id, or NULL. */
static struct receiver *find_by_scan(const struct env *env, uint64_t scan_id)
{
    struct pending_request *scan = pending_find(env, &LOCAL_SCAN, scan_id);

    return scan != NULL ? CONTAINER_OF(scan, struct receiver, scan) : NULL;
}

/* ---- Merging a chunk with the local keys of the same range ----
 *
 * One scan yields the local records of the whole range, so no key is read on its own. The results
 * go to the open batch in key order, without entries in the cache or the dot log.
 *
 * Clients may use the same keys meanwhile. If a key is cached, is being read, or was written after
 * the scan began, the scan's record may be out of date. Such a key is merged through the cache,
 * like an ordinary write, so that the transfer never overwrites a client's write. */

/* While the node has clients, a chunk is merged over several event loop iterations. */
enum { CHUNK_STEPS = 8, STEP_KEYS_MAX = 128 };

static void continue_merge(struct receiver *receiver);

/* Drop the current chunk because local records are unreadable, and request it again in a second. */
static void retry_later(struct receiver *receiver)
{
    ASSERT(receiver->merge.chunk != NULL);
    release_chunk(receiver);
    release_request(receiver);
    pending_remove(receiver->env, &receiver->request.pending);
    receiver->retry = true;
    receiver->requested_ns =
        receiver->env->now.ns - (REQUEST_TIMEOUT_MS - UNREADABLE_MS) * NS_PER_MS;
    receiver->request.awaited = true; /* The request timeout triggers the retry. */
}

/* Note that the local scan no longer describes `key`. */
static void mark_changed(struct chunk_merge *merge, struct bytes key)
{
    uint32_t low = 0, high = merge->entries_count;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        int order = bytes_compare(merge->entries[middle].key, key);
        if (order == 0) {
            merge->entries[middle].changed = !MUTANT(transfer_overwrites_live_write);
            return;
        }
        if (order < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
}

/* Return the key that is merged next. */
static struct bytes current_key(const struct chunk_merge *merge)
{
    ASSERT(merge->at < merge->entries_count + merge->written_count);
    return merge->at < merge->entries_count ? merge->entries[merge->at].key
                                            : merge->written[merge->at - merge->entries_count];
}

void receiver_on_change(struct receiver *receiver, struct bytes key)
{
    struct chunk_merge *merge = &receiver->merge;

    if (merge->chunk == NULL || (merge->applying && bytes_equal(key, current_key(merge))) ||
        bytes_compare(key, buf_bytes(&receiver->position.cursor)) <= 0 ||
        (merge->until.size > 0 && bytes_compare(key, merge->until) > 0)) {
        return;
    }
    mark_changed(merge, key);
    if (merge->written_count == merge->written_capacity) {
        merge->written_capacity = MAX(64U, merge->written_capacity * 2);
        merge->written = mem_resize(merge->written, merge->written_capacity * sizeof(key));
    }
    merge->written[merge->written_count++] = arena_copy_bytes(&merge->arena, key);
}

/* Return the chunk's entry for a key, or an empty entry if the chunk does not list the key. */
static struct message_key find_in_chunk(const struct message_chunk *chunk, struct bytes key)
{
    uint32_t low = 0, high = chunk->keys_count;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        int order = bytes_compare(chunk->keys[middle].key, key);
        if (order == 0) {
            return chunk->keys[middle];
        }
        if (order < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return (struct message_key){.key = key};
}

/* Record that the open batch holds a merged key or a cursor, and make sure that it is synced. */
static void record_save(struct receiver *receiver)
{
    ASSERT(receiver->saved <= receiver->commit->sequence);
    if (receiver->saved != receiver->commit->sequence) {
        receiver->saved_before = receiver->saved;
        receiver->saved = receiver->commit->sequence;
        /* A stored cursor claims that all keys before it are on the disk. */
        group_commit_require_sync(receiver->commit);
    }
}

bool receiver_has_unsynced_keys(const struct receiver *receiver)
{
    bool open = receiver->saved == receiver->commit->sequence;

    return receiver->commit->durable < (open ? receiver->saved_before : receiver->saved);
}

/* Return true if the sender cannot read its record of `key`. It shows that by listing the key
 * without versions, in a chunk without dots. */
static bool lists_as_unreadable(const struct message_chunk *chunk, struct bytes key)
{
    if (chunk->vector->vector.count > 0 || find_in_chunk(chunk, key).versions_count > 0) {
        return false;
    }
    for (uint32_t i = 0; i < chunk->keys_count; i++) {
        if (bytes_equal(chunk->keys[i].key, key)) {
            return true;
        }
    }
    return false;
}

/* Handle a record that the sender cannot read. `object` is what this vnode and all other sources
 * have of the key.
 *
 * The unreadable record may be the last copy of a write: `object` may be empty, or older. If the
 * transfer must not lose that write, the record is treated as an unreadable range. The sender then
 * counts only once the other sources have supplied all of its dots (sources.c).
 *
 * In two cases, any readable version has to suffice. If all sources are corrupt, the vnode gains no
 * dots that could be compared. And if the vnode is being rebuilt after corruption, it has kept its
 * own readable records. */
static void on_unreadable_at_source(struct receiver *receiver, struct sender_role role,
                                    struct bytes key, const struct object *object)
{
    bool may_be_outdated = receiver->has_gained_dots && !receiver->rules.rewrites_all;

    if (receiver->hooks->waits_for_unreadable(receiver->context, key) &&
        (may_be_outdated || object_is_empty(object))) {
        receiver->has_unreadable_range = true;
    } else if (role.is_last && object_is_empty(object)) {
        env_log(receiver->env, LOG_ERROR, "a record in slot %u is lost: no replica can read it",
                key_slot(key));
    }
}

/* Suppose that a partition moves away from its only replica, n1. This vnode has received a write of
 * `k` during the move. n1 has had it too, but has discarded the record as unreadable, and the dot
 * is still in its dot set. The chunk then seems to say that `k` was deleted.
 *
 * A real delete would have left a tombstone in the chunk, because no tombstone is collected before
 * this vnode has it. So this function adds to `theirs` each version that this vnode has applied and
 * that nothing in the chunk replaces. The merge then keeps that version. */
static void keep_own_versions(const struct receiver *receiver, struct message_key *theirs,
                              const struct object *own)
{
    const struct dotset *vector = &receiver->vnodes->partitions[receiver->partition].vector;
    uint32_t count = theirs->versions_count;

    if (!receiver->rules.sender_is_old_replica ||
        receiver->env->replica_sets[receiver->partition].old.count != 1 ||
        MUTANT(handoff_drops_abandoned)) {
        return;
    }
    struct version *held =
        ARENA_ARRAY(&receiver->env->step, struct version, count + own->versions_count);
    for (uint32_t i = 0; i < count; i++) {
        held[i] = theirs->versions[i];
    }
    for (uint32_t i = 0; i < own->versions_count; i++) {
        const struct version *version = &own->versions[i];
        if (version->kind != VERSION_TOMBSTONE && version->kind != VERSION_RANGE_TOMBSTONE &&
            dotset_has(vector, version->dot) &&
            version_may_be_lost(version, theirs, false /* may_lack */, NULL)) {
            held[count++] = *version;
        }
    }
    theirs->versions = held;
    theirs->versions_count = count;
}

/* A corrupt sender may be the only replica that knows that the write B has replaced A, and its own
 * rebuild will discard that knowledge. It sends its dots in `withheld`, which the vnode does not
 * gain. A version that such a sender lacks may have been replaced, or merely lost.
 *
 * So this function drops a local sibling only if the sender has applied it, lacks it, and holds a
 * version that can have replaced it. A quorum read believes a replica on the same terms. That is
 * the rule for corrupt senders (rule 6 of model/catch_up_model.py). */
static void drop_replaced_siblings(const struct receiver *receiver,
                                   const struct message_key *theirs, struct object *object)
{
    const struct message_vector *withheld = receiver->merge.chunk->withheld;
    const struct vnode *vnode = &receiver->vnodes->partitions[receiver->partition];
    const struct object listed = {.versions = (struct version *)theirs->versions,
                                  .versions_count = theirs->versions_count};

    if (withheld == NULL || MUTANT(corrupt_sender_ignored)) {
        return;
    }
    const struct dotset *applied =
        object_has_unapplied(object, &vnode->vector) ? NULL : &vnode->vector;
    for (uint32_t i = object->versions_count; i > 0; i--) {
        const struct version *own = &object->versions[i - 1];
        if (version_is_sibling(own) && dotset_has(&withheld->vector, own->dot) &&
            object_find(&listed, own->dot) == NULL &&
            !version_may_be_lost(own, theirs, false /* may_lack */, applied)) {
            object_drop(object, own->dot, &receiver->env->step);
        }
    }
}

static void on_range_tombstone_loaded(void *context, const struct load_waiter *waiter,
                                      struct bytes key, enum err err)
{
    (void)waiter;
    (void)key;
    transfer_schedule_by(context, err == OK ? 0 : UINT64_MAX);
}

/* Store a range tombstone as read repair would. Return true once it is durable or obsolete here. */
static bool store_range_tombstone(const struct receiver *receiver,
                                  const struct range_tombstone *range)
{
    uint16_t partition = receiver->partition;
    struct env *env = receiver->env;
    const struct vnode *vnode = &receiver->vnodes->partitions[partition];
    uint32_t slot = slot_partition_first(partition, env->options.partitions_count);
    struct bytes key = key_encode_range_tombstone(&env->step, range->database, (uint16_t)slot);
    const struct load_waiter waiter = {.on_load = on_range_tombstone_loaded,
                                       .context = receiver->schedule};
    const struct range_tombstone *held = range_tombstone_find(vnode, range->dot);
    struct object before;
    uint64_t sequence;

    if (held != NULL) {
        return held->sequence <= receiver->commit->durable;
    }
    /* Nothing needs to be stored if the vnode has applied the flush already. If the local record is
     * unreadable, the merge of its key deals with that. */
    if (dotset_has(&vnode->vector, range->dot) || quarantine_has(receiver->quarantine, key)) {
        return true;
    }
    if (store_is_loading(receiver->store, key) ||
        store_load(receiver->store, key, waiter, &before, &sequence) == LOAD_WAITING) {
        return false;
    }
    const struct version version = range_tombstone_version(range, &env->step);
    struct object object = object_clone(&before, &env->step);
    if (!vnode_repair(vnode, &object, &version, 1, NULL, 0, &env->step)) {
        return sequence <= receiver->commit->durable; /* A later flush has replaced it. */
    }
    hlc_observe(env, version.timestamp);
    store_save(receiver->store, key, &object, &before);
    return false;
}

/* Store the range tombstones of a sender's `response` that the vnode lacks. Return true once they
 * are durable; until then, the caller must not merge the response and must call again.
 *
 * Suppose that the vnode has missed a flush. The merge will drop the flushed keys. Without the
 * range tombstone, the vnode would then hold nothing that outranks the old versions at a third
 * replica, and a read would bring them back. Range tombstones are therefore stored before any key
 * is merged (rule 2 of model/catch_up_model.py). A new or rebuilt vnode needs them too, because it
 * may serve before it learns of a flush that began meanwhile. */
static bool store_range_tombstones(const struct receiver *receiver,
                                   const struct message_chunk *response)
{
    struct reader in = reader_of(response->range_tombstones);
    struct range_tombstone range;
    bool are_stored = true;

    if (MUTANT(chunk_omits_range_tombstones)) {
        return true;
    }
    while (reader_left(&in) > 0 && range_tombstone_get(&in, &range)) {
        if (range.timestamp <= timestamp_limit(receiver->env->now.wall_ms)) {
            are_stored = store_range_tombstone(receiver, &range) && are_stored;
        }
        dotset_release(&range.gone);
    }
    return are_stored;
}

/* Return true if `object` has a version that neither this vnode nor the sender has applied. If a
 * corrupt sender has sent no dots at all, nothing is known. The object may then be the last
 * readable copy of an acknowledged write, so the result is false. */
static bool has_orphan(const struct receiver *receiver, const struct object *object)
{
    const struct dotset *own = &receiver->vnodes->partitions[receiver->partition].vector;
    const struct message_chunk *chunk = receiver->merge.chunk;
    const struct dotset *theirs =
        chunk->withheld != NULL ? &chunk->withheld->vector : &chunk->vector->vector;

    for (uint32_t i = 0; i < object->versions_count && theirs->count > 0; i++) {
        struct dot dot = object->versions[i].dot;
        if (!dotset_has(own, dot) && !dotset_has(theirs, dot)) {
            return true;
        }
    }
    return false;
}

/* Return true if the database of `key` acknowledges a write that only this replica has stored. */
static bool is_acknowledged_alone(const struct receiver *receiver, struct bytes key)
{
    const struct env *env = receiver->env;
    const struct replica_list *list = &env->replicas[receiver->partition];
    uint8_t database = key_database(key);
    bool is_alone = replica_count(list->local & (list->old != 0 ? list->old : list->new)) == 1;

    return database < QUORUM_DATABASES &&
           (env->config->databases[database].w == 1 ||
            (is_alone && options_database_regional(env->config, database)));
}

/* Merge `theirs`, the chunk's state of the current key, into `before`, the local record. Store the
 * result, in the cache too if `before` came from there, and advance to the next key. */
static void merge_key(struct receiver *receiver, struct message_key theirs,
                      const struct object *before, bool cached)
{
    struct env *env = receiver->env;
    struct bytes key = theirs.key;
    struct object object = object_clone(before, &env->step);

    ASSERT(!receiver->merge.applying);
    for (uint32_t i = 0; i < theirs.versions_count; i++) {
        hlc_observe(env, theirs.versions[i].timestamp);
    }
    keep_own_versions(receiver, &theirs, before);
    lost_record_on_versions(receiver->health, receiver->partition, before, theirs.versions,
                            theirs.versions_count);
    drop_replaced_siblings(receiver, &theirs, &object);
    vnode_join_key(&receiver->vnodes->partitions[receiver->partition], &object,
                   &receiver->merge.chunk->vector->vector, theirs.versions, theirs.versions_count,
                   theirs.residual, theirs.residual_count, &env->step);
    env->stats.sync_keys++;
    struct sender_role role = receiver->hooks->sender_role(receiver->context);
    if (role.deletes_orphans && role.is_last && !key_is_range_tombstone(key) &&
        has_orphan(receiver, &object) && !is_acknowledged_alone(receiver, key)) {
        object_init(&object);
        receiver->deleted_count++;
    }
    bool resolved = role.resolves_orphans &&
                    vnode_resolve_orphans(receiver->vnodes, receiver->partition,
                                          &receiver->merge.chunk->vector->vector, key, &object);
    orphan_set_note(receiver->orphans, key, &object, &receiver->merge.chunk->vector->vector);
    if (role.follows_all && lists_as_unreadable(receiver->merge.chunk, key)) {
        on_unreadable_at_source(receiver, role, key, &object);
    }
    if (resolved || !object_same(&object, before) || receiver->rules.rewrites_all) {
        receiver->merge.applying = true; /* This write must not queue the key again. */
        (cached ? store_save : store_save_uncached)(receiver->store, key, &object, before);
        receiver->merge.applying = false;
        record_save(receiver);
    }
    receiver->merge.at++;
}

/* This node is the only replica of the partition, and cannot read its record of `key`. Replace the
 * record with what the leaving members hold of it; writes that only this node had are lost. If no
 * leaving member has the key, the record stays in quarantine. Return false if other leaving members
 * must be read first. */
static bool restore_quarantined(struct receiver *receiver, struct bytes key)
{
    const struct message_key theirs = find_in_chunk(receiver->merge.chunk, key);
    struct object none, object;

    ASSERT(receiver->rules.sender_is_leaving);
    ASSERT(!receiver->merge.applying);
    if (!quarantine_gather(receiver->quarantine, receiver->sender, &theirs,
                           &receiver->merge.chunk->vector->vector, &object)) {
        return false;
    }
    if (object_is_empty(&object)) {
        env_log(receiver->env, LOG_ERROR,
                "cannot read a record in slot %u, and this node is its only replica",
                key_slot(key));
        return true;
    }
    store_discard(receiver->store, key);
    object_init(&none);
    vnode_prune_residual(&receiver->vnodes->partitions[receiver->partition], &object);
    receiver->merge.applying = true;
    store_save(receiver->store, key, &object, &none);
    receiver->merge.applying = false;
    record_save(receiver);
    return true;
}

/* Finish with a sender whose whole copy has been merged: the vnode gains the dots that all chunks
 * have had. */
static void sender_done(struct receiver *receiver, bool is_corrupt)
{
    struct vnode *partition = &receiver->vnodes->partitions[receiver->partition];
    uint16_t sender = receiver->sender;

    ASSERT(receiver->merge.chunk == NULL);
    if (receiver->deleted_count > 0) {
        env_log(receiver->env, LOG_WARNING,
                "partition %u: discarded the writes of %llu keys that reached no other replica, "
                "because this node has since run with another data directory",
                receiver->partition, (unsigned long long)receiver->deleted_count);
        receiver->deleted_count = 0;
    }
    /* If one chunk came without dots, the vnode gains none from this sender. The rebuild of a stale
     * store would then take this sender's writes for orphans while it merges the next one, and
     * delete them. The copy is therefore treated as corrupt, so that it is merged again. */
    is_corrupt |= receiver->position.vector.count == 0 &&
                  receiver->hooks->sender_role(receiver->context).deletes_orphans;
    log_archive_note_unlogged(receiver->vnodes, receiver->partition, &receiver->position.vector);
    vnode_join_vector(partition, &receiver->position.vector);
    receiver->has_gained_dots |= receiver->position.vector.count > 0;
    vnode_checkpoint(receiver->vnodes, receiver->partition);
    receiver->sender = QUORUM_MEMBER_NONE;
    receiver->retry = false;
    receiver->slot_end = 0;
    receiver->cost_left = 0;
    rewind_position(receiver);
    receiver->hooks->on_copied(receiver->context, sender, is_corrupt);
}

/* Finish with a sender that could not read its whole copy. */
static void sender_done_in_part(struct receiver *receiver)
{
    uint16_t sender = receiver->sender;

    receiver->is_exact = true;
    receiver->cost_left = 0;
    receiver_restart(receiver);
    receiver->hooks->on_partly_copied(receiver->context, sender, &receiver->sender_dots);
}

/* A leaving member sends its recent log entries with the last chunk (hand_over_log in send.c). Add
 * to the local dot log those whose dots the vnode is about to gain. */
static void take_log(struct receiver *receiver, const struct message_chunk *chunk)
{
    for (uint32_t i = 0; i < chunk->logged_count; i++) {
        const struct message_logged *write = &chunk->logged[i];
        if (dotset_has(&receiver->position.vector, write->dot) &&
            partition_of_key(receiver->env, write->key) == receiver->partition) {
            (void)vnode_add_dot(receiver->vnodes, receiver->partition, write->dot, write->key,
                                write->replaced, write->replaced_count);
        }
    }
}

/* Move the cursor to `until`, or finish with the sender if that is empty. The keys up to there must
 * have been merged with `chunk`, or have been found equal by its digests. The call may free `chunk`
 * and `until`. */
static void advance(struct receiver *receiver, const struct message_chunk *chunk,
                    struct bytes until)
{
    const struct dotset *vector = &chunk->vector->vector;
    bool is_corrupt = chunk->withheld != NULL;

    ASSERT(!receiver_has_unsynced_keys(receiver));
    if (receiver->position.cursor.size == 0) {
        dotset_copy(&receiver->position.vector, vector);
    } else {
        dotset_intersect(&receiver->position.vector, vector);
    }
    buf_clear(&receiver->position.cursor);
    buf_put_bytes(&receiver->position.cursor, until);
    receiver->has_unreadable_range |= chunk->has_gap;
    bool is_done =
        until.size == 0 && !receiver->needs_other_source && !receiver->has_unreadable_range;
    if (is_done && receiver->rules.sender_is_leaving && !MUTANT(drain_omits_log)) {
        take_log(receiver, chunk);
    }
    release_chunk(receiver);
    transfer_schedule_by(receiver->schedule, 0);
    if (until.size == 0 && receiver->needs_other_source) {
        receiver->hooks->on_postponed(receiver->context);
    } else if (until.size == 0 && receiver->has_unreadable_range) {
        sender_done_in_part(receiver);
    } else if (is_done) {
        sender_done(receiver, is_corrupt);
    } else if (!receiver->needs_other_source) {
        /* While a key waits for another leaving member, the position is not stored, so that a
         * restart reads that key again. */
        receiver->hooks->on_advanced(receiver->context);
        record_save(receiver);
    }
}

/* Compare the sender's digests with the local ones, advance the cursor past the slots that are
 * equal, and note which slots to copy next. store_range_tombstones must have returned true for
 * `response`, and receiver_has_unsynced_keys must be false. */
static void skip_equal(struct receiver *receiver, const struct message_chunk *response)
{
    const struct digest_comparison comparison = {
        .partition = receiver->partition,
        .cursor = buf_bytes(&receiver->position.cursor),
        .copies_all = receiver->rules.rewrites_all && !receiver->position.follows_fill,
        .is_exact = receiver->is_exact,
        .skips_by_dots = receiver->rules.sender_is_leaving || receiver->position.follows_fill,
    };
    struct slot_difference difference =
        digest_compare(receiver->layer, &comparison, response->digests);
    uint32_t next = transfer_next_slot(receiver->env, receiver->partition, comparison.cursor);

    ASSERT(receiver->merge.chunk == NULL);
    ASSERT(difference.first >= next);
    if (!receiver->has_sender_dots) {
        dotset_copy(&receiver->sender_dots, &response->vector->vector);
        receiver->has_sender_dots = true;
    }
    receiver->hooks->on_compared(receiver->context, difference.cost);
    receiver->slot_end = difference.end;
    receiver->cost_left = difference.cost;
    transfer_schedule_by(receiver->schedule, 0);
    if (difference.first == difference.end) {
        advance(receiver, response, (struct bytes){NULL, 0});
    } else if (difference.first > next) {
        advance(receiver, response, transfer_slot_cursor(receiver->env, difference.first - 1));
    }
}

/* All keys of the chunk are merged. Report the progress, and move the cursor. */
static void chunk_applied(struct receiver *receiver)
{
    const struct chunk_merge *merge = &receiver->merge;
    uint64_t cost = 0;

    ASSERT(merge->at == merge->entries_count + merge->written_count);
    for (uint32_t i = 0; i < merge->entries_count; i++) {
        const struct message_key *theirs = merge->entries[i].theirs;
        if (theirs == NULL) {
            continue;
        }
        for (uint32_t j = 0; j < theirs->versions_count; j++) {
            cost += version_cost(&theirs->versions[j]);
        }
    }
    receiver->cost_left -= MIN(cost, receiver->cost_left);
    receiver->hooks->on_merged(receiver->context, cost);
    advance(receiver, merge->chunk, merge->until);
}

/* Return true if the sender has left out a value of this key, because the vnode has its dot. */
static bool omits_values(const struct message_key *key)
{
    for (uint32_t i = 0; i < key->versions_count; i++) {
        if (key->versions[i].payload_absent) {
            return true;
        }
    }
    return false;
}

/* The merge has waited for the local record of a key. If that record is unreadable, a vnode that is
 * being rebuilt discards it and starts over, any other vnode waits for its rebuild, and the only
 * replica restores it from the leaving members. */
static void on_loaded(void *context, const struct load_waiter *waiter, struct bytes key,
                      enum err err)
{
    struct receiver *receiver = find_by_scan(context, waiter->id);

    if (receiver == NULL || receiver->merge.chunk == NULL) {
        return;
    }
    const struct message_key theirs = find_in_chunk(receiver->merge.chunk, key);
    ASSERT(bytes_equal(current_key(&receiver->merge), key));
    if (err != OK && quarantine_has(receiver->quarantine, key) &&
        placement_has_other_copy(receiver->env, receiver->partition)) {
        if (vnode_is_untrusted(receiver->vnodes, receiver->partition)) {
            receiver->hooks->on_unreadable(receiver->context);
        } else {
            retry_later(receiver); /* The vnode must be rebuilt first. */
        }
        return;
    } else if (err != OK && quarantine_has(receiver->quarantine, key) &&
               receiver->rules.sender_is_leaving && !omits_values(&theirs)) {
        receiver->needs_other_source =
            !restore_quarantined(receiver, key) || receiver->needs_other_source;
        receiver->merge.at++;
    } else if (err != OK) {
        /* If the key were skipped, the vnode would gain the dots of writes that it has not merged.
         * By the next attempt the record is readable, or the scrub has put it in quarantine. */
        retry_later(receiver);
        return;
    }
    continue_merge(receiver);
}

/* Merge the current entry with the record that the scan has found, if that is still its state and
 * no client uses the key. Otherwise return false, after caching the record if it is valid. */
static bool merge_scanned(struct receiver *receiver)
{
    const struct merge_entry *entry = &receiver->merge.entries[receiver->merge.at];
    struct object object = {0};
    uint64_t sequence;

    if (entry->changed ||
        (entry->record.size > 0 &&
         object_decode(entry->record, entry->key, &receiver->env->step, &object) != OK)) {
        return false;
    }
    if (store_may_bypass_cache(receiver->store, entry->key)) {
        merge_key(receiver,
                  entry->theirs != NULL ? *entry->theirs : (struct message_key){.key = entry->key},
                  &object, false /* cached */);
        return true;
    }
    if (!store_peek(receiver->store, entry->key, &object, &sequence) &&
        !store_is_loading(receiver->store, entry->key)) {
        store_cache_scanned(receiver->store, entry->key, entry->record);
    }
    return false;
}

/* Merge the current key through the cache. Return false if it must be read from the disk first. */
static bool merge_cached(struct receiver *receiver)
{
    struct bytes key = current_key(&receiver->merge);
    struct load_waiter waiter = {
        .on_load = on_loaded, .context = receiver->env, .id = receiver->scan.id};
    struct object object;
    uint64_t sequence;

    if (receiver->merge.until.size > 0 && bytes_compare(key, receiver->merge.until) > 0) {
        receiver->merge.at++; /* The key was written before the local scan shortened the range. */
        return true;
    }
    if (store_load(receiver->store, key, waiter, &object, &sequence) == LOAD_WAITING) {
        return false;
    }
    merge_key(receiver, find_in_chunk(receiver->merge.chunk, key), &object, true /* cached */);
    return true;
}

/* Merge the next keys of the current chunk.
 *
 * The merge pauses for disk reads, and regularly returns to the event loop so that clients are
 * served. The keys that clients have written meanwhile are merged last and without such breaks, or
 * clients could add them faster than they are merged. The cursor moves in the step that finds no
 * key left. */
static void continue_merge(struct receiver *receiver)
{
    struct chunk_merge *merge = &receiver->merge;
    uint32_t keys = receiver->env->config->transfer_chunk_keys;
    uint32_t step_keys = MIN(keys / CHUNK_STEPS + 1, (uint32_t)STEP_KEYS_MAX);
    uint32_t end = merge->at + (throttle_is_active(receiver->env) ? step_keys : keys);

    ASSERT(merge->chunk != NULL);
    throttle_charge(receiver->env, receiver->env->now.ns);
    merge->yielded = false;
    for (;;) {
        bool scanned = merge->at < merge->entries_count;
        if (scanned ? merge->at >= end : receiver_has_unsynced_keys(receiver)) {
            merge->yielded = true;
            if (scanned) {
                transfer_schedule_by(receiver->schedule, 0);
            } else {
                transfer_schedule_after_sync(receiver->schedule);
            }
            return;
        }
        if (merge->at == merge->entries_count + merge->written_count) {
            break;
        }
        if (!(scanned && merge_scanned(receiver)) && !merge_cached(receiver)) {
            return;
        }
    }
    chunk_applied(receiver);
}

/* Start to merge the chunk with `own`, the sorted local records of its range. `own` is
 * borrowed. A key that is written meanwhile is merged again at the end. */
static void merge_with_scan(struct receiver *receiver, const struct quorum_scanned *own,
                            size_t count)
{
    struct chunk_merge *merge = &receiver->merge;
    const struct message_chunk *chunk = merge->chunk;
    uint32_t i = 0;
    size_t j = 0;

    ASSERT(!receiver->scanning);
    ASSERT(merge->entries_count == 0);
    merge->entries = ARENA_ARRAY(&merge->arena, struct merge_entry, chunk->keys_count + count);
    while (i < chunk->keys_count || j < count) {
        int order;
        if (i == chunk->keys_count) {
            order = 1;
        } else if (j == count) {
            order = -1;
        } else {
            order = bytes_compare(chunk->keys[i].key, own[j].key);
        }
        struct merge_entry entry = {
            .key = order <= 0 ? chunk->keys[i].key : arena_copy_bytes(&merge->arena, own[j].key),
            .theirs = order <= 0 ? &chunk->keys[i] : NULL,
        };
        if (merge->until.size > 0 && bytes_compare(entry.key, merge->until) > 0) {
            break;
        }
        if (order >= 0) {
            entry.record = arena_copy_bytes(&merge->arena, own[j].value);
        }
        merge->entries[merge->entries_count++] = entry;
        i += order <= 0;
        j += order >= 0;
    }
    for (uint32_t k = 0; k < merge->written_count; k++) {
        mark_changed(merge, merge->written[k]);
    }
    continue_merge(receiver);
}

/* ---- Requests ---- */

/* Return true if the last comparison has found differing keys after `cursor`. */
static bool wants_keys(const struct receiver *receiver, struct bytes cursor)
{
    return transfer_next_slot(receiver->env, receiver->partition, cursor) < receiver->slot_end;
}

/* Ask the sender for the keys after `after`, or for digests if none are known to differ. */
static void send_request(struct receiver *receiver, struct bytes after)
{
    struct env *env = receiver->env;
    uint16_t partition = receiver->partition;
    struct chunk_request *request = &receiver->request;
    const struct message_vector vector = {partition,
                                          receiver->vnodes->partitions[partition].vector};

    ASSERT(receiver->sender != QUORUM_MEMBER_NONE);
    ASSERT(!request->awaited);
    ASSERT(request->response == NULL);
    pending_remove(env, &request->pending);
    pending_add(env, &request->pending, &CHUNK_REQUEST, NULL, UINT64_MAX);
    buf_clear(&request->after);
    buf_put_bytes(&request->after, after);
    request->awaited = true;
    request->for_digests = !wants_keys(receiver, after);
    receiver->requested_ns = env->now.ns;
    struct message message = {
        .type = MESSAGE_CHUNK_REQUEST,
        .partition = partition,
        .request = request->pending.id,
        .chunk_request.after = after,
        .chunk_request.recovering =
            receiver->hooks->sender_role(receiver->context).may_have_lost_data,
        .chunk_request.store_epoch = env->members[env->options.self].store_epoch,
        .chunk_request.rebuilding = vnode_is_untrusted(receiver->vnodes, partition),
        .chunk_request.takes_over =
            receiver->rules.takes_over && request->for_digests && after.size == 0,
    };
    if (!request->for_digests) {
        throttle_begin(env, receiver->throttle);
        message.chunk_request.units_max = throttle_step_units(env, UINT32_MAX);
        env->stats.transfer_batches_retried += receiver->retry;
        receiver->retry = true;
        message.chunk_request.slot_end = receiver->slot_end;
        message.chunk_request.accepts_gaps = receiver->rules.accepts_unreadable_ranges;
        /* The sender omits the values whose dots are in `vector`. The only replica sends none,
         * because it may be unable to read its own values. */
        message.chunk_request.vector = placement_has_other_copy(env, partition) ? &vector : NULL;
    } else if (receiver->rules.sender_is_leaving) {
        /* The leaving member sends the log entries whose dots this set lacks. */
        message.chunk_request.vector = &vector;
    }
    send_message(env, receiver->sender, &message);
}

/* Request the following chunk, so that the sender reads it while this one is merged. */
static void prefetch(struct receiver *receiver)
{
    struct chunk_merge *merge = &receiver->merge;

    ASSERT(merge->chunk != NULL);
    if (!merge->prefetched && !merge->chunk->complete && wants_keys(receiver, merge->chunk->last) &&
        bytes_equal(merge->until, merge->chunk->last) &&
        receiver->hooks->may_request(receiver->context) &&
        member_is_live(receiver->env, receiver->sender) &&
        transfer_schedule_permits(receiver->schedule, receiver->throttle)) {
        merge->prefetched = true;
        send_request(receiver, merge->chunk->last);
    }
}

/* ---- Local scans ---- */

static void on_scan(void *context, uint64_t id, enum err err, const struct quorum_scanned *entries,
                    size_t count, bool more)
{
    struct receiver *receiver = find_by_scan(context, id);

    if (receiver == NULL || receiver->merge.chunk == NULL || !receiver->scanning) {
        return;
    }
    throttle_charge(receiver->env, receiver->scan_began_ns);
    err = range_scan_omit_malformed(receiver->env, err, &entries, &count, more);
    if (err != OK) {
        env_log(receiver->env, LOG_ERROR,
                "transfer of partition %u cannot read the local records, and will retry: %s",
                receiver->partition, err_text(err));
        vnodes_notify_suspect(receiver->vnodes, receiver->partition);
        if (err == ERR_CORRUPT) {
            /* Compare again. If the unreadable slots are equal, they need not be read. */
            receiver->is_exact = true;
            receiver->slot_end = 0;
        }
        retry_later(receiver);
        return;
    }
    receiver->scanning = false;
    if (more && count > 0) {
        receiver->merge.until = arena_copy_bytes(&receiver->merge.arena, entries[count - 1].key);
    }
    merge_with_scan(receiver, entries, count);
}

/* Scan the local keys of the chunk's range. receiver_on_change notes the keys that change. */
static void scan_own(struct receiver *receiver)
{
    struct env *env = receiver->env;
    const struct message_chunk *chunk = receiver->merge.chunk;
    uint32_t first, end;

    ASSERT(chunk != NULL);
    ASSERT(!receiver->scanning);
    pending_remove(env, &receiver->scan); /* The scan gets a new id. */
    pending_add(env, &receiver->scan, &LOCAL_SCAN, NULL, UINT64_MAX);
    receiver->scanning = true;
    receiver->scan_began_ns = env->now.ns;
    partition_slots(env, receiver->partition, &first, &end);
    struct scan_range range = transfer_range(receiver->env, receiver->partition,
                                             buf_bytes(&receiver->position.cursor), end);
    if (!chunk->complete) {
        range.to = transfer_range(receiver->env, receiver->partition, chunk->last, end).from;
    }
    range.entries_max = OWN_KEYS_FACTOR * env->config->transfer_chunk_keys;
    range.bytes_max = OWN_BYTES_MAX;
    range_scan(env, (struct scan_waiter){on_scan, env, receiver->scan.id}, range);
}

/* ---- Steps ---- */

/* Return true if the chunk omits only the payloads of values whose dots the vnode has applied. */
static bool holds_omitted_values(const struct vnode *vnode, const struct message_chunk *chunk)
{
    for (uint32_t i = 0; i < chunk->keys_count; i++) {
        for (uint32_t j = 0; j < chunk->keys[i].versions_count; j++) {
            const struct version *version = &chunk->keys[i].versions[j];
            if (version->payload_absent &&
                (version->kind != VERSION_VALUE || !dotset_has(&vnode->vector, version->dot))) {
                return false;
            }
        }
    }
    return true;
}

/* Begin to merge the chunk that has arrived. */
static void begin_merge(struct receiver *receiver)
{
    const struct message_chunk *chunk = receiver->request.response;

    ASSERT(receiver->merge.chunk == NULL);
    receiver->merge = (struct chunk_merge){
        .chunk = chunk,
        .arena = receiver->request.arena,
        .until = chunk->complete ? (struct bytes){NULL, 0} : chunk->last,
    };
    receiver->request.response = NULL;
    receiver->retry = false;
    /* The sender has omitted the values that the vnode had at the time of the request. The dot set
     * only grows during a transfer, so one check holds for the whole merge. */
    if (!holds_omitted_values(&receiver->vnodes->partitions[receiver->partition], chunk)) {
        retry_later(receiver);
        return;
    }
    prefetch(receiver);
    scan_own(receiver);
}

/* A filled vnode lacks the writes that were made during the fill, so nearly all of its slots differ
 * from the sender's. Pulls supply those writes at a far lower cost than a merge. Return true if the
 * response with `digests` must wait for them.
 *
 * The pulls can fail, for example if a dot log has been truncated. The receiver then drops the
 * response, which is outdated, and compares again as if there had been no fill. */
static bool awaits_pulls(struct receiver *receiver, const struct message_digests *digests)
{
    const struct vnode *vnode = &receiver->vnodes->partitions[receiver->partition];
    uint64_t now_ns = receiver->env->now.ns;

    if (!receiver->position.follows_fill || digests == NULL || !digests->usable) {
        return false;
    }
    uint64_t missing_count = dotset_missing_count(&digests->dots, &vnode->vector);
    if (missing_count != receiver->missing_count) {
        receiver->missing_count = missing_count;
        receiver->pulled_ns = now_ns;
    }
    if (missing_count > 0 && now_ns - receiver->pulled_ns >= PULLS_STALLED_MS * NS_PER_MS) {
        receiver->position.follows_fill = false;
        release_request(receiver);
    }
    return missing_count > 0;
}

/* Act on the response that has arrived, now that no chunk is being merged. */
static void take_response(struct receiver *receiver)
{
    struct chunk_request *request = &receiver->request;

    ASSERT(request->response != NULL);
    if (!bytes_equal(buf_bytes(&request->after), buf_bytes(&receiver->position.cursor))) {
        /* This chunk was requested ahead, but only a part of the previous one was merged. */
        release_request(receiver);
        receiver->retry = false;
        transfer_schedule_by(receiver->schedule, 0);
    } else if (awaits_pulls(receiver, request->response->digests)) {
        return; /* The owner polls. */
    } else if (!store_range_tombstones(receiver, request->response)) {
        transfer_schedule_after_sync(receiver->schedule);
    } else if (!request->for_digests) {
        begin_merge(receiver);
    } else if (receiver_has_unsynced_keys(receiver)) {
        transfer_schedule_after_sync(receiver->schedule);
    } else {
        if (receiver->votes->take_over(receiver->votes->voter, request->response->handed)) {
            skip_equal(receiver, request->response);
        }
        release_request(receiver);
    }
}

bool receiver_step(struct receiver *receiver)
{
    uint64_t waited_ns = receiver->env->now.ns - receiver->requested_ns;

    if (receiver->merge.chunk != NULL) {
        prefetch(receiver);
        if (receiver->merge.yielded) {
            continue_merge(receiver);
        }
    } else if (receiver->request.response != NULL) {
        take_response(receiver);
    } else if (!receiver->request.awaited || waited_ns >= REQUEST_TIMEOUT_MS * NS_PER_MS) {
        receiver->request.awaited = false;
        return true;
    }
    return false;
}

void receiver_request(struct receiver *receiver)
{
    ASSERT(receiver->merge.chunk == NULL);
    send_request(receiver, buf_bytes(&receiver->position.cursor));
}

/* ---- Receiving a chunk ---- */

/* Return true if a chunk's keys are sorted, and it covers a range of the partition that begins
 * where the request does. */
static bool chunk_is_valid(const struct receiver *receiver, const struct message_chunk *chunk)
{
    struct bytes after = buf_bytes(&receiver->request.after), before = after;

    for (uint32_t i = 0; i < chunk->keys_count; i++) {
        if (bytes_compare(chunk->keys[i].key, before) <= 0 ||
            partition_of_key(receiver->env, chunk->keys[i].key) != receiver->partition) {
            return false;
        }
        before = chunk->keys[i].key;
    }
    return chunk->complete ||
           (bytes_compare(chunk->last, after) > 0 && bytes_compare(chunk->last, before) >= 0 &&
            transfer_cursor_is_valid(receiver->env, receiver->partition, chunk->last));
}

/* Return the work of merging a chunk. */
static uint64_t chunk_cost(const struct message_chunk *chunk)
{
    uint64_t cost = 0;

    for (uint32_t i = 0; i < chunk->keys_count; i++) {
        for (uint32_t j = 0; j < chunk->keys[i].versions_count; j++) {
            cost += version_cost(&chunk->keys[i].versions[j]);
        }
    }
    return cost;
}

/* Copy a chunk, and merge it when its turn comes. An invalid chunk is ignored. */
static void on_chunk(struct receiver *receiver, const struct message *chunk)
{
    struct env *env = receiver->env;

    if (chunk->partition != receiver->partition ||
        (!receiver->request.for_digests && !chunk_is_valid(receiver, &chunk->chunk))) {
        return;
    }
    struct chunk_request *request = &receiver->request;
    uint64_t bytes = message_keys_bytes(chunk);
    request->awaited = false;
    throttle_charge(env, env->now.ns);
    arena_init(&request->arena, 16 * 1024);
    request->response = &message_copy(chunk, &request->arena)->chunk;
    env->stats.transfer_bytes_received += bytes;
    *receiver->bytes_received += bytes;
    if (!request->for_digests) {
        env->stats.transfer_batches_received++;
        throttle_end(receiver->throttle, chunk_cost(&chunk->chunk) / VERSION_COST);
    }
    if (receiver->merge.chunk == NULL) {
        take_response(receiver);
    }
}

static void on_response(struct pending_request *pending, uint16_t from,
                        const struct message *message)
{
    struct receiver *receiver = CONTAINER_OF(pending, struct receiver, request.pending);

    if (!receiver->request.awaited || receiver->sender != from) {
        return;
    }
    if (message->type == MESSAGE_CHUNK) {
        on_chunk(receiver, message);
        return;
    }
    receiver->request.awaited = false;
    /* A refused prefetch is repeated when the previous chunk has been merged. */
    if (receiver->merge.chunk != NULL) {
        return;
    }
    if (message->refusal.reason == REFUSE_UNREADABLE &&
        !receiver->rules.accepts_unreadable_ranges) {
        receiver->is_exact = true;
    }
    receiver->hooks->on_refused(receiver->context, message->refusal.reason);
}

/* The request waits for a slow link or for a commit, which has made progress. Its timeout therefore
 * starts again. */
static void on_transit(struct pending_request *pending, enum transit_cause cause)
{
    struct receiver *receiver = CONTAINER_OF(pending, struct receiver, request.pending);

    (void)cause;
    receiver->requested_ns = receiver->env->now.ns;
}

static const struct pending_kind CHUNK_REQUEST = {
    .responses = PENDING_RESPONSE(MESSAGE_CHUNK) | PENDING_RESPONSE(MESSAGE_REFUSE),
    .is_background = true,
    .on_response = on_response,
    .on_transit = on_transit,
};

/* ---- The owner's view ---- */

struct receiver *receiver_new(const struct receiver_options *options)
{
    struct receiver *receiver = mem_alloc(sizeof(*receiver));
    struct vnode_layer *layer = options->layer;

    *receiver = (struct receiver){
        .layer = layer,
        .env = layer->env,
        .commit = &layer->commit,
        .vnodes = &layer->vnodes,
        .quarantine = &layer->quarantine,
        .orphans = &layer->orphans,
        .health = &layer->health,
        .store = &layer->store,
        .votes = options->votes,
        .schedule = options->schedule,
        .throttle = options->throttle,
        .bytes_received = options->bytes_received,
        .hooks = options->hooks,
        .context = options->context,
        .partition = options->partition,
        .rules = options->rules,
        .sender = QUORUM_MEMBER_NONE,
    };
    buf_init(&receiver->position.cursor, SIZE_MAX);
    dotset_init(&receiver->position.vector);
    buf_init(&receiver->request.after, SIZE_MAX);
    return receiver;
}

void receiver_free(struct receiver *receiver)
{
    buf_release(&receiver->position.cursor);
    dotset_release(&receiver->position.vector);
    dotset_release(&receiver->sender_dots);
    release_chunk(receiver);
    release_request(receiver);
    buf_release(&receiver->request.after);
    pending_remove(receiver->env, &receiver->request.pending);
    pending_remove(receiver->env, &receiver->scan);
    mem_free(receiver);
}

void receiver_recover(struct receiver *receiver, uint16_t sender, struct bytes cursor,
                      const struct dotset *vector)
{
    ASSERT(receiver->position.cursor.size == 0);
    receiver->sender = sender;
    buf_put_bytes(&receiver->position.cursor, cursor);
    dotset_copy(&receiver->position.vector, vector);
    /* The next chunk may have been requested before the restart. */
    receiver->retry = cursor.size > 0;
}

void receiver_set_sender(struct receiver *receiver, uint16_t sender)
{
    ASSERT(receiver->merge.chunk == NULL);
    release_request(receiver);
    receiver->sender = sender;
    receiver->slot_end = 0;
    receiver->needs_other_source = false;
    if (!MUTANT(new_sender_resumes)) {
        rewind_position(receiver);
    }
}

void receiver_on_filled(struct receiver *receiver)
{
    ASSERT(receiver->sender == QUORUM_MEMBER_NONE);
    receiver->position.follows_fill = true;
    receiver->has_gained_dots = true;
}

void receiver_restart(struct receiver *receiver)
{
    release_chunk(receiver);
    release_request(receiver);
    receiver->retry = false;
    receiver->slot_end = 0;
    receiver->sender = QUORUM_MEMBER_NONE;
    rewind_position(receiver);
}

void receiver_on_member_lost(struct receiver *receiver, uint16_t member)
{
    if (receiver->sender == member) {
        receiver->request.awaited = false;
    }
}

const struct transfer_position *receiver_position(const struct receiver *receiver)
{
    return &receiver->position;
}

bool receiver_has_unreadable_range(const struct receiver *receiver)
{
    return receiver->has_unreadable_range;
}

uint16_t receiver_sender(const struct receiver *receiver)
{
    return receiver->sender;
}

uint64_t receiver_requested_ns(const struct receiver *receiver)
{
    return receiver->requested_ns;
}

enum receiver_activity receiver_activity(const struct receiver *receiver)
{
    bool requested = receiver->request.awaited || receiver->request.response != NULL;

    if (requested && receiver->request.for_digests) {
        return RECEIVER_COMPARING;
    }
    return requested || receiver->merge.chunk != NULL ? RECEIVER_COPYING : RECEIVER_IDLE;
}

bool receiver_wants_keys(const struct receiver *receiver)
{
    return wants_keys(receiver, buf_bytes(&receiver->position.cursor));
}

bool receiver_has_compared(const struct receiver *receiver)
{
    return receiver->slot_end != 0;
}

uint64_t receiver_cost_left(const struct receiver *receiver)
{
    return receiver->cost_left;
}

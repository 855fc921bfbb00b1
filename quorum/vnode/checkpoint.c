/* quorum/vnode/checkpoint.c - checkpoints of the summary, and the recovery from them and from the
 * journal. */
#include "quorum/vnode/checkpoint.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/vnode/layer.h"
#include "ring/slot.h"

#include <string.h>

enum {
    ERASE_DIVISOR = 64, /* The journal is erased this many times per `deleted-data-max-age-s`. */
};

struct recovered_key {
    struct list link;
    enum journal_kind kind; /* As journal_kind_of returns it. */
    bool is_orphan;
    size_t size;
    uint8_t key[];
};

static void free_key(struct checkpoint *checkpoint, struct recovered_key *key)
{
    (void)map_remove(&checkpoint->by_hash, hash_xxh3((struct bytes){key->key, key->size}));
    list_remove(&key->link);
    mem_free(key);
}

/* -- Writing. */

static void on_change(void *context, struct bytes key, const struct object *before,
                      const struct object *after)
{
    struct checkpoint *checkpoint = context;
    enum journal_kind kind = journal_kind_of(after);

    /* A checkpoint has only the keys of the queued tombstones, so an old one is news too. */
    if (kind == JOURNAL_TOMBSTONE || kind != journal_kind_of(before)) {
        journal_add_key(&checkpoint->layer->vnodes.journal, kind, key);
    }
}

static void add_vnode(struct vnode_layer *layer, uint16_t partition)
{
    const struct vnode *vnode = &layer->vnodes.partitions[partition];
    struct journal *journal = &layer->vnodes.journal;

    for (struct reader in = reader_of(buf_bytes(&vnode->tombstones)); reader_left(&in) > 0;) {
        journal_add_key(journal, JOURNAL_TOMBSTONE, vnode_next_tombstone(&in));
    }
    if (vnode->checkpoint_due || !dotset_covers(&vnode->vector, &vnode->stored)) {
        journal_add_stored(journal,
                           slot_partition_first(partition, layer->env->options.partitions_count),
                           &vnode->stored);
    }
}

/* Tombstone GC takes a key out of its queue before it loads the record. */
static void add_loading(void *context, struct bytes key)
{
    struct vnode_layer *layer = context;
    const struct content *sum = &layer->summary.sums[key_slot(key)];

    if (sum->tombstones != 0 || sum->residual != 0) {
        journal_add_key(&layer->vnodes.journal, JOURNAL_TOMBSTONE, key);
    }
}

static void write_checkpoint(const struct checkpoint *checkpoint)
{
    struct vnode_layer *layer = checkpoint->layer;
    struct journal *journal = &layer->vnodes.journal;

    journal_restart(journal);
    summary_write_pages(&layer->summary);
    for (uint32_t p = 0; p < layer->env->options.partitions_count; p++) {
        add_vnode(layer, (uint16_t)p);
    }
    store_for_each_loading(&layer->store, add_loading, layer);
    orphan_set_add_to_journal(&layer->orphans);
}

void checkpoint_on_batch_end(struct checkpoint *checkpoint)
{
    struct vnode_layer *layer = checkpoint->layer;

    if (checkpoint->erases) {
        journal_erase(&layer->vnodes.journal);
    }
    /* Until the node serves, the recovered keys are only in the journal. */
    if (checkpoint->erases || (journal_is_full(&layer->vnodes.journal) && checkpoint->has_ended)) {
        write_checkpoint(checkpoint);
    }
    checkpoint->erases = false;
    journal_write(&layer->vnodes.journal);
}

void checkpoint_erase_journal(struct checkpoint *checkpoint)
{
    struct journal *journal = &checkpoint->layer->vnodes.journal;

    if (journal_may_name_keys(journal) && checkpoint->has_ended) {
        checkpoint->erases = true;
        group_commit_open(&checkpoint->layer->commit);
    }
}

static void set_timer(struct checkpoint *checkpoint)
{
    struct env *env = checkpoint->layer->env;
    uint64_t period_s = MAX(env->config->deleted_data_max_age_s / ERASE_DIVISOR, 1U);

    timer_set(env->background, &checkpoint->timer, env->now.ns + period_s * NS_PER_SECOND);
}

static void on_timer(void *context, struct timer *timer)
{
    (void)timer;
    checkpoint_erase_journal(context);
    set_timer(context);
}

/* -- Recovery. */

static void recover_key(struct checkpoint *checkpoint, const struct journal_entry *entry)
{
    struct recovered_key *key = map_get(&checkpoint->by_hash, entry->key_hash);

    if (key == NULL && entry->kind == JOURNAL_SETTLED) {
        return;
    }
    if (key == NULL) {
        key = mem_alloc(sizeof(*key) + entry->key.size);
        *key = (struct recovered_key){.kind = JOURNAL_SETTLED, .size = entry->key.size};
        memcpy(key->key, entry->key.data, entry->key.size);
        list_push_back(&checkpoint->keys, &key->link);
        (void)map_set(&checkpoint->by_hash, entry->key_hash, key);
    }
    if (entry->kind == JOURNAL_ORPHAN) {
        key->is_orphan = true;
    } else {
        key->kind = entry->kind;
    }
    if (key->kind == JOURNAL_SETTLED && !key->is_orphan) {
        free_key(checkpoint, key);
    }
}

static enum err replay(struct checkpoint *checkpoint, struct bytes entries, bool is_page)
{
    struct vnode_layer *layer = checkpoint->layer;
    struct reader in = reader_of(entries);
    bool is_valid = true;

    while (is_valid && reader_left(&in) > 0) {
        struct journal_entry entry;
        is_valid = journal_decode(&in, &entry);
        if (is_valid && entry.kind == JOURNAL_STORED) {
            uint16_t partition = slot_partition(entry.slot, layer->env->options.partitions_count);
            dotset_join(&layer->vnodes.partitions[partition].stored, &entry.dots);
        } else if (is_valid && entry.kind >= JOURNAL_TRANSACTION && entry.kind <= JOURNAL_ORPHAN) {
            recover_key(checkpoint, &entry);
        } else if (is_valid) {
            summary_replay(&layer->summary, &entry, is_page);
        }
        dotset_release(&entry.dots);
    }
    return is_valid ? OK : ERR_MALFORMED;
}

enum err checkpoint_recover_page(struct checkpoint *checkpoint, struct bytes record)
{
    return replay(checkpoint, record, true /* is_page */);
}

enum err checkpoint_recover_journal(struct checkpoint *checkpoint, uint16_t index,
                                    struct bytes record)
{
    struct bytes entries;
    enum err err = journal_recover(&checkpoint->layer->vnodes.journal, index, record, &entries);

    return err != OK ? err : replay(checkpoint, entries, false /* is_page */);
}

void checkpoint_serve(struct checkpoint *checkpoint)
{
    struct vnode_layer *layer = checkpoint->layer;
    int64_t now_ms = sweep_schedule_retry_now_ms(&layer->schedule);

    checkpoint->has_ended = true;
    set_timer(checkpoint);
    LIST_FOR_SAFE (link, after, &checkpoint->keys) {
        struct recovered_key *key = CONTAINER_OF(link, struct recovered_key, link);
        if (!MUTANT(recovered_keys_dropped)) {
            due_index_add(&layer->due,
                          (struct due_entry){DUE_RETRY, now_ms, {key->key, key->size}});
        }
        free_key(checkpoint, key);
    }
    map_release(&checkpoint->by_hash);
}

void checkpoint_init(struct checkpoint *checkpoint, struct vnode_layer *layer)
{
    *checkpoint = (struct checkpoint){
        .layer = layer,
        .timer = {.fire = on_timer, .context = checkpoint, .rank = TIMER_RANK_SWEEP},
    };
    list_init(&checkpoint->keys);
    map_init(&checkpoint->by_hash);
    vnodes_observe(&layer->vnodes,
                   (struct vnode_observer){.context = checkpoint, .on_change = on_change});
}

void checkpoint_release(struct checkpoint *checkpoint)
{
    LIST_FOR_SAFE (link, after, &checkpoint->keys) {
        mem_free(CONTAINER_OF(link, struct recovered_key, link));
    }
    map_release(&checkpoint->by_hash);
}

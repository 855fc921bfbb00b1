/* txn/commit/entry.c - what a voter knows of each attempt, in memory and in its log. */
#include "txn/commit/entry.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/prefetch.h"
#include "txn/commit/receipts.h"

/* The `flags` byte of a state in the log. The accepted proposal and the outcome take two bits
 * each. */
enum { HAS_YES = 1, IS_APPLIED = 2, ACCEPTED_SHIFT = 2, OUTCOME_SHIFT = 4, VERDICT_MASK = 3 };

/* A part or value that a start has read from the log, and whose entry may not be restored yet. */
struct early_part {
    struct list link;
    struct txn_log_slot slot;
    struct attempt_id id;
    uint8_t kind;
    uint32_t number;    /* Of a value: the index of its item. */
    struct bytes items; /* Follows the struct. */
};

static struct bytes write_state(const struct txn_log_slot *slot, struct buf *out)
{
    const struct entry *entry = CONTAINER_OF(slot, const struct entry, slot);

    buf_put_u8(out, TXN_LOG_ENTRY);
    attempt_id_encode(entry->id, out);
    buf_put_u8(out,
               (uint8_t)((entry->has_yes ? HAS_YES : 0) | (entry->is_applied ? IS_APPLIED : 0) |
                         entry->accepted << ACCEPTED_SHIFT | entry->outcome << OUTCOME_SHIFT));
    buf_put_varint(out, entry->promised);
    buf_put_varint(out, entry->accepted_ballot);
    return entry->header;
}

static struct bytes write_part(const struct txn_log_slot *slot, struct buf *out)
{
    const struct entry_part *part = CONTAINER_OF(slot, const struct entry_part, slot);

    buf_put_u8(out, TXN_LOG_PART);
    attempt_id_encode(part->entry->id, out);
    buf_put_varint(out, part->number);
    return part->encoded;
}

static struct bytes write_value(const struct txn_log_slot *slot, struct buf *out)
{
    const struct entry_value *value = CONTAINER_OF(slot, const struct entry_value, slot);

    buf_put_u8(out, TXN_LOG_VALUE);
    attempt_id_encode(value->id, out);
    buf_put_varint(out, value->index);
    return value->payload;
}

/* -- Entries. */

struct entry *entry_find(const struct entries *entries, struct attempt_id id)
{
    return map_get(&entries->by_id, attempt_id_key(id));
}

size_t entry_size(const struct attempt_header *header, struct bytes encoded)
{
    return sizeof(struct entry) + attempt_header_size(header) + encoded.size;
}

struct entry *entry_new(struct entries *entries, const struct attempt_header *header,
                        struct bytes encoded)
{
    size_t size = entry_size(header, encoded);
    struct entry *entry = mem_alloc(size);
    uint8_t *copy = (uint8_t *)entry + size - encoded.size;

    *entry = (struct entry){.id = header->id,
                            .slot.write = write_state,
                            .claim.budget = entries->env->options.budget,
                            .only_reads = header->only_reads,
                            .news_ns = entries->env->now.ns,
                            .decoded = attempt_header_copy(header, entry + 1),
                            .header = {memcpy(copy, encoded.data, encoded.size), encoded.size}};
    budget_force(&entry->claim, size);
    entries->size += size;
    lock_holder_init(&entry->holder, header->id.coordinator, header->is_sole);
    list_init(&entry->parts);
    list_init(&entry->values);
    list_init(&entry->runnable);
    list_push_back(&entries->all, &entry->link);
    list_push_back(&entries->open, &entry->checked);
    struct entry *other = map_set(&entries->by_id, attempt_id_key(entry->id), entry);
    ASSERT(other == NULL);
    return entry;
}

void entry_free(struct entries *entries, struct entry *entry)
{
    uint64_t *floor = &entries->floors[entry->id.coordinator];

    /* The first PREPARE may still be in flight, and must get a no. A yes would lock keys for an
     * attempt whose outcome the other voters have forgotten. */
    if (!entry->only_reads && !MUTANT(txn_done_id_forgotten)) {
        *floor = MAX(*floor, MIN(entry->id.stamp, entries->env->hlc));
    }
    entry_drop_parts(entries, entry);
    txn_log_drop(&entries->log, &entry->slot);
    budget_shrink(&entry->claim, 0);
    entries->size -= entry_size(&entry->decoded, entry->header);
    struct entry *removed = map_remove(&entries->by_id, attempt_id_key(entry->id));
    ASSERT(removed == entry);
    list_remove(&entry->link);
    list_remove(&entry->checked);
    list_remove(&entry->runnable);
    mem_free(entry);
}

/* Return true if the newest part has no vote yet. Votes are given in the order of the parts. */
static bool is_voting(const struct entry *entry)
{
    return !list_empty(&entry->parts) &&
           CONTAINER_OF(entry->parts.prev, const struct entry_part, link)->vote == PART_OPEN;
}

void entry_check(const struct entry *entry)
{
    bool is_decided = entry->outcome != TXN_UNDECIDED;
    bool is_acceptor = entry->promised > 0 || entry->accepted != TXN_UNDECIDED;

    ASSERT(entry->accepted_ballot <= entry->promised);
    ASSERT(entry->accepted_ballot == 0 || entry->accepted != TXN_UNDECIDED);
    ASSERT(entry->holder.is_decided == is_decided);
    if (entry->has_yes || is_acceptor) { /* Other nodes rely on these answers after a restart. */
        ASSERT(entry->slot.segment != NULL);
    }
    if (is_decided || (is_acceptor && !MUTANT(txn_inquiry_leaves_vote_open))) {
        ASSERT(entry->has_no); /* A later yes could contradict the outcome or the recovery. */
    }
    if (is_decided) {
        ASSERT(!is_voting(entry));
        ASSERT(!entry->holder.is_blocked);
    }
    if (entry->is_applied) {
        ASSERT(is_decided);
        ASSERT(list_empty(&entry->parts));
    }
    if (list_empty(&entry->parts)) {
        ASSERT(entry->holder.first == NULL);
        ASSERT(entry->unfinished_count == 0);
    }
    if (entry->only_reads) {
        ASSERT(entry->slot.segment == NULL);
        ASSERT(entry->unfinished_count == 0);
        ASSERT(!is_decided);
    } else if (entry->holder.first != NULL && !is_voting(entry)) {
        ASSERT(entry->has_yes); /* Only a logged entry is recovered if its coordinator fails. */
    }
}

void entry_log(struct entries *entries, struct entry *entry)
{
    ASSERT(!entry->only_reads);
    txn_log_put(&entries->log, &entry->slot);
}

/* -- Parts. */

static size_t arrays_size(const struct entry_part *part)
{
    return part->written_count * sizeof(*part->items) +
           (part->count - part->written_count) * sizeof(*part->reads);
}

/* Decode the items of a part. Return false if one is invalid. Their records are prefetched,
 * because the vote reads them all next. */
static bool decode_items(const struct entries *entries, const struct attempt_header *header,
                         struct entry_part *part)
{
    struct env *env = entries->env;
    struct bytes keys[PREFETCH_KEYS_MAX];
    struct attempt_item *written = ARENA_ARRAY(&env->step, struct attempt_item, part->count);
    const uint8_t **reads = ARENA_ARRAY(&env->step, const uint8_t *, part->count);
    int self = attempt_voter_index(header, env->options.self);
    struct reader in = reader_of(part->encoded);
    uint32_t previous = 0;

    (void)reader_varint(&in);
    for (uint32_t i = 0; i < part->count; i++) {
        /* Whether the item writes is not known before it is decoded, so it is put into the next
         * free place of both arrays. Only one of them then advances. */
        struct attempt_item *it = &written[part->written_count];
        reads[i - part->written_count] = in.at;
        if (!attempt_item_decode(&in, it) || it->group >= header->groups_count ||
            !attempt_group_has(&header->groups[it->group], (unsigned)self) ||
            header->groups[it->group].partition != partition_of_key(env, it->key) ||
            (i > 0 && it->index <= previous) || (it->writes && header->only_reads)) {
            return false;
        }
        previous = it->index;
        part->written_count += it->writes;
        keys[i % PREFETCH_KEYS_MAX] = it->key;
        if ((i + 1) % PREFETCH_KEYS_MAX == 0 || i + 1 == part->count) {
            prefetch_to_read(entries->layer, keys, i % PREFETCH_KEYS_MAX + 1);
        }
    }
    part->items = mem_alloc(MAX(arrays_size(part), (size_t)1));
    part->reads = (struct entry_read *)(part->items + part->written_count);
    for (uint32_t i = 0; i < part->written_count; i++) {
        part->items[i].it = written[i];
        part->items[i].state = ITEM_AWAITS_DOT;
        part->items[i].keeps_value = written[i].version.payload_absent;
        part->items[i].issued_checksum = 0;
    }
    for (uint32_t i = 0; i < part->count - part->written_count; i++) {
        part->reads[i].encoded = reads[i];
    }
    return reader_done(&in);
}

struct entry_part *entry_part_decode(const struct entries *entries,
                                     const struct attempt_header *header, struct bytes items)
{
    struct reader in = reader_of(items);
    uint64_t count = reader_varint(&in);

    if (in.failed || count > reader_left(&in) || count > TXN_PART_ITEMS_MAX) {
        return NULL;
    }
    struct entry_part *part = mem_alloc(sizeof(*part) + items.size);
    *part = (struct entry_part){.slot.write = write_part, .count = (uint32_t)count};
    part->encoded = (struct bytes){memcpy(part + 1, items.data, items.size), items.size};
    if (!decode_items(entries, header, part)) {
        entry_part_free(part);
        return NULL;
    }
    return part;
}

void entry_part_free(struct entry_part *part)
{
    if (part != NULL) {
        mem_free(part->items);
        mem_free(part);
    }
}

const struct attempt_item *entry_part_item(const struct entry_part *part, uint32_t position,
                                           struct attempt_item *scratch)
{
    ASSERT(position < part->count);
    if (position < part->written_count) {
        return &part->items[position].it;
    }
    const uint8_t *start = part->reads[position - part->written_count].encoded;
    size_t size = part->encoded.size - (size_t)(start - part->encoded.data);
    struct reader in = reader_of((struct bytes){start, size});
    attempt_item_decode_verified(&in, scratch); /* entry_part_decode has checked it. */
    return scratch;
}

size_t entry_part_size(const struct entry_part *part)
{
    return sizeof(*part) + arrays_size(part) + part->encoded.size;
}

void entry_add_part(struct entries *entries, struct entry *entry, struct entry_part *part)
{
    struct list *next = &entry->parts;

    ASSERT(!entry->is_applied);
    while (next->prev != &entry->parts &&
           CONTAINER_OF(next->prev, struct entry_part, link)->number > part->number) {
        next = next->prev;
    }
    part->entry = entry;
    entries->size += entry_part_size(part);
    list_insert_before(next, &part->link);
    entry->unfinished_count += part->written_count;
}

struct entry_item *entry_part_find(struct entry_part *part, uint32_t index)
{
    uint32_t low = 0, high = part->written_count;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (part->items[middle].it.index < index) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low < part->written_count && part->items[low].it.index == index ? &part->items[low]
                                                                           : NULL;
}

struct txn_log_slot *entry_add_value(struct entries *entries, struct entry *entry,
                                     struct entry_item *item, struct bytes payload)
{
    size_t size = sizeof(struct entry_value) + payload.size;
    struct entry_value *value = mem_alloc(size);

    ASSERT(item->it.version.payload_absent);
    *value = (struct entry_value){
        .slot.write = write_value,
        .id = entry->id,
        .index = item->it.index,
        .payload = {memcpy(value + 1, payload.data, payload.size), payload.size}};
    list_push_back(&entry->values, &value->link);
    entries->size += size;
    budget_force(&entry->claim, entry->claim.size + size);
    version_share_payload(&item->it.version, &(struct version){.payload = value->payload});
    return &value->slot;
}

void entry_lock_item(struct entries *entries, struct entry_part *part, uint32_t position,
                     const struct attempt_item *it)
{
    struct entry *entry = part->entry;
    struct lock *lock = it->writes ? &part->items[position].lock
                                   : &part->reads[position - part->written_count].lock;
    enum lock_mode mode = LOCK_SHARED;
    if (entry->only_reads) {
        mode = LOCK_WATCH;
    } else if (it->writes) {
        mode = LOCK_WRITE;
    } else if (it->is_exclusive) {
        mode = LOCK_EXPIRING;
    }

    ASSERT(it->writes == (position < part->written_count));
    locks_take(&entries->layer->locks, &entry->holder, lock, it->key, mode, it->read_rank);
}

void entry_drop_parts(struct entries *entries, struct entry *entry)
{
    locks_drop(&entries->layer->locks, &entry->holder, NULL);
    LIST_FOR_SAFE (link, after, &entry->parts) {
        struct entry_part *part = CONTAINER_OF(link, struct entry_part, link);
        txn_log_drop(&entries->log, &part->slot);
        entries->size -= entry_part_size(part);
        entry_part_free(part);
    }
    list_init(&entry->parts);
    LIST_FOR_SAFE (link, after, &entry->values) {
        struct entry_value *value = CONTAINER_OF(link, struct entry_value, link);
        txn_log_drop(&entries->log, &value->slot);
        entries->size -= sizeof(*value) + value->payload.size;
        mem_free(value);
    }
    list_init(&entry->values);
    entry->unfinished_count = 0;
    budget_shrink(&entry->claim, entry_size(&entry->decoded, entry->header));
}

/* -- Restoring the entries from the log after a restart. */

static bool recover_state(struct entries *entries, struct attempt_id id, struct reader *in,
                          size_t size)
{
    struct env *env = entries->env;
    uint8_t flags = reader_u8(in);
    uint64_t promised = reader_varint(in), accepted_ballot = reader_varint(in);
    unsigned accepted = flags >> ACCEPTED_SHIFT & VERDICT_MASK, outcome = flags >> OUTCOME_SHIFT;
    struct bytes encoded = reader_bytes(in, reader_left(in));
    struct attempt_header header;

    if (in->failed || accepted > TXN_COMMIT || outcome > TXN_COMMIT ||
        accepted_ballot > (accepted != TXN_UNDECIDED ? promised : 0) ||
        !attempt_header_decode(encoded, env->options.partitions_count, &env->step, &header) ||
        attempt_id_key(header.id) != attempt_id_key(id) || header.only_reads) {
        return false;
    }
    struct entry *entry = entry_find(entries, id);
    if (entry == NULL) {
        entry = entry_new(entries, &header, encoded);
    }
    entry->has_yes = (flags & HAS_YES) != 0;
    /* A no is not logged, so the voter must assume that it has said one. */
    entry->has_no = true;
    entry->promised = promised;
    entry->accepted_ballot = accepted_ballot;
    entry->accepted = (enum txn_verdict)accepted;
    entry->outcome = (enum txn_verdict)outcome;
    entry->holder.is_decided = outcome != TXN_UNDECIDED;
    entry->is_applied = entry->holder.is_decided && (flags & IS_APPLIED) != 0;
    txn_log_recover_slot(&entries->log, &entry->slot, size);
    return true;
}

/* The log may have a part before the state of its entry, or without it. The part is therefore only
 * kept here, and entries_end_recovery adds it to the entry. */
static bool recover_part(struct entries *entries, uint8_t kind, struct attempt_id id,
                         struct reader *in, size_t size)
{
    uint64_t number = reader_varint(in);
    struct bytes items = reader_bytes(in, reader_left(in));

    if (in->failed || number > UINT32_MAX || (kind == TXN_LOG_PART && items.size == 0)) {
        return false;
    }
    struct early_part *early = mem_alloc(sizeof(*early) + items.size);
    *early = (struct early_part){.id = id,
                                 .kind = kind,
                                 .number = (uint32_t)number,
                                 .items = {memcpy(early + 1, items.data, items.size), items.size}};
    list_push_back(&entries->early_parts, &early->link);
    txn_log_recover_slot(&entries->log, &early->slot, size);
    return true;
}

bool entries_recover_slot(struct entries *entries, uint8_t kind, struct reader *in, size_t size)
{
    struct attempt_id id = attempt_id_decode(in);

    return !in->failed &&
           (kind == TXN_LOG_ENTRY ? recover_state(entries, id, in, size)
                                  : (kind == TXN_LOG_PART || kind == TXN_LOG_VALUE) &&
                                        recover_part(entries, kind, id, in, size));
}

/* Return the part with this number, or NULL. The search begins at the end, because the log has the
 * parts in order unless it has written some of them again. */
static struct entry_part *find_part(const struct entry *entry, uint32_t number)
{
    for (struct list *link = entry->parts.prev; link != &entry->parts; link = link->prev) {
        struct entry_part *part = CONTAINER_OF(link, struct entry_part, link);
        if (part->number <= number) {
            return part->number == number ? part : NULL;
        }
    }
    return NULL;
}

static bool restore_part(struct entries *entries, struct entry *entry, struct early_part *early)
{
    struct entry_part *part = find_part(entry, early->number);

    if (part != NULL) { /* This is a newer copy. */
        txn_log_drop(&entries->log, &part->slot);
        txn_log_move(&part->slot, &early->slot);
        return true;
    }
    part = entry_part_decode(entries, &entry->decoded, early->items);
    if (part == NULL) {
        return false;
    }
    part->number = early->number;
    part->vote = PART_YES;
    txn_log_move(&part->slot, &early->slot);
    budget_force(&entry->claim, entry->claim.size + entry_part_size(part));
    entry_add_part(entries, entry, part);
    for (uint32_t i = 0; i < part->count && !MUTANT(txn_locks_not_recovered); i++) {
        struct attempt_item scratch;
        entry_lock_item(entries, part, i, entry_part_item(part, i, &scratch));
    }
    return true;
}

/* Give a logged copy of a value back to its item. There is no such item if its part got no yes. If
 * the log has several copies, the first one is used. */
static void restore_value(struct entries *entries, struct entry *entry, struct early_part *early)
{
    LIST_FOR (link, &entry->parts) {
        struct entry_item *item =
            entry_part_find(CONTAINER_OF(link, struct entry_part, link), early->number);
        if (item != NULL && item->it.version.payload_absent && !MUTANT(kept_value_not_recovered)) {
            txn_log_move(entry_add_value(entries, entry, item, early->items), &early->slot);
        }
    }
}

/* Give the parts or the values that were read from the log to their entries, and drop the others.
 *
 * The log may still hold the parts of an attempt that is done, and a late message may since have
 * created a new entry for that attempt. Such an entry has no yes, and must not lock and apply those
 * parts again. */
static bool restore_slots(struct entries *entries, uint8_t kind)
{
    bool is_valid = true;

    LIST_FOR_SAFE (link, after, &entries->early_parts) {
        struct early_part *early = CONTAINER_OF(link, struct early_part, link);
        if (early->kind != kind) {
            continue;
        }
        struct entry *entry = entry_find(entries, early->id);
        bool is_open = entry != NULL && entry->has_yes && !entry->is_applied;
        if (is_open && kind == TXN_LOG_PART) {
            is_valid = restore_part(entries, entry, early) && is_valid;
        } else if (is_open) {
            restore_value(entries, entry, early);
        }
        txn_log_drop(&entries->log, &early->slot);
        list_remove(link);
        mem_free(early);
    }
    return is_valid;
}

bool entries_end_recovery(struct entries *entries)
{
    bool is_valid = restore_slots(entries, TXN_LOG_PART) && restore_slots(entries, TXN_LOG_VALUE);

    LIST_FOR (link, &entries->all) {
        entry_check(CONTAINER_OF(link, struct entry, link));
    }
    return is_valid;
}

void entries_init(struct entries *entries, struct vnode_layer *layer)
{
    *entries = (struct entries){
        .env = layer->env,
        .layer = layer,
        .floors = mem_alloc_zero(CONFIGURATION_MEMBERS_MAX, sizeof(entries->floors[0]))};
    txn_log_init(&entries->log, &layer->commit);
    map_init(&entries->by_id);
    list_init(&entries->all);
    list_init(&entries->open);
    list_init(&entries->applied);
    list_init(&entries->early_parts);
}

void entries_release(struct entries *entries)
{
    LIST_FOR_SAFE (link, after, &entries->early_parts) {
        struct early_part *early = CONTAINER_OF(link, struct early_part, link);
        txn_log_drop(&entries->log, &early->slot);
        mem_free(early);
    }
    while (!list_empty(&entries->all)) {
        entry_free(entries, CONTAINER_OF(entries->all.next, struct entry, link));
    }
    ASSERT(entries->size == 0);
    txn_log_release(&entries->log);
    map_release(&entries->by_id);
    mem_free(entries->floors);
}

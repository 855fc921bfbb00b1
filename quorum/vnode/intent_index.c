/* quorum/vnode/intent_index.c - the unresolved intents and open decisions that this node stores. */
#include "quorum/vnode/intent_index.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/record/key.h"
#include "quorum/record/message.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/vnodes.h"
#include "ring/slot.h"

/* The coordinator may still resolve a younger intent without the replicas of the decision. Replicas
 * that are only silent may be paused, and are given longer. */
enum { BLOCKED_AFTER_MS = 500, BLOCKED_BY_SILENT_AFTER_MS = 5000 };

/* Selects intents. */
struct filter {
    struct bytes key;
    uint64_t serial_max; /* Later intents do not count, so that no waiter starves. */
    struct rank below;
    bool with_sole;
};

/* A wait is attached to one matching entry at a time. */
struct wait {
    struct list link;
    struct intent_waiter waiter;
    struct filter filter;
    uint64_t span;
    uint8_t key[];
};

static uint64_t hash_of(const struct intent_index *index, struct bytes key)
{
    return hash_seeded(key, index->env->options.hash_seed);
}

static bool matches(const struct intent_entry *entry, const struct filter *filter)
{
    return entry->dot.counter != 0 && entry->serial <= filter->serial_max &&
           (filter->with_sole || !entry->sole) && rank_compare(entry->rank, filter->below) < 0;
}

/* Return the newest match, which is likely to be resolved last. */
static struct intent_entry *find_in_range(const struct intent_index *index,
                                          const struct filter *filter)
{
    uint16_t partition = partition_of_key(index->env, filter->key);
    uint8_t database = key_database(filter->key);

    for (struct list *link = index->intents.prev; link != &index->intents; link = link->prev) {
        struct intent_entry *entry = CONTAINER_OF(link, struct intent_entry, link);
        bool covered = database == KEY_DATABASE_ALL ? !key_is_internal(entry->key)
                                                    : database == key_database(entry->key);
        if (entry->partition == partition && covered && matches(entry, filter)) {
            return entry;
        }
    }
    return NULL;
}

static struct intent_entry *find(const struct intent_index *index, const struct filter *filter)
{
    if (key_is_range_tombstone(filter->key)) {
        return find_in_range(index, filter);
    }
    struct intent_entry *entry = map_get(&index->by_key, hash_of(index, filter->key));
    while (entry != NULL && !(matches(entry, filter) && bytes_equal(entry->key, filter->key))) {
        entry = entry->next;
    }
    return entry;
}

static void on_timer(void *context, struct timer *timer)
{
    struct intent_index *index = context;

    ASSERT(timer == &index->timer);
    while (!list_empty(&index->ready)) {
        struct wait *wait = CONTAINER_OF(index->ready.next, struct wait, link);
        struct intent_entry *entry = find(index, &wait->filter);
        list_remove(&wait->link);
        if (entry != NULL) {
            list_push_back(&entry->waits, &wait->link);
            continue;
        }
        index->waits_count--;
        uint64_t outer = tracer_resume(&index->env->tracer, wait->span);
        wait->waiter.on_resolved(wait->waiter.context, &wait->waiter);
        tracer_leave(&index->env->tracer, outer);
        mem_free(wait);
    }
}

static void join_group(struct intent_index *index, struct intent_entry *entry)
{
    uint64_t hash = decision_name_hash(&entry->decision);
    struct intent_group *group = map_get(&index->by_decision, hash);

    if (group == NULL) {
        group = mem_alloc(sizeof(*group));
        *group = (struct intent_group){.hash = hash};
        list_init(&group->entries);
        list_push_back(&index->groups, &group->link);
        (void)map_set(&index->by_decision, hash, group);
    }
    entry->group = group;
    group->count++;
    list_push_back(&group->entries, &entry->group_link);
}

static void leave_group(struct intent_index *index, struct intent_entry *entry)
{
    list_remove(&entry->group_link);
    if (--entry->group->count == 0) {
        (void)map_remove(&index->by_decision, entry->group->hash);
        list_remove(&entry->group->link);
        mem_free(entry->group);
    }
}

/* The waiters run from the timer, because a record is being saved now. */
static void entry_free(struct intent_index *index, struct intent_entry *entry)
{
    LIST_FOR_SAFE (link, after, &entry->waits) {
        list_remove(link);
        list_push_back(&index->ready, link);
        timer_set(index->env->timers, &index->timer, index->env->now.ns);
    }
    if (entry->group != NULL) {
        leave_group(index, entry);
        index->intents_count--;
    }
    list_remove(&entry->link);
    mem_free(entry);
}

static struct intent_entry *entry_new(struct intent_index *index, struct bytes key,
                                      struct intent_entry **chain, struct list *list)
{
    struct intent_entry *entry = mem_alloc(sizeof(*entry) + key.size);

    *entry = (struct intent_entry){
        .next = *chain,
        .serial = ++index->serial,
        .key = {memcpy(entry + 1, key.data, key.size), key.size},
        .partition = partition_of_key(index->env, key),
        .since_ns = index->env->now.ns,
    };
    list_init(&entry->waits);
    list_push_back(list, &entry->link);
    *chain = entry;
    if (index->on_entry != NULL) {
        index->on_entry(index->context);
    }
    return entry;
}

static void add_intent(struct intent_index *index, struct bytes key, const struct version *version,
                       struct intent_entry **chain)
{
    struct intent intent;

    for (const struct intent_entry *entry = *chain; entry != NULL; entry = entry->next) {
        if (dot_equal(entry->dot, version->dot) && bytes_equal(entry->key, key)) {
            return;
        }
    }
    if (intent_decode(version, &intent)) {
        struct intent_entry *entry = entry_new(index, key, chain, &index->intents);
        entry->decision = intent.decision;
        entry->dot = version->dot;
        entry->size = version->payload.size;
        entry->rank = rank_of(version);
        entry->sole = intent.sole;
        join_group(index, entry);
        index->intents_count++;
    }
}

void intent_index_note(struct intent_index *index, struct bytes key, const struct object *object)
{
    struct decision_name name = {0};
    bool open = decision_is_open(key, object, &name), listed = false;

    if (index->by_key.count == 0 && !open && !intent_is_present(object)) {
        return;
    }
    uint64_t hash = hash_of(index, key);
    struct intent_entry *first = map_get(&index->by_key, hash), *chain = first;
    bool had_entries = first != NULL;
    for (struct intent_entry **at = &chain; *at != NULL;) {
        struct intent_entry *entry = *at;
        bool current = entry->dot.counter != 0 ? object_find(object, entry->dot) != NULL
                                               : decision_name_equal(&entry->decision, &name);
        bool same_key = bytes_equal(entry->key, key);
        listed = listed || (same_key && current && entry->dot.counter == 0);
        if (same_key && !current) {
            *at = entry->next;
            entry_free(index, entry);
        } else {
            at = &entry->next;
        }
    }
    if (open && !listed) {
        entry_new(index, key, &chain, &index->decisions)->decision = name;
    }
    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (object->versions[i].kind == VERSION_INTENT) {
            add_intent(index, key, &object->versions[i], &chain);
        }
    }
    if (chain != NULL) {
        (void)map_set(&index->by_key, hash, chain);
    } else if (had_entries) {
        (void)map_remove(&index->by_key, hash);
    }
}

void intent_index_observe(struct intent_index *index, void (*on_entry)(void *context),
                          void *context)
{
    index->on_entry = on_entry;
    index->context = context;
}

bool intent_index_has_decision(const struct intent_index *index, uint32_t slot)
{
    for (struct list *link = index->decisions.next; link != &index->decisions; link = link->next) {
        if (CONTAINER_OF(link, struct intent_entry, link)->decision.slot == slot) {
            return true;
        }
    }
    return false;
}

bool intent_index_has_older(const struct intent_index *index, uint64_t serial)
{
    ASSERT(serial <= index->serial);
    return index->intents_count > 0 &&
           CONTAINER_OF(index->intents.next, struct intent_entry, link)->serial <= serial;
}

void intent_index_postpone(struct intent_entry *entry, uint64_t until_ns)
{
    entry->retry_ns = until_ns;
    if (entry->group != NULL) {
        list_remove(&entry->group_link);
        list_push_back(&entry->group->entries, &entry->group_link);
    }
}

static bool wait_for(struct intent_index *index, const struct filter *filter,
                     struct intent_waiter waiter)
{
    struct intent_entry *entry = find(index, filter);

    ASSERT(waiter.on_resolved != NULL);
    if (entry != NULL && index->waits_count < 4 * (size_t)index->env->config->requests_max) {
        struct wait *wait = mem_alloc(sizeof(*wait) + filter->key.size);
        wait->waiter = waiter;
        wait->span = tracer_suspend(&index->env->tracer, "wait for intent");
        wait->filter = *filter;
        wait->filter.key.data = memcpy(wait->key, filter->key.data, filter->key.size);
        list_push_back(&entry->waits, &wait->link);
        index->waits_count++;
    }
    return entry != NULL;
}

bool intent_index_wait(struct intent_index *index, struct bytes key, struct intent_waiter waiter)
{
    const struct filter filter = {key, index->serial, RANK_TOP, true};

    return index->intents_count > 0 && wait_for(index, &filter, waiter);
}

bool intent_index_wait_below(struct intent_index *index, const struct message *write,
                             struct intent_waiter waiter)
{
    uint32_t count;

    if (index->intents_count == 0 || MUTANT(txn_write_no_wait)) {
        return false;
    }
    const struct version *versions = message_versions(write, &count);
    const struct filter filter = {write->key, index->serial, rank_highest(versions, count), false};
    return wait_for(index, &filter, waiter);
}

bool intent_index_pins(const struct intent_index *index, struct bytes key, struct rank rank)
{
    const struct filter filter = {key, index->serial, rank, true};

    ASSERT(key_is_range_tombstone(key));
    return find(index, &filter) != NULL;
}

static uint16_t decision_partition(const struct intent_index *index,
                                   const struct intent_entry *entry)
{
    return slot_partition(entry->decision.slot, index->env->options.partitions_count);
}

static bool is_blocked(const struct intent_index *index, const struct intent_entry *entry)
{
    const struct env *env = index->env;
    uint64_t age_ms = (env->now.ns - entry->since_ns) / NS_PER_MS;

    if (age_ms < BLOCKED_AFTER_MS ||
        vnode_has_quorum(index->vnodes, decision_partition(index, entry))) {
        return false;
    }
    unsigned count;
    const uint16_t *members = replicas_of(env, decision_partition(index, entry), &count);
    bool any_silent = false;
    for (unsigned i = 0; i < count; i++) {
        any_silent = any_silent || env->members[members[i]].silent;
    }
    return !any_silent || age_ms >= BLOCKED_BY_SILENT_AFTER_MS;
}

bool intent_index_is_blocked(const struct intent_index *index, struct bytes key,
                             const struct object *object, bool with_sole, uint16_t *partition)
{
    if (!intent_is_present(object)) {
        return false;
    }
    for (const struct intent_entry *entry = map_get(&index->by_key, hash_of(index, key));
         entry != NULL; entry = entry->next) {
        if (entry->dot.counter != 0 && (with_sole || !entry->sole) &&
            bytes_equal(entry->key, key) && object_find(object, entry->dot) != NULL &&
            is_blocked(index, entry)) {
            *partition = decision_partition(index, entry);
            return true;
        }
    }
    return false;
}

uint64_t intent_index_count_blocked(const struct intent_index *index)
{
    uint64_t count = 0;

    LIST_FOR (link, &index->groups) {
        const struct intent_group *group = CONTAINER_OF(link, struct intent_group, link);
        if (is_blocked(index, CONTAINER_OF(group->entries.next, struct intent_entry, group_link))) {
            count += group->count;
        }
    }
    return count;
}

uint64_t intent_index_oldest_ns(const struct intent_index *index)
{
    if (list_empty(&index->intents)) {
        return 0;
    }
    return index->env->now.ns -
           CONTAINER_OF(index->intents.next, struct intent_entry, link)->since_ns;
}

/* Return true if `object` has an intent or a transaction's version that `other` lacks. */
static bool has_more_of_a_transaction(const struct object *object, const struct object *other)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if ((version->kind == VERSION_INTENT || (version->flags & VERSION_TRANSACTIONAL) != 0) &&
            object_find(other, version->dot) == NULL) {
            return true;
        }
    }
    return false;
}

static void on_change(void *context, struct bytes key, const struct object *before,
                      const struct object *after)
{
    struct intent_index *index = context;

    /* A power failure must not undo any step of a transaction. Nor may it undo a flush or a plain
     * write that has ended a collection, because the pages are collected on that evidence. */
    if (key_is_decision(key) || key_is_range_tombstone(key) ||
        has_more_of_a_transaction(after, before) || has_more_of_a_transaction(before, after)) {
        group_commit_require_sync(index->vnodes->commit);
    }
    intent_index_note(index, key, after);
}

static void on_load(void *context, struct bytes key, const struct object *object)
{
    intent_index_note(context, key, object);
}

static void on_discard(void *context, struct bytes key, const struct object *cached)
{
    const struct object none = {0};

    intent_index_note(context, key, cached != NULL ? cached : &none);
}

void intent_index_init(struct intent_index *index, struct vnodes *vnodes)
{
    *index = (struct intent_index){
        .env = vnodes->env, .vnodes = vnodes, .timer = {.fire = on_timer, .context = index}};
    map_init(&index->by_key);
    map_init(&index->by_decision);
    list_init(&index->groups);
    list_init(&index->intents);
    list_init(&index->decisions);
    list_init(&index->ready);
    vnodes_observe(vnodes, (struct vnode_observer){.context = index,
                                                   .on_change = on_change,
                                                   .on_load = on_load,
                                                   .on_discard = on_discard});
}

static void waits_free(struct list *waits)
{
    LIST_FOR_SAFE (link, after, waits) {
        mem_free(CONTAINER_OF(link, struct wait, link));
    }
}

void intent_index_release(struct intent_index *index)
{
    MAP_FOR (i, &index->by_key) {
        for (struct intent_entry *entry = index->by_key.slots[i].value; entry != NULL;) {
            struct intent_entry *next = entry->next;
            waits_free(&entry->waits);
            mem_free(entry);
            entry = next;
        }
    }
    LIST_FOR_SAFE (link, after, &index->groups) {
        mem_free(CONTAINER_OF(link, struct intent_group, link));
    }
    waits_free(&index->ready);
    map_release(&index->by_decision);
    map_release(&index->by_key);
}

/* keyspace/notify/notifier.c - the replica's side of key notifications. */
#include "keyspace/notify/notifier.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/record/key.h"
#include "quorum/record/rank.h"
#include "quorum/vnode/vnodes.h"

enum { RETRY_MIN_NS = 200 * NS_PER_MS, RETRY_MAX_NS = 1600 * NS_PER_MS };

/* One member's subscription to one key. */
struct entry {
    struct list link;
    struct entry *next; /* The next entry with the same key hash. */
    struct timer timer; /* Sends NOTIFY. */
    struct bytes key;
    uint64_t hash, id;
    uint64_t changes;
    uint64_t sent;     /* The value of `changes` in the last NOTIFY. */
    uint32_t retry_ns; /* See notifier_retry_ns. */
    uint16_t member;
    bool is_acknowledged;
    struct rank rank; /* Of the last change if it was a transaction's write; otherwise zero. */
};

uint32_t notifier_retry_ns(uint32_t last_ns)
{
    return last_ns == 0 ? RETRY_MIN_NS : MIN(2 * last_ns, (uint32_t)RETRY_MAX_NS);
}

void notifier_send(struct env *env, uint16_t member, struct message *message)
{
    ASSERT(message->type >= MESSAGE_SUBSCRIBE && message->type <= MESSAGE_NOTIFY);
    message->partition = partition_of_key(env, message->key);
    if (member != env->options.self) {
        send_message(env, member, message);
        return;
    }
    message->key = arena_copy_bytes(&env->step, message->key); /* The handler may free the key. */
    env->dispatcher.dispatch(env->dispatcher.context, member, message);
}

static void on_timer(void *context, struct timer *timer)
{
    struct env *env = ((struct notifier *)context)->env;
    struct entry *entry = CONTAINER_OF(timer, struct entry, timer);

    ASSERT(!entry->is_acknowledged);
    if (!member_is_live(env, entry->member)) {
        return; /* notifier_on_member_live continues. */
    }
    if (!MUTANT(notify_once)) { /* Repeat until it is acknowledged. */
        entry->retry_ns = notifier_retry_ns(entry->retry_ns);
        timer_set(env->timers, timer, env->now.ns + entry->retry_ns);
    }
    entry->sent = entry->changes;
    notifier_send(env, entry->member,
                  &(struct message){
                      .type = MESSAGE_NOTIFY,
                      .key = entry->key,
                      .request = entry->id,
                      .notify = {entry->changes, entry->rank},
                  });
}

/* A timer sends the message, because an observer must not start other work during a write. */
static void notify_soon(struct notifier *notifier, struct entry *entry)
{
    entry->is_acknowledged = false;
    entry->retry_ns = 0;
    timer_set(notifier->env->timers, &entry->timer, notifier->env->now.ns);
}

/* Count a change. `committed` is the version that a transaction has written, or NULL. */
static void count_change(struct notifier *notifier, struct entry *entry,
                         const struct version *committed)
{
    entry->changes++;
    entry->rank = committed != NULL ? rank_of(committed) : (struct rank){0};
    if (entry->is_acknowledged) {
        notify_soon(notifier, entry);
    }
}

static uint64_t hash_of(const struct notifier *notifier, struct bytes key)
{
    return hash_seeded(key, notifier->env->options.hash_seed);
}

static struct entry *find(const struct notifier *notifier, uint16_t member, struct bytes key)
{
    struct entry *entry = map_get(&notifier->by_key, hash_of(notifier, key));

    while (entry != NULL && (entry->member != member || !bytes_equal(entry->key, key))) {
        entry = entry->next;
    }
    return entry;
}

static void add(struct notifier *notifier, uint16_t member, struct bytes key, uint64_t id)
{
    size_t cost = key.size + NOTIFY_KEY_OVERHEAD;

    if (notifier->member_bytes[member] + cost > NOTIFY_MEMBER_BYTES_MAX) {
        return;
    }
    struct entry *entry = mem_alloc(sizeof(*entry) + key.size);
    *entry = (struct entry){
        .timer = {.fire = on_timer, .context = notifier},
        .key = {memcpy(entry + 1, key.data, key.size), key.size},
        .hash = hash_of(notifier, key),
        .id = id,
        .changes = 1, /* This covers the writes before the subscription. */
        .member = member,
    };
    entry->next = map_set(&notifier->by_key, entry->hash, entry);
    list_push_back(&notifier->all, &entry->link);
    notifier->member_bytes[member] += (uint32_t)cost;
    notify_soon(notifier, entry);
}

static void remove_entry(struct notifier *notifier, struct entry *entry)
{
    struct entry *chain = map_remove(&notifier->by_key, entry->hash), **at = &chain;

    while (*at != entry) {
        ASSERT(*at != NULL);
        at = &(*at)->next;
    }
    *at = entry->next;
    if (chain != NULL) {
        (void)map_set(&notifier->by_key, entry->hash, chain);
    }
    ASSERT(notifier->member_bytes[entry->member] >= entry->key.size + NOTIFY_KEY_OVERHEAD);
    notifier->member_bytes[entry->member] -= (uint32_t)entry->key.size + NOTIFY_KEY_OVERHEAD;
    timer_cancel(notifier->env->timers, &entry->timer);
    list_remove(&entry->link);
    mem_free(entry);
}

void notifier_on_message(struct notifier *notifier, uint16_t from, const struct message *message)
{
    struct entry *entry = find(notifier, from, message->key);

    ASSERT(message->type == MESSAGE_SUBSCRIBE || message->type == MESSAGE_UNSUBSCRIBE);
    if (entry != NULL && (message->type == MESSAGE_UNSUBSCRIBE || entry->id != message->request)) {
        remove_entry(notifier, entry);
        entry = NULL;
    }
    if (message->type == MESSAGE_UNSUBSCRIBE) {
        return;
    }
    uint64_t seen = message->subscribe.changes;
    if (entry == NULL) {
        add(notifier, from, message->key, message->request);
    } else if (seen == entry->changes ||
               MUTANT(notify_any_ack_counts)) { /* No change since then. */
        entry->is_acknowledged = true;
        timer_cancel(notifier->env->timers, &entry->timer);
    } else if (seen == entry->sent) { /* The key has changed since the last NOTIFY. */
        notify_soon(notifier, entry);
    }
}

void notifier_on_member_live(struct notifier *notifier, uint16_t member)
{
    ASSERT(member_is_live(notifier->env, member));
    LIST_FOR (item, &notifier->all) {
        struct entry *entry = CONTAINER_OF(item, struct entry, link);
        if (entry->member == member && !entry->is_acknowledged) {
            notify_soon(notifier, entry);
        }
    }
}

void notifier_on_member_down(struct notifier *notifier, uint16_t member)
{
    LIST_FOR_SAFE (item, after, &notifier->all) {
        struct entry *entry = CONTAINER_OF(item, struct entry, link);
        if (entry->member == member) {
            remove_entry(notifier, entry);
        }
    }
    ASSERT(notifier->member_bytes[member] == 0);
    feeds_on_member_down(&notifier->feeds, member);
}

/* Return the value with the highest rank, or NULL if the record has none. */
static const struct version *newest_value(const struct object *object)
{
    const struct version *newest = NULL;

    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if (version->kind == VERSION_VALUE &&
            (newest == NULL || version_compare_rank(version, newest) > 0)) {
            newest = version;
        }
    }
    return newest;
}

static void on_flush(struct notifier *notifier, uint16_t partition)
{
    LIST_FOR (item, &notifier->all) {
        struct entry *entry = CONTAINER_OF(item, struct entry, link);
        if (partition_of_key(notifier->env, entry->key) == partition) {
            count_change(notifier, entry, NULL);
        }
    }
}

/* The collection of tombstones leaves the value as it is. */
static void on_change(void *context, struct bytes key, const struct object *before,
                      const struct object *after)
{
    struct notifier *notifier = context;

    if (!list_empty(&notifier->feeds.all)) {
        feeds_on_change(&notifier->feeds, key, before, after);
    }
    if (list_empty(&notifier->all)) {
        return;
    }
    if (key_is_range_tombstone(key) && after->versions_count > 0) {
        on_flush(notifier, partition_of_key(notifier->env, key));
    }
    struct entry *entry = map_get(&notifier->by_key, hash_of(notifier, key));
    const struct version *old = newest_value(before), *new = newest_value(after);
    if (old == NULL || new == NULL ? old == new : rank_compare(rank_of(old), rank_of(new)) == 0) {
        return;
    }
    bool is_committed = new != NULL && (new->flags &VERSION_TRANSACTIONAL) != 0;
    for (; entry != NULL; entry = entry->next) {
        if (bytes_equal(entry->key, key)) {
            count_change(notifier, entry, is_committed ? new : NULL);
        }
    }
}

void notifier_init(struct notifier *notifier, struct vnodes *vnodes)
{
    *notifier = (struct notifier){.env = vnodes->env};
    map_init(&notifier->by_key);
    list_init(&notifier->all);
    feeds_init(&notifier->feeds, vnodes);
    vnodes_observe(vnodes, (struct vnode_observer){.context = notifier, .on_change = on_change});
}

void notifier_release(struct notifier *notifier)
{
    LIST_FOR_SAFE (item, after, &notifier->all) {
        remove_entry(notifier, CONTAINER_OF(item, struct entry, link));
    }
    ASSERT(notifier->by_key.count == 0);
    map_release(&notifier->by_key);
    feeds_release(&notifier->feeds);
}

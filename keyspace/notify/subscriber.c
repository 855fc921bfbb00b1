/* keyspace/notify/subscriber.c - subscribes to a key at its replicas, and reports its changes. */
#include "keyspace/notify/subscriber.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "base/time_units.h"
#include "keyspace/notify/notifier.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/record/rank.h"
#include "quorum/vnode/vnodes.h"

/* A replica's first NOTIFY waits so long for those of the others, so that they cause one report. */
enum { FIRST_REPORT_WAIT_NS = 5 * NS_PER_MS };

/* The subscription at one replica. */
struct target {
    uint16_t member;
    uint64_t id;
    uint64_t seen; /* The replica's count of changes; 0 until its first NOTIFY. */
};

struct subscription {
    struct list link;
    struct subscription *next; /* The next subscription with the same key hash. */
    struct timer timer;        /* Sends SUBSCRIBE to the replicas that have not responded. */
    struct timer report;       /* Set while a report waits. */
    struct bytes key;
    uint64_t hash;
    uint32_t retry_ns; /* See notifier_retry_ns. */
    uint16_t partition;
    unsigned targets_count;
    struct target targets[QUORUM_REPLICAS_MAX];
    struct rank reported_rank; /* Of the last committed version that was reported. */
};

static uint64_t hash_of(const struct subscriber *subscriber, struct bytes key)
{
    return hash_seeded(key, subscriber->env->options.hash_seed);
}

static struct subscription *find(const struct subscriber *subscriber, struct bytes key)
{
    struct subscription *subscription = map_get(&subscriber->by_key, hash_of(subscriber, key));

    while (subscription != NULL && !bytes_equal(subscription->key, key)) {
        subscription = subscription->next;
    }
    return subscription;
}

static struct target *target_of(struct subscription *subscription, uint16_t member)
{
    for (unsigned i = 0; i < subscription->targets_count; i++) {
        if (subscription->targets[i].member == member) {
            return &subscription->targets[i];
        }
    }
    return NULL;
}

static void send_subscribe(struct env *env, struct bytes key, const struct target *target)
{
    notifier_send(env, target->member,
                  &(struct message){.type = MESSAGE_SUBSCRIBE,
                                    .key = key,
                                    .request = target->id,
                                    .subscribe.changes = target->seen});
}

static void send_unsubscribe(struct env *env, struct bytes key, uint16_t member)
{
    notifier_send(env, member, &(struct message){.type = MESSAGE_UNSUBSCRIBE, .key = key});
}

/* Make the targets equal to the partition's replicas. */
static void update_targets(struct env *env, struct subscription *subscription)
{
    unsigned count, kept = 0;
    const uint16_t *members = replicas_of(env, subscription->partition, &count);

    for (unsigned i = 0; i < subscription->targets_count; i++) {
        struct target target = subscription->targets[i];
        if (replica_index(env, subscription->partition, target.member) >= 0) {
            subscription->targets[kept++] = target;
        } else {
            send_unsubscribe(env, subscription->key, target.member);
        }
    }
    subscription->targets_count = kept;
    for (unsigned i = 0; i < count; i++) {
        if (target_of(subscription, members[i]) == NULL) {
            subscription->targets[subscription->targets_count++] =
                (struct target){.member = members[i], .id = env_next_id(env)};
        }
    }
    ASSERT(subscription->targets_count == count);
}

static void on_timer(void *context, struct timer *timer)
{
    struct env *env = ((struct subscriber *)context)->env;
    struct subscription *subscription = CONTAINER_OF(timer, struct subscription, timer);

    update_targets(env, subscription);
    subscription->retry_ns = notifier_retry_ns(subscription->retry_ns);
    for (unsigned i = 0; i < subscription->targets_count; i++) {
        const struct target *target = &subscription->targets[i];
        if (target->seen != 0 || !member_is_live(env, target->member)) {
            continue;
        }
        send_subscribe(env, subscription->key, target);
        if (!MUTANT(notify_subscribe_once)) { /* Repeat until the replica answers. */
            timer_set(env->timers, timer, env->now.ns + subscription->retry_ns);
        }
    }
}

/* The subscription may be freed. */
static void report(void *context, struct timer *timer)
{
    struct env *env = ((struct subscriber *)context)->env;
    struct bytes key = CONTAINER_OF(timer, struct subscription, report)->key;

    timer_cancel(env->timers, timer);
    env->options.io.key_changed(env->options.io.context, arena_copy_bytes(&env->step, key));
}

static void subscribe_soon(struct subscriber *subscriber, struct subscription *subscription)
{
    subscription->retry_ns = 0;
    timer_set(subscriber->env->timers, &subscription->timer, subscriber->env->now.ns);
}

bool subscriber_add(struct subscriber *subscriber, struct bytes key)
{
    ASSERT(find(subscriber, key) == NULL);
    if (subscriber->bytes + key.size + NOTIFY_KEY_OVERHEAD > NOTIFY_MEMBER_BYTES_MAX) {
        return false;
    }
    struct subscription *subscription = mem_alloc(sizeof(*subscription) + key.size);
    *subscription = (struct subscription){
        .timer = {.fire = on_timer, .context = subscriber},
        .report = {.fire = report, .context = subscriber},
        .key = {memcpy(subscription + 1, key.data, key.size), key.size},
        .hash = hash_of(subscriber, key),
        .partition = partition_of_key(subscriber->env, key),
    };
    subscription->next = map_set(&subscriber->by_key, subscription->hash, subscription);
    list_push_back(&subscriber->all, &subscription->link);
    subscriber->bytes += key.size + NOTIFY_KEY_OVERHEAD;
    subscribe_soon(subscriber, subscription);
    return true;
}

static void free_subscription(struct subscriber *subscriber, struct subscription *subscription)
{
    struct subscription *chain = map_remove(&subscriber->by_key, subscription->hash), **at = &chain;

    while (*at != subscription) {
        ASSERT(*at != NULL);
        at = &(*at)->next;
    }
    *at = subscription->next;
    if (chain != NULL) {
        (void)map_set(&subscriber->by_key, subscription->hash, chain);
    }
    subscriber->bytes -= subscription->key.size + NOTIFY_KEY_OVERHEAD;
    timer_cancel(subscriber->env->timers, &subscription->timer);
    timer_cancel(subscriber->env->timers, &subscription->report);
    list_remove(&subscription->link);
    mem_free(subscription);
}

/* A lost UNSUBSCRIBE is repeated in response to the replica's next NOTIFY. */
void subscriber_remove(struct subscriber *subscriber, struct bytes key)
{
    struct subscription *subscription = find(subscriber, key);

    ASSERT(subscription != NULL);
    for (unsigned i = 0; i < subscription->targets_count; i++) {
        send_unsubscribe(subscriber->env, key, subscription->targets[i].member);
    }
    free_subscription(subscriber, subscription);
}

/* Return true if another replica has reported this rank. A transaction's version exists only after
 * its commit, so one report is enough. A plain write may need further replicas to take effect. */
static bool is_reported(struct subscription *subscription, struct rank rank)
{
    if (rank.origin.counter == 0) {
        return false;
    }
    bool is_same = rank_compare(subscription->reported_rank, rank) == 0;
    subscription->reported_rank = rank;
    return is_same;
}

static bool awaits_a_replica(const struct env *env, const struct subscription *subscription)
{
    for (unsigned i = 0; i < subscription->targets_count; i++) {
        const struct target *target = &subscription->targets[i];
        if (target->seen == 0 && member_is_live(env, target->member)) {
            return true;
        }
    }
    return false;
}

void subscriber_on_message(struct subscriber *subscriber, uint16_t from,
                           const struct message *message)
{
    struct env *env = subscriber->env;
    struct subscription *subscription = find(subscriber, message->key);
    struct target *target = subscription != NULL ? target_of(subscription, from) : NULL;

    ASSERT(message->type == MESSAGE_NOTIFY);
    if (target == NULL) {
        send_unsubscribe(env, message->key, from);
        return;
    }
    if (target->id != message->request && !MUTANT(notify_old_id_counts)) { /* An earlier id. */
        return;
    }
    bool is_first = target->seen == 0, is_new = target->seen != message->notify.changes;
    target->seen = message->notify.changes;
    send_subscribe(env, message->key, target);
    if (!is_new || is_reported(subscription, message->notify.rank)) {
        return;
    }
    if (is_first && awaits_a_replica(env, subscription)) {
        timer_set_by(env->timers, &subscription->report, env->now.ns + FIRST_REPORT_WAIT_NS);
    } else {
        report(subscriber, &subscription->report);
    }
}

void subscriber_on_member_live(struct subscriber *subscriber, uint16_t member, bool reconnected)
{
    ASSERT(member_is_live(subscriber->env, member));
    LIST_FOR (item, &subscriber->all) {
        struct subscription *subscription = CONTAINER_OF(item, struct subscription, link);
        struct target *target = target_of(subscription, member);
        if (target != NULL && reconnected &&
            !MUTANT(notify_no_resubscribe)) { /* The replica may have forgotten it. */
            *target = (struct target){.member = member, .id = env_next_id(subscriber->env)};
        }
        if (target != NULL && target->seen == 0) {
            subscribe_soon(subscriber, subscription);
        }
    }
}

static void on_replicas(void *context, uint16_t partition)
{
    struct subscriber *subscriber = context;

    LIST_FOR (item, &subscriber->all) {
        struct subscription *subscription = CONTAINER_OF(item, struct subscription, link);
        if (subscription->partition == partition && !MUTANT(notify_replicas_ignored)) {
            subscribe_soon(subscriber, subscription); /* The replicas have changed. */
        }
    }
}

void subscriber_init(struct subscriber *subscriber, struct vnodes *vnodes)
{
    *subscriber = (struct subscriber){.env = vnodes->env};
    map_init(&subscriber->by_key);
    list_init(&subscriber->all);
    vnodes_observe(vnodes,
                   (struct vnode_observer){.context = subscriber, .on_replicas = on_replicas});
}

void subscriber_release(struct subscriber *subscriber)
{
    LIST_FOR_SAFE (item, after, &subscriber->all) {
        free_subscription(subscriber, CONTAINER_OF(item, struct subscription, link));
    }
    ASSERT(subscriber->bytes == 0);
    map_release(&subscriber->by_key);
}

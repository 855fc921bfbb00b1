/* keyspace/notify/feeds.c - the replica's side of client-side caching. */
#include "keyspace/notify/feeds.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "base/time_units.h"
#include "keyspace/notify/feed_event.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/record/key.h"
#include "quorum/vnode/locks.h"
#include "quorum/vnode/vnodes.h"
#include "ring/membership/configuration.h"

enum {
    RECENT_COUNT = 32768,
    LEASE_MIN_MS = 1500,
    IDLE_MS = 3 * FEED_IDLE_PING_MS,
    RENEWAL_MS = FEED_PING_MS - 50, /* A renewal arrives before the member would ping. */
    LOCK_AGE_MS = 500,              /* An older lock counts as a change. */
    LOCKS_CHECK_MS = 50,
};

struct feed {
    struct list link, watching_link;
    struct timer timer; /* Expires a feed whose member no longer pings, and later frees it. */
    uint16_t member;
    uint64_t id;
    uint64_t received, sent;   /* The sequence numbers of the last messages. */
    struct map keys, prefixes; /* Sets of hashes. */
    uint64_t prefix_sizes;     /* Bit n: a prefix of n bytes was added. */
    /* The last ping: the member's clock when it was sent, and this node's after it arrived. */
    uint64_t ping_sent_ns, ping_arrived_ns;
    struct timer arrival; /* Sets `ping_arrived_ns`, which is UINT64_MAX until then. */
    bool wants_renewals;
    bool is_broken, is_expired;
    bool has_targets; /* Clients of this node rely on the invalidations that the member relays. */
};

/* The last change among the keys that share a place in the table. */
struct recent_change {
    uint64_t hash, hlc;
    uint64_t displaced_hlc; /* The hybrid clock at the last change of any of the other keys. */
    struct key_state state;
};

uint64_t feed_lease_ns(const struct env *env)
{
    return MAX(env->config->peer_alive_ms + FEED_PING_MS, (uint32_t)LEASE_MIN_MS) * NS_PER_MS;
}

uint64_t feed_prefix_hash(struct bytes name, size_t size)
{
    ASSERT(size <= name.size);
    return hash_xxh3((struct bytes){name.data, MIN(size, (size_t)FEED_PREFIX_SIZE_MAX)});
}

/* Clients choose the keys, so they must not be able to predict the places in a table. */
static uint64_t scrambled(const struct feeds *feeds, uint64_t hash)
{
    return hash * (feeds->env->options.hash_seed | 1) * 0x9e3779b97f4a7c15U;
}

static struct recent_change *recent_of(const struct feeds *feeds, uint64_t hash)
{
    return &feeds->recent[(scrambled(feeds, hash) >> 32) % RECENT_COUNT];
}

static void send_to(struct feeds *feeds, uint16_t member, struct message *message)
{
    message->type = MESSAGE_FEED;
    if (member == feeds->env->options.self) {
        feeds->send_local(feeds->context, message);
    } else {
        send_message(feeds->env, member, message);
    }
}

static void send_item(struct feeds *feeds, struct feed *feed, struct message_feed item)
{
    item.sequence = ++feed->sent;
    send_to(feeds, feed->member, &(struct message){.request = feed->id, .feed = item});
}

static void send_broken(struct feeds *feeds, uint16_t member, uint64_t id)
{
    send_to(feeds, member, &(struct message){.request = id, .feed.kind = FEED_BROKEN});
}

/* -- The life of a feed. */

/* Every write visits the feeds in `watching`, and in a large cluster most feeds are empty. */
static void update_watching(struct feeds *feeds, struct feed *feed)
{
    if (feed->keys.count + feed->prefixes.count == 0) {
        list_remove(&feed->watching_link);
    } else if (list_empty(&feed->watching_link)) {
        list_push_back(&feeds->watching, &feed->watching_link);
    }
}

static void remove_keys(struct feeds *feeds, struct feed *feed)
{
    ASSERT(feeds->keys_count >= feed->keys.count);
    feeds->keys_count -= feed->keys.count;
    map_release(&feed->keys);
}

/* The feed stays until its member has noticed. */
static void break_feed(struct feeds *feeds, struct feed *feed)
{
    feed->is_broken = true;
    remove_keys(feeds, feed);
    send_broken(feeds, feed->member, feed->id);
}

static void free_feed(struct feeds *feeds, struct feed *feed)
{
    remove_keys(feeds, feed);
    map_release(&feed->prefixes);
    timer_cancel(feeds->env->timers, &feed->timer);
    timer_cancel(feeds->env->timers, &feed->arrival);
    list_remove(&feed->link);
    list_remove(&feed->watching_link);
    feeds->by_member[feed->member] = NULL;
    mem_free(feed);
    if (list_empty(&feeds->all)) {
        timer_cancel(feeds->env->timers, &feeds->renewals);
        mem_free(feeds->by_member);
        mem_free(feeds->recent);
        mem_free(feeds->unsure_hlcs);
        feeds->by_member = NULL;
        feeds->recent = NULL;
        feeds->unsure_hlcs = NULL;
    }
}

static bool raise_event(struct feeds *feeds, struct feed_event event)
{
    const struct quorum_io *io = &feeds->env->options.io;

    return io->feed_event != NULL && io->feed_event(io->context, &event);
}

/* The clients of `has_targets` drop their caches twice: when the feed expires, and when its member
 * can no longer be serving reads that rely on it. */
static void on_timer(void *context, struct timer *timer)
{
    struct feeds *feeds = context;
    struct env *env = feeds->env;
    struct feed *feed = CONTAINER_OF(timer, struct feed, timer);
    bool has_targets = feed->has_targets;

    if (feed->is_expired || !has_targets) {
        free_feed(feeds, feed);
    } else {
        feed->is_broken = feed->is_expired = true;
        remove_keys(feeds, feed);
        timer_set(env->timers, timer, env->now.ns + feed_lease_ns(env) + FEED_PING_MS * NS_PER_MS);
    }
    if (has_targets) {
        (void)raise_event(feeds, (struct feed_event){.kind = FEED_EVENT_SOURCE_LOST});
    }
}

/* The clients of `has_targets` must learn soon that the member is silent. Any other feed expires
 * only to free its memory. */
static void postpone_expiry(struct feeds *feeds, struct feed *feed)
{
    struct env *env = feeds->env;

    timer_set(env->timers, &feed->timer,
              env->now.ns + feed_lease_ns(env) + (feed->has_targets ? 0 : IDLE_MS * NS_PER_MS));
}

/* The process may have been paused between reading the clock and reading the ping. Only the next
 * reading of the clock is certain to follow the ping. */
static void on_arrival(void *context, struct timer *timer)
{
    const struct feeds *feeds = context;

    CONTAINER_OF(timer, struct feed, arrival)->ping_arrived_ns = feeds->env->now.ns;
}

static void open_feed(struct feeds *feeds, uint16_t member, uint64_t id)
{
    struct env *env = feeds->env;

    if (list_empty(&feeds->all)) {
        feeds->by_member = mem_alloc_zero(CONFIGURATION_MEMBERS_MAX, sizeof(struct feed *));
        feeds->recent = mem_alloc_zero(RECENT_COUNT, sizeof(*feeds->recent));
        feeds->unsure_hlcs = mem_alloc(env->options.partitions_count * sizeof(uint64_t));
        for (uint32_t i = 0; i < env->options.partitions_count; i++) {
            feeds->unsure_hlcs[i] = env->hlc;
        }
    }
    struct feed *feed = mem_alloc(sizeof(*feed)), *former = feeds->by_member[member];
    bool had_targets = former != NULL && former->has_targets;
    *feed = (struct feed){.timer = {.fire = on_timer, .context = feeds},
                          .arrival = {.fire = on_arrival, .context = feeds},
                          .member = member,
                          .id = id,
                          .received = 1};
    list_init(&feed->watching_link);
    list_push_back(&feeds->all, &feed->link);
    if (former != NULL) {
        free_feed(feeds, former);
    }
    feeds->by_member[member] = feed;
    postpone_expiry(feeds, feed);
    if (had_targets) {
        (void)raise_event(feeds, (struct feed_event){.kind = FEED_EVENT_SOURCE_LOST});
    }
}

void feeds_on_member_down(struct feeds *feeds, uint16_t member)
{
    struct feed *feed = list_empty(&feeds->all) ? NULL : feeds->by_member[member];

    if (feed != NULL && !feed->is_expired) {
        feed->is_broken = true;
        timer_set(feeds->env->timers, &feed->timer, feeds->env->now.ns);
    }
}

/* -- Requests. */

static void report_old_locks(struct feeds *feeds);

static struct feed *largest_feed(const struct feeds *feeds)
{
    struct feed *largest = CONTAINER_OF(feeds->all.next, struct feed, link);

    LIST_FOR (item, &feeds->all) {
        struct feed *feed = CONTAINER_OF(item, struct feed, link);
        if (feed->keys.count > largest->keys.count) {
            largest = feed;
        }
    }
    return largest;
}

/* A recent change is reported when its key is added (rule 1 of model/tracking_model.py). A replica
 * that has answered the read had a hybrid clock of at least `since` then, so a change that it has
 * applied afterwards has one too. */
static void add_key(struct feeds *feeds, struct feed *feed, uint16_t partition, uint64_t hash,
                    uint64_t since)
{
    const struct recent_change *recent = recent_of(feeds, hash);
    bool is_last = recent->hash == hash;
    struct message_feed change = {.kind = FEED_CHANGE, .hash = hash};

    feeds->keys_count += map_set(&feed->keys, scrambled(feeds, hash), feed) == NULL;
    if (MUTANT(tracking_forgets_recent)) {
        return;
    }
    if (feeds->unsure_hlcs[partition] >= since || (!is_last && recent->displaced_hlc >= since)) {
        send_item(feeds, feed, change);
    } else if (is_last && recent->hlc >= since) {
        change.state = recent->state;
        send_item(feeds, feed, change);
    }
    if (feeds->keys_count * FEED_KEY_SIZE > feeds->env->config->tracking_max_bytes) {
        break_feed(feeds, largest_feed(feeds));
    }
}

static void add_prefix(struct feeds *feeds, struct feed *feed, uint64_t hash, uint64_t size)
{
    (void)map_set(&feed->prefixes, scrambled(feeds, hash), feed);
    feed->prefix_sizes |= 1ULL << MIN(size, (uint64_t)FEED_PREFIX_SIZE_MAX);
    if (feed->prefixes.count > FEED_PREFIXES_MAX) {
        break_feed(feeds, feed);
    }
}

/* The event may run commands, but those cannot end the feed of another member. */
static void on_relay(struct feeds *feeds, struct feed *feed, const struct message_track *request)
{
    bool is_probe = request->kind == TRACK_FIND_TARGET;

    if (feed->member == feeds->env->options.self) {
        return;
    }
    bool exists = raise_event(
        feeds, (struct feed_event){.kind = is_probe ? FEED_EVENT_FIND_TARGET : FEED_EVENT_RELAYED,
                                   .client = request->number,
                                   .hash = request->hash,
                                   .data = request->data});
    if (exists && !feed->has_targets) {
        feed->has_targets = true;
        postpone_expiry(feeds, feed);
    }
    if (exists == is_probe) {
        send_item(feeds, feed,
                  (struct message_feed){.kind = exists ? FEED_TARGET_FOUND : FEED_TARGET_GONE,
                                        .hash = request->hash,
                                        .number = request->number});
    }
}

static void on_ping(struct feeds *feeds, struct feed *feed, const struct message_track *ping)
{
    struct env *env = feeds->env;

    feed->ping_sent_ns = ping->number;
    feed->ping_arrived_ns = UINT64_MAX;
    feed->wants_renewals = ping->wants_renewals;
    if (feed->wants_renewals) {
        timer_set(env->timers, &feed->arrival, env->now.ns + 1);
        timer_set_by(env->timers, &feeds->renewals, env->now.ns + RENEWAL_MS * NS_PER_MS);
    }
    postpone_expiry(feeds, feed);
    report_old_locks(feeds);
    send_item(feeds, feed,
              (struct message_feed){
                  .kind = FEED_PONG, .hash = ping->hash, .number = ping->number, .may_idle = true});
}

/* A replica renews the lease unasked (rule 9 of model/tracking_model.py). A renewal can be delayed
 * for any time, so its lease cannot count from its arrival. It names a time that the member's clock
 * has certainly reached by now. */
static void send_renewals(void *context, struct timer *timer)
{
    struct feeds *feeds = context;
    struct env *env = feeds->env;

    report_old_locks(feeds);
    LIST_FOR (item, &feeds->all) {
        struct feed *feed = CONTAINER_OF(item, struct feed, link);
        if (feed->wants_renewals && !feed->is_broken) {
            uint64_t elapsed_ns =
                timers_least_elapsed_ns(env->now.ns - MIN(feed->ping_arrived_ns, env->now.ns));
            send_item(feeds, feed,
                      (struct message_feed){.kind = FEED_PONG,
                                            .number = feed->ping_sent_ns + elapsed_ns,
                                            .received = feed->received});
            timer_set_by(env->timers, timer, env->now.ns + RENEWAL_MS * NS_PER_MS);
        }
    }
}

static void on_request(struct feeds *feeds, struct feed *feed, const struct message *message)
{
    const struct message_track *request = &message->track;

    switch (request->kind) {
    case TRACK_PING:
        on_ping(feeds, feed, request);
        break;
    case TRACK_ADD_KEY:
        add_key(feeds, feed, message->partition, request->hash, request->number);
        break;
    case TRACK_REMOVE_KEY:
        feeds->keys_count -= map_remove(&feed->keys, scrambled(feeds, request->hash)) != NULL;
        if (feed->keys.count == 0) {
            map_release(&feed->keys);
        }
        break;
    case TRACK_REMOVE_KEYS:
        remove_keys(feeds, feed);
        break;
    case TRACK_ADD_PREFIX:
        add_prefix(feeds, feed, request->hash, request->number);
        break;
    case TRACK_REMOVE_PREFIX:
        (void)map_remove(&feed->prefixes, scrambled(feeds, request->hash));
        break;
    case TRACK_FIND_TARGET:
    case TRACK_RELAY:
        on_relay(feeds, feed, request);
        break;
    case TRACK_CLOSE:
        free_feed(feeds, feed);
        return;
    case TRACK_OPEN:
        break_feed(feeds, feed);
        break;
    }
    update_watching(feeds, feed);
}

void feeds_on_message(struct feeds *feeds, uint16_t from, const struct message *message)
{
    struct feed *feed = list_empty(&feeds->all) ? NULL : feeds->by_member[from];
    bool is_known = feed != NULL && feed->id == message->request;

    ASSERT(message->type == MESSAGE_TRACK);
    if (!is_known && message->track.kind == TRACK_OPEN) {
        open_feed(feeds, from, message->request);
    } else if (!is_known || feed->is_broken) {
        if (message->track.kind == TRACK_PING) {
            send_broken(feeds, from, message->request);
        }
    } else if (message->track.sequence != ++feed->received) {
        /* A missing number breaks the feed (rule 2 of model/tracking_model.py). */
        break_feed(feeds, feed);
    } else {
        on_request(feeds, feed, message);
    }
}

/* -- Changes. */

static void on_flush(struct feeds *feeds, uint16_t partition, const struct object *before,
                     const struct object *after)
{
    bool is_new = false;

    for (uint32_t i = 0; i < after->versions_count; i++) {
        is_new = is_new || object_find(before, after->versions[i].dot) == NULL;
    }
    if (!is_new) {
        return;
    }
    feeds->unsure_hlcs[partition] = feeds->env->hlc;
    LIST_FOR (item, &feeds->all) {
        struct feed *feed = CONTAINER_OF(item, struct feed, link);
        if (!feed->is_broken) {
            send_item(feeds, feed, (struct message_feed){.kind = FEED_FLUSH, .number = partition});
        }
    }
}

static bool matches_prefix(const struct feeds *feeds, const struct feed *feed, struct bytes name)
{
    if (feed->prefixes.count == 0) {
        return false;
    }
    for (uint64_t sizes = feed->prefix_sizes; sizes != 0; sizes &= sizes - 1) {
        size_t size = (size_t)__builtin_ctzll(sizes);
        if (size <= name.size &&
            map_get(&feed->prefixes, scrambled(feeds, feed_prefix_hash(name, size))) != NULL) {
            return true;
        }
    }
    return false;
}

/* A vnode that is being filled or emptied changes all its keys, although no client has written. */
static bool is_in_service(const struct feeds *feeds, uint16_t partition)
{
    int self = replica_index(feeds->env, partition, feeds->env->options.self);

    return self >= 0 && !replica_is_joining(feeds->env, partition, (unsigned)self) &&
           !vnode_is_excluded(feeds->vnodes, partition);
}

/* Return true if reads see the change without waiting for other replicas to make it: a transaction
 * has committed, or a value has expired. */
static bool is_final(const struct key_state *was, const struct key_state *is,
                     const struct object *after)
{
    const struct version *top = object_top(after);

    if (is->kind == KEY_STATE_MERGED || top == NULL) {
        return false;
    }
    return (top->flags & VERSION_TRANSACTIONAL) != 0 ||
           (was->kind == KEY_STATE_VALUE && rank_compare(was->rank, is->rank) == 0);
}

/* A replica may collect the tombstone of an expired value at once. It still reports that
 * tombstone, like the replicas that keep it. */
static void note_expiry(const struct feeds *feeds, const struct object *before,
                        struct message_feed *change)
{
    const struct version *top = object_top(before);

    if (top != NULL && top->expiry_ms > 0 && top->expiry_ms <= feeds->env->now.wall_ms) {
        change->state.rank = rank_of(top);
        change->is_final = true;
    }
}

static void remember(struct feeds *feeds, uint64_t hash, const struct key_state *state)
{
    struct recent_change *recent = recent_of(feeds, hash);

    *recent = (struct recent_change){
        .hash = hash,
        .hlc = feeds->env->hlc,
        .displaced_hlc = recent->hash == hash ? recent->displaced_hlc : recent->hlc,
        .state = *state,
    };
}

static void report(struct feeds *feeds, struct bytes key, struct message_feed change)
{
    struct key_parts parts;
    bool may_match = !list_empty(&feeds->watching) && key_decode(key, &parts) == OK &&
                     is_in_service(feeds, partition_of_key(feeds->env, key));

    change.hash = hash_xxh3(key);
    remember(feeds, change.hash, &change.state);
    LIST_FOR (item, &feeds->watching) {
        struct feed *feed = CONTAINER_OF(item, struct feed, watching_link);
        bool has_prefix = may_match && matches_prefix(feeds, feed, parts.user);
        change.key = has_prefix ? key : (struct bytes){NULL, 0};
        if (!feed->is_broken &&
            (has_prefix || map_get(&feed->keys, scrambled(feeds, change.hash)) != NULL)) {
            send_item(feeds, feed, change);
        }
    }
}

void feeds_on_change(struct feeds *feeds, struct bytes key, const struct object *before,
                     const struct object *after)
{
    ASSERT(!list_empty(&feeds->all));
    if (key_is_range_tombstone(key)) {
        on_flush(feeds, partition_of_key(feeds->env, key), before, after);
        return;
    }
    if (key_is_internal(key)) {
        return;
    }
    struct key_state was = key_state_of(before), is = key_state_of(after);
    if (key_state_equal(&was, &is)) {
        return;
    }
    struct message_feed change = {.kind = FEED_CHANGE};
    /* A repair can lower the rank. Such a change must not pass for that of a replica that lags. */
    if (key_state_supersedes(&is, &was)) {
        change.state = is;
        change.is_final = is_final(&was, &is, after);
    }
    if (was.kind == KEY_STATE_VALUE && after->versions_count == 0) {
        note_expiry(feeds, before, &change);
    }
    report(feeds, key, change);
}

/* The transaction of an old lock may have been acknowledged, and a partition can keep its outcome
 * from this replica for any time. Reads wait for the lock, so one report is enough. */
static void report_old_locks(struct feeds *feeds)
{
    uint64_t now_ns = feeds->env->now.ns;

    if (locks_oldest_ns(feeds->locks) < LOCK_AGE_MS * NS_PER_MS || now_ns < feeds->locks_check_ns) {
        return;
    }
    feeds->locks_check_ns = now_ns + LOCKS_CHECK_MS * NS_PER_MS;
    LIST_FOR (item, &feeds->locks->holders) {
        struct lock_holder *holder = CONTAINER_OF(item, struct lock_holder, link);
        if (now_ns - holder->since_ns < LOCK_AGE_MS * NS_PER_MS) {
            return;
        }
        for (const struct lock *lock = holder->first;
             lock != NULL && lock->serial > holder->reported_serial; lock = lock->next_held) {
            if (lock->mode == LOCK_WRITE && !key_is_internal(lock->key)) {
                report(feeds, lock->key, (struct message_feed){.kind = FEED_CHANGE});
            }
        }
        holder->reported_serial = holder->first->serial;
    }
}

void feeds_init(struct feeds *feeds, struct vnodes *vnodes)
{
    *feeds = (struct feeds){.env = vnodes->env,
                            .vnodes = vnodes,
                            .renewals = {.fire = send_renewals, .context = feeds}};
    list_init(&feeds->all);
    list_init(&feeds->watching);
}

void feeds_release(struct feeds *feeds)
{
    LIST_FOR_SAFE (item, after, &feeds->all) {
        free_feed(feeds, CONTAINER_OF(item, struct feed, link));
    }
    ASSERT(feeds->keys_count == 0);
}

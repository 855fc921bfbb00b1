/* redis/tracking/tracking.c - client-side caching: which clients must hear of a change of which
 * key.
 */
#include "redis/tracking/tracking.h"

#include "base/hash.h"
#include "base/refbuf.h"
#include "base/time_units.h"
#include "keyspace/notify/feed_consumer.h"
#include "redis/acl/acl.h"
#include "redis/session/call.h"
#include "redis/session/hold.h"
#include "redis/session/lifecycle.h"
#include "redis/session/limits.h"
#include "redis/session/session.h"
#include "redis/tracking/invalidations.h"

#include <string.h>

enum {
    PREFIXES_SIZE_MAX = 16 * 1024 * 1024,
    CALL_READS_MAX = 65536,   /* The messages for more keys at once could fill a link. */
    BURST_COUNT_MAX = 131072, /* Rather than send more invalidations at once, drop all keys. */
    CHANGES_SIZE_MAX = 64 * 1024,
    OWN_WRITES_COUNT = 1024,
    KEYS_PER_RUN = 256,      /* Expired or evicted before other events may pass. */
    FREED_PER_RUN = 8192,    /* Likewise, of a table that was cleared. */
    LIMITS_CHECK_MS = 500,   /* CONFIG SET may have lowered a limit. */
    FLUSH_QUIET_MS = 50,     /* A flush counts as ended after this time without a report, */
    FLUSH_DELAY_MS = 250,    /* and is announced at least this often. */
    FLUSH_REPEATED_MS = 500, /* A report this soon after an announcement may be of that flush. */
};

/* The prefixes that replicas cannot tell apart. */
struct prefix_group {
    struct list prefixes;
    struct list changes, changed_link;
    uint64_t hash;
    size_t size;
};

/* A change of a key that begins with the bytes of a group. */
struct change {
    struct list link;
    struct invalidation invalidation;
    uint64_t writer; /* The id of a client with NOLOOP that has made the change, or 0. */
};

/* A plain write of a client with BCAST and NOLOOP, which its replicas have yet to report. */
struct own_write {
    uint64_t hash, client;
    struct dot dot;
    bool deletes;
};

struct round_waiter {
    struct list link;
    struct call *call;
    uint64_t round;
    uint64_t wanted; /* The id of a REDIRECT target, or 0. */
    uint64_t user;   /* See invalidations_user_of. */
    bool is_found;
    void (*resume)(struct call *, bool is_found);
};

static struct feed_consumer *consumer_of(struct clients *clients)
{
    return keyspace_feed_consumer(clients_keyspace(clients), clients->now);
}

static struct tracking_client *client_at(struct list *item)
{
    return CONTAINER_OF(item, struct tracking_client, link);
}

/* ---- Tracked keys ---- */

static void invalidate_all(struct tracking_client *client)
{
    client->has_reads = false;
    invalidations_send(client, &(struct invalidation){.prefix = NULL});
}

static void clear_keys(struct clients *clients)
{
    struct tracking *tracking = clients->tracking;

    cached_keys_clear(&tracking->keys);
    timer_set(clients->timers, &tracking->timer, clients->now.ns);
}

/* Empty the table, and tell the clients that had keys in it. */
static void drop_keys(struct clients *clients, bool is_flush)
{
    if (clients->tracking->keys.count > 0) {
        LIST_FOR (item, &clients->tracking->clients) {
            struct tracking_client *client = client_at(item);
            if (client->has_reads) {
                client->knows_flush = is_flush;
                invalidate_all(client);
            }
        }
    }
    feed_consumer_remove_keys(consumer_of(clients));
    clear_keys(clients);
}

/* Remove a key from the table and tell its readers, or else do so for all keys. */
static void invalidate_key(struct clients *clients, struct cached_key *entry)
{
    struct tracking *tracking = clients->tracking;

    if (tracking->burst_ns != clients->now.ns) {
        tracking->burst_count = 0;
    }
    tracking->burst_ns = clients->now.ns;
    tracking->burst_count += entry->readers_count;
    if (tracking->burst_count > BURST_COUNT_MAX) {
        drop_keys(clients, false /* is_flush */);
        return;
    }
    for (uint32_t i = 0; i < entry->readers_count; i++) {
        struct tracking_client *client = map_get(&tracking->by_id, entry->readers[i]);
        if (client != NULL) {
            invalidations_send(client,
                               &(struct invalidation){.key = entry->key, .state = entry->state});
        }
    }
    feed_consumer_remove_key(consumer_of(clients), entry->key);
    cached_keys_remove(&tracking->keys, entry);
}

static bool is_full(const struct clients *clients)
{
    const struct cached_keys *keys = &clients->tracking->keys;
    uint64_t count_max = clients->options->tracking_max_keys;

    return (count_max != 0 && keys->count > count_max) ||
           keys->size > clients->options->tracking_max_bytes;
}

static void evict_keys(struct clients *clients)
{
    for (unsigned i = 0; i < KEYS_PER_RUN && is_full(clients); i++) {
        invalidate_key(clients, cached_keys_oldest(&clients->tracking->keys));
    }
}

static void on_timer(void *context, struct timer *timer)
{
    struct clients *clients = context;
    struct cached_keys *keys = &clients->tracking->keys;
    struct cached_key *first = cached_keys_first_expiry(keys);

    for (unsigned i = 0; i < KEYS_PER_RUN && first != NULL && first->expiry.key <= clients->now.ns;
         i++) {
        invalidate_key(clients, first);
        first = cached_keys_first_expiry(keys);
    }
    evict_keys(clients);
    first = cached_keys_first_expiry(keys);
    if (cached_keys_collect(keys, FREED_PER_RUN) || is_full(clients)) {
        timer_set(clients->timers, timer, clients->now.ns);
    } else if (keys->count > 0) {
        timer_set(clients->timers, timer,
                  MIN(clients->now.ns + LIMITS_CHECK_MS * NS_PER_MS,
                      first != NULL ? first->expiry.key : UINT64_MAX));
    }
}

/* Return the entry that covers the read, or NULL if there can be none. A read that has found the
 * state of the entry needs no message, because the replicas already report what follows it. */
static struct cached_key *entry_for(struct call *call, const struct tracked_read *read)
{
    struct clients *clients = call->clients;
    struct cached_keys *keys = &clients->tracking->keys;
    uint64_t hash = hash_xxh3(read->key);
    struct cached_key *entry = cached_keys_find(keys, hash);

    if (entry != NULL && !bytes_equal(entry->key, read->key)) {
        invalidate_key(clients, entry);
        entry = NULL;
    }
    if (entry != NULL && key_state_equal(&entry->state, &read->state)) {
        return entry;
    }
    if (!feed_consumer_add_key(consumer_of(clients), read->key, call->tracking.since,
                               call->consistency.one_round)) {
        return NULL;
    }
    if (entry != NULL) { /* The readers differ, so any report makes one of them stale. */
        entry->state = (struct key_state){.kind = KEY_STATE_UNKNOWN};
        return entry;
    }
    entry = cached_keys_add(keys, read->key, hash);
    entry->state = read->state;
    return entry;
}

static bool has_prefix_of(const struct tracking_client *client, struct bytes key)
{
    struct key_parts parts;

    if (key_decode(key, &parts) != OK) {
        return false;
    }
    LIST_FOR (item, &client->prefixes) {
        if (bytes_starts_with(parts.user,
                              CONTAINER_OF(item, struct tracking_prefix, client_link)->name)) {
            return true;
        }
    }
    return false;
}

/* Prefixes cover the reads of a client with BCAST, unless a read asks fewer replicas than those of
 * its database do. A prefix is announced when global reads see the write, which a regional read may
 * not. Nor do replicas report a key that one commit creates and deletes again. */
static bool needs_entry(const struct tracking_client *client, const struct call *call,
                        const struct tracked_read *read)
{
    bool may_stay_absent = read->is_unusable && read->state.kind == KEY_STATE_ABSENT;

    return !client->options.bcast || call->consistency.regional ||
           (may_stay_absent && has_prefix_of(client, read->key)) ||
           (call->consistency.one_round &&
            options_has_transactions(call->clients->options, call->database));
}

void tracking_on_read(struct call *call, const struct tracked_read *read)
{
    const int64_t ttl_max_ms = (int64_t)1 << 40;
    struct clients *clients = call->clients;
    struct tracking *tracking = clients->tracking;
    struct tracking_client *client = call->session != NULL ? call->session->tracking.client : NULL;

    if (client == NULL || call->tracking.since == 0 || !needs_entry(client, call, read)) {
        return;
    }
    bool is_usable = !read->is_unusable && call->tracking.reads_count++ < CALL_READS_MAX;
    struct cached_key *entry = is_usable ? entry_for(call, read) : NULL;
    if (entry == NULL) {
        invalidations_send(client, &(struct invalidation){.key = read->key, .is_of_read = true});
        return;
    }
    client->has_reads = true;
    cached_keys_add_reader(&tracking->keys, entry, client->id, &tracking->by_id);
    uint64_t check_ns = clients->now.ns + LIMITS_CHECK_MS * NS_PER_MS;
    if (read->expiry_ms > 0) { /* The replicas report an expiry only when their sweep finds it. */
        int64_t ttl_ms = MIN(MAX(read->expiry_ms - clients->now.wall_ms, (int64_t)0), ttl_max_ms);
        cached_keys_expire_by(&tracking->keys, entry,
                              clients->now.ns + (uint64_t)ttl_ms * NS_PER_MS);
        check_ns = MIN(check_ns, entry->expiry.key);
    }
    timer_set_by(clients->timers, &tracking->timer, check_ns);
    evict_keys(clients);
}

/* ---- NOLOOP ---- */

struct own_write_check {
    const struct call *call;
    const struct tracked_write *write;
};

static bool is_version(const struct key_state *state, struct dot dot, bool deletes)
{
    return state->kind == (deletes ? KEY_STATE_ABSENT : KEY_STATE_VALUE) &&
           state->rank.revision == 0 && dot_equal(state->rank.origin, dot);
}

/* A tracked key needs no invalidation if nobody else has changed what the client's write has kept.
 *
 * The rank of a transaction's write is not known here. If another transaction's report is taken for
 * it, its own report still follows, and invalidates the key. */
static bool is_of_own_write(const struct invalidation *invalidation, const struct call *call,
                            const void *context)
{
    const struct own_write_check *check = context;
    const struct tracked_write *write = check->write;

    if (invalidation->prefix == NULL) {
        return !invalidation->is_of_read &&
               (write->overwrites ||
                (write->is_alone && key_state_equal(&write->before, &invalidation->state)));
    }
    if (write->dot.counter != 0) {
        return is_version(&invalidation->state, write->dot, write->deletes);
    }
    return write->is_alone && invalidation->is_final && call == check->call &&
           feed_consumer_has_all_replicas(consumer_of(call->clients), write->key);
}

static struct own_write *own_write_of(const struct tracking *tracking, uint64_t hash,
                                      struct dot dot)
{
    return &tracking->own_writes[(hash + dot.counter) % OWN_WRITES_COUNT];
}

static uint64_t writer_of(const struct tracking *tracking, const struct feed_event *event)
{
    if (tracking->own_writes == NULL) {
        return 0;
    }
    uint64_t hash = hash_xxh3(event->data);
    const struct own_write *own = own_write_of(tracking, hash, event->state.rank.origin);
    return own->hash == hash && is_version(&event->state, own->dot, own->deletes) ? own->client : 0;
}

void tracking_on_write(struct call *call, const struct tracked_write *write)
{
    struct tracking *tracking = call->clients->tracking;
    struct tracking_client *client = call->session != NULL ? call->session->tracking.client : NULL;

    if (client == NULL) {
        return;
    }
    uint64_t hash = hash_xxh3(write->key);
    struct cached_key *entry = cached_keys_find(&tracking->keys, hash);
    if (entry != NULL && cached_key_has_reader(entry, client->id)) {
        invalidate_key(call->clients, entry);
    }
    if (!client->options.noloop ||
        invalidations_drop(client, write->key, is_of_own_write,
                           &(struct own_write_check){call, write}) ||
        !client->options.bcast || write->dot.counter == 0) {
        return;
    }
    if (tracking->own_writes == NULL) {
        tracking->own_writes = mem_alloc_zero(OWN_WRITES_COUNT, sizeof(struct own_write));
    }
    *own_write_of(tracking, hash, write->dot) =
        (struct own_write){hash, client->id, write->dot, write->deletes};
}

/* ---- Prefixes ---- */

static void add_prefix(struct tracking_client *client, struct bytes name)
{
    struct clients *clients = client->session->clients;
    struct tracking *tracking = clients->tracking;
    struct list *next = client->prefixes.next;

    for (; next != &client->prefixes; next = next->next) {
        int order =
            bytes_compare(CONTAINER_OF(next, struct tracking_prefix, client_link)->name, name);
        if (order == 0) {
            return;
        }
        if (order > 0) {
            break;
        }
    }
    uint64_t hash = feed_prefix_hash(name, name.size);
    struct prefix_group *group = map_get(&tracking->groups, hash);
    if (group == NULL) {
        group = mem_alloc(sizeof(*group));
        *group = (struct prefix_group){.hash = hash,
                                       .size = MIN(name.size, (size_t)FEED_PREFIX_SIZE_MAX)};
        list_init(&group->prefixes);
        list_init(&group->changes);
        list_init(&group->changed_link);
        (void)map_set(&tracking->groups, hash, group);
        tracking->groups_by_size[group->size]++;
        feed_consumer_add_prefix(consumer_of(clients), name);
    }
    struct tracking_prefix *prefix = mem_alloc(sizeof(*prefix) + name.size);
    *prefix = (struct tracking_prefix){
        .group = group, .client = client, .name = {(uint8_t *)(prefix + 1), name.size}};
    if (name.size > 0) {
        memcpy(prefix + 1, name.data, name.size);
    }
    list_insert_before(next, &prefix->client_link);
    list_push_back(&group->prefixes, &prefix->group_link);
    client->prefixes_count++;
    client->prefixes_size += sizeof(*prefix) + name.size;
    tracking->prefixes_size += sizeof(*prefix) + name.size;
}

static void free_changes(struct tracking *tracking, struct prefix_group *group)
{
    LIST_FOR_SAFE (item, after, &group->changes) {
        struct change *change = CONTAINER_OF(item, struct change, link);
        tracking->changes_size -= change->invalidation.key.size;
        mem_free(change);
    }
    list_init(&group->changes);
    list_remove(&group->changed_link);
}

static void remove_prefix(struct clients *clients, struct tracking_prefix *prefix)
{
    struct tracking *tracking = clients->tracking;
    struct prefix_group *group = prefix->group;

    list_remove(&prefix->client_link);
    list_remove(&prefix->group_link);
    tracking->prefixes_size -= sizeof(*prefix) + prefix->name.size;
    if (list_empty(&group->prefixes)) {
        feed_consumer_remove_prefix(consumer_of(clients), prefix->name);
        (void)map_remove(&tracking->groups, group->hash);
        tracking->groups_by_size[group->size]--;
        free_changes(tracking, group);
        mem_free(group);
    }
    mem_free(prefix);
}

static uint64_t prefixes_size_of(const struct session *session)
{
    return session->tracking.client != NULL ? session->tracking.client->prefixes_size : 0;
}

/* A group counts for the client that has had it longest. */
static uint64_t groups_count_of(const struct session *session)
{
    uint64_t count = 0;

    if (session->tracking.client == NULL) {
        return 0;
    }
    LIST_FOR (item, &session->tracking.client->prefixes) {
        const struct tracking_prefix *prefix =
            CONTAINER_OF(item, struct tracking_prefix, client_link);
        count += prefix->group->prefixes.next == &prefix->group_link;
    }
    return count;
}

static bool have_room(const struct session *session, const struct bytes *prefixes, uint32_t count)
{
    const struct tracking *tracking = session->clients->tracking;
    const struct tracking_client *client = session->tracking.client;
    const struct shared_resource memory = {tracking->prefixes_size, PREFIXES_SIZE_MAX,
                                           prefixes_size_of};
    const struct shared_resource groups = {tracking->groups.count, FEED_PREFIXES_MAX,
                                           groups_count_of};
    size_t size = 0, groups_count = 0;

    for (uint32_t i = 0; i < count; i++) {
        size += sizeof(struct tracking_prefix) + prefixes[i].size;
        groups_count +=
            map_get(&tracking->groups, feed_prefix_hash(prefixes[i], prefixes[i].size)) == NULL;
    }
    return limits_may_take(session, memory, size) &&
           limits_may_take(session, groups, groups_count) &&
           (client != NULL ? client->prefixes_count : 0) + count <= TRACKING_CLIENT_PREFIXES_MAX;
}

/* ---- Changes of keys with a prefix ----
 *
 * The changes that arrive together are announced together, so that the work grows with the sum of
 * clients and keys, and not with their product. */

/* Return true if NOLOOP may have to omit one of the changes, now or when a call ends. */
static bool may_have_written(const struct tracking_client *client)
{
    if (!client->options.noloop) {
        return false;
    }
    LIST_FOR (item, &client->session->calls.list) {
        const struct call *call = CONTAINER_OF(item, struct call, link);
        if (call->writes || call->path == PATH_TRANSACTION) {
            return true;
        }
    }
    return client->is_writer || multi_queue_is_running(client->session->multi);
}

static struct acl_sight sight_of(const struct key_parts *key, unsigned own_database)
{
    return (struct acl_sight){&key->user,
                              .databases = key->database != own_database ? 1U << key->database : 0};
}

static void announce_each(const struct tracking_prefix *prefix)
{
    struct tracking_client *client = prefix->client;

    LIST_FOR (item, &prefix->group->changes) {
        struct change *change = CONTAINER_OF(item, struct change, link);
        struct key_parts parts;
        if (key_decode(change->invalidation.key, &parts) == OK &&
            bytes_starts_with(parts.user, prefix->name) &&
            acl_may_see(client->session->user, sight_of(&parts, client->session->database)) &&
            (change->writer != client->id || !client->options.noloop)) {
            change->invalidation.prefix = prefix;
            invalidations_send(client, &change->invalidation);
        }
    }
    client->is_writer = false;
}

/* The changes of a group that one user may hear of. */
struct user_changes {
    struct buf names;
    struct refbuf *share;
};

/* Return the entry of `user` in `by_user`, which is made when it is first needed. */
static const struct user_changes *changes_for(const struct prefix_group *group,
                                              const struct acl_user *user, struct map *by_user)
{
    struct user_changes *own = map_get(by_user, (uintptr_t)user);

    if (own != NULL) {
        return own;
    }
    own = mem_alloc(sizeof(*own));
    buf_init(&own->names, CLIENTS_BUF_SIZE_MAX);
    LIST_FOR (item, &group->changes) {
        struct bytes key = CONTAINER_OF(item, struct change, link)->invalidation.key;
        struct key_parts parts;
        if (key_decode(key, &parts) == OK && acl_may_see(user, sight_of(&parts, 0))) {
            invalidations_put_name(&own->names, key);
        }
    }
    own->share = invalidations_share(buf_bytes(&own->names));
    (void)map_set(by_user, (uintptr_t)user, own);
    return own;
}

static void announce_group(struct tracking *tracking, struct prefix_group *group)
{
    struct map by_user;

    map_init(&by_user);
    LIST_FOR (item, &group->changes) {
        const struct change *change = CONTAINER_OF(item, struct change, link);
        struct tracking_client *writer =
            change->writer != 0 ? map_get(&tracking->by_id, change->writer) : NULL;
        if (writer != NULL) {
            writer->is_writer = true;
        }
    }
    LIST_FOR (item, &group->prefixes) {
        struct tracking_prefix *prefix = CONTAINER_OF(item, struct tracking_prefix, group_link);
        const struct session *session = prefix->client->session;
        /* A connection stays in its database even if its user may not select that one. */
        if (prefix->name.size > group->size || may_have_written(prefix->client) ||
            (session->user->databases >> session->database & 1) == 0) {
            announce_each(prefix);
            continue;
        }
        const struct user_changes *own = changes_for(group, session->user, &by_user);
        if (own->names.size > 0) {
            invalidations_send(prefix->client,
                               &(struct invalidation){.names = buf_bytes(&own->names),
                                                      .share = own->share,
                                                      .prefix = prefix});
        }
    }
    MAP_FOR (i, &by_user) {
        struct user_changes *own = by_user.slots[i].value;
        refbuf_release(own->share);
        buf_release(&own->names);
        mem_free(own);
    }
    map_release(&by_user);
    free_changes(tracking, group);
}

static void announce_changes(struct tracking *tracking)
{
    LIST_FOR_SAFE (item, after, &tracking->changed_groups) {
        announce_group(tracking, CONTAINER_OF(item, struct prefix_group, changed_link));
    }
}

static void on_changes_timer(void *context, struct timer *timer)
{
    (void)timer;
    announce_changes(((struct clients *)context)->tracking);
}

static void add_change(struct tracking *tracking, struct prefix_group *group,
                       const struct feed_event *event)
{
    struct bytes key = event->data;
    struct change *change = mem_alloc(sizeof(*change) + key.size);

    *change = (struct change){
        .invalidation = {.key = {memcpy(change + 1, key.data, key.size), key.size},
                         .state = event->state,
                         .is_final = event->is_final},
        .writer = writer_of(tracking, event),
    };
    if (list_empty(&group->changes)) {
        list_push_back(&tracking->changed_groups, &group->changed_link);
    }
    list_push_back(&group->changes, &change->link);
    tracking->changes_size += key.size;
}

static void on_prefix_changed(struct clients *clients, const struct feed_event *event)
{
    struct tracking *tracking = clients->tracking;
    struct key_parts parts;

    if (key_decode(event->data, &parts) != OK) {
        return;
    }
    for (size_t size = 0; size <= MIN(parts.user.size, (size_t)FEED_PREFIX_SIZE_MAX); size++) {
        struct prefix_group *group =
            tracking->groups_by_size[size] > 0
                ? map_get(&tracking->groups, feed_prefix_hash(parts.user, size))
                : NULL;
        if (group != NULL) {
            add_change(tracking, group, event);
        }
    }
    if (tracking->changes_size >= CHANGES_SIZE_MAX) {
        announce_changes(tracking);
    } else if (tracking->changes_size > 0) {
        timer_set_by(clients->timers, &tracking->changes_timer, clients->now.ns);
    }
}

/* ---- Flushes ----
 *
 * Every replica reports a flush of each partition, but a client expects one message. A client with
 * tracked keys is told at once, and the others are told when the reports have ended. */

/* Tell the clients with prefixes, and with `tells_all` also the others that do not know yet. */
static void announce_flush(struct clients *clients, bool tells_all)
{
    struct tracking *tracking = clients->tracking;

    LIST_FOR (item, &tracking->clients) {
        struct tracking_client *client = client_at(item);
        if (client->options.bcast || (tells_all && !client->knows_flush)) {
            invalidations_send(client, &(struct invalidation){.prefix = NULL});
        }
        client->knows_flush = false;
    }
    tracking->flush_announced_ns = clients->now.ns;
    timer_cancel(clients->timers, &tracking->flush_timer);
}

static void on_flush_timer(void *context, struct timer *timer)
{
    const struct tracking *tracking = ((struct clients *)context)->tracking;

    (void)timer;
    announce_flush(context, tracking->flush_announced_ns == 0 ||
                                tracking->flush_ns >=
                                    tracking->flush_announced_ns + FLUSH_REPEATED_MS * NS_PER_MS);
}

static void on_flushed(struct clients *clients, bool has_keys)
{
    struct tracking *tracking = clients->tracking;

    if (timer_at_ns(&tracking->flush_timer) == UINT64_MAX) {
        tracking->flush_ns = clients->now.ns;
    }
    timer_set(clients->timers, &tracking->flush_timer,
              MIN(clients->now.ns + FLUSH_QUIET_MS * NS_PER_MS,
                  tracking->flush_ns + FLUSH_DELAY_MS * NS_PER_MS));
    if (has_keys) {
        drop_keys(clients, true /* is_flush */);
    }
}

void tracking_on_flush(struct clients *clients)
{
    tracking_poll(clients);
    if (clients->is_tracking) {
        drop_keys(clients, true /* is_flush */);
        announce_flush(clients, true /* tells_all */);
    }
}

/* ---- Clients ---- */

static void start(struct clients *clients)
{
    struct tracking *tracking = clients->tracking;

    if (!clients->is_tracking) {
        clients->is_tracking = true;
        feed_consumer_start(consumer_of(clients));
        tracking->round = feed_consumer_sync(consumer_of(clients));
    }
}

static void stop_if_unused(struct clients *clients)
{
    struct tracking *tracking = clients->tracking;

    if (clients->is_tracking && list_empty(&tracking->clients) && list_empty(&tracking->waiters)) {
        clients->is_tracking = false;
        feed_consumer_stop(consumer_of(clients));
        clear_keys(clients);
        timer_cancel(clients->timers, &tracking->flush_timer);
        timer_cancel(clients->timers, &tracking->changes_timer);
        map_release(&tracking->by_id);
        map_release(&tracking->groups);
        mem_free(tracking->own_writes);
        tracking->own_writes = NULL;
    }
}

static struct tracking_client *new_client(struct session *session)
{
    struct tracking *tracking = session->clients->tracking;
    struct tracking_client *client = mem_alloc(sizeof(*client));

    *client = (struct tracking_client){.session = session, .id = ++tracking->id_last};
    list_init(&client->prefixes);
    list_init(&client->held);
    map_init(&client->held_by_key);
    list_push_back(&tracking->clients, &client->link);
    (void)map_set(&tracking->by_id, client->id, client);
    return client;
}

bool tracking_enable(struct session *session, const struct tracking_options *options,
                     const struct bytes *prefixes, uint32_t count)
{
    struct clients *clients = session->clients;
    struct tracking *tracking = clients->tracking;
    size_t groups_count = tracking->groups.count;
    bool is_new = session->tracking.client == NULL;

    if (!have_room(session, prefixes, count)) {
        return false;
    }
    start(clients);
    if (is_new) {
        session->tracking.client = new_client(session);
    }
    struct tracking_client *client = session->tracking.client;
    struct session *target = sessions_find_client(clients, options->target);
    if (target != NULL) {
        target->tracking.is_target = true;
    }
    client->is_redirect_broken = false;
    client->options = *options;
    for (uint32_t i = 0; i < count; i++) {
        add_prefix(client, prefixes[i]);
    }
    if (tracking->groups.count > groups_count) {
        tracking->round = feed_consumer_sync(consumer_of(clients));
    }
    /* The reads of this transaction have run already, and were not tracked. */
    if (is_new && multi_queue_is_running(session->multi) && session->multi->is_atomic) {
        invalidate_all(client);
    }
    return true;
}

void tracking_disable(struct session *session)
{
    struct tracking_client *client = session->tracking.client;

    if (client == NULL) {
        return;
    }
    LIST_FOR_SAFE (item, after, &client->prefixes) {
        remove_prefix(session->clients, CONTAINER_OF(item, struct tracking_prefix, client_link));
    }
    invalidations_discard(client);
    (void)map_remove(&session->clients->tracking->by_id, client->id);
    list_remove(&client->link);
    mem_free(client);
    session->tracking.client = NULL;
    stop_if_unused(session->clients);
}

/* A Redis server that stops also closes the target, and clients watch only that connection. */
void tracking_detach(struct session *session)
{
    struct tracking_client *client = session->tracking.client;

    if (client != NULL && client->options.target != 0 && !client->is_redirect_broken &&
        client_id_member(client->options.target) != clients_view(session->clients)->self &&
        hold_is_draining(session->clients)) {
        invalidations_send_last(client);
    }
    tracking_disable(session);
}

/* The client would hear nothing more of cached keys that its user may no longer read. Nor does a
 * target hear anything while its user differs from that of the client. */
void tracking_on_user_changed(struct session *session, bool is_replaced)
{
    struct tracking *tracking = session->clients->tracking;
    struct tracking_client *client = session->tracking.client;

    if (is_replaced && session->tracking.is_target) {
        invalidations_push(session, (struct bytes){NULL, 0});
    }
    const struct acl_sight all = {.databases = (1U << QUORUM_DATABASES) - 1};
    if (client == NULL || (!is_replaced && acl_may_see(session->user, all))) {
        return;
    }
    (void)map_remove(&tracking->by_id, client->id); /* The table ignores former readers. */
    client->id = ++tracking->id_last;
    (void)map_set(&tracking->by_id, client->id, client);
    client->is_redirect_broken = false; /* The users may be equal again. */
    invalidations_discard(client);
    invalidate_all(client);
}

void tracking_set_caching(struct session *session)
{
    session->tracking.client->caching = true;
}

static bool is_named(const struct command *command, const char *start)
{
    return command != NULL && strncmp(command->name, start, strlen(start)) == 0;
}

/* As in Redis, CLIENT CACHING lasts through other CLIENT commands and through a transaction. */
void tracking_on_call(struct call *call)
{
    struct session *session = call->session;
    struct tracking_client *client = session->tracking.client;
    const struct command *command = call->command != NULL ? call->command : session->last_command;
    bool tracks = client->tracks_exec || (client->options.optin    ? client->caching
                                          : client->options.optout ? !client->caching
                                                                   : true);

    if (tracks && call->command != NULL) {
        call->tracking.since = feed_consumer_begin_read(consumer_of(call->clients));
    }
    bool ends_transaction = !multi_queue_is_running(session->multi) &&
                            (is_named(call->command, "exec") || is_named(call->command, "discard"));
    if (session->multi != NULL && !ends_transaction) {
        client->tracks_exec = client->tracks_exec || is_named(command, "client|caching");
    } else if (!is_named(command, "client|") && !is_named(command, "multi")) {
        client->caching = client->tracks_exec = false;
    }
}

void tracking_on_reply(struct call *call)
{
    invalidations_on_reply(call->session->tracking.client, call);
    evict_keys(call->clients);
}

void tracking_on_attempt(struct call *call, bool waits)
{
    call->tracking.has_result = !waits;
    if (waits && call->session != NULL && call->session->tracking.client != NULL) {
        invalidations_on_reply(call->session->tracking.client, call);
    }
}

/* ---- Waiting for the other members ---- */

static void add_waiter(struct call *call, uint64_t wanted,
                       void (*resume)(struct call *, bool is_found))
{
    struct tracking *tracking = call->clients->tracking;
    struct round_waiter *waiter = mem_alloc(sizeof(*waiter));

    *waiter = (struct round_waiter){.call = call,
                                    .round = tracking->round,
                                    .wanted = wanted,
                                    .user = invalidations_user_of(call->session),
                                    .resume = resume};
    list_push_back(&tracking->waiters, &waiter->link);
}

bool tracking_wait(struct call *call, void (*resume)(struct call *, bool is_found))
{
    if (feed_consumer_synced_round(consumer_of(call->clients)) >= call->clients->tracking->round) {
        return false;
    }
    add_waiter(call, 0, resume);
    return true;
}

void tracking_find_target(struct call *call, uint64_t target,
                          void (*resume)(struct call *, bool is_found))
{
    struct clients *clients = call->clients;

    start(clients);
    feed_consumer_find_target(consumer_of(clients), (uint16_t)client_id_member(target), target,
                              invalidations_user_of(call->session));
    clients->tracking->round = feed_consumer_sync(consumer_of(clients));
    add_waiter(call, target, resume);
}

static void on_synced(struct clients *clients)
{
    struct list *waiters = &clients->tracking->waiters;

    while (!list_empty(waiters)) {
        struct round_waiter *first = CONTAINER_OF(waiters->next, struct round_waiter, link),
                            waiter = *first;
        if (waiter.round > feed_consumer_synced_round(consumer_of(clients))) {
            return;
        }
        list_remove(&first->link);
        mem_free(first);
        waiter.resume(waiter.call, waiter.is_found);
    }
    stop_if_unused(clients);
}

/* ---- Targets on other nodes ---- */

static bool is_about_user(const struct feed_event *event, uint64_t user)
{
    return event->hash == 0 || event->hash == user;
}

static void on_target_found(struct clients *clients, const struct feed_event *event)
{
    LIST_FOR (item, &clients->tracking->waiters) {
        struct round_waiter *waiter = CONTAINER_OF(item, struct round_waiter, link);
        waiter->is_found = waiter->is_found ||
                           (waiter->wanted == event->client && is_about_user(event, waiter->user));
    }
}

/* No invalidation can reach the target now, but a client drops its cache when a connection ends. */
static void on_member_lost(struct clients *clients, uint16_t member)
{
    if (member == clients_view(clients)->self) {
        return;
    }
    LIST_FOR (item, &clients->tracking->waiters) {
        struct round_waiter *waiter = CONTAINER_OF(item, struct round_waiter, link);
        waiter->is_found = waiter->is_found && client_id_member(waiter->wanted) != member;
    }
    LIST_FOR_SAFE (item, after, &clients->tracking->clients) {
        struct tracking_client *client = client_at(item);
        uint64_t target = client->options.target;
        if (target != 0 && client_id_member(target) == member && !client->is_redirect_broken) {
            invalidations_break_redirect(client);
            lifecycle_close_after_replies(client->session);
        }
    }
}

static void on_target_gone(struct clients *clients, const struct feed_event *event)
{
    LIST_FOR (item, &clients->tracking->clients) {
        struct tracking_client *client = client_at(item);
        if (event->client != 0 && client->options.target == event->client &&
            !client->is_redirect_broken &&
            is_about_user(event, invalidations_user_of(client->session))) {
            invalidations_break_redirect(client);
        }
    }
}

/* Return true if the client of a FEED_EVENT_FIND_TARGET or FEED_EVENT_RELAYED exists with that
 * user. */
static bool on_relay(struct clients *clients, const struct feed_event *event)
{
    struct session *session = invalidations_find_target(clients, event->client, event->hash);

    if (session == NULL) {
        return false;
    }
    session->tracking.is_target = session->tracking.is_remote_target = true;
    if (event->kind == FEED_EVENT_RELAYED) {
        invalidations_push(session, event->data);
    }
    return true;
}

static void on_source_lost(struct clients *clients)
{
    LIST_FOR (item, sessions_all(clients)) {
        struct session *session = CONTAINER_OF(item, struct session, link);
        if (session->tracking.is_remote_target) {
            invalidations_push(session, (struct bytes){NULL, 0});
        }
    }
}

/* ---- Events ---- */

static void on_key_changed(struct clients *clients, const struct feed_event *event)
{
    struct cached_key *entry = cached_keys_find(&clients->tracking->keys, event->hash);

    if (entry != NULL && key_state_supersedes(&event->state, &entry->state)) {
        invalidate_key(clients, entry);
    }
}

static void on_prefixes_lost(struct clients *clients)
{
    LIST_FOR (item, &clients->tracking->clients) {
        if (client_at(item)->options.bcast) {
            invalidate_all(client_at(item));
        }
    }
}

bool tracking_on_event(struct clients *clients, const struct feed_event *event)
{
    switch (event->kind) {
    case FEED_EVENT_KEY_CHANGED:
        on_key_changed(clients, event);
        break;
    case FEED_EVENT_PREFIX_CHANGED:
        on_prefix_changed(clients, event);
        break;
    case FEED_EVENT_FLUSHED:
        on_flushed(clients, event->has_keys);
        break;
    case FEED_EVENT_KEYS_LOST:
        drop_keys(clients, false /* is_flush */);
        break;
    case FEED_EVENT_PREFIXES_LOST:
        on_prefixes_lost(clients);
        break;
    case FEED_EVENT_SYNCED:
        on_synced(clients);
        break;
    case FEED_EVENT_TARGET_FOUND:
        on_target_found(clients, event);
        break;
    case FEED_EVENT_TARGET_GONE:
        on_target_gone(clients, event);
        break;
    case FEED_EVENT_MEMBER_LOST:
        on_member_lost(clients, event->member);
        break;
    case FEED_EVENT_FIND_TARGET:
    case FEED_EVENT_RELAYED:
        return on_relay(clients, event);
    case FEED_EVENT_SOURCE_LOST:
        on_source_lost(clients);
        break;
    }
    return true;
}

void tracking_poll(struct clients *clients)
{
    if (clients->is_tracking) {
        feed_consumer_poll(consumer_of(clients));
        announce_changes(clients->tracking);
    }
}

struct tracking *tracking_new(struct clients *clients)
{
    struct tracking *tracking = mem_alloc_zero(1, sizeof(*tracking));

    list_init(&tracking->clients);
    list_init(&tracking->waiters);
    list_init(&tracking->changed_groups);
    cached_keys_init(&tracking->keys, hash_seeded(BYTES_LITERAL("tracking"), clients->seed));
    tracking->timer = (struct timer){.fire = on_timer, .context = clients};
    tracking->flush_timer = (struct timer){.fire = on_flush_timer, .context = clients};
    tracking->changes_timer = (struct timer){.fire = on_changes_timer, .context = clients};
    return tracking;
}

void tracking_free(struct clients *clients)
{
    struct tracking *tracking = clients->tracking;

    ASSERT(list_empty(&tracking->clients));
    LIST_FOR_SAFE (item, after, &tracking->waiters) {
        struct round_waiter *waiter = CONTAINER_OF(item, struct round_waiter, link);
        list_remove(item);
        call_free(waiter->call);
        mem_free(waiter);
    }
    stop_if_unused(clients);
    cached_keys_release(&tracking->keys);
    mem_free(tracking);
}

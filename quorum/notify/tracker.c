/* quorum/notify/tracker.c - tells a node when the keys that its clients cache have changed. */
#include "quorum/notify/tracker.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/notify/feeds.h"
#include "quorum/record/key.h"
#include "quorum/vnode/vnodes.h"
#include "ring/configuration.h"

static const uint64_t MS = 1000000;

enum {
    LOCAL_SIZE_MAX = 32 * 1024 * 1024, /* A further local message is dropped, as on a link. */
    WRITES_SIZE_MAX = 16 * 1024 * 1024,
    WAITING_MS = 200,    /* A write that too few replicas report is announced after this time. */
    ANNOUNCED_MS = 2000, /* A later report of an announced write announces it again. */
};

/* CLOSED -> OPENING -> OPEN, and from both of them -> BROKEN -> CLOSED. */
enum link_state { LINK_CLOSED, LINK_OPENING, LINK_OPEN, LINK_BROKEN };

/* The feed at one member. */
struct feed_link {
    enum link_state state;
    bool has_keys;
    bool was_open;
    uint64_t id;
    uint64_t sent, received; /* The sequence numbers of the last messages. */
    uint64_t answered_round;
    uint64_t answered_ns; /* When the last answered ping, or else the OPEN, was sent. */
};

struct prefix {
    uint64_t hash, size;
};

struct local_message {
    struct list link;
    uint64_t id;
    struct message_feed item;
};

/* One write of a key with a prefix. */
struct write {
    struct list link;
    uint64_t identity, deadline_ns;
    unsigned reports_count;
    bool is_announced, is_final;
    struct key_state state;
    struct bytes key;
};

static void raise_event(struct tracker *tracker, struct tracking_event event)
{
    const struct quorum_io *io = &tracker->env->options.io;

    (void)io->tracking(io->context, &event);
}

static void run_soon(struct tracker *tracker)
{
    timer_set(tracker->env->timers, &tracker->timer, tracker->env->now.ns);
}

/* -- Feeds. */

static bool is_usable(const struct feed_link *link)
{
    return link->state == LINK_OPENING || link->state == LINK_OPEN;
}

static void send_request(struct tracker *tracker, uint16_t member, uint16_t partition,
                         struct message_track request)
{
    struct feed_link *link = &tracker->links[member];

    if (!is_usable(link)) {
        return;
    }
    request.sequence = ++link->sent;
    struct message message = {
        .type = MESSAGE_TRACK, .partition = partition, .request = link->id, .track = request};
    if (member == tracker->env->options.self) {
        feeds_on_message(tracker->feeds, member, &message);
    } else {
        send_message(tracker->env, member, &message);
    }
}

static void send_to_all(struct tracker *tracker, struct message_track request)
{
    for (uint16_t member = 0; member < tracker->env->options.members_count; member++) {
        send_request(tracker, member, 0, request);
    }
}

static struct message_track ping(const struct tracker *tracker)
{
    return (struct message_track){
        .kind = TRACK_PING, .hash = tracker->round, .number = tracker->env->now.ns};
}

static struct message_track prefix_request(const struct prefix *prefix)
{
    return (struct message_track){
        .kind = TRACK_ADD_PREFIX, .hash = prefix->hash, .number = prefix->size};
}

static void open_link(struct tracker *tracker, uint16_t member)
{
    struct feed_link *link = &tracker->links[member];

    ASSERT(link->state == LINK_CLOSED);
    *link = (struct feed_link){.state = LINK_OPENING,
                               .id = env_next_id(tracker->env),
                               .answered_round = tracker->round, /* No round waits for it yet. */
                               .answered_ns = tracker->env->now.ns};
    send_request(tracker, member, 0, (struct message_track){.kind = TRACK_OPEN});
    MAP_FOR (i, &tracker->prefixes) { /* The order has no effect. */
        send_request(tracker, member, 0, prefix_request(tracker->prefixes.slots[i].value));
    }
    send_request(tracker, member, 0, ping(tracker));
}

static void open_links(struct tracker *tracker)
{
    for (uint16_t member = 0; member < tracker->env->options.members_count; member++) {
        if (tracker->links[member].state == LINK_CLOSED && member_is_live(tracker->env, member)) {
            open_link(tracker, member);
        }
    }
}

/* Rule 3. The timer raises the events. */
static void break_link(struct tracker *tracker, struct feed_link *link)
{
    ASSERT(is_usable(link));
    link->state = LINK_BROKEN;
    tracker->unsure_hlc = tracker->env->hlc;
    if (link->was_open && !MUTANT(tracking_ignores_loss)) {
        tracker->has_lost_keys = tracker->has_lost_keys || link->has_keys;
        tracker->has_lost_prefixes = true;
    }
    run_soon(tracker);
}

/* Return true if the replicas with an open feed include one of every read quorum and of every write
 * quorum. If the quorums need not overlap, a majority must do. */
static bool is_set_covered(const struct tracker *tracker, const struct replica_set *set)
{
    unsigned open = 0;

    for (unsigned i = 0; i < set->count; i++) {
        open += tracker->links[set->members[i]].state == LINK_OPEN;
    }
    return set->r + set->w > set->count ? open + MIN(set->r, set->w) > set->count
                                        : 2 * open > set->count;
}

/* Rule 4. While a partition moves, every request still needs a quorum of the old replicas. */
static bool is_covered(const struct tracker *tracker, uint16_t partition)
{
    return is_set_covered(tracker, placement_authoritative_set(tracker->env, partition));
}

static bool is_all_covered(const struct tracker *tracker)
{
    for (uint32_t i = 0; i < tracker->env->options.partitions_count; i++) {
        if (!is_covered(tracker, (uint16_t)i)) {
            return false;
        }
    }
    return true;
}

static void end_rounds(struct tracker *tracker)
{
    uint64_t round = tracker->round;

    if (tracker->synced_round == round) {
        return;
    }
    for (uint16_t member = 0; member < tracker->env->options.members_count; member++) {
        const struct feed_link *link = &tracker->links[member];
        round = is_usable(link) ? MIN(round, link->answered_round) : round;
    }
    if (round > tracker->synced_round) {
        tracker->synced_round = round;
        tracker->has_lost_prefixes =
            tracker->has_lost_prefixes || (tracker->prefixes.count > 0 && !is_all_covered(tracker));
        raise_event(tracker, (struct tracking_event){.kind = TRACKING_SYNCED});
    }
}

/* Each event may stop the tracker, which resets the links and the flags. */
static void raise_losses(struct tracker *tracker)
{
    for (uint16_t member = 0; member < tracker->env->options.members_count; member++) {
        if (tracker->links[member].state == LINK_BROKEN) {
            tracker->links[member].state = LINK_CLOSED;
            raise_event(tracker,
                        (struct tracking_event){.kind = TRACKING_MEMBER_LOST, .member = member});
        }
    }
    if (tracker->has_lost_keys) {
        tracker->has_lost_keys = false;
        raise_event(tracker, (struct tracking_event){.kind = TRACKING_KEYS_LOST});
    }
    /* No read announces what a client with prefixes caches. The event is therefore repeated while a
     * partition has too few feeds, and once more afterwards. */
    bool is_uncovered = tracker->prefixes.count > 0 && !is_all_covered(tracker);
    bool has_lost = tracker->has_lost_prefixes && tracker->prefixes.count > 0;
    tracker->has_lost_prefixes = is_uncovered;
    if (has_lost) {
        raise_event(tracker, (struct tracking_event){.kind = TRACKING_PREFIXES_LOST});
    }
}

static void on_timer(void *context, struct timer *timer)
{
    struct tracker *tracker = context;
    struct env *env = tracker->env;

    ASSERT(tracker->is_started);
    for (uint16_t member = 0; member < env->options.members_count; member++) {
        struct feed_link *link = &tracker->links[member];
        if (is_usable(link) && env->now.ns - link->answered_ns >= feed_lease_ns(env)) {
            break_link(tracker, link);
        }
    }
    if (env->now.ns >= tracker->ping_ns) {
        tracker->ping_ns = env->now.ns + FEED_PING_MS * MS;
        send_to_all(tracker, ping(tracker));
    }
    timer_set(env->timers, timer, tracker->ping_ns);
    raise_losses(tracker);
    if (tracker->is_started) {
        open_links(tracker);
        end_rounds(tracker);
    }
}

void tracker_on_member(struct tracker *tracker, uint16_t member)
{
    if (!tracker->is_started) {
        return;
    }
    if (member_is_live(tracker->env, member)) {
        run_soon(tracker);
    } else if (is_usable(&tracker->links[member])) {
        break_link(tracker, &tracker->links[member]);
    }
}

/* Rule 5. The new replicas do not know the keys, and do not report the writes that they copy. The
 * clients with prefixes are told with the next pings, so that many moves cause few messages. */
static void on_replicas(void *context, uint16_t partition)
{
    struct tracker *tracker = context;

    if (!tracker->is_started) {
        return;
    }
    tracker->unsure_hlc = tracker->env->hlc;
    if (tracker->has_keys[partition]) {
        tracker->has_lost_keys = true;
        run_soon(tracker);
    }
    tracker->has_lost_prefixes = tracker->prefixes.count > 0;
}

/* -- Keys with a prefix. */

static void free_write(struct tracker *tracker, struct write *write)
{
    (void)map_remove(&tracker->writes, write->identity);
    list_remove(&write->link);
    tracker->writes_size -= sizeof(*write) + write->key.size;
    mem_free(write);
}

static struct write *first_write(const struct list *list)
{
    return list_empty(list) ? NULL : CONTAINER_OF(list->next, struct write, link);
}

static struct tracking_event announcement(struct tracker *tracker, const struct write *write)
{
    return (struct tracking_event){.kind = TRACKING_PREFIX_CHANGED,
                                   .data = arena_copy_bytes(&tracker->env->step, write->key),
                                   .state = write->state,
                                   .is_final = write->is_final};
}

/* Free the writes whose time has come, or that exceed the limit. One that was still waiting is
 * announced, and a further report of it counts as a new write. */
static void expire_writes(struct tracker *tracker)
{
    struct env *env = tracker->env;

    for (;;) {
        struct write *waiting = first_write(&tracker->waiting);
        struct write *announced = first_write(&tracker->announced);
        uint64_t due_ns = tracker->writes_size > WRITES_SIZE_MAX ? UINT64_MAX : env->now.ns;
        if (announced != NULL && announced->deadline_ns <= due_ns) {
            free_write(tracker, announced);
        } else if (waiting != NULL && waiting->deadline_ns <= due_ns) {
            struct tracking_event event = announcement(tracker, waiting);
            free_write(tracker, waiting);
            raise_event(tracker, event);
        } else {
            timer_set(env->timers, &tracker->writes_timer,
                      MIN(waiting != NULL ? waiting->deadline_ns : UINT64_MAX,
                          announced != NULL ? announced->deadline_ns : UINT64_MAX));
            return;
        }
    }
}

static void on_writes_timer(void *context, struct timer *timer)
{
    (void)timer;
    expire_writes(context);
}

static struct write *write_of(struct tracker *tracker, const struct message_feed *change)
{
    const struct key_state *state = &change->state;
    const uint64_t words[] = {change->hash,
                              state->kind,
                              state->rank.timestamp,
                              state->rank.origin.actor,
                              state->rank.origin.counter,
                              state->rank.revision,
                              state->digest};
    uint64_t identity = hash_seeded((struct bytes){(const uint8_t *)words, sizeof(words)},
                                    tracker->env->options.hash_seed);
    struct write *write = map_get(&tracker->writes, identity);

    if (write == NULL) {
        write = mem_alloc(sizeof(*write) + change->key.size);
        *write = (struct write){
            .identity = identity,
            .deadline_ns = tracker->env->now.ns + WAITING_MS * MS,
            .state = *state,
            .key = {memcpy(write + 1, change->key.data, change->key.size), change->key.size},
        };
        (void)map_set(&tracker->writes, identity, write);
        list_push_back(&tracker->waiting, &write->link);
        tracker->writes_size += sizeof(*write) + write->key.size;
        timer_set_by(tracker->env->timers, &tracker->writes_timer, write->deadline_ns);
    }
    return write;
}

/* Rule 6. A client that is told of a write reads the key again, and must not get the old value. */
static bool is_visible(const struct tracker *tracker, const struct write *write, uint16_t partition)
{
    const struct replica_sets *sets = placement_replica_sets(tracker->env, partition);

    if (!options_has_transactions(tracker->env->config, key_database(write->key))) {
        return false;
    }
    return write->is_final || MUTANT(tracking_announces_early) ||
           (write->state.kind != KEY_STATE_UNKNOWN && write->state.kind != KEY_STATE_MERGED &&
            sets->old.count == 0 && write->reports_count + sets->new.r > sets->new.count);
}

static void on_prefix_change(struct tracker *tracker, const struct message_feed *change)
{
    uint16_t partition = partition_of_key(tracker->env, change->key);
    struct write *write = write_of(tracker, change);

    write->is_final = write->is_final || change->is_final;
    bool is_last = ++write->reports_count >= tracker->env->replicas[partition].count;
    bool announces = !write->is_announced && (is_last || is_visible(tracker, write, partition));
    struct tracking_event event =
        announces ? announcement(tracker, write) : (struct tracking_event){0};
    if (is_last) {
        free_write(tracker, write);
    } else if (announces) {
        write->is_announced = true;
        write->deadline_ns = tracker->env->now.ns + ANNOUNCED_MS * MS;
        list_remove(&write->link);
        list_push_back(&tracker->announced, &write->link);
    }
    if (announces) {
        raise_event(tracker, event);
    }
    if (tracker->writes_size > WRITES_SIZE_MAX) {
        expire_writes(tracker);
    }
}

/* -- Messages. */

static void on_pong(struct tracker *tracker, struct feed_link *link,
                    const struct message_feed *pong)
{
    if (link->state == LINK_OPENING) {
        link->state = LINK_OPEN;
        link->was_open = true;
        tracker->unsure_hlc = tracker->env->hlc;
    }
    link->answered_round = MAX(link->answered_round, pong->hash);
    link->answered_ns = MIN(pong->number, tracker->env->now.ns);
    end_rounds(tracker);
}

static void on_item(struct tracker *tracker, uint16_t from, const struct message_feed *item)
{
    struct tracking_event event = {.member = from, .client = item->number};

    switch (item->kind) {
    case FEED_PONG:
        on_pong(tracker, &tracker->links[from], item);
        return;
    case FEED_CHANGE:
        event.kind = TRACKING_KEY_CHANGED;
        event.hash = item->hash;
        event.state = item->state;
        break;
    case FEED_FLUSH:
        event.kind = TRACKING_FLUSHED;
        event.has_keys = item->number >= tracker->env->options.partitions_count ||
                         tracker->has_keys[item->number];
        break;
    case FEED_TARGET_FOUND:
    case FEED_TARGET_GONE:
        event.kind = item->kind == FEED_TARGET_FOUND ? TRACKING_TARGET_FOUND : TRACKING_TARGET_GONE;
        event.hash = item->hash;
        break;
    case FEED_BROKEN:
        break_link(tracker, &tracker->links[from]);
        return;
    }
    raise_event(tracker, event);
    if (item->kind == FEED_CHANGE && item->key.size > 0 && tracker->prefixes.count > 0) {
        on_prefix_change(tracker, item);
    }
}

static void receive(struct tracker *tracker, uint16_t from, uint64_t id,
                    const struct message_feed *item)
{
    struct feed_link *link = tracker->is_started ? &tracker->links[from] : NULL;

    if (link == NULL || !is_usable(link) || link->id != id) {
        return;
    }
    if (item->sequence != ++link->received) { /* Rule 2. */
        break_link(tracker, link);
    } else {
        on_item(tracker, from, item);
    }
}

void tracker_on_message(struct tracker *tracker, uint16_t from, const struct message *message)
{
    ASSERT(message->type == MESSAGE_FEED);
    receive(tracker, from, message->request, &message->feed);
}

/* The feed sends during a write, when no other work may start. */
static void queue_local(void *context, const struct message *message)
{
    struct tracker *tracker = context;
    struct bytes key = message->feed.key;

    if (tracker->local_size > LOCAL_SIZE_MAX) {
        return;
    }
    struct local_message *local = mem_alloc(sizeof(*local) + key.size);
    *local = (struct local_message){.id = message->request, .item = message->feed};
    if (key.size > 0) {
        local->item.key.data = memcpy(local + 1, key.data, key.size);
    }
    list_push_back(&tracker->local, &local->link);
    tracker->local_size += sizeof(*local) + key.size;
    timer_set_by(tracker->env->timers, &tracker->local_timer, tracker->env->now.ns);
}

void tracker_poll(struct tracker *tracker)
{
    if (list_empty(&tracker->local)) {
        return;
    }
    env_enter(tracker->env, tracker->env->now);
    while (!list_empty(&tracker->local)) {
        struct local_message *local = CONTAINER_OF(tracker->local.next, struct local_message, link);
        list_remove(&local->link);
        tracker->local_size -= sizeof(*local) + local->item.key.size;
        receive(tracker, tracker->env->options.self, local->id, &local->item);
        mem_free(local);
    }
    env_leave(tracker->env);
}

static void on_local_timer(void *context, struct timer *timer)
{
    (void)timer;
    tracker_poll(context);
}

/* -- Requests. */

uint64_t tracker_sync(struct tracker *tracker)
{
    ASSERT(tracker->is_started);
    tracker->round++;
    send_to_all(tracker, ping(tracker));
    return tracker->round;
}

uint64_t tracker_synced_round(const struct tracker *tracker)
{
    return tracker->synced_round;
}

uint64_t tracker_begin_read(struct tracker *tracker)
{
    return hlc_next(tracker->env, 0);
}

/* Return true if a read without a quorum may have been answered by a replica that has no feed. */
static bool has_live_replica_without_feed(const struct tracker *tracker, uint16_t partition)
{
    unsigned count;
    const uint16_t *members = replicas_of(tracker->env, partition, &count);

    for (unsigned i = 0; i < count; i++) {
        if (tracker->links[members[i]].state != LINK_OPEN &&
            member_is_live(tracker->env, members[i])) {
            return true;
        }
    }
    return false;
}

bool tracker_add_key(struct tracker *tracker, struct bytes key, uint64_t since, bool is_weak)
{
    uint16_t partition = partition_of_key(tracker->env, key);
    struct message_track request = {.kind = TRACK_ADD_KEY, .hash = hash_xxh3(key), .number = since};
    unsigned count;
    const uint16_t *members = replicas_of(tracker->env, partition, &count);

    ASSERT(tracker->is_started);
    if (since <= tracker->unsure_hlc || !is_covered(tracker, partition) ||
        (is_weak && has_live_replica_without_feed(tracker, partition))) {
        return false;
    }
    tracker->has_keys[partition] = true;
    for (unsigned i = 0; i < count; i++) {
        tracker->links[members[i]].has_keys = true;
        send_request(tracker, members[i], partition, request);
    }
    return true;
}

void tracker_remove_key(struct tracker *tracker, struct bytes key)
{
    struct message_track request = {.kind = TRACK_REMOVE_KEY, .hash = hash_xxh3(key)};
    unsigned count;
    const uint16_t *members =
        replicas_of(tracker->env, partition_of_key(tracker->env, key), &count);

    ASSERT(tracker->is_started);
    for (unsigned i = 0; i < count; i++) {
        send_request(tracker, members[i], 0, request);
    }
}

void tracker_remove_keys(struct tracker *tracker)
{
    ASSERT(tracker->is_started);
    for (uint16_t member = 0; member < tracker->env->options.members_count; member++) {
        if (tracker->links[member].has_keys) {
            tracker->links[member].has_keys = false;
            send_request(tracker, member, 0, (struct message_track){.kind = TRACK_REMOVE_KEYS});
        }
    }
    memset(tracker->has_keys, 0, tracker->env->options.partitions_count * sizeof(bool));
}

bool tracker_has_all_replicas(const struct tracker *tracker, struct bytes key)
{
    unsigned count, open = 0;
    const uint16_t *members =
        replicas_of(tracker->env, partition_of_key(tracker->env, key), &count);

    ASSERT(tracker->is_started);
    for (unsigned i = 0; i < count; i++) {
        open += tracker->links[members[i]].state == LINK_OPEN;
    }
    return open == count;
}

void tracker_add_prefix(struct tracker *tracker, struct bytes name)
{
    struct prefix *prefix = mem_alloc(sizeof(*prefix));

    ASSERT(tracker->is_started);
    *prefix = (struct prefix){feed_prefix_hash(name, name.size), name.size};
    void *before = map_set(&tracker->prefixes, prefix->hash, prefix);
    ASSERT(before == NULL);
    send_to_all(tracker, prefix_request(prefix));
}

void tracker_remove_prefix(struct tracker *tracker, struct bytes name)
{
    struct prefix *prefix = map_remove(&tracker->prefixes, feed_prefix_hash(name, name.size));

    ASSERT(prefix != NULL);
    send_to_all(tracker, (struct message_track){.kind = TRACK_REMOVE_PREFIX, .hash = prefix->hash});
    mem_free(prefix);
}

void tracker_find_target(struct tracker *tracker, uint16_t member, uint64_t client, uint64_t user)
{
    ASSERT(tracker->is_started);
    send_request(tracker, member, 0,
                 (struct message_track){.kind = TRACK_FIND_TARGET, .hash = user, .number = client});
}

void tracker_relay(struct tracker *tracker, uint16_t member, uint64_t client, uint64_t user,
                   struct bytes data)
{
    ASSERT(tracker->is_started);
    send_request(
        tracker, member, 0,
        (struct message_track){.kind = TRACK_RELAY, .hash = user, .number = client, .data = data});
}

/* -- Starting and stopping. */

void tracker_start(struct tracker *tracker)
{
    struct env *env = tracker->env;

    ASSERT(!tracker->is_started);
    if (tracker->links == NULL) {
        tracker->links = mem_alloc_zero(CONFIGURATION_MEMBERS_MAX, sizeof(*tracker->links));
        tracker->has_keys = mem_alloc_zero(env->options.partitions_count, sizeof(bool));
    }
    tracker->is_started = true;
    tracker->ping_ns = env->now.ns + FEED_PING_MS * MS;
    timer_set(env->timers, &tracker->timer, tracker->ping_ns);
    open_links(tracker);
}

static void free_prefixes_and_writes(struct tracker *tracker)
{
    MAP_FOR (i, &tracker->prefixes) {
        mem_free(tracker->prefixes.slots[i].value);
    }
    map_release(&tracker->prefixes);
    LIST_FOR_SAFE (item, after, &tracker->waiting) {
        free_write(tracker, CONTAINER_OF(item, struct write, link));
    }
    LIST_FOR_SAFE (item, after, &tracker->announced) {
        free_write(tracker, CONTAINER_OF(item, struct write, link));
    }
    map_release(&tracker->writes);
}

void tracker_stop(struct tracker *tracker)
{
    struct env *env = tracker->env;

    ASSERT(tracker->is_started);
    send_to_all(tracker, (struct message_track){.kind = TRACK_CLOSE});
    free_prefixes_and_writes(tracker);
    memset(tracker->links, 0, env->options.members_count * sizeof(*tracker->links));
    memset(tracker->has_keys, 0, env->options.partitions_count * sizeof(bool));
    tracker->is_started = tracker->has_lost_keys = tracker->has_lost_prefixes = false;
    tracker->synced_round = tracker->round;
    timer_cancel(env->timers, &tracker->timer);
    timer_cancel(env->timers, &tracker->writes_timer);
}

void tracker_init(struct tracker *tracker, struct feeds *feeds)
{
    *tracker = (struct tracker){
        .env = feeds->env,
        .feeds = feeds,
        .timer = {.fire = on_timer, .context = tracker},
        .local_timer = {.fire = on_local_timer, .context = tracker},
        .writes_timer = {.fire = on_writes_timer, .context = tracker},
    };
    list_init(&tracker->local);
    list_init(&tracker->waiting);
    list_init(&tracker->announced);
    feeds->send_local = queue_local;
    feeds->context = tracker;
    vnodes_observe(feeds->vnodes,
                   (struct vnode_observer){.context = tracker, .on_replicas = on_replicas});
}

void tracker_release(struct tracker *tracker)
{
    free_prefixes_and_writes(tracker);
    LIST_FOR_SAFE (item, after, &tracker->local) {
        mem_free(CONTAINER_OF(item, struct local_message, link));
    }
    mem_free(tracker->links);
    mem_free(tracker->has_keys);
}

/* keyspace/notify/feed_consumer.c - tells a node when the keys that its clients cache have changed.
 */
#include "keyspace/notify/feed_consumer.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "base/time_units.h"
#include "keyspace/notify/feeds.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/record/key.h"
#include "quorum/record/tally.h"
#include "quorum/vnode/vnodes.h"
#include "ring/membership/configuration.h"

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
    bool has_keys, has_targets;
    bool was_open;
    uint64_t id;
    uint64_t sent, received; /* The sequence numbers of the last messages. */
    uint64_t answered_round;
    uint64_t answered_ns;      /* The time of the last valid renewal, answered ping, or OPEN. */
    uint64_t renewed_until_ns; /* Until then, the last renewal replaces a ping. */
    uint64_t idle_ns;          /* When pings were last due while the feed was idle. */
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

static void raise_event(struct feed_consumer *consumer, struct feed_event event)
{
    const struct quorum_io *io = &consumer->env->options.io;

    (void)io->feed_event(io->context, &event);
}

static void run_soon(struct feed_consumer *consumer)
{
    timer_set(consumer->env->timers, &consumer->timer, consumer->env->now.ns);
}

/* -- Feeds. */

static bool is_usable(const struct feed_link *link)
{
    return link->state == LINK_OPENING || link->state == LINK_OPEN;
}

static void send_request(struct feed_consumer *consumer, uint16_t member, uint16_t partition,
                         struct message_track request)
{
    struct feed_link *link = &consumer->links[member];

    if (!is_usable(link)) {
        return;
    }
    request.sequence = ++link->sent;
    struct message message = {
        .type = MESSAGE_TRACK, .partition = partition, .request = link->id, .track = request};
    if (member == consumer->env->options.self) {
        feeds_on_message(consumer->feeds, member, &message);
    } else {
        send_message(consumer->env, member, &message);
    }
}

static void send_to_all(struct feed_consumer *consumer, struct message_track request)
{
    for (uint16_t member = 0; member < consumer->env->options.members_count; member++) {
        send_request(consumer, member, 0, request);
    }
}

/* Return true if clients rely on the changes that the feed reports. */
static bool is_watching(const struct feed_consumer *consumer, const struct feed_link *link)
{
    return (link->has_keys && !MUTANT(tracking_stays_idle)) || consumer->prefixes.count > 0;
}

static void send_ping(struct feed_consumer *consumer, uint16_t member)
{
    const struct feed_link *link = &consumer->links[member];
    const struct message_track ping = {
        .kind = TRACK_PING,
        .hash = consumer->round,
        .number = consumer->env->now.ns,
        .wants_renewals = is_watching(consumer, link) && !link->has_targets,
    };

    send_request(consumer, member, 0, ping);
}

static struct message_track prefix_request(const struct prefix *prefix)
{
    return (struct message_track){
        .kind = TRACK_ADD_PREFIX, .hash = prefix->hash, .number = prefix->size};
}

static void open_link(struct feed_consumer *consumer, uint16_t member)
{
    struct feed_link *link = &consumer->links[member];

    ASSERT(link->state == LINK_CLOSED);
    *link = (struct feed_link){.state = LINK_OPENING,
                               .id = env_next_id(consumer->env),
                               .answered_round = consumer->round, /* No round waits for it yet. */
                               .answered_ns = consumer->env->now.ns};
    send_request(consumer, member, 0, (struct message_track){.kind = TRACK_OPEN});
    MAP_FOR (i, &consumer->prefixes) { /* The order has no effect. */
        send_request(consumer, member, 0, prefix_request(consumer->prefixes.slots[i].value));
    }
    send_ping(consumer, member);
}

static void open_links(struct feed_consumer *consumer)
{
    for (uint16_t member = 0; member < consumer->env->options.members_count; member++) {
        if (consumer->links[member].state == LINK_CLOSED && member_is_live(consumer->env, member)) {
            open_link(consumer, member);
        }
    }
}

/* When a feed breaks, the clients drop everything (rule 3 of model/tracking_model.py). The timer
 * raises the events. */
static void break_link(struct feed_consumer *consumer, struct feed_link *link)
{
    ASSERT(is_usable(link));
    link->state = LINK_BROKEN;
    consumer->unsure_hlc = consumer->env->hlc;
    if (link->was_open && !MUTANT(tracking_ignores_loss)) {
        consumer->has_lost_keys = consumer->has_lost_keys || link->has_keys;
        consumer->has_lost_prefixes = true;
    }
    run_soon(consumer);
}

/* Return true if the replicas with an open feed include one of every read quorum and of every write
 * quorum. If the quorums need not overlap, a majority must do. */
static bool is_set_covered(const struct feed_consumer *consumer, const struct replica_set *set)
{
    uint32_t open = 0;

    for (unsigned i = 0; i < set->count; i++) {
        if (consumer->links[set->members[i]].state == LINK_OPEN) {
            mask_add(&open, i);
        }
    }
    if (set->r + set->w <= set->count) {
        return tally_is_majority(set->count, open);
    }
    return tally_is_met(tally_blocking(tally_of_list(set->count, MIN(set->r, set->w))), open);
}

/* A value is cached only if the feeds meet every read quorum (rule 4 of model/tracking_model.py).
 * While a partition moves, every request still needs a quorum of the old replicas. */
static bool is_covered(const struct feed_consumer *consumer, uint16_t partition)
{
    return is_set_covered(consumer, placement_authoritative_set(consumer->env, partition));
}

static bool is_all_covered(const struct feed_consumer *consumer)
{
    for (uint32_t i = 0; i < consumer->env->options.partitions_count; i++) {
        if (!is_covered(consumer, (uint16_t)i)) {
            return false;
        }
    }
    return true;
}

static void end_rounds(struct feed_consumer *consumer)
{
    uint64_t round = consumer->round;

    if (consumer->synced_round == round) {
        return;
    }
    for (; consumer->answered_count < consumer->env->options.members_count;
         consumer->answered_count++) {
        const struct feed_link *link = &consumer->links[consumer->answered_count];
        if (is_usable(link) && link->answered_round <= consumer->synced_round) {
            return;
        }
    }
    consumer->answered_count = 0;
    for (uint16_t member = 0; member < consumer->env->options.members_count; member++) {
        const struct feed_link *link = &consumer->links[member];
        if (is_usable(link)) {
            round = MIN(round, link->answered_round);
        }
    }
    if (round > consumer->synced_round) {
        consumer->synced_round = round;
        consumer->has_lost_prefixes = consumer->has_lost_prefixes ||
                                      (consumer->prefixes.count > 0 && !is_all_covered(consumer));
        raise_event(consumer, (struct feed_event){.kind = FEED_EVENT_SYNCED});
    }
}

/* Each event may stop the consumer, which resets the links and the flags. */
static void raise_losses(struct feed_consumer *consumer)
{
    for (uint16_t member = 0; member < consumer->env->options.members_count; member++) {
        if (consumer->links[member].state == LINK_BROKEN) {
            consumer->links[member].state = LINK_CLOSED;
            raise_event(consumer,
                        (struct feed_event){.kind = FEED_EVENT_MEMBER_LOST, .member = member});
        }
    }
    if (consumer->has_lost_keys) {
        consumer->has_lost_keys = false;
        raise_event(consumer, (struct feed_event){.kind = FEED_EVENT_KEYS_LOST});
    }
    /* No read announces what a client with prefixes caches. The event is therefore repeated while a
     * partition has too few feeds, and once more afterwards. */
    bool is_uncovered = consumer->prefixes.count > 0 && !is_all_covered(consumer);
    bool has_lost = consumer->has_lost_prefixes && consumer->prefixes.count > 0;
    consumer->has_lost_prefixes = is_uncovered;
    if (has_lost) {
        raise_event(consumer, (struct feed_event){.kind = FEED_EVENT_PREFIXES_LOST});
    }
}

/* An idle feed needs no pings (rule 8 of model/tracking_model.py). Return true if no client relies
 * on the feed, and no round waits for it. */
static bool is_idle(const struct feed_consumer *consumer, const struct feed_link *link)
{
    return !is_watching(consumer, link) && !link->has_targets &&
           link->answered_round >= consumer->round;
}

static void send_pings(struct feed_consumer *consumer)
{
    struct env *env = consumer->env;

    consumer->ping_ns = env->now.ns + FEED_PING_MS * NS_PER_MS;
    consumer->pings_count++;
    consumer->previous_ping_hlc = consumer->ping_hlc;
    consumer->ping_hlc = env->hlc;
    for (uint16_t member = 0; member < env->options.members_count; member++) {
        struct feed_link *link = &consumer->links[member];
        bool idles = is_idle(consumer, link);
        if (idles) {
            link->idle_ns = env->now.ns;
        }
        bool is_renewed = env->now.ns < link->renewed_until_ns && !link->has_targets;
        if ((!idles && !is_renewed) ||
            (consumer->pings_count + member) % (FEED_IDLE_PING_MS / FEED_PING_MS) == 0) {
            send_ping(consumer, member);
        }
    }
}

/* Break the feeds whose leases have ended, and return when the next lease ends. */
static uint64_t expire_links(struct feed_consumer *consumer)
{
    uint64_t lease_ns = feed_lease_ns(consumer->env), next_ns = UINT64_MAX;

    for (uint16_t member = 0; member < consumer->env->options.members_count; member++) {
        struct feed_link *link = &consumer->links[member];
        uint64_t end_ns = MAX(link->answered_ns, link->idle_ns) + lease_ns;
        if (is_usable(link) && end_ns <= consumer->env->now.ns) {
            break_link(consumer, link);
        } else if (is_usable(link)) {
            next_ns = MIN(next_ns, end_ns);
        }
    }
    return next_ns;
}

static void on_timer(void *context, struct timer *timer)
{
    struct feed_consumer *consumer = context;
    struct env *env = consumer->env;

    ASSERT(consumer->is_started);
    uint64_t expiry_ns = expire_links(consumer);
    if (env->now.ns >= consumer->ping_ns) {
        send_pings(consumer);
    }
    timer_set(env->timers, timer, MIN(consumer->ping_ns, expiry_ns));
    raise_losses(consumer);
    if (consumer->is_started) {
        open_links(consumer);
        end_rounds(consumer);
    }
}

void feed_consumer_on_member(struct feed_consumer *consumer, uint16_t member)
{
    if (!consumer->is_started) {
        return;
    }
    if (member_is_live(consumer->env, member)) {
        run_soon(consumer);
    } else if (is_usable(&consumer->links[member])) {
        break_link(consumer, &consumer->links[member]);
    }
}

/* When a partition moves, the clients drop everything (rule 5 of model/tracking_model.py). The new
 * replicas do not know the keys, and do not report the writes that they copy. The clients with
 * prefixes are told with the next pings, so that many moves cause few messages. */
static void on_replicas(void *context, uint16_t partition)
{
    struct feed_consumer *consumer = context;

    if (!consumer->is_started) {
        return;
    }
    consumer->unsure_hlc = consumer->env->hlc;
    if (consumer->has_keys[partition]) {
        consumer->has_lost_keys = true;
        run_soon(consumer);
    }
    consumer->has_lost_prefixes = consumer->prefixes.count > 0;
}

/* -- Keys with a prefix. */

static void free_write(struct feed_consumer *consumer, struct write *write)
{
    (void)map_remove(&consumer->writes, write->identity);
    list_remove(&write->link);
    consumer->writes_size -= sizeof(*write) + write->key.size;
    mem_free(write);
}

static struct write *first_write(const struct list *list)
{
    return list_empty(list) ? NULL : CONTAINER_OF(list->next, struct write, link);
}

static struct feed_event announcement(struct feed_consumer *consumer, const struct write *write)
{
    return (struct feed_event){.kind = FEED_EVENT_PREFIX_CHANGED,
                               .data = arena_copy_bytes(&consumer->env->step, write->key),
                               .state = write->state,
                               .is_final = write->is_final};
}

/* Free the writes whose time has come, or that exceed the limit. One that was still waiting is
 * announced, and a further report of it counts as a new write. */
static void expire_writes(struct feed_consumer *consumer)
{
    struct env *env = consumer->env;

    for (;;) {
        struct write *waiting = first_write(&consumer->waiting);
        struct write *announced = first_write(&consumer->announced);
        uint64_t due_ns = consumer->writes_size > WRITES_SIZE_MAX ? UINT64_MAX : env->now.ns;
        if (announced != NULL && announced->deadline_ns <= due_ns) {
            free_write(consumer, announced);
        } else if (waiting != NULL && waiting->deadline_ns <= due_ns) {
            struct feed_event event = announcement(consumer, waiting);
            free_write(consumer, waiting);
            raise_event(consumer, event);
        } else {
            timer_set(env->timers, &consumer->writes_timer,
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

/* A value can expire before it has reached a read quorum. A replica that has missed it serves an
 * older one until it gets the tombstone, and its report is then not final. That report therefore
 * counts as another write than the expiry. */
static struct write *write_of(struct feed_consumer *consumer, const struct message_feed *change)
{
    const struct key_state *state = &change->state;
    const uint64_t words[] = {change->hash,
                              change->is_final,
                              state->kind,
                              state->rank.timestamp,
                              state->rank.origin.actor,
                              state->rank.origin.counter,
                              state->rank.revision,
                              state->digest};
    uint64_t identity = hash_seeded((struct bytes){(const uint8_t *)words, sizeof(words)},
                                    consumer->env->options.hash_seed);
    struct write *write = map_get(&consumer->writes, identity);

    if (write == NULL) {
        write = mem_alloc(sizeof(*write) + change->key.size);
        *write = (struct write){
            .identity = identity,
            .deadline_ns = consumer->env->now.ns + WAITING_MS * NS_PER_MS,
            .state = *state,
            .is_final = change->is_final,
            .key = {memcpy(write + 1, change->key.data, change->key.size), change->key.size},
        };
        (void)map_set(&consumer->writes, identity, write);
        list_push_back(&consumer->waiting, &write->link);
        consumer->writes_size += sizeof(*write) + write->key.size;
        timer_set_by(consumer->env->timers, &consumer->writes_timer, write->deadline_ns);
    }
    return write;
}

/* BCAST announces a write when every read quorum sees it (rule 6 of model/tracking_model.py). A
 * client that is told of a write reads the key again, and must not get the old value. */
static bool is_visible(const struct feed_consumer *consumer, const struct write *write,
                       uint16_t partition)
{
    const struct replica_sets *sets = placement_replica_sets(consumer->env, partition);

    if (!options_has_transactions(consumer->env->config, key_database(write->key))) {
        return false;
    }
    struct tally meets_reads = tally_blocking(tally_of_list(sets->new.count, sets->new.r));
    return write->is_final || MUTANT(tracking_announces_early) ||
           (write->state.kind != KEY_STATE_UNKNOWN && write->state.kind != KEY_STATE_MERGED &&
            sets->old.count == 0 && write->reports_count >= meets_reads.needed[0]);
}

static void on_prefix_change(struct feed_consumer *consumer, const struct message_feed *change)
{
    uint16_t partition = partition_of_key(consumer->env, change->key);
    struct write *write = write_of(consumer, change);

    bool is_last = ++write->reports_count >= consumer->env->replicas[partition].count;
    bool announces = !write->is_announced && (is_last || is_visible(consumer, write, partition));
    struct feed_event event = announces ? announcement(consumer, write) : (struct feed_event){0};
    if (is_last) {
        free_write(consumer, write);
    } else if (announces) {
        write->is_announced = true;
        write->deadline_ns = consumer->env->now.ns + ANNOUNCED_MS * NS_PER_MS;
        list_remove(&write->link);
        list_push_back(&consumer->announced, &write->link);
    }
    if (announces) {
        raise_event(consumer, event);
    }
    if (consumer->writes_size > WRITES_SIZE_MAX) {
        expire_writes(consumer);
    }
}

/* -- Messages. */

static void on_pong(struct feed_consumer *consumer, struct feed_link *link,
                    const struct message_feed *pong)
{
    if (link->state == LINK_OPENING) {
        link->state = LINK_OPEN;
        link->was_open = true;
        consumer->unsure_hlc = consumer->env->hlc;
    }
    link->answered_round = MAX(link->answered_round, pong->hash);
    link->answered_ns = MIN(pong->number, consumer->env->now.ns);
    end_rounds(consumer);
}

/* A renewal extends the lease only if the member has received all requests (rule 9 of
 * model/tracking_model.py). A future time shows that the member's clock runs too fast, and is not
 * used. */
static void on_renewal(struct feed_consumer *consumer, uint16_t member,
                       const struct message_feed *renewal)
{
    struct feed_link *link = &consumer->links[member];
    uint64_t sent_ns = MIN(renewal->number, consumer->env->now.ns);

    link->renewed_until_ns = sent_ns + FEED_PING_MS * NS_PER_MS;
    if ((renewal->received == link->sent && sent_ns == renewal->number) ||
        MUTANT(tracking_renews_blindly)) {
        link->answered_ns = sent_ns;
    } else {
        send_ping(consumer, member);
    }
}

static void on_item(struct feed_consumer *consumer, uint16_t from, const struct message_feed *item)
{
    struct feed_event event = {.member = from, .client = item->number};

    switch (item->kind) {
    case FEED_PONG:
        if (item->received != 0) {
            on_renewal(consumer, from, item);
        } else {
            on_pong(consumer, &consumer->links[from], item);
        }
        return;
    case FEED_CHANGE:
        event.kind = FEED_EVENT_KEY_CHANGED;
        event.hash = item->hash;
        event.state = item->state;
        break;
    case FEED_FLUSH:
        event.kind = FEED_EVENT_FLUSHED;
        event.has_keys = item->number >= consumer->env->options.partitions_count ||
                         consumer->has_keys[item->number];
        break;
    case FEED_TARGET_FOUND:
    case FEED_TARGET_GONE:
        event.kind =
            item->kind == FEED_TARGET_FOUND ? FEED_EVENT_TARGET_FOUND : FEED_EVENT_TARGET_GONE;
        event.hash = item->hash;
        break;
    case FEED_BROKEN:
        break_link(consumer, &consumer->links[from]);
        return;
    }
    raise_event(consumer, event);
    if (item->kind == FEED_CHANGE && item->key.size > 0 && consumer->prefixes.count > 0) {
        on_prefix_change(consumer, item);
    }
}

static void receive(struct feed_consumer *consumer, uint16_t from, uint64_t id,
                    const struct message_feed *item)
{
    struct feed_link *link = consumer->is_started ? &consumer->links[from] : NULL;

    if (link == NULL || !is_usable(link) || link->id != id) {
        return;
    }
    /* A missing number breaks the feed (rule 2 of model/tracking_model.py). */
    if (item->sequence != ++link->received) {
        break_link(consumer, link);
    } else {
        on_item(consumer, from, item);
    }
}

void feed_consumer_on_message(struct feed_consumer *consumer, uint16_t from,
                              const struct message *message)
{
    ASSERT(message->type == MESSAGE_FEED);
    receive(consumer, from, message->request, &message->feed);
}

/* The feed sends during a write, when no other work may start. */
static void queue_local(void *context, const struct message *message)
{
    struct feed_consumer *consumer = context;
    struct bytes key = message->feed.key;

    if (consumer->local_size > LOCAL_SIZE_MAX) {
        return;
    }
    struct local_message *local = mem_alloc(sizeof(*local) + key.size);
    *local = (struct local_message){.id = message->request, .item = message->feed};
    if (key.size > 0) {
        local->item.key.data = memcpy(local + 1, key.data, key.size);
    }
    list_push_back(&consumer->local, &local->link);
    consumer->local_size += sizeof(*local) + key.size;
    timer_set_by(consumer->env->timers, &consumer->local_timer, consumer->env->now.ns);
}

void feed_consumer_poll(struct feed_consumer *consumer)
{
    if (list_empty(&consumer->local)) {
        return;
    }
    env_enter(consumer->env, consumer->env->now);
    while (!list_empty(&consumer->local)) {
        struct local_message *local =
            CONTAINER_OF(consumer->local.next, struct local_message, link);
        list_remove(&local->link);
        consumer->local_size -= sizeof(*local) + local->item.key.size;
        receive(consumer, consumer->env->options.self, local->id, &local->item);
        mem_free(local);
    }
    env_leave(consumer->env);
}

static void on_local_timer(void *context, struct timer *timer)
{
    (void)timer;
    feed_consumer_poll(context);
}

/* -- Requests. */

uint64_t feed_consumer_sync(struct feed_consumer *consumer)
{
    ASSERT(consumer->is_started);
    consumer->round++;
    for (uint16_t member = 0; member < consumer->env->options.members_count; member++) {
        send_ping(consumer, member);
    }
    return consumer->round;
}

uint64_t feed_consumer_synced_round(const struct feed_consumer *consumer)
{
    return consumer->synced_round;
}

uint64_t feed_consumer_begin_read(struct feed_consumer *consumer)
{
    return hlc_next(consumer->env, 0);
}

/* Return true if a read without a quorum may have been answered by a replica that has no feed. */
static bool has_live_replica_without_feed(const struct feed_consumer *consumer, uint16_t partition)
{
    unsigned count;
    const uint16_t *members = replicas_of(consumer->env, partition, &count);

    for (unsigned i = 0; i < count; i++) {
        if (consumer->links[members[i]].state != LINK_OPEN &&
            member_is_live(consumer->env, members[i])) {
            return true;
        }
    }
    return false;
}

/* A feed that has been idle may have failed long ago, and only the end of its lease will show that.
 * Return true if that is too late for a change that has followed the read of `since`. */
static bool is_too_old(const struct feed_consumer *consumer, uint16_t partition, uint64_t since)
{
    unsigned count;
    const uint16_t *members = replicas_of(consumer->env, partition, &count);

    if (since <= consumer->previous_ping_hlc) {
        for (unsigned i = 0; i < count; i++) {
            const struct feed_link *link = &consumer->links[members[i]];
            if (link->state == LINK_OPEN && link->idle_ns > link->answered_ns) {
                return true;
            }
        }
    }
    return false;
}

bool feed_consumer_add_key(struct feed_consumer *consumer, struct bytes key, uint64_t since,
                           bool is_weak)
{
    uint16_t partition = partition_of_key(consumer->env, key);
    struct message_track request = {.kind = TRACK_ADD_KEY, .hash = hash_xxh3(key), .number = since};
    unsigned count;
    const uint16_t *members = replicas_of(consumer->env, partition, &count);

    ASSERT(consumer->is_started);
    if (since <= consumer->unsure_hlc || !is_covered(consumer, partition) ||
        (is_weak && has_live_replica_without_feed(consumer, partition))) {
        return false;
    }
    for (unsigned i = 0; i < count; i++) {
        consumer->links[members[i]].has_keys = true; /* The next slow read finds no idle feed. */
    }
    if (is_too_old(consumer, partition, since)) {
        return false;
    }
    consumer->has_keys[partition] = true;
    for (unsigned i = 0; i < count; i++) {
        send_request(consumer, members[i], partition, request);
    }
    return true;
}

void feed_consumer_remove_key(struct feed_consumer *consumer, struct bytes key)
{
    struct message_track request = {.kind = TRACK_REMOVE_KEY, .hash = hash_xxh3(key)};
    unsigned count;
    const uint16_t *members =
        replicas_of(consumer->env, partition_of_key(consumer->env, key), &count);

    ASSERT(consumer->is_started);
    for (unsigned i = 0; i < count; i++) {
        send_request(consumer, members[i], 0, request);
    }
}

void feed_consumer_remove_keys(struct feed_consumer *consumer)
{
    ASSERT(consumer->is_started);
    for (uint16_t member = 0; member < consumer->env->options.members_count; member++) {
        if (consumer->links[member].has_keys) {
            consumer->links[member].has_keys = false;
            send_request(consumer, member, 0, (struct message_track){.kind = TRACK_REMOVE_KEYS});
        }
    }
    memset(consumer->has_keys, 0, consumer->env->options.partitions_count * sizeof(bool));
}

bool feed_consumer_has_all_replicas(const struct feed_consumer *consumer, struct bytes key)
{
    unsigned count, open = 0;
    const uint16_t *members =
        replicas_of(consumer->env, partition_of_key(consumer->env, key), &count);

    ASSERT(consumer->is_started);
    for (unsigned i = 0; i < count; i++) {
        open += consumer->links[members[i]].state == LINK_OPEN;
    }
    return open == count;
}

void feed_consumer_add_prefix(struct feed_consumer *consumer, struct bytes name)
{
    struct prefix *prefix = mem_alloc(sizeof(*prefix));

    ASSERT(consumer->is_started);
    *prefix = (struct prefix){feed_prefix_hash(name, name.size), name.size};
    void *before = map_set(&consumer->prefixes, prefix->hash, prefix);
    ASSERT(before == NULL);
    send_to_all(consumer, prefix_request(prefix));
}

void feed_consumer_remove_prefix(struct feed_consumer *consumer, struct bytes name)
{
    struct prefix *prefix = map_remove(&consumer->prefixes, feed_prefix_hash(name, name.size));

    ASSERT(prefix != NULL);
    send_to_all(consumer,
                (struct message_track){.kind = TRACK_REMOVE_PREFIX, .hash = prefix->hash});
    mem_free(prefix);
}

void feed_consumer_find_target(struct feed_consumer *consumer, uint16_t member, uint64_t client,
                               uint64_t user)
{
    ASSERT(consumer->is_started);
    consumer->links[member].has_targets = true;
    send_request(consumer, member, 0,
                 (struct message_track){.kind = TRACK_FIND_TARGET, .hash = user, .number = client});
}

void feed_consumer_relay(struct feed_consumer *consumer, uint16_t member, uint64_t client,
                         uint64_t user, struct bytes data)
{
    ASSERT(consumer->is_started);
    consumer->links[member].has_targets = true;
    send_request(
        consumer, member, 0,
        (struct message_track){.kind = TRACK_RELAY, .hash = user, .number = client, .data = data});
}

/* -- Starting and stopping. */

void feed_consumer_start(struct feed_consumer *consumer)
{
    struct env *env = consumer->env;

    ASSERT(!consumer->is_started);
    if (consumer->links == NULL) {
        consumer->links = mem_alloc_zero(CONFIGURATION_MEMBERS_MAX, sizeof(*consumer->links));
        consumer->has_keys = mem_alloc_zero(env->options.partitions_count, sizeof(bool));
    }
    consumer->is_started = true;
    consumer->ping_ns = env->now.ns + FEED_PING_MS * NS_PER_MS;
    timer_set(env->timers, &consumer->timer, consumer->ping_ns);
    open_links(consumer);
}

static void free_prefixes_and_writes(struct feed_consumer *consumer)
{
    MAP_FOR (i, &consumer->prefixes) {
        mem_free(consumer->prefixes.slots[i].value);
    }
    map_release(&consumer->prefixes);
    LIST_FOR_SAFE (item, after, &consumer->waiting) {
        free_write(consumer, CONTAINER_OF(item, struct write, link));
    }
    LIST_FOR_SAFE (item, after, &consumer->announced) {
        free_write(consumer, CONTAINER_OF(item, struct write, link));
    }
    map_release(&consumer->writes);
}

void feed_consumer_stop(struct feed_consumer *consumer)
{
    struct env *env = consumer->env;

    ASSERT(consumer->is_started);
    send_to_all(consumer, (struct message_track){.kind = TRACK_CLOSE});
    free_prefixes_and_writes(consumer);
    memset(consumer->links, 0, env->options.members_count * sizeof(*consumer->links));
    memset(consumer->has_keys, 0, env->options.partitions_count * sizeof(bool));
    consumer->is_started = consumer->has_lost_keys = consumer->has_lost_prefixes = false;
    consumer->synced_round = consumer->round;
    consumer->answered_count = 0;
    timer_cancel(env->timers, &consumer->timer);
    timer_cancel(env->timers, &consumer->writes_timer);
}

void feed_consumer_init(struct feed_consumer *consumer, struct feeds *feeds)
{
    *consumer = (struct feed_consumer){
        .env = feeds->env,
        .feeds = feeds,
        .timer = {.fire = on_timer, .context = consumer},
        .local_timer = {.fire = on_local_timer, .context = consumer},
        .writes_timer = {.fire = on_writes_timer, .context = consumer},
    };
    list_init(&consumer->local);
    list_init(&consumer->waiting);
    list_init(&consumer->announced);
    feeds->send_local = queue_local;
    feeds->context = consumer;
    vnodes_observe(feeds->vnodes,
                   (struct vnode_observer){.context = consumer, .on_replicas = on_replicas});
}

void feed_consumer_release(struct feed_consumer *consumer)
{
    free_prefixes_and_writes(consumer);
    LIST_FOR_SAFE (item, after, &consumer->local) {
        mem_free(CONTAINER_OF(item, struct local_message, link));
    }
    mem_free(consumer->links);
    mem_free(consumer->has_keys);
}

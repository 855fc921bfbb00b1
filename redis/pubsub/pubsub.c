#include "redis/pubsub/pubsub.h"

#include "base/glob.h"
#include "base/hash.h"
#include "base/refbuf.h"
#include "redis/acl/acl.h"
#include "redis/acl/channels.h"
#include "redis/session/output.h"
#include "redis/session/session.h"

#include <string.h>

enum { MESSAGE_SLACK = 256 };          /* The framing of a message. */
enum { COPIED_SIZE_MAX = 256 * 1024 }; /* Of one message, for all subscribers of a topic. */
enum { FEW_SUBSCRIPTIONS_BYTES = 1024 * 1024 };

/* For clients_charge. A step of glob_match counts like a byte. */
enum { MESSAGE_WORK = 16, DELIVERY_WORK = 16, LATE_WORK_MAX = 512 };

/* Each user's budgets for patterns, in steps of glob_match. */
enum {
    MESSAGE_STEPS = GLOB_STEPS / 2,
    BURST_STEPS = 4 * GLOB_STEPS,   /* A leaky bucket over all messages: its size, */
    LEAK_NS_PER_STEP = 4,           /* and its rate. */
    RESERVE_STEPS_MIN = 128 * 1024, /* What a message may take while the bucket is full. */
    COUNT_STEPS = GLOB_STEPS / 8,   /* For the reply of PUBLISH, whoever has the patterns. */
    COPY_BYTES_PER_STEP = 8,
    VISIT_STEPS = 8, /* Reaching a pattern in memory, even if its first byte differs. */
};

/* The work of matching the patterns of one user. */
struct pattern_budget {
    uint64_t spent_steps, spent_at_ns; /* The level of the leaky bucket at that time. */
    uint64_t message_number;           /* The message to which the other fields apply. */
    uint64_t end_steps, reserve_steps;
    const struct topic *refused; /* The last pattern that was too expensive. */
};

static void free_budgets(struct pubsub *pubsub)
{
    MAP_FOR (i, &pubsub->budgets) {
        mem_free(pubsub->budgets.slots[i].value);
    }
    map_release(&pubsub->budgets);
    map_init(&pubsub->budgets);
}

static void on_sweep(void *context, struct timer *timer);

struct pubsub *pubsub_new(struct clients *clients)
{
    struct pubsub *pubsub = mem_alloc_zero(1, sizeof(*pubsub));

    pubsub->seed = hash_seeded(BYTES_LITERAL("pubsub"), clients->seed);
    list_init(&pubsub->closed);
    pubsub->sweep = (struct timer){.fire = on_sweep, .context = pubsub};
    map_init(&pubsub->topics);
    map_init(&pubsub->subscriptions);
    map_init(&pubsub->budgets);
    for (size_t i = 0; i < CHANNEL_KINDS_COUNT; i++) {
        list_init(&pubsub->kinds[i]);
    }
    return pubsub;
}

void pubsub_free(struct pubsub *pubsub)
{
    ASSERT(pubsub->bytes == 0);
    ASSERT(pubsub->subscriptions.count == 0);
    map_release(&pubsub->topics);
    map_release(&pubsub->subscriptions);
    free_budgets(pubsub);
    mem_free(pubsub);
}

void pubsub_attach(struct session *session)
{
    for (size_t i = 0; i < CHANNEL_KINDS_COUNT; i++) {
        list_init(&session->subscriptions.lists[i]);
    }
}

/* ---- Lookup ---- */

struct pubsub *pubsub_of(const struct session *session)
{
    return session->listener_mode == LISTENER_SENTINEL ? session->clients->sentinel_pubsub
                                                       : session->clients->pubsub;
}

static uint64_t hash_topic(const struct pubsub *pubsub, enum channel_kind kind, struct bytes name)
{
    return hash_seeded(name, pubsub->seed + (uint64_t)kind);
}

static struct topic *topic_find(const struct pubsub *pubsub, enum channel_kind kind,
                                struct bytes name)
{
    struct topic *topic = map_get(&pubsub->topics, hash_topic(pubsub, kind, name));

    while (topic != NULL &&
           (topic->kind != kind || !bytes_equal((struct bytes){topic->name, topic->size}, name))) {
        topic = topic->next;
    }
    return topic;
}

/* A client controls neither the session's number nor the seeded hash of the topic. */
static uint64_t hash_subscription(const struct session *session, const struct topic *topic)
{
    return topic->hash ^ session->number * 0x9e3779b97f4a7c15U;
}

static struct subscription *subscription_find(const struct session *session,
                                              const struct topic *topic)
{
    struct subscription *subscription =
        map_get(&pubsub_of(session)->subscriptions, hash_subscription(session, topic));

    while (subscription != NULL &&
           (subscription->topic != topic || subscription->session != session)) {
        subscription = subscription->next;
    }
    return subscription;
}

uint32_t pubsub_count(const struct pubsub *pubsub, enum channel_kind kind, struct bytes name)
{
    const struct topic *topic = topic_find(pubsub, kind, name);

    return topic == NULL ? 0 : topic->count;
}

bool pubsub_is_subscriber(const struct session *session)
{
    return session->subscriptions.bytes > 0;
}

const struct topic *pubsub_first(const struct session *session, enum channel_kind kind)
{
    const struct list *head = &session->subscriptions.lists[kind];

    return list_empty(head) ? NULL
                            : CONTAINER_OF(head->next, struct subscription, session_link)->topic;
}

/* ---- Subscribing ---- */

size_t pubsub_cost(struct bytes name)
{
    return sizeof(struct topic) + name.size + sizeof(struct subscription);
}

static struct topic *topic_new(struct pubsub *pubsub, enum channel_kind kind, struct bytes name)
{
    struct topic *topic = mem_alloc_zero(1, sizeof(*topic) + name.size);

    topic->kind = kind;
    topic->hash = hash_topic(pubsub, kind, name);
    topic->size = name.size;
    if (name.size > 0) {
        memcpy(topic->name, name.data, name.size);
    }
    list_init(&topic->subscriptions);
    list_push_back(&pubsub->kinds[kind], &topic->link);
    topic->next = map_set(&pubsub->topics, topic->hash, topic);
    pubsub->counts[kind]++;
    pubsub->bytes += sizeof(*topic) + name.size;
    return topic;
}

/* The map holds the first entry of each hash chain, for topics and for subscriptions. */
static void topic_free(struct pubsub *pubsub, struct topic *topic)
{
    struct topic *first = map_get(&pubsub->topics, topic->hash);

    ASSERT(topic->count == 0);
    if (first != topic) {
        while (first->next != topic) {
            first = first->next;
        }
        first->next = topic->next;
    } else if (topic->next != NULL) {
        map_set(&pubsub->topics, topic->hash, topic->next);
    } else {
        map_remove(&pubsub->topics, topic->hash);
    }
    list_remove(&topic->link);
    pubsub->counts[topic->kind]--;
    pubsub->bytes -= sizeof(*topic) + topic->size;
    mem_free(topic);
}

static void announce_count(const struct session *session, const struct topic *topic)
{
    const struct clients_io *io = &session->clients->io;

    if (session->listener_mode != LISTENER_SENTINEL) {
        io->set_subscribers(io->context, topic->kind, (struct bytes){topic->name, topic->size},
                            topic->count);
    }
}

void pubsub_subscribe(struct session *session, enum channel_kind kind, struct bytes name)
{
    struct pubsub *pubsub = pubsub_of(session);
    struct topic *topic = topic_find(pubsub, kind, name);

    if (topic != NULL && subscription_find(session, topic) != NULL) {
        return;
    }
    if (topic == NULL) {
        topic = topic_new(pubsub, kind, name);
    }
    struct subscription *subscription = mem_alloc_zero(1, sizeof(*subscription));
    subscription->topic = topic;
    subscription->session = session;
    subscription->confirmed_ns = UINT64_MAX;
    subscription->hash = hash_subscription(session, topic);
    subscription->next = map_set(&pubsub->subscriptions, subscription->hash, subscription);
    list_push_back(&topic->subscriptions, &subscription->topic_link);
    list_push_back(&session->subscriptions.lists[kind], &subscription->session_link);
    topic->count++;
    announce_count(session, topic);
    session->subscriptions.counts[kind]++;
    session->subscriptions.bytes += pubsub_cost(name);
    pubsub->bytes += sizeof(*subscription);
}

void pubsub_confirm(struct session *session)
{
    for (size_t i = 0; i < CHANNEL_KINDS_COUNT; i++) {
        struct list *all = &session->subscriptions.lists[i];
        for (struct list *item = all->prev; item != all; item = item->prev) {
            struct subscription *subscription =
                CONTAINER_OF(item, struct subscription, session_link);
            if (subscription->confirmed_ns != UINT64_MAX) {
                break;
            }
            subscription->confirmed_ns = session->clients->now.ns;
        }
    }
}

static void subscription_free(struct subscription *subscription)
{
    struct pubsub *pubsub = pubsub_of(subscription->session);
    struct subscription *first = map_get(&pubsub->subscriptions, subscription->hash);
    struct topic *topic = subscription->topic;

    if (first != subscription) {
        while (first->next != subscription) {
            first = first->next;
        }
        first->next = subscription->next;
    } else if (subscription->next != NULL) {
        map_set(&pubsub->subscriptions, subscription->hash, subscription->next);
    } else {
        map_remove(&pubsub->subscriptions, subscription->hash);
    }
    list_remove(&subscription->topic_link);
    list_remove(&subscription->session_link);
    subscription->session->subscriptions.counts[topic->kind]--;
    subscription->session->subscriptions.bytes -=
        pubsub_cost((struct bytes){topic->name, topic->size});
    pubsub->bytes -= sizeof(*subscription);
    topic->count--;
    announce_count(subscription->session, topic);
    mem_free(subscription);
    if (topic->count == 0) {
        topic_free(pubsub, topic);
    }
}

void pubsub_unsubscribe(struct session *session, enum channel_kind kind, struct bytes name)
{
    struct topic *topic = topic_find(pubsub_of(session), kind, name);
    struct subscription *subscription = topic == NULL ? NULL : subscription_find(session, topic);

    if (subscription != NULL) {
        subscription_free(subscription);
    }
}

void pubsub_unsubscribe_all(struct session *session)
{
    for (size_t i = 0; i < CHANNEL_KINDS_COUNT; i++) {
        LIST_FOR_SAFE (item, after, &session->subscriptions.lists[i]) {
            subscription_free(CONTAINER_OF(item, struct subscription, session_link));
        }
    }
}

bool pubsub_has_many(const struct session *session)
{
    return session->subscriptions.bytes > FEW_SUBSCRIPTIONS_BYTES;
}

bool pubsub_unsubscribe_slice(struct session *session)
{
    for (size_t i = 0; i < CHANNEL_KINDS_COUNT; i++) {
        LIST_FOR_SAFE (item, after, &session->subscriptions.lists[i]) {
            subscription_free(CONTAINER_OF(item, struct subscription, session_link));
            clients_charge(session->clients, PUBSUB_CHANGE_WORK, 0);
            if (pubsub_is_subscriber(session) && clients_event_is_long(session->clients)) {
                return false;
            }
        }
    }
    return true;
}

/* Remove a slice of the subscriptions of a closed session. Return true if none remains. */
static bool sweep_session(struct session *session)
{
    if (pubsub_unsubscribe_slice(session)) {
        return true;
    }
    timer_set_by(session->clients->timers, &pubsub_of(session)->sweep,
                 session->clients->now.ns + 1);
    return false;
}

static void on_sweep(void *context, struct timer *timer)
{
    struct pubsub *pubsub = context;

    (void)timer;
    LIST_FOR_SAFE (item, after, &pubsub->closed) {
        if (!sweep_session(CONTAINER_OF(item, struct session, subscriptions.closed_link))) {
            return;
        }
        list_remove(item);
    }
}

void pubsub_sweep_all(struct pubsub *pubsub)
{
    LIST_FOR_SAFE (item, after, &pubsub->closed) {
        pubsub_unsubscribe_all(CONTAINER_OF(item, struct session, subscriptions.closed_link));
        list_remove(item);
    }
}

void pubsub_detach(struct session *session)
{
    if (!sweep_session(session)) {
        list_init(&session->subscriptions.closed_link);
        list_push_back(&pubsub_of(session)->closed, &session->subscriptions.closed_link);
    }
}

/* ---- Messages ---- */

/* A message in wire format. RESP2 and RESP3 differ only in the first byte. */
struct encoded_message {
    struct clients *clients;
    struct buf buf;
    struct bytes copies[2]; /* RESP2 and RESP3, from clients_io.keep. Empty until first needed. */
};

static struct bytes encoded_for(struct encoded_message *encoded, const struct session *session)
{
    const struct clients_io *io = &encoded->clients->io;
    bool is_resp3 = session->resp >= 3;

    if (encoded->copies[is_resp3].size == 0) {
        encoded->buf.data[0] = is_resp3 ? '>' : '*';
        encoded->copies[is_resp3] = io->keep(io->context, buf_bytes(&encoded->buf));
    }
    return encoded->copies[is_resp3];
}

static void evict_subscribers(const struct topic *topic)
{
    LIST_FOR (item, &topic->subscriptions) {
        output_evict_subscriber(CONTAINER_OF(item, struct subscription, topic_link)->session);
    }
}

static void encode(struct buf *out, const struct topic *topic,
                   const struct publication *publication)
{
    bool is_pattern = topic->kind == CHANNEL_PATTERN;
    struct reply reply = {.buf = out, .resp = 2};

    buf_init(out,
             topic->size + publication->channel.size + publication->message.size + MESSAGE_SLACK);
    reply_array(&reply, is_pattern ? 4 : 3);
    reply_bulk_text(&reply, is_pattern                     ? "pmessage"
                            : topic->kind == CHANNEL_SHARD ? "smessage"
                                                           : "message");
    if (is_pattern) {
        reply_bulk(&reply, (struct bytes){topic->name, topic->size});
    }
    reply_bulk(&reply, publication->channel);
    if (publication->share == NULL) {
        reply_bulk(&reply, publication->message);
    } else {
        buf_printf(out, "$%zu\r\n", publication->message.size);
    }
}

/* Return a message whose shared payload is all of `encoded` between its first byte and its last
 * CRLF, so that it is not copied for each subscriber. The caller releases its `share`. */
static struct publication share_encoded(struct buf *encoded)
{
    struct refbuf *share = refbuf_from_buf(encoded);

    buf_put_u8(encoded, share->buf.data[0]);
    return (struct publication){
        .message = {share->buf.data + 1, share->buf.size - 1 - strlen("\r\n")}, .share = share};
}

/* Return true if a late message must not take `work` more than it has taken already. */
static bool is_too_late(const struct clients *clients, const struct publication *publication,
                        uint64_t work)
{
    return publication->is_late &&
           clients->work + work > clients->pubsub->begun_work + LATE_WORK_MAX;
}

static uint32_t deliver_to(struct clients *clients, const struct topic *topic,
                           const struct publication *publication)
{
    if (publication->is_lost ||
        is_too_late(clients, publication, (uint64_t)topic->count * DELIVERY_WORK)) {
        clients_charge(clients, topic->count, 0);
        evict_subscribers(topic);
        return 0;
    }
    struct publication shared = {.share = NULL};
    struct encoded_message encoded = {.clients = clients};
    struct bytes key;
    bool names_key = topic->kind != CHANNEL_SHARD &&
                     channels_find_key(publication->channel, publication->message, &key);
    uint32_t databases = names_key ? channels_databases(publication->channel) : 0;
    const struct session *checked = NULL;
    bool is_allowed = true;
    uint32_t count = 0;

    encode(&encoded.buf, topic, publication);
    size_t size = encoded.buf.size + (publication->share != NULL ? publication->message.size : 0);
    if (publication->share == NULL && size >= OUTPUT_SHARED_PUSH_MIN &&
        size * (topic->count - 1) > COPIED_SIZE_MAX) {
        shared = share_encoded(&encoded.buf);
    }
    LIST_FOR (item, &topic->subscriptions) {
        const struct subscription *subscription =
            CONTAINER_OF(item, struct subscription, topic_link);
        struct session *session = subscription->session;
        if (session->closed || (publication->published_before_ns != 0 &&
                                subscription->confirmed_ns >= publication->published_before_ns)) {
            continue;
        }
        if (names_key && (checked == NULL || session->user != checked->user ||
                          session->database != checked->database)) {
            checked = session;
            is_allowed = acl_may_see(
                session->user,
                (struct acl_sight){&key, .databases = databases & ~(1U << session->database),
                                   .is_notification = true});
        }
        if (!is_allowed) {
            continue;
        }
        count++;
        /* In RESP2, the messages of a SUBSCRIBE inside MULTI cannot precede the reply of EXEC. */
        if ((session->resp > 2 || !multi_queue_is_running(session->multi)) &&
            output_reserve_message(session, size)) {
            output_push_message(session, encoded_for(&encoded, session),
                                shared.share != NULL ? &shared : publication);
        }
    }
    buf_release(&encoded.buf);
    refbuf_release(shared.share);
    clients_charge(clients, (uint64_t)topic->count * DELIVERY_WORK, (uint64_t)count * size);
    /* The size of a late message must not count against the subscribers that follow. */
    clients->pubsub->begun_work += (uint64_t)count * size / CLIENTS_BYTES_PER_WORK;
    clients->pubsub->delivered += count;
    return count;
}

/* A message that is being matched against the patterns. */
struct matching {
    struct clients *clients;
    struct pubsub *pubsub;
    const struct publication *publication;
    const struct acl_user *user; /* The user of `budget`, or NULL. */
    struct pattern_budget *budget;
};

static struct pattern_budget *budget_of(struct matching *matching, const struct acl_user *user)
{
    struct pubsub *pubsub = matching->pubsub;
    uint64_t now_ns = matching->clients->now.ns;

    if (user == matching->user) {
        return matching->budget;
    }
    uint64_t hash = hash_seeded(user->name, pubsub->seed);
    struct pattern_budget *budget = map_get(&pubsub->budgets, hash);
    if (budget == NULL) {
        budget = mem_alloc_zero(1, sizeof(*budget));
        (void)map_set(&pubsub->budgets, hash, budget);
    }
    if (budget->message_number != pubsub->matched_count) {
        uint64_t leaked = (now_ns - budget->spent_at_ns) / LEAK_NS_PER_STEP;
        uint64_t spent =
            MIN(budget->spent_steps - MIN(budget->spent_steps, leaked), (uint64_t)BURST_STEPS);
        uint64_t steps = spent + MESSAGE_STEPS <= BURST_STEPS ? MESSAGE_STEPS : 0;
        *budget =
            (struct pattern_budget){.spent_steps = spent,
                                    .spent_at_ns = now_ns,
                                    .message_number = pubsub->matched_count,
                                    .end_steps = spent + steps,
                                    .reserve_steps = MAX(steps / 2, (uint64_t)RESERVE_STEPS_MIN) /
                                                     pubsub->counts[CHANNEL_PATTERN]};
    }
    matching->user = user;
    matching->budget = budget;
    return budget;
}

/* Match a pattern, and charge for copying the message if it matches. A pattern may use what is left
 * of the message's budget, and at least an equal part of a reserve, so that an expensive pattern
 * does not starve the cheap ones after it. */
static enum glob_result match(const struct matching *matching, const struct topic *topic,
                              struct pattern_budget *budget)
{
    const struct publication *publication = matching->publication;
    size_t size =
        publication->channel.size + (publication->share == NULL ? publication->message.size : 0);
    uint64_t copy_steps = (topic->size + size) / COPY_BYTES_PER_STEP;
    uint64_t granted =
        MAX(budget->end_steps - MIN(budget->end_steps, budget->spent_steps), budget->reserve_steps);
    uint64_t left = granted - MIN(granted, (uint64_t)VISIT_STEPS);
    enum glob_result result =
        glob_match((struct bytes){topic->name, topic->size}, publication->channel, &left);

    if (result == GLOB_MATCH && copy_steps > left) {
        result = GLOB_OVER_BUDGET;
    }
    left -= result == GLOB_MATCH ? copy_steps : 0;
    budget->spent_steps += granted - left;
    matching->pubsub->spent_steps += granted - left;
    return result;
}

/* The oldest subscriber whose user can afford the pattern pays for all. Those before it are
 * disconnected. */
static uint32_t deliver_to_pattern(struct matching *matching, const struct topic *topic)
{
    LIST_FOR (item, &topic->subscriptions) {
        struct session *session = CONTAINER_OF(item, struct subscription, topic_link)->session;
        if (session->closed) {
            continue;
        }
        struct pattern_budget *budget = budget_of(matching, session->user);
        enum glob_result result =
            budget->refused == topic ? GLOB_OVER_BUDGET : match(matching, topic, budget);
        if (result == GLOB_MATCH) {
            return deliver_to(matching->clients, topic, matching->publication);
        }
        if (result == GLOB_MISMATCH) {
            break;
        }
        budget->refused = topic;
        output_evict_subscriber(session);
    }
    return 0;
}

static uint32_t deliver_to_patterns(struct clients *clients, struct pubsub *pubsub,
                                    const struct publication *publication, bool skips_wildcards)
{
    struct matching matching = {.clients = clients, .pubsub = pubsub, .publication = publication};
    uint64_t charged_steps = pubsub->spent_steps;
    uint32_t receivers = 0;

    if (pubsub->budgets.count > 2 * (size_t)ACL_USERS_MAX) { /* Most users have been deleted. */
        free_budgets(pubsub);
    }
    pubsub->matched_count++;
    LIST_FOR (item, &pubsub->kinds[CHANNEL_PATTERN]) {
        const struct topic *topic = CONTAINER_OF(item, struct topic, link);
        clients_charge(clients, 0, pubsub->spent_steps - charged_steps);
        charged_steps =
            pubsub->spent_steps - (pubsub->spent_steps - charged_steps) % CLIENTS_BYTES_PER_WORK;
        if (is_too_late(clients, publication, 0)) {
            clients_charge(clients, topic->count, 0);
            evict_subscribers(topic);
        } else if (!skips_wildcards || topic->size == 0 || topic->name[0] != '*') {
            receivers += deliver_to_pattern(&matching, topic);
        }
    }
    clients_charge(clients, 0, pubsub->spent_steps - charged_steps);
    return receivers;
}

static uint32_t deliver(struct clients *clients, struct pubsub *pubsub,
                        const struct publication *publication, bool skips_wildcards)
{
    const struct topic *topic = topic_find(pubsub, publication->kind, publication->channel);
    uint32_t receivers = 0;

    ASSERT(publication->kind != CHANNEL_PATTERN);
    clients_charge(clients, MESSAGE_WORK, 0);
    clients->pubsub->begun_work = clients->work;
    if (topic != NULL) {
        receivers += deliver_to(clients, topic, publication);
    }
    if (publication->kind == CHANNEL_NAME && pubsub->counts[CHANNEL_PATTERN] > 0) {
        receivers += deliver_to_patterns(clients, pubsub, publication, skips_wildcards);
    }
    return receivers;
}

uint32_t pubsub_deliver(struct clients *clients, const struct publication *publication)
{
    if (publication->kind == CHANNEL_PATTERN) {
        ASSERT(publication->is_lost);
        for (size_t i = 0; i < CHANNEL_KINDS_COUNT; i++) {
            LIST_FOR (item, &clients->pubsub->kinds[i]) {
                evict_subscribers(CONTAINER_OF(item, struct topic, link));
            }
        }
        return 0;
    }
    return deliver(clients, clients->pubsub, publication, false /* skips_wildcards */);
}

void pubsub_announce(struct clients *clients, const struct publication *publication)
{
    (void)deliver(clients, clients->pubsub, publication, true /* skips_wildcards */);
    (void)deliver(clients, clients->sentinel_pubsub, publication, false /* skips_wildcards */);
}

/* ---- Publishing ---- */

static uint64_t count_here(const struct pubsub *pubsub, enum channel_kind kind,
                           struct bytes channel)
{
    uint64_t count = pubsub_count(pubsub, kind, channel), steps = COUNT_STEPS;

    LIST_FOR (item, &pubsub->kinds[CHANNEL_PATTERN]) {
        const struct topic *topic = CONTAINER_OF(item, struct topic, link);
        if (kind != CHANNEL_NAME || steps <= VISIT_STEPS) {
            break;
        }
        steps -= VISIT_STEPS;
        if (glob_match((struct bytes){topic->name, topic->size}, channel, &steps) == GLOB_MATCH) {
            count += topic->count;
        }
    }
    return count;
}

uint64_t pubsub_count_receivers(const struct clients *clients, enum channel_kind kind,
                                struct bytes channel, bool is_local)
{
    const struct clients_io *io = &clients->io;

    return count_here(clients->pubsub, kind, channel) +
           (is_local ? 0 : io->count_subscribers(io->context, kind, channel, NULL));
}

struct publisher pubsub_begin(struct clients *clients, struct session *session,
                              struct publication_order order)
{
    struct publisher publisher = {.clients = clients, .session = session, .order = order};

    if (session != NULL && session->subscriptions.last_ns >= *clients->io.delivered_ns) {
        publisher.last_id = session->subscriptions.last_id;
    }
    return publisher;
}

/* The first message follows what the transaction follows, and each one follows the one before. */
static struct publication_order order_of_next(struct publisher *publisher, bool is_last)
{
    struct publication_order order = publisher->order;

    if (!is_last) {
        order.id = 0;
    }
    if (publisher->has_sent) {
        order.follows_count = 0;
    }
    if (publisher->last_id != 0) {
        uint64_t *follows =
            ARENA_ARRAY(&publisher->clients->arena, uint64_t, order.follows_count + 1);
        for (uint32_t i = 0; i < order.follows_count; i++) {
            follows[i] = order.follows[i];
        }
        follows[order.follows_count++] = publisher->last_id;
        order.follows = follows;
    }
    return order;
}

static void send_next(struct publisher *publisher, bool is_last)
{
    struct clients *clients = publisher->clients;
    struct publication *message = &publisher->next;

    if (!publisher->has_next) {
        return;
    }
    message->order = order_of_next(publisher, is_last);
    message->is_late = publisher->is_late;
    struct published published = clients->io.publish(clients->io.context, message);
    clients->pubsub->published++;
    publisher->has_next = false;
    publisher->has_sent = true;
    publisher->last_id = published.id;
    if (publisher->session != NULL) {
        struct session_subscriptions *own = &publisher->session->subscriptions;
        own->last_id = published.id;
        own->last_ns = clients->now.ns;
        own->last_large_message = MAX(own->last_large_message, published.large_number);
    }
    publisher->is_held |= published.is_held;
    publisher->is_behind = published.is_behind;
    publisher->last_receivers = published.is_held ? 0 : pubsub_deliver(clients, message);
    refbuf_release(message->share);
}

void pubsub_add(struct publisher *publisher, const struct publication *message)
{
    const struct session *session = publisher->session;

    send_next(publisher, false /* is_last */);
    publisher->next = *message;
    publisher->has_next = true;
    size_t size = message->channel.size + message->message.size;
    /* A small message takes the way of a large one of its session, which it would overtake. */
    bool follows_large = size > 0 && session != NULL &&
                         session->subscriptions.last_large_message != 0 &&
                         !pubsub_may_publish(session, 0 /* size */);
    if (refbuf_retain(message->share) == NULL && (size > PUBLICATION_LARGE_SIZE || follows_large)) {
        struct buf copy;
        buf_init(&copy, message->message.size + 1);
        buf_put_bytes(&copy, message->message);
        publisher->next.share = refbuf_from_buf(&copy);
        publisher->next.message = buf_bytes(&publisher->next.share->buf);
    }
}

uint64_t pubsub_count_elsewhere(struct publisher *publisher, const struct publication *message)
{
    const struct clients_io *io = &publisher->clients->io;

    publisher->is_local =
        publisher->session != NULL && publisher->session->listener_mode == LISTENER_CLUSTER;
    if (publisher->session == NULL || publisher->is_local) {
        return 0;
    }
    publisher->has_counted = true;
    return io->count_subscribers(io->context, message->kind, message->channel, &publisher->members);
}

void pubsub_pause(struct publisher *publisher)
{
    send_next(publisher, false /* is_last */);
}

void pubsub_end(struct publisher *publisher)
{
    send_next(publisher, true /* is_last */);
}

bool pubsub_must_wait(const struct publisher *publisher)
{
    if (publisher->is_local) { /* The wait only slows a client that publishes too fast. */
        return publisher->is_behind;
    }
    return publisher->has_counted &&
           (publisher->is_held || !member_set_is_empty(&publisher->members));
}

struct barrier_request pubsub_barrier(const struct publisher *publisher)
{
    ASSERT(!publisher->has_next);
    return (struct barrier_request){.members = &publisher->members, .follows = publisher->last_id};
}

bool pubsub_may_publish(const struct session *session, size_t size)
{
    const struct clients_io *io = &session->clients->io;

    return io->may_publish(io->context, size, session->subscriptions.last_large_message);
}

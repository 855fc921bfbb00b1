#include "node/peer/subscribers.h"

#include "base/glob.h"
#include "base/hash.h"
#include "base/time_units.h"

enum {
    FRAME_SIZE = 256 * 1024,
    ENTRY_SIZE = 16,   /* Of a topic in a frame, without its pattern. */
    CHANNEL_SIZE = 48, /* The memory of a member's channel, in a map that may be a third full. */
    RESEND_MS = 10,    /* The pause between two frames of a long list. */
    MATCH_STEPS = GLOB_STEPS / 8,
    OMIT_STEPS = 1024, /* If a member's patterns take more work, it is cheaper to send a message. */
};

/* A channel or pattern of this node, or a pattern of another. */
struct topic_count {
    struct list changed, ended;
    uint64_t hash, serial;
    uint32_t count;
    bool is_pattern;
    struct bytes pattern; /* Follows the struct. */
};

static uint64_t hash_of(uint64_t seed, enum channel_kind kind, struct bytes name)
{
    return hash_seeded(name, seed + (uint64_t)kind);
}

static struct topic_count *topic_new(uint64_t hash, bool is_pattern, struct bytes pattern)
{
    struct topic_count *topic = mem_alloc(sizeof(*topic) + pattern.size);

    *topic = (struct topic_count){.hash = hash,
                                  .is_pattern = is_pattern,
                                  .pattern = {(const uint8_t *)(topic + 1), pattern.size}};
    list_init(&topic->changed);
    list_init(&topic->ended);
    if (pattern.size > 0) {
        memcpy(topic + 1, pattern.data, pattern.size);
    }
    return topic;
}

/* -- This node's topics. */

static struct topic_count *topic_at(struct list *link)
{
    return CONTAINER_OF(link, struct topic_count, changed);
}

static void topic_free(struct subscribers *subscribers, struct topic_count *topic)
{
    (void)map_remove(&subscribers->topics, topic->hash);
    list_remove(&topic->changed);
    list_remove(&topic->ended);
    mem_free(topic);
}

void subscribers_set(struct subscribers *subscribers, enum channel_kind kind, struct bytes name,
                     uint32_t count)
{
    uint64_t hash = hash_of(subscribers->seed, kind, name);
    struct topic_count *topic = map_get(&subscribers->topics, hash);

    if (topic == NULL) {
        topic = topic_new(hash, kind == CHANNEL_PATTERN,
                          kind == CHANNEL_PATTERN ? name : (struct bytes){NULL, 0});
        (void)map_set(&subscribers->topics, hash, topic);
    }
    subscribers->own_count += (uint64_t)(count > 0) - (topic->count > 0);
    topic->count = count;
    topic->serial = ++subscribers->serial;
    list_remove(&topic->changed);
    list_remove(&topic->ended);
    list_push_back(&subscribers->changed, &topic->changed);
    if (count == 0) {
        list_push_back(&subscribers->ended, &topic->ended);
    }
    timer_set_by(subscribers->env->timers, &subscribers->timer, subscribers->env->now.ns);
}

/* Return the first topic that a member has not had, or the head of the list. */
static struct list *first_unsent(struct subscribers *subscribers,
                                 const struct member_subscribers *member)
{
    struct topic_count *last = map_get(&subscribers->topics, member->sent_hash);
    struct list *all = &subscribers->changed, *first = all;

    if (member->sent_serial == 0) {
        return all->next;
    }
    if (last != NULL && last->serial == member->sent_serial) {
        return last->changed.next;
    }
    while (first->prev != all && topic_at(first->prev)->serial > member->sent_serial) {
        first = first->prev;
    }
    return first;
}

bool subscribers_send(struct subscribers *subscribers, struct connection *connection)
{
    struct member_subscribers *member = &subscribers->of[connection->member];
    struct list *all = &subscribers->changed;
    struct list *first = connection->blocked ? all : first_unsent(subscribers, member);
    struct node_env *env = subscribers->env;
    size_t count = 0, size = 0;

    struct list *end = first;
    for (; end != all && size < FRAME_SIZE; end = end->next, count++) {
        size += ENTRY_SIZE + topic_at(end)->pattern.size;
    }
    struct control_topic *topics = ARENA_ARRAY(&env->step, struct control_topic, count);
    for (size_t i = 0; i < count; i++, first = first->next) {
        const struct topic_count *topic = topic_at(first);
        topics[i] =
            (struct control_topic){topic->hash, topic->count, topic->is_pattern, topic->pattern};
        member->sent_serial = topic->serial;
        member->sent_hash = topic->hash;
    }
    if (count > 0) {
        link_send_control(subscribers->links, connection,
                          (struct control){.type = WIRE_SUBSCRIBERS,
                                           .subscribers = {.seed = subscribers->seed,
                                                           .topics = topics,
                                                           .topics_count = (uint32_t)count}});
    }
    if (list_empty(all) || topic_at(all->prev)->serial <= member->sent_serial) {
        return true;
    }
    timer_set_by(env->timers, &subscribers->timer, node_env_after_ns(env, RESEND_MS));
    return false;
}

static void on_timer(void *context, struct timer *timer)
{
    struct subscribers *subscribers = context;
    uint64_t known_serial = subscribers->serial;

    (void)timer;
    for (uint16_t i = 0; i < subscribers->members->count; i++) {
        struct connection *connection = subscribers->links->peers[i].connection;
        if (connection != NULL && !subscribers_send(subscribers, connection)) {
            known_serial = MIN(known_serial, subscribers->of[i].sent_serial);
        }
    }
    LIST_FOR_SAFE (link, after, &subscribers->ended) {
        struct topic_count *topic = CONTAINER_OF(link, struct topic_count, ended);
        if (topic->serial > known_serial) {
            break;
        }
        topic_free(subscribers, topic);
    }
}

void subscribers_on_established(struct subscribers *subscribers)
{
    if (!list_empty(&subscribers->changed)) {
        timer_set_by(subscribers->env->timers, &subscribers->timer, subscribers->env->now.ns);
    }
}

/* -- The topics of the other members. */

static uint64_t size_of(const struct control_topic *topic)
{
    return CHANNEL_SIZE +
           (topic->is_pattern ? sizeof(struct topic_count) + topic->pattern.size : 0);
}

static void remove_topic(struct member_subscribers *member, const struct control_topic *topic)
{
    struct topic_count *old = map_remove(&member->patterns, topic->hash);

    if (old != NULL) {
        member->size -=
            size_of(&(struct control_topic){.is_pattern = true, .pattern = old->pattern});
        mem_free(old);
    } else if (map_remove(&member->channels, topic->hash) != NULL) {
        member->size -= CHANNEL_SIZE;
    }
}

static void add_topic(struct member_subscribers *member, const struct control_topic *topic)
{
    member->size += size_of(topic);
    if (topic->is_pattern) {
        struct topic_count *pattern = topic_new(topic->hash, true /* is_pattern */, topic->pattern);
        pattern->count = topic->count;
        (void)map_set(&member->patterns, topic->hash, pattern);
    } else {
        (void)map_set(&member->channels, topic->hash, (void *)(uintptr_t)topic->count);
    }
}

/* The topics of all other members together get as much memory as this node's own. */
void subscribers_on_frame(struct subscribers *subscribers, struct connection *connection,
                          const struct control *control)
{
    struct member_subscribers *member = &subscribers->of[connection->member];
    uint64_t others_size = subscribers->remote_size - member->size;

    member->seed = control->subscribers.seed;
    for (uint32_t i = 0; i < control->subscribers.topics_count; i++) {
        const struct control_topic *topic = &control->subscribers.topics[i];
        remove_topic(member, topic);
        if (topic->count == 0) {
            continue;
        }
        if (others_size + member->size + size_of(topic) <=
            subscribers->env->options.pubsub_max_bytes) {
            add_topic(member, topic);
        } else {
            member->is_partial = true;
        }
    }
    subscribers->remote_size = others_size + member->size;
}

void subscribers_on_pong(struct subscribers *subscribers, uint16_t index)
{
    subscribers->unknown_count -= subscribers->of[index].had_topics;
    subscribers->of[index].had_topics = false;
}

void subscribers_on_configuration(struct subscribers *subscribers,
                                  const struct configuration *configuration)
{
    for (uint16_t i = 0; i < configuration->members_count; i++) {
        if (configuration->members[i].status >= MEMBER_REMOVED) {
            subscribers_on_pong(subscribers, i);
        }
    }
}

void subscribers_on_closed(struct subscribers *subscribers, uint16_t index)
{
    struct member_subscribers *member = &subscribers->of[index];

    MAP_FOR (i, &member->patterns) {
        mem_free(member->patterns.slots[i].value);
    }
    map_release(&member->patterns);
    map_release(&member->channels);
    subscribers->remote_size -= member->size;
    bool had_topics = member->had_topics ||
                      (member->size > 0 && !member_table_has_left(subscribers->members, index));
    subscribers->unknown_count += had_topics && !member->had_topics;
    *member = (struct member_subscribers){.had_topics = had_topics};
    map_init(&member->patterns);
    map_init(&member->channels);
}

/* Return the member's subscribers that receive a message, and reduce `*steps` by the work. */
static uint64_t count_at(const struct member_subscribers *member, enum channel_kind kind,
                         struct bytes channel, uint64_t *steps)
{
    uint64_t count = (uintptr_t)map_get(&member->channels, hash_of(member->seed, kind, channel));

    if (kind != CHANNEL_NAME) {
        return count;
    }
    MAP_FOR (i, &member->patterns) {
        const struct topic_count *topic = member->patterns.slots[i].value;
        enum glob_result result = glob_match(topic->pattern, channel, steps);
        if (result == GLOB_OVER_BUDGET || *steps == 0) {
            *steps = 0;
            break;
        }
        --*steps;
        count += result == GLOB_MATCH ? topic->count : 0;
    }
    return count;
}

uint64_t subscribers_count(const struct subscribers *subscribers, enum channel_kind kind,
                           struct bytes channel, struct member_set *where)
{
    uint64_t sum = 0, steps = MATCH_STEPS;

    for (uint16_t i = 0; subscribers->remote_size > 0 && i < subscribers->members->count; i++) {
        const struct member_subscribers *member = &subscribers->of[i];
        if ((member->size == 0 && !member->is_partial) || !link_is_up(subscribers->links, i)) {
            continue;
        }
        uint64_t count = count_at(member, kind, channel, &steps);
        if (where != NULL && (count > 0 || member->is_partial || steps == 0)) {
            member_set_add(where, i);
        }
        sum += count;
    }
    return sum;
}

bool subscribers_exist(const struct subscribers *subscribers)
{
    return subscribers->members->count > 1 &&
           (subscribers->own_count > 0 || subscribers->remote_size > 0 ||
            subscribers->unknown_count > 0);
}

bool subscribers_may_receive(const struct subscribers *subscribers, uint16_t index,
                             enum channel_kind kind, struct bytes channel)
{
    const struct member_subscribers *member = &subscribers->of[index];
    uint64_t steps = OMIT_STEPS;

    return member->is_partial ||
           (member->size > 0 && (count_at(member, kind, channel, &steps) > 0 || steps == 0));
}

/* -- Life cycle. */

void subscribers_init(struct subscribers *subscribers)
{
    map_init(&subscribers->topics);
    list_init(&subscribers->changed);
    list_init(&subscribers->ended);
    subscribers->timer = (struct timer){.fire = on_timer, .context = subscribers};
    for (size_t i = 0; i < ARRAY_COUNT(subscribers->of); i++) {
        map_init(&subscribers->of[i].patterns);
        map_init(&subscribers->of[i].channels);
    }
}

void subscribers_release(struct subscribers *subscribers)
{
    while (!list_empty(&subscribers->changed)) {
        topic_free(subscribers, topic_at(subscribers->changed.next));
    }
    map_release(&subscribers->topics);
    for (uint16_t i = 0; i < subscribers->members->count; i++) {
        subscribers_on_closed(subscribers, i);
    }
}

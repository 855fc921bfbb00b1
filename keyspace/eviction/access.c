/* keyspace/eviction/access.c - when keys were last used, and how often. */
#include "keyspace/eviction/access.h"

#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/vnode/layer.h"
#include "ring/slot.h"

enum {
    WAYS_COUNT = 4,             /* Each use searches one set, which has half of a cache line. */
    SETS_FEW = 8192,            /* Without an LRU or LFU policy, the table only serves OBJECT. */
    TICK_SHIFT = 24,            /* A tick has about 17 ms, so 32 bits last for two years. */
    IDLE_MAX_S = (1 << 24) - 1, /* Of RESTORE. As in Redis, and well within those two years. */
    SEND_MS = 10,               /* A message for each use would add to every read. */
    TOUCHES_MAX = 4096,         /* A full batch is sent at once, which limits its memory. */
};

struct access_entry {
    uint32_t tag : 23;         /* 0: the entry is free. */
    uint32_t is_backdated : 1; /* The last use is a RESTORE with an idle time. */
    uint32_t frequency : 8;
    uint32_t tick;
};

struct access_set {
    struct access_entry entries[WAYS_COUNT];
};

/* -- The table. A key's id is its position, followed by four bits for the database. */

/* These are added to the id of a use. The last two come only together with the first. */
static const uint64_t ID_REPLACES = 1ULL << 50, ID_FORGETS = 1ULL << 51, ID_RESTORES = 1ULL << 52;

static uint64_t id_of(uint8_t database, uint64_t position)
{
    return position * QUORUM_DATABASES + database % QUORUM_DATABASES;
}

static uint16_t partition_of_id(const struct env *env, uint64_t id)
{
    return slot_partition((uint16_t)((id / QUORUM_DATABASES >> 32) % SLOTS_COUNT),
                          env->options.partitions_count);
}

/* The multiplication is Fibonacci hashing (Knuth, volume 3, section 6.4). */
static struct access_set *set_of(const struct access_table *table, uint64_t id, uint32_t *tag)
{
    uint64_t hash = id % ID_REPLACES * 0x9e3779b97f4a7c15ULL;

    *tag = MAX((uint32_t)(hash >> 41), 1U);
    return &table->sets[hash >> 12 & (table->sets_count - 1)];
}

static uint32_t ticks_since(const struct access_table *table, const struct access_entry *entry)
{
    return (uint32_t)(table->env->now.ns >> TICK_SHIFT) - entry->tick;
}

static int64_t idle_ms_of(const struct access_table *table, const struct access_entry *entry)
{
    return (int64_t)(((uint64_t)ticks_since(table, entry) << TICK_SHIFT) / NS_PER_MS);
}

static uint8_t decayed(const struct access_table *table, unsigned frequency, int64_t idle_ms)
{
    int64_t period_ms = (int64_t)table->env->config->lfu_decay_minutes * 60 * 1000;

    return (uint8_t)(period_ms == 0 ? frequency
                                    : frequency - MIN(idle_ms / period_ms, (int64_t)frequency));
}

static uint8_t frequency_of(const struct access_table *table, const struct access_entry *entry)
{
    return decayed(table, entry->frequency, idle_ms_of(table, entry));
}

/* Return the entry with `tag`, or else the least valuable one of the set. */
static struct access_entry *find(struct access_table *table, struct access_set *set, uint32_t tag,
                                 bool is_lfu)
{
    struct access_entry *worst = set->entries;
    uint64_t worst_score = 0;

    for (struct access_entry *entry = set->entries; entry < set->entries + WAYS_COUNT; entry++) {
        if (entry->tag == tag) {
            return entry;
        }
        uint64_t rarity = is_lfu ? UINT8_MAX - frequency_of(table, entry) : 0;
        uint64_t score = entry->tag == 0 ? UINT64_MAX : rarity << 32 | ticks_since(table, entry);
        if (score > worst_score) {
            worst = entry;
            worst_score = score;
        }
    }
    return worst;
}

static void count_use(struct access_table *table, struct access_entry *entry, bool may_create)
{
    struct env *env = table->env;
    uint8_t frequency = frequency_of(table, entry);
    uint64_t above = (uint64_t)MAX(frequency - KEY_FREQUENCY_NEW, 0);
    bool grows =
        frequency < UINT8_MAX && prng_chance(&env->prng, above * env->config->lfu_log_factor + 1);

    /* A write may create the key after an earlier one with this entry has expired or was evicted.
     * The new key must not inherit a frequency that has decayed below that of new keys. */
    entry->frequency = (uint8_t)MAX(frequency + grows, may_create ? KEY_FREQUENCY_NEW : 0);
}

/* `restored` is as in MESSAGE_TOUCH. */
static void record(struct access_table *table, uint64_t id, uint64_t restored, bool is_lfu)
{
    uint32_t tag, tick = (uint32_t)(table->env->now.ns >> TICK_SHIFT);
    struct access_set *set = set_of(table, id, &tag);
    struct access_entry *entry = find(table, set, tag, is_lfu);
    bool is_new = entry->tag != tag, may_create = (id & ID_REPLACES) != 0;

    if ((id & ID_FORGETS) != 0) {
        if (!is_new) {
            entry->tag = 0;
        }
        return;
    }
    if (is_new) {
        *entry = (struct access_entry){tag & 0x7fffff, false, KEY_FREQUENCY_NEW, tick};
    }
    uint64_t idle_ns = MIN(restored >> 8, (uint64_t)IDLE_MAX_S) * 1000 * NS_PER_MS;
    if ((id & ID_RESTORES) != 0) {
        entry->frequency = (uint8_t)restored;
    } else if (is_lfu && !(is_new && may_create)) { /* Creating a key does not count. */
        count_use(table, entry, may_create);
    }
    entry->is_backdated = idle_ns > 0;
    entry->tick = tick - (idle_ns > 0 ? (uint32_t)(idle_ns >> TICK_SHIFT) + 1 : 0);
}

/* Record a use of a local key for a policy. The first one gives the table its full size. */
static void record_for_policy(struct access_table *table, uint64_t id, uint64_t restored)
{
    const struct options *config = table->env->config;
    uint64_t count = config->access_table_bytes / sizeof(struct access_set);

    if (count >= 2 * table->sets_count) {
        mem_free(table->sets);
        table->sets_count = (size_t)1 << (63 - __builtin_clzll(count));
        table->sets = mem_alloc_zero(table->sets_count, sizeof(struct access_set));
    }
    record(table, id, restored, policy_is_lfu(options_policy(config, id % QUORUM_DATABASES)));
}

struct key_access access_of(const struct access_table *table, struct bytes key, int64_t written_ms)
{
    int64_t now_ms = table->env->now.wall_ms;
    uint32_t tag;
    const struct access_set *set = set_of(table, id_of(key_database(key), key_position(key)), &tag);
    unsigned frequency = KEY_FREQUENCY_NEW;
    int64_t idle_ms = now_ms - MIN(MAX(written_ms, (int64_t)0), now_ms);

    for (unsigned i = 0; i < WAYS_COUNT; i++) {
        const struct access_entry *entry = &set->entries[i];
        if (entry->tag == tag) {
            frequency = entry->frequency;
            idle_ms = MIN(entry->is_backdated ? INT64_MAX : idle_ms, idle_ms_of(table, entry));
        }
    }
    return (struct key_access){now_ms - idle_ms, decayed(table, frequency, idle_ms)};
}

/* -- Passing uses to the replicas. */

/* The fields of the MESSAGE_TOUCH for one member. */
struct batch {
    struct buf ids, restored;
};

static void send_batch(struct env *env, uint16_t member, const struct batch *batch)
{
    struct message message = {
        .type = MESSAGE_TOUCH,
        .touch = {.ids = (const void *)batch->ids.data,
                  .ids_count = (uint32_t)(batch->ids.size / sizeof(uint64_t)),
                  .restored = (const void *)batch->restored.data,
                  .restored_count = (uint32_t)(batch->restored.size / sizeof(uint64_t))}};

    if (message.touch.ids_count > 0 && member != env->options.self && member_is_live(env, member)) {
        send_message(env, member, &message);
    }
}

void access_flush(struct access_table *table)
{
    struct env *env = table->env;
    const uint64_t *ids = (const void *)table->touches.data;
    const uint64_t *restored = (const void *)table->restored.data;
    uint16_t members = env->options.members_count;

    if (table->touches.size == 0) {
        return;
    }
    struct batch *batches = mem_alloc_zero(members, sizeof(*batches));
    for (uint16_t member = 0; member < members; member++) {
        buf_init(&batches[member].ids, SIZE_MAX);
        buf_init(&batches[member].restored, SIZE_MAX);
    }
    for (size_t i = 0; i < table->touches.size / sizeof(*ids); i++) {
        const struct replica_list *replicas = &env->replicas[partition_of_id(env, ids[i])];
        const uint64_t *own = (ids[i] & ID_RESTORES) != 0 ? restored++ : NULL;
        for (unsigned j = 0; j < replicas->count; j++) {
            buf_put(&batches[replicas->members[j]].ids, &ids[i], sizeof(*ids));
            if (own != NULL) {
                buf_put(&batches[replicas->members[j]].restored, own, sizeof(*own));
            }
        }
    }
    for (uint16_t member = 0; member < members; member++) {
        send_batch(env, member, &batches[member]);
        buf_release(&batches[member].ids);
        buf_release(&batches[member].restored);
    }
    mem_free(batches);
    buf_clear(&table->touches);
    buf_clear(&table->restored);
    table->sent_ns = env->now.ns;
}

static void on_timer(void *context, struct timer *timer)
{
    (void)timer;
    access_flush(context);
}

void access_touch(struct access_table *table, struct key_use use)
{
    struct env *env = table->env;
    uint64_t id = id_of(use.database, use.position);
    if (use.kind == KEY_USE_REPLACE) {
        id |= ID_REPLACES;
    } else if (use.kind == KEY_USE_FORGET) {
        id |= ID_REPLACES | ID_FORGETS;
    } else if (use.kind == KEY_USE_RESTORE) {
        id |= ID_REPLACES | ID_RESTORES;
    }
    uint64_t restored = (uint64_t)use.idle_s << 8 | use.frequency;

    if (!policy_tracks_use(options_policy(env->config, use.database))) {
        record(table, id, restored, false /* is_lfu */);
        return;
    }
    if (env->replicas[partition_of_id(env, id)].self >= 0) {
        record_for_policy(table, id, restored);
    }
    if (use.kind == KEY_USE_RESTORE) {
        buf_put(&table->restored, &restored, sizeof(restored));
    }
    if (table->touches.size == 0) {
        timer_set(env->background, &table->timer,
                  table->sent_ns + members_broadcast_interval_ns(env, SEND_MS));
    }
    buf_put(&table->touches, &id, sizeof(id));
    if (table->touches.size == TOUCHES_MAX * sizeof(id)) {
        access_flush(table);
    }
}

void access_on_message(struct access_table *table, uint16_t from, const struct message *message)
{
    const struct message_touch *touch = &message->touch;

    (void)from;
    for (uint32_t i = 0, next = 0; i < touch->ids_count; i++) {
        bool restores = (touch->ids[i] & ID_RESTORES) != 0 && next < touch->restored_count;
        record_for_policy(table, touch->ids[i], restores ? touch->restored[next++] : 0);
    }
}

void access_init(struct access_table *table, struct vnode_layer *layer)
{
    *table = (struct access_table){
        .env = layer->env,
        .sets = mem_alloc_zero(SETS_FEW, sizeof(struct access_set)),
        .sets_count = SETS_FEW,
        .timer = {.fire = on_timer, .context = table, .rank = TIMER_RANK_SWEEP},
    };
    buf_init(&table->touches, TOUCHES_MAX * sizeof(uint64_t));
    buf_init(&table->restored, TOUCHES_MAX * sizeof(uint64_t));
    layer->access = table;
    layer->access_of = access_of;
}

void access_release(struct access_table *table)
{
    mem_free(table->sets);
    buf_release(&table->touches);
    buf_release(&table->restored);
}

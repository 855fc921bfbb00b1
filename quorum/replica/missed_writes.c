/* quorum/replica/missed_writes.c - answers an anti-entropy request with the keys whose writes the
 * sender has missed. */
#include "quorum/replica/missed_writes.h"

#include "base/hash.h"
#include "quorum/env/deferred.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/record/message.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/vnodes.h"

enum {
    RESPONSE_KEYS_MAX = 512,
    RESPONSE_BYTES_MAX = 256 * 1024,
    KEY_TABLE = 2 * RESPONSE_KEYS_MAX,
};

_Static_assert((KEY_TABLE & (KEY_TABLE - 1)) == 0, "the table is indexed with a mask");

/* The keys of one response, with a hash index. */
struct key_set {
    struct message_key *keys;
    uint32_t count;
    uint16_t table[KEY_TABLE]; /* Index + 1; 0: free. */
};

/* Return the table position of `key`, or the free position where it belongs. */
static uint32_t key_place(const struct store *store, const struct key_set *set, struct bytes key)
{
    uint32_t at = (uint32_t)hash_seeded(key, store->env->options.hash_seed) & (KEY_TABLE - 1);

    ASSERT(set->count <= RESPONSE_KEYS_MAX);
    while (set->table[at] != 0 && !bytes_equal(set->keys[set->table[at] - 1].key, key)) {
        at = (at + 1) & (KEY_TABLE - 1);
    }
    return at;
}

/* Select the first logged keys whose dots `theirs` lacks. Return the number of such log entries. */
static uint64_t choose_keys(struct store *store, const struct vnode *partition,
                            const struct dotset *theirs, struct key_set *set, bool *complete)
{
    struct dotlog_entry entry;
    uint64_t lacking = 0;
    size_t at = 0;

    *complete = true;
    while (dotlog_next(&partition->log, &at, &entry)) {
        if (dotset_has(theirs, entry.dot)) {
            continue;
        }
        lacking++;
        if (store_is_unreadable(store, entry.key)) {
            continue; /* Another replica may be able to send this key. */
        }
        uint32_t place = key_place(store, set, entry.key);
        if (set->table[place] != 0) {
            continue;
        }
        if (set->count == RESPONSE_KEYS_MAX) {
            *complete = false;
            continue;
        }
        set->keys[set->count++] = (struct message_key){.key = entry.key};
        set->table[place] = (uint16_t)set->count;
    }
    ASSERT(set->count <= lacking);
    return lacking;
}

static void on_load(void *context, const struct load_waiter *waiter, struct bytes key, enum err err)
{
    struct store *store = context;

    (void)key;
    if (err == OK) {
        dispatch_again(store->env, waiter->from, waiter->message);
    } else {
        store->env->stats.outcome_corrupt++; /* The next anti-entropy round asks again. */
    }
}

/* Fill in the state of the keys, and reduce `count` to those that are cached and fit. Return false
 * if the first key must be read from the disk. */
static bool fill_keys(struct store *store, uint16_t from, const struct message *pull,
                      struct message_key *keys, uint32_t *count, bool *complete)
{
    const struct load_waiter waiter = {
        .on_load = on_load, .context = store, .from = from, .message = pull};
    size_t bytes = 0;

    for (uint32_t i = 0; i < *count; i++) {
        struct object object;
        uint64_t sequence;
        if (i > 0 && !store_peek(store, keys[i].key, &object, &sequence)) {
            /* Prefetch the rest for the next request and respond now. Waiting for each key in turn
             * could evict the first ones. */
            store_prefetch_keys(store, keys + i, *count - i);
            *count = i;
            *complete = false;
            return true;
        }
        if (i == 0 && store_load_first(store, keys, *count, waiter, &object) == LOAD_WAITING) {
            return false;
        }
        for (uint32_t j = 0; j < object.versions_count; j++) {
            bytes += 64 + object.versions[j].payload.size;
        }
        if (i > 0 && bytes > RESPONSE_BYTES_MAX) {
            *count = i;
            *complete = false;
            return true;
        }
        keys[i].versions = object.versions;
        keys[i].versions_count = object.versions_count;
        keys[i].residual = object.residual;
        keys[i].residual_count = object.residual_count;
    }
    return true;
}

/* Return true if `dot` is the dot of a listed version, and so needs no log entry. */
static bool key_holds(const struct message_key *key, struct dot dot)
{
    for (uint32_t i = 0; i < key->versions_count; i++) {
        if (dot_equal(key->versions[i].dot, dot)) {
            return true;
        }
    }
    return false;
}

void missed_writes_on_request(struct store *store, uint16_t from, const struct message *pull)
{
    struct env *env = store->env;
    struct vnode *partition = &store->vnodes->partitions[pull->partition];
    struct key_set *set = arena_alloc_zero(&env->step, sizeof(*set));
    struct message_vector vector = {.partition = pull->partition, .vector = partition->vector};
    struct message response = {
        .type = MESSAGE_PULL_RESPONSE,
        .partition = pull->partition,
        .pull_response.vector = &vector,
        .pull_response.may_lack = health_may_lack_siblings(store->health, pull->partition),
    };

    ASSERT(pull->type == MESSAGE_PULL);
    if (pull->pull.vector == NULL || vnode_is_untrusted(store->vnodes, pull->partition) ||
        replica_index(env, pull->partition, env->options.self) < 0 ||
        replica_index(env, pull->partition, from) < 0) {
        return;
    }
    const struct dotset *theirs = &pull->pull.vector->vector;
    set->keys = ARENA_ARRAY(&env->step, struct message_key, RESPONSE_KEYS_MAX);
    uint64_t lacking = choose_keys(store, partition, theirs, set, &response.pull_response.complete);
    if (lacking > 0 && set->count == 0) {
        return; /* An empty response would make the peer repeat the request at once. */
    }
    response.pull_response.keys = set->keys;
    response.pull_response.keys_count = set->count;
    response.pull_response.log_truncated =
        lacking < dotset_missing_count(&partition->vector, theirs);
    /* A truncated log is still useful: the receiver adds only the listed dots. */
    if (!fill_keys(store, from, pull, set->keys, &response.pull_response.keys_count,
                   &response.pull_response.complete)) {
        return;
    }
    struct message_logged *logged =
        ARENA_ARRAY(&env->step, struct message_logged, partition->log.count);
    struct dotlog_entry entry;
    size_t at = 0;
    while (dotlog_next(&partition->log, &at, &entry)) {
        uint16_t index = set->table[key_place(store, set, entry.key)];
        if (index != 0 && index <= response.pull_response.keys_count &&
            !dotset_has(theirs, entry.dot) && !key_holds(&set->keys[index - 1], entry.dot)) {
            logged[response.pull_response.logged_count++] =
                (struct message_logged){entry.dot, entry.key};
        }
    }
    ASSERT(response.pull_response.logged_count <= lacking);
    response.pull_response.logged = logged;
    env->stats.anti_entropy_responses_sent++;
    env->stats.anti_entropy_keys_sent += response.pull_response.keys_count;
    env->stats.anti_entropy_bytes_sent += message_keys_bytes(&response);
    send_when_durable(store->commit, from, &response, group_commit_newest(store->commit));
}

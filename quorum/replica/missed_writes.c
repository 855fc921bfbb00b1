/* quorum/replica/missed_writes.c - answers an anti-entropy request with the keys whose writes the
 * sender has missed. */
#include "quorum/replica/missed_writes.h"

#include "base/hash.h"
#include "base/mutant.h"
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
    RESPONSE_DOTS_MAX = 8192,
    KEY_TABLE = 2 * RESPONSE_KEYS_MAX,
};

static_assert((KEY_TABLE & (KEY_TABLE - 1)) == 0, "the table is indexed with a mask");

/* A log entry whose dot the receiver lacks. */
struct missed_dot {
    struct dot dot;
    uint32_t key_index;
    struct bytes replaced; /* See struct dotlog_entry. */
};

/* The oldest log entries that the receiver lacks, and their keys with a hash index. Because no
 * entry is passed over, the receiver's dot set grows without gaps. */
struct key_set {
    struct message_key *keys;
    uint32_t count, count_max;
    size_t bytes_max;          /* Of the versions. */
    uint16_t table[KEY_TABLE]; /* Index + 1; 0: free. */
    struct missed_dot *dots;
    uint32_t dots_count;
    size_t dots_bytes;   /* The size of the key and the replaced dots of each of `dots`. */
    uint32_t unreadable; /* The entries that were left out because of their records. */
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

/* Add a log entry unless `theirs` has its dot. Return false if the set is full. */
static bool choose_entry(struct store *store, struct key_set *set, const struct dotset *theirs,
                         const struct dotlog_entry *entry)
{
    if (dotset_has(theirs, entry->dot)) {
        return true;
    }
    if (store_is_unreadable(store, entry->key)) {
        set->unreadable++; /* Another replica may be able to send this key. */
        return true;
    }
    uint32_t place = key_place(store, set, entry->key);
    if (set->dots_count == RESPONSE_DOTS_MAX || set->dots_bytes >= RESPONSE_BYTES_MAX ||
        (set->table[place] == 0 && set->count == set->count_max)) {
        return false;
    }
    if (set->table[place] == 0) {
        set->keys[set->count++] = (struct message_key){.key = entry->key};
        set->table[place] = (uint16_t)set->count;
    }
    set->dots[set->dots_count++] =
        (struct missed_dot){entry->dot, set->table[place] - 1U, entry->replaced};
    set->dots_bytes += entry->key.size + entry->replaced.size;
    return true;
}

/* Fill the empty set from the log archive. The result is ARCHIVE_READY if it has got a key. */
static enum archive_result choose_archived(struct store *store, uint16_t from,
                                           const struct message *pull, struct key_set *set)
{
    const struct dotset *applied = &store->vnodes->partitions[pull->partition].vector;
    enum archive_result result;
    struct dotlog_entry entry;
    struct bytes entries;

    while ((result = log_archive_read(store->vnodes, from, pull, &entries)) == ARCHIVE_READY) {
        struct reader in = reader_of(entries);
        bool fits = true;
        /* The vnode may have been reset since an entry was written. */
        while (fits && log_archive_next(&in, &entry)) {
            fits = !dotset_has(applied, entry.dot) ||
                   choose_entry(store, set, &pull->pull.vector->vector, &entry);
        }
        if (set->count > 0) {
            break;
        }
        log_archive_advance(store->vnodes, from, pull->partition);
    }
    return result;
}

/* Fill the empty set from the tail of the log. Return true if it has taken all that `theirs` lacks.
 */
static bool choose_recent(struct store *store, const struct vnode *partition,
                          const struct dotset *theirs, struct key_set *set)
{
    struct dotlog_entry entry;
    size_t at = 0;

    set->unreadable = 0;
    while (dotlog_next(&partition->log, &at, &entry)) {
        if (!choose_entry(store, set, theirs, &entry)) {
            return false;
        }
    }
    return true;
}

/* Return true if the tail of the log has every write that replica number `replica` lacks. Entries
 * leave the log when they are reported, which can be after the request with `theirs` was sent. */
static bool tail_has_all(const struct vnode *partition, int replica, const struct dotset *theirs)
{
    struct dotlog_entry entry;
    struct dotset applied;
    size_t at = 0;

    dotset_init(&applied);
    dotset_copy(&applied, theirs);
    if (partition->report_valid[replica]) {
        dotset_join(&applied, &partition->reports[replica]);
    }
    uint64_t missing = dotset_missing_count(&partition->vector, &applied);
    bool may_have_all = missing <= partition->log.count;
    while (may_have_all && missing > 0 && dotlog_next(&partition->log, &at, &entry)) {
        missing -= !dotset_has(&applied, entry.dot);
    }
    dotset_release(&applied);
    return missing == 0;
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

/* Omit the values that the receiver has applied. Return the size of the remaining versions. */
static size_t omit_known_values(struct object *object, const struct dotset *theirs)
{
    size_t bytes = 0;

    for (uint32_t i = 0; i < object->versions_count; i++) {
        struct version *version = &object->versions[i];
        if (version->kind == VERSION_VALUE && dotset_has(theirs, version->dot)) {
            version->payload = (struct bytes){NULL, 0};
            version->payload_absent = true;
        }
        bytes += 64 + version->payload.size;
    }
    return bytes;
}

/* Fill in the state of the first keys, as far as they are cached and fit. All states must be from
 * the same step as the dot set in the response. Return their number, or 0 if the request waits for
 * the disk. */
static uint32_t fill_keys(struct store *store, uint16_t from, const struct message *pull,
                          const struct key_set *set)
{
    const struct load_waiter waiter = {
        .on_load = on_load, .context = store, .from = from, .message = pull};
    size_t bytes = 0;

    for (uint32_t i = 0; i < set->count; i++) {
        struct message_key *key = &set->keys[i];
        struct object object;
        uint64_t sequence;
        if (!store_peek(store, key->key, &object, &sequence)) {
            if (i == 0) {
                preload_keys(store, set->keys, set->count, set->bytes_max, &waiter);
            }
            return i;
        }
        bytes += omit_known_values(&object, &pull->pull.vector->vector);
        if (i > 0 && bytes > set->bytes_max) {
            return i;
        }
        *key = (struct message_key){key->key, object.versions, object.versions_count,
                                    object.residual, object.residual_count};
    }
    return set->count;
}

/* Return true if `dot` is the dot of a listed version. */
static bool key_holds(const struct message_key *key, struct dot dot)
{
    for (uint32_t i = 0; i < key->versions_count; i++) {
        if (dot_equal(key->versions[i].dot, dot)) {
            return true;
        }
    }
    return false;
}

static struct message_logged logged_of(struct env *env, const struct missed_dot *missed,
                                       struct bytes key)
{
    enum { ITEM_SIZE_MIN = 8 + 1 + 1 };
    struct message_logged logged = {.dot = missed->dot, .key = key};

    if (missed->replaced.size > 0) {
        size_t count_max = missed->replaced.size / ITEM_SIZE_MIN;
        struct dot *dots = ARENA_ARRAY(&env->step, struct dot, count_max);
        for (struct reader in = reader_of(missed->replaced); reader_left(&in) > 0;) {
            (void)dotlog_read_item(&in, &dots[logged.replaced_count++]);
        }
        logged.replaced = dots;
    }
    return logged;
}

/* List the chosen dots of the response's keys. From a complete response the receiver takes the dots
 * of all versions, so these need no entry, unless it names replaced dots or is to show that a later
 * write is missing. */
static void list_dots(struct env *env, const struct key_set *set,
                      struct message_pull_response *response)
{
    struct message_logged *logged = ARENA_ARRAY(&env->step, struct message_logged, set->dots_count);
    uint32_t *gone_end = arena_alloc_zero(&env->step, (set->count + 1) * sizeof(*gone_end));

    for (uint32_t i = 0; i < set->dots_count; i++) { /* By key: the end of its last absent write. */
        const struct missed_dot *missed = &set->dots[i];
        if (!response->complete || missed->replaced.size > 0 ||
            !key_holds(&set->keys[missed->key_index], missed->dot)) {
            gone_end[missed->key_index] = i + 1;
        }
    }
    for (uint32_t i = 0; i < set->dots_count; i++) {
        const struct missed_dot *missed = &set->dots[i];
        const struct message_key *key = &set->keys[missed->key_index];
        if (missed->key_index < response->keys_count && i < gone_end[missed->key_index]) {
            logged[response->logged_count++] = logged_of(env, missed, key->key);
        }
    }
    response->logged = logged;
}

/* Return an empty set in the step's arena, for at most `units` keys and as many kilobytes. */
static struct key_set *key_set_new(struct env *env, uint32_t units)
{
    struct key_set *set = arena_alloc_zero(&env->step, sizeof(*set));

    set->count_max = MIN(units, (uint32_t)RESPONSE_KEYS_MAX);
    set->bytes_max = (size_t)MIN((uint64_t)units * 1024, (uint64_t)RESPONSE_BYTES_MAX);
    set->keys = ARENA_ARRAY(&env->step, struct message_key, RESPONSE_KEYS_MAX);
    set->dots = ARENA_ARRAY(&env->step, struct missed_dot, RESPONSE_DOTS_MAX);
    return set;
}

const struct message_logged *missed_writes_list(struct store *store, uint16_t partition,
                                                const struct dotset *theirs, uint32_t *count)
{
    struct env *env = store->env;
    struct key_set *set = key_set_new(env, UINT32_MAX);

    (void)choose_recent(store, &store->vnodes->partitions[partition], theirs, set);
    struct message_logged *logged = ARENA_ARRAY(&env->step, struct message_logged, set->dots_count);
    for (uint32_t i = 0; i < set->dots_count; i++) {
        logged[i] = logged_of(env, &set->dots[i], set->keys[set->dots[i].key_index].key);
    }
    *count = set->dots_count;
    return logged;
}

void missed_writes_on_request(struct store *store, uint16_t from, const struct message *pull)
{
    struct env *env = store->env;
    struct vnode *partition = &store->vnodes->partitions[pull->partition];
    struct message_vector vector = {.partition = pull->partition, .vector = partition->vector};
    struct message message = {
        .type = MESSAGE_PULL_RESPONSE,
        .partition = pull->partition,
        .pull_response.vector = &vector,
        .pull_response.may_lack = health_may_lack_siblings(store->health, pull->partition),
    };
    struct message_pull_response *response = &message.pull_response;

    ASSERT(pull->type == MESSAGE_PULL);
    if (pull->pull.vector == NULL || vnode_is_untrusted(store->vnodes, pull->partition) ||
        replica_index(env, pull->partition, env->options.self) < 0 ||
        replica_index(env, pull->partition, from) < 0) {
        return;
    }
    const struct dotset *theirs = &pull->pull.vector->vector;
    uint32_t units = pull->pull.units_max != 0 ? pull->pull.units_max : UINT32_MAX;
    struct key_set *set = key_set_new(env, units);
    enum archive_result archived = choose_archived(store, from, pull, set);
    /* A logged write may have replaced one that is no longer logged. With only the later dot, the
     * receiver would accept the earlier write from a stale replica, and keep it as a sibling. */
    response->log_truncated =
        archived == ARCHIVE_END &&
        !tail_has_all(partition, replica_index(env, pull->partition, from), theirs);
    bool sends_none = response->log_truncated && !MUTANT(truncated_log_sent);
    bool chose_all =
        sends_none || (archived == ARCHIVE_END && choose_recent(store, partition, theirs, set));
    if (archived == ARCHIVE_WAITING || (!sends_none && set->count == 0 && set->unreadable > 0)) {
        return; /* An empty response would make the peer repeat the request at once. */
    }
    response->keys = set->keys;
    response->keys_count = fill_keys(store, from, pull, set);
    if (response->keys_count == 0 && set->count > 0) {
        return;
    }
    response->complete = chose_all && response->keys_count == set->count;
    list_dots(env, set, response);
    env->stats.anti_entropy_responses_sent++;
    env->stats.anti_entropy_keys_sent += response->keys_count;
    env->stats.anti_entropy_bytes_sent += message_keys_bytes(&message);
    send_when_durable(store->commit, from, &message, group_commit_newest(store->commit));
}

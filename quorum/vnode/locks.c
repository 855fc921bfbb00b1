/* quorum/vnode/locks.c - the keys that this node has locked for undecided transactions. */
#include "quorum/vnode/locks.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/record/key.h"
#include "quorum/record/message.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/vnodes.h"
#include "ring/slot.h"

/* The longest timeout that no option sets, which is that of a partition transfer. */
enum { WAIT_MIN_MS = 10000 };

/* The slots of a million locks are not in the CPU's cache, so they are fetched this far ahead. */
enum { PREFETCH_DISTANCE = 16 };

/* A wait is attached to one holder at a time. */
struct wait {
    struct list link; /* In the `waits` of a holder, or in `ready`. */
    struct list all;
    uint64_t since_ns; /* The arrival, or the last report of progress. */
    struct lock_waiter waiter;
    struct lock_filter filter;
    uint64_t serial_max;
    uint64_t span;
    struct arena arena; /* Holds the struct itself, the key and the message. */
};

static uint64_t hash_of(const struct locks *locks, struct bytes key)
{
    return hash_seeded(key, locks->env->options.hash_seed);
}

/* Return the first of the locks that may be on `key`. */
static struct lock *chain_of(const struct locks *locks, struct bytes key)
{
    return locks->by_key.count > 0 ? map_get(&locks->by_key, hash_of(locks, key)) : NULL;
}

/* Prefetch the slots of `count` locks of a holder, from `lock` on. Return the lock after them. */
static const struct lock *prefetch(const struct locks *locks, const struct lock *lock,
                                   unsigned count)
{
    for (; lock != NULL && count > 0; lock = lock->next_held, count--) {
        map_prefetch(&locks->by_key, lock->hash);
    }
    return lock;
}

/* -- Taking and releasing. */

void lock_holder_init(struct lock_holder *holder, uint16_t coordinator, bool is_sole)
{
    *holder = (struct lock_holder){.coordinator = coordinator, .is_sole = is_sole};
    list_init(&holder->link);
    list_init(&holder->waits);
}

void locks_take(struct locks *locks, struct lock_holder *holder, struct lock *lock,
                struct bytes key, enum lock_mode mode, struct rank read)
{
    *lock = (struct lock){.next_held = holder->first,
                          .holder = holder,
                          .key = key,
                          .hash = hash_of(locks, key),
                          .serial = ++locks->serial,
                          .read = read,
                          .partition = partition_of_key(locks->env, key),
                          .mode = (uint8_t)mode};
    lock->next = map_set(&locks->by_key, lock->hash, lock);
    list_push_back(&locks->by_partition[lock->partition], &lock->link);
    locks->count += mode != LOCK_WATCH;
    if (holder->first == NULL) {
        holder->serial = lock->serial;
        holder->since_ns = locks->env->now.ns;
        list_push_back(&locks->holders, &holder->link);
    }
    holder->first = lock;
}

static void unchain(struct locks *locks, struct lock *lock)
{
    struct lock *chain = map_remove(&locks->by_key, lock->hash), **at = &chain;

    while (*at != lock) {
        ASSERT(*at != NULL);
        at = &(*at)->next;
    }
    *at = lock->next;
    if (chain != NULL) {
        (void)map_set(&locks->by_key, lock->hash, chain);
    }
    list_remove(&lock->link);
    locks->count -= lock->mode != LOCK_WATCH;
}

void locks_drop(struct locks *locks, struct lock_holder *holder, const struct lock *kept)
{
    const struct lock *ahead = prefetch(locks, holder->first, PREFETCH_DISTANCE);

    for (; holder->first != kept; holder->first = holder->first->next_held) {
        ahead = prefetch(locks, ahead, 1);
        unchain(locks, holder->first);
    }
    if (holder->first == NULL) {
        list_remove(&holder->link);
    }
    LIST_FOR_SAFE (link, after, &holder->waits) {
        list_remove(link);
        list_push_back(&locks->ready, link);
        timer_set(locks->env->timers, &locks->timer, locks->env->now.ns);
    }
}

/* -- Searching. */

struct lock *locks_find_write(const struct locks *locks, struct bytes key)
{
    struct lock *lock = chain_of(locks, key);

    while (lock != NULL && (lock->mode != LOCK_WRITE || !bytes_equal(lock->key, key))) {
        lock = lock->next;
    }
    return lock;
}

static bool passes(const struct lock *lock, const struct lock_filter *filter, uint64_t serial_max)
{
    return (lock->mode & filter->modes) != 0 && lock->serial <= serial_max &&
           !(filter->skips_sole && lock->holder->is_sole) &&
           !(filter->only_decided && !lock->holder->is_decided);
}

/* Return true if the range of `filter` includes the key of `lock`, which is in one of its
 * partitions. */
static bool is_in_range(const struct lock *lock, const struct lock_filter *filter)
{
    if (filter->position_end != 0) {
        return key_database(lock->key) == filter->database &&
               key_position(lock->key) >= filter->position &&
               key_position(lock->key) < filter->position_end;
    }
    return filter->key.size == 0 || (key_database(filter->key) == KEY_DATABASE_ALL
                                         ? !key_is_internal(lock->key)
                                         : key_database(filter->key) == key_database(lock->key));
}

/* The newest lock is likely to be released last, so a request that waits for it is woken once. */
static struct lock_holder *find_in_range(const struct locks *locks,
                                         const struct lock_filter *filter, uint64_t serial_max)
{
    uint32_t count = locks->env->options.partitions_count;
    uint32_t first =
        filter->key.size > 0 ? partition_of_key(locks->env, filter->key) : filter->partition;
    uint32_t last = first;

    if (filter->position_end != 0) {
        first = slot_partition((uint16_t)(filter->position >> 32), count);
        last = slot_partition((uint16_t)((filter->position_end - 1) >> 32), count);
    }
    for (uint32_t partition = first; partition <= last; partition++) {
        const struct list *all = &locks->by_partition[partition];
        for (const struct list *link = all->prev; link != all; link = link->prev) {
            const struct lock *lock = CONTAINER_OF(link, struct lock, link);
            if (passes(lock, filter, serial_max) && is_in_range(lock, filter)) {
                return lock->holder;
            }
        }
    }
    return NULL;
}

static struct lock_holder *find(const struct locks *locks, const struct lock_filter *filter,
                                uint64_t serial_max)
{
    if (locks->count == 0) {
        return NULL;
    }
    if (filter->key.size == 0 || key_is_range_tombstone(filter->key)) {
        return find_in_range(locks, filter, serial_max);
    }
    for (const struct lock *lock = chain_of(locks, filter->key); lock != NULL; lock = lock->next) {
        if (passes(lock, filter, serial_max) && bytes_equal(lock->key, filter->key)) {
            return lock->holder;
        }
    }
    return NULL;
}

const struct lock_holder *locks_find(const struct locks *locks, const struct lock_filter *filter)
{
    return find(locks, filter, locks->serial);
}

bool locks_have(const struct locks *locks, struct bytes key, uint8_t modes)
{
    return locks_find(locks, &(struct lock_filter){.key = key, .modes = modes}) != NULL;
}

bool locks_have_older(const struct locks *locks, uint16_t partition, uint64_t serial)
{
    return find(locks, &(struct lock_filter){.partition = partition, .modes = LOCKS_ALL},
                serial - 1) != NULL;
}

bool locks_are_blocked(const struct locks *locks, const struct lock_filter *filter,
                       uint16_t *partition)
{
    const struct lock_holder *holder = locks_find(locks, filter);

    if (holder == NULL || !holder->is_blocked) {
        return false;
    }
    *partition = holder->blocking_partition;
    return true;
}

static bool conflicts(const struct lock *lock, enum lock_mode mode, struct rank read)
{
    if (lock->mode == LOCK_WATCH || MUTANT(txn_no_locks)) {
        return false;
    }
    if (((lock->mode | mode) & LOCKS_EXCLUSIVE) != 0) {
        return lock->mode != LOCK_SHARED || !MUTANT(txn_reads_not_locked);
    }
    return rank_compare(lock->read, read) != 0 && !MUTANT(txn_any_reads_share);
}

static const struct lock_holder *rival_in(const struct lock *chain, const struct lock_holder *own,
                                          struct bytes key, enum lock_mode mode, struct rank read)
{
    for (const struct lock *lock = chain; lock != NULL; lock = lock->next) {
        if (lock->holder != own && conflicts(lock, mode, read) && bytes_equal(lock->key, key)) {
            return lock->holder;
        }
    }
    return NULL;
}

const struct lock_holder *locks_find_rival(const struct locks *locks, const struct lock_holder *own,
                                           struct bytes key, enum lock_mode mode, struct rank read)
{
    return rival_in(chain_of(locks, key), own, key, mode, read);
}

const struct lock_holder *locks_find_rival_of_watches(const struct locks *locks,
                                                      const struct lock_holder *own)
{
    const struct lock *ahead = prefetch(locks, own->first, PREFETCH_DISTANCE);
    const struct lock_holder *last = NULL;

    for (const struct lock *watch = own->first; watch != NULL && locks->count > 0;
         watch = watch->next_held) {
        ahead = prefetch(locks, ahead, 1);
        const struct lock_holder *rival = rival_in(map_get(&locks->by_key, watch->hash), own,
                                                   watch->key, LOCK_SHARED, watch->read);
        if (rival != NULL) {
            last = rival;
        }
    }
    return last;
}

bool locks_contest(const struct locks *locks, struct bytes key, const struct object *object)
{
    if (locks->count > 0 && key_is_range_tombstone(key)) {
        return locks_have(locks, key, LOCKS_EXCLUSIVE);
    }
    for (const struct lock *lock = chain_of(locks, key); lock != NULL; lock = lock->next) {
        struct rank rank = rank_to_exceed(object);
        if (lock->mode != LOCK_WATCH && rank_is_plain(rank) &&
            rank_compare(lock->read, rank) != 0 && bytes_equal(lock->key, key)) {
            return !MUTANT(txn_vouches_beside_lock);
        }
    }
    return false;
}

const struct lock_holder *locks_oldest(const struct locks *locks)
{
    LIST_FOR (link, &locks->holders) {
        const struct lock_holder *holder = CONTAINER_OF(link, struct lock_holder, link);
        if (holder->first->mode != LOCK_WATCH) {
            return holder;
        }
    }
    return NULL;
}

uint64_t locks_oldest_ns(const struct locks *locks)
{
    const struct lock_holder *oldest = locks_oldest(locks);

    return oldest != NULL ? locks->env->now.ns - oldest->since_ns : 0;
}

uint64_t locks_count_blocked(const struct locks *locks)
{
    uint64_t count = 0;

    LIST_FOR (link, &locks->holders) {
        const struct lock_holder *holder = CONTAINER_OF(link, struct lock_holder, link);
        for (const struct lock *lock = holder->first; holder->is_blocked && lock != NULL;
             lock = lock->next_held) {
            count += !key_is_job(lock->key);
        }
    }
    return count;
}

/* -- Reports of progress. */

/* Return true if the request has waited long enough to need a report. */
static bool needs_report(const struct locks *locks, const struct wait *wait)
{
    return locks->env->now.ns - wait->since_ns >= pending_transit_interval_ns(locks->env) &&
           !MUTANT(commit_progress_not_reported);
}

/* Add the request of `wait` to the list of its member in `*ids`. That array has one list for each
 * member, and is NULL until it is needed. */
static void add_report(struct locks *locks, struct wait *wait, struct buf **ids)
{
    struct env *env = locks->env;
    uint16_t member = wait->waiter.member;

    if (*ids == NULL) {
        *ids = ARENA_ARRAY(&env->step, struct buf, env->options.members_count);
        for (uint16_t i = 0; i < env->options.members_count; i++) {
            buf_init(&(*ids)[i], SIZE_MAX);
        }
    }
    buf_put(&(*ids)[member == QUORUM_MEMBER_NONE ? env->options.self : member], &wait->waiter.id,
            sizeof(wait->waiter.id));
    wait->since_ns = env->now.ns;
    list_remove(&wait->all);
    list_push_back(&locks->waits, &wait->all);
}

/* Send each member one message for the lists of add_report, and free them. */
static void send_reports(struct env *env, struct buf *ids)
{
    for (uint16_t member = 0; ids != NULL && member < env->options.members_count; member++) {
        const struct message_in_transit notice = {
            .ids = (const void *)ids[member].data,
            .ids_count = (uint32_t)(ids[member].size / sizeof(uint64_t)),
            .cause = TRANSIT_LOCK};
        if (notice.ids_count > 0) {
            send_transit_notice(env, member, notice);
        }
        buf_release(&ids[member]);
    }
}

static void schedule_report(struct locks *locks)
{
    struct env *env = locks->env;

    timer_set_by(env->timers, &locks->report, env->now.ns + pending_transit_interval_ns(env) / 2);
}

static void on_report(void *context, struct timer *timer)
{
    struct locks *locks = context;
    struct buf *ids = NULL;

    (void)timer;
    LIST_FOR (item, &locks->holders) {
        struct lock_holder *holder = CONTAINER_OF(item, struct lock_holder, link);
        LIST_FOR (link, &holder->waits) {
            struct wait *wait = CONTAINER_OF(link, struct wait, link);
            if (holder->progress_ns <= wait->since_ns) {
                continue;
            }
            if (needs_report(locks, wait)) {
                add_report(locks, wait, &ids);
            } else {
                schedule_report(locks);
            }
        }
    }
    send_reports(locks->env, ids);
}

/* The release is the last step of a commit. The requests then need time for their own work. */
static void report_release(struct locks *locks)
{
    struct buf *ids = NULL;

    LIST_FOR (link, &locks->ready) {
        struct wait *wait = CONTAINER_OF(link, struct wait, link);
        if (needs_report(locks, wait)) {
            add_report(locks, wait, &ids);
        }
    }
    send_reports(locks->env, ids);
}

void locks_note_progress(struct locks *locks, struct lock_holder *holder)
{
    holder->progress_ns = locks->env->now.ns;
    if (!list_empty(&holder->waits)) {
        schedule_report(locks);
    }
}

void locks_note_blocked(struct locks *locks, struct lock_holder *holder)
{
    ASSERT(holder->is_blocked);
    LIST_FOR_SAFE (link, after, &holder->waits) {
        if (CONTAINER_OF(link, struct wait, link)->waiter.on_blocked != NULL) {
            list_remove(link);
            list_push_back(&locks->ready, link);
            timer_set(locks->env->timers, &locks->timer, locks->env->now.ns);
        }
    }
}

bool locks_is_slow_commit(const struct locks *locks, const struct lock_holder *holder)
{
    const struct env *env = locks->env;

    return env->now.ns - holder->since_ns >= pending_transit_interval_ns(env) &&
           env->now.ns - holder->progress_ns < env->config->request_timeout_ms * NS_PER_MS &&
           !MUTANT(commit_progress_not_reported);
}

/* -- Waiting. */

static void wait_unlink(struct locks *locks, struct wait *wait)
{
    list_remove(&wait->link);
    list_remove(&wait->all);
    locks->waits_count--;
}

static void wait_free(struct wait *wait)
{
    struct arena arena = wait->arena;

    arena_release(&arena);
}

static void on_timer(void *context, struct timer *timer)
{
    struct locks *locks = context;

    ASSERT(timer == &locks->timer);
    report_release(locks);
    while (!list_empty(&locks->ready)) {
        struct wait *wait = CONTAINER_OF(locks->ready.next, struct wait, link);
        struct lock_holder *holder = find(locks, &wait->filter, wait->serial_max);
        list_remove(&wait->link);
        if (holder != NULL && !(holder->is_blocked && wait->waiter.on_blocked != NULL)) {
            list_push_back(&holder->waits, &wait->link);
            continue;
        }
        wait_unlink(locks, wait);
        uint64_t outer = tracer_resume(&locks->env->tracer, wait->span);
        if (holder != NULL) {
            wait->waiter.on_blocked(wait->waiter.context, &wait->waiter,
                                    holder->blocking_partition);
        } else {
            wait->waiter.on_released(wait->waiter.context, &wait->waiter);
        }
        tracer_leave(&locks->env->tracer, outer);
        wait_free(wait);
    }
}

/* A lock can last for hours while its transaction lacks a quorum. The requests that have timed out
 * behind it must not crowd out those that wait for other locks. */
static void drop_old_waits(struct locks *locks)
{
    const struct options *config = locks->env->config;
    uint64_t age_max_ms =
        MAX(MAX(config->request_timeout_ms, config->txn_time_max_ms), (uint32_t)WAIT_MIN_MS);

    while (!list_empty(&locks->waits)) {
        struct wait *oldest = CONTAINER_OF(locks->waits.next, struct wait, all);
        if (locks->waits_count < 4 * (size_t)config->requests_max &&
            locks->env->now.ns - oldest->since_ns <= age_max_ms * NS_PER_MS) {
            return;
        }
        wait_unlink(locks, oldest);
        (void)tracer_close(&locks->env->tracer, oldest->span, NULL);
        wait_free(oldest);
    }
}

bool locks_wait(struct locks *locks, const struct lock_filter *filter, struct lock_waiter waiter)
{
    struct lock_holder *holder = find(locks, filter, locks->serial);
    struct arena arena;

    ASSERT(waiter.on_released != NULL);
    if (holder == NULL) {
        return false;
    }
    drop_old_waits(locks);
    arena_init(&arena, 960);
    struct wait *wait = ARENA_ARRAY(&arena, struct wait, 1);
    *wait = (struct wait){.since_ns = locks->env->now.ns,
                          .waiter = waiter,
                          .filter = *filter,
                          .serial_max = locks->serial,
                          .span = tracer_suspend(&locks->env->tracer, "wait for lock"),
                          .arena = arena};
    wait->filter.key = arena_copy_bytes(&wait->arena, filter->key);
    if (waiter.message != NULL) {
        wait->waiter.message = message_copy(waiter.message, &wait->arena);
    }
    list_push_back(&holder->waits, &wait->link);
    list_push_back(&locks->waits, &wait->all);
    locks->waits_count++;
    return true;
}

bool locks_have_waiter(const struct locks *locks, const struct lock_waiter *waiter)
{
    LIST_FOR (link, &locks->waits) {
        const struct lock_waiter *other = &CONTAINER_OF(link, struct wait, all)->waiter;
        if (other->id == waiter->id && other->member == waiter->member &&
            other->on_released == waiter->on_released) {
            return true;
        }
    }
    return false;
}

/* A committed version is ordered by the locks of its own transaction. */
bool locks_wait_to_acknowledge(struct locks *locks, const struct message *write,
                               struct lock_waiter waiter)
{
    struct lock_filter filter = lock_filter_of_write(write->key);
    uint32_t count;

    if (locks->count == 0 || MUTANT(txn_write_no_wait)) {
        return false;
    }
    const struct version *versions = message_versions(write, &count);
    if (MUTANT(txn_write_passes_shared_lock)) {
        filter.modes = LOCKS_EXCLUSIVE;
    }
    return rank_is_plain(rank_highest(versions, count)) && locks_wait(locks, &filter, waiter);
}

/* -- Changes of records. */

static void break_partition(void *context, uint16_t partition)
{
    struct locks *locks = context;

    LIST_FOR (link, &locks->by_partition[partition]) {
        CONTAINER_OF(link, struct lock, link)->holder->is_broken = true;
    }
}

/* Break the watches of `key` that `object` outranks, or all if it is NULL. Return true if the key
 * has a lock. */
static bool break_key(const struct locks *locks, struct bytes key, const struct object *object)
{
    bool is_locked = false;

    for (const struct lock *lock = chain_of(locks, key); lock != NULL; lock = lock->next) {
        if (bytes_equal(lock->key, key)) {
            lock->holder->is_broken |=
                object == NULL || rank_compare(rank_to_exceed(object), lock->read) > 0;
            is_locked |= lock->mode != LOCK_WATCH;
        }
    }
    return is_locked;
}

/* Return true if `object` has a version of a transaction that `other` lacks. */
static bool has_more_committed(const struct object *object, const struct object *other)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if ((version->flags & VERSION_TRANSACTIONAL) != 0 &&
            object_find(other, version->dot) == NULL) {
            return true;
        }
    }
    return false;
}

static void on_change(void *context, struct bytes key, const struct object *before,
                      const struct object *after)
{
    struct locks *locks = context;
    bool is_range = key_is_range_tombstone(key);

    if (is_range && after->versions_count > 0) {
        break_partition(locks, partition_of_key(locks->env, key));
    }
    /* A power failure must not undo any write of a transaction, nor a write that makes a lock
     * needless when the commit is applied (rule 10 of model/txn_model.py). Nor may it undo a flush
     * or a plain write that has ended a collection, because the pages are collected on that
     * evidence. */
    if (break_key(locks, key, after) || is_range || key_is_page(key) ||
        has_more_committed(after, before) || has_more_committed(before, after)) {
        group_commit_require_sync(locks->vnodes->commit);
    }
}

static void on_discard(void *context, struct bytes key, const struct object *cached)
{
    (void)cached;
    (void)break_key(context, key, NULL);
}

void locks_init(struct locks *locks, struct vnodes *vnodes)
{
    *locks = (struct locks){.env = vnodes->env,
                            .vnodes = vnodes,
                            .timer = {.fire = on_timer, .context = locks},
                            .report = {.fire = on_report, .context = locks}};
    map_init(&locks->by_key);
    list_init(&locks->holders);
    list_init(&locks->ready);
    list_init(&locks->waits);
    locks->by_partition =
        mem_alloc_zero(vnodes->env->options.partitions_count, sizeof(struct list));
    for (uint32_t i = 0; i < vnodes->env->options.partitions_count; i++) {
        list_init(&locks->by_partition[i]);
    }
    vnodes_observe(vnodes, (struct vnode_observer){.context = locks,
                                                   .on_change = on_change,
                                                   .on_discard = on_discard,
                                                   .on_replicas = break_partition,
                                                   .on_rebuilt = break_partition});
}

void locks_release(struct locks *locks)
{
    ASSERT(list_empty(&locks->holders));
    LIST_FOR_SAFE (link, after, &locks->ready) {
        wait_free(CONTAINER_OF(link, struct wait, link));
    }
    map_release(&locks->by_key);
    mem_free(locks->by_partition);
}

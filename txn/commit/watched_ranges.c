/* txn/commit/watched_ranges.c - the range watches and range locks that a replica holds. */
#include "txn/commit/watched_ranges.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/send.h"
#include "quorum/record/counter.h"
#include "quorum/record/key_range.h"
#include "quorum/record/page.h"
#include "quorum/vnode/layer.h"
#include "ring/slot.h"
#include "txn/commit/entry.h"

enum { LEASE_MS = 4 * RANGE_RENEW_MS };

struct watched {
    struct pending_request pending; /* Its deadline is the end of the lease. */
    struct watched_ranges *ranges;
    struct list link;
    uint16_t owner;
    uint64_t id; /* The owner's. */
    struct key_range range;
    bool is_lock, is_broken;
};

static const struct pending_kind WATCHED;

static struct watched *find(const struct watched_ranges *ranges, uint16_t owner, uint64_t id)
{
    LIST_FOR (link, &ranges->all) {
        struct watched *watched = CONTAINER_OF(link, struct watched, link);
        if (watched->id == id && watched->owner == owner) {
            return watched;
        }
    }
    return NULL;
}

static void watched_free(struct watched *watched)
{
    struct watched_ranges *ranges = watched->ranges;

    pending_remove(ranges->layer->env, &watched->pending);
    list_remove(&watched->link);
    ranges->count--;
    if (watched->is_lock) {
        ranges->locked = 0;
        LIST_FOR (link, &ranges->all) {
            const struct watched *other = CONTAINER_OF(link, struct watched, link);
            ranges->locked |= other->is_lock ? other->range.databases : 0;
        }
    }
    mem_free(watched);
}

static void answer(struct env *env, uint16_t owner, uint64_t id, struct message_txn_vote vote)
{
    struct message message = {.type = MESSAGE_TXN_VOTE, .request = id, .txn_vote = vote};

    message.txn_vote.blocker = QUORUM_MEMBER_NONE;
    message.txn_vote.wall_ms = wall_clock_reported_ms(env);
    if (owner == env->options.self) {
        (void)pending_on_response(env, owner, &message);
    } else {
        send_message(env, owner, &message);
    }
}

static struct message_txn_vote no_for(const struct lock_holder *rival)
{
    return (struct message_txn_vote){.reason =
                                         rival->is_blocked ? OUTCOME_BLOCKED : OUTCOME_CONFLICT,
                                     .blocking_partition = rival->blocking_partition};
}

/* -- Watches. */

/* Return the enum value_type with which a scan lists a record, or -1 if it does not list it. */
static int listed_type(struct env *env, const struct object *object)
{
    const struct version *shown = object_shown(object, env->now.wall_ms, &env->step);

    return shown == NULL || page_head_has_ended(shown->type, shown->payload, env->now.wall_ms)
               ? -1
               : shown->type;
}

/* Return true if a write from `before` to `after` may change the result of a scan. A new value of
 * an existing key does not, and neither does the removal of an expired one. Any other delete of an
 * absent key does, because this replica may have missed the key and a quorum read have found it. */
static bool changes_listing(struct env *env, const struct object *before,
                            const struct object *after)
{
    int type = listed_type(env, before);
    const struct version *top = object_top(before);

    if (type != listed_type(env, after)) {
        return true;
    }
    return type < 0 && (top == NULL || top->kind == VERSION_TOMBSTONE) &&
           rank_compare(rank_to_exceed(after), rank_to_exceed(before)) > 0;
}

/* Rule 1. */
static void on_change(void *context, struct bytes key, const struct object *before,
                      const struct object *after)
{
    struct watched_ranges *ranges = context;

    LIST_FOR (link, &ranges->all) {
        struct watched *watched = CONTAINER_OF(link, struct watched, link);
        if (!watched->is_lock && !watched->is_broken && key_range_has(&watched->range, key) &&
            !MUTANT(range_watch_ignores_writes)) {
            watched->is_broken = key_is_range_tombstone(key)
                                     ? after->versions_count > 0
                                     : changes_listing(ranges->layer->env, before, after);
            if (watched->is_broken) { /* The owner need not finish its scan. */
                answer(ranges->layer->env, watched->owner, watched->id,
                       (struct message_txn_vote){.reason = OUTCOME_CONFLICT});
            }
        }
    }
}

/* The writes of the partition may pass this node from now on, or have done so. */
static void break_all(void *context, uint16_t partition)
{
    struct watched_ranges *ranges = context;

    (void)partition;
    LIST_FOR (link, &ranges->all) {
        CONTAINER_OF(link, struct watched, link)->is_broken = true;
    }
}

/* Return true if the commit of a write lock may change the result of a scan. */
static bool may_change_listing(struct vnode_layer *layer, const struct lock *lock)
{
    struct version version = CONTAINER_OF((uintptr_t)lock, struct entry_item, lock)->it.version;
    struct object before;
    uint64_t sequence;

    return !store_peek_for(&layer->store, lock->key, LOAD_METADATA, &before, &sequence) ||
           changes_listing(layer->env, &before,
                           &(struct object){.versions = &version, .versions_count = 1});
}

/* Return the answer to the check of a watch (rules 2 and 3). It does not wait for a rival, which
 * may be waiting for its own check. */
static struct message_txn_vote check_watch(const struct watched *watched, uint64_t stamp)
{
    const struct watched_ranges *ranges = watched->ranges;
    const struct entry *own =
        entry_find(ranges->entries, (struct attempt_id){watched->owner, stamp});

    if (watched->is_broken || (ranges->locked & watched->range.databases) != 0) {
        return (struct message_txn_vote){.reason = OUTCOME_CONFLICT};
    }
    LIST_FOR (link, &ranges->layer->locks.holders) {
        const struct lock_holder *holder = CONTAINER_OF(link, struct lock_holder, link);
        if ((own != NULL && holder == &own->holder) || MUTANT(range_watch_ignores_locks)) {
            continue;
        }
        for (const struct lock *lock = holder->first; lock != NULL; lock = lock->next_held) {
            if (lock->mode == LOCK_WRITE && key_range_has(&watched->range, lock->key) &&
                may_change_listing(ranges->layer, lock)) {
                return no_for(holder);
            }
        }
    }
    return (struct message_txn_vote){.reason = OUTCOME_DONE};
}

/* -- Locks. */

/* Grant a lock once no transaction has a write lock in its range (rule 7). No new ones are taken.
 */
static void grant(void *context, const struct lock_waiter *waiter)
{
    struct watched_ranges *ranges = context;
    const struct watched *watched = find(ranges, waiter->member, waiter->id);
    struct locks *locks = &ranges->layer->locks;

    if (watched == NULL) {
        return;
    }
    for (uint8_t database = 0; database < (uint8_t)QUORUM_DATABASES; database++) {
        const struct lock_filter filter = {
            .database = database, .position_end = (uint64_t)SLOTS_COUNT << 32, .modes = LOCK_WRITE};
        const struct lock_holder *rival =
            (watched->range.databases >> database & 1) != 0 ? locks_find(locks, &filter) : NULL;
        if (rival != NULL && rival->is_blocked) {
            answer(locks->env, watched->owner, watched->id, no_for(rival));
            return;
        }
        if (rival != NULL && locks_wait(locks, &filter, *waiter)) {
            return;
        }
    }
    answer(locks->env, watched->owner, watched->id,
           (struct message_txn_vote){.reason = OUTCOME_DONE});
}

/* -- Events. */

static struct watched *watched_new(struct watched_ranges *ranges, uint16_t owner,
                                   const struct message *message)
{
    struct watched *watched = mem_alloc(sizeof(*watched));

    *watched = (struct watched){.ranges = ranges,
                                .owner = owner,
                                .id = message->request,
                                .is_lock = message->txn_range.is_lock};
    list_push_back(&ranges->all, &watched->link);
    ranges->count++;
    pending_add(ranges->layer->env, &watched->pending, &WATCHED, watched, UINT64_MAX);
    return watched;
}

void watched_ranges_on_message(struct watched_ranges *ranges, uint16_t from,
                               const struct message *message)
{
    struct env *env = ranges->layer->env;
    const struct message_txn_range *body = &message->txn_range;
    struct watched *watched = find(ranges, from, message->request);

    if (watched == NULL && body->action == RANGE_OPEN &&
        ranges->count < 4 * (size_t)env->config->requests_max) {
        watched = watched_new(ranges, from, message);
    }
    if (body->action == RANGE_CHECK || (watched == NULL && body->is_lock)) {
        struct message_txn_vote vote = {.reason = OUTCOME_CONFLICT}; /* Rule 4. */
        if (watched != NULL) {
            vote = watched->is_lock ? (struct message_txn_vote){.reason = OUTCOME_DONE}
                                    : check_watch(watched, body->stamp);
        }
        answer(env, from, message->request, vote);
    }
    if (watched == NULL) {
        return;
    }
    if (body->action == RANGE_CHECK || body->action == RANGE_CLOSE) {
        watched_free(watched);
        return;
    }
    (void)key_range_add(&watched->range, body->databases, body->prefix);
    ranges->locked |= watched->is_lock ? body->databases : 0;
    pending_set_deadline(env, &watched->pending, env->now.ns + LEASE_MS * NS_PER_MS);
    if (watched->is_lock && body->action == RANGE_OPEN) {
        grant(ranges,
              &(struct lock_waiter){
                  .on_released = grant, .context = ranges, .member = from, .id = watched->id});
    }
}

static void on_timeout(struct pending_request *pending)
{
    watched_free(pending->context);
}

/* The owner counts this node as lost after the same events. */
static void on_member(struct pending_request *pending, struct member_change change)
{
    struct watched *watched = pending->context;
    const struct member *member = &watched->ranges->layer->env->members[change.member];

    if (change.member == watched->owner &&
        (change.reconnected || (!member->live && !member->silent))) {
        watched_free(watched);
    }
}

static const struct pending_kind WATCHED = {.on_timeout = on_timeout, .on_member = on_member};

void watched_ranges_init(struct watched_ranges *ranges, struct vnode_layer *layer,
                         const struct entries *entries)
{
    *ranges = (struct watched_ranges){.layer = layer, .entries = entries};
    list_init(&ranges->all);
    vnodes_observe(&layer->vnodes, (struct vnode_observer){.context = ranges,
                                                           .on_change = on_change,
                                                           .on_replicas = break_all,
                                                           .on_rebuilt = break_all});
}

void watched_ranges_release(struct watched_ranges *ranges)
{
    while (!list_empty(&ranges->all)) {
        watched_free(CONTAINER_OF(ranges->all.next, struct watched, link));
    }
}

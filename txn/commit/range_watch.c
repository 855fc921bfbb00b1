/* txn/commit/range_watch.c - the owner of a range watch, or of a range lock.
 *
 *     watch:             OPEN -> CHECKING -> CHECKED
 *     lock:   NEW -> TAKING -> OPEN -> CHECKING
 *
 * An OPEN message precedes the request that it covers on the same connection, so a watch needs no
 * response until its check. */
#include "txn/commit/range_watch.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/record/tally.h"
#include "quorum/vnode/vnodes.h"
#include "ring/membership/configuration.h"
#include "ring/membership/feature_level.h"
#include "txn/commit/protocol.h"

enum phase { NEW, TAKING, OPEN, CHECKING, CHECKED };

/* The flags of a member.
 *
 *     WAS_OPENED  It has been sent OPEN, which is never repeated.
 *     IS_OPEN     It must still be told of the end.
 *     IS_AWAITED  It has yet to answer.
 *     COUNTS      It has listed keys or granted the lock, and has not refused to confirm that.
 *     IS_LOST     It has refused, or messages to it may have been lost. */
enum { WAS_OPENED = 1, IS_OPEN = 2, IS_AWAITED = 4, COUNTS = 8, IS_LOST = 16 };

struct range_watch {
    struct pending_request pending; /* Its id is that of the watch. */
    struct txn_protocol *protocol;
    struct key_range range;
    enum phase phase;
    bool is_broken;
    struct attempt_id own;
    struct callback waiter;
    struct range_result failure; /* What the waiter gets if too few members agree. */
    uint64_t renew_ns;
    /* The remaining fields but the last are those of a lock. */
    bool *partitions; /* By partition: the flush covers it. NULL for a watch. */
    uint32_t timeout_ms;
    uint64_t late_ns; /* The flush begins without further grants from then on; 0: unknown. */
    uint8_t members[CONFIGURATION_MEMBERS_MAX];
};

static const struct pending_kind WATCH;

static struct range_watch *find(const struct txn_protocol *protocol, uint64_t id)
{
    struct pending_request *pending = id == 0 ? NULL : pending_find(protocol->env, &WATCH, id);

    return pending != NULL ? pending->context : NULL;
}

static void send_to(struct range_watch *watch, uint16_t member, enum range_action action)
{
    struct env *env = watch->protocol->env;
    struct message message = {.type = MESSAGE_TXN_RANGE,
                              .request = watch->pending.id,
                              .txn_range = {.action = action,
                                            .databases = watch->range.databases,
                                            .prefix = key_range_prefix(&watch->range),
                                            .is_lock = watch->partitions != NULL,
                                            .stamp = watch->own.stamp}};

    if (action == RANGE_CHECK || action == RANGE_CLOSE) {
        watch->members[member] &= (uint8_t)~IS_OPEN;
    }
    if (member == env->options.self) {
        watched_ranges_on_message(&watch->protocol->voter.ranges, member, &message);
    } else {
        send_message(env, member, &message);
    }
}

static void send_to_open(struct range_watch *watch, enum range_action action)
{
    for (uint16_t member = 0; member < watch->protocol->env->options.members_count; member++) {
        if ((watch->members[member] & IS_OPEN) != 0) {
            send_to(watch, member, action);
        }
    }
}

static void open_at(struct range_watch *watch, uint16_t member, uint8_t flags)
{
    if ((watch->members[member] & WAS_OPENED) == 0) {
        watch->members[member] = WAS_OPENED | IS_OPEN | flags;
        send_to(watch, member, RANGE_OPEN);
    }
}

/* Responses are counted in an event of their own, so that no waiter is called during a send. */
static void count_soon(struct range_watch *watch)
{
    pending_wake_at(watch->protocol->env, &watch->pending, watch->protocol->env->now.ns);
}

static void begin_round(struct range_watch *watch, enum phase phase, uint32_t timeout_ms)
{
    struct env *env = watch->protocol->env;

    watch->phase = phase;
    pending_set_deadline(env, &watch->pending, env->now.ns + timeout_ms * NS_PER_MS);
    count_soon(watch);
}

static void watch_free(struct range_watch *watch)
{
    pending_remove(watch->protocol->env, &watch->pending);
    mem_free(watch->partitions);
    mem_free(watch);
}

/* -- Counting the responses. */

static bool has_any(const struct range_watch *watch, uint8_t flags)
{
    for (uint16_t member = 0; member < watch->protocol->env->options.members_count; member++) {
        if ((watch->members[member] & flags) == flags) {
            return true;
        }
    }
    return false;
}

/* Return true if the members that count suffice, with those that are awaited if `is_hopeful`. A
 * watch needs them all. A lock needs a quorum of each partition, but is taken without those that
 * have none, so that the flush can still empty the others. */
static bool suffices(struct range_watch *watch, bool is_hopeful)
{
    const struct env *env = watch->protocol->env;

    if (watch->partitions == NULL) {
        return !watch->is_broken && !has_any(watch, COUNTS | IS_LOST) &&
               (is_hopeful || !has_any(watch, IS_AWAITED));
    }
    for (uint32_t partition = 0; partition < env->options.partitions_count; partition++) {
        const struct replica_list *list = &env->replicas[partition];
        uint32_t mask = 0;
        for (unsigned i = 0; i < list->count; i++) {
            uint8_t flags = watch->members[list->members[i]] & (COUNTS | IS_AWAITED | IS_LOST);
            if (flags == COUNTS || (is_hopeful && (flags & IS_AWAITED) != 0)) {
                mask_add(&mask, i);
            }
        }
        if (watch->partitions[partition] &&
            !tally_is_met(tally_of_r_and_w(list, &env->replica_sets[partition]), mask) &&
            (watch->phase == CHECKING ||
             vnode_has_quorum(watch->protocol->vnodes, (uint16_t)partition))) {
            return false;
        }
    }
    return true;
}

static void end_round(struct range_watch *watch, bool succeeds)
{
    struct env *env = watch->protocol->env;
    const struct callback waiter = watch->waiter;
    const struct range_result result =
        succeeds ? (struct range_result){.id = watch->pending.id} : watch->failure;

    watch->phase = watch->phase == TAKING && succeeds ? OPEN : CHECKED;
    pending_set_deadline(env, &watch->pending, UINT64_MAX);
    for (uint16_t member = 0; member < env->options.members_count; member++) {
        watch->members[member] &= (uint8_t)~IS_AWAITED;
    }
    if (watch->phase == CHECKED && watch->partitions != NULL) {
        range_watch_end(watch->protocol, watch->pending.id);
    }
    callback_run(&waiter, &result);
}

/* Only the members that have granted a lock before the flush can confirm it. The flush waits
 * for those beyond the quorum until they would count as stopped, so that it still succeeds if one
 * member fails. */
static bool awaits_spare_grants(struct range_watch *watch)
{
    struct env *env = watch->protocol->env;

    if (watch->phase != TAKING || !has_any(watch, IS_AWAITED)) {
        return false;
    }
    bool is_new = watch->late_ns == 0;
    for (uint16_t member = 0; is_new && member < env->options.members_count; member++) {
        if ((watch->members[member] & IS_AWAITED) != 0) {
            watch->late_ns = MAX(watch->late_ns, env->now.ns + member_patience_ns(env, member));
        }
    }
    pending_wake_at(env, &watch->pending, MIN(watch->late_ns, watch->renew_ns));
    return env->now.ns < watch->late_ns;
}

/* A member can become a replica during the flush, so all live members are asked for the lock. Only
 * routers and those that store nothing but other partitions are spared, because the lock stops all
 * their transactions in these databases. */
static void ask_for_lock(struct range_watch *watch)
{
    enum { STORES_COVERED = 1, STORES_OTHER = 2 };
    const struct env *env = watch->protocol->env;
    uint8_t stores[CONFIGURATION_MEMBERS_MAX] = {0};

    for (uint32_t partition = 0; partition < env->options.partitions_count; partition++) {
        const struct replica_list *list = &env->replicas[partition];
        for (unsigned i = 0; i < list->count; i++) {
            stores[list->members[i]] |=
                watch->partitions[partition] ? STORES_COVERED : STORES_OTHER;
        }
    }
    for (uint16_t member = 0; member < env->options.members_count; member++) {
        if (member_is_live(env, member) && !env->members[member].is_router &&
            stores[member] != STORES_OTHER) {
            open_at(watch, member, IS_AWAITED);
        }
    }
}

static void on_wake(struct pending_request *pending)
{
    struct range_watch *watch = pending->context;
    struct env *env = watch->protocol->env;
    bool is_counting = watch->phase == TAKING || watch->phase == CHECKING;

    if (env->now.ns >= watch->renew_ns) {
        watch->renew_ns = env->now.ns + RANGE_RENEW_MS * NS_PER_MS;
        send_to_open(watch, RANGE_RENEW);
    }
    if (watch->phase == TAKING) {
        ask_for_lock(watch);
    }
    bool succeeds = is_counting && suffices(watch, false /* is_hopeful */);
    if (succeeds && awaits_spare_grants(watch)) {
        return;
    }
    pending_wake_at(env, pending, watch->renew_ns);
    if (succeeds || (is_counting && !suffices(watch, true /* is_hopeful */))) {
        end_round(watch, succeeds);
    }
}

static void on_response(struct pending_request *pending, uint16_t from,
                        const struct message *message)
{
    struct range_watch *watch = pending->context;
    const struct message_txn_vote *vote = &message->txn_vote;

    if ((watch->members[from] & IS_AWAITED) == 0) {
        watch->is_broken |= (watch->members[from] & IS_OPEN) != 0 && vote->reason != OUTCOME_DONE;
        return;
    }
    watch->members[from] &= (uint8_t)~IS_AWAITED;
    watch->members[from] |= vote->reason == OUTCOME_DONE ? COUNTS : IS_LOST;
    if (vote->reason == OUTCOME_BLOCKED &&
        vote->blocking_partition < watch->protocol->env->options.partitions_count &&
        !vnode_has_quorum(watch->protocol->vnodes, vote->blocking_partition)) {
        watch->failure = (struct range_result){OUTCOME_BLOCKED, vote->blocking_partition, 0};
    }
    count_soon(watch);
}

static void on_member(struct pending_request *pending, struct member_change change)
{
    struct range_watch *watch = pending->context;
    const struct member *member = &watch->protocol->env->members[change.member];

    if ((watch->members[change.member] & (IS_OPEN | IS_AWAITED)) != 0 &&
        (change.reconnected || (!member->live && !member->silent))) {
        watch->members[change.member] &= (uint8_t)~IS_AWAITED;
        watch->members[change.member] |= IS_LOST;
    }
    count_soon(watch);
}

/* Only a graceful shutdown sets a deadline outside a round. */
static void on_timeout(struct pending_request *pending)
{
    struct range_watch *watch = pending->context;

    if (watch->phase == TAKING || watch->phase == CHECKING) {
        end_round(watch, suffices(watch, false /* is_hopeful */));
    } else {
        watch_free(watch);
    }
}

/* The table has moved the deadline, because the lock waits for a commit that makes progress. */
static void on_transit(struct pending_request *pending, enum transit_cause cause)
{
    (void)pending, (void)cause;
}

static const struct pending_kind WATCH = {
    .responses = PENDING_RESPONSE(MESSAGE_TXN_VOTE),
    .on_response = on_response,
    .on_timeout = on_timeout,
    .on_wake = on_wake,
    .on_member = on_member,
    .on_transit = on_transit,
};

/* -- Watches. */

uint64_t range_watch_new(struct txn_protocol *protocol)
{
    struct env *env = protocol->env;

    if (env_feature_level(env) < FEATURE_LEVEL_3_0) {
        return 0;
    }
    struct range_watch *watch = mem_alloc_zero(1, sizeof(*watch));
    watch->protocol = protocol;
    watch->phase = OPEN;
    watch->failure.outcome = OUTCOME_CONFLICT;
    watch->renew_ns = env->now.ns + RANGE_RENEW_MS * NS_PER_MS;
    pending_add(env, &watch->pending, &WATCH, watch, UINT64_MAX);
    pending_wake_at(env, &watch->pending, watch->renew_ns);
    return watch->pending.id;
}

void range_watch_end(struct txn_protocol *protocol, uint64_t id)
{
    struct range_watch *watch = find(protocol, id);

    if (watch != NULL) {
        send_to_open(watch, RANGE_CLOSE);
        watch_free(watch);
    }
}

const struct key_range *range_watch_range(const struct txn_protocol *protocol, uint64_t id)
{
    static const struct key_range NONE;
    const struct range_watch *watch = find(protocol, id);

    return watch != NULL ? &watch->range : &NONE;
}

void range_watch_widen(struct txn_protocol *protocol, uint64_t id, uint8_t database,
                       struct bytes prefix)
{
    struct range_watch *watch = find(protocol, id);

    if (watch != NULL && key_range_add(&watch->range, (uint16_t)(1U << database), prefix)) {
        send_to_open(watch, RANGE_RENEW);
    }
}

void range_watch_open(struct txn_protocol *protocol, uint64_t id, uint16_t member)
{
    struct range_watch *watch = find(protocol, id);

    if (watch != NULL) {
        open_at(watch, member, 0);
    }
}

void range_watch_rely_on(struct txn_protocol *protocol, uint64_t id, uint16_t member)
{
    struct range_watch *watch = find(protocol, id);

    if (watch != NULL && (watch->members[member] & WAS_OPENED) != 0) {
        watch->members[member] |= COUNTS;
    }
}

void range_watch_break(struct txn_protocol *protocol, uint64_t id)
{
    struct range_watch *watch = find(protocol, id);

    if (watch != NULL) {
        watch->is_broken = true;
    }
}

bool range_watch_is_broken(const struct txn_protocol *protocol, uint64_t id)
{
    const struct range_watch *watch = find(protocol, id);

    return watch != NULL && watch->is_broken;
}

/* The attempt has its locks meanwhile, so half of the timeout must remain for those who wait. */
void range_watch_check(struct txn_protocol *protocol, uint64_t id, struct attempt_id own,
                       struct callback waiter)
{
    struct range_watch *watch = find(protocol, id);

    if (watch == NULL) { /* The node is shutting down. */
        callback_run(&waiter, &(struct range_result){.outcome = OUTCOME_CONFLICT});
        return;
    }
    ASSERT(watch->phase == OPEN);
    watch->own = own;
    watch->waiter = waiter;
    begin_round(watch, CHECKING,
                watch->partitions != NULL ? watch->timeout_ms
                                          : (protocol->env->config->request_timeout_ms + 1) / 2);
    for (uint16_t member = 0; member < protocol->env->options.members_count; member++) {
        if ((watch->members[member] & (COUNTS | IS_LOST)) == COUNTS) {
            watch->members[member] |= IS_AWAITED;
            send_to(watch, member, RANGE_CHECK);
        }
    }
    send_to_open(watch, RANGE_CLOSE);
}

/* -- Locks. */

uint64_t range_lock_new(struct txn_protocol *protocol, const struct range_lock_query *query,
                        struct callback waiter)
{
    size_t size = protocol->env->options.partitions_count * sizeof(bool);
    struct range_watch *watch =
        MUTANT(flush_takes_no_lock) ? NULL : find(protocol, range_watch_new(protocol));

    if (watch == NULL) {
        callback_run(&waiter, &(struct range_result){.outcome = OUTCOME_DONE});
        return 0;
    }
    watch->phase = NEW;
    watch->range.databases = query->databases;
    watch->partitions = memcpy(mem_alloc(size), query->partitions, size);
    watch->timeout_ms = query->timeout_ms;
    watch->waiter = waiter;
    watch->failure.outcome = OUTCOME_SLOW_QUORUM;
    return watch->pending.id;
}

void range_lock_take(struct txn_protocol *protocol, uint64_t id)
{
    struct range_watch *watch = find(protocol, id);

    if (watch != NULL) {
        ASSERT(watch->phase == NEW);
        begin_round(watch, TAKING, watch->timeout_ms);
        ask_for_lock(watch);
    }
}

void range_lock_release(struct txn_protocol *protocol, uint64_t id, struct callback waiter)
{
    range_watch_check(protocol, id, (struct attempt_id){0}, waiter);
}

void range_watches_release(struct txn_protocol *protocol)
{
    struct pending_iterator all = pending_iterate(protocol->env, &WATCH);

    for (struct pending_request *pending; (pending = pending_next(protocol->env, &all)) != NULL;) {
        watch_free(pending->context);
    }
}

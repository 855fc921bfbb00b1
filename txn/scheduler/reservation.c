/* txn/scheduler/reservation.c - active reservations, and the plain writes that wait for them. */
#include "txn/scheduler/reservation.h"

#include "base/hash.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/record/key.h"
#include "ring/membership/configuration.h"
#include "txn/scheduler/constants.h"
#include "txn/scheduler/executor.h"

/* The id of a relayed reservation has its holder above these bits, which no holder's id exceeds. */
enum { OWN_ID_BITS = 48 };

/* A bit for each member to which this node relays a reservation. */
struct relay_targets {
    uint8_t bits[CONFIGURATION_MEMBERS_MAX / 8];
};

struct active {
    struct list link;
    struct txn_reservation reservation; /* Without its hashes. */
    uint64_t serial;                    /* Kept when the reservation is announced again. */
    struct relay_targets targets;       /* Kept too, so that they also get the release. */
    uint64_t until_ns;
    uint64_t multiplier; /* Secret and odd, so that clients cannot degrade the table. */
    size_t slots_count;
    uint64_t slots[]; /* An open-addressing table of the hashes, at most half full; 0: empty. */
};

struct delayed_write {
    struct list link;
    struct arena arena;
    struct op op;
    struct callback waiter;
    uint64_t hash;
    uint16_t flushed; /* If not 0, this is the flush of these databases, and has no `op`. */
    uint64_t serial;  /* Of the newest reservation when the write arrived. */
    uint64_t arrived_ns;
    uint64_t span;
};

/* Return the slot that has `hash`, or the empty one in which it belongs. */
static size_t find_slot(const struct active *active, uint64_t hash)
{
    size_t at = (size_t)((hash * active->multiplier >> 32) * active->slots_count >> 32);

    while (active->slots[at] != 0 && active->slots[at] != hash) {
        at = at + 1 < active->slots_count ? at + 1 : 0;
    }
    return at;
}

static bool covers(const struct active *active, uint64_t hash)
{
    return active->slots[find_slot(active, hash)] != 0;
}

bool txn_reservation_is_bulk(const struct txn_reservation *reservation)
{
    return txn_is_bulk(txn_cost(reservation->keys_count, 0));
}

/* Return how long a reservation lasts: its `hold_ms`, but at most twice txn-max-time-ms, plus the
 * time that the keys of a large one add to a commit. */
static uint64_t duration_ns(const struct env *env, const struct txn_reservation *reservation)
{
    uint64_t hold_ms =
        MIN((uint64_t)reservation->hold_ms, 2 * (uint64_t)env->config->txn_time_max_ms);
    uint32_t keys_count = MIN(reservation->keys_count, env->config->txn_keys_max);

    return hold_ms * NS_PER_MS +
           (txn_reservation_is_bulk(reservation) ? txn_allowance_ns(keys_count) : 0);
}

/* A flush has waited before it took its range lock, so its range tombstones do not wait again. */
static bool delays(const struct active *active, const struct delayed_write *write)
{
    if (write->flushed != 0) {
        return (active->reservation.databases & write->flushed) != 0;
    }
    return covers(active, write->hash) ||
           (key_range_has(&active->reservation.range, write->op.key) &&
            !key_is_range_tombstone(write->op.key));
}

/* Return true if a reservation that existed when `write` arrived still delays it. */
static bool is_reserved(const struct txn_reservations *reservations,
                        const struct delayed_write *write)
{
    LIST_FOR (item, &reservations->active) {
        const struct active *active = CONTAINER_OF(item, struct active, link);
        if (active->serial <= write->serial && delays(active, write)) {
            return true;
        }
    }
    return false;
}

static void remove_active(struct txn_reservations *reservations, struct active *active)
{
    ASSERT(reservations->active_count > 0);
    reservations->active_count--;
    list_remove(&active->link);
    mem_free(active);
}

static void free_write(struct txn_reservations *reservations, struct delayed_write *write)
{
    ASSERT(reservations->writes_count > 0);
    reservations->writes_count--;
    list_remove(&write->link);
    arena_release(&write->arena);
    mem_free(write);
}

static void wake_at(struct txn_reservations *reservations, uint64_t at_ns)
{
    ASSERT(at_ns >= reservations->env->now.ns);
    timer_set_by(reservations->env->timers, &reservations->timer, at_ns);
}

/* Start a write that has waited, or fail it if it has met a long pause. */
static void end_delay(struct txn_reservations *reservations, const struct delayed_write *write)
{
    struct env *env = reservations->env;
    uint64_t span = tracer_close(&env->tracer, write->span, NULL);

    if (write->flushed != 0) {
        callback_run(&write->waiter, NULL);
        return;
    }
    if (!env_is_overdue(env, write->arrived_ns)) {
        uint64_t outer = tracer_enter(&env->tracer, span);
        reservations->hooks.start_write(reservations->hooks.context, &write->op, write->waiter);
        tracer_leave(&env->tracer, outer);
        return;
    }
    const struct op_result overdue = {
        .outcome = OUTCOME_NO_QUORUM,
        .slot = key_slot(write->op.key),
        .waited_ms = (uint32_t)((env->now.ns - write->arrived_ns) / NS_PER_MS),
    };
    callback_run(&write->waiter, &overdue);
}

/* Drop the reservations that have expired, and start the writes that need not wait any longer. */
static void on_timer(void *context, struct timer *timer)
{
    struct txn_reservations *reservations = context;
    uint64_t now_ns = reservations->env->now.ns;

    ASSERT(timer == &reservations->timer);
    LIST_FOR_SAFE (item, after, &reservations->active) {
        struct active *active = CONTAINER_OF(item, struct active, link);
        if (active->until_ns <= now_ns) {
            remove_active(reservations, active);
        } else {
            wake_at(reservations, active->until_ns);
        }
    }
    LIST_FOR_SAFE (item, after, &reservations->writes) {
        struct delayed_write *write = CONTAINER_OF(item, struct delayed_write, link);
        if (reservations->env->drain_ns == UINT64_MAX && is_reserved(reservations, write)) {
            continue;
        }
        end_delay(reservations, write);
        free_write(reservations, write);
    }
    reservations->hooks.on_release(reservations->hooks.context);
}

void txn_reservations_init(struct txn_reservations *reservations, struct env *env,
                           struct txn_reservation_hooks hooks)
{
    *reservations = (struct txn_reservations){
        .env = env, .hooks = hooks, .timer = {.fire = on_timer, .context = reservations}};
    list_init(&reservations->active);
    list_init(&reservations->writes);
}

void txn_reservations_release(struct txn_reservations *reservations)
{
    timer_cancel(reservations->env->timers, &reservations->timer);
    LIST_FOR_SAFE (item, after, &reservations->active) {
        remove_active(reservations, CONTAINER_OF(item, struct active, link));
    }
    LIST_FOR_SAFE (item, after, &reservations->writes) {
        free_write(reservations, CONTAINER_OF(item, struct delayed_write, link));
    }
}

static struct message message_of(const struct txn_reservation *reservation)
{
    return (struct message){
        .type = MESSAGE_TXN_RESERVE,
        .request = reservation->id,
        .txn_reserve = {.started_ms = reservation->started_ms,
                        .hold_ms = reservation->hold_ms,
                        .keys_count = reservation->keys_count,
                        .first = reservation->first,
                        .hashes = reservation->hashes,
                        .hashes_count = reservation->hashes_count,
                        .databases = reservation->databases,
                        .range_databases = reservation->range.databases,
                        .range_prefix = key_range_prefix(&reservation->range)},
    };
}

/* A suspect member may still delay its writes, so it gets the release. */
static void send_if_reachable(struct env *env, uint16_t member, struct message *message)
{
    bool is_wanted = member_is_live(env, member) ||
                     (env->members[member].silent && message->txn_reserve.hold_ms == 0);

    if (member != env->options.self && is_wanted) {
        send_message(env, member, message);
    }
}

/* The message names no unreached members, so it travels no further. */
static void relay(struct env *env, const struct txn_reservation *reservation,
                  const struct relay_targets *targets)
{
    struct message message = message_of(reservation);

    message.request |= (uint64_t)(reservation->member + 1) << OWN_ID_BITS;
    for (uint16_t member = 0; member < env->options.members_count; member++) {
        if ((targets->bits[member / 8] >> member % 8 & 1) != 0) {
            send_if_reachable(env, member, &message);
        }
    }
}

/* Add, replace or release a reservation. Relay that to `targets`, and to its earlier targets. */
static void apply(struct txn_reservations *reservations, const struct txn_reservation *reservation,
                  struct relay_targets targets)
{
    uint64_t now_ns = reservations->env->now.ns;
    size_t slots_count = 2 * (size_t)reservation->hashes_count + 1;
    uint64_t serial = 0;

    ASSERT(reservation->hashes_count <= TXN_RESERVE_KEYS_MAX);
    LIST_FOR_SAFE (item, after, &reservations->active) {
        struct active *old = CONTAINER_OF(item, struct active, link);
        if (old->reservation.member != reservation->member ||
            old->reservation.id != reservation->id) {
            continue;
        }
        serial = old->serial;
        for (size_t i = 0; i < ARRAY_COUNT(targets.bits); i++) {
            targets.bits[i] |= old->targets.bits[i];
        }
        if (reservation->first == 0) {
            remove_active(reservations, old);
            wake_at(reservations, now_ns);
        }
    }
    if (reservations->active_count == RESERVATIONS_MAX) {
        return;
    }
    relay(reservations->env, reservation, &targets);
    if (reservation->hold_ms == 0) {
        return;
    }
    struct active *active = mem_alloc_zero(1, sizeof(*active) + slots_count * sizeof(uint64_t));
    active->reservation = *reservation;
    active->reservation.hashes = NULL;
    active->serial = serial != 0 ? serial : ++reservations->serial;
    active->targets = targets;
    active->until_ns = now_ns + duration_ns(reservations->env, reservation);
    active->multiplier = reservations->env->options.hash_seed | 1;
    active->slots_count = slots_count;
    for (uint32_t i = 0; i < reservation->hashes_count; i++) {
        active->slots[find_slot(active, reservation->hashes[i])] = reservation->hashes[i];
    }
    list_push_back(&reservations->active, &active->link);
    reservations->active_count++;
    wake_at(reservations, active->until_ns);
}

void txn_reservations_on_lost(struct txn_reservations *reservations, uint16_t member)
{
    ASSERT(member < reservations->env->options.members_count);
    LIST_FOR_SAFE (item, after, &reservations->active) {
        struct active *active = CONTAINER_OF(item, struct active, link);
        if (active->reservation.member == member) {
            const struct txn_reservation release = {.member = member, .id = active->reservation.id};
            relay(reservations->env, &release, &active->targets);
            remove_active(reservations, active);
            wake_at(reservations, reservations->env->now.ns);
        }
    }
}

static void announce_part(struct txn_reservations *reservations,
                          const struct txn_reservation *reservation)
{
    struct env *env = reservations->env;
    struct message message = message_of(reservation);
    uint16_t *unreached = ARENA_ARRAY(&env->step, uint16_t, env->options.members_count);
    uint32_t unreached_count = 0;

    ASSERT(reservation->member == env->options.self);
    apply(reservations, reservation, (struct relay_targets){0});
    for (uint16_t member = 0; member < env->options.members_count; member++) {
        if (!member_is_live(env, member) && !env->members[member].is_gone) {
            unreached[unreached_count++] = member;
        }
    }
    message.txn_reserve.unreached = unreached;
    for (uint16_t member = 0; member < env->options.members_count; member++) {
        bool relays = replica_index(env, reservation->partition, member) >= 0;
        message.txn_reserve.unreached_count = relays ? unreached_count : 0;
        send_if_reachable(env, member, &message);
    }
}

void txn_reservations_announce(struct txn_reservations *reservations,
                               const struct txn_reservation *reservation)
{
    struct txn_reservation part = *reservation;

    part.keys_count = reservation->hashes_count;
    part.first = 0;
    do {
        part.hashes = reservation->hashes + part.first;
        part.hashes_count = MIN(part.keys_count - part.first, (uint32_t)TXN_RESERVE_KEYS_MAX);
        announce_part(reservations, &part);
        part.first += part.hashes_count;
    } while (part.first < part.keys_count);
}

struct txn_reservation txn_reservations_on_message(struct txn_reservations *reservations,
                                                   uint16_t from, const struct message *message)
{
    const struct message_txn_reserve *body = &message->txn_reserve;
    struct txn_reservation reservation = {.member = from,
                                          .id = message->request,
                                          .started_ms = body->started_ms,
                                          .hold_ms = body->hold_ms,
                                          .hashes = body->hashes,
                                          .hashes_count = body->hashes_count,
                                          .keys_count = body->keys_count,
                                          .first = body->first,
                                          .databases = body->databases};
    struct relay_targets targets = {0};

    ASSERT(message->type == MESSAGE_TXN_RESERVE);
    (void)key_range_add(&reservation.range, body->range_databases, body->range_prefix);
    for (uint32_t i = 0; i < body->unreached_count; i++) {
        uint16_t member = body->unreached[i];
        if (member < reservations->env->options.members_count) {
            targets.bits[member / 8] |= (uint8_t)(1U << member % 8);
        }
    }
    apply(reservations, &reservation, targets);
    return reservation;
}

/* If `wanted` has to wait, return a copy of it that is in the list of writes. */
static struct delayed_write *delay(struct txn_reservations *reservations,
                                   struct delayed_write wanted)
{
    struct env *env = reservations->env;

    wanted.serial = reservations->serial;
    if (env->drain_ns != UINT64_MAX || reservations->writes_count >= env->config->requests_max ||
        !is_reserved(reservations, &wanted)) {
        return NULL;
    }
    struct delayed_write *write = mem_alloc(sizeof(*write));
    *write = wanted;
    write->arrived_ns = env->now.ns;
    write->span = tracer_suspend(&env->tracer, "wait for reservation");
    arena_init(&write->arena, 256);
    list_push_back(&reservations->writes, &write->link);
    reservations->writes_count++;
    env->stats.txn_writes_delayed++;
    return write;
}

bool txn_reservations_delay_write(struct txn_reservations *reservations, const struct op *op,
                                  struct callback waiter)
{
    if (reservations->active_count == 0 || !op_is_write(op->kind)) {
        return false;
    }
    struct delayed_write *write =
        delay(reservations,
              (struct delayed_write){.op = *op, .waiter = waiter, .hash = hash_xxh3(op->key)});
    if (write == NULL) {
        return false;
    }
    write->op.key = arena_copy_bytes(&write->arena, op->key);
    write->op.value = arena_copy_bytes(&write->arena, op->value);
    write->op.context =
        arena_copy(&write->arena, op->context, op->context_count * sizeof(*op->context));
    return true;
}

bool txn_reservations_delay_flush(struct txn_reservations *reservations, uint16_t databases,
                                  struct callback waiter)
{
    ASSERT(databases != 0);
    return delay(reservations, (struct delayed_write){.waiter = waiter, .flushed = databases}) !=
           NULL;
}

void txn_reservations_drain(struct txn_reservations *reservations)
{
    ASSERT(reservations->env->drain_ns != UINT64_MAX);
    if (reservations->writes_count > 0) {
        wake_at(reservations, reservations->env->now.ns);
    }
}

/* Return true if `active` is of an older transaction, and has one of `keys` or of the claimant's
 * range. The named keys of this node's own reservations are left to its queue. */
static bool blocks(const struct txn_reservations *reservations, const struct active *active,
                   const struct txn_key *keys, uint32_t count, struct txn_claimant claimant)
{
    const struct txn_reservation *other = &active->reservation;
    uint16_t self = reservations->env->options.self;
    uint64_t relayed_for = other->id >> OWN_ID_BITS;
    uint64_t holder = relayed_for != 0 ? relayed_for - 1 : other->member;
    bool wins_tie = holder < self || (holder == self && other->id < claimant.id);

    if (other->started_ms > claimant.started_ms ||
        (other->started_ms == claimant.started_ms && !wins_tie) ||
        (holder == self && (other->id == claimant.id || relayed_for != 0))) {
        return false;
    }
    for (uint32_t i = 0; i < count; i++) {
        if ((holder != self && covers(active, keys[i].hash)) ||
            key_range_has(&other->range, keys[i].key)) {
            return true;
        }
    }
    return claimant.range != NULL && key_range_overlaps(&other->range, claimant.range);
}

bool txn_reservations_block(const struct txn_reservations *reservations, const struct txn_key *keys,
                            uint32_t count, struct txn_claimant claimant)
{
    LIST_FOR (item, &reservations->active) {
        const struct active *active = CONTAINER_OF(item, struct active, link);
        if (blocks(reservations, active, keys, count, claimant)) {
            return true;
        }
    }
    return false;
}

/* A transaction with few keys is large too if its values need long to cross a link. */
static bool is_of_large_transaction(const struct env *env,
                                    const struct txn_reservation *reservation)
{
    return txn_reservation_is_bulk(reservation) ||
           reservation->hold_ms > env->config->request_timeout_ms;
}

bool txn_reservations_block_in_bulk(const struct txn_reservations *reservations,
                                    const struct txn_key *keys, uint32_t count,
                                    struct txn_claimant claimant)
{
    LIST_FOR (item, &reservations->active) {
        const struct active *active = CONTAINER_OF(item, struct active, link);
        if (is_of_large_transaction(reservations->env, &active->reservation) &&
            blocks(reservations, active, keys, count, claimant)) {
            return true;
        }
    }
    return false;
}

/* txn/scheduler/reservation.h - keeps other writers away from a transaction that keeps
 * conflicting.
 *
 * Transactions are optimistic, so a stream of plain writes could invalidate one for ever. After
 * repeated conflicts, the coordinator announces a reservation of the keys to all nodes. Each node
 * then delays the plain writes of its own clients, and its younger transactions, on those keys.
 *
 * A transaction that scans also reserves the range of its scans. The queue of a node orders its
 * batches only by the keys that they name, so a range delays the other batches of its holder too.
 *
 * A node behind a cut link would not hear of the reservation, and could keep spoiling the
 * transaction. The replicas of one of its keys therefore relay it, as a reservation of their own,
 * to the members that the holder cannot reach. Any two nodes that can write a key reach a common
 * replica.
 *
 * A reservation is advisory and is kept only in memory. It ends when its holder releases it or
 * becomes unreachable, or after the announced time. A plain write waits only for the reservations
 * that existed when it arrived, so it does not starve either, and the wait does not count toward
 * its timeout. Safety never depends on a reservation. */
#pragma once

#include "base/list.h"
#include "quorum/coordinator/request.h"
#include "quorum/record/key_range.h"
#include "txn/scheduler/job.h"

/* A reservation as it is announced. */
struct txn_reservation {
    uint16_t member;        /* The holder. */
    uint64_t id;            /* Chosen by the holder. A second announcement replaces the first. */
    int64_t started_ms;     /* Unix ms at which the oldest job of the holder's batch began. */
    uint32_t hold_ms;       /* The duration; 0 releases the reservation. */
    const uint64_t *hashes; /* Of the keys, as in struct txn_key. */
    uint32_t hashes_count;
    struct key_range range; /* These keys are reserved too. */
    uint16_t databases;     /* A bit for each database of the keys and the range. */
    uint16_t partition;     /* Of one key, whose replicas relay the reservation. It is not sent. */
    /* A large reservation is sent and kept in parts. These fields are set by this module. */
    uint32_t keys_count; /* Of all parts. */
    uint32_t first;      /* The index of hashes[0] among them. */
};

/* A batch of this node that may have to wait for a reservation. */
struct txn_claimant {
    int64_t started_ms;
    uint64_t id;                   /* That of its own reservations. */
    const struct key_range *range; /* What it is known to scan. May be NULL. */
};

/* The functions through which delayed work continues. */
struct txn_reservation_hooks {
    void (*start_write)(void *context, const struct op *op, struct callback waiter);
    void (*on_release)(void *context); /* A reservation has ended. */
    void *context;
};

struct txn_reservations {
    struct env *env;
    struct txn_reservation_hooks hooks;
    struct list active, writes; /* Reservations and delayed writes, oldest first. */
    uint32_t active_count, writes_count;
    uint64_t serial;    /* The number of reservations that have begun. */
    struct timer timer; /* The next end of a reservation. */
};

/* Initialize an empty set. */
void txn_reservations_init(struct txn_reservations *reservations, struct env *env,
                           struct txn_reservation_hooks hooks);
/* Free all memory. Delayed writes are dropped without a callback. */
void txn_reservations_release(struct txn_reservations *reservations);
/* Return true if the reservation is large (txn_is_bulk), by the keys of all its parts. */
bool txn_reservation_is_bulk(const struct txn_reservation *reservation);
/* End the reservations of a member that is no longer reachable. */
void txn_reservations_on_lost(struct txn_reservations *reservations, uint16_t member);
/* Apply a copy of this node's own reservation, and send it to all live members. */
void txn_reservations_announce(struct txn_reservations *reservations,
                               const struct txn_reservation *reservation);
/* Apply and relay MESSAGE_TXN_RESERVE, and return the reservation, which borrows its hashes. */
struct txn_reservation txn_reservations_on_message(struct txn_reservations *reservations,
                                                   uint16_t from, const struct message *message);
/* If `op` writes a reserved key, keep a copy for hooks.start_write and return true. */
bool txn_reservations_delay_write(struct txn_reservations *reservations, const struct op *op,
                                  struct callback waiter);
/* If a reservation has keys of `databases`, call `waiter` without a result once the reservations of
 * now have ended, and return true. One flush after another could otherwise starve their holders. */
bool txn_reservations_delay_flush(struct txn_reservations *reservations, uint16_t databases,
                                  struct callback waiter);
/* Start all delayed writes soon, because a graceful shutdown has begun. */
void txn_reservations_drain(struct txn_reservations *reservations);
/* Return true if one of `keys`, or a part of the claimant's range, is reserved for a transaction
 * that began before it. The member index and then the id break a tie. */
bool txn_reservations_block(const struct txn_reservations *reservations, const struct txn_key *keys,
                            uint32_t count, struct txn_claimant claimant);
/* As txn_reservations_block, but only large reservations count. */
bool txn_reservations_block_in_bulk(const struct txn_reservations *reservations,
                                    const struct txn_key *keys, uint32_t count,
                                    struct txn_claimant claimant);

/* txn/scheduler/constants.h - the numbers that the scheduler's rules use, each with its reason.
 *
 * What counts as large is defined by txn_is_bulk (record/txn_step.h). None of these affects
 * a guarantee. */
#pragma once

/* -- Forwarding. */
enum {
    /* One hop reaches a replica, and the others follow the routes of contended keys. */
    FORWARD_HOPS_MAX = 3,
    /* A script that runs for so long may be what stops its node. Most take a hundredth of it. */
    LONG_SCRIPT_MS = 20,
    /* A repeat that has failed, or a job whose quorum is slow, is tried again after a pause that is
       short beside its timeout. */
    REPEAT_PAUSE_MS = 50,
    /* A route outlives the pauses of a busy key, and is soon forgotten when the key is idle. */
    ROUTE_TTL_MS = 1000,
    /* The keys of one small job or reservation displace at most a quarter of the routes. */
    ROUTE_SLOTS = 4096,
};

/* -- Contention. */
enum {
    /* A first conflict usually means a stale copy, which the next attempt reads again. */
    RESERVE_AFTER_CONFLICTS = 2,
    /* A conflict names only some of the stale keys. If reading those again has not helped, this
     * node's copies are behind, and all keys are read through a quorum. */
    LATEST_AFTER_CONFLICTS = 2,
    /* A replica may have collected a tombstone that the other voters insist on, so its quorum reads
     * never satisfy them. One attempt in so many therefore reads at another replica. */
    ELSEWHERE_EVERY_CONFLICTS = 6,
    /* An attempt that takes this long is too expensive to be repeated without a reservation. */
    SLOW_ATTEMPT_MS = 100,
    /* So many slow attempts do not count toward the deadlines: one before the reservation, and two
     * that meet the writes or the older reservation of another node. */
    SLOW_CONFLICTS_MAX = 3,
    /* The plain writes that began before a reservation have ended by then, even across regions. */
    SLOW_BACKOFF_MAX_MS = 250,
    /* The backoff begins at about one round trip, and ends at about one sync of a slow disk. */
    BACKOFF_UNIT_NS = 250000,
    BACKOFF_DOUBLINGS_MAX = 6,
    /* A reservation covers an attempt that is so many times slower than the last, and some noise.
     */
    RESERVATION_FACTOR = 4,
    RESERVATION_MIN_MS = 20,
    /* A reservation that has not helped for so many attempts, and for so long, lets the waiting
     * writes pass. The conflicts then have another cause. */
    RESERVATION_ATTEMPTS_MAX = 3,
    RESERVATION_PATIENCE_MS = 250,
    /* Each plain write searches all reservations, so further ones are ignored. */
    RESERVATIONS_MAX = 256,
    /* The jobs behind a large transaction get their time back so often in each txn-max-time-ms. */
    EXTENSIONS_PER_TIME_LIMIT = 8,
    /* A single key or field that expires needs only a second attempt. */
    LEAD_AFTER_EXPIRIES = 2,
    /* Expiry times and clocks are rounded to milliseconds. */
    LEAD_MIN_NS = 2000000,
    /* A job may find other undeclared keys in each execution, so it leaves only so many batches. */
    REQUEUES_MAX = 3,
    /* A few of the busy keys suffice to queue and route such a job. */
    LEARNED_KEYS_MAX = 16,
};

/* -- The time that a transaction gains by its size. Both rates are those of a slow, busy disk. */
enum { ALLOWANCE_PER_KEY_NS = 1000000, ALLOWANCE_PER_BYTE_NS = 100 };

/* -- The memory of an attempt. */
enum {
    /* Small jobs can read large values, so a view of this size leaves further jobs to the next
     * batch. */
    VIEW_SIZE_MAX = 8 * 1024 * 1024,
    /* At this part of txn-max-bytes or of the memory budget, a view stops keeping what it can load
     * again. Smaller transactions read nothing twice, and larger ones have room for their writes.
     */
    LARGE_VIEW_DIVISOR = 8,
    /* The keys and values that an attempt loads on a guess must not fill the view. */
    LIKELY_SIZE_MAX = VIEW_SIZE_MAX / 2,
    /* The jobs of an overfilled view form batches that load about this much. Each has at most half
     * of those jobs, so a wrong estimate is soon corrected. */
    BATCH_LOAD_SIZE_MAX = VIEW_SIZE_MAX / 2,
    /* Up to this size, the output of a failed program is not worth the copy that frees it. */
    OUTPUT_KEEP_SIZE = 64 * 1024,
    /* Each look ahead in a pipeline loads one more level of its collections. */
    LOOK_AHEADS_MAX = 4,
    /* These reads fill a disk's queue, and leave room in the links for other requests. */
    LOADS_IN_FLIGHT_MAX = 256,
};

/* -- The work of one turn of the event loop, for which the other clients wait. */
enum {
    TURN_MS = 10,           /* No further program runs after this time, whatever the counts. */
    STEPS_PER_TURN = 4096,  /* Jobs that are routed, and batches that advance. */
    YIELDS_PER_TURN = 4,    /* Batches that use up their share. */
    RESUMED_PER_TURN = 2,   /* Fewer than that, so that long programs leave room for new ones. */
    PROGRAMS_PER_RUN = 512, /* The share of one batch: so many programs, */
    LOADS_PER_RUN = 1024,   /* and so many loads, */
    LOAD_BYTES = 1024,      /* each of which counts once more for so many bytes. */
};

/* quorum/env/throttle.h - limits background work to a share of a node's time.
 *
 * While there are clients, background work runs in turns of about a millisecond, with pauses
 * between them. The pauses are so long that the turns take background-share-percent of the time.
 * For example, with a share of 25 percent, a turn of 1 ms is followed by a pause of 3 ms.
 *
 * The time of a turn is the time that elapses on this node: the wait for its disk reads, and the
 * iterations of the event loop that process and commit the result. Both take longer on a busy
 * node, so the work slows down as the clients need more, but it never stops. Round trips and syncs
 * do not count, because the node is free meanwhile. Nor does the time of the workers of a fill,
 * which read and write sequentially, within transfer-bytes-per-second.
 *
 * Work on one node can delay the clients of any node, so a working node asks for them:
 *
 *     a node with background work  --  "working", every second  -->  all members
 *     keeps to its share           <--     "I have clients"     ---  a member with clients
 *
 * A stream is one kind of work. The streams of a node have one share together, and take turns. A
 * turn is one step of full size, or several small ones. Sizes are in units, each of which is one
 * key of a scan or one kilobyte. Pure. */
#pragma once

#include "base/timers.h"

struct env;
struct message;

enum {
    THROTTLE_TURN_UNITS = 256,
    /* The units of a key that is looked up. Beyond the cache, each costs a disk read. */
    THROTTLE_LOOKUP_UNITS = 4,
};

/* One kind of work, such as sending chunks. All zero: nothing has been done yet. */
struct throttle_stream {
    uint64_t resume_ns;  /* The end of its pause. */
    uint32_t turn_units; /* Of the steps that have begun in this turn. */
    uint32_t step_units; /* The size of the last step. */
};

/* Only throttle.c uses the fields. */
struct throttle {
    struct timer timer;  /* Fires after an iteration of the event loop that has done work. */
    uint64_t counted_ns; /* The time up to which work has been counted. */
    uint64_t debt_ns;    /* The time of the work for which no stream has paused yet. */
    uint64_t resume_ns;  /* The end of the latest pause of any stream. */

    /* For these times, 0 means never. */
    uint64_t announced_ns;     /* When the members were last told about the work. */
    uint64_t own_client_ns;    /* When a small request of this node's clients last ended. */
    uint64_t member_client_ns; /* When another member last reported clients. */
};

/* Initialize env->throttle. It owns no memory. */
void throttle_init(struct env *env);

/* Record that a small request of a client has ended. */
void throttle_on_small_request(struct env *env);
/* Handle a MESSAGE_THROTTLE. */
void throttle_on_message(struct env *env, uint16_t from, const struct message *message);
/* Return true if the share applies now, because this node or another member serves requests. */
bool throttle_is_active(const struct env *env);

/* Return true if `stream` may begin a step now. Otherwise set `retry_ns` to the time at which to
 * ask again, which is at most 100 ms away. */
bool throttle_permits(struct env *env, struct throttle_stream *stream, uint64_t *retry_ns);
/* Record that a step begins. It is assumed to be as large as the last one. */
void throttle_begin(struct env *env, struct throttle_stream *stream);
/* Record that a step has had `units`. A failed step need not end. */
void throttle_end(struct throttle_stream *stream, uint64_t units);
/* Count the time from `since_ns` to the end of this iteration of the event loop as work. Time in
 * which several steps overlap counts once. */
void throttle_charge(struct env *env, uint64_t since_ns);
/* Record a step of work that a client awaits, which therefore has no share. Return true if any
 * member has lately served small requests, which would wait behind it. The steps should then be
 * small. */
bool throttle_delays_clients(struct env *env);
/* Return the units that one step should have, at most `units_max`. Steps are small while the share
 * applies, because a request that arrives during a step waits for all of it. */
uint32_t throttle_step_units(const struct env *env, uint32_t units_max);
/* Return the keys that one step should look up, at most `keys_max`. */
uint32_t throttle_step_lookups(const struct env *env, uint32_t keys_max);

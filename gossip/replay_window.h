/* gossip/replay_window.h - rejects replayed datagrams from one member.
 *
 * A sliding bitmap remembers the last 64 sequence numbers, as in IPsec (RFC 4303, section 3.4.3).
 * Sequence numbers restart with each run of the sender, so a new run id is accepted only together
 * with a higher incarnation. An all-zero window has seen nothing. Pure. */
#pragma once

#include "gossip/datagram.h"

struct replay_window {
    uint64_t run_id;      /* The sender's current run; 0 before the first datagram. */
    uint64_t incarnation; /* The highest incarnation in any accepted run of the sender. */
    uint64_t seen_max;    /* The highest sequence number of this run. */
    uint64_t seen;        /* Bit i: sequence number seen_max - i has arrived. */
};

/* Record an authenticated datagram. Return false if it is a duplicate, is older than the window or
 * belongs to an earlier run. */
bool replay_window_accept(struct replay_window *window, const struct datagram *in);

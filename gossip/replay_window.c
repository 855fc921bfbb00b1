#include "gossip/replay_window.h"

#include "base/mutant.h"

enum { WINDOW_SIZE = 64 };

bool replay_window_accept(struct replay_window *window, const struct datagram *in)
{
    ASSERT(in->run_id != 0); /* datagram_get rejects a run id of 0. */
    if (window->run_id != in->run_id) {
        if (in->incarnation <= window->incarnation && window->run_id != 0 &&
            !MUTANT(gossip_replay)) {
            return false;
        }
        window->run_id = in->run_id;
        window->seen_max = window->seen = 0;
    }
    window->incarnation = MAX(window->incarnation, in->incarnation);
    if (in->sequence > window->seen_max) {
        uint64_t ahead = in->sequence - window->seen_max;
        window->seen = (ahead >= WINDOW_SIZE ? 0 : window->seen << ahead) | 1;
        window->seen_max = in->sequence;
        return true;
    }
    uint64_t behind = window->seen_max - in->sequence;
    if (behind >= WINDOW_SIZE || (window->seen >> behind & 1) != 0) {
        return MUTANT(gossip_replay);
    }
    window->seen |= (uint64_t)1 << behind;
    return true;
}

/* tests/unit/gossip/test_replay_window.c - duplicates, reordering and restarts of the sender. */
#include "gossip/replay_window.h"

#include "tests/lib/unit.h"

static bool accepts(struct replay_window *window, uint64_t run_id, uint64_t incarnation,
                    uint64_t sequence)
{
    const struct datagram in = {.run_id = run_id, .incarnation = incarnation, .sequence = sequence};

    return replay_window_accept(window, &in);
}

TEST(the_last_64_sequence_numbers_are_accepted_once_in_any_order)
{
    struct replay_window window = {0};

    for (uint64_t sequence = 100; sequence > 36; sequence--) {
        ck_assert(accepts(&window, 7, 1, sequence));
        ck_assert(!accepts(&window, 7, 1, sequence));
    }
    ck_assert(!accepts(&window, 7, 1, 36));
    ck_assert(accepts(&window, 7, 1, 164));
    ck_assert(accepts(&window, 7, 1, 101));
    ck_assert(!accepts(&window, 7, 1, 100));
}

TEST(a_new_run_needs_a_higher_incarnation)
{
    struct replay_window window = {0};

    ck_assert(accepts(&window, 7, 5, 100));
    ck_assert(!accepts(&window, 8, 5, 1));
    ck_assert(accepts(&window, 8, 6, 1));
    ck_assert(!accepts(&window, 7, 5, 101));
}

UNIT_MAIN(the_last_64_sequence_numbers_are_accepted_once_in_any_order,
          a_new_run_needs_a_higher_incarnation)

/* tests/unit/node/peer/test_window.c - the window tells a long link from a congested one. */
#include "base/time_units.h"
#include "node/peer/window.h"

#include "tests/lib/unit.h"

enum { INITIAL_SIZE = 256 * 1024, LONG_MS = 150 };

/* Return the size after a full window and a heartbeat have both taken LONG_MS. `idle_ms` is the
 * round trip of an earlier heartbeat, or 0 if there was none. */
static uint64_t size_after_slow_echo(uint64_t idle_ms)
{
    static const struct options OPTIONS = {.large_value_bytes = INITIAL_SIZE,
                                           .peer_queue_max_bytes = 64 * INITIAL_SIZE,
                                           .request_timeout_ms = 1000};
    struct control_window_probe probe;
    struct window window;

    window_init(&window, &OPTIONS);
    if (idle_ms > 0) {
        window_on_round_trip(&window, idle_ms * NS_PER_MS);
    }
    window_charge(&window, INITIAL_SIZE);
    ck_assert(window_take_probe(&window, NS_PER_SECOND, &probe));
    window_on_round_trip(&window, LONG_MS * NS_PER_MS);
    window_on_echo(&window, NS_PER_SECOND + LONG_MS * NS_PER_MS, &probe);
    window_release(&window);
    return window.size;
}

TEST(the_window_of_a_long_link_grows_although_it_was_never_idle)
{
    ck_assert_uint_gt(size_after_slow_echo(0), INITIAL_SIZE);
}

TEST(the_window_of_a_congested_link_shrinks)
{
    ck_assert_uint_lt(size_after_slow_echo(1), INITIAL_SIZE);
}

UNIT_MAIN(the_window_of_a_long_link_grows_although_it_was_never_idle,
          the_window_of_a_congested_link_shrinks)

/* tests/unit/node/io/test_socket.c - the age of a connection, as far as the kernel reports it. */
#include "node/io/socket.h"

#include <netinet/tcp.h>
#include <sys/socket.h>

#include "base/time_units.h"

#include "tests/lib/unit.h"

enum { AGE_MS = 5000, UNKNOWN_NS = 7 };

static socklen_t reported_size;

/* This replaces the C library's function. What follows `reported_size` stands for stale memory. */
// NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name)
int getsockopt(int, int level, int name, void *restrict value, socklen_t *restrict size)
{
    ck_assert(level == IPPROTO_TCP && name == TCP_INFO);
    *(struct tcp_info *)value =
        (struct tcp_info){.tcpi_last_data_recv = AGE_MS, .tcpi_last_ack_recv = AGE_MS};
    *size = reported_size;
    return 0;
}

TEST(times_count_only_if_the_kernel_has_reported_all_of_them)
{
    reported_size = offsetof(struct tcp_info, tcpi_pmtu); /* The field that follows the times. */
    ck_assert_uint_eq(socket_silent_ns(0, UNKNOWN_NS), AGE_MS * NS_PER_MS);
    ck_assert_uint_eq(socket_idle_ns(0), AGE_MS * NS_PER_MS);
    reported_size--;
    ck_assert_uint_eq(socket_silent_ns(0, UNKNOWN_NS), UNKNOWN_NS);
    ck_assert_uint_eq(socket_idle_ns(0), 0);
}

UNIT_MAIN(times_count_only_if_the_kernel_has_reported_all_of_them)

/* tests/unit/node/io/test_loop.c - streams over a socket pair: batched writes, bounded queues and
 * graceful closing. */
#include "base/time_units.h"
#include "node/io/tcp_stream.h"

#include <netinet/tcp.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "tests/lib/unit.h"

enum { OUT_MAX = 8 * 1024 * 1024 };

static struct loop loop;
static struct tcp_stream stream;
static int other; /* The other end. */
static struct buf received;
static unsigned iterations, broken, drained, released, stop_after_turns, stepped, sliced;
static const struct tcp_stream *drained_first;
static bool steps_when_drained, steps_are_slow;
static uint64_t stamped_ns; /* The time of the last event. */
static uint64_t flushed;    /* Writes up to the end of the last loop_flush. */
static void (*at_iteration)(unsigned iteration);

static void on_bytes(struct tcp_stream *from, struct bytes bytes)
{
    struct event event = {.type = EVENT_PEER_BYTES};
    (void)from;
    buf_put_bytes(&received, bytes);
    if (steps_are_slow) {
        loop_event(&loop, &event);
    }
}

static void on_broken(struct tcp_stream *from, const char *reason)
{
    ck_assert_str_eq(reason, "closed");
    broken++;
    tcp_stream_close(from);
}

static void on_drained(struct tcp_stream *from)
{
    struct event event = {.type = EVENT_PEER_BLOCKED, .peer_blocked = {.id = 7}};
    if (drained == 0) {
        drained_first = from;
    }
    drained++;
    if (steps_when_drained) {
        loop_event(&loop, &event);
    }
}

static void on_released(struct tcp_stream *from)
{
    (void)from;
    released++;
    loop_stop(&loop);
}

static const struct tcp_stream_callbacks OWNER = {on_bytes, on_broken, NULL, on_drained,
                                                  on_released};
static const struct tcp_stream_callbacks *its_callbacks = &OWNER;

static void on_event(void *context, struct event *event)
{
    (void)context;
    loop_stamp(&loop, event);
    stamped_ns = event->now_ns;
    while (steps_are_slow && uv_hrtime() - event->now_ns < LOOP_SLICE_MS * 1000000ULL) {
    }
    stepped++;
}

/* The second byte arrives while the callback for the first one is running. */
static void on_slice(void *context)
{
    (void)context;
    if (!steps_are_slow) {
        return;
    }
    ck_assert_uint_eq(iterations, 1);
    ck_assert_uint_eq(received.size, 1);
    ck_assert_int_eq(send(other, "2", 1, 0), 1);
    tcp_stream_read_now(&stream);
    sliced++;
}

static void on_iteration_end(void *context)
{
    (void)context;
    /* Output is written only at the end of an iteration. */
    ck_assert_uint_eq(loop.syscalls_write, flushed);
    at_iteration(++iterations);
    loop_flush(&loop);
    flushed = loop.syscalls_write;
    if (iterations == stop_after_turns) {
        loop_stop(&loop);
    }
}

/* Call `iteration` in every iteration, until the stream is released or the given number has
 * passed. */
static void run(void (*iteration)(unsigned iteration), unsigned turns_max)
{
    int ends[2];
    at_iteration = iteration;
    stop_after_turns = turns_max;
    iterations = broken = drained = released = stepped = sliced = 0;
    flushed = 0;
    buf_init(&received, OUT_MAX);
    loop_init(&loop,
              (struct loop_callbacks){NULL, on_event, on_iteration_end, .on_slice = on_slice});
    tcp_stream_init(&stream, &loop, its_callbacks, OUT_MAX);
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, ends), 0);
    ck_assert_int_eq(uv_tcp_open(&stream.tcp, ends[0]), 0);
    other = ends[1];
    tcp_stream_start(&stream);
    loop_run(&loop);
    tcp_stream_close(&stream);
    loop_release(&loop);
    ck_assert_uint_eq(released, 1);
    buf_release(&received);
    (void)close(other);
}

/* Read up to `size` bytes at the other end; return -1 if there are none. */
static ssize_t take(char *out, size_t size)
{
    return recv(other, out, size, MSG_DONTWAIT);
}

static void send_many(unsigned iteration)
{
    if (iteration == 1) {
        for (int i = 0; i < 1000; i++) {
            ck_assert_int_eq(tcp_stream_send(&stream, BYTES_LITERAL("0123456789")), OK);
        }
        ck_assert_uint_eq(tcp_stream_pending(&stream), 10000);
        loop_again(&loop);
    } else {
        char bytes[20000];
        ck_assert_int_eq(take(bytes, sizeof(bytes)), 10000);
        ck_assert_mem_eq(bytes + 9990, "0123456789", 10);
    }
}

TEST(the_output_of_one_iteration_leaves_in_one_write)
{
    run(send_many, 2);
    ck_assert_uint_eq(loop.syscalls_write, 1);
    ck_assert_uint_eq(drained, 1);
}

static void drained_in_a_flush(unsigned iteration)
{
    if (iteration == 1) {
        ck_assert_int_eq(tcp_stream_send(&stream, BYTES_LITERAL("1")), OK);
        loop_again(&loop);
    } else {
        const struct event *event = loop_next_deferred(&loop);
        ck_assert_uint_eq(stepped, 0);
        ck_assert_ptr_nonnull(event);
        ck_assert_uint_eq(event->peer_blocked.id, 7);
    }
}

/* Otherwise the output of its step could leave before its write batch is committed. */
TEST(an_event_of_a_flush_waits_until_the_flush_is_over)
{
    steps_when_drained = true;
    run(drained_in_a_flush, 2);
    steps_when_drained = false;
    ck_assert_uint_eq(drained, 1);
}

static void send_one_byte(unsigned iteration)
{
    if (iteration == 1) {
        ck_assert_int_eq(send(other, "1", 1, 0), 1);
    } else {
        ck_assert_uint_eq(received.size, 2);
        ck_assert_mem_eq(received.data, "12", 2);
    }
}

/* Slow steps inside on_slice must not start another slice. */
TEST(after_a_slow_step_a_slice_ends_before_the_next_callback)
{
    steps_are_slow = true;
    run(send_one_byte, 2);
    steps_are_slow = false;
    ck_assert_uint_eq(stepped, 2);
    ck_assert_uint_eq(sliced, 1);
    ck_assert_uint_ge(loop.slice_ns_max, 2 * LOOP_SLICE_MS * 1000000ULL);
}

static void overflow(unsigned iteration)
{
    static char block[OUT_MAX / 4];
    (void)iteration;
    for (int i = 0; i < 4; i++) {
        ck_assert_int_eq(tcp_stream_send(&stream, (struct bytes){(uint8_t *)block, sizeof(block)}),
                         OK);
    }
    ck_assert_int_eq(tcp_stream_send(&stream, BYTES_LITERAL("x")), ERR_TOO_LARGE);
    ck_assert_uint_eq(tcp_stream_pending(&stream), OUT_MAX);
}

TEST(output_above_the_limit_is_refused)
{
    run(overflow, 1);
}

/* Several megabytes do not fit into the socket: the rest leaves as the other end reads. */
static size_t taken;

static void send_large_then_read(unsigned iteration)
{
    static char block[OUT_MAX / 2];
    if (iteration == 1) {
        for (size_t i = 0; i < sizeof(block); i++) {
            block[i] = (char)(i % 251);
        }
        ck_assert_int_eq(tcp_stream_send(&stream, (struct bytes){(uint8_t *)block, sizeof(block)}),
                         OK);
        loop_again(&loop);
        return;
    }
    if (iteration == 2) {
        ck_assert_uint_gt(tcp_stream_pending(&stream), 0);
        ck_assert_int_eq(tcp_stream_send(&stream, BYTES_LITERAL("end")), OK);
    }
    static char bytes[64 * 1024];
    ssize_t size;
    while ((size = take(bytes, sizeof(bytes))) > 0) {
        size_t of_block = MIN((size_t)size, sizeof(block) - MIN(taken, sizeof(block)));
        ck_assert_mem_eq(bytes, block + MIN(taken, sizeof(block)), of_block);
        taken += (size_t)size;
    }
    if (taken == sizeof(block) + 3) {
        ck_assert_uint_eq(tcp_stream_pending(&stream), 0);
        loop_stop(&loop);
    }
    loop_again(&loop);
}

TEST(output_that_does_not_fit_the_socket_follows_in_order)
{
    taken = 0;
    run(send_large_then_read, 1000000);
    ck_assert_uint_eq(taken, OUT_MAX / 2 + 3);
    ck_assert_uint_ge(drained, 1);
}

static struct refbuf *shared;

/* The output is "a", the shared buffer, "b", the shared buffer again, and "c". */
static void send_shared(void)
{
    struct bytes all = buf_bytes(&shared->buf);

    ck_assert_int_eq(tcp_stream_send(&stream, BYTES_LITERAL("a")), OK);
    ck_assert_int_eq(tcp_stream_send_shared(&stream, shared, all), OK);
    ck_assert_int_eq(tcp_stream_send(&stream, BYTES_LITERAL("b")), OK);
    ck_assert_int_eq(tcp_stream_send_shared(&stream, shared, all), OK);
    ck_assert_int_eq(tcp_stream_send(&stream, BYTES_LITERAL("c")), OK);
    ck_assert_uint_eq(tcp_stream_pending(&stream), 2 * all.size + 3);
    ck_assert_uint_eq(tcp_stream_memory(&stream), 2 * (all.size / shared->references) + 3);
    ck_assert_int_eq(tcp_stream_send_shared(&stream, shared, all), ERR_TOO_LARGE);
}

static void share_then_read(unsigned iteration)
{
    static char bytes[64 * 1024];
    ssize_t size;

    if (iteration == 1) {
        send_shared();
    }
    while (iteration > 1 && (size = take(bytes, sizeof(bytes))) > 0) {
        buf_put(&received, bytes, (size_t)size);
    }
    if (received.size == 2 * shared->buf.size + 3) {
        ck_assert_uint_eq(tcp_stream_pending(&stream), 0);
        const uint8_t *at = received.data;
        ck_assert_int_eq(*at, 'a');
        ck_assert_mem_eq(at + 1, shared->buf.data, shared->buf.size);
        ck_assert_int_eq(at[shared->buf.size + 1], 'b');
        ck_assert_mem_eq(at + shared->buf.size + 2, shared->buf.data, shared->buf.size);
        ck_assert_int_eq(at[received.size - 1], 'c');
        loop_stop(&loop);
    }
    loop_again(&loop);
}

/* Run only one iteration, so that the stream closes with most output unsent. */
static void share_in_vain(unsigned iteration)
{
    if (iteration == 1) {
        send_shared();
    }
    loop_again(&loop);
}

TEST(shared_buffers_are_sent_in_order_and_released)
{
    struct buf buf;

    buf_init(&buf, OUT_MAX);
    for (size_t i = 0; i < OUT_MAX / 5 * 2; i++) {
        buf_put_u8(&buf, (uint8_t)(i % 251));
    }
    shared = refbuf_from_buf(&buf);
    run(share_then_read, 1000000);
    ck_assert_uint_eq(shared->references, 1);
    run(share_in_vain, 2);
    ck_assert_uint_eq(shared->references, 1);
    refbuf_release(shared);
}

static void end_with_a_reply(unsigned iteration)
{
    char bytes[16];
    if (iteration == 1) {
        ck_assert_int_eq(send(other, "unread input", 12, 0), 12);
        ck_assert_int_eq(tcp_stream_send(&stream, BYTES_LITERAL("bye")), OK);
        tcp_stream_end(&stream);
        ck_assert_int_eq(tcp_stream_send(&stream, BYTES_LITERAL("too late")), OK);
    } else if (iteration == 2) {
        ck_assert_int_eq(take(bytes, sizeof(bytes)), 3);
        ck_assert_mem_eq(bytes, "bye", 3);
        ck_assert_int_eq(take(bytes, sizeof(bytes)), 0); /* EOF, not a reset. */
        ck_assert_int_eq(shutdown(other, SHUT_WR), 0);
    }
}

TEST(a_closing_stream_sends_its_output_and_waits_for_the_other_side)
{
    run(end_with_a_reply, 1000);
    ck_assert_uint_eq(broken, 0);
    ck_assert_uint_eq(released, 1);
    ck_assert_uint_le(iterations, 10); /* Without waiting for STREAM_END_MS. */
}

static void end_in_silence(unsigned iteration)
{
    if (iteration == 1) {
        tcp_stream_end(&stream);
    }
}

TEST(a_closing_stream_times_out)
{
    uint64_t begin_ns = uv_hrtime();
    run(end_in_silence, 1000);
    uint64_t took_ms = (uv_hrtime() - begin_ns) / 1000000;
    ck_assert_uint_ge(took_ms, STREAM_END_MS - 10);
}

static void other_closes(unsigned iteration)
{
    if (iteration == 1) {
        ck_assert_int_eq(send(other, "last words", 10, 0), 10);
        ck_assert_int_eq(shutdown(other, SHUT_WR), 0);
    } else if (broken == 1) {
        ck_assert_mem_eq(received.data, "last words", 10);
        ck_assert_int_eq(tcp_stream_send(&stream, BYTES_LITERAL("into the void")), OK);
    }
}

TEST(a_broken_stream_is_reported_once_after_its_last_bytes)
{
    run(other_closes, 1000);
    ck_assert_uint_eq(broken, 1);
}

static unsigned ended;

static void on_eof(struct tcp_stream *from)
{
    (void)from;
    ended++;
}

static void on_answered(struct tcp_stream *from)
{
    char bytes[16];
    ck_assert_int_eq(take(bytes, sizeof(bytes)), 9);
    on_released(from);
}

static void answer_after_the_end(unsigned iteration)
{
    if (iteration == 1) {
        ck_assert_int_eq(send(other, "last words", 10, 0), 10);
        ck_assert_int_eq(shutdown(other, SHUT_WR), 0);
    } else if (ended == 1) {
        ck_assert_mem_eq(received.data, "last words", 10);
        tcp_stream_read(&stream, true); /* Reading again must not report EOF a second time. */
        ck_assert_int_eq(tcp_stream_send(&stream, BYTES_LITERAL("an answer")), OK);
        tcp_stream_end(&stream);
        ended++;
    }
}

TEST(a_half_closed_stream_can_still_send)
{
    static const struct tcp_stream_callbacks answering = {on_bytes, on_broken, on_eof, on_drained,
                                                          on_answered};
    its_callbacks = &answering;
    run(answer_after_the_end, 1000);
    its_callbacks = &OWNER;
    ck_assert_uint_eq(broken, 0);
    ck_assert_uint_eq(ended, 2);
    ck_assert_uint_eq(released, 1);
    ck_assert_uint_le(iterations, 10); /* Without waiting for STREAM_END_MS. */
}

static void pause_and_go_on(unsigned iteration)
{
    if (iteration == 1) {
        tcp_stream_read(&stream, false);
        ck_assert_int_eq(send(other, "a", 1, 0), 1);
        loop_again(&loop);
    } else if (iteration == 2) {
        loop_again(&loop);
    } else if (iteration == 3) {
        ck_assert_uint_eq(received.size, 0);
        tcp_stream_read(&stream, true);
    } else {
        ck_assert_uint_eq(received.size, 1);
        loop_stop(&loop);
    }
}

TEST(a_paused_stream_is_not_read)
{
    run(pause_and_go_on, 1000);
}

static void send_three_reads(unsigned iteration)
{
    static char block[3 * LOOP_READ_SIZE];
    if (iteration == 1) {
        ck_assert_int_eq(send(other, block, sizeof(block), 0), (ssize_t)sizeof(block));
    } else {
        ck_assert_uint_eq(received.size, (iteration - 1) * LOOP_READ_SIZE);
    }
}

/* Other streams are served between the reads. */
TEST(a_fast_sender_is_read_once_per_iteration)
{
    run(send_three_reads, 4);
}

static void on_second_released(struct tcp_stream *from)
{
    (void)from;
}

static void send_large_and_small(unsigned iteration)
{
    static const struct tcp_stream_callbacks callbacks = {on_bytes, on_broken, NULL, on_drained,
                                                          on_second_released};
    static char block[2 * LOOP_SMALL_WRITE];
    static struct tcp_stream second;
    static int ends[2];
    if (iteration == 1) {
        tcp_stream_init(&second, &loop, &callbacks, OUT_MAX);
        ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, ends), 0);
        ck_assert_int_eq(uv_tcp_open(&second.tcp, ends[0]), 0);
        ck_assert_int_eq(tcp_stream_send(&stream, (struct bytes){(uint8_t *)block, sizeof(block)}),
                         OK);
        ck_assert_int_eq(tcp_stream_send(&second, BYTES_LITERAL("small")), OK);
        loop_again(&loop);
    } else {
        ck_assert_uint_eq(drained, 2);
        ck_assert_ptr_eq(drained_first, &second);
        tcp_stream_close(&second);
        (void)close(ends[1]);
    }
}

TEST(small_outputs_are_flushed_first)
{
    run(send_large_and_small, 2);
}

static uint64_t stood_ns; /* The time at which the process resumed. */

static void step_and_stand_still(struct tcp_stream *from, struct bytes bytes)
{
    struct event event = {.type = EVENT_PEER_BYTES};
    (void)from;
    (void)bytes;
    loop_event(&loop, &event);
    ck_assert_uint_ge(stamped_ns, stood_ns);
    (void)usleep(150 * 1000); /* Input may arrive during the pause. */
    stood_ns = uv_hrtime();
}

static void send_to_two(unsigned iteration)
{
    static const struct tcp_stream_callbacks callbacks = {step_and_stand_still, on_broken, NULL,
                                                          on_drained, on_second_released};
    static struct tcp_stream two[2];
    static int ends[2][2];
    for (unsigned i = 0; i < 2 && iteration == 1; i++) {
        tcp_stream_init(&two[i], &loop, &callbacks, OUT_MAX);
        ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, ends[i]), 0);
        ck_assert_int_eq(uv_tcp_open(&two[i].tcp, ends[i][0]), 0);
        tcp_stream_start(&two[i]);
        ck_assert_int_eq(send(ends[i][1], "x", 1, 0), 1);
    }
    for (unsigned i = 0; i < 2 && iteration == 2; i++) {
        ck_assert_uint_eq(stepped, 2);
        tcp_stream_close(&two[i]);
        (void)close(ends[i][1]);
    }
}

/* Otherwise a ping that arrived during the pause would be answered with stale liveness data. */
TEST(input_after_a_pause_gets_a_fresh_timestamp)
{
    run(send_to_two, 2);
}

static void set_overdue_deadline(unsigned iteration)
{
    const unsigned event_at = LOOP_OVERDUE_MAX + 2;

    if (iteration == event_at) {
        (void)loop_defer_event(&loop, EVENT_DISK_READ, 1);
        ck_assert_ptr_nonnull(loop_next_deferred(&loop));
    }
    loop_deadline(&loop, 0);
    ck_assert_int_eq(uv_is_active((const uv_handle_t *)&loop.again) != 0,
                     iteration <= LOOP_OVERDUE_MAX || iteration == event_at);
}

TEST(an_overdue_deadline_does_not_wait_unless_it_recurs_without_events)
{
    run(set_overdue_deadline, LOOP_OVERDUE_MAX + 2);
    ck_assert_uint_eq(iterations, LOOP_OVERDUE_MAX + 2);
}

/* Stamp an event after an iteration and a poll of the given lengths. */
static bool has_spare_time_after(uint64_t busy_s, uint64_t idle_s)
{
    struct event event = {.type = EVENT_TIMER};

    loop.is_time_fresh = false;
    loop.polled_ns = uv_hrtime() - idle_s * NS_PER_SECOND;
    loop.woken_ns = loop.polled_ns - busy_s * NS_PER_SECOND;
    loop_stamp(&loop, &event);
    return event.spare_us > 0;
}

TEST(a_loop_has_spare_time_after_an_idle_poll_unless_reads_queue_for_the_disk)
{
    memset(&loop, 0, sizeof(loop));
    ck_assert(has_spare_time_after(2, 1));
    loop.waits_for_disk = true;
    ck_assert(!has_spare_time_after(0, 1));
    loop.waits_for_disk = false;
    ck_assert(has_spare_time_after(0, 1));
}
END_TEST

enum { FLOOD = 3 * LOOP_ACCEPTS_MAX };

static uv_tcp_t listener, accepted[FLOOD];
static unsigned accepted_count;

static void connect_to_listener(void)
{
    struct sockaddr_storage address;
    int size = sizeof(address), fd = socket(AF_INET, SOCK_STREAM, 0);

    ck_assert_int_eq(uv_tcp_getsockname(&listener, (struct sockaddr *)&address, &size), 0);
    ck_assert_int_eq(connect(fd, (struct sockaddr *)&address, (socklen_t)size), 0);
    (void)close(fd);
}

/* Each connection is followed by another one, so the backlog is never empty. */
static void on_flood(uv_stream_t *from, int status)
{
    ck_assert_int_eq(status, 0);
    if (!loop_may_accept(&loop, from, on_flood)) {
        return;
    }
    uv_tcp_t *connection = &accepted[accepted_count++];
    uv_tcp_init(&loop.uv, connection);
    ck_assert_int_eq(uv_accept(from, (uv_stream_t *)connection), 0);
    uv_close((uv_handle_t *)connection, NULL);
    ck_assert_uint_le(accepted_count, iterations * (LOOP_ACCEPTS_MAX + 1ULL));
    if (accepted_count < FLOOD) {
        connect_to_listener();
    } else {
        uv_close((uv_handle_t *)&listener, NULL);
        loop_stop(&loop);
    }
}

static void begin_flood(unsigned iteration)
{
    struct sockaddr_in address;

    if (iteration == 1) {
        uv_tcp_init(&loop.uv, &listener);
        ck_assert_int_eq(uv_ip4_addr("127.0.0.1", 0, &address), 0);
        ck_assert_int_eq(uv_tcp_bind(&listener, (struct sockaddr *)&address, 0), 0);
        ck_assert_int_eq(uv_listen((uv_stream_t *)&listener, 8, on_flood), 0);
        connect_to_listener();
    }
}

TEST(a_flood_of_connections_does_not_keep_an_iteration_from_ending)
{
    run(begin_flood, 0);
    ck_assert_uint_eq(accepted_count, FLOOD);
}

static int tcp_option(int fd, int name)
{
    int value = 0;

    ck_assert_int_eq(getsockopt(fd, IPPROTO_TCP, name, &value, &(socklen_t){sizeof(value)}), 0);
    return value;
}

TEST(an_idle_connection_is_probed_for_five_minutes)
{
    int fd = socket(AF_INET, SOCK_STREAM, 0);

    loop_init(&loop,
              (struct loop_callbacks){NULL, on_event, on_iteration_end, .on_slice = on_slice});
    tcp_stream_init(&stream, &loop, its_callbacks, OUT_MAX);
    ck_assert_int_eq(uv_tcp_open(&stream.tcp, fd), 0);
    tcp_stream_start(&stream);
    int probing_s = tcp_option(fd, TCP_KEEPINTVL) * tcp_option(fd, TCP_KEEPCNT);
    ck_assert_int_eq(probing_s, 300);
    tcp_stream_close(&stream);
    loop_release(&loop);
}

UNIT_MAIN(an_idle_connection_is_probed_for_five_minutes,
          a_flood_of_connections_does_not_keep_an_iteration_from_ending,
          an_overdue_deadline_does_not_wait_unless_it_recurs_without_events,
          the_output_of_one_iteration_leaves_in_one_write,
          an_event_of_a_flush_waits_until_the_flush_is_over,
          after_a_slow_step_a_slice_ends_before_the_next_callback,
          output_above_the_limit_is_refused, output_that_does_not_fit_the_socket_follows_in_order,
          shared_buffers_are_sent_in_order_and_released,
          a_closing_stream_sends_its_output_and_waits_for_the_other_side,
          a_closing_stream_times_out, a_broken_stream_is_reported_once_after_its_last_bytes,
          a_half_closed_stream_can_still_send, a_paused_stream_is_not_read,
          a_fast_sender_is_read_once_per_iteration, small_outputs_are_flushed_first,
          a_loop_has_spare_time_after_an_idle_poll_unless_reads_queue_for_the_disk,
          input_after_a_pause_gets_a_fresh_timestamp)

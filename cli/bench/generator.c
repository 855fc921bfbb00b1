#include "cli/bench/generator.h"

#include "base/time_units.h"
#include "client/clock.h"
#include "client/interrupt.h"
#include "client/redis_client.h"

#include <errno.h>
#include <hiredis/hiredis.h>
#include <poll.h>
#include <sys/epoll.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

enum { CHECK_NS = NS_PER_SECOND / 10, EVENTS_MAX = 64 };

struct request {
    uint64_t due_ns, sent_ns, key;
    enum workload_operation operation;
    unsigned replies_left;
    bool has_failed;
};

struct connection {
    struct redis_client **client; /* The caller's entry, which is NULL after a failure. */
    struct request *requests;     /* A ring of `pipeline` entries. */
    unsigned oldest, in_flight;
    bool awaits_writable;
};

struct generator {
    const struct generator_plan *plan;
    struct workload *workload;
    struct results *results;
    struct connection *connections;
    unsigned count, open_count;
    unsigned cursor; /* The connection that an open loop tries next. */
    int epoll, timer;
    uint64_t start_ns, now_ns, timer_ns, check_ns, report_ns, success_ns;
    uint64_t start_unix_ns; /* start_ns by the wall clock. */
    uint64_t requests_max, issued, in_flight;
    struct buf encoded;       /* The request that is being queued. */
    struct histogram *recent; /* The latencies since the last progress report. */
};

/* Log a request that ends now. Its outcome is the first word of `message`. */
static void log_request(const struct generator *generator, const struct request *request,
                        const char *message)
{
    static const char WORD[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

    if (generator->plan->log == NULL) {
        return;
    }
    const char *operation = generator->workload->options.command != NULL ? "command"
                            : request->operation == WORKLOAD_READ        ? "get"
                                                                         : "set";
    uint64_t due_ns = generator->start_unix_ns + request->due_ns - generator->start_ns;
    uint64_t latency_ns = generator->now_ns - request->due_ns;
    fprintf(generator->plan->log, "%llu.%06u,%llu.%03u,%s,%.*s\n",
            (unsigned long long)(due_ns / NS_PER_SECOND),
            (unsigned)(due_ns % NS_PER_SECOND / NS_PER_US),
            (unsigned long long)(latency_ns / NS_PER_MS),
            (unsigned)(latency_ns % NS_PER_MS / NS_PER_US), operation, (int)strspn(message, WORD),
            message);
}

static void record_failure(struct generator *generator, const char *message, uint64_t count)
{
    results_add_errors(generator->results, message, count);
    if (generator->plan->is_sequential && count > 0) {
        generator->requests_max = generator->issued;
    }
}

/* Close a connection and fail its requests. An idle connection counts as one error, so that no
 * failure goes unreported. */
static void drop(struct generator *generator, struct connection *connection, const char *kind,
                 const char *reason)
{
    char message[200];

    snprintf(message, sizeof(message), "%s: %s", kind, reason);
    record_failure(generator, message, MAX(connection->in_flight, 1));
    for (unsigned i = 0; i < connection->in_flight; i++) {
        const struct request *request =
            &connection->requests[(connection->oldest + i) % generator->plan->pipeline];
        if (!request->has_failed) {
            log_request(generator, request, kind);
        }
    }
    generator->in_flight -= connection->in_flight;
    generator->open_count--;
    connection->in_flight = 0;
    redis_client_free(*connection->client);
    *connection->client = NULL;
}

/* -- Sending. */

static void enqueue(struct generator *generator, struct connection *connection,
                    struct request request)
{
    unsigned pipeline = generator->plan->pipeline;

    ASSERT(connection->in_flight < pipeline);
    request.sent_ns = generator->now_ns;
    buf_clear(&generator->encoded);
    request.replies_left = workload_put_request(generator->workload, request.operation, request.key,
                                                &generator->encoded);
    redis_client_append_raw(*connection->client, buf_bytes(&generator->encoded));
    connection->requests[(connection->oldest + connection->in_flight++) % pipeline] = request;
    generator->in_flight++;
}

static void issue(struct generator *generator, struct connection *connection, uint64_t due_ns)
{
    const struct generator_plan *plan = generator->plan;
    struct request request = {.due_ns = due_ns};

    if (plan->is_sequential) {
        request.operation = plan->operation;
        request.key = plan->first_key + generator->issued;
    } else {
        request.operation = workload_next_operation(generator->workload);
        request.key = workload_next_key(generator->workload);
    }
    generator->issued++;
    enqueue(generator, connection, request);
}

static void flush(struct generator *generator, struct connection *connection)
{
    if (*connection->client == NULL) {
        return;
    }
    if (!redis_client_send(*connection->client)) {
        drop(generator, connection, "disconnected", redis_client_error(*connection->client));
        return;
    }
    struct pollfd wanted = redis_client_pollfd(*connection->client);
    bool has_output = (wanted.events & POLLOUT) != 0;
    if (connection->awaits_writable != has_output) {
        struct epoll_event event = {EPOLLIN | (has_output ? EPOLLOUT : 0), {connection}};
        connection->awaits_writable = has_output;
        if (epoll_ctl(generator->epoll, EPOLL_CTL_MOD, wanted.fd, &event) != 0) {
            drop(generator, connection, "system", strerror(errno));
        }
    }
}

/* In a closed loop, give an idle connection its next batch. */
static void send_batch(struct generator *generator, struct connection *connection)
{
    if (generator->plan->rate == 0 && *connection->client != NULL && connection->in_flight == 0) {
        while (connection->in_flight < generator->plan->pipeline &&
               generator->issued < generator->requests_max) {
            issue(generator, connection, generator->now_ns);
        }
    }
    flush(generator, connection);
}

/* Return the time when the next request of an open loop is due. */
static uint64_t next_due_ns(const struct generator *generator)
{
    uint64_t rate = generator->plan->rate, index = generator->issued;

    return generator->start_ns + index / rate * NS_PER_SECOND + index % rate * NS_PER_SECOND / rate;
}

static bool can_issue(const struct generator *generator)
{
    return generator->issued < generator->requests_max &&
           generator->in_flight < (uint64_t)generator->open_count * generator->plan->pipeline;
}

/* In an open loop, send the requests that are due, as far as the connections have room. */
static void send_due(struct generator *generator)
{
    unsigned first = generator->cursor, visited = 0;

    for (; can_issue(generator) && next_due_ns(generator) <= generator->now_ns; visited++) {
        struct connection *connection = &generator->connections[generator->cursor];
        generator->cursor = (generator->cursor + 1) % generator->count;
        if (*connection->client != NULL && connection->in_flight < generator->plan->pipeline) {
            issue(generator, connection, next_due_ns(generator));
        }
    }
    for (unsigned i = 0; i < MIN(visited, generator->count); i++) {
        flush(generator, &generator->connections[(first + i) % generator->count]);
    }
}

/* -- Receiving. */

static bool should_repeat(const struct generator *generator, const char *error)
{
    const struct generator_plan *plan = generator->plan;

    return plan->is_sequential && !interrupt_is_requested() && redis_error_is_temporary(error) &&
           generator->now_ns - generator->success_ns <= plan->timeout_ns;
}

static void on_reply(struct generator *generator, struct connection *connection,
                     const redisReply *reply)
{
    struct request *request = &connection->requests[connection->oldest];
    const char *error = request->has_failed ? NULL : redis_reply_error(reply);
    bool repeat = error != NULL && request->replies_left == 1 && should_repeat(generator, error);

    if (error != NULL && !repeat) {
        request->has_failed = true;
        record_failure(generator, error, 1);
        log_request(generator, request, error);
    }
    if (--request->replies_left > 0) {
        return;
    }
    connection->oldest = (connection->oldest + 1) % generator->plan->pipeline;
    connection->in_flight--;
    generator->in_flight--;
    if (repeat) {
        enqueue(generator, connection, *request);
    } else if (!request->has_failed) {
        generator->success_ns = generator->now_ns;
        generator->results->misses +=
            request->operation == WORKLOAD_READ && reply->type == REDIS_REPLY_NIL;
        results_add(generator->results, request->operation, generator->now_ns - request->due_ns);
        histogram_add(generator->recent, generator->now_ns - request->due_ns);
        log_request(generator, request, "ok");
    }
}

static void receive(struct generator *generator, struct connection *connection)
{
    struct redis_client *client = *connection->client;

    if (!redis_client_transfer(client)) {
        drop(generator, connection, "disconnected", redis_client_error(client));
        return;
    }
    generator->now_ns = clock_now_ns();
    for (redisReply *reply; (reply = redis_client_take_reply(client)) != NULL;) {
        if (connection->in_flight == 0) {
            const char *error = redis_reply_error(reply);
            drop(generator, connection, "protocol", error != NULL ? error : "an unexpected reply");
            freeReplyObject(reply);
            return;
        }
        on_reply(generator, connection, reply);
        freeReplyObject(reply);
    }
    if (redis_client_error(client) != NULL) {
        drop(generator, connection, "protocol", redis_client_error(client));
    }
}

/* -- The event loop. */

static void report(struct generator *generator)
{
    const struct generator_plan *plan = generator->plan;
    const struct results *results = generator->results;
    double elapsed_ns = (double)(generator->now_ns - generator->start_ns);
    double ended = (double)(results->all.count + results->failed);
    double fraction = plan->duration_ns > 0 ? elapsed_ns / (double)plan->duration_ns
                                            : ended / (double)plan->requests_max;

    fraction = MIN(fraction, 1);
    plan->report(&(struct generator_progress){
        .succeeded = results->all.count,
        .failed = results->failed,
        .requests_per_second = (double)histogram_count_up_to(generator->recent, UINT64_MAX) *
                               NS_PER_SECOND / (double)(generator->now_ns - generator->report_ns),
        .p99_ms = (double)histogram_percentile(generator->recent, 99) / 1e6,
        .fraction = fraction,
        .seconds_left = fraction > 0 ? elapsed_ns / NS_PER_SECOND * (1 - fraction) / fraction : -1,
    });
    histogram_clear(generator->recent);
    generator->report_ns = generator->now_ns;
}

/* Enforce the timeout and report progress. */
static void check(struct generator *generator)
{
    const struct generator_plan *plan = generator->plan;

    generator->check_ns = generator->now_ns + CHECK_NS;
    for (unsigned i = 0; i < generator->count; i++) {
        struct connection *connection = &generator->connections[i];
        if (connection->in_flight > 0 &&
            generator->now_ns - connection->requests[connection->oldest].sent_ns >
                plan->timeout_ns) {
            drop(generator, connection, "timeout", "no reply arrived within --timeout");
        }
    }
    if (plan->report != NULL && generator->now_ns - generator->report_ns >= NS_PER_SECOND) {
        report(generator);
    }
}

/* Stop issuing requests if the run is over. An open loop that is behind its schedule may catch up
 * for the length of the timeout, because omitting its late requests would improve the result. */
static void apply_limits(struct generator *generator)
{
    const struct generator_plan *plan = generator->plan;
    uint64_t limit_ns = plan->duration_ns + (plan->rate > 0 ? plan->timeout_ns : 0);
    bool is_over = plan->duration_ns > 0 && generator->now_ns - generator->start_ns >= limit_ns;

    if (is_over && plan->rate > 0) {
        record_failure(generator, "unsent: the server or this client cannot sustain --rate",
                       generator->requests_max - generator->issued);
        for (; plan->log != NULL && generator->issued < generator->requests_max;
             generator->issued++) {
            struct request request = {.due_ns = next_due_ns(generator),
                                      .operation = workload_next_operation(generator->workload)};
            log_request(generator, &request, "unsent");
        }
    }
    if (is_over || interrupt_is_requested()) {
        generator->requests_max = generator->issued;
    }
}

/* Wait for the connections or the next deadline and handle the events. Return false and set errno
 * if a system call fails. */
static bool poll_once(struct generator *generator)
{
    struct epoll_event events[EVENTS_MAX];
    uint64_t wake_ns = generator->check_ns;

    if (generator->plan->rate > 0 && can_issue(generator)) {
        uint64_t due_ns = next_due_ns(generator);
        wake_ns = MIN(wake_ns, due_ns);
    }
    if (wake_ns != generator->timer_ns) { /* Setting the timer also clears its expiry. */
        struct itimerspec at = {
            .it_value = {(time_t)(wake_ns / NS_PER_SECOND), (long)(wake_ns % NS_PER_SECOND)}};
        generator->timer_ns = wake_ns;
        if (timerfd_settime(generator->timer, TFD_TIMER_ABSTIME, &at, NULL) != 0) {
            return false;
        }
    }
    int count = epoll_wait(generator->epoll, events, EVENTS_MAX, -1);
    if (count < 0 && errno != EINTR) {
        return false;
    }
    generator->now_ns = clock_now_ns();
    apply_limits(generator);
    for (int i = 0; i < count; i++) {
        struct connection *connection = events[i].data.ptr;
        if (connection != NULL) {
            receive(generator, connection);
            send_batch(generator, connection);
        }
    }
    return true;
}

/* Register the timer and the connections. Return false and set errno on failure. */
static bool watch_all(struct generator *generator)
{
    if (generator->epoll < 0 || generator->timer < 0 ||
        epoll_ctl(generator->epoll, EPOLL_CTL_ADD, generator->timer,
                  &(struct epoll_event){EPOLLIN, {NULL}}) != 0) {
        return false;
    }
    for (unsigned i = 0; i < generator->count; i++) {
        struct connection *connection = &generator->connections[i];
        if (*connection->client == NULL) {
            continue;
        }
        if (epoll_ctl(generator->epoll, EPOLL_CTL_ADD, redis_client_pollfd(*connection->client).fd,
                      &(struct epoll_event){EPOLLIN, {connection}}) != 0) {
            return false;
        }
        generator->open_count++;
    }
    return true;
}

/* Run until every request has ended. Return false and set errno if a system call fails. */
static bool run_loop(struct generator *generator)
{
    if (generator->plan->log != NULL) {
        fputs("due_s,latency_ms,operation,outcome\n", generator->plan->log);
    }
    generator->start_unix_ns = (uint64_t)clock_unix_ns();
    generator->start_ns = generator->now_ns = clock_now_ns();
    generator->check_ns = generator->report_ns = generator->success_ns = generator->start_ns;
    for (unsigned i = 0; i < generator->count; i++) {
        generator->now_ns = clock_now_ns();
        send_batch(generator, &generator->connections[i]);
    }
    while (generator->in_flight > 0 || can_issue(generator)) {
        if (!poll_once(generator)) {
            return false;
        }
        if (generator->plan->rate > 0) {
            send_due(generator);
        }
        if (generator->now_ns >= generator->check_ns) {
            check(generator);
        }
    }
    generator->results->elapsed_ns = generator->now_ns - generator->start_ns;
    return true;
}

void generator_run(struct redis_client **connections, unsigned count, struct workload *workload,
                   const struct generator_plan *plan, struct results *results)
{
    struct generator *generator = mem_alloc_zero(1, sizeof(*generator));

    generator->plan = plan;
    generator->workload = workload;
    generator->results = results;
    generator->recent = histogram_new(RESULTS_STEPS);
    generator->count = count;
    generator->requests_max = plan->requests_max;
    if (plan->rate > 0 && plan->duration_ns > 0) {
        double scheduled = (double)plan->duration_ns * (double)plan->rate / NS_PER_SECOND;
        generator->requests_max = MIN(plan->requests_max, (uint64_t)MAX(scheduled, 1));
    }
    generator->connections = mem_alloc_zero(count, sizeof(struct connection));
    for (unsigned i = 0; i < count; i++) {
        struct connection *connection = &generator->connections[i];
        connection->client = &connections[i];
        connection->requests = mem_alloc_zero(plan->pipeline, sizeof(struct request));
    }
    buf_init(&generator->encoded, SIZE_MAX);
    generator->epoll = epoll_create1(EPOLL_CLOEXEC);
    generator->timer = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC);
    if (!watch_all(generator) || !run_loop(generator)) {
        char message[200];
        snprintf(message, sizeof(message), "system: %s", strerror(errno));
        results_add_errors(results, message, MAX(generator->in_flight, 1));
    }
    close(generator->timer);
    close(generator->epoll);
    for (unsigned i = 0; i < count; i++) {
        mem_free(generator->connections[i].requests);
    }
    buf_release(&generator->encoded);
    mem_free(generator->connections);
    mem_free(generator->recent);
    mem_free(generator);
}

/* tests/unit/quorum/env/test_pending.c - the table of requests in flight. */
#include "quorum/env/pending.h"

#include "quorum/env/env.h"
#include "quorum/record/message.h"
#include "tests/lib/unit.h"

static struct env env;
static struct pending_request requests[4];
static char events[64]; /* A letter for each callback, and the index of its request. */

static void note(char event, const struct pending_request *request)
{
    size_t size = strlen(events);

    events[size] = event;
    events[size + 1] = (char)('0' + (request - requests));
}

static void on_response(struct pending_request *request, uint16_t from,
                        const struct message *message)
{
    ck_assert_uint_eq(from, 1);
    ck_assert_uint_eq(message->request, request->id);
    note('r', request);
}

static void on_timeout(struct pending_request *request)
{
    note('t', request);
    pending_remove(&env, request);
}

static void on_wake(struct pending_request *request)
{
    note('w', request);
}

static const struct pending_kind READ;

/* Request 1 ends request 2 and starts request 3. */
static void on_member(struct pending_request *request, struct member_change change)
{
    (void)change;
    note('m', request);
    if (request == &requests[1]) {
        pending_remove(&env, &requests[2]);
        pending_add(&env, &requests[3], &READ, NULL, 100);
    }
}

static const struct pending_kind READ = {
    .responses = PENDING_RESPONSE(MESSAGE_READ_RESPONSE),
    .on_response = on_response,
    .on_timeout = on_timeout,
    .on_wake = on_wake,
    .on_member = on_member,
};

static void on_epoch(struct pending_request *request, uint16_t partition,
                     const struct replica_list *before)
{
    (void)partition, (void)before;
    note('e', request);
}

static const struct pending_kind ROUND = {.on_epoch = on_epoch};
static const struct pending_kind BACKGROUND = {.on_wake = on_wake};

static void begin(void)
{
    env = (struct env){.drain_ns = UINT64_MAX, .timers = timers_new((struct timers_options){0})};
    arena_init(&env.step, 1024);
    pending_init(&env);
    memset(requests, 0, sizeof(requests));
    memset(events, 0, sizeof(events));
}

static void end(const char *expected)
{
    ck_assert_str_eq(events, expected);
    pending_release(&env);
    arena_release(&env.step);
    timers_free(env.timers);
}

static void run_at(uint64_t now_ns)
{
    ck_assert_uint_eq(timers_deadline_ns(env.timers), now_ns);
    env.now.ns = now_ns;
    timers_run(env.timers, env.now);
}

static bool respond(enum message_type type, uint64_t id)
{
    return pending_on_response(&env, 1, &(struct message){.type = type, .request = id});
}

TEST(a_response_needs_the_current_id_and_an_expected_type)
{
    begin();
    pending_add(&env, &requests[0], &READ, NULL, 100);
    uint64_t first = requests[0].id;
    ck_assert(!respond(MESSAGE_RESULT, first));
    ck_assert(!respond(MESSAGE_READ_RESPONSE, 0));
    ck_assert_ptr_null(pending_find(&env, &BACKGROUND, first));
    ck_assert(respond(MESSAGE_READ_RESPONSE, first));
    pending_renumber(&env, &requests[0]);
    uint64_t second = requests[0].id;
    ck_assert(!respond(MESSAGE_READ_RESPONSE, first));
    ck_assert(respond(MESSAGE_READ_RESPONSE, second));
    pending_remove(&env, &requests[0]);
    ck_assert(!respond(MESSAGE_READ_RESPONSE, second));
    ck_assert_uint_eq(timers_deadline_ns(env.timers), UINT64_MAX);
    end("r0r0");
}

TEST(a_request_wakes_once_and_only_before_its_deadline)
{
    begin();
    pending_add(&env, &requests[0], &READ, NULL, 100);
    pending_add(&env, &requests[1], &READ, NULL, 50);
    pending_wake_at(&env, &requests[0], 10);
    pending_wake_at(&env, &requests[1], 50);
    run_at(10);
    run_at(50);
    run_at(100);
    end("w0t1t0");
}

TEST(a_pause_extends_deadlines_but_not_beyond_a_shutdown)
{
    begin();
    pending_add(&env, &requests[0], &READ, NULL, 100);
    pending_add(&env, &requests[1], &READ, NULL, UINT64_MAX);
    pending_add(&env, &requests[2], &BACKGROUND, NULL, UINT64_MAX);
    env_on_resume(&env, 30);
    run_at(130);
    env_drain(&env, 200);
    pending_add(&env, &requests[3], &READ, NULL, 190);
    env_on_resume(&env, 30);
    run_at(200);
    ck_assert_uint_eq(timers_deadline_ns(env.timers), UINT64_MAX);
    end("t0t1t3");
}

TEST(an_event_reaches_the_surviving_requests_in_the_order_of_their_ids)
{
    begin();
    for (unsigned i = 0; i < 3; i++) {
        pending_add(&env, &requests[i], &READ, NULL, 100);
    }
    pending_renumber(&env, &requests[0]);
    pending_on_member(&env, (struct member_change){.member = 1});
    end("m1m0");
}

/* A node may hold a million watches, and each partition that moves is an event. */
TEST(a_new_epoch_does_not_visit_the_requests_that_ignore_it)
{
    begin();
    pending_add(&env, &requests[0], &READ, NULL, 100);
    pending_add(&env, &requests[3], &ROUND, NULL, UINT64_MAX);
    requests[0].kind = &ROUND; /* This makes a visit visible. */
    pending_on_epoch(&env, 0, NULL);
    end("e3");
}

TEST(a_change_of_a_member_does_not_visit_the_requests_that_ignore_it)
{
    begin();
    pending_add(&env, &requests[0], &BACKGROUND, NULL, UINT64_MAX);
    pending_add(&env, &requests[3], &READ, NULL, 100);
    requests[0].kind = &READ; /* This makes a visit visible. */
    pending_on_member(&env, (struct member_change){.member = 1});
    end("m3");
}

TEST(an_iteration_over_all_kinds_is_in_the_order_of_the_ids)
{
    begin();
    for (unsigned i = 0; i < 4; i++) {
        pending_add(&env, &requests[i], i % 3 == 0 ? &ROUND : &READ, NULL, UINT64_MAX);
    }
    pending_renumber(&env, &requests[1]);
    struct pending_iterator all = pending_iterate(&env, NULL);
    for (struct pending_request *request; (request = pending_next(&env, &all)) != NULL;) {
        note('i', request);
    }
    end("i0i2i3i1");
}

UNIT_MAIN(a_response_needs_the_current_id_and_an_expected_type,
          a_request_wakes_once_and_only_before_its_deadline,
          a_pause_extends_deadlines_but_not_beyond_a_shutdown,
          an_event_reaches_the_surviving_requests_in_the_order_of_their_ids,
          a_new_epoch_does_not_visit_the_requests_that_ignore_it,
          a_change_of_a_member_does_not_visit_the_requests_that_ignore_it,
          an_iteration_over_all_kinds_is_in_the_order_of_the_ids)

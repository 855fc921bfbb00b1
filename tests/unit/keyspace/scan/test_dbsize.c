/* tests/unit/keyspace/scan/test_dbsize.c - DBSIZE on a node whose startup scan has not finished,
 * so that the other replica counts every partition. The test plays that replica. */
#include "keyspace/scan/dbsize.h"

#include "quorum/env/env.h"
#include "quorum/record/message.h"
#include "quorum/record/multikey_op.h"
#include "quorum/vnode/layer.h"
#include "ring/placement/place.h"

#include "tests/lib/unit.h"

enum { PEER = 1, PARTITIONS = 16, TIMEOUT_MS = 100 };

struct fixture {
    struct place place;
    struct env env;
    struct vnode_layer layer;
    struct dbsize dbsize;
    uint64_t request; /* The id in the last message to the peer. */
    unsigned results_count;
    struct count_result result;
};

static void on_send(void *context, uint16_t member, const struct message *message)
{
    struct fixture *f = context;

    if (message->type == MESSAGE_PROBE) {
        return;
    }
    ck_assert_uint_eq(member, PEER);
    ck_assert_uint_eq(message->count.partitions_count, PARTITIONS);
    f->request = message->request;
}

static void on_counted(void *context, uint64_t token, const void *answer)
{
    const struct count_result *result = answer;
    struct fixture *f = context;

    (void)token;
    f->results_count++;
    f->result = *result;
}

/* Create two replicas with R = W = 2, and start a count. This one is behind, so the other counts.
 */
static void fixture_init(struct fixture *f)
{
    static const struct ring_member members[] = {{.name = "n1", .weight = 1},
                                                 {.name = "n2", .weight = 1}};

    *f = (struct fixture){0};
    place_init(&f->place, members, 2, PARTITIONS, 2, NULL);
    static const struct options config = {
        .n = 2,
        .r = 2,
        .w = 2,
        .cache_bytes = 2 * 1024 * 1024,
    };
    const struct quorum_options options = {
        .members_count = 2,
        .partitions_count = PARTITIONS,
        .actor = 1ULL << 44,
        .place = &f->place,
        .io = {.context = f, .send = on_send},
    };
    env_init(&f->env, &config, &options, (struct dispatcher){0});
    vnode_layer_init(&f->layer, &f->env);
    static const struct transfer_position start;
    static const struct transfer_progress behind = {
        .reason = TRANSFER_TRUNCATED,
        .effects = {.counts_toward_quorum = true, .is_behind = true},
        .position = &start};
    for (uint16_t p = 0; p < PARTITIONS; p++) {
        vnode_set_transfer(&f->layer.vnodes, p, &behind);
    }
    dbsize_init(&f->dbsize, &f->layer, NULL /* protocol */);
    member_set_reach(&f->env, PEER, REACH_LIVE, true /* new connection */);
    env_set_now(&f->env, (struct now){1000000000, 1750000000000});
    dbsize_start(&f->dbsize, (struct count_query){.timeout_ms = TIMEOUT_MS},
                 (struct callback){on_counted, f, 1});
}

static void fixture_release(struct fixture *f)
{
    dbsize_release(&f->dbsize);
    vnode_layer_release(&f->layer);
    env_release(&f->env);
    place_release(&f->place);
}

/* Respond with `keys` keys in database 0, or refuse if `reason` is not 0. */
static void respond(struct fixture *f, uint64_t request, enum refuse_reason reason, uint64_t keys)
{
    const struct message_key_count count = {.keys = keys};
    const struct message response = {
        .type = MESSAGE_COUNT_RESPONSE,
        .request = request,
        .count_response = {.reason = reason, .counts = &count, .counts_count = 1},
    };

    (void)pending_on_response(&f->env, PEER, &response);
}

static void run_next_timer(struct fixture *f)
{
    struct now now = f->env.now;

    now.ns = timers_deadline_ns(f->env.timers);
    env_set_now(&f->env, now);
    timers_run(f->env.timers, now);
}

TEST(a_refused_count_is_retried_and_ignores_responses_to_the_first_attempt)
{
    struct fixture f;

    fixture_init(&f);
    uint64_t first = f.request;
    respond(&f, first, REFUSE_BUSY, 0);
    run_next_timer(&f);
    respond(&f, first, 0, 5);
    ck_assert_uint_eq(f.results_count, 0);
    respond(&f, f.request, 0, 7);
    ck_assert_uint_eq(f.results_count, 1);
    ck_assert_int_eq(f.result.outcome, OUTCOME_DONE);
    ck_assert_uint_eq(f.result.keys[0], 7);
    fixture_release(&f);
}

TEST(a_replica_that_is_behind_counts_once_the_other_has_refused_for_half_of_the_time)
{
    struct fixture f;

    fixture_init(&f);
    uint64_t half_ns = f.env.now.ns + TIMEOUT_MS * 1000000ULL / 2;
    while (f.env.now.ns < half_ns) {
        respond(&f, f.request, REFUSE_NOT_REPLICA, 0);
        run_next_timer(&f);
        ck_assert_uint_eq(f.results_count, 0);
    }
    respond(&f, f.request, REFUSE_NOT_REPLICA, 0);
    run_next_timer(&f);
    ck_assert_uint_eq(f.results_count, 1);
    ck_assert_int_eq(f.result.outcome, OUTCOME_DONE);
    fixture_release(&f);
}

TEST(a_count_without_a_response_fails_at_its_deadline)
{
    struct fixture f;

    fixture_init(&f);
    uint64_t start_ns = f.env.now.ns;
    while (f.results_count == 0) {
        run_next_timer(&f);
    }
    ck_assert_uint_eq(f.env.now.ns - start_ns, TIMEOUT_MS * 1000000ULL);
    ck_assert_uint_eq(f.results_count, 1);
    ck_assert_int_eq(f.result.outcome, OUTCOME_SLOW_QUORUM);
    fixture_release(&f);
}

TEST(a_count_waits_for_an_earlier_lock_but_not_for_a_later_one)
{
    struct fixture f;
    struct lock_holder holder;
    struct lock lock;
    struct arena arena;

    fixture_init(&f);
    arena_init(&arena, 256);
    const struct bytes key = key_encode(&arena, 0, bytes_of("key"));
    respond(&f, f.request, 0, 0);
    lock_holder_init(&holder, PEER, true /* is_sole */);
    locks_take(&f.layer.locks, &holder, &lock, key, LOCK_WRITE, RANK_BOTTOM);
    f.request = 0;
    dbsize_start(&f.dbsize, (struct count_query){.timeout_ms = TIMEOUT_MS},
                 (struct callback){on_counted, &f, 2});
    run_next_timer(&f);
    ck_assert_uint_eq(f.request, 0);
    locks_drop(&f.layer.locks, &holder, NULL);
    locks_take(&f.layer.locks, &holder, &lock, key, LOCK_WRITE, RANK_BOTTOM);
    run_next_timer(&f);
    ck_assert_uint_ne(f.request, 0);
    locks_drop(&f.layer.locks, &holder, NULL);
    arena_release(&arena);
    fixture_release(&f);
}

UNIT_MAIN(a_count_waits_for_an_earlier_lock_but_not_for_a_later_one,
          a_refused_count_is_retried_and_ignores_responses_to_the_first_attempt,
          a_replica_that_is_behind_counts_once_the_other_has_refused_for_half_of_the_time,
          a_count_without_a_response_fails_at_its_deadline)

/* tests/unit/quorum/coordinator/test_coordinator.c - the coordinator, built from its own layer and
 * those below it. The test plays the disk and the other replica. */
#include "quorum/coordinator/coordinator.h"

#include "quorum/blob/blob.h"
#include "quorum/coordinator/query.h"
#include "quorum/coordinator/replicate.h"
#include "quorum/env/env.h"
#include "quorum/record/key.h"
#include "quorum/record/message.h"
#include "quorum/replica/epoch_fence.h"
#include "quorum/vnode/layer.h"
#include "ring/place.h"

#include "tests/lib/unit.h"

enum { PEER = 1, TIMEOUT_MS = 100 };

struct fixture {
    struct place place;
    struct arena arena;
    struct env env;
    struct vnode_layer layer;
    struct blobs blobs;
    struct fence fence;
    struct coordinator coordinator;
    uint64_t read_id;     /* Of the last disk read. */
    struct message *sent; /* The last message to the peer. */
    unsigned results_count;
    enum outcome outcome; /* Of the last result. */
};

static void on_send(void *context, uint16_t member, const struct message *message)
{
    struct fixture *fixture = context;

    ck_assert_uint_eq(member, PEER);
    fixture->sent = message_copy(message, &fixture->arena);
}

static void on_read(void *context, uint64_t id, int family, struct bytes key)
{
    struct fixture *fixture = context;

    (void)family, (void)key;
    fixture->read_id = id;
}

static void on_put(void *context, int family, struct bytes key, const struct bytes *value)
{
    (void)context, (void)family, (void)key, (void)value;
}

static void on_done(void *context, uint64_t token, const struct op_result *result)
{
    struct fixture *fixture = context;

    (void)token;
    fixture->results_count++;
    fixture->outcome = result->outcome;
}

/* Two replicas, with R = W = 2. */
static void fixture_init(struct fixture *fixture)
{
    static const struct ring_member members[] = {{.name = "n1", .weight = 1},
                                                 {.name = "n2", .weight = 1}};

    *fixture = (struct fixture){0};
    arena_init(&fixture->arena, 4096);
    place_init(&fixture->place, members, 2, 16, 2, NULL);
    const struct quorum_options options = {
        .members_count = 2,
        .n = 2,
        .r = 2,
        .w = 2,
        .partitions_count = 16,
        .actor = 1ULL << 44,
        .cache_bytes = 1024 * 1024,
        .requests_max = 16,
        .place = &fixture->place,
        .io = {.context = fixture, .send = on_send, .read = on_read, .put = on_put},
    };
    env_init(&fixture->env, &options, (struct dispatcher){0});
    vnode_layer_init(&fixture->layer, &fixture->env);
    blobs_init(&fixture->blobs, &fixture->layer);
    fence_init(&fixture->fence, &fixture->layer);
    coordinator_init(&fixture->coordinator, &fixture->layer, &fixture->blobs, &fixture->fence);
    member_set_reach(&fixture->env, PEER, REACH_LIVE, true /* fresh */);
    env_set_now(&fixture->env, (struct now){1000000000, 1750000000000});
}

static void fixture_release(struct fixture *fixture)
{
    coordinator_release(&fixture->coordinator);
    fence_release(&fixture->fence);
    blobs_release(&fixture->blobs);
    vnode_layer_release(&fixture->layer);
    env_release(&fixture->env);
    place_release(&fixture->place);
    arena_release(&fixture->arena);
}

/* Start a SET of a key that is not on the disk. The request is in its query phase afterwards. */
static void start_set(struct fixture *fixture)
{
    const struct op op = {
        .kind = OP_SET,
        .timeout_ms = TIMEOUT_MS,
        .key = key_encode(&fixture->arena, 0, bytes_of("key")),
        .value = bytes_of("value"),
    };

    coordinator_start(&fixture->coordinator, &op, (struct op_waiter){on_done, fixture, 1});
    store_on_read(&fixture->layer.store, fixture->read_id, ERR_NOT_FOUND, (struct bytes){NULL, 0});
    ck_assert_int_eq(fixture->sent->type, MESSAGE_READ);
}

/* Answer that the peer has nothing. The request is in its write phase afterwards. */
static void answer_not_found(struct fixture *fixture)
{
    const struct message answer = {
        .type = MESSAGE_READ_RESPONSE,
        .partition = fixture->sent->partition,
        .request = fixture->sent->request,
        .question = fixture->sent->question,
        .read_response = {0},
    };

    query_on_response(&fixture->coordinator, PEER, &answer);
    ck_assert_int_eq(fixture->sent->type, MESSAGE_WRITE);
}

static void time_out(struct fixture *fixture)
{
    struct now now = fixture->env.now;

    now.ns += TIMEOUT_MS * 1000000ULL;
    env_set_now(&fixture->env, now);
    timers_run(&fixture->env.timers, now.ns);
}

TEST(a_set_succeeds_only_after_the_local_sync)
{
    struct fixture fixture;

    fixture_init(&fixture);
    start_set(&fixture);
    answer_not_found(&fixture);
    replicate_on_ack(&fixture.coordinator, PEER, fixture.sent->request);
    ck_assert_uint_eq(fixture.results_count, 0);
    commit_on_durable(&fixture.layer.commit, commit_close(&fixture.layer.commit));
    ck_assert_uint_eq(fixture.results_count, 1);
    ck_assert_int_eq(fixture.outcome, OUTCOME_DONE);
    fixture_release(&fixture);
}

TEST(a_timeout_in_the_query_phase_has_written_nothing)
{
    struct fixture fixture;

    fixture_init(&fixture);
    start_set(&fixture);
    time_out(&fixture);
    ck_assert_int_eq(fixture.outcome, OUTCOME_NO_QUORUM);
    ck_assert(!commit_is_open(&fixture.layer.commit));
    fixture_release(&fixture);
}

TEST(a_timeout_in_the_write_phase_is_uncertain)
{
    struct fixture fixture;

    fixture_init(&fixture);
    start_set(&fixture);
    answer_not_found(&fixture);
    time_out(&fixture);
    ck_assert_int_eq(fixture.outcome, OUTCOME_UNCERTAIN);
    fixture_release(&fixture);
}

UNIT_MAIN(a_set_succeeds_only_after_the_local_sync,
          a_timeout_in_the_query_phase_has_written_nothing,
          a_timeout_in_the_write_phase_is_uncertain)

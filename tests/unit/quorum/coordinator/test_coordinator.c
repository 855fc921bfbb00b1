/* tests/unit/quorum/coordinator/test_coordinator.c - the main path of the coordinator, built from
 * its own layer and those below it. The test plays the disk and the two other replicas. */
#include "quorum/coordinator/coordinator.h"

#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/record/key.h"
#include "quorum/record/message.h"
#include "quorum/replica/epoch_fence.h"
#include "quorum/vnode/layer.h"
#include "ring/placement/place.h"

#include "tests/lib/unit.h"

enum { MEMBERS = 3, TIMEOUT_MS = 100, REQUESTS_MAX = 4 };

static const int64_t WALL_MS = 1750000000000;

/* Member 0 is the coordinator. N = 3. */
struct fixture {
    struct options config;
    struct place place;
    struct arena arena;
    struct env env;
    struct vnode_layer layer;
    struct fence fence;
    struct rounds rounds;
    struct coordinator coordinator;
    uint64_t read_id; /* The disk read in flight, if `reading`. */
    bool reading;
    struct message *sent[MEMBERS]; /* The last message to each member. */
    uint16_t queried;              /* The member that received the last read request. */
    unsigned results_count;
    struct op_result result; /* The last result. Of its pointers, only `value` is valid. */
};

static void on_send(void *context, uint16_t member, const struct message *message)
{
    struct fixture *f = context;

    ck_assert(member > 0 && member < MEMBERS);
    f->sent[member] = message_copy(message, &f->arena);
    if (message->type == MESSAGE_READ) {
        f->queried = member;
    }
}

static void on_read(void *context, uint64_t id, int family, struct bytes key)
{
    struct fixture *f = context;

    (void)family, (void)key;
    f->read_id = id;
    f->reading = true;
}

static void on_put(void *context, int family, struct bytes key, const struct bytes *value)
{
    (void)context, (void)family, (void)key, (void)value;
}

static void on_done(void *context, uint64_t token, const void *answer)
{
    const struct op_result *result = answer;
    struct fixture *f = context;

    (void)token;
    f->results_count++;
    f->result = *result;
    f->result.value = arena_copy_bytes(&f->arena, result->value);
}

static void fixture_init_with(struct fixture *f, uint8_t r, uint8_t w)
{
    static const struct ring_member members[MEMBERS] = {
        {.name = "n1", .weight = 1}, {.name = "n2", .weight = 1}, {.name = "n3", .weight = 1}};

    *f = (struct fixture){0};
    arena_init(&f->arena, 4096);
    place_init(&f->place, members, MEMBERS, 16, 3, NULL);
    f->config = (struct options){
        .n = 3,
        .r = r,
        .w = w,
        .cache_bytes = 2 * 1024 * 1024,
        .requests_max = REQUESTS_MAX,
        .hedge_ms = 10,
    };
    const struct quorum_options options = {
        .members_count = MEMBERS,
        .partitions_count = 16,
        .actor = 1ULL << 44,
        .place = &f->place,
        .io = {.context = f, .send = on_send, .read = on_read, .put = on_put},
    };
    env_init(&f->env, &f->config, &options, (struct dispatcher){0});
    vnode_layer_init(&f->layer, &f->env);
    fence_init(&f->fence, &f->layer);
    rounds_init(&f->rounds, &f->layer, &f->fence);
    coordinator_init(&f->coordinator, &f->rounds, NULL /* bulk_writes */);
    for (uint16_t member = 1; member < MEMBERS; member++) {
        member_set_reach(&f->env, member, REACH_LIVE, true /* new connection */);
    }
    env_set_now(&f->env, (struct now){1000000000, WALL_MS});
}

static void fixture_init(struct fixture *f)
{
    fixture_init_with(f, 2, 2);
}

static void fixture_release(struct fixture *f)
{
    coordinator_release(&f->coordinator);
    fence_release(&f->fence);
    vnode_layer_release(&f->layer);
    env_release(&f->env);
    place_release(&f->place);
    arena_release(&f->arena);
}

/* Complete the disk read in flight, if there is one. The disk is empty. */
static void complete_disk_read(struct fixture *f)
{
    if (f->reading) {
        f->reading = false;
        store_on_read(&f->layer.store, f->read_id, ERR_NOT_FOUND, (struct bytes){NULL, 0});
    }
}

/* Start an operation on the only key. */
static void submit(struct fixture *f, enum op_kind kind, const char *value)
{
    const struct op op = {
        .kind = kind,
        .timeout_ms = TIMEOUT_MS,
        .key = key_encode(&f->arena, 0, bytes_of("key")),
        .value = bytes_of(value),
    };

    f->sent[1] = f->sent[2] = NULL;
    f->results_count = 0;
    coordinator_start(&f->coordinator, &op, (struct callback){on_done, f, 1});
}

/* Start an operation, and let it load the local record. */
static void start(struct fixture *f, enum op_kind kind, const char *value)
{
    submit(f, kind, value);
    complete_disk_read(f);
}

/* Respond to a read request to `member`. An empty body means that the records are equal. */
static void respond_to(struct fixture *f, uint16_t member, const struct message *request,
                       struct message_read_response body)
{
    ck_assert_int_eq(request->type, MESSAGE_READ);
    const struct message response = {
        .type = MESSAGE_READ_RESPONSE,
        .partition = request->partition,
        .request = request->request,
        .read_number = request->read_number,
        .read_response = body,
    };
    (void)pending_on_response(&f->env, member, &response);
}

static void respond(struct fixture *f, uint16_t member, struct message_read_response body)
{
    respond_to(f, member, f->sent[member], body);
}

static void respond_same(struct fixture *f)
{
    respond(f, f->queried, (struct message_read_response){0});
}

/* Respond with a version that the coordinator lacks, written an hour ahead of its clock. */
static struct version respond_with_other_version(struct fixture *f)
{
    const struct version version = {
        .dot = {.actor = 2ULL << 44, .counter = 1},
        .timestamp = (uint64_t)(WALL_MS + 3600000) << 16,
        .kind = VERSION_VALUE,
        .payload = bytes_of("other"),
        .payload_size = 5,
    };

    respond(f, f->queried,
            (struct message_read_response){.versions = &version, .versions_count = 1});
    return version;
}

static void acknowledge(struct fixture *f, uint16_t member)
{
    const struct message ack = {.type = MESSAGE_ACKS, .request = f->sent[member]->request};

    (void)pending_on_response(&f->env, member, &ack);
}

static void sync_disk(struct fixture *f)
{
    group_commit_on_durable(&f->layer.commit, group_commit_close(&f->layer.commit));
}

static void advance_ms(struct fixture *f, uint64_t ms)
{
    struct now now = f->env.now;

    now.ns += ms * 1000000;
    env_set_now(&f->env, now);
    timers_run(f->env.timers, now);
}

static void set_reach(struct fixture *f, uint16_t member, enum reach reach)
{
    const struct member_change change = {.member = member, .was_live = f->env.members[member].live};

    member_set_reach(&f->env, member, reach, false /* new connection */);
    pending_on_member(&f->env, change);
}

/* Return the replica that is neither `member` nor the coordinator. */
static uint16_t other_peer(uint16_t member)
{
    return member == 1 ? 2 : 1;
}

static void assert_outcome(const struct fixture *f, enum outcome outcome)
{
    ck_assert_uint_eq(f->results_count, 1);
    ck_assert_int_eq(f->result.outcome, outcome);
}

/* Run a SET up to the start of its write phase. */
static void start_write_phase(struct fixture *f)
{
    start(f, OP_SET, "value");
    respond_same(f);
    ck_assert_int_eq(f->sent[1]->type, MESSAGE_WRITE);
}

/* -- SET. */

TEST(a_set_queries_r_replicas_and_writes_to_all)
{
    struct fixture f;

    fixture_init(&f);
    start(&f, OP_SET, "value");
    ck_assert_ptr_null(f.sent[other_peer(f.queried)]);
    ck_assert(!f.sent[f.queried]->read.want_payloads);
    ck_assert(!group_commit_is_open(&f.layer.commit));
    respond_same(&f);
    for (uint16_t member = 1; member < MEMBERS; member++) {
        ck_assert_int_eq(f.sent[member]->type, MESSAGE_WRITE);
        ck_assert(bytes_equal(f.sent[member]->write.versions[0].payload, bytes_of("value")));
    }
    fixture_release(&f);
}

TEST(a_set_replaces_the_version_that_it_found_with_a_newer_one)
{
    struct fixture f;

    fixture_init(&f);
    start(&f, OP_SET, "value");
    struct version found = respond_with_other_version(&f);
    const struct message_write *write = &f.sent[1]->write;
    ck_assert_uint_eq(write->replaced_count, 1);
    ck_assert(dot_equal(write->replaced[0], found.dot));
    ck_assert_uint_gt(write->versions[0].timestamp, found.timestamp);
    fixture_release(&f);
}

TEST(the_local_replica_counts_towards_w_only_after_its_sync)
{
    struct fixture f;

    fixture_init(&f);
    start_write_phase(&f);
    acknowledge(&f, 1);
    acknowledge(&f, 1); /* A duplicate does not count either. */
    ck_assert_uint_eq(f.results_count, 0);
    sync_disk(&f);
    assert_outcome(&f, OUTCOME_DONE);
    acknowledge(&f, 2); /* A late acknowledgement is ignored. */
    assert_outcome(&f, OUTCOME_DONE);
    fixture_release(&f);
}

TEST(a_del_of_a_missing_key_writes_nothing)
{
    struct fixture f;

    fixture_init(&f);
    for (unsigned p = 0; p < f.env.options.partitions_count; p++) {
        struct vnode *vnode = &f.layer.vnodes.partitions[p];
        for (unsigned replica = 0; replica < MEMBERS; replica++) {
            vnode_set_report(vnode, replica, &vnode->vector, f.env.now.ns);
        }
    }
    start(&f, OP_DEL, "");
    respond_same(&f);
    assert_outcome(&f, OUTCOME_DONE);
    ck_assert(!f.result.found);
    ck_assert(!group_commit_is_open(&f.layer.commit));
    fixture_release(&f);
}

TEST(a_del_of_a_missing_key_leaves_a_tombstone_until_all_replicas_have_reported)
{
    struct fixture f;

    fixture_init(&f);
    start(&f, OP_DEL, "");
    respond_same(&f);
    ck_assert_int_eq(f.sent[1]->type, MESSAGE_WRITE);
    ck_assert_int_eq(f.sent[1]->write.versions[0].kind, VERSION_TOMBSTONE);
    fixture_release(&f);
}

/* -- GET and read repair. */

TEST(a_get_returns_an_agreed_value_once_it_is_durable)
{
    struct fixture f;

    fixture_init(&f);
    start_write_phase(&f);
    acknowledge(&f, 1);
    acknowledge(&f, 2);
    assert_outcome(&f, OUTCOME_DONE);

    start(&f, OP_GET, "");
    ck_assert_uint_eq(f.sent[f.queried]->read.dots_count, 1);
    respond_same(&f);
    ck_assert_uint_eq(f.results_count, 0);
    sync_disk(&f);
    assert_outcome(&f, OUTCOME_DONE);
    ck_assert(bytes_equal(f.result.value, bytes_of("value")));
    ck_assert_ptr_null(f.sent[other_peer(f.queried)]); /* No read repair was sent. */
    fixture_release(&f);
}

TEST(a_get_repairs_w_replicas_before_it_returns_a_value_that_differs)
{
    struct fixture f;

    fixture_init(&f);
    start(&f, OP_GET, "");
    uint16_t stale = other_peer(f.queried);
    struct version found = respond_with_other_version(&f);
    ck_assert_ptr_null(f.sent[stale]); /* The local repair is synced first. */
    sync_disk(&f);
    ck_assert_int_eq(f.sent[stale]->type, MESSAGE_REPAIR);
    ck_assert(dot_equal(f.sent[stale]->repair.versions[0].dot, found.dot));
    ck_assert_uint_eq(f.results_count, 0);
    acknowledge(&f, stale);
    assert_outcome(&f, OUTCOME_DONE);
    ck_assert(bytes_equal(f.result.value, bytes_of("other")));

    start(&f, OP_GET, ""); /* The local record now has the version. */
    ck_assert(dot_equal(f.sent[f.queried]->read.dots[0], found.dot));
    fixture_release(&f);
}

/* Let a SET, which no other replica acknowledges, overtake the read request `get` to `member`. The
 * response does not report on the new version, so the GET asks the member again. */
static void overtake_read(struct fixture *f, uint16_t member, const struct message *get)
{
    start(f, OP_SET, "value");
    respond_same(f);
    sync_disk(f);
    respond_to(f, member, get, (struct message_read_response){0});
    ck_assert_int_eq(f->sent[member]->type, MESSAGE_READ);
    ck_assert_uint_eq(f->sent[member]->read.dots_count, 1);
}

TEST(a_late_response_says_nothing_about_the_dots_of_a_later_request)
{
    struct fixture f;

    fixture_init(&f);
    start(&f, OP_GET, "");
    uint16_t slow = f.queried, other = other_peer(slow);
    const struct message *first = f.sent[slow];
    set_reach(&f, slow, REACH_SUSPECT);
    overtake_read(&f, other, f.sent[other]);
    set_reach(&f, slow, REACH_LIVE);
    set_reach(&f, other, REACH_DOWN);
    ck_assert_uint_eq(f.sent[slow]->read.dots_count, 1);
    respond_to(&f, slow, first, (struct message_read_response){0});
    ck_assert_uint_eq(f.results_count, 0); /* Only this node is known to hold the value. */
    respond_same(&f);
    assert_outcome(&f, OUTCOME_DONE);
    fixture_release(&f);
}

TEST(a_repeated_query_waits_for_a_replica_and_not_for_the_disk)
{
    struct fixture f;

    fixture_init(&f);
    start(&f, OP_GET, "");
    overtake_read(&f, f.queried, f.sent[f.queried]);
    advance_ms(&f, 5);
    respond_same(&f);
    assert_outcome(&f, OUTCOME_DONE);
    ck_assert_uint_eq(f.result.waits.us[WAIT_DISK], 0);
    ck_assert_uint_eq(f.result.waits.us[WAIT_REPLICA], 5000);
    fixture_release(&f);
}

/* The restart makes the GET wait twice for one disk read. With R = 1, it has decided to query the
 * other replicas by the time that its second wait ends. */
TEST(a_get_that_restarts_during_its_disk_read_decides_once)
{
    struct fixture f;
    struct bytes key;
    struct buf record;
    struct version version = {.dot = {2ULL << 44, 1}, .timestamp = 1, .kind = VERSION_VALUE};

    fixture_init_with(&f, 1, 3);
    key = key_encode(&f.arena, 0, bytes_of("key"));
    uint16_t partition = partition_of_key(&f.env, key);
    const struct replica_list before = f.env.replicas[partition];
    struct replica_sets sets = f.env.replica_sets[partition];
    member_set_disk_space(&f.env, 2, DISK_SPACE_FULL);
    submit(&f, OP_GET, "");
    sets.epoch++;
    placement_set(&f.env, partition, &sets);
    pending_on_epoch(&f.env, partition, &before);

    buf_init(&record, SIZE_MAX);
    object_encode(&(struct object){.versions = &version, .versions_count = 1}, key, &record);
    store_on_read(&f.layer.store, f.read_id, OK, buf_bytes(&record));
    respond(&f, 1, (struct message_read_response){0});
    respond(&f, 2, (struct message_read_response){0});
    assert_outcome(&f, OUTCOME_DONE);
    ck_assert(f.result.found);
    buf_release(&record);
    fixture_release(&f);
}

/* -- Causal writes. */

TEST(a_causal_write_that_cannot_confirm_an_absence_suspects_a_lost_record)
{
    struct fixture f;

    fixture_init_with(&f, 3, 1);
    uint16_t partition = partition_of_key(&f.env, key_encode(&f.arena, 0, bytes_of("key")));
    f.config.siblings_max = 8;
    set_reach(&f, 2, REACH_DOWN);
    /* An empty slot would prove that nothing is lost. */
    f.layer.summary.sums[key_slot(key_encode(&f.arena, 0, bytes_of("key")))].all = 1;
    ck_assert(!health_may_lack_siblings(&f.layer.health, partition));
    start(&f, OP_CAUSAL_SET, "value");
    ck_assert_int_eq(f.sent[1]->type, MESSAGE_WRITE);
    ck_assert(health_may_lack_siblings(&f.layer.health, partition));
    fixture_release(&f);
}

/* -- Failures. */

TEST(a_set_without_a_quorum_fails_at_once_and_writes_nothing)
{
    struct fixture f;

    fixture_init(&f);
    set_reach(&f, 1, REACH_DOWN);
    set_reach(&f, 2, REACH_DOWN);
    start(&f, OP_SET, "value");
    assert_outcome(&f, OUTCOME_NO_QUORUM);
    ck_assert_uint_eq(f.result.needed, 2);
    ck_assert_uint_eq(f.result.got, 1);
    ck_assert(!group_commit_is_open(&f.layer.commit));
    fixture_release(&f);
}

TEST(another_replica_is_queried_when_the_first_one_fails)
{
    struct fixture f;

    fixture_init(&f);
    start(&f, OP_GET, "");
    uint16_t first = f.queried;
    set_reach(&f, first, REACH_DOWN);
    ck_assert_uint_eq(f.queried, other_peer(first));
    respond_same(&f);
    assert_outcome(&f, OUTCOME_DONE);
    ck_assert(!f.result.found);
    fixture_release(&f);
}

TEST(a_slow_replica_is_hedged)
{
    struct fixture f;

    fixture_init(&f);
    start(&f, OP_GET, "");
    uint16_t first = f.queried;
    advance_ms(&f, TIMEOUT_MS / 2);
    ck_assert_uint_eq(f.queried, other_peer(first));
    respond_same(&f);
    respond(&f, first, (struct message_read_response){0}); /* The late response is ignored. */
    assert_outcome(&f, OUTCOME_DONE);
    fixture_release(&f);
}

TEST(a_request_waits_for_a_suspect_replica_that_would_complete_the_quorum)
{
    struct fixture f;

    fixture_init(&f);
    set_reach(&f, 1, REACH_DOWN);
    set_reach(&f, 2, REACH_SUSPECT);
    start(&f, OP_GET, "");
    ck_assert_uint_eq(coordinator_suspect_waits(&f.coordinator), 1);
    set_reach(&f, 2, REACH_LIVE);
    ck_assert_uint_eq(coordinator_suspect_waits(&f.coordinator), 0);
    complete_disk_read(&f);
    respond_same(&f);
    assert_outcome(&f, OUTCOME_DONE);
    fixture_release(&f);
}

TEST(a_timeout_in_the_query_phase_has_written_nothing)
{
    struct fixture f;

    fixture_init(&f);
    start(&f, OP_SET, "value");
    advance_ms(&f, TIMEOUT_MS - 1);
    ck_assert_uint_eq(f.results_count, 0);
    advance_ms(&f, 1);
    assert_outcome(&f, OUTCOME_SLOW_QUORUM);
    ck_assert(!group_commit_is_open(&f.layer.commit));
    fixture_release(&f);
}

TEST(a_timeout_in_the_write_phase_is_uncertain)
{
    struct fixture f;

    fixture_init(&f);
    start_write_phase(&f);
    sync_disk(&f);
    advance_ms(&f, TIMEOUT_MS);
    assert_outcome(&f, OUTCOME_UNCERTAIN);
    ck_assert_uint_eq(f.result.got, 1);
    fixture_release(&f);
}

TEST(a_timeout_during_read_repair_is_not_uncertain)
{
    struct fixture f;

    fixture_init(&f);
    start(&f, OP_GET, "");
    respond_with_other_version(&f);
    sync_disk(&f);
    advance_ms(&f, TIMEOUT_MS);
    assert_outcome(&f, OUTCOME_SLOW_QUORUM);
    fixture_release(&f);
}

TEST(a_request_beyond_the_limit_is_busy)
{
    struct fixture f;

    fixture_init(&f);
    for (unsigned i = 0; i < REQUESTS_MAX; i++) {
        start(&f, OP_GET, "");
        ck_assert_uint_eq(f.results_count, 0);
    }
    start(&f, OP_GET, "");
    assert_outcome(&f, OUTCOME_BUSY);
    fixture_release(&f);
}

UNIT_MAIN(a_set_queries_r_replicas_and_writes_to_all,
          a_set_replaces_the_version_that_it_found_with_a_newer_one,
          the_local_replica_counts_towards_w_only_after_its_sync,
          a_del_of_a_missing_key_writes_nothing,
          a_del_of_a_missing_key_leaves_a_tombstone_until_all_replicas_have_reported,
          a_get_returns_an_agreed_value_once_it_is_durable,
          a_get_repairs_w_replicas_before_it_returns_a_value_that_differs,
          a_late_response_says_nothing_about_the_dots_of_a_later_request,
          a_repeated_query_waits_for_a_replica_and_not_for_the_disk,
          a_get_that_restarts_during_its_disk_read_decides_once,
          a_causal_write_that_cannot_confirm_an_absence_suspects_a_lost_record,
          a_set_without_a_quorum_fails_at_once_and_writes_nothing,
          another_replica_is_queried_when_the_first_one_fails, a_slow_replica_is_hedged,
          a_request_waits_for_a_suspect_replica_that_would_complete_the_quorum,
          a_timeout_in_the_query_phase_has_written_nothing,
          a_timeout_in_the_write_phase_is_uncertain, a_timeout_during_read_repair_is_not_uncertain,
          a_request_beyond_the_limit_is_busy)

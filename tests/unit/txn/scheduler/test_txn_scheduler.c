/* tests/unit/txn/scheduler/test_txn_scheduler.c - batching, routing, retries, tokens and limits.
 */
#include "base/time_units.h"
#include "quorum/record/page.h"
#include "tests/unit/txn/scheduler/scheduler_world.h"
#include "txn/scheduler/constants.h"

enum { LOAD_REQUESTS = 6000 };

static void assert_all_done(void)
{
    run_to_end();
    for (unsigned i = 0; i < world.started; i++) {
        ck_assert_int_eq(world.results[i].outcome, OUTCOME_DONE);
    }
}

/* Make node 1 route key x to node 0. */
static void contend_for_x(void)
{
    start(0, "ix");
    start(1, "ix");
    assert_all_done();
    ck_assert_uint_eq(stats_of(1).txn_forwarded, 1);
}

/* Have a node forget its jobs, as a restart does. */
static void restart(unsigned node)
{
    struct test_node *it = &world.nodes[node];

    txn_scheduler_release(&it->scheduler);
    txn_scheduler_init(&it->scheduler, &it->vnodes, NULL, (struct txn_protocol *)it);
}

static void set_time_limit(uint32_t ms)
{
    for (unsigned i = 0; i < NODES; i++) {
        world.nodes[i].config.txn_time_max_ms = ms;
    }
}

TEST(waiting_jobs_commit_together_in_arrival_order)
{
    world_init(3);
    start(0, "ix");
    tick();
    for (unsigned i = 0; i < 20; i++) {
        start(0, "ix");
    }
    assert_all_done();
    for (unsigned i = 0; i < world.started; i++) {
        ck_assert_uint_eq(world.results[i].value, i + 1);
    }
    ck_assert_uint_eq(world.commits, 2);
    ck_assert_uint_eq(stats_of(0).txn_batch_size_max, 20);
    world_release();
}

TEST(jobs_without_common_keys_commit_in_parallel)
{
    world_init(3);
    start(0, "iab");
    start(0, "icd");
    tick();
    start(0, "ie");
    start(0, "ibc");
    tick();
    ck_assert_uint_eq(world.commits_in_flight, 3);
    assert_all_done();
    ck_assert_uint_eq(retries(), 0);
    world_release();
}

TEST(an_abort_or_a_limit_affects_only_its_own_program)
{
    world_init(3);
    world.nodes[0].config.txn_keys_max = 2;
    start(0, "ix");
    const struct outcome_of_request *aborted = start(0, "ax"), *wide = start(0, "ixyz"),
                                    *last = start(0, "ix");
    run_to_end();
    ck_assert_int_eq(aborted->outcome, OUTCOME_DONE);
    ck_assert_uint_eq(aborted->value, 2);
    ck_assert_int_eq(wide->outcome, OUTCOME_KEYS_LIMIT);
    ck_assert_uint_eq(last->value, 2);
    ck_assert_uint_eq(stored('y'), 0);
    ck_assert_uint_eq(world.commits, 1);
    world_release();
}

TEST(a_stamp_is_never_read_from_an_uncommitted_write)
{
    world_init(3);
    start(0, "ix");
    const struct outcome_of_request *watch = start(0, "wx");
    tick();
    start(0, "ix");
    assert_all_done();
    ck_assert_uint_eq(watch->value, 1);
    world_release();
}

static void increment_x_again(unsigned node)
{
    if (world.started < LOAD_REQUESTS) {
        start(node, "ix");
    }
}

static void transfer_again(unsigned node)
{
    uint64_t random = hash_xxh3((struct bytes){(const uint8_t *)&world.started, sizeof(unsigned)});
    unsigned from = (unsigned)(random % 10), to = (from + 1 + (unsigned)(random >> 32) % 9) % 10;

    if (world.started < LOAD_REQUESTS) {
        start(node, arena_printf(&world.arena, "i%u%u", from, to));
    }
}

static void increment_undeclared_again(unsigned node)
{
    if (world.started < LOAD_REQUESTS) {
        start_request(node, (struct txn_request){.program = bytes_of("ix")});
    }
}

/* Run 48 clients in a closed loop, and check that they shared their commits. */
static void run_clients(void (*next)(unsigned node))
{
    world.on_result = next;
    for (unsigned i = 0; i < 48; i++) {
        next(i % NODES);
    }
    assert_all_done();
    ck_assert_uint_lt(world.commits, LOAD_REQUESTS / 15);
    ck_assert_uint_lt(retries(), 100);
}

TEST(a_hot_key_converges_on_one_node)
{
    world_init(3);
    run_clients(increment_x_again);
    ck_assert_uint_eq(stored('x'), LOAD_REQUESTS);
    world_release();
}

TEST(transfers_among_hot_keys_share_batches)
{
    uint64_t sum = 0;

    world_init(2);
    run_clients(transfer_again);
    for (char account = '0'; account <= '9'; account++) {
        sum += stored(account);
    }
    ck_assert_uint_eq(sum, 2 * LOAD_REQUESTS);
    world_release();
}

TEST(a_hot_key_that_nobody_declares_is_batched_too)
{
    world_init(3);
    world.slow_reads = true;
    run_clients(increment_undeclared_again);
    ck_assert_uint_eq(stored('x'), LOAD_REQUESTS);
    world_release();
}

TEST(a_retry_loads_the_undeclared_keys_in_parallel)
{
    for (unsigned is_evicted = 0; is_evicted < 2; is_evicted++) {
        world_init(3);
        world.slow_reads = true;
        world.commit_ms = 20;
        if (is_evicted) {
            start(0, "ih"); /* Its batch still has the key when the other job ends. */
        }
        start_request(0, (struct txn_request){.program = bytes_of("iabcdefgh")});
        run_ms(1);
        cell_of(letter_key('a'))->version += !is_evicted;
        ck_assert_uint_eq(world.reads_in_flight, 1);
        assert_all_done();
        ck_assert_uint_eq(retries(), !is_evicted);
        ck_assert_uint_eq(world.reads_in_flight_max, 8);
        ck_assert_uint_eq(stored('h'), 1 + is_evicted);
        world_release();
    }
}

TEST(only_the_first_of_the_keys_that_are_looked_up_together_needs_a_request)
{
    world_init(3);
    world.slow_reads = world.reads_ahead = true;
    start(0, "iabcdefgh");
    assert_all_done();
    ck_assert_uint_eq(world.reads, 8);
    ck_assert_uint_le(world.reads_in_flight_max, 2);
    ck_assert_uint_eq(stored('h'), 1);
    world_release();
}

TEST(the_memory_of_each_key_is_prefetched_before_its_lookup)
{
    world_init(3);
    world.slow_reads = world.reads_ahead = true;
    start(0, "iabcdefghijklmnopqrst");
    assert_all_done();
    ck_assert_uint_eq(world.prefetched_lookups, 19); /* The first key gets a request. */
    world_release();
}

/* Only a request can pass to another replica, so none may wait for the first. */
TEST(the_keys_whose_lookup_is_slow_get_their_requests_at_once)
{
    world_init(3);
    world.slow_reads = world.reads_ahead = true;
    world.read_ms = 100;
    start(0, "iabcdefgh");
    run_ms(1);
    ck_assert_uint_eq(world.reads_in_flight, 8);
    assert_all_done();
    world_release();
}

TEST(the_keys_that_a_retry_loads_in_advance_do_not_exceed_its_limits)
{
    world_init(3);
    world.key_padding = KEY_USER_MAX - 1;
    world.nodes[0].config.txn_bytes_max = 3 * KEY_USER_MAX;
    world.commit_ms = 50;
    start(0, "i\xff");
    for (unsigned letter = 1; letter < 200; letter++) {
        const char *program = arena_printf(&world.arena, "i\xff%c", letter);
        start_request(0, (struct txn_request){.program = bytes_of(program)});
    }
    assert_all_done();
    ck_assert_uint_eq(stored('\xff'), 200);
    world_release();
}

TEST(a_stream_keeps_its_order_while_its_route_changes)
{
    const struct outcome_of_request *results[200];
    struct txn_request request;

    world_init(3);
    request = request_of("ix");
    request.stream = 7;
    for (unsigned i = 0; i < ARRAY_COUNT(results); i++) {
        results[i] = start_request(2, request);
        start(i < 100 ? 1 : 0, "ix");
        tick();
    }
    assert_all_done();
    for (unsigned i = 1; i < ARRAY_COUNT(results); i++) {
        ck_assert_uint_gt(results[i]->value, results[i - 1]->value);
    }
    ck_assert_uint_gt(stats_of(2).txn_forwarded, 0);
    ck_assert_uint_lt(world.commits, 50);
    world_release();
}

TEST(a_transaction_commits_beside_a_stream_of_plain_writes)
{
    unsigned writes = 0;

    world_init(3);
    const struct op set = {.kind = OP_SET, .key = letter_key('x'), .timeout_ms = TIMEOUT_MS};
    const struct outcome_of_request *result = start(1, "ix");
    for (; !result->done; writes++) {
        txn_scheduler_start_op(&world.nodes[writes % NODES].scheduler, &set, (struct callback){0});
        tick();
    }
    ck_assert_int_eq(result->outcome, OUTCOME_DONE);
    ck_assert_uint_le(retries(), 3);
    run_ms(1);
    ck_assert_uint_eq(cell_of(set.key)->version, writes + 1); /* No delayed write is lost. */
    world_release();
}

TEST(a_large_slow_transaction_commits_beside_plain_writes_of_all_its_keys)
{
    uint64_t versions = 0;
    unsigned writes = 0;

    world_init(3);
    world.wide_keys = 5000;
    world.commit_ms = TIMEOUT_MS / 2;
    const struct outcome_of_request *result =
        start_request(1, (struct txn_request){.program = bytes_of("m")});
    for (; !result->done; writes++) {
        const struct op set = {.kind = OP_SET,
                               .key = wide_key(&world.arena, world.wide_keys - 1 - writes),
                               .timeout_ms = TIMEOUT_MS};
        txn_scheduler_start_op(&world.nodes[writes % NODES].scheduler, &set, (struct callback){0});
        run_ms(20);
    }
    ck_assert_int_eq(result->outcome, OUTCOME_DONE);
    ck_assert_uint_le(retries(), 5);
    for (uint32_t i = 0; i < world.wide_keys; i++) {
        versions += cell_of(wide_key(&world.arena, i))->version;
    }
    ck_assert_uint_eq(versions, writes); /* No delayed write is lost. */
    world_release();
}

/* The client may have given up during the pause, and have written the key through another node. */
TEST(a_write_is_not_repeated_after_a_long_pause)
{
    const uint64_t paused_ns = 10000ULL * NS_PER_MS;

    world_init(3);
    const struct outcome_of_request *result = start_request(0, request_of("ix"));
    run_ms(1);
    ck_assert_uint_eq(world.commits_in_flight, 1);
    cell_of(letter_key('x'))->version++;
    set_time(world.now_ns + paused_ns);
    env_on_resume(&world.nodes[0].env, paused_ns);
    run_ms(1000);
    ck_assert(result->done);
    ck_assert_int_eq(result->outcome, OUTCOME_TIME_LIMIT);
    ck_assert_uint_eq(stored('x'), 0);
    world_release();
}

TEST(a_turn_ends_by_the_clock)
{
    static const char *const PROGRAMS[] = {"ga", "gb", "gc", "gd", "ge", "gf"};

    /* The programs are one job, one batch, or one batch each. */
    for (unsigned shape = 0; shape < 3; shape++) {
        world_init(3);
        world.work_ms = TURN_MS;
        for (unsigned i = 0; i < ARRAY_COUNT(PROGRAMS); i++) {
            struct txn_request request = request_of(PROGRAMS[shape == 2 ? i : 0]);
            request.stream = shape == 0;
            start_request(0, request);
        }
        while (world.finished < world.started) {
            unsigned before = world.executions;
            tick();
            ck_assert_uint_le(world.executions - before, 1);
        }
        world_release();
    }
}

TEST(a_new_job_passes_many_programs_that_each_fill_a_turn)
{
    world_init(3);
    world.work_ms = TURN_MS;
    for (char key = 'a'; key <= 't'; key++) {
        start(0, arena_printf(&world.arena, "y%c", key));
    }
    run_ms(TIME_MAX_MS / 2);
    unsigned before = world.executions;
    const struct outcome_of_request *result = start(0, "ix");
    while (!result->done) {
        tick();
    }
    ck_assert_uint_le(world.executions - before, 4 * RESUMED_PER_TURN);
    world_release();
}

TEST(a_job_does_not_get_back_a_pause_that_its_program_has_caused)
{
    world_init(3);
    world.work_ms = 600;
    const struct outcome_of_request *result = start(0, "yx");
    for (unsigned step = 0; step <= TIME_MAX_MS / world.work_ms + 1; step++) {
        tick();
        set_time(read_clock());
        env_on_resume(&world.nodes[0].env, world.work_ms * NS_PER_MS);
    }
    ck_assert(result->done);
    ck_assert_int_eq(result->outcome, OUTCOME_TIME_LIMIT);
    world_release();
}

/* Each step of the program works, and then asks for a record that arrives at once. */
TEST(the_work_between_two_loads_is_no_wait_for_records)
{
    world_init(3);
    world.slow_reads = true;
    world.work_ms = 50;
    const struct outcome_of_request *result = start(0, "dx");
    run_ms(TIME_MAX_MS + 4 * world.work_ms);
    ck_assert(result->done);
    ck_assert_int_eq(result->outcome, OUTCOME_TIME_LIMIT);
    world_release();
}

/* The peer returns the job at the end of its term. */
TEST(a_fixed_deadline_includes_the_attempts_at_a_peer)
{
    const unsigned time_max_ms = 3 * CUTOFF_MARGIN_MS;

    for (unsigned is_fixed = 0; is_fixed < 2; is_fixed++) {
        world_init(1);
        struct txn_request request = request_of("yx");
        request.has_fixed_deadline = is_fixed;
        unsigned origin = 0;
        while (replica_index(&world.nodes[0].env,
                             partition_of_key(&world.nodes[0].env, request.keys[0]),
                             (uint16_t)origin) >= 0) {
            origin++;
        }
        world.nodes[origin].config.txn_time_max_ms = time_max_ms;
        const struct outcome_of_request *result = start_request(origin, request);
        run_ms(time_max_ms + 100);
        ck_assert_uint_eq(stats_of(origin).txn_forwarded, 1);
        ck_assert_int_eq(result->done, is_fixed);
        world_release();
    }
}

TEST(a_job_that_cannot_move_commits_beside_a_hot_key_elsewhere)
{
    world_init(3);
    struct txn_request request = request_of("ix");
    request.local = true;
    world.on_result = increment_x_again;
    start(0, "ix");
    tick();
    const struct outcome_of_request *result = start_request(2, request);
    run_ms(50);
    ck_assert(result->done);
    ck_assert_int_eq(result->outcome, OUTCOME_DONE);
    world_release();
}

TEST(a_job_whose_answer_is_lost_gets_its_receipt)
{
    world_init(3);
    contend_for_x();
    world.loses_results = true;
    struct txn_request request = request_of("ix");
    request.stream = 7;
    const struct outcome_of_request *first = start_request(1, request),
                                    *second = start_request(1, request), *read = start(1, "gx");
    run_ms(20);
    set_reach(1, 0, REACH_DOWN);
    assert_all_done();
    ck_assert_uint_eq(first->value, 3);
    ck_assert_uint_eq(second->value, 4);
    ck_assert(!first->replayed);
    ck_assert_uint_eq(read->value, 4);
    ck_assert_uint_eq(stored('x'), 4);
    world_release();
}

TEST(a_job_commits_once_whenever_its_peer_is_given_up)
{
    for (unsigned ticks = 1; ticks < 40; ticks++) {
        world_init(3);
        contend_for_x();
        start(0, "ix"); /* The forwarded job first waits for this one. */
        start(1, "ix");
        for (unsigned i = 0; i < ticks; i++) {
            tick();
        }
        set_reach(1, 0, REACH_DOWN);
        assert_all_done();
        run_ms(100);
        ck_assert_uint_eq(stored('x'), 4);
        ck_assert_uint_eq(world.results[2].value + world.results[3].value, 3 + 4);
        world_release();
    }
}

TEST(a_job_that_is_forwarded_back_to_its_origin_shares_no_batch_with_its_repeat)
{
    world_init(3);
    contend_for_x();
    member_set_disk_space(&world.nodes[0].env, 0, DISK_SPACE_FULL);
    member_set_disk_space(&world.nodes[0].env, 2, DISK_SPACE_FULL);
    struct txn_request request = request_of("ix");
    request.local = true;
    start_request(0, request); /* Both copies would wait for this job. */
    start(0, "ix");
    run_ms(1);
    ck_assert_uint_eq(stats_of(1).txn_forwarded, 2);
    set_reach(0, 1, REACH_DOWN);
    assert_all_done();
    run_ms(100);
    ck_assert_uint_eq(stored('x'), 4);
    world_release();
}

TEST(a_job_that_is_uncertain_at_its_peer_is_repeated)
{
    for (unsigned is_lasting = 0; is_lasting < 2; is_lasting++) {
        world_init(3);
        contend_for_x();
        world.failing_key = 'x';
        world.failure = OUTCOME_UNCERTAIN;
        const struct outcome_of_request *result = start(1, "ix");
        run_ms(COMMIT_MS + 1);
        world.failure = OUTCOME_NO_QUORUM; /* This does not tell the outcome at the peer. */
        world.failing_key = is_lasting ? 'x' : 0;
        run_to_end();
        ck_assert_int_eq(result->outcome, is_lasting ? OUTCOME_UNCERTAIN : OUTCOME_DONE);
        ck_assert_uint_eq(stored('x'), is_lasting ? 2 : 3);
        world_release();
    }
}

/* The peer may lack the link to a replica, and so depend on another that cannot read its copy. */
TEST(a_job_returns_from_a_peer_that_could_not_use_enough_replicas)
{
    static const enum outcome FAILURES[] = {OUTCOME_NO_QUORUM, OUTCOME_DISK_FULL,
                                            OUTCOME_UNREADABLE};

    for (size_t i = 0; i < ARRAY_COUNT(FAILURES); i++) {
        world_init(3);
        contend_for_x();
        world.failing_key = 'x';
        world.failure = FAILURES[i];
        start(1, "ix");
        run_ms(COMMIT_MS + 1);
        world.failing_key = 0;
        assert_all_done();
        ck_assert_uint_eq(stats_of(1).txn_forwarded, 2);
        ck_assert_uint_eq(stored('x'), 3);
        world_release();
    }
}

TEST(a_large_job_and_a_large_output_stay_at_the_node_of_the_client)
{
    for (unsigned is_output = 0; is_output < 2; is_output++) {
        world_init(3);
        contend_for_x();
        struct txn_request request = request_of("ix");
        struct bytes *keys = ARENA_ARRAY(&world.arena, struct bytes, TXN_BULK_SIZE / TXN_KEY_COST);
        request.keys = keys;
        request.keys_count = is_output ? 1 : TXN_BULK_SIZE / TXN_KEY_COST;
        for (uint32_t i = 0; i < request.keys_count; i++) {
            keys[i] = i == 0 ? letter_key('x') : wide_key(&world.arena, i);
        }
        world.output_padding = is_output ? TXN_BULK_SIZE : 0;
        start_request(1, request);
        assert_all_done();
        ck_assert_uint_eq(stats_of(1).txn_forwarded, 1 + is_output);
        ck_assert_uint_eq(stats_of(1).txn_batches, 1);
        ck_assert_uint_eq(stored('x'), 3);
        world_release();
    }
}

TEST(the_repeats_of_one_batch_end_in_one_round)
{
    enum { JOBS = 100 };

    world_init(3);
    member_set_disk_space(&world.nodes[1].env, 1,
                          DISK_SPACE_FULL); /* Node 1 forwards all writes. */
    world.loses_results = true;
    for (unsigned i = 0; i < JOBS; i++) {
        start(1, "ix");
    }
    run_ms(10 * COMMIT_MS);
    ck_assert_uint_eq(stored('x'), JOBS);
    world.loses_results = false;
    member_set_disk_space(&world.nodes[1].env, 1, DISK_SPACE_OK);
    pending_on_member(&world.nodes[1].env,
                      (struct member_change){.member = 0, .reconnected = true});
    run_ms(3 * COMMIT_MS);
    ck_assert_uint_eq(stats_of(1).txn_commits, JOBS);
    ck_assert_uint_eq(stored('x'), JOBS);
    world_release();
}

TEST(a_short_script_survives_the_failure_of_its_node)
{
    world_init(3);
    contend_for_x();
    world.loses_results = true;
    struct txn_request request = request_of("gx");
    request.has_script = true;
    const struct outcome_of_request *script = start_request(1, request);
    run_ms(20);
    set_reach(1, 0, REACH_DOWN);
    run_ms(10);
    ck_assert_int_eq(script->outcome, OUTCOME_DONE);
    world_release();
}

TEST(a_forwarded_job_keeps_its_mark_as_a_script)
{
    struct txn_job *job = txn_job_new();

    txn_job_append(job, &(struct txn_request){.program = BYTES_LITERAL("g"), .has_script = true},
                   (struct callback){0});
    const struct message_txn_forward body = txn_job_to_message(job, &job->arena);
    struct txn_job *forwarded = txn_job_from_message(&body);
    ck_assert(forwarded->has_script);
    txn_job_free(forwarded);
    txn_job_free(job);
}

TEST(a_node_with_a_full_disk_forwards_its_writes)
{
    world_init(3);
    member_set_disk_space(&world.nodes[0].env, 0, DISK_SPACE_FULL);
    member_set_disk_space(&world.nodes[0].env, 1, DISK_SPACE_LOW);
    start(0, "ix");
    start(0, "gy");
    assert_all_done();
    ck_assert_uint_eq(stats_of(0).txn_forwarded, 1);
    ck_assert_uint_eq(stats_of(2).txn_batches, 1);
    world_release();
}

TEST(a_stopping_node_declines_a_forward)
{
    world_init(3);
    contend_for_x();
    env_drain(&world.nodes[0].env, world.now_ns + 100ULL * NS_PER_MS);
    start(1, "ix");
    assert_all_done();
    ck_assert_uint_eq(stats_of(1).txn_batches, 1);
    ck_assert_uint_eq(stored('x'), 3);
    world_release();
}

TEST(a_token_applies_once_through_any_node_until_it_expires)
{
    world_init(3);
    struct txn_request request = request_of("ix");
    request.token.id = bytes_of("t");
    for (unsigned i = 0; i < 6; i++) {
        start_request(i % NODES, request);
    }
    assert_all_done();
    unsigned replays = 0;
    for (unsigned i = 0; i < 6; i++) {
        ck_assert_uint_eq(world.results[i].value, 1);
        replays += world.results[i].replayed;
    }
    ck_assert_uint_eq(replays, 5);
    set_time(world.now_ns + 5000ULL * NS_PER_MS);
    start_request(2, request);
    assert_all_done();
    ck_assert_uint_eq(stored('x'), 2);
    world_release();
}

TEST(an_unavailable_partition_fails_only_the_jobs_that_need_it)
{
    world_init(3);
    world.failing_key = 'y';
    world.failure = OUTCOME_NO_QUORUM;
    const struct outcome_of_request *both = start(0, "ixy"), *one = start(0, "ix");
    run_to_end();
    ck_assert_int_eq(both->outcome, OUTCOME_NO_QUORUM);
    ck_assert_uint_eq(one->value, 1);
    world_release();
}

TEST(a_job_waits_for_a_suspect_replica_until_its_timeout)
{
    world_init(3);
    world.failing_key = 'x';
    world.failure = OUTCOME_NO_QUORUM;
    set_reach(0, 1, REACH_SUSPECT);
    const struct outcome_of_request *early = start(0, "ix");
    run_ms(TIMEOUT_MS / 2);
    ck_assert(!early->done);
    const struct outcome_of_request *late = start(0, "ix");
    run_ms(TIMEOUT_MS / 2 + 1);
    ck_assert_int_eq(early->outcome, OUTCOME_NO_QUORUM);
    world.failing_key = 0;
    set_reach(0, 1, REACH_LIVE);
    run_ms(10);
    ck_assert_uint_eq(late->value, 1);
    world_release();
}

TEST(an_uncertain_commit_is_never_repeated)
{
    world_init(3);
    world.failing_key = 'y';
    world.failure = OUTCOME_UNCERTAIN;
    const struct outcome_of_request *both = start(0, "ixy"), *one = start(0, "ix"),
                                    *read = start(0, "gx");
    run_to_end();
    ck_assert_int_eq(both->outcome, OUTCOME_UNCERTAIN);
    ck_assert_int_eq(one->outcome, OUTCOME_UNCERTAIN);
    ck_assert_int_eq(read->outcome, OUTCOME_DONE); /* Only the read has run again. */
    ck_assert_uint_eq(world.executions, 4);
    world_release();
}

TEST(an_endless_program_meets_the_time_limit_and_writes_nothing)
{
    world_init(3);
    const struct outcome_of_request *endless = start(0, "yx"), *other = start(0, "iy");
    run_ms(100);
    ck_assert(other->done);
    const struct outcome_of_request *behind = start(0, "ix");
    run_to_end();
    ck_assert_int_eq(endless->outcome, OUTCOME_TIME_LIMIT);
    ck_assert_uint_eq(behind->value, 1);
    world_release();
}

TEST(undeclared_keys_add_time_as_declared_ones_do)
{
    world_init(3);
    world.wide_keys = 20000;
    world.nodes[0].config.txn_time_max_ms = 1; /* The loads take several turns, but no wait. */
    start(0, "dx");
    assert_all_done();
    world_release();
}

TEST(waiting_for_records_does_not_use_up_the_time_limit)
{
    world_init(3);
    world.slow_reads = true;
    world.read_ms = 10;
    world.wide_keys = 2 * TIME_MAX_MS / world.read_ms;
    start(0, "dx");
    assert_all_done();
    world_release();
}

/* The large program takes more than twice the time limit of a writer. */
TEST(writers_on_any_node_wait_for_a_large_program_and_do_not_starve_it)
{
    for (unsigned node = 0; node < NODES; node++) {
        world_init(3);
        world.slow_reads = true;
        world.read_ms = 1;
        world.wide_keys = 2 * TIME_MAX_MS;
        const struct outcome_of_request *large = start(1, "dx");
        for (unsigned ticks = 1; !large->done; ticks++) {
            ck_assert_uint_lt(ticks, 200000);
            tick();
            if (ticks % 2000 == 0) {
                struct txn_request request = request_of("ix");
                request.stream = ticks % 4000; /* Every other one is pipelined. */
                start_request(node, request);
            }
        }
        assert_all_done();
        ck_assert_uint_eq(stored('x'), world.started);
        ck_assert_uint_le(stats_of(1).txn_retries, 2);
        world_release();
    }
}

/* The second attempt cannot load its further keys in advance, and each takes far longer to arrive
 * than the millisecond that it adds to a reservation. */
TEST(a_reservation_lasts_as_long_as_a_large_program_waits_for_its_records)
{
    world_init(3);
    world.slow_reads = true;
    world.wide_keys = 2000;
    const struct outcome_of_request *large = start(1, "dx");
    run_ms(100);
    start(0, "ix");
    for (unsigned ticks = 0; stats_of(1).txn_retries == 0; ticks++) {
        ck_assert_uint_lt(ticks, 200000);
        tick();
    }
    world.read_ms = 10;
    world.wide_keys += 8 * TIME_MAX_MS / world.read_ms;
    run_ms(100);
    start(0, "ix");
    run_ms(10 * TIME_MAX_MS);
    assert_all_done();
    ck_assert_uint_eq(stats_of(1).txn_retries, 1);
    ck_assert_uint_eq(large->value, 2);
    ck_assert_uint_eq(stored('x'), 3);
    world_release();
}

TEST(a_program_without_a_fiber_rests_until_another_ends_or_its_time_is_up)
{
    world_init(3);
    world.lacks_fibers = true;
    const struct outcome_of_request *early = start(0, "ox");
    run_ms(TIME_MAX_MS + 1);
    ck_assert_int_eq(early->outcome, OUTCOME_TIME_LIMIT);
    const struct outcome_of_request *late = start(0, "ox");
    run_ms(100);
    ck_assert_uint_eq(world.executions, 2);
    world.lacks_fibers = false;
    start(0, "iy");
    run_ms(2 * COMMIT_MS);
    ck_assert_uint_eq(late->value, 1);
    world_release();
}

TEST(a_full_queue_and_a_shutdown_answer_busy)
{
    world_init(3);
    world.nodes[0].config.requests_max = 2;
    start(0, "yx");
    tick();
    start(0, "ix");
    ck_assert_int_eq(start(0, "iy")->outcome, OUTCOME_BUSY);
    env_drain(&world.nodes[0].env, world.now_ns + 10ULL * NS_PER_MS);
    run_ms(11);
    ck_assert_int_eq(world.results[0].outcome, OUTCOME_BUSY);
    ck_assert_int_eq(world.results[1].outcome, OUTCOME_BUSY);
    ck_assert(txn_scheduler_is_idle(&world.nodes[0].scheduler));
    world_release();
}

TEST(many_keys_are_loaded_in_bounded_steps_and_executed_once)
{
    for (unsigned slow = 0; slow < 2; slow++) {
        world_init(3);
        world.slow_reads = slow;
        struct bytes *keys = ARENA_ARRAY(&world.arena, struct bytes, WIDE_KEYS);
        for (uint32_t i = 0; i < WIDE_KEYS; i++) {
            keys[i] = wide_key(&world.arena, i);
        }
        start_request(0,
                      (struct txn_request){bytes_of("m"), .keys = keys, .keys_count = WIDE_KEYS});
        tick();
        ck_assert_uint_le(world.reads, 2048);
        assert_all_done();
        ck_assert_uint_eq(world.reads, WIDE_KEYS);
        ck_assert_uint_le(world.reads_in_flight_max, 256);
        ck_assert_uint_eq(world.executions, 1);
        world_release();
    }
}

/* Return a head of `size` bytes that even a large view keeps. */
static struct bytes hash_with_ttl(size_t size)
{
    struct buf head = arena_buf(&world.arena, size);

    memset(head.data, 0, size);
    page_head_begin(&head, NULL);
    page_head_put_ttls(&head, &(struct field_ttls){.count = 1, .first_ms = INT64_MAX / 2});
    return (struct bytes){head.data, size};
}

TEST(loading_stops_when_the_declared_keys_exceed_the_size_limit)
{
    enum { KEYS = 1000, VALUE_SIZE = 64 * 1024 };

    world_init(3);
    world.nodes[0].config.txn_bytes_max = 1 << 20;
    struct bytes value = hash_with_ttl(VALUE_SIZE);
    struct bytes *keys = ARENA_ARRAY(&world.arena, struct bytes, KEYS);
    for (uint32_t i = 0; i < KEYS; i++) {
        keys[i] = wide_key(&world.arena, i);
        *cell_of(keys[i]) = (struct cell){.type = VALUE_HASH, .version = 1, .bytes = value};
    }
    const struct outcome_of_request *result =
        start_request(0, (struct txn_request){bytes_of("m"), .keys = keys, .keys_count = KEYS});
    run_to_end();
    ck_assert_int_eq(result->outcome, OUTCOME_SIZE_LIMIT);
    ck_assert_uint_lt(world.reads, KEYS / 4);
    world_release();
}

TEST(loading_stops_when_the_memory_budget_refuses)
{
    enum { KEYS = 1000, VALUE_SIZE = 64 * 1024, MB = 1024 * 1024 };
    static const struct {
        uint64_t limit, buffers;
        enum outcome outcome;
    } CASES[] = {{8 * MB, 0, OUTCOME_MEMORY_LIMIT}, {16 * MB, 8 * MB, OUTCOME_NO_MEMORY}};

    for (size_t c = 0; c < ARRAY_COUNT(CASES); c++) {
        struct budget budget = {.limit = &CASES[c].limit, .buffers = CASES[c].buffers};
        world_init(3);
        world.nodes[0].env.options.budget = &budget;
        struct bytes value = hash_with_ttl(VALUE_SIZE);
        struct bytes *keys = ARENA_ARRAY(&world.arena, struct bytes, KEYS);
        for (uint32_t i = 0; i < KEYS; i++) {
            keys[i] = wide_key(&world.arena, i);
            *cell_of(keys[i]) = (struct cell){.type = VALUE_HASH, .version = 1, .bytes = value};
        }
        const struct outcome_of_request *result =
            start_request(0, (struct txn_request){bytes_of("m"), .keys = keys, .keys_count = KEYS});
        run_to_end();
        ck_assert_int_eq(result->outcome, CASES[c].outcome);
        ck_assert_uint_lt(world.reads, KEYS / 2);
        ck_assert_uint_le(budget.peak, CASES[c].limit);
        ck_assert_uint_eq(budget.claimed, 0);
        world_release();
    }
}

TEST(large_jobs_wait_for_memory_for_as_long_as_others_finish)
{
    enum { JOBS = 8, VALUE_SIZE = 4 * 1024 * 1024 };
    static const uint64_t LIMIT = 2 * VALUE_SIZE;
    struct budget budget = {.limit = &LIMIT};

    world_init(3);
    world.nodes[0].env.options.budget = &budget;
    world.commit_ms = TIME_MAX_MS / 2;
    struct bytes value = {arena_alloc_zero(&world.arena, VALUE_SIZE), VALUE_SIZE};
    for (char key = 'a'; key < 'a' + JOBS; key++) {
        *cell_of(letter_key(key)) = (struct cell){.version = 1, .bytes = value};
        (void)start(0, (const char[]){'g', key, '\0'});
    }
    run_to_end();
    assert_all_done();
    ck_assert_uint_gt(budget.refusals, 0);
    ck_assert_uint_le(budget.peak, LIMIT);
    world_release();
}

TEST(a_transaction_that_takes_nearly_its_time_limit_commits_beside_plain_writes)
{
    world_init(3);
    contend_for_x(); /* The job is forwarded. */
    const uint64_t version = cell_of(letter_key('x'))->version;
    const struct op set = {.kind = OP_SET, .key = letter_key('x'), .timeout_ms = 10};
    unsigned writes = 0;

    world.commit_ms = TIME_MAX_MS - 100;
    const struct outcome_of_request *result = start(1, "ix");
    for (; !result->done; writes++) {
        txn_scheduler_start_op(&world.nodes[writes % NODES].scheduler, &set, (struct callback){0});
        run_ms(100);
    }
    ck_assert_int_eq(result->outcome, OUTCOME_DONE);
    ck_assert_uint_gt(stats_of(1).txn_forwarded, 0);
    ck_assert_uint_eq(cell_of(set.key)->version, version + writes + 1);
    world_release();
}

TEST(plain_writes_pass_a_reservation_that_does_not_help)
{
    world_init(3);
    const struct op set = {.kind = OP_SET, .key = letter_key('x'), .timeout_ms = TIMEOUT_MS};
    cell_of(letter_key('y'))->lock = 1 + 2; /* Node 2 never resolves it. */
    const struct outcome_of_request *result = start(0, "ixy");
    run_ms(50);
    for (uint64_t version = 0; version < 3; version++) {
        txn_scheduler_start_op(&world.nodes[1].scheduler, &set, (struct callback){0});
        ck_assert_uint_eq(cell_of(set.key)->version, version);
        run_ms(350);
    }
    ck_assert_uint_eq(cell_of(set.key)->version, 3);
    ck_assert(!result->done);
    run_to_end();
    world_release();
}

/* A plain write that began before the reservation lands a little later. */
TEST(a_slow_attempt_is_repeated_after_the_writes_in_flight)
{
    world_init(3);
    world.commit_ms = 2 * SLOW_ATTEMPT_MS;
    start(0, "ix");
    while (retries() == 0) {
        cell_of(letter_key('x'))->version++;
        tick();
    }
    run_ms(10);
    cell_of(letter_key('x'))->version++;
    assert_all_done();
    ck_assert_uint_eq(retries(), 1);
    world_release();
}

/* The first and third attempts are slow, and the second fails at once. */
TEST(a_quick_conflict_does_not_shorten_a_reservation)
{
    world_init(3);
    const struct op set = {.kind = OP_SET, .key = letter_key('x'), .timeout_ms = TIMEOUT_MS};
    const struct outcome_of_request *result = start(0, "ix");
    while (retries() < 2) {
        world.commit_ms = retries() == 0 ? 2 * SLOW_ATTEMPT_MS : 1;
        cell_of(set.key)->version++;
        tick();
    }
    world.commit_ms = 2 * SLOW_ATTEMPT_MS;
    while (!result->done) {
        txn_scheduler_start_op(&world.nodes[1].scheduler, &set, (struct callback){0});
        run_ms(20);
    }
    ck_assert_int_eq(result->outcome, OUTCOME_DONE);
    ck_assert_uint_eq(retries(), 2);
    world_release();
}

/* Guarantee 16: the peer never learns that the sender is gone, and slow conflicts gain no time. */
TEST(a_peer_commits_no_job_after_its_term)
{
    for (unsigned is_restarted = 0; is_restarted < 2; is_restarted++) {
        world_init(3);
        set_time_limit(10000);
        contend_for_x();
        world.commit_ms = TIMEOUT_MS * 3 / 4;
        const struct outcome_of_request *result = start(1, "ix");
        run_ms(1);
        if (is_restarted) {
            restart(1);
        }
        for (unsigned ms = 0; ms < CUTOFF_MARGIN_MS + TIMEOUT_MS + 10; ms++) {
            cell_of(letter_key('x'))->version++;
            run_ms(1);
        }
        run_ms(2000);
        ck_assert_uint_eq(stats_of(0).txn_batches, 2);
        ck_assert_uint_eq(result->value, is_restarted ? 0 : 3);
        ck_assert_uint_eq(stored('x'), is_restarted ? 2 : 3);
        world_release();
    }
}

/* Guarantee 16: after a long pause, a node starts none of the writes that it had received. */
TEST(a_write_that_returns_after_a_long_pause_is_not_started)
{
    const uint64_t paused_ns = 10000ULL * NS_PER_MS;

    world_init(3);
    contend_for_x();
    const uint64_t before = stored('x');
    const struct outcome_of_request *result = start(1, "ix");
    tick();
    ck_assert_uint_gt(stats_of(1).txn_forwarded, 0);
    world.nodes[0].config.requests_max = 0; /* Node 0 declines the job. */
    set_time(world.now_ns + paused_ns);
    env_on_resume(&world.nodes[1].env, paused_ns);
    run_ms(1000);
    ck_assert(result->done);
    ck_assert_uint_eq(stored('x'), before);
    world_release();
}

UNIT_MAIN(
    a_turn_ends_by_the_clock, a_new_job_passes_many_programs_that_each_fill_a_turn,
    a_job_does_not_get_back_a_pause_that_its_program_has_caused,
    the_work_between_two_loads_is_no_wait_for_records,
    a_fixed_deadline_includes_the_attempts_at_a_peer,
    a_job_that_is_forwarded_back_to_its_origin_shares_no_batch_with_its_repeat,
    waiting_jobs_commit_together_in_arrival_order, jobs_without_common_keys_commit_in_parallel,
    an_abort_or_a_limit_affects_only_its_own_program,
    a_stamp_is_never_read_from_an_uncommitted_write, a_hot_key_converges_on_one_node,
    transfers_among_hot_keys_share_batches, a_hot_key_that_nobody_declares_is_batched_too,
    a_retry_loads_the_undeclared_keys_in_parallel,
    only_the_first_of_the_keys_that_are_looked_up_together_needs_a_request,
    the_keys_whose_lookup_is_slow_get_their_requests_at_once,
    the_memory_of_each_key_is_prefetched_before_its_lookup,
    the_keys_that_a_retry_loads_in_advance_do_not_exceed_its_limits,
    a_stream_keeps_its_order_while_its_route_changes,
    a_transaction_commits_beside_a_stream_of_plain_writes,
    a_large_slow_transaction_commits_beside_plain_writes_of_all_its_keys,
    a_write_is_not_repeated_after_a_long_pause,
    a_job_that_cannot_move_commits_beside_a_hot_key_elsewhere,
    a_job_whose_answer_is_lost_gets_its_receipt, a_job_commits_once_whenever_its_peer_is_given_up,
    a_job_that_is_uncertain_at_its_peer_is_repeated,
    a_large_job_and_a_large_output_stay_at_the_node_of_the_client,
    the_repeats_of_one_batch_end_in_one_round, a_short_script_survives_the_failure_of_its_node,
    a_forwarded_job_keeps_its_mark_as_a_script, a_node_with_a_full_disk_forwards_its_writes,
    a_job_returns_from_a_peer_that_could_not_use_enough_replicas,
    a_stopping_node_declines_a_forward, a_token_applies_once_through_any_node_until_it_expires,
    an_unavailable_partition_fails_only_the_jobs_that_need_it,
    a_job_waits_for_a_suspect_replica_until_its_timeout, an_uncertain_commit_is_never_repeated,
    an_endless_program_meets_the_time_limit_and_writes_nothing,
    undeclared_keys_add_time_as_declared_ones_do,
    waiting_for_records_does_not_use_up_the_time_limit,
    writers_on_any_node_wait_for_a_large_program_and_do_not_starve_it,
    a_reservation_lasts_as_long_as_a_large_program_waits_for_its_records,
    a_program_without_a_fiber_rests_until_another_ends_or_its_time_is_up,
    a_full_queue_and_a_shutdown_answer_busy,
    many_keys_are_loaded_in_bounded_steps_and_executed_once,
    loading_stops_when_the_declared_keys_exceed_the_size_limit,
    loading_stops_when_the_memory_budget_refuses,
    large_jobs_wait_for_memory_for_as_long_as_others_finish,
    a_transaction_that_takes_nearly_its_time_limit_commits_beside_plain_writes,
    plain_writes_pass_a_reservation_that_does_not_help,
    a_quick_conflict_does_not_shorten_a_reservation,
    a_slow_attempt_is_repeated_after_the_writes_in_flight, a_peer_commits_no_job_after_its_term,
    a_write_that_returns_after_a_long_pause_is_not_started)

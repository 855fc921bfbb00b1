/* tests/unit/node/env/test_commit_queue.c - when commits are written, synced and reported. */
#include "node/env/commit_queue.h"

#include "base/mutant.h"
#include "tests/lib/unit.h"

enum mutant mutant_on;

enum { BYTES_MAX = 4 * COMMIT_QUEUE_WRITE_BYTES };
enum kind { PLAIN, MUST_SYNC, DEFERRED };

static struct commit_queue queue;
static unsigned stored_count;
static struct commit_write running;

static void put(size_t size)
{
    static const uint8_t ZEROS[BYTES_MAX];

    commit_queue_put(&queue, STORAGE_META, BYTES_LITERAL("k"), &(struct bytes){ZEROS, size});
}

static void close_commit(enum kind kind)
{
    const struct commit_marker marker = {.commit = queue.closed.sequence + 1};

    commit_queue_close(&queue, &(struct effect_disk_commit){.sequence = marker.commit,
                                                            .commit_marker = &marker,
                                                            .must_sync = kind == MUST_SYNC,
                                                            .is_deferred = kind == DEFERRED});
}

static void store_change(void *context, enum storage_family family, struct bytes key,
                         const struct bytes *value)
{
    (void)context;
    ck_assert(family == STORAGE_META && bytes_equal(key, BYTES_LITERAL("k")) && value != NULL);
    stored_count++;
}

/* Return whether the loop would be woken. */
static bool end_write(void)
{
    commit_write_visit(&running, store_change, NULL);
    commit_write_release(&running);
    return commit_queue_end_write(&queue, &running);
}

static bool write_next(void)
{
    commit_queue_begin_write(&queue, &running);
    return end_write();
}

/* Begin with commit 1 synced and reported. */
static void begin(enum sync_mode mode)
{
    stored_count = 0;
    commit_queue_init(&queue, mode, BYTES_MAX);
    close_commit(PLAIN);
    (void)write_next();
    ck_assert_uint_eq(commit_queue_take_report(&queue), 0); /* The first commit needs a sync. */
    (void)commit_queue_begin_sync(&queue);
    commit_queue_end_sync(&queue);
    ck_assert_uint_eq(commit_queue_take_report(&queue), 1);
}

/* Continue until the sync of commit 2 is running. */
static void begin_with_running_sync(void)
{
    begin(SYNC_ALWAYS);
    close_commit(PLAIN);
    ck_assert(!write_next());
    ck_assert_uint_eq(commit_queue_begin_sync(&queue).commit, 2);
}

static void end(void)
{
    commit_queue_release(&queue);
}

TEST(a_commit_that_needs_no_sync_is_reported_once_it_is_written)
{
    begin(SYNC_OS);
    close_commit(PLAIN);
    commit_queue_begin_write(&queue, &running);
    close_commit(PLAIN);
    ck_assert_uint_eq(commit_queue_take_report(&queue), 0);
    ck_assert(end_write());
    ck_assert_uint_eq(commit_queue_take_report(&queue), 2);
    ck_assert(!commit_queue_is_sync_due(&queue));
    end();
}

TEST(an_interval_sync_delays_no_report)
{
    begin(SYNC_INTERVAL);
    close_commit(PLAIN);
    (void)write_next();
    commit_queue_request_sync(&queue);
    (void)commit_queue_begin_sync(&queue);
    close_commit(PLAIN);
    ck_assert(write_next());
    ck_assert_uint_eq(commit_queue_take_report(&queue), 3);
    end();
}

TEST(no_commit_overtakes_one_that_must_be_synced)
{
    begin(SYNC_OS);
    close_commit(MUST_SYNC);
    close_commit(PLAIN);
    (void)write_next();
    ck_assert_uint_eq(commit_queue_take_report(&queue), 0);
    (void)commit_queue_begin_sync(&queue);
    commit_queue_end_sync(&queue);
    ck_assert_uint_eq(commit_queue_take_report(&queue), 3);
    end();
}

TEST(a_deferred_commit_shares_the_sync_of_the_next)
{
    begin(SYNC_OS);
    close_commit(DEFERRED);
    ck_assert(!write_next());
    ck_assert(!commit_queue_is_sync_due(&queue));
    ck_assert_uint_eq(commit_queue_take_report(&queue), 0);
    close_commit(MUST_SYNC);
    (void)write_next();
    ck_assert_uint_eq(commit_queue_begin_sync(&queue).commit, 3);
    end();
}

TEST(commits_that_wait_for_the_next_sync_share_one_write)
{
    begin_with_running_sync();
    close_commit(PLAIN);
    close_commit(PLAIN);
    ck_assert(!commit_queue_is_write_due(&queue));
    commit_queue_end_sync(&queue);
    ck_assert_uint_eq(commit_queue_take_report(&queue), 2);
    (void)write_next();
    ck_assert_uint_eq(commit_queue_begin_sync(&queue).commit, 4);
    end();
}

TEST(many_bytes_are_written_beside_a_sync_that_does_not_cover_them)
{
    begin_with_running_sync();
    put(COMMIT_QUEUE_WRITE_BYTES - 4096);
    close_commit(PLAIN);
    ck_assert(!commit_queue_is_write_due(&queue));
    put(4096);
    close_commit(PLAIN);
    (void)write_next();
    ck_assert_uint_eq(queue.written.sequence, 3); /* Both together exceed the size of a write. */
    commit_queue_end_sync(&queue);
    ck_assert_uint_eq(commit_queue_take_report(&queue), 2);
    end();
}

TEST(a_scan_waits_for_the_open_batch_but_for_no_sync)
{
    begin_with_running_sync();
    ck_assert(commit_position_is_reached(commit_queue_await(&queue), queue.written));
    put(1);
    const struct commit_position position = commit_queue_await(&queue);
    close_commit(DEFERRED);
    ck_assert(!commit_position_is_reached(position, queue.written));
    ck_assert(write_next());
    ck_assert(commit_position_is_reached(position, queue.written));
    ck_assert_uint_eq(stored_count, 1);
    end();
}

TEST(a_snapshot_keeps_its_place_among_the_commits)
{
    begin(SYNC_ALWAYS);
    close_commit(DEFERRED);
    commit_queue_snapshot(&queue, &(struct effect_disk_snapshot){.number = 1, .is_held = true});
    const struct commit_position position = commit_queue_await(&queue);
    close_commit(PLAIN);
    (void)write_next();
    ck_assert(!commit_position_is_reached(position, queue.written));
    ck_assert(write_next());
    ck_assert_uint_eq(running.snapshot.number, 1);
    ck_assert_uint_eq(queue.written.sequence, 2);
    ck_assert(commit_position_is_reached(position, queue.written));
    end();
}

static bool scan_makes_write_due(enum mutant mutant)
{
    mutant_on = mutant;
    begin_with_running_sync();
    close_commit(PLAIN);
    (void)commit_queue_await(&queue);
    bool is_due = commit_queue_is_write_due(&queue);
    end();
    mutant_on = MUTANT_none;
    return is_due;
}

/* Return the last commit in a snapshot that is requested after commit 2. */
static uint64_t last_commit_of_snapshot(enum mutant mutant)
{
    mutant_on = mutant;
    begin(SYNC_ALWAYS);
    close_commit(PLAIN);
    commit_queue_snapshot(&queue, &(struct effect_disk_snapshot){.number = 1, .is_held = true});
    close_commit(PLAIN);
    while (queue.written.snapshots_count == 0) {
        (void)write_next();
    }
    uint64_t last = queue.written.sequence;
    end();
    mutant_on = MUTANT_none;
    return last;
}

TEST(the_mutants_of_scans_and_snapshots_are_detected)
{
    ck_assert(scan_makes_write_due(MUTANT_none));
    ck_assert(!scan_makes_write_due(MUTANT_scan_wants_no_write));
    ck_assert_uint_eq(last_commit_of_snapshot(MUTANT_none), 2);
    ck_assert_uint_ne(last_commit_of_snapshot(MUTANT_snapshot_out_of_order), 2);
}

TEST(the_queue_is_full_from_its_limit_until_half_is_left)
{
    begin(SYNC_ALWAYS);
    put(BYTES_MAX); /* The running write does not count. */
    close_commit(PLAIN);
    commit_queue_begin_write(&queue, &running);
    for (unsigned i = 0; i < 4; i++) {
        put(BYTES_MAX / 4 - 1024);
        close_commit(PLAIN);
    }
    ck_assert(!commit_queue_update_full(&queue));
    put(4096);
    close_commit(PLAIN);
    ck_assert(commit_queue_update_full(&queue) && queue.is_full);
    ck_assert(end_write());
    (void)write_next();
    (void)write_next();
    ck_assert(!commit_queue_update_full(&queue));
    ck_assert(write_next());
    ck_assert(commit_queue_update_full(&queue) && !queue.is_full);
    end();
}

UNIT_MAIN(a_commit_that_needs_no_sync_is_reported_once_it_is_written,
          an_interval_sync_delays_no_report, no_commit_overtakes_one_that_must_be_synced,
          a_deferred_commit_shares_the_sync_of_the_next,
          commits_that_wait_for_the_next_sync_share_one_write,
          many_bytes_are_written_beside_a_sync_that_does_not_cover_them,
          a_scan_waits_for_the_open_batch_but_for_no_sync,
          a_snapshot_keeps_its_place_among_the_commits,
          the_mutants_of_scans_and_snapshots_are_detected,
          the_queue_is_full_from_its_limit_until_half_is_left)

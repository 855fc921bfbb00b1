/* tests/unit/txn/scheduler/test_txn_view.c - reads, writes, savepoints and limits of a view. */
#include "txn/scheduler/view.h"

#include "quorum/record/key.h"
#include "quorum/record/page.h"
#include "txn/scheduler/job.h"

#include "tests/lib/unit.h"

enum { NOW_MS = 1000 };

static struct bytes key(struct txn_view *view, const char *name)
{
    return txn_view_key(view, 0, bytes_of(name));
}

static bool put(struct txn_view *view, const char *name, const char *text)
{
    return txn_view_put(view, key(view, name), &(struct txn_value){.bytes = bytes_of(text)});
}

static enum txn_get get(struct txn_view *view, const char *name)
{
    struct txn_value value;

    return txn_view_get(view, key(view, name), &value);
}

static bool holds(struct txn_view *view, const char *name, const char *text)
{
    struct txn_value value;

    return txn_view_get(view, key(view, name), &value) == TXN_GET_FOUND &&
           bytes_equal(value.bytes, bytes_of(text));
}

static void count_load(void *context, uint32_t index, struct bytes name)
{
    (void)index, (void)name;
    ++*(unsigned *)context;
}

TEST(a_rollback_restores_the_writes_of_earlier_programs)
{
    struct txn_view *view = txn_view_new(&(struct txn_view_options){0});

    put(view, "a", "1");
    struct txn_savepoint savepoint = txn_view_begin(view);
    put(view, "a", "2");
    txn_view_delete(view, key(view, "a"));
    put(view, "b", "3");
    ck_assert(txn_view_wrote_since(view, savepoint));
    txn_view_rollback(view, savepoint, false /* keep_reads */);
    ck_assert(!txn_view_wrote_since(view, savepoint));
    ck_assert(holds(view, "a", "1"));
    ck_assert_int_eq(get(view, "b"), TXN_GET_ABSENT);
    txn_view_free(view);
}

TEST(an_abort_keeps_its_reads_until_an_earlier_savepoint_undoes_them)
{
    struct txn_view *view = txn_view_new(&(struct txn_view_options){0});
    struct txn_savepoint outer = txn_view_begin(view), inner = txn_view_begin(view);

    get(view, "a");
    put(view, "a", "1");
    txn_view_rollback(view, inner, true /* keep_reads */);
    ck_assert(txn_view_entry(view, 0)->read);
    ck_assert(!txn_view_entry(view, 0)->written);
    txn_view_rollback(view, outer, false /* keep_reads */);
    ck_assert(!txn_view_entry(view, 0)->read);
    txn_view_free(view);
}

TEST(a_record_is_requested_once_and_a_blind_write_requests_none)
{
    unsigned loads = 0;
    struct txn_view *view =
        txn_view_new(&(struct txn_view_options){.load = count_load, .context = &loads});

    put(view, "blind", "1");
    ck_assert(holds(view, "blind", "1"));
    ck_assert(!txn_view_entry(view, 0)->read);
    ck_assert_int_eq(get(view, "a"), TXN_GET_NOT_LOADED);
    ck_assert_int_eq(get(view, "a"), TXN_GET_NOT_LOADED);
    ck_assert_uint_eq(loads, 1);
    txn_view_supply(
        view, &(struct txn_record){.key = key(view, "a"), .live = true, .value = bytes_of("7")});
    ck_assert(holds(view, "a", "7"));
    txn_view_free(view);
}

TEST(a_value_is_absent_from_its_expiry_on)
{
    struct txn_view *view = txn_view_new(&(struct txn_view_options){.now_ms = NOW_MS});

    txn_view_supply(view,
                    &(struct txn_record){.key = key(view, "a"), .live = true, .expiry_ms = NOW_MS});
    ck_assert_int_eq(get(view, "a"), TXN_GET_ABSENT);
    txn_view_put(view, key(view, "b"), &(struct txn_value){.expiry_ms = NOW_MS});
    ck_assert_int_eq(get(view, "b"), TXN_GET_ABSENT);
    txn_view_put(view, key(view, "c"), &(struct txn_value){.expiry_ms = NOW_MS + 1});
    ck_assert_int_eq(get(view, "c"), TXN_GET_FOUND);
    txn_view_free(view);
}

TEST(each_program_has_its_own_limits)
{
    struct txn_view *view =
        txn_view_new(&(struct txn_view_options){.keys_max = 2, .bytes_max = 300});
    char long_value[301] = {0};

    ck_assert(put(view, "a", "1") && put(view, "b", "1") && put(view, "a", "2"));
    ck_assert_int_eq(get(view, "c"), TXN_GET_FAILED);
    ck_assert(!put(view, "a", "3"));
    ck_assert_int_eq(txn_view_outcome(view), OUTCOME_KEYS_LIMIT);
    txn_view_begin(view);
    ck_assert(put(view, "c", "1"));
    ck_assert(!put(view, "c", memset(long_value, 'x', 300)));
    ck_assert_int_eq(txn_view_outcome(view), OUTCOME_SIZE_LIMIT);
    txn_view_free(view);
}

TEST(the_key_of_a_page_does_not_count_as_data)
{
    struct txn_view *view = txn_view_new(&(struct txn_view_options){.bytes_max = 1});
    const struct collection_id id = collection_id_make(0, 1, 2);
    struct txn_value value;

    ck_assert_int_eq(txn_view_peek(view, page_key(txn_view_arena(view), &id, 1), &value),
                     TXN_GET_ABSENT);
    ck_assert_int_eq(get(view, "a"), TXN_GET_FAILED);
    txn_view_free(view);
}
END_TEST

TEST(siblings_can_be_read_and_replaced_but_not_updated)
{
    struct txn_view *view = txn_view_new(&(struct txn_view_options){0});

    txn_view_supply(
        view, &(struct txn_record){.key = key(view, "a"), .live = true, .has_siblings = true});
    ck_assert_int_eq(get(view, "a"), TXN_GET_FOUND);
    ck_assert(!put(view, "a", "1"));
    ck_assert_int_eq(txn_view_outcome(view), OUTCOME_SIBLINGS);
    txn_view_begin(view);
    ck_assert(put(view, "a", "1"));
    txn_view_free(view);
}

TEST(a_write_of_an_earlier_program_changes_the_stamp)
{
    struct txn_view *view = txn_view_new(&(struct txn_view_options){0});
    struct txn_stamp stamp;
    bool unchanged = false;

    txn_view_supply(
        view, &(struct txn_record){.key = key(view, "a"), .live = true, .stamp.timestamp = 5});
    ck_assert_int_eq(txn_view_stamp(view, key(view, "a"), &stamp), TXN_GET_FOUND);
    txn_view_check_stamp(view, key(view, "a"), &stamp, &unchanged);
    ck_assert(unchanged);
    put(view, "a", "1");
    txn_view_begin(view);
    txn_view_check_stamp(view, key(view, "a"), &stamp, &unchanged);
    ck_assert(!unchanged);
    ck_assert_int_eq(txn_view_stamp(view, key(view, "a"), &stamp), TXN_GET_FAILED);
    ck_assert(txn_view_must_defer(view));
    txn_view_free(view);
}

TEST(repeated_reads_of_a_key_use_bounded_memory)
{
    struct txn_view *view = txn_view_new(&(struct txn_view_options){0});
    unsigned found = 0;

    ck_assert(put(view, "a", "1"));
    for (unsigned i = 0; i < 100000; i++) {
        found += get(view, "a") == TXN_GET_FOUND;
    }
    ck_assert_uint_eq(found, 100000);
    ck_assert_uint_lt(txn_view_size(view), 128 * 1024);
    ck_assert_int_eq(get(view, "b"), TXN_GET_ABSENT);
    txn_view_free(view);
}

TEST(a_flush_hides_the_keys_of_its_database_from_its_own_program)
{
    struct txn_view *view = txn_view_new(&(struct txn_view_options){0});
    struct bytes other = txn_view_key(view, 1, bytes_of("a"));

    put(view, "unused", "1");
    put(view, "used later", "2");
    struct txn_savepoint savepoint = txn_view_begin(view);
    put(view, "before", "3");
    ck_assert(txn_view_flush(view, 0));
    put(view, "after", "4");
    ck_assert_int_eq(get(view, "before"), TXN_GET_ABSENT);
    ck_assert_int_eq(get(view, "used later"), TXN_GET_ABSENT);
    ck_assert(holds(view, "after", "4"));
    ck_assert_int_eq(txn_view_get(view, other, &(struct txn_value){0}), TXN_GET_ABSENT);
    ck_assert(!txn_view_is_written(view, other));
    txn_view_rollback(view, savepoint, false /* keep_reads */);
    (void)txn_view_begin(view);
    ck_assert(holds(view, "unused", "1"));
    ck_assert(holds(view, "used later", "2"));
    txn_view_free(view);
}
END_TEST

enum { MB = 1024 * 1024, MEMORY_MAX = 64 * MB };

static enum outcome claim_within_limit(void *context)
{
    return txn_view_memory(*(struct txn_view **)context) <= MEMORY_MAX ? OUTCOME_DONE
                                                                       : OUTCOME_MEMORY_LIMIT;
}

/* Write `count` records in a new program, roll it back, and return its outcome. */
static enum outcome write_records(struct txn_view *view, uint32_t count, size_t name_size,
                                  size_t value_size)
{
    uint8_t *data = mem_alloc_zero(1, name_size + value_size);
    struct txn_savepoint start = txn_view_begin(view);
    struct arena arena;

    arena_init(&arena, 1024);
    for (uint32_t i = 0; i < count; i++) {
        be32_set(data, i);
        txn_view_put(view, key_encode(&arena, 0, (struct bytes){data, name_size}),
                     &(struct txn_value){.bytes = {data, value_size}});
    }
    txn_view_rollback(view, start, false /* keep_reads */);
    arena_release(&arena);
    mem_free(data);
    return txn_view_outcome(view);
}

static void supply_absence(struct txn_view *view, uint32_t number, struct txn_record record)
{
    struct txn_value value;
    struct arena arena;

    arena_init(&arena, 64);
    record.key = key_encode(&arena, 0, (struct bytes){(const uint8_t *)&number, sizeof(number)});
    txn_view_supply(view, &record);
    ck_assert_int_eq(txn_view_get(view, record.key, &value), TXN_GET_ABSENT);
    arena_release(&arena);
}

TEST(an_absent_key_needs_less_than_400_bytes_with_its_commit)
{
    enum { KEYS = 1000 };
    struct txn_view *view = txn_view_new(&(struct txn_view_options){.now_ms = NOW_MS});

    for (uint32_t i = 0; i < KEYS; i++) {
        supply_absence(view, i, (struct txn_record){.collected_ms = i});
    }
    ck_assert_uint_lt(txn_view_memory(view), KEYS * 400);
    ck_assert_int_eq(txn_view_entry(view, 7)->collected_ms, 7);
    txn_view_free(view);
}

TEST(absent_keys_that_differ_share_no_record)
{
    static const struct txn_record OTHERS[] = {
        {.stamp.timestamp = 1},    {.stamp.others = 1}, {.rank.revision = 1}, {.dot.counter = 1},
        {.needs_tombstone = true}, {.latest_hlc = 1},   {.expiry_ms = 1},
    };

    for (size_t i = 0; i < ARRAY_COUNT(OTHERS); i++) {
        struct txn_view *view = txn_view_new(&(struct txn_view_options){.now_ms = NOW_MS});
        supply_absence(view, 0, (struct txn_record){0});
        supply_absence(view, 1, OTHERS[i]);
        supply_absence(view, 2, (struct txn_record){0});
        ck_assert_ptr_ne(txn_view_entry(view, 1)->base, txn_view_entry(view, 0)->base);
        ck_assert_ptr_ne(txn_view_entry(view, 1)->base, txn_view_entry(view, 2)->base);
        txn_view_free(view);
    }
}

TEST(the_same_bytes_need_more_memory_as_one_record_than_as_many)
{
    struct txn_view *view;

    view = txn_view_new(&(struct txn_view_options){.claim = claim_within_limit, .context = &view});
    ck_assert_int_eq(write_records(view, 1, 4, (size_t)8 * MB), OUTCOME_MEMORY_LIMIT);
    ck_assert_uint_lt(txn_view_size(view), MB); /* The refused value was not copied. */
    ck_assert_int_eq(write_records(view, 256, 4, MB / 32), OUTCOME_DONE);
    txn_view_free(view);
}
END_TEST

/* Return the result of the first claim of a job that declares `count` keys. */
static enum outcome claim_for_keys(uint32_t count, size_t key_size)
{
    static const uint8_t NAME[KEY_USER_MAX];
    const uint64_t limit = MEMORY_MAX;
    struct budget budget = {.limit = &limit};
    struct txn_job *job = txn_job_new();

    for (uint32_t i = 0; i < count; i++) {
        txn_job_add_key(job, (struct bytes){NAME, key_size});
    }
    job->claim.budget = &budget;
    enum outcome outcome = txn_job_claim(job, 0);
    txn_job_free(job);
    return outcome;
}

TEST(the_copies_of_long_keys_are_claimed_before_they_are_read)
{
    ck_assert_int_eq(claim_for_keys(256, MB / 32), OUTCOME_MEMORY_LIMIT);
    ck_assert_int_eq(claim_for_keys(64, MB / 32), OUTCOME_DONE);
    ck_assert_int_eq(claim_for_keys(32768, 256), OUTCOME_DONE);
}
END_TEST

static void supply(struct txn_view *view, struct bytes name, size_t size)
{
    static const uint8_t ZEROS[1000];

    txn_view_supply(view, &(struct txn_record){.key = name, .live = true, .value = {ZEROS, size}});
}

TEST(a_view_omits_values_once_it_is_large_unless_they_are_tiny)
{
    unsigned loads = 0;
    struct txn_view *view = txn_view_new(&(struct txn_view_options){.keys_max = 100,
                                                                    .bytes_max = 20000,
                                                                    .large_size = 5000,
                                                                    .load = count_load,
                                                                    .context = &loads});
    const struct bytes names[] = {key(view, "a"), key(view, "b"), key(view, "c")};
    struct txn_value value;

    for (size_t i = 0; i < ARRAY_COUNT(names); i++) {
        txn_view_prefetch(view, names[i]);
    }
    ck_assert(txn_view_hold(view, 5000 - txn_view_size(view)));
    supply(view, names[0], 1000); /* The view is exactly at `large_size`. */
    supply(view, names[1], 100);
    supply(view, names[2], 101);
    for (size_t i = 0; i < ARRAY_COUNT(names); i++) {
        ck_assert_int_eq(txn_view_get(view, names[i], &value), TXN_GET_FOUND);
        ck_assert_uint_eq(value.omitted_size, i == 2 ? 101 : 0);
    }
    ck_assert(!txn_view_keep_value(view, names[2], NOW_MS)); /* No replica would keep it. */
    txn_view_free(view);
}
END_TEST

TEST(a_release_frees_only_the_pages_that_nothing_keeps)
{
    enum { PASSED, KEPT, STALE, UNREAD, COUNT };
    unsigned loads = 0;
    struct txn_view *view = txn_view_new(
        &(struct txn_view_options){.large_size = 1, .load = count_load, .context = &loads});
    const struct collection_id id = collection_id_make(1, 2, 3);
    struct bytes pages[COUNT];
    struct txn_value value;

    for (unsigned i = 0; i < COUNT; i++) {
        pages[i] = page_key(txn_view_arena(view), &id, 1 + i);
        supply(view, pages[i], 1000);
        ck_assert(i == UNREAD || txn_view_peek_temporary(view, pages[i], &value) == TXN_GET_FOUND);
    }
    ck_assert_int_eq(txn_view_peek(view, pages[KEPT], &value), TXN_GET_FOUND);
    txn_view_reload(view, pages[STALE]);
    supply(view, pages[STALE], 500);
    ck_assert_uint_eq(txn_view_used_bytes(view), 3000);
    size_t size = txn_view_size(view);
    txn_view_release_temporary(view);
    ck_assert_uint_eq(txn_view_used_bytes(view), 1000);
    ck_assert_uint_eq(txn_view_size(view), size - 2000);
    for (unsigned i = 0; i < COUNT; i++) {
        ck_assert_int_eq(txn_view_peek_temporary(view, pages[i], &value),
                         i == PASSED ? TXN_GET_NOT_LOADED : TXN_GET_FOUND);
    }
    ck_assert_uint_eq(loads, 1);
    txn_view_free(view);
}
END_TEST

UNIT_MAIN(the_copies_of_long_keys_are_claimed_before_they_are_read,
          the_same_bytes_need_more_memory_as_one_record_than_as_many,
          a_flush_hides_the_keys_of_its_database_from_its_own_program,
          an_absent_key_needs_less_than_400_bytes_with_its_commit,
          absent_keys_that_differ_share_no_record,
          a_rollback_restores_the_writes_of_earlier_programs,
          an_abort_keeps_its_reads_until_an_earlier_savepoint_undoes_them,
          a_record_is_requested_once_and_a_blind_write_requests_none,
          a_value_is_absent_from_its_expiry_on, each_program_has_its_own_limits,
          the_key_of_a_page_does_not_count_as_data,
          siblings_can_be_read_and_replaced_but_not_updated,
          a_write_of_an_earlier_program_changes_the_stamp,
          repeated_reads_of_a_key_use_bounded_memory,
          a_view_omits_values_once_it_is_large_unless_they_are_tiny,
          a_release_frees_only_the_pages_that_nothing_keeps)

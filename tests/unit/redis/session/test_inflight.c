/* tests/unit/redis/session/test_inflight.c - the table of operations in flight, on its own. */
#include "redis/session/account.h"
#include "redis/session/call.h"
#include "redis/session/inflight.h"
#include "tests/lib/unit.h"

static void count_abandoned(struct inflight_entry *entry)
{
    entry->call->value_bytes++;
}

TEST(a_token_does_not_match_a_reused_entry)
{
    struct options options = {.requests_max = 1};
    struct clients clients = {.options = &options};
    struct account account = {0};
    struct call call = {.clients = &clients, .account = &account};
    uint64_t first, second;

    clients.inflight = inflight_new(&clients);
    struct inflight_entry *entry = inflight_add(&call, 7, 0, &first);
    ck_assert_ptr_eq(inflight_find(&clients, first), entry);
    ck_assert_ptr_null(inflight_add(&call, 8, 0, &second));
    ck_assert_uint_eq(inflight_remove(&clients, entry).part, 7);
    ck_assert_ptr_null(inflight_find(&clients, first));
    ck_assert_ptr_eq(inflight_add(&call, 8, 0, &second), entry);
    ck_assert_ptr_null(inflight_find(&clients, first));
    ck_assert_ptr_null(inflight_find(&clients, second + 1));
    inflight_free(&clients, count_abandoned);
    ck_assert_uint_eq(call.value_bytes, 1);
    ck_assert_uint_eq(call.pending, 0);
}
END_TEST

TEST(an_entry_without_weight_does_not_count_as_running)
{
    struct options options = {.requests_max = 4};
    struct clients clients = {.options = &options};
    struct account account = {0};
    struct call call = {.clients = &clients, .account = &account};
    uint64_t token;

    clients.inflight = inflight_new(&clients);
    struct inflight_entry *large = inflight_add(&call, 0, 16 * 1024, &token);
    struct inflight_entry *small = inflight_add(&call, 0, 1, &token);
    ck_assert_uint_eq(inflight_load(&clients, false).weight, 4);
    inflight_set_weight(&clients, small, 0);
    ck_assert_uint_eq(account.admission.weights[false], 3);
    ck_assert_uint_eq(inflight_count(&clients), 2);
    ck_assert_uint_eq(inflight_load(&clients, false).running, 1);
    inflight_remove(&clients, small);
    ck_assert_uint_eq(inflight_load(&clients, false).running, 1);
    inflight_remove(&clients, large);
    ck_assert_uint_eq(inflight_load(&clients, false).weight, 0);
    ck_assert_uint_eq(account.admission.weights[false], 0);
    inflight_free(&clients, count_abandoned);
    ck_assert_uint_eq(call.value_bytes, 0);
}
END_TEST

UNIT_MAIN(a_token_does_not_match_a_reused_entry, an_entry_without_weight_does_not_count_as_running)

/* tests/unit/txn/scheduler/test_txn_token.c - tokens of several owners, of nodes and of 1.0. */
#include "txn/scheduler/token.h"

#include "quorum/record/key.h"

#include "tests/lib/unit.h"

static const char ANN[] = "ann", BOB[] = "bob", NOBODY[] = "";

static struct txn_token token_of(const char *id, const char *owner)
{
    return (struct txn_token){bytes_of(id), bytes_of(owner)};
}

/* Run a program with this output under `token`, and return true if it gets the output `wanted`. */
static bool gets(struct txn_view *view, struct txn_token token, const char *output,
                 const char *wanted)
{
    struct bytes got = bytes_of(output);

    (void)txn_view_begin(view);
    if (txn_token_find(&token, view, &got) == TXN_GET_ABSENT) {
        txn_token_store(&token, view, got, 1000);
    }
    return bytes_equal(got, bytes_of(wanted));
}

/* Return the key under which version 1.0 stores a token. */
static struct bytes released_key(struct txn_view *view, const char *id)
{
    return txn_view_key(view, 17, bytes_of(id));
}

TEST(each_owner_of_an_id_gets_its_own_output)
{
    struct txn_view *view = txn_view_new(&(struct txn_view_options){0});

    ck_assert(gets(view, token_of("t", ANN), "1", "1"));
    ck_assert(gets(view, token_of("t", BOB), "2", "2"));
    ck_assert(gets(view, token_of("t", ANN), "3", "1"));
    ck_assert(gets(view, token_of("t", BOB), "4", "2"));

    /* The first owner's records expire, and that owner uses the id again. */
    txn_view_delete(view, released_key(view, "t"));
    txn_view_delete(view, txn_view_key(view, KEY_DATABASE_TOKEN_LABELS, bytes_of("t")));
    ck_assert(gets(view, token_of("t", BOB), "5", "2"));
    ck_assert(gets(view, token_of("t", ANN), "6", "6"));
    ck_assert(gets(view, token_of("t", BOB), "7", "2"));
    txn_view_free(view);
}
END_TEST

TEST(version_1_0_and_this_version_find_the_tokens_of_each_other)
{
    struct txn_view *view = txn_view_new(&(struct txn_view_options){0});
    struct txn_value value;

    txn_view_put(view, released_key(view, "old"), &(struct txn_value){.bytes = bytes_of("1")});
    ck_assert(gets(view, token_of("old", ANN), "2", "1"));

    ck_assert(gets(view, token_of("new", ANN), "3", "3"));
    ck_assert(gets(view, token_of("new", BOB), "4", "4"));
    ck_assert_int_eq(txn_view_get(view, released_key(view, "new"), &value), TXN_GET_FOUND);
    ck_assert(bytes_equal(value.bytes, bytes_of("3")));
    ck_assert(gets(view, token_of("new", NOBODY), "5", "3")); /* 1.0 has forwarded the request. */
    txn_view_free(view);
}
END_TEST

TEST(the_records_of_a_token_share_a_slot_and_outlast_a_jump_of_the_clocks)
{
    static const char *const IDS[] = {"order-4711", "order-{shop}-4711"};
    struct bytes keys[TXN_TOKEN_KEYS_MAX];
    struct arena arena;

    arena_init(&arena, 256);
    for (size_t i = 0; i < ARRAY_COUNT(IDS); i++) {
        struct txn_token token = token_of(IDS[i], ANN);
        ck_assert_uint_eq(txn_token_keys(&token, &arena, keys), TXN_TOKEN_KEYS_MAX);
        for (size_t k = 0; k < TXN_TOKEN_KEYS_MAX; k++) {
            ck_assert_uint_eq(key_slot(keys[k]), key_slot(keys[0]));
            ck_assert(key_is_token(keys[k]) && key_is_internal(keys[k]));
        }
    }
    arena_release(&arena);
}
END_TEST

UNIT_MAIN(each_owner_of_an_id_gets_its_own_output,
          version_1_0_and_this_version_find_the_tokens_of_each_other,
          the_records_of_a_token_share_a_slot_and_outlast_a_jump_of_the_clocks)

/* tests/unit/node/peer/test_hello.c - encoding and validating the body of HELLO. */
#include "node/peer/hello.h"

#include "tests/lib/unit.h"

static struct hello example(void)
{
    return (struct hello){
        .cluster_name = BYTES_LITERAL("cluster"),
        .bootstrap_hash = BYTES_LITERAL("genesis-16-bytes"),
        .cluster_id = BYTES_LITERAL("cluster-16-bytes"),
        .node_name = BYTES_LITERAL("n1"),
        .node_id = BYTES_LITERAL("node-id-16-bytes"),
        .nonce = BYTES_LITERAL("a-nonce-16-bytes"),
        .advertise = {BYTES_LITERAL("a:1"), BYTES_LITERAL("b:2"), BYTES_LITERAL("[::1]:3")},
        .boot = 7,
        .phase = 2,
        .store_epoch = 3,
        .run_id = UINT64_MAX,
        .durable = 100,
    };
}

/* Return whether the encoding of `hello`, less `cut` bytes, is accepted. An accepted body must
 * encode to the same bytes again. */
static bool is_accepted(struct hello hello, size_t cut)
{
    struct buf body, again;
    struct arena arena;
    struct hello decoded;

    arena_init(&arena, 4096);
    buf_init(&body, SIZE_MAX);
    buf_init(&again, SIZE_MAX);
    hello_encode(&hello, &body);
    bool accepted = hello_decode((struct bytes){body.data, body.size - cut}, &arena, &decoded);
    if (accepted) {
        ck_assert(bytes_equal(decoded.advertise[ADDRESS_PEER], hello.advertise[ADDRESS_PEER]));
        ck_assert_uint_eq(decoded.run_id, hello.run_id);
        hello_encode(&decoded, &again);
        ck_assert(bytes_equal(buf_bytes(&body), buf_bytes(&again)));
    }
    buf_release(&body);
    buf_release(&again);
    arena_release(&arena);
    return accepted;
}

TEST(a_complete_body_is_accepted_and_a_truncated_one_is_not)
{
    ck_assert(is_accepted(example(), 0));
    for (size_t cut = 1; cut < 100; cut++) {
        ck_assert(!is_accepted(example(), cut));
    }
}

TEST(the_cluster_id_is_empty_or_has_16_bytes)
{
    struct hello hello = example();

    hello.cluster_id.size = 0;
    ck_assert(is_accepted(hello, 0));
    hello.cluster_id.size = 15;
    ck_assert(!is_accepted(hello, 0));
}

TEST(a_store_epoch_that_cannot_be_raised_is_rejected)
{
    struct hello hello = example();

    hello.store_epoch = UINT32_MAX;
    ck_assert(!is_accepted(hello, 0));
}

TEST(texts_that_are_unsafe_to_display_are_rejected)
{
    struct hello hello = example();

    hello.node_name = BYTES_LITERAL("n1\nforged line");
    ck_assert(!is_accepted(hello, 0));
    hello = example();
    hello.advertise[ADDRESS_CLUSTER] = BYTES_LITERAL("<script>:1");
    ck_assert(!is_accepted(hello, 0));
}

UNIT_MAIN(a_complete_body_is_accepted_and_a_truncated_one_is_not,
          the_cluster_id_is_empty_or_has_16_bytes, a_store_epoch_that_cannot_be_raised_is_rejected,
          texts_that_are_unsafe_to_display_are_rejected)

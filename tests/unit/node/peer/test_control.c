/* tests/unit/node/peer/test_control.c - the limits and checks of the table of control messages. */
#include "node/peer/control.h"

#include "tests/lib/unit.h"

static struct bytes advertise[ADDRESSES_COUNT];

static struct control_hello example(void)
{
    advertise[ADDRESS_PEER] = BYTES_LITERAL("[::1]:3");
    return (struct control_hello){
        .cluster_name = BYTES_LITERAL("cluster"),
        .bootstrap_hash = BYTES_LITERAL("genesis-16-bytes"),
        .cluster_id = BYTES_LITERAL("cluster-16-bytes"),
        .node_name = BYTES_LITERAL("n1"),
        .node_id = BYTES_LITERAL("node-id-16-bytes"),
        .nonce = BYTES_LITERAL("a-nonce-16-bytes"),
        .advertise = advertise,
        .advertise_count = ADDRESSES_COUNT,
    };
}

static bool accepts(struct control control)
{
    struct control decoded = {.type = control.type};
    struct arena arena;
    struct buf body;

    arena_init(&arena, 4096);
    buf_init(&body, SIZE_MAX);
    control_encode(&control, &body);
    bool accepted = control_decode(buf_bytes(&body), &arena, &decoded);
    buf_release(&body);
    arena_release(&arena);
    return accepted;
}

static bool is_accepted(struct control_hello hello)
{
    return accepts((struct control){.type = WIRE_HELLO, .hello = hello});
}

static bool accepts_paxos(struct paxos_message message)
{
    return accepts((struct control){.type = WIRE_PAXOS, .paxos = message});
}

TEST(a_hello_has_its_ids_and_addresses)
{
    struct control_hello hellos[4] = {example(), example(), example(), example()};

    ck_assert(is_accepted(example()));
    hellos[0].bootstrap_hash.size--;
    hellos[1].node_id.size = 0;
    hellos[2].nonce.size--;
    hellos[3].advertise_count = ADDRESS_PEER;
    for (size_t i = 0; i < ARRAY_COUNT(hellos); i++) {
        ck_assert(!is_accepted(hellos[i]));
    }
}

TEST(a_step_of_paxos_has_a_kind_and_a_ballot_and_a_proposal_has_a_value)
{
    ck_assert(accepts_paxos((struct paxos_message){.kind = PAXOS_PREPARE, .ballot.round = 1}));
    ck_assert(!accepts_paxos((struct paxos_message){.kind = PAXOS_PREPARE}));
    ck_assert(!accepts_paxos((struct paxos_message){.ballot.round = 1}));
    ck_assert(!accepts_paxos((struct paxos_message){.kind = PAXOS_END, .ballot.round = 1}));
    ck_assert(!accepts_paxos((struct paxos_message){.kind = PAXOS_ACCEPT, .ballot.round = 1}));
}

TEST(a_pattern_is_no_channel)
{
    for (enum channel_kind kind = 0; kind <= CHANNEL_KINDS_COUNT; kind++) {
        bool is_channel = kind == CHANNEL_NAME || kind == CHANNEL_SHARD;
        ck_assert(accepts((struct control){.type = WIRE_PUBLISH, .publish.kind = kind}) ==
                  is_channel);
        ck_assert(accepts((struct control){.type = WIRE_PUBLISH_CHUNK,
                                           .publish_chunk.kind = kind}) == is_channel);
    }
}

TEST(the_cluster_id_is_empty_or_has_16_bytes)
{
    struct control_hello hello = example();

    hello.cluster_id.size = 0;
    ck_assert(is_accepted(hello));
    hello.cluster_id.size = 15;
    ck_assert(!is_accepted(hello));
}

TEST(a_store_epoch_that_cannot_be_raised_is_rejected)
{
    struct control_hello hello = example();

    hello.store_epoch = UINT32_MAX;
    ck_assert(!is_accepted(hello));
}

TEST(texts_that_are_unsafe_to_display_are_rejected)
{
    struct control_hello hello = example();

    hello.node_name = BYTES_LITERAL("n1\nforged line");
    ck_assert(!is_accepted(hello));
    hello = example();
    advertise[ADDRESS_CLUSTER] = BYTES_LITERAL("<script>:1");
    ck_assert(!is_accepted(hello));
}

UNIT_MAIN(a_hello_has_its_ids_and_addresses,
          a_step_of_paxos_has_a_kind_and_a_ballot_and_a_proposal_has_a_value,
          a_pattern_is_no_channel, the_cluster_id_is_empty_or_has_16_bytes,
          a_store_epoch_that_cannot_be_raised_is_rejected,
          texts_that_are_unsafe_to_display_are_rejected)

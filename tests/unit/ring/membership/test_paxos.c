/* tests/unit/ring/membership/test_paxos.c - one value is chosen despite lost and duplicate messages
 * and restarts. */
#include "ring/membership/paxos.h"

#include "base/prng.h"
#include "tests/lib/unit.h"

#include <string.h>

enum { VOTERS = 3, PROPOSERS = 3, LETTERS_MAX = 4096 };

/* A message in flight to a voter or to a proposer. */
struct packet {
    struct paxos_message message;
    unsigned voter, proposer;
    bool back;
    char value[8];
};

struct world {
    struct prng prng;
    struct voter voters[VOTERS];
    struct buf durable[VOTERS];
    struct proposal proposals[PROPOSERS];
    uint64_t lives;
    struct packet letters[LETTERS_MAX];
    unsigned letters_count;
    char chosen[8];
};

static void post(struct world *world, const struct paxos_message *message, unsigned voter,
                 unsigned proposer, bool back)
{
    if (world->letters_count < LETTERS_MAX) {
        struct packet *packet = &world->letters[world->letters_count++];
        *packet = (struct packet){*message, voter, proposer, back, ""};
        if (message->value.size > 0) {
            memcpy(packet->value, message->value.data, message->value.size);
        }
    }
}

static void ask(struct world *world, unsigned proposer, enum paxos_kind kind)
{
    const struct proposal *proposal = &world->proposals[proposer];
    struct paxos_message message = {
        .kind = kind, .number = proposal->number, .ballot = proposal->ballot};

    if (kind == PAXOS_ACCEPT) {
        message.value = buf_bytes(&proposal->value);
    }
    for (unsigned i = 0; i < VOTERS; i++) {
        post(world, &message, i, proposer, false);
    }
}

static void deliver(struct world *world, struct packet packet)
{
    packet.message.value = bytes_of(packet.value);
    if (!packet.back) {
        struct paxos_message answer;
        struct voter *voter = &world->voters[packet.voter];
        if (voter_on_message(voter, &packet.message, &answer)) {
            buf_clear(&world->durable[packet.voter]);
            voter_encode(voter, &world->durable[packet.voter]);
        }
        post(world, &answer, packet.voter, packet.proposer, true);
        return;
    }
    struct proposal *proposal = &world->proposals[packet.proposer];
    enum proposal_step step = proposal_on_answer(proposal, packet.voter, &packet.message);
    if (step == PROPOSAL_SEND_ACCEPT) {
        ask(world, packet.proposer, PAXOS_ACCEPT);
    } else if (step == PROPOSAL_CHOSEN) {
        char value[8] = "";
        memcpy(value, proposal->value.data, proposal->value.size);
        if (world->chosen[0] == '\0') {
            memcpy(world->chosen, value, sizeof(value));
        }
        ck_assert_str_eq(value, world->chosen);
    }
}

static void world_step(struct world *world)
{
    struct prng *prng = &world->prng;
    unsigned act = (unsigned)prng_below(prng, 100);

    if (act < 4 || world->letters_count == 0) {
        unsigned proposer = (unsigned)prng_below(prng, PROPOSERS);
        char value[8];
        snprintf(value, sizeof(value), "v%u", (unsigned)prng_below(prng, 1000));
        proposal_begin(&world->proposals[proposer], 2, 10 + proposer + 10 * world->lives, VOTERS,
                       bytes_of(value));
        ask(world, proposer, PAXOS_PREPARE);
    } else if (act < 6) { /* A voter restarts from its durable state. */
        unsigned voter = (unsigned)prng_below(prng, VOTERS);
        voter_release(&world->voters[voter]);
        voter_init(&world->voters[voter]);
        voter_begin(&world->voters[voter], 2);
        if (world->durable[voter].size > 0) {
            ck_assert_int_eq(voter_decode(&world->voters[voter], buf_bytes(&world->durable[voter])),
                             OK);
        }
    } else if (act < 7) { /* A proposer restarts without any state. */
        unsigned proposer = (unsigned)prng_below(prng, PROPOSERS);
        proposal_release(&world->proposals[proposer]);
        proposal_init(&world->proposals[proposer]);
        world->lives++;
    } else {
        unsigned at = (unsigned)prng_below(prng, world->letters_count);
        struct packet packet = world->letters[at];
        if (prng_below(prng, 10) != 0) {
            world->letters[at] = world->letters[--world->letters_count];
        }
        if (prng_below(prng, 10) != 0) {
            deliver(world, packet);
        }
    }
}

TEST(one_value_is_chosen_despite_loss_duplicates_and_restarts)
{
    unsigned decided = 0;
    struct world *world = mem_alloc_zero(1, sizeof(*world));

    for (uint64_t seed = 1; seed <= 3000; seed++) {
        prng_init(&world->prng, seed);
        world->letters_count = 0;
        world->chosen[0] = '\0';
        for (unsigned i = 0; i < VOTERS; i++) {
            voter_init(&world->voters[i]);
            voter_begin(&world->voters[i], 2);
            buf_init(&world->durable[i], SIZE_MAX);
            proposal_init(&world->proposals[i]);
        }
        for (unsigned i = 0; i < 200; i++) {
            world_step(world);
        }
        decided += world->chosen[0] != '\0';
        for (unsigned i = 0; i < VOTERS; i++) {
            voter_release(&world->voters[i]);
            buf_release(&world->durable[i]);
            proposal_release(&world->proposals[i]);
        }
    }
    ck_assert_uint_gt(decided, 1500);
    mem_free(world);
}

TEST(a_corrupt_voter_record_is_rejected)
{
    struct voter voter;

    voter_init(&voter);
    ck_assert_int_eq(voter_decode(&voter, BYTES_LITERAL("")), ERR_MALFORMED);
    ck_assert_int_eq(voter_decode(&voter, BYTES_LITERAL("\1too short")), ERR_MALFORMED);
    voter_release(&voter);
}

UNIT_MAIN(one_value_is_chosen_despite_loss_duplicates_and_restarts,
          a_corrupt_voter_record_is_rejected)

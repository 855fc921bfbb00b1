#include "tests/sim/check/consensus.h"

#include <string.h>

#include "base/prng.h"
#include "ring/membership/paxos.h"

enum { VOTERS_MAX = 5, PROPOSERS_MAX = 3, POST_MAX = 48, STEPS = 250, NUMBER = 2, ROUNDS = 8 };

/* A message in flight from a proposer to an acceptor, or back. */
struct packet {
    unsigned voter, proposer;
    struct paxos_message message;
    uint8_t value; /* 0 if the message has no value. */
};

struct votes {
    struct prng prng;
    unsigned voters_count, proposers_count, post_count;
    struct voter voters[VOTERS_MAX];
    struct proposal proposals[PROPOSERS_MAX];
    uint64_t run_ids[PROPOSERS_MAX];
    struct packet post[POST_MAX];
    uint8_t values, chosen; /* Number of proposed values; the chosen value, or 0. */
    bool disagree;
};

static void post(struct votes *votes, unsigned voter, unsigned proposer,
                 const struct paxos_message *message)
{
    unsigned at = votes->post_count < POST_MAX ? votes->post_count++
                                               : (unsigned)prng_below(&votes->prng, POST_MAX);

    votes->post[at] = (struct packet){voter, proposer, *message, 0};
    if (message->value.size > 0) {
        votes->post[at].value = message->value.data[0];
    }
}

static void ask(struct votes *votes, unsigned proposer, enum paxos_kind kind)
{
    const struct proposal *proposal = &votes->proposals[proposer];
    struct paxos_message message = {
        .kind = kind, .number = NUMBER, .ballot = proposal->ballot, .value = {NULL, 0}};

    if (kind == PAXOS_ACCEPT) {
        message.value = buf_bytes(&proposal->value);
    }
    for (unsigned i = 0; i < votes->voters_count; i++) {
        post(votes, i, proposer, &message);
    }
}

static void propose(struct votes *votes, unsigned proposer)
{
    const uint8_t value = ++votes->values;

    if (prng_chance(&votes->prng, 4)) { /* Restart the proposer. */
        proposal_release(&votes->proposals[proposer]);
        proposal_init(&votes->proposals[proposer]);
        votes->run_ids[proposer] = prng_next(&votes->prng);
    }
    proposal_begin(&votes->proposals[proposer], NUMBER, votes->run_ids[proposer],
                   votes->voters_count, (struct bytes){&value, 1});
    ask(votes, proposer, PAXOS_PREPARE);
}

/* Deliver a request to an acceptor. Its state is durable before it replies, as in
 * node/cluster/paxos.c. */
static void on_question(struct votes *votes, const struct packet *packet)
{
    struct paxos_message answer;
    struct buf record;

    (void)voter_on_message(&votes->voters[packet->voter], &packet->message, &answer);
    post(votes, packet->voter, packet->proposer, &answer);
    if (prng_chance(&votes->prng, 8)) { /* Restart the acceptor. */
        buf_init(&record, 1024);
        voter_encode(&votes->voters[packet->voter], &record);
        enum err err = voter_decode(&votes->voters[packet->voter], buf_bytes(&record));
        ASSERT(err == OK);
        buf_release(&record);
    }
}

static void on_answer(struct votes *votes, const struct packet *packet)
{
    struct proposal *proposal = &votes->proposals[packet->proposer];
    enum proposal_step step = proposal_on_answer(proposal, packet->voter, &packet->message);

    if (step == PROPOSAL_SEND_ACCEPT) {
        ask(votes, packet->proposer, PAXOS_ACCEPT);
    } else if (step == PROPOSAL_CHOSEN) {
        uint8_t value = proposal->value.data[0];
        votes->disagree |= votes->chosen != 0 && votes->chosen != value;
        votes->chosen = value;
    }
}

static void deliver(struct votes *votes)
{
    unsigned at = (unsigned)prng_below(&votes->prng, votes->post_count);
    struct packet packet = votes->post[at];

    if (!prng_chance(&votes->prng, 8)) { /* Otherwise the message is delivered again later. */
        votes->post[at] = votes->post[--votes->post_count];
    }
    if (prng_chance(&votes->prng, 8)) {
        return; /* The message is lost. */
    }
    packet.message.value = (struct bytes){&packet.value, packet.value != 0};
    if (packet.message.kind == PAXOS_PREPARE || packet.message.kind == PAXOS_ACCEPT) {
        on_question(votes, &packet);
    } else {
        on_answer(votes, &packet);
    }
}

static bool one_agrees(uint64_t seed)
{
    struct votes votes = {.post_count = 0};

    prng_init(&votes.prng, seed ^ 0x564f544553ULL);
    votes.voters_count = 2 + (unsigned)prng_below(&votes.prng, VOTERS_MAX - 1);
    votes.proposers_count = 2 + (unsigned)prng_below(&votes.prng, PROPOSERS_MAX - 1);
    for (unsigned i = 0; i < votes.voters_count; i++) {
        voter_init(&votes.voters[i]);
        voter_begin(&votes.voters[i], NUMBER);
    }
    for (unsigned i = 0; i < votes.proposers_count; i++) {
        proposal_init(&votes.proposals[i]);
        votes.run_ids[i] = prng_next(&votes.prng);
    }
    for (unsigned step = 0; step < STEPS; step++) {
        if (votes.post_count == 0 || prng_chance(&votes.prng, 16)) {
            propose(&votes, (unsigned)prng_below(&votes.prng, votes.proposers_count));
        } else {
            deliver(&votes);
        }
    }
    for (unsigned i = 0; i < votes.voters_count; i++) {
        voter_release(&votes.voters[i]);
    }
    for (unsigned i = 0; i < votes.proposers_count; i++) {
        proposal_release(&votes.proposals[i]);
    }
    return !votes.disagree;
}

bool consensus_check(uint64_t seed)
{
    for (unsigned i = 0; i < ROUNDS; i++) {
        if (!one_agrees(seed * ROUNDS + i)) {
            return false;
        }
    }
    return true;
}

#include "ring/membership/paxos.h"

#include "base/mutant.h"

#include <string.h>

enum { VOTER_FORMAT = 1, VALUE_MAX = 64 * 1024 * 1024 };

/* Order two ballots. Return -1, 0 or 1. */
static int ballot_compare(struct ballot a, struct ballot b)
{
    if (a.round != b.round) {
        return a.round < b.round ? -1 : 1;
    }
    return a.run_id < b.run_id ? -1 : a.run_id > b.run_id;
}

/* -- The voter. */

void voter_init(struct voter *voter)
{
    *voter = (struct voter){0};
    buf_init(&voter->value, VALUE_MAX);
}

void voter_release(struct voter *voter)
{
    buf_release(&voter->value);
}

void voter_begin(struct voter *voter, uint64_t number)
{
    ASSERT(number > voter->number || voter->number == 0);
    voter->number = number;
    voter->promised = voter->accepted = (struct ballot){0};
    buf_clear_shrink(&voter->value, 0);
}

bool voter_on_message(struct voter *voter, const struct paxos_message *message,
                      struct paxos_message *answer)
{
    ASSERT(message->number == voter->number);
    ASSERT(message->kind == PAXOS_PREPARE || message->kind == PAXOS_ACCEPT);
    *answer = (struct paxos_message){.number = message->number, .ballot = message->ballot};
    int order = ballot_compare(message->ballot, voter->promised);
    if (order < 0 && !MUTANT(vote_any_ballot)) {
        answer->kind = PAXOS_PREEMPTED;
        answer->accepted = voter->promised;
        return false;
    }
    bool changed = order > 0;
    voter->promised = message->ballot;
    if (message->kind == PAXOS_PREPARE) {
        answer->kind = PAXOS_PROMISE;
        answer->accepted = voter->accepted;
        answer->value = buf_bytes(&voter->value);
        return changed;
    }
    answer->kind = PAXOS_ACCEPTED;
    if (ballot_compare(voter->accepted, message->ballot) != 0) {
        voter->accepted = message->ballot;
        buf_clear(&voter->value);
        buf_put_bytes(&voter->value, message->value);
        changed = true;
    }
    return changed;
}

void voter_encode(const struct voter *voter, struct buf *out)
{
    buf_put_u8(out, VOTER_FORMAT);
    buf_put_be64(out, voter->number);
    buf_put_be64(out, voter->promised.round);
    buf_put_be64(out, voter->promised.run_id);
    buf_put_be64(out, voter->accepted.round);
    buf_put_be64(out, voter->accepted.run_id);
    buf_put_bytes(out, buf_bytes(&voter->value));
}

enum err voter_decode(struct voter *voter, struct bytes bytes)
{
    struct reader in = reader_of(bytes);

    uint8_t format = reader_u8(&in);
    uint64_t number = reader_be64(&in);
    struct ballot promised, accepted;
    promised.round = reader_be64(&in);
    promised.run_id = reader_be64(&in);
    accepted.round = reader_be64(&in);
    accepted.run_id = reader_be64(&in);
    size_t size = reader_left(&in);
    if (in.failed || format != VOTER_FORMAT || size > VALUE_MAX ||
        (accepted.round == 0) != (size == 0)) {
        return ERR_MALFORMED;
    }
    voter->number = number;
    voter->promised = promised;
    voter->accepted = accepted;
    buf_clear(&voter->value);
    buf_put_bytes(&voter->value, reader_bytes(&in, size));
    return OK;
}

/* -- The proposer. */

void proposal_init(struct proposal *proposal)
{
    *proposal = (struct proposal){0};
    buf_init(&proposal->value, VALUE_MAX);
}

void proposal_release(struct proposal *proposal)
{
    buf_release(&proposal->value);
}

void proposal_begin(struct proposal *proposal, uint64_t number, uint64_t run_id,
                    unsigned voters_count, struct bytes value)
{
    ASSERT(voters_count > 0);
    ASSERT(voters_count <= PROPOSAL_VOTERS_MAX);
    ASSERT(value.size > 0);
    uint64_t round = number == proposal->number ? proposal->ballot.round + 1 : 1;
    proposal->number = number;
    proposal->ballot = (struct ballot){round, MUTANT(proposal_ballot_reused) ? 1 : run_id};
    proposal->best = (struct ballot){0};
    proposal->voters_count = voters_count;
    proposal->promises = proposal->votes = 0;
    proposal->asked = false;
    buf_clear(&proposal->value);
    buf_put_bytes(&proposal->value, value);
}

static bool is_majority(const struct proposal *proposal, uint32_t mask)
{
    unsigned votes = (unsigned)__builtin_popcount(mask);

    return 2 * votes > proposal->voters_count;
}

/* For example, n1 proposes the configuration X to the voters n1, n2 and n3, in round 5. Its own
 * promise reports nothing, but that of n2 reports that n2 has accepted Y in round 3. n3 may have
 * accepted Y too, which would have chosen it. So n1 gives up X, and asks the voters to accept Y in
 * round 5. Two acceptances then choose Y. */
enum proposal_step proposal_on_answer(struct proposal *proposal, unsigned voter,
                                      const struct paxos_message *answer)
{
    if (answer->number != proposal->number || proposal->number == 0 ||
        ballot_compare(answer->ballot, proposal->ballot) != 0) {
        return PROPOSAL_PENDING; /* The reply belongs to an earlier ballot. */
    }
    ASSERT(voter < proposal->voters_count);
    if (answer->kind == PAXOS_PREEMPTED) {
        /* The next attempt starts above the ballot that preempted this one. */
        proposal->ballot.round = MAX(proposal->ballot.round, answer->accepted.round);
        return PROPOSAL_PREEMPTED;
    }
    if (answer->kind == PAXOS_PROMISE && !proposal->asked) {
        if (answer->accepted.round > 0 && answer->value.size > 0 &&
            ballot_compare(answer->accepted, proposal->best) > 0 && !MUTANT(proposal_own_value)) {
            proposal->best = answer->accepted;
            buf_clear(&proposal->value);
            buf_put_bytes(&proposal->value, answer->value);
        }
        proposal->promises |= 1U << voter;
        ASSERT(proposal->votes == 0);
        proposal->asked = is_majority(proposal, proposal->promises);
        return proposal->asked ? PROPOSAL_SEND_ACCEPT : PROPOSAL_PENDING;
    }
    if (answer->kind == PAXOS_ACCEPTED && proposal->asked) {
        ASSERT(is_majority(proposal, proposal->promises));
        proposal->votes |= 1U << voter;
        return is_majority(proposal, proposal->votes) ? PROPOSAL_CHOSEN : PROPOSAL_PENDING;
    }
    return PROPOSAL_PENDING;
}

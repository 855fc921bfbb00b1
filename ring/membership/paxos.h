/* ring/membership/paxos.h - single-decree Paxos, which chooses each cluster configuration.
 *
 * The algorithm follows Lamport, "Paxos Made Simple" (2001), section 2. The mutants in
 * model/topology_model.py show why each rule is needed. A node runs one instance at a time, for the
 * successor of its current configuration. A voter is Lamport's acceptor.
 *
 *     proposer                 voter (stores `promised` and `accepted` durably)
 *     PREPARE(ballot) -------> promised = ballot; PROMISE(ballot, accepted value if any)
 *     picks the value with the highest accepted ballot, or else its own
 *     ACCEPT(ballot, value) -> accepted = (ballot, value); ACCEPTED(ballot)
 *     the value is chosen once a majority has accepted it
 *
 * Ballots are unique because they contain the proposer's run id. The caller decides which members
 * vote, and sends a reply only after the voter's state is durable. Pure. */
#pragma once

#include "base/bytes.h"

struct ballot {
    uint64_t round, run_id; /* Compared in this order. Round 0 means no ballot. */
};

enum paxos_kind {
    PAXOS_PREPARE = 1,
    PAXOS_PROMISE,
    PAXOS_ACCEPT,
    PAXOS_ACCEPTED,
    PAXOS_PREEMPTED, /* The voter has promised a higher ballot, given in `accepted`. */
    PAXOS_END,
};

struct paxos_message {
    enum paxos_kind kind;
    uint64_t number; /* The configuration being chosen. */
    struct ballot ballot, accepted;
    struct bytes value;
};

struct voter {
    uint64_t number; /* The configuration being chosen. */
    struct ballot promised, accepted;
    struct buf value; /* The accepted value. */
};

enum { PROPOSAL_VOTERS_MAX = 7 };

struct proposal {
    uint64_t number;            /* The configuration being chosen; 0 if idle. */
    struct ballot ballot, best; /* `best` is the highest accepted ballot in any promise. */
    struct buf value;           /* The proposer's value, until a promise carries an accepted one. */
    unsigned voters_count;
    uint32_t promises, votes; /* Bit i: voter i. */
    bool asked;               /* Phase 2 has begun. */
};

/* Initialise a voter with no instance. */
void voter_init(struct voter *voter);
/* Free the accepted value. */
void voter_release(struct voter *voter);
/* Start the instance for configuration `number`. Earlier instances are decided, so their state is
 * discarded. */
void voter_begin(struct voter *voter, uint64_t number);
/* Handle a PREPARE or ACCEPT for voter->number and fill in the reply, whose value is borrowed from
 * the voter. Return true if the state changed: it must be durable before the reply is sent. */
bool voter_on_message(struct voter *voter, const struct paxos_message *message,
                      struct paxos_message *answer);
/* Append the voter's durable state to `out`. */
void voter_encode(const struct voter *voter, struct buf *out);
/* Restore an initialised voter. Return ERR_MALFORMED, changing nothing, for invalid input. */
MUST_CHECK enum err voter_decode(struct voter *voter, struct bytes bytes);

/* Initialise an idle proposal. */
void proposal_init(struct proposal *proposal);
/* Free the proposal's value. */
void proposal_release(struct proposal *proposal);
/* Start phase 1 with a ballot above all ballots seen for `number`. `value` is copied and must not
 * be empty. The caller sends PREPARE to all voters. */
void proposal_begin(struct proposal *proposal, uint64_t number, uint64_t run_id,
                    unsigned voters_count, struct bytes value);

/* What the proposer must do after a reply. */
enum proposal_step {
    PROPOSAL_PENDING,
    PROPOSAL_SEND_ACCEPT, /* Send ACCEPT with proposal->value to all voters. */
    PROPOSAL_CHOSEN,      /* proposal->value is the chosen configuration. */
    PROPOSAL_PREEMPTED,   /* A higher ballot exists: retry after a delay. */
};
/* Handle a reply from the voter with index `voter`. Stale and duplicate replies are harmless. */
enum proposal_step proposal_on_answer(struct proposal *proposal, unsigned voter,
                                      const struct paxos_message *answer);

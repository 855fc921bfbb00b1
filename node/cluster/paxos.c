#include "node/cluster/paxos.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "keyspace/membership.h"
#include "quorum/record/tally.h"

#include <string.h>

enum {
    BALLOT_TIMEOUT_MS = 1000,
    PREEMPTED_BACKOFF_MS = 300, /* The maximum of the random delay after a higher ballot. */
};

static void on_message(struct paxos *paxos, uint16_t from, const struct paxos_message *message);

static uint64_t next_number(const struct paxos *paxos)
{
    return paxos->topology->latest.number + 1;
}

void paxos_init(struct paxos *paxos)
{
    ASSERT(paxos->topology->latest.number == 1);
    voter_init(&paxos->acceptor);
    proposal_init(&paxos->proposal);
    paxos_on_configuration(paxos);
}

void paxos_release(struct paxos *paxos)
{
    for (size_t i = 0; i < paxos->replies_count; i++) {
        buf_release(&paxos->replies[i].value);
    }
    voter_release(&paxos->acceptor);
    proposal_release(&paxos->proposal);
}

/* A vote for a feature level can still decide, at any later ballot. An older program would then
 * have to stop, so it does not start. */
static void check_vote(struct paxos *paxos)
{
    struct configuration accepted;

    if (configuration_decode(buf_bytes(&paxos->acceptor.value), &accepted) == OK) {
        (void)feature_levels_check(paxos->topology->levels, accepted.required_level);
        configuration_release(&accepted);
    }
}

void paxos_load(struct paxos *paxos, struct bytes record)
{
    struct voter stored;

    ASSERT(paxos->env->state == NODE_LOADING_META);
    voter_init(&stored);
    if (voter_decode(&stored, record) == OK && stored.number == next_number(paxos)) {
        voter_release(&paxos->acceptor);
        paxos->acceptor = stored;
        check_vote(paxos);
    } else {
        voter_release(&stored);
    }
}

void paxos_on_configuration(struct paxos *paxos)
{
    voter_begin(&paxos->acceptor, next_number(paxos));
    paxos_abandon(paxos);
    paxos->retry_at_ns = 0;
}

/* -- Messages. */

/* A message to this node is handled at once. A message to a disconnected member is dropped. */
static void send_to(struct paxos *paxos, uint16_t to, const struct paxos_message *message)
{
    struct connection *connection = paxos->links->peers[to].connection;

    ASSERT(to < paxos->members->count);
    if (to == paxos->members->self) {
        on_message(paxos, to, message);
    } else if (connection != NULL) {
        link_send_control(paxos->links, connection,
                          (struct control){.type = WIRE_PAXOS, .paxos = *message});
    }
}

/* -- The acceptor. */

/* Votes are synced in every mode, so a node that has lost only unsynced commits still has them. A
 * restored copy of a running node's directory looks the same, however. Such a node therefore votes
 * only if the others cannot record its store epoch, as after a power failure of the cluster. */
static bool may_vote(const struct paxos *paxos)
{
    const struct configuration *latest = &paxos->topology->latest;
    uint16_t voters[CONFIGURATION_VOTERS_MAX], self = paxos->members->self;
    unsigned count = configuration_voters(latest, voters);
    uint32_t trusted = 0;
    bool is_voter = false;

    for (unsigned i = 0; i < count; i++) {
        is_voter = is_voter || voters[i] == self;
        if (topology_trusts_voter(paxos->topology, voters[i])) {
            mask_add(&trusted, i);
        }
    }
    if (!is_voter || paxos->identity->phase != PHASE_SERVING || paxos->durability->rebuilding) {
        return false;
    }
    if (topology_trusts_voter(paxos->topology, self)) {
        return true;
    }
    return !tally_is_majority(count, trusted) && !MUTANT(power_loss_ends_votes) &&
           durability_lost_only_unsynced(paxos->durability, latest->members[self].epoch);
}

static void store_acceptor(struct paxos *paxos)
{
    struct buf record;

    buf_init(&record, SIZE_MAX);
    voter_encode(&paxos->acceptor, &record);
    node_env_put_meta(paxos->env, BYTES_LITERAL(PAXOS_RECORD), record.data, record.size);
    paxos->acceptor_sequence = keyspace_sequence(paxos->env->keyspace);
    ASSERT(paxos->acceptor_sequence > paxos->durability->durable);
    buf_release(&record);
}

static void on_request(struct paxos *paxos, uint16_t from, const struct paxos_message *message)
{
    struct connection *connection = paxos->links->peers[from].connection;
    struct paxos_message reply;

    if (message->number < next_number(paxos)) {
        if (connection != NULL) {
            topology_send(paxos->topology, connection); /* The instance is already decided. */
        }
        return;
    }
    if (message->number != next_number(paxos) || !may_vote(paxos)) {
        return;
    }
    ASSERT(paxos->acceptor.number == message->number);
    if (voter_on_message(&paxos->acceptor, message, &reply)) {
        store_acceptor(paxos);
    }
    if (paxos->replies_count < PAXOS_REPLIES_MAX) {
        struct paxos_reply *deferred = &paxos->replies[paxos->replies_count++];
        deferred->sequence = paxos->acceptor_sequence;
        deferred->to = from;
        deferred->message = reply;
        buf_init(&deferred->value, SIZE_MAX);
        buf_put_bytes(&deferred->value, reply.value);
    }
    paxos_on_durable(paxos, paxos->durability->durable);
}

void paxos_on_durable(struct paxos *paxos, uint64_t sequence)
{
    ASSERT(sequence <= paxos->durability->durable);
    while (paxos->replies_count > 0 && paxos->replies[0].sequence <= sequence) {
        struct paxos_reply first = paxos->replies[0];
        paxos->replies_count--;
        memmove(paxos->replies, paxos->replies + 1,
                paxos->replies_count * sizeof(paxos->replies[0]));
        first.message.value = buf_bytes(&first.value);
        send_to(paxos, first.to, &first.message);
        buf_release(&first.value);
    }
}

/* -- The proposer. */

static void send_to_voters(struct paxos *paxos, enum paxos_kind kind)
{
    const struct proposal *proposal = &paxos->proposal;
    struct paxos_message message = {
        .kind = kind, .number = proposal->number, .ballot = proposal->ballot};

    ASSERT(proposal->number == next_number(paxos));
    if (kind == PAXOS_ACCEPT) {
        /* This node's own vote may decide the instance, and free the value, during the loop. */
        message.value = arena_copy_bytes(&paxos->env->step, buf_bytes(&proposal->value));
    }
    for (unsigned i = 0; i < paxos->voters_count; i++) {
        send_to(paxos, paxos->voters[i], &message);
    }
}

void paxos_propose(struct paxos *paxos, const struct configuration *next)
{
    struct buf value;

    ASSERT(next->number == next_number(paxos));
    ASSERT(topology_is_effective(paxos->topology));
    paxos->voters_count = configuration_voters(&paxos->topology->latest, paxos->voters);
    if (paxos->voters_count == 0) {
        return;
    }
    buf_init(&value, SIZE_MAX);
    configuration_encode(next, &value);
    proposal_begin(&paxos->proposal, next->number, paxos->identity->run_id, paxos->voters_count,
                   buf_bytes(&value));
    buf_release(&value);
    paxos->retry_at_ns = node_env_after_ns(paxos->env, BALLOT_TIMEOUT_MS);
    send_to_voters(paxos, PAXOS_PREPARE);
}

void paxos_abandon(struct paxos *paxos)
{
    paxos->proposal.number = 0;
}

bool paxos_is_proposing(const struct paxos *paxos)
{
    return paxos->proposal.number != 0;
}

static void on_reply(struct paxos *paxos, uint16_t from, const struct paxos_message *message)
{
    struct node_env *env = paxos->env;
    unsigned voter = 0;

    while (voter < paxos->voters_count && paxos->voters[voter] != from) {
        voter++;
    }
    if (voter == paxos->voters_count || message->number != next_number(paxos)) {
        return;
    }
    enum proposal_step step = proposal_on_answer(&paxos->proposal, voter, message);
    if (step == PROPOSAL_SEND_ACCEPT) {
        send_to_voters(paxos, PAXOS_ACCEPT);
    } else if (step == PROPOSAL_PREEMPTED) {
        paxos->retry_at_ns =
            env->now.ns + prng_below(&env->prng, PREEMPTED_BACKOFF_MS * NS_PER_MS) + 1;
        node_env_mark(env, DIRTY_PROPOSAL);
    } else if (step == PROPOSAL_CHOSEN) {
        struct bytes value = arena_copy_bytes(&env->step, buf_bytes(&paxos->proposal.value));
        bool is_valid = topology_learn(paxos->topology, value);
        MAYBE(is_valid); /* The value may have come from a peer. */
    }
}

static void on_message(struct paxos *paxos, uint16_t from, const struct paxos_message *message)
{
    if (message->kind == PAXOS_PREPARE || message->kind == PAXOS_ACCEPT) {
        on_request(paxos, from, message);
    } else {
        on_reply(paxos, from, message);
    }
}

void paxos_on_frame(struct paxos *paxos, struct connection *connection,
                    const struct control *control)
{
    ASSERT(member_table_is_peer(paxos->members, connection->member));
    on_message(paxos, connection->member, &control->paxos);
}

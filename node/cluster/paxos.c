#include "node/cluster/paxos.h"

#include "base/pack.h"
#include "quorum/membership.h"

#include <string.h>

enum {
    BALLOT_TIMEOUT_MS = 1000,
    PREEMPTED_BACKOFF_MS = 300, /* The maximum of the random delay after a higher ballot. */
};

enum vote_field {
    VOTE_KIND = 1,
    VOTE_NUMBER,
    VOTE_ROUND,
    VOTE_RUN_ID,
    VOTE_ACCEPTED_ROUND,
    VOTE_ACCEPTED_RUN_ID,
    VOTE_VALUE,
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
        buf_release(&paxos->replies[i].body);
    }
    voter_release(&paxos->acceptor);
    proposal_release(&paxos->proposal);
}

void paxos_load(struct paxos *paxos, struct bytes record)
{
    struct voter stored;

    ASSERT(paxos->env->state == NODE_LOADING_META);
    voter_init(&stored);
    if (voter_decode(&stored, record) == OK && stored.number == next_number(paxos)) {
        voter_release(&paxos->acceptor);
        paxos->acceptor = stored;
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

static void encode(struct buf *body, const struct paxos_message *message)
{
    const uint64_t numbers[] = {(uint64_t)message->kind, message->number,
                                message->ballot.round,   message->ballot.run_id,
                                message->accepted.round, message->accepted.run_id};

    ASSERT(message->kind < PAXOS_END);
    pack_map(body, ARRAY_COUNT(numbers) + 1);
    for (unsigned i = 0; i < ARRAY_COUNT(numbers); i++) {
        pack_u64(body, VOTE_KIND + i);
        pack_u64(body, numbers[i]);
    }
    pack_u64(body, VOTE_VALUE);
    pack_bin(body, message->value);
}

static bool decode(struct paxos *paxos, struct bytes body, struct paxos_message *message)
{
    struct unpack in = unpack_of(body, &paxos->env->step);
    uint32_t fields = unpack_map(&in);
    uint64_t numbers[VOTE_VALUE] = {0};

    *message = (struct paxos_message){0};
    for (uint32_t i = 0; i < fields && !in.failed; i++) {
        uint64_t field = unpack_u64(&in);
        if (field >= VOTE_KIND && field < VOTE_VALUE) {
            numbers[field] = unpack_u64(&in);
        } else if (field == VOTE_VALUE) {
            message->value = unpack_bin(&in);
        } else {
            unpack_skip(&in);
        }
    }
    message->kind = (enum paxos_kind)numbers[VOTE_KIND];
    message->number = numbers[VOTE_NUMBER];
    message->ballot = (struct ballot){numbers[VOTE_ROUND], numbers[VOTE_RUN_ID]};
    message->accepted =
        (struct ballot){numbers[VOTE_ACCEPTED_ROUND], numbers[VOTE_ACCEPTED_RUN_ID]};
    return unpack_done(&in) && numbers[VOTE_KIND] >= PAXOS_PREPARE &&
           numbers[VOTE_KIND] < PAXOS_END && message->ballot.round > 0 &&
           (message->kind != PAXOS_ACCEPT || message->value.size > 0);
}

/* A message to this node is handled at once. A message to a disconnected member is dropped. */
static void send_to(struct paxos *paxos, uint16_t to, const struct paxos_message *message)
{
    struct connection *connection = paxos->links->peers[to].connection;
    struct buf body;

    ASSERT(to < paxos->members->count);
    if (to == paxos->members->self) {
        on_message(paxos, to, message);
    } else if (connection != NULL) {
        buf_init(&body, SIZE_MAX);
        encode(&body, message);
        link_send_frame(paxos->links, connection, WIRE_PAXOS, buf_bytes(&body));
        buf_release(&body);
    }
}

/* -- The acceptor. */

/* A node that has lost data may have forgotten its promises. It votes again only after a
 * configuration has recorded its new store epoch. */
static bool may_vote(const struct paxos *paxos)
{
    const struct configuration *latest = &paxos->topology->latest;
    uint16_t voters[CONFIGURATION_VOTERS_MAX], self = paxos->members->self;
    unsigned count = configuration_voters(latest, voters);
    bool is_voter = false;

    for (unsigned i = 0; i < count; i++) {
        is_voter = is_voter || voters[i] == self;
    }
    return is_voter && paxos->identity->phase == PHASE_SERVING && !paxos->durability->rebuilding &&
           latest->members[self].epoch == quorum_store_epoch(paxos->env->quorum, self);
}

static void store_acceptor(struct paxos *paxos)
{
    struct buf record;

    buf_init(&record, SIZE_MAX);
    voter_encode(&paxos->acceptor, &record);
    node_env_put_meta(paxos->env, BYTES_LITERAL(PAXOS_RECORD), record.data, record.size);
    paxos->acceptor_sequence = quorum_sequence(paxos->env->quorum);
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
        buf_init(&deferred->body, SIZE_MAX);
        encode(&deferred->body, &reply);
    }
    paxos_on_durable(paxos, paxos->durability->durable);
}

void paxos_on_durable(struct paxos *paxos, uint64_t sequence)
{
    struct paxos_message reply;

    ASSERT(sequence <= paxos->durability->durable);
    while (paxos->replies_count > 0 && paxos->replies[0].sequence <= sequence) {
        struct paxos_reply first = paxos->replies[0];
        paxos->replies_count--;
        memmove(paxos->replies, paxos->replies + 1,
                paxos->replies_count * sizeof(paxos->replies[0]));
        if (decode(paxos, buf_bytes(&first.body), &reply)) {
            send_to(paxos, first.to, &reply);
        }
        buf_release(&first.body);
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
            env->now.ns + prng_below(&env->prng, PREEMPTED_BACKOFF_MS * 1000000ULL) + 1;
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

bool paxos_on_frame(struct paxos *paxos, uint16_t from, struct bytes body)
{
    struct paxos_message message;

    ASSERT(member_table_is_peer(paxos->members, from));
    if (!decode(paxos, body, &message)) {
        return false;
    }
    on_message(paxos, from, &message);
    return true;
}

/* node/cluster/paxos.c - having the next configuration chosen, and choosing it: ring/paxos.h on the
 * wire.
 *
 * The live member with the lowest index looks for the next step (ring/change.h) whenever something
 * has been reported, and so does whoever was asked for a change by a client. Two that do at once
 * disturb each other at worst. A voter's answer leaves when its record is durable. */
#include "node/env/state.h"

#include "base/pack.h"
#include "quorum/membership.h"

#include <string.h>

enum {
    VOTE_MS = 1000,  /* So long a ballot may take. */
    PASSED_MS = 300, /* Who was passed begins again within this. */
    DEAD_MS = 10000, /* Who is back within this hands over what it has. */
    ANSWERS_MAX = 64,
};

enum vote_field {
    VOTE_KIND = 1,
    VOTE_NUMBER,
    VOTE_ROUND,
    VOTE_LIFE,
    VOTE_ACCEPTED_ROUND,
    VOTE_ACCEPTED_LIFE,
    VOTE_VALUE,
};

static void vote_take(struct node *node, uint16_t from, const struct paxos_message *message);

static void put_vote(struct buf *body, const struct paxos_message *message)
{
    const uint64_t numbers[] = {(uint64_t)message->kind, message->number,
                                message->ballot.round,   message->ballot.run_id,
                                message->accepted.round, message->accepted.run_id};

    pack_map(body, ARRAY_COUNT(numbers) + 1);
    for (unsigned i = 0; i < ARRAY_COUNT(numbers); i++) {
        pack_u64(body, VOTE_KIND + i);
        pack_u64(body, numbers[i]);
    }
    pack_u64(body, VOTE_VALUE);
    pack_bin(body, message->value);
}

static bool get_vote(struct node *node, struct bytes body, struct paxos_message *message)
{
    struct unpack in = unpack_of(body, &node->step);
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
    message->ballot = (struct ballot){numbers[VOTE_ROUND], numbers[VOTE_LIFE]};
    message->accepted = (struct ballot){numbers[VOTE_ACCEPTED_ROUND], numbers[VOTE_ACCEPTED_LIFE]};
    return unpack_done(&in) && numbers[VOTE_KIND] >= PAXOS_PREPARE &&
           numbers[VOTE_KIND] < PAXOS_END && message->ballot.round > 0 &&
           (message->kind != PAXOS_ACCEPT || message->value.size > 0);
}

static void vote_send(struct node *node, uint16_t to, const struct paxos_message *message)
{
    struct connection *connection = node->members[to].connection;
    struct buf body;

    if (to == node->self) {
        vote_take(node, node->self, message);
        return;
    }
    if (connection != NULL) {
        buf_init(&body, SIZE_MAX);
        put_vote(&body, message);
        peers_send_frame(node, connection, WIRE_VOTE, buf_bytes(&body));
        buf_release(&body);
    }
}

/* -- The voter. */

/* Named by the configuration with the store epoch that it has, and whole. */
static bool may_vote(const struct node *node)
{
    const struct configuration *known = &node->topology.known;
    uint16_t voters[CONFIGURATION_VOTERS_MAX];
    unsigned count = configuration_voters(known, voters);
    bool named = false;

    for (unsigned i = 0; i < count; i++) {
        named = named || voters[i] == node->self;
    }
    return named && node->phase == PHASE_SERVING && !node->memory.rebuilding &&
           known->members[node->self].epoch == quorum_store_epoch(node->quorum, node->self);
}

static void answer_later(struct node *node, uint16_t to, const struct paxos_message *answer)
{
    struct topology *topology = &node->topology;

    if (topology->answers_count == ANSWERS_MAX) {
        return; /* Proposers ask again. */
    }
    if (topology->answers == NULL) {
        topology->answers = mem_alloc_zero(ANSWERS_MAX, sizeof(topology->answers[0]));
    }
    struct vote_answer *later = &topology->answers[topology->answers_count++];
    later->sequence = topology->vote_sequence;
    later->to = to;
    buf_init(&later->body, SIZE_MAX);
    put_vote(&later->body, answer);
}

static void on_question(struct node *node, uint16_t from, const struct paxos_message *message)
{
    struct topology *topology = &node->topology;
    struct paxos_message answer;
    struct buf record;

    if (message->number <= topology->known.number) {
        if (node->members[from].connection != NULL) {
            topology_tell(node, node->members[from].connection); /* It is decided. */
        }
        return;
    }
    if (message->number != topology->known.number + 1 || !may_vote(node)) {
        return;
    }
    if (voter_on_message(&topology->voter, message, &answer)) {
        buf_init(&record, SIZE_MAX);
        voter_encode(&topology->voter, &record);
        struct bytes value = buf_bytes(&record);
        quorum_put_meta(node->quorum, BYTES_LITERAL("ballot"), &value);
        topology->vote_sequence = quorum_sequence(node->quorum);
        buf_release(&record);
    }
    answer_later(node, from, &answer);
    vote_on_durable(node, node->memory.durable);
}

void vote_on_durable(struct node *node, uint64_t sequence)
{
    struct topology *topology = &node->topology;
    struct paxos_message answer;

    while (topology->answers_count > 0 && topology->answers[0].sequence <= sequence) {
        struct vote_answer first = topology->answers[0];
        topology->answers_count--;
        memmove(topology->answers, topology->answers + 1,
                topology->answers_count * sizeof(topology->answers[0]));
        if (get_vote(node, buf_bytes(&first.body), &answer)) {
            vote_send(node, first.to, &answer);
        }
        buf_release(&first.body);
    }
}

/* -- The proposer. */

static void ask_voters(struct node *node, enum paxos_kind kind)
{
    struct topology *topology = &node->topology;
    const struct proposal *proposal = &topology->proposal;
    struct bytes value = {NULL, 0};

    if (kind == PAXOS_ACCEPT) { /* It may be chosen, and so gone, while we still ask. */
        value = arena_copy_bytes(&node->step, buf_bytes(&proposal->value));
    }
    const struct paxos_message message = {
        .kind = kind, .number = proposal->number, .ballot = proposal->ballot, .value = value};
    for (unsigned i = 0; i < topology->voters_count; i++) {
        vote_send(node, topology->voters[i], &message);
    }
}

static void begin_again_within(struct node *node, uint64_t ms)
{
    node->topology.propose_at_ns = node->now.ns + prng_below(&node->prng, ms * 1000000) + 1;
    node->topology.look = true;
}

static void on_answer(struct node *node, uint16_t from, const struct paxos_message *message)
{
    struct topology *topology = &node->topology;
    struct proposal *proposal = &topology->proposal;

    for (unsigned i = 0; i < topology->voters_count; i++) {
        if (topology->voters[i] != from || message->number != topology->known.number + 1) {
            continue;
        }
        enum proposal_step step = proposal_on_answer(proposal, i, message);
        if (step == PROPOSAL_SEND_ACCEPT) {
            ask_voters(node, PAXOS_ACCEPT);
        } else if (step == PROPOSAL_PREEMPTED) {
            begin_again_within(node, PASSED_MS);
        } else if (step == PROPOSAL_CHOSEN) {
            struct bytes value = arena_copy_bytes(&node->step, buf_bytes(&proposal->value));
            bool learned = topology_learn(node, value);
            MAYBE(learned);
        }
        return;
    }
}

static void vote_take(struct node *node, uint16_t from, const struct paxos_message *message)
{
    if (message->kind == PAXOS_PREPARE || message->kind == PAXOS_ACCEPT) {
        on_question(node, from, message);
    } else {
        on_answer(node, from, message);
    }
}

void vote_load(struct node *node, struct bytes record)
{
    struct topology *topology = &node->topology;
    struct voter voter;

    voter_init(&voter);
    if (voter_decode(&voter, record) == OK && voter.number == topology->known.number + 1) {
        voter_release(&topology->voter);
        topology->voter = voter;
        return;
    }
    voter_release(&voter); /* What it voted on has been decided. */
}

bool vote_on_frame(struct node *node, struct connection *connection, struct bytes body)
{
    struct paxos_message message;

    if (!get_vote(node, body, &message)) {
        return false;
    }
    vote_take(node, connection->member, &message);
    return true;
}

/* -- What is to be proposed. */

static bool is_driver(const struct node *node)
{
    for (uint16_t i = 0; i < node->self; i++) {
        const struct node_member *member = &node->members[i];
        if (member->live && member->status == MEMBER_ACTIVE && !member->rebuilding) {
            return false;
        }
    }
    return true;
}

/* The initial members have the owners that they began with, and nobody has forgotten anything. */
static bool is_as_formed(const struct node *node, const struct change_request *wish,
                         const uint32_t *epochs)
{
    bool as_formed = node->topology.known.number == 1 && wish->kind == CHANGE_NONE;

    for (uint16_t i = 0; i < node->members_count; i++) {
        as_formed = as_formed && epochs[i] == 0;
    }
    return as_formed;
}

/* Not to be waited for, should it be replaced: that its word is missing decides nothing else. */
static bool is_dead(const struct node *node, uint16_t index)
{
    const struct node_member *member = &node->members[index];
    bool told =
        node->gossip == NULL || gossip_record(node->gossip, index)->rumor.state >= (int)RUMOR_DEAD;

    return index != node->self && !member->live && told &&
           node->now.ns - member->changed_ns >= (uint64_t)DEAD_MS * 1000000;
}

static bool replaced_is_dead(const struct node *node)
{
    for (uint16_t i = 0; i < node->members_count; i++) {
        if (node->members[i].status == MEMBER_LEAVING && is_dead(node, i) &&
            change_is_replaced(&node->topology.known, i)) {
            return true;
        }
    }
    return false;
}

static bool propose_next(struct node *node, const struct change_request *wish)
{
    struct topology *topology = &node->topology;
    bool *live = arena_alloc_zero(&node->step, node->members_count * sizeof(bool));
    uint32_t *epochs = arena_alloc_zero(&node->step, node->members_count * sizeof(uint32_t));
    bool *dead = arena_alloc_zero(&node->step, node->members_count * sizeof(bool));
    bool *full = arena_alloc_zero(&node->step, node->members_count * sizeof(bool));
    uint32_t *takes = arena_alloc_zero(&node->step, node->members_count * sizeof(uint32_t));
    struct configuration next;
    struct buf value;

    for (uint16_t i = 0; i < node->members_count; i++) {
        const struct node_member *member = &node->members[i];
        live[i] = i == node->self || (member->live && member->phase == PHASE_SERVING);
        epochs[i] = quorum_store_epoch(node->quorum, i);
        dead[i] = is_dead(node, i);
        full[i] = (i == node->self ? node->room : member->room) == DISK_SPACE_FULL;
    }
    struct generation_facts renewal;
    retire_facts(node, &renewal);
    if (is_as_formed(node, wish, epochs) && !renewal.long_vectors) {
        return false;
    }
    const struct change_facts facts = {node->members_count,  live,  epochs,
                                       topology->reports,    dead,  full,
                                       progress_moves(node), takes, renewal};
    share_takes(node, takes);
    topology_complete(node);
    if (!change_next(&topology->known, &facts, wish, &next)) {
        return false;
    }
    buf_init(&value, SIZE_MAX);
    configuration_encode(&next, &value);
    configuration_release(&next);
    topology->voters_count = configuration_voters(&topology->known, topology->voters);
    if (topology->voters_count > 0) {
        proposal_begin(&topology->proposal, topology->known.number + 1, node->memory.run_id,
                       topology->voters_count, buf_bytes(&value));
        topology->propose_at_ns = node->now.ns + (uint64_t)VOTE_MS * 1000000;
        ask_voters(node, PAXOS_PREPARE);
    }
    buf_release(&value);
    return true;
}

void vote_on_timer(struct node *node)
{
    struct topology *topology = &node->topology;
    const struct change_request none = {.kind = CHANGE_NONE};

    /* What was wished for all may have been granted elsewhere meanwhile, and taken back. */
    bool is_old =
        change_request_is_applied(&topology->known, &topology->wish) ||
        (topology->wish.kind > CHANGE_REMOVE && topology->wish_grants != topology->known.grants);
    if (is_old || node->now.ns >= topology->wish_until_ns) {
        topology->wish.kind = CHANGE_NONE;
    }
    bool wishes = topology->wish.kind != CHANGE_NONE;
    bool settled =
        topology->in_force == topology->known.number && topology->stored == topology->known.number;
    if (node->state != NODE_SERVING || node->memory.rebuilding || !settled ||
        node->now.ns < topology->propose_at_ns ||
        (!wishes && !topology->renews && !is_driver(node))) {
        return;
    }
    /* A ballot that got no majority in time is begun again, with what is known by now. */
    if (topology->look || wishes || topology->proposal.number != 0 || replaced_is_dead(node)) {
        topology->look = false;
        if (!propose_next(node, wishes ? &topology->wish : &none)) {
            topology->wish.kind = CHANGE_NONE;
            topology->proposal.number = 0;
        }
    }
}

/* txn/commit/protocol.c - constructs the modules of the commit protocol, and passes events to them.
 */
#include "txn/commit/protocol.h"

#include "quorum/env/env.h"
#include "quorum/round/round.h"
#include "quorum/vnode/layer.h"
#include "ring/membership/configuration.h"
#include "txn/commit/range_watch.h"

static bool on_stalled(void *context, const struct attempt_header *header, struct bytes encoded,
                       enum txn_verdict outcome)
{
    struct txn_protocol *protocol = context;

    return txn_decisions_on_stalled(&protocol->decisions, header, encoded, outcome);
}

static void on_outdated(void *protocol, struct bytes key, uint16_t coordinator)
{
    txn_read_repair(protocol, key, coordinator);
}

void txn_protocol_init(struct txn_protocol *protocol, struct rounds *rounds,
                       struct coordinator *coordinator)
{
    struct vnode_layer *layer = rounds->layer;

    *protocol = (struct txn_protocol){
        .env = layer->env,
        .vnodes = &layer->vnodes,
        .rounds = rounds,
        .coordinator = coordinator,
        .voter_positions = mem_alloc_zero(CONFIGURATION_MEMBERS_MAX, sizeof(uint16_t)),
        .group_positions = mem_alloc_zero(layer->env->options.partitions_count, sizeof(uint16_t))};
    list_init(&protocol->commits);
    buf_init(&protocol->scratch, SIZE_MAX);
    txn_absences_init(&protocol->absences, &layer->vnodes);
    txn_voter_init(&protocol->voter, rounds->fence, &protocol->absences, layer,
                   (struct txn_voter_hooks){on_stalled, on_outdated, protocol});
    txn_decisions_init(&protocol->decisions, layer->env, &protocol->voter);
}

void txn_protocol_release(struct txn_protocol *protocol)
{
    txn_commit_release(protocol);
    txn_reads_release(protocol);
    range_watches_release(protocol);
    txn_decisions_release(&protocol->decisions);
    txn_voter_release(&protocol->voter);
    txn_absences_release(&protocol->absences);
    buf_release(&protocol->scratch);
    mem_free(protocol->voter_positions);
    mem_free(protocol->group_positions);
}

void txn_protocol_serve(struct txn_protocol *protocol)
{
    txn_absences_serve(&protocol->absences);
    txn_voter_serve(&protocol->voter);
}

void txn_protocol_on_message(struct txn_protocol *protocol, uint16_t from,
                             const struct message *message)
{
    if (txn_decisions_on_message(&protocol->decisions, from, message)) {
        txn_voter_on_message(&protocol->voter, from, message);
    }
}

void txn_protocol_on_vote(struct txn_protocol *protocol, uint16_t from,
                          const struct message *message)
{
    member_on_response(protocol->env, from, LATENCY_ACK, message->request);
    member_on_response(protocol->env, from, LATENCY_READ, message->request);
    (void)pending_on_response(protocol->env, from, message);
}

bool txn_protocol_is_idle(const struct txn_protocol *protocol)
{
    return list_empty(&protocol->commits) && protocol->reads_count == 0 &&
           protocol->services_count == 0;
}

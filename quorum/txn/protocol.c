/* quorum/txn/protocol.c - constructs the modules of the commit protocol, and passes events to them.
 */
#include "quorum/txn/protocol.h"

#include "quorum/env/env.h"
#include "quorum/vnode/layer.h"

void txn_protocol_init(struct txn_protocol *protocol, struct rounds *rounds)
{
    struct vnode_layer *layer = rounds->layer;

    protocol->env = layer->env;
    txn_watches_init(&protocol->watches, &layer->vnodes);
    txn_absences_init(&protocol->absences, &layer->vnodes);
    txn_ops_init(&protocol->ops, rounds);
    txn_calls_init(&protocol->calls, &layer->vnodes,
                   (struct txn_server){txn_participant_serve, &protocol->participant});
    txn_decisions_init(&protocol->decisions, &protocol->ops, &protocol->watches, &protocol->calls);
    protocol->participant = (struct txn_participant){
        .env = layer->env,
        .ops = &protocol->ops,
        .watches = &protocol->watches,
        .absences = &protocol->absences,
        .calls = &protocol->calls,
        .decisions = &protocol->decisions,
    };
    txn_recovery_init(&protocol->recovery, &protocol->ops, &protocol->calls);
}

void txn_protocol_release(struct txn_protocol *protocol)
{
    txn_calls_release(&protocol->calls);
    txn_recovery_release(&protocol->recovery);
    txn_decisions_release(&protocol->decisions);
    txn_ops_release(&protocol->ops);
    txn_absences_release(&protocol->absences);
    txn_watches_release(&protocol->watches);
}

bool txn_protocol_is_idle(const struct txn_protocol *protocol)
{
    return protocol->attempts_count == 0 && protocol->ops.count == 0;
}

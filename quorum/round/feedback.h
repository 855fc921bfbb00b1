/* quorum/round/feedback.h - what the responses to rounds reveal about the members that send them.
 *
 * Later rounds choose their replicas by this knowledge. For example, n1 asks n2 and then hedges to
 * n3, which completes the round. The late response of n2 finds no round, but still shows that n2 is
 * slow, so n1 asks n3 first next time (env/snitch.h). */
#pragma once

#include "quorum/vnode/layer.h"

/* Learn the latency and the condition of member `from` from a read response, an acknowledgement or
 * a refusal, whose round may have ended. The caller then passes it to pending_on_response. */
void feedback_observe(struct vnode_layer *layer, uint16_t from, const struct message *message);

/* quorum/env/relay.h - carries messages between two members through a third one.
 *
 * Only a replica coordinates a plain operation, so a node that is no replica of the key forwards
 * it. That node may reach a quorum although no replica does. For example, the replicas are n2, n3
 * and n4, n2 is dead, and the link between n3 and n4 is cut. n1 forwards a GET to n3, and reports
 * that it reaches n4. n3 then uses n1 as the *relay*:
 *
 *     n1 --FORWARD--> n3 --RELAY(READ)--> n1 --RELAY(READ)--> n4
 *     n1 <--RESULT--- n3 <--RELAY(READ_RESPONSE)-- n1 <--RELAY(READ_RESPONSE)-- n4
 *
 * If n2 has left the locks of a transaction on n3 and n4, their recovery needs a relay too. No node
 * has asked for it, so each of its rounds tries another member.
 *
 * The relay keeps no state, and drops a message for a member that it does not reach. The way
 * through it is a network that may delay, repeat and lose messages, which model/quorum_model.py and
 * model/txn_model.py allow. The rules of transfer/store_epoch.h hold too. The relay passes each
 * epoch on as soon as it learns of it, and so before any later message. A relayed message carries
 * the epoch of its sender, in place of the announcement on their own connection.
 *
 * The sending functions are in send.h. */
#pragma once

#include "quorum/record/message.h"

struct env;

/* The receiver of relayed requests remembers the relays of at least so many. */
enum { RELAY_REQUESTS_MAX = 16384 };

/* Return the mask of the replicas of `partition` for which this node can be the relay. */
uint32_t relay_reachable_replicas(const struct env *env, uint16_t partition);
/* Return a responsive member that could be a relay. Successive values of `turn` go through all of
 * them. Return QUORUM_MEMBER_NONE if there is none. */
uint16_t relay_choose(const struct env *env, uint32_t turn);
/* Handle a MESSAGE_RELAY. Return true, and set `inner`, if it carries a message for this node that
 * must be handled as one from `message->relay.sender`. `inner` is valid during the current step.
 * Otherwise the message has been passed on, or dropped because it is invalid or outdated. */
MUST_CHECK bool relay_on_message(struct env *env, uint16_t from, const struct message *message,
                                 struct message *inner);

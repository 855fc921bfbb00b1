/* quorum/env/send.h - sends messages to other members. */
#pragma once

#include "quorum/record/message.h"

struct env;

/* Stamp `message` with our hybrid clock and its partition's epoch, and send it. The message is
 * borrowed. It is dropped if the member is not connected. The response to a request that has
 * arrived through a relay is also sent through that relay. */
void send_message(struct env *env, uint16_t member, struct message *message);
/* Tell `member`, which may be this node, that what its requests in `notice` wait for has made
 * progress (pending_on_transit). The notice is borrowed. */
void send_transit_notice(struct env *env, uint16_t member, struct message_in_transit notice);
/* Send `message`, which is borrowed, to `member` through the member `relay` (relay.h). */
void send_through_relay(struct env *env, uint16_t relay, uint16_t member,
                        const struct message *message);
/* Record that the request `id` of `member` has arrived through `relay`. */
void send_note_relay(struct env *env, uint16_t relay, uint16_t member, uint64_t id);
/* Tell the node that member `from` knows a newer epoch of `partition`, so that the node fetches
 * the configuration. */
void report_newer_epoch(struct env *env, uint16_t from, uint16_t partition, uint64_t epoch);
/* Reply to `message` that this node cannot serve it. */
void send_refusal(struct env *env, uint16_t to, const struct message *message,
                  enum refuse_reason reason);

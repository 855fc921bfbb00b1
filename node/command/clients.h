/* node/command/clients.h - all client connections of a node: streams of RESP in, replies in order
 * out.
 *
 * Sits between node.c, which owns time, peers and the quorum, and the commands. Pure. Every
 * function of `struct clients_io` may be called during any clients_* call; clients_on_op and its
 * siblings may be called by node.c during clients_io.start (an operation that ends at once). */
#pragma once

#include "node/env/view.h"

struct clients;

/* The process starts `now`. `options` is borrowed and may be changed by CONFIG SET. `seed` for hash
 * tables and cursors. */
struct clients *clients_new(struct options *options, const struct clients_io *io, struct now now,
                            uint64_t seed);
void clients_free(struct clients *clients);

/* The verbs of `ringfort` come from this address of the machine itself, where no client does that
 * did not choose to: when max-clients has been reached, a few places more are theirs. */
#define CLIENTS_OWN_ADDRESS "127.255.82.70"
enum { CLIENTS_OWN_MORE = 8 };

void clients_on_open(struct clients *clients, struct now now, uint64_t client,
                     enum listener_mode listener_mode, const char *address);
void clients_on_bytes(struct clients *clients, struct now now, uint64_t client, struct bytes bytes);
/* Replies that the client has not read: as EVENT_CLIENT_BLOCKED tells. */
void clients_on_blocked(struct clients *clients, struct now now, uint64_t client,
                        uint64_t unread_bytes);
/* It sends nothing more: what has come is answered, then it is closed. */
void clients_on_ended(struct clients *clients, struct now now, uint64_t client);
void clients_on_closed(struct clients *clients, struct now now, uint64_t client);
void clients_on_op(struct clients *clients, struct now now, uint64_t token,
                   const struct op_result *result);
void clients_on_piece(struct clients *clients, struct now now, uint64_t token, enum err err,
                      struct bytes piece);
void clients_on_listed(struct clients *clients, struct now now, uint64_t token,
                       const struct list_result *result);
void clients_on_counted(struct clients *clients, struct now now, uint64_t token,
                        const struct count_result *result);
void clients_on_stamped(struct clients *clients, struct now now, uint64_t token,
                        const struct stamp_result *result);
/* `counts`: of each name. */
void clients_on_listeners(struct clients *clients, struct now now, uint64_t token,
                          const uint64_t *counts);
/* How many clients of this node listen to a channel. */
uint64_t clients_listeners(const struct clients *clients, enum channel_kind kind,
                           struct bytes channel);
/* Something was published on another node. */
void clients_on_published(struct clients *clients, struct now now,
                          const struct publication *publication);
/* io.may_publish may have another answer now. */
void clients_on_room(struct clients *clients, struct now now);
/* What the notify-keyspace-events of the other nodes ask for: it is published here too. */
void clients_share_events(struct clients *clients, uint32_t events);
/* This node has seen that a stored key has no value any more. */
void clients_on_expired(struct clients *clients, struct now now, struct bytes key);
/* A page for tools; return its status, 200, 404 or 503 (metrics.c). */
unsigned clients_page(struct clients *clients, struct now now, struct bytes path, struct buf *out);
void clients_on_timer(struct clients *clients, struct now now);
/* A member is gone, or goes: cluster clients are told at once where its slots are now. */
void clients_look(struct clients *clients);
/* When clients_on_timer wants to be called; UINT64_MAX: never. */
uint64_t clients_deadline_ns(const struct clients *clients);
/* Orderly stop: begin no new commands; finish those in flight and, where the node `served`, those
 * that had come. */
void clients_drain(struct clients *clients, struct now now, bool served);
/* While a stop waits for clients of the cluster face: the others cannot be sent to another node,
 * and the sooner they see that this one is gone the less they send in vain. */
void clients_close_plain(struct clients *clients, struct now now);
/* No command is in flight and every reply has been sent. */
bool clients_idle(const struct clients *clients);
/* Since `since_ns` nothing has come from clients that go on at another node when they are told to.
 */
bool clients_gone_on(const struct clients *clients, uint64_t since_ns);

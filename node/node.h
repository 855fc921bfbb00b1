/* node/node.h - the whole server as one function: events in, effects out.
 *
 *     void node_step(struct node *, const struct event *, struct effects *);
 *
 * 1. Ownership: the event is borrowed for the call; effects are lent until the next one. Nothing is
 *    ever transferred.
 * 2. Order: disk requests of one partition keep their order, all else may run in any. What must
 * wait for a write is emitted only by the step that receives its event. A write is visible to later
 *    reads of its partition once its commit has been carried out, and revealed to others only when
 *    EVENT_DURABLE has covered it.
 * 3. Failure: a step cannot fail. Bad input is counted and dropped or answered; overload is an
 *    answer (-BUSY); a broken invariant aborts.
 *
 * Pure: no clock, socket, file, thread, global or random number. Time and the seed come with
 * events. The simulator drives this same function with encoded bytes. */
#pragma once

#include "node/config/options.h"
#include "node/env/event.h"

struct node;

/* Make a node that has not started. `options` is copied. Nothing happens before EVENT_START. */
struct node *node_new(const struct options *options);
/* Give the node a monotonic clock in ns, before its first event. The clock times commands and makes
 * long pipelines yield; the protocol never reads it. Without one, the time of events is used. */
void node_set_clock(struct node *node, uint64_t (*clock_ns)(void));
void node_free(struct node *node);
void node_step(struct node *node, const struct event *event, struct effects *effects);

/* As CONFIG SET has changed them; valid as long as the node. */
const struct options *node_options(const struct node *node);

/* For the simulator's checkers and for tests only: the shard's replicas, read-only. */
struct quorum;
const struct quorum *node_quorum(const struct node *node);
/* Whether this node takes part in gossip, and holds every member to be alive. */
bool node_hears_all(const struct node *node);

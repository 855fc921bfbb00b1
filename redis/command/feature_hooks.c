#include "redis/command/feature_hooks.h"

#include "redis/discovery/routing.h"
#include "redis/pubsub/keyspace_events.h"
#include "redis/pubsub/pubsub.h"
#include "redis/tracking/tracked_op.h"
#include "redis/tracking/tracking.h"

static void on_open(struct session *session)
{
    pubsub_attach(session);
    routing_attach(session);
}

static void on_reset(struct session *session)
{
    pubsub_unsubscribe_all(session);
    routing_set_pushes(session, false);
    tracking_disable(session);
}

static void on_close(struct session *session)
{
    pubsub_detach(session);
    routing_detach(session);
    tracking_detach(session);
}

static struct operation_notes on_operation(const struct call *call, struct op *op)
{
    struct operation_notes notes;

    notes.event = keyspace_events_begin(call, op);
    notes.tracked = tracked_op_begin(call, op);
    return notes;
}

static void on_operation_end(struct call *call, struct operation_notes notes,
                             const struct op_result *result)
{
    tracked_op_end(call, notes.tracked, result);
    keyspace_events_end(notes.event, call, result);
}

void feature_hooks_install(struct session_hooks *hooks)
{
    hooks->on_open = on_open;
    hooks->on_reset = on_reset;
    hooks->on_close = on_close;
    hooks->on_call = tracking_on_call;
    hooks->on_reply = tracking_on_reply;
    hooks->on_operation = on_operation;
    hooks->on_operation_end = on_operation_end;
    hooks->may_publish = pubsub_may_publish;
}

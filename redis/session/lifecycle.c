#include "redis/session/lifecycle.h"

#include "redis/session/admission.h"
#include "redis/session/call.h"
#include "redis/session/consistency.h"
#include "redis/session/key_order.h"
#include "redis/session/login.h"
#include "redis/session/multi_queue.h"
#include "redis/session/output.h"
#include "redis/session/pubsub.h"
#include "redis/session/routing.h"
#include "redis/session/session.h"

void lifecycle_open(struct clients *clients, uint64_t id, enum listener_mode listener_mode,
                    const char *address)
{
    const struct bytes full = BYTES_LITERAL("-" LOGIN_FULL_ERROR "\r\n");

    ASSERT(sessions_find(clients, id) == NULL);
    if (!login_has_slot(clients, address)) {
        clients->stats.connections_rejected++;
        clients->io.send(clients->io.context, id, full);
        clients->io.close(clients->io.context, id);
        return;
    }
    struct session *displaced = login_displaced(clients, address);
    if (displaced != NULL) {
        clients->stats.connections_rejected++;
        output_push(displaced, full);
        lifecycle_close(displaced);
    }
    struct session *session = session_new(clients, id, listener_mode, address);
    output_attach(session);
    login_attach(session);
    admission_attach(session);
    key_order_attach(session);
    pubsub_attach(session);
    routing_attach(session);
    clients->stats.connections++;
    clients->stats.clients_peak = MAX(clients->stats.clients_peak, sessions_count(clients));
}

void lifecycle_reset(struct session *session)
{
    session_reset(session);
    multi_queue_end(session);
    login_reset(session);
    pubsub_unsubscribe_all(session);
    routing_set_pushes(session, false);
    tracking_disable(session);
}

void lifecycle_close_after_replies(struct session *session)
{
    session->closing = true;
    if ((session->calls.count == 0 || session->wait.call != NULL) && !session->closed) {
        lifecycle_close(session);
    }
}

void lifecycle_close(struct session *session)
{
    const struct clients_io *io = &session->clients->io;

    ASSERT(!session->closed);
    output_flush_session(session);
    io->close(io->context, session->id);
    lifecycle_detach(session);
}

void lifecycle_detach(struct session *session)
{
    ASSERT(!session->closed);
    calls_detach(session);
    if (session->wait.call != NULL) {
        session->clients->hooks.on_blocked_close(session);
    }
    output_detach(session);
    admission_detach(session);
    login_detach(session);
    pubsub_unsubscribe_all(session);
    routing_detach(session);
    tracking_detach(session);
    session->closing = true;
    session_remove(session);
}

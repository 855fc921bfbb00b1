#include "redis/session/lifecycle.h"

#include "redis/acl/acl.h"
#include "redis/session/admission.h"
#include "redis/session/call.h"
#include "redis/session/consistency.h"
#include "redis/session/key_order.h"
#include "redis/session/login.h"
#include "redis/session/multi_queue.h"
#include "redis/session/output.h"
#include "redis/session/session.h"

static const struct cutoff NO_CUTOFF = {.at_ns = UINT64_MAX, .wants_replies = true};

static void refuse(struct session *session)
{
    if (!login_has_slot(session)) {
        login_note_full(session->clients);
    }
    session->clients->stats.connections_rejected++;
    output_push(session, BYTES_LITERAL("-" LOGIN_FULL_ERROR "\r\n"));
    lifecycle_close(session);
}

/* End the waits for a slot in which the client has sent no command. */
static void on_slot_timeout(void *context, struct timer *timer)
{
    struct clients *clients = context;
    struct session *session;

    while ((session = login_first_waiting(clients)) != NULL &&
           session->login.wait_until_ns <= clients->now.ns) {
        if (!login_admit(session)) {
            refuse(session);
        }
    }
    timer_set(clients->timers, timer, session != NULL ? session->login.wait_until_ns : UINT64_MAX);
}

void lifecycle_init(struct clients *clients)
{
    clients->slot_timeout = (struct timer){.fire = on_slot_timeout, .context = clients};
}

void lifecycle_open(struct clients *clients, uint64_t id, enum listener_mode listener_mode,
                    const char *address)
{
    ASSERT(sessions_find(clients, id) == NULL);
    struct session *displaced = login_displaced(clients);
    if (displaced != NULL) {
        refuse(displaced);
    }
    struct session *session = session_new(clients, id, listener_mode, address);
    session->cutoff = NO_CUTOFF;
    output_attach(session);
    login_attach(session);
    admission_attach(session);
    key_order_attach(session);
    clients->hooks.on_open(session);
    clients->stats.connections++;
    clients->stats.clients_peak = MAX(clients->stats.clients_peak, sessions_count(clients));
    if (!login_admit(session)) {
        timer_set_by(clients->timers, &clients->slot_timeout, session->login.wait_until_ns);
    }
}

void lifecycle_open_nested(struct session *session, struct clients *clients,
                           struct session_nested *nested, enum listener_mode listener_mode)
{
    session->clients = clients;
    session->nested = nested;
    session->cutoff = NO_CUTOFF;
    session->account = accounts_open(clients, acl_default(clients->acl));
    session->listener_mode = listener_mode;
    list_init(&session->calls.list);
    buf_init(&session->watches.keys, CLIENTS_BUF_SIZE_MAX);
    key_order_attach(session);
    multi_queue_begin(session);
    session->multi->running = true;
}

void lifecycle_reset(struct session *session)
{
    session_reset(session);
    multi_queue_end(session);
    login_reset(session);
    session->clients->hooks.on_reset(session);
}

void lifecycle_on_left(struct session *session, uint64_t left_ns, bool wants_replies)
{
    uint64_t at_ns = cutoff_after_ns(left_ns, session->clients->options->request_timeout_ms);

    session->cutoff.at_ns = MIN(session->cutoff.at_ns, at_ns);
    session->cutoff.wants_replies = session->cutoff.wants_replies && wants_replies;
    calls_on_cutoff(session, at_ns);
}

void lifecycle_on_gave_up(struct session *session)
{
    lifecycle_on_left(session, session->clients->now.ns, false /* wants_replies */);
    session->cutoff.at_ns = MIN(session->cutoff.at_ns, session->clients->now.ns);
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
    lifecycle_on_gave_up(session);
    calls_detach(session);
    if (session->wait.call != NULL) {
        session->clients->hooks.on_blocked_close(session);
    }
    output_detach(session);
    admission_detach(session);
    login_detach(session);
    session->clients->hooks.on_close(session);
    session->closing = true;
    session_remove(session);
}

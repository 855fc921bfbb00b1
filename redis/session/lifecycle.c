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

enum {
    /* A client that closes its socket after this much silence has probably timed out. */
    GIVE_UP_NS = NS_PER_SECOND,
    PROGRESS_CHECK_NS = 100 * NS_PER_MS,
};

static const struct cutoff NO_CUTOFF = {.at_ns = UINT64_MAX, .wants_replies = true};

static void on_departure_timer(void *context, struct timer *timer);

static void refuse(struct session *session)
{
    if (!login_has_slot(session, session->user)) {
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
    session->departure = (struct session_departure){
        .cutoff_ns = UINT64_MAX, .timer = {.fire = on_departure_timer, .context = session}};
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

/* Return true if the client has left, but its cut-off moves with the end of each command. */
static bool follows_progress(const struct session *session)
{
    return session->mode.reply_off && !session->departure.is_reset &&
           session->departure.cutoff_ns != UINT64_MAX && session->cutoff.at_ns == UINT64_MAX;
}

/* Give the session and its calls the cut-off that session->departure implies. */
static void apply_departure(struct session *session)
{
    struct clients *clients = session->clients;
    struct session_departure *departure = &session->departure;
    uint64_t now_ns = clients->now.ns;
    uint64_t wake_ns = UINT64_MAX;

    session->cutoff.wants_replies = !departure->is_reset && !departure->has_timed_out;
    if (follows_progress(session) && now_ns < departure->cutoff_ns) {
        session->cutoff.pending_ns = departure->cutoff_ns;
        wake_ns = MIN(departure->cutoff_ns, now_ns + PROGRESS_CHECK_NS);
    } else {
        session->cutoff.pending_ns = 0;
        session->cutoff.at_ns = MIN(session->cutoff.at_ns, departure->cutoff_ns);
    }
    if (departure->has_timed_out) {
        session->cutoff.at_ns = MIN(session->cutoff.at_ns, now_ns);
    }
    if (departure->is_reset) {
        wake_ns = session->cutoff.at_ns;
    }
    calls_on_cutoff(session);
    timer_set(clients->timers, &departure->timer, wake_ns);
}

static void count_progress(struct session *session)
{
    struct session_departure *departure = &session->departure;
    uint64_t finished_ns = session->calls.finished_ns;

    if (session->cutoff.pending_ns != 0 && finished_ns < departure->cutoff_ns) {
        uint32_t timeout_ms = session->clients->options->request_timeout_ms;
        departure->cutoff_ns = MAX(departure->cutoff_ns, cutoff_after_ns(finished_ns, timeout_ms));
    }
}

static void on_departure_timer(void *context, struct timer *timer)
{
    struct session *session = context;

    (void)timer;
    if (!session_is_abandoned(session)) {
        count_progress(session);
        apply_departure(session);
    } else if (session->closing) {
        lifecycle_close(session);
    } else {
        session_enqueue(session, SESSIONS_READY); /* pipeline.c drops the remaining requests. */
    }
}

void lifecycle_on_left(struct session *session, struct hang_up hang_up)
{
    struct session_departure *departure = &session->departure;
    uint64_t now_ns = session->clients->now.ns;
    uint64_t cutoff_ns = cutoff_after_ns(now_ns - MIN(hang_up.age_ns, now_ns),
                                         session->clients->options->request_timeout_ms);

    count_progress(session);
    departure->cutoff_ns = MIN(departure->cutoff_ns, cutoff_ns);
    departure->is_reset = departure->is_reset || hang_up.is_reset;
    if (hang_up.silent_ns >= GIVE_UP_NS && !session->mode.reply_off) {
        departure->has_timed_out = true;
    }
    apply_departure(session);
}

void lifecycle_on_reply_mode(struct session *session)
{
    if (session->departure.cutoff_ns == UINT64_MAX || session->nested != NULL ||
        cutoff_has_passed(&session->cutoff, session->clients->now.ns)) {
        return;
    }
    count_progress(session);
    session->cutoff.at_ns = UINT64_MAX;
    apply_departure(session);
}

void lifecycle_close_after_replies(struct session *session)
{
    session->closing = true;
    if ((session->calls.count == 0 || session->wait.call != NULL ||
         session_is_abandoned(session)) &&
        !session->closed) {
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
    lifecycle_on_left(session, (struct hang_up){.is_reset = true});
    timer_cancel(session->clients->timers, &session->departure.timer);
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

#include "redis/session/hold.h"

#include "redis/session/call.h"
#include "redis/session/invocation.h"
#include "redis/session/key_order.h"
#include "redis/session/session.h"

#include <string.h>

static const uint64_t STARTUP_NS = 5000000000; /* After this, commands fail with -LOADING. */
static const uint64_t RETRY_NS = 5000000;
static const uint64_t DRAIN_NS = 2500000000; /* After this, a stopping node starts no command. */

struct hold {
    uint64_t pause_until_ns; /* 0 if no pause is in effect. */
    struct timer pause_end;
    bool pause_all;
    struct timer retry; /* Set while a command waits for startup. */
    bool draining;
    uint64_t drain_started_ns;
    struct timer drain_end;
};

static bool has_drained(const struct clients *clients)
{
    return clients->hold->draining && clients->now.ns >= clients->hold->drain_started_ns + DRAIN_NS;
}

/* A session that still has to wait blocks again. A stopping node waits for a client that reads
 * slowly only until DRAIN_NS. */
static void wake_sessions(struct clients *clients)
{
    LIST_FOR (item, sessions_all(clients)) {
        struct session *session = CONTAINER_OF(item, struct session, link);
        bool may_send = session->backlog.unread_bytes == 0 || has_drained(clients);
        if (session->block == BLOCK_PAUSE || session->block == BLOCK_START ||
            key_order_first_runnable(session) != NULL || (may_send && calls_are_held(session))) {
            session_enqueue(session, SESSIONS_READY);
        }
    }
}

static void on_pause_end(void *context, struct timer *timer)
{
    (void)timer;
    hold_unpause(context);
}

static void on_retry(void *context, struct timer *timer)
{
    (void)timer;
    wake_sessions(context);
}

struct hold *hold_new(struct clients *clients)
{
    struct hold *hold = mem_alloc(sizeof(*hold));

    *hold = (struct hold){.pause_end = {.fire = on_pause_end, .context = clients},
                          .retry = {.fire = on_retry, .context = clients},
                          .drain_end = {.fire = on_retry, .context = clients}};
    return hold;
}

void hold_free(struct clients *clients)
{
    mem_free(clients->hold);
}

/* ---- CLIENT PAUSE ---- */

void hold_pause(struct clients *clients, uint64_t until_ns, bool all)
{
    struct hold *hold = clients->hold;

    hold->pause_all = all || (hold->pause_until_ns != 0 && hold->pause_all);
    hold->pause_until_ns = MAX(hold->pause_until_ns, until_ns);
    timer_set(clients->timers, &hold->pause_end, hold->pause_until_ns);
}

void hold_unpause(struct clients *clients)
{
    if (clients->hold->pause_until_ns != 0) {
        clients->hold->pause_until_ns = 0;
        timer_cancel(clients->timers, &clients->hold->pause_end);
        wake_sessions(clients);
    }
}

bool hold_pauses(const struct clients *clients, bool writes)
{
    return clients->hold->pause_until_ns != 0 && (clients->hold->pause_all || writes);
}

bool hold_is_paused(const struct clients *clients, const struct command *command)
{
    if (clients->hold->pause_until_ns == 0 || command->traits.admission.no_pause) {
        return false;
    }
    /* Scripts and PFCOUNT can change their keys without the flag "write". Only the executing node
     * reads a script's own flags, so every script that could write waits. */
    bool may_write = command->key_flags != NULL && strstr(command->key_flags, "RW") != NULL;
    return hold_pauses(clients, may_write || command->traits.access.publishes ||
                                    strstr(command->flags, "write") != NULL);
}

/* ---- Startup and shutdown ---- */

bool hold_is_starting(const struct clients *clients, const struct cluster_view *view)
{
    return !clients->hold->draining && (!view->rebuilding || view->users != USERS_CURRENT) &&
           !view->has_duplicate &&
           (clients->now.ns < clients->started_ns + STARTUP_NS || view->users == USERS_RESUMING);
}

void hold_drain(struct clients *clients, bool finish)
{
    struct hold *hold = clients->hold;

    finish = finish && hold->pause_until_ns == 0;
    LIST_FOR (item, sessions_all(clients)) {
        struct session *session = CONTAINER_OF(item, struct session, link);
        session->drain_end = finish ? session->input.received : 0;
    }
    hold->draining = true;
    hold->drain_started_ns = clients->now.ns;
    timer_set(clients->timers, &hold->drain_end, clients->now.ns + DRAIN_NS);
    hold->pause_until_ns = 0;
    wake_sessions(clients);
}

bool hold_is_draining(const struct clients *clients)
{
    return clients->hold->draining;
}

static bool arrived_before_drain(const struct session *session, const struct call *deferred)
{
    uint64_t start = deferred != NULL ? deferred->request_start : session->input.request_start;

    return start < session->drain_end;
}

/* A stopping node finishes the transactions that it executes, including their nested commands. */
static bool may_access_data(const struct invocation *in, const struct cluster_view *view)
{
    const struct clients *clients = in->clients;

    if (!clients->hold->draining) {
        return view->serving;
    }
    return in->session->nested != NULL ||
           (arrived_before_drain(in->session, in->call) && !has_drained(clients));
}

static bool refuse(struct invocation *in, const struct cluster_view *view)
{
    const char *reason = view->waiting != NULL ? view->waiting : "starting";

    reply_error_printf(&in->reply, "LOADING Ringfort is %s",
                       in->clients->hold->draining ? "stopping" : reason);
    return false;
}

static bool refuse_stale(struct invocation *in)
{
    reply_error(&in->reply, "LOADING Ringfort serves only its quorum databases on this node, until "
                            "half of the members have confirmed its users");
    return false;
}

/* Decide on a command at a node with USERS_STALE. Scripts and functions are in no database. */
static bool admits_with_stale_users(struct invocation *in)
{
    const struct command *command = in->command;
    bool uses_data = command_accesses_data(command) ||
                     (command->uses_cluster != NULL && command->uses_cluster(in));
    bool is_exempt = options_is_quorum_database(in->clients->options, in->session->database) &&
                     strcmp(command->group, "scripting") != 0;

    return (!command->traits.admission.needs_service && (!uses_data || is_exempt)) ||
           refuse_stale(in);
}

bool hold_admits_transaction(struct invocation *in)
{
    return clients_view(in->clients)->users != USERS_STALE || refuse_stale(in);
}

bool hold_admits_data(struct invocation *in)
{
    const struct cluster_view *view = clients_view(in->clients);

    if (may_access_data(in, view)) {
        in->must_hold = false;
        return view->users != USERS_STALE || admits_with_stale_users(in);
    }
    in->must_hold = in->call == NULL && !arrived_before_drain(in->session, NULL) &&
                    (in->clients->hold->draining || hold_is_starting(in->clients, view));
    return in->must_hold || refuse(in, view);
}

/* Decide on a command that accesses no data, at a node that is not serving. */
static bool admits_without_service(struct invocation *in, const struct cluster_view *view)
{
    const struct command *command = in->command;
    bool uses_cluster = command->uses_cluster != NULL && command->uses_cluster(in);
    bool has_users = users_allow_service(view->users);
    bool waits = !has_users || uses_cluster || command->traits.admission.needs_peers ||
                 command->traits.admission.password ||
                 (command->traits.admission.password_option && in->argc >= 5);
    bool lacks_only_users = view->users == USERS_UNCONFIRMED && !view->rebuilding &&
                            !view->has_duplicate && !in->clients->hold->draining;

    in->must_hold = waits && in->call == NULL && hold_is_starting(in->clients, view);
    bool is_refused = uses_cluster || command->traits.admission.needs_service ||
                      (command->traits.admission.changes_members && !lacks_only_users) ||
                      (command->traits.admission.needs_peers && !has_users);
    return in->must_hold || !is_refused || refuse(in, view);
}

bool hold_admits(struct invocation *in)
{
    if (command_accesses_data(in->command)) {
        return hold_admits_data(in);
    }
    const struct cluster_view *view = clients_view(in->clients);
    in->must_hold = false;
    if (!view->serving) {
        return admits_without_service(in, view);
    }
    return view->users != USERS_STALE || admits_with_stale_users(in);
}

void hold_schedule_retry(struct clients *clients)
{
    timer_set(clients->timers, &clients->hold->retry,
              clients->hold->draining ? UINT64_MAX : clients->now.ns + RETRY_NS);
}

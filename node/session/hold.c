/* node/session/hold.c - commands that come while a node starts or stops wait, without a word.
 *
 * A node is back within a second or two of its start, and listens before. What would be answered
 * with -LOADING then becomes an error of the application in most clients: few repeat it. So it
 * waits, as behind CLIENT PAUSE. A node that is stopping carries out what had come before, and
 * answers no new command: its connections are closed with the process, as redis-server's are, and
 * ioredis sends again what was not answered. */
#include "node/command/dispatch.h"

static const uint64_t START_NS = 5000000000; /* So long after its start; then in words. */
static const uint64_t LOOK_NS = 5000000;
static const uint64_t FINISH_NS = 2500000000; /* Then a stop begins nothing more. */

bool hold_is_starting(const struct clients *clients, const struct view *view)
{
    return !clients->draining && !view->rebuilding && !view->has_duplicate &&
           clients->now.ns < clients->started_ns + START_NS;
}

static bool had_come(const struct invocation *in)
{
    uint64_t begun = in->call != NULL ? in->call->begun : in->session->begun;

    return begun < in->session->finishes;
}

bool hold_finishes(const struct invocation *in)
{
    return had_come(in) && in->clients->now.ns < in->clients->drained_ns + FINISH_NS;
}

bool hold_applies(const struct invocation *in, const struct view *view)
{
    bool waited = in->call != NULL; /* For its key: it is answered now. */

    return !waited && !had_come(in) &&
           (in->clients->draining || hold_is_starting(in->clients, view));
}

void hold_begin(struct clients *clients)
{
    clients->held_at_ns = clients->draining ? 0 : clients->now.ns + LOOK_NS;
}

void hold_on_timer(struct clients *clients)
{
    if (clients->held_at_ns != 0 && clients->held_at_ns <= clients->now.ns) {
        clients->held_at_ns = 0; /* Who still has to wait begins to again. */
        sessions_go_on(clients);
    }
}

#include "node/command/dispatch.h"

/* Clients that are silent: for long, or for ever.
 *
 * Who has sent its last, as `printf 'GET k\r\n' | nc -N` does, still reads, and what it has sent is
 * carried out and answered. But a program that gives up waiting closes its connection, which looks
 * the same; were its commands begun all the same, a node with too much to do would work for nobody.
 * The one ends with its last command, the other a good while after it.
 *
 * CONFIG's `timeout`: a client that has been silent for that long is closed, as in Redis. Not one
 * that waits for a reply, for messages or for what MONITOR shows, or still reads a long reply.
 *
 * The clients are looked at when the next of them can fall due, not when each speaks: nothing of
 * this is on the path of a command. */

static const uint64_t SECOND_NS = 1000000000;

void session_end(struct session *session)
{
    bool gave_up = session->clients->now.ns - session->read_ns >= SECOND_NS;

    /* redis-server closes a paused client too. A delayed AUTH gives up its place in the queue. */
    if (gave_up || session->block == BLOCK_PAUSE || session->block == BLOCK_LOGIN) {
        lifecycle_close_after_replies(session);
        return;
    }
    session->ended = true;
    session_run(session, (struct bytes){NULL, 0});
}

static bool is_waiting(const struct session *session)
{
    return !list_empty(&session->calls) || session->block != BLOCK_NONE ||
           session->unread_bytes > 0 || session->monitor || pubsub_is_subscriber(session);
}

uint64_t idle_deadline_ns(const struct clients *clients)
{
    return clients->options->client_idle_s == 0 ? UINT64_MAX : clients->idle_at_ns;
}

void idle_on_timer(struct clients *clients)
{
    uint64_t now_ns = clients->now.ns;

    if (idle_deadline_ns(clients) > now_ns) {
        return;
    }
    uint64_t limit_ns = clients->options->client_idle_s * SECOND_NS;
    uint64_t next_ns = now_ns + limit_ns; /* Who comes from now on falls due later. */
    LIST_FOR_SAFE (item, after, &clients->all) {
        struct session *session = CONTAINER_OF(item, struct session, link);
        uint64_t due_ns = session->active_ns + limit_ns;
        if (due_ns > now_ns) {
            next_ns = MIN(next_ns, due_ns);
        } else if (!is_waiting(session)) {
            lifecycle_close_after_replies(session);
        }
    }
    clients->idle_at_ns = MAX(next_ns, now_ns + SECOND_NS / 10);
}

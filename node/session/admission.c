/* node/session/admission.c - a node with enough to do takes the commands of its connections in
 * turn.
 *
 * An operation's time runs from its begin. Were all begun that clients have sent, each would wait
 * for all the others, and many until their time is up: then a node works for nobody. So with enough
 * in flight connections wait, first come, first served, one command at a time. Those that have sent
 * one command, those with more behind it and those with a long one are three queues, and are served
 * by turns: who asks for little does not wait for those who ask for much. What needs no operation,
 * as PING, never waits.
 *
 * How many are enough is found as TCP finds its rate: half as many once an operation has run out of
 * time; more again, up to `admitted-requests-max`, while they end within half of it and somebody
 * waits. That they take long says nothing by itself: members may be far away, and a sync of the
 * disk serves all that wait for it. Who has not needed many for a while begins with few (RFC 7661).
 *
 * Long commands are counted by their bytes: 80 SETs of 100 KB at once took a busy node longer than
 * a second.
 *
 *     command_execute -> session_has_turn: no -> queued ... an operation ends -> session_next_turn
 */
#include "node/command/dispatch.h"

enum {
    RUNNING_MIN = 32,
    RUNNING_FIRST = 128,
    STEP_ENDS = 8, /* So many that were fast make room for one more, or one less. */
    WEIGHT_BYTES = 8 * 1024,
};

uint32_t turn_weight(size_t value_size)
{
    return 1 + (uint32_t)(value_size / WEIGHT_BYTES);
}

void turns_init(struct clients *clients)
{
    for (size_t i = 0; i < TURN_QUEUES; i++) {
        list_init(&clients->queued[i]);
    }
    clients->running = MIN(clients->options->admitted_requests_max, (uint32_t)RUNNING_FIRST);
}

void turns_weigh(struct clients *clients, struct request *request, uint32_t weight)
{
    clients->requests_weight += weight - request->weight;
    clients->joined_count += (uint32_t)(weight == 0) - (uint32_t)(request->weight == 0);
    request->weight = weight;
}

void turns_on_end(struct clients *clients, uint32_t took_ms)
{
    uint32_t most = clients->options->admitted_requests_max,
             limit_ms = clients->options->request_timeout_ms;

    if (took_ms >= limit_ms) {
        /* Those that began before the last step say nothing of it. */
        if (clients->now.ns >= clients->running_at_ns + took_ms * 1000000ULL) {
            clients->running = MAX(clients->running / 2, MIN(most, (uint32_t)RUNNING_MIN));
            clients->running_at_ns = clients->now.ns;
        }
    } else if (took_ms < limit_ms / 2 && ++clients->fast_ends >= STEP_ENDS) {
        bool unused = clients->requests_weight < clients->running / 2;
        if (clients->queued_count > 0 || clients->many_wait) {
            clients->running = MIN(clients->running + 1, most);
        } else if (unused && clients->running > RUNNING_FIRST) {
            clients->running--;
        }
        clients->fast_ends = 0;
        clients->many_wait = false;
    }
}

bool turns_are_spare(struct clients *clients)
{
    bool spare = clients->queued_count == 0 &&
                 clients->requests_weight < clients->running - clients->running / 4;

    clients->many_wait = clients->many_wait || !spare;
    return spare;
}

uint32_t turns_hoping(const struct clients *clients)
{
    const struct quorum *quorum =
        clients->io.quorum != NULL ? clients->io.quorum(clients->io.context) : NULL;

    return quorum != NULL ? quorum_hoping(quorum) : 0;
}

static bool has_room(const struct clients *clients, bool heavy)
{
    uint32_t running =
        heavy ? clients->requests_weight : clients->requests_count - clients->joined_count;

    return running < clients->running + turns_hoping(clients);
}

/* Nobody of the same kind waits. */
static bool is_first(const struct clients *clients, bool heavy)
{
    return heavy
               ? list_empty(&clients->queued[TURN_HEAVY])
               : list_empty(&clients->queued[TURN_ONE]) && list_empty(&clients->queued[TURN_MORE]);
}

bool session_has_turn(struct session *session)
{
    struct clients *clients = session->clients;
    bool heavy = turn_weight(session->request_size) > 1;

    if (!list_empty(&session->queued_link)) {
        return false; /* More of its bytes have come. */
    }
    if ((session->has_turn || is_first(clients, heavy)) && has_room(clients, heavy)) {
        session->has_turn = false;
        return true;
    }
    enum turn_queue queue = heavy ? TURN_HEAVY : session->has_more ? TURN_MORE : TURN_ONE;
    list_push_back(&clients->queued[queue], &session->queued_link);
    clients->queued_count++;
    return false;
}

void session_leave_queue(struct session *session)
{
    if (!list_empty(&session->queued_link)) {
        list_remove(&session->queued_link);
        session->clients->queued_count--;
    }
}

static bool may_begin(const struct clients *clients, enum turn_queue queue)
{
    return !list_empty(&clients->queued[queue]) && has_room(clients, queue == TURN_HEAVY);
}

bool session_turn_is_free(const struct clients *clients)
{
    return clients->queued_count > 0 &&
           (may_begin(clients, TURN_ONE) || may_begin(clients, TURN_MORE) ||
            may_begin(clients, TURN_HEAVY));
}

struct session *session_next_turn(struct clients *clients)
{
    if (!session_turn_is_free(clients)) {
        return NULL;
    }
    do {
        clients->queue_next = (clients->queue_next + 1) % TURN_QUEUES;
    } while (!may_begin(clients, clients->queue_next));
    struct list *first = clients->queued[clients->queue_next].next;
    struct session *session = CONTAINER_OF(first, struct session, queued_link);
    session_leave_queue(session);
    session->has_turn = true;
    return session;
}

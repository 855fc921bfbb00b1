/* node/session/key_order.c - calls that wait for their key, so that others of their connection go
 * on.
 *
 *     command_execute -> key in flight -> call_wait ... the earlier call ends -> session_wake
 *                                            -> session_run -> session_resume -> command_resume */
#include "node/command/dispatch.h"

enum { JOIN_LOOK_MAX = 64 }; /* Other commands that may stand between two that are joined. */

bool session_can_wait(const struct session *session, size_t size)
{
    return session->intake == NULL && session->waiting_bytes + size <= SESSION_IN_PAUSE_SIZE;
}

void call_wait(struct call *call, const struct bytes *argv, uint32_t argc)
{
    struct session *session = call->session;

    ASSERT(call->keyed);
    ASSERT(call->request.size == 0);
    for (uint32_t i = 0; i < argc; i++) {
        buf_put_be32(&call->request, (uint32_t)argv[i].size);
        buf_put_bytes(&call->request, argv[i]);
    }
    call->waits = true;
    session->waiting_count++;
    session->waiting_bytes += call->request.size;
}

/* Whether a call that waits may be one operation with others. Large values are written later, and
 * what a session has seen is looked after call by call. */
static enum join_kind kind_of(const struct call *call)
{
    bool plain = call->session->seen == NULL &&
                 call->request.size < call->clients->options->large_value_bytes;

    return plain ? call->join_kind : JOIN_NONE;
}

static struct bytes key_of(const struct call *call)
{
    struct reader words = reader_of(buf_bytes(&call->request));

    (void)reader_bytes(&words, reader_be32(&words)); /* The command's name. */
    return reader_bytes(&words, reader_be32(&words));
}

/* It can be one operation with `last`, which was woken just now. Another key can have the same
 * position. */
static bool goes_with(const struct call *call, const struct call *last)
{
    return kind_of(call) == kind_of(last) && bytes_equal(key_of(call), key_of(last));
}

/* How many commands more may be one operation with the first that waits. Its GETs are all answered
 * at once, and so no more of them than may be on their way to the client: each other would hold the
 * value until then. Of its length it is known what `ended` has seen. */
static uint32_t others_max(const struct call *ended, enum join_kind kind)
{
    const struct clients *clients = ended->clients;
    uint32_t half = clients->requests_max / 2; /* The other one is for who asks for other keys. */
    uint32_t room = half - MIN(half, clients->requests_count);
    uint64_t size = ended->value_bytes + 1;
    uint64_t pause_bytes = options_pause_bytes(clients->options, clients->sessions_count);
    const struct command *command = ended->command;

    if (kind != JOIN_GET) {
        return room;
    }
    bool knows = command != NULL && (command->run == run_get || command->run == run_set ||
                                     command->run == run_setex || command->run == run_count);
    bool is_large = size > clients->options->large_value_bytes;
    return knows && !is_large ? (uint32_t)MIN((uint64_t)room, pause_bytes / size) : 0;
}

void session_wake(struct session *session, const struct call *ended)
{
    const struct call *last = NULL;
    uint64_t position = ended->position;
    unsigned others = 0;
    uint32_t room = 0;

    LIST_FOR (item, &session->calls) {
        struct call *call = CONTAINER_OF(item, struct call, link);
        if (!call->keyed || call->done || call->position != position) {
            others += last != NULL;
            if (others == JOIN_LOOK_MAX) {
                return;
            }
            continue;
        }
        if (!call->waits || !list_empty(&call->sleep_link) ||
            (last != NULL && (room-- == 0 || !goes_with(call, last)))) {
            return; /* An earlier one is in flight still, or will be. */
        }
        call->joined = last != NULL;
        call->starved = ended->starved;
        list_push_back(&session->woken, &call->sleep_link);
        session_ready(session);
        if (kind_of(call) == JOIN_NONE) {
            return;
        }
        room = last == NULL ? others_max(ended, kind_of(call)) : room;
        last = call;
    }
}

static struct call *first_woken(const struct session *session)
{
    return list_empty(&session->woken) ? NULL
                                       : CONTAINER_OF(session->woken.next, struct call, sleep_link);
}

static void resume(struct call *call)
{
    struct session *session = call->session;

    list_remove(&call->sleep_link);
    call->waits = false;
    session->waiting_count--;
    session->waiting_bytes -= call->request.size;
    command_resume(call);
}

/* Carry out the first that was woken, and those that go with it. */
static void resume_first(struct session *session, struct call *call)
{
    struct clients *clients = session->clients;
    const struct list *next = call->sleep_link.next;
    bool joins =
        next != &session->woken && CONTAINER_OF(next, const struct call, sleep_link)->joined;

    if (joins) {
        join_begin(clients, call->join_kind, session->waiting_count);
    }
    do {
        resume(call);
        call = first_woken(session);
    } while (call != NULL && call->joined);
    if (joins) {
        join_go(clients);
    }
}

void session_resume(struct session *session)
{
    struct call *call;

    while ((call = first_woken(session)) != NULL) {
        struct invocation next = {.clients = session->clients, .command = call->command};
        bool is_unread = session->unread_bytes > 0 && !session->clients->draining;
        if (pause_holds(&next) || is_unread) {
            return; /* sessions_go_on, clients_on_blocked */
        }
        if (session_burst(session) >
            options_pause_bytes(session->clients->options, session->clients->sessions_count)) {
            list_remove(&session->ready_link);
            list_push_back(&session->clients->burst, &session->ready_link);
            return;
        }
        resume_first(session, call);
    }
}

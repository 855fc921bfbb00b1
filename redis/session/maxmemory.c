#include "redis/session/maxmemory.h"

#include "base/time_units.h"
#include "quorum/gc/size_limit.h"
#include "quorum/vnode/dataset.h"
#include "redis/session/call.h"
#include "redis/session/session.h"

enum { RETRY_MS = 1, RETRIES_MAX = 64, SETTLE_INTERVALS = 4 };

static bool has_limit(const struct options *options, uint8_t database)
{
    return (options->maxmemory | options->databases[database].maxmemory) != 0;
}

/* With an evicting policy, the disk is a limit too. */
static bool is_paced(const struct options *options, uint8_t database)
{
    return has_limit(options, database) || options_policy(options, database) != POLICY_NO_EVICTION;
}

bool maxmemory_refuses(const struct clients *clients, uint8_t database)
{
    return has_limit(clients->options, database) && clients_quorum(clients) != NULL &&
           quorum_is_out_of_memory(clients_quorum(clients), database);
}

bool maxmemory_refuses_request(const struct session *session)
{
    struct clients *clients = session->clients;

    if (session->multi == NULL || multi_queue_is_running(session->multi)) {
        return maxmemory_refuses(clients, session->database);
    }
    return clients->options->maxmemory != 0 && clients_quorum(clients) != NULL &&
           quorum_is_out_of_memory(clients_quorum(clients), LIMIT_CLUSTER);
}

void maxmemory_on_delete(struct session *session, const struct command *command)
{
    *(command->traits.transaction.script ? &session->scripted_ns : &session->wrote_ns) =
        session->clients->now.ns;
}

bool maxmemory_must_wait(struct session *session, const struct command *command)
{
    struct clients *clients = session->clients;
    uint64_t deleted_ns = command->traits.transaction.script
                              ? session->wrote_ns
                              : MAX(session->wrote_ns, session->scripted_ns);

    if (deleted_ns == 0 || !maxmemory_refuses(clients, session->database) ||
        session->nested != NULL || multi_queue_is_running(session->multi)) {
        return false;
    }
    uint64_t interval_ms = MAX(clients_view(clients)->members_count, (unsigned)DATASET_LIMITED_MS);

    if (session->calls.count > 0 ||
        clients->now.ns < deleted_ns + SETTLE_INTERVALS * interval_ms * NS_PER_MS) {
        return true;
    }
    session->wrote_ns = 0;
    session->scripted_ns = session->scripted_ns > deleted_ns ? session->scripted_ns : 0;
    return false;
}

/* A session with a pipeline takes all the room that there is, so each turn begins with another. */
static void on_retry(void *context, struct timer *timer)
{
    struct clients *clients = context;
    struct session *session = sessions_first(clients, SESSIONS_SLOWED);

    if (session != NULL) {
        session_enqueue(session, SESSIONS_SLOWED);
    }
    for (unsigned i = 0; i < RETRIES_MAX && session != NULL; i++) {
        session_enqueue(sessions_first(clients, SESSIONS_SLOWED), SESSIONS_READY);
        session = sessions_first(clients, SESSIONS_SLOWED);
    }
    if (session != NULL) {
        timer_set(clients->timers, timer, clients->now.ns + RETRY_MS * NS_PER_MS);
    }
}

bool maxmemory_admits(struct session *session)
{
    struct clients *clients = session->clients;
    struct maxmemory *state = &clients->maxmemory;
    uint8_t database = session->database;

    if (!is_paced(clients->options, database) || clients_quorum(clients) == NULL ||
        quorum_admit_write(clients_quorum(clients), clients->now, database,
                           session->input.request_size, state->running_bytes[database])) {
        return true;
    }
    state->retry.fire = on_retry;
    state->retry.context = clients;
    timer_set_by(clients->timers, &state->retry, clients->now.ns + RETRY_MS * NS_PER_MS);
    return false;
}

void maxmemory_on_start(struct call *call)
{
    call->adds_data = is_paced(call->clients->options, call->database);
    if (call->adds_data) {
        call->clients->maxmemory.running_bytes[call->database] += call->request_size;
    }
}

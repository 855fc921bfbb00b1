#include "redis/session/maxmemory.h"

#include "base/time_units.h"
#include "keyspace/eviction/dataset.h"
#include "keyspace/eviction/size_limit.h"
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
    return has_limit(clients->options, database) && clients_keyspace(clients) != NULL &&
           keyspace_is_out_of_memory(clients_keyspace(clients), database);
}

bool maxmemory_refuses_request(const struct session *session)
{
    struct clients *clients = session->clients;

    if (session->multi == NULL || multi_queue_is_running(session->multi)) {
        return maxmemory_refuses(clients, session->database);
    }
    return clients->options->maxmemory != 0 && clients_keyspace(clients) != NULL &&
           keyspace_is_out_of_memory(clients_keyspace(clients), LIMIT_CLUSTER);
}

/* Return the time within which every node's size reflects a delete. */
static uint64_t settle_ns(const struct clients *clients)
{
    return SETTLE_INTERVALS * NS_PER_MS *
           MAX(clients_view(clients)->members_count, (unsigned)DATASET_LIMITED_MS);
}

static bool is_unsettled(const struct clients *clients, uint64_t deleted_ns)
{
    return deleted_ns != 0 && clients->now.ns < deleted_ns + settle_ns(clients);
}

void maxmemory_on_delete(struct session *session, const struct command *command)
{
    if (!command->traits.transaction.script) {
        session->deleted_ns = session->clients->now.ns;
    }
}

/* This node's size may or may not reflect the recent deletes, so it can be on either side of a
 * limit that they have crossed. */
void maxmemory_on_freed(const struct call *call, uint64_t bytes)
{
    const uint64_t BYTES_MAX = 1ULL << 60; /* Keeps the sums from overflowing. */
    struct clients *clients = call->clients;
    struct maxmemory *state = &clients->maxmemory;

    if (bytes == 0 || clients_keyspace(clients) == NULL) {
        return;
    }
    uint64_t period = clients->now.ns / settle_ns(clients);
    if (period != state->period) {
        state->freed_bytes[1] = period == state->period + 1 ? state->freed_bytes[0] : 0;
        state->freed_bytes[0] = 0;
        state->period = period;
    }
    state->freed_bytes[0] += MIN(bytes, BYTES_MAX - state->freed_bytes[0]);
    if (keyspace_is_near_refusal(clients_keyspace(clients),
                                 state->freed_bytes[0] + state->freed_bytes[1])) {
        state->room_ns = clients->now.ns;
        if (call->session != NULL) {
            call->session->deleted_ns = clients->now.ns;
        }
    }
}

bool maxmemory_has_new_room(const struct clients *clients)
{
    return is_unsettled(clients, clients->maxmemory.room_ns);
}

/* What other sessions delete after the request has arrived does not prolong its wait. */
bool maxmemory_must_wait(const struct session *session)
{
    const struct clients *clients = session->clients;

    if (!maxmemory_refuses(clients, session->database) || session->nested != NULL ||
        multi_queue_is_running(session->multi)) {
        return false;
    }
    return session->calls.count > 0 || is_unsettled(clients, session->deleted_ns) ||
           is_unsettled(clients, MIN(clients->maxmemory.room_ns, session->input.arrived_ns));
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

    if (!is_paced(clients->options, database) || clients_keyspace(clients) == NULL ||
        keyspace_admit_write(clients_keyspace(clients), clients->now, database,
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

/* node/session/login.c - limits on unauthenticated connections and on password guessing.
 *
 * Slots: only authenticated connections count against max-clients. Unauthenticated ones use the
 * free slots and LOGINS_MORE extra ones; beyond that a new connection displaces the oldest of them.
 *
 * Guessing: each wrong password adds a second to a leaky bucket of its source address. While the
 * bucket holds more than FAILURES_FREE, attempts from that address are delayed before the password
 * is checked, so that a fast reply does not reveal the right one. */
#include "node/command/dispatch.h"

#include "base/hash.h"

#include <string.h>

enum {
    LOGINS_MORE = 32,
    FAILURES_FREE = 10,
    FAILURES_MAX = 60,
    DOUBLINGS_MAX = 3,
};

static const uint64_t FAILURE_NS = 1000000000;
static const uint64_t DELAY_NS = 100000000;  /* Doubles with each failure of the connection. */
static const uint64_t SPACING_NS = 10000000; /* Between delayed attempts from one address. */

/* ---- Slots ---- */

void login_leave(struct session *session)
{
    session->clients->unauthenticated_count -= !list_empty(&session->unauthenticated_link);
    list_remove(&session->unauthenticated_link);
    list_remove(&session->delayed_link);
}

void login_set(struct session *session, bool authenticated)
{
    struct clients *clients = session->clients;

    if (authenticated) {
        login_leave(session);
    } else if (list_empty(&session->unauthenticated_link) && !session->dead) {
        list_push_back(&clients->unauthenticated, &session->unauthenticated_link);
        clients->unauthenticated_count++;
    }
    session->authenticated = authenticated;
}

/* The subcommands connect from an address of their own, and have extra slots. */
static uint32_t slots_for(const struct clients *clients, const char *address)
{
    static const char V4[] = CLIENTS_OWN_ADDRESS ":", V6[] = "[::ffff:" CLIENTS_OWN_ADDRESS "]:";
    bool is_own =
        strncmp(address, V4, sizeof(V4) - 1) == 0 || strncmp(address, V6, sizeof(V6) - 1) == 0;

    return clients->options->max_clients + (is_own ? CLIENTS_OWN_MORE : 0);
}

bool login_has_slot(const struct clients *clients, const char *address)
{
    uint32_t others = acl_is_open(clients->acl) ? 0 : clients->unauthenticated_count;

    ASSERT(others <= clients->sessions_count);
    return clients->sessions_count - others < slots_for(clients, address);
}

bool login_admit(struct clients *clients, const char *address)
{
    if (!login_has_slot(clients, address)) {
        return false;
    }
    if (clients->sessions_count >= slots_for(clients, address) + LOGINS_MORE) {
        ASSERT(clients->unauthenticated_count > 0);
        struct session *oldest =
            CONTAINER_OF(clients->unauthenticated.next, struct session, unauthenticated_link);
        clients->stats.connections_rejected++;
        output_push(oldest, BYTES_LITERAL("-" CLIENTS_FULL_ERROR "\r\n"));
        lifecycle_close(oldest);
    }
    return true;
}

/* ---- Guessing ---- */

static struct login_source *source_of(struct session *session)
{
    if (session->source == NULL) {
        const char *port = strrchr(session->address, ':');
        struct bytes host = bytes_of(session->address);
        host.size = port == NULL ? host.size : (size_t)(port - session->address);
        uint64_t hash = hash_seeded(host, session->clients->seed);
        session->source = &session->clients->sources[hash % LOGIN_SOURCES_COUNT];
    }
    return session->source;
}

bool login_may_try(struct session *session)
{
    return session->has_waited ||
           source_of(session)->empty_ns < session->clients->now.ns + FAILURES_FREE * FAILURE_NS;
}

void login_on_tried(struct session *session, bool is_right)
{
    const struct clients *clients = session->clients;
    const struct list *users = acl_users(clients->acl);
    struct login_source *source = source_of(session);
    bool has_passwords = !acl_is_open(clients->acl) || users->next != users->prev;

    session->has_waited = false;
    if (!is_right && has_passwords) {
        source->empty_ns = MIN(MAX(source->empty_ns, clients->now.ns) + FAILURE_NS,
                               clients->now.ns + FAILURES_MAX * FAILURE_NS);
        session->failures += session->failures < DOUBLINGS_MAX;
    }
}

bool login_waits(struct session *session)
{
    struct clients *clients = session->clients;

    if (login_may_try(session)) {
        list_remove(&session->delayed_link);
        return false;
    }
    if (list_empty(&session->delayed_link)) {
        session->try_at_ns = clients->now.ns + (DELAY_NS << session->failures);
        list_push_back(&clients->delayed, &session->delayed_link);
        clients->delayed_at_ns = MIN(clients->delayed_at_ns, session->try_at_ns);
    }
    return true;
}

void logins_on_timer(struct clients *clients)
{
    uint64_t now_ns = clients->now.ns;

    if (clients->delayed_at_ns > now_ns) {
        return;
    }
    clients->delayed_at_ns = list_empty(&clients->delayed) ? UINT64_MAX : now_ns + SPACING_NS;
    LIST_FOR_SAFE (item, after, &clients->delayed) {
        struct session *session = CONTAINER_OF(item, struct session, delayed_link);
        if (session->try_at_ns <= now_ns && session->source->next_ns <= now_ns) {
            session->source->next_ns = now_ns + SPACING_NS;
            session->has_waited = true;
            list_remove(item);
            session_ready(session);
        }
    }
}

/* node/session/memory.c - what the buffers of all connections take together, and who has to go when
 * that is too much.
 *
 * Each connection has bounds of its own (max-request-bytes, client-output-max-bytes), which a
 * thousand half-sent requests may reach at once. So past `maxmemory-clients` those that hold most
 * are closed, as by redis-server 7. */
#include "node/command/dispatch.h"

#include <stdio.h>

void session_weigh(struct session *session)
{
    struct clients *clients = session->clients;
    uint64_t before = session->buffer_bytes;

    ASSERT(clients->buffer_bytes >= before);
    session->buffer_bytes = session->dead ? 0
                                          : session->in.capacity + session->waiting_bytes +
                                                session->held_bytes + session->unread_bytes +
                                                transaction_memory(session);
    clients->buffer_bytes += session->buffer_bytes - before;
}

static struct session *largest(struct clients *clients)
{
    struct session *found = NULL;

    LIST_FOR (item, &clients->all) {
        struct session *session = CONTAINER_OF(item, struct session, link);
        if (!session->no_evict && (found == NULL || session->buffer_bytes > found->buffer_bytes)) {
            found = session;
        }
    }
    return found;
}

/* Unauthenticated connections are closed first, and without a log line. */
static void evict_unauthenticated(struct clients *clients, uint64_t most)
{
    LIST_FOR_SAFE (item, after, &clients->unauthenticated) {
        struct session *session = CONTAINER_OF(item, struct session, unauthenticated_link);
        if (clients->buffer_bytes <= most || login_is_authenticated(session)) {
            return;
        }
        if (session->buffer_bytes > 0) {
            clients->stats.evicted++;
            lifecycle_close(session);
        }
    }
}

void sessions_evict(struct clients *clients)
{
    uint64_t most = clients->options->clients_max_bytes;

    if (most != 0) {
        evict_unauthenticated(clients, most);
    }
    while (most != 0 && clients->buffer_bytes > most) {
        struct session *session = largest(clients);
        if (session == NULL || session->buffer_bytes == 0) {
            return; /* CLIENT NO-EVICT keeps the others. */
        }
        char words[200];
        snprintf(words, sizeof(words),
                 "client %s closed: it holds %llu MB of the %llu that all together may take "
                 "(maxmemory-clients)",
                 session->address, (unsigned long long)session->buffer_bytes >> 20,
                 (unsigned long long)most >> 20);
        clients->io.log(clients->io.context, LOG_WARNING, words);
        clients->stats.evicted++;
        lifecycle_close(session);
    }
}

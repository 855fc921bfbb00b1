#include "redis/session/limits.h"

#include "base/time_units.h"
#include "redis/acl/acl.h"
#include "redis/session/call.h"
#include "redis/session/guarantees.h"
#include "redis/session/lifecycle.h"
#include "redis/session/login.h"
#include "redis/session/multi_queue.h"
#include "redis/session/output.h"
#include "redis/session/session.h"

#include <stdio.h>

static const uint64_t STALLED_NS = 10 * NS_PER_SECOND;

enum { STALLED_BYTES_MIN = 1024 * 1024 };

/* ---- Memory ---- */

/* Consider only the sessions that have neither sent nor read anything after `silent_since_ns`. */
static struct session *largest_evictable(const struct clients *clients, uint64_t silent_since_ns)
{
    struct session *largest = NULL;

    LIST_FOR (item, sessions_all(clients)) {
        struct session *session = CONTAINER_OF(item, struct session, link);
        uint64_t active_ns = session->queued_bytes > 0
                                 ? clients->now.ns
                                 : MAX(session_active_ns(session), session->backlog.reported_ns);
        if (!session->mode.no_evict && active_ns <= silent_since_ns &&
            (largest == NULL || session->buffer_bytes > largest->buffer_bytes)) {
            largest = session;
        }
    }
    return largest;
}

/* These evictions are not logged, because unauthenticated clients must not fill the log. */
static void evict_unauthenticated(struct clients *clients)
{
    LIST_FOR_SAFE (item, after, login_unauthenticated(clients)) {
        struct session *session = CONTAINER_OF(item, struct session, login.unauthenticated_link);
        if (!budget_is_exceeded(clients->io.budget) || login_is_authenticated(session)) {
            return;
        }
        if (session->buffer_bytes > 0) {
            clients->stats.evicted++;
            lifecycle_close(session);
        }
    }
}

static void evict(struct session *session)
{
    struct clients *clients = session->clients;
    char text[200];

    snprintf(text, sizeof(text),
             "client %s closed: it holds %llu MB, and all clients together may hold %llu MB "
             "(maxmemory-clients)",
             session->address, (unsigned long long)session->buffer_bytes >> 20,
             (unsigned long long)clients->options->clients_max_bytes >> 20);
    clients_log(clients, LOG_WARNING, text);
    clients->stats.evicted++;
    lifecycle_close(session);
}

/* Clients that never read their replies or finish their requests must not keep the large commands
 * of all others from running. A client whose command is still running is not at fault. */
static void evict_stalled(struct clients *clients)
{
    struct session *session = clients->now.ns < STALLED_NS
                                  ? NULL
                                  : largest_evictable(clients, clients->now.ns - STALLED_NS);

    if (session != NULL && session->buffer_bytes >= STALLED_BYTES_MIN &&
        (session->calls.count == 0 || session->wait.call != NULL ||
         session->backlog.unread_bytes > 0)) {
        evict(session);
    }
}

void limits_evict(struct clients *clients)
{
    struct budget *budget = clients->io.budget;
    struct session *session;

    while ((session = output_first_evicted(clients)) != NULL) {
        lifecycle_close(session);
    }
    if (budget->lacks_buffers) {
        budget->lacks_buffers = false;
        evict_stalled(clients);
    }
    if (!budget_is_exceeded(budget)) {
        return;
    }
    evict_unauthenticated(clients);
    while (budget_is_exceeded(budget) &&
           (session = largest_evictable(clients, UINT64_MAX)) != NULL &&
           session->buffer_bytes > 0) {
        evict(session);
    }
}

bool limits_may_take(const struct session *session, struct shared_resource resource,
                     uint64_t wanted)
{
    uint64_t used = resource.used + wanted, held = wanted;

    if (wanted == 0 || used <= resource.limit / 2) {
        return true;
    }
    if (used > resource.limit || session->user->unrestricted) {
        return used <= resource.limit;
    }
    LIST_FOR (item, sessions_all(session->clients)) {
        const struct session *other = CONTAINER_OF(item, struct session, link);
        held += other->user == session->user ? resource.held_by(other) : 0;
    }
    return held <= resource.limit - used;
}

const char *limits_share_note(const struct session *session)
{
    return session->user->unrestricted ? "" : "; this user gets at most half of what others leave";
}

size_t limits_session_memory(const struct session *session)
{
    return sizeof(*session) + session->input.buf.capacity + session->keys.deferred_bytes +
           (size_t)session->calls.request_bytes + (size_t)session->calls.held_bytes +
           (size_t)session->backlog.unread_bytes + session->calls.count * sizeof(struct call) +
           multi_queue_memory(session->multi) + session->watches.keys.capacity +
           (size_t)session->subscriptions.bytes +
           (session->guarantees != NULL ? sizeof(*session->guarantees) : 0);
}

/* ---- Idle connections ---- */

static bool waits_for_server(const struct session *session)
{
    return session->calls.count > 0 || session->block != BLOCK_NONE || session->queued_bytes > 0 ||
           session->backlog.unread_bytes > 0 || session->mode.monitor ||
           session->subscriptions.bytes > 0;
}

static void close_idle(void *context, struct timer *timer)
{
    struct clients *clients = context;
    uint64_t now_ns = clients->now.ns;
    uint64_t timeout_ns = clients->options->client_idle_s * NS_PER_SECOND;
    uint64_t next_ns = now_ns + timeout_ns; /* A session that opens later cannot be due earlier. */
    LIST_FOR_SAFE (item, after, sessions_all(clients)) {
        struct session *session = CONTAINER_OF(item, struct session, link);
        uint64_t due_ns = session_active_ns(session) + timeout_ns;
        if (due_ns > now_ns) {
            next_ns = MIN(next_ns, due_ns);
        } else if (!waits_for_server(session)) {
            lifecycle_close_after_replies(session);
        }
    }
    timer_set(clients->timers, timer, MAX(next_ns, now_ns + NS_PER_SECOND / 10));
}

void limits_init(struct clients *clients)
{
    clients->idle_check = (struct timer){.fire = close_idle, .context = clients};
    limits_on_options_changed(clients);
}

void limits_on_options_changed(struct clients *clients)
{
    timer_set(clients->timers, &clients->idle_check,
              clients->options->client_idle_s != 0 ? 0 : UINT64_MAX);
}

#include "redis/session/login.h"

#include "base/hash.h"
#include "base/time_units.h"
#include "redis/acl/acl.h"
#include "redis/session/session.h"

#include <string.h>

enum {
    EXTRA_SLOTS = 32,   /* For unauthenticated connections. */
    FAILURES_FREE = 10, /* Wrong passwords in a bucket before attempts are delayed. */
    FAILURES_MAX = 60,  /* The capacity of a bucket. */
    DOUBLINGS_MAX = 3,
    SOURCES_COUNT = 1024,
};

static const uint64_t FAILURE_NS = NS_PER_SECOND; /* The time in which one failure leaks away. */
static const uint64_t DELAY_NS = 100000000;       /* Doubles with each failure of the connection. */
static const uint64_t SPACING_NS = 10000000;      /* Between delayed attempts from one address. */

/* The leaky bucket of all source addresses with the same hash. */
struct login_source {
    uint64_t empty_ns; /* When the bucket is empty. */
    uint64_t next_ns;  /* When the next delayed attempt may be checked. */
};

struct logins {
    struct list unauthenticated, delayed; /* Oldest first. */
    uint32_t unauthenticated_count;
    struct timer timer;
    struct login_source sources[SOURCES_COUNT];
};

static void on_timer(void *context, struct timer *timer);

struct logins *login_new(struct clients *clients)
{
    struct logins *logins = mem_alloc_zero(1, sizeof(*logins));

    list_init(&logins->unauthenticated);
    list_init(&logins->delayed);
    logins->timer = (struct timer){.fire = on_timer, .context = clients};
    return logins;
}

void login_free(struct clients *clients)
{
    mem_free(clients->logins);
}

void login_attach(struct session *session)
{
    list_init(&session->login.unauthenticated_link);
    list_init(&session->login.delayed_link);
    login_reset(session);
}

static void uncount(struct session *session)
{
    if (session->login.is_counted) {
        session->login.is_counted = false;
        session->account->connections_count--;
    }
}

void login_detach(struct session *session)
{
    struct session_login *login = &session->login;

    uncount(session);
    session->clients->logins->unauthenticated_count -= !list_empty(&login->unauthenticated_link);
    list_remove(&login->unauthenticated_link);
    list_remove(&login->delayed_link);
}

/* ---- Authentication state ---- */

bool login_is_authenticated(const struct session *session)
{
    return session->login.authenticated || acl_is_open(session->clients->acl);
}

void login_set(struct session *session, struct acl_user *user, bool authenticated)
{
    struct logins *logins = session->clients->logins;

    uncount(session);
    if (authenticated) {
        login_detach(session);
    } else if (list_empty(&session->login.unauthenticated_link) && !session->closed) {
        list_push_back(&logins->unauthenticated, &session->login.unauthenticated_link);
        logins->unauthenticated_count++;
    }
    session->user = user;
    session->account = accounts_open(session->clients, user);
    session->login.authenticated = authenticated;
}

void login_reset(struct session *session)
{
    login_set(session, acl_default(session->clients->acl), acl_is_open(session->clients->acl));
}

/* ---- Connection slots ---- */

bool login_is_subcommand(const char *address)
{
    static const char V4[] = LOGIN_CLI_ADDRESS ":", V6[] = "[::ffff:" LOGIN_CLI_ADDRESS "]:";

    return strncmp(address, V4, sizeof(V4) - 1) == 0 || strncmp(address, V6, sizeof(V6) - 1) == 0;
}

struct bytes login_host_of(struct bytes address)
{
    const uint8_t *colon = memrchr(address.data, ':', address.size);

    return colon == NULL ? address : (struct bytes){address.data, (size_t)(colon - address.data)};
}

static uint32_t slots_for(const struct clients *clients, const char *address)
{
    return clients->options->max_clients + (login_is_subcommand(address) ? LOGIN_CLI_SLOTS : 0);
}

bool login_has_slot(const struct clients *clients, const char *address)
{
    uint32_t uncounted = acl_is_open(clients->acl) ? 0 : clients->logins->unauthenticated_count;

    ASSERT(uncounted <= sessions_count(clients));
    return sessions_count(clients) - uncounted < slots_for(clients, address);
}

bool login_user_has_slot(struct session *session, const struct acl_user *user)
{
    uint32_t limit = user->limits[ACL_LIMIT_CONNECTIONS];

    return limit == 0 || (session->login.is_counted && session->user == user) ||
           accounts_open(session->clients, user)->connections_count <
               limit + (login_is_subcommand(session->address) ? LOGIN_CLI_SLOTS : 0);
}

void login_count(struct session *session)
{
    ASSERT(!session->login.is_counted);
    ASSERT(!session->closed);
    session->login.is_counted = true;
    session->account->connections_count++;
}

struct session *login_displaced(const struct clients *clients, const char *address)
{
    const struct logins *logins = clients->logins;

    if (sessions_count(clients) < slots_for(clients, address) + EXTRA_SLOTS) {
        return NULL;
    }
    ASSERT(logins->unauthenticated_count > 0);
    return CONTAINER_OF(logins->unauthenticated.next, struct session, login.unauthenticated_link);
}

const struct list *login_unauthenticated(const struct clients *clients)
{
    return &clients->logins->unauthenticated;
}

/* ---- Password guessing ---- */

static struct login_source *source_of(struct session *session)
{
    if (session->login.source == NULL) {
        struct bytes host = login_host_of(bytes_of(session->address));
        uint64_t hash = hash_seeded(host, session->clients->seed);
        session->login.source = &session->clients->logins->sources[hash % SOURCES_COUNT];
    }
    return session->login.source;
}

bool login_may_try(struct session *session)
{
    return session->login.delay_over ||
           source_of(session)->empty_ns < session->clients->now.ns + FAILURES_FREE * FAILURE_NS;
}

bool login_must_wait(struct session *session)
{
    struct logins *logins = session->clients->logins;
    struct session_login *login = &session->login;

    if (login_may_try(session)) {
        list_remove(&login->delayed_link);
        return false;
    }
    if (list_empty(&login->delayed_link)) {
        login->retry_ns = session->clients->now.ns + (DELAY_NS << login->failures);
        list_push_back(&logins->delayed, &login->delayed_link);
        timer_set_by(session->clients->timers, &logins->timer, login->retry_ns);
    }
    return true;
}

void login_on_tried(struct session *session, bool succeeded)
{
    const struct clients *clients = session->clients;
    const struct list *users = acl_users(clients->acl);
    struct login_source *source = source_of(session);
    bool has_passwords = !acl_is_open(clients->acl) || users->next != users->prev;

    session->login.delay_over = false;
    if (!succeeded && has_passwords) {
        source->empty_ns = MIN(MAX(source->empty_ns, clients->now.ns) + FAILURE_NS,
                               clients->now.ns + FAILURES_MAX * FAILURE_NS);
        session->login.failures += session->login.failures < DOUBLINGS_MAX;
    }
}

/* Resume the delayed attempts whose turn has come. */
static void on_timer(void *context, struct timer *timer)
{
    struct clients *clients = context;
    struct logins *logins = clients->logins;
    uint64_t now_ns = clients->now.ns;

    timer_set(clients->timers, timer,
              list_empty(&logins->delayed) ? UINT64_MAX : now_ns + SPACING_NS);
    LIST_FOR_SAFE (item, after, &logins->delayed) {
        struct session *session = CONTAINER_OF(item, struct session, login.delayed_link);
        struct session_login *login = &session->login;
        if (login->retry_ns <= now_ns && login->source->next_ns <= now_ns) {
            login->source->next_ns = now_ns + SPACING_NS;
            login->delay_over = true;
            list_remove(item);
            session_enqueue(session, SESSIONS_READY);
        }
    }
}

#include "redis/session/login.h"

#include "base/hash.h"
#include "base/time_units.h"
#include "redis/acl/acl.h"
#include "redis/session/session.h"
#include "redis/session/symptoms.h"

#include <string.h>

enum {
    EXTRA_SLOTS = 32,   /* For unauthenticated and waiting connections. */
    FAILURES_FREE = 10, /* Wrong passwords in a bucket before attempts are delayed. */
    FAILURES_MAX = 60,  /* The capacity of a bucket. */
    DOUBLINGS_MAX = 3,
    SOURCES_COUNT = 1024,
};

static const uint64_t WAIT_NS = 500 * NS_PER_MS;   /* For the first command on a full node. */
static const uint64_t FULL_NS = 5 * NS_PER_SECOND; /* The alert outlasts its cause by this time. */
static const uint64_t FAILURE_NS = NS_PER_SECOND;  /* The time in which one failure leaks away. */
static const uint64_t DELAY_NS = 100000000;  /* Doubles with each failure of the connection. */
static const uint64_t SPACING_NS = 10000000; /* Between delayed attempts from one address. */

/* The leaky bucket of all source addresses with the same hash. */
struct login_source {
    uint64_t empty_ns; /* When the bucket is empty. */
    uint64_t next_ns;  /* When the next delayed attempt may be checked. */
};

struct logins {
    /* Oldest first. A waiting session is in neither of the other lists. */
    struct list unauthenticated, delayed, waiting;
    uint32_t unauthenticated_count, waiting_count, operators_count;
    uint64_t full_until_ns;
    struct timer timer;
    struct login_source sources[SOURCES_COUNT];
};

static void on_timer(void *context, struct timer *timer);

struct logins *login_new(struct clients *clients)
{
    struct logins *logins = mem_alloc_zero(1, sizeof(*logins));

    list_init(&logins->unauthenticated);
    list_init(&logins->delayed);
    list_init(&logins->waiting);
    logins->timer = (struct timer){.fire = on_timer, .context = clients};
    return logins;
}

void login_free(struct clients *clients)
{
    mem_free(clients->logins);
}

static bool is_waiting(const struct session *session)
{
    return !list_empty(&session->login.waiting_link);
}

static void begin_wait(struct session *session)
{
    list_push_back(&session->clients->logins->waiting, &session->login.waiting_link);
    session->clients->logins->waiting_count++;
}

/* Return true if the session counts against max-clients. */
static bool takes_slot(const struct session *session)
{
    return !session->closed && !is_waiting(session) && login_is_authenticated(session);
}

/* Return true if the session is an operator's when it has this user. */
static bool is_operator_as(const struct session *session, const struct acl_user *user)
{
    const struct bytes name = BYTES_LITERAL("rf.status");
    uint32_t at;

    return session->login.claims_operator &&
           acl_check(user, command_find_full(&session->clients->index, name), &name, 1, &at) ==
               ACL_ALLOWED;
}

static void set_operator(struct session *session, bool is_operator)
{
    session->clients->logins->operators_count -= session->login.is_operator;
    session->clients->logins->operators_count += is_operator;
    session->login.is_operator = is_operator;
}

static void update_operator(struct session *session)
{
    set_operator(session, takes_slot(session) && is_operator_as(session, session->user));
}

void login_attach(struct session *session)
{
    list_init(&session->login.unauthenticated_link);
    list_init(&session->login.delayed_link);
    begin_wait(session);
    session->login.wait_until_ns = session->clients->now.ns + WAIT_NS;
    session->login.claims_operator = login_is_subcommand(session->address);
    login_reset(session);
}

static void end_wait(struct session *session)
{
    session->clients->logins->waiting_count -= is_waiting(session);
    list_remove(&session->login.waiting_link);
}

static void uncount(struct session *session)
{
    if (session->login.is_counted) {
        session->login.is_counted = false;
        session->account->connections_count--;
    }
}

static void unlist_unauthenticated(struct session *session)
{
    struct session_login *login = &session->login;

    session->clients->logins->unauthenticated_count -= !list_empty(&login->unauthenticated_link);
    list_remove(&login->unauthenticated_link);
    list_remove(&login->delayed_link);
}

void login_detach(struct session *session)
{
    uncount(session);
    unlist_unauthenticated(session);
    end_wait(session);
    set_operator(session, false);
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
        unlist_unauthenticated(session);
    } else if (list_empty(&session->login.unauthenticated_link) && !is_waiting(session) &&
               !session->closed) {
        list_push_back(&logins->unauthenticated, &session->login.unauthenticated_link);
        logins->unauthenticated_count++;
    }
    session->user = user;
    session->account = accounts_open(session->clients, user);
    session->login.authenticated = authenticated;
    update_operator(session);
}

void login_reset(struct session *session)
{
    struct acl_user *user = acl_default(session->clients->acl);
    bool is_open = acl_is_open(session->clients->acl);

    if (session->login.is_operator && is_open && !login_has_slot(session, user)) {
        begin_wait(session); /* An operator cannot leave its slot to another user. */
    }
    login_set(session, user, is_open);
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

bool login_on_command(struct session *session, const struct bytes *argv, uint32_t argc)
{
    bool has_name = argc >= 4 && bytes_equal_nocase(argv[0], "hello") &&
                    bytes_equal_nocase(argv[argc - 2], "setname") &&
                    bytes_equal(argv[argc - 1], BYTES_LITERAL(LOGIN_OPERATOR_NAME));

    if (has_name) {
        session->login.claims_operator = true;
        update_operator(session);
    }
    /* That HELLO may log in as a user for whom there is a slot. */
    return login_admit(session) || has_name;
}

/* Return the number of sessions that are unauthenticated while a password is needed. */
static uint32_t count_unauthenticated(const struct clients *clients)
{
    return acl_is_open(clients->acl) ? 0 : clients->logins->unauthenticated_count;
}

/* Return the number of sessions that count against max-clients. */
static uint32_t count_taken(const struct clients *clients)
{
    uint32_t uncounted = count_unauthenticated(clients) + clients->logins->waiting_count;

    ASSERT(uncounted <= sessions_count(clients));
    return sessions_count(clients) - uncounted;
}

bool login_has_slot(const struct session *session, const struct acl_user *user)
{
    const struct clients *clients = session->clients;
    uint32_t others = count_taken(clients) - takes_slot(session);
    uint32_t limit = clients->options->max_clients;

    if (!is_operator_as(session, user)) {
        return others < limit || (takes_slot(session) && !session->login.is_operator);
    }
    /* The limit may have been lowered below the number of clients. */
    return others < limit + LOGIN_CLI_SLOTS || takes_slot(session) ||
           clients->logins->operators_count < LOGIN_CLI_SLOTS;
}

bool login_admit(struct session *session)
{
    /* Until its login, the session takes no slot, and its user is unknown. */
    bool may_log_in = session->login.claims_operator && !acl_is_open(session->clients->acl);

    if (is_waiting(session) && (may_log_in || login_has_slot(session, session->user))) {
        end_wait(session);
        login_reset(session);
    }
    return !is_waiting(session);
}

struct session *login_first_waiting(const struct clients *clients)
{
    const struct list *waiting = &clients->logins->waiting;

    return list_empty(waiting) ? NULL
                               : CONTAINER_OF(waiting->next, struct session, login.waiting_link);
}

static bool are_all_slots_taken(const struct clients *clients)
{
    return count_taken(clients) >= clients->options->max_clients + clients->logins->operators_count;
}

bool login_is_full(const struct clients *clients)
{
    return are_all_slots_taken(clients) || clients->now.ns < clients->logins->full_until_ns;
}

void login_note_full(struct clients *clients)
{
    clients->logins->full_until_ns = clients->now.ns + FULL_NS;
    symptoms_note(clients, SYMPTOM_NO_CONNECTION);
}

void login_on_stats(struct clients *clients)
{
    if (are_all_slots_taken(clients)) {
        clients->logins->full_until_ns = clients->now.ns + FULL_NS;
    }
}

bool login_user_has_slot(struct session *session, const struct acl_user *user)
{
    uint32_t limit = user->limits[ACL_LIMIT_CONNECTIONS];

    if (limit == 0 || (session->login.is_counted && session->user == user)) {
        return true;
    }
    if (login_is_subcommand(session->address) && is_operator_as(session, user)) {
        limit += LOGIN_CLI_SLOTS;
    }
    return accounts_open(session->clients, user)->connections_count < limit;
}

void login_count(struct session *session)
{
    ASSERT(!session->login.is_counted);
    ASSERT(!session->closed);
    session->login.is_counted = true;
    session->account->connections_count++;
    end_wait(session);
    update_operator(session);
}

struct session *login_displaced(const struct clients *clients)
{
    const struct logins *logins = clients->logins;
    uint32_t limit = MAX(clients->options->max_clients, count_taken(clients));

    if (sessions_count(clients) < limit + EXTRA_SLOTS) {
        return NULL;
    }
    if (count_unauthenticated(clients) == 0) {
        return login_first_waiting(clients);
    }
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

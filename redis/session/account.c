#include "redis/session/account.h"

#include "base/escape.h"
#include "base/hash.h"
#include "base/time_units.h"
#include "redis/acl/acl.h"
#include "redis/session/env.h"

#include <string.h>

enum {
    ACTIVE_MS = 100,      /* What one request adds to the activity of its user. */
    ACTIVE_MS_MAX = 2500, /* The activity of a steady user outlasts one late report. */
    REPORT_INTERVAL_MIN_MS =
        100, /* The least time before an early report, and 1 ms for each member. */
    /* The reports on a sole user are only statistics. This time for each member lies between them.
     */
    STATISTICS_MS = 100,
};

const char *const USAGE_NAMES[USAGES_COUNT] = {
    [USAGE_REQUESTS] = "requests",     [USAGE_RUN_US] = "usec",
    [USAGE_QUEUED_US] = "queued_usec", [USAGE_BYTES_RECEIVED] = "bytes_received",
    [USAGE_BYTES_SENT] = "bytes_sent",
};

struct accounts {
    struct list all;
    struct map by_id; /* Without those of deleted users. */
    /* The two users whose activity ends last. They include a rival of every user. */
    struct active_user {
        uint64_t id, until_ns;
    } last, previous;
    uint64_t reported_ns, statistics_due_ns;
    struct timer early_report;
};

static void on_early_report(void *context, struct timer *timer)
{
    (void)timer;
    accounts_report(context);
}

static uint64_t id_of(const struct acl_user *user)
{
    uint8_t hash[32];

    hash_sha256(user->name, hash);
    return be64_at(hash);
}

struct accounts *accounts_new(struct clients *clients)
{
    struct accounts *accounts = mem_alloc_zero(1, sizeof(*accounts));

    list_init(&accounts->all);
    map_init(&accounts->by_id);
    accounts->early_report = (struct timer){.fire = on_early_report, .context = clients};
    clients->accounts = accounts;
    LIST_FOR (item, acl_users(clients->acl)) {
        (void)accounts_open(clients, CONTAINER_OF(item, struct acl_user, link));
    }
    return accounts;
}

static struct account *account_new(uint64_t id, const struct acl_user *user)
{
    struct account *account = mem_alloc_zero(1, sizeof(*account));

    account->id = id;
    account->user = user;
    list_init(&account->admission.link);
    for (size_t i = 0; i < ADMISSION_QUEUES_COUNT; i++) {
        list_init(&account->admission.queues[i].sessions);
        list_init(&account->admission.queues[i].postponed);
    }
    return account;
}

static void account_free(struct account *account)
{
    ASSERT(account->admission.queued_count == 0);
    list_remove(&account->link);
    mem_free(account->admission.learned_us);
    mem_free(account);
}

void accounts_free(struct clients *clients)
{
    LIST_FOR_SAFE (item, after, &clients->accounts->all) {
        account_free(CONTAINER_OF(item, struct account, link));
    }
    map_release(&clients->accounts->by_id);
    mem_free(clients->accounts);
}

const struct list *accounts_all(const struct clients *clients)
{
    return &clients->accounts->all;
}

struct account *accounts_open(struct clients *clients, const struct acl_user *user)
{
    struct accounts *accounts = clients->accounts;
    uint64_t id = id_of(user);
    struct account *account = map_get(&accounts->by_id, id);

    if (account == NULL) {
        account = account_new(id, user);
        list_push_back(&accounts->all, &account->link);
        (void)map_set(&accounts->by_id, id, account);
    }
    return account;
}

void accounts_close(struct clients *clients, const struct acl_user *user)
{
    struct account *account = map_remove(&clients->accounts->by_id, id_of(user));

    if (account != NULL) {
        account->user = NULL;
    }
}

size_t accounts_count(const struct clients *clients)
{
    return clients->accounts->by_id.count;
}

/* ---- Active users ---- */

/* Keep a user active for `added_ms` longer. Other users take turns only during that time, so what
 * they lose follows what this user asks for. */
static void extend_activity(struct clients *clients, struct account *account, uint64_t added_ms)
{
    struct accounts *accounts = clients->accounts;
    uint64_t now_ns = clients->io.now->ns;
    uint64_t until_ns = MAX(account->active_until_ns, now_ns) + added_ms * NS_PER_MS;

    account->active_until_ns = MIN(until_ns, now_ns + ACTIVE_MS_MAX * NS_PER_MS);
    const struct active_user user = {account->id, account->active_until_ns};
    if (user.until_ns >= accounts->last.until_ns) {
        if (accounts->last.id != user.id) {
            accounts->previous = accounts->last;
        }
        accounts->last = user;
    } else if (user.until_ns > accounts->previous.until_ns) {
        accounts->previous = user;
    }
}

/* Return the activity that the requests of a report add by their duration. Without it, a client
 * that waits for each reply would lose its protection by being delayed. */
static uint64_t duration_ms(const uint64_t growth[USAGES_COUNT])
{
    return MIN((growth[USAGE_RUN_US] + growth[USAGE_QUEUED_US]) / 1000, (uint64_t)ACTIVE_MS_MAX);
}

void account_set_active(struct clients *clients, struct account *account)
{
    struct accounts *accounts = clients->accounts;

    if (accounts->by_id.count == 1) {
        return;
    }
    uint64_t before_ns = account->active_until_ns;
    uint64_t steady_ns = clients->now.ns + ACTIVE_MS_MAX / 2 * NS_PER_MS;
    extend_activity(clients, account, ACTIVE_MS);
    account->was_active = true;
    /* The other nodes hear at once of a new user, and again when it has earned enough activity to
     * last until the next regular report. */
    bool is_new = before_ns == 0 || before_ns + ACTIVE_MS_MAX * NS_PER_MS <= clients->now.ns;
    bool became_steady = before_ns < steady_ns && account->active_until_ns >= steady_ns;
    if ((is_new || became_steady) && clients_view(clients)->members_count > 1) {
        unsigned members_count = clients_view(clients)->members_count;
        timer_set_by(clients->timers, &accounts->early_report,
                     accounts->reported_ns +
                         MAX(members_count, (unsigned)REPORT_INTERVAL_MIN_MS) * NS_PER_MS);
    }
}

uint64_t account_rivals_until_ns(const struct clients *clients, const struct account *account)
{
    const struct accounts *accounts = clients->accounts;

    return accounts->last.id != account->id ? accounts->last.until_ns : accounts->previous.until_ns;
}

bool account_has_rivals(const struct clients *clients, const struct account *account)
{
    return account_rivals_until_ns(clients, account) > clients->now.ns;
}

bool accounts_are_competing(const struct clients *clients, uint64_t now_ns)
{
    return clients->accounts->previous.until_ns > now_ns;
}

/* ---- Reports ---- */

static bool is_zero(const uint64_t usage[USAGES_COUNT])
{
    static const uint64_t ZERO[USAGES_COUNT];

    return memcmp(usage, ZERO, sizeof(ZERO)) == 0;
}

static void put_entry(struct clients *clients, struct account *account, struct buf *report)
{
    if (account->was_active) {
        extend_activity(clients, account, duration_ms(account->unreported));
    }
    buf_put_be64(report, account->id);
    buf_put_u8(report, account->was_active);
    account->was_active = false;
    for (enum usage usage = 0; usage < USAGES_COUNT; usage++) {
        buf_put_varint(report, account->unreported[usage]);
        account->reported[usage] += account->unreported[usage];
        account->unreported[usage] = 0;
    }
}

void accounts_report(struct clients *clients)
{
    struct buf report;

    if (accounts_count(clients) == 1 &&
        clients->io.now->ns < clients->accounts->statistics_due_ns) {
        return;
    }
    buf_init(&report, SIZE_MAX);
    LIST_FOR_SAFE (item, after, &clients->accounts->all) {
        struct account *account = CONTAINER_OF(item, struct account, link);
        if (account->user == NULL && account->calls_count == 0) {
            account_free(account);
        } else if (account->user != NULL &&
                   (account->was_active || !is_zero(account->unreported))) {
            put_entry(clients, account, &report);
        }
    }
    if (report.size > 0 && clients_view(clients)->members_count > 1) {
        clients->accounts->reported_ns = clients->io.now->ns;
        clients->accounts->statistics_due_ns =
            clients->io.now->ns + clients_view(clients)->members_count * STATISTICS_MS * NS_PER_MS;
        const struct server_request request = {SERVER_TOPIC_ACCOUNTS, buf_bytes(&report),
                                               .timeout_ms = clients->options->request_timeout_ms};
        clients->io.query(clients->io.context,
                          &(struct cluster_query){CLUSTER_QUERY_SERVERS, .server = &request});
    }
    buf_release(&report);
}

bool accounts_on_report(struct clients *clients, struct bytes report, struct buf *response)
{
    struct reader in = reader_of(report);

    (void)response;
    while (!in.failed && reader_left(&in) > 0) {
        uint64_t id = reader_be64(&in);
        /* This node may not know the user yet, or any more. */
        struct account *account = map_get(&clients->accounts->by_id, id);
        bool was_active = reader_u8(&in) != 0;
        uint64_t growth[USAGES_COUNT];
        for (enum usage usage = 0; usage < USAGES_COUNT; usage++) {
            growth[usage] = reader_varint(&in);
        }
        if (account == NULL || in.failed) {
            continue;
        }
        for (enum usage usage = 0; usage < USAGES_COUNT; usage++) {
            account->reported[usage] += growth[usage];
        }
        if (was_active) {
            uint64_t count = MIN(growth[USAGE_REQUESTS], (uint64_t)ACTIVE_MS_MAX / ACTIVE_MS);
            extend_activity(clients, account, count * ACTIVE_MS + duration_ms(growth));
        }
    }
    return !in.failed;
}

void accounts_reset(struct clients *clients)
{
    LIST_FOR (item, &clients->accounts->all) {
        struct account *account = CONTAINER_OF(item, struct account, link);
        /* The sum wraps around to 0, and the other nodes still get the next report. */
        for (enum usage usage = 0; usage < USAGES_COUNT; usage++) {
            account->reported[usage] = 0 - account->unreported[usage];
        }
    }
}

/* ---- Figures ---- */

uint64_t account_total(const struct account *account, enum usage usage)
{
    return account->reported[usage] + account->unreported[usage];
}

const char *account_label(const struct account *account, struct arena *arena)
{
    if (account->user == NULL || (is_zero(account->reported) && is_zero(account->unreported))) {
        return NULL;
    }
    return escape_text(arena, account->user->name, ESCAPE_PERCENT, ESCAPE_INFO_FIELD);
}

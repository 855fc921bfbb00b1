#include "redis/discovery/sentinel.h"

#include "base/hash.h"
#include "base/time_units.h"
#include "redis/host/master.h"
#include "redis/pubsub/pubsub.h"
#include "redis/session/lifecycle.h"
#include "redis/session/session.h"

#include <stdio.h>
#include <string.h>

enum { CHECK_MS = 100, RECONNECT_MS = 1000, NAMES_MAX = 16, NAME_SIZE = 128 };

enum { ASKERS_COUNT = 1024, ASKED_MS = 3000, ASKED_REPEAT_MS = 1000, ASKED_SIZE_MAX = 1024 };

/* A client library takes this long to find that a node has returned. */
enum { RETURNED_MS = 60000 };

/* Carries "HOST MASTER-NAME", or "HOST/LIBRARY MASTER-NAME" for a node that has returned. As a
 * shard channel, it matches no pattern on an older node. */
#define ASKED_CHANNEL BYTES_LITERAL("__sentinel__:asked-for-replicas")

static const char SEPARATORS[] = " ,\t\r\n";

struct master {
    unsigned member;
    char host[128];
    uint16_t port; /* 0 if there has been no master yet. */
};

/* A machine that has asked for replicas. One that loses its place is refused by its client library,
 * which then asks again. */
struct asker {
    uint64_t hash;
    uint64_t until_ns;
    bool was_sent_here; /* Another node has named this host to it as the master. */
};

/* The values of session.told_role. A session with ROLE_EARLY was told "master" before the master
 * can have named its clients to this node. It has ROLE_MASTER if it turns out to be one of them. */
enum role { ROLE_NONE, ROLE_EARLY, ROLE_MASTER, ROLE_REPLICA, ROLES_COUNT };

struct sentinel {
    struct asker askers[ASKERS_COUNT]; /* By the hash of the host. */
    uint32_t told_counts[ROLES_COUNT]; /* The sessions with each role but ROLE_NONE. */
    uint64_t boots_sum;                /* Of the live members. It grows when one returns. */
    struct timer check;
    bool is_watching;
    bool has_new_libraries; /* The sessions with ROLE_EARLY must be looked up again. */
    struct master announced;
    struct master delayed; /* The master that queries name, until it is announced at `due_ns`. */
    uint64_t due_ns;       /* 0 if no change is delayed. */
    char names[NAMES_MAX][NAME_SIZE]; /* The latest first; "" if unused. */
};

static void on_timer(void *context, struct timer *timer);

struct sentinel *sentinel_new(struct clients *clients)
{
    struct sentinel *sentinel = mem_alloc_zero(1, sizeof(*sentinel));

    sentinel->check = (struct timer){.fire = on_timer, .context = clients};
    return sentinel;
}

void sentinel_free(struct clients *clients)
{
    mem_free(clients->sentinel);
}

/* ---- The master ---- */

uint16_t sentinel_client_port(const struct cluster_view *view, const struct view_member *member)
{
    int distance = 1 + host_member_index(member->name); /* See config/instances.h. */

    for (unsigned i = 0; i < view->members_count && member->client_port > distance; i++) {
        const struct view_member *other = &view->members[i];
        if (other != member && other->status < MEMBER_REMOVED &&
            host_is_same(other->name, member->name)) {
            return (uint16_t)(member->client_port - distance);
        }
    }
    return member->client_port;
}

/* ---- The replicas ---- */

bool sentinel_is_replica(const struct cluster_view *view, const struct view_member *member,
                         const struct view_member *master)
{
    return master != NULL && master_is_eligible(view, member) && member->weight > 0 &&
           member->status == MEMBER_ACTIVE && member->is_off_map == master->is_off_map &&
           host_is_first(member->name) && !host_is_same(member->name, master->name);
}

/* Record a question from `host`, which may include a library. Return false if one has been recorded
 * just before. */
static bool record_asker(struct clients *clients, struct bytes host, bool was_sent_here)
{
    bool has_library = memchr(host.data, '/', host.size) != NULL;
    uint64_t valid_ms = has_library ? RETURNED_MS : ASKED_MS;
    uint64_t repeat_ms = has_library ? 1 : ASKED_REPEAT_MS; /* Members may return in turn. */
    uint64_t hash = hash_seeded(host, clients->seed),
             until_ns = clients->now.ns + valid_ms * NS_PER_MS;
    struct asker *asker = &clients->sentinel->askers[hash % ASKERS_COUNT];

    if (asker->hash == hash && asker->was_sent_here == was_sent_here &&
        asker->until_ns + repeat_ms * NS_PER_MS > until_ns) {
        return false;
    }
    *asker = (struct asker){hash, until_ns, was_sent_here};
    return true;
}

static struct bytes library_of(const struct session *session)
{
    struct bytes host = login_host_of(bytes_of(session->address));

    return bytes_of(arena_printf(&session->clients->arena, "%.*s/%s", (int)host.size,
                                 (const char *)host.data, session->lib_name));
}

static void share_asker(struct session *session, struct bytes host,
                        const struct view_member *master)
{
    const struct clients_io *io = &session->clients->io;

    if (record_asker(session->clients, host, false /* was_sent_here */)) {
        const char *message = arena_printf(&session->clients->arena, "%.*s %s", (int)host.size,
                                           (const char *)host.data, master->name);
        (void)io->publish(io->context, &(struct publication){.kind = CHANNEL_SHARD,
                                                             .channel = ASKED_CHANNEL,
                                                             .message = bytes_of(message),
                                                             .is_for_nodes = true});
    }
}

void sentinel_on_replicas_named(struct session *session, const struct view_member *master)
{
    share_asker(session, login_host_of(bytes_of(session->address)), master);
}

bool sentinel_on_published(struct clients *clients, const struct publication *message)
{
    if (message->kind != CHANNEL_SHARD || !bytes_equal(message->channel, ASKED_CHANNEL)) {
        return false;
    }
    const struct cluster_view *view = clients_view(clients);
    const char *text = arena_printf(&clients->arena, "%.*s",
                                    (int)MIN(message->message.size, (size_t)ASKED_SIZE_MAX),
                                    (const char *)message->message.data);
    const char *space = strchr(text, ' ');
    if (space == NULL || view->members_count == 0) {
        return true;
    }
    struct bytes host = {(const uint8_t *)text, (size_t)(space - text)};
    /* The sender may not reach this node's master, and then names this node in its place. */
    (void)record_asker(clients, host, host_is_same(space + 1, view->members[view->self].name));
    if (clients->sentinel->told_counts[ROLE_EARLY] > 0 && memchr(text, '/', host.size) != NULL) {
        clients->sentinel->has_new_libraries = true;
        timer_set_by(clients->timers, &clients->sentinel->check,
                     clients->now.ns + CHECK_MS * NS_PER_MS);
    }
    return true;
}

/* ---- Roles ---- */

static void set_role(struct session *session, enum role role)
{
    struct clients *clients = session->clients;
    struct sentinel *sentinel = clients->sentinel;

    sentinel->told_counts[session->told_role] -= session->told_role != ROLE_NONE;
    sentinel->told_counts[role] += role != ROLE_NONE;
    session->told_role = (uint8_t)role;
    if (role >= ROLE_MASTER && timer_at_ns(&sentinel->check) == UINT64_MAX) {
        timer_set(clients->timers, &sentinel->check, clients->now.ns + CHECK_MS * NS_PER_MS);
    }
}

static bool is_own_host(const struct cluster_view *view, const struct view_member *member)
{
    return host_is_same(member->name, view->members[view->self].name);
}

static const struct asker *find_asker(const struct clients *clients, struct bytes host)
{
    uint64_t hash = hash_seeded(host, clients->seed);
    const struct asker *asker = &clients->sentinel->askers[hash % ASKERS_COUNT];

    return asker->hash == hash && clients->now.ns < asker->until_ns ? asker : NULL;
}

static bool is_new(const struct session *session)
{
    return session->listener_mode == LISTENER_STANDALONE && session->nested == NULL &&
           session->clients->now.ns < session->opened_ns + ASKED_MS * NS_PER_MS;
}

/* Return the entry of a session's machine or library, or NULL. */
static const struct asker *asker_of(const struct session *session)
{
    const struct clients *clients = session->clients;
    const struct asker *asker = find_asker(clients, login_host_of(bytes_of(session->address)));

    return asker != NULL ? asker : find_asker(clients, library_of(session));
}

const struct view_member *sentinel_tell_role(struct session *session)
{
    bool has_role = session->told_role >= ROLE_MASTER;

    if (!has_role && !is_new(session)) {
        return NULL;
    }
    const struct asker *asker = asker_of(session);
    const struct cluster_view *view = clients_view(session->clients);
    const struct view_member *master = master_choose(view);
    if (!has_role && asker == NULL) {
        if (master == NULL || (!is_own_host(view, master) && master->since_ms < ASKED_MS)) {
            set_role(session, ROLE_EARLY);
        }
        return NULL;
    }
    if (master == NULL || is_own_host(view, master)) {
        /* A session that was told otherwise keeps its role, so that it is closed. */
        set_role(session, has_role ? session->told_role : ROLE_MASTER);
        return NULL;
    }
    if (!has_role) {
        /* Another node may already name this one in place of a master that has become silent. */
        if (asker->was_sent_here ||
            master->pong_ms_ago >= session->clients->options->peer_alive_ms / 2) {
            return NULL;
        }
        set_role(session, ROLE_REPLICA);
    }
    return master;
}

void sentinel_detach(struct session *session)
{
    set_role(session, ROLE_NONE);
}

static void recognize_early_sessions(struct clients *clients)
{
    LIST_FOR (item, sessions_all(clients)) {
        struct session *session = CONTAINER_OF(item, struct session, link);
        if (session->told_role == ROLE_EARLY && find_asker(clients, library_of(session)) != NULL) {
            set_role(session, ROLE_MASTER);
        }
    }
    clients->sentinel->has_new_libraries = false;
}

/* Close the connections whose role has become false. Their machines count as having asked again, so
 * that the next connections get the new role. A stopping node closes all connections soon. */
static void close_misled(struct clients *clients, const struct cluster_view *view,
                         const struct view_member *master)
{
    enum role false_role = is_own_host(view, master) ? ROLE_REPLICA : ROLE_MASTER;

    if (clients->sentinel->told_counts[false_role] == 0 || view->members[view->self].stopping) {
        return;
    }
    LIST_FOR_SAFE (item, after, sessions_all(clients)) {
        struct session *session = CONTAINER_OF(item, struct session, link);
        if (session->told_role == false_role) {
            (void)record_asker(clients, login_host_of(bytes_of(session->address)),
                               false /* was_sent_here */);
            set_role(session, ROLE_NONE);
            lifecycle_close_after_replies(session);
        }
    }
}

/* A client reconnects to a member that returns without asking for replicas again, and must not find
 * a second master there. The master therefore names its clients. As the entries last long, they
 * cover only the same library on each machine. */
static void share_clients(struct clients *clients, const struct cluster_view *view,
                          const struct view_member *master)
{
    struct sentinel *sentinel = clients->sentinel;
    uint64_t previous_sum = sentinel->boots_sum;

    sentinel->boots_sum = 0;
    for (unsigned i = 0; i < view->members_count; i++) {
        sentinel->boots_sum += view->members[i].live ? view->members[i].boot : 0;
    }
    if (previous_sum == 0 || sentinel->boots_sum <= previous_sum) {
        return;
    }
    LIST_FOR (item, sessions_all(clients)) {
        struct session *session = CONTAINER_OF(item, struct session, link);
        if (session->told_role == ROLE_MASTER && session->lib_name[0] != '\0') {
            share_asker(session, library_of(session), master);
        }
    }
}

/* ---- Names ---- */

bool sentinel_next_name(const char **names, struct bytes *out)
{
    *names += strspn(*names, SEPARATORS);
    *out = (struct bytes){(const uint8_t *)*names, strcspn(*names, SEPARATORS)};
    *names += out->size;
    return out->size > 0;
}

static bool is_configured(const struct clients *clients, struct bytes wanted)
{
    struct bytes name;

    for (const char *names = clients->options->sentinel_master_names;
         sentinel_next_name(&names, &name);) {
        if (bytes_equal(name, wanted)) {
            return true;
        }
    }
    return false;
}

void sentinel_remember_name(struct clients *clients, struct bytes name)
{
    char(*names)[NAME_SIZE] = clients->sentinel->names;
    char text[NAME_SIZE] = "";
    unsigned at = 0;

    if (name.size == 0 || name.size >= NAME_SIZE) {
        return;
    }
    memcpy(text, name.data, name.size);
    if (strcspn(text, SEPARATORS) != name.size) {
        return; /* Clients split the messages at spaces. */
    }
    while (at < NAMES_MAX - 1 && strcmp(names[at], text) != 0) {
        at++;
    }
    memmove(names[1], names[0], at * sizeof(names[0]));
    memcpy(names[0], text, sizeof(text));
}

/* ---- Messages ---- */

static void publish(struct clients *clients, const char *channel, const char *message)
{
    pubsub_announce(clients, &(struct publication){.kind = CHANNEL_NAME,
                                                   .channel = bytes_of(channel),
                                                   .message = bytes_of(message)});
}

static void announce(struct clients *clients, struct bytes name_bytes, const struct master *new)
{
    const struct cluster_view *view = clients_view(clients);
    const struct master *old = &clients->sentinel->announced;
    struct arena *arena = &clients->arena;
    const char *name = arena_printf(arena, "%.*s", (int)name_bytes.size, name_bytes.data);
    const char *from = arena_printf(arena, "%s %u", old->host, old->port);
    const char *to = arena_printf(arena, "%s %u", new->host, new->port);

    if (old->member >= view->members_count ||
        !master_is_eligible(view, &view->members[old->member])) {
        publish(clients, "+sdown", arena_printf(arena, "master %s %s", name, from));
    }
    publish(clients, "+switch-master", arena_printf(arena, "%s %s %s", name, from, to));
    publish(clients, "+slave",
            arena_printf(arena, "slave %s:%u %s @ %s %s", old->host, old->port, from, name, to));
}

static void announce_all(struct clients *clients, const struct master *new)
{
    struct bytes name;

    for (const char *names = clients->options->sentinel_master_names;
         sentinel_next_name(&names, &name);) {
        announce(clients, name, new);
    }
    for (unsigned i = 0; i < NAMES_MAX; i++) {
        name = bytes_of(clients->sentinel->names[i]);
        if (name.size > 0 && !is_configured(clients, name)) {
            announce(clients, name, new);
        }
    }
}

/* Return true while the clients of an old master that has closed its connections may be connecting
 * again. ioredis gives up for good if +switch-master arrives during such an attempt. */
static bool must_delay(struct clients *clients)
{
    const struct cluster_view *view = clients_view(clients);
    struct sentinel *sentinel = clients->sentinel;
    unsigned index = sentinel->announced.member;
    const struct view_member *old = index < view->members_count ? &view->members[index] : NULL;

    if (old == NULL || old->self || (old->connected && !old->stopping)) {
        return false;
    }
    if (sentinel->due_ns == 0) {
        sentinel->due_ns = clients->now.ns + RECONNECT_MS * NS_PER_MS;
    }
    return clients->now.ns < sentinel->due_ns;
}

static void announce_change(struct clients *clients, const struct cluster_view *view,
                            const struct view_member *member)
{
    struct master *old = &clients->sentinel->announced;
    struct master new = {.member = (unsigned)(member - view->members),
                         .port = sentinel_client_port(view, member)};
    snprintf(new.host, sizeof(new.host), "%s", member->client_host);
    if (old->port != 0 && clients->sentinel->due_ns != 0 && old->member == new.member) {
        *old = clients->sentinel->delayed; /* The old one is back, but its clients have moved. */
    }
    if (old->port != 0 && (old->port != new.port || strcmp(old->host, new.host) != 0)) {
        if (must_delay(clients)) {
            clients->sentinel->delayed = new;
            return;
        }
        announce_all(clients, &new);
    }
    clients->sentinel->due_ns = 0;
    *old = new;
}

static bool is_needed(const struct sentinel *sentinel)
{
    return sentinel->is_watching ||
           sentinel->told_counts[ROLE_MASTER] + sentinel->told_counts[ROLE_REPLICA] > 0;
}

void sentinel_check(struct clients *clients)
{
    if (!is_needed(clients->sentinel)) {
        return;
    }
    const struct cluster_view *view = clients_view(clients);
    const struct view_member *master = master_choose(view);
    if (master == NULL) {
        return;
    }
    close_misled(clients, view, master);
    share_clients(clients, view, master);
    if (clients->sentinel->is_watching) {
        announce_change(clients, view, master);
    }
}

static bool may_have_subscribers(const struct clients *clients)
{
    static const char *const CHANNELS[] = {"+sdown", "+switch-master", "+slave"};
    bool may = clients->sentinel_pubsub->bytes > 0 || clients->pubsub->counts[CHANNEL_PATTERN] > 0;

    for (size_t i = 0; i < ARRAY_COUNT(CHANNELS); i++) {
        may = may || pubsub_count(clients->pubsub, CHANNEL_NAME, bytes_of(CHANNELS[i])) > 0;
    }
    return may;
}

static void on_timer(void *context, struct timer *timer)
{
    struct clients *clients = context;

    if (clients->sentinel->has_new_libraries) {
        recognize_early_sessions(clients);
    }
    clients->sentinel->is_watching = may_have_subscribers(clients);
    timer_set(clients->timers, timer,
              is_needed(clients->sentinel) ? clients->now.ns + CHECK_MS * NS_PER_MS : UINT64_MAX);
    sentinel_check(clients);
}

void sentinel_on_subscribe(struct session *session, struct bytes name)
{
    struct clients *clients = session->clients;
    struct sentinel *sentinel = clients->sentinel;
    bool may_match = name.size > 0 && (name.data[0] == '+' || name.data[0] == '[');

    if (!sentinel->is_watching && (may_match || session->listener_mode == LISTENER_SENTINEL)) {
        sentinel->is_watching = true;
        sentinel->announced.port = 0;
        const struct cluster_view *view = clients_view(clients);
        const struct view_member *master = master_choose(view);
        if (master != NULL) {
            announce_change(clients, view, master); /* This only records the master. */
        }
        timer_set(clients->timers, &sentinel->check, clients->now.ns + CHECK_MS * NS_PER_MS);
    }
}

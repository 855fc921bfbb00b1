#include "redis/session/sentinel.h"

#include "base/time_units.h"
#include "redis/host/master.h"
#include "redis/session/pubsub.h"
#include "redis/session/session.h"

#include <stdio.h>
#include <string.h>

enum { CHECK_MS = 100, RECONNECT_MS = 1000, NAMES_MAX = 16, NAME_SIZE = 128 };

static const char SEPARATORS[] = " ,\t\r\n";

struct master {
    unsigned member;
    char host[128];
    uint16_t port; /* 0 if there has been no master yet. */
};

struct sentinel {
    struct timer check;
    bool is_watching;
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
    return master != NULL && master_is_eligible(view, member) && member->replica_port != 0 &&
           member->weight > 0 && member->status == MEMBER_ACTIVE &&
           member->is_off_map == master->is_off_map && host_is_first(member->name) &&
           !host_is_same(member->name, master->name);
}

const struct view_member *sentinel_master_of(const struct session *session)
{
    if (!session->is_replica_port) {
        return NULL;
    }
    const struct cluster_view *view = clients_view(session->clients);
    if (view->members_count == 0) {
        return NULL;
    }
    const struct view_member *master = master_choose(view);
    return master != NULL ? master : &view->members[view->self];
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
    const char *host = old->host;
    unsigned port = old->port;
    if (old->member < view->members_count && view->members[old->member].replica_port != 0) {
        host = view->members[old->member].replica_host;
        port = view->members[old->member].replica_port;
    }
    publish(clients, "+slave",
            arena_printf(arena, "slave %s:%u %s %u @ %s %s", host, port, host, port, name, to));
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

void sentinel_check(struct clients *clients)
{
    if (!clients->sentinel->is_watching) {
        return;
    }
    const struct cluster_view *view = clients_view(clients);
    const struct view_member *master = master_choose(view);
    if (master != NULL) {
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

    clients->sentinel->is_watching = may_have_subscribers(clients);
    timer_set(clients->timers, timer,
              clients->sentinel->is_watching ? clients->now.ns + CHECK_MS * NS_PER_MS : UINT64_MAX);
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

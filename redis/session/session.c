#include "redis/session/session.h"

#include "base/glob.h"
#include "base/hash.h"
#include "base/map.h"
#include "redis/acl/acl.h"
#include "redis/acl/channels.h"
#include "redis/session/multi_queue.h"

#include <stdio.h>

enum { INITIAL_CALLS = 32 }; /* Calls that a session may start before its value sizes are known. */

struct sessions {
    struct map by_id, by_number;
    struct list open, closed, monitors;
    struct list queues[SESSION_QUEUES_COUNT];
    uint32_t count, paused_count;
    uint64_t last_number;
    uint64_t large_request_bytes, queued_bytes; /* The sums of those of the sessions. */
};

/* ---- Client ids ---- */

enum { NUMBER_BITS = 43, NUMBERS_PER_MS = 64 };

static const uint64_t NUMBERS_COUNT = 1ULL << NUMBER_BITS;

static_assert(CONFIGURATION_MEMBERS_MAX <= 1 << (53 - NUMBER_BITS), "ids are below 2^53");

uint64_t sessions_first_number(int64_t wall_ms)
{
    return (uint64_t)wall_ms * NUMBERS_PER_MS % (NUMBERS_COUNT / 2); /* Half is left for the run. */
}

uint64_t session_client_id(const struct session *session)
{
    return (uint64_t)clients_view(session->clients)->self << NUMBER_BITS | session->number;
}

uint64_t client_id_member(uint64_t client_id)
{
    return client_id >> NUMBER_BITS;
}

struct session *sessions_find_client(const struct clients *clients, uint64_t client_id)
{
    return client_id_member(client_id) == clients_view(clients)->self
               ? map_get(&clients->sessions->by_number, client_id % NUMBERS_COUNT)
               : NULL;
}

/* ---- The table ---- */

struct sessions *sessions_new(uint64_t last_number)
{
    struct sessions *sessions = mem_alloc_zero(1, sizeof(*sessions));

    sessions->last_number = last_number;
    map_init(&sessions->by_id);
    map_init(&sessions->by_number);
    list_init(&sessions->open);
    list_init(&sessions->closed);
    list_init(&sessions->monitors);
    for (size_t i = 0; i < SESSION_QUEUES_COUNT; i++) {
        list_init(&sessions->queues[i]);
    }
    return sessions;
}

void sessions_free(struct clients *clients)
{
    ASSERT(clients->sessions->count == 0);
    ASSERT(list_empty(&clients->sessions->closed));
    map_release(&clients->sessions->by_id);
    map_release(&clients->sessions->by_number);
    mem_free(clients->sessions);
}

struct session *sessions_find(const struct clients *clients, uint64_t id)
{
    return map_get(&clients->sessions->by_id, id);
}

const struct list *sessions_all(const struct clients *clients)
{
    return &clients->sessions->open;
}

uint32_t sessions_count(const struct clients *clients)
{
    return clients->sessions->count;
}

uint32_t sessions_paused_count(const struct clients *clients)
{
    return clients->sessions->paused_count;
}

const struct list *sessions_monitors(const struct clients *clients)
{
    return &clients->sessions->monitors;
}

bool sessions_are_monitored(const struct clients *clients)
{
    return !list_empty(&clients->sessions->monitors);
}

uint64_t sessions_output_limit(const struct clients *clients)
{
    return options_pause_bytes(clients->options, clients->sessions->count);
}

struct session *session_new(struct clients *clients, uint64_t id, enum listener_mode listener_mode,
                            const char *address)
{
    struct sessions *sessions = clients->sessions;
    struct session *session = mem_alloc_zero(1, sizeof(*session));

    session->clients = clients;
    session->id = id;
    session->number = ++sessions->last_number;
    session->is_replica_port = listener_mode == LISTENER_REPLICA;
    session->serves_http_keys = listener_mode == LISTENER_HTTP_KEYS;
    session->listener_mode =
        session->is_replica_port || session->serves_http_keys ? LISTENER_STANDALONE : listener_mode;
    session->opened_ns = session->paused_changed_ns = clients->now.ns;
    list_init(&session->monitor_link);
    session_reset(session);
    snprintf(session->address, sizeof(session->address), "%s", address);
    list_init(&session->queue_link);
    list_init(&session->calls.list);
    session->calls.typical_bytes = sessions_output_limit(clients) / INITIAL_CALLS;
    resp_parser_init(&session->input.parser);
    buf_init(&session->input.buf, SESSION_INPUT_SLACK_BYTES);
    buf_init(&session->watches.keys, CLIENTS_BUF_SIZE_MAX);

    list_push_back(&sessions->open, &session->link);
    map_set(&sessions->by_id, id, session);
    map_set(&sessions->by_number, session->number, session);
    sessions->count++;
    return session;
}

void session_reset(struct session *session)
{
    session->resp = 2;
    session->database = 0;
    session->name[0] = '\0';
    session->consistency = (struct consistency_request){0};
    session_set_monitor(session, false);
    session->mode = (struct session_mode){0};
    mem_free(session->guarantees);
    session->guarantees = NULL;
}

void session_remove(struct session *session)
{
    struct sessions *sessions = session->clients->sessions;

    ASSERT(!session->closed);
    session->closed = true;
    session_update_memory(session);
    session_dequeue(session);
    list_remove(&session->link);
    list_push_back(&sessions->closed, &session->link);
    map_remove(&sessions->by_id, session->id);
    map_remove(&sessions->by_number, session->number);
    sessions->count--;
    sessions->paused_count -= session->paused;
    list_remove(&session->monitor_link);
}

void sessions_free_closed(struct clients *clients)
{
    LIST_FOR_SAFE (item, after, &clients->sessions->closed) {
        struct session *session = CONTAINER_OF(item, struct session, link);
        ASSERT(list_empty(&session->calls.list));
        session_dequeue(session);
        if (session->subscriptions.bytes > 0) {
            continue;
        }
        list_remove(&session->link);
        buf_release(&session->input.buf);
        multi_queue_end(session);
        mem_free(session->guarantees);
        mem_free(session);
    }
}

/* ---- Queues ---- */

void session_enqueue(struct session *session, enum session_queue queue)
{
    struct sessions *sessions = session->clients->sessions;

    session_dequeue(session);
    list_push_back(&sessions->queues[queue], &session->queue_link);
    if (queue == SESSIONS_RECEIVING) {
        session->queued_bytes = session->buffer_bytes;
        sessions->queued_bytes += session->queued_bytes;
    }
}

void session_dequeue(struct session *session)
{
    list_remove(&session->queue_link);
    if (session->queued_bytes > 0) {
        session->clients->sessions->queued_bytes -= session->queued_bytes;
        session->queued_bytes = 0;
    }
}

struct session *sessions_first(const struct clients *clients, enum session_queue queue)
{
    const struct list *head = &clients->sessions->queues[queue];

    return list_empty(head) ? NULL : CONTAINER_OF(head->next, struct session, queue_link);
}

void sessions_wake(struct clients *clients, enum session_queue queue)
{
    struct session *session;

    ASSERT(queue != SESSIONS_READY);
    while ((session = sessions_first(clients, queue)) != NULL) {
        session_enqueue(session, SESSIONS_READY);
    }
}

/* ---- Fields that the table counts ---- */

void session_pause_reading(struct session *session, bool paused)
{
    struct clients *clients = session->clients;

    if (session->paused != paused && !session->closed) {
        session->paused = paused;
        session->paused_changed_ns = clients->now.ns;
        clients->sessions->paused_count += paused ? 1 : (uint32_t)-1;
        clients->io.pause(clients->io.context, session->id, paused);
    }
}

void session_set_monitor(struct session *session, bool on)
{
    list_remove(&session->monitor_link);
    if (on && !session->closed) {
        list_push_back(&session->clients->sessions->monitors, &session->monitor_link);
    }
    session->mode.monitor = on;
}

bool session_may_list(const struct session *session, struct bytes name, bool is_channel)
{
    const struct session_nested *nested = session->nested;
    uint64_t budget = GLOB_STEPS;

    if (nested != NULL && nested->user == NULL) {
        return true;
    }
    const struct acl_user *user =
        nested != NULL ? acl_find(session->clients->acl, *nested->user) : session->user;
    if (user == NULL) {
        return false;
    }
    if (!is_channel) {
        return acl_may_see(user, (struct acl_sight){.key = &name});
    }
    struct bytes key; /* The channel of a keyspace notification can contain one. */
    return acl_may_subscribe(user, name, false /* is_pattern */, &budget) &&
           (!channels_find_key(name, BYTES_LITERAL(""), &key) || key.size == 0 ||
            acl_may_see(user, (struct acl_sight){&key, .databases = channels_databases(name)}));
}

uint64_t session_hash_rules(const struct session *session)
{
    const struct acl_user *user = session->user;

    return user->unrestricted ? 0
                              : hash_seeded(buf_bytes(&user->definition), session->clients->seed);
}

uint64_t session_active_ns(const struct session *session)
{
    return MAX(session->opened_ns, MAX(session->input.read_ns, session->unblocked_ns));
}

bool session_may_buffer(struct session *session)
{
    session_update_memory(session);
    return session->mode.no_evict ||
           budget_admits_input(session->clients->io.budget, session->buffer_bytes);
}

enum receive_turn session_receive_turn(const struct session *session)
{
    const struct budget *budget = session->clients->io.budget;
    uint64_t part = *budget->limit / 16, used = budget_used(budget);
    uint64_t others = used - session->buffer_bytes;
    const struct sessions *sessions = session->clients->sessions;
    uint64_t waiting = sessions->queued_bytes - session->queued_bytes;
    const struct resp_parser *parser = &session->input.parser;
    uint64_t announced = parser->at + (uint64_t)MAX(parser->bulk_size, (int64_t)0);

    if (!budget_is_large(session->buffer_bytes) || used > 14 * part) {
        return RECEIVE_UNQUEUED;
    }
    /* A request waits before it holds much, so that the one that proceeds has room to run. */
    if (sessions->large_request_bytes - session->large_request_bytes > waiting + part &&
        others + announced > 4 * part) {
        return RECEIVE_LATER;
    }
    return others <= MAX(4 * part, waiting + part) ? RECEIVE_NOW : RECEIVE_IF_ROOM;
}

void session_update_memory(struct session *session)
{
    uint64_t size = session->input.buf.capacity + session->keys.deferred_bytes +
                    session->calls.request_bytes + session->calls.held_bytes +
                    session->backlog.unread_bytes + multi_queue_memory(session->multi) +
                    session->watches.keys.capacity +
                    (session->output.held != NULL ? session->output.held->size : 0);

    if (session->closed) {
        size = 0;
    }
    if (size != session->buffer_bytes) {
        budget_count_buffers(session->clients->io.budget, session->buffer_bytes, size);
        session->buffer_bytes = size;
        uint64_t large_bytes =
            MIN(size, session->input.buf.capacity + session->calls.request_bytes);
        if (!budget_is_large(large_bytes)) {
            large_bytes = 0;
        }
        session->clients->sessions->large_request_bytes +=
            large_bytes - session->large_request_bytes;
        session->large_request_bytes = large_bytes;
    }
}

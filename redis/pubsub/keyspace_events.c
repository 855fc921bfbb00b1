#include "redis/pubsub/keyspace_events.h"

#include "redis/pubsub/outbox.h"
#include "redis/resp/slot_map.h"
#include "redis/session/call.h"

#include <string.h>

/* The parts of an operation that determine its events. */
struct keyspace_event {
    enum op_kind kind;
    bool expires, one_round, is_float;
    bool returns_old; /* SET with the GET option. */
    uint8_t ttl_flags;
    uint8_t database;
    size_t size;
    uint8_t key[];
};

static uint32_t enabled_classes(const struct clients *clients)
{
    return clients->options->notify_events;
}

uint32_t keyspace_events_enabled(const struct clients *clients)
{
    uint32_t enabled = enabled_classes(clients);

    return (enabled & (NOTIFY_KEYSPACE | NOTIFY_KEYEVENT)) == 0 ? 0 : enabled;
}

bool keyspace_events_need_order(const struct clients *clients)
{
    return (keyspace_events_enabled(clients) &
            (NOTIFY_STRING | NOTIFY_GENERIC | NOTIFY_REPLACED)) != 0 &&
           clients->io.orders_messages(clients->io.context);
}

static void publish(struct clients *clients, enum notify_class class, const char *name,
                    uint8_t database, struct bytes key)
{
    if ((keyspace_events_enabled(clients) & class) != 0) {
        outbox_publish_effect(clients, (struct outgoing){.call = NULL},
                              &(struct side_effect){.kind = EFFECT_EVENT,
                                                    .tag = database,
                                                    .number = class,
                                                    .first = bytes_of(name),
                                                    .second = key});
    }
}

/* A command without key arguments, such as FLUSHALL, publishes nothing. */
static struct keyspace_event *event_new(const struct call *call, const struct op *op)
{
    uint32_t enabled = enabled_classes(call->clients);
    struct key_parts parts;

    if ((enabled & (NOTIFY_KEYSPACE | NOTIFY_KEYEVENT)) == 0 || call->command->first == 0 ||
        key_decode(op->key, &parts) != OK) {
        return NULL;
    }
    struct keyspace_event *event = mem_alloc_zero(1, sizeof(*event) + parts.user.size);
    event->kind = op->kind;
    event->expires = op->expiry_ms != 0;
    event->one_round = op->one_round;
    event->is_float = op->is_float;
    event->returns_old = op->kind == OP_SET && op->want_old;
    event->ttl_flags = op->ttl_flags;
    event->database = parts.database;
    event->size = parts.user.size;
    if (parts.user.size > 0) {
        memcpy(event->key, parts.user.data, parts.user.size);
    }
    return event;
}

struct keyspace_event *keyspace_events_begin(const struct call *call, struct op *op)
{
    struct keyspace_event *event = event_new(call, op);

    if ((enabled_classes(call->clients) & NOTIFY_REPLACED) != 0 && op->kind == OP_SET &&
        !op->one_round) {
        op->want_old = true;
    }
    return event;
}

/* Publish the events of a string that has replaced the value which `result` has found. */
static void publish_replaced(struct clients *clients, const struct keyspace_event *event,
                             const struct op_result *result, struct bytes key)
{
    if (event->kind != OP_SET || event->one_round || !result->found) {
        return;
    }
    publish(clients, NOTIFY_OVERWRITTEN, "overwritten", event->database, key);
    if (!value_type_is_string(result->type)) {
        publish(clients, NOTIFY_TYPE_CHANGED, "type_changed", event->database, key);
    }
}

static void publish_set(struct call *call, const struct keyspace_event *event,
                        const struct op_result *result, struct bytes key)
{
    struct clients *clients = call->clients;

    if (call->command->traits.reporting.restore) { /* Redis deletes the old key first. */
        publish(clients, NOTIFY_NEW, "new", event->database, key);
        publish(clients, NOTIFY_GENERIC, "restore", event->database, key);
        publish_replaced(clients, event, result, key);
        return;
    }
    if (event->kind == OP_SET && !event->one_round && !result->found) {
        publish(clients, NOTIFY_NEW, "new", event->database, key);
    }
    publish_replaced(clients, event, result, key);
    publish(clients, NOTIFY_STRING, "set", event->database, key);
    if (event->expires) {
        publish(clients, NOTIFY_GENERIC, "expire", event->database, key);
    }
}

static void publish_result(struct call *call, const struct keyspace_event *event,
                           const struct op_result *result, struct bytes key)
{
    struct clients *clients = call->clients;
    uint8_t database = event->database;
    bool reads = (event->kind == OP_GET && !call->writes) || event->returns_old ||
                 call->command->traits.reporting.lookup;

    /* As in Redis, subcommands such as MEMORY USAGE report no miss. */
    if (reads && !result->found && strchr(call->command->name, '|') == NULL) {
        publish(clients, NOTIFY_MISS, "keymiss", database, key);
    }
    switch (event->kind) {
    case OP_SET:
    case OP_CAUSAL_SET:
        publish_set(call, event, result, key);
        return;
    case OP_DEL:
        if (result->found ||
            event->one_round) { /* A one-round delete cannot know whether the key existed. */
            publish(clients, NOTIFY_GENERIC, "del", database, key);
        }
        return;
    case OP_CAUSAL_DEL:
        if (result->removed > 0) {
            publish(clients, NOTIFY_GENERIC, "del", database, key);
        }
        return;
    case OP_EXPIRE:
        if (result->removed > 0) {
            publish(clients, NOTIFY_GENERIC,
                    (event->ttl_flags & TTL_ENDS) != 0      ? "del"
                    : (event->ttl_flags & TTL_PERSIST) != 0 ? "persist"
                                                            : "expire",
                    database, key);
        }
        return;
    case OP_INCREMENT:
        if (!result->found) {
            publish(clients, NOTIFY_NEW, "new", database, key);
        }
        publish(clients, NOTIFY_STRING, event->is_float ? "incrbyfloat" : "incrby", database, key);
        return;
    case OP_GET:
    case OP_CAUSAL_GET:
    case OP_DELETE_EXPIRED:
    case OP_EXPLAIN:
    case OP_BULK_WRITE:
    case OP_EDIT:
    case OP_RESOLVE_ORPHANS:
        return;
    }
}

void keyspace_events_end(struct keyspace_event *event, struct call *call,
                         const struct op_result *result)
{
    if (event == NULL) {
        return;
    }
    if (result->outcome == OUTCOME_DONE) {
        publish_result(call, event, result, (struct bytes){event->key, event->size});
    }
    mem_free(event);
}

void keyspace_events_on_removed(struct clients *clients, struct bytes key, enum purge_kind kind)
{
    enum notify_class class = kind == PURGE_EVICTED_KEY ? NOTIFY_EVICTED : NOTIFY_EXPIRED;
    struct key_parts parts;

    if ((enabled_classes(clients) & class) == 0 || key_decode(key, &parts) != OK) {
        return;
    }
    const struct cluster_view *view = clients_view(clients);
    if (kind == PURGE_EVICTED_KEY) {
        publish(clients, class, "evicted", parts.database, parts.user);
    } else if (view->place != NULL && slot_map_global_primary(view, parts.slot) == view->self) {
        publish(clients, class, "expired", parts.database, parts.user);
    }
}

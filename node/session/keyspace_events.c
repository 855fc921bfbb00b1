#include "node/session/keyspace_events.h"

#include "node/resp/slot_map.h"
#include "node/session/call.h"
#include "node/session/pubsub.h"

#include <string.h>

struct notice {
    enum op_kind kind;
    bool expires, one_round, is_float;
    bool asks; /* SET ... GET: it reads first. */
    uint8_t touch;
    uint8_t database;
    size_t size;
    uint8_t key[];
};

enum { CHANNEL_SLACK = 64 };

static uint32_t notice_events(const struct clients *clients)
{
    return clients->options->notify_events | clients->peer_notify_events;
}

static void tell_one(struct clients *clients, struct bytes channel, struct bytes message)
{
    pubsub_publish(
        clients, NULL,
        &(struct publication){.kind = CHANNEL_NAME, .channel = channel, .message = message});
}

/* __keyspace@0__:key event, and __keyevent@0__:event key. */
static void tell(struct clients *clients, enum notify_class class, const char *event,
                 uint8_t database, struct bytes key)
{
    uint32_t wanted = notice_events(clients);
    struct buf channel;

    if ((wanted & class) == 0) {
        return;
    }
    buf_init(&channel, key.size + CHANNEL_SLACK);
    if ((wanted & NOTIFY_KEYSPACE) != 0) {
        buf_printf(&channel, "__keyspace@%u__:", database);
        buf_put_bytes(&channel, key);
        tell_one(clients, buf_bytes(&channel), bytes_of(event));
        buf_clear(&channel);
    }
    if ((wanted & NOTIFY_KEYEVENT) != 0) {
        buf_printf(&channel, "__keyevent@%u__:%s", database, event);
        tell_one(clients, buf_bytes(&channel), key);
    }
    buf_release(&channel);
}

/* Commands that name no key, as FLUSHALL, tell nothing of the keys that they find. */
static struct notice *notice_new(const struct call *call, const struct op *op)
{
    uint32_t wanted = notice_events(call->clients);
    struct key_parts parts;

    if ((wanted & (NOTIFY_KEYSPACE | NOTIFY_KEYEVENT)) == 0 || call->command->first == 0 ||
        key_decode(op->key, &parts) != OK) {
        return NULL;
    }
    struct notice *notice = mem_alloc_zero(1, sizeof(*notice) + parts.user.size);
    notice->kind = op->kind;
    notice->expires = op->expiry_ms != 0;
    notice->one_round = op->one_round;
    notice->is_float = op->is_float;
    notice->asks = op->kind == OP_SET && op->want_old;
    notice->touch = op->touch;
    notice->database = parts.database;
    notice->size = parts.user.size;
    if (parts.user.size > 0) {
        memcpy(notice->key, parts.user.data, parts.user.size);
    }
    return notice;
}

struct notice *keyspace_events_begin(const struct call *call, struct op *op)
{
    struct notice *notice = notice_new(call, op);

    if ((notice_events(call->clients) & NOTIFY_NEW) != 0 && op->kind == OP_SET && !op->one_round) {
        op->want_old = true;
    }
    return notice;
}

static void tell_set(struct call *call, const struct notice *notice, bool found, struct bytes key)
{
    struct clients *clients = call->clients;

    if (notice->kind == OP_SET && !notice->one_round && !found) {
        tell(clients, NOTIFY_NEW, "new", notice->database, key);
    }
    if ((call->command->traits & COMMAND_RESTORE) != 0) {
        tell(clients, NOTIFY_GENERIC, "restore", notice->database, key);
        return;
    }
    tell(clients, NOTIFY_STRING, "set", notice->database, key);
    if (notice->expires) {
        tell(clients, NOTIFY_GENERIC, "expire", notice->database, key);
    }
}

static void tell_done(struct call *call, const struct notice *notice,
                      const struct op_result *result, struct bytes key)
{
    struct clients *clients = call->clients;
    uint8_t database = notice->database;
    bool reads = (notice->kind == OP_GET && !call->writes) || notice->asks ||
                 (call->command->traits & COMMAND_LOOKUP) != 0;

    if (reads && !result->found && strchr(call->command->name, '|') == NULL) {
        tell(clients, NOTIFY_MISS, "keymiss", database, key); /* MEMORY USAGE misses in silence. */
    }
    switch (notice->kind) {
    case OP_SET:
    case OP_CAUSAL_SET:
        tell_set(call, notice, result->found, key);
        return;
    case OP_DEL:
        if (result->found || notice->one_round) { /* One round does not see what was there. */
            tell(clients, NOTIFY_GENERIC, "del", database, key);
        }
        return;
    case OP_CAUSAL_DEL:
        if (result->removed > 0) {
            tell(clients, NOTIFY_GENERIC, "del", database, key);
        }
        return;
    case OP_TOUCH:
        if (result->removed > 0) {
            tell(clients, NOTIFY_GENERIC,
                 (notice->touch & TOUCH_ENDS) != 0      ? "del"
                 : (notice->touch & TOUCH_PERSIST) != 0 ? "persist"
                                                        : "expire",
                 database, key);
        }
        return;
    case OP_INCREMENT:
        if (!result->found) {
            tell(clients, NOTIFY_NEW, "new", database, key);
        }
        tell(clients, NOTIFY_STRING, notice->is_float ? "incrbyfloat" : "incrby", database, key);
        return;
    case OP_GET:
    case OP_CAUSAL_GET:
    case OP_REAP:
    case OP_EXPLAIN:
    case OP_SETTLE:
        return;
    }
}

void keyspace_events_end(struct notice *notice, struct call *call, const struct op_result *result)
{
    if (notice == NULL) {
        return;
    }
    if (result->outcome == OUTCOME_DONE) {
        tell_done(call, notice, result, (struct bytes){notice->key, notice->size});
    }
    mem_free(notice);
}

void keyspace_events_on_expired(struct clients *clients, struct bytes key)
{
    struct key_parts parts;

    if ((notice_events(clients) & NOTIFY_EXPIRED) == 0 || key_decode(key, &parts) != OK) {
        return;
    }
    const struct view *view = clients_view(clients);
    if (view->place != NULL && slot_map_primary(view, parts.slot) == view->self) {
        tell(clients, NOTIFY_EXPIRED, "expired", parts.database, parts.user);
    }
}

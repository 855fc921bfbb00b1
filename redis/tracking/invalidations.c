/* redis/tracking/invalidations.c - sends a tracking client its invalidations, in the right order.
 */
#include "redis/tracking/invalidations.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "base/refbuf.h"
#include "keyspace/notify/feed_consumer.h"
#include "redis/acl/acl.h"
#include "redis/pubsub/pubsub.h"
#include "redis/session/call.h"
#include "redis/session/session.h"
#include "redis/tracking/tracking.h"
#include "redis/types/effects.h"

#include <string.h>

enum {
    HELD_COUNT_MAX = 2048,            /* Of one client. */
    HELD_SIZE_MAX = 32 * 1024 * 1024, /* Of all clients. */
    NAMES_SIZE = 64 * 1024,           /* A message with this many bytes takes no further key. */
    SHARED_SIZE_MIN = 2048,
};

struct held {
    struct list link;
    /* With a `key`: the ring of those with the same hash, from the oldest in `held_by_key`. */
    struct list same_key;
    const struct call *call; /* NULL: the end of the running EXEC. */
    struct invalidation invalidation;
};

/* ---- Messages ---- */

/* Send `message`, followed by `share` unless that is NULL, and release `message`. */
static void push(struct session *session, struct buf *message, struct refbuf *share)
{
    const struct clients_io *io = &session->clients->io;
    struct publication rest = {.share = share};

    if (share != NULL) { /* output_push_message adds the last CRLF. */
        rest.message = (struct bytes){share->buf.data, share->buf.size - strlen("\r\n")};
    }
    if (output_reserve_message(session, message->size + rest.message.size)) {
        output_push_message(session, io->keep(io->context, buf_bytes(message)), &rest);
    }
    buf_release(message);
}

static void reply_names(struct reply *reply, struct bytes names)
{
    struct reader in = reader_of(names);
    size_t count = 0;

    for (; reader_left(&in) > 0 && !in.failed; count++) {
        (void)reader_sized(&in);
    }
    if (count == 0 || in.failed) {
        reply_null(reply);
        return;
    }
    reply_array(reply, count);
    for (in = reader_of(names); count > 0; count--) {
        reply_bulk(reply, reader_sized(&in));
    }
}

/* An array of strings is the same in RESP2 and RESP3. */
struct refbuf *invalidations_share(struct bytes names)
{
    struct buf encoded;

    if (names.size < SHARED_SIZE_MIN) {
        return NULL;
    }
    buf_init(&encoded, CLIENTS_BUF_SIZE_MAX);
    reply_names(&(struct reply){.buf = &encoded, .resp = 2}, names);
    return refbuf_from_buf(&encoded);
}

static void push_names(struct session *target, struct bytes names, struct refbuf *share)
{
    struct buf message;
    struct reply reply = {.buf = &message, .resp = target->resp};

    if (target->resp == 2 && !pubsub_is_subscriber(target)) {
        return;
    }
    buf_init(&message, CLIENTS_BUF_SIZE_MAX);
    if (target->resp == 2) {
        reply_array(&reply, 3);
        reply_bulk_text(&reply, "message");
        reply_bulk_text(&reply, "__redis__:invalidate");
    } else {
        reply_push(&reply, 2);
        reply_bulk_text(&reply, "invalidate");
    }
    if (share == NULL) {
        reply_names(&reply, names);
    }
    push(target, &message, share);
}

/* The node that has chosen the names may have older rules. The target then drops all keys. */
void invalidations_push(struct session *target, struct bytes names)
{
    for (struct reader in = reader_of(names); reader_left(&in) > 0 && !in.failed;) {
        struct bytes name = reader_sized(&in);
        if (!acl_may_see(target->user, (struct acl_sight){.key = &name})) {
            names.size = 0;
            break;
        }
    }
    push_names(target, names, NULL);
}

void invalidations_break_redirect(struct tracking_client *client)
{
    struct buf message;
    struct reply reply = {.buf = &message, .resp = client->session->resp};

    client->is_redirect_broken = true;
    if (reply.resp > 2) {
        buf_init(&message, CLIENTS_BUF_SIZE_MAX);
        reply_push(&reply, 2);
        reply_bulk_text(&reply, "tracking-redir-broken");
        reply_integer(&reply, (int64_t)client->options.target);
        push(client->session, &message, NULL);
    }
}

uint64_t invalidations_user_of(const struct session *session)
{
    return hash_xxh3(session->user->name) | 1;
}

struct session *invalidations_find_target(const struct clients *clients, uint64_t target,
                                          uint64_t user)
{
    struct session *session = sessions_find_client(clients, target);

    return session != NULL && login_is_authenticated(session) &&
                   (user == 0 || invalidations_user_of(session) == user)
               ? session
               : NULL;
}

static void deliver(struct tracking_client *client, struct bytes names, struct refbuf *share)
{
    struct clients *clients = client->session->clients;
    uint64_t target = client->options.target, member = client_id_member(target);

    if (target == 0) {
        if (client->session->resp > 2) {
            push_names(client->session, names, share);
        }
        return;
    }
    uint64_t user = invalidations_user_of(client->session);
    struct session *local = invalidations_find_target(clients, target, user);
    if (local != NULL) {
        push_names(local, names, share);
        return;
    }
    bool is_remote = member != clients_view(clients)->self;
    if (client->is_redirect_broken || !is_remote) {
        invalidations_break_redirect(client);
    }
    if (is_remote) { /* A target that had another user may have the client's user by now. */
        feed_consumer_relay(keyspace_feed_consumer(clients_keyspace(clients), clients->now),
                            (uint16_t)member, target, user, names);
    }
}

void invalidations_put_name(struct buf *names, struct bytes key)
{
    struct key_parts parts;

    if (key.size > 0 && key_decode(key, &parts) == OK) {
        buf_put_sized(names, parts.user);
    }
}

/* ---- Holding ---- */

/* A blocking command may wait for any time, so nothing is held behind it between attempts. */
static bool may_concern(const struct call *call, struct bytes key)
{
    const struct command *command = call->command;

    if (command == NULL || call->key.deferred ||
        (!command_accesses_data(command) && command->in_multi != IN_MULTI_EXEC) ||
        (call->path == PATH_BLOCKING && !call->done && call->pending == 0 &&
         !call->tracking.has_result)) {
        return false;
    }
    return key.size == 0 || call->key.position == 0 || call->key.position == key_position(key) ||
           (command->traits.transaction.script || command->traits.transaction.other_database);
}

static struct call *newest_call(const struct session *session, struct bytes key)
{
    const struct list *head = &session->calls.list;

    for (struct list *item = head->prev; item != head; item = item->prev) {
        struct call *call = CONTAINER_OF(item, struct call, link);
        if (may_concern(call, key)) {
            return call;
        }
    }
    return NULL;
}

static size_t size_of(const struct invalidation *invalidation)
{
    return invalidation->key.size > 0 ? invalidation->key.size : invalidation->names.size;
}

static uint64_t hash_of(const struct tracking_client *client, struct bytes key)
{
    return hash_seeded(key, client->session->clients->seed);
}

static void add_to_index(struct tracking_client *client, struct held *held)
{
    uint64_t hash = hash_of(client, held->invalidation.key);
    struct held *oldest = map_get(&client->held_by_key, hash);

    if (oldest != NULL) {
        list_insert_before(&oldest->same_key, &held->same_key);
    } else {
        (void)map_set(&client->held_by_key, hash, held);
    }
}

static struct held *next_of_key(const struct held *held)
{
    return CONTAINER_OF(held->same_key.next, struct held, same_key);
}

static void remove_from_index(struct tracking_client *client, struct held *held)
{
    uint64_t hash = hash_of(client, held->invalidation.key);

    if (list_empty(&held->same_key)) {
        (void)map_remove(&client->held_by_key, hash);
    } else if (map_get(&client->held_by_key, hash) == held) {
        (void)map_set(&client->held_by_key, hash, next_of_key(held));
    }
    list_remove(&held->same_key);
    if (client->held_by_key.count == 0) {
        map_release(&client->held_by_key);
    }
}

static void hold(struct tracking_client *client, struct call *call,
                 const struct invalidation *invalidation)
{
    size_t size = size_of(invalidation);

    if (size == 0 && !list_empty(&client->held)) {
        const struct held *last = CONTAINER_OF(client->held.prev, struct held, link);
        if (size_of(&last->invalidation) == 0 && last->call == call) {
            return;
        }
    }
    struct held *held = mem_alloc(sizeof(*held) + size);
    *held = (struct held){.call = call, .invalidation = *invalidation};
    held->invalidation.share = NULL;
    list_init(&held->same_key);
    if (invalidation->key.size > 0) {
        held->invalidation.key.data = memcpy(held + 1, invalidation->key.data, size);
        add_to_index(client, held);
    } else if (size > 0) {
        held->invalidation.names.data = memcpy(held + 1, invalidation->names.data, size);
    }
    list_push_back(&client->held, &held->link);
    client->held_count++;
    client->session->clients->tracking->held_size += sizeof(*held) + size;
    if (call != NULL) {
        call->tracking.holds_invalidations = true;
    }
}

static void free_held(struct tracking_client *client, struct held *held)
{
    if (held->invalidation.key.size > 0) {
        remove_from_index(client, held);
    }
    client->held_count--;
    client->session->clients->tracking->held_size -= sizeof(*held) + size_of(&held->invalidation);
    list_remove(&held->link);
    mem_free(held);
}

/* Each reply searches all held invalidations, so their number is limited. Those that NOLOOP may yet
 * omit must not be replaced, however many keys the transaction writes. They are exempt while its
 * reply is the next one. */
static bool may_hold_more(const struct tracking_client *client, const struct call *call)
{
    const struct session *session = client->session;
    bool may_be_own =
        client->options.noloop && call != NULL && session->calls.list.next == &call->link;

    return (client->held_count < HELD_COUNT_MAX || may_be_own) &&
           session->clients->tracking->held_size < HELD_SIZE_MAX;
}

void invalidations_send(struct tracking_client *client, const struct invalidation *invalidation)
{
    static const struct invalidation ALL;
    struct session *session = client->session;
    struct call *call = newest_call(session, invalidation->key);

    if ((call == NULL && !multi_queue_is_running(session->multi)) ||
        MUTANT(tracking_overtakes_reply)) {
        struct buf names;
        buf_init(&names, CLIENTS_BUF_SIZE_MAX);
        invalidations_put_name(&names, invalidation->key);
        deliver(client, names.size > 0 ? buf_bytes(&names) : invalidation->names,
                invalidation->share);
        buf_release(&names);
    } else if (may_hold_more(client, call)) {
        hold(client, call, invalidation);
    } else {
        hold(client, newest_call(session, ALL.key), &ALL);
    }
}

bool invalidations_drop(struct tracking_client *client, struct bytes key,
                        bool (*is_needless)(const struct invalidation *, const struct call *call,
                                            const void *context),
                        const void *context)
{
    struct held *oldest = map_get(&client->held_by_key, hash_of(client, key));

    for (struct held *held = oldest; held != NULL; held = next_of_key(held)) {
        if (bytes_equal(held->invalidation.key, key) &&
            is_needless(&held->invalidation, held->call, context)) {
            free_held(client, held);
            return true;
        }
        if (next_of_key(held) == oldest) {
            break;
        }
    }
    return false;
}

/* Send the first invalidation of `ready`, together with the others of its prefix. */
static void deliver_first(struct tracking_client *client, struct list *ready)
{
    const void *prefix = CONTAINER_OF(ready->next, struct held, link)->invalidation.prefix;
    struct buf names;

    buf_init(&names, CLIENTS_BUF_SIZE_MAX);
    LIST_FOR_SAFE (item, after, ready) {
        struct held *held = CONTAINER_OF(item, struct held, link);
        if (held->invalidation.prefix == prefix) {
            invalidations_put_name(&names, held->invalidation.key);
            buf_put_bytes(&names, held->invalidation.names);
            free_held(client, held);
        }
        if (prefix == NULL || names.size >= NAMES_SIZE) {
            break;
        }
    }
    deliver(client, buf_bytes(&names), NULL);
    buf_release(&names);
}

void invalidations_on_reply(struct tracking_client *client, const struct call *call)
{
    bool is_in_exec = multi_queue_is_running(client->session->multi);
    bool ends_exec = call->command != NULL && call->command->in_multi == IN_MULTI_EXEC;
    struct list ready;

    if (!call->tracking.holds_invalidations && !ends_exec) {
        return;
    }
    list_init(&ready);
    LIST_FOR_SAFE (item, after, &client->held) {
        struct held *held = CONTAINER_OF(item, struct held, link);
        if (held->call == call) {
            held->call = NULL;
        }
        if (held->call == NULL && !is_in_exec) {
            list_remove(item);
            list_push_back(&ready, item);
        }
    }
    while (!list_empty(&ready)) {
        deliver_first(client, &ready);
    }
}

void invalidations_send_last(struct tracking_client *client)
{
    deliver(client, (struct bytes){NULL, 0}, NULL);
}

void invalidations_discard(struct tracking_client *client)
{
    LIST_FOR_SAFE (item, after, &client->held) {
        free_held(client, CONTAINER_OF(item, struct held, link));
    }
}

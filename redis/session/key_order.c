#include "redis/session/key_order.h"

#include "base/mutant.h"
#include "redis/session/call.h"
#include "redis/session/inflight.h"
#include "redis/session/session.h"

enum { LOOKAHEAD_MAX = 64 }; /* Other calls in a row that a search for coalescing may skip. */

void key_order_attach(struct session *session)
{
    list_init(&session->keys.runnable);
    list_init(&session->keys.unfinished);
    list_init(&session->keys.messages);
}

/* ---- The calls in flight ---- */

static const struct call *oldest_unfinished(const struct session *session)
{
    const struct list *head = &session->keys.unfinished;

    return list_empty(head) ? NULL : CONTAINER_OF(head->next, struct call, key.unfinished_link);
}

enum call_order key_order_current(const struct session *session)
{
    const struct call *oldest = oldest_unfinished(session);

    return oldest != NULL ? oldest->key.order : ORDER_NONE;
}

bool key_order_must_wait(const struct session *session, enum call_order order)
{
    enum call_order current = key_order_current(session);

    if (current == ORDER_NONE || MUTANT(pipeline_ignores_order)) {
        return false;
    }
    return order != current || order == ORDER_ALONE ||
           (session->keys.postponed_count > 0 && !MUTANT(postponed_call_overtaken));
}

void key_order_enter(struct call *call, enum call_order order)
{
    ASSERT(call->key.order == ORDER_NONE);
    call->key.order = order;
    if (order != ORDER_NONE) {
        list_init(&call->key.unfinished_link);
        list_push_back(&call->session->keys.unfinished, &call->key.unfinished_link);
    }
}

void key_order_set_postponed(struct call *call, bool is_postponed)
{
    struct session *session = call->session;

    ASSERT(call->key.order == ORDER_STREAM);
    ASSERT(call->key.postponed != is_postponed);
    call->key.postponed = is_postponed;
    if (is_postponed) {
        session->keys.postponed_count++;
    } else if (--session->keys.postponed_count == 0 && session->block == BLOCK_ORDER) {
        session_enqueue(session, SESSIONS_READY);
    }
}

struct call *key_order_next_postponed(const struct call *call)
{
    struct list *item = call->key.unfinished_link.next;
    struct call *next = CONTAINER_OF(item, struct call, key.unfinished_link);

    return item != &call->session->keys.unfinished && next->key.postponed ? next : NULL;
}

/* ---- Held keys ---- */

bool key_order_is_held(const struct session *session, uint64_t position)
{
    const struct call *call = session->keys.buckets[position % KEY_ORDER_BUCKETS];

    while (call != NULL && call->key.position != position) {
        call = call->key.next;
    }
    return call != NULL;
}

void key_order_hold(struct call *call, uint64_t position)
{
    struct call **bucket = &call->session->keys.buckets[position % KEY_ORDER_BUCKETS];
    struct call_key *key = &call->key;

    ASSERT(!key->held);
    *key = (struct call_key){
        .position = position, .held = true, .next = *bucket, .previous_next = bucket};
    list_init(&key->runnable_link);
    if (key->next != NULL) {
        key->next->key.previous_next = &key->next;
    }
    *bucket = call;
}

/* ---- Choosing the calls that run next ---- */

/* Large values may need a transaction and session guarantees are checked per call, so neither
 * can be coalesced. */
static enum coalesce_kind kind_of(const struct call *call)
{
    bool is_plain = call->session->guarantees == NULL &&
                    call->args.size < call->clients->options->large_value_bytes;

    return is_plain ? call->key.kind : COALESCE_NONE;
}

static struct bytes key_argument(const struct call *call)
{
    struct reader args = reader_of(buf_bytes(&call->args));

    (void)reader_bytes(&args, reader_be32(&args)); /* The command's name. */
    return reader_bytes(&args, reader_be32(&args));
}

/* The keys are compared because different keys can have the same position. */
static bool can_coalesce(const struct call *call, const struct call *previous)
{
    return kind_of(call) == kind_of(previous) && call->database == previous->database &&
           bytes_equal(key_argument(call), key_argument(previous));
}

/* Return how many calls may join the first runnable call. Coalesced GETs are answered together, so
 * their replies must fit the output limit. The size of the value is known from the call that has
 * `finished`. */
static uint32_t coalesced_max(const struct call *finished, enum coalesce_kind kind)
{
    const struct clients *clients = finished->clients;
    uint32_t half = inflight_capacity(clients) / 2; /* The other half is left for other keys. */
    uint32_t entries = half - MIN(half, inflight_count(clients));
    uint64_t size = finished->value_bytes + 1;

    if (kind != COALESCE_GET) {
        return entries;
    }
    if (finished->command == NULL || !finished->command->traits.coalescing.sees_value ||
        size > clients->options->large_value_bytes) {
        return 0;
    }
    return (uint32_t)MIN((uint64_t)entries, sessions_output_limit(clients) / size);
}

static void wake_successors(struct session *session, const struct call *finished)
{
    const struct call *previous = NULL;
    unsigned skipped = 0;
    uint32_t coalesced_left = 0;

    LIST_FOR (item, &session->calls.list) {
        struct call *call = CONTAINER_OF(item, struct call, link);
        if (!call->key.held || call->key.position != finished->key.position) {
            skipped += previous != NULL;
            if (skipped == LOOKAHEAD_MAX) {
                return;
            }
            continue;
        }
        if (!call->key.deferred || !list_empty(&call->key.runnable_link)) {
            return; /* Another call on this key is in flight or about to run. */
        }
        if (previous != NULL && (coalesced_left-- == 0 || !can_coalesce(call, previous))) {
            return;
        }
        call->key.coalesced = previous != NULL;
        call->timed_out = finished->timed_out;
        list_push_back(&session->keys.runnable, &call->key.runnable_link);
        session_enqueue(session, SESSIONS_READY);
        if (kind_of(call) == COALESCE_NONE) {
            return;
        }
        if (previous == NULL) {
            coalesced_left = coalesced_max(finished, kind_of(call));
        }
        previous = call;
        skipped = 0;
    }
}

void key_order_release(struct call *call)
{
    struct session *session = call->session;
    struct call_key *key = &call->key;

    if (key->order != ORDER_NONE) {
        list_remove(&key->unfinished_link);
        if (list_empty(&session->keys.unfinished) && session->block == BLOCK_ORDER) {
            session_enqueue(session, SESSIONS_READY);
        }
    }
    key->order = ORDER_NONE;
    if (!key->held) {
        return;
    }
    key->held = false;
    *key->previous_next = key->next;
    if (key->next != NULL) {
        key->next->key.previous_next = key->previous_next;
    }
    if (session->keys.deferred_count > 0) {
        wake_successors(session, call);
    }
    if (session->block == BLOCK_KEY && session->keys.blocked_position == key->position) {
        session_enqueue(session, SESSIONS_READY);
    }
}

/* ---- Deferred calls ---- */

bool key_order_reserve(struct session *session, uint64_t position)
{
    if (session->keys.deferred_bytes + session->input.request_size <= SESSION_BACKLOG_BYTES) {
        return true;
    }
    session->keys.blocked_position = position;
    return false;
}

static void defer(struct call *call, const struct bytes *argv, uint32_t argc)
{
    struct session_keys *keys = &call->session->keys;

    ASSERT(call->args.size == 0);
    command_args_pack(&call->args, argv, argc);
    call->key.deferred = true;
    keys->deferred_count++;
    keys->deferred_bytes += call->args.size;
}

void key_order_defer(struct call *call, enum coalesce_kind kind, const struct bytes *argv,
                     uint32_t argc)
{
    ASSERT(call->key.held);
    call->key.kind = kind;
    defer(call, argv, argc);
}

bool key_order_delays_message(const struct session *session)
{
    return !list_empty(&session->keys.unfinished) || !list_empty(&session->keys.messages);
}

void key_order_defer_message(struct call *call, const struct bytes *argv, uint32_t argc)
{
    list_init(&call->key.runnable_link);
    list_push_back(&call->session->keys.messages, &call->key.runnable_link);
    defer(call, argv, argc);
}

static struct call *first_of(const struct list *head)
{
    return list_empty(head) ? NULL : CONTAINER_OF(head->next, struct call, key.runnable_link);
}

struct call *key_order_first_message(const struct session *session)
{
    return first_of(&session->keys.messages);
}

struct call *key_order_first_runnable(const struct session *session)
{
    const struct session_keys *keys = &session->keys;
    struct call *message = first_of(&keys->messages);

    if (message == NULL || !list_empty(&keys->runnable)) {
        return first_of(&keys->runnable);
    }
    const struct call *oldest = oldest_unfinished(session);
    return oldest == NULL || oldest->request_start > message->request_start ? message : NULL;
}

void key_order_take(struct call *call)
{
    struct session_keys *keys = &call->session->keys;

    ASSERT(call->key.deferred);
    list_remove(&call->key.runnable_link);
    call->key.deferred = false;
    keys->deferred_count--;
    keys->deferred_bytes -= call->args.size;
}

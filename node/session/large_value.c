#include "node/session/large_value.h"

#include "node/session/invocation.h"
#include "node/session/large_argument.h"
#include "node/session/lifecycle.h"
#include "node/session/operation.h"
#include "node/session/pubsub.h"
#include "quorum/large_value.h"

#include <stdio.h>
#include <string.h>

enum large_state { LARGE_PUTTING, LARGE_SPREADING, LARGE_GATHERING, LARGE_STREAMING };

static const uint64_t WAIT_NS = 20 * 1000 * 1000, GIVE_UP_NS = 10ULL * 1000 * 1000 * 1000;
/* For all of them while the node stops, which has 10 s (SERVER_STOP_MS). */
static const uint64_t STOP_WAIT_NS = 4ULL * 1000 * 1000 * 1000;

struct large {
    struct list link;
    uint64_t token;
    struct call *call;
    uint32_t part;
    enum large_state state;
    struct arena arena;
    struct blob_ref *used; /* All that it names, which stay as long as it does. */
    uint32_t used_count;
    struct blob_ref ref; /* The one that is written or read now. */
    uint32_t next;       /* The piece that comes next. */
    bool waits;          /* For that piece. */
    uint64_t at_ns;      /* When it may be asked for, or put. */
    uint64_t give_up_ns;
    uint64_t memory;
    struct op op;            /* To be started once all is spread. */
    struct op_result result; /* GATHERING: to be handed on with values instead of references. */
    struct version *siblings;
    uint32_t sibling; /* The one that is being read; siblings_count: the value itself. */
    uint8_t *data;    /* Of the value that is being read; */
    uint64_t end;     /* up to here it is wanted. */
};

struct large_values {
    struct list list; /* In the order of their tokens. */
    uint64_t last_token;
    uint64_t deadline_ns;
    uint64_t drain_end_ns; /* When a stopping node abandons them, or UINT64_MAX. */
    uint64_t memory;       /* Bytes of the values that are held as a whole. */
};

void large_value_init(struct clients *clients)
{
    struct large_values *values = mem_alloc_zero(1, sizeof(*values));

    list_init(&values->list);
    values->deadline_ns = values->drain_end_ns = UINT64_MAX;
    clients->large_values = values;
}

static struct large *large_new(struct call *call, uint32_t part, enum large_state state)
{
    struct clients *clients = call->clients;
    struct large *large = mem_alloc_zero(1, sizeof(*large));

    large->token = ++clients->large_values->last_token;
    large->call = call;
    large->part = part;
    large->state = state;
    large->at_ns = clients->now.ns;
    large->give_up_ns = clients->now.ns + GIVE_UP_NS;
    arena_init(&large->arena, 1024);
    list_push_back(&clients->large_values->list, &large->link);
    call->pending++; /* As if an operation was in flight. */
    clients->large_values->deadline_ns = 0;
    return large;
}

/* The call goes on without it. */
static struct call *large_end(struct large *large)
{
    list_remove(&large->link);
    large->call->pending--;
    return large->call;
}

static void large_free(struct clients *clients, struct large *large)
{
    bool wrote = large->state == LARGE_SPREADING;

    for (uint32_t i = 0; i < large->used_count; i++) {
        quorum_blob_leave(clients_quorum(clients), clients->now, &large->used[i], wrote);
    }
    clients->large_values->memory -= large->memory;
    arena_release(&large->arena);
    mem_free(large);
}

void large_value_release(struct clients *clients)
{
    while (!list_empty(&clients->large_values->list)) {
        struct large *large = CONTAINER_OF(clients->large_values->list.next, struct large, link);
        struct call *call = large_end(large);
        if (call->pending == 0) {
            call_free(call);
        }
        large_free(clients, large);
    }
    mem_free(clients->large_values);
}

/* Memory for values in one piece is bounded for all connections together. */
static bool take_memory(struct clients *clients, struct large *large, uint64_t size)
{
    if (clients->large_values->memory + size > clients->options->client_output_max_bytes) {
        return false;
    }
    clients->large_values->memory += size;
    large->memory += size;
    return true;
}

static void use_ref(struct clients *clients, struct large *large, const struct blob_ref *ref)
{
    struct blob_ref *used = ARENA_ARRAY(&large->arena, struct blob_ref, large->used_count + 1);

    if (large->used_count > 0) {
        memcpy(used, large->used, large->used_count * sizeof(*used));
    }
    used[large->used_count++] = *ref;
    large->used = used;
    quorum_blob_use(clients_quorum(clients), clients->now, ref);
}

uint64_t large_value_memory(const struct clients *clients)
{
    return clients->large_values->memory;
}

size_t large_value_session_memory(const struct session *session)
{
    uint64_t size = 0;

    LIST_FOR (link, &session->clients->large_values->list) {
        const struct large *large = CONTAINER_OF(link, struct large, link);
        size += large->call->session == session ? large->memory : 0;
    }
    return (size_t)size;
}

/* -- Writing. */

static void copy_op(struct large *large, const struct op *op)
{
    large->op = *op;
    large->op.key = arena_copy_bytes(&large->arena, op->key);
    large->op.value = arena_copy_bytes(&large->arena, op->value);
    large->op.context =
        arena_copy(&large->arena, op->context, op->context_count * sizeof(struct seen_dot));
}

/* All W owners need has been fetched: what is written now is small. */
static void begin_op(struct clients *clients, struct large *large)
{
    uint8_t ref[BLOB_REF_SIZE];
    struct op op = large->op;

    blob_ref_encode(&large->ref, ref);
    op.value = (struct bytes){ref, sizeof(ref)};
    op.large = true;
    op.sloppy = false; /* Fallbacks keep no large values. */
    operation_submit(large_end(large), large->part, &op);
    large_free(clients, large);
}

static void spread(struct clients *clients, struct large *large)
{
    large->state = LARGE_SPREADING;
    large->at_ns = UINT64_MAX;
    quorum_blob_spread(clients_quorum(clients), clients->now, &large->ref, large->op.w,
                       large->token);
}

static void refuse(struct call *call, uint32_t part, const struct op *op, enum outcome outcome)
{
    struct op_result result = {.outcome = outcome, .slot = key_slot(op->key)};

    call->on_op(call, part, &result);
}

static void put_some(struct clients *clients, struct large *large)
{
    uint64_t end = 0;

    if (!quorum_blob_has_room(clients_quorum(clients))) {
        refuse(large_end(large), large->part, &large->op, OUTCOME_NO_ROOM);
        large_free(clients, large);
        return;
    }
    while (end < large->ref.size && large->at_ns <= clients->now.ns) {
        uint64_t begin = (uint64_t)large->next++ * large->ref.piece_size;
        end = MIN(begin + large->ref.piece_size, large->ref.size);
        struct bytes piece = {large->op.value.data + begin, (size_t)(end - begin)};
        large->at_ns = quorum_blob_put(clients_quorum(clients), clients->now, &large->ref, piece);
    }
    if (end == large->ref.size) {
        spread(clients, large);
    }
}

bool large_value_takes_op(struct call *call, uint32_t part, const struct op *op)
{
    struct clients *clients = call->clients;
    struct quorum *quorum = clients_quorum(clients);
    bool writes = op->kind == OP_SET || op->kind == OP_CAUSAL_SET;

    if (!writes || quorum == NULL || clients->open_group != NULL ||
        (!op->large && op->value.size < clients->options->large_value_bytes)) {
        return false;
    }
    call->value_bytes = UINT32_MAX; /* Or less: it is large. */
    if (op->large) {                /* Its pieces have come before it. */
        struct large *large = large_new(call, part, LARGE_SPREADING);
        bool is_ref = blob_ref_decode(op->value, &large->ref);
        ASSERT(is_ref);
        copy_op(large, op);
        use_ref(clients, large, &large->ref);
        spread(clients, large);
        return true;
    }
    struct large *large = large_new(call, part, LARGE_PUTTING);
    bool fits = take_memory(clients, large, op->value.size);
    if (!fits || !quorum_blob_new(quorum, clients->now, op->value.size,
                                  large_argument_chunk_size(clients, op->value.size), op->key,
                                  &large->ref)) {
        bool is_full = fits && !quorum_blob_has_room(quorum); /* Else the store is behind. */
        (void)large_end(large);
        large_free(clients, large);
        refuse(call, part, op, is_full ? OUTCOME_NO_ROOM : OUTCOME_BUSY);
        return true;
    }
    copy_op(large, op);
    use_ref(clients, large, &large->ref);
    quorum_blob_leave(quorum, clients->now, &large->ref, false); /* Once is enough. */
    return true;
}

/* -- Reading. */

/* Without `why` the client has got all of it; else its connection is closed. */
static void end_stream(struct clients *clients, struct large *large, const char *why)
{
    struct call *call = large_end(large);

    large_free(clients, large);
    if (call->session != NULL && why != NULL) {
        clients->io.log(clients->io.context, LOG_WARNING, why);
        lifecycle_close(call->session);
    }
    call_finish(call);
}

static void stream_piece(struct clients *clients, struct large *large, struct bytes piece)
{
    struct reply reply = call_reply(large->call);

    if (large->next == 0) {
        buf_printf(reply.buf, "$%llu\r\n", (unsigned long long)large->ref.size);
    }
    buf_put_bytes(reply.buf, piece);
    large->next++;
    if ((uint64_t)large->next * large->ref.piece_size >= large->ref.size) {
        buf_put_bytes(reply.buf, BYTES_LITERAL("\r\n"));
        end_stream(clients, large, NULL);
    }
}

/* Hand the result on, whole or as a failure. */
static void end_gather(struct clients *clients, struct large *large, enum outcome outcome)
{
    struct call *call = large_end(large);
    struct op_result result = large->result;

    /* What has been written stays so, although what was there before cannot be told any more. */
    result.outcome = outcome != OUTCOME_DONE && call->writes ? OUTCOME_UNCERTAIN : outcome;
    result.found = result.found && outcome == OUTCOME_DONE;
    result.large = false;
    result.siblings = large->siblings;
    call->on_op(call, large->part, &result);
    large_free(clients, large);
}

/* Which pieces of the value to read: all, but for a command that looks at a part of it. */
static void gather_begin(struct large *large)
{
    const struct call *call = large->call;
    int64_t first = call->numbers[0], last = call->numbers[1];

    large->next = 0;
    large->end = large->ref.size;
    if (call->value_use == VALUE_RANGE) {
        bool some = invocation_clamp_range(&first, &last, (int64_t)large->ref.size);
        large->next = some ? (uint32_t)((uint64_t)first / large->ref.piece_size) : 0;
        large->end = some ? (uint64_t)last + 1 : 1;
    }
}

/* Begin with the next value that is still a reference. Return false when there is none. */
static bool gather_next(struct large *large)
{
    bool found = false;

    if (large->data != NULL) {
        struct bytes value = {large->data, (size_t)large->ref.size};
        if (large->sibling == large->result.siblings_count) {
            large->result.value = value;
            return false;
        }
        large->siblings[large->sibling].payload = value;
        large->siblings[large->sibling].payload_size = value.size;
        large->siblings[large->sibling++].flags &= (uint8_t)~VERSION_LARGE;
    }
    for (; large->sibling < large->result.siblings_count && !found; large->sibling += !found) {
        found = version_blob(&large->siblings[large->sibling], &large->ref);
    }
    found = found || (large->result.large && blob_ref_decode(large->result.value, &large->ref));
    if (found) {
        large->data = arena_alloc(&large->arena, (size_t)large->ref.size);
        gather_begin(large);
    }
    return found;
}

/* Return the size of all large values of a result; `use` keeps them. */
static uint64_t size_of(const struct op_result *result, struct clients *clients, struct large *use)
{
    struct blob_ref ref;
    uint64_t size = 0;

    for (uint32_t i = 0; i <= result->siblings_count; i++) {
        bool large = i < result->siblings_count
                         ? version_blob(&result->siblings[i], &ref)
                         : result->large && blob_ref_decode(result->value, &ref);
        size += large ? ref.size : 0;
        if (large && use != NULL) {
            use_ref(clients, use, &ref);
        }
    }
    return size;
}

/* Nothing else may be told to the connection between the pieces. */
static bool may_stream(const struct call *call)
{
    const struct session *session = call->session;

    return call->value_use == VALUE_STREAMED && session != NULL && !pubsub_is_subscriber(session) &&
           !session->mode.monitor && !session->routing.wants_pushes && !session->calls.exclusive &&
           session->transaction == NULL && call_is_oldest(call);
}

bool large_value_takes_result(struct call *call, uint32_t part, const struct op_result *result)
{
    struct clients *clients = call->clients;
    uint64_t size = size_of(result, clients, NULL);

    call->value_bytes = MAX(call->value_bytes, MAX(size, (uint64_t)result->value.size));
    if (size == 0 || result->outcome != OUTCOME_DONE || call->value_use == VALUE_UNUSED) {
        return false;
    }
    if (may_stream(call)) {
        struct large *large = large_new(call, part, LARGE_STREAMING);
        bool is_ref = blob_ref_decode(result->value, &large->ref);
        ASSERT(is_ref);
        use_ref(clients, large, &large->ref);
        call_set_exclusive(call);
        return true;
    }
    struct large *large = large_new(call, part, LARGE_GATHERING);
    (void)size_of(result, clients, large);
    large->result = *result;
    large->result.value = arena_copy_bytes(&large->arena, result->value);
    large->result.context =
        arena_copy(&large->arena, result->context, result->context_count * sizeof(struct seen_dot));
    large->result.owners = NULL;
    large->result.owners_count = 0;
    large->siblings = arena_copy(&large->arena, result->siblings,
                                 result->siblings_count * sizeof(struct version));
    for (uint32_t i = 0; i < result->siblings_count; i++) {
        large->siblings[i].payload = arena_copy_bytes(&large->arena, result->siblings[i].payload);
    }
    if (!take_memory(clients, large, size)) {
        if (call->session != NULL) { /* Is it too much by itself? */
            uint64_t own = call->kept_bytes + large_value_session_memory(call->session) + size;
            if (own > clients->options->client_output_max_bytes) {
                call->exceeded_limit = "client-output-max-bytes";
            }
        }
        end_gather(clients, large, OUTCOME_BUSY);
        return true;
    }
    bool found = gather_next(large);
    ASSERT(found);
    return true;
}

static void fail_read(struct clients *clients, struct large *large)
{

    if (large->state == LARGE_STREAMING && large->next > 0) {
        end_stream(clients, large, "a large value vanished while a client was reading it: closed");
        return;
    }
    end_gather(clients, large, OUTCOME_UNREADABLE);
}

static struct large *large_find(struct clients *clients, uint64_t token)
{
    LIST_FOR (link, &clients->large_values->list) {
        struct large *large = CONTAINER_OF(link, struct large, link);
        if (large->token == token) {
            return large;
        }
    }
    return NULL;
}

void large_value_on_chunk(struct clients *clients, uint64_t token, enum err err, struct bytes piece)
{
    struct large *large = large_find(clients, token);

    if (large == NULL) {
        return;
    }
    if (large->state == LARGE_SPREADING) {
        begin_op(clients, large);
        return;
    }
    large->waits = false;
    clients->large_values->deadline_ns = 0;
    if (err != OK && err != ERR_NOT_FOUND && clients->now.ns < large->give_up_ns) {
        large->at_ns = clients->now.ns + WAIT_NS; /* It is being fetched anew. */
        return;
    }
    large->give_up_ns = clients->now.ns + GIVE_UP_NS; /* For the next one. */
    if (err != OK || large->call->session == NULL) {
        fail_read(clients, large);
    } else if (large->state == LARGE_STREAMING) {
        stream_piece(clients, large, piece);
    } else {
        uint64_t begin = (uint64_t)large->next++ * large->ref.piece_size;
        ASSERT(begin + piece.size <= large->ref.size);
        memcpy(large->data + begin, piece.data, piece.size);
        if (begin + piece.size >= large->end && !gather_next(large)) {
            end_gather(clients, large, OUTCOME_DONE);
        }
    }
}

/* -- Time. */

uint64_t large_value_deadline_ns(const struct clients *clients)
{
    return clients->large_values->deadline_ns;
}

void large_value_wake(struct clients *clients)
{
    clients->large_values->deadline_ns = 0;
}

void large_value_drain(struct clients *clients)
{
    clients->large_values->drain_end_ns = clients->now.ns + STOP_WAIT_NS;
    clients->large_values->deadline_ns = 0;
}

/* When the next piece may be put or read; UINT64_MAX: something else has to happen first. */
static uint64_t next_ns(const struct large *large)
{
    const struct session *session = large->call->session;
    bool is_read = large->state == LARGE_STREAMING && session != NULL;
    bool waits = large->waits || (is_read && session->output.unread_bytes > 0);

    return MIN(waits ? UINT64_MAX : large->at_ns, large->call->clients->large_values->drain_end_ns);
}

/* The node stops. No version names yet what is still on its way to others. */
static void give_up(struct clients *clients, struct large *large)
{
    if (large->state == LARGE_STREAMING) {
        end_stream(clients, large, "a client was still reading a large value: closed to stop");
    } else if (large->state == LARGE_GATHERING) {
        end_gather(clients, large, OUTCOME_UNREADABLE);
    } else {
        refuse(large_end(large), large->part, &large->op, OUTCOME_BUSY);
        large_free(clients, large);
    }
}

static void go_on(struct clients *clients, struct large *large)
{
    uint64_t token = large->token;

    if (clients->now.ns >= clients->large_values->drain_end_ns) {
        give_up(clients, large);
    } else if (large->state == LARGE_PUTTING) {
        put_some(clients, large);
    } else {
        large->waits = true;
        uint64_t at_ns = quorum_blob_read(clients_quorum(clients), clients->now, &large->ref,
                                          large->next, token);
        large = large_find(clients, token);
        if (large != NULL) {
            large->at_ns = MAX(large->at_ns, at_ns);
        }
    }
}

void large_value_on_timer(struct clients *clients)
{
    uint64_t last = clients->large_values->last_token;

    if (clients->large_values->deadline_ns > clients->now.ns) {
        return;
    }
    clients->large_values->deadline_ns = UINT64_MAX;
    for (struct list *link = clients->large_values->list.next;
         link != &clients->large_values->list;) {
        struct large *large = CONTAINER_OF(link, struct large, link);
        uint64_t token = large->token;
        if (token > last) {
            break; /* It has come meanwhile. */
        }
        if (next_ns(large) <= clients->now.ns) {
            go_on(clients, large);
        }
        /* Any of them may have ended: look for the first one behind it. */
        link = clients->large_values->list.next;
        while (link != &clients->large_values->list &&
               CONTAINER_OF(link, struct large, link)->token <= token) {
            link = link->next;
        }
    }
    LIST_FOR (link, &clients->large_values->list) {
        const struct large *large = CONTAINER_OF(link, struct large, link);
        clients->large_values->deadline_ns =
            MIN(clients->large_values->deadline_ns, next_ns(large));
    }
}

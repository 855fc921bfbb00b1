#include "redis/session/large_value.h"

#include "quorum/large_value.h"
#include "redis/session/invocation.h"
#include "redis/session/large_argument.h"
#include "redis/session/lifecycle.h"
#include "redis/session/operation.h"
#include "redis/session/pubsub.h"

#include <string.h>

enum large_state { LARGE_STORING, LARGE_REPLICATING, LARGE_ASSEMBLING, LARGE_STREAMING };

static const uint64_t RETRY_NS = 20 * 1000 * 1000, CHUNK_TIMEOUT_NS = 10ULL * 1000 * 1000 * 1000;
/* The time for all values together at shutdown, which may take 10 s in total. */
static const uint64_t DRAIN_NS = 4ULL * 1000 * 1000 * 1000;

struct large_value {
    struct list link;
    uint64_t token;
    struct call *call;
    uint32_t part;
    enum large_state state;
    struct arena arena;
    struct blob_ref *pinned; /* Values that are protected from GC while this struct exists. */
    uint32_t pinned_count;
    struct blob_ref ref; /* The value that is being written or read. */
    uint32_t next_chunk;
    bool reading;           /* A read of `next_chunk` is in flight. */
    uint64_t next_chunk_ns; /* When `next_chunk` may be stored or requested. */
    uint64_t timeout_ns;
    uint64_t memory;
    struct op op;            /* The write to submit after replication. */
    struct op_result result; /* ASSEMBLING: the result whose references are replaced by values. */
    struct version *siblings;
    uint32_t sibling; /* The sibling being read; siblings_count stands for result.value. */
    uint8_t *data;    /* The buffer of the value being read. */
    uint64_t end;     /* The offset up to which the handler needs that value. */
};

struct large_values {
    struct list list; /* In the order of their tokens. */
    uint64_t last_token;
    struct timer timer;
    uint64_t drain_end_ns; /* When a stopping node abandons them, or UINT64_MAX. */
    uint64_t memory;       /* Bytes of the values that are held as a whole. */
};

static void on_timer(void *context, struct timer *timer);

struct large_values *large_value_new(struct clients *clients)
{
    struct large_values *values = mem_alloc_zero(1, sizeof(*values));

    list_init(&values->list);
    values->timer = (struct timer){.fire = on_timer, .context = clients};
    values->drain_end_ns = UINT64_MAX;
    return values;
}

static struct large_value *value_new(struct call *call, uint32_t part, enum large_state state)
{
    struct clients *clients = call->clients;
    struct large_value *value = mem_alloc_zero(1, sizeof(*value));

    value->token = ++clients->large_values->last_token;
    value->call = call;
    value->part = part;
    value->state = state;
    value->next_chunk_ns = clients->now.ns;
    value->timeout_ns = clients->now.ns + CHUNK_TIMEOUT_NS;
    arena_init(&value->arena, 1024);
    list_push_back(&clients->large_values->list, &value->link);
    call->pending++; /* The call must not finish meanwhile. */
    large_value_wake(clients);
    return value;
}

/* Remove the value from the list and from its call, and return the call. */
static struct call *value_detach(struct large_value *value)
{
    list_remove(&value->link);
    call_unclaim(value->call, value->memory);
    value->call->pending--;
    return value->call;
}

static void value_free(struct clients *clients, struct large_value *value)
{
    bool is_written = value->state == LARGE_REPLICATING;

    for (uint32_t i = 0; i < value->pinned_count; i++) {
        quorum_blob_close(clients_quorum(clients), clients->now, &value->pinned[i], is_written);
    }
    clients->large_values->memory -= value->memory;
    mem_free(value->pinned);
    arena_release(&value->arena);
    mem_free(value);
}

void large_value_free(struct clients *clients)
{
    while (!list_empty(&clients->large_values->list)) {
        struct large_value *value =
            CONTAINER_OF(clients->large_values->list.next, struct large_value, link);
        struct call *call = value_detach(value);
        if (call->pending == 0) {
            call_free(call);
        }
        value_free(clients, value);
    }
    mem_free(clients->large_values);
}

/* Count a value that is held as a whole. Return false if the memory budget refuses. */
static bool reserve_memory(struct clients *clients, struct large_value *value, uint64_t size)
{
    if (!call_claim(value->call, size)) {
        return false;
    }
    clients->large_values->memory += size;
    value->memory += size;
    return true;
}

/* Make `value` responsible for closing `count` values that are open. */
static void add_pins(struct large_value *value, const struct blob_ref *refs, uint32_t count)
{
    ASSERT(count > 0);
    value->pinned = mem_resize(value->pinned, (value->pinned_count + count) * sizeof(*refs));
    memcpy(value->pinned + value->pinned_count, refs, count * sizeof(*refs));
    value->pinned_count += count;
}

static void pin(struct clients *clients, struct large_value *value, const struct blob_ref *ref)
{
    add_pins(value, ref, 1);
    quorum_blob_open(clients_quorum(clients), clients->now, ref);
}

uint64_t large_value_memory(const struct clients *clients)
{
    return clients->large_values->memory;
}

size_t large_value_session_memory(const struct session *session)
{
    uint64_t size = 0;

    LIST_FOR (link, &session->clients->large_values->list) {
        const struct large_value *value = CONTAINER_OF(link, struct large_value, link);
        size += value->call->session == session ? value->memory : 0;
    }
    return (size_t)size;
}

/* ---- Writing ---- */

static void copy_op(struct large_value *value, const struct op *op)
{
    value->op = *op;
    value->op.key = arena_copy_bytes(&value->arena, op->key);
    value->op.value = arena_copy_bytes(&value->arena, op->value);
    value->op.context =
        arena_copy(&value->arena, op->context, op->context_count * sizeof(struct seen_dot));
}

/* A transaction begins when the last of its values is stored, which may be much later. Have another
 * value of the call keep the chunks that `value` has kept. */
static void pass_pins_on(struct clients *clients, struct large_value *value)
{
    LIST_FOR (link, &clients->large_values->list) {
        struct large_value *other = CONTAINER_OF(link, struct large_value, link);
        if (other != value && other->call == value->call) {
            add_pins(other, value->pinned, value->pinned_count);
            value->pinned_count = 0;
            return;
        }
    }
}

/* Submit the write with a reference as its value, now that W replicas have the chunks. */
static void submit_reference(struct clients *clients, struct large_value *value)
{
    uint8_t ref[BLOB_REF_SIZE];
    struct op op = value->op;

    blob_ref_encode(&value->ref, ref);
    op.value = (struct bytes){ref, sizeof(ref)};
    op.large = true;
    op.sloppy = false; /* Fallback nodes do not store large values. */
    struct call *call = value_detach(value);
    if (call->on_stored != NULL) {
        pass_pins_on(clients, value);
        call->on_stored(call, value->part, op.value);
    } else {
        operation_submit(call, value->part, &op);
    }
    value_free(clients, value);
}

static void replicate(struct clients *clients, struct large_value *value)
{
    value->state = LARGE_REPLICATING;
    value->next_chunk_ns = UINT64_MAX;
    quorum_blob_replicate(clients_quorum(clients), clients->now, &value->ref, value->op.w,
                          value->token);
}

static void fail_write(struct call *call, uint32_t part, const struct op *op, enum outcome outcome)
{
    struct op_result result = {.outcome = outcome, .slot = key_slot(op->key)};

    call->on_op(call, part, &result);
}

static void store_chunks(struct clients *clients, struct large_value *value)
{
    uint64_t end = 0;

    if (!quorum_blob_has_disk_space(clients_quorum(clients))) {
        fail_write(value_detach(value), value->part, &value->op, OUTCOME_DISK_FULL);
        value_free(clients, value);
        return;
    }
    while (end < value->ref.size && value->next_chunk_ns <= clients->now.ns) {
        uint64_t begin = (uint64_t)value->next_chunk++ * value->ref.chunk_size;
        end = MIN(begin + value->ref.chunk_size, value->ref.size);
        struct bytes chunk = {value->op.value.data + begin, (size_t)(end - begin)};
        value->next_chunk_ns =
            quorum_blob_append(clients_quorum(clients), clients->now, &value->ref, chunk);
    }
    if (end == value->ref.size) {
        replicate(clients, value);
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
    call->value_bytes = UINT32_MAX; /* Any size above the threshold has the same effect. */
    if (op->large) {                /* large_argument.c has already stored the chunks. */
        struct large_value *value = value_new(call, part, LARGE_REPLICATING);
        bool is_ref = blob_ref_decode(op->value, &value->ref);
        ASSERT(is_ref);
        copy_op(value, op);
        pin(clients, value, &value->ref);
        replicate(clients, value);
        return true;
    }
    struct large_value *value = value_new(call, part, LARGE_STORING);
    bool fits = reserve_memory(clients, value, op->value.size);
    if (!fits || !quorum_blob_create(quorum, clients->now, op->value.size,
                                     large_argument_chunk_size(clients, op->value.size), op->key,
                                     &value->ref)) {
        bool is_full =
            fits && !quorum_blob_has_disk_space(quorum); /* Otherwise the store is busy. */
        (void)value_detach(value);
        value_free(clients, value);
        fail_write(call, part, op, is_full ? OUTCOME_DISK_FULL : OUTCOME_BUSY);
        return true;
    }
    copy_op(value, op);
    pin(clients, value, &value->ref);
    quorum_blob_close(quorum, clients->now, &value->ref,
                      false); /* The pin above replaces this one. */
    return true;
}

/* ---- Reading ---- */

/* Finish a streamed reply. With an `error` the reply is incomplete, so the connection is closed. */
static void end_stream(struct clients *clients, struct large_value *value, const char *error)
{
    struct call *call = value_detach(value);

    value_free(clients, value);
    if (call->session != NULL && error != NULL) {
        clients_log(clients, LOG_WARNING, error);
        lifecycle_close(call->session);
    }
    call_finish(call);
}

static void stream_chunk(struct clients *clients, struct large_value *value, struct bytes chunk)
{
    struct reply reply = call_reply(value->call);

    if (value->next_chunk == 0) {
        buf_printf(reply.buf, "$%llu\r\n", (unsigned long long)value->ref.size);
    }
    buf_put_bytes(reply.buf, chunk);
    value->next_chunk++;
    if ((uint64_t)value->next_chunk * value->ref.chunk_size >= value->ref.size) {
        buf_put_bytes(reply.buf, BYTES_LITERAL("\r\n"));
        end_stream(clients, value, NULL);
    }
}

/* Pass the assembled result, or a failure, to the handler. */
static void end_assembly(struct clients *clients, struct large_value *value, enum outcome outcome)
{
    struct call *call = value_detach(value);
    struct op_result result = value->result;

    /* A write such as SET ... GET has been applied even if the old value cannot be read. */
    result.outcome = outcome != OUTCOME_DONE && call->writes ? OUTCOME_UNCERTAIN : outcome;
    result.found = result.found && outcome == OUTCOME_DONE;
    result.large = false;
    result.siblings = value->siblings;
    call->on_op(call, value->part, &result);
    value_free(clients, value);
}

/* Choose the chunks to read: all, unless the handler needs only a range. */
static void select_chunks(struct large_value *value)
{
    const struct call *call = value->call;

    value->next_chunk = 0;
    value->end = value->ref.size;
    if (call->value_use == VALUE_RANGE) {
        const struct value_range *range = call->state;
        int64_t first = range->first, last = range->last;
        bool is_nonempty = data_clamp_range(&first, &last, (int64_t)value->ref.size);
        value->next_chunk = is_nonempty ? (uint32_t)((uint64_t)first / value->ref.chunk_size) : 0;
        value->end = is_nonempty ? (uint64_t)last + 1 : 1;
    }
}

/* Put the value just read into the result, and begin the next one. Return false if none is left. */
static bool assemble_next(struct large_value *value)
{
    bool found = false;

    if (value->data != NULL) {
        struct bytes whole = {value->data, (size_t)value->ref.size};
        if (value->sibling == value->result.siblings_count) {
            value->result.value = whole;
            return false;
        }
        value->siblings[value->sibling].payload = whole;
        value->siblings[value->sibling].payload_size = whole.size;
        value->siblings[value->sibling++].flags &= (uint8_t)~VERSION_LARGE;
    }
    for (; value->sibling < value->result.siblings_count && !found; value->sibling += !found) {
        found = version_blob(&value->siblings[value->sibling], &value->ref);
    }
    found = found || (value->result.large && blob_ref_decode(value->result.value, &value->ref));
    if (found) {
        value->data = arena_alloc(&value->arena, (size_t)value->ref.size);
        select_chunks(value);
    }
    return found;
}

/* Return the total size of the large values in a result. If `pinning` is not NULL, it pins them. */
static uint64_t large_bytes(const struct op_result *result, struct clients *clients,
                            struct large_value *pinning)
{
    struct blob_ref ref;
    uint64_t size = 0;

    for (uint32_t i = 0; i <= result->siblings_count; i++) {
        bool is_large = i < result->siblings_count
                            ? version_blob(&result->siblings[i], &ref)
                            : result->large && blob_ref_decode(result->value, &ref);
        size += is_large ? ref.size : 0;
        if (is_large && pinning != NULL) {
            pin(clients, pinning, &ref);
        }
    }
    return size;
}

/* Streaming requires that nothing else can be sent to the client between two chunks. */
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
    uint64_t size = large_bytes(result, clients, NULL);

    call->value_bytes = MAX(call->value_bytes, MAX(size, (uint64_t)result->value.size));
    if (size == 0 || result->outcome != OUTCOME_DONE || call->value_use == VALUE_UNUSED) {
        return false;
    }
    if (may_stream(call)) {
        struct large_value *value = value_new(call, part, LARGE_STREAMING);
        bool is_ref = blob_ref_decode(result->value, &value->ref);
        ASSERT(is_ref);
        pin(clients, value, &value->ref);
        call_set_exclusive(call);
        return true;
    }
    struct large_value *value = value_new(call, part, LARGE_ASSEMBLING);
    (void)large_bytes(result, clients, value);
    value->result = *result;
    value->result.value = arena_copy_bytes(&value->arena, result->value);
    value->result.context =
        arena_copy(&value->arena, result->context, result->context_count * sizeof(struct seen_dot));
    value->result.replicas = NULL;
    value->result.replicas_count = 0;
    value->siblings = arena_copy(&value->arena, result->siblings,
                                 result->siblings_count * sizeof(struct version));
    for (uint32_t i = 0; i < result->siblings_count; i++) {
        value->siblings[i].payload = arena_copy_bytes(&value->arena, result->siblings[i].payload);
    }
    if (!reserve_memory(clients, value, size)) {
        end_assembly(clients, value, OUTCOME_BUSY);
        return true;
    }
    bool found = assemble_next(value);
    ASSERT(found);
    return true;
}

static void fail_read(struct clients *clients, struct large_value *value)
{
    if (value->state == LARGE_STREAMING && value->next_chunk > 0) {
        end_stream(clients, value,
                   "closed a client connection: the large value that it was reading is no longer "
                   "available");
        return;
    }
    end_assembly(clients, value, OUTCOME_UNREADABLE);
}

static struct large_value *value_find(struct clients *clients, uint64_t token)
{
    LIST_FOR (link, &clients->large_values->list) {
        struct large_value *value = CONTAINER_OF(link, struct large_value, link);
        if (value->token == token) {
            return value;
        }
    }
    return NULL;
}

void large_value_on_chunk(struct clients *clients, uint64_t token, enum err err, struct bytes chunk)
{
    struct large_value *value = value_find(clients, token);

    if (value == NULL) {
        return;
    }
    if (value->state == LARGE_REPLICATING) {
        submit_reference(clients, value);
        return;
    }
    value->reading = false;
    large_value_wake(clients);
    if (err != OK && err != ERR_NOT_FOUND && clients->now.ns < value->timeout_ns) {
        value->next_chunk_ns =
            clients->now.ns + RETRY_NS; /* The chunk is being fetched from another replica. */
        return;
    }
    value->timeout_ns = clients->now.ns + CHUNK_TIMEOUT_NS; /* Each chunk has its own timeout. */
    if (err != OK || value->call->session == NULL) {
        fail_read(clients, value);
    } else if (value->state == LARGE_STREAMING) {
        stream_chunk(clients, value, chunk);
    } else {
        uint64_t begin = (uint64_t)value->next_chunk++ * value->ref.chunk_size;
        ASSERT(begin + chunk.size <= value->ref.size);
        memcpy(value->data + begin, chunk.data, chunk.size);
        if (begin + chunk.size >= value->end && !assemble_next(value)) {
            end_assembly(clients, value, OUTCOME_DONE);
        }
    }
}

/* ---- Timers ---- */

void large_value_wake(struct clients *clients)
{
    if (!list_empty(&clients->large_values->list)) {
        timer_set_by(clients->timers, &clients->large_values->timer, 0);
    }
}

void large_value_end_pauses(struct clients *clients)
{
    LIST_FOR (link, &clients->large_values->list) {
        struct large_value *value = CONTAINER_OF(link, struct large_value, link);
        if (value->state != LARGE_REPLICATING) {
            value->next_chunk_ns = clients->now.ns;
        }
    }
    large_value_wake(clients);
}

void large_value_drain(struct clients *clients)
{
    clients->large_values->drain_end_ns = clients->now.ns + DRAIN_NS;
    large_value_wake(clients);
}

/* Return when the next chunk may be stored or read, or UINT64_MAX if the value waits for an event.
 */
static uint64_t due_ns(const struct large_value *value)
{
    const struct session *session = value->call->session;
    bool is_streaming = value->state == LARGE_STREAMING && session != NULL;
    bool is_waiting = value->reading || (is_streaming && session->backlog.unread_bytes > 0);

    return MIN(is_waiting ? UINT64_MAX : value->next_chunk_ns,
               value->call->clients->large_values->drain_end_ns);
}

/* Abandon a value at shutdown. An unfinished write has no version yet, so nothing was applied. */
static void abandon(struct clients *clients, struct large_value *value)
{
    if (value->state == LARGE_STREAMING) {
        end_stream(clients, value,
                   "closed a client connection that was still reading a large value at shutdown");
    } else if (value->state == LARGE_ASSEMBLING) {
        end_assembly(clients, value, OUTCOME_UNREADABLE);
    } else {
        fail_write(value_detach(value), value->part, &value->op, OUTCOME_BUSY);
        value_free(clients, value);
    }
}

static void advance(struct clients *clients, struct large_value *value)
{
    uint64_t token = value->token;

    if (clients->now.ns >= clients->large_values->drain_end_ns) {
        abandon(clients, value);
    } else if (value->state == LARGE_STORING) {
        store_chunks(clients, value);
    } else {
        value->reading = true;
        uint64_t next_chunk_ns = quorum_blob_read(clients_quorum(clients), clients->now,
                                                  &value->ref, value->next_chunk, token);
        value = value_find(clients, token);
        if (value != NULL) {
            value->next_chunk_ns = MAX(value->next_chunk_ns, next_chunk_ns);
        }
    }
}

/* Store or read the chunks that are due. */
static void on_timer(void *context, struct timer *timer)
{
    struct clients *clients = context;
    uint64_t last = clients->large_values->last_token;

    for (struct list *link = clients->large_values->list.next;
         link != &clients->large_values->list;) {
        struct large_value *value = CONTAINER_OF(link, struct large_value, link);
        uint64_t token = value->token;
        if (token > last) {
            break; /* The value was added during this loop. */
        }
        if (due_ns(value) <= clients->now.ns) {
            advance(clients, value);
        }
        /* Any value may have been freed, so find the successor by its token. */
        link = clients->large_values->list.next;
        while (link != &clients->large_values->list &&
               CONTAINER_OF(link, struct large_value, link)->token <= token) {
            link = link->next;
        }
    }
    LIST_FOR (link, &clients->large_values->list) {
        const struct large_value *value = CONTAINER_OF(link, struct large_value, link);
        timer_set_by(clients->timers, timer, due_ns(value));
    }
}

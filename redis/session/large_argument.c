#include "redis/session/large_argument.h"

#include "quorum/large_value.h"
#include "redis/acl/acl.h"
#include "redis/session/login.h"
#include "redis/session/session.h"

struct large_argument {
    struct timer timer; /* Fires at `next_chunk_ns`. */
    struct blob_ref ref;
    uint64_t remaining_bytes;
    uint64_t next_chunk_ns; /* When the store accepts the next chunk. */
    struct buf chunk;
    uint32_t index; /* Its position in the request. */
    bool discarded;
};

/* The result is the maximum unless a test has lowered large-value-bytes. */
uint32_t large_argument_chunk_size(const struct clients *clients, uint64_t size)
{
    uint64_t wanted = MAX(clients->options->large_value_bytes / 4, size / 64);

    return (uint32_t)MAX((uint64_t)1, MIN(wanted, (uint64_t)BLOB_CHUNK_MAX));
}

/* ---- Receiving ---- */

static void on_timer(void *context, struct timer *timer)
{
    struct session *session = context;

    (void)timer;
    if (session->paused && session->large_argument->remaining_bytes > 0) {
        session_enqueue(session, SESSIONS_READY);
    }
}

static void store_chunk(struct clients *clients, struct large_argument *argument)
{
    struct quorum *quorum = clients_quorum(clients);

    if (!argument->discarded && !quorum_blob_has_disk_space(quorum)) {
        argument->discarded = true;
        quorum_blob_close(quorum, clients->now, &argument->ref, false);
    }
    if (!argument->discarded) {
        argument->next_chunk_ns =
            quorum_blob_append(quorum, clients->now, &argument->ref, buf_bytes(&argument->chunk));
        if (argument->next_chunk_ns > clients->now.ns) {
            timer_set(clients->timers, &argument->timer, argument->next_chunk_ns);
        }
    }
    buf_clear(&argument->chunk);
}

struct bytes large_argument_take(struct session *session, struct bytes bytes)
{
    struct large_argument *argument = session->large_argument;

    while (argument != NULL && argument->remaining_bytes > 0 && bytes.size > 0) {
        size_t space = argument->ref.chunk_size - argument->chunk.size;
        size_t size = (size_t)MIN(argument->remaining_bytes, (uint64_t)MIN(space, bytes.size));
        buf_put(&argument->chunk, bytes.data, size);
        bytes = (struct bytes){bytes.data + size, bytes.size - size};
        argument->remaining_bytes -= size;
        if (size == space || argument->remaining_bytes == 0) {
            store_chunk(session->clients, argument);
        }
    }
    return bytes;
}

/* Parse the arguments before the incomplete one into clients->args. Return their command if the
 * incomplete argument is its value, and NULL otherwise. */
static const struct command *parse_leading_args(struct session *session)
{
    struct clients *clients = session->clients;
    struct resp_args *args = &clients->args;
    struct bytes scanned = {session->input.buf.data, session->input.parser.at};
    struct resp_limits limits = {
        .authenticated = true, .bulk_max = SIZE_MAX / 2, .request_max = SIZE_MAX / 2};
    struct resp_parser parser;
    size_t size;

    resp_parser_init(&parser);
    if (resp_parse(&parser, &limits, scanned, &clients->arena, args, &size) != RESP_MORE ||
        args->count < 2 || args->items[1].size > KEY_USER_MAX) {
        return NULL;
    }
    const struct command *command = command_find_full(&clients->index, args->items[0]);
    return command != NULL && command_large_value_index(command) == args->count ? command : NULL;
}

const struct blob_ref *large_argument_try_begin(struct session *session)
{
    struct clients *clients = session->clients;
    const struct resp_args *args = &clients->args;
    struct quorum *quorum = clients_quorum(clients);
    uint64_t size = (uint64_t)MAX(session->input.parser.bulk_size, (int64_t)0);
    uint32_t denied_index;

    if (size < clients->options->large_value_bytes || size > clients->options->max_value_bytes ||
        session->large_argument != NULL || session->transaction != NULL ||
        session->block != BLOCK_NONE || quorum == NULL || !login_is_authenticated(session) ||
        !clients_view(clients)->ready) {
        return NULL;
    }
    const struct command *command = parse_leading_args(session);
    if (command == NULL) {
        return NULL;
    }
    uint32_t index = args->count;
    struct bytes key = key_encode(&clients->arena, session->database, args->items[1]);
    struct blob_ref ref = {.size = size, .chunk_size = large_argument_chunk_size(clients, size)};
    bool allowed =
        acl_check(session->user, command, args->items, args->count, &denied_index) == ACL_ALLOWED;
    if (allowed && !quorum_blob_create(quorum, clients->now, size, ref.chunk_size, key, &ref)) {
        return NULL; /* The request is buffered instead, and gets its error when it is complete. */
    }
    struct large_argument *argument = mem_alloc(sizeof(*argument));
    *argument = (struct large_argument){
        .timer = {.fire = on_timer, .context = session},
        .ref = ref,
        .remaining_bytes = size,
        .index = index,
        .discarded = !allowed,
    };
    buf_init(&argument->chunk, ref.chunk_size);
    session->large_argument = argument;
    return &argument->ref;
}

void large_argument_end(struct session *session, bool executed)
{
    struct clients *clients = session->clients;
    struct large_argument *argument = session->large_argument;

    if (argument == NULL) {
        return;
    }
    session->large_argument = NULL;
    if (!argument->discarded) {
        quorum_blob_close(clients_quorum(clients), clients->now, &argument->ref, executed);
    }
    timer_cancel(clients->timers, &argument->timer);
    buf_release(&argument->chunk);
    mem_free(argument);
}

static bool is_being_executed(const struct session *session)
{
    return session->input.request_size > 0 && session->large_argument != NULL;
}

bool large_argument_is_reference(const struct session *session, uint32_t index)
{
    return is_being_executed(session) && session->large_argument->index == index;
}

bool large_argument_was_discarded(const struct session *session)
{
    return is_being_executed(session) && session->large_argument->discarded;
}

/* ---- Throttling ---- */

void large_argument_end_pauses(struct clients *clients)
{
    LIST_FOR (link, sessions_all(clients)) {
        const struct session *session = CONTAINER_OF(link, struct session, link);
        if (large_argument_is_throttled(session)) {
            session->large_argument->next_chunk_ns = clients->now.ns;
            timer_set(clients->timers, &session->large_argument->timer, clients->now.ns);
        }
    }
}

bool large_argument_is_throttled(const struct session *session)
{
    const struct large_argument *argument = session->large_argument;

    return argument != NULL && argument->remaining_bytes > 0 &&
           argument->next_chunk_ns > session->clients->now.ns;
}

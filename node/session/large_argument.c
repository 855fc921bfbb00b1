/* node/session/large_argument.c - a large argument is kept in pieces as it comes, never in one.
 *
 * Where SET, SETEX or PSETEX announce a large value, its bytes go past the session's buffer into
 * the store; in the request a reference takes their place:
 *
 *     *3 $3 SET $1 k $67108864 ...   ->   *3 $3 SET $1 k $29 reference
 *
 * The connection is read from only as fast as the quorum takes pieces. When the disk becomes nearly
 * full meanwhile, what has come is given up, the rest is not kept, and the command is refused. Of
 * who may not write the key nothing is kept at all. */
#include "node/command/dispatch.h"
#include "quorum/large_value.h"

#include <string.h>

struct intake {
    struct list link; /* In clients->intakes. */
    struct session *session;
    struct blob_ref ref;
    uint64_t left; /* Bytes still to come. */
    uint64_t at_ns;
    struct buf piece;
    uint32_t index; /* Of the argument. */
    bool refused;   /* There was no room for all of it, or its client may not write it. */
};

static struct quorum *quorum_of(const struct clients *clients)
{
    return clients->io.quorum != NULL ? clients->io.quorum(clients->io.context) : NULL;
}

void intake_end(struct session *session, bool done)
{
    struct intake *intake = session->intake;

    if (intake != NULL) {
        session->intake = NULL;
        if (!intake->refused) {
            quorum_blob_leave(quorum_of(session->clients), session->clients->now, &intake->ref,
                              done);
        }
        list_remove(&intake->link);
        buf_release(&intake->piece);
        mem_free(intake);
    }
}

bool intake_waits(const struct session *session)
{
    return session->intake != NULL && session->intake->left > 0 &&
           session->intake->at_ns > session->clients->now.ns;
}

uint64_t intakes_deadline_ns(const struct clients *clients)
{
    uint64_t deadline_ns = UINT64_MAX;

    LIST_FOR (link, &clients->intakes) {
        const struct intake *intake = CONTAINER_OF(link, struct intake, link);
        if (intake->session->paused && intake->left > 0) {
            deadline_ns = MIN(deadline_ns, intake->at_ns);
        }
    }
    return deadline_ns;
}

void intakes_on_timer(struct clients *clients)
{
    LIST_FOR_SAFE (link, after, &clients->intakes) {
        struct intake *intake = CONTAINER_OF(link, struct intake, link);
        bool is_due = intake->session->paused && intake->left > 0 && !intake_waits(intake->session);
        if (is_due) {
            session_run(intake->session, (struct bytes){NULL, 0});
        }
    }
}

bool large_argument_is_reference(const struct session *session, uint32_t index)
{
    return session->request_size > 0 && session->intake != NULL && session->intake->index == index;
}

bool intake_was_refused(const struct session *session)
{
    return session->request_size > 0 && session->intake != NULL && session->intake->refused;
}

static void put_piece(struct clients *clients, struct intake *intake)
{
    struct quorum *quorum = quorum_of(clients);

    if (!intake->refused && !quorum_blob_has_room(quorum)) {
        intake->refused = true;
        quorum_blob_leave(quorum, clients->now, &intake->ref, false);
    }
    if (!intake->refused) {
        intake->at_ns =
            quorum_blob_put(quorum, clients->now, &intake->ref, buf_bytes(&intake->piece));
    }
    buf_clear(&intake->piece);
}

struct bytes intake_take(struct session *session, struct bytes bytes)
{
    struct intake *intake = session->intake;

    while (intake != NULL && intake->left > 0 && bytes.size > 0) {
        size_t room = intake->ref.piece_size - intake->piece.size;
        size_t size = (size_t)MIN(MIN((uint64_t)room, intake->left), (uint64_t)bytes.size);
        buf_put(&intake->piece, bytes.data, size);
        bytes = (struct bytes){bytes.data + size, bytes.size - size};
        intake->left -= size;
        if (size == room || intake->left == 0) {
            put_piece(session->clients, intake);
        }
    }
    return bytes;
}

/* Which argument of these commands is a value. */
static uint32_t value_index(struct bytes command)
{
    if (bytes_equal_nocase(command, "set")) {
        return 2;
    }
    return bytes_equal_nocase(command, "setex") || bytes_equal_nocase(command, "psetex") ? 3 : 0;
}

/* The arguments before the one that is coming: parsed once more, up to there. */
static bool is_value(struct session *session, uint32_t *index)
{
    struct clients *clients = session->clients;
    struct bytes begun = {session->in.data, session->parser.at};
    struct resp_limits limits = {
        .authenticated = true, .bulk_max = SIZE_MAX / 2, .request_max = SIZE_MAX / 2};
    struct resp_parser parser;
    size_t used;

    resp_parser_init(&parser);
    enum resp_result result =
        resp_parse(&parser, &limits, begun, &clients->arena, &clients->args, &used);
    *index = clients->args.count;
    return result == RESP_MORE && *index >= 2 && value_index(clients->args.items[0]) == *index &&
           clients->args.items[1].size <= KEY_USER_MAX;
}

static bool may_write(struct session *session)
{
    const struct resp_args *args = &session->clients->args; /* As is_value has left them. */
    const struct command *command = command_find_full(session->clients, args->items[0]);
    uint32_t at;

    return acl_check(session->user, command, args->items, args->count, &at) == ACL_ALLOWED;
}

void intake_begin_if_large(struct session *session)
{
    struct clients *clients = session->clients;
    const struct resp_parser *parser = &session->parser;
    struct quorum *quorum = quorum_of(clients);
    uint64_t size = parser->bulk_size > 0 ? (uint64_t)parser->bulk_size : 0;
    uint32_t index;

    if (size < clients->options->large_value_bytes || size > clients->options->max_value_bytes ||
        session->intake != NULL || session->transaction != NULL || session->block != BLOCK_NONE ||
        quorum == NULL || !login_is_authenticated(session) || !clients_view(clients)->ready ||
        !is_value(session, &index)) {
        return;
    }
    struct bytes key = key_encode(&clients->arena, session->database, clients->args.items[1]);
    struct blob_ref ref = {.size = size, .piece_size = large_argument_chunk_size(clients, size)};
    bool refused = !may_write(session);
    if (!refused && !quorum_blob_new(quorum, clients->now, size, ref.piece_size, key, &ref)) {
        return; /* It is refused once it is whole. */
    }
    struct intake *intake = mem_alloc_zero(1, sizeof(*intake));
    *intake = (struct intake){
        .session = session, .ref = ref, .left = size, .index = index, .refused = refused};
    buf_init(&intake->piece, ref.piece_size);
    list_push_back(&clients->intakes, &intake->link);
    session->intake = intake;

    size_t line = parser->at - 2; /* Where "$67108864" begins. */
    while (session->in.data[line - 1] != '$') {
        line--;
    }
    uint8_t encoded[BLOB_REF_SIZE];
    blob_ref_encode(&ref, encoded);
    struct bytes come = {session->in.data + parser->at, session->in.size - parser->at};
    come = intake_take(session, come);
    ASSERT(come.size == 0 || intake->left == 0);
    come = arena_copy_bytes(&clients->arena, come);
    session->in.size = line - 1;
    buf_printf(&session->in, "$%d\r\n", BLOB_REF_SIZE);
    buf_put(&session->in, encoded, sizeof(encoded));
    buf_put_bytes(&session->in, come);
    resp_parser_init(&session->parser);
}

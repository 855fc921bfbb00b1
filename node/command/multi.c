/* node/command/multi.c - MULTI, and what follows it up to EXEC or DISCARD.
 *
 * No two keys change as one here. But many a library wraps a single command in MULTI and EXEC, or
 * a write and the PUBLISH that tells of it. These need nothing that is missing: a transaction may
 * have one command with keys, and many PUBLISH. Its commands are kept until EXEC, which is
 * parsed again until each has been carried out, one after the other; then all replies leave at
 * once, so that nothing is pushed between them. That is for who sends all at once. Whether a second
 * key will come is not known before, and some who await each reply do badly when a command is
 * refused after another was queued: phpredis then waits for a reply more than there is, whatever
 * server it talks to. So they are refused from the first command on.
 *
 * All others are refused as a whole. If MULTI alone were refused, EXEC would fail after the writes
 * had been done. So MULTI is taken, what cannot be in it is refused, and EXEC tells what Redis
 * tells where a command of a transaction was refused: nothing was done.
 *
 * Who awaits each reply may give up at the first refusal and never send EXEC or DISCARD, as Redis's
 * own tests do. So that not all is refused for ever, what neither touches keys nor changes how the
 * next commands do is then carried out. */
#include "node/command/dispatch.h"

#include <string.h>

struct transaction {
    bool at_once;         /* More came with MULTI. */
    bool refused, unable; /* A command was; or it is one that we cannot do. */
    bool has_keys;        /* One with keys waits. */
    bool running;
    bool sent_on; /* EXEC was answered with the node that shall do it. */
    uint32_t count;
    struct buf requests; /* Of each its size, be32, and its words as command_words takes them. */
    size_t at;           /* Those before it are done. */
    struct buf replies;
};

struct buf *transaction_replies(const struct session *session)
{
    struct transaction *transaction = session->transaction;

    return transaction != NULL && transaction->running ? &transaction->replies : NULL;
}

size_t transaction_memory(const struct session *session)
{
    const struct transaction *transaction = session->transaction;

    return transaction == NULL ? 0 : transaction->requests.capacity + transaction->replies.capacity;
}

int transaction_count(const struct session *session)
{
    return session->transaction == NULL ? -1 : (int)session->transaction->count;
}

void transaction_end(struct session *session)
{
    if (session->transaction != NULL) {
        buf_release(&session->transaction->requests);
        buf_release(&session->transaction->replies);
        mem_free(session->transaction);
        session->transaction = NULL;
    }
}

static bool begin(struct invocation *in)
{
    struct session *session = in->session;
    struct bytes name = in->argv[0];

    if (bytes_equal_nocase(name, "watch") || bytes_equal_nocase(name, "unwatch")) {
        /* Who has not awaited the refusal must not write what depends on it. */
        session->watch_refused = bytes_equal_nocase(name, "watch");
        return false;
    }
    if (in->argc != 1 || !login_is_authenticated(session) ||
        (session->resp == 2 && pubsub_is_subscriber(session))) {
        return false;
    }
    if (bytes_equal_nocase(name, "exec") || bytes_equal_nocase(name, "discard")) {
        bool executes = bytes_equal_nocase(name, "exec");
        reply_error(&in->reply, executes ? "ERR EXEC without MULTI" : "ERR DISCARD without MULTI");
        return true;
    }
    if (!bytes_equal_nocase(name, "multi")) {
        return false;
    }
    struct transaction *transaction = mem_alloc_zero(1, sizeof(*transaction));
    buf_init(&transaction->requests, (size_t)in->clients->options->max_request_bytes);
    buf_init(&transaction->replies, SIZE_MAX / 2); /* Bounded by those of its one command. */
    transaction->at_once = session->has_more;
    session->transaction = transaction;
    reply_ok(&in->reply);
    return true;
}

static bool goes_on_without_keys(const struct invocation *in)
{
    const struct session *session = in->session;
    const struct command *command = command_find_called(in->clients, in->argv, in->argc);

    if (!session->transaction->refused || !session->comes_alone || session->calls_count > 0) {
        return false; /* It may have been sent before the refusal was read. */
    }
    return command == NULL ||
           ((command->traits & (COMMAND_READ | COMMAND_WRITE | COMMAND_HELD)) == 0 &&
            strcmp(command->name, "select") != 0 && strncmp(command->name, "rf.", 3) != 0);
}

/* Whether EXEC can do this command, too. */
static bool can_be_done(const struct invocation *in, const struct command *command)
{
    const struct session *session = in->session;

    if (!session->transaction->at_once || session->transaction->unable || session->watch_refused) {
        return false;
    }
    if (command->run == run_publish) {
        return true;
    }
    return command->first != 0 && !session->transaction->has_keys &&
           (command->traits & (COMMAND_READ | COMMAND_WRITE)) != 0 &&
           strncmp(command->name, "rf.", 3) != 0;
}

/* False: there is no room for it. EXEC does all of them in one go, while everybody else waits. */
static bool keep(struct transaction *transaction, uint32_t count_max, const struct bytes *argv,
                 uint32_t argc)
{
    uint64_t size = 0;

    for (uint32_t i = 0; i < argc; i++) {
        size += sizeof(uint32_t) + argv[i].size;
    }
    if (transaction->count >= count_max ||
        transaction->requests.size + sizeof(uint32_t) + size > transaction->requests.size_max) {
        return false;
    }
    buf_put_be32(&transaction->requests, (uint32_t)size);
    for (uint32_t i = 0; i < argc; i++) {
        buf_put_be32(&transaction->requests, (uint32_t)argv[i].size);
        buf_put_bytes(&transaction->requests, argv[i]);
    }
    transaction->count++;
    return true;
}

static void add(struct invocation *in)
{
    struct transaction *transaction = in->session->transaction;
    const struct command *command = command_find_called(in->clients, in->argv, in->argc);
    bool alone;

    if (command != NULL && !can_be_done(in, command)) {
        transaction->refused = transaction->unable = true;
        reply_error(&in->reply,
                    "ERR transactions are not in Ringfort " RINGFORT_VERSION
                    " yet and nothing of this one is done: send commands without MULTI, as with "
                    "pipeline(transaction=False)");
        return;
    }
    if (!command_prepare(in, &alone)) {
        transaction->refused = true;
        return;
    }
    in->command = NULL;          /* It has not been rejected. */
    if (!transaction->refused && /* Else nothing is needed any more. */
        !keep(transaction, in->clients->options->client_pipeline_max, in->argv, in->argc)) {
        transaction->refused = true;
        reply_error(&in->reply,
                    "ERR the transaction has more commands than client-pipeline-max, or "
                    "more bytes than max-request-bytes");
        return;
    }
    transaction->has_keys = transaction->has_keys || command->first != 0;
    reply_simple(&in->reply, "QUEUED");
}

bool command_in_transaction(struct invocation *in)
{
    struct session *session = in->session;
    struct transaction *transaction = session->transaction;
    struct bytes name = in->argv[0];

    if (transaction == NULL) {
        return begin(in);
    }
    if (transaction->running || bytes_equal_nocase(name, "reset") ||
        bytes_equal_nocase(name, "quit")) {
        return false;
    }
    if (bytes_equal_nocase(name, "exec")) {
        if (!transaction->sent_on) {
            reply_error(&in->reply,
                        transaction->unable
                            ? "EXECABORT Transaction discarded because of previous errors: "
                              "transactions are not in Ringfort " RINGFORT_VERSION " yet"
                            : "EXECABORT Transaction discarded because of previous errors.");
        }
        session->watch_refused = false;
        transaction_end(session);
    } else if (bytes_equal_nocase(name, "discard")) {
        reply_ok(&in->reply);
        session->watch_refused = false;
        transaction_end(session);
    } else if (bytes_equal_nocase(name, "multi")) {
        reply_error(&in->reply, "ERR MULTI calls can not be nested");
    } else if (!goes_on_without_keys(in)) {
        add(in);
    } else {
        return false;
    }
    return true;
}

/* The words of the command that was kept at `*at`, which is set to the one behind it. */
static const struct bytes *words_at(const struct session *session, size_t *at, uint32_t *argc)
{
    const struct transaction *transaction = session->transaction;
    struct reader rest = reader_of((struct bytes){
        transaction->requests.data + *at,
        transaction->requests.size - *at,
    });
    uint32_t size = reader_be32(&rest);

    *at += sizeof(size) + size;
    return command_words(session->clients, reader_bytes(&rest, size), argc);
}

/* Since they were queued this node may have begun to stop. A cluster client looks for MOVED where a
 * reply stands, and not within one. */
static bool is_sent_on(struct invocation *in)
{
    struct transaction *transaction = in->session->transaction;
    size_t at = 0;

    while (in->session->listener_mode == LISTENER_CLUSTER && !transaction->running &&
           !transaction->sent_on && at < transaction->requests.size) {
        struct invocation one = *in;
        one.argv = words_at(in->session, &at, &one.argc);
        one.command = command_find_called(in->clients, one.argv, one.argc);
        transaction->sent_on = command_is_sent_on(&one);
    }
    return transaction->sent_on;
}

/* Carry out one command after the other. False: it must wait. */
static bool go_on(struct session *session)
{
    struct transaction *transaction = session->transaction;

    while (session->calls_count == 0 && transaction->at < transaction->requests.size) {
        size_t end = transaction->at;
        uint32_t argc;
        const struct bytes *argv = words_at(session, &end, &argc);
        transaction->running = true;
        session->request_size = end - transaction->at; /* For its turn: not EXEC's. */
        command_execute(session, argv, argc);
        if (session->block != BLOCK_NONE) {
            return false;
        }
        transaction->at = end;
    }
    if (session->calls_count > 0) {
        session->block = BLOCK_IDLE;
        return false;
    }
    return true;
}

bool command_executes_transaction(struct invocation *in)
{
    struct session *session = in->session;
    struct transaction *transaction = session->transaction;

    if (transaction == NULL || transaction->refused || in->argc != 1 ||
        !bytes_equal_nocase(in->argv[0], "exec") || is_sent_on(in)) {
        return false;
    }
    if (!go_on(session)) {
        return true;
    }
    transaction->running = false;
    struct call *call = call_new(session, NULL);
    struct reply reply = call_reply(call);
    reply_array(&reply, transaction->count);
    buf_put_bytes(reply.buf, buf_bytes(&transaction->replies));
    transaction_end(session);
    session->watch_refused = false;
    call_finish(call);
    return true;
}

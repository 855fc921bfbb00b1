#include "node/command/blocked.h"

#include "base/heap.h"
#include "node/command/result.h"
#include "node/command/transact.h"
#include "node/command/wait_queue.h"
#include "node/session/hold.h"
#include "node/session/invocation.h"
#include "node/session/lifecycle.h"

static const uint64_t NS_PER_MS = 1000000;

/* The reason to end a wait without a result. */
enum ending {
    ENDING_NONE,
    ENDING_TIMEOUT,
    ENDING_UNBLOCK,
    ENDING_SHUTDOWN,
    ENDING_LIMIT,
    ENDING_MALFORMED
};

struct blocked {
    struct list calls;    /* Oldest first. */
    struct heap timeouts; /* Monotonic ns. */
};

/* A call of a blocking command, from its first attempt on. call->args holds the command. */
struct blocked_call {
    struct list link;
    struct call *call;
    struct waiter waiter;
    struct heap_item timeout;
    enum ending ending; /* Takes effect when the attempt in flight has found nothing. */
    bool is_in_first_attempt;
    /* Of a command that is tried in parts: its arguments, which point into call->args. */
    struct bytes *argv;
    uint32_t argc;
    bool has_ids;              /* Each key has an ID, as in XREAD. */
    uint64_t waiting_since_ns; /* By clients_read_clock. */
};

static bool is_waiting(const struct blocked_call *blocked)
{
    return blocked->waiter.entries != NULL;
}

/* ---- Ending ---- */

/* Free the state of a call, and return the call. */
static struct call *release(struct blocked_call *blocked)
{
    struct call *call = blocked->call;
    struct clients *clients = call->clients;

    if (is_waiting(blocked)) { /* The wait counts for neither SLOWLOG nor the idle timeout. */
        call->timing.clock_ns += clients_read_clock(clients) - blocked->waiting_since_ns;
        call->timing.stopwatch = stopwatch_start(clients->clock_ns);
        if (call->session != NULL) {
            call->session->wait = (struct session_wait){.call = NULL};
            call->session->active_ns = clients->now.ns;
            call->session->input.unblocked_ns = clients->clock_ns;
        }
    }
    wait_queues_remove(clients, &blocked->waiter);
    heap_remove(&clients->blocked->timeouts, &blocked->timeout);
    list_remove(&blocked->link);
    mem_free(blocked->argv);
    mem_free(blocked);
    return call;
}

/* End a wait without a result, now or after the attempt in flight. The first reason counts. */
static void end_wait(struct blocked_call *blocked, enum ending ending)
{
    static const char *const ERRORS[] = {
        [ENDING_UNBLOCK] = "UNBLOCKED client unblocked via CLIENT UNBLOCK",
        [ENDING_SHUTDOWN] = "UNBLOCKED this node is shutting down; nothing was applied",
        [ENDING_LIMIT] = "BUSY the blocked clients of this node wait for too many keys; nothing "
                         "was applied",
        [ENDING_MALFORMED] = "UNCERTAIN the coordinating node returned a malformed result",
    };

    ASSERT(ending != ENDING_NONE);
    ending = blocked->ending = blocked->ending != ENDING_NONE ? blocked->ending : ending;
    if (blocked->is_in_first_attempt || blocked->waiter.attempting != NULL) {
        return;
    }
    struct call *call = release(blocked);
    struct reply reply = call_reply(call);
    if (ending == ENDING_TIMEOUT) {
        reply_null_array(&reply);
    } else {
        reply_error(&reply, ERRORS[ending]);
    }
    call_finish(call);
}

static void on_undone(struct call *call, const struct bytes *results)
{
    struct reader in = reader_of(results != NULL ? *results : BYTES_LITERAL(""));
    struct program_result result;

    if (!program_next_result(&in, &result) || result.reply.data[0] == '-') {
        clients_log(call->clients, LOG_WARNING,
                    "a client disconnected during a blocking pop, and the elements could not be "
                    "put back; they may be lost");
    }
    call_finish(call);
}

/* Reply with the result of an attempt. If the client has gone, put back what the attempt took. A
 * client with a token can still fetch its reply, so its attempt stays in effect. */
static void deliver(struct call *call, const struct program_result *result)
{
    struct bytes undo = blocking_find_undo(result->effects);

    if (undo.size == 0 || (call->session != NULL && !call->session->closing) ||
        transact_has_token(call)) {
        result_reply(call, result);
        return;
    }
    if (call->session != NULL) {
        lifecycle_close(call->session);
    }
    transact_follow_up(call, undo, on_undone);
}

/* ---- Attempts ---- */

/* Keep the command for later attempts. Return false if the request, which may come from a peer,
 * does not suit a command that must be divided. */
static bool adopt_command(struct blocked_call *blocked, const struct blocking_request *request)
{
    struct call *call = blocked->call;

    if (request->argc > 0) {
        buf_clear(&call->args);
        command_args_pack(&call->args, request->argv, request->argc);
    }
    if (request->keys_count <= BLOCKING_WHOLE_KEYS_MAX) {
        return true;
    }
    const struct bytes *argv =
        command_args_unpack(&call->clients->arena, buf_bytes(&call->args), &blocked->argc);
    if (!command_arity_fits(call->command, blocked->argc)) {
        return false;
    }
    struct command_keys keys = command_keys(call->command, argv, blocked->argc);
    size_t size = blocked->argc * sizeof(*argv);
    blocked->argv = memcpy(mem_alloc(size), argv, size);
    blocked->has_ids = request->type == VALUE_STREAM;
    return keys.count == request->keys_count &&
           keys.first + keys.count * (blocked->has_ids ? 2 : 1) <= blocked->argc;
}

static void begin_wait(struct blocked_call *blocked, const struct blocking_request *request)
{
    struct call *call = blocked->call;
    struct clients *clients = call->clients;
    struct session *session = call->session;

    if (session != NULL && (session->closing || session->input.ended)) {
        lifecycle_close(session);
    }
    if (call->session == NULL || hold_is_draining(clients)) {
        end_wait(blocked, call->session == NULL ? ENDING_TIMEOUT : ENDING_SHUTDOWN);
        return;
    }
    if (blocked->ending != ENDING_NONE) {
        end_wait(blocked, blocked->ending);
        return;
    }
    if (!adopt_command(blocked, request)) {
        end_wait(blocked, ENDING_MALFORMED);
        return;
    }
    if (!wait_queues_add(&blocked->waiter, call, request)) {
        end_wait(blocked, ENDING_LIMIT);
        return;
    }
    if (request->timeout_ms > 0 &&
        request->timeout_ms < (UINT64_MAX - call->started_ns) / NS_PER_MS) {
        heap_insert(&clients->blocked->timeouts, &blocked->timeout,
                    call->started_ns + request->timeout_ms * NS_PER_MS);
    }
    blocked->waiting_since_ns = clients_read_clock(clients);
    session->wait = (struct session_wait){.call = blocked, .has_timeout = request->timeout_ms > 0};
    session_pause_reading(session, false); /* Only a read reveals that the client has gone. */
}

/* End an attempt that has left the client waiting. */
static void continue_wait(struct blocked_call *blocked, enum attempt_result result)
{
    wait_queues_end_attempt(blocked->call->clients, &blocked->waiter, result);
    if (blocked->ending != ENDING_NONE) {
        end_wait(blocked, blocked->ending);
    }
}

static void on_refused(struct call *call)
{
    continue_wait(transact_owner(call), ATTEMPT_REFUSED);
}

static void on_attempt_end(struct call *call, const struct bytes *results)
{
    struct blocked_call *blocked = transact_owner(call);
    struct reader in = reader_of(results != NULL ? *results : BYTES_LITERAL(""));
    struct program_result result;
    struct blocking_request request;
    bool has_result = program_next_result(&in, &result);

    blocked->is_in_first_attempt = false;
    if (has_result && blocking_find_request(result.effects, &call->clients->arena, &request)) {
        if (is_waiting(blocked)) {
            continue_wait(blocked, ATTEMPT_EMPTY);
        } else {
            begin_wait(blocked, &request);
        }
        return;
    }
    if (is_waiting(blocked) && has_result) {
        wait_queues_on_attempt_write(call->clients, &blocked->waiter, *results);
    }
    if (is_waiting(blocked)) {
        wait_queues_end_attempt(call->clients, &blocked->waiter, ATTEMPT_SERVED);
    }
    if (has_result) {
        deliver(release(blocked), &result);
    } else {
        call_finish(release(blocked));
    }
}

/* Append the command with only the keys of the attempt to `out`, as command_args_pack does. */
static void pack_part(const struct blocked_call *blocked, const struct wait_attempt *attempt,
                      struct buf *out)
{
    const struct bytes *argv = blocked->argv;
    struct command_keys keys = command_keys(blocked->call->command, argv, blocked->argc);
    bool has_count = !blocked->has_ids && keys.first > 1; /* As in BLMPOP timeout numkeys key... */
    uint32_t end = keys.first + keys.count;

    command_args_pack(out, argv, keys.first - has_count);
    if (has_count) {
        struct arena *arena = &blocked->call->clients->arena;
        struct bytes count = bytes_of(arena_printf(arena, "%u", attempt->count));
        command_args_pack(out, &count, 1);
    }
    for (uint32_t i = 0; i < attempt->count; i++) {
        command_args_pack(out, &argv[keys.first + attempt->indexes[i]], 1);
    }
    for (uint32_t i = 0; blocked->has_ids && i < attempt->count; i++) {
        command_args_pack(out, &argv[end + attempt->indexes[i]], 1);
    }
    if (!blocked->has_ids) {
        command_args_pack(out, argv + end, blocked->argc - end);
    }
}

static void start_attempt(struct waiter *waiter, const struct wait_attempt *attempt)
{
    struct blocked_call *blocked = CONTAINER_OF(waiter, struct blocked_call, waiter);
    struct call *call = blocked->call;

    if (blocked->ending != ENDING_NONE) {
        continue_wait(blocked, ATTEMPT_SERVED);
    } else if (hold_is_paused(call->clients, call->command) ||
               !clients_view(call->clients)->serving) {
        continue_wait(blocked, ATTEMPT_REFUSED);
    } else if (attempt->indexes == NULL) {
        transact_retry(call, buf_bytes(&call->args), attempt->keys, 1, on_refused);
    } else {
        struct buf part;
        buf_init(&part, SIZE_MAX);
        pack_part(blocked, attempt, &part);
        transact_retry(call, buf_bytes(&part), attempt->keys, 1 + attempt->count, on_refused);
        buf_release(&part);
    }
}

enum run run_blocking(struct invocation *in)
{
    struct blocked_call *blocked = mem_alloc_zero(1, sizeof(*blocked));
    const struct session_wait *wait = &in->session->wait;

    ASSERT(in->call->exclusive);
    blocked->call = in->call;
    blocked->is_in_first_attempt = true;
    if (wait->unblocked_at == 1 + in->session->input.request_start) {
        blocked->ending = wait->unblocks_with_error ? ENDING_UNBLOCK : ENDING_TIMEOUT;
    }
    list_push_back(&in->clients->blocked->calls, &blocked->link);
    invocation_keep_args(in);
    if (transact_first_attempt(in, blocked, on_attempt_end) == RUN_STARTED) {
        return RUN_STARTED;
    }
    (void)release(blocked);
    return RUN_REPLIED;
}

/* ---- Other ends of a wait ---- */

/* Return true if the session's next request is a blocking command that waits for its turn. */
static bool is_about_to_block(const struct session *session)
{
    enum session_block block = session->block;

    return (block == BLOCK_IDLE || block == BLOCK_ORDER || block == BLOCK_ADMISSION ||
            block == BLOCK_START) &&
           !session->calls.exclusive && session->transaction == NULL &&
           session->last_command != NULL && (session->last_command->traits & COMMAND_BLOCKING) != 0;
}

/* Return the session's blocking call, or NULL if it has none or if its wait is already ending. */
static struct blocked_call *find_call(const struct session *session)
{
    LIST_FOR (item, &session->clients->blocked->calls) {
        struct blocked_call *blocked = CONTAINER_OF(item, struct blocked_call, link);
        if (blocked->call->session == session && blocked->ending == ENDING_NONE) {
            return blocked;
        }
    }
    return NULL;
}

enum run run_client_unblock(struct invocation *in)
{
    bool is_error = in->argc == 4 && bytes_match_option(in->argv[3], "ERROR");
    struct session *target = NULL;
    int64_t number;

    if (in->argc > 4) {
        return invocation_subcommand_error(in);
    }
    if (in->argc == 4 && !is_error && !bytes_match_option(in->argv[3], "TIMEOUT")) {
        reply_error(&in->reply, "ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
        return RUN_REPLIED;
    }
    if (!invocation_parse_i64(in, in->argv[2], &number)) {
        return RUN_REPLIED;
    }
    LIST_FOR (item, sessions_all(in->clients)) {
        struct session *session = CONTAINER_OF(item, struct session, link);
        target = session->number == (uint64_t)number ? session : target;
    }
    struct blocked_call *blocked = target != NULL ? find_call(target) : NULL;
    bool is_early = target != NULL && is_about_to_block(target) &&
                    target->wait.unblocked_at != 1 + target->input.consumed;
    reply_integer(&in->reply, blocked != NULL || is_early); /* end_wait reuses the buffer. */
    if (blocked != NULL) {
        end_wait(blocked, is_error ? ENDING_UNBLOCK : ENDING_TIMEOUT);
    } else if (is_early) {
        target->wait.unblocked_at = 1 + target->input.consumed;
        target->wait.unblocks_with_error = is_error;
    }
    return RUN_REPLIED;
}

void blocked_on_close(struct session *session)
{
    struct blocked_call *blocked = session->wait.call;

    ASSERT(blocked->call->session == NULL);
    session->wait = (struct session_wait){.call = NULL};
    end_wait(blocked, ENDING_TIMEOUT);
}

void blocked_drain(struct clients *clients)
{
    LIST_FOR_SAFE (item, after, &clients->blocked->calls) {
        struct blocked_call *blocked = CONTAINER_OF(item, struct blocked_call, link);
        if (is_waiting(blocked)) {
            end_wait(blocked, ENDING_SHUTDOWN);
        }
    }
}

uint64_t blocked_deadline_ns(const struct clients *clients)
{
    const struct heap_item *first = heap_first(&clients->blocked->timeouts);

    return MIN(first != NULL ? first->key : UINT64_MAX, wait_queues_deadline_ns(clients));
}

void blocked_on_timer(struct clients *clients)
{
    struct heap *timeouts = &clients->blocked->timeouts;
    struct heap_item *first;

    while ((first = heap_first(timeouts)) != NULL && first->key <= clients->now.ns) {
        heap_remove(timeouts, first);
        end_wait(CONTAINER_OF(first, struct blocked_call, timeout), ENDING_TIMEOUT);
    }
    wait_queues_on_timer(clients);
}

/* ---- The module ---- */

void blocked_init(struct clients *clients)
{
    clients->blocked = mem_alloc_zero(1, sizeof(*clients->blocked));
    list_init(&clients->blocked->calls);
    heap_init(&clients->blocked->timeouts);
    wait_queues_init(clients, start_attempt);
}

/* The calls that are left have an attempt in flight or a delayed reply, and are freed with that. */
void blocked_release(struct clients *clients)
{
    LIST_FOR_SAFE (item, after, &clients->blocked->calls) {
        struct blocked_call *blocked = CONTAINER_OF(item, struct blocked_call, link);
        if (is_waiting(blocked)) {
            wait_queues_end_attempt(clients, &blocked->waiter, ATTEMPT_SERVED);
        }
        (void)release(blocked);
    }
    wait_queues_release(clients);
    heap_release(&clients->blocked->timeouts);
    mem_free(clients->blocked);
}

#include "redis/command/causal_read.h"

#include "quorum/record/key.h"
#include "quorum/record/rank.h"
#include "redis/command/data/causal.h"
#include "redis/command/data/large_read.h"
#include "redis/command/transact.h"
#include "redis/session/invocation.h"
#include "redis/session/operation.h"
#include "redis/session/outcome.h"
#include "redis/types/string_value.h"

#include <string.h>

/* The arguments that the call keeps. The rank of the head is there because the transaction owns the
 * call's state. */
enum { ARG_NAME, ARG_KEY, ARG_RANK, ARGS_COUNT };

/* The state of the call during its second quorum read, if the transaction has found a string. */
struct fetched {
    size_t size;
    uint8_t data[];
};

static const struct bytes *kept_args(const struct call *call)
{
    uint32_t argc;

    return command_args_unpack(&call->clients->arena, buf_bytes(&call->args), &argc);
}

static bool has_pages(const struct op_result *result)
{
    return result->outcome == OUTCOME_DONE && result->type == VALUE_PAGED_STRING;
}

static void refuse_pages(struct call *call)
{
    causal_finish_read(
        call, &(struct op_result){.outcome = OUTCOME_WRONG_TYPE, .type = VALUE_PAGED_STRING});
}

/* ---- The second quorum read ---- */

static void on_second_read(struct call *call, uint32_t part, const struct op_result *result)
{
    const struct fetched *fetched = call->state;
    struct op_result whole = *result;
    uint8_t rank[RANK_SIZE];

    ASSERT(part == 0);
    if (!has_pages(result)) {
        causal_finish_read(call, result);
        return;
    }
    rank_encode(result->floor, rank);
    if (fetched == NULL ||
        !bytes_equal(kept_args(call)[ARG_RANK], (struct bytes){rank, sizeof(rank)})) {
        refuse_pages(call);
        return;
    }
    struct version *siblings =
        ARENA_ARRAY(&call->clients->arena, struct version, result->siblings_count);
    for (uint32_t i = 0; i < result->siblings_count; i++) {
        siblings[i] = result->siblings[i];
        if (version_is_head(&siblings[i])) {
            siblings[i].payload = (struct bytes){fetched->data, fetched->size};
        }
    }
    whole.siblings = siblings;
    causal_finish_read(call, &whole);
}

static void start_second_read(struct call *call, struct fetched *fetched)
{
    (void)call_set_state(call, fetched, NULL); /* This frees the transaction and its results. */
    const struct op op = operation_for_key(
        call, OP_CAUSAL_GET,
        key_encode(&call->clients->arena, call->database, kept_args(call)[ARG_KEY]));

    call->on_op = on_second_read;
    operation_start(call, 0, &op);
}

/* ---- The transaction ---- */

/* Set `*value` to the contents of an encoded bulk string. Return false for any other reply. */
static bool parse_bulk(struct bytes reply, struct bytes *value)
{
    const uint8_t *end = reply.size > 0 ? memchr(reply.data, '\n', reply.size) : NULL;

    if (end == NULL || reply.data[0] != '$' || reply.data + reply.size - end < 3) {
        return false;
    }
    *value = (struct bytes){end + 1, (size_t)(reply.data + reply.size - end) - 3};
    return true;
}

static void on_transaction_end(struct call *call, const struct bytes *results)
{
    struct reader in = reader_of(results == NULL ? BYTES_LITERAL("") : *results);
    struct program_result result;
    struct bytes value;

    if (!program_next_result(&in, &result)) {
        call_finish(call);
        return;
    }
    if (!parse_bulk(result.reply, &value)) { /* The key is gone, or has another type. */
        start_second_read(call, NULL);
        return;
    }
    if (!call_keep_bytes(call, value.size)) {
        struct reply reply = call_reply(call);
        (void)call_reply_if_refused(call, &reply);
        call_finish(call);
        return;
    }
    struct fetched *fetched = mem_alloc(sizeof(*fetched) + value.size);
    fetched->size = value.size;
    memcpy(fetched->data, value.data, value.size);
    start_second_read(call, fetched);
}

/* A user who may run RF.GET may also run GET (redis/acl/selector.c). */
static void start_transaction(struct call *call)
{
    struct clients *clients = call->clients;
    const struct bytes argv[] = {BYTES_LITERAL("get"), kept_args(call)[ARG_KEY]};
    const struct invocation get = {.clients = clients,
                                   .session = call->session,
                                   .call = call,
                                   .command = command_find_full(&clients->index, argv[0]),
                                   .argv = argv,
                                   .argc = ARRAY_COUNT(argv)};

    if (call->session == NULL) {
        call_finish(call);
        return;
    }
    (void)call_set_state(call, NULL, NULL);
    transact_new(&get, BYTES_LITERAL(""));
    transact_add(call->state, &get, call->database);
    transact_start(call->state, on_transaction_end);
}

/* ---- The first quorum read ---- */

static void keep_rank(struct call *call, struct rank rank)
{
    struct arena *arena = &call->clients->arena;
    const struct bytes *kept = kept_args(call);
    uint8_t encoded[RANK_SIZE];
    const struct bytes argv[ARGS_COUNT] = {arena_copy_bytes(arena, kept[ARG_NAME]),
                                           arena_copy_bytes(arena, kept[ARG_KEY]),
                                           {encoded, sizeof(encoded)}};

    rank_encode(rank, encoded);
    buf_clear(&call->args);
    command_args_pack(&call->args, argv, ARGS_COUNT);
}

static void on_first_read(struct call *call, uint32_t part, const struct op_result *result)
{
    ASSERT(part == 0);
    if (large_read_fetch_omitted(call, OP_CAUSAL_GET, result)) {
        return;
    }
    if (!has_pages(result)) {
        causal_finish_read(call, result);
        return;
    }
    /* The head is the newest sibling, and its rank is the floor of the context. */
    uint64_t size =
        result->siblings_count > 0 ? string_value_peek_size(result->siblings->payload) : UINT64_MAX;
    if (size > VALUE_RECORD_MAX ||
        !options_has_transactions(call->clients->options, call->database)) {
        refuse_pages(call);
        return;
    }
    keep_rank(call, result->floor);
    if (!call_await_turn(call, size, start_transaction)) {
        start_transaction(call);
    }
}

enum run run_rf_get(struct invocation *in)
{
    struct op op = large_read_operation(in, OP_CAUSAL_GET);

    invocation_keep_args(in); /* The context token in the reply is bound to the key. */
    return operation_run(in, &op, on_first_read);
}

/* redis/command/admin/debug_dump.c - reads a whole collection for DEBUG. */
#include "redis/command/admin/debug_dump.h"

#include "redis/session/call.h"
#include "redis/session/operation.h"
#include "redis/types/program.h"

void debug_dump_start(struct call *call, uint8_t database, struct bytes name,
                      void (*on_result)(struct call *, const void *txn_result))
{
    const struct bytes encoding[] = {BYTES_LITERAL("OBJECT"), BYTES_LITERAL("ENCODING"), name};
    const struct bytes dump[] = {BYTES_LITERAL("DUMP"), name};
    const struct bytes key = key_encode(&call->clients->arena, database, name);
    struct buf program;

    buf_init(&program, CLIENTS_BUF_SIZE_MAX);
    program_begin(&program, &(struct program_header){.resp = 2});
    (void)program_add(&program, database, encoding, ARRAY_COUNT(encoding), 0);
    (void)program_add(&program, database, dump, ARRAY_COUNT(dump), 0);
    operation_transact(call,
                       &(struct txn_request){.program = buf_bytes(&program),
                                             .keys = &key,
                                             .keys_count = 1,
                                             .timeout_ms = call->consistency.timeout_ms,
                                             .read_only = true},
                       on_result);
    buf_release(&program);
}

/* Read the next reply, a bulk string or null. Null gives an empty string. */
static struct bytes read_bulk(struct reader *results)
{
    struct program_result result;
    bool is_bulk = program_next_result(results, &result) && result.reply.size > 0 &&
                   result.reply.data[0] == '$';
    const uint8_t *newline = is_bulk ? memchr(result.reply.data, '\n', result.reply.size) : NULL;

    if (newline == NULL) {
        results->failed = true;
        return (struct bytes){NULL, 0};
    }
    size_t size = result.reply.size - (size_t)(newline + 1 - result.reply.data);
    return (struct bytes){newline + 1, size - MIN(size, (size_t)2)};
}

bool debug_dump_parse(const struct txn_result *result, struct debug_dump *dump)
{
    struct program_output output;

    if (result->outcome != OUTCOME_DONE || !program_output_parse(result->output, &output) ||
        output.outcome != PROGRAM_RAN) {
        return false;
    }
    struct reader results = reader_of(output.body);
    dump->encoding = read_bulk(&results);
    dump->payload = read_bulk(&results);
    dump->found = dump->payload.size > 0;
    return !results.failed;
}

#include "redis/command/convergent.h"

#include "redis/command/result.h"
#include "redis/pubsub/keyspace_events.h"
#include "redis/pubsub/outbox.h"
#include "redis/session/invocation.h"
#include "redis/session/operation.h"
#include "redis/session/outcome.h"
#include "redis/types/generic/convergent.h"

enum { SHORT_ARGS_MAX = 1024, SLICE_WORK = CLIENTS_STEP_WORK / 8 };

/* Initialize `program` with the command of `call`. */
static void build_program(struct buf *program, const struct call *call, const struct bytes *argv,
                          uint32_t argc)
{
    buf_init(program, CLIENTS_BUF_SIZE_MAX);
    program_begin(
        program, &(struct program_header){.resp = call->resp,
                                          .notify_events = keyspace_events_enabled(call->clients)});
    program_add(program, call->database, argv, argc);
}

static struct data_host host_of(struct clients *clients)
{
    return (struct data_host){
        .options = clients->options, .index = &clients->index, .runners = clients->runners};
}

/* Find the one result in the output of a program. Return false after replying with an error. */
static bool parse_output(struct call *call, struct bytes bytes, struct program_output *output,
                         struct program_result *result)
{
    bool is_valid = program_output_parse(bytes, output);

    if (is_valid && output->results_count == 1) {
        struct reader in = reader_of(output->body);
        return program_next_result(&in, result);
    }
    struct reply reply = call_reply(call);
    if (is_valid && output->outcome == PROGRAM_ABORTED) {
        reply_error_bytes(&reply, output->body);
    } else {
        reply_error(&reply, "UNCERTAIN the coordinating node returned a malformed result");
    }
    return false;
}

/* ---- Reads ---- */

/* The state of a call while its command runs on the value. */
struct merged_read {
    struct merged_run *run;
    struct edit_input input;
    struct buf program, value, output;
};

static void release_read(struct call *call)
{
    struct merged_read *read = call->state;

    convergent_end_read(read->run);
    buf_release(&read->program);
    buf_release(&read->value);
    buf_release(&read->output);
}

/* The operation has counted the lookup and published any miss, so the effects are not needed. Only
 * a read with a copy of the value can outlast the step. */
static void continue_read(struct call *call)
{
    struct merged_read *read = call->state;
    struct program_output parsed;
    struct program_result own;

    while (!convergent_continue(read->run)) {
        clients_charge(call->clients, SLICE_WORK, 0);
        if (read->value.size == read->input.value.size && clients_event_is_long(call->clients)) {
            call_yield(call, continue_read);
            return;
        }
    }
    if (parse_output(call, buf_bytes(&read->output), &parsed, &own)) {
        result_reply(call, &(struct program_result){.reply = own.reply});
    } else {
        call_finish(call);
    }
}

void convergent_read(struct call *call, const struct op_result *result)
{
    struct clients *clients = call->clients;
    const struct data_host host = host_of(clients);
    struct merged_read *read = mem_alloc(sizeof(*read));
    uint32_t argc;
    const struct bytes *argv = command_args_unpack(&clients->arena, buf_bytes(&call->args), &argc);
    uint64_t seed;

    clients->io.random(clients->io.context, (uint8_t *)&seed, sizeof(seed));
    build_program(&read->program, call, argv, argc);
    buf_init(&read->value, CLIENTS_BUF_SIZE_MAX);
    buf_init(&read->output, CLIENTS_BUF_SIZE_MAX);
    read->input = (struct edit_input){.program = buf_bytes(&read->program),
                                      .now_ms = clients->now.wall_ms,
                                      .found = result->found,
                                      .type = result->type,
                                      .value = result->value,
                                      .expiry_ms = result->expiry_ms};
    if (argc > SHORT_ARGS_MAX) {
        buf_put_bytes(&read->value, result->value);
        read->input.value = buf_bytes(&read->value);
        call_count_request(call, read->program.size + read->value.size);
    }
    read->run = convergent_begin_read(&host, &read->input, seed, &read->output);
    (void)call_set_state(call, read, release_read);
    continue_read(call);
}

/* ---- Writes ---- */

static void on_published(struct call *call, struct bytes results, const struct publisher *publisher)
{
    struct reader in = reader_of(results);
    struct program_result own;

    (void)publisher;
    (void)program_next_result(&in, &own);
    result_reply(call, &own);
}

static void on_edited(struct call *call, uint32_t part, const struct op_result *result)
{
    struct reply reply = call_reply(call);
    struct program_output output;
    struct program_result own;

    ASSERT(part == 0);
    outcome_record_write(call, result);
    if (!outcome_check(&reply, result, true) || !parse_output(call, result->value, &output, &own)) {
        call_finish(call);
        return;
    }
    outbox_publish(call->clients,
                   &(struct outgoing){output.body, .call = call, .on_end = on_published});
}

enum run run_edit(struct invocation *in)
{
    struct call *call = in->call;
    struct buf program;
    enum run run = RUN_REPLIED;

    if (!in->keyed || !options_is_quorum_database(in->clients->options, call->database)) {
        data_reply_no_transactions(&in->reply, "ERR", in->command->name, call->database);
        return RUN_REPLIED;
    }
    struct op op = operation_for_request(in, OP_EDIT);
    build_program(&program, call, in->argv, in->argc);
    op.value = buf_bytes(&program);
    op.removes = !in->command->traits.access.denyoom;
    if (program.size > VALUE_RECORD_MAX) {
        reply_error(&in->reply, "ERR a command on a collection in a quorum database can have at "
                                "most 8 MB; nothing was applied");
    } else {
        run = operation_run(in, &op, on_edited);
    }
    buf_release(&program);
    return run;
}

void convergent_edit(struct clients *clients, const struct edit_input *input, struct arena *arena,
                     struct edit *edit)
{
    const struct data_host host = host_of(clients);
    struct buf output;

    buf_init(&output, CLIENTS_BUF_SIZE_MAX);
    convergent_execute(&host, input, clients->seed, &output, arena, edit);
    edit->output = arena_copy_bytes(arena, buf_bytes(&output));
    buf_release(&output);
}

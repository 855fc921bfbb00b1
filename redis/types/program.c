#include "redis/types/program.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/record/key.h"
#include "quorum/record/object.h"
#include "redis/acl/acl.h"
#include "redis/types/blocking.h"
#include "redis/types/cache_effects.h"
#include "redis/types/effects.h"
#include "redis/types/key_uses.h"
#include "redis/types/member.h"
#include "redis/types/runner.h"

enum { FLAG_CLUSTER_MODE = 1, FLAG_MONITORED = 2, FLAG_RESTRICTED = 4, FLAG_REPORTS_WRITES = 8 };
enum { FLAG_TRACKED = 128 }; /* Releases before 3.0 may set the flag 64, which is ignored. */
enum { ATTEMPT_SHIFT = 4, ATTEMPT_MASK = 3 }; /* Two bits of the flags are an enum attempt. */
enum { SPLICED_SIZE_MIN = 512, ARGUMENTS_PER_CHARGE = 16 * 1024 };

#define ERROR_MALFORMED                                                                            \
    "ERR the coordinating node cannot decode the transaction; nothing was applied"

/* ---- Encoding a program ---- */

void program_begin(struct buf *program, const struct program_header *header)
{
    ASSERT(program->size == 0);
    buf_put_be64(program, 0);
    buf_put_u8(program, header->resp);
    buf_put_u8(program, (uint8_t)((header->cluster_mode ? FLAG_CLUSTER_MODE : 0) |
                                  (header->monitored ? FLAG_MONITORED : 0) |
                                  (header->restricted ? FLAG_RESTRICTED : 0) |
                                  (header->reports_writes ? FLAG_REPORTS_WRITES : 0) |
                                  (header->is_tracked ? FLAG_TRACKED : 0) |
                                  (int)header->attempt << ATTEMPT_SHIFT));
    buf_put_be32(program, header->notify_events);
    buf_put_sized(program, header->user);
    buf_put_sized(program, header->watches);
}

void program_add(struct buf *program, uint8_t database, const struct bytes *argv, uint32_t argc)
{
    buf_put_u8(program, database);
    buf_put_varint(program, argc);
    for (uint32_t i = 0; i < argc; i++) {
        buf_put_sized(program, argv[i]);
    }
}

void program_add_shared(struct buf *program, struct splices *splices, uint8_t database,
                        const struct bytes *argv, uint32_t argc, struct refbuf *share)
{
    buf_put_u8(program, database);
    buf_put_varint(program, argc);
    for (uint32_t i = 0; i < argc; i++) {
        if (argv[i].size > 0 && argv[i].size < 0x80) { /* There can be millions of these. */
            uint8_t *at = buf_reserve(program, 1 + argv[i].size);
            at[0] = (uint8_t)argv[i].size;
            memcpy(at + 1, argv[i].data, argv[i].size);
            continue;
        }
        buf_put_varint(program, argv[i].size);
        if (argv[i].size >= SPLICED_SIZE_MIN && refbuf_contains(share, argv[i])) {
            splices_add(splices, (struct splice){program->size, share, argv[i]});
        } else {
            buf_put_bytes(program, argv[i]);
        }
    }
}

void program_set_fingerprint(struct buf *program, uint64_t fingerprint)
{
    ASSERT(program->size >= sizeof(fingerprint));
    be64_set(program->data, fingerprint);
}

void program_add_watch(struct buf *watches, const struct program_watch *watch)
{
    buf_put_u8(watches, watch->database);
    buf_put_sized(watches, watch->key);
    txn_stamp_encode(&watch->stamp, watches);
}

bool program_next_watch(struct reader *in, struct program_watch *watch)
{
    if (reader_left(in) == 0) {
        return false;
    }
    watch->database = reader_u8(in);
    watch->key = reader_sized(in);
    watch->stamp = txn_stamp_decode(in);
    in->failed =
        in->failed || watch->database >= QUORUM_DATABASES || watch->key.size > KEY_USER_MAX;
    return !in->failed;
}

/* ---- Executing ---- */

/* The state of one execution. It is not in the view's arena, so that the programs of a pipeline use
 * the same memory one after another. */
struct execution {
    struct data_context context;
    struct reader commands; /* The commands that have not started. */
    const uint8_t *program;
    uint32_t splices_count; /* The splices that have been read. */
    struct bytes watches;
    struct runner *runner;
    struct data_call call; /* The running command. */
    struct reply reply;
    struct buf effects, uses;
    size_t outcome_at; /* The offset of the outcome in the output. */
    uint64_t resumed_ns,
        used_ns;            /* The start of this time slice, and the sum of the earlier ones. */
    uint32_t checked_count; /* The entries of the view that check_read_only_keys has passed. */
    bool watch_changed, reports_writes;
};

static void release_execution(void *state)
{
    struct execution *execution = state;
    const struct txn_continuation *cleanup = &execution->context.cleanup;

    if (cleanup->release != NULL) {
        cleanup->release(cleanup->state);
    }
    if (execution->context.nested.release != NULL) {
        execution->context.nested.release(execution->context.nested.state);
    }
    if (execution->runner != NULL) {
        runner_release(execution->runner);
    }
    buf_release(&execution->effects);
    buf_release(&execution->uses);
    mem_free(execution);
}

/* Decode the header, and begin the output. */
static void begin_execution(struct execution *execution, struct bytes program, struct buf *output)
{
    struct data_context *context = &execution->context;
    struct reader in = reader_of(program);

    buf_put_be64(output, reader_be64(&in));
    execution->outcome_at = output->size;
    buf_put_u8(output, PROGRAM_RAN);
    execution->reply.resp = reader_u8(&in);
    uint8_t flags = reader_u8(&in);
    context->cluster_mode = (flags & FLAG_CLUSTER_MODE) != 0;
    context->monitored = (flags & FLAG_MONITORED) != 0;
    context->attempt = (enum attempt)(flags >> ATTEMPT_SHIFT & ATTEMPT_MASK);
    context->is_tracked = (flags & FLAG_TRACKED) != 0;
    execution->reports_writes = (flags & FLAG_REPORTS_WRITES) != 0;
    context->notify_events = reader_be32(&in);
    context->restricted = (flags & FLAG_RESTRICTED) != 0;
    context->user = reader_sized(&in);
    execution->watches = reader_sized(&in);
    in.failed = in.failed || (execution->reply.resp != 2 && execution->reply.resp != 3) ||
                context->attempt > ATTEMPT_RETRY;
    execution->commands = in;
    execution->program = program.data;
}

static bool is_pending(enum txn_get got)
{
    return got == TXN_GET_NOT_LOADED || got == TXN_GET_FAILED;
}

/* The expiry of a field changes a hash without a write, so a watch combines the stamp with the
 * number of expired fields. A second call undoes that unless more fields have expired. */
static void toggle_expired_fields(struct data_call *call, uint8_t database, struct bytes name,
                                  struct txn_stamp *stamp)
{
    arena_reset(data_arena(call));
    const struct data_key key = data_get_in(call, database, name, DATA_ENDED | DATA_METADATA);
    stamp->others ^= MUTANT(watch_ignores_field_expiry) ? 0 : member_count_expired(call, &key);
}

/* Return true if a watched key no longer has its stamp. */
static bool has_watch_changed(struct execution *execution)
{
    struct data_context *context = &execution->context;
    struct data_call call = {.context = context, .reply = &execution->reply};
    struct reader in = reader_of(execution->watches);
    struct program_watch watch;
    bool unchanged = true;

    while (unchanged && program_next_watch(&in, &watch)) {
        struct bytes key = txn_view_key(context->view, watch.database, watch.key);
        toggle_expired_fields(&call, watch.database, watch.key, &watch.stamp);
        while (is_pending(txn_view_check_stamp(context->view, key, &watch.stamp, &unchanged))) {
            data_suspend(context);
        }
    }
    if (in.failed) {
        data_abort(context, BYTES_LITERAL(ERROR_MALFORMED));
    }
    return !unchanged;
}

struct bytes program_read_argument(struct reader *in, const uint8_t *program,
                                   const struct splices *splices, uint32_t *splices_count)
{
    uint64_t size = reader_varint(in);

    if (splices != NULL && *splices_count < splices->count &&
        splices->items[*splices_count].offset == (size_t)(in->at - program)) {
        return splices->items[(*splices_count)++].bytes;
    }
    return reader_bytes(in, (size_t)size);
}

/* Decode the next command, and begin its result. Return false if it is malformed. */
static bool begin_command(struct execution *execution)
{
    struct data_context *context = &execution->context;
    struct reader *in = &execution->commands;
    uint8_t database = reader_u8(in);
    uint64_t argc = reader_varint(in);

    if (database >= QUORUM_DATABASES || argc == 0 || argc > reader_left(in)) {
        return false;
    }
    struct bytes *argv = ARENA_ARRAY(context->arena, struct bytes, argc);
    const struct splices *splices = txn_view_splices(context->view);
    execution->call = (struct data_call){
        .context = context, .argv = argv, .argc = (uint32_t)argc, .reply = &execution->reply};
    for (uint64_t i = 0; i < argc; i++) {
        argv[i] = program_read_argument(in, execution->program, splices, &execution->splices_count);
        if ((i + 1) % ARGUMENTS_PER_CHARGE == 0) {
            data_charge(&execution->call, ARGUMENTS_PER_CHARGE / 8);
        }
    }
    context->database = database;
    buf_put_be32(execution->reply.buf, 0);
    context->reply_start = execution->reply.buf->size;
    return !in->failed;
}

static uint64_t read_clock(const struct execution *execution)
{
    return execution->context.host.clock_ns != NULL ? execution->context.host.clock_ns() : 0;
}

/* Return the logical bytes by which the program has shrunk keys. A key that it has deleted unread,
 * as a flush does, counts as larger than any excess over a limit is likely to be. */
static uint64_t freed_bytes_of(const struct txn_view *view)
{
    uint32_t count;
    const uint32_t *used = txn_view_used(view, &count);
    uint64_t freed_bytes = 0;

    for (uint32_t i = 0; i < count; i++) {
        const struct txn_view_entry *entry = txn_view_entry(view, used[i]);
        const struct txn_record *base = entry->base;
        if (!entry->written || key_is_internal(entry->key)) {
            continue;
        }
        uint64_t after =
            entry->live ? value_logical_size(entry->key, entry->value->type, entry->value->bytes) +
                              entry->value->omitted_size
                        : 0;
        uint64_t before = !entry->loaded ? (entry->live ? 0 : UINT32_MAX)
                          : base->live   ? value_logical_size(entry->key, base->type, base->value) +
                                             base->omitted_size
                                       : 0;
        freed_bytes += before - MIN(after, before);
    }
    return freed_bytes;
}

static void report_hits(struct data_context *context, bool is_last)
{
    struct side_effect effect = {.kind = EFFECT_HITS, .number = context->hits};

    if (is_last) {
        effect.first = key_uses_encode(context);
    }
    if (is_last && options_any_maxmemory(context->host.options)) {
        struct buf freed = arena_buf(context->scratch, 2 * sizeof(uint64_t));
        buf_put_varint(&freed, freed_bytes_of(context->view));
        effect.second = buf_bytes(&freed);
    }
    if (effect.number + effect.first.size + effect.second.size > 0) {
        effects_add(context->effects, &effect);
    }
}

static void end_command(struct execution *execution)
{
    struct data_context *context = &execution->context;
    struct buf *output = execution->reply.buf;

    be32_set(output->data + context->reply_start - sizeof(uint32_t),
             (uint32_t)(output->size - context->reply_start));
    report_hits(context, reader_done(&execution->commands));
    if (context->misses > 0) {
        effects_add(context->effects,
                    &(struct side_effect){.kind = EFFECT_MISSES, .number = context->misses});
    }
    if (execution->reports_writes && reader_done(&execution->commands)) {
        blocking_report_writes(context);
    }
    if (context->is_tracked && reader_done(&execution->commands)) {
        cache_effects_report_writes(context);
    }
    if (context->host.turn_us != 0 && context->host.clock_ns != NULL &&
        reader_done(&execution->commands)) {
        uint64_t used_ns = execution->used_ns + read_clock(execution) - execution->resumed_ns;
        effects_add(context->effects,
                    &(struct side_effect){.kind = EFFECT_TIME, .number = used_ns / NS_PER_US});
    }
    buf_put_sized(output, buf_bytes(&execution->effects));
    buf_clear(&execution->effects);
    context->hits = context->misses = 0;
}

/* The task of the runner. */
static void run_program(void *state)
{
    struct execution *execution = state;
    uint32_t count = 0;

    execution->watch_changed = has_watch_changed(execution);
    while (!execution->watch_changed && !reader_done(&execution->commands)) {
        if (!begin_command(execution)) {
            data_abort(&execution->context, BYTES_LITERAL(ERROR_MALFORMED));
        }
        data_execute(&execution->call);
        end_command(execution);
        count++;
    }
    if (execution->context.publishes && execution->context.host.orders_messages) {
        txn_view_set_publishes(execution->context.view);
    }
    if (count > 0 && execution->context.skipped_count == count) {
        txn_view_set_provisional(execution->context.view);
    }
}

static enum txn_execution end_without_results(const struct execution *execution,
                                              enum program_outcome outcome)
{
    struct buf *output = execution->reply.buf;

    txn_view_set_provisional(execution->context.view); /* No command has taken effect. */
    output->size = execution->outcome_at;
    buf_put_u8(output, (uint8_t)outcome);
    buf_put_bytes(output, execution->context.abort_error);
    return TXN_EXECUTION_ABORT;
}

static bool is_read_only_for(const struct acl_user *user, struct bytes key)
{
    struct key_parts parts;

    return !key_is_internal(key) && key_decode(key, &parts) == OK && parts.tag == KEY_TAG_STRING &&
           !acl_may_write_key(user, parts.user);
}

/* Return true if `user` may only read a key of the view that has not been checked yet. The keys of
 * the other programs count too, because they are held for as long as this one runs. */
static bool holds_read_only_key(struct execution *execution, const struct acl_user *user)
{
    const struct txn_view *view = execution->context.view;

    for (; execution->checked_count < txn_view_count(view); execution->checked_count++) {
        if (is_read_only_for(user, txn_view_entry(view, execution->checked_count)->key)) {
            return true;
        }
    }
    return false;
}

/* Return true if `user` may only read a key that the running program has used. */
static bool has_used_read_only_key(const struct txn_view *view, const struct acl_user *user)
{
    uint32_t count;
    const uint32_t *used = txn_view_used(view, &count);

    for (uint32_t i = 0; i < count; i++) {
        if (is_read_only_for(user, txn_view_entry(view, used[i])->key)) {
            return true;
        }
    }
    return false;
}

/* Other writers wait for a transaction, and its keys can give it minutes. Only a user that could
 * write all those keys itself may keep them waiting for so long. A program that has ended in its
 * first slice has delayed nobody yet, so a batch of such programs checks each key only once. */
static void check_read_only_keys(struct execution *execution, bool has_ended)
{
    const struct data_context *context = &execution->context;
    const struct acl_user *user = acl_find(context->host.acl, context->user);

    if (user != NULL && !acl_has_read_only_keys(user)) {
        return;
    }
    if (user == NULL ||
        (has_ended && execution->checked_count == 0 ? has_used_read_only_key(context->view, user)
                                                    : holds_read_only_key(execution, user))) {
        txn_view_fix_deadline(context->view);
    }
}

enum txn_execution program_execute(const struct data_host *host, struct bytes program,
                                   struct txn_view *view, struct buf *output)
{
    struct execution *execution = txn_view_continuation(view);

    if (execution == NULL) {
        execution = mem_alloc(sizeof(*execution));
        *execution = (struct execution){.context = {.host = *host,
                                                    .view = view,
                                                    .arena = txn_view_arena(view),
                                                    .now_ms = txn_view_now_ms(view),
                                                    .effects = &execution->effects,
                                                    .uses = &execution->uses}};
        buf_init(&execution->uses, SIZE_MAX / 2);
        buf_init(&execution->effects, SIZE_MAX / 2); /* data_charge bounds the size. */
        txn_view_set_continuation(view, (struct txn_continuation){execution, release_execution});
        begin_execution(execution, program, output);
    }
    struct data_context *context = &execution->context;
    if (execution->runner == NULL) {
        execution->runner = runner_acquire(host->runners, run_program, execution);
        if (execution->runner == NULL) {
            txn_view_await_others(view);
            return TXN_EXECUTION_YIELD;
        }
        context->scratch = runner_arena(execution->runner);
        context->suspender = (struct data_suspender){runner_suspend, execution->runner};
    }
    execution->reply.buf = output;
    if (execution->call.command != NULL) {
        step_profile_enter(host->profile, "command", execution->call.command->name);
    }
    execution->resumed_ns = data_begin_slice(context, host->turn_us);
    bool has_ended = data_has_failed(context) || runner_resume(execution->runner);
    if (context->restricted && host->acl != NULL) {
        check_read_only_keys(execution, has_ended);
    }
    if (!has_ended && !data_has_failed(context)) {
        execution->used_ns += read_clock(execution) - execution->resumed_ns;
        /* Until here the program could still fail, which would free the state of the handler. */
        if (context->awaits_handler && txn_view_begin_wait(view)) {
            context->awaits_handler = false;
            host->start_handler(context);
        }
        return TXN_EXECUTION_YIELD;
    }
    runner_release(execution->runner); /* The view lives on until the commit has ended. */
    execution->runner = NULL;
    if (!data_has_failed(context)) {
        return execution->watch_changed ? end_without_results(execution, PROGRAM_WATCH_CHANGED)
                                        : TXN_EXECUTION_DONE;
    }
    if (context->abort_error.size == 0) { /* The view has failed, and has the reason. */
        context->abort_error = BYTES_LITERAL("ERR the transaction has failed");
    }
    return end_without_results(execution, PROGRAM_ABORTED);
}

void program_output_abort(struct buf *output, const char *error)
{
    buf_clear(output);
    buf_put_be64(output, 0);
    buf_put_u8(output, PROGRAM_ABORTED);
    buf_put_bytes(output, bytes_of(error));
}

void apply_watch(struct data_call *call)
{
    struct data_context *context = call->context;
    struct buf *out = call->reply->buf;

    buf_printf(out, "$%zu\r\n", (size_t)(call->argc - 1) * TXN_STAMP_SIZE);
    for (uint32_t i = 1; i < call->argc; i++) {
        struct bytes key = txn_view_key(context->view, context->database, call->argv[i]);
        struct txn_stamp stamp = {.timestamp = 0};
        while (is_pending(txn_view_stamp(context->view, key, &stamp))) {
            data_suspend(context);
        }
        toggle_expired_fields(call, context->database, call->argv[i], &stamp);
        txn_stamp_encode(&stamp, out);
    }
    buf_put_bytes(out, BYTES_LITERAL("\r\n"));
}

/* ---- Decoding an output ---- */

/* Read the rest of a line, and return it without its CRLF. */
static struct bytes read_line(struct reader *in)
{
    size_t left = reader_left(in), size = 0;

    while (size < left && in->at[size] != '\r' && in->at[size] != '\n') {
        size++;
    }
    struct bytes line = reader_bytes(in, size);
    bool is_ended = reader_be16(in) == ('\r' << 8 | '\n');
    in->failed = in->failed || !is_ended;
    return line;
}

/* Return true if `reply` is framed as exactly one RESP value. */
static bool is_one_value(struct bytes reply)
{
    struct reader in = reader_of(reply);

    for (uint64_t missing = 1; missing > 0; missing--) {
        uint8_t type = reader_u8(&in);
        struct bytes line = read_line(&in);
        int64_t count;
        if (in.failed || type == 0) {
            return false;
        }
        if (strchr("+-:_#,(", type) != NULL) {
            continue;
        }
        if (strchr("$=*~%", type) == NULL || !bytes_to_i64(line, &count) || count < -1 ||
            count > (int64_t)reader_left(&in)) {
            return false;
        }
        if (count >= 0 && (type == '$' || type == '=')) {
            (void)reader_bytes(&in, (size_t)count);
            if (read_line(&in).size > 0) {
                return false;
            }
        } else if (count >= 0) {
            missing += (uint64_t)count * (type == '%' ? 2 : 1);
        }
    }
    return reader_done(&in);
}

static bool is_valid_result(const struct program_result *result)
{
    struct reader in = reader_of(result->effects);
    struct side_effect effect;

    while (effects_next(&in, &effect)) {
    }
    return !in.failed && is_one_value(result->reply);
}

bool program_next_result(struct reader *in, struct program_result *result)
{
    if (reader_left(in) == 0) {
        return false;
    }
    result->reply = reader_bytes(in, reader_be32(in));
    result->effects = reader_sized(in);
    return !in->failed;
}

void program_add_result(struct buf *body, const struct program_result *result)
{
    buf_put_be32(body, (uint32_t)result->reply.size);
    buf_put_bytes(body, result->reply);
    buf_put_sized(body, result->effects);
}

bool program_output_parse(struct bytes bytes, struct program_output *output)
{
    struct reader in = reader_of(bytes);
    struct program_result result;

    *output = (struct program_output){.fingerprint = reader_be64(&in)};
    uint8_t outcome = reader_u8(&in);
    if (in.failed || outcome > PROGRAM_ABORTED) {
        return false;
    }
    output->outcome = (enum program_outcome)outcome;
    output->body = (struct bytes){in.at, reader_left(&in)};
    if (outcome != PROGRAM_RAN) {
        return (output->body.size > 0) == (outcome == PROGRAM_ABORTED);
    }
    for (; program_next_result(&in, &result); output->results_count++) {
        if (!is_valid_result(&result)) {
            return false;
        }
    }
    return !in.failed;
}

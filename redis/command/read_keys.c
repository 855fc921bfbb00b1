#include "redis/command/read_keys.h"

#include "redis/command/data/fanout.h"
#include "redis/command/data/large_read.h"
#include "redis/command/read.h"
#include "redis/session/hold.h"
#include "redis/session/invocation.h"
#include "redis/types/string/lcs.h"

/* If values were omitted that no transaction can load, read them again and return true. */
static bool fetches_again(struct call *call)
{
    const struct fanout *fanout = call->state;
    uint64_t size = 0;

    for (uint32_t i = 0; call->fetches_omitted && !fanout->failed && i < fanout->parts_count; i++) {
        size += fanout->parts[i].omitted_size;
    }
    if (size > 0) {
        /* The parts take turns, so a long request leaves room for the fetches of others. */
        call_await_fetch(call, MIN(size, (uint64_t)VALUE_RECORD_MAX), fanout_fetch_omitted);
    }
    return size > 0;
}

static void on_end_exists(struct call *call)
{
    if (fetches_again(call)) {
        return;
    }
    struct fanout *fanout = call->state;
    struct reply reply = call_reply(call);

    if (!fanout_read_failed(call, &reply)) {
        int64_t count = 0;
        for (uint32_t i = 0; i < fanout->parts_count; i++) {
            count += fanout->parts[i].found;
        }
        reply_integer(&reply, count);
    }
    call_finish(call);
}

enum run run_exists(struct invocation *in)
{
    if (in->argc == 2) {
        return run_read_metadata(in);
    }
    struct fanout *fanout = fanout_of_keys(in, 1, OP_GET);
    if (fanout == NULL) {
        return RUN_REPLIED;
    }
    fanout->omitted_size_min = large_read_prepare_metadata(in);
    fanout->on_end = on_end_exists;
    fanout_pump(in->call);
    return RUN_STARTED;
}

/* If a string has pages or was omitted, continue as large_read.h describes, and return true. */
static bool reads_again(struct call *call)
{
    const struct fanout *fanout = call->state;
    uint32_t hits = 0;
    bool lacks_value = false;

    if (fetches_again(call)) {
        return true;
    }
    for (uint32_t i = 0; i < fanout->parts_count && !fanout->failed; i++) {
        hits += fanout->parts[i].found;
        lacks_value |=
            fanout->parts[i].type == VALUE_PAGED_STRING || fanout->parts[i].omitted_size > 0;
    }
    if (lacks_value) {
        read_again_as_transaction(call, hits, fanout->parts_count - hits);
    }
    return lacks_value;
}

static void on_end_mget(struct call *call)
{
    if (reads_again(call)) {
        return;
    }
    struct fanout *fanout = call->state;
    struct reply reply = call_reply(call);

    if (!fanout_read_failed(call, &reply)) {
        reply_array(&reply, fanout->parts_count);
        for (uint32_t i = 0; i < fanout->parts_count; i++) {
            if (fanout->parts[i].found && fanout->parts[i].type == VALUE_STRING) {
                reply_bulk(&reply, fanout->parts[i].value);
            } else {
                reply_null(&reply);
            }
        }
    }
    call_finish(call);
}

enum run run_mget(struct invocation *in)
{
    struct fanout *fanout = fanout_of_keys(in, 1, OP_GET);

    if (fanout == NULL) {
        return RUN_REPLIED;
    }
    invocation_keep_args(in);
    fanout->on_found = fanout_keep_string;
    fanout->omitted_size_min = large_read_prepare(in, OP_GET);
    fanout->on_end = on_end_mget;
    fanout_pump(in->call);
    return RUN_STARTED;
}

static void reply_to_lcs(struct call *call)
{
    if (clients_event_is_long(call->clients) && !hold_is_draining(call->clients)) {
        call_yield(call, reply_to_lcs);
        return;
    }
    const struct fanout *fanout = call->state;
    const struct fanout_part *parts = fanout->parts;
    struct reply reply = call_reply(call);
    uint32_t argc;
    const struct bytes *argv =
        command_args_unpack(&call->clients->arena, buf_bytes(&call->args), &argc);

    if (!fanout_read_failed(call, &reply)) {
        if (parts[0].type == VALUE_STRING && parts[1].type == VALUE_STRING) {
            lcs_reply(&reply, argv, argc, parts[0].value, parts[1].value);
        } else {
            reply_error(&reply, "ERR The specified keys must contain string values");
        }
    }
    call_finish(call);
}

static void on_end_lcs(struct call *call)
{
    if (!reads_again(call)) {
        reply_to_lcs(call);
    }
}

enum run run_lcs(struct invocation *in)
{
    struct fanout *fanout = fanout_new(in->call, 2);

    invocation_keep_args(in);
    fanout->kind = OP_GET;
    fanout->on_found = fanout_keep_string;
    fanout->omitted_size_min = large_read_prepare(in, OP_GET);
    fanout->on_end = on_end_lcs;
    fanout_set_key(in->call, &fanout->parts[0], in->argv[1]);
    fanout_set_key(in->call, &fanout->parts[1], in->argv[2]);
    fanout_pump(in->call);
    return RUN_STARTED;
}

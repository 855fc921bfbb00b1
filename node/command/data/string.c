#include "node/command/data/string.h"

#include "node/command/data/expire.h"
#include "node/session/invocation.h"
#include "node/session/large_argument.h"
#include "node/session/operation.h"
#include "node/session/outcome.h"

#include <stdio.h>

/* ---- GET, STRLEN ---- */

static void on_get(struct call *call, uint32_t part, const struct op_result *result)
{
    struct reply reply = call_reply(call);

    ASSERT(part == 0);
    if (outcome_check(&reply, result, false)) {
        if (result->found) {
            reply_bulk(&reply, result->value);
        } else {
            reply_null(&reply);
        }
    }
    call_finish(call);
}

enum run run_get(struct invocation *in)
{
    struct op op = operation_for_request(in, OP_GET);

    in->call->on_op = on_get;
    in->call->value_use = VALUE_STREAMED;
    operation_start(in->call, 0, &op);
    return RUN_STARTED;
}

static void on_strlen(struct call *call, uint32_t part, const struct op_result *result)
{
    struct reply reply = call_reply(call);

    ASSERT(part == 0);
    if (outcome_check(&reply, result, false)) {
        struct blob_ref ref = {.size = result->value.size};
        bool is_ref = result->large && blob_ref_decode(result->value, &ref);
        MAYBE(is_ref);
        reply_integer(&reply, result->found ? (int64_t)ref.size : 0);
    }
    call_finish(call);
}

enum run run_strlen(struct invocation *in)
{
    struct op op = operation_for_request(in, OP_GET);

    in->call->on_op = on_strlen;
    in->call->value_use = VALUE_UNUSED;
    operation_start(in->call, 0, &op);
    return RUN_STARTED;
}

/* ---- SET ---- */

enum { SET_WANTS_OLD = 1 };

struct set_options {
    bool nx, xx, get, keep_expiry;
    enum expiry_unit unit;
    struct bytes expiry;
};

/* Parse SET's options, in any order. As in Redis, an option may repeat, but two kinds of expiry
 * conflict. Return false for a syntax error. */
static bool set_options_parse(const struct invocation *in, struct set_options *out)
{
    for (uint32_t i = 3; i < in->argc; i++) {
        struct bytes word = in->argv[i];
        enum expiry_unit unit = expiry_unit_of(word);

        if (bytes_match_option(word, "NX") && !out->xx) {
            out->nx = true;
        } else if (bytes_match_option(word, "XX") && !out->nx) {
            out->xx = true;
        } else if (bytes_match_option(word, "GET")) {
            out->get = true;
        } else if (bytes_match_option(word, "KEEPTTL") && out->unit == EXPIRY_NONE) {
            out->keep_expiry = true;
        } else if (unit != EXPIRY_NONE && !out->keep_expiry && i + 1 < in->argc &&
                   (out->unit == EXPIRY_NONE || out->unit == unit)) {
            out->unit = unit;
            out->expiry = in->argv[++i];
        } else {
            return false;
        }
    }
    return true;
}

static void on_set(struct call *call, uint32_t part, const struct op_result *result)
{
    struct reply reply = call_reply(call);

    ASSERT(part == 0);
    outcome_record_write(call, result);
    if (outcome_check(&reply, result, true)) {
        if (call->variant != SET_WANTS_OLD && call->consistency.reports_fallbacks) {
            char text[64];
            snprintf(text, sizeof(text), "OK %u of %u durable, %u on fallbacks", result->got,
                     result->needed, result->fallbacks);
            reply_simple(&reply, text);
        } else if (call->variant != SET_WANTS_OLD) {
            reply_ok(&reply);
        } else if (result->found) {
            reply_bulk(&reply, result->value);
        } else {
            reply_null(&reply);
        }
    }
    call_finish(call);
}

bool string_check_size(struct invocation *in, struct bytes value)
{
    if (value.size > in->clients->options->max_value_bytes) {
        reply_error(&in->reply, "ERR string exceeds maximum allowed size (max-value-bytes)");
        return false;
    }
    return true;
}

enum run run_set(struct invocation *in)
{
    struct op op = operation_for_request(in, OP_SET);

    op.value = in->argv[2];
    op.large = large_argument_is_reference(in->session, 2);
    if (in->argc > 3) {
        struct set_options options = {.nx = false};
        if (!set_options_parse(in, &options)) {
            return invocation_syntax_error(in);
        }
        if (options.unit != EXPIRY_NONE &&
            !expiry_parse(in, options.unit, options.expiry, &op.expiry_ms)) {
            return RUN_REPLIED;
        }
        if (options.nx || options.xx) {
            reply_error_printf(
                &in->reply,
                "ERR SET %s needs one winner among concurrent writers, which Ringfort "
                "%s does not offer; nothing was written",
                options.nx ? "NX" : "XX", RINGFORT_VERSION);
            return RUN_REPLIED;
        }
        op.keep_expiry = options.keep_expiry;
        op.want_old = options.get;
        in->call->variant = options.get ? SET_WANTS_OLD : 0;
    }
    in->call->value_use = in->call->variant == SET_WANTS_OLD ? VALUE_WHOLE : VALUE_UNUSED;
    if (!string_check_size(in, op.value)) {
        return RUN_REPLIED;
    }
    in->call->on_op = on_set;
    operation_start(in->call, 0, &op);
    return RUN_STARTED;
}

enum run run_setex(struct invocation *in)
{
    struct op op = operation_for_request(in, OP_SET);
    enum expiry_unit unit = in->command->variant == 1 ? EXPIRY_PX : EXPIRY_EX;

    op.value = in->argv[3];
    op.large = large_argument_is_reference(in->session, 3);
    if (!expiry_parse(in, unit, in->argv[2], &op.expiry_ms) || !string_check_size(in, op.value)) {
        return RUN_REPLIED;
    }
    in->call->on_op = on_set;
    operation_start(in->call, 0, &op);
    return RUN_STARTED;
}

#include "node/command/data/dump.h"

#include "node/resp/rdb.h"
#include "node/session/invocation.h"
#include "node/session/operation.h"
#include "node/session/outcome.h"

static void on_dump(struct call *call, uint32_t part, const struct op_result *result)
{
    struct reply reply = call_reply(call);
    struct buf dump;

    ASSERT(part == 0);
    if (outcome_check(&reply, result, false)) {
        if (result->found) {
            buf_init(&dump, result->value.size + RDB_OVERHEAD_MAX);
            rdb_encode(result->value, &dump);
            reply_bulk(&reply, buf_bytes(&dump));
            buf_release(&dump);
        } else {
            reply_null(&reply);
        }
    }
    call_finish(call);
}

enum run run_dump(struct invocation *in)
{
    return operation_read_key(in, on_dump);
}

/* ---- RESTORE ---- */

/* The reason why RESTORE fails. call->variant keeps it while the key is read. */
enum restore_error {
    RESTORE_OK,
    RESTORE_TTL_NOT_INTEGER,
    RESTORE_TTL_NEGATIVE,
    RESTORE_DAMAGED,
    RESTORE_MALFORMED,
    RESTORE_OTHER_TYPE,
    RESTORE_TOO_LARGE,
};

static void reply_restore_error(struct reply *reply, enum restore_error error)
{
    static const char *const MESSAGES[] = {
        [RESTORE_OK] = "ERR RESTORE without REPLACE needs one winner among concurrent writers, "
                       "which Ringfort " RINGFORT_VERSION " does not offer; nothing was written",
        [RESTORE_TTL_NOT_INTEGER] = "ERR value is not an integer or out of range",
        [RESTORE_TTL_NEGATIVE] = "ERR Invalid TTL value, must be >= 0",
        [RESTORE_DAMAGED] = "ERR DUMP payload version or checksum are wrong",
        [RESTORE_MALFORMED] = "ERR Bad data format",
        [RESTORE_OTHER_TYPE] =
            "ERR RESTORE accepts only strings: other types are not in Ringfort " RINGFORT_VERSION
            " yet; nothing was written",
        [RESTORE_TOO_LARGE] = "ERR string exceeds maximum allowed size (max-value-bytes)",
    };

    reply_error(reply, MESSAGES[error]);
}

struct restore_options {
    bool replace, absolute, idle, frequency;
};

/* Parse the options. IDLETIME and FREQ are validated and ignored, because Ringfort evicts no keys.
 * Return false after replying with an error. */
static bool restore_options_parse(struct invocation *in, struct restore_options *out)
{
    for (uint32_t i = 4; i < in->argc; i++) {
        struct bytes word = in->argv[i];
        bool more = i + 1 < in->argc;
        int64_t number;
        if (bytes_match_option(word, "REPLACE")) {
            out->replace = true;
        } else if (bytes_match_option(word, "ABSTTL")) {
            out->absolute = true;
        } else if (bytes_match_option(word, "IDLETIME") && more && !out->frequency) {
            if (!invocation_parse_i64(in, in->argv[++i], &number)) {
                return false;
            }
            if (number < 0) {
                reply_error(&in->reply, "ERR Invalid IDLETIME value, must be >= 0");
                return false;
            }
            out->idle = true;
        } else if (bytes_match_option(word, "FREQ") && more && !out->idle) {
            if (!invocation_parse_i64(in, in->argv[++i], &number)) {
                return false;
            }
            if (number < 0 || number > 255) {
                reply_error(&in->reply, "ERR Invalid FREQ value, must be >= 0 and <= 255");
                return false;
            }
            out->frequency = true;
        } else {
            invocation_syntax_error(in);
            return false;
        }
    }
    return true;
}

/* Parse the TTL and decode the payload. `text` is the buffer that rdb_decode uses. */
static enum restore_error restore_read(const struct invocation *in, bool absolute, struct buf *text,
                                       int64_t *expiry_ms, struct bytes *value)
{
    static const enum restore_error ERRORS[] = {
        [RDB_OK] = RESTORE_OK,
        [RDB_BAD_CHECKSUM] = RESTORE_DAMAGED,
        [RDB_MALFORMED] = RESTORE_MALFORMED,
        [RDB_UNSUPPORTED_TYPE] = RESTORE_OTHER_TYPE,
        [RDB_TOO_LARGE] = RESTORE_TOO_LARGE,
    };
    int64_t now_ms = in->clients->now.wall_ms;
    int64_t ttl;

    if (!bytes_to_i64(in->argv[2], &ttl)) {
        return RESTORE_TTL_NOT_INTEGER;
    }
    if (ttl < 0) {
        return RESTORE_TTL_NEGATIVE;
    }
    if (ttl == 0 || absolute) {
        *expiry_ms = ttl;
    } else { /* In Redis, a TTL that overflows has already expired. */
        *expiry_ms = ttl > INT64_MAX - now_ms ? 1 : ttl + now_ms;
    }
    return ERRORS[rdb_decode(in->argv[3], in->clients->options->max_value_bytes, text, value)];
}

/* Reply to RESTORE without REPLACE, which never writes. An existing key gives BUSYKEY, as in
 * Redis. */
static void on_existence_checked(struct call *call, uint32_t part, const struct op_result *result)
{
    struct reply reply = call_reply(call);

    ASSERT(part == 0);
    if (outcome_check(&reply, result, false)) {
        if (result->found) {
            reply_error(&reply, "BUSYKEY Target key name already exists.");
        } else {
            reply_restore_error(&reply, call->variant);
        }
    }
    call_finish(call);
}

enum run run_restore(struct invocation *in)
{
    struct restore_options options = {.replace = false};
    struct op op = operation_for_request(in, OP_SET);
    struct buf text;

    if (!restore_options_parse(in, &options)) {
        return RUN_REPLIED;
    }
    buf_init(&text, in->clients->options->max_value_bytes + 64);
    enum restore_error error = restore_read(in, options.absolute, &text, &op.expiry_ms, &op.value);
    in->call->variant = (uint8_t)error;
    if (!options.replace) {
        buf_release(&text);
        return operation_read_key(in, on_existence_checked);
    }
    if (error != RESTORE_OK) {
        buf_release(&text);
        reply_restore_error(&in->reply, error);
        return RUN_REPLIED;
    }
    if (op.expiry_ms != 0 && op.expiry_ms <= in->clients->now.wall_ms) {
        op.kind = OP_DEL; /* The restored key has already expired. */
        op.value = (struct bytes){NULL, 0};
        op.expiry_ms = 0;
    }
    in->call->on_op = outcome_on_written;
    operation_start(in->call, 0, &op);
    buf_release(&text);
    return RUN_STARTED;
}

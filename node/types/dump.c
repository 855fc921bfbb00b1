#include "node/types/dump.h"

#include "node/resp/rdb.h"

void apply_dump(struct data_call *call)
{
    struct data_key key;
    struct buf dump;
    key = data_get(call, call->argv[1], DATA_LOOKUP | DATA_CONTENTS);

    if (!key.found) {
        reply_null(call->reply);
        return;
    }
    buf_init(&dump, key.value.bytes.size + RDB_OVERHEAD_MAX);
    rdb_encode(key.value.bytes, &dump);
    reply_bulk(call->reply, buf_bytes(&dump));
    buf_release(&dump);
}

bool dump_restore_replaces(const struct bytes *argv, uint32_t argc)
{
    for (uint32_t i = 4; i < argc; i++) {
        if (bytes_match_option(argv[i], "REPLACE")) {
            return true;
        }
    }
    return false;
}

/* Return the error in the options, or NULL. IDLETIME and FREQ are validated and ignored, because
 * Ringfort evicts no keys. */
static const char *parse_options(const struct data_call *call, bool *absolute)
{
    bool has_idle = false, has_frequency = false;

    for (uint32_t i = 4; i < call->argc; i++) {
        struct bytes word = call->argv[i];
        bool is_idle = bytes_match_option(word, "IDLETIME") && !has_frequency;
        bool is_frequency = bytes_match_option(word, "FREQ") && !has_idle;
        int64_t number;
        if (bytes_match_option(word, "ABSTTL")) {
            *absolute = true;
        } else if ((is_idle || is_frequency) && i + 1 < call->argc) {
            if (!bytes_to_i64(call->argv[++i], &number)) {
                return ERROR_NOT_INTEGER;
            }
            if (number < 0 || (is_frequency && number > 255)) {
                return is_idle ? "ERR Invalid IDLETIME value, must be >= 0"
                               : "ERR Invalid FREQ value, must be >= 0 and <= 255";
            }
            has_idle = is_idle;
            has_frequency = is_frequency;
        } else if (!bytes_match_option(word, "REPLACE")) {
            return ERROR_SYNTAX;
        }
    }
    return NULL;
}

/* Return the error in the TTL, or NULL. */
static const char *parse_ttl(struct bytes text, bool absolute, int64_t now_ms, int64_t *expiry_ms)
{
    if (!bytes_to_i64(text, expiry_ms)) {
        return ERROR_NOT_INTEGER;
    }
    if (*expiry_ms < 0) {
        return "ERR Invalid TTL value, must be >= 0";
    }
    if (*expiry_ms != 0 && !absolute) { /* In Redis, a TTL that overflows has already expired. */
        *expiry_ms = *expiry_ms > INT64_MAX - now_ms ? 1 : *expiry_ms + now_ms;
    }
    return NULL;
}

bool dump_parse_restore(const struct data_call *call, const struct options *options, int64_t now_ms,
                        bool is_busy, struct buf *text, struct txn_value *value)
{
    static const char *const ERRORS[] = {
        [RDB_OK] = NULL,
        [RDB_BAD_CHECKSUM] = "ERR DUMP payload version or checksum are wrong",
        [RDB_MALFORMED] = "ERR Bad data format",
        [RDB_UNSUPPORTED_TYPE] =
            "ERR RESTORE accepts only strings: other types are not in Ringfort " RINGFORT_VERSION
            " yet; nothing was written",
        [RDB_TOO_LARGE] = "ERR string exceeds maximum allowed size (max-value-bytes)",
    };
    bool absolute = false;
    const char *error = parse_options(call, &absolute);

    buf_init(text, options->max_value_bytes + 64);
    *value = (struct txn_value){.type = VALUE_STRING};
    if (error == NULL) {
        error = is_busy ? "BUSYKEY Target key name already exists."
                        : parse_ttl(call->argv[2], absolute, now_ms, &value->expiry_ms);
    }
    if (error == NULL) {
        error = ERRORS[rdb_decode(call->argv[3], options->max_value_bytes, text, &value->bytes)];
    }
    if (error != NULL) {
        reply_error(call->reply, error);
    }
    return error == NULL;
}

void apply_restore(struct data_call *call)
{
    const struct data_context *context = call->context;
    struct data_key key;
    struct buf text;

    key = data_get(call, call->argv[1], 0);
    bool is_busy = key.found && !dump_restore_replaces(call->argv, call->argc);
    if (dump_parse_restore(call, context->host.options, context->now_ms, is_busy, &text,
                           &key.value)) {
        if (key.value.expiry_ms == 0 || key.value.expiry_ms > context->now_ms) {
            key.found = false; /* Redis replaces the key by a new one. */
            data_put(call, &key);
            data_notify(call, NOTIFY_GENERIC, "restore", &key);
        } else if (key.found) {
            data_delete(call, &key);
            data_notify(call, NOTIFY_GENERIC, "del", &key);
        }
        reply_ok(call->reply);
    }
    buf_release(&text);
}

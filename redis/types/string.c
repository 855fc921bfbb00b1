#include "redis/types/string.h"

#include "base/hash.h"
#include "quorum/record/number.h"
#include "redis/types/string_value.h"

#include <inttypes.h>

/* ---- SET ---- */

static bool parse_set_options(const struct bytes *argv, uint32_t argc, struct set_request *out)
{
    for (uint32_t i = 3; i < argc; i++) {
        struct bytes word = argv[i];
        bool has_next = i + 1 < argc;
        enum expiry_unit unit = expiry_unit_of(word);
        enum set_condition condition = bytes_match_option(word, "NX")                 ? SET_NX
                                       : bytes_match_option(word, "XX")               ? SET_XX
                                       : bytes_match_option(word, "IFEQ") && has_next ? SET_IFEQ
                                                                                      : SET_ALWAYS;
        if (condition != SET_ALWAYS && (out->condition == SET_ALWAYS ||
                                        (out->condition == condition && condition != SET_IFEQ))) {
            out->condition = condition;
            out->expected = condition == SET_IFEQ ? argv[++i] : out->expected;
        } else if (bytes_match_option(word, "GET")) {
            out->get = true;
        } else if (bytes_match_option(word, "KEEPTTL") && out->unit == EXPIRY_NONE) {
            out->keep_expiry = true;
        } else if (unit != EXPIRY_NONE && !out->keep_expiry && has_next &&
                   (out->unit == EXPIRY_NONE || out->unit == unit)) {
            out->unit = unit;
            out->expiry = argv[++i];
        } else {
            return false;
        }
    }
    return true;
}

bool string_parse_set(const struct command *command, const struct bytes *argv, uint32_t argc,
                      struct set_request *request)
{
    uint8_t variant = command->variant;

    *request = (struct set_request){
        .value_index = 2,
        .condition = variant == SET_SETNX ? SET_NX : SET_ALWAYS,
        .get = variant == SET_GETSET,
    };
    if (variant == SET_SETEX || variant == SET_PSETEX) {
        request->unit = variant == SET_SETEX ? EXPIRY_EX : EXPIRY_PX;
        request->expiry = argv[2];
        request->value_index = 3;
        return true;
    }
    return parse_set_options(argv, argc, request);
}

void apply_set(struct data_call *call)
{
    const struct data_context *context = call->context;
    struct set_request request;
    struct txn_value value = {.type = VALUE_STRING};
    struct string_value old;

    if (!string_parse_set(call->command, call->argv, call->argc, &request)) {
        reply_error(call->reply, ERROR_SYNTAX);
        return;
    }
    value.bytes = call->argv[request.value_index];
    if (!expiry_parse(call->reply, call->command, request.unit, request.expiry, context->now_ms,
                      &value.expiry_ms) ||
        !data_check_size(call->reply, context->host.options, value.bytes.size)) {
        return;
    }
    if (!request.get && request.condition != SET_IFEQ) {
        old.key = request.condition != SET_ALWAYS || request.keep_expiry
                      ? data_get(call, call->argv[1], 0)
                      : data_get_for_overwrite(call, call->argv[1]);
    } else if (!string_value_open(call, call->argv[1], request.get ? DATA_LOOKUP : 0, &old)) {
        return;
    }
    struct data_key key = old.key;
    bool writes = request.condition == SET_IFEQ ? string_value_equals(&old, request.expected)
                                                : request.condition == SET_ALWAYS ||
                                                      key.found == (request.condition == SET_XX);
    if (request.get) {
        string_value_reply(&old);
    } else if (call->command->variant == SET_SETNX) {
        reply_integer(call->reply, writes);
    } else if (writes) {
        reply_ok(call->reply);
    } else {
        reply_null(call->reply);
    }
    if (writes) {
        value.expiry_ms = request.keep_expiry ? key.value.expiry_ms : value.expiry_ms;
        key.value = value;
        string_value_put(call, &key);
        data_notify(call, NOTIFY_STRING, "set", &key);
        if (request.unit != EXPIRY_NONE) {
            data_notify(call, NOTIFY_GENERIC, "expire", &key);
        }
    }
}

void apply_mset(struct data_call *call)
{
    bool only_new = call->command->variant == 1;

    if (call->argc % 2 == 0) {
        reply_error_printf(call->reply, "ERR wrong number of arguments for '%s' command",
                           call->command->name);
        return;
    }
    for (uint32_t i = 2; i < call->argc; i += 2) {
        if (!data_check_size(call->reply, call->context->host.options, call->argv[i].size)) {
            return;
        }
    }
    for (uint32_t i = 1; only_new && i < call->argc; i += 2) {
        if (data_get(call, call->argv[i], 0).found) {
            reply_integer(call->reply, 0);
            return;
        }
    }
    for (uint32_t i = 1; i < call->argc; i += 2) {
        struct data_key key = data_get_for_overwrite(call, call->argv[i]);
        key.value = (struct txn_value){.type = VALUE_STRING, .bytes = call->argv[i + 1]};
        string_value_put(call, &key);
        data_notify(call, NOTIFY_STRING, "set", &key);
    }
    if (only_new) {
        reply_integer(call->reply, 1);
    } else {
        reply_ok(call->reply);
    }
}

/* ---- Reads ---- */

void apply_get(struct data_call *call)
{
    struct string_value string;

    if (string_value_open(call, call->argv[1], DATA_LOOKUP, &string)) {
        string_value_reply(&string);
    }
}

void apply_mget(struct data_call *call)
{
    reply_array(call->reply, call->argc - 1);
    for (uint32_t i = 1; i < call->argc; i++) {
        const struct data_key key = data_get(call, call->argv[i], DATA_LOOKUP);
        if (value_type_is_string(key.value.type)) {
            const struct string_value string = string_value_of(call, &key);
            string_value_reply(&string);
        } else {
            reply_null(call->reply);
        }
    }
}

void apply_strlen(struct data_call *call)
{
    struct string_value string;

    if (string_value_open(call, call->argv[1], DATA_LOOKUP, &string)) {
        reply_integer(call->reply, (int64_t)string.size);
    }
}

void apply_getrange(struct data_call *call)
{
    struct string_value string;
    int64_t first, last;

    if (!data_parse_i64(call->reply, call->argv[2], &first) ||
        !data_parse_i64(call->reply, call->argv[3], &last) ||
        !string_value_open(call, call->argv[1], DATA_LOOKUP, &string)) {
        return;
    }
    bool is_backwards = first < 0 && last < 0 && first > last;
    if (!is_backwards && data_clamp_range(&first, &last, (int64_t)string.size)) {
        string_value_reply_range(&string, (uint64_t)first, (uint64_t)(last - first + 1));
    } else {
        reply_bulk_text(call->reply, "");
    }
}

void apply_digest(struct data_call *call)
{
    struct string_value string;

    if (!string_value_open(call, call->argv[1], DATA_LOOKUP, &string)) {
        return;
    }
    if (string.key.found) {
        uint64_t hash = hash_xxh3(string_value_bytes(&string, string.size));
        reply_bulk_text(call->reply, arena_printf(data_arena(call), "%016" PRIx64, hash));
    } else {
        reply_null(call->reply);
    }
}

/* ---- Deletes ---- */

void apply_getdel(struct data_call *call)
{
    struct string_value string;

    if (!string_value_open(call, call->argv[1], DATA_LOOKUP, &string)) {
        return;
    }
    string_value_reply(&string);
    data_delete(call, &string.key);
    if (string.key.found) {
        data_notify(call, NOTIFY_GENERIC, "del", &string.key);
    }
}

void apply_delifeq(struct data_call *call)
{
    struct string_value string;

    if (!string_value_open(call, call->argv[1], 0, &string)) {
        return;
    }
    bool equal = string_value_equals(&string, call->argv[2]);
    if (equal) {
        data_delete(call, &string.key);
        data_notify(call, NOTIFY_GENERIC, "del", &string.key);
    }
    reply_integer(call->reply, equal);
}

/* ---- Updates ---- */

/* Write `part` at `offset`, and reply with the new size. */
static void write_range(struct string_value *string, uint64_t offset, struct bytes part)
{
    struct data_call *call = string->call;
    uint64_t end = offset + part.size;

    if (end > STRING_SIZE_MAX) {
        reply_error(call->reply, "ERR string exceeds maximum allowed size (proto-max-bulk-len)");
        return;
    }
    if (end > string->size && !data_check_size(call->reply, call->context->host.options,
                                               MIN(end, string_value_stored(string) + part.size))) {
        return;
    }
    string_value_write(string, offset, part);
    string_value_save(string, call->command->name);
    reply_integer(call->reply, (int64_t)string->size);
}

void apply_append(struct data_call *call)
{
    struct string_value string;

    if (string_value_open(call, call->argv[1], 0, &string)) {
        write_range(&string, string.size, call->argv[2]);
    }
}

void apply_setrange(struct data_call *call)
{
    struct string_value string;
    int64_t offset;

    if (!data_parse_i64(call->reply, call->argv[2], &offset)) {
        return;
    }
    if (offset < 0) {
        reply_error(call->reply, "ERR offset is out of range");
        return;
    }
    if (!string_value_open(call, call->argv[1], 0, &string)) {
        return;
    }
    if (call->argv[3].size == 0) {
        reply_integer(call->reply, (int64_t)string.size);
    } else {
        write_range(&string, (uint64_t)offset, call->argv[3]);
    }
}

bool string_parse_increment(const struct command *command, const struct bytes *argv,
                            struct arena *arena, struct reply *reply, struct bytes *amount)
{
    uint8_t variant = command->variant;
    int64_t number;

    if (variant == COUNT_INCR || variant == COUNT_DECR) {
        *amount = bytes_of(variant == COUNT_INCR ? "1" : "-1");
        return true;
    }
    *amount = argv[2];
    if (variant == COUNT_INCRBYFLOAT) {
        return true;
    }
    if (!data_parse_i64(reply, argv[2], &number)) {
        return false;
    }
    if (variant == COUNT_DECRBY && number == INT64_MIN) {
        reply_error(reply, "ERR decrement would overflow");
        return false;
    }
    if (variant == COUNT_DECRBY) {
        *amount = bytes_of(arena_printf(arena, "%" PRId64, -number));
    }
    return true;
}

void apply_incr(struct data_call *call)
{
    enum { TOO_LONG = 8 * 1024 }; /* No number has this many bytes. */
    static const char *const ERRORS[] = {
        [NUMBER_NOT_INTEGER] = ERROR_NOT_INTEGER,
        [NUMBER_OVERFLOW] = "ERR increment or decrement would overflow",
        [NUMBER_NOT_FLOAT] = "ERR value is not a valid float",
        [NUMBER_NOT_FINITE] = "ERR increment would produce NaN or Infinity",
    };
    struct arena *arena = data_arena(call);
    bool is_float = call->command->variant == COUNT_INCRBYFLOAT;
    struct bytes amount;
    struct string_value string;

    if (!string_parse_increment(call->command, call->argv, arena, call->reply, &amount)) {
        return;
    }
    if (!string_value_open(call, call->argv[1], 0, &string)) {
        return;
    }
    struct data_key key = string.key;
    struct bytes old = key.found ? string_value_bytes(&string, TOO_LONG) : BYTES_LITERAL("0");
    key.value.type = VALUE_STRING;
    enum number_error error = is_float
                                  ? number_increment_float(old, amount, arena, &key.value.bytes)
                                  : number_increment(old, amount, arena, &key.value.bytes);
    if (error != NUMBER_OK) {
        reply_error(call->reply, ERRORS[error]);
        return;
    }
    data_put(call, &key);
    data_notify(call, NOTIFY_STRING, is_float ? "incrbyfloat" : "incrby", &key);
    if (is_float) {
        reply_bulk(call->reply, key.value.bytes);
        return;
    }
    int64_t sum = 0;
    bool is_integer = bytes_to_i64(key.value.bytes, &sum);
    ASSERT(is_integer);
    reply_integer(call->reply, sum);
}

#include "redis/types/string.h"

#include "base/hash.h"
#include "quorum/record/number.h"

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

/* Return true if a string has the value `expected`. */
static bool has_value(struct data_call *call, const struct data_key *key, struct bytes expected)
{
    return key->found && data_value_size(&key->value) == expected.size &&
           bytes_equal(data_get(call, key->name, DATA_CONTENTS).value.bytes, expected);
}

void apply_set(struct data_call *call)
{
    const struct data_context *context = call->context;
    struct set_request request;
    struct txn_value value = {.type = VALUE_STRING};
    struct data_key key;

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
        key = request.condition != SET_ALWAYS || request.keep_expiry
                  ? data_get(call, call->argv[1], 0)
                  : data_get_for_overwrite(call, call->argv[1]);
    } else if (!data_get_string(call, call->argv[1], request.get ? DATA_LOOKUP : 0, &key)) {
        return;
    }
    bool writes = request.condition == SET_IFEQ ? has_value(call, &key, request.expected)
                                                : request.condition == SET_ALWAYS ||
                                                      key.found == (request.condition == SET_XX);
    if (request.get) {
        data_reply_value(call, &key);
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
        data_put(call, &key);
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
        data_put(call, &key);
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
    struct data_key key;

    if (data_get_string(call, call->argv[1], DATA_LOOKUP, &key)) {
        data_reply_value(call, &key);
    }
}

void apply_mget(struct data_call *call)
{
    reply_array(call->reply, call->argc - 1);
    for (uint32_t i = 1; i < call->argc; i++) {
        struct data_key key = data_get(call, call->argv[i], DATA_LOOKUP);
        if (key.value.type == VALUE_STRING) {
            data_reply_value(call, &key);
        } else {
            reply_null(call->reply);
        }
    }
}

void apply_strlen(struct data_call *call)
{
    struct data_key key;

    if (!data_get_string(call, call->argv[1], DATA_LOOKUP, &key)) {
        return;
    }
    reply_integer(call->reply, (int64_t)data_value_size(&key.value));
}

void apply_getrange(struct data_call *call)
{
    struct bytes range = {NULL, 0};
    struct data_key key;
    int64_t first, last;

    if (!data_parse_i64(call->reply, call->argv[2], &first) ||
        !data_parse_i64(call->reply, call->argv[3], &last)) {
        return;
    }
    if (!data_get_string(call, call->argv[1], DATA_LOOKUP | DATA_CONTENTS, &key)) {
        return;
    }
    bool is_backwards = first < 0 && last < 0 && first > last;
    if (!is_backwards && data_clamp_range(&first, &last, (int64_t)key.value.bytes.size)) {
        range = (struct bytes){key.value.bytes.data + first, (size_t)(last - first + 1)};
    }
    reply_bulk(call->reply, range);
}

void apply_digest(struct data_call *call)
{
    struct data_key key;

    if (!data_get_string(call, call->argv[1], DATA_LOOKUP | DATA_CONTENTS, &key)) {
        return;
    }
    if (key.found) {
        reply_bulk_text(call->reply,
                        arena_printf(data_arena(call), "%016" PRIx64, hash_xxh3(key.value.bytes)));
    } else {
        reply_null(call->reply);
    }
}

/* ---- Deletes ---- */

void apply_getdel(struct data_call *call)
{
    struct data_key key;

    if (!data_get_string(call, call->argv[1], DATA_LOOKUP, &key)) {
        return;
    }
    data_reply_value(call, &key);
    data_delete(call, &key);
    if (key.found) {
        data_notify(call, NOTIFY_GENERIC, "del", &key);
    }
}

void apply_delifeq(struct data_call *call)
{
    struct data_key key;

    if (!data_get_string(call, call->argv[1], 0, &key)) {
        return;
    }
    bool equal = has_value(call, &key, call->argv[2]);
    if (equal) {
        data_delete(call, &key);
        data_notify(call, NOTIFY_GENERIC, "del", &key);
    }
    reply_integer(call->reply, equal);
}

/* ---- Updates ---- */

uint8_t *string_copy_padded(const struct data_call *call, struct bytes value, size_t size,
                            struct bytes *copy)
{
    size = MAX(size, value.size);
    uint8_t *data = arena_alloc_zero(data_arena(call), size + 1);

    if (value.size > 0) {
        memcpy(data, value.data, value.size);
    }
    *copy = (struct bytes){data, size};
    return data;
}

/* Write `part` at `offset` of a key's value, and reply with the new size. */
static void write_range(struct data_call *call, struct data_key *key, uint64_t offset,
                        struct bytes part)
{
    if (!data_check_size(call->reply, call->context->host.options, offset + part.size)) {
        return;
    }
    uint8_t *data =
        string_copy_padded(call, key->value.bytes, offset + part.size, &key->value.bytes);
    if (part.size > 0) {
        memcpy(data + offset, part.data, part.size);
    }
    data_put(call, key);
    data_notify(call, NOTIFY_STRING, call->command->name, key);
    reply_integer(call->reply, (int64_t)key->value.bytes.size);
}

void apply_append(struct data_call *call)
{
    struct data_key key;

    if (!data_get_string(call, call->argv[1], DATA_CONTENTS, &key)) {
        return;
    }
    write_range(call, &key, key.value.bytes.size, call->argv[2]);
}

void apply_setrange(struct data_call *call)
{
    struct data_key key;
    int64_t offset;

    if (!data_parse_i64(call->reply, call->argv[2], &offset)) {
        return;
    }
    if (offset < 0) {
        reply_error(call->reply, "ERR offset is out of range");
        return;
    }
    if (!data_get_string(call, call->argv[1], DATA_CONTENTS, &key)) {
        return;
    }
    if (call->argv[3].size == 0) {
        reply_integer(call->reply, (int64_t)key.value.bytes.size);
    } else {
        write_range(call, &key, (uint64_t)offset, call->argv[3]);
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
    static const char *const ERRORS[] = {
        [NUMBER_NOT_INTEGER] = ERROR_NOT_INTEGER,
        [NUMBER_OVERFLOW] = "ERR increment or decrement would overflow",
        [NUMBER_NOT_FLOAT] = "ERR value is not a valid float",
        [NUMBER_NOT_FINITE] = "ERR increment would produce NaN or Infinity",
    };
    struct arena *arena = data_arena(call);
    bool is_float = call->command->variant == COUNT_INCRBYFLOAT;
    struct bytes amount;
    struct data_key key;

    if (!string_parse_increment(call->command, call->argv, arena, call->reply, &amount)) {
        return;
    }
    if (!data_get_string(call, call->argv[1], 0, &key)) {
        return;
    }
    struct bytes old = key.found ? key.value.bytes : BYTES_LITERAL("0");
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

#include "redis/types/string/string.h"

#include "quorum/record/number.h"
#include "redis/types/string_value.h"

#include <inttypes.h>

/* ---- SET ---- */

/* Return the condition that `word` names, or SET_ALWAYS. */
static enum set_condition condition_of(struct bytes word)
{
    static const char *const NAMES[] = {
        [SET_NX] = "NX",     [SET_XX] = "XX",       [SET_IFEQ] = "IFEQ",
        [SET_IFNE] = "IFNE", [SET_IFDEQ] = "IFDEQ", [SET_IFDNE] = "IFDNE"};

    for (enum set_condition condition = SET_NX; condition < ARRAY_COUNT(NAMES); condition++) {
        if (bytes_match_option(word, NAMES[condition])) {
            return condition;
        }
    }
    return SET_ALWAYS;
}

/* Return true if a condition has an argument, with which it compares the old value. */
static bool compares(enum set_condition condition)
{
    return condition >= SET_IFEQ;
}

static const char *digest_of(const struct string_value *string)
{
    return arena_printf(data_arena(string->call), "%016" PRIx64, string_value_hash(string));
}

/* Set `*holds` to the result of a condition that compares `string` with `expected`. A missing key
 * differs from everything. Return false after replying that `expected` is no digest. */
static bool compare(const struct string_value *string, enum set_condition condition,
                    struct bytes expected, bool *holds)
{
    enum { DIGEST_SIZE = 16 };
    bool by_digest = (condition == SET_IFDEQ || condition == SET_IFDNE) && string->key.found;

    if (by_digest && expected.size != DIGEST_SIZE) {
        reply_error(string->call->reply, "ERR must be exactly 16 hexadecimal characters");
        return false;
    }
    bool is_equal = by_digest ? bytes_equal_nocase(expected, digest_of(string))
                              : string_value_equals(string, expected);
    *holds = is_equal == (condition == SET_IFEQ || condition == SET_IFDEQ);
    return true;
}

/* Parse the options of SET from argument `first` on. */
static bool parse_set_options(const struct bytes *argv, uint32_t argc, uint32_t first,
                              struct set_request *out)
{
    for (uint32_t i = first; i < argc; i++) {
        struct bytes word = argv[i];
        bool has_next = i + 1 < argc;
        enum expiry_unit unit = expiry_unit_of(word);
        enum set_condition condition = unit == EXPIRY_NONE ? condition_of(word) : SET_ALWAYS;
        if (condition != SET_ALWAYS && (has_next || !compares(condition)) &&
            (out->condition == SET_ALWAYS ||
             (out->condition == condition && condition != SET_IFEQ))) {
            out->condition = condition;
            if (compares(condition)) {
                out->expected = argv[++i];
            }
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
    return parse_set_options(argv, argc, 3, request);
}

static bool has_expired(const struct data_call *call, const struct txn_value *value)
{
    return value->expiry_ms != 0 && value->expiry_ms <= call->context->now_ms;
}

/* Delete a key that has been read, and publish that if it existed. */
static void delete_key(struct data_call *call, const struct data_key *key)
{
    data_delete(call, key);
    if (key->found) {
        data_notify(call, NOTIFY_GENERIC, "del", key);
    }
}

/* Replace the value of `key`, with the TTL that `request` asks for. As in Redis, MSETEX publishes
 * "expire" before "set", and the other commands after it. */
static void store(struct data_call *call, const struct set_request *request, struct data_key key,
                  struct txn_value value)
{
    if (request->keep_expiry) {
        value.expiry_ms = key.value.expiry_ms;
    }
    data_notify_replaced(call, &key, VALUE_STRING);
    key.value = value;
    string_value_put(call, &key);
    bool is_msetex = call->command->apply == apply_msetex;
    if (request->unit != EXPIRY_NONE && is_msetex) {
        data_notify(call, NOTIFY_GENERIC, "expire", &key);
    }
    data_notify(call, NOTIFY_STRING, "set", &key);
    if (request->unit != EXPIRY_NONE && !is_msetex) {
        data_notify(call, NOTIFY_GENERIC, "expire", &key);
    }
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
    if (!request.get && !compares(request.condition)) {
        old.key =
            request.condition != SET_ALWAYS || request.keep_expiry || has_expired(call, &value)
                ? data_get(call, call->argv[1], DATA_METADATA)
                : data_get_for_overwrite(call, call->argv[1]);
    } else if (!string_value_open(call, call->argv[1], request.get ? DATA_LOOKUP : 0, &old)) {
        return;
    }
    bool writes = request.condition == SET_ALWAYS || old.key.found == (request.condition == SET_XX);
    if (compares(request.condition) &&
        !compare(&old, request.condition, request.expected, &writes)) {
        return;
    }
    if (request.get) {
        string_value_reply(&old);
    } else if (call->command->variant == SET_SETNX) {
        reply_integer(call->reply, writes);
    } else if (writes) {
        reply_ok(call->reply);
    } else {
        reply_null(call->reply);
    }
    if (writes && has_expired(call, &value)) {
        delete_key(call, &old.key);
    } else if (writes) {
        store(call, &request, old.key, value);
    }
}

/* Write the pairs of keys and values in the arguments from `first` to `end` - 1, or none of them if
 * a key fails the condition. Reply with 1 or 0, or for MSET with OK. */
static void store_pairs(struct data_call *call, const struct set_request *request, uint32_t first,
                        uint32_t end)
{
    struct txn_value value = {.type = VALUE_STRING};

    if (!expiry_parse(call->reply, call->command, request->unit, request->expiry,
                      call->context->now_ms, &value.expiry_ms)) {
        return;
    }
    for (uint32_t i = first; i < end; i += 2) {
        if (!data_check_size(call->reply, call->context->host.options, call->argv[i + 1].size)) {
            return;
        }
    }
    for (uint32_t i = first; request->condition != SET_ALWAYS && i < end; i += 2) {
        if (data_get(call, call->argv[i], DATA_METADATA).found != (request->condition == SET_XX)) {
            reply_integer(call->reply, 0);
            return;
        }
    }
    for (uint32_t i = first; i < end; i += 2) {
        value.bytes = call->argv[i + 1];
        store(call, request,
              request->keep_expiry ? data_get(call, call->argv[i], DATA_METADATA)
                                   : data_get_for_overwrite(call, call->argv[i]),
              value);
    }
    /* Redis stores values that have already expired. Here they delete their keys at once. */
    for (uint32_t i = first; has_expired(call, &value) && i < end; i += 2) {
        data_notify(call, NOTIFY_EXPIRED, "expired",
                    &(struct data_key){.name = call->argv[i], .database = call->context->database});
        data_charge(call, 1);
    }
    if (call->command->variant == MSET_PLAIN) {
        reply_ok(call->reply);
    } else {
        reply_integer(call->reply, 1);
    }
}

void apply_mset(struct data_call *call)
{
    const struct set_request request = {
        .condition = call->command->variant == MSET_NX ? SET_NX : SET_ALWAYS};

    if (call->argc % 2 == 0) {
        reply_error_printf(call->reply, "ERR wrong number of arguments for '%s' command",
                           call->command->name);
        return;
    }
    store_pairs(call, &request, 1, call->argc);
}

void apply_msetex(struct data_call *call)
{
    struct set_request request = {.condition = SET_ALWAYS};
    int64_t count;

    if (!bytes_to_i64(call->argv[1], &count) || count < 1 || count > INT32_MAX) {
        reply_error(call->reply, "ERR invalid numkeys value");
        return;
    }
    uint64_t end = 2 + 2 * (uint64_t)count;
    if (end > call->argc) {
        reply_error(call->reply, "ERR wrong number of key-value pairs");
        return;
    }
    if (!parse_set_options(call->argv, call->argc, (uint32_t)end, &request) || request.get ||
        compares(request.condition)) {
        reply_error(call->reply, ERROR_SYNTAX);
        return;
    }
    store_pairs(call, &request, 2, (uint32_t)end);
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
    for (uint32_t i = 1, ahead = 0; i < call->argc; i++) {
        const struct data_key key = data_get(call, call->argv[i], DATA_LOOKUP | DATA_METADATA);
        /* The separate values are loaded together, instead of one after another. */
        for (ahead = MAX(ahead, i); key.value.omitted_size > 0 && ahead < call->argc; ahead++) {
            data_prefetch(call, call->argv[ahead]);
        }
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
        reply_bulk_text(call->reply, digest_of(&string));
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
    delete_key(call, &string.key);
}

/* Delete `key` if `deletes` is set, and reply with the number of deleted keys. */
static void delete_if(struct data_call *call, const struct data_key *key, bool deletes)
{
    if (deletes) {
        delete_key(call, key);
    }
    reply_integer(call->reply, deletes && key->found);
}

void apply_delifeq(struct data_call *call)
{
    struct string_value string;

    if (string_value_open(call, call->argv[1], 0, &string)) {
        delete_if(call, &string.key, string_value_equals(&string, call->argv[2]));
    }
}

void apply_delex(struct data_call *call)
{
    if (call->argc != 2 && call->argc != 4) {
        reply_error(call->reply, "ERR wrong number of arguments for 'delex' command");
        return;
    }
    const struct data_key key = data_get(call, call->argv[1], DATA_METADATA);
    if (call->argc == 2 || !key.found) {
        delete_if(call, &key, call->argc == 2);
        return;
    }
    if (!value_type_is_string(key.value.type)) {
        reply_error(call->reply, "ERR Key should be of string type if conditions are specified");
        return;
    }
    const struct string_value string = string_value_of(call, &key);
    enum set_condition condition = condition_of(call->argv[2]);
    bool holds;
    if (!compares(condition)) {
        reply_error(call->reply, "ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE");
    } else if (compare(&string, condition, call->argv[3], &holds)) {
        delete_if(call, &key, holds);
    }
}

/* ---- Updates ---- */

/* Write `part` at `offset`, and reply with the new size. */
static void write_range(struct string_value *string, uint64_t offset, struct bytes part)
{
    struct data_call *call = string->call;
    uint64_t end = offset + part.size;

    if (end > MAX(string->size, (uint64_t)STRING_SIZE_MAX)) {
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

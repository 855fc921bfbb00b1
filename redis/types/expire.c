#include "redis/types/expire.h"

#include "base/mutant.h"
#include "quorum/record/op.h"
#include "redis/types/string_value.h"

/* ---- Parsing ---- */

enum expiry_unit expiry_unit_of(struct bytes word)
{
    static const char *const WORDS[] = {
        [EXPIRY_EX] = "EX", [EXPIRY_PX] = "PX", [EXPIRY_EXAT] = "EXAT", [EXPIRY_PXAT] = "PXAT"};

    for (enum expiry_unit unit = EXPIRY_EX; unit <= EXPIRY_PXAT; unit++) {
        if (bytes_match_option(word, WORDS[unit])) {
            return unit;
        }
    }
    return EXPIRY_NONE;
}

/* Convert a time to Unix ms. `variant` has EXPIRE_IN_MS and EXPIRE_AT. Return false on overflow. */
static bool to_unix_ms(int64_t time, unsigned variant, int64_t now_ms, int64_t *out)
{
    return !__builtin_mul_overflow(time, (variant & EXPIRE_IN_MS) != 0 ? 1 : 1000, &time) &&
           !__builtin_add_overflow(time, (variant & EXPIRE_AT) != 0 ? 0 : now_ms, out);
}

static void reply_invalid_time(struct reply *reply, const struct command *command)
{
    reply_error_printf(reply, "ERR invalid expire time in '%s' command", command->name);
}

unsigned expiry_unit_variant(enum expiry_unit unit)
{
    static const unsigned VARIANTS[] = {[EXPIRY_PX] = EXPIRE_IN_MS,
                                        [EXPIRY_EXAT] = EXPIRE_AT,
                                        [EXPIRY_PXAT] = EXPIRE_AT | EXPIRE_IN_MS};

    return VARIANTS[unit];
}

bool expire_parse_field_time(const struct data_call *call, struct bytes number, unsigned variant,
                             int64_t *expiry_ms)
{
    int64_t time;

    if (!data_parse_i64(call->reply, number, &time)) {
        return false;
    }
    if (time < 0) {
        reply_error(call->reply, "ERR invalid expire time, must be >= 0");
        return false;
    }
    if (!to_unix_ms(time, variant, call->context->now_ms, expiry_ms)) {
        reply_invalid_time(call->reply, call->command);
        return false;
    }
    return true;
}

bool expiry_parse(struct reply *reply, const struct command *command, enum expiry_unit unit,
                  struct bytes number, int64_t now_ms, int64_t *out)
{
    int64_t time = 0;

    if (unit == EXPIRY_NONE) {
        return true;
    }
    bool is_integer = bytes_to_i64(number, &time);
    if (time > 0 && to_unix_ms(time, expiry_unit_variant(unit), now_ms, &time)) {
        *out = time;
        return true;
    }
    if (reply != NULL && is_integer) {
        reply_invalid_time(reply, command);
    } else if (reply != NULL) {
        reply_error(reply, ERROR_NOT_INTEGER);
    }
    return false;
}

uint8_t expire_condition_of(struct bytes word)
{
    static const struct {
        const char *word;
        uint8_t ttl_flags;
    } CONDITIONS[] = {{"NX", TTL_NX}, {"XX", TTL_XX}, {"GT", TTL_GT}, {"LT", TTL_LT}};

    for (size_t i = 0; i < ARRAY_COUNT(CONDITIONS); i++) {
        if (bytes_match_option(word, CONDITIONS[i].word)) {
            return CONDITIONS[i].ttl_flags;
        }
    }
    return 0;
}

/* Parse the conditions of EXPIRE. Return false after replying with an error. */
static bool parse_conditions(const struct data_call *call, uint8_t *ttl_flags)
{
    *ttl_flags = 0;
    for (uint32_t i = 3; i < call->argc; i++) {
        uint8_t found = expire_condition_of(call->argv[i]);
        if (found == 0) {
            reply_error_with_argument(call->reply, "ERR Unsupported option ", call->argv[i], "");
            return false;
        }
        *ttl_flags |= found;
    }
    if ((*ttl_flags & TTL_NX) != 0 && *ttl_flags != TTL_NX) {
        reply_error(call->reply,
                    "ERR NX and XX, GT or LT options at the same time are not compatible");
        return false;
    }
    if ((*ttl_flags & TTL_GT) != 0 && (*ttl_flags & TTL_LT) != 0) {
        reply_error(call->reply, "ERR GT and LT options at the same time are not compatible");
        return false;
    }
    return true;
}

bool expire_parse(const struct data_call *call, int64_t now_ms, uint8_t *ttl_flags,
                  int64_t *expiry_ms)
{
    int64_t time;

    if (!parse_conditions(call, ttl_flags) || !data_parse_i64(call->reply, call->argv[2], &time)) {
        return false;
    }
    if (!to_unix_ms(time, call->command->variant, now_ms, expiry_ms)) {
        reply_invalid_time(call->reply, call->command);
        return false;
    }
    return true;
}

bool expire_parse_getex(const struct bytes *argv, uint32_t argc, struct getex_request *request)
{
    *request = (struct getex_request){.unit = EXPIRY_NONE};
    for (uint32_t i = 2; i < argc; i++) {
        enum expiry_unit unit = expiry_unit_of(argv[i]);
        if (unit != EXPIRY_NONE && i + 1 < argc && !request->persist &&
            (request->unit == EXPIRY_NONE || request->unit == unit)) {
            request->unit = unit;
            request->expiry = argv[++i];
        } else if (bytes_match_option(argv[i], "PERSIST") && request->unit == EXPIRY_NONE) {
            request->persist = true;
        } else {
            return false;
        }
    }
    return true;
}

/* ---- Commands ---- */

static void set_expiry(struct data_call *call, struct data_key *key, int64_t expiry_ms)
{
    ASSERT(key->found);
    if (expiry_ms <= call->context->now_ms) {
        data_delete(call, key);
        data_notify(call, NOTIFY_GENERIC, "del", key);
        return;
    }
    key->value.expiry_ms = expiry_ms;
    data_put_expiry(call, key);
    data_notify(call, NOTIFY_GENERIC, "expire", key);
}

/* Return true if the key had a TTL. */
static bool remove_expiry(struct data_call *call, struct data_key *key)
{
    if (key->value.expiry_ms == 0) {
        return false;
    }
    key->value.expiry_ms = 0;
    data_put_expiry(call, key);
    data_notify(call, NOTIFY_GENERIC, "persist", key);
    return true;
}

bool expire_conditions_hold(uint8_t ttl_flags, int64_t old_ms, int64_t new_ms)
{
    if (old_ms == 0) {
        return (ttl_flags & (TTL_XX | TTL_GT)) == 0;
    }
    return (ttl_flags & TTL_NX) == 0 && ((ttl_flags & TTL_GT) == 0 || new_ms > old_ms) &&
           ((ttl_flags & TTL_LT) == 0 || new_ms < old_ms);
}

void apply_expire(struct data_call *call)
{
    struct data_key key;
    int64_t expiry_ms;
    uint8_t ttl_flags;

    if (!expire_parse(call, call->context->now_ms, &ttl_flags, &expiry_ms)) {
        return;
    }
    key = data_get(call, call->argv[1], DATA_METADATA);
    bool changes = key.found && expire_conditions_hold(ttl_flags, key.value.expiry_ms, expiry_ms);
    if (changes) {
        set_expiry(call, &key, expiry_ms);
    }
    reply_integer(call->reply, changes);
}

void apply_persist(struct data_call *call)
{
    struct data_key key = data_get(call, call->argv[1], DATA_METADATA);

    reply_integer(call->reply, remove_expiry(call, &key));
}

void apply_getex(struct data_call *call)
{
    struct getex_request request;
    struct string_value string;
    int64_t expiry_ms = 0;

    if (!expire_parse_getex(call->argv, call->argc, &request)) {
        reply_error(call->reply, ERROR_SYNTAX);
        return;
    }
    /* As in Redis, an invalid time is an error only if the key exists. */
    if (!string_value_open(call, call->argv[1], DATA_LOOKUP, &string) ||
        (string.key.found && !expiry_parse(call->reply, call->command, request.unit, request.expiry,
                                           call->context->now_ms, &expiry_ms))) {
        return;
    }
    string_value_reply(&string);
    if (string.key.found && request.unit != EXPIRY_NONE) {
        set_expiry(call, &string.key, expiry_ms);
    } else if (request.persist) {
        (void)remove_expiry(call, &string.key);
    }
}

void expire_reply_ttl(struct data_call *call, bool exists, int64_t ms)
{
    uint8_t variant = call->command->variant;

    if (ms == 0 || MUTANT(ttl_not_reported)) {
        reply_integer(call->reply, exists ? -1 : -2);
        return;
    }
    if ((variant & EXPIRE_AT) == 0) {
        ms = ms > call->context->now_ms ? ms - call->context->now_ms : 0;
    }
    reply_integer(call->reply, (variant & EXPIRE_IN_MS) != 0 ? ms : ms / 1000 + (ms % 1000 >= 500));
}

void apply_ttl(struct data_call *call)
{
    struct data_key key = data_get(call, call->argv[1], DATA_LOOKUP | DATA_METADATA);

    expire_reply_ttl(call, key.found, key.value.expiry_ms);
}

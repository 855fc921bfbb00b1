#include "node/command/data/expire.h"

#include "node/session/invocation.h"
#include "node/session/operation.h"
#include "node/session/outcome.h"

/* Parse NX, XX, GT and LT. Return false after replying with an error. */
static bool condition_parse(struct invocation *in, uint8_t *touch)
{
    static const struct {
        const char *word;
        uint8_t touch;
    } CONDITIONS[] = {{"NX", TOUCH_NX}, {"XX", TOUCH_XX}, {"GT", TOUCH_GT}, {"LT", TOUCH_LT}};

    for (uint32_t i = 3; i < in->argc; i++) {
        uint8_t found = 0;
        for (size_t j = 0; j < ARRAY_COUNT(CONDITIONS); j++) {
            if (bytes_match_option(in->argv[i], CONDITIONS[j].word)) {
                found = CONDITIONS[j].touch;
            }
        }
        if (found == 0) {
            reply_error_with_argument(&in->reply, "ERR Unsupported option ", in->argv[i], "");
            return false;
        }
        *touch |= found;
    }
    if ((*touch & TOUCH_NX) != 0 && *touch != TOUCH_NX) {
        reply_error(&in->reply,
                    "ERR NX and XX, GT or LT options at the same time are not compatible");
        return false;
    }
    if ((*touch & TOUCH_GT) != 0 && (*touch & TOUCH_LT) != 0) {
        reply_error(&in->reply, "ERR GT and LT options at the same time are not compatible");
        return false;
    }
    return true;
}

/* Parse the time argument into Unix ms, which may be in the past or negative. Return false after
 * replying with an error. */
static bool time_parse(struct invocation *in, int64_t *out)
{
    uint8_t variant = in->command->variant;
    int64_t base_ms = (variant & EXPIRE_AT) != 0 ? 0 : in->clients->now.wall_ms;
    int64_t time;

    if (!invocation_parse_i64(in, in->argv[2], &time)) {
        return false;
    }
    bool valid =
        (variant & EXPIRE_IN_MS) != 0 || (time <= INT64_MAX / 1000 && time >= INT64_MIN / 1000);
    time *= valid && (variant & EXPIRE_IN_MS) == 0 ? 1000 : 1;
    if (!valid || time > INT64_MAX - base_ms) {
        reply_error_printf(&in->reply, "ERR invalid expire time in '%s' command",
                           in->command->name);
        return false;
    }
    *out = time + base_ms;
    return true;
}

enum run run_expire(struct invocation *in)
{
    struct op op = operation_for_request(in, OP_EXPIRE);

    if (!condition_parse(in, &op.touch) || !time_parse(in, &op.expiry_ms)) {
        return RUN_REPLIED;
    }
    op.touch |= op.expiry_ms <= in->clients->now.wall_ms ? TOUCH_ENDS : 0;
    in->call->on_op = outcome_on_removed;
    operation_start(in->call, 0, &op);
    return RUN_STARTED;
}

enum run run_persist(struct invocation *in)
{
    struct op op = operation_for_request(in, OP_EXPIRE);

    op.touch = TOUCH_PERSIST;
    in->call->on_op = outcome_on_removed;
    operation_start(in->call, 0, &op);
    return RUN_STARTED;
}

/* ---- The options EX, PX, EXAT and PXAT ---- */

enum expiry_error { EXPIRY_OK, EXPIRY_NOT_INTEGER, EXPIRY_INVALID };

enum expiry_unit expiry_unit_of(struct bytes word)
{
    static const struct {
        const char *word;
        enum expiry_unit unit;
    } UNITS[] = {
        {"EX", EXPIRY_EX}, {"PX", EXPIRY_PX}, {"EXAT", EXPIRY_EXAT}, {"PXAT", EXPIRY_PXAT}};

    for (size_t i = 0; i < ARRAY_COUNT(UNITS); i++) {
        if (bytes_match_option(word, UNITS[i].word)) {
            return UNITS[i].unit;
        }
    }
    return EXPIRY_NONE;
}

/* Convert `number` in `unit` to Unix ms. Return EXPIRY_NOT_INTEGER, or EXPIRY_INVALID for a time
 * that is not positive or overflows; `*out` is then unchanged. */
static enum expiry_error expiry_read(const struct clients *clients, enum expiry_unit unit,
                                     struct bytes number, int64_t *out)
{
    bool seconds = unit == EXPIRY_EX || unit == EXPIRY_EXAT;
    bool relative = unit == EXPIRY_EX || unit == EXPIRY_PX;
    int64_t ms;

    if (!bytes_to_i64(number, &ms)) {
        return EXPIRY_NOT_INTEGER;
    }
    bool valid = ms > 0 && !(seconds && ms > INT64_MAX / 1000);
    if (valid && seconds) {
        ms *= 1000;
    }
    if (valid && relative) {
        valid = ms <= INT64_MAX - clients->now.wall_ms;
        ms = valid ? ms + clients->now.wall_ms : 0;
    }
    *out = valid ? ms : *out;
    return valid ? EXPIRY_OK : EXPIRY_INVALID;
}

/* Reply with Redis's error for a failure of expiry_read in the named command. */
static void expiry_refuse(struct reply *reply, enum expiry_error error, const char *command)
{
    if (error == EXPIRY_NOT_INTEGER) {
        reply_error(reply, "ERR value is not an integer or out of range");
    } else {
        reply_error_printf(reply, "ERR invalid expire time in '%s' command", command);
    }
}

bool expiry_parse(struct invocation *in, enum expiry_unit unit, struct bytes number, int64_t *out)
{
    enum expiry_error error = expiry_read(in->clients, unit, number, out);

    if (error != EXPIRY_OK) {
        expiry_refuse(&in->reply, error, in->command->name);
    }
    return error == EXPIRY_OK;
}

/* ---- GETEX ---- */

/* As in Redis, an invalid time is an error only if the key exists. */
static void on_getex(struct call *call, uint32_t part, const struct op_result *result)
{
    struct reply reply = call_reply(call);
    enum expiry_error error = (enum expiry_error)call->variant;

    ASSERT(part == 0);
    outcome_record_write(call, result);
    if (outcome_check(&reply, result, error == EXPIRY_OK)) {
        if (!result->found) {
            reply_null(&reply);
        } else if (error != EXPIRY_OK) {
            expiry_refuse(&reply, error, "getex");
        } else {
            reply_bulk(&reply, result->value);
        }
    }
    call_finish(call);
}

enum run run_getex(struct invocation *in)
{
    struct op op = operation_for_request(in, in->argc == 2 ? OP_GET : OP_EXPIRE);
    enum expiry_unit unit = EXPIRY_NONE;
    struct bytes number = {NULL, 0};

    for (uint32_t i = 2; i < in->argc; i++) {
        enum expiry_unit word = expiry_unit_of(in->argv[i]);
        if (word != EXPIRY_NONE && i + 1 < in->argc && op.touch == 0 &&
            (unit == EXPIRY_NONE || unit == word)) {
            unit = word;
            number = in->argv[++i];
        } else if (bytes_match_option(in->argv[i], "PERSIST") && unit == EXPIRY_NONE) {
            op.touch = TOUCH_PERSIST;
        } else {
            return invocation_syntax_error(in);
        }
    }
    if (unit != EXPIRY_NONE) {
        enum expiry_error error = expiry_read(in->clients, unit, number, &op.expiry_ms);
        op.kind = error == EXPIRY_OK ? OP_EXPIRE : OP_GET;
        in->call->variant = (uint8_t)error;
        op.touch |= op.expiry_ms <= in->clients->now.wall_ms ? TOUCH_ENDS : 0;
    }
    op.want_old = true;
    in->call->on_op = on_getex;
    operation_start(in->call, 0, &op);
    return RUN_STARTED;
}

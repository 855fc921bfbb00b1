#include "node/command/data/expire.h"

#include "node/command/data/string.h"
#include "node/session/invocation.h"
#include "node/session/operation.h"
#include "node/session/outcome.h"

/* EXPIRE, PEXPIRE, EXPIREAT, PEXPIREAT, PERSIST, GETEX: another expiry for the value there is. */

enum { EXPIRE_IN_MS = 1, EXPIRE_AT = 2 }; /* Flags in the variant of EXPIRE. */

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
    struct op op = operation_for_request(in, OP_TOUCH);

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
    struct op op = operation_for_request(in, OP_TOUCH);

    op.touch = TOUCH_PERSIST;
    in->call->on_op = outcome_on_removed;
    operation_start(in->call, 0, &op);
    return RUN_STARTED;
}

/* ---- GETEX ---- */

/* As in Redis, an invalid time is an error only if the key exists. */
static void on_getex(struct call *call, uint32_t part, const struct op_result *result)
{
    struct reply reply = call_reply(call);
    enum expiry_fault fault = (enum expiry_fault)call->variant;

    ASSERT(part == 0);
    outcome_record_write(call, result);
    if (outcome_check(&reply, result, fault == EXPIRY_GOOD)) {
        if (!result->found) {
            reply_null(&reply);
        } else if (fault != EXPIRY_GOOD) {
            expiry_refuse(&reply, fault, "getex");
        } else {
            reply_bulk(&reply, result->value);
        }
    }
    call_finish(call);
}

/* GETEX key [EX seconds | PX ms | EXAT time | PXAT time | PERSIST]; the last of equal words counts.
 */
enum run run_getex(struct invocation *in)
{
    struct op op = operation_for_request(in, in->argc == 2 ? OP_GET : OP_TOUCH);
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
        enum expiry_fault fault = expiry_read(in->clients, unit, number, &op.expiry_ms);
        op.kind = fault == EXPIRY_GOOD ? OP_TOUCH : OP_GET;
        in->call->variant = (uint8_t)fault;
        op.touch |= op.expiry_ms <= in->clients->now.wall_ms ? TOUCH_ENDS : 0;
    }
    op.want_old = true;
    in->call->on_op = on_getex;
    operation_start(in->call, 0, &op);
    return RUN_STARTED;
}

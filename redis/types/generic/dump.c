/* redis/types/generic/dump.c - DUMP and RESTORE, with Redis's payloads. */
#include "redis/types/generic/dump.h"

#include "quorum/record/key.h"
#include "redis/rdb/crc64.h"
#include "redis/rdb/payload.h"
#include "redis/types/generic/type_table.h"
#include "redis/types/key_uses.h"

#include <setjmp.h>

/* A RESTORE request whose options and checksum are valid. */
struct restore {
    int64_t expiry_ms; /* Unix ms; 0: never. */
    uint8_t type_byte;
    enum value_type type;
    struct rdb_input body;
};

/* In a transaction, compute the checksum of most of a large payload, and yield meanwhile. */
static struct rdb_prefix checksum_in_steps(struct data_call *call, struct bytes payload)
{
    enum { STEP_SIZE = 64 * 1024, STEP_WORK = STEP_SIZE / 16 };
    struct rdb_prefix prefix = {0};

    while (call->context->view != NULL &&
           payload.size - prefix.size >= STEP_SIZE + RDB_OVERHEAD_MAX) {
        prefix.checksum =
            crc64_update(prefix.checksum, (struct bytes){payload.data + prefix.size, STEP_SIZE});
        prefix.size += STEP_SIZE;
        data_charge(call, STEP_WORK);
    }
    return prefix;
}

/* ---- DUMP ---- */

/* The payload is built in the reply, so that it counts toward client-output-max-bytes. */
void apply_dump(struct data_call *call)
{
    const struct data_key key = data_get(call, call->argv[1], DATA_LOOKUP);
    struct buf *out = call->reply->buf;
    size_t start = out->size;

    if (!key.found) {
        reply_null(call->reply);
        return;
    }
    if (key.value.has_siblings && call->context->view == NULL) { /* No transaction can fail. */
        reply_error(call->reply, ERROR_SIBLINGS);
        return;
    }
    data_refuse_siblings(call, &key);
    const struct data_type *type = data_type_of(key.value.type);
    bool has_ttls = page_head_ttls(key.value.type, key.value.bytes).count > 0;
    enum rdb_dialect dialect = has_ttls ? RDB_VALKEY : RDB_COMMON;
    buf_put_u8(out, has_ttls ? rdb_hash_type_byte(dialect) : (uint8_t)type->rdb_type);
    (void)type->serialize(call, &key, &(struct serial_part){out, SIZE_MAX, .dialect = dialect});
    const struct bytes contents = {out->data + start, out->size - start};
    rdb_payload_seal_for(out, start, dialect, checksum_in_steps(call, contents));
    reply_wrap_bulk(call->reply, start);
}

/* ---- Parsing RESTORE ---- */

static bool has_replace(const struct bytes *argv, uint32_t argc)
{
    for (uint32_t i = 4; i < argc; i++) {
        if (bytes_match_option(argv[i], "REPLACE")) {
            return true;
        }
    }
    return false;
}

bool dump_restore_is_plain(const struct bytes *argv, uint32_t argc)
{
    enum value_type type;

    return has_replace(argv, argc) &&
           (argv[3].size == 0 || !rdb_object_type(argv[3].data[0], &type) || type == VALUE_STRING);
}

/* Return the error in the options, or NULL. key_uses_of_restore reads IDLETIME and FREQ. */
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

/* Return true for RDB_OK. Otherwise reply with the error. */
static bool check_result(struct reply *reply, enum rdb_result result)
{
    static const char *const ERRORS[] = {
        [RDB_BAD_CHECKSUM] = "ERR DUMP payload version or checksum are wrong",
        [RDB_MALFORMED] = "ERR Bad data format",
        [RDB_EMPTY] = "ERR Bad data format",
        [RDB_UNSUPPORTED_TYPE] = "ERR the payload has a module type, or another type that Ringfort "
                                 "does not have; nothing was written",
        [RDB_TOO_LARGE] = "ERR string exceeds maximum allowed size (max-value-bytes)",
    };

    if (result != RDB_OK) {
        reply_error(reply, ERRORS[result]);
    }
    return result == RDB_OK;
}

static enum rdb_result open_payload(struct data_call *call, struct restore *restore)
{
    struct bytes payload = call->argv[3];

    restore->body = (struct rdb_input){.arena = data_arena(call),
                                       .size_max = call->context->host.options->max_value_bytes};
    if (!rdb_payload_open_after(payload, checksum_in_steps(call, payload), &restore->body.reader)) {
        return RDB_BAD_CHECKSUM;
    }
    restore->type_byte = reader_u8(&restore->body.reader);
    if (!rdb_object_type(restore->type_byte, &restore->type)) {
        return rdb_payload_is_newer(payload) ? RDB_UNSUPPORTED_TYPE : RDB_MALFORMED;
    }
    return rdb_status(&restore->body);
}

/* Parse a request up to the body of its payload, with the errors in Redis's order. `is_busy` tells
 * that the key exists and must not be replaced. Return false after replying with an error. */
static bool parse_restore(struct data_call *call, bool is_busy, struct restore *restore)
{
    bool absolute = false;
    const char *error = parse_options(call, &absolute);

    if (error == NULL) {
        error = is_busy ? "BUSYKEY Target key name already exists."
                        : parse_ttl(call->argv[2], absolute, call->context->now_ms,
                                    &restore->expiry_ms);
    }
    if (error != NULL) {
        reply_error(call->reply, error);
        return false;
    }
    return check_result(call->reply, open_payload(call, restore));
}

bool dump_parse_plain_restore(struct data_call *call, struct txn_value *value)
{
    struct restore restore;

    ASSERT(dump_restore_is_plain(call->argv, call->argc));
    if (!parse_restore(call, false /* is_busy */, &restore)) {
        return false;
    }
    ASSERT(restore.type == VALUE_STRING);
    *value = (struct txn_value){.bytes = rdb_read_string(&restore.body, &(struct rdb_text){0}),
                                .expiry_ms = restore.expiry_ms};
    return check_result(call->reply, rdb_status(&restore.body));
}

/* ---- RESTORE ---- */

/* Write the value of the payload. Return false after replying with an error. */
static bool write_value(struct data_call *call, struct restore *restore, struct data_key key)
{
    const struct data_type *type = data_type_of(restore->type);

    key.value = (struct txn_value){.type = (uint8_t)restore->type, .expiry_ms = restore->expiry_ms};
    return data_check_feature_level(call, type->feature_level, "data type", type->name) &&
           check_result(call->reply, type->restore(call, &key, restore->type_byte, &restore->body));
}

/* A value that has already expired is only checked. It is written, so that it replaces the old
 * value, but no client learns of it. */
static bool write_expired_value(struct data_call *call, struct restore *restore,
                                struct data_key key)
{
    uint32_t events = call->context->notify_events;

    call->context->notify_events = 0;
    bool is_valid = write_value(call, restore, key);
    call->context->notify_events = events;
    return is_valid;
}

void apply_restore(struct data_call *call)
{
    const struct data_key key = data_get(call, call->argv[1], DATA_METADATA);
    struct restore restore;

    if (call->context->host.run_merged != NULL && !has_replace(call->argv, call->argc)) {
        reply_error(call->reply, "ERR 'restore' without REPLACE " ERROR_SINGLE_WINNER);
        return;
    }
    if (!parse_restore(call, key.found && !has_replace(call->argv, call->argc), &restore)) {
        return;
    }
    bool has_expired = restore.expiry_ms != 0 && restore.expiry_ms <= call->context->now_ms;
    if (!(has_expired ? write_expired_value : write_value)(call, &restore, key)) {
        return;
    }
    if (key.found) { /* Redis deletes the old key first. */
        data_notify(call, has_expired ? NOTIFY_GENERIC : NOTIFY_NEW, has_expired ? "del" : "new",
                    &key);
    }
    if (!has_expired) {
        struct bytes encoded = key_encode(data_arena(call), key.database, key.name);
        key_uses_add(call->context, key_uses_of_restore(call->context->host.options, encoded,
                                                        call->argv, call->argc));
        data_notify(call, NOTIFY_GENERIC, "restore", &key);
        data_notify_replaced(call, &key, restore.type);
    }
    reply_ok(call->reply);
}

/* ---- Collections of one record ---- */

static void leave_build(void *state)
{
    longjmp(*(jmp_buf *)state, 1);
}

static bool build(struct data_call *call, uint8_t type_byte, struct rdb_input *body)
{
    enum value_type type;

    if (!rdb_object_type(type_byte, &type) || type == VALUE_STRING) {
        return false;
    }
    const struct data_key key = {.name = BYTES_LITERAL("head"), .value.type = (uint8_t)type};
    return data_type_of(type)->restore(call, &key, type_byte, body) == RDB_OK;
}

/* Restore a collection into the view. Return false if that fails, or would have to yield. */
static bool try_build(struct data_call *call, uint8_t type_byte, struct rdb_input *body)
{
    jmp_buf start;

    call->context->suspender = (struct data_suspender){leave_build, &start};
    if (setjmp(start) != 0) {
        return false;
    }
    return build(call, type_byte, body);
}

bool dump_build_head(struct data_context *context, struct prng *prng, uint8_t type_byte,
                     struct bytes *value)
{
    struct txn_view *view =
        txn_view_new(&(struct txn_view_options){.now_ms = context->now_ms, .prng = prng});
    struct buf no_reply = {0};
    struct data_call call = {.context = context, .reply = &(struct reply){.buf = &no_reply}};
    struct rdb_input body = {
        .reader = reader_of(*value),
        .arena = context->scratch,
        .size_max = MIN(context->host.options->max_value_bytes, (uint64_t)4 * TREE_PAGE_SIZE)};

    context->view = view;
    bool is_built = try_build(&call, type_byte, &body) && txn_view_count(view) == 1 &&
                    txn_view_entry(view, 0)->live;
    if (is_built) {
        *value = arena_copy_bytes(context->arena, txn_view_entry(view, 0)->value->bytes);
    }
    context->view = NULL;
    context->suspender = (struct data_suspender){0};
    txn_view_free(view);
    return is_built;
}

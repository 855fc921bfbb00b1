#include "node/types/data.h"

#include "node/acl/acl.h"
#include "node/types/effects.h"
#include "quorum/record/blob_ref.h"
#include "quorum/record/key.h"

/* A value that is not stored in chunks is replicated in one message, which delays all others. */
enum { UNCHUNKED_SIZE_MAX = 8 * 1024 * 1024 };

/* ---- Checks: each returns false after writing an error reply ---- */

static bool look_up(struct data_call *call)
{
    call->command = command_find_called(call->context->host.index, call->argv, call->argc);
    if (call->command == NULL) {
        reply_error(call->reply, call->from_script
                                     ? "ERR Unknown Redis command called from script"
                                     : "ERR the coordinating node does not know this command");
        return false;
    }
    const struct command *command = call->command;
    if (!command_arity_fits(command, call->argc)) {
        reply_error(call->reply, "ERR Wrong number of args calling Redis command from script");
        return false;
    }
    if (call->from_script && command_has_word(command->flags, BYTES_LITERAL("noscript"))) {
        reply_error(call->reply, "ERR This Redis command is not allowed from script");
        return false;
    }
    if (command->apply == NULL) {
        reply_error_printf(call->reply,
                           "ERR '%s' cannot be part of a transaction, so scripts cannot call it",
                           command->name);
        return false;
    }
    return true;
}

static bool check_permissions(struct data_call *call)
{
    static const char *const REASONS[] = {
        [ACL_DENIED_COMMAND] = "can't run this command or subcommand",
        [ACL_DENIED_KEY] =
            "can't access at least one of the keys mentioned in the command arguments",
        [ACL_DENIED_CHANNEL] = "can't publish to the channel mentioned in the command",
        [ACL_OVER_BUDGET] = "has patterns that take too long to match against these arguments",
    };
    struct data_context *context = call->context;
    uint32_t at = 0;

    if (context->user.size == 0) {
        return true;
    }
    /* The user is looked up each time, because it may be deleted while a script is suspended. */
    const struct acl_user *user = acl_find(context->host.acl, context->user);
    enum acl_denial denial = user == NULL
                                 ? ACL_DENIED_COMMAND
                                 : acl_check(user, call->command, call->argv, call->argc, &at);
    if (denial == ACL_ALLOWED) {
        return true;
    }
    if (denial != ACL_OVER_BUDGET) {
        struct bytes object =
            denial == ACL_DENIED_COMMAND ? bytes_of(call->command->name) : call->argv[at];
        effects_add(
            context->effects,
            &(struct side_effect){.kind = EFFECT_DENIED, .tag = (uint8_t)denial, .first = object});
    }
    reply_error_printf(call->reply, "ERR The user executing the script %s", REASONS[denial]);
    return false;
}

static bool check_script_call(struct data_call *call)
{
    if (!check_permissions(call)) {
        return false;
    }
    if (call->read_only && (call->command->traits & (COMMAND_WRITE | COMMAND_PUBLISH)) != 0) {
        reply_error(call->reply, "ERR Write commands are not allowed from read-only scripts.");
        return false;
    }
    return true;
}

static bool check_keys(struct data_call *call)
{
    const struct data_context *context = call->context;
    struct command_keys keys = command_keys(call->command, call->argv, call->argc);

    for (uint32_t i = 0; i < keys.count; i++) {
        if (call->argv[command_key_index(&keys, i)].size > KEY_USER_MAX) {
            reply_error_printf(call->reply, "ERR key is longer than %d bytes", KEY_USER_MAX);
            return false;
        }
    }
    if (keys.count > 0 && command_accesses_data(call->command) &&
        !options_has_transactions(context->host.options, context->database)) {
        data_reply_no_transactions(call->reply, "ERR", call->command->name, context->database);
        return false;
    }
    return true;
}

/* ---- Executing ---- */

/* Report a script's call to the client's node, for its statistics and for MONITOR. */
static void record_call(const struct data_call *call, enum effect_call outcome, uint8_t database)
{
    struct data_context *context = call->context;
    struct buf args;

    if (!call->from_script || call->command == NULL) {
        return;
    }
    buf_init(&args, SIZE_MAX / 2);
    if (context->monitored && outcome != EFFECT_CALL_REJECTED) {
        command_args_pack(&args, call->argv, call->argc);
    }
    effects_add(context->effects, &(struct side_effect){.kind = EFFECT_CALL,
                                                        .tag = (uint8_t)outcome,
                                                        .number = database,
                                                        .first = bytes_of(call->command->name),
                                                        .second = buf_bytes(&args)});
    buf_release(&args);
}

static enum data_status abort_at_size_limit(struct data_context *context)
{
    return data_abort(context,
                      BYTES_LITERAL("ERR the reply is larger than client-output-max-bytes; "
                                    "ask for fewer keys at a time"));
}

enum data_status data_execute(struct data_call *call)
{
    struct data_context *context = call->context;
    struct buf *replies = call->reply->buf, *effects = context->effects;
    const struct data_context before = *context;
    size_t reply_start = replies->size, effects_start = effects == NULL ? 0 : effects->size;
    enum data_status status = DATA_DONE;
    /* A suspended script has passed the checks, and may have selected another database since. */
    bool resumes = !call->from_script && context->suspended.state != NULL;

    ASSERT(call->argc > 0);
    ASSERT(context->view != NULL);
    if (!look_up(call) || (call->from_script && !check_script_call(call)) ||
        !(resumes || check_keys(call))) {
        record_call(call, EFFECT_CALL_REJECTED, before.database);
    } else if ((status = call->command->apply(call)) == DATA_DONE) {
        bool failed = replies->size > reply_start && replies->data[reply_start] == '-';
        record_call(call, failed ? EFFECT_CALL_FAILED : EFFECT_CALL_OK, before.database);
    }
    if (txn_view_status(context->view) != TXN_STATUS_DONE ||
        context->abort_error.size > before.abort_error.size) {
        return DATA_ABORT;
    }
    if (status == DATA_NOT_LOADED) {
        replies->size = reply_start;
        context->hits = before.hits;
        context->misses = before.misses;
        if (effects != NULL) {
            effects->size = effects_start;
        }
    }
    size_t size = replies->size + (effects == NULL ? 0 : effects->size);
    return status != DATA_ABORT && size > context->host.options->client_output_max_bytes
               ? abort_at_size_limit(context)
               : status;
}

enum data_status data_abort(struct data_context *context, struct bytes error)
{
    ASSERT(error.size > 0);
    context->abort_error = arena_copy_bytes(context->arena, error);
    return DATA_ABORT;
}

/* ---- Keys ---- */

static enum data_status abort_at_large_value(struct data_call *call)
{
    return data_abort(call->context,
                      bytes_of(arena_printf(call->context->arena,
                                            "ERR '%s' cannot use a value of large-value-bytes or "
                                            "more in a transaction; nothing was applied",
                                            call->command->name)));
}

enum data_status data_get_in(struct data_call *call, uint8_t database, struct bytes name,
                             unsigned access, struct data_key *key)
{
    struct data_context *context = call->context;

    *key = (struct data_key){.name = name, .database = database};
    if (context->view == NULL) {
        key->found = context->fetched != NULL;
        key->value = key->found ? *context->fetched : key->value;
        return DATA_DONE;
    }
    enum txn_get got =
        txn_view_get(context->view, txn_view_key(context->view, database, name), &key->value);
    if (got == TXN_GET_NOT_LOADED || got == TXN_GET_FAILED) {
        return got == TXN_GET_FAILED ? DATA_ABORT : DATA_NOT_LOADED;
    }
    key->found = got == TXN_GET_FOUND;
    if ((access & DATA_LOOKUP) != 0) {
        context->hits += key->found;
        context->misses += !key->found;
        if (!key->found) {
            data_notify(call, NOTIFY_MISS, "keymiss", key);
        }
    }
    return key->value.large && (access & DATA_CONTENTS) != 0 ? abort_at_large_value(call)
                                                             : DATA_DONE;
}

enum data_status data_get(struct data_call *call, struct bytes name, unsigned access,
                          struct data_key *key)
{
    return data_get_in(call, call->context->database, name, access, key);
}

enum data_status data_load(struct data_call *call, uint32_t first, uint32_t step)
{
    enum data_status status = DATA_DONE;

    for (uint32_t i = first; i < call->argc && status != DATA_ABORT; i += step) {
        struct data_key key;
        enum data_status got = data_get(call, call->argv[i], 0, &key);
        status = got == DATA_DONE ? status : got;
    }
    return status;
}

enum data_status data_get_for_overwrite(struct data_call *call, struct bytes name,
                                        struct data_key *key)
{
    if ((call->context->notify_events & NOTIFY_NEW) != 0) {
        return data_get(call, name, 0, key);
    }
    *key = (struct data_key){.name = name, .database = call->context->database};
    return DATA_DONE;
}

void data_put(struct data_call *call, const struct data_key *key)
{
    struct txn_view *view = call->context->view;

    if (key->value.bytes.size > UNCHUNKED_SIZE_MAX &&
        key->value.bytes.size >= call->context->host.options->large_value_bytes) {
        (void)data_abort(call->context,
                         BYTES_LITERAL("ERR a value above 8 MB must be written by SET or MSET, "
                                       "outside MULTI and scripts; nothing was applied"));
        return;
    }
    (void)txn_view_put(view, txn_view_key(view, key->database, key->name), &key->value);
    if (!key->found) {
        data_notify(call, NOTIFY_NEW, "new", key);
    }
}

void data_delete(struct data_call *call, const struct data_key *key)
{
    struct txn_view *view = call->context->view;

    (void)txn_view_delete(view, txn_view_key(view, key->database, key->name));
}

void data_notify(struct data_call *call, enum notify_class class, const char *event,
                 const struct data_key *key)
{
    if ((call->context->notify_events & class) != 0) {
        effects_add(call->context->effects, &(struct side_effect){.kind = EFFECT_EVENT,
                                                                  .tag = key->database,
                                                                  .number = class,
                                                                  .first = bytes_of(event),
                                                                  .second = key->name});
    }
}

uint64_t data_value_size(const struct txn_value *value)
{
    struct blob_ref ref;

    return value->large && blob_ref_decode(value->bytes, &ref) ? ref.size : value->bytes.size;
}

/* ---- Replies and arguments ---- */

enum data_status data_reply_value(struct data_call *call, const struct data_key *key)
{
    struct data_context *context = call->context;
    struct buf *out = call->reply->buf;

    if (!key->found) {
        reply_null(call->reply);
    } else if (key->value.large && call->from_script) {
        return abort_at_large_value(call);
    } else if (key->value.large) {
        effects_add(context->effects,
                    &(struct side_effect){.kind = EFFECT_LARGE_VALUE,
                                          .number = out->size - context->reply_start,
                                          .first = key->value.bytes,
                                          .second = key->name});
        buf_put_bytes(out, BYTES_LITERAL(EFFECT_PLACEHOLDER));
    } else if (context->view != NULL &&
               out->size + key->value.bytes.size > context->host.options->client_output_max_bytes) {
        return abort_at_size_limit(context);
    } else {
        reply_bulk(call->reply, key->value.bytes);
    }
    return DATA_DONE;
}

enum data_status data_reply_integer(struct data_call *call, int64_t value)
{
    reply_integer(call->reply, value);
    return DATA_DONE;
}

enum data_status data_reply_error(struct data_call *call, const char *text)
{
    reply_error(call->reply, text);
    return DATA_DONE;
}

bool data_parse_i64(struct reply *reply, struct bytes text, int64_t *out)
{
    if (!bytes_to_i64(text, out)) {
        reply_error(reply, ERROR_NOT_INTEGER);
        return false;
    }
    return true;
}

bool data_check_size(struct reply *reply, const struct options *options, uint64_t size)
{
    if (size > options->max_value_bytes) {
        reply_error(reply, "ERR string exceeds maximum allowed size (max-value-bytes)");
        return false;
    }
    return true;
}

bool data_clamp_range(int64_t *first, int64_t *last, int64_t size)
{
    *first = MAX(*first < 0 ? *first + size : *first, (int64_t)0);
    *last = MIN(MAX(*last < 0 ? *last + size : *last, (int64_t)0), size - 1);
    return *first <= *last;
}

void data_reply_no_transactions(struct reply *reply, const char *prefix, const char *what,
                                unsigned database)
{
    reply_error_printf(reply,
                       "%s '%s' needs a transaction, which database %u does not offer: that takes "
                       "consistency = linearizable, with the node's r and w; nothing was applied",
                       prefix, what, database);
}

#include "node/types/keyspace.h"

#include "node/types/connection.h"

#define ERROR_SAME_OBJECT "ERR source and destination objects are the same"

enum {
    EMBEDDED_SIZE_MAX = 44, /* Redis encodes longer strings as "raw". */
    SHARED_INTEGERS = 10000 /* Redis shares one object for each smaller integer. */
};

enum data_status apply_del(struct data_call *call)
{
    enum data_status status = data_load(call, 1, 1);
    int64_t count = 0;

    for (uint32_t i = 1; i < call->argc && status == DATA_DONE; i++) {
        struct data_key key;
        status = data_get(call, call->argv[i], 0, &key);
        if (key.found) {
            data_delete(call, &key);
            data_notify(call, NOTIFY_GENERIC, "del", &key);
            count++;
        }
    }
    reply_integer(call->reply, count);
    return status;
}

enum data_status apply_exists(struct data_call *call)
{
    enum data_status status = data_load(call, 1, 1);
    int64_t count = 0;

    for (uint32_t i = 1; i < call->argc && status == DATA_DONE; i++) {
        struct data_key key;
        status = data_get(call, call->argv[i], DATA_LOOKUP, &key);
        count += key.found;
    }
    reply_integer(call->reply, count);
    return status;
}

enum data_status apply_type(struct data_call *call)
{
    struct data_key key;
    enum data_status status = data_get(call, call->argv[1], DATA_LOOKUP, &key);

    reply_simple(call->reply, key.found ? "string" : "none");
    return status;
}

/* ---- OBJECT ---- */

const char *keyspace_encoding(struct bytes value)
{
    int64_t number;

    return bytes_to_i64(value, &number)      ? "int"
           : value.size <= EMBEDDED_SIZE_MAX ? "embstr"
                                             : "raw";
}

int64_t keyspace_references(struct bytes value)
{
    int64_t number;
    bool shared = bytes_to_i64(value, &number) && number >= 0 && number < SHARED_INTEGERS;

    return shared ? INT32_MAX : 1;
}

enum data_status apply_object(struct data_call *call)
{
    struct data_key key;
    enum data_status status = data_get(call, call->argv[2], 0, &key);

    if (!key.found) {
        reply_null(call->reply);
    } else if (call->command->variant == OBJECT_ENCODING) {
        reply_bulk_text(call->reply, key.value.large ? "raw" : keyspace_encoding(key.value.bytes));
    } else if (call->command->variant == OBJECT_REFCOUNT) {
        reply_integer(call->reply, key.value.large ? 1 : keyspace_references(key.value.bytes));
    } else {
        reply_error(call->reply,
                    "ERR An LFU maxmemory policy is not selected, access frequency not tracked. "
                    "Please note that when switching between policies at runtime LRU and LFU data "
                    "will take some time to adjust.");
    }
    return status;
}

/* ---- RENAME, COPY, MOVE ---- */

/* Read argv[1] into `source`, and the key that `target` names. Both are requested together. */
static enum data_status get_both(struct data_call *call, unsigned access, struct data_key *source,
                                 struct data_key *target)
{
    enum data_status first = data_get(call, call->argv[1], access | DATA_CONTENTS, source);
    enum data_status second = data_get_in(call, target->database, target->name, 0, target);

    return first == DATA_DONE || second == DATA_ABORT ? second : first;
}

/* Redis replaces the target by a new key, so "new" is always published. */
static void put_copy(struct data_call *call, const struct data_key *source, struct data_key *target)
{
    target->found = false;
    target->value = source->value;
    data_put(call, target);
}

enum data_status apply_rename(struct data_call *call)
{
    bool only_new = call->command->variant == 1;
    struct data_key source, target = {.name = call->argv[2], .database = call->context->database};
    enum data_status status = get_both(call, 0, &source, &target);

    if (status != DATA_DONE) {
        return status;
    }
    if (!source.found) {
        return data_reply_error(call, "ERR no such key");
    }
    bool renames = !bytes_equal(source.name, target.name) && !(only_new && target.found);
    if (renames) {
        put_copy(call, &source, &target);
        data_delete(call, &source);
        data_notify(call, NOTIFY_GENERIC, "rename_from", &source);
        data_notify(call, NOTIFY_GENERIC, "rename_to", &target);
    }
    if (only_new) {
        return data_reply_integer(call, renames);
    }
    reply_ok(call->reply);
    return DATA_DONE;
}

/* Return true if the target's database has transactions. Otherwise reply with an error. */
static bool check_target(struct data_call *call, const struct data_key *target)
{
    if (!options_has_transactions(call->context->host.options, target->database)) {
        data_reply_no_transactions(call->reply, "ERR", call->command->name, target->database);
        return false;
    }
    return true;
}

enum data_status apply_copy(struct data_call *call)
{
    const struct data_context *context = call->context;
    struct data_key source, target = {.name = call->argv[2], .database = context->database};
    bool replace = false;

    for (uint32_t i = 3; i < call->argc; i++) {
        if (bytes_match_option(call->argv[i], "REPLACE")) {
            replace = true;
        } else if (!bytes_match_option(call->argv[i], "DB") || i + 1 == call->argc) {
            return data_reply_error(call, ERROR_SYNTAX);
        } else if (!connection_parse_database(call->reply, call->argv[++i], false,
                                              &target.database)) {
            return DATA_DONE;
        }
    }
    if (context->cluster_mode && target.database != 0) {
        return data_reply_error(call,
                                "ERR Copying to another database is not allowed in cluster mode");
    }
    if (target.database == context->database && bytes_equal(call->argv[1], target.name)) {
        return data_reply_error(call, ERROR_SAME_OBJECT);
    }
    if (!check_target(call, &target)) {
        return DATA_DONE;
    }
    enum data_status status = get_both(call, DATA_LOOKUP, &source, &target);
    bool copies = status == DATA_DONE && source.found && (replace || !target.found);
    if (copies) {
        put_copy(call, &source, &target);
        data_notify(call, NOTIFY_GENERIC, "copy_to", &target);
    }
    reply_integer(call->reply, copies);
    return status;
}

enum data_status apply_move(struct data_call *call)
{
    struct data_key source, target = {.name = call->argv[1]};

    if (call->context->cluster_mode) {
        return data_reply_error(call, "ERR MOVE is not allowed in cluster mode");
    }
    if (!connection_parse_database(call->reply, call->argv[2], false, &target.database)) {
        return DATA_DONE;
    }
    if (target.database == call->context->database) {
        return data_reply_error(call, ERROR_SAME_OBJECT);
    }
    if (!check_target(call, &target)) {
        return DATA_DONE;
    }
    enum data_status status = get_both(call, 0, &source, &target);
    bool moves = status == DATA_DONE && source.found && !target.found;
    if (moves) {
        put_copy(call, &source, &target);
        data_delete(call, &source);
        data_notify(call, NOTIFY_GENERIC, "move_from", &source);
        data_notify(call, NOTIFY_GENERIC, "move_to", &target);
    }
    reply_integer(call->reply, moves);
    return status;
}

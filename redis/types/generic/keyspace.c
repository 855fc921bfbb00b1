#include "redis/types/generic/keyspace.h"

#include "base/mutant.h"
#include "redis/types/connection.h"
#include "redis/types/generic/type_table.h"
#include "redis/types/member.h"

#define ERROR_SAME_OBJECT "ERR source and destination objects are the same"

void apply_del(struct data_call *call)
{
    int64_t count = 0;

    for (uint32_t i = 1; i < call->argc; i++) {
        struct data_key key = data_get(call, call->argv[i], DATA_METADATA);
        data_delete(call, &key);
        if (key.found) {
            data_notify(call, NOTIFY_GENERIC, "del", &key);
            count++;
        }
    }
    reply_integer(call->reply, count);
}

void apply_rf_evict(struct data_call *call)
{
    const struct options *options = call->context->host.options;
    const struct data_key key = data_get(call, call->argv[1], DATA_METADATA);

    if (!key.found || options_policy(options, key.database) == POLICY_NO_EVICTION) {
        reply_null(call->reply);
        return;
    }
    data_delete(call, &key);
    data_notify(call, NOTIFY_EVICTED, "evicted", &key);
    reply_ok(call->reply);
}

void apply_exists(struct data_call *call)
{
    int64_t count = 0;

    for (uint32_t i = 1; i < call->argc; i++) {
        count += data_get(call, call->argv[i], DATA_LOOKUP | DATA_METADATA).found;
    }
    reply_integer(call->reply, count);
}

void apply_type(struct data_call *call)
{
    struct data_key key = data_get(call, call->argv[1], DATA_LOOKUP | DATA_METADATA);

    reply_simple(call->reply, key.found ? data_type_of(key.value.type)->name : "none");
}

/* ---- RENAME, COPY, MOVE ---- */

/* Read argv[1] into `source`, and give `target` its value. Return what the target holds now.
 * Redis replaces it by a new key, so target->found stays false and "new" is always published. */
static struct data_key get_both(struct data_call *call, unsigned access, struct data_key *source,
                                struct data_key *target)
{
    *source = data_get(call, call->argv[1], access);
    if (!MUTANT(moved_fields_unchecked)) {
        /* The replicas of the target must learn of every expiry that those of the source know. */
        (void)member_count_expired(call, source);
    }
    target->value = source->value;
    return data_get_in(call, target->database, target->name, DATA_METADATA);
}

void apply_rename(struct data_call *call)
{
    bool only_new = call->command->variant == 1;
    struct data_key source, target = {.name = call->argv[2], .database = call->context->database};

    const struct data_key old = get_both(call, 0, &source, &target);
    if (!source.found) {
        reply_error(call->reply, "ERR no such key");
        return;
    }
    bool renames = !bytes_equal(source.name, target.name) && !(only_new && old.found);
    if (renames) {
        data_refuse_siblings(call, &source);
        collection_put_moved(call, &target);
        data_delete(call, &source);
        data_notify(call, NOTIFY_GENERIC, "rename_from", &source);
        data_notify(call, NOTIFY_GENERIC, "rename_to", &target);
        data_notify_replaced(call, &old, source.value.type);
    }
    if (only_new) {
        reply_integer(call->reply, renames);
        return;
    }
    reply_ok(call->reply);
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

void apply_copy(struct data_call *call)
{
    const struct data_context *context = call->context;
    struct data_key source, target = {.name = call->argv[2], .database = context->database};
    bool replace = false;

    for (uint32_t i = 3; i < call->argc; i++) {
        if (bytes_match_option(call->argv[i], "REPLACE")) {
            replace = true;
        } else if (!bytes_match_option(call->argv[i], "DB") || i + 1 == call->argc) {
            reply_error(call->reply, ERROR_SYNTAX);
            return;
        } else if (!connection_parse_database(call->reply, call->argv[++i], false,
                                              &target.database)) {
            return;
        }
    }
    if (context->cluster_mode && target.database != 0) {
        reply_error(call->reply, "ERR Copying to another database is not allowed in cluster mode");
        return;
    }
    if (target.database == context->database && bytes_equal(call->argv[1], target.name)) {
        reply_error(call->reply, ERROR_SAME_OBJECT);
        return;
    }
    if (!check_target(call, &target)) {
        return;
    }
    const struct data_key old = get_both(call, DATA_LOOKUP, &source, &target);
    bool copies = source.found && (replace || !old.found);
    if (copies) {
        data_refuse_siblings(call, &source);
        collection_put_copied(call, &source, &target);
        data_notify(call, NOTIFY_GENERIC, "copy_to", &target);
        data_notify_replaced(call, &old, source.value.type);
    }
    reply_integer(call->reply, copies);
}

void apply_move(struct data_call *call)
{
    struct data_key source, target = {.name = call->argv[1]};

    if (call->context->cluster_mode) {
        reply_error(call->reply, "ERR MOVE is not allowed in cluster mode");
        return;
    }
    if (!connection_parse_database(call->reply, call->argv[2], false, &target.database)) {
        return;
    }
    if (target.database == call->context->database) {
        reply_error(call->reply, ERROR_SAME_OBJECT);
        return;
    }
    if (!check_target(call, &target)) {
        return;
    }
    bool exists = get_both(call, 0, &source, &target).found;
    bool moves = source.found && !exists;
    if (moves) {
        data_refuse_siblings(call, &source);
        collection_put_moved(call, &target);
        data_delete(call, &source);
        data_notify(call, NOTIFY_GENERIC, "move_from", &source);
        data_notify(call, NOTIFY_GENERIC, "move_to", &target);
    }
    reply_integer(call->reply, moves);
}

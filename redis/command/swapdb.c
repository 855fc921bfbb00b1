#include "redis/command/swapdb.h"

#include "redis/command/nested.h"
#include "redis/types/collection.h"

/* The keys of one name in the two databases. */
struct pair {
    struct data_key keys[2];
};

/* Return false after replying with an error. */
static bool parse_databases(struct data_call *call, uint8_t databases[2])
{
    int64_t indexes[2];

    for (unsigned i = 0; i < 2; i++) {
        if (!bytes_to_i64(call->argv[1 + i], &indexes[i]) || indexes[i] < INT32_MIN ||
            indexes[i] > INT32_MAX) {
            reply_error_printf(call->reply, "ERR invalid %s DB index", i == 0 ? "first" : "second");
            return false;
        }
    }
    for (unsigned i = 0; i < 2; i++) {
        if (indexes[i] < 0 || indexes[i] >= OPTIONS_DATABASES_COUNT) {
            reply_error(call->reply, "ERR DB index is out of range");
            return false;
        }
        databases[i] = (uint8_t)indexes[i];
        if (!options_has_transactions(call->context->host.options, databases[i])) {
            data_reply_no_transactions(call->reply, "ERR", call->command->name, databases[i]);
            return false;
        }
    }
    return true;
}

/* Read the keys of both databases that have the name of a key in databases[side]. */
static struct pair *read_pairs(struct data_call *call, const uint8_t databases[2], unsigned side,
                               size_t *count)
{
    struct data_context *context = call->context;

    context->database = databases[side];
    const struct bytes *names = nested_list_keys(call, count);
    struct pair *pairs = data_alloc_array(call, *count, sizeof(*pairs));
    for (size_t i = 0; i < 2 * *count; i++) {
        context->database = databases[i % 2];
        data_prefetch(call, names[i / 2]);
    }
    for (size_t i = 0; i < 2 * *count; i++) {
        struct data_key *key = &pairs[i / 2].keys[i % 2];
        *key = data_get_in(call, databases[i % 2], names[i / 2], 0);
        data_refuse_siblings(call, key);
        /* A write can reuse the memory of the value that it replaces. */
        key->value.bytes = arena_copy_bytes(data_arena(call), key->value.bytes);
    }
    return pairs;
}

static void write_pair(struct data_call *call, const struct pair *pair)
{
    for (unsigned i = 0; i < 2; i++) {
        struct data_key target = pair->keys[i];
        if (pair->keys[1 - i].found) {
            target.value = pair->keys[1 - i].value;
            target.found = true; /* Redis publishes no event. */
            collection_put_moved(call, &target);
        } else {
            data_delete(call, &target);
        }
    }
}

void apply_swapdb(struct data_call *call)
{
    uint8_t own = call->context->database, databases[2];
    const struct pair *pairs[2];
    size_t counts[2] = {0, 0};

    if (call->context->cluster_mode) {
        reply_error(call->reply, "ERR SWAPDB is not allowed in cluster mode");
        return;
    }
    if (!parse_databases(call, databases)) {
        return;
    }
    /* All reads precede all writes, so a name that both databases have can be written twice. */
    for (unsigned side = 0; side < 2 && databases[0] != databases[1]; side++) {
        pairs[side] = read_pairs(call, databases, side, &counts[side]);
    }
    for (unsigned side = 0; side < 2; side++) {
        for (size_t i = 0; i < counts[side]; i++) {
            write_pair(call, &pairs[side][i]);
        }
    }
    call->context->database = own;
    reply_ok(call->reply);
}

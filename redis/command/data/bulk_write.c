#include "redis/command/data/bulk_write.h"

#include "quorum/record/bulk.h"
#include "redis/acl/acl.h"
#include "redis/rdb/object.h"
#include "redis/rdb/scalar.h"
#include "redis/session/invocation.h"
#include "redis/session/operation.h"
#include "redis/session/outcome.h"
#include "redis/types/generic/dump.h"
#include "redis/types/generic/type_table.h"
#include "ring/slot.h"

#include <stdlib.h>

/* A batch waits behind many others, and to repeat it would add to that load. */
enum { TIMEOUT_MIN_MS = 10 * 1000, ENTRY_OVERHEAD_MAX = 32 };

/* The state of the call. */
struct selection {
    uint32_t count;
    bool is_taken[BULK_ENTRIES_MAX];
};

/* The operation that is being built. */
struct builder {
    struct invocation *in;
    struct buf batch;
    struct bytes first, last; /* Stored keys; empty before the first entry is taken. */
    unsigned r, w;            /* The highest that a database of the entries sets; 0: none does. */
    struct arena scratch;
    struct prng prng;
};

static bool may_run(const struct invocation *in, struct bytes name, struct bytes argument)
{
    const struct bytes argv[] = {name, argument, BYTES_LITERAL("0"), BYTES_LITERAL("0")};
    const struct command *command = command_find_called(&in->clients->index, argv, 1);
    uint32_t at;

    return acl_check(in->session->user, command, argv, (uint32_t)abs(command->arity), &at) ==
           ACL_ALLOWED;
}

/* Return true if the user could write the entry with ordinary commands. */
static bool is_permitted(const struct invocation *in, const struct bulk_entry *entry,
                         enum value_type type)
{
    char digits[RDB_INTEGER_TEXT_SIZE];

    return in->session->user->unrestricted ||
           (may_run(in, bytes_of(type == VALUE_STRING ? "set" : "restore"), entry->name) &&
            (entry->database == in->session->database ||
             may_run(in, BYTES_LITERAL("select"), rdb_format_integer(entry->database, digits))));
}

/* Replace the RDB type and body of an entry by its stored type and value. Return false if the value
 * is not allowed, or needs more than one record. */
static bool convert(struct builder *builder, struct bulk_entry *entry)
{
    const struct options *options = builder->in->clients->options;
    struct data_context context = {.host.options = options,
                                   .arena = &builder->scratch,
                                   .scratch = &builder->scratch,
                                   .now_ms = builder->in->clients->now.wall_ms};
    uint8_t type_byte = entry->type;
    enum value_type type;

    if (!rdb_object_type(type_byte, &type) || !is_permitted(builder->in, entry, type)) {
        return false;
    }
    entry->type = (uint8_t)type;
    if (type == VALUE_STRING) { /* A batch has neither separate values nor pages. */
        return entry->value.size <= options->max_value_bytes &&
               entry->value.size < options->separate_value_min_bytes &&
               entry->value.size < options->large_value_bytes;
    }
    arena_reset(&builder->scratch);
    return options_has_transactions(options, entry->database) &&
           data_type_of(type)->feature_level <=
               clients_view(builder->in->clients)->agreed->feature_level &&
           dump_build_head(&context, &builder->prng, type_byte, &entry->value);
}

/* Add an entry to the operation, and return true, if it can be part of it. */
static bool take(struct builder *builder, struct bulk_entry entry)
{
    struct clients *clients = builder->in->clients;
    uint32_t partitions = clients_view(clients)->place->partitions_count;
    struct bytes key = key_encode(&clients->arena, entry.database, entry.name);
    struct bytes first = builder->first.size > 0 ? builder->first : key;

    if (bytes_compare(key, builder->last) <= 0 ||
        slot_partition(key_slot(key), partitions) != slot_partition(key_slot(first), partitions) ||
        !convert(builder, &entry) ||
        builder->batch.size + entry.name.size + entry.value.size + ENTRY_OVERHEAD_MAX >
            BULK_SIZE_MAX) {
        return false;
    }
    bulk_entry_put(&builder->batch, &entry);
    builder->first = first;
    builder->last = key;
    builder->r = MAX(builder->r, clients->options->databases[entry.database].r);
    builder->w = MAX(builder->w, clients->options->databases[entry.database].w);
    return true;
}

static void reply_left_out(struct reply *reply, const struct selection *selection, bool is_written)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < selection->count; i++) {
        count += !(is_written && selection->is_taken[i]);
    }
    reply_array(reply, count);
    for (uint32_t i = 0; i < selection->count; i++) {
        if (!(is_written && selection->is_taken[i])) {
            reply_integer(reply, i);
        }
    }
}

static void on_written(struct call *call, uint32_t part, const struct op_result *result)
{
    struct reply reply = call_reply(call);

    ASSERT(part == 0);
    outcome_record_write(call, result);
    if (result->outcome == OUTCOME_CONFLICT || outcome_check(&reply, result, true)) {
        reply_left_out(&reply, call->state, result->outcome == OUTCOME_DONE);
    }
    call_finish(call);
}

/* Return the number of entries of a batch, or 0 if it is malformed. */
static uint32_t count_entries(struct bytes batch)
{
    struct reader in = reader_of(batch);
    uint32_t count = 0;

    for (struct bulk_entry entry; count <= BULK_ENTRIES_MAX && bulk_entry_get(&in, &entry);) {
        count++;
    }
    return in.failed ? 0 : count;
}

static enum run start(struct invocation *in, const struct builder *builder)
{
    const struct op op = {
        .kind = OP_BULK_WRITE,
        .r = (uint8_t)builder->r,
        .w = (uint8_t)builder->w,
        .timeout_ms = MAX(in->call->consistency.timeout_ms, (uint32_t)TIMEOUT_MIN_MS),
        .key = builder->first,
        .value = buf_bytes(&builder->batch),
    };

    if (op.value.size == 0) {
        reply_left_out(&in->reply, in->call->state, false /* is_written */);
        return RUN_REPLIED;
    }
    return operation_run(in, &op, on_written);
}

enum run run_rf_bulkwrite(struct invocation *in)
{
    struct reader entries = reader_of(in->argv[1]);
    uint32_t count = count_entries(in->argv[1]);
    struct builder builder = {.in = in};
    uint64_t seed;

    if (in->session->listener_mode == LISTENER_CLUSTER) {
        reply_error(&in->reply, "ERR RF.BULKWRITE is not allowed in cluster mode");
        return RUN_REPLIED;
    }
    if (count == 0 || count > BULK_ENTRIES_MAX) {
        reply_error_printf(&in->reply, "ERR the batch must consist of 1 to %d valid entries",
                           BULK_ENTRIES_MAX);
        return RUN_REPLIED;
    }
    struct selection *selection =
        call_set_state(in->call, mem_alloc_zero(1, sizeof(*selection)), NULL);
    in->clients->io.random(in->clients->io.context, (uint8_t *)&seed, sizeof(seed));
    prng_init(&builder.prng, seed);
    buf_init(&builder.batch, BULK_SIZE_MAX);
    arena_init(&builder.scratch, 16 * 1024);
    for (struct bulk_entry entry; bulk_entry_get(&entries, &entry);) {
        selection->is_taken[selection->count++] = take(&builder, entry);
    }
    enum run run = start(in, &builder);
    arena_release(&builder.scratch);
    buf_release(&builder.batch);
    return run;
}

/* redis/types/generic/convergent.c - runs a command on a convergent hash, set or sorted set. */
#include "redis/types/generic/convergent.h"

#include "base/hash.h"
#include "base/map.h"
#include "quorum/record/object.h"
#include "redis/types/generic/type_table.h"
#include "redis/types/program.h"

#include <inttypes.h>

enum {
    NAMED_ARGS_MAX = 64,        /* With more arguments, it is cheaper to load all elements. */
    READ_OUTPUT_MAX = 16 << 20, /* The output of an edit must fit into a message instead. */
    SLICES_MAX = 1024,          /* Of data_charge; several times what the largest value takes. */
};

#define ADVICE_COLLECTION_SIZE                                                                     \
    "split it into several keys, or use a linearizable database; nothing was applied"

/* The state of one command. */
struct merged_run {
    struct data_host host;
    struct txn_view *view;
    struct prng prng;
    uint64_t seed;
    unsigned slices_count;
    struct buf *output;
    const struct edit_input *input;
    struct arena *arena;
    struct edit *edit;
    bool has_run;
    uint64_t size, loaded_size; /* Of the whole value, and of the elements in the view. */
    struct bytes *loaded;       /* The names of those elements. */
    size_t loaded_count;
    struct edit_change *changes;
    struct data_written written;
    size_t counted_count;  /* The written names that certainly_exceeds_size has seen, */
    struct map counted;    /* the hashes of the distinct ones, */
    uint64_t counted_size; /* and the least size of their elements. */
};

static uint64_t size_of(struct elements_item item)
{
    return item.name.size + item.value.size + CONVERGENT_ELEMENT_OVERHEAD;
}

static const struct convergent_type *convergent_of(const struct collection *collection)
{
    return data_type_of(collection_key(collection)->value.type)->convergent;
}

/* ---- Before the command ---- */

static bool is_argument(const struct data_call *call, struct bytes name)
{
    for (uint32_t i = 2; i < call->argc; i++) {
        if (bytes_equal(call->argv[i], name)) {
            return true;
        }
    }
    return false;
}

/* A command that uses only the members that it names gets those, and one more so that the key
 * exists for as long as the real one does. */
static void load_elements(struct data_call *call, struct merged_run *run, struct bytes name)
{
    const struct edit_input *input = run->input;
    struct collection *collection = collection_open(call, name, input->type, 0);
    bool is_partial = call->command->traits.convergent.by_name && call->argc <= NAMED_ARGS_MAX;
    bool has_other = false;
    struct reader in = elements_reader(input->value);

    run->loaded = data_alloc_array(call, is_partial ? call->argc : input->value.size / 2,
                                   sizeof(*run->loaded));
    for (struct elements_item item; elements_next(&in, &item);) {
        bool is_other = is_partial && !is_argument(call, item.name);
        run->size += size_of(item);
        if (is_other && has_other) {
            continue;
        }
        if (is_partial && run->loaded_count == call->argc) { /* A name is repeated. */
            collection_fail_corrupt(collection);
        }
        has_other = has_other || is_other;
        convergent_of(collection)->put(call, collection, item);
        run->loaded[run->loaded_count++] = item.name;
        run->loaded_size += size_of(item);
    }
    if (in.failed) {
        collection_fail_corrupt(collection);
    }
    collection_set_expiry(collection, input->expiry_ms);
    collection_save(collection, NOTIFY_GENERIC, NULL);
}

static void load(struct data_call *call, struct merged_run *run, struct bytes name)
{
    const struct edit_input *input = run->input;
    struct data_context *context = call->context;
    uint32_t events = context->notify_events;
    /* RESTORE only asks whether the key exists. */
    bool is_replaced = call->command->traits.reporting.restore;

    context->notify_events = 0;
    if (value_is_elements(input->type, input->value) && !is_replaced) {
        load_elements(call, run, name);
    } else if (input->found) {
        /* Any other collection is the head of a tree, which a `quorum` database cannot change. */
        const struct txn_value string = {.bytes = input->value, .expiry_ms = input->expiry_ms};
        data_put(call,
                 &(struct data_key){.name = name, .database = context->database, .value = string});
    }
    context->notify_events = events;
}

/* ---- After the command ---- */

/* Return the names of all members, in the order in which clients see them, and set `*size`. */
static struct data_written list_members(struct data_call *call, struct collection *collection,
                                        uint64_t *size)
{
    const struct convergent_type *type = convergent_of(collection);
    struct data_written all = {
        .names = data_alloc_array(call, type->count(collection), sizeof(struct bytes))};
    struct member_iterator members = type->iterate(call, collection);

    *size = 0;
    for (struct element member; member_next(&members, &member);) {
        all.names[all.count++] = member.key;
        *size += member.key.size + type->value_size(collection, member.value) +
                 CONVERGENT_ELEMENT_OVERHEAD;
    }
    return all;
}

static void check_size(struct data_call *call, const struct merged_run *run, uint64_t size)
{
    bool restores = call->command->traits.reporting.restore;
    uint64_t size_max = restores ? CONVERGENT_RESTORE_MAX
                                 : call->context->host.options->quorum_collection_max_bytes;

    if (size > size_max && size > run->size) {
        data_abort(call->context,
                   bytes_of(arena_printf(data_arena(call),
                                         "ERR the collection would have %" PRIu64
                                         " bytes, but %s is %" PRIu64 "; " ADVICE_COLLECTION_SIZE,
                                         size,
                                         restores ? "the limit of RESTORE in a quorum database"
                                                  : "quorum-collection-max-bytes",
                                         size_max)));
    }
}

/* The record can grow although no command grows the value: an element keeps one sum for each actor,
 * and concurrent writes can spend the same freed bytes on different elements. */
static void check_stored_size(struct data_call *call, const struct merged_run *run)
{
    if (run->input->stored_size > VALUE_RECORD_MAX) {
        data_abort(call->context,
                   BYTES_LITERAL("ERR the collection takes more than 8 MB with its merged writes "
                                 "and increments; remove elements or delete the key; nothing was "
                                 "applied"));
    }
}

static void add_change(struct merged_run *run, enum edit_kind kind, struct elements_item item)
{
    run->changes[run->edit->changes_count++] = (struct edit_change){
        kind, {arena_copy_bytes(run->arena, item.name), arena_copy_bytes(run->arena, item.value)}};
}

/* Open what the command has left of a hash, set or sorted set. Return NULL if there was none. */
static struct collection *open_result(struct data_call *call, const struct merged_run *run,
                                      struct bytes name)
{
    const struct data_key key = data_get(call, name, DATA_ENDED);
    enum value_type type = key.found ? key.value.type : run->input->type;

    if (key.found && data_type_of(type)->convergent == NULL) {
        data_abort(call->context,
                   BYTES_LITERAL("ERR lists and streams do not converge, so a quorum database has "
                                 "none; use a linearizable database; nothing was applied"));
    }
    if (page_head_ttls(type, key.value.bytes).count > 0) {
        data_abort(call->context, BYTES_LITERAL("ERR a hash with field TTLs " ERROR_NO_FIELD_TTLS));
    }
    return key.found || run->loaded_count > 0 ? collection_open(call, name, type, 0) : NULL;
}

/* Describe the effect of a command that has succeeded. */
static void build_edit(struct data_call *call, struct merged_run *run, struct bytes name,
                       struct data_written written)
{
    struct collection *collection = open_result(call, run, name);
    struct edit *edit = run->edit;
    uint64_t size;

    edit->replaces = call->command->traits.reporting.restore;
    edit->type = collection == NULL ? VALUE_SET : collection_key(collection)->value.type;
    if (collection == NULL) {
        return;
    }
    const struct data_written all = list_members(call, collection, &size);
    check_size(call, run, run->size - run->loaded_size + size);
    if (written.count > 0) {
        check_stored_size(call, run);
    }
    if (edit->replaces) {
        written = all;
    }
    size_t checked_count = !call->command->traits.access.denyoom ? run->loaded_count : 0;
    edit->changes = run->changes =
        ARENA_ARRAY(run->arena, struct edit_change, checked_count + written.count);
    edit->sets_expiry = edit->replaces;
    edit->expiry_ms = collection_key(collection)->value.expiry_ms;
    for (size_t i = 0; i < checked_count; i++) {
        struct elements_item item = {.name = run->loaded[i]};
        if (!convergent_of(collection)->get(call, collection, &item)) {
            add_change(run, EDIT_REMOVE, item);
        }
    }
    for (size_t i = 0; i < written.count; i++) {
        struct elements_item item = {.name = written.names[i]};
        if (convergent_of(collection)->get(call, collection, &item)) {
            add_change(run, written.increments ? EDIT_INCREMENT : EDIT_PUT, item);
        }
    }
}

/* ---- Running ---- */

static void run_merged(struct data_call *call)
{
    struct data_context *context = call->context;
    struct merged_run *run = context->host.context;
    const struct command *command = call->command;

    if (run->has_run || (run->edit != NULL && command->run_in_quorum_database == NULL)) {
        data_abort(context, BYTES_LITERAL("ERR the coordinating node cannot run this command in a "
                                          "quorum database; nothing was applied"));
    }
    struct bytes name = call->argv[command->first];
    run->has_run = true;
    load(call, run, name);
    if (run->edit != NULL && !command->traits.reporting.restore) {
        run->written.names = data_alloc_array(call, call->argc, sizeof(struct bytes));
        context->written = &run->written;
    }
    command->apply(call);
    context->written = NULL;
    if (run->edit != NULL && call->reply->buf->data[context->reply_start] != '-') {
        build_edit(call, run, name, run->written);
    }
}

/* Return true if the elements that a command has written so far make check_size fail. An edit
 * cannot yield to the event loop, so it must not first build a collection of a million elements. */
static bool certainly_exceeds_size(struct merged_run *run)
{
    for (; run->counted_count < run->written.count; run->counted_count++) {
        struct bytes name = run->written.names[run->counted_count];
        if (map_set(&run->counted, hash_seeded(name, run->seed), run) == NULL) {
            run->counted_size += size_of((struct elements_item){.name = name});
        }
    }
    return run->counted_size > MAX(run->host.options->quorum_collection_max_bytes, run->size);
}

/* `run` must stay at its address. */
static void begin(struct merged_run *run, const struct data_host *host, uint64_t seed)
{
    run->host = (struct data_host){.options = host->options,
                                   .index = host->index,
                                   .runners = host->runners,
                                   .type_of = data_type_of,
                                   .run_merged = run_merged,
                                   .context = run};
    run->seed = seed;
    prng_init(&run->prng, seed);
    run->view = txn_view_new(&(struct txn_view_options){
        .now_ms = run->input->now_ms, .hash_seed = seed, .prng = &run->prng});
}

bool convergent_continue(struct merged_run *run)
{
    size_t output_max = run->edit == NULL ? READ_OUTPUT_MAX : VALUE_RECORD_MAX;
    enum txn_execution state =
        program_execute(&run->host, run->input->program, run->view, run->output);
    const char *error = NULL;

    if (state == TXN_EXECUTION_YIELD && certainly_exceeds_size(run)) {
        error = "ERR the collection would have more bytes than "
                "quorum-collection-max-bytes; " ADVICE_COLLECTION_SIZE;
    } else if (run->output->size > output_max ||
               (state == TXN_EXECUTION_YIELD && ++run->slices_count == SLICES_MAX)) {
        error = run->has_run ? "ERR the command or its reply is too large for a quorum "
                               "database; ask for fewer elements; nothing was applied"
                             : "BUSY too many commands are running; nothing was applied";
    } else if (state == TXN_EXECUTION_YIELD) {
        return false;
    }
    if (error != NULL) {
        program_output_abort(run->output, error);
    }
    if (run->edit != NULL && (error != NULL || state != TXN_EXECUTION_DONE)) {
        *run->edit = (struct edit){0};
    }
    return true;
}

void convergent_execute(const struct data_host *host, const struct edit_input *input, uint64_t seed,
                        struct buf *output, struct arena *arena, struct edit *edit)
{
    struct merged_run run = {.input = input, .output = output, .arena = arena, .edit = edit};

    begin(&run, host, seed);
    while (!convergent_continue(&run)) {
    }
    txn_view_free(run.view);
    map_release(&run.counted);
}

struct merged_run *convergent_begin_read(const struct data_host *host,
                                         const struct edit_input *input, uint64_t seed,
                                         struct buf *output)
{
    struct merged_run *run = mem_alloc(sizeof(*run));

    *run = (struct merged_run){.input = input, .output = output};
    begin(run, host, seed);
    return run;
}

void convergent_end_read(struct merged_run *run)
{
    txn_view_free(run->view);
    mem_free(run);
}

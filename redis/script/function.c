#include "redis/script/function.h"

#include "base/glob.h"
#include "redis/acl/acl.h"
#include "redis/rdb/payload.h"
#include "redis/script/catalog.h"
#include "redis/script/sandbox.h"
#include "redis/script/vm.h"

#include <lua.h>
#include <stdio.h>

/* ---- FCALL ---- */

/* The function that a call names. */
struct callee {
    const struct library_function *function; /* NULL if there is none. */
    const struct library *library;
    struct bytes code; /* Of the library; empty if the interpreter has compiled it. */
};

/* Push the callbacks of a library if the interpreter has them, and set `key` to their name. */
static bool push_compiled(lua_State *lua, const struct library *library,
                          char key[2 * SCRIPT_SHA_SIZE])
{
    snprintf(key, 2 * SCRIPT_SHA_SIZE, "library:%s", library->sha);
    return vm_cache_get(lua, key);
}

/* The node's copy of the catalog may lack a new function, or name code that has just been replaced.
 * The transaction then reads the records itself. If stale ones lack the code, its validation fails.
 */
static struct callee find_callee(lua_State *lua, struct bytes name)
{
    struct catalog catalog = catalog_lookup(lua, name);
    struct callee callee = {0};
    char key[2 * SCRIPT_SHA_SIZE];

    callee.function = catalog_find(lua, &catalog, name, &callee.library);
    if (callee.function != NULL && push_compiled(lua, callee.library, key)) {
        lua_pop(lua, 1);
    } else if (callee.function == NULL || !catalog_lookup_code(lua, callee.library, &callee.code)) {
        catalog = catalog_read(lua);
        callee.function = catalog_find(lua, &catalog, name, &callee.library);
        if (callee.function != NULL) {
            callee.code = catalog_code(lua, callee.library);
        }
    }
    return callee;
}

/* Push the callbacks of the callee's library. Otherwise reply with an error and return false. */
static bool push_callbacks(lua_State *lua, const struct callee *callee)
{
    char key[2 * SCRIPT_SHA_SIZE];
    struct library library;

    if (push_compiled(lua, callee->library, key)) {
        return true;
    }
    if (!library_parse(lua, callee->code, &library) || !library_load(lua, &library)) {
        return false;
    }
    vm_cache_put(lua, key);
    return true;
}

static int fcall(lua_State *lua)
{
    struct script_run *run = script_run_of(lua);
    const struct callee callee = find_callee(lua, run->argv[1]);
    const struct library_function *function = callee.function;
    uint32_t keys_count;

    run->is_function = true;
    if (function == NULL) {
        reply_error(&run->reply, "ERR Function not found");
        run->context->skipped_count++;
    } else if (sandbox_parse_keys_count(lua, "ERR Bad number of keys provided", &keys_count) &&
               sandbox_apply_flags(lua, function->flags, keys_count) &&
               push_callbacks(lua, &callee)) {
        vm_push_bytes(lua, function->name);
        lua_pushvalue(lua, -1);
        lua_rawget(lua, -3);
        sandbox_call(lua, lua_tostring(lua, -2), keys_count);
    }
    return 0;
}

/* ---- Changing the catalog ---- */

static int function_load(lua_State *lua)
{
    struct script_run *run = script_run_of(lua);

    for (uint32_t i = 2; i < run->argc - 1; i++) {
        vm_charge(lua, 4);
        if (!bytes_match_option(run->argv[i], "REPLACE")) {
            reply_error_with_argument(&run->reply, "ERR Unknown option given: ", run->argv[i], "");
            return 0;
        }
    }
    struct catalog catalog = catalog_read(lua);
    const struct library *library =
        catalog_add(lua, &catalog, run->argv[run->argc - 1], run->argc > 3);
    if (library != NULL) {
        catalog_save_replacement(lua, &catalog, library);
        reply_bulk(&run->reply, library->name);
    }
    return 0;
}

static int function_delete(lua_State *lua)
{
    struct script_run *run = script_run_of(lua);
    struct catalog catalog = catalog_read(lua);

    if (catalog_remove(&catalog, run->argv[2])) {
        catalog_save(lua, &catalog);
        reply_ok(&run->reply);
    } else if (run->context->cluster_mode) { /* The client has asked another node first. */
        reply_ok(&run->reply);
    } else {
        reply_error(&run->reply, "ERR Library not found");
    }
    return 0;
}

static void reply_too_many_arguments(struct script_run *run)
{
    reply_error_with_argument(&run->reply,
                              "ERR unknown subcommand or wrong number of arguments for '",
                              run->argv[1], "'. Try FUNCTION HELP.");
}

static int function_flush(lua_State *lua)
{
    struct script_run *run = script_run_of(lua);

    if (run->argc > 3) {
        reply_too_many_arguments(run);
    } else if (run->argc == 3 && !bytes_match_option(run->argv[2], "SYNC") &&
               !bytes_match_option(run->argv[2], "ASYNC")) {
        reply_error(&run->reply, "ERR FUNCTION FLUSH only supports SYNC|ASYNC option");
    } else {
        catalog_save(lua, &(struct catalog){0});
        reply_ok(&run->reply);
    }
    return 0;
}

/* Add the libraries of a payload to an empty catalog, or reply with an error and return false. */
static bool read_payload(lua_State *lua, struct bytes payload, struct catalog *catalog)
{
    struct script_run *run = script_run_of(lua);
    struct rdb_input in = {.arena = &run->arena,
                           .size_max = run->context->host.options->script_max_memory_bytes};
    struct rdb_text text = {0};

    if (!rdb_payload_open(payload, &in.reader)) {
        reply_error(&run->reply, "ERR DUMP payload version or checksum are wrong");
        return false;
    }
    while (reader_left(&in.reader) > 0) {
        struct bytes code = rdb_payload_read_library(&in, &text);
        enum rdb_result result = rdb_status(&in);
        if (result != RDB_OK) {
            reply_error(&run->reply, result == RDB_UNSUPPORTED_TYPE
                                         ? "ERR given type is not a function"
                                         : "ERR can not read the code of a library");
            return false;
        }
        vm_check_size(lua, run->arena.used + code.size);
        if (catalog_add(lua, catalog, arena_copy_bytes(&run->arena, code), false) == NULL) {
            return false;
        }
    }
    return true;
}

/* Add `restored` to the stored catalog and save it, or reply with an error and return false. */
static bool merge(lua_State *lua, const struct catalog *restored, bool replace)
{
    struct catalog catalog = catalog_read(lua);

    for (uint32_t i = 0; i < restored->count; i++) {
        struct bytes name = restored->libraries[i].name;
        vm_charge(lua, catalog.count);
        bool may_exist = replace || catalog_is_repetition(lua, &catalog, &restored->libraries[i]);
        if (catalog_remove(&catalog, name) && !may_exist) {
            reply_error_with_argument(&script_run_of(lua)->reply, "ERR Library ", name,
                                      " already exists");
            return false;
        }
    }
    for (uint32_t i = 0; i < restored->count; i++) {
        if (catalog_add(lua, &catalog, restored->libraries[i].code, false) == NULL) {
            return false;
        }
    }
    catalog_save(lua, &catalog);
    return true;
}

static int function_restore(lua_State *lua)
{
    struct script_run *run = script_run_of(lua);
    struct bytes policy = run->argc > 3 ? run->argv[3] : BYTES_LITERAL("APPEND");
    bool flush = bytes_match_option(policy, "FLUSH");
    bool replace = bytes_match_option(policy, "REPLACE");
    struct catalog restored = {0};

    if (run->argc > 4) {
        reply_too_many_arguments(run);
    } else if (!flush && !replace && !bytes_match_option(policy, "APPEND")) {
        reply_error(&run->reply, "ERR Wrong restore policy given, value should be either FLUSH, "
                                 "APPEND or REPLACE.");
    } else if (read_payload(lua, run->argv[2], &restored)) {
        if (flush) {
            catalog_save(lua, &restored);
        }
        if (flush || merge(lua, &restored, replace)) {
            reply_ok(&run->reply);
        }
    }
    return 0;
}

/* ---- Reading the catalog ---- */

static int function_dump(lua_State *lua)
{
    struct catalog catalog = catalog_read(lua);
    struct buf *out = vm_scratch(lua);

    for (uint32_t i = 0; i < catalog.count; i++) {
        rdb_payload_put_library(out, catalog_code(lua, &catalog.libraries[i]));
        vm_check_size(lua, out->size);
    }
    rdb_payload_seal(out, 0);
    reply_bulk(&script_run_of(lua)->reply, buf_bytes(out));
    return 0;
}

static void describe_function(struct reply *reply, const struct library_function *function)
{
    unsigned flags = function->flags & ((1U << SANDBOX_FLAGS_COUNT) - 1);

    reply_map(reply, 3);
    reply_bulk_text(reply, "name");
    reply_bulk(reply, function->name);
    reply_bulk_text(reply, "description");
    if (function->description.data != NULL) {
        reply_bulk(reply, function->description);
    } else {
        reply_null(reply);
    }
    reply_bulk_text(reply, "flags");
    reply_set(reply, (size_t)__builtin_popcount(flags));
    for (unsigned i = 0; i < SANDBOX_FLAGS_COUNT; i++) {
        if ((flags >> i & 1) != 0) {
            reply_simple(reply, sandbox_flag_name(i));
        }
    }
}

static void describe_library(lua_State *lua, const struct library *library, bool with_code)
{
    struct reply *reply = &script_run_of(lua)->reply;

    reply_map(reply, with_code ? 4 : 3);
    reply_bulk_text(reply, "library_name");
    reply_bulk(reply, library->name);
    reply_bulk_text(reply, "engine");
    reply_bulk_text(reply, "LUA");
    reply_bulk_text(reply, "functions");
    reply_array(reply, library->functions_count);
    for (uint32_t i = 0; i < library->functions_count; i++) {
        describe_function(reply, &library->functions[i]);
        vm_charge(lua, 64);
    }
    if (with_code) {
        reply_bulk_text(reply, "library_code");
        reply_bulk(reply, catalog_code(lua, library));
    }
}

/* Unlike other errors, this one keeps line ends at the end of the argument, as spaces. */
static void reply_unknown_argument(struct script_run *run, struct bytes argument)
{
    uint8_t *text = arena_alloc(&run->arena, argument.size);

    for (size_t i = 0; i < argument.size; i++) {
        text[i] = argument.data[i] == '\r' || argument.data[i] == '\n' ? ' ' : argument.data[i];
    }
    reply_error_with_argument(&run->reply, "ERR Unknown argument ",
                              (struct bytes){text, argument.size}, "");
}

static int function_list(lua_State *lua)
{
    struct script_run *run = script_run_of(lua);
    const struct bytes *pattern = NULL;
    bool with_code = false;

    for (uint32_t i = 2; i < run->argc; i++) {
        if (!with_code && bytes_match_option(run->argv[i], "WITHCODE")) {
            with_code = true;
        } else if (pattern != NULL || !bytes_match_option(run->argv[i], "LIBRARYNAME")) {
            reply_unknown_argument(run, run->argv[i]);
            return 0;
        } else if (++i == run->argc) {
            reply_error(&run->reply, "ERR library name argument was not given");
            return 0;
        } else if ((pattern = &run->argv[i])->size > GLOB_NAME_PATTERN_MAX) {
            reply_error(&run->reply, ERROR_PATTERN_COST);
            return 0;
        }
    }
    struct catalog catalog = catalog_read(lua);
    uint32_t count = 0;
    for (uint32_t i = 0; i < catalog.count; i++) {
        struct bytes name = catalog.libraries[i].name;
        vm_charge(lua, 512);
        if (pattern == NULL ||
            glob_match_name(*pattern, arena_printf(&run->arena, "%.*s", (int)name.size,
                                                   (const char *)name.data))) {
            catalog.libraries[count++] = catalog.libraries[i];
        }
    }
    reply_array(&run->reply, count);
    for (uint32_t i = 0; i < count; i++) {
        describe_library(lua, &catalog.libraries[i], with_code);
        vm_check_size(lua, run->reply.buf->size);
    }
    return 0;
}

static void describe_busy_function(struct script_run *run)
{
    struct reply *reply = &run->reply;
    uint64_t duration_ms;
    const struct script_run *busy =
        scripts_find_busy(run->context->host.scripts, true,
                          run->context->restricted ? &run->context->user : NULL, &duration_ms);

    if (busy == NULL) {
        reply_null(reply);
        return;
    }
    const struct acl_user *user = acl_find(run->context->host.acl, run->context->user);
    bool shows_arguments = !run->context->restricted ||
                           (user != NULL && acl_may_see_request(user, &busy->context->user,
                                                                busy->context->database, NULL));
    reply_map(reply, 3);
    reply_bulk_text(reply, "name");
    reply_bulk(reply, busy->argv[1]);
    reply_bulk_text(reply, "command");
    reply_array(reply, busy->argc);
    for (uint32_t i = 0; i < busy->argc; i++) {
        reply_bulk(reply, i < 2 || shows_arguments ? busy->argv[i] : BYTES_LITERAL("(redacted)"));
    }
    reply_bulk_text(reply, "duration_ms");
    reply_integer(reply, (int64_t)duration_ms);
}

static int function_stats(lua_State *lua)
{
    struct script_run *run = script_run_of(lua);
    struct reply *reply = &run->reply;
    struct catalog catalog = catalog_read(lua);
    int64_t functions_count = 0;

    for (uint32_t i = 0; i < catalog.count; i++) {
        functions_count += catalog.libraries[i].functions_count;
    }
    reply_map(reply, 2);
    reply_bulk_text(reply, "running_script");
    describe_busy_function(run);
    reply_bulk_text(reply, "engines");
    reply_map(reply, 1);
    reply_bulk_text(reply, "LUA");
    reply_map(reply, 2);
    reply_bulk_text(reply, "libraries_count");
    reply_integer(reply, catalog.count);
    reply_bulk_text(reply, "functions_count");
    reply_integer(reply, functions_count);
    return 0;
}

void apply_fcall(struct data_call *call)
{
    scripts_run(call, fcall);
}

void apply_function_load(struct data_call *call)
{
    scripts_run(call, function_load);
}

void apply_function_delete(struct data_call *call)
{
    scripts_run(call, function_delete);
}

void apply_function_flush(struct data_call *call)
{
    scripts_run(call, function_flush);
}

void apply_function_list(struct data_call *call)
{
    scripts_run(call, function_list);
}

void apply_function_stats(struct data_call *call)
{
    scripts_run(call, function_stats);
}

void apply_function_dump(struct data_call *call)
{
    scripts_run(call, function_dump);
}

void apply_function_restore(struct data_call *call)
{
    scripts_run(call, function_restore);
}

#include "redis/script/sandbox.h"

#include "redis/script/convert.h"
#include "redis/script/intern.h"
#include "redis/script/lib_json.h"
#include "redis/script/lib_msgpack.h"
#include "redis/script/lib_redis.h"
#include "redis/script/lib_standard.h"
#include "redis/script/lib_struct.h"
#include "redis/script/readonly.h"
#include "redis/script/scripts.h"
#include "redis/script/vm.h"

#include <lua.h>
#include <stdio.h>

#define REGISTRY_GLOBALS "globals"

enum { POSITION_SIZE = 128 };

static const char *const FLAG_NAMES[SANDBOX_FLAGS_COUNT] = {"no-writes", "allow-oom", "allow-stale",
                                                            "no-cluster", "allow-cross-slot-keys"};

unsigned sandbox_flag_of(struct bytes name)
{
    for (unsigned i = 0; i < SANDBOX_FLAGS_COUNT; i++) {
        if (bytes_equal_nocase(name, FLAG_NAMES[i])) {
            return 1U << i;
        }
    }
    return 0;
}

const char *sandbox_flag_name(unsigned index)
{
    ASSERT(index < SANDBOX_FLAGS_COUNT);
    return FLAG_NAMES[index];
}

struct bytes sandbox_next_word(struct bytes *text, const char *separators)
{
    size_t count = strlen(separators), start = 0;

    while (start < text->size && memchr(separators, text->data[start], count) != NULL) {
        start++;
    }
    size_t end = start;
    while (end < text->size && memchr(separators, text->data[end], count) == NULL) {
        end++;
    }
    struct bytes word = {text->data + start, end - start};
    *text = (struct bytes){text->data + end, text->size - end};
    return word;
}

void sandbox_push_globals(lua_State *lua)
{
    lua_getfield(lua, LUA_REGISTRYINDEX, REGISTRY_GLOBALS);
}

static int os_clock(lua_State *lua)
{
    lua_pushnumber(lua, (lua_Number)vm_running_ns(lua) / 1e9);
    return 1;
}

static void open_os(lua_State *lua)
{
    lua_newtable(lua);
    lua_pushcfunction(lua, os_clock);
    lua_setfield(lua, -2, "clock");
}

void sandbox_open(lua_State *lua)
{
    static const struct {
        const char *name;
        void (*open)(lua_State *lua); /* NULL for a standard library. */
    } LIBRARIES[] = {{"coroutine", NULL},
                     {"string", NULL},
                     {"table", NULL},
                     {"math", NULL},
                     {"bit", NULL},
                     {"os", open_os},
                     {"cjson", lib_json_open},
                     {"cmsgpack", lib_msgpack_open},
                     {"struct", lib_struct_open},
                     {"redis", lib_redis_open}};

    sandbox_push_globals(lua);
    bool is_open = lua_istable(lua, -1);
    lua_pop(lua, 1);
    if (is_open) {
        return;
    }
    lib_standard_open(lua);
    for (size_t i = 0; i < ARRAY_COUNT(LIBRARIES); i++) {
        if (LIBRARIES[i].open != NULL) {
            LIBRARIES[i].open(lua);
        } else {
            lua_getfield(lua, -1, LIBRARIES[i].name);
        }
        readonly_wrap(lua);
        lua_setfield(lua, -2, LIBRARIES[i].name);
    }
    lua_getfield(lua, -1, "redis");
    lua_setfield(lua, -2, "server");
    readonly_deny_missing(lua);
    lua_pushvalue(lua, -1);
    readonly_wrap(lua);
    lua_pushvalue(lua, -1);
    lua_replace(lua, LUA_GLOBALSINDEX);
    lua_setfield(lua, -2, "_G");
    lua_setfield(lua, LUA_REGISTRYINDEX, REGISTRY_GLOBALS);
}

bool sandbox_parse_keys_count(lua_State *lua, const char *not_a_number, uint32_t *count)
{
    struct script_run *run = script_run_of(lua);
    int64_t number;

    if (!bytes_to_i64(run->argv[2], &number)) {
        reply_error(&run->reply, not_a_number);
    } else if (number > run->argc - 3) {
        reply_error(&run->reply, "ERR Number of keys can't be greater than number of args");
    } else if (number < 0) {
        reply_error(&run->reply, "ERR Number of keys can't be negative");
    } else {
        *count = (uint32_t)number;
        return true;
    }
    return false;
}

/* A script without keys counts as a write to the empty key. */
static void require_space(lua_State *lua, uint32_t keys_count)
{
    struct script_run *run = script_run_of(lua);
    struct data_context *context = run->context;

    for (uint32_t i = 0; i < MAX(keys_count, 1U); i++) {
        struct bytes name = keys_count > 0 ? run->argv[3 + i] : BYTES_LITERAL("");
        if (!data_has_space(context, name, DISK_SPACE_OK)) {
            txn_view_fail(context->view, OUTCOME_DISK_FULL);
            vm_fail(lua);
        }
        vm_charge(lua, 4);
    }
}

bool sandbox_apply_flags(lua_State *lua, unsigned flags, uint32_t keys_count)
{
    struct script_run *run = script_run_of(lua);

    if ((flags & SANDBOX_NO_CLUSTER) != 0 && run->context->cluster_mode) {
        reply_error(&run->reply, "ERR Can not run script on cluster, 'no-cluster' flag is set.");
        return false;
    }
    if ((flags & SANDBOX_NO_WRITES) == 0 && run->read_only) {
        reply_error(&run->reply,
                    "ERR Can not execute a script with write flag using *_ro command.");
        return false;
    }
    run->read_only = (flags & SANDBOX_NO_WRITES) != 0;
    run->allows_oom = (flags & SANDBOX_ALLOW_OOM) != 0;
    if (run->read_only || run->allows_oom) {
        return true;
    }
    if (data_is_out_of_memory(run->context)) {
        run->context->skipped_count++;
        reply_error(&run->reply, ERROR_OOM);
        return false;
    }
    require_space(lua, keys_count);
    return true;
}

const char *sandbox_error_text(lua_State *lua)
{
    int error = lua_gettop(lua);

    if (lua_istable(lua, error)) {
        return convert_push_field(lua, error, "err", LUA_TSTRING) ? lua_tostring(lua, -1)
                                                                  : "ERR unknown error";
    }
    return lua_pushfstring(lua, "ERR %s",
                           lua_isstring(lua, error) ? lua_tostring(lua, error)
                                                    : lua_typename(lua, lua_type(lua, error)));
}

/* Write the position of an error to the buffer in upvalue 1, before the stack is unwound. */
static int on_error(lua_State *lua)
{
    lua_Debug frame;

    for (int level = 1; level <= 2 && lua_getstack(lua, level, &frame); level++) {
        lua_getinfo(lua, "Sl", &frame);
        snprintf(lua_touserdata(lua, lua_upvalueindex(1)), POSITION_SIZE, "%.100s:%d", frame.source,
                 frame.currentline);
        if (frame.what[0] != 'C') {
            break;
        }
    }
    return 1;
}

static void scan_arguments(struct intern *strings, void *input)
{
    const struct script_run *run = input;

    for (uint32_t i = 3; i < run->argc; i++) {
        intern_note(strings, run->argv[i]);
    }
}

static void push_strings(const struct intern *strings, lua_State *lua, const struct bytes *items,
                         uint32_t count)
{
    lua_createtable(lua, (int)count, 0);
    for (uint32_t i = 0; i < count; i++) {
        vm_charge(lua, 4);
        intern_push(strings, items[i]);
        lua_rawseti(lua, -2, (int)i + 1);
    }
}

/* Push the table of the command's keys, and that of its other arguments. */
static void push_arguments(lua_State *lua, uint32_t keys_count)
{
    struct script_run *run = script_run_of(lua);
    struct intern strings;

    intern_prepare(&strings, lua, SIZE_MAX, scan_arguments, run);
    push_strings(&strings, lua, run->argv + 3, keys_count);
    push_strings(&strings, lua, run->argv + 3 + keys_count, run->argc - 3 - keys_count);
    lua_remove(lua, -3);
}

/* Pop two values into the globals KEYS and ARGV. */
static void set_arguments(lua_State *lua)
{
    sandbox_push_globals(lua);
    lua_insert(lua, -3);
    lua_setfield(lua, -3, "ARGV");
    lua_setfield(lua, -2, "KEYS");
    lua_pop(lua, 1);
}

void sandbox_call(lua_State *lua, const char *name, uint32_t keys_count)
{
    struct script_run *run = script_run_of(lua);
    int handler = lua_gettop(lua);
    char position[POSITION_SIZE] = "";

    lua_pushlightuserdata(lua, position);
    lua_pushcclosure(lua, on_error, 1);
    lua_insert(lua, handler);
    push_arguments(lua, keys_count);
    if (!run->is_function) {
        set_arguments(lua);
    }
    script_set_killable(lua);
    if (lua_pcall(lua, run->is_function ? 2 : 0, 1, handler) != 0) {
        const char *text = sandbox_error_text(lua);
        if (position[0] != '\0') {
            text = lua_pushfstring(lua, "%s script: %s, on %s.", text, name, position);
        }
        convert_push_wrapped(lua, "err", bytes_of(text));
    }
    run->context->skipped_count += run->lacks_space && !run->has_written;
    convert_to_reply(lua, run->call_reply.resp, &run->reply);
    lua_pushnil(lua);
    lua_pushnil(lua);
    set_arguments(lua);
}

#include "redis/script/library.h"

#include "redis/script/lib_redis.h"
#include "redis/script/readonly.h"
#include "redis/script/sandbox.h"
#include "redis/script/vm.h"

#include <lauxlib.h>
#include <lua.h>
#include <strings.h>

#define ERROR_NAME                                                                                 \
    "ERR Library names can only contain letters, numbers, or underscores(_) and must be at least " \
    "one character long"

enum { LOAD_TIME_MAX_MS = 500 };

/* The arguments of redis.register_function, as positions on the Lua stack. */
enum { ARGUMENT_NAME = 1, ARGUMENT_CALLBACK, ARGUMENT_DESCRIPTION, ARGUMENT_FLAGS };

static bool is_valid_name(struct bytes name)
{
    return name.size > 0 && bytes_is_alphanumeric(name, "_");
}

bool library_function_is_named(const struct library_function *function, struct bytes name)
{
    return function->name.size == name.size &&
           strncasecmp((const char *)function->name.data, (const char *)name.data, name.size) == 0;
}

const struct library_function *library_find(lua_State *lua, const struct library *library,
                                            struct bytes name)
{
    vm_charge(lua, 1 + library->functions_count);
    for (uint32_t i = 0; i < library->functions_count; i++) {
        if (library_function_is_named(&library->functions[i], name)) {
            return &library->functions[i];
        }
    }
    return NULL;
}

/* ---- The first line ---- */

static bool parse_metadata(struct bytes line, struct reply *reply, struct bytes *name)
{
    struct bytes engine = sandbox_next_word(&line, " \t\r"), word;

    while ((word = sandbox_next_word(&line, " \t\r")).size > 0) {
        if (word.size < 5 || !bytes_equal_nocase((struct bytes){word.data, 5}, "name=")) {
            reply_error_with_argument(reply, "ERR Invalid metadata value given: ", word, "");
            return false;
        }
        if (name->data != NULL) {
            reply_error(reply,
                        "ERR Invalid metadata value, name argument was given multiple times");
            return false;
        }
        bool quoted = word.size >= 7 && (word.data[5] == '"' || word.data[5] == '\'') &&
                      word.data[word.size - 1] == word.data[5];
        *name = (struct bytes){word.data + 5 + quoted, word.size - (quoted ? 7 : 5)};
    }
    engine = (struct bytes){engine.data + 2, engine.size - 2};
    if (name->data == NULL) {
        reply_error(reply, "ERR Library name was not given");
    } else if (!is_valid_name(*name)) {
        reply_error(reply, ERROR_NAME);
    } else if (!bytes_equal_nocase(engine, "lua")) {
        reply_error_with_argument(reply, "ERR Engine '", engine, "' not found");
    } else {
        return true;
    }
    return false;
}

bool library_parse(lua_State *lua, struct bytes code, struct library *library)
{
    struct reply *reply = &script_run_of(lua)->reply;

    if (!bytes_starts_with(code, BYTES_LITERAL("#!"))) {
        reply_error(reply, "ERR Missing library metadata");
        return false;
    }
    const uint8_t *end = memchr(code.data, '\n', MIN(code.size, SANDBOX_SHEBANG_MAX));
    if (end == NULL) {
        reply_error(reply, "ERR Invalid library metadata");
        return false;
    }
    *library = (struct library){.code = code};
    script_sha(lua, code, library->sha);
    return parse_metadata((struct bytes){code.data, (size_t)(end - code.data)}, reply,
                          &library->name);
}

/* ---- redis.register_function ---- */

/* Replace the table of named arguments by the four positional ones. */
static void spread_named_arguments(lua_State *lua)
{
    static const struct {
        const char *key, *error;
        int type;
    } NAMED[] = {
        {"function_name",
         "ERR function_name argument given to redis.register_function must be a string",
         LUA_TSTRING},
        {"callback", "ERR callback argument given to redis.register_function must be a function",
         LUA_TFUNCTION},
        {"description",
         "ERR description argument given to redis.register_function must be a string", LUA_TSTRING},
        {"flags",
         "ERR flags argument to redis.register_function must be a table representing function "
         "flags",
         LUA_TTABLE}};

    lua_settop(lua, 1 + ARGUMENT_FLAGS);
    for (lua_pushnil(lua); lua_next(lua, 1);) {
        size_t i = 0;
        if (lua_type(lua, -2) != LUA_TSTRING) {
            lib_redis_raise(lua, "ERR named argument key given to redis.register_function is not a "
                                 "string");
        }
        while (i < ARRAY_COUNT(NAMED) && strcasecmp(lua_tostring(lua, -2), NAMED[i].key) != 0) {
            i++;
        }
        if (i == ARRAY_COUNT(NAMED) || lua_type(lua, -1) != NAMED[i].type) {
            lib_redis_raise(lua, i < ARRAY_COUNT(NAMED)
                                     ? NAMED[i].error
                                     : "ERR unknown argument given to redis.register_function");
        }
        lua_replace(lua, 2 + (int)i);
    }
    lua_remove(lua, 1);
    if (lua_isnil(lua, ARGUMENT_NAME)) {
        lib_redis_raise(lua, "ERR redis.register_function must get a function name argument");
    }
    if (lua_isnil(lua, ARGUMENT_CALLBACK)) {
        lib_redis_raise(lua, "ERR redis.register_function must get a callback argument");
    }
}

static void normalize_arguments(lua_State *lua)
{
    if (lua_gettop(lua) < 1 || lua_gettop(lua) > 2) {
        lib_redis_raise(lua, "ERR wrong number of arguments to redis.register_function");
    } else if (lua_gettop(lua) == 1 && lua_istable(lua, 1)) {
        spread_named_arguments(lua);
    } else if (lua_gettop(lua) == 1) {
        lib_redis_raise(lua, "ERR calling redis.register_function with a single argument is only "
                             "applicable to Lua table (representing named arguments).");
    } else if (!lua_isstring(lua, ARGUMENT_NAME)) {
        lib_redis_raise(lua, "ERR first argument to redis.register_function must be a string");
    } else if (!lua_isfunction(lua, ARGUMENT_CALLBACK)) {
        lib_redis_raise(lua, "ERR second argument to redis.register_function must be a function");
    }
    lua_settop(lua, ARGUMENT_FLAGS);
}

static uint8_t read_flags(lua_State *lua)
{
    unsigned flags = 0;

    for (int i = 1; lua_istable(lua, ARGUMENT_FLAGS); i++) {
        lua_rawgeti(lua, ARGUMENT_FLAGS, i);
        if (lua_isnil(lua, -1)) {
            break;
        }
        unsigned flag = lua_isstring(lua, -1) ? sandbox_flag_of(vm_check_bytes(lua, -1)) : 0;
        if (flag == 0) {
            lib_redis_raise(lua, "ERR unknown flag given");
        }
        flags |= flag;
        lua_pop(lua, 1);
        vm_charge(lua, 8);
    }
    return (uint8_t)flags;
}

/* Upvalue 1 is the table of callbacks. */
static int register_function(lua_State *lua)
{
    struct script_run *run = script_run_of(lua);
    struct library *library = run->loading;

    if (library == NULL) {
        return lib_redis_raise(lua, "ERR redis.register_function can only be called on FUNCTION "
                                    "LOAD command");
    }
    normalize_arguments(lua);
    struct library_function function = {vm_check_bytes(lua, ARGUMENT_NAME), {0}, read_flags(lua)};
    if (!is_valid_name(function.name)) {
        return lib_redis_raise(lua, ERROR_NAME);
    }
    if (library_find(lua, library, function.name) != NULL) {
        return lib_redis_raise(lua, "ERR Function already exists in the library");
    }
    if (library->functions_count == LIBRARY_FUNCTIONS_MAX ||
        function.name.size > LIBRARY_TEXT_MAX ||
        lua_objlen(lua, ARGUMENT_DESCRIPTION) > LIBRARY_TEXT_MAX) {
        return luaL_error(lua,
                          "a library may have %d functions, and a name or description %d bytes",
                          LIBRARY_FUNCTIONS_MAX, LIBRARY_TEXT_MAX);
    }
    function.name = arena_copy_bytes(&run->arena, function.name);
    if (!lua_isnil(lua, ARGUMENT_DESCRIPTION)) {
        function.description =
            bytes_of(arena_printf(&run->arena, "%s", lua_tostring(lua, ARGUMENT_DESCRIPTION)));
    }
    library->functions[library->functions_count++] = function;
    lua_settop(lua, ARGUMENT_CALLBACK);
    lua_rawset(lua, lua_upvalueindex(1));
    return 0;
}

/* ---- Loading ---- */

/* Push the read-only globals of top-level code, which registers into the table `callbacks`. */
static void push_load_environment(lua_State *lua, int callbacks)
{
    lua_newtable(lua);
    lib_redis_open_basic(lua);
    lua_pushvalue(lua, callbacks);
    lua_pushcclosure(lua, register_function, 1);
    lua_setfield(lua, -2, "register_function");
    readonly_deny_missing(lua);
    readonly_wrap(lua);
    lua_pushvalue(lua, -1);
    lua_setfield(lua, -3, "server");
    lua_setfield(lua, -2, "redis");
    readonly_deny_missing(lua);
    readonly_wrap(lua);
}

bool library_load(lua_State *lua, struct library *library)
{
    struct script_run *run = script_run_of(lua);
    const uint8_t *body = memchr(library->code.data, '\n', library->code.size);
    size_t size = library->code.size - (size_t)(body - library->code.data);
    int callbacks = lua_gettop(lua) + 1, environment = callbacks + 1;
    struct library_function functions[LIBRARY_FUNCTIONS_MAX];

    sandbox_open(lua);
    lua_newtable(lua);
    push_load_environment(lua, callbacks);
    if (!vm_compile(lua, (struct bytes){body, size}, "@user_function")) {
        reply_error_printf(&run->reply, "ERR Error compiling function: %s", lua_tostring(lua, -1));
        return false;
    }
    lua_pushvalue(lua, environment);
    lua_setfenv(lua, -2);
    library->functions = functions;
    run->loading = library;
    vm_restrict_time(lua, LOAD_TIME_MAX_MS);
    int status = lua_pcall(lua, 0, 0, 0);
    vm_restrict_time(lua, 0);
    run->loading = NULL;
    library->functions =
        arena_copy(&run->arena, functions, library->functions_count * sizeof(functions[0]));
    if (status != 0) {
        reply_error_printf(&run->reply, "ERR Error registering functions: %s",
                           sandbox_error_text(lua));
        return false;
    }
    if (library->functions_count == 0) {
        reply_error(&run->reply, "ERR No functions registered");
        return false;
    }
    /* The callbacks have inherited the environment, which from now on shows the usual globals. */
    lua_getmetatable(lua, environment);
    sandbox_push_globals(lua);
    lua_setfield(lua, -2, "__index");
    lua_settop(lua, callbacks);
    return true;
}

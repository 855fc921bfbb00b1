#include "redis/script/lib_redis.h"

#include "redis/acl/acl.h"
#include "redis/script/convert.h"
#include "redis/script/scripts.h"
#include "redis/script/vm.h"

#include <lauxlib.h>
#include <lua.h>

enum {
    AGGREGATE_GROWTH = 5,
    LOG_MESSAGE_SIZE = 512,
    REPLICATION_FLAGS = 3,
    VALKEY_VERSION_NUMBER = 0x090100, /* With one byte for each part. */
};

#define VALKEY_VERSION "9.1.0" /* The version of Valkey whose data commands a script can call. */

struct constant {
    const char *name;
    int value;
};

static int return_error(lua_State *lua, const char *text)
{
    convert_push_wrapped(lua, "err", bytes_of(text));
    return 1;
}

int lib_redis_raise(lua_State *lua, const char *text)
{
    return_error(lua, text);
    return lua_error(lua);
}

/* ---- Commands ---- */

/* Set the arguments of `call` to those of the Lua function. The Lua stack owns their memory. Return
 * NULL, or an error. One string can be passed thousands of times, and commands copy or parse their
 * arguments, so the sum of the sizes must fit the memory limit. */
static const char *read_arguments(lua_State *lua, struct data_call *call)
{
    int count = lua_gettop(lua);
    size_t size = 0;

    if (count == 0) {
        return "ERR Please specify at least one argument for this redis lib call";
    }
    struct bytes *argv = lua_newuserdata(lua, sizeof(*argv) * (size_t)count);
    for (int i = 1; i <= count; i++) {
        if (lua_type(lua, i) == LUA_TNUMBER) {
            char digits[REPLY_DOUBLE_SIZE]; /* Lua's own conversion keeps only 14 digits. */
            lua_pushstring(lua, reply_format_double(lua_tonumber(lua, i), digits));
            lua_replace(lua, i);
        } else if (lua_type(lua, i) != LUA_TSTRING) {
            return "ERR Lua redis lib command arguments must be strings or integers";
        }
        argv[i - 1] = vm_check_bytes(lua, i);
        size += argv[i - 1].size;
        vm_check_size(lua, size);
        vm_charge(lua, 32 + argv[i - 1].size / 64);
    }
    call->argv = argv;
    call->argc = (uint32_t)count;
    return NULL;
}

/* Execute the command, and push its reply. Return true if the reply is an error. */
static bool execute(lua_State *lua)
{
    struct script_run *run = script_run_of(lua);
    struct data_call call = {.context = run->context,
                             .from_script = true,
                             .read_only = run->read_only,
                             .may_use_reserve = run->allows_oom || run->has_written,
                             .reply = &run->call_reply};
    const char *error = read_arguments(lua, &call);

    if (error != NULL) {
        return return_error(lua, error);
    }
    buf_clear(call.reply->buf);
    data_execute(&call);
    run->lacks_space |= call.lacks_space;
    run->has_written |=
        call.command != NULL && call.command->traits.access.writes && !call.lacks_space;
    vm_charge(lua, 512);
    lua_settop(lua, 0); /* The arguments may fill the whole stack of a C function. */
    /* Short elements take several times as much memory in Lua as in RESP. */
    bool is_aggregate = strchr("*%~", call.reply->buf->data[0]) != NULL;
    vm_allow_input(lua, call.reply->buf->size * (is_aggregate ? AGGREGATE_GROWTH : 1));
    convert_to_lua(lua, buf_bytes(call.reply->buf));
    return call.reply->buf->data[0] == '-';
}

static int redis_call(lua_State *lua)
{
    return execute(lua) ? lua_error(lua) : 1;
}

static int redis_pcall(lua_State *lua)
{
    execute(lua);
    return 1;
}

static int redis_acl_check_cmd(lua_State *lua)
{
    const struct data_context *context = script_run_of(lua)->context;
    struct data_call call = {0};
    const char *error = read_arguments(lua, &call);
    uint32_t at;

    if (error != NULL) {
        return lib_redis_raise(lua, error);
    }
    const struct command *command = command_find_called(context->host.index, call.argv, call.argc);
    if (command == NULL) {
        return lib_redis_raise(lua, "ERR Invalid command passed to redis.acl_check_cmd()");
    }
    if (!command_arity_fits(command, call.argc)) {
        return lib_redis_raise(lua, "ERR Wrong number of args for redis.acl_check_cmd()");
    }
    vm_charge(lua, 512);
    const struct acl_user *user =
        context->restricted ? acl_find(context->host.acl, context->user) : NULL;
    lua_pushboolean(lua, user != NULL
                             ? acl_check(user, command, call.argv, call.argc, &at) == ACL_ALLOWED
                             : !context->restricted);
    return 1;
}

static int redis_setresp(lua_State *lua)
{
    if (lua_gettop(lua) != 1) {
        return lib_redis_raise(lua, "ERR redis.setresp() requires one argument.");
    }
    lua_Integer version = lua_tointeger(lua, 1);
    if (version != 2 && version != 3) {
        return lib_redis_raise(lua, "ERR RESP version must be 2 or 3.");
    }
    script_run_of(lua)->call_reply.resp = (uint8_t)version;
    return 0;
}

/* ---- Helpers ---- */

static int redis_error_reply(lua_State *lua)
{
    if (lua_gettop(lua) != 1 || lua_type(lua, 1) != LUA_TSTRING) {
        return return_error(lua, "ERR wrong number or type of arguments");
    }
    const char *text = lua_tostring(lua, 1);
    text += text[0] == '-';
    /* A single word is a message without an error code. */
    return return_error(lua, strchr(text, ' ') != NULL ? text
                             : text[0] == '\0'         ? "ERR"
                                                       : lua_pushfstring(lua, "ERR %s", text));
}

static int redis_status_reply(lua_State *lua)
{
    if (lua_gettop(lua) != 1 || lua_type(lua, 1) != LUA_TSTRING) {
        return return_error(lua, "ERR wrong number or type of arguments");
    }
    convert_push_wrapped(lua, "ok", vm_check_bytes(lua, 1));
    return 1;
}

static int redis_sha1hex(lua_State *lua)
{
    char sha[SCRIPT_SHA_SIZE + 1];

    if (lua_gettop(lua) != 1) {
        return lib_redis_raise(lua, "ERR wrong number of arguments");
    }
    script_sha(lua, lua_isstring(lua, 1) ? vm_check_bytes(lua, 1) : BYTES_LITERAL(""), sha);
    lua_pushstring(lua, sha);
    return 1;
}

static int redis_log(lua_State *lua)
{
    char message[LOG_MESSAGE_SIZE] = "script:";
    size_t size = strlen(message);

    if (lua_gettop(lua) < 2) {
        return lib_redis_raise(lua, "ERR redis.log() requires two arguments or more.");
    }
    if (!lua_isnumber(lua, 1)) {
        return lib_redis_raise(lua, "ERR First argument must be a number (log level).");
    }
    lua_Integer level = lua_tointeger(lua, 1);
    if (level < SCRIPT_DEBUG || level > SCRIPT_WARNING) {
        return lib_redis_raise(lua, "ERR Invalid debug level.");
    }
    for (int i = 2; i <= lua_gettop(lua) && size < sizeof(message) - 1; i++) {
        const char *text = lua_isstring(lua, i) ? lua_tostring(lua, i) : "";
        message[size++] = ' ';
        for (; *text != '\0' && size < sizeof(message) - 1; text++) {
            message[size++] = (uint8_t)*text < ' ' ? ' ' : *text;
        }
    }
    script_log(lua, (enum script_log_level)level, message);
    return 0;
}

static int redis_set_repl(lua_State *lua)
{
    if (lua_gettop(lua) != 1) {
        return lib_redis_raise(lua, "ERR redis.set_repl() requires two arguments.");
    }
    if ((lua_tointeger(lua, 1) & ~REPLICATION_FLAGS) != 0) {
        return lib_redis_raise(lua, "ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, "
                                    "REPL_ALL or REPL_NONE.");
    }
    return 0;
}

static int redis_replicate_commands(lua_State *lua)
{
    lua_pushboolean(lua, true);
    return 1;
}

/* Ringfort has no script debugger, and outside one these two functions have no effect. */
static int redis_breakpoint(lua_State *lua)
{
    lua_pushboolean(lua, false);
    return 1;
}

static int redis_debug(lua_State *lua)
{
    (void)lua;
    return 0;
}

static void set_constants(lua_State *lua, const struct constant *constants)
{
    for (; constants->name != NULL; constants++) {
        lua_pushinteger(lua, constants->value);
        lua_setfield(lua, -2, constants->name);
    }
}

void lib_redis_open_basic(lua_State *lua)
{
    static const struct constant CONSTANTS[] = {{"LOG_DEBUG", SCRIPT_DEBUG},
                                                {"LOG_VERBOSE", SCRIPT_VERBOSE},
                                                {"LOG_NOTICE", SCRIPT_NOTICE},
                                                {"LOG_WARNING", SCRIPT_WARNING},
                                                {"VALKEY_VERSION_NUM", VALKEY_VERSION_NUMBER},
                                                {NULL, 0}};
    const struct redis_version *version = &script_run_of(lua)->version;

    lua_newtable(lua);
    set_constants(lua, CONSTANTS);
    lua_pushcfunction(lua, redis_log);
    lua_setfield(lua, -2, "log");
    lua_pushinteger(lua, version->number);
    lua_setfield(lua, -2, "REDIS_VERSION_NUM");
    lua_pushstring(lua, version->text);
    lua_setfield(lua, -2, "REDIS_VERSION");
    lua_pushliteral(lua, VALKEY_VERSION);
    lua_setfield(lua, -2, "VALKEY_VERSION");
    lua_pushliteral(lua, "ringfort");
    lua_setfield(lua, -2, "SERVER_NAME");
}

void lib_redis_open(lua_State *lua)
{
    static const struct constant CONSTANTS[] = {{"REPL_NONE", 0},  {"REPL_AOF", 1},
                                                {"REPL_SLAVE", 2}, {"REPL_REPLICA", 2},
                                                {"REPL_ALL", 3},   {NULL, 0}};
    static const luaL_Reg FUNCTIONS[] = {{"call", redis_call},
                                         {"pcall", redis_pcall},
                                         {"acl_check_cmd", redis_acl_check_cmd},
                                         {"setresp", redis_setresp},
                                         {"error_reply", redis_error_reply},
                                         {"status_reply", redis_status_reply},
                                         {"sha1hex", redis_sha1hex},
                                         {"set_repl", redis_set_repl},
                                         {"replicate_commands", redis_replicate_commands},
                                         {"breakpoint", redis_breakpoint},
                                         {"debug", redis_debug},
                                         {NULL, NULL}};

    lib_redis_open_basic(lua);
    set_constants(lua, CONSTANTS);
    luaL_register(lua, NULL, FUNCTIONS);
}

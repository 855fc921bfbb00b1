#include "redis/script/lib_standard.h"

#include "redis/script/lib_bit.h"
#include "redis/script/lib_pattern.h"
#include "redis/script/readonly.h"
#include "redis/script/vm.h"

#include <lauxlib.h>
#include <limits.h>
#include <lua.h>
#include <lualib.h>
#include <math.h>

/* ---- Guards. Upvalue 1 is the original function, which has no upvalues of its own. ---- */

static int call_original(lua_State *lua)
{
    return lua_tocfunction(lua, lua_upvalueindex(1))(lua);
}

/* Replace a function of the table on top of the stack by `replacement`. */
static void guard(lua_State *lua, const char *name, lua_CFunction replacement)
{
    lua_getfield(lua, -1, name);
    lua_pushcclosure(lua, replacement, 1);
    lua_setfield(lua, -2, name);
}

/* The original computes the number of results in an int, which can overflow (CVE-2025-46817). */
static int base_unpack(lua_State *lua)
{
    luaL_checktype(lua, 1, LUA_TTABLE);
    int64_t first = (int)luaL_optinteger(lua, 2, 1);
    int64_t last = (int)luaL_optinteger(lua, 3, (lua_Integer)lua_objlen(lua, 1));
    int64_t count = MAX(last - first + 1, 0);

    if (count > LUAI_MAXCSTACK || !lua_checkstack(lua, (int)count)) {
        return luaL_error(lua, "too many results to unpack");
    }
    for (int64_t i = first; i <= last; i++) {
        lua_rawgeti(lua, 1, (int)i);
    }
    vm_charge(lua, (size_t)count);
    return (int)count;
}

static int base_collectgarbage(lua_State *lua)
{
    const char *option = luaL_optstring(lua, 1, "collect");

    if (strcmp(option, "collect") == 0 || strcmp(option, "step") == 0) {
        vm_charge(lua, (size_t)lua_gc(lua, LUA_GCCOUNT, 0) * 64);
    } else if (strcmp(option, "count") != 0) {
        vm_taint(lua);
    }
    return call_original(lua);
}

/* For create, which returns a coroutine, and wrap, whose result has the coroutine as its upvalue.
 */
static int coroutine_new(lua_State *lua)
{
    call_original(lua);
    if (lua_isthread(lua, -1)) {
        lua_pushvalue(lua, -1);
    } else {
        lua_getupvalue(lua, -1, 1);
    }
    vm_adopt_coroutine(lua_tothread(lua, -1));
    lua_pop(lua, 1);
    return 1;
}

/* Replace a numeric string by its number. Lua parses it with strtod, where the timer cannot suspend
 * the interpreter, and one call can have the same long string as thousands of arguments. */
static void convert_to_number(lua_State *lua, int index)
{
    if (lua_type(lua, index) != LUA_TSTRING) {
        return;
    }
    vm_charge(lua, 8 + lua_objlen(lua, index) / 4);
    if (lua_isnumber(lua, index)) {
        lua_pushnumber(lua, lua_tonumber(lua, index));
        lua_replace(lua, index);
    }
}

/* For the functions that take any number of numbers. */
static int call_with_numbers(lua_State *lua)
{
    for (int i = lua_gettop(lua); i > 0; i--) {
        convert_to_number(lua, i);
    }
    return call_original(lua);
}

/* Every conversion except %s and %q takes a number. */
static int string_format(lua_State *lua)
{
    struct bytes format = vm_check_bytes(lua, 1);
    const char *at = (const char *)format.data, *end = at + format.size;

    for (int i = 2; i <= lua_gettop(lua) && at < end; at++) {
        if ((at = memchr(at, '%', (size_t)(end - at))) == NULL) {
            break;
        }
        vm_charge(lua, 4);
        at += 1 + strspn(at + 1, "-+ #.0123456789");
        if (*at != '%' && *at != 's' && *at != 'q') {
            convert_to_number(lua, i);
        }
        i += *at != '%';
    }
    return call_original(lua);
}

/* Call upvalue 1 with the arguments, or compare them if it is nil, and charge for the call. */
static int charged_callback(lua_State *lua)
{
    vm_charge(lua, 4 + (lua_type(lua, 1) == LUA_TSTRING ? lua_objlen(lua, 1) / 64 : 0));
    if (lua_isnil(lua, lua_upvalueindex(1))) {
        lua_pushboolean(lua, lua_lessthan(lua, 1, 2));
        return 1;
    }
    lua_pushvalue(lua, lua_upvalueindex(1));
    lua_insert(lua, 1);
    lua_call(lua, lua_gettop(lua) - 1, 1);
    return 1;
}

/* For sort, foreach and foreachi. The hook sees their loops only if the callback is Lua code. */
static int table_with_callback(lua_State *lua)
{
    lua_settop(lua, 2);
    if (lua_isnil(lua, 2) || lua_iscfunction(lua, 2)) {
        lua_pushcclosure(lua, charged_callback, 1);
    }
    return call_original(lua);
}

/* ---- Replacements ---- */

static int compile(lua_State *lua, struct bytes source, const char *name)
{
    if (vm_compile(lua, source, name)) {
        return 1;
    }
    lua_pushnil(lua);
    lua_insert(lua, -2);
    return 2;
}

static int base_loadstring(lua_State *lua)
{
    struct bytes source = vm_check_bytes(lua, 1);

    return compile(lua, source, luaL_optstring(lua, 2, (const char *)source.data));
}

/* All pieces are collected first. Lua code that runs during parsing can make the collector free
 * data of the parser (CVE-2025-49844). */
static int base_load(lua_State *lua)
{
    const char *name = luaL_optstring(lua, 2, "=(load)");
    luaL_Buffer source;

    luaL_checktype(lua, 1, LUA_TFUNCTION);
    luaL_buffinit(lua, &source);
    for (;;) {
        vm_charge(lua, 4);
        lua_pushvalue(lua, 1);
        lua_call(lua, 0, 1);
        if (!lua_isnil(lua, -1) && !lua_isstring(lua, -1)) {
            return luaL_error(lua, "reader function must return a string");
        }
        if (lua_objlen(lua, -1) == 0) {
            break;
        }
        luaL_addvalue(&source);
    }
    lua_pop(lua, 1);
    luaL_pushresult(&source);
    return compile(lua, vm_check_bytes(lua, -1), name);
}

/* As in Redis, pcall turns the error table of redis.call into its message. */
static int base_pcall(lua_State *lua)
{
    luaL_checkany(lua, 1);
    lua_pushboolean(lua, true);
    lua_insert(lua, 1);
    if (lua_pcall(lua, lua_gettop(lua) - 2, LUA_MULTRET, 0) == 0) {
        return lua_gettop(lua);
    }
    lua_pushboolean(lua, false);
    lua_replace(lua, 1);
    if (lua_istable(lua, 2)) {
        lua_pushliteral(lua, "err");
        lua_rawget(lua, 2);
        lua_remove(lua, lua_isstring(lua, 3) ? 2 : 3);
    }
    return 2;
}

static int string_rep(lua_State *lua)
{
    struct bytes text = vm_check_bytes(lua, 1);
    lua_Integer count = luaL_checkinteger(lua, 2);
    struct buf *out = vm_scratch(lua);

    if (count > 0 && text.size > 0) {
        vm_check_size(lua, (size_t)count);
        size_t size = (size_t)count * text.size;
        uint8_t *to = vm_scratch_reserve(lua, size);
        memcpy(to, text.data, text.size);
        for (size_t done = text.size; done < size; done *= 2) {
            memcpy(to + done, to, MIN(done, size - done));
        }
    }
    vm_push_bytes(lua, buf_bytes(out));
    return 1;
}

static void append(lua_State *lua, const char *text, size_t size)
{
    memcpy(vm_scratch_reserve(lua, size), text, size);
}

/* The original spends its time on numbers in sprintf, which the timer cannot suspend. */
static int table_concat(lua_State *lua)
{
    size_t separator_size, size;
    const char *separator = luaL_optlstring(lua, 2, "", &separator_size);

    luaL_checktype(lua, 1, LUA_TTABLE);
    int first = luaL_optint(lua, 3, 1), last = luaL_optint(lua, 4, (lua_Integer)lua_objlen(lua, 1));
    struct buf *out = vm_scratch(lua);
    for (int64_t i = first; i <= last; i++) {
        lua_rawgeti(lua, 1, (int)i);
        vm_charge(lua, lua_type(lua, -1) == LUA_TNUMBER ? 32 : 2);
        const char *text = lua_tolstring(lua, -1, &size);
        if (text == NULL) {
            return luaL_error(lua, "invalid value (%s) at index %d in table for 'concat'",
                              luaL_typename(lua, -1), (int)i);
        }
        if (i > first && separator_size > 0) {
            append(lua, separator, separator_size);
        }
        append(lua, text, size);
        lua_pop(lua, 1);
    }
    vm_push_bytes(lua, buf_bytes(out));
    return 1;
}

/* The length of a sparse table can be 2^30, so moving its elements must be charged. */
static void move_element(lua_State *lua, int from, int to)
{
    vm_charge(lua, 2);
    lua_rawgeti(lua, 1, from);
    lua_rawseti(lua, 1, to);
}

static int table_length(lua_State *lua)
{
    luaL_checktype(lua, 1, LUA_TTABLE);
    readonly_check_writable(lua, 1);
    size_t length = lua_objlen(lua, 1);
    return (int)MIN(length, INT_MAX - 1);
}

static int table_insert(lua_State *lua)
{
    int end = table_length(lua) + 1;

    if (lua_gettop(lua) != 2 && lua_gettop(lua) != 3) {
        return luaL_error(lua, "wrong number of arguments to 'insert'");
    }
    int position = lua_gettop(lua) == 3 ? luaL_checkint(lua, 2) : end;
    for (int i = end; i > position; i--) {
        move_element(lua, i - 1, i);
    }
    lua_rawseti(lua, 1, position);
    return 0;
}

static int table_remove(lua_State *lua)
{
    int length = table_length(lua);
    int position = luaL_optint(lua, 2, length);

    if (position < 1 || position > length) {
        return 0;
    }
    lua_rawgeti(lua, 1, position);
    for (int i = position; i < length; i++) {
        move_element(lua, i + 1, i);
    }
    lua_pushnil(lua);
    lua_rawseti(lua, 1, length);
    return 1;
}

static int math_random(lua_State *lua)
{
    int count = lua_gettop(lua);
    double fraction = prng_double(vm_prng(lua));

    if (count > 2) {
        return luaL_error(lua, "wrong number of arguments");
    }
    if (count > 0) {
        double low = count == 2 ? luaL_checkint(lua, 1) : 1, high = luaL_checkint(lua, count);
        luaL_argcheck(lua, low <= high, count, "interval is empty");
        fraction = low + floor(fraction * (high - low + 1));
    }
    lua_pushnumber(lua, fraction);
    return 1;
}

static int math_randomseed(lua_State *lua)
{
    prng_init(vm_prng(lua), (uint64_t)luaL_checkinteger(lua, 1));
    return 0;
}

/* ---- Assembly ---- */

static void open_library(lua_State *lua, lua_CFunction open, const char *name)
{
    lua_pushcfunction(lua, open);
    lua_pushstring(lua, name);
    lua_call(lua, 1, 0);
}

static void set_function(lua_State *lua, const char *name, lua_CFunction function)
{
    lua_pushcfunction(lua, function);
    lua_setfield(lua, -2, name);
}

static void open_string(lua_State *lua)
{
    open_library(lua, luaopen_string, "string");
    lua_getglobal(lua, "string");
    lib_pattern_register(lua);
    set_function(lua, "rep", string_rep);
    guard(lua, "char", call_with_numbers);
    guard(lua, "format", string_format);

    /* getmetatable("") returns a read-only copy of the real metatable. */
    lua_pushliteral(lua, "");
    lua_getmetatable(lua, -1);
    lua_newtable(lua);
    lua_pushvalue(lua, -4);
    readonly_wrap(lua);
    lua_setfield(lua, -2, "__index");
    readonly_wrap(lua);
    lua_setfield(lua, -2, "__metatable");
    lua_pop(lua, 3);
}

static void open_table_math_bit(lua_State *lua)
{
    open_library(lua, luaopen_table, "table");
    lua_getglobal(lua, "table");
    set_function(lua, "concat", table_concat);
    set_function(lua, "insert", table_insert);
    set_function(lua, "remove", table_remove);
    guard(lua, "sort", table_with_callback);
    guard(lua, "foreach", table_with_callback);
    guard(lua, "foreachi", table_with_callback);

    open_library(lua, luaopen_math, "math");
    lua_getglobal(lua, "math");
    set_function(lua, "random", math_random);
    set_function(lua, "randomseed", math_randomseed);
    guard(lua, "max", call_with_numbers);
    guard(lua, "min", call_with_numbers);

    open_library(lua, lib_bit_open, "bit");
    lua_getglobal(lua, "bit");
    guard(lua, "band", call_with_numbers);
    guard(lua, "bor", call_with_numbers);
    guard(lua, "bxor", call_with_numbers);
    lua_pop(lua, 3);
}

void lib_standard_open(lua_State *lua)
{
    static const char *const ALLOWED[] = {
        "_VERSION", "assert", "collectgarbage", "error",    "gcinfo",   "getmetatable",
        "ipairs",   "select", "rawequal",       "tonumber", "tostring", "type",
        "xpcall",   "string", "coroutine",      "table",    "math",     "bit"};

    open_library(lua, luaopen_base, "");
    lua_getglobal(lua, "coroutine");
    guard(lua, "create", coroutine_new);
    guard(lua, "wrap", coroutine_new);
    lua_pop(lua, 1);
    open_string(lua);
    open_table_math_bit(lua);
    lua_newtable(lua);
    for (size_t i = 0; i < ARRAY_COUNT(ALLOWED); i++) {
        lua_getglobal(lua, ALLOWED[i]);
        lua_setfield(lua, -2, ALLOWED[i]);
    }
    readonly_register(lua);
    guard(lua, "collectgarbage", base_collectgarbage);
    set_function(lua, "unpack", base_unpack);
    set_function(lua, "load", base_load);
    set_function(lua, "loadstring", base_loadstring);
    set_function(lua, "pcall", base_pcall);
}

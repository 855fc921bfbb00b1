#include "redis/script/readonly.h"

#include "base/base.h"

#include <lauxlib.h>
#include <lua.h>

static int deny_write(lua_State *lua)
{
    return luaL_error(lua, "Attempt to modify a readonly table");
}

static int deny_read(lua_State *lua)
{
    if (!lua_isstring(lua, 2)) {
        return luaL_error(lua, "Second argument to luaProtectedTableError must be a string or "
                               "number");
    }
    return luaL_error(lua, "Script attempted to access nonexistent global variable '%s'",
                      lua_tostring(lua, 2));
}

/* Push a new proxy and its metatable. Scripts cannot reach deny_write, so it identifies proxies. */
static void push_proxy(lua_State *lua)
{
    lua_newtable(lua);
    lua_newtable(lua);
    lua_pushcfunction(lua, deny_write);
    lua_setfield(lua, -2, "__newindex");
    lua_pushvalue(lua, -1);
    lua_setmetatable(lua, -3);
}

void readonly_wrap(lua_State *lua)
{
    int contents = lua_gettop(lua);

    push_proxy(lua);
    lua_pushvalue(lua, contents);
    lua_setfield(lua, -2, "__index");
    /* getmetatable returns an empty table that is read-only too. */
    push_proxy(lua);
    lua_pushboolean(lua, false);
    lua_setfield(lua, -2, "__metatable");
    lua_newtable(lua);
    lua_setfield(lua, -2, "__index");
    lua_pop(lua, 1);
    lua_setfield(lua, -2, "__metatable");
    lua_pop(lua, 1);
    lua_replace(lua, contents);
}

void readonly_deny_missing(lua_State *lua)
{
    lua_newtable(lua);
    lua_pushcfunction(lua, deny_read);
    lua_setfield(lua, -2, "__index");
    lua_setmetatable(lua, -2);
}

static bool is_proxy(lua_State *lua, int index)
{
    if (!luaL_getmetafield(lua, index, "__newindex")) {
        return false;
    }
    bool found = lua_tocfunction(lua, -1) == deny_write;
    lua_pop(lua, 1);
    return found;
}

void readonly_check_writable(lua_State *lua, int index)
{
    if (is_proxy(lua, index)) {
        deny_write(lua);
    }
}

/* Check that argument 1 is a table, and replace a proxy by its contents. */
static void unwrap_argument(lua_State *lua)
{
    luaL_checktype(lua, 1, LUA_TTABLE);
    if (is_proxy(lua, 1)) {
        luaL_getmetafield(lua, 1, "__index");
        lua_replace(lua, 1);
    }
}

static int base_next(lua_State *lua)
{
    unwrap_argument(lua);
    lua_settop(lua, 2);
    if (lua_next(lua, 1)) {
        return 2;
    }
    lua_pushnil(lua);
    return 1;
}

static int base_pairs(lua_State *lua)
{
    luaL_checktype(lua, 1, LUA_TTABLE);
    lua_pushvalue(lua, lua_upvalueindex(1));
    lua_pushvalue(lua, 1);
    lua_pushnil(lua);
    return 3;
}

static int base_rawget(lua_State *lua)
{
    unwrap_argument(lua);
    luaL_checkany(lua, 2);
    lua_settop(lua, 2);
    lua_rawget(lua, 1);
    return 1;
}

static int base_rawset(lua_State *lua)
{
    luaL_checktype(lua, 1, LUA_TTABLE);
    luaL_checkany(lua, 3);
    readonly_check_writable(lua, 1);
    lua_settop(lua, 3);
    lua_rawset(lua, 1);
    return 1;
}

static int base_setmetatable(lua_State *lua)
{
    luaL_checktype(lua, 1, LUA_TTABLE);
    luaL_argcheck(lua, lua_isnil(lua, 2) || lua_istable(lua, 2), 2, "nil or table expected");
    readonly_check_writable(lua, 1);
    if (luaL_getmetafield(lua, 1, "__metatable")) {
        return luaL_error(lua, "cannot change a protected metatable");
    }
    lua_settop(lua, 2);
    lua_setmetatable(lua, 1);
    return 1;
}

void readonly_register(lua_State *lua)
{
    static const luaL_Reg FUNCTIONS[] = {{"next", base_next},
                                         {"rawget", base_rawget},
                                         {"rawset", base_rawset},
                                         {"setmetatable", base_setmetatable},
                                         {NULL, NULL}};

    luaL_register(lua, NULL, FUNCTIONS);
    lua_getfield(lua, -1, "next");
    lua_pushcclosure(lua, base_pairs, 1);
    lua_setfield(lua, -2, "pairs");
}

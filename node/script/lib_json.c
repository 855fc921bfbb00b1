#include "node/script/lib_json.h"

#include "node/script/vm.h"

#include <lauxlib.h>
#include <lua.h>

#include <lua-cjson.h>

enum {
    VALUES_MAX = 100 * 1000,
    TEXT_SIZE_MAX = 16 << 20,
    DEPTH_MAX = 1000,            /* The default of the library, and the largest allowed setting. */
    SPARSE_SETTING_MAX = 16,     /* The largest ratio and safe size of encode_sparse_array. */
    BUFFER_KEEP_MAX = 256 << 10, /* The library keeps the buffer of its largest document. */
};

struct measure {
    size_t values_count, text_size;
};

static void check_measure(lua_State *lua, const struct measure *measure)
{
    if (measure->values_count > VALUES_MAX || measure->text_size > TEXT_SIZE_MAX) {
        luaL_error(lua, "a JSON document may have at most %d values and %d bytes of text",
                   VALUES_MAX, TEXT_SIZE_MAX);
    }
}

/* Add the value at `index` as the encoder will see it: a shared table counts each time. Return
 * false at excessive nesting, where the encoder stops too. */
static bool measure_value(lua_State *lua, int index, unsigned depth, struct measure *measure)
{
    size_t items_count = 0;
    lua_Number index_max = 0;

    vm_charge(lua, 4);
    measure->values_count++;
    measure->text_size += lua_type(lua, index) == LUA_TSTRING ? lua_objlen(lua, index) : 0;
    check_measure(lua, measure);
    if (!lua_istable(lua, index)) {
        return true;
    }
    if (depth > DEPTH_MAX) {
        return false;
    }
    luaL_checkstack(lua, 3, "too many nested tables");
    int key = lua_gettop(lua) + 1;
    for (lua_pushnil(lua); lua_next(lua, index); lua_pop(lua, 1)) {
        items_count++;
        if (lua_type(lua, key) == LUA_TNUMBER) {
            index_max = MAX(index_max, lua_tonumber(lua, key));
        } else if (lua_type(lua, key) == LUA_TSTRING) {
            measure->text_size += lua_objlen(lua, key);
        }
        if (!measure_value(lua, key + 1, depth + 1, measure)) {
            lua_pop(lua, 2);
            return false;
        }
    }
    /* The gaps of a sparse array become nulls. */
    if (index_max > (lua_Number)items_count &&
        index_max <= (lua_Number)(items_count * SPARSE_SETTING_MAX)) {
        measure->values_count += (size_t)index_max - items_count;
    }
    return true;
}

/* Call upvalue 1 with the arguments. An error gets the position of the calling script. */
static int call_library(lua_State *lua)
{
    lua_pushvalue(lua, lua_upvalueindex(1));
    lua_insert(lua, 1);
    if (vm_pcall_uninterrupted(lua, lua_gettop(lua) - 1, LUA_MULTRET) != 0) {
        return luaL_error(lua, "%s", lua_tostring(lua, -1));
    }
    return lua_gettop(lua);
}

static int json_encode(lua_State *lua)
{
    struct measure measure = {0};

    luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
    if (!measure_value(lua, 1, 1, &measure)) {
        return luaL_error(lua, "Cannot serialise, excessive nesting (%d)", DEPTH_MAX + 1);
    }
    check_measure(lua, &measure);
    if (measure.text_size + 8 * measure.values_count > BUFFER_KEEP_MAX) {
        vm_taint(lua);
    }
    return call_library(lua);
}

static int json_decode(lua_State *lua)
{
    luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
    struct bytes text = vm_check_bytes(lua, 1);
    struct measure measure = {.text_size = text.size};
    bool quoted = false;

    check_measure(lua, &measure);
    for (size_t i = 0; i < text.size; i++) {
        uint8_t c = text.data[i];
        i += quoted && c == '\\';
        quoted ^= c == '"';
        measure.values_count += !quoted && (c == ',' || c == '[' || c == '{');
    }
    vm_charge(lua, text.size);
    check_measure(lua, &measure);
    return call_library(lua);
}

/* Read or change a setting. Upvalue 2 is the largest number that is allowed as an argument. */
static int json_setting(lua_State *lua)
{
    lua_Number number_max = lua_tonumber(lua, lua_upvalueindex(2));

    for (int i = 1; i <= lua_gettop(lua); i++) {
        lua_Number number = lua_isnumber(lua, i) ? lua_tonumber(lua, i) : 1;
        if (!(number >= 1 && number <= number_max)) {
            luaL_argerror(lua, i,
                          lua_pushfstring(lua, "expected integer between 1 and %f", number_max));
        }
        vm_taint(lua);
    }
    return call_library(lua);
}

void lib_json_open(lua_State *lua)
{
    static const struct {
        const char *name;
        lua_CFunction function;
        int number_max;
    } FUNCTIONS[] = {
        {"encode", json_encode, 0},
        {"decode", json_decode, 0},
        {"encode_sparse_array", json_setting, SPARSE_SETTING_MAX},
        {"encode_max_depth", json_setting, DEPTH_MAX},
        {"decode_max_depth", json_setting, DEPTH_MAX},
        {"encode_number_precision", json_setting, 14},
        {"encode_keep_buffer", json_setting, 1},
        {"encode_invalid_numbers", json_setting, 1},
        {"decode_invalid_numbers", json_setting, 1},
    };
    static const char *const CONSTANTS[] = {"null", "_NAME", "_VERSION"};

    lua_newtable(lua);
    lua_pushcfunction(lua, luaopen_cjson);
    ASSERT(vm_pcall_uninterrupted(lua, 0, 1) == 0);
    for (size_t i = 0; i < ARRAY_COUNT(FUNCTIONS); i++) {
        lua_getfield(lua, -1, FUNCTIONS[i].name);
        lua_pushinteger(lua, FUNCTIONS[i].number_max);
        lua_pushcclosure(lua, FUNCTIONS[i].function, 2);
        lua_setfield(lua, -3, FUNCTIONS[i].name);
    }
    for (size_t i = 0; i < ARRAY_COUNT(CONSTANTS); i++) {
        lua_getfield(lua, -1, CONSTANTS[i]);
        lua_setfield(lua, -3, CONSTANTS[i]);
    }
    lua_pop(lua, 1);
}

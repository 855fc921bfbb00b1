#include "node/script/lib_msgpack.h"

#include "node/script/vm.h"

#include <float.h>
#include <lauxlib.h>
#include <lua.h>
#include <math.h>
#include <msgpack.h>

enum {
    PACK_NESTING_MAX = 16, /* Deeper tables become nil, which also ends cycles. */
    UNPACK_NESTING_MAX = 1000,
};

/* ---- Encoding ---- */

static int append(void *lua, const char *data, size_t size)
{
    memcpy(vm_scratch_reserve(lua, size), data, size);
    return 0;
}

static void encode_number(msgpack_packer *packer, lua_Number number)
{
    if (number >= -0x1p63 && number < 0x1p63 && number == floor(number)) {
        msgpack_pack_int64(packer, (int64_t)number);
    } else if (isinf(number) || (fabs(number) <= FLT_MAX && (float)number == number)) {
        msgpack_pack_float(packer, (float)number);
    } else {
        msgpack_pack_double(packer, number);
    }
}

/* Count the entries of a table, and return true if its keys are exactly 1 to `*count`. */
static bool is_sequence(lua_State *lua, int table, size_t *count)
{
    lua_Number key_max = 0;
    bool indexes_only = true;

    *count = 0;
    for (lua_pushnil(lua); lua_next(lua, table); lua_pop(lua, 1)) {
        lua_Number key = lua_type(lua, -2) == LUA_TNUMBER ? lua_tonumber(lua, -2) : 0;
        indexes_only = indexes_only && key >= 1 && key == floor(key);
        key_max = MAX(key_max, key);
        ++*count;
        vm_charge(lua, 4);
    }
    return indexes_only && key_max == (lua_Number)*count;
}

static void encode(lua_State *lua, msgpack_packer *packer, int index, unsigned depth);

/* The collector can remove entries of a weak table only during an allocation, and encoding makes
 * none, because the caller has reserved the Lua stack. The count therefore stays correct. */
static void encode_table(lua_State *lua, msgpack_packer *packer, int table, unsigned depth)
{
    int top = lua_gettop(lua);
    size_t count;

    if (is_sequence(lua, table, &count)) {
        msgpack_pack_array(packer, count);
        for (size_t i = 1; i <= count; i++) {
            lua_rawgeti(lua, table, (int)i);
            encode(lua, packer, top + 1, depth);
            lua_pop(lua, 1);
        }
        return;
    }
    msgpack_pack_map(packer, count);
    for (lua_pushnil(lua); lua_next(lua, table); lua_pop(lua, 1)) {
        encode(lua, packer, top + 1, depth);
        encode(lua, packer, top + 2, depth);
    }
}

static void encode(lua_State *lua, msgpack_packer *packer, int index, unsigned depth)
{
    int type = lua_type(lua, index);

    if (type == LUA_TSTRING) {
        struct bytes text = vm_check_bytes(lua, index);
        msgpack_pack_str_with_body(packer, text.data, text.size);
    } else if (type == LUA_TNUMBER) {
        encode_number(packer, lua_tonumber(lua, index));
    } else if (type == LUA_TBOOLEAN) {
        (lua_toboolean(lua, index) ? msgpack_pack_true : msgpack_pack_false)(packer);
    } else if (type == LUA_TTABLE && depth < PACK_NESTING_MAX) {
        encode_table(lua, packer, index, depth + 1);
    } else {
        msgpack_pack_nil(packer);
    }
}

static int cmsgpack_pack(lua_State *lua)
{
    int count = lua_gettop(lua);
    msgpack_packer packer;

    luaL_argcheck(lua, count > 0, 0, "MessagePack pack needs input.");
    luaL_checkstack(lua, 2 * PACK_NESTING_MAX + 2, "too many arguments");
    struct buf *out = vm_scratch(lua);
    msgpack_packer_init(&packer, lua, append);
    for (int i = 1; i <= count; i++) {
        encode(lua, &packer, i, 0);
    }
    vm_push_bytes(lua, buf_bytes(out));
    return 1;
}

/* ---- Decoding ---- */

static struct bytes take(lua_State *lua, struct reader *in, uint64_t size)
{
    if (size > reader_left(in)) {
        luaL_error(lua, "Missing bytes in input.");
    }
    return reader_bytes(in, (size_t)size);
}

static uint64_t take_unsigned(lua_State *lua, struct reader *in, unsigned size)
{
    struct bytes digits = take(lua, in, size);
    uint64_t value = 0;

    for (size_t i = 0; i < digits.size; i++) {
        value = value << 8 | digits.data[i];
    }
    return value;
}

static lua_Number take_number(lua_State *lua, struct reader *in, uint8_t tag)
{
    unsigned size = 1U << (tag & 3), unused = 64 - 8 * size;
    union {
        uint64_t bits;
        double real;
    } wide = {take_unsigned(lua, in, size)};
    union {
        uint32_t bits;
        float real;
    } narrow = {(uint32_t)wide.bits};

    if (tag <= 0xcb) {
        return tag == 0xca ? narrow.real : wide.real;
    }
    return tag <= 0xcf ? (lua_Number)wide.bits
                       : (lua_Number)((int64_t)(wide.bits << unused) >> unused);
}

static void decode(lua_State *lua, struct reader *in, unsigned depth);

static void decode_table(lua_State *lua, struct reader *in, bool is_map, uint64_t count,
                         unsigned depth)
{
    if (depth == UNPACK_NESTING_MAX) {
        luaL_error(lua, "Input is nested too deeply.");
    }
    lua_newtable(lua);
    for (uint64_t i = 1; i <= count; i++) {
        if (is_map) {
            decode(lua, in, depth + 1);
        } else {
            lua_pushnumber(lua, (lua_Number)i);
        }
        decode(lua, in, depth + 1);
        lua_rawset(lua, -3);
    }
}

/* Push the next value. Binary strings become strings, and extension types are refused. */
static void decode(lua_State *lua, struct reader *in, unsigned depth)
{
    uint8_t tag = (uint8_t)take_unsigned(lua, in, 1);

    vm_charge(lua, 4);
    luaL_checkstack(lua, 3, "too many return values at once; use unpack_one or unpack_limit");
    if (tag <= 0x7f || tag >= 0xe0) {
        lua_pushinteger(lua, (int8_t)tag);
    } else if (tag <= 0x9f) {
        decode_table(lua, in, tag <= 0x8f, tag & 0x0f, depth);
    } else if (tag <= 0xbf) {
        vm_push_bytes(lua, take(lua, in, tag & 0x1f));
    } else if (tag == 0xc0) {
        lua_pushnil(lua);
    } else if (tag == 0xc2 || tag == 0xc3) {
        lua_pushboolean(lua, tag == 0xc3);
    } else if (tag >= 0xc4 && tag <= 0xc6) {
        vm_push_bytes(lua, take(lua, in, take_unsigned(lua, in, 1U << (tag - 0xc4))));
    } else if (tag >= 0xca && tag <= 0xd3) {
        lua_pushnumber(lua, take_number(lua, in, tag));
    } else if (tag >= 0xd9 && tag <= 0xdb) {
        vm_push_bytes(lua, take(lua, in, take_unsigned(lua, in, 1U << (tag - 0xd9))));
    } else if (tag >= 0xdc) {
        decode_table(lua, in, tag >= 0xde, take_unsigned(lua, in, 2U << (tag & 1)), depth);
    } else {
        luaL_error(lua, "Bad data format in input.");
    }
}

static int cmsgpack_unpack(lua_State *lua)
{
    struct reader in = reader_of(vm_check_bytes(lua, 1));
    int count = 0;

    for (; reader_left(&in) > 0; count++) {
        decode(lua, &in, 0);
    }
    return count;
}

/* Return the offset of the next value, or -1 at the end, and then at most `limit` values. */
static int unpack_from(lua_State *lua, int limit, int offset)
{
    struct bytes input = vm_check_bytes(lua, 1);
    struct reader in = reader_of(input);
    int count = 0;

    if (offset < 0 || limit < 0) {
        return luaL_error(lua, "Invalid request to unpack with offset of %d and limit of %d.",
                          offset, limit);
    }
    if ((size_t)offset > input.size) {
        return luaL_error(lua, "Start offset %d greater than input length %d.", offset,
                          (int)input.size);
    }
    if (limit == 0 && offset == 0) {
        return cmsgpack_unpack(lua);
    }
    take(lua, &in, (uint64_t)offset);
    for (; count < limit && reader_left(&in) > 0; count++) {
        decode(lua, &in, 0);
    }
    lua_pushinteger(lua, reader_left(&in) == 0 ? -1 : in.at - input.data);
    lua_insert(lua, -count - 1);
    return count + 1;
}

static int cmsgpack_unpack_one(lua_State *lua)
{
    return unpack_from(lua, 1, luaL_optint(lua, 2, 0));
}

static int cmsgpack_unpack_limit(lua_State *lua)
{
    int limit = luaL_checkint(lua, 2);

    return unpack_from(lua, limit, luaL_optint(lua, 3, 0));
}

void lib_msgpack_open(lua_State *lua)
{
    static const luaL_Reg FUNCTIONS[] = {{"pack", cmsgpack_pack},
                                         {"unpack", cmsgpack_unpack},
                                         {"unpack_one", cmsgpack_unpack_one},
                                         {"unpack_limit", cmsgpack_unpack_limit},
                                         {NULL, NULL}};

    lua_newtable(lua);
    luaL_register(lua, NULL, FUNCTIONS);
}

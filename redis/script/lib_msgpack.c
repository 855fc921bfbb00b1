#include "redis/script/lib_msgpack.h"

#include "redis/script/intern.h"
#include "redis/script/vm.h"

#include <float.h>
#include <lauxlib.h>
#include <limits.h>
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

    vm_charge(lua, 1);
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

/* The start of an encoded value. Binary strings count as strings, and extension types are invalid.
 */
struct header {
    enum { KIND_SCALAR, KIND_STRING, KIND_ARRAY, KIND_MAP, KIND_INVALID } kind;
    uint8_t tag;
    uint64_t
        size; /* The elements of an array, the pairs of a map, or else the bytes that follow. */
};

struct decoder {
    lua_State *lua;
    struct reader in;
    uint64_t limit; /* The number of values to decode. */
    struct intern strings;
};

static uint64_t read_unsigned(struct reader *in, unsigned size)
{
    struct bytes digits = reader_bytes(in, size);
    uint64_t value = 0;

    for (size_t i = 0; i < digits.size; i++) {
        value = value << 8 | digits.data[i];
    }
    return value;
}

static struct header read_header(struct reader *in)
{
    uint8_t tag = reader_u8(in);

    if (tag <= 0x7f || tag >= 0xe0 || tag == 0xc0 || tag == 0xc2 || tag == 0xc3) {
        return (struct header){KIND_SCALAR, tag, 0};
    } else if (tag <= 0x9f) {
        return (struct header){tag <= 0x8f ? KIND_MAP : KIND_ARRAY, tag, tag & 0x0f};
    } else if (tag <= 0xbf) {
        return (struct header){KIND_STRING, tag, tag & 0x1f};
    } else if (tag >= 0xc4 && tag <= 0xc6) {
        return (struct header){KIND_STRING, tag, read_unsigned(in, 1U << (tag - 0xc4))};
    } else if (tag >= 0xca && tag <= 0xd3) {
        return (struct header){KIND_SCALAR, tag, 1U << (tag & 3)};
    } else if (tag >= 0xd9 && tag <= 0xdb) {
        return (struct header){KIND_STRING, tag, read_unsigned(in, 1U << (tag - 0xd9))};
    } else if (tag >= 0xdc) {
        return (struct header){tag >= 0xde ? KIND_MAP : KIND_ARRAY, tag,
                               read_unsigned(in, 2U << (tag & 1))};
    }
    return (struct header){KIND_INVALID, tag, 0};
}

static lua_Number number_of(uint8_t tag, struct bytes body)
{
    struct reader in = reader_of(body);
    size_t unused = 64 - 8 * body.size;
    union {
        uint64_t bits;
        double real;
    } wide = {read_unsigned(&in, (unsigned)body.size)};
    union {
        uint32_t bits;
        float real;
    } narrow = {(uint32_t)wide.bits};

    if (body.size == 0) {
        return (int8_t)tag;
    }
    if (tag <= 0xcb) {
        return tag == 0xca ? narrow.real : wide.real;
    }
    return tag <= 0xcf ? (lua_Number)wide.bits
                       : (lua_Number)((int64_t)(wide.bits << unused) >> unused);
}

static void scan_strings(struct intern *strings, void *input)
{
    const struct decoder *decoder = input;
    struct reader in = decoder->in;

    for (uint64_t left = decoder->limit; left > 0 && !in.failed; left--) {
        struct header header = read_header(&in);
        bool is_table = header.kind == KIND_ARRAY || header.kind == KIND_MAP;
        left += is_table ? header.size << (header.kind == KIND_MAP) : 0;
        intern_note(strings, reader_bytes(&in, is_table ? 0 : header.size));
    }
}

static void decode(struct decoder *decoder, unsigned depth);

static void decode_table(struct decoder *decoder, struct header header, unsigned depth)
{
    lua_State *lua = decoder->lua;

    if (depth == UNPACK_NESTING_MAX) {
        luaL_error(lua, "Input is nested too deeply.");
    }
    lua_newtable(lua);
    for (uint64_t i = 1; i <= header.size; i++) {
        if (header.kind == KIND_MAP) {
            decode(decoder, depth + 1);
        } else {
            lua_pushnumber(lua, (lua_Number)i);
        }
        decode(decoder, depth + 1);
        lua_rawset(lua, -3);
    }
}

/* Push the next value. */
static void decode(struct decoder *decoder, unsigned depth)
{
    lua_State *lua = decoder->lua;
    struct header header = read_header(&decoder->in);
    bool is_table = header.kind == KIND_ARRAY || header.kind == KIND_MAP;
    struct bytes body = reader_bytes(&decoder->in, is_table ? 0 : header.size);

    vm_charge(lua, 4);
    luaL_checkstack(lua, 3, "too many return values at once; use unpack_one or unpack_limit");
    if (decoder->in.failed) {
        luaL_error(lua, "Missing bytes in input.");
    } else if (header.kind == KIND_INVALID) {
        luaL_error(lua, "Bad data format in input.");
    } else if (is_table) {
        decode_table(decoder, header, depth);
    } else if (header.kind == KIND_STRING) {
        intern_push(&decoder->strings, body);
    } else if (header.tag == 0xc0) {
        lua_pushnil(lua);
    } else if (header.tag == 0xc2 || header.tag == 0xc3) {
        lua_pushboolean(lua, header.tag == 0xc3);
    } else {
        lua_pushnumber(lua, number_of(header.tag, body));
    }
}

/* Push at most `limit` values of `*input`, and remove their bytes. Return their number. */
static int decode_values(lua_State *lua, struct bytes *input, int limit)
{
    struct decoder decoder = {.lua = lua, .in = reader_of(*input), .limit = (uint64_t)limit};
    int count = 0;

    intern_prepare(&decoder.strings, lua, input->size, scan_strings, &decoder);
    for (; count < limit && reader_left(&decoder.in) > 0; count++) {
        decode(&decoder, 0);
    }
    *input = (struct bytes){decoder.in.at, reader_left(&decoder.in)};
    return count;
}

static int cmsgpack_unpack(lua_State *lua)
{
    struct bytes input = vm_check_bytes(lua, 1);

    return decode_values(lua, &input, INT_MAX);
}

/* Return the offset of the next value, or -1 at the end, and then at most `limit` values. */
static int unpack_from(lua_State *lua, int limit, int offset)
{
    struct bytes input = vm_check_bytes(lua, 1);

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
    struct bytes rest = {input.data + offset, input.size - (size_t)offset};
    int count = decode_values(lua, &rest, limit);
    lua_pushinteger(lua, rest.size == 0 ? -1 : rest.data - input.data);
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

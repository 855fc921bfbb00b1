#include "redis/script/lib_struct.h"

#include "redis/script/vm.h"

#include <ctype.h>
#include <lauxlib.h>
#include <limits.h>
#include <lua.h>

enum { INTEGER_SIZE_MAX = 32, ALIGNMENT_DEFAULT = 8 };

/* A cursor over a format string. */
struct format {
    lua_State *lua;
    const char *at;
    bool big_endian;
    size_t alignment;
};

struct field {
    char option;
    size_t size;    /* 0 for s and c0. */
    size_t padding; /* Bytes before the field. */
};

union real {
    uint64_t bits;
    double wide;
    float narrow;
};

static struct format format_of(lua_State *lua)
{
    return (struct format){.lua = lua, .at = luaL_checkstring(lua, 1), .alignment = 1};
}

static size_t read_count(struct format *format, size_t absent)
{
    size_t count = 0;

    if (!isdigit((uint8_t)*format->at)) {
        return absent;
    }
    while (isdigit((uint8_t)*format->at)) {
        count = count * 10 + (size_t)(*format->at++ - '0');
        if (count > INT_MAX) {
            luaL_error(format->lua, "integral size overflow");
        }
    }
    return count;
}

static size_t read_size(struct format *format, char option)
{
    static const char FIXED[] = "sxbBhHflLTd";
    static const uint8_t SIZES[] = {0, 1, 1, 1, 2, 2, 4, 8, 8, 8, 8};
    const char *fixed = strchr(FIXED, option);

    if (fixed != NULL) {
        return SIZES[fixed - FIXED];
    }
    if (option == 'c') {
        return read_count(format, 1);
    }
    if (option != 'i' && option != 'I') {
        luaL_argerror(format->lua, 1,
                      lua_pushfstring(format->lua, "invalid format option '%c'", option));
    }
    size_t size = read_count(format, 4);
    if (size > INTEGER_SIZE_MAX) {
        luaL_error(format->lua, "integral size %d is larger than limit of %d", (int)size,
                   INTEGER_SIZE_MAX);
    }
    return size;
}

/* Read the next field of a record that has `offset` bytes so far. Return false at the end. */
static bool next_field(struct format *format, size_t offset, struct field *field)
{
    while (*format->at != '\0') {
        char option = *format->at++;
        vm_charge(format->lua, 4);
        if (option == '<' || option == '>') {
            format->big_endian = option == '>';
        } else if (option == '!') {
            size_t alignment = read_count(format, ALIGNMENT_DEFAULT);
            if (alignment == 0 || (alignment & (alignment - 1)) != 0) {
                luaL_error(format->lua, "alignment %d is not a power of 2", (int)alignment);
            }
            format->alignment = alignment;
        } else if (option != ' ') {
            size_t size = read_size(format, option);
            size_t unit = size == 0 || option == 'c' ? 1 : MIN(size, format->alignment);
            *field = (struct field){option, size, (unit - (offset & (unit - 1))) & (unit - 1)};
            return true;
        }
    }
    return false;
}

/* Return the position of the byte of a number that has weight 256^`weight`. */
static size_t byte_index(const struct format *format, size_t size, size_t weight)
{
    return format->big_endian ? size - 1 - weight : weight;
}

static void pack_number(const struct format *format, struct field field, lua_Number number)
{
    union real real = {0};
    uint8_t *to = vm_scratch_reserve(format->lua, field.size);

    if (field.option == 'f') {
        real.narrow = (float)number;
    } else if (field.option == 'd') {
        real.wide = number;
    } else if (number >= 0 && number < 0x1p64) {
        real.bits = (uint64_t)number;
    } else if (number < 0) {
        real.bits = (uint64_t)(int64_t)MAX(number, -0x1p63);
    }
    for (size_t i = 0; i < field.size; i++) {
        uint8_t extension = number <= -1 ? 0xff : 0;
        to[byte_index(format, field.size, i)] = (uint8_t)(i < 8 ? real.bits >> 8 * i : extension);
    }
}

static int struct_pack(lua_State *lua)
{
    struct format format = format_of(lua);
    struct buf *out = vm_scratch(lua);
    struct field field;
    int argument = 2;

    while (next_field(&format, out->size, &field)) {
        size_t zeros = field.padding + (field.option == 'x');
        memset(vm_scratch_reserve(lua, zeros), 0, zeros);
        if (field.option == 'c' || field.option == 's') {
            struct bytes text = vm_check_bytes(lua, argument++);
            luaL_argcheck(lua, text.size >= field.size, argument, "string too short");
            size_t size = field.size > 0 ? field.size : text.size + (field.option == 's');
            memcpy(vm_scratch_reserve(lua, size), text.data, size);
        } else if (field.option != 'x') {
            pack_number(&format, field, luaL_checknumber(lua, argument++));
        }
    }
    vm_push_bytes(lua, buf_bytes(out));
    return 1;
}

static lua_Number unpack_number(const struct format *format, struct field field,
                                const uint8_t *from)
{
    size_t size = MIN(field.size, 8);
    union real real = {0};

    for (size_t i = 0; i < size; i++) {
        real.bits |= (uint64_t)from[byte_index(format, field.size, i)] << 8 * i;
    }
    if (field.option == 'f' || field.option == 'd') {
        return field.option == 'f' ? real.narrow : real.wide;
    }
    if (isupper(field.option) || size == 0) {
        return (lua_Number)real.bits;
    }
    return (lua_Number)((int64_t)(real.bits << (64 - 8 * size)) >> (64 - 8 * size));
}

/* Pop the size of a c0 field, which is the preceding result. */
static size_t pop_size(lua_State *lua, int results_count)
{
    if (results_count == 0 || !lua_isnumber(lua, -1)) {
        luaL_error(lua, "format 'c0' needs a previous size");
    }
    lua_Number size = lua_tonumber(lua, -1);
    lua_pop(lua, 1);
    return size >= 0 && size <= INT_MAX ? (size_t)size : INT_MAX;
}

static int struct_unpack(lua_State *lua)
{
    struct format format = format_of(lua);
    struct bytes data = vm_check_bytes(lua, 2);
    lua_Integer position = luaL_optinteger(lua, 3, 1);
    struct field field;

    luaL_argcheck(lua, position >= 1, 3, "offset must be 1 or greater");
    lua_settop(lua, 2);
    size_t offset = (size_t)position - 1;
    while (next_field(&format, offset, &field)) {
        luaL_checkstack(lua, 2, "too many results");
        offset += field.padding;
        if (field.option == 'c' && field.size == 0) {
            field.size = pop_size(lua, lua_gettop(lua) - 2);
        }
        luaL_argcheck(lua, offset <= data.size && field.size <= data.size - offset, 2,
                      "data string too short");
        const uint8_t *from = data.data + offset;
        if (field.option == 's') {
            field.size = strlen((const char *)from) + 1;
            if (field.size > data.size - offset) {
                return luaL_error(lua, "unfinished string in data");
            }
            vm_push_bytes(lua, (struct bytes){from, field.size - 1});
        } else if (field.option == 'c') {
            vm_push_bytes(lua, (struct bytes){from, field.size});
        } else if (field.option != 'x') {
            lua_pushnumber(lua, unpack_number(&format, field, from));
        }
        offset += field.size;
    }
    lua_pushinteger(lua, (lua_Integer)offset + 1);
    return lua_gettop(lua) - 2;
}

static int struct_size(lua_State *lua)
{
    struct format format = format_of(lua);
    struct field field;
    size_t size = 0;

    while (next_field(&format, size, &field)) {
        luaL_argcheck(lua, field.option != 's', 1, "option 's' has no fixed size");
        luaL_argcheck(lua, field.option != 'c' || field.size > 0, 1,
                      "option 'c0' has no fixed size");
        size += field.padding + field.size;
    }
    lua_pushinteger(lua, (lua_Integer)size);
    return 1;
}

void lib_struct_open(lua_State *lua)
{
    static const luaL_Reg FUNCTIONS[] = {
        {"pack", struct_pack}, {"unpack", struct_unpack}, {"size", struct_size}, {NULL, NULL}};

    lua_newtable(lua);
    luaL_register(lua, NULL, FUNCTIONS);
}

#include "redis/script/lib_bit.h"

#include <lauxlib.h>
#include <lua.h>
#include <math.h>
#include <stdint.h>
#include <stdio.h>

enum { WORD_BITS = 32, HEX_DIGITS = 8 };

/* The sum has no fraction, so its lowest bits are those of the rounded number. Beyond 2^51 they are
 * other bits, but the same ones as in Redis. */
static uint32_t check_word(lua_State *lua, int index)
{
    union {
        double number;
        uint64_t bits;
    } sum = {luaL_checknumber(lua, index) + 0x1.8p52};

    return (uint32_t)sum.bits;
}

static uint32_t check_shift(lua_State *lua)
{
    return check_word(lua, 2) % WORD_BITS;
}

static int push_word(lua_State *lua, uint32_t word)
{
    lua_pushnumber(lua, (int32_t)word);
    return 1;
}

static uint32_t rotate_left(uint32_t word, uint32_t count)
{
    return word << (count % WORD_BITS) | word >> (-count % WORD_BITS);
}

static int bit_tobit(lua_State *lua)
{
    return push_word(lua, check_word(lua, 1));
}

static int bit_bnot(lua_State *lua)
{
    return push_word(lua, ~check_word(lua, 1));
}

static int bit_band(lua_State *lua)
{
    uint32_t word = check_word(lua, 1);

    for (int i = lua_gettop(lua); i > 1; i--) {
        word &= check_word(lua, i);
    }
    return push_word(lua, word);
}

static int bit_bor(lua_State *lua)
{
    uint32_t word = check_word(lua, 1);

    for (int i = lua_gettop(lua); i > 1; i--) {
        word |= check_word(lua, i);
    }
    return push_word(lua, word);
}

static int bit_bxor(lua_State *lua)
{
    uint32_t word = check_word(lua, 1);

    for (int i = lua_gettop(lua); i > 1; i--) {
        word ^= check_word(lua, i);
    }
    return push_word(lua, word);
}

static int bit_lshift(lua_State *lua)
{
    uint32_t word = check_word(lua, 1);

    return push_word(lua, word << check_shift(lua));
}

static int bit_rshift(lua_State *lua)
{
    uint32_t word = check_word(lua, 1);

    return push_word(lua, word >> check_shift(lua));
}

static int bit_arshift(lua_State *lua)
{
    int32_t word = (int32_t)check_word(lua, 1);

    return push_word(lua, (uint32_t)(word >> check_shift(lua)));
}

static int bit_rol(lua_State *lua)
{
    uint32_t word = check_word(lua, 1);

    return push_word(lua, rotate_left(word, check_shift(lua)));
}

static int bit_ror(lua_State *lua)
{
    uint32_t word = check_word(lua, 1);

    return push_word(lua, rotate_left(word, WORD_BITS - check_shift(lua)));
}

static int bit_bswap(lua_State *lua)
{
    return push_word(lua, __builtin_bswap32(check_word(lua, 1)));
}

/* The second argument is the number of the lowest digits to return. If it is negative, they are in
 * upper case. */
static int bit_tohex(lua_State *lua)
{
    uint32_t word = check_word(lua, 1);
    double wanted = lua_isnone(lua, 2) ? HEX_DIGITS : luaL_checknumber(lua, 2);
    size_t count = fabs(wanted) < HEX_DIGITS ? (size_t)lrint(fabs(wanted)) : HEX_DIGITS;
    char digits[HEX_DIGITS + 1];

    (void)snprintf(digits, sizeof(digits), wanted >= 0 ? "%08x" : "%08X", word);
    lua_pushlstring(lua, digits + HEX_DIGITS - count, count);
    return 1;
}

int lib_bit_open(lua_State *lua)
{
    static const luaL_Reg FUNCTIONS[] = {{"tobit", bit_tobit},
                                         {"bnot", bit_bnot},
                                         {"band", bit_band},
                                         {"bor", bit_bor},
                                         {"bxor", bit_bxor},
                                         {"lshift", bit_lshift},
                                         {"rshift", bit_rshift},
                                         {"arshift", bit_arshift},
                                         {"rol", bit_rol},
                                         {"ror", bit_ror},
                                         {"bswap", bit_bswap},
                                         {"tohex", bit_tohex},
                                         {NULL, NULL}};

    luaL_register(lua, "bit", FUNCTIONS);
    return 1;
}

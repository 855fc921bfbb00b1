/* redis/script/lib_bit.h - the bit library: bitwise operations on 32-bit integers.
 *
 * It has the functions of Redis's Lua API reference. An argument is rounded to the nearest integer,
 * of which the low 32 bits are used. A result is signed, so bit.bnot(0) is -1.
 *
 * Redis embeds Lua BitOp for this, which only Debian has as a library that a program can link. */
#pragma once

struct lua_State;

/* Create the global table `bit`, as luaopen_math creates `math`. */
int lib_bit_open(struct lua_State *lua);

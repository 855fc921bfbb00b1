/* redis/script/lib_struct.h - the struct library: Lua values to and from C-like binary records.
 *
 * The format options are those of Redis's Lua API reference:
 *
 *     > <    big and little endian     ![n]   alignment            x      a padding byte
 *     b B    1-byte integer            h H    2-byte integer       l L T  8-byte integer
 *     i[n] I[n]  n-byte integer        f d    float and double     s      string ending in NUL
 *     c[n]   n bytes; c0 is a whole string, whose size unpack takes from the preceding number
 *
 * Upper-case integers are unsigned. */
#pragma once

struct lua_State;

/* Push the struct table, with pack, unpack and size. */
void lib_struct_open(struct lua_State *lua);

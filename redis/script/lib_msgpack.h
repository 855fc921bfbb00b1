/* redis/script/lib_msgpack.h - the cmsgpack library: Lua values to and from MessagePack.
 *
 * The interface is that of Redis's Lua API reference. msgpack-c writes the encoding. Its reader
 * allocates outside the Lua heap and cannot be suspended, so decoding follows the MessagePack
 * specification directly. */
#pragma once

struct lua_State;

/* Push the cmsgpack table, with pack, unpack, unpack_one and unpack_limit. */
void lib_msgpack_open(struct lua_State *lua);

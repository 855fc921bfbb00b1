/* redis/script/convert.h - conversions between RESP replies and Lua values.
 *
 * The rules are those of "Data type conversion" in Redis's Lua API reference. A reply type that Lua
 * lacks is a table with one field: ok, err, double, big_number, verbatim_string, map or set. */
#pragma once

#include "redis/resp/reply.h"

struct lua_State;

/* Push the value of one well-formed reply, which a command of this node has written. */
void convert_to_lua(struct lua_State *lua, struct bytes reply);
/* Append the value on top of the stack to `reply`, and pop it. Metatables are ignored. Booleans are
 * converted for a script that uses RESP version `script_resp`. Abort at the memory limit. */
void convert_to_reply(struct lua_State *lua, uint8_t script_resp, struct reply *reply);
/* Push a table with the string `text` in `field`. */
void convert_push_wrapped(struct lua_State *lua, const char *field, struct bytes text);
/* Push a field of the table at absolute index `table` and return true if the field has the Lua type
 * `type`. Otherwise push nothing. Metatables are ignored. */
bool convert_push_field(struct lua_State *lua, int table, const char *field, int type);

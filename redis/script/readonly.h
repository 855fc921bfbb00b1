/* redis/script/readonly.h - tables that scripts can read but not change.
 *
 * Scripts share an interpreter's globals and libraries, so no script may modify them. Lua 5.1 has
 * no read-only tables, so each of these tables is an empty proxy whose metatable leads to the
 * contents. The functions that bypass metatables are replaced by versions that know about proxies.
 */
#pragma once

struct lua_State;

/* Replace the table on top of the stack by a read-only proxy of that table. */
void readonly_wrap(struct lua_State *lua);
/* Make reading a missing field of the table on top of the stack an error, as for globals. */
void readonly_deny_missing(struct lua_State *lua);
/* Raise a Lua error if the value at `index` is a proxy. */
void readonly_check_writable(struct lua_State *lua, int index);
/* Set next, pairs, rawget, rawset and setmetatable in the table on top of the stack. */
void readonly_register(struct lua_State *lua);

/* redis/script/lib_standard.h - Lua's standard libraries and bit, made safe for untrusted scripts.
 *
 * Only functions on an allowlist remain. A function is replaced or guarded if it can load bytecode,
 * change state that other scripts share, loop for long without being charged, or overflow on an
 * extreme argument. */
#pragma once

struct lua_State;

/* Push a table of globals: the base functions, and the tables coroutine, string, table, math and
 * bit, which are still writable. The methods of strings are protected. */
void lib_standard_open(struct lua_State *lua);

/* redis/script/lib_pattern.h - string.find, match, gmatch and gsub, with their work charged.
 *
 * Lua's own matcher backtracks for exponential time and recurses without a limit, and no hook runs
 * meanwhile. This backtracking matcher implements section 5.4.1 of the Lua 5.1 manual, and can be
 * suspended and aborted like any other part of a script. */
#pragma once

struct lua_State;

/* Set the functions in the string library, which is on top of the stack. */
void lib_pattern_register(struct lua_State *lua);

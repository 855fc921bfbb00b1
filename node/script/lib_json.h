/* node/script/lib_json.h - the cjson library, with bounds on the work of one call.
 *
 * Lua CJSON allocates outside the Lua heap and ends the process if that fails, and it cannot be
 * suspended. Each document is therefore measured first, and refused if it is too large. */
#pragma once

struct lua_State;

/* Push the cjson table. */
void lib_json_open(struct lua_State *lua);

/* redis/script/lib_json.h - the cjson library: JSON (RFC 8259) as Redis 7.0 reads and writes it.
 *
 * The results, settings and error messages are those of Lua CJSON 2.1.0. That library itself holds
 * memory outside the Lua heap, so a call of it could not be abandoned. */
#pragma once

struct lua_State;

/* Push the cjson table. */
void lib_json_open(struct lua_State *lua);

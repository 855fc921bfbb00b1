/* redis/script/lib_redis.h - the table `redis`, through which scripts call commands.
 *
 * The interface is that of Redis's Lua API reference. Ringfort always replicates all writes of a
 * script, so redis.set_repl only checks its argument. */
#pragma once

struct lua_State;

/* Push the table for scripts and functions. */
void lib_redis_open(struct lua_State *lua);
/* Push the part of the table that a library may use while it is loaded: logging and the version. */
void lib_redis_open_basic(struct lua_State *lua);
/* Raise the Lua error {err = `text`}, where the text starts with its prefix. Does not return. */
int lib_redis_raise(struct lua_State *lua, const char *text);

/* redis/script/sandbox.h - the environment of scripts and functions, and how they are called.
 *
 * The globals and all libraries are read-only, and reading a global that does not exist is an
 * error. There is no os, io, package, debug, getfenv, setfenv or newproxy. All functions are for
 * tasks (scripts.h). */
#pragma once

#include "base/bytes.h"

/* Flags of a script's first line, or of redis.register_function. The numbers are stored. */
enum sandbox_flag {
    SANDBOX_NO_WRITES = 1 << 0,
    SANDBOX_ALLOW_OOM = 1 << 1,
    SANDBOX_NO_CLUSTER = 1 << 3,
    SANDBOX_FLAGS_COUNT = 5, /* The other flags concern states that a node is never in. */
};

enum { SANDBOX_SHEBANG_MAX = 1024 }; /* Bytes of a first line that starts with "#!". */

struct lua_State;

/* Return the bit of the flag `name`, or 0 if there is no such flag. */
unsigned sandbox_flag_of(struct bytes name);
/* Return the name of the flag with bit number `index`. */
const char *sandbox_flag_name(unsigned index);
/* Remove the first word from `*text`, and return that word, which is empty at the end. Words are
 * separated by any of `separators`. */
struct bytes sandbox_next_word(struct bytes *text, const char *separators);
/* Create the environment, unless the interpreter already has it. */
void sandbox_open(struct lua_State *lua);
/* Push the writable table behind the globals. */
void sandbox_push_globals(struct lua_State *lua);
/* Parse argument 2 of the command. Otherwise reply with an error, which is `not_a_number` if the
 * argument is no integer, and return false. */
bool sandbox_parse_keys_count(struct lua_State *lua, const char *not_a_number, uint32_t *count);
/* Apply the flags that a script or function has declared. If they forbid this call, reply with an
 * error and return false. The transaction fails with OUTCOME_DISK_FULL if the script has neither
 * no-writes nor allow-oom, and one of its `keys_count` keys lacks space above disk-reserve. */
bool sandbox_apply_flags(struct lua_State *lua, unsigned flags, uint32_t keys_count);
/* Call the function on top of the stack with the command's keys and arguments, and reply with its
 * result or its error. `name` identifies the script in errors. */
void sandbox_call(struct lua_State *lua, const char *name, uint32_t keys_count);
/* Return the text of the error on top of the stack, with its prefix. The stack owns the text. */
const char *sandbox_error_text(struct lua_State *lua);

/* redis/script/library.h - loads a library of functions into an interpreter.
 *
 * A library starts with the line "#!lua name=NAME". Its top-level code sees only a reduced `redis`
 * table, and calls redis.register_function. All functions are for tasks (scripts.h), and allocate
 * from the arena of the command. */
#pragma once

#include "redis/script/scripts.h"

enum {
    LIBRARY_FUNCTIONS_MAX = 1024,
    LIBRARY_TEXT_MAX = 1024 /* Bytes of a name or description. */
};

struct library_function {
    struct bytes name;
    struct bytes description; /* `data` is NULL if there is none. */
    uint8_t flags;            /* Bits of enum sandbox_flag. */
};

struct library {
    struct bytes name;
    char sha[SCRIPT_SHA_SIZE + 1]; /* Of the code. */
    struct bytes code;             /* Empty if the library was read from the catalog. */
    struct library_function *functions;
    uint32_t functions_count;
};

/* Set the name, SHA-1 and code of `*library`. If the first line of `code` is invalid, reply with an
 * error and return false. */
bool library_parse(struct lua_State *lua, struct bytes code, struct library *library);
/* Run the top-level code of a parsed library, and set its functions. Push a table from each
 * function's name to its callback. Otherwise reply with an error and return false. */
bool library_load(struct lua_State *lua, struct library *library);
/* Return true if `name` is that of the function, ignoring case. */
bool library_function_is_named(const struct library_function *function, struct bytes name);
/* Return the function `name`, ignoring case, or NULL. */
const struct library_function *library_find(struct lua_State *lua, const struct library *library,
                                            struct bytes name);

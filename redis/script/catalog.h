/* redis/script/catalog.h - the stored libraries of functions.
 *
 * The record library:SHA holds the code of a library. The record catalog: describes all libraries
 * in the order in which they were loaded. A string is a varint size and its bytes:
 *
 *     library:   name | SHA-1 as 40 digits | number of functions varint | functions
 *     function:  name | flags u8 | has a description u8 | description
 *
 * All functions are for tasks (scripts.h), and allocate from the arena of the command. Changes stay
 * in memory until catalog_save, so a command that fails writes nothing. */
#pragma once

#include "redis/script/library.h"

enum { CATALOG_LIBRARIES_MAX = 1024 };

struct catalog {
    struct library *libraries;
    uint32_t count, capacity;
};

/* Return true if the record with this name and database holds the code of a library. */
bool catalog_is_code_record(uint8_t database, struct bytes name);
/* Return true if this node has a copy of the catalog. This function is not for tasks. */
bool catalog_is_cached(struct scripts *scripts);
/* Read the catalog as part of the transaction. A damaged record ends the task. */
struct catalog catalog_read(struct lua_State *lua);
/* Return a part of the catalog that has the function `name`, if script_record_lookup finds it. That
 * may lack new libraries. While this node's copy has a lease, the cost does not depend on its size.
 */
struct catalog catalog_lookup(struct lua_State *lua, struct bytes name);
/* Find the code of a library with script_record_lookup. Return false if it is missing. */
bool catalog_lookup_code(struct lua_State *lua, const struct library *library, struct bytes *code);
/* Replace the stored catalog, store the code of new libraries, and delete that of removed ones. */
void catalog_save(struct lua_State *lua, const struct catalog *catalog);
/* Save a catalog to which catalog_add has added `library` in place of any other of that name. Write
 * nothing if the stored catalog has the same code. */
void catalog_save_replacement(struct lua_State *lua, const struct catalog *catalog,
                              const struct library *library);
/* Return the code of a stored library. It is empty if the transaction has read stale records. */
struct bytes catalog_code(struct lua_State *lua, const struct library *library);
/* Remove the library `name`. Return false if there is none. */
bool catalog_remove(struct catalog *catalog, struct bytes name);
/* Load the library in `code` and add it. With `replace`, it replaces a library of the same name.
 * Return the new entry. Otherwise reply with an error and return NULL; the catalog must then not be
 * saved. */
const struct library *catalog_add(struct lua_State *lua, struct catalog *catalog, struct bytes code,
                                  bool replace);
/* Return the function `name` and set `*library` to its library, or return NULL. */
const struct library_function *catalog_find(struct lua_State *lua, const struct catalog *catalog,
                                            struct bytes name, const struct library **library);
/* Return true if a client in cluster mode adds a library whose code is already in the catalog. Such
 * a client sends the library to every node, and all nodes share one catalog. */
bool catalog_is_repetition(struct lua_State *lua, const struct catalog *catalog,
                           const struct library *library);
/* Return the stored key of the record that every change of a library writes, in `arena`. */
struct bytes catalog_key(struct arena *arena);

/* redis/script/intern.h - creates many similar Lua strings in linear time.
 *
 * Lua 5.1 keeps every string in one hash table, and hashes at most 32 evenly spaced bytes. Long
 * strings that differ only in the other bytes, such as URLs with a number, share a chain. Each new
 * string is compared with its whole chain, so n such strings cost n^2 / 2 comparisons.
 *
 * Lua searches the chain first, then allocates the string, and then links it. This module creates
 * the next string of a chain from inside that allocation, so all searches are over before the chain
 * grows. The module removes duplicates itself, because Lua cannot see them at that point. */
#pragma once

#include "base/bytes.h"

struct intern_entry;
struct intern_group;
struct lua_State;

/* The similar strings of one input. The Lua stack owns all memory. The fields are private. */
struct intern {
    struct lua_State *lua;
    int anchor; /* The stack index of the table of created strings. */
    enum { INTERN_COUNTING, INTERN_GROUPING, INTERN_COLLECTING } pass;
    size_t long_count, similar_count;
    struct intern_group *groups; /* By the hash of the sampled bytes. */
    struct intern_entry *entries;
    uint32_t *slots; /* An open-addressing table of entry numbers, by the hash of all bytes. */
    size_t groups_count, slots_count;
    uint32_t entries_count;
    uint32_t next, depth; /* The entry to create next, and the number of pending allocations. */
};

/* Create the similar strings of an input of at most `input_size` bytes, and push one value that
 * keeps them alive. `scan` is called up to three times, and passes the same strings to intern_note
 * each time. It may omit strings, and must not raise an error. Their bytes must stay unchanged
 * until the last intern_push. The function may suspend or abort the task. */
void intern_prepare(struct intern *intern, struct lua_State *lua, size_t input_size,
                    void (*scan)(struct intern *intern, void *input), void *input);
/* Report one string of the input. Only for `scan`. */
void intern_note(struct intern *intern, struct bytes text);
/* Push `text` like vm_push_bytes. The value of intern_prepare must still be at its stack index. */
void intern_push(const struct intern *intern, struct bytes text);

/* base/prefix_filter.h - selects, from keys in ascending order, those that begin with one of a
 * list of prefixes.
 *
 *     list   (size varint | prefix)...      in ascending order
 *
 * An empty list selects every key. A list that is malformed or out of order selects fewer keys, and
 * is otherwise harmless. Pure. */
#pragma once

#include "base/bytes.h"

struct prefix_filter {
    bool selects_all;
    struct bytes prefix; /* The least prefix that can still match; empty if there is none. */
    struct reader rest;
};

enum prefix_match {
    PREFIX_MATCHES,
    PREFIX_IS_AHEAD, /* No key below the filter's `prefix` matches. */
    PREFIX_NONE_LEFT,
};

/* Append a non-empty prefix to a list. */
void prefix_list_put(struct buf *list, struct bytes prefix);
/* Return a filter that borrows `list`. */
struct prefix_filter prefix_filter_of(struct bytes list);
/* Test a key, which must not be below the previous one. */
enum prefix_match prefix_filter_test(struct prefix_filter *filter, struct bytes key);
/* Return true if `key` begins with `prefix`. */
bool prefix_matches(struct bytes prefix, struct bytes key);

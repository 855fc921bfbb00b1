/* base/glob.h - glob patterns of KEYS, SCAN, PSUBSCRIBE, CONFIG GET and ACL rules.
 *
 * The syntax is that of Redis: * ? [abc] [^a-z] \x. A class without its ] ends with the pattern,
 * and only the empty pattern matches the empty string.
 *
 * The matcher is the iterative wildcard algorithm that backtracks to the latest '*' only. Its worst
 * case is the product of the two sizes, and clients choose both, so callers supply a budget. One
 * step is one byte of the pattern examined. Pure. */
#pragma once

#include "base/bytes.h"

enum {
    GLOB_STEPS = 32 * 1024 * 1024, /* The budget of one command, or of one page of keys. */
    GLOB_NAME_PATTERN_MAX = 1024,  /* Pattern bytes per command for glob_match_name. */
};

enum glob_result {
    GLOB_MISMATCH,
    GLOB_MATCH,
    GLOB_OVER_BUDGET, /* The budget ran out before the result was known. */
};

/* Match `string` against `pattern` and subtract the steps taken, at least one, from `*budget`.
 * Return GLOB_OVER_BUDGET, with `*budget` set to 0, if the steps do not suffice. */
enum glob_result glob_match(struct bytes pattern, struct bytes string, uint64_t *budget);
/* Return the part of `pattern` before its first special character, but at most 64 KB. All matches
 * begin with it. */
struct bytes glob_literal_prefix(struct bytes pattern);
/* Match the name of a command or an option, ignoring ASCII case. Names are short, so there is no
 * budget; the caller limits the pattern to GLOB_NAME_PATTERN_MAX bytes. */
bool glob_match_name(struct bytes pattern, const char *name);

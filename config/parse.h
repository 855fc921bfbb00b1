/* config/parse.h - parsers and formatters for the values of options. Pure. */
#pragma once

#include "config/options.h"

/* Parse 1 to 18 decimal digits. Return false, and leave `out` unchanged, for anything else. */
MUST_CHECK bool parse_digits(const char *text, size_t size, uint64_t *out);
/* Parse a number of bytes like parse_digits, with an optional unit: kb, mb or gb. */
MUST_CHECK bool parse_size(const char *text, uint64_t *out);
/* Return whether `text` consists of 1 to 63 letters, digits and characters of `more`. */
bool parse_is_name(const char *text, const char *more);

/* Replace options->members by the list in `value`. Return OK, or ERR_INVALID with a message in
 * `error`; the members are undefined after an error. */
MUST_CHECK enum err parse_initial_members(struct options *options, const char *value,
                                          struct buf *error);
/* Return options->members in the syntax of initial-members, allocated in `arena`. */
const char *parse_format_members(const struct options *options, struct arena *arena);

/* Parse the letters of notify-keyspace-events into a mask of enum notify_class. Return false for an
 * unknown letter. */
MUST_CHECK bool parse_notify_events(const char *text, uint32_t *out);
/* Return the letters for a mask of enum notify_class in Redis's order, allocated in `arena`. */
const char *parse_format_notify_events(uint32_t events, struct arena *arena);

/* Parse a version such as 7.4.0 into a number with one byte for each of its three parts. Return
 * false if it is malformed or below 1.0.0. */
MUST_CHECK bool parse_version(const char *text, uint32_t *out);

/* Parse space-separated numbers from 0 to 100 and write their shortest form to `out`. Return false
 * if a number is invalid or the result needs more than `size` bytes. */
MUST_CHECK bool parse_percentiles(const char *text, char *out, size_t size);

/* Append `value` to an error message: quoted, cut after 80 characters, and with '?' for each
 * unprintable character. */
void parse_put_quoted(struct buf *error, const char *value);
/* Return the name closest to `word` by Levenshtein distance, or NULL if none is close enough to be
 * a typo. names(context, 0), names(context, 1), ... return the candidates and then NULL. */
const char *parse_suggest(const char *word,
                          const char *(*names)(const void *context, unsigned index),
                          const void *context);

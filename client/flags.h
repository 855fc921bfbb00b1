/* client/flags.h - the parser of command lines, which a table of flags drives.
 *
 * A flag takes its value as the next argument or after '='. A repeated flag keeps its last value.
 * Arguments that do not start with '-' are operands, and may stand between the flags. */
#pragma once

#include "base/base.h"

#include <stdarg.h>

/* One flag. Exactly one of the four pointers is set. It receives the value, and is left unchanged
 * if the flag is absent. A table of flags ends with a row without a name. */
struct flag {
    const char *name;
    bool *is_set;      /* The flag takes no value. */
    const char **text; /* Points into the arguments. */
    uint64_t *integer;
    double *decimal;
    double min, max;   /* The range of a number. */
    bool allows_empty; /* The text may be empty, or the integer omitted, which gives `max`. */
};

/* The command line of one subcommand. */
struct syntax {
    const char *subcommand;
    const struct flag *flags; /* May be NULL. */
    int operands_min, operands_max;
    const char *missing; /* The error message for too few operands. */
    /* The subcommand runs nodes. Unknown flags and their values are then left among the operands,
     * to be parsed as options, and only the first `operands_min` arguments are checked. */
    bool takes_node_options;
    bool takes_url; /* The subcommand hides the credentials of its operand. Others refuse them. */
    bool uses_all_hosts; /* target_parse need not choose among several hosts. */
};

/* Store the values of the flags in `syntax` and in `shared`, which may be NULL, and leave only the
 * operands in `arguments`, followed by NULL. Return false after printing an error for an unknown
 * flag, a missing or bad value, or a wrong number of operands. No error shows a password. */
MUST_CHECK bool flags_parse(const struct syntax *syntax, const struct flag *shared, int *count,
                            char **arguments);
/* Print "ringfort SUBCOMMAND: " and a line in printf's format to standard error. Return false. */
__attribute__((format(printf, 2, 3))) bool flags_refuse(const char *subcommand, const char *format,
                                                        ...);
PRINTF_LIKE(2, 0) void flags_vrefuse(const char *subcommand, const char *format, va_list arguments);

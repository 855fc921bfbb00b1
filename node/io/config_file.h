/* node/io/config_file.h - where options come from: a file, then the command line, then the host.
 *
 * Shell. The file is INI as inih reads it: `key = value`, `#` (or `;`) begins a comment line, " ;"
 * a comment behind a value, a line that begins with a blank goes on with the value before it. No
 * sections. A later key overrides an earlier one, the command line overrides the file. */
#pragma once

#include "node/config/options.h"

/* Read one file into `options`. Return OK; ERR_IO when it cannot be read; ERR_INVALID for the first
 * wrong line. `words` (1024 bytes are enough) then says "PATH:LINE: what is wrong". Keys before the
 * wrong line have been set. */
MUST_CHECK enum err config_file(struct options *options, const char *path, struct buf *words);
/* Read `--key value`, `--key=value` and `-c FILE`; files count as if they came first. Return OK, or
 * ERR_INVALID or ERR_IO with words. */
MUST_CHECK enum err config_arguments(struct options *options, int count, char **arguments,
                                     struct buf *words);
/* Fill in node-name from the host's name, read secret-file, check what keys decide together. Return
 * OK, ERR_INVALID or ERR_IO with words. */
MUST_CHECK enum err config_finish(struct options *options, struct buf *words);
/* Read requirepass-file, if it is set, into `requirepass`; config_finish includes this step. Return
 * OK, ERR_INVALID or ERR_IO with words. */
MUST_CHECK enum err config_password(struct options *options, struct buf *words);
/* Read a one-line password from `path`; `key` names the option in errors. Return OK; ERR_IO if the
 * file cannot be read; ERR_INVALID if it is empty, too long, open to other users or writable by its
 * group. `words` never contains the password. */
MUST_CHECK enum err config_password_file(const char *key, const char *path,
                                         char out[OPTIONS_TEXT_MAX], struct buf *words);
/* Erase the values of --requirepass from the process's command line, which `ps` shows. `arguments`
 * then points to copies in `arena`. */
void config_hide_passwords(int count, char **arguments, struct arena *arena);
/* Whether an argument has the form `--key` or `--key=value`. */
bool config_is_option(const char *argument);
/* Describe the unexpected argument `index` in `words`, without anything that can be a password. */
void config_put_unexpected(struct buf *words, char **arguments, int index);

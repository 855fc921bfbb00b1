/* node/io/config_file.h - reads a node's options from files, the environment and the command line.
 *
 * A file is UTF-8, and has lines of the form `key = value`, without sections. `#` or `;` begins a
 * comment at the start of a line or after white space, but not within the quotes around a value.
 * An indented line continues the previous value, unless it sets an option. A later key overrides
 * an earlier one. The environment overrides all files, and the command line overrides both.
 *
 * The variable of an option is RINGFORT_ and its name in capitals, with _ for - and the dot. An
 * empty variable counts as unset. Other variables with that prefix are no error, because the
 * subcommands have some, and Kubernetes defines more for a Service named ringfort.
 *
 * On failure, the functions append a message to `error`, which needs space for 1024 bytes. No
 * message contains a password. */
#pragma once

#include "config/options.h"

/* Apply one file to `options`. Return OK; ERR_IO if it cannot be read; or ERR_INVALID with
 * "PATH:LINE: message" for the first bad line, in which case the earlier lines have been
 * applied. */
MUST_CHECK enum err config_file_read(struct options *options, const char *path, struct buf *error);
/* Apply every `-c FILE`, then the environment, and then every `--key value` and `--key=value`.
 * Return OK, ERR_INVALID or ERR_IO. */
MUST_CHECK enum err config_file_read_arguments(struct options *options, int count, char **arguments,
                                               struct buf *error);
/* Append a line to `out` for each variable that is probably a misspelling of an option's. */
void config_file_put_misspelled_variables(struct buf *out);
/* Remove the variables of all options from the environment. */
void config_file_unset_variables(void);
/* Default node-name to the host name, read the files with passwords, secrets and users, and run
 * options_check(). Return OK, ERR_INVALID or ERR_IO. */
MUST_CHECK enum err config_file_finish(struct options *options, struct buf *error);
/* Return the content of the users-file that config_file_finish has last read, which may be empty.
 * It is valid until the next such call. */
struct bytes config_file_users(void);
/* Erase the values of --requirepass from the process's command line, which `ps` shows. `arguments`
 * then points to copies in `arena`. */
void config_file_hide_passwords(int count, char **arguments, struct arena *arena);
/* Return whether an argument has the form `--key` or `--key=value`. */
bool config_file_is_option(const char *argument);
/* Describe the unexpected argument `index` in `error`, omitting anything that may be a password. */
void config_file_put_unexpected(struct buf *error, char **arguments, int index);

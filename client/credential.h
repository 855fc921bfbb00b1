/* client/credential.h - reads passwords and secrets from files and from the environment.
 *
 * A byte order mark at the start and line ends at the end are not a part of the value.
 *
 * `key` names the option or flag in the message that a failure appends to `error`. The functions
 * return OK; ERR_IO if the file cannot be read; or ERR_INVALID if it is too short, too long,
 * accessible to other users or writable by its group. */
#pragma once

#include "base/bytes.h"
#include "config/options.h"

/* Return the value of an environment variable, or NULL if it is unset or empty. This may change the
 * environment, so call it before any thread starts. */
const char *credential_variable(const char *name);
/* Read a password, which is one line of UTF-8 that does not end with a space. */
MUST_CHECK enum err credential_read_password(const char *key, const char *path,
                                             char out[OPTIONS_TEXT_MAX], struct buf *error);
/* Read the secret of a cluster, which may have any bytes. */
MUST_CHECK enum err credential_read_secret(const char *key, const char *path,
                                           uint8_t out[OPTIONS_SECRET_MAX], size_t *out_size,
                                           struct buf *error);

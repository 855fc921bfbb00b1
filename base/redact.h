/* base/redact.h - hides the credentials of a URL or a connection string in a message.
 *
 * The credentials of a text, which may be malformed, are USER:PASSWORD before its last '@', and the
 * value of each NAME=VALUE whose name suggests a secret. Another program may quote, escape or split
 * them when it repeats them, so their words are hidden too. Pure. */
#pragma once

#include "base/base.h"

enum { REDACT_SIZE = 1024 };

/* Copy `text` to `out` with "***" in place of the credentials of `source`, and return `out`. The
 * three may be the same. A longer text is cut after it has been redacted. */
const char *redact(const char *text, const char *source, char out[REDACT_SIZE]);

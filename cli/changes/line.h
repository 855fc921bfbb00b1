/* cli/changes/line.h - writes a change as one line of JSON.
 *
 * docs/clients/changes.md has the format. A key that is not UTF-8 is in base64, as the member
 * key_base64. If any string of a value is not UTF-8, all its strings are in base64, and the member
 * is value_base64. */
#pragma once

#include "cli/changes/consumer.h"

/* Append the line, with its newline. `out` must be empty or end in a newline. A malformed value is
 * left out like one that is too large, and the line then has the member `error`. */
void line_put(struct buf *out, const struct change *change);

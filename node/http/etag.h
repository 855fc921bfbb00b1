/* node/http/etag.h - entity tags and the headers If-Match and If-None-Match (RFC 9110, section 13).
 *
 * The tag of a value is a hash of its bytes. It is therefore the same on every node, and does not
 * change when a partition moves or a backup is restored. */
#pragma once

#include "base/arena.h"

/* Return the quoted tag of `value`, allocated from `arena`: 128 bits of its SHA-256 in hex. */
const char *etag_of(struct arena *arena, struct bytes value);
/* Return true if `header` is "*" or a list of entity tags. */
bool etag_list_is_valid(const char *header);
/* Return true if the valid `header` is "*" or lists `etag`. A weak tag (W/"...") counts only if
 * `allows_weak`. `etag` is NULL for a missing key, which matches nothing. */
bool etag_list_matches(const char *header, const char *etag, bool allows_weak);

/* keyspace/eviction/marker.c - the keys with which a restore or an import records unfinished work.
 */
#include "keyspace/eviction/marker.h"

#include "quorum/record/key.h"
#include "quorum/record/object.h"

enum {
    HASH_DIGITS = 16,     /* They follow MARKER_RESTORING_PREFIX. */
    FILE_NAME_MAX = 1024, /* The value of RESTORE_MARKER_KEY is the name of a manifest. */
};

bool marker_matches(struct bytes key, const struct version *shown)
{
    struct key_parts parts;

    if (key_decode(key, &parts) != OK) {
        return false;
    }
    if (bytes_starts_with(parts.user, BYTES_LITERAL(MARKER_RESTORING_PREFIX))) {
        return parts.user.size == sizeof(MARKER_RESTORING_PREFIX) - 1 + HASH_DIGITS &&
               version_payload_size(shown) == 0;
    }
    if (bytes_starts_with(parts.user, BYTES_LITERAL(MARKER_WORK_LIST_PREFIX))) {
        return shown->type == VALUE_SET;
    }
    return parts.database == 0 && bytes_equal(parts.user, BYTES_LITERAL(RESTORE_MARKER_KEY)) &&
           shown->type == VALUE_STRING && version_payload_size(shown) <= FILE_NAME_MAX;
}

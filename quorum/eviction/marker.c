/* quorum/eviction/marker.c - the keys with which a restore or an import records unfinished work. */
#include "quorum/eviction/marker.h"

#include "quorum/record/key.h"
#include "quorum/record/object.h"

static bool begins_with(struct bytes name, struct bytes prefix)
{
    return bytes_equal((struct bytes){name.data, MIN(name.size, prefix.size)}, prefix);
}

bool marker_matches(struct bytes key, const struct version *shown)
{
    struct key_parts parts;

    if (key_decode(key, &parts) != OK) {
        return false;
    }
    if (begins_with(parts.user, BYTES_LITERAL(MARKER_RESTORING_PREFIX))) {
        return version_payload_size(shown) == 0;
    }
    return begins_with(parts.user, BYTES_LITERAL(MARKER_WORK_LIST_PREFIX)) ||
           (parts.database == 0 && bytes_equal(parts.user, BYTES_LITERAL(RESTORE_MARKER_KEY)));
}

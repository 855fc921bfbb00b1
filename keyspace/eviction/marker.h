/* keyspace/eviction/marker.h - the keys with which a restore or an import records unfinished work.
 *
 * Markers are ordinary keys, which an operator can read and delete. They are never evicted, because
 * incomplete data would then look complete. Pure. */
#pragma once

#include "base/bytes.h"

struct version;

/* It exists in database 0 from the start of a whole restore until nothing is missing. */
#define RESTORE_MARKER_KEY "ringfort:restore-in-progress"
/* A follower's list of the changes that it has acknowledged but not applied. */
#define MARKER_WORK_LIST_PREFIX "ringfort:work-list:"
/* An empty string of this name says that a key has only some of its siblings. Any other value is a
 * large one that is being written. That is data, whose eviction the writer reports. */
#define MARKER_RESTORING_PREFIX "ringfort:restoring:"

/* Return true if the encoded `key`, which has the value `shown` and no TTL, is a marker. */
bool marker_matches(struct bytes key, const struct version *shown);

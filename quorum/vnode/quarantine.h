/* quorum/vnode/quarantine.h - the set of records that cannot be read. */
#pragma once

#include "base/bytes.h"
#include "base/map.h"

struct dotset;
struct env;
struct message_key;
struct object;
struct summary;
struct vnodes;

/* The records that cannot be read. */
struct quarantine {
    struct env *env;
    struct vnodes *vnodes;
    struct summary *summary;

    struct map records; /* By the hash of the key. */
};

void quarantine_init(struct quarantine *quarantine, struct summary *summary);
void quarantine_release(struct quarantine *quarantine);
/* A pass over the disk could not read this record. What fails once may be fine the next time. */
void quarantine_add(struct quarantine *quarantine, struct bytes key);
bool quarantine_has(const struct quarantine *quarantine, struct bytes key);
/* The record is written anew, and can be read from now on. */
void quarantine_on_saved(struct quarantine *quarantine, struct bytes key);
/* At its only owner: join what one who leaves holds of it with what the others have told. Return
 * true when all have: then `together` is the best there is, and empty where nobody has it. */
bool quarantine_gather(struct quarantine *quarantine, uint16_t leaver,
                       const struct message_key *theirs, const struct dotset *clock,
                       struct object *together);
void quarantine_on_replicas(struct quarantine *quarantine, uint16_t partition);
/* Take `key` out of the set. A key from quarantine_keys is invalid afterwards. */
void quarantine_remove(struct quarantine *quarantine, struct bytes key);
/* Return the quarantined keys of a partition, in the step's arena, and set `count`. */
struct bytes *quarantine_keys(struct quarantine *quarantine, uint16_t partition, size_t *count);

/* quorum/replica/digest_write.h - lets a replica apply a write without reading its record.
 *
 * The query of a SET reads two disks. The other replicas need the old record only to update their
 * checksums, counts and indexes, so the write describes it: its version without the payload, its
 * checksum, and the digest of the slot. A replica with that digest uses the description in place
 * of its record.
 *
 * A digest describes what was written, not what the disk still has, and a wrong description would
 * spoil the checksums of intact replicas. The coordinator sends one only if a second replica has
 * reported both the same record and the same digest. The record alone is not enough, because that
 * replica may have missed the write that the coordinator's disk has lost.
 *
 * model/silent_loss_model.py is the specification. */
#pragma once

#include "base/bytes.h"

struct message;
struct message_previous;
struct object;
struct record_digest;
struct store;

/* Return true if a write could describe `local`, so that its query should ask for digests. The
 * record must be one plain string. */
bool digest_write_is_possible(const struct object *object);
/* Return the digest of `local`, the current record of `key`, in the step's arena. Return NULL if
 * the record is not one plain string, or if the digest of its slot cannot be used. */
const struct record_digest *digest_write_report(const struct store *store, struct bytes key,
                                                const struct object *local);
/* Return the description of `local`, the current record of `key`, in the step's arena. Return NULL
 * unless its digest equals `reported`, the result of digest_write_report at another replica. */
const struct message_previous *digest_write_describe(const struct store *store, struct bytes key,
                                                     const struct object *local,
                                                     const struct record_digest *reported);
/* Return true if `write`, a replicated write, describes this replica's uncached record and replaces
 * all of it. `before` is then that record without its payload, in the step's arena. */
bool digest_write_accepts(struct store *store, const struct message *write, struct object *before);

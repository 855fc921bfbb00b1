/* quorum/replica/digest_read.h - lets a replica answer a query from the digest of the key's slot,
 * without reading its disk.
 *
 * The coordinator sends its digest with the dots of its record, both taken at the same moment. A
 * replica with an equal digest holds the same versions of every key in the slot, so it reports that
 * it holds those dots. In every other case it reads its record.
 *
 * A digest describes what was written, not what the disk still has. It therefore cannot confirm
 * that the coordinator's record is complete, and the coordinator sends it only if:
 *
 *   - The record is one plain value. A missing record may have been silently lost, and so may a
 *     counter or sibling beside others.
 *   - The request has waited for the coordinator's disk. If that disk has returned a replaced
 *     value, the next read finds it cached and compares the records. Each costs one disk read.
 *   - The request only reads. A write would make a wrong result permanent, and would save nothing,
 *     because every replica loads the record to apply it.
 *
 * model/silent_loss_model.py is the specification. */
#pragma once

#include "base/bytes.h"

struct message;
struct object;
struct store;

/* Return the digest for a query about `key`, whose current record is `local`, or 0 if the replicas
 * must read their records. */
uint64_t digest_read_offer(const struct store *store, struct bytes key, const struct object *local);
/* Return true if the digest in `read`, a read request, proves that this replica durably holds the
 * listed dots and no other version. The result is false if the record is cached, because the
 * comparison of records is then as cheap and detects more. */
bool digest_read_confirms(struct store *store, const struct message *read);

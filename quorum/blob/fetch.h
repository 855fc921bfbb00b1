/* quorum/blob/fetch.h - fetches the chunks of large values from other members, and defers messages
 * that need them. */
#pragma once

#include "base/base.h"

struct blob;
struct blob_ref;
struct blobs;
struct message;
struct op;

/* Start to fetch a value, unless a fetch is in progress. `sender` is tried first, unless it is
 * QUORUM_MEMBER_NONE; then the replicas are tried in order. */
void blob_fetch(struct blobs *blobs, struct blob *blob, uint16_t sender);
/* End a fetch, because the value is `complete` or no member has it. Respond to the offers, and
 * dispatch or drop the deferred messages. */
void blob_fetch_end(struct blobs *blobs, struct blob *blob, bool complete);
/* Advance a value's fetch and replication. Return the time of the next step, or UINT64_MAX. */
uint64_t blob_step(struct blobs *blobs, struct blob *blob);
/* Handle a MESSAGE_BLOB_* message, which is borrowed. A malformed reference is ignored. */
void blob_on_message(struct blobs *blobs, uint16_t from, const struct message *message);
/* Repeat the offers to a member that is live again. If the connection is `fresh`, also repeat the
 * chunk requests. */
void blobs_on_member(struct blobs *blobs, uint16_t member, bool fresh);
/* Return a mask with bit i set if replica i has confirmed the large value that `op` writes. */
uint32_t blob_holders(const struct blobs *blobs, uint16_t partition, const struct op *op);
/* Return true if a message can be handled now, normally because all large values that it refers to
 * are here. Otherwise the message is copied and deferred, or dropped. */
bool blob_message_is_ready(struct blobs *blobs, uint16_t from, const struct message *message);
/* After the last chunk, have `w` replicas fetch the value (0: the default W). The call ends in
 * io.chunk with OK and `token` (not 0), possibly before it returns, even if too few replicas
 * respond: the write that follows reports that. */
void blob_replicate(struct blobs *blobs, const struct blob_ref *ref, unsigned w, uint64_t token);

/* quorum/blob/fetch.h - fetches the chunks of large values from other members, and defers messages
 * that need them. */
#pragma once

#include "base/base.h"

struct blob;
struct blob_ref;
struct blobs;
struct message;
struct op;

void blob_fetch(struct blobs *blobs, struct blob *blob, uint16_t sender);
/* All pieces are durable, or nobody has them: whoever waits goes on. */
void blob_fetch_end(struct blobs *blobs, struct blob *blob, bool complete);
/* Go on with fetching and offering. Return when to look again. */
uint64_t blob_step(struct blobs *blobs, struct blob *blob);
void blob_on_message(struct blobs *blobs, uint16_t from, const struct message *message);
/* A member can be reached again: what it was offered may have been lost on its way; `fresh`: what
 * it was asked for as well. */
void blobs_on_member(struct blobs *blobs, uint16_t member, bool fresh);
/* Bit i: owner i has said that it has the large value which the operation writes. */
uint32_t blob_holders(const struct blobs *blobs, uint16_t partition, const struct op *op);
/* All large values that the message names are here. Else it is handled later, or dropped. */
bool blob_message_is_ready(struct blobs *blobs, uint16_t from, const struct message *message);
/* All pieces are put: have W owners fetch them (0: the default). Answered by io.chunk, perhaps at
 * once; then the value can be written. */
void blob_replicate(struct blobs *blobs, const struct blob_ref *ref, unsigned w, uint64_t token);

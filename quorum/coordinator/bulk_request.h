/* quorum/coordinator/bulk_request.h - the request that stores a batch of new keys.
 *
 * A bulk write (replica/bulk_write.h) has no query phase: it goes from its local records straight
 * to the write phase. OUTCOME_CONFLICT tells the client to write the keys one by one. */
#pragma once

struct coordinator;
struct request;

/* Read the local records of an admitted OP_BULK_WRITE, and then write the batch. The request may
 * have ended on return. */
void bulk_request_begin(struct coordinator *coordinator, struct request *request);

/* quorum/coordinator/decide.h - between the two phases: merges the responses, and runs the
 * operation on the result. Both functions may end the request. */
#pragma once

struct coordinator;
struct local_record;
struct request;

/* Continue a request whose query phase is complete: reply, repair, write, or query again. */
void decide_request(struct coordinator *coordinator, struct request *request,
                    const struct local_record *local);
/* Start the write phase of a single-phase write, which is based on the local record alone. */
void decide_single_phase(struct coordinator *coordinator, struct request *request,
                         const struct local_record *local);

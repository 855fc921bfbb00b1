/* quorum/coordinator/notfound.h - not-found confirmation: queries one more replica before a key is
 * reported as absent.
 *
 * A record that the disk has silently lost looks like a key that never existed. With R = 1, a
 * coordinator that holds nothing therefore queries one more replica. This is best effort: if no
 * response arrives soon, R responses suffice again. If the responses prove that a record was lost,
 * that replica is rebuilt.
 *
 * Siblings need more care, because any sibling may have replaced any other. A replica that lost a
 * record and then stored a new sibling would report the lost ones as replaced, and the others would
 * delete them. So the coordinator of a causal write to a missing key queries another replica first,
 * unless the key's slot is empty. The write also lists the remaining siblings, so that other
 * replicas can detect their own loss. model/sibling_model.py is the specification. */
#pragma once

#include "base/base.h"

struct coordinator;
struct object;
struct request;

/* Raise the request's R for a short time, if a missing key or an imminent expiry (expiry.h) needs
 * confirmation. */
void notfound_extend_query(struct coordinator *coordinator, struct request *request);
/* Return true if a causal write must first ask another replica whether the key exists. If no other
 * replica is ready, the partition is marked for verification instead. */
bool notfound_must_query(struct coordinator *coordinator, struct request *request,
                         const struct object *object);
/* Check the responses to that query for versions that the local disk has lost. */
void notfound_on_responses(struct coordinator *coordinator, const struct request *request,
                           const struct object *object);
/* Return R to its normal value. Return false if it was not raised. */
bool notfound_restore_quorum(struct request *request);
/* Return true if the wait for additional replicas has just ended, so that R responses suffice. */
bool notfound_on_timer(struct coordinator *coordinator, struct request *request);

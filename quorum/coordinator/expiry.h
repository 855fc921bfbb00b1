/* quorum/coordinator/expiry.h - keeps an expired value from reappearing when wall clocks differ.
 *
 * Every read request and response carries the sender's time, and a node adopts a later time that it
 * receives (node/peer/clock_skew.c). A read uses the time at which its query phase began, which R
 * replicas know afterwards. If 2R > N, every later read queries one of them. With a smaller R, a
 * majority is queried about values that expire soon. model/expiry_model.py is the specification. */
#pragma once

#include "base/base.h"

struct coordinator;
struct object;
struct request;

/* Record in the request whether a version in `local` is so close to its expiry time that members
 * may disagree about it. */
void expiry_before_query(const struct coordinator *coordinator, struct request *request,
                         const struct object *local);
/* Return true if the request should query a majority of the replicas, to agree on the time. */
bool expiry_needs_majority(const struct request *request);
/* Return true if a version has expired since the query phase began. Other clients may already have
 * seen it expire, so the request must restart. */
bool expiry_needs_restart(const struct coordinator *coordinator, const struct request *request,
                          const struct object *object);

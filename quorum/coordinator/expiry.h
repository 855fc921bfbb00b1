/* quorum/coordinator/expiry.h - keeps reads of an expiring value monotonic although clocks differ.
 */
#pragma once

#include "base/base.h"

struct coordinator;
struct object;
struct request;

/* Some clocks say that it has expired, perhaps, and some that it has not. */
void expiry_before_query(const struct coordinator *coordinator, struct request *request,
                         const struct object *local);
/* More than half of the owners are to say what time it is. */
bool expiry_needs_majority(const struct request *request);
/* Return true if a version has expired since the query phase began. Other clients may have seen it
 * expire, so the request must begin again. */
bool expiry_needs_restart(const struct coordinator *coordinator, const struct request *request,
                          const struct object *object);

/* quorum/coordinator/expiry.h - keeps reads of an expiring value monotonic although clocks differ.
 */
#pragma once

#include "base/base.h"

struct coordinator;
struct object;
struct request;
struct version;

/* Some clocks say that it has expired, perhaps, and some that it has not. */
bool expiry_is_near(const struct coordinator *coordinator, const struct version *version);
/* More than half of the owners are to say what time it is. */
bool expiry_asks_more(const struct request *request);
/* Return true if a version has expired since the query phase began. Other clients may have seen it
 * expire, so the request must begin again. */
bool expiry_needs_restart(const struct coordinator *coordinator, const struct request *request,
                          const struct object *object);

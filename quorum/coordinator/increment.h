/* quorum/coordinator/increment.h - increments, and the deletion of expired counters. */
#pragma once

#include "base/base.h"

struct coordinator;
struct dot;
struct merged;
struct message;
struct object;
struct request;
struct version;

/* Compute what an increment writes, from all that was seen. False: the value that is there refuses
 * it, as request->verdict says. */
bool increment_prepare(struct coordinator *coordinator, struct request *request,
                       const struct merged *merged);
/* Nothing is hidden any more. */
bool reap_is_idle(const struct coordinator *coordinator, const struct merged *merged);
/* The version that an INCREMENT or REAP writes. Return the dots that it replaces. */
const struct dot *increment_version(struct coordinator *coordinator, struct request *request,
                                    const struct merged *merged, struct version *version,
                                    uint32_t *replaced_count);
/* The reply to an increment or a touch shows what others have counted: W owners must hold it as
 * well. Puts the new version first, and behind it what travels along; applies those to `object`. */
void write_take_along(struct coordinator *coordinator, struct request *request,
                      const struct merged *merged, struct object *object, struct message *message);

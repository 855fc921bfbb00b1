/* quorum/coordinator/decide.h - between the two phases: merges the responses and decides what to
 * write. */
#pragma once

#include "base/base.h"
#include "base/err.h"

struct coordinator;
struct object;
struct request;

void request_decide(struct coordinator *coordinator, struct request *request,
                    const struct object *object, uint64_t sequence);
void request_on_loaded(struct coordinator *coordinator, uint64_t id, enum err err,
                       const struct object *object, uint64_t sequence);

/* quorum/coordinator/read_request.h - chooses the replicas to query, and sends them read requests.
 */
#pragma once

#include "base/base.h"

struct coordinator;
struct request;

/* Ask a slow owner as well, now and then: its answer tells whether it still is. */
void request_probe_slow(struct coordinator *coordinator, struct request *request);
void request_ask(struct coordinator *coordinator, struct request *request, unsigned owner);
/* Ask others until R owners of every set, ourselves included, and `more` of each have been asked
 * and have not failed. Return false when they are less than R. */
bool request_ask_more(struct coordinator *coordinator, struct request *request, unsigned more);
/* All answers are here that the next step needs. */
bool request_is_answered(const struct coordinator *coordinator, const struct request *request);

/* quorum/coordinator/uploading.h - lets a write wait until its value has crossed slow links.
 *
 * If a large value could not reach W replicas within the timeout, the client's node sends it ahead
 * as an upload (env/upload.h). The request then begins again with a new timeout, and its write only
 * names the value. */
#pragma once

#include "base/base.h"

struct coordinator;
struct request;

/* Return true if the request now waits for an upload. The links and the replicas can change at any
 * time, so the client's node asks this whenever the write begins, and again before its rank. */
bool uploading_start_if_needed(struct coordinator *coordinator, struct request *request);
/* Return true if the value must cross a slow link to a replica that does not have it yet. */
bool uploading_is_needed(const struct coordinator *coordinator, const struct request *request);
/* Return true if a forwarded write would wait behind the queues of this node until its rank is too
 * old. Only its origin can upload the value, because it chooses the rank afterwards. */
bool uploading_is_needed_at_origin(const struct coordinator *coordinator,
                                   const struct request *request);
/* Upload the value, or extend its upload. Return false, and do nothing, if the upload has no
 * replica left to wait for. Otherwise the request begins again when the upload has ended. */
bool uploading_start(struct coordinator *coordinator, struct request *request);

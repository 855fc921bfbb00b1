/* quorum/coordinator/admission.h - rejects or forwards a request that cannot succeed on this node.
 *
 * The checks run before anything is applied, so the client can safely retry. Each function returns
 * true if the request may proceed. Otherwise the request has been forwarded, waits for suspect
 * replicas, or has ended, and the caller must not use it. */
#pragma once

#include "base/base.h"

struct coordinator;
struct request;

/* Check a request before its first load. The request is forwarded if this node is not a ready
 * replica, or if only this node lacks disk space. It fails with OUTCOME_NO_QUORUM if too few
 * replicas are ready, OUTCOME_BUSY during a write stall, or OUTCOME_DISK_FULL if disks are full. */
bool admission_begin(struct coordinator *coordinator, struct request *request);
/* Check the write quorum and the disk space again, after the query phase of a write. */
bool admission_before_write(struct coordinator *coordinator, struct request *request);

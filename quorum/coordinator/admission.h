/* quorum/coordinator/admission.h - rejects or forwards a request that cannot succeed here.
 *
 * The checks run before anything is applied, so the client can safely retry. Each function returns
 * true if the request may proceed, as it does at a replica of a healthy cluster. Otherwise the
 * request has been forwarded, waits, or has ended, and the caller must not use it. */
#pragma once

#include "base/base.h"
#include "base/err.h"

struct coordinator;
struct local_record;
struct request;

/* Check a request before its first load. The request is forwarded if this node is not a ready
 * replica, or if only this node lacks disk space. It fails with OUTCOME_NO_QUORUM if too few
 * replicas are ready, OUTCOME_BUSY during a write stall, or OUTCOME_DISK_FULL if disks are full. */
bool admission_begin(struct coordinator *coordinator, struct request *request);
/* Run after each load of the local record, which has failed unless `err` is OK. Handles unreadable
 * records and late forwarded writes. If the result is true, `local` is a valid record. */
bool admission_after_load(struct coordinator *coordinator, struct request *request, enum err err,
                          struct local_record *local);
/* Return false if the write begins again with an upload, because its value would be late. */
bool admission_of_value(struct coordinator *coordinator, struct request *request);
/* Check the second step of a forwarded write (forwarding.h), which may then continue as a read. Any
 * other request passes. */
bool admission_of_copy(struct coordinator *coordinator, struct request *request,
                       const struct local_record *local);
/* Check the write quorum and the disk space again, after the query phase of a write. */
bool admission_before_write(struct coordinator *coordinator, struct request *request);

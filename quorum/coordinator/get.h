/* quorum/coordinator/get.h - GET: builds the result of a read from the merged responses. */
#pragma once

#include "quorum/coordinator/operation.h"

/* The `decide` step of GET, which always continues as a read. */
enum decision get_decide(struct coordinator *coordinator, struct request *request,
                         const struct query_result *found);
/* Set the fields of `request->result` that describe the stored value. The value itself is copied
 * into the request's arena if the operation returns it. */
void get_fill_result(struct coordinator *coordinator, struct request *request,
                     const struct merged *merged);

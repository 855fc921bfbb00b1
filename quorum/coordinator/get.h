/* quorum/coordinator/get.h - builds the result of a read. */
#pragma once

#include "base/base.h"

struct coordinator;
struct merged;
struct request;

/* Fill in the result of a read. */
void get_result(struct coordinator *coordinator, struct request *request,
                const struct merged *merged);

/* quorum/record/encoded_reply.h - a node's answer that only the client's program decodes. */
#pragma once

#include "base/bytes.h"

struct encoded_reply {
    const char *error; /* A Redis error with its prefix, or NULL. */
    struct bytes body;
};

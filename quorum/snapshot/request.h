/* quorum/snapshot/request.h - the requests that take and read one member's snapshot, and the
 * encoding of the records in their replies.
 *
 *     batch   next key | (key | record)...          each field is a varint size and its bytes
 *
 * The next key is where the scan continues; it is empty at the end of the range. Pure. */
#pragma once

#include "base/bytes.h"

struct quorum_scanned;

enum snapshot_action {
    SNAPSHOT_CREATE, /* Take the snapshot and raise the barrier. The reply is a description. */
    SNAPSHOT_RESUME, /* Lower the barrier. The reply is empty. */
    SNAPSHOT_SCAN,   /* The reply is a batch from [key, end), without the pages of collections. */
    SNAPSHOT_GET,    /* The reply is the record of `key`; empty if there is none. */
};

struct snapshot_request {
    enum snapshot_action action;
    struct bytes key, end;
};

/* A member's answer to a request. */
struct snapshot_reply {
    const char *error; /* A Redis error with its prefix, or NULL. */
    struct bytes body;
};

/* Append the batch for the result of a disk scan. `more` means that the scan stopped before the end
 * of its range; `count` must then be positive. */
void snapshot_batch_encode(const struct quorum_scanned *entries, size_t count, bool more,
                           struct buf *out);
/* Read one field of a batch. The result points into the input. */
struct bytes snapshot_batch_field(struct reader *in);

/* quorum/env/io.h - the interface through which the quorum reaches the network, the disk and its
 * caller. */
#pragma once

#include "base/bytes.h"
#include "base/err.h"
#include "quorum/record/txn_request.h"

struct count_result;
struct list_result;
struct message;
struct op_result;
struct stamp_result;
struct txn_view;

enum {
    QUORUM_FAMILY_DATA = 0, /* As enum storage_family. */
    QUORUM_FAMILY_LOG = 1,
    QUORUM_FAMILY_HINT = 2,
    QUORUM_FAMILY_META = 3,
    QUORUM_FAMILY_BLOB = 4,
};

/* Time of this call: monotonic ns and unix ms. */
struct now {
    uint64_t ns;
    int64_t wall_ms;
};

struct quorum_scanned {
    struct bytes key, value;
};

/* How the quorum reaches the world; every function is called only from within a quorum_* call. */
struct quorum_io {
    void *context;
    /* Send to a member; the message is borrowed. Dropped when the member is not connected. */
    void (*send)(void *context, uint16_t member, const struct message *message);
    /* Read one record of the data or blob family; answered by quorum_on_read. Of the blob family an
     * id alone, without the number of a piece, is answered ERR_NOT_FOUND once all that was put of
     * it is durable, which a commit does not say. */
    void (*read)(void *context, uint64_t id, int family, struct bytes key);
    /* Answers quorum_blob_read: a piece; ERR_WOULD_BLOCK: it is being fetched, ask again;
     * ERR_CORRUPT or ERR_NOT_FOUND: the value is not here any more. And quorum_blob_replicate: OK.
     */
    void (*chunk)(void *context, uint64_t token, enum err err, struct bytes piece);
    /* Scan records of slots [from, to); answered by quorum_on_scan. */
    void (*scan)(void *context, uint64_t id, struct bytes from, struct bytes to,
                 uint32_t entries_max, uint32_t bytes_max);
    /* The same for the hint family: from inclusive, to exclusive. */
    void (*scan_hints)(void *context, uint64_t id, struct bytes from, struct bytes to,
                       uint32_t entries_max, uint32_t bytes_max);
    /* Put into (value) or delete from (value.data NULL) a family, in the open batch. */
    void (*put)(void *context, int family, struct bytes key, const struct bytes *value);
    /* Put a piece of a large value: its checksum, and what it is of. */
    void (*put_chunk)(void *context, struct bytes key, struct bytes checksum, struct bytes piece);
    void (*log)(void *context, int level, const char *text);
    /* A table file is damaged, and all others are there and whole: this node shall put its store
     * aside and begin with an empty one, as an amnesiac. */
    void (*discard_store)(void *context);
    void (*done)(void *context, uint64_t token, const struct op_result *result);
    /* Deliver the result of quorum_txn_start. */
    void (*txn_done)(void *context, uint64_t id, const struct txn_result *result);
    /* Run a transaction's program against `view`, and append its output to `output`, which has no
     * size limit. The program may come from a peer. The function must not call the quorum. */
    enum txn_execution (*txn_execute)(void *context, struct bytes program, struct txn_view *view,
                                      struct buf *output);
    void (*listed)(void *context, uint64_t token, const struct list_result *result);
    void (*counted)(void *context, uint64_t token, const struct count_result *result);
    void (*stamped)(void *context, uint64_t token, const struct stamp_result *result);
    /* `member` has named epoch `epoch` of a partition, and we know an older one: get the newer
     * configuration and, after the quorum_* call that runs, quorum_set_replicas. Told again as long
     * as it matters. May be NULL. */
    void (*behind)(void *context, uint16_t member, uint16_t partition, uint64_t epoch);
    /* A key whose copy here had a value has none any more, for its time has come. */
    void (*expired)(void *context, struct bytes key);
};

/* cli/import/source_link.h - the connection on which an import acts as a replica of its source.
 *
 *     SNAPSHOT -> UP <-> DOWN        Every state can also move to FAILED, which is final.
 *                  ^      | ^
 *                  |      v |
 *                  +-- RESUMING
 *
 * The link saves the snapshot and the replication stream in temporary files as fast as they arrive,
 * so the source's output buffer does not grow while the cluster is slower. After the snapshot, a
 * broken connection is resumed with a partial resynchronization. The link fails if the source
 * demands a full one, because that would not remove the keys that were deleted meanwhile. */
#pragma once

#include "cli/import/source.h"

struct source_link;

enum source_link_state {
    SOURCE_LINK_SNAPSHOT,
    SOURCE_LINK_UP,
    SOURCE_LINK_DOWN,
    SOURCE_LINK_RESUMING,
    SOURCE_LINK_FAILED,
};

struct source_link_status {
    enum source_link_state state;
    const char *error;      /* Why the link is down or has failed. */
    const char *id;         /* The source's replication id. */
    uint64_t start_offset;  /* The replication offset of the snapshot. */
    uint64_t offset;        /* The replication offset up to which the stream has been received. */
    uint64_t snapshot_size; /* 0 while it is unknown. */
    uint64_t snapshot_received_size;
    int64_t clock_lead_ms; /* Of the source's clock over this machine's; 0 if that is unknown. */
    bool is_standalone;    /* INFO has shown that the source is not part of a Redis Cluster. */
    bool is_cluster;       /* INFO has shown that it is. */
    bool is_ringfort;      /* The source has a snapshot, but no replication stream to follow. */
};

/* Connect and request a snapshot, and the stream too if `follows`. The arguments are borrowed.
 * Never returns NULL: a failure shows in the status. */
struct source_link *source_link_new(const struct source *source, const char *temporary_directory,
                                    bool follows);
/* Close the connection and the files. NULL is allowed. */
void source_link_free(struct source_link *link);
/* Return the status, which the link owns and updates. */
const struct source_link_status *source_link_status(const struct source_link *link);

/* Wait up to `timeout_ms` for input and save it, send an acknowledgement if one is due, and
 * reconnect if necessary. The source drops a link that is not polled for a minute. */
void source_link_poll(struct source_link *link, int timeout_ms);
/* Return the descriptor of the complete snapshot. The caller closes it, and may call this once. */
int source_link_take_snapshot(struct source_link *link);
/* Move up to `size_max` bytes of the received stream to the end of `out`. */
void source_link_read(struct source_link *link, size_t size_max, struct buf *out);
/* Record that the stream has been handled up to `offset`. With `acknowledges`, also tell the source
 * that the cluster has everything up to there; WAIT counts the link from then. */
void source_link_advance(struct source_link *link, uint64_t offset, bool acknowledges);
/* Return how long ago the first byte that is not yet handled was received, or 0 without one. */
uint64_t source_link_lag_ms(const struct source_link *link);

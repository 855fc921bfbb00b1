/* quorum/transfer/fill_send.h - the sending side of fills (fill.h).
 *
 * The first request of a fill opens a *stream*. The node closes its batch, takes a snapshot of the
 * store, and copies the vnode's dot set and checksum. These three describe one instant, so the
 * records need no pins and no recount. Once that instant is durable, a worker packs the records for
 * each request, and the event loop sends them unread. The receiver compares the checksum.
 *
 * The rate limit and the throttle are those of all transfers (send.h). A stream is not stored, so
 * a restart of the sender fails the fill. */
#pragma once

#include "base/timers.h"
#include "quorum/record/dotset.h"
#include "quorum/transfer/fill_piece.h"

struct message;
struct transfers;

enum fill_stream_state {
    STREAM_FREE,
    STREAM_REQUESTED, /* It waits for fill_send_take_snapshots. */
    STREAM_OPEN,
    STREAM_CLOSING, /* It waits for its scan, which needs the snapshot. */
};

/* Only fill_send.c uses the fields of these two structs. */
struct fill_stream {
    enum fill_stream_state state;
    uint16_t member, partition;
    uint64_t id;       /* The receiver has chosen it. */
    uint64_t sequence; /* The last batch in the snapshot. */
    struct dotset vector;
    uint64_t checksum;
    uint64_t used_ns; /* When the latest request arrived. */

    /* The latest request. */
    uint64_t request; /* 0: it has been answered. */
    struct buf after;
    uint32_t units_max;

    uint64_t scanned_request; /* The request for which a scan is in flight, or 0. */
};

struct fill_sender {
    struct fill_stream streams[FILLS_MAX]; /* The index is the number of the snapshot. */
    unsigned requested_count;              /* In the state STREAM_REQUESTED. */
    struct timer timer;
};

/* Initialize `transfers->fill_sender` without streams. */
void fill_send_init(struct transfers *transfers);
/* Free all memory. */
void fill_send_release(struct transfers *transfers);
/* Handle a MESSAGE_CHUNK_REQUEST that names a fill. It is refused with REFUSE_BUSY if all streams
 * are in use. REFUSE_CATCHING_UP means that the stream has ended, or that the vnode's copy does not
 * qualify (digest_offers_fill), and REFUSE_UNREADABLE that a scan has failed. */
void fill_send_on_request(struct transfers *transfers, uint16_t from,
                          const struct message *request);
/* Return true if a stream waits for fill_send_take_snapshots. */
bool fill_send_wants_snapshots(const struct transfers *transfers);
/* Take the snapshots of the new streams. No batch may be open. */
void fill_send_take_snapshots(struct transfers *transfers);
/* End the streams of a vnode that is about to discard its dot set. */
void fill_send_on_reset(struct transfers *transfers, uint16_t partition);

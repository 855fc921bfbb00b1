/* redis/command/admin/member_snapshots.h - takes and reads a cluster snapshot for one call.
 *
 * The snapshot reader blocks, so it runs on a fiber of the caller. The functions for that fiber
 * only queue requests and suspend it. The caller's own stack sends them with member_snapshots_send.
 * A member may owe only a few MB of replies, because the requests of clients share its link.
 *
 * The barriers are those of cli/backup/cluster_snapshot.h. Pure. */
#pragma once

#include "keyspace/snapshot/reader.h"

struct call;
struct member_snapshots;

struct member_snapshots_options {
    struct call *call;
    /* The handler of each query. It passes the result to member_snapshots_on_result. */
    void (*on_result)(struct call *call, const void *result);
    /* Suspend the fiber. Unless it `can_continue`, it needs a result first. Return false if the
     * work is cancelled. */
    bool (*suspend)(struct call *call, bool can_continue);
};

/* Return the snapshots of the current members for a call whose session is open. */
struct member_snapshots *member_snapshots_new(const struct member_snapshots_options *options);
/* Tell the members to release their snapshots, and free everything. */
void member_snapshots_free(struct member_snapshots *snapshots);

/* Send the queued requests for which there is room, and keep idle snapshots alive.
 * `on_result` may be called meanwhile. Not for the fiber. */
void member_snapshots_send(struct member_snapshots *snapshots);
/* Store the result of a query. Not for the fiber. */
void member_snapshots_on_result(struct member_snapshots *snapshots, const void *result);

/* Make one attempt to take a snapshot, on the fiber. Return its reader, which belongs to
 * `snapshots`, or NULL if some partition lacks a quorum. */
struct snapshot_reader *member_snapshots_take(struct member_snapshots *snapshots);
/* Return the last failure of a member, with its name. */
const char *member_snapshots_problem(const struct member_snapshots *snapshots);

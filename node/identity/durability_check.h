/* node/identity/durability_check.h - detects at startup that acknowledged writes were lost.
 *
 * Every commit writes the meta record "commit", which holds the commit's number, a running hash of
 * all commits, and a checksum of the stored content. Once the commit is durable, the shell copies
 * the number and the hash to the commit marker, the file `commit-marker` beside the store. At
 * startup the node compares the two:
 *
 *     store           marker          result
 *     empty           missing         new (the peers recognize a member that lost both)
 *     empty           of a cluster    data lost: the store is gone
 *     of a cluster    missing         data lost: nothing vouches for the store
 *     behind          ahead           data lost: the end of the write-ahead log is gone
 *     same number     another hash    data lost: the store was replaced
 *     same or ahead                   intact: every synced commit is present
 *     different node or cluster       mismatch: the node refuses to start
 *
 * With `sync` other than always, the marker lags the acknowledgements, and says so until a graceful
 * stop. Such a store is intact only if shared memory still holds the last commit of the process.
 * Otherwise it is rebuilt too, but needs no intact replica, because it has all synced commits.
 * The same holds for a store whose dot log is partly unreadable: it has all its records and votes,
 * but its dot sets may lack the latest writes.
 *
 * A node that lost data raises its store epoch and serves nothing until it has been rebuilt from
 * the other replicas. The marker reaches the disk up to commit-marker-sync-ms after the store. That
 * gap after a power failure, and an old copy of both files, are covered by peer_record.h. */
#pragma once

#include "node/identity/identity.h"
#include "node/peer/link.h"

/* The highest store epoch that a node accepts for itself from a peer. A faulty peer must not be
 * able to use up the epochs that later data losses need. */
enum { DURABILITY_PEER_EPOCH_MAX = INT32_MAX };

/* The name of the meta record with `synced_epochs`: first u32 | last u32. */
#define DURABILITY_SYNCED_EPOCHS_RECORD "synced-epochs"

enum durability_result {
    DURABILITY_NEW,
    DURABILITY_INTACT,
    DURABILITY_DATA_LOST,
    DURABILITY_UNSYNCED, /* Unsynced commits, or entries of the dot log, may be missing. */
    DURABILITY_ACCEPTED, /* An operator has accepted the store with `ringfort recover`. */
    DURABILITY_MISMATCH,
};

/* The caller sets the first four fields and zeroes the rest. */
struct durability {
    struct node_env *env;
    const struct member_table *members;
    const struct links *links;
    struct identity *identity;

    /* What startup found. */
    struct commit_marker store; /* The store's own state, in the form of a marker. */
    struct commit_marker found; /* The marker file, if has_found. */
    bool has_found;
    bool is_log_unreadable;      /* A corrupt file hides a part of the dot log. */
    struct last_commit previous; /* The last commit of the previous process, from shared memory. */
    enum durability_result result;

    /* Commits. Peer records are not significant, so that an idle cluster stops writing. */
    struct commit_marker
        marker;           /* The marker for the next commit; holds the current store epoch. */
    uint64_t hash;        /* Of all commits and the open batch. */
    uint64_t durable;     /* The last durable commit. */
    uint64_t significant; /* The last significant commit. */
    bool batch_is_significant, in_insignificant_put;

    /* From store epoch `first` to `last`, the node has lost only unsynced commits. Any other loss
     * raises the store epoch above `last`. */
    struct {
        uint32_t first, last;
    } synced_epochs;

    bool rebuilding;  /* Data was lost, and some partitions have not caught up yet. */
    bool is_accepted; /* The rebuild follows `ringfort recover`, and needs no intact replica. */
    bool is_unsynced; /* Only unsynced commits were lost, so no intact replica is needed. */
    bool no_replicas; /* Data was lost, and n is 1, so the node cannot be rebuilt. */
    bool deadlocked;  /* So many replicas lost data that they cannot rebuild each other. */
    char reason[256]; /* How the loss was detected. */
};

/* Compare a store with its marker, which may be NULL. An empty store has an empty name. If the
 * result shows a problem, `reason` describes it. Pure. */
enum durability_result durability_compare(const struct commit_marker *store,
                                          const struct commit_marker *marker, char *reason,
                                          size_t size);

/* -- Startup, in the order of the calls. */

/* Take the markers from EVENT_START. */
void durability_start(struct durability *durability, const struct event_start *event);
/* Load the record "commit". Return ERR_MALFORMED if its size is wrong. */
MUST_CHECK enum err durability_load(struct durability *durability, struct bytes record);
/* Load DURABILITY_SYNCED_EPOCHS_RECORD. A malformed one is ignored. */
void durability_load_synced_epochs(struct durability *durability, struct bytes record);
/* Record that a part of the dot log cannot be read. */
void durability_on_unreadable_log(struct durability *durability);
/* Compare the loaded store with its marker, and restore the node id and the boot count from the
 * marker if the store lost them. Return false after a fatal error. */
MUST_CHECK bool durability_check(struct durability *durability);
/* Return whether the store ends with the very last commit of the previous process. */
bool durability_lost_nothing(const struct durability *durability);
/* Act on the result of durability_check. The node id and the boot count must be final. */
void durability_apply_result(struct durability *durability);

/* -- Data loss. */

/* Begin a rebuild under the store epoch `epoch`, and log `reason`. With n = 1 the node only stops
 * serving and leaves the disk unchanged. A router only takes the new epoch. The caller must then
 * switch to a new actor. */
void durability_begin_rebuild(struct durability *durability, uint32_t epoch, const char *reason);
/* Return whether the node has lost unsynced commits, and no others, since store epoch `epoch`. */
bool durability_lost_only_unsynced(const struct durability *durability, uint32_t epoch);
/* Detect that a rebuild has finished or cannot finish. */
void durability_on_tick(struct durability *durability);

/* -- Commits. */

/* Copy the current node id, boot count and cluster id into the next marker. */
void durability_update_marker(struct durability *durability);
/* Add a put, or a delete if `value` is NULL, to the open batch and to the running hash. */
void durability_put(struct durability *durability, int family, struct bytes key,
                    const struct bytes *value);
/* Add a meta record to the open batch without making the commit significant. */
void durability_put_insignificant(struct durability *durability, struct bytes name,
                                  struct bytes value);
/* Close the open batch as commit `sequence`: add the record "commit" and emit the commit. */
void durability_commit(struct durability *durability, uint64_t sequence);
/* Handle EVENT_DURABLE. */
void durability_on_durable(struct durability *durability, uint64_t sequence);
/* Return the last commit that is both durable and significant, which peers are to remember. */
uint64_t durability_reported_commit(const struct durability *durability);

/* tests/sim/world/node.h - a simulated machine: process, clocks and disk.
 *
 * The disk outlives the process. A killed process loses the commits that were not written. A power
 * failure also loses some or all of those that were not synced. */
#pragma once

#include "base/list.h"
#include "node/node.h"
#include "tests/sim/faults/data_loss.h"
#include "tests/sim/faults/swarm.h"

struct peer_record;
struct replica_sets;
struct sim;
struct sim_disk;
struct sim_event;
struct sim_node_events;

enum machine {
    MACHINE_DOWN,
    MACHINE_UP,
    MACHINE_STOPPING, /* EVENT_STOP was sent. */
};

struct sim_node {
    unsigned index;
    enum machine state;
    struct node *core; /* NULL while down. */
    struct storage *storage;
    uint64_t boots;
    char name[8], address[24];
    /* Clocks. */
    uint64_t boot_at_ns, mono_base_ns;
    int64_t mono_ppm, wall_ppm, wall_offset_ms;
    uint64_t applied_max, durable_max; /* Highest stored timestamp; highest durable one. */
    uint64_t collected;                /* Last seen count of collected tombstones. */
    /* Event loop. */
    struct sim_node_events *events; /* Timer, turn, start, sync, ... */
    uint64_t deadline_ns;           /* On the node's monotonic clock. */
    uint64_t paused_until_ns;
    unsigned turn_left;      /* Events left in the current loop iteration. */
    uint64_t turn_ns;        /* Latest end of the current loop iteration. */
    unsigned timers_overdue; /* Consecutive timer events that left the next timer due. */
    bool turn_open, turn_writes;
    /* Disk. */
    struct sim_disk *disk;
    struct list requests; /* Reads and scans in flight. */
    /* The last commits of the running process that are closed, in the store, and reported. */
    uint64_t committed, written, durable;
    uint64_t disk_slow_until_ns;
    unsigned disk_slow_factor;
    uint64_t syncs_hang_until_ns, reads_hang_until_ns;
    uint64_t
        syncs_slowed_ns; /* Since when each sync takes the swarm's slow_sync_ns longer, or 0. */
    /* The disk has `disk_free` bytes free until that time. */
    uint64_t disk_short_until_ns, disk_free;
    uint64_t read_error_until_ns, read_corrupt_until_ns;
    bool reads_failed;  /* A disk read has failed or may have failed. */
    bool has_recovered; /* The running process has read its store. */
    bool damaged;       /* The disk lost synced data, and the rebuild has not finished. */
    bool rebuilding;    /* The node reported data loss in its last step. */
    uint32_t damaged_epoch;
    bool left;                /* The node has permanently left the cluster. */
    struct buf configuration; /* The configuration received on joining. */
    /* The rebuild is finished once this commit is durable; 0 if unknown. */
    uint64_t rebuilt_sequence;
};

/* Write the name of node `index`: "n1" to "n9", then "nx10". Names sort in index order, because
 * members are numbered by name. */
void node_name(unsigned index, char *out, size_t size);

/* Initialise machine `index` with an empty disk and no process. */
void node_init(struct sim *sim, unsigned index);

/* End the machine's process and free its disk. */
void node_release(struct sim *sim, unsigned index);
/* Start the process of a machine that is down. */
void node_start(struct sim *sim, unsigned index);

/* Start the process after `delay_ns`, if the machine is down and still a member by then. */
void node_start_after(struct sim *sim, unsigned index, uint64_t delay_ns);
/* Kill the process if it is running. With `power`, unsynced commits may be lost. */
void node_crash(struct sim *sim, unsigned index, bool power);
/* Begin a graceful shutdown, unless the node is down, stopping or paused. */
void node_stop(struct sim *sim, unsigned index);
/* Make the disk nearly full until `until_ns`, replacing any earlier such fault. */
void node_disk_short(struct sim *sim, unsigned index, uint64_t until_ns);

/* Pause a running process until `until_ns`, as SIGSTOP would. */
void node_pause(struct sim *sim, unsigned index, uint64_t until_ns);
/* Set the times of `event`, pass it to the node, and execute the effects. The node must be up and
 * not paused. */
void node_deliver(struct sim *sim, unsigned index, struct event *event);
/* Give a new replica set for `partition` to a node that is serving and not paused. */
void node_set_replicas(struct sim *sim, unsigned index, unsigned partition,
                       const struct replica_sets *replicas);

/* Return whether the process is running. */
bool node_is_up(const struct sim *sim, unsigned index);
/* Return whether the process of a node, which must exist, has finished its recovery. */
bool node_has_read_store(const struct sim *sim, unsigned index);
/* Return the monotonic clock of the node's latest process. */
uint64_t node_mono_ns(const struct sim *sim, const struct sim_node *node);
/* Return the virtual time at which the node can handle an event: now, or when its pause ends. */
uint64_t node_ready_ns(const struct sim *sim, unsigned index);

/* Return the node's wall clock in Unix milliseconds. */
int64_t node_wall_ms(const struct sim *sim, unsigned index);

/* Return a lower bound, in Unix milliseconds, of all wall clocks from virtual time `at_ns` until
 * now. */
int64_t wall_lowest_ms(const struct sim *sim, uint64_t at_ns);

/* End the process after a failed commit or sync, as the I/O layer does, and schedule a restart. */
void node_disk_failed(struct sim *sim, unsigned index);

/* Create an empty disk. */
void disk_init(struct sim *sim, unsigned index);

/* Free a disk that has no requests in flight. */
void disk_release(struct sim *sim, unsigned index);

/* Begin the read that `effect` requests. The node later gets EVENT_DISK_READ. */
void disk_read(struct sim *sim, unsigned index, const struct effect_disk_read *effect);

/* Add a record or a deletion to the open batch. */
void disk_put(struct sim *sim, unsigned index, const struct effect_disk_put *effect);
void disk_delete(struct sim *sim, unsigned index, const struct effect_disk_delete *effect);
/* Begin the scan that `effect` requests, once all earlier changes are written. The node later
 * gets EVENT_DISK_SCAN. */
void disk_scan(struct sim *sim, unsigned index, const struct effect_disk_scan *effect);
/* Queue the open batch as a commit. Return false if it was written at once and that failed; the
 * process must then exit without executing further effects. */
bool disk_commit(struct sim *sim, unsigned index, const struct effect_disk_commit *effect);
/* Lose data on the disk of a node that is down, and return the kind of loss. The kind becomes
 * DATA_LOSS_MARKER if no rollback was possible. After a rollback, `copy` holds what the node will
 * report at its next start. */
enum data_loss disk_lose_data(struct sim *sim, unsigned index, enum data_loss kind,
                              struct peer_record *copy);
/* Return the contents of the commit marker file, or NULL if the file is missing. */
const struct commit_marker *disk_marker(const struct sim *sim, unsigned index);
/* Copy the current disk contents of node `from` to node `to`. */
void disk_copy(struct sim *sim, unsigned from, unsigned to);
/* Return the shared-memory commit marker that the last process left. */
const struct last_commit *disk_shared_marker(const struct sim *sim, unsigned index);

/* Clear the shared-memory commit marker. */
void disk_clear_shared_marker(struct sim *sim, unsigned index);
/* Make the shared-memory commit marker say that the open batch has been closed. */
void disk_note_batch_closed(struct sim *sim, unsigned index);
/* Write the closed commits of a running node at once, so that its store is what a snapshot would
 * hold. Return false if the disk hangs, or if the write has failed and ended the process. */
bool disk_catch_up(struct sim *sim, unsigned index);
/* Write all closed commits at once, as a process does before it exits by itself. */
void disk_write_all(struct sim *sim, unsigned index);
/* Sync the store and note that in the commit marker, as a graceful stop does. */
void disk_close(struct sim *sim, unsigned index);
/* Reopen the store for a new process. */
void disk_start(struct sim *sim, unsigned index);
/* Make one of the next three commits or syncs of a running node fail. */
void disk_fail_write(struct sim *sim, unsigned index);

/* End all faults of the disk and complete its pending requests at once. */
void disk_end_faults(struct sim *sim, unsigned index);
/* Drop the requests and the unwritten commits of a process that has exited. With `power`, also
 * lose unsynced commits. */
void disk_node_gone(struct sim *sim, unsigned index, bool power);

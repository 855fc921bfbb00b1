/* tests/sim/world/node.h - a simulated machine: process, clocks and event loop. */
#pragma once

#include "base/list.h"
#include "node/node.h"
#include "tests/sim/faults/swarm.h"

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
    /* The loaded pieces since the first that found the store behind. Statistics reset it. */
    unsigned pieces_while_behind;
    bool reads_failed;  /* A disk read has failed or may have failed. */
    bool has_recovered; /* The running process has read its store. */
    bool damaged;       /* The disk lost synced data, and the rebuild has not finished. */
    bool rebuilding;    /* The node reported data loss in its last step. */
    uint32_t damaged_epoch;
    bool left;                /* The node has permanently left the cluster. */
    struct buf configuration; /* The configuration received on joining. */
    bool is_alone; /* The process was started without join, although its disk is empty. */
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
/* If the node is paused, postpone `event` until its pause ends and return true. */
bool node_postpones(struct sim *sim, const struct sim_node *node, struct sim_event *event);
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

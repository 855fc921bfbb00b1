/* redis/host/process.h - what the Redis server knows of the process that runs it. */
#pragma once

#include "base/duration_histogram.h"
#include "base/log_level.h"
#include "storage/storage.h"

/* The kind of Redis server that a client port presents. */
enum listener_mode {
    LISTENER_STANDALONE, /* client-listen: a standalone Redis server. */
    LISTENER_CLUSTER,    /* cluster-listen: a Redis Cluster node. */
    LISTENER_SENTINEL,   /* sentinel-listen: a Redis Sentinel. */
    /* replica-listen: a standalone server that calls itself a replica. A session that is opened in
     * this mode has LISTENER_STANDALONE and `is_replica_port`. */
    LISTENER_REPLICA,
    LISTENERS_COUNT,
    /* Not a port: a request of the HTTP interface for keys. A session that is opened in this mode
     * has LISTENER_STANDALONE and `serves_http_keys`. */
    LISTENER_HTTP_KEYS,
};

/* The latest compaction that RF.COMPACT has started. */
struct compaction_report {
    enum compaction_state {
        COMPACTION_NONE,
        COMPACTION_RUNNING,
        COMPACTION_DONE,
        COMPACTION_CANCELLED,
        COMPACTION_NO_SPACE,
        COMPACTION_FAILED,
    } state;
    uint64_t done_bytes, total_bytes; /* Of the data files that existed at its start. */
    uint64_t freed_bytes;             /* By how much the store has shrunk, once it is done. */
};

/* The stores in the data directory that were set aside. */
struct old_stores {
    uint32_t count;
    char first[48];   /* The name of the oldest one's directory, if there is one. */
    bool is_deleting; /* One more is being deleted. */
};

/* Process statistics that the shell measures and the core reports in INFO and `status`. */
struct shell_stats {
    uint64_t resident_bytes, cpu_user_us, cpu_system_us, disk_free_bytes;
    uint64_t machine_bytes; /* Physical memory of the machine. */
    uint32_t process_id;
    uint64_t cpu_percent;                          /* Since the previous report; 100 is one core. */
    uint64_t certificate_expiry_ms;                /* See certificate_expiry_ms(); 0 without TLS. */
    uint64_t syscalls_read, syscalls_write, syncs; /* Totals since the process started. */
    uint64_t slice_us_max; /* Longest time for which the event loop served no connection. */
    uint64_t disk_wait_ms; /* How long an operation on the disk takes; see disk_watch(). */
    bool store_is_behind;  /* See rocks_is_behind. It is newer than `storage`. */
    bool is_host_starting; /* The instances of this host have not all caught up yet. */
    uint64_t traces_written, traces_dropped; /* Lines of the trace file. */
    struct duration_histogram fsyncs; /* The durations of the syncs of the write-ahead log. */
    struct duration_histogram steps;  /* The durations of the steps of the event loop. */
    struct storage_stats storage;
    struct compaction_report compaction;
    struct old_stores old_stores;
};

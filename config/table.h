/* config/table.h - the table of all options, with the field, type, range, default and
 * description of each.
 *
 * Only options.c includes this file. `ringfort help config` and the configuration reference are
 * generated from it. */
#pragma once

#include "config/options.h"

enum kind {
    KIND_NUMBER,      /* A 32-bit number from min to max. */
    KIND_POWER,       /* A KIND_NUMBER that is a power of two. */
    KIND_OR_NEVER,    /* A KIND_NUMBER, or -1, stored as UINT32_MAX. */
    KIND_OR_DEFAULT,  /* A KIND_NUMBER, or "default", stored as 0. */
    KIND_SIZE,        /* A 64-bit size with an optional unit; "auto" if that is the default. */
    KIND_SWITCH,      /* A bool: yes or no. */
    KIND_CHOICE,      /* An enum: one of `choices`. */
    KIND_CONSISTENCY, /* db.N.consistency; the field is a struct options_database. */
    KIND_TEXT,        /* Any text that fits the field. */
    KIND_SECRET,      /* A KIND_TEXT that is never shown. */
    KIND_NAME,        /* 1 to 63 letters, digits, '.', '_' and '-'. */
    KIND_RACK,        /* A KIND_NAME that may contain '/' or be empty. */
    KIND_LISTEN,      /* host:port, or off. */
    KIND_ADDRESS,     /* host:port, or empty. */
    KIND_ADDRESSES,   /* Comma-separated host:port, or empty. */
    KIND_MEMBERS,
    KIND_EVENTS, /* Letters of notify-keyspace-events. */
    KIND_PERCENTILES,
};

struct option {
    const char *name;
    enum kind kind;
    size_t offset, size;
    uint64_t min, max;
    const char *initial;
    const char *const *choices; /* NULL-terminated; the index is the value of the enum. */
    const char *help;
};

#define FIELD(member) offsetof(struct options, member), sizeof(((struct options *)0)->member)
#define KB ((uint64_t)1024)
#define MB (1024 * KB)
#define GB (1024 * MB)

/* options.c stores enums and counts as 32-bit numbers. */
_Static_assert(sizeof(enum consistency) == 4 && sizeof(enum sync_mode) == 4, "enums have 32 bits");
_Static_assert(sizeof(enum sloppy_option) == 4, "enums have 32 bits");
_Static_assert(sizeof(unsigned) == 4, "counts have 32 bits");

static const char *const CONSISTENCIES[] = {"linearizable", "quorum", NULL};
static const char *const DATABASE_CONSISTENCIES[] = {"default", "linearizable", "quorum", NULL};
static const char *const SLOPPIES[] = {"default", "yes", "no", NULL};
static const char *const SYNCS[] = {"always", "interval", "os", NULL};
static const char *const ALLOW_OPENS[] = {"no", "http", "yes", NULL};
static const char *const TLS_AUTHS[] = {"yes", "no", "optional", NULL};
static const char *const LOG_LEVELS[] = {"debug", "info", "warning", "error", NULL};
static const char *const DEBUG_COMMANDS[] = {"no", "yes", "local", NULL};
static const char *const LOG_FORMATS[] = {"text", "json", NULL};

#define DATABASE(i)                                                                                \
    {"db." #i ".r",                                                                                \
     KIND_OR_DEFAULT,                                                                              \
     FIELD(databases[i].r),                                                                        \
     1,                                                                                            \
     OPTIONS_N_MAX,                                                                                \
     "default",                                                                                    \
     NULL,                                                                                         \
     "Overrides r for database " #i "."},                                                          \
        {"db." #i ".w",                                                                            \
         KIND_OR_DEFAULT,                                                                          \
         FIELD(databases[i].w),                                                                    \
         1,                                                                                        \
         OPTIONS_N_MAX,                                                                            \
         "default",                                                                                \
         NULL,                                                                                     \
         "Overrides w for database " #i "."},                                                      \
        {"db." #i ".consistency",                                                                  \
         KIND_CONSISTENCY,                                                                         \
         FIELD(databases[i]),                                                                      \
         0,                                                                                        \
         0,                                                                                        \
         "default",                                                                                \
         DATABASE_CONSISTENCIES,                                                                   \
         "Overrides consistency for database " #i "."},                                            \
    {                                                                                              \
        "db." #i ".sloppy-quorum", KIND_CHOICE, FIELD(databases[i].sloppy), 0, 0, "default",       \
            SLOPPIES, "Overrides sloppy-quorum for database " #i "."                               \
    }

static const struct option OPTIONS[] = {
    {"data-dir", KIND_TEXT, FIELD(data_dir), 1, 0, "./ringfort-data", NULL,
     "Directory for this node's data. It is created if it does not exist."},
    {"client-listen", KIND_LISTEN, FIELD(client_listen), 0, 0, "127.0.0.1:6379", NULL,
     "Address for clients that expect a standalone Redis server."},
    {"cluster-listen", KIND_LISTEN, FIELD(cluster_listen), 0, 0, "off", NULL,
     "Address for Redis Cluster clients."},
    {"http-listen", KIND_LISTEN, FIELD(http_listen), 0, 0, "off", NULL,
     "Address for the web console, the health checks, /metrics and /v1/keys."},
    {"peer-listen", KIND_LISTEN, FIELD(peer_listen), 0, 0, OPTIONS_PEER_LISTEN, NULL,
     "Address for the other nodes of the cluster (TCP and UDP)."},
    {"advertise-client", KIND_ADDRESS, FIELD(advertise_client), 0, 0, "", NULL,
     "Address at which others reach client-listen, if it differs."},
    {"advertise-cluster", KIND_ADDRESS, FIELD(advertise_cluster), 0, 0, "", NULL,
     "Address at which others reach cluster-listen, if it differs."},
    {"advertise-peer", KIND_ADDRESS, FIELD(advertise_peer), 0, 0, "", NULL,
     "Address at which other nodes reach peer-listen, if it differs."},
    {"initial-members", KIND_MEMBERS, FIELD(members), 0, 0, "", NULL,
     "Members of a new cluster, separated by commas, each as name@host:port with optional "
     "rack=dc1/r1 and weight=1. The list must be the same on all of them."},
    {"join", KIND_ADDRESSES, FIELD(join), 0, 0, "", NULL,
     "Client addresses of members of a running cluster that this node joins."},
    {"replace", KIND_RACK, FIELD(replace), 0, 0, "", NULL,
     "With join: name of the member that this node replaces."},
    {"cluster-name", KIND_NAME, FIELD(cluster_name), 0, 0, "ringfort", NULL,
     "Name of the cluster, as shown in status output."},
    {"node-name", KIND_NAME, FIELD(node_name), 0, 0, "", NULL,
     "Name of this node. The default is the host name."},
    {"rack", KIND_RACK, FIELD(rack), 0, 0, "", NULL,
     "Location of this node, such as dc1/r1. Replicas are spread across racks."},
    {"weight", KIND_NUMBER, FIELD(weight), 0, 1000, "1", NULL,
     "Relative share of the data that this node stores. 0 makes it a router, which stores "
     "nothing."},
    {"partitions", KIND_POWER, FIELD(partitions), 1, 16384, "1024", NULL,
     "Number of partitions of the ring. It cannot be changed after the cluster is created."},
    {"n", KIND_NUMBER, FIELD(n), 1, OPTIONS_N_MAX, "3", NULL,
     "Replication factor: the number of replicas of each key."},
    {"r", KIND_NUMBER, FIELD(r), 1, OPTIONS_N_MAX, "2", NULL,
     "Number of replicas that must answer a read."},
    {"w", KIND_NUMBER, FIELD(w), 1, OPTIONS_N_MAX, "2", NULL,
     "Number of replicas that must acknowledge a write."},
    {"consistency", KIND_CHOICE, FIELD(consistency), 0, 0, "linearizable", CONSISTENCIES,
     "Consistency level. With quorum, a request takes one round trip and the last write wins. It "
     "cannot be changed after the cluster is created."},
    {"sloppy-quorum", KIND_SWITCH, FIELD(sloppy_quorum), 0, 0, "no", NULL,
     "With consistency quorum: let fallback nodes acknowledge writes for replicas that are down "
     "(hinted handoff)."},
    {"sync", KIND_CHOICE, FIELD(sync), 0, 0, "always", SYNCS,
     "When plain writes are synced to disk: before they are acknowledged (always), every "
     "sync-interval-ms (interval), or when the operating system decides (os). Transactions are "
     "always synced."},
    {"sync-interval-ms", KIND_NUMBER, FIELD(sync_interval_ms), 10, 60000, "1000", NULL,
     "Time between syncs if sync is interval."},
    {"commit-marker-sync-ms", KIND_NUMBER, FIELD(commit_marker_sync_ms), 0, 60000, "1000", NULL,
     "Longest delay before the commit marker, which detects lost writes at startup, is synced to "
     "disk. 0 syncs it before every acknowledgement."},
    {"request-timeout-ms", KIND_NUMBER, FIELD(request_timeout_ms), 10, 60000, "1000", NULL,
     "Request timeout. The reply is -TRYAGAIN, or -UNCERTAIN if a write may have been applied."},
    {"max-clock-drift-ms", KIND_NUMBER, FIELD(max_clock_drift_ms), 1, 60000, "500", NULL,
     "Largest tolerated difference between the clocks of two nodes."},
    {"secret-file", KIND_TEXT, FIELD(secret_file), 0, 0, "", NULL,
     "File with the secret that authenticates and encrypts the traffic between nodes."},
    {"accept-secret-file", KIND_TEXT, FIELD(accept_secret_file), 0, 0, "", NULL,
     "File with a second secret that this node accepts while the secret is rotated."},
    {"tls-cert-file", KIND_TEXT, FIELD(tls.cert_file), 0, 0, "", NULL,
     "PEM file with the node's certificate and its chain. If it is set, client-listen and "
     "cluster-listen accept only TLS. The TLS files are reloaded when they change."},
    {"tls-key-file", KIND_TEXT, FIELD(tls.key_file), 0, 0, "", NULL,
     "PEM file with the unencrypted private key of tls-cert-file."},
    {"tls-ca-cert-file", KIND_TEXT, FIELD(tls.ca_cert_file), 0, 0, "", NULL,
     "PEM file with the authorities that sign the certificates of clients, and of the members that "
     "this node joins."},
    {"tls-auth-clients", KIND_CHOICE, FIELD(tls.auth_clients), 0, 0, "yes", TLS_AUTHS,
     "With tls-ca-cert-file: whether clients must present a certificate. With optional, a "
     "certificate is verified if there is one."},
    {"tls-http", KIND_SWITCH, FIELD(tls.http), 0, 0, "no", NULL,
     "Serve HTTPS on http-listen, with the same certificate and verification of clients."},
    {"requirepass", KIND_SECRET, FIELD(requirepass), 0, 0, "", NULL,
     "Password that clients must send with AUTH."},
    {"requirepass-file", KIND_TEXT, FIELD(requirepass_file), 0, 0, "", NULL,
     "File with the client password, as an alternative to requirepass."},
    {"users-file", KIND_TEXT, FIELD(users_file), 0, 0, "", NULL,
     "File with ACL users, one per line, in the format of ACL LIST."},
    {"users-max-stale-ms", KIND_NUMBER, FIELD(users_max_stale_ms), 0, 86400000, "0", NULL,
     "A node that has reached fewer than half of the members for this long stops serving, because "
     "it may have missed a change of users. 0 disables the limit."},
    {"allow-open", KIND_CHOICE, FIELD(allow_open), 0, 0, "no", ALLOW_OPENS,
     "Allow listening on a non-loopback address without a password or secret: never (no), for "
     "http-listen only (http), or for all ports (yes)."},
    {"log-level", KIND_CHOICE, FIELD(log_level), 0, 0, "info", LOG_LEVELS,
     "Lowest level that is logged."},
    {"log-format", KIND_CHOICE, FIELD(log_format), 0, 0, "text", LOG_FORMATS,
     "Format of log lines."},
    {"slowlog-log-slower-than", KIND_OR_NEVER, FIELD(slowlog_slower_than_us), 0, UINT32_MAX - 1,
     "10000", NULL,
     "SLOWLOG records commands that take at least this many microseconds. -1 disables it."},
    {"slowlog-max-len", KIND_NUMBER, FIELD(slowlog_max_len), 0, 100000, "128", NULL,
     "Number of commands that SLOWLOG keeps."},
    {"latency-monitor-threshold", KIND_NUMBER, FIELD(latency_threshold_ms), 0, 3600000, "0", NULL,
     "LATENCY records commands that take at least this many milliseconds. 0 disables it."},
    {"latency-tracking", KIND_SWITCH, FIELD(latency_tracking), 0, 0, "yes", NULL,
     "Keep a latency histogram per command for LATENCY HISTOGRAM and INFO latencystats."},
    {"latency-tracking-info-percentiles", KIND_PERCENTILES, FIELD(latency_percentiles), 0, 0,
     "50 99 99.9", NULL, "Percentiles that INFO latencystats reports."},
    {"notify-keyspace-events", KIND_EVENTS, FIELD(notify_events), 0, 0, "", NULL,
     "Classes of keyspace events to publish, with the letters of Redis. KEA selects the usual "
     "ones."},
    {"enable-debug-command", KIND_CHOICE, FIELD(enable_debug_command), 0, 0, "no", DEBUG_COMMANDS,
     "Clients that may use DEBUG: none (no), all (yes), or those on this host (local)."},
    {"max-clients", KIND_NUMBER, FIELD(max_clients), 1, 1000000, "10000", NULL,
     "Maximum number of client connections."},
    {"timeout", KIND_NUMBER, FIELD(client_idle_s), 0, INT32_MAX, "0", NULL,
     "Close a client connection after this many idle seconds. 0 disables the timeout."},
    {"large-value-bytes", KIND_SIZE, FIELD(large_value_bytes), 4 * KB, 512 * MB, "256kb", NULL,
     "Values of at least this size are stored and replicated in chunks."},
    {"large-bytes-per-second", KIND_SIZE, FIELD(large_bytes_per_second), 64 * KB, 64 * GB, "512mb",
     NULL, "Maximum rate at which this node writes, reads and fetches large values."},
    {"max-value-bytes", KIND_SIZE, FIELD(max_value_bytes), KB, 512 * MB, "64mb", NULL,
     "Maximum size of a value."},
    {"max-request-bytes", KIND_SIZE, FIELD(max_request_bytes), KB, GB, "128mb", NULL,
     "Maximum size of a command with all its arguments."},
    {"cache-bytes", KIND_SIZE, FIELD(cache_bytes), MB, 1024 * GB, "auto", NULL,
     "Memory for the record cache and RocksDB's indexes. auto uses an eighth of the usable "
     "memory."},
    {"write-buffer-bytes", KIND_SIZE, FIELD(write_buffer_bytes), 64 * KB, GB, "32mb", NULL,
     "Size of a RocksDB memtable."},
    {"disk-reserve", KIND_SIZE, FIELD(disk_reserve_bytes), 0, 1024 * GB, "2gb", NULL,
     "Disk space to keep free. Below it, the node forwards writes to other replicas. 0 disables "
     "the check."},
    {"client-pipeline-max", KIND_NUMBER, FIELD(client_pipeline_max), 1, 1000000, "1024", NULL,
     "Maximum number of commands in flight per connection. Above it, the node stops reading from "
     "the connection."},
    {"client-output-max-bytes", KIND_SIZE, FIELD(client_output_max_bytes), 64 * KB,
     OPTIONS_OUTPUT_MAX, "256mb", NULL,
     "A connection with more unsent replies than this is closed."},
    {"client-pause-bytes", KIND_SIZE, FIELD(client_pause_bytes), 4 * KB, GB, "1mb", NULL,
     "The node stops reading from a connection with more unsent replies than this."},
    {"maxmemory-clients", KIND_SIZE, FIELD(clients_max_bytes), 0, 1024 * GB, "4gb", NULL,
     "Memory limit for all running commands and the buffers of all connections. Near it, large "
     "commands fail with -BUSY. Above it, the largest connections are closed. 0 means no limit."},
    {"pubsub-max-bytes", KIND_SIZE, FIELD(pubsub_max_bytes), 0, 64 * GB, "256mb", NULL,
     "Memory limit for subscriptions. Above it, new subscriptions are refused."},
    {"pubsub-output-max-bytes", KIND_SIZE, FIELD(pubsub_output_max_bytes), 4 * KB,
     OPTIONS_OUTPUT_MAX, "32mb", NULL,
     "A subscriber with more unsent messages than this is disconnected."},
    {"pubsub-output-soft-bytes", KIND_SIZE, FIELD(pubsub_output_soft_bytes), 4 * KB,
     OPTIONS_OUTPUT_MAX, "8mb", NULL,
     "A subscriber with more unsent messages than this for pubsub-output-soft-ms is disconnected."},
    {"pubsub-output-soft-ms", KIND_NUMBER, FIELD(pubsub_output_soft_ms), 0, 3600000, "60000", NULL,
     "Time for which a subscriber may exceed pubsub-output-soft-bytes."},
    {"requests-max", KIND_NUMBER, FIELD(requests_max), 1, 10000000, "100000", NULL,
     "Maximum number of operations in flight on this node. Further requests fail with -BUSY."},
    {"admitted-requests-max", KIND_NUMBER, FIELD(admitted_requests_max), 1, 10000000, "1024", NULL,
     "Admission control: maximum number of client operations that run at once. Further operations "
     "wait, and connections are served round-robin."},
    {"script-max-time-ms", KIND_NUMBER, FIELD(script_max_time_ms), 1, 3600000, "5000", NULL,
     "A Lua script or function that executes for longer is aborted, and writes nothing."},
    {"script-max-memory-bytes", KIND_SIZE, FIELD(script_max_memory_bytes), MB, GB, "64mb", NULL,
     "A Lua script or function that needs more memory is aborted, and writes nothing."},
    {"stream-node-max-entries", KIND_NUMBER, FIELD(stream_node_max_entries), 1, 1000000, "100",
     NULL, "Approximate trimming of a stream removes entries in blocks of this size."},
    {"txn-max-keys", KIND_NUMBER, FIELD(txn.keys_max), 1, 100000000, "1000000", NULL,
     "Maximum number of keys that one transaction reads or writes."},
    {"txn-max-bytes", KIND_SIZE, FIELD(txn.bytes_max), KB, 16 * GB, "256mb", NULL,
     "Maximum size of one transaction's commands, and of the data that it reads and writes."},
    {"txn-max-time-ms", KIND_NUMBER, FIELD(txn.time_max_ms), 10, 3600000, "10000", NULL,
     "Time in which a transaction must reach its commit, including queueing and retries. Each "
     "further declared key adds 1 ms."},
    {"txn-token-ttl-s", KIND_NUMBER, FIELD(txn.token_ttl_s), 1, 2592000, "600", NULL,
     "Time for which RF.WITH TOKEN remembers a token and its reply."},
    {"peer-queue-max-bytes", KIND_SIZE, FIELD(peer_queue_max_bytes), MB, 16 * GB, "64mb", NULL,
     "Maximum size of the send queue of a peer. Above it, replicated writes are dropped and later "
     "repaired by anti-entropy."},
    {"log-partition-max-bytes", KIND_SIZE, FIELD(log_partition_max_bytes), 4 * KB, GB, "256kb",
     NULL,
     "Maximum size of a partition's log of recent writes, which anti-entropy reads. Above it, the "
     "oldest entries are dropped."},
    {"transfer-chunk-keys", KIND_NUMBER, FIELD(transfer_chunk_keys), 1, 100000, "2000", NULL,
     "Maximum number of keys in one message of a partition transfer."},
    {"transfer-bytes-per-second", KIND_SIZE, FIELD(transfer_bytes_per_second), 64 * KB, 64 * GB,
     "200mb", NULL, "Maximum rate at which this node sends partition transfers."},
    {"scrub-bytes-per-second", KIND_SIZE, FIELD(scrub_bytes_per_second), 4 * KB, 64 * GB, "4mb",
     NULL, "Maximum rate at which scrubbing reads stored data to detect corruption."},
    {"scrub-period-s", KIND_NUMBER, FIELD(scrub_period_s), 1, 31536000, "86400", NULL,
     "Time between the starts of two scrubs."},
    {"backup-max-age-s", KIND_NUMBER, FIELD(backup_max_age_s), 0, 315360000, "172800", NULL,
     "A cluster whose latest backup is older than this has an alert. 0 disables the alert."},
    {"page-gc-period-s", KIND_NUMBER, FIELD(page_gc_period_s), 1, 31536000, "600", NULL,
     "Pause between two searches for the leftover pages of deleted collections."},
    {"hint-bytes-max", KIND_SIZE, FIELD(hint_bytes_max), KB, 1024 * GB, "256mb", NULL,
     "Maximum size of the hints that this node stores for other nodes. Further hints are refused."},
    {"hint-bytes-per-second", KIND_SIZE, FIELD(hint_bytes_per_second), 64 * KB, 16 * GB, "10mb",
     NULL, "Maximum rate at which hinted handoff delivers hints."},
    {"siblings-max", KIND_NUMBER, FIELD(siblings_max), 1, 1024, "32", NULL,
     "Maximum number of siblings that causal writes may create for one key."},
    {"hedge-ms", KIND_NUMBER, FIELD(hedge_ms), 1, 60000, "50", NULL,
     "Time after which a request is also sent to another replica. It applies until the latency of "
     "the first replica has been measured."},
    {"peer-alive-ms", KIND_NUMBER, FIELD(peer_alive_ms), 10, 60000, "1000", NULL,
     "A peer that has sent nothing for this long is considered down."},
    /* The gossip options are the parameters of SWIM and Lifeguard; gossip/ has the formulas. */
    {"gossip-probe-ms", KIND_NUMBER, FIELD(gossip.probe_ms), 0, 60000, "500", NULL,
     "Interval between UDP probes of the gossip failure detector, multiplied by the local health "
     "score plus 1. 0 disables gossip."},
    {"gossip-timeout-min-ms", KIND_NUMBER, FIELD(gossip.timeout_min_ms), 1, 30000, "50", NULL,
     "Minimum timeout of a probe. The timeout follows the measured round-trip time, up to half of "
     "gossip-probe-ms, and is multiplied by the local health score plus 1."},
    {"gossip-indirect-probes", KIND_NUMBER, FIELD(gossip.indirect), 1, TIMING_INDIRECT_MAX, "3",
     NULL,
     "Number of other members that are asked to probe a member after a direct probe times out."},
    {"gossip-health-max", KIND_NUMBER, FIELD(gossip.health_max), 0, 32, "8", NULL,
     "Maximum local health score. The score starts at 0 and rises with each missed answer, so that "
     "a slow node waits longer before it suspects others."},
    {"gossip-retransmit-mult", KIND_NUMBER, FIELD(gossip.retransmits), 2, 20, "4", NULL,
     "Each membership update is sent this value * ceil(log10(members + 1)) times."},
    {"gossip-suspicion-mult", KIND_NUMBER, FIELD(gossip.suspicion_min), 2, 100, "5", NULL,
     "Minimum time before a suspected member is declared dead: this value * max(1, log10(members)) "
     "* gossip-probe-ms."},
    {"gossip-suspicion-max-mult", KIND_NUMBER, FIELD(gossip.suspicion_max), 1, 100, "6", NULL,
     "Initial suspicion timeout, as a multiple of the minimum. The timeout falls to the minimum as "
     "other members confirm the suspicion."},
    {"gossip-push-pull-ms", KIND_NUMBER, FIELD(gossip_push_pull_ms), 1000, 3600000, "30000", NULL,
     "Interval at which a node exchanges its full member list with one other member over TCP."},
    {"anti-entropy-interval-ms", KIND_NUMBER, FIELD(anti_entropy_interval_ms), 10, 60000, "1000",
     NULL, "Interval at which replicas exchange version vectors to find missed writes."},
    {"actor-gc-threshold", KIND_NUMBER, FIELD(actor_gc_threshold), 0, 65536, "16", NULL,
     "Number of dead actors (node identities from before an unclean stop) that a version vector "
     "may hold before they are garbage-collected. 0 disables actor GC."},
    DATABASE(0),
    DATABASE(1),
    DATABASE(2),
    DATABASE(3),
    DATABASE(4),
    DATABASE(5),
    DATABASE(6),
    DATABASE(7),
    DATABASE(8),
    DATABASE(9),
    DATABASE(10),
    DATABASE(11),
    DATABASE(12),
    DATABASE(13),
    DATABASE(14),
    DATABASE(15),
};

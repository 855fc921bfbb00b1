/* node/config/table.h - all keys of the configuration: a row says where a key lies, what it may be,
 * its default, and its line in `ringfort help server`. For options.c only. */
#pragma once

#include "node/config/options.h"

enum kind {
    KIND_NUMBER,      /* 32 bits, min..max. */
    KIND_POWER,       /* As KIND_NUMBER, a power of two. */
    KIND_OR_NEVER,    /* As KIND_NUMBER, or -1, which is UINT32_MAX. */
    KIND_OR_DEFAULT,  /* As KIND_NUMBER, or the word "default", which is 0. */
    KIND_SIZE,        /* 64 bits, min..max, kb, mb, gb; or "auto" if that is the default. */
    KIND_SWITCH,      /* bool: yes or no. */
    KIND_CHOICE,      /* An enum: one of `choices`. */
    KIND_CONSISTENCY, /* db.N.consistency: lies in a struct options_database. */
    KIND_TEXT,        /* Anything that fits. */
    KIND_SECRET,      /* As KIND_TEXT, never shown. */
    KIND_NAME,        /* Letters, digits, '.', '_' and '-', 1..63. */
    KIND_RACK,        /* As KIND_NAME with '/', or nothing. */
    KIND_LISTEN,      /* host:port, or off. */
    KIND_ADDRESS,     /* host:port, or nothing. */
    KIND_ADDRESSES,   /* host:port,... or nothing. */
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
    const char *const *choices; /* Ends with NULL; its index is the enum's value. */
    const char *help;
};

#define FIELD(member) offsetof(struct options, member), sizeof(((struct options *)0)->member)
#define KB ((uint64_t)1024)
#define MB (1024 * KB)
#define GB (1024 * MB)

/* Enums and counts are written through one 32-bit path. */
_Static_assert(sizeof(enum consistency) == 4 && sizeof(enum sync_mode) == 4, "enums have 32 bits");
_Static_assert(sizeof(enum sloppy_option) == 4, "enums have 32 bits");
_Static_assert(sizeof(unsigned) == 4, "counts have 32 bits");

static const char *const CONSISTENCIES[] = {"linearizable", "quorum", NULL};
static const char *const DATABASE_CONSISTENCIES[] = {"default", "linearizable", "quorum", NULL};
static const char *const SLOPPIES[] = {"default", "yes", "no", NULL};
static const char *const SYNCS[] = {"always", "interval", "os", NULL};
static const char *const ALLOW_OPENS[] = {"no", "http", "yes", NULL};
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
     "answers that a read of database " #i " waits for"},                                          \
        {"db." #i ".w",                                                                            \
         KIND_OR_DEFAULT,                                                                          \
         FIELD(databases[i].w),                                                                    \
         1,                                                                                        \
         OPTIONS_N_MAX,                                                                            \
         "default",                                                                                \
         NULL,                                                                                     \
         "acknowledgements that a write of database " #i " waits for"},                            \
        {"db." #i ".consistency",                                                                  \
         KIND_CONSISTENCY,                                                                         \
         FIELD(databases[i]),                                                                      \
         0,                                                                                        \
         0,                                                                                        \
         "default",                                                                                \
         DATABASE_CONSISTENCIES,                                                                   \
         "linearizable or quorum, for database " #i},                                              \
    {                                                                                              \
        "db." #i ".sloppy-quorum", KIND_CHOICE, FIELD(databases[i].sloppy), 0, 0, "default",       \
            SLOPPIES, "fallbacks count for writes of database " #i                                 \
    }

static const struct option OPTIONS[] = {
    {"data-dir", KIND_TEXT, FIELD(data_dir), 1, 0, "./ringfort-data", NULL,
     "directory of this node's data; made when missing"},
    {"client-listen", KIND_LISTEN, FIELD(client_listen), 0, 0, "127.0.0.1:6379", NULL,
     "host:port for plain Redis clients, or off"},
    {"cluster-listen", KIND_LISTEN, FIELD(cluster_listen), 0, 0, "off", NULL,
     "host:port for Redis Cluster clients, or off"},
    {"http-listen", KIND_LISTEN, FIELD(http_listen), 0, 0, "off", NULL,
     "host:port for the dashboard at /, /healthz, /readyz, /metrics and more, or off"},
    {"peer-listen", KIND_LISTEN, FIELD(peer_listen), 0, 0, OPTIONS_PEER_LISTEN, NULL,
     "host:port for the other nodes, or off"},
    {"advertise-client", KIND_ADDRESS, FIELD(advertise_client), 0, 0, "", NULL,
     "host:port under which others reach client-listen"},
    {"advertise-cluster", KIND_ADDRESS, FIELD(advertise_cluster), 0, 0, "", NULL,
     "host:port under which others reach cluster-listen"},
    {"advertise-peer", KIND_ADDRESS, FIELD(advertise_peer), 0, 0, "", NULL,
     "host:port under which others reach peer-listen"},
    {"initial-members", KIND_MEMBERS, FIELD(members), 0, 0, "", NULL,
     "name@host:port rack=dc1/r1 weight=1, ... the same on every node"},
    {"join", KIND_ADDRESSES, FIELD(join), 0, 0, "", NULL,
     "host:port,... where members of a running cluster serve plain clients: it takes this node in"},
    {"replace", KIND_RACK, FIELD(replace), 0, 0, "", NULL,
     "with join: the member that leaves the cluster for this one"},
    {"cluster-name", KIND_NAME, FIELD(cluster_name), 0, 0, "ringfort", NULL,
     "name of the cluster, for people"},
    {"node-name", KIND_NAME, FIELD(node_name), 0, 0, "", NULL,
     "name of this node; the host's name when not given"},
    {"rack", KIND_RACK, FIELD(rack), 0, 0, "", NULL, "where this node stands, as dc1/r1"},
    {"weight", KIND_NUMBER, FIELD(weight), 1, 1000, "1", NULL,
     "share of the data that this node takes"},
    {"partitions", KIND_POWER, FIELD(partitions), 1, 16384, "1024", NULL,
     "arcs of the ring; fixed when the cluster is made"},
    {"n", KIND_NUMBER, FIELD(n), 1, OPTIONS_N_MAX, "3", NULL, "copies of every key"},
    {"r", KIND_NUMBER, FIELD(r), 1, OPTIONS_N_MAX, "2", NULL, "answers that a read waits for"},
    {"w", KIND_NUMBER, FIELD(w), 1, OPTIONS_N_MAX, "2", NULL,
     "acknowledgements that a write waits for"},
    {"consistency", KIND_CHOICE, FIELD(consistency), 0, 0, "linearizable", CONSISTENCIES,
     "linearizable, or quorum: one round, the newest write wins"},
    {"sloppy-quorum", KIND_SWITCH, FIELD(sloppy_quorum), 0, 0, "no", NULL,
     "with consistency quorum, the next live nodes stand in for owners that are down"},
    {"sync", KIND_CHOICE, FIELD(sync), 0, 0, "always", SYNCS,
     "when a write is durable: fsynced, or handed to the system"},
    {"sync-interval-ms", KIND_NUMBER, FIELD(sync_interval_ms), 10, 60000, "1000", NULL,
     "period of fsync with sync interval"},
    {"anchor-sync-ms", KIND_NUMBER, FIELD(anchor_sync_ms), 0, 60000, "1000", NULL,
     "how far the anchor on the disk may lag behind; 0: before every ack"},
    {"request-timeout-ms", KIND_NUMBER, FIELD(request_timeout_ms), 10, 60000, "1000", NULL,
     "after this a request is answered as it stands"},
    {"max-clock-drift-ms", KIND_NUMBER, FIELD(max_clock_drift_ms), 1, 60000, "500", NULL,
     "how far clocks of nodes may differ"},
    {"secret-file", KIND_TEXT, FIELD(secret_file), 0, 0, "", NULL,
     "file with the secret that the nodes share"},
    {"accept-secret-file", KIND_TEXT, FIELD(accept_secret_file), 0, 0, "", NULL,
     "file with another secret that nodes may come with, while it is being changed"},
    {"requirepass", KIND_SECRET, FIELD(requirepass), 0, 0, "", NULL,
     "password that clients must give"},
    {"requirepass-file", KIND_TEXT, FIELD(requirepass_file), 0, 0, "", NULL,
     "file with the password that clients must give, instead of requirepass"},
    {"users-file", KIND_TEXT, FIELD(users_file), 0, 0, "", NULL,
     "file with what users may do, a line each, as ACL LIST shows them"},
    {"allow-open", KIND_CHOICE, FIELD(allow_open), 0, 0, "no", ALLOW_OPENS,
     "listen beyond this host without a password or secret: no, http-listen alone (http), or yes"},
    {"log-level", KIND_CHOICE, FIELD(log_level), 0, 0, "info", LOG_LEVELS,
     "debug, info, warning or error"},
    {"log-format", KIND_CHOICE, FIELD(log_format), 0, 0, "text", LOG_FORMATS, "text or json"},
    {"slowlog-log-slower-than", KIND_OR_NEVER, FIELD(slowlog_slower_than_us), 0, UINT32_MAX - 1,
     "10000", NULL, "microseconds from which on SLOWLOG keeps a command; -1: never"},
    {"slowlog-max-len", KIND_NUMBER, FIELD(slowlog_max_len), 0, 100000, "128", NULL,
     "commands that SLOWLOG keeps"},
    {"latency-monitor-threshold", KIND_NUMBER, FIELD(latency_threshold_ms), 0, 3600000, "0", NULL,
     "milliseconds from which on LATENCY keeps a command; 0: never"},
    {"latency-tracking", KIND_SWITCH, FIELD(latency_tracking), 0, 0, "yes", NULL,
     "histograms of how long commands take, for LATENCY HISTOGRAM and INFO latencystats"},
    {"latency-tracking-info-percentiles", KIND_PERCENTILES, FIELD(latency_percentiles), 0, 0,
     "50 99 99.9", NULL, "what INFO latencystats shows"},
    {"notify-keyspace-events", KIND_EVENTS, FIELD(notify_events), 0, 0, "", NULL,
     "what happens to keys is published, as in Redis: KEA for everything"},
    {"enable-debug-command", KIND_CHOICE, FIELD(enable_debug_command), 0, 0, "no", DEBUG_COMMANDS,
     "DEBUG is for nobody (no), everybody (yes) or clients of this host (local)"},
    {"max-clients", KIND_NUMBER, FIELD(max_clients), 1, 1000000, "10000", NULL,
     "connections of clients"},
    {"timeout", KIND_NUMBER, FIELD(client_idle_s), 0, INT32_MAX, "0", NULL,
     "seconds of silence after which a client is closed; 0: never"},
    {"large-value-bytes", KIND_SIZE, FIELD(large_value_bytes), 4 * KB, 512 * MB, "256kb", NULL,
     "from this size on a value is kept and sent in pieces"},
    {"large-bytes-per-second", KIND_SIZE, FIELD(large_bytes_per_second), 64 * KB, 64 * GB, "512mb",
     NULL, "maximum rate at which this node writes, reads and fetches large values"},
    {"max-value-bytes", KIND_SIZE, FIELD(max_value_bytes), KB, 512 * MB, "64mb", NULL,
     "size of a value"},
    {"max-request-bytes", KIND_SIZE, FIELD(max_request_bytes), KB, GB, "128mb", NULL,
     "size of a command with all its arguments"},
    {"cache-bytes", KIND_SIZE, FIELD(cache_bytes), MB, 1024 * GB, "auto", NULL,
     "memory for caches, half of it the store's block cache; auto: an eighth of the usable memory"},
    {"write-buffer-bytes", KIND_SIZE, FIELD(write_buffer_bytes), 64 * KB, GB, "32mb", NULL,
     "new data in memory before the store writes a table file"},
    {"disk-reserve", KIND_SIZE, FIELD(disk_reserve_bytes), 0, 1024 * GB, "2gb", NULL,
     "free space on the disk of data-dir below which other owners write; 0 switches it off"},
    {"client-pipeline-max", KIND_NUMBER, FIELD(client_pipeline_max), 1, 1000000, "1024", NULL,
     "commands in flight per connection; then reading pauses"},
    {"client-output-max-bytes", KIND_SIZE, FIELD(client_output_max_bytes), 64 * KB,
     OPTIONS_OUTPUT_MAX, "256mb", NULL, "unread replies per connection; then it is closed"},
    {"client-pause-bytes", KIND_SIZE, FIELD(client_pause_bytes), 4 * KB, GB, "1mb", NULL,
     "unread replies per connection; then reading pauses"},
    {"maxmemory-clients", KIND_SIZE, FIELD(clients_max_bytes), 0, 1024 * GB, "1gb", NULL,
     "buffers of all connections together; then those that hold most are closed; 0: no bound"},
    {"pubsub-max-bytes", KIND_SIZE, FIELD(pubsub_max_bytes), 0, 64 * GB, "256mb", NULL,
     "memory for what clients subscribe to; then more is refused"},
    {"pubsub-output-max-bytes", KIND_SIZE, FIELD(pubsub_output_max_bytes), 4 * KB,
     OPTIONS_OUTPUT_MAX, "32mb", NULL, "unread messages of a subscriber; then it is closed"},
    {"pubsub-output-soft-bytes", KIND_SIZE, FIELD(pubsub_output_soft_bytes), 4 * KB,
     OPTIONS_OUTPUT_MAX, "8mb", NULL,
     "unread messages that a subscriber may keep for pubsub-output-soft-ms"},
    {"pubsub-output-soft-ms", KIND_NUMBER, FIELD(pubsub_output_soft_ms), 0, 3600000, "60000", NULL,
     "how long a subscriber may be above pubsub-output-soft-bytes"},
    {"requests-max", KIND_NUMBER, FIELD(requests_max), 1, 10000000, "100000", NULL,
     "operations in flight; then -BUSY"},
    {"running-max", KIND_NUMBER, FIELD(running_max), 1, 10000000, "1024", NULL,
     "operations of clients in flight; then connections take turns"},
    {"peer-queue-max-bytes", KIND_SIZE, FIELD(peer_queue_max_bytes), MB, 16 * GB, "64mb", NULL,
     "unsent bytes per peer; then deltas are dropped"},
    {"log-partition-max-bytes", KIND_SIZE, FIELD(log_partition_max_bytes), 4 * KB, GB, "256kb",
     NULL, "log of one partition; then its oldest entries go"},
    {"transfer-chunk-keys", KIND_NUMBER, FIELD(transfer_chunk_keys), 1, 100000, "200", NULL,
     "keys that a member is sent at a time when it needs whole partitions"},
    {"transfer-bytes-per-second", KIND_SIZE, FIELD(transfer_bytes_per_second), 64 * KB, 64 * GB,
     "50mb", NULL, "what this node sends to members that need whole partitions"},
    {"scrub-bytes-per-second", KIND_SIZE, FIELD(scrub_bytes_per_second), 4 * KB, 64 * GB, "4mb",
     NULL, "rate at which what is stored is read again, to find what has rotted"},
    {"scrub-period-s", KIND_NUMBER, FIELD(scrub_period_s), 1, 31536000, "86400", NULL,
     "all is read again so many seconds after the last time began"},
    {"hint-bytes-max", KIND_SIZE, FIELD(hint_bytes_max), KB, 1024 * GB, "256mb", NULL,
     "hints that this node keeps for others; then it refuses more"},
    {"hint-bytes-per-second", KIND_SIZE, FIELD(hint_bytes_per_second), 64 * KB, 16 * GB, "10mb",
     NULL, "rate at which hints are delivered"},
    {"siblings-max", KIND_NUMBER, FIELD(siblings_max), 1, 1024, "32", NULL,
     "concurrent versions that a causal write may create"},
    {"hedge-ms", KIND_NUMBER, FIELD(hedge_ms), 1, 60000, "50", NULL,
     "silence of an owner after which the next is asked, until its usual times are known"},
    {"peer-alive-ms", KIND_NUMBER, FIELD(peer_alive_ms), 10, 60000, "1000", NULL,
     "silence after which a peer is not live"},
    /* gossip/timing.h has the formulas and their sources. Who is dead is suspected after 1.58
     * periods and one more (SWIM: e / (e - 1)). */
    {"gossip-probe-ms", KIND_NUMBER, FIELD(gossip.probe_ms), 0, 60000, "500", NULL,
     "to know who is dead, a node probes one by UDP every gossip-probe-ms * (health + 1); 0: off"},
    {"gossip-timeout-min-ms", KIND_NUMBER, FIELD(gossip.timeout_min_ms), 1, 30000, "50", NULL,
     "it may take srtt + 4 rttvar, from this to gossip-probe-ms / 2, times health + 1"},
    {"gossip-indirect", KIND_NUMBER, FIELD(gossip.indirect), 1, TIMING_INDIRECT_MAX, "3", NULL,
     "so many others are then asked to probe it: min(gossip-indirect, members - 2)"},
    {"gossip-health-max", KIND_NUMBER, FIELD(gossip.health_max), 0, 32, "8", NULL,
     "health of a node itself: 0 is well, min(health + 1, this) after each answer that it misses"},
    {"gossip-tells", KIND_NUMBER, FIELD(gossip.retransmits), 2, 20, "4", NULL,
     "a node passes on each rumor gossip-tells * ceil(log10(members + 1)) times"},
    {"gossip-suspicion-min", KIND_NUMBER, FIELD(gossip.suspicion_min), 2, 100, "5", NULL,
     "a suspect is dead after min = this * max(1, log10(members)) * gossip-probe-ms"},
    {"gossip-suspicion-max", KIND_NUMBER, FIELD(gossip.suspicion_max), 1, 100, "6", NULL,
     "or up to max = this * min: max - (max - min) * log(accusers) / log(min(4, members - 1))"},
    {"gossip-push-ms", KIND_NUMBER, FIELD(gossip_push_ms), 1000, 3600000, "30000", NULL,
     "period in which a node exchanges all that it knows of members with one, by TCP"},
    {"clock-exchange-ms", KIND_NUMBER, FIELD(clock_exchange_ms), 10, 60000, "1000", NULL,
     "period of the exchange of durable clocks"},
    {"retire-actors", KIND_NUMBER, FIELD(retire_actors), 0, 65536, "16", NULL,
     "so many identities that nodes had before an unclean stop may stay in a clock; 0: all"},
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

#include "config/subjects.h"

#include "base/glob.h"

static const struct option_subject SUBJECTS[] = {
    {"Listeners and addresses",
     "Where a node accepts connections, and which addresses it tells others. See "
     "[Connecting](../clients/connecting.md) and [Sentinel](../clients/sentinel.md).",
     {"*-listen", "advertise-*", "sentinel-master-names", "peer-address-map"}},
    {"Membership",
     "The identity of a node, how it enters a cluster, and its share of the data. See "
     "[Scaling](../operating/scale.md).",
     {"join", "rejoin-id", "replace", "membership-file", "founding-wait-ms", "cluster-name",
      "node-name", "instances", "weight", "partitions"}},
    {"Quorums and conflicts",
     "Which replicas count toward a quorum, and how much a key may keep of concurrent writes. See "
     "[Consistency](../concepts/consistency.md).",
     {"sloppy-quorum", "scope", "siblings-max", "quorum-collection-max-bytes"}},
    {"Timeouts and failure detection",
     "How long a node waits for others, and how far their clocks may differ. See "
     "[Failure modes](../operating/failure-modes.md).",
     {"request-timeout-ms", "max-clock-drift-ms", "peer-alive-ms", "shutdown-delay-ms",
      "gossip-*"}},
    {"Disk and durability",
     "When writes reach the disk, how much of it stays free, and when deleted data leaves it. See "
     "[Failure modes](../operating/failure-modes.md).",
     {"sync", "sync-*", "wal-*", "disk-reserve", "deleted-data-max-age-s", "flush-undo-s"}},
    {"Memory",
     "How much memory one node uses. These options do not limit the size of the data. See "
     "[Sizing](../operating/sizing.md).",
     {"memory-bytes", "cache-bytes", "write-buffer-bytes", "maxmemory-clients"}},
    {"Eviction",
     "How much data the cluster may hold, and which keys it deletes beyond that. See "
     "[Eviction](../operating/eviction.md).",
     {"maxmemory", "maxmemory-policy", "maxmemory-samples", "lfu-*", "access-table-bytes"}},
    {"Security",
     "The authentication and encryption of connections. See "
     "[Security](../operating/security.md).",
     {"accept-secret-file", "tls-*", "requirepass", "users-*", "allow-open",
      "enable-debug-command"}},
    {"Clients and commands",
     "What one client or request may use, and details of how commands behave. See "
     "[Limits](../concepts/limits.md).",
     {"max-clients", "timeout", "max-value-bytes", "max-request-bytes", "client-output-max-bytes",
      "queue-max-time-ms", "user-turn-us", "stream-*", "redis-version"}},
    {"Transactions and scripts",
     "How large and how long a transaction or a script may be. See "
     "[Transactions](../clients/transactions.md) and [Scripting](../clients/scripting.md).",
     {"txn-*", "script-*"}},
    {"Messages and client-side caching",
     "Which events are published, and how much memory subscribers and tracked keys may take. See "
     "[Client-side caching](../clients/caching.md).",
     {"notify-keyspace-events", "pubsub-*", "tracking-*"}},
    {"Repair and background work",
     "How replicas obtain the writes that they have missed, and how fast that work may run. See "
     "[Anti-entropy](../internals/anti-entropy.md).",
     {"anti-entropy-*", "log-max-bytes", "log-hold-max-age-s", "transfer-*", "background-*",
      "scrub-*", "hint-*"}},
    {"Logging and monitoring",
     "What a node records about its work, and when it raises an alert. See "
     "[Monitoring](../operating/monitor.md) and [Tracing](../operating/tracing.md).",
     {"log-level", "log-format", "slowlog-*", "trace-*", "latency-*", "backup-max-age-s"}},
    {"Options of one database",
     "The `db.0.*` options exist for each database from 0 to 15.",
     {"db.*"}},
};

const struct option_subject *option_subject_at(unsigned index)
{
    if (index >= ARRAY_COUNT(SUBJECTS)) {
        return NULL;
    }
    return &SUBJECTS[index];
}

bool option_subject_has(const struct option_subject *subject, const char *name)
{
    for (unsigned i = 0; i < SUBJECT_PATTERNS_MAX; i++) {
        const char *pattern = subject->patterns[i];
        if (pattern != NULL && glob_match_name(bytes_of(pattern), name)) {
            return true;
        }
    }
    return false;
}

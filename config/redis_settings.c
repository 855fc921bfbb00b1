#include "config/redis_settings.h"

#include <stdio.h>
#include <string.h>

#include "config/options.h"

/* The first REDIS_SETTINGS_IGNORED_COUNT rows are the ignored settings. */
static const struct redis_setting SETTINGS[] = {
    /* Ignored. */
    {"hash-max-listpack-entries", "hash-max-ziplist-entries", "512", SETTING_INT64, 0},
    {"hash-max-listpack-value", "hash-max-ziplist-value", "64", SETTING_MEMORY, 0},
    {"hll-sparse-max-bytes", NULL, "3000", SETTING_MEMORY, 0},
    {"list-compress-depth", NULL, "0", SETTING_INT32, 0},
    {"list-max-listpack-size", "list-max-ziplist-size", "-2", SETTING_INT32, INT32_MIN},
    {"set-max-intset-entries", NULL, "512", SETTING_INT64, 0},
    {"set-max-listpack-entries", NULL, "128", SETTING_INT64, 0},
    {"set-max-listpack-value", NULL, "64", SETTING_MEMORY, 0},
    {"zset-max-listpack-entries", "zset-max-ziplist-entries", "128", SETTING_INT64, 0},
    {"zset-max-listpack-value", "zset-max-ziplist-value", "64", SETTING_MEMORY, 0},
    {"active-defrag-cycle-max", NULL, "25", SETTING_INT32, 1},
    {"active-defrag-cycle-min", NULL, "1", SETTING_INT32, 1},
    {"active-defrag-ignore-bytes", NULL, "104857600", SETTING_MEMORY, 1},
    {"active-defrag-max-scan-fields", NULL, "1000", SETTING_INT64, 1},
    {"active-defrag-threshold-lower", NULL, "10", SETTING_INT32, 0},
    {"active-defrag-threshold-upper", NULL, "100", SETTING_INT32, 0},
    {"active-expire-effort", NULL, "1", SETTING_INT32, 1},
    {"activedefrag", NULL, "no", SETTING_BOOL, 0},
    {"activerehashing", NULL, "yes", SETTING_BOOL, 0},
    {"aof-rewrite-incremental-fsync", NULL, "yes", SETTING_BOOL, 0},
    {"aof-timestamp-enabled", NULL, "no", SETTING_BOOL, 0},
    {"aof-use-rdb-preamble", NULL, "yes", SETTING_BOOL, 0},
    {"auto-aof-rewrite-min-size", NULL, "67108864", SETTING_MEMORY, 0},
    {"auto-aof-rewrite-percentage", NULL, "100", SETTING_INT32, 0},
    {"busy-reply-threshold", "lua-time-limit", "5000", SETTING_INT64, 0},
    {"client-query-buffer-limit", NULL, "1073741824", SETTING_MEMORY, 1 << 20},
    {"dbfilename", NULL, "dump.rdb", SETTING_FILE_NAME, 0},
    {"dynamic-hz", NULL, "yes", SETTING_BOOL, 0},
    {"hz", NULL, "10", SETTING_INT32, 0},
    {"jemalloc-bg-thread", NULL, "yes", SETTING_BOOL, 0},
    {"lazyfree-lazy-eviction", NULL, "no", SETTING_BOOL, 0},
    {"lazyfree-lazy-expire", NULL, "no", SETTING_BOOL, 0},
    {"lazyfree-lazy-server-del", NULL, "no", SETTING_BOOL, 0},
    {"lazyfree-lazy-user-del", NULL, "yes", SETTING_BOOL, 0},
    {"lazyfree-lazy-user-flush", NULL, "no", SETTING_BOOL, 0},
    {"masterauth", NULL, "", SETTING_SECRET, 0},
    {"masteruser", NULL, "", SETTING_TEXT, 0},
    {"maxmemory-eviction-tenacity", NULL, "10", SETTING_INT32, 0},
    {"min-replicas-max-lag", "min-slaves-max-lag", "10", SETTING_INT32, 0},
    {"rdb-del-sync-files", NULL, "no", SETTING_BOOL, 0},
    {"rdb-save-incremental-fsync", NULL, "yes", SETTING_BOOL, 0},
    {"rdbcompression", NULL, "yes", SETTING_BOOL, 0},
    {"repl-backlog-size", NULL, "1048576", SETTING_MEMORY, 1},
    {"repl-backlog-ttl", NULL, "3600", SETTING_INT64, 0},
    {"repl-disable-tcp-nodelay", NULL, "no", SETTING_BOOL, 0},
    {"repl-diskless-load", NULL, "disabled", SETTING_LOAD, 0},
    {"repl-diskless-sync", NULL, "yes", SETTING_BOOL, 0},
    {"repl-diskless-sync-delay", NULL, "5", SETTING_INT32, 0},
    {"repl-ping-replica-period", "repl-ping-slave-period", "10", SETTING_INT32, 1},
    {"repl-timeout", NULL, "60", SETTING_INT32, 1},
    {"replica-lazy-flush", "slave-lazy-flush", "no", SETTING_BOOL, 0},
    {"replica-priority", "slave-priority", "100", SETTING_INT32, 0},
    {"replica-read-only", "slave-read-only", "yes", SETTING_BOOL, 0},
    {"replica-serve-stale-data", "slave-serve-stale-data", "yes", SETTING_BOOL, 0},
    {"save", NULL, "", SETTING_SAVE, 0},
    {"stop-writes-on-bgsave-error", NULL, "yes", SETTING_BOOL, 0},
    {"tcp-keepalive", NULL, "300", SETTING_INT32, 0},
    /* Read-only. */
    {"aof-load-truncated", NULL, "yes", SETTING_DURABILITY, 0},
    {"appendfsync", NULL, "always", SETTING_FSYNC, 0},
    {"appendonly", NULL, "yes", SETTING_DURABILITY, 0},
    {"no-appendfsync-on-rewrite", NULL, "no", SETTING_DURABILITY, 0},
    {"acl-pubsub-default", NULL, "resetchannels", SETTING_READ_ONLY, 0},
    {"aclfile", NULL, "", SETTING_IMMUTABLE, 0},
    {"acllog-max-len", NULL, "128", SETTING_READ_ONLY, 0},
    {"always-show-logo", NULL, "no", SETTING_IMMUTABLE, 0},
    {"aof-disable-auto-gc", NULL, "no", SETTING_READ_ONLY, 0},
    {"aof_rewrite_cpulist", NULL, "", SETTING_IMMUTABLE, 0},
    {"appenddirname", NULL, "appendonlydir", SETTING_IMMUTABLE, 0},
    {"appendfilename", NULL, "appendonly.aof", SETTING_IMMUTABLE, 0},
    {"bgsave_cpulist", NULL, "", SETTING_IMMUTABLE, 0},
    {"bind-source-addr", NULL, "", SETTING_READ_ONLY, 0},
    {"bio_cpulist", NULL, "", SETTING_IMMUTABLE, 0},
    {"cluster-allow-pubsubshard-when-down", NULL, "yes", SETTING_READ_ONLY, 0},
    {"cluster-allow-reads-when-down", NULL, "no", SETTING_READ_ONLY, 0},
    {"cluster-allow-replica-migration", NULL, "yes", SETTING_READ_ONLY, 0},
    {"cluster-announce-bus-port", NULL, "0", SETTING_READ_ONLY, 0},
    {"cluster-announce-ip", NULL, "", SETTING_READ_ONLY, 0},
    {"cluster-announce-port", NULL, "0", SETTING_READ_ONLY, 0},
    {"cluster-announce-tls-port", NULL, "0", SETTING_READ_ONLY, 0},
    {"cluster-config-file", NULL, "nodes.conf", SETTING_IMMUTABLE, 0},
    {"cluster-link-sendbuf-limit", NULL, "0", SETTING_READ_ONLY, 0},
    {"cluster-migration-barrier", NULL, "1", SETTING_READ_ONLY, 0},
    {"cluster-node-timeout", NULL, "1000", SETTING_READ_ONLY, 0},
    {"cluster-port", NULL, "0", SETTING_IMMUTABLE, 0},
    {"cluster-replica-no-failover", NULL, "no", SETTING_READ_ONLY, 0},
    {"cluster-replica-validity-factor", NULL, "10", SETTING_READ_ONLY, 0},
    {"cluster-require-full-coverage", NULL, "no", SETTING_READ_ONLY, 0},
    {"cluster-slave-no-failover", NULL, "no", SETTING_READ_ONLY, 0},
    {"cluster-slave-validity-factor", NULL, "10", SETTING_READ_ONLY, 0},
    {"crash-log-enabled", NULL, "yes", SETTING_READ_ONLY, 0},
    {"crash-memcheck-enabled", NULL, "yes", SETTING_READ_ONLY, 0},
    {"daemonize", NULL, "no", SETTING_IMMUTABLE, 0},
    {"databases", NULL, "16", SETTING_IMMUTABLE, 0},
    {"disable-thp", NULL, "yes", SETTING_IMMUTABLE, 0},
    {"enable-module-command", NULL, "no", SETTING_IMMUTABLE, 0},
    {"enable-protected-configs", NULL, "no", SETTING_IMMUTABLE, 0},
    {"ignore-warnings", NULL, "", SETTING_READ_ONLY, 0},
    {"io-threads", NULL, "1", SETTING_IMMUTABLE, 0},
    {"io-threads-do-reads", NULL, "no", SETTING_IMMUTABLE, 0},
    {"logfile", NULL, "", SETTING_IMMUTABLE, 0},
    {"min-replicas-to-write", NULL, "0", SETTING_READ_ONLY, 0},
    {"min-slaves-to-write", NULL, "0", SETTING_READ_ONLY, 0},
    {"oom-score-adj", NULL, "no", SETTING_READ_ONLY, 0},
    {"oom-score-adj-values", NULL, "0 200 800", SETTING_READ_ONLY, 0},
    {"pidfile", NULL, "", SETTING_IMMUTABLE, 0},
    {"proc-title-template", NULL, "{title} {listen-addr} {server-mode}", SETTING_READ_ONLY, 0},
    {"propagation-error-behavior", NULL, "ignore", SETTING_READ_ONLY, 0},
    {"protected-mode", NULL, "no", SETTING_READ_ONLY, 0},
    {"rdbchecksum", NULL, "yes", SETTING_IMMUTABLE, 0},
    {"repl-diskless-sync-max-replicas", NULL, "0", SETTING_READ_ONLY, 0},
    {"replica-announce-ip", NULL, "", SETTING_READ_ONLY, 0},
    {"replica-announce-port", NULL, "0", SETTING_READ_ONLY, 0},
    {"replica-announced", NULL, "yes", SETTING_READ_ONLY, 0},
    {"replica-ignore-disk-write-errors", NULL, "no", SETTING_READ_ONLY, 0},
    {"replica-ignore-maxmemory", NULL, "yes", SETTING_READ_ONLY, 0},
    {"replicaof", NULL, "", SETTING_READ_ONLY, 0},
    {"sanitize-dump-payload", NULL, "no", SETTING_READ_ONLY, 0},
    {"server_cpulist", NULL, "", SETTING_IMMUTABLE, 0},
    {"set-proc-title", NULL, "yes", SETTING_IMMUTABLE, 0},
    {"shutdown-on-sigint", NULL, "default", SETTING_READ_ONLY, 0},
    {"shutdown-on-sigterm", NULL, "default", SETTING_READ_ONLY, 0},
    {"shutdown-timeout", NULL, "10", SETTING_READ_ONLY, 0},
    {"slave-announce-ip", NULL, "", SETTING_READ_ONLY, 0},
    {"slave-announce-port", NULL, "0", SETTING_READ_ONLY, 0},
    {"slave-ignore-maxmemory", NULL, "yes", SETTING_READ_ONLY, 0},
    {"slaveof", NULL, "", SETTING_READ_ONLY, 0},
    {"socket-mark-id", NULL, "0", SETTING_IMMUTABLE, 0},
    {"supervised", NULL, "no", SETTING_IMMUTABLE, 0},
    {"syslog-enabled", NULL, "no", SETTING_IMMUTABLE, 0},
    {"syslog-facility", NULL, "local0", SETTING_IMMUTABLE, 0},
    {"syslog-ident", NULL, "redis", SETTING_IMMUTABLE, 0},
    {"tcp-backlog", NULL, "511", SETTING_IMMUTABLE, 0},
    {"tls-ca-cert-dir", NULL, "", SETTING_READ_ONLY, 0},
    {"tls-ciphers", NULL, "", SETTING_READ_ONLY, 0},
    {"tls-ciphersuites", NULL, "", SETTING_READ_ONLY, 0},
    {"tls-client-cert-file", NULL, "", SETTING_READ_ONLY, 0},
    {"tls-client-key-file", NULL, "", SETTING_READ_ONLY, 0},
    {"tls-client-key-file-pass", NULL, "", SETTING_READ_ONLY, 0},
    {"tls-cluster", NULL, "no", SETTING_READ_ONLY, 0},
    {"tls-dh-params-file", NULL, "", SETTING_READ_ONLY, 0},
    {"tls-key-file-pass", NULL, "", SETTING_READ_ONLY, 0},
    {"tls-port", NULL, "0", SETTING_READ_ONLY, 0},
    {"tls-prefer-server-ciphers", NULL, "no", SETTING_READ_ONLY, 0},
    {"tls-protocols", NULL, "", SETTING_READ_ONLY, 0},
    {"tls-replication", NULL, "no", SETTING_READ_ONLY, 0},
    {"tls-session-cache-size", NULL, "20480", SETTING_READ_ONLY, 0},
    {"tls-session-cache-timeout", NULL, "300", SETTING_READ_ONLY, 0},
    {"tls-session-caching", NULL, "yes", SETTING_READ_ONLY, 0},
    {"unixsocket", NULL, "", SETTING_IMMUTABLE, 0},
    {"unixsocketperm", NULL, "0", SETTING_IMMUTABLE, 0},
    {"key-load-delay", NULL, "0", SETTING_HIDDEN, 0},
    {"loading-process-events-interval-bytes", NULL, "2097152", SETTING_HIDDEN, 0},
    {"rdb-key-save-delay", NULL, "0", SETTING_HIDDEN, 0},
    {"use-exit-on-panic", NULL, "no", SETTING_HIDDEN, 0},
    {"watchdog-period", NULL, "0", SETTING_HIDDEN, 0},
};

const struct redis_setting *redis_setting_at(unsigned index)
{
    return index < ARRAY_COUNT(SETTINGS) ? &SETTINGS[index] : NULL;
}

const struct redis_setting *redis_setting_find(const char *name)
{
    for (size_t i = 0; i < ARRAY_COUNT(SETTINGS); i++) {
        const struct redis_setting *setting = &SETTINGS[i];
        if (strcmp(setting->name, name) == 0 ||
            (setting->alias != NULL && strcmp(setting->alias, name) == 0)) {
            return setting;
        }
    }
    return NULL;
}

bool redis_setting_is_ignored(const struct redis_setting *setting)
{
    bool ignored = setting->kind < SETTING_READ_ONLY;

    ASSERT(ignored == (setting - SETTINGS < REDIS_SETTINGS_IGNORED_COUNT));
    return ignored;
}

void redis_settings_init(struct redis_settings *settings, const struct options *options)
{
    bool every_second = options->sync == SYNC_INTERVAL && options->sync_interval_ms <= 1000;

    settings->appendfsync = options->sync == SYNC_ALWAYS ? "always"
                            : every_second               ? "everysec"
                                                         : "no";
    for (size_t i = 0; i < ARRAY_COUNT(SETTINGS); i++) {
        if (redis_setting_is_ignored(&SETTINGS[i])) {
            snprintf(settings->values[i], sizeof(settings->values[i]), "%s", SETTINGS[i].value);
        }
    }
}

const char *redis_settings_get(const struct redis_settings *settings,
                               const struct redis_setting *setting)
{
    if (setting->kind == SETTING_FSYNC) {
        return settings->appendfsync;
    }
    return redis_setting_is_ignored(setting) ? settings->values[setting - SETTINGS]
                                             : setting->value;
}

static bool is_one_of(struct bytes text, const char *first, const char *second, const char *third)
{
    return bytes_match_option(text, first) || bytes_match_option(text, second) ||
           (third != NULL && bytes_match_option(text, third));
}

/* Return whether `text` is empty or consists of space-separated pairs of numbers. */
static bool is_save(struct bytes text)
{
    unsigned numbers = 0;

    for (size_t i = 0; i < text.size; i++) {
        uint8_t byte = text.data[i];
        if (byte != ' ' && (byte < '0' || byte > '9')) {
            return false;
        }
        numbers += byte != ' ' && (i == 0 || text.data[i - 1] == ' ');
    }
    return numbers % 2 == 0;
}

/* Return Redis's error text if a setting of this kind rejects `text`, else NULL. */
static const char *problem_with(enum redis_setting_kind kind, struct bytes text)
{
    switch (kind) {
    case SETTING_BOOL:
    case SETTING_DURABILITY:
        return is_one_of(text, "yes", "no", NULL) ? NULL : "argument must be 'yes' or 'no'";
    case SETTING_FSYNC:
        return is_one_of(text, "everysec", "always", "no")
                   ? NULL
                   : "argument(s) must be one of the following: everysec, always, no";
    case SETTING_LOAD:
        return is_one_of(text, "disabled", "on-empty-db", "swapdb")
                   ? NULL
                   : "argument(s) must be one of the following: disabled, on-empty-db, swapdb";
    case SETTING_FILE_NAME:
        return text.size > 0 && memchr(text.data, '/', text.size) != NULL
                   ? "dbfilename can't be a path, just a filename"
                   : NULL;
    case SETTING_SAVE:
        return is_save(text) ? NULL : "Invalid save parameters";
    case SETTING_INT64:
    case SETTING_INT32:
    case SETTING_MEMORY:
    case SETTING_TEXT:
    case SETTING_SECRET:
    case SETTING_READ_ONLY:
    case SETTING_IMMUTABLE:
    case SETTING_HIDDEN:
        break;
    }
    return NULL;
}

bool redis_settings_parse_size(struct bytes text, int64_t *out)
{
    static const struct {
        const char *name;
        int64_t bytes;
    } UNITS[] = {{"", 1},        {"b", 1},        {"k", 1000},       {"kb", 1024},
                 {"m", 1000000}, {"mb", 1 << 20}, {"g", 1000000000}, {"gb", 1 << 30}};
    size_t digits = 0;
    int64_t number;

    while (digits < text.size && text.data[digits] >= '0' && text.data[digits] <= '9') {
        digits++;
    }
    for (size_t i = 0; i < ARRAY_COUNT(UNITS); i++) {
        if (bytes_match_option((struct bytes){text.data + digits, text.size - digits},
                               UNITS[i].name)) {
            return bytes_to_i64((struct bytes){text.data, digits}, &number) &&
                   !__builtin_mul_overflow(number, UNITS[i].bytes, out);
        }
    }
    return false;
}

/* Store a number in `value`. Return an error text, or NULL on success. */
static const char *set_number(char *value, enum redis_setting_kind kind, int64_t min,
                              struct bytes text, struct arena *arena)
{
    int64_t max = kind == SETTING_INT32 ? INT32_MAX : INT64_MAX;
    int64_t number;

    if (kind == SETTING_MEMORY && !redis_settings_parse_size(text, &number)) {
        return "argument must be a memory value";
    }
    if (kind != SETTING_MEMORY && !bytes_to_i64(text, &number)) {
        return "argument couldn't be parsed into an integer";
    }
    if (number < min || number > max) {
        return arena_printf(arena, "argument must be between %lld and %lld inclusive",
                            (long long)min, (long long)max);
    }
    snprintf(value, REDIS_SETTING_VALUE_SIZE, "%lld", (long long)number);
    return NULL;
}

/* Order the values of appendfsync by the durability that they ask for. */
static unsigned fsync_rank(struct bytes text)
{
    return bytes_match_option(text, "always") ? 2 : bytes_match_option(text, "everysec");
}

const char *redis_settings_set(struct redis_settings *settings, const struct redis_setting *setting,
                               struct bytes text, struct arena *arena)
{
    enum redis_setting_kind kind = setting->kind;

    if (kind == SETTING_DURABILITY || kind == SETTING_FSYNC) {
        const char *current = redis_settings_get(settings, setting);
        const char *invalid = problem_with(kind, text);
        if (invalid != NULL || kind == SETTING_DURABILITY ||
            fsync_rank(text) <= fsync_rank(bytes_of(current))) {
            return invalid;
        }
        return arena_printf(
            arena,
            "this node supports at most '%s'; durability is set at startup by the 'sync' option",
            current);
    }
    if (!redis_setting_is_ignored(setting)) {
        if (bytes_equal(text, bytes_of(setting->value))) {
            return NULL;
        }
        return kind == SETTING_IMMUTABLE
                   ? "can't set immutable config"
                   : arena_printf(arena, "the only supported value is '%s'", setting->value);
    }
    char *value = settings->values[setting - SETTINGS];
    if (kind == SETTING_INT64 || kind == SETTING_INT32 || kind == SETTING_MEMORY) {
        return set_number(value, kind, setting->min, text, arena);
    }
    if (kind == SETTING_SECRET) {
        snprintf(value, REDIS_SETTING_VALUE_SIZE, "%s", text.size > 0 ? "(set)" : "");
        return NULL;
    }
    const char *problem = problem_with(kind, text);
    if (problem == NULL && text.size >= REDIS_SETTING_VALUE_SIZE) {
        problem = "argument is too long";
    }
    if (problem != NULL) {
        return problem;
    }
    for (size_t i = 0; i < text.size; i++) {
        uint8_t byte = text.data[i];
        bool upper =
            kind != SETTING_FILE_NAME && kind != SETTING_TEXT && byte >= 'A' && byte <= 'Z';
        value[i] = (char)(upper ? byte | 0x20 : byte);
    }
    value[text.size] = '\0';
    return NULL;
}

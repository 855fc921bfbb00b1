/* config/options.h - all options of a node, and their validation.
 *
 * Pure: this module converts between text and struct options, and node/io/config_file.h reads the
 * text from files and the command line. Sizes are in bytes; in text, kb, mb and gb are powers of
 * 1024. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"
#include "ring/region.h"

enum {
    OPTIONS_TEXT_MAX = 256,
    OPTIONS_SECRET_MAX = 256,
    OPTIONS_MEMBERS_MAX = 1024,
    OPTIONS_DATABASES_COUNT = 16,
    OPTIONS_N_MAX = REGION_REPLICAS_MAX,
};

/* The default of peer-listen, which other machines cannot reach. */
#define OPTIONS_PEER_LISTEN "127.0.0.1:8379"

enum consistency { CONSISTENCY_LINEARIZABLE, CONSISTENCY_QUORUM };
enum sloppy_option { SLOPPY_DEFAULT, SLOPPY_YES, SLOPPY_NO }; /* db.N.sloppy-quorum */
enum scope { SCOPE_GLOBAL, SCOPE_REGION };
enum database_scope { DATABASE_SCOPE_DEFAULT, DATABASE_SCOPE_GLOBAL, DATABASE_SCOPE_REGION };
/* The values of maxmemory-policy, in the order of OPTIONS_POLICIES. */
enum eviction_policy {
    POLICY_VOLATILE_LRU,
    POLICY_VOLATILE_LFU,
    POLICY_VOLATILE_RANDOM,
    POLICY_VOLATILE_TTL,
    POLICY_ALLKEYS_LRU,
    POLICY_ALLKEYS_LFU,
    POLICY_ALLKEYS_RANDOM,
    POLICY_NO_EVICTION,
    POLICY_DEFAULT, /* Only for db.N.maxmemory-policy. */
};
#define OPTIONS_POLICIES                                                                           \
    "volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl", "allkeys-lru",              \
        "allkeys-lfu", "allkeys-random", "noeviction"
enum sync_mode { SYNC_ALWAYS, SYNC_INTERVAL, SYNC_OS };
enum debug_command_option { DEBUG_COMMAND_NO, DEBUG_COMMAND_YES, DEBUG_COMMAND_LOCAL };
/* Classes of notify-keyspace-events. Bit i is letter i of "g$lshzxetdnKEmoc". */
enum notify_class {
    NOTIFY_GENERIC = 1,
    NOTIFY_STRING = 2,
    NOTIFY_LIST = 1 << 2,
    NOTIFY_SET = 1 << 3,
    NOTIFY_HASH = 1 << 4,
    NOTIFY_ZSET = 1 << 5,
    NOTIFY_EXPIRED = 1 << 6,
    NOTIFY_EVICTED = 1 << 7,
    NOTIFY_STREAM = 1 << 8,
    NOTIFY_ALL = (1 << 10) - 1, /* The letter A: every class below NOTIFY_NEW. */
    NOTIFY_NEW = 1 << 10,
    NOTIFY_KEYSPACE = 1 << 11,
    NOTIFY_KEYEVENT = 1 << 12,
    NOTIFY_MISS = 1 << 13,
    NOTIFY_OVERWRITTEN = 1 << 14,
    NOTIFY_TYPE_CHANGED = 1 << 15,
    /* The classes for which a write must know what it replaces. */
    NOTIFY_REPLACED = NOTIFY_NEW | NOTIFY_OVERWRITTEN | NOTIFY_TYPE_CHANGED,
};
enum log_format { LOG_FORMAT_TEXT, LOG_FORMAT_JSON };
enum log_level_option { OPTION_LOG_DEBUG, OPTION_LOG_INFO, OPTION_LOG_WARNING, OPTION_LOG_ERROR };
enum allow_open_option { ALLOW_OPEN_NO, ALLOW_OPEN_HTTP, ALLOW_OPEN_YES };
enum tls_auth_option { TLS_AUTH_YES, TLS_AUTH_NO, TLS_AUTH_OPTIONAL };

/* When an option can be set, and on which nodes. */
enum option_setting {
    /* CONFIG SET changes the option on all nodes, durably. The value overrides the configuration
     * file. Concurrent changes can break a rule of options_check, so no code may assert one. */
    SET_FOR_CLUSTER,
    SET_AT_RUN_TIME, /* CONFIG SET changes the option on one node, until that node stops. */
    SET_UP_TO_START, /* CONFIG SET works on one node, up to the value that the node started with. */
    SET_AT_RESTART,
    SET_NEVER, /* The option applies when the cluster is created. */
};

/* Who needs an option. The references list the options by category. */
enum option_category {
    OPTION_OTHER,    /* The category of a row that names none. */
    OPTION_MAIN,     /* Most deployments set the option, or must decide on it. */
    OPTION_INTERNAL, /* The option exists for tests and developers. */
};

struct options_member {
    char name[64], address[128], rack[64];
    unsigned weight;
};

struct options_database {
    unsigned r, w;        /* 0 selects the node's r or w. */
    bool consistency_set; /* If false, the node's consistency applies. */
    enum consistency consistency;
    enum sloppy_option sloppy;
    enum database_scope scope;
    uint64_t maxmemory; /* 0: only the limit of the cluster applies. */
    enum eviction_policy policy;
};

/* Largest value of the output limits. It stands for Redis's "no limit". */
#define OPTIONS_OUTPUT_MAX ((uint64_t)16 << 30)

/* The value "auto" of a size option. */
#define OPTIONS_AUTO UINT64_MAX
/* The value "auto" of users-max-stale-ms. */
#define OPTIONS_USERS_STALE_AUTO UINT32_MAX

/* config/table.h has the fields of the options. A listener that is off is "", and -1 is
 * UINT32_MAX. The shell replaces OPTIONS_AUTO in cache-bytes by a size, and `instances` of 0, which
 * is auto, by a number. */
struct options {
#define OPTION(name, type, field, ...) typeof(type) field;
#define GROUP_OPTION(group, ...) OPTION(__VA_ARGS__)
#define BEGIN_GROUP(tag) struct tag {
#define END_GROUP(group)                                                                           \
    }                                                                                              \
    group;
#include "config/table.h"
#undef OPTION
#undef GROUP_OPTION
#undef BEGIN_GROUP
#undef END_GROUP
    struct options_database databases[OPTIONS_DATABASES_COUNT]; /* The db.N.* options. */

    /* What the parser and the shell derive from the options. */
    struct region_counts regions; /* From n, if that has a count per region. */
    uint64_t disk_bytes;          /* This member's part of the file system's size; 0: unknown. */
    uint64_t log_tail_bytes;      /* Tests set the memory of the dot logs; 0: from log-max-bytes. */
    unsigned members_count;       /* 0 for a single-node store. */
    struct {
        char client_listen[OPTIONS_TEXT_MAX], data_dir[OPTIONS_TEXT_MAX];
    } host; /* What one of several instances shares with the others. Otherwise both are empty. */
    bool is_rejoining; /* `join` is the address of a member that has dialed this empty node. */
    bool has_tls_auth_clients; /* tls-auth-clients was set, and is not merely the default. */
    uint8_t secret[OPTIONS_SECRET_MAX], accept_secret[OPTIONS_SECRET_MAX];
    size_t secret_size, accept_secret_size; /* 0 if there is no such secret. */
    enum default_user {
        DEFAULT_USER_AS_REQUIREPASS, /* users_file does not define the default user. */
        DEFAULT_USER_OPEN,           /* users_file defines it without a password. */
        DEFAULT_USER_CLOSED,         /* users_file gives it a password or disables it. */
    } default_user;
    uint32_t table_files_max; /* Open RocksDB table files, according to ulimit -n. */
};

/* Set every option to its default. node_name stays empty; the shell sets it to the host name. */
void options_init(struct options *options);
/* Set one option from text. Return OK; ERR_INVALID for a bad value; or ERR_NOT_FOUND for an unknown
 * key. An error changes nothing and appends a message of at most 1024 bytes to `error`, such as
 * "r must be a number from 1 to 9, not '0'". */
MUST_CHECK enum err options_set(struct options *options, const char *key, const char *value,
                                struct buf *error);
/* Check the rules that involve several options: quorum sizes, sloppy quorums, unprotected or
 * wildcard listeners, size limits and membership. Return OK, or ERR_INVALID with a message in
 * `error`. */
MUST_CHECK enum err options_check(const struct options *options, struct buf *error);
/* Return the value of an option in the syntax of options_set(), or NULL for an unknown key. A
 * password is shown as "(set)". The result points into `options` or `arena`, or is a constant. */
const char *options_get(const struct options *options, const char *key, struct arena *arena);
/* Get the range of a plain numeric option. Return false, and change nothing, for any other key. */
MUST_CHECK bool options_range(const char *key, int64_t *min, int64_t *max);

/* Divide the size option `key`, which must exist, into `parts`, but not below its minimum. Its
 * default value and 0 are kept. */
void options_divide_size(struct options *options, const char *key, unsigned parts);

/* Return the number of options. */
unsigned options_count(void);
/* Return the number of the option `key`, which must exist. */
unsigned options_index(const char *key);
/* Return when option number `index`, which must exist, can be set. */
enum option_setting options_setting(unsigned index);
/* Return the category of option number `index`, which must exist. */
enum option_category options_category(unsigned index);
/* Return the value of option number `index`, which must be a number, a size or a switch. */
uint64_t options_number(const struct options *options, unsigned index);
/* Return the name of option number `index`, or NULL past the last option. */
const char *options_key(unsigned index);
/* Return the description of option number `index`, or NULL past the last option. */
const char *options_help(unsigned index);
/* Return the default of option number `index`, which must exist. */
const char *options_default(unsigned index);
/* Append the values that option number `index` accepts, such as "1 to 9". The option must exist. */
void options_put_allowed(unsigned index, struct buf *out);

/* Return whether this node is one of those that create the cluster of initial-members. */
bool options_is_initial_member(const struct options *options);
/* Return whether the default user needs a password. */
bool options_has_password(const struct options *options);
/* Return whether writes to database `index` use a sloppy quorum. That requires consistency quorum,
 * and sloppy-quorum for the database or else for the node. */
bool options_database_sloppy(const struct options *options, unsigned index);
/* Return true if `database` has consistency = quorum. */
bool options_is_quorum_database(const struct options *options, unsigned database);
/* Return whether requests to database `index` use regional quorums. That requires consistency
 * quorum, and the scope region for the database or else for the node. */
bool options_database_regional(const struct options *options, unsigned index);
/* Return whether any database uses regional quorums. */
bool options_any_regional(const struct options *options);
/* Return a mask with bit i set if database i has consistency = quorum. */
uint16_t options_quorum_databases(const struct options *options);
/* Give consistency = quorum to the databases in `mask`, and linearizable to all others. Return
 * ERR_INVALID, with a message in `error`, if a database that changes has an unsuitable R or W. */
MUST_CHECK enum err options_set_quorum_databases(struct options *options, uint16_t mask,
                                                 struct buf *error);
/* Return flush-undo-s, limited so that compaction has the rest of deleted-data-max-age-s. */
uint32_t options_flush_undo_s(const struct options *options);
/* Return true if `database` offers transactions: it has consistency = linearizable, and its R and W
 * are at least those of the node, which overlap. */
bool options_has_transactions(const struct options *options, unsigned database);
/* Return a mask with bit i set if database i offers transactions. All members must agree on it. */
uint64_t options_transactional_databases(const struct options *options);
/* Return the size of unsent replies at which the node stops reading from a connection:
 * client-pause-bytes, or less if many `connections` share a small maxmemory-clients. */
uint64_t options_pause_bytes(const struct options *options, uint32_t connections);
/* Return how much of `free_bytes` is available for incoming partitions: the part above 1.25 times
 * disk-reserve, divided among the instances. UINT64_MAX, which means unknown, is returned
 * unchanged. */
uint64_t options_usable_disk_bytes(const struct options *options, uint64_t free_bytes);

/* Return the policy that applies to `database`, which is never POLICY_DEFAULT. */
static inline enum eviction_policy options_policy(const struct options *options, unsigned database)
{
    enum eviction_policy own = options->databases[database].policy;

    return own == POLICY_DEFAULT ? options->policy : own;
}

/* Return true if the policy evicts only keys with a TTL. */
static inline bool policy_is_volatile(enum eviction_policy policy)
{
    return policy <= POLICY_VOLATILE_TTL;
}

/* Return true if the policy evicts the least frequently used keys. */
static inline bool policy_is_lfu(enum eviction_policy policy)
{
    return policy == POLICY_VOLATILE_LFU || policy == POLICY_ALLKEYS_LFU;
}

/* Return true if the policy depends on the reads of a key. */
static inline bool policy_tracks_use(enum eviction_policy policy)
{
    return policy == POLICY_VOLATILE_LRU || policy == POLICY_ALLKEYS_LRU || policy_is_lfu(policy);
}

/* Return the name of a policy other than POLICY_DEFAULT. */
const char *options_policy_name(enum eviction_policy policy);
/* Return true if the policy of some database evicts. */
bool options_any_evicts(const struct options *options);
/* Return true if the cluster or some database has a limit of size. */
bool options_any_maxmemory(const struct options *options);

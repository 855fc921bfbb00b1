/* node/config/options.h - every configuration key and every limit of a node, in one list.
 *
 * Pure: text in, struct out; config.c of the shell reads files and the command line. Sizes are
 * bytes (kb, mb, gb = powers of 1024 in the text), times are milliseconds. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"
#include "gossip/timing.h"

enum {
    OPTIONS_TEXT_MAX = 256,
    OPTIONS_SECRET_MAX = 256,
    OPTIONS_MEMBERS_MAX = 256,
    OPTIONS_DATABASES_COUNT = 16,
    OPTIONS_N_MAX = 7,
};

/* Default: no other machine reaches it. */
#define OPTIONS_PEER_LISTEN "127.0.0.1:8379"

enum consistency { CONSISTENCY_LINEARIZABLE, CONSISTENCY_QUORUM };
enum sloppy_option { SLOPPY_DEFAULT, SLOPPY_YES, SLOPPY_NO }; /* Of a database. */
enum sync_mode { SYNC_ALWAYS, SYNC_INTERVAL, SYNC_OS };
enum debug_command_option { DEBUG_COMMAND_NO, DEBUG_COMMAND_YES, DEBUG_COMMAND_LOCAL };
/* Of notify-keyspace-events, in the order in which Redis shows them: g$lshzxetdnKEm. */
enum notify_class {
    NOTIFY_GENERIC = 1,
    NOTIFY_STRING = 2,
    NOTIFY_EXPIRED = 1 << 6,
    NOTIFY_ALL = (1 << 10) - 1, /* A: all of the above and those of what is not there yet. */
    NOTIFY_NEW = 1 << 10,
    NOTIFY_KEYSPACE = 1 << 11,
    NOTIFY_KEYEVENT = 1 << 12,
    NOTIFY_MISS = 1 << 13,
};
enum log_format { LOG_FORMAT_TEXT, LOG_FORMAT_JSON };

struct options_member {
    char name[64], address[128], rack[64];
    unsigned weight;
};

struct options_database {
    unsigned r, w; /* 0: the node's default. */
    bool consistency_set;
    enum consistency consistency;
    enum sloppy_option sloppy;
};

/* Of unread replies, at most: Redis's "no limit". */
#define OPTIONS_OUTPUT_MAX ((uint64_t)16 << 30)

/* The size "auto". */
#define OPTIONS_AUTO UINT64_MAX

struct options {
    /* Where. */
    char data_dir[OPTIONS_TEXT_MAX];
    char client_listen[OPTIONS_TEXT_MAX], cluster_listen[OPTIONS_TEXT_MAX];
    char peer_listen[OPTIONS_TEXT_MAX], http_listen[OPTIONS_TEXT_MAX]; /* "" is off. */
    char advertise_client[OPTIONS_TEXT_MAX], advertise_cluster[OPTIONS_TEXT_MAX];
    char advertise_peer[OPTIONS_TEXT_MAX];
    /* Who. */
    struct options_member members[OPTIONS_MEMBERS_MAX];
    unsigned members_count;      /* 0: a one-node store. */
    char join[OPTIONS_TEXT_MAX]; /* Where a member of a running cluster serves plain clients. */
    char replace[64];            /* The member that leaves for this one; "" is nobody. */
    char cluster_name[64], node_name[64], rack[64];
    unsigned weight, partitions;
    /* How. */
    unsigned n, r, w;
    enum consistency consistency;
    bool sloppy_quorum; /* Only where consistency is quorum. */
    struct options_database databases[OPTIONS_DATABASES_COUNT];
    enum sync_mode sync;
    uint32_t sync_interval_ms, anchor_sync_ms;
    uint32_t request_timeout_ms, max_clock_drift_ms;
    char secret_file[OPTIONS_TEXT_MAX];
    uint8_t secret[OPTIONS_SECRET_MAX];
    size_t secret_size; /* Read from secret_file by the shell; 0: none. */
    /* Good from others, too: so the secret can be changed on one node after the other. */
    char accept_secret_file[OPTIONS_TEXT_MAX];
    uint8_t accept_secret[OPTIONS_SECRET_MAX];
    size_t accept_secret_size;
    char users_file[OPTIONS_TEXT_MAX];
    char users[16 * 1024]; /* What is in it, */
    enum default_user {
        DEFAULT_USER_AS_REQUIREPASS,
        DEFAULT_USER_OPEN, /* Needs no password. */
        DEFAULT_USER_CLOSED,
    } default_user; /* and what a line there makes of the user "default". */
    char requirepass[OPTIONS_TEXT_MAX], requirepass_file[OPTIONS_TEXT_MAX];
    enum allow_open_option { ALLOW_OPEN_NO, ALLOW_OPEN_HTTP, ALLOW_OPEN_YES } allow_open;
    enum log_level_option {
        OPTION_LOG_DEBUG,
        OPTION_LOG_INFO,
        OPTION_LOG_WARNING,
        OPTION_LOG_ERROR
    } log_level;
    enum log_format log_format;
    enum debug_command_option enable_debug_command;
    uint32_t slowlog_slower_than_us; /* UINT32_MAX: never. */
    uint32_t slowlog_max_len;
    uint32_t latency_threshold_ms; /* From which on LATENCY keeps a command; 0: never. */
    bool latency_tracking;         /* Histograms of how long commands take; */
    char latency_percentiles[128]; /* what INFO latencystats shows of them: "50 99 99.9". */
    uint32_t notify_events;        /* Of enum notify_class. */
    /* Limits of users. */
    uint32_t max_clients;
    uint32_t table_files_max; /* Open in the store; set by the shell from ulimit -n. */
    uint32_t client_idle_s;   /* Silence after which a client is closed; 0: never. */
    uint64_t max_value_bytes, max_request_bytes;
    uint64_t cache_bytes;            /* The shell replaces OPTIONS_AUTO by a part of the memory. */
    uint64_t large_value_bytes;      /* From this size on a value is kept and sent in pieces. */
    uint64_t large_bytes_per_second; /* Pieces that a node writes and reads, so that others are
                                        served. */
    uint64_t write_buffer_bytes;     /* New data that the store keeps in memory before a flush. */
    /* Limits of the house: reaching one is an answer, a drop with a counter, or back-pressure. */
    uint32_t client_pipeline_max;     /* Commands in flight per connection; then reading pauses. */
    uint64_t client_output_max_bytes; /* Unread replies per connection; then it is closed. */
    uint64_t clients_max_bytes;       /* Buffers of all connections; 0: no bound. */
    uint64_t client_pause_bytes;      /* Unread replies per connection; then reading pauses. */
    uint64_t pubsub_max_bytes;        /* Memory for subscriptions; then they are refused. */
    /* Unread messages of a subscriber: closed past the first, or after a time past the second. */
    uint64_t pubsub_output_max_bytes, pubsub_output_soft_bytes;
    uint32_t pubsub_output_soft_ms;
    uint32_t requests_max;              /* Operations in flight per node; then -BUSY. */
    uint32_t running_max;               /* Of clients; then connections take turns. */
    uint64_t peer_queue_max_bytes;      /* Unsent bytes per peer; then deltas are dropped. */
    uint64_t log_partition_max_bytes;   /* Log of one vnode; then its oldest entries go. */
    uint32_t transfer_chunk_keys;       /* Most keys of one chunk of full sync. */
    uint64_t transfer_bytes_per_second; /* Full sync, all partitions together. */
    uint64_t scrub_bytes_per_second;    /* Read again, to find what has rotted. */
    uint32_t scrub_period_s;            /* Between the begins of two such passes. */
    uint64_t hint_bytes_max;            /* Hints kept for others; then they are refused. */
    uint64_t hint_bytes_per_second;     /* Rate at which hints are delivered. */
    uint32_t siblings_max;              /* Concurrent versions that a causal write may create. */
    uint32_t hedge_ms;           /* Silence of an asked owner after which the next is asked. */
    uint32_t peer_alive_ms;      /* Silence after which a peer is not live. */
    struct gossip_timing gossip; /* The failure detector; its probe_ms 0: off. */
    uint32_t gossip_push_ms;     /* Period in which it exchanges all it knows with one member. */
    uint32_t clock_exchange_ms;  /* Period of the exchange of durable clocks. */
    uint32_t retire_actors;      /* So many that are no more may be in a clock; 0: any number. */
    uint64_t disk_reserve_bytes; /* Free space below which writes are refused; 0: off. */
};

/* Fill in every default. node_name is left empty: the shell puts the host's name there. */
void options_init(struct options *options);
/* Set one key from text; `words` can take 1024 bytes more. Return OK, or ERR_INVALID with words in
 * `words` that name the value and what is allowed ("r must be a number from 1 to 7, not '9'"), or
 * ERR_NOT_FOUND for an unknown key with the nearest known one named. */
MUST_CHECK enum err options_set(struct options *options, const char *key, const char *value,
                                struct buf *words);
/* Check what several keys decide together: r, w <= n; r + w > n where linearizable; sloppy-quorum
 * only where consistency is quorum; open listeners;
 * wildcard addresses without advertise-*; this node among the members. Return OK or ERR_INVALID
 * with words. */
/* Whether clients that name no user need one. */
bool options_has_password(const struct options *options);
MUST_CHECK enum err options_check(const struct options *options, struct buf *words);
/* The text of a key as CONFIG GET shows it, which options_set takes back; a password is shown as
 * "(set)". NULL for an unknown key. Memory from `arena`. */
const char *options_get(const struct options *options, const char *key, struct arena *arena);
/* What a key takes that is a number; false, leaving both alone, for any other key. */
MUST_CHECK bool options_range(const char *key, int64_t *min, int64_t *max);
/* Whether fallbacks count for writes of a database: where its consistency is quorum, and its own
 * setting or the node's says yes. */
bool options_database_sloppy(const struct options *options, unsigned index);
/* The index-th key name, NULL past the last. */
const char *options_key(unsigned index);
/* One line for people: what the index-th key is for and takes; NULL past the last. */
const char *options_help(unsigned index);
/* Return the default of the index-th key, which must exist, as the table spells it. */
const char *options_default(unsigned index);
/* Append the values that the index-th key accepts, such as "1 to 7". The key must exist. */
void options_put_allowed(unsigned index, struct buf *out);

/* The name of names(0), names(1), ... (which ends with NULL) that is most like `word`; NULL when
 * none is near enough to be meant. */
const char *options_nearest(const char *word, const char *(*names)(unsigned index));
/* Unread replies that one of so many connections may have before reading pauses:
 * client-pause-bytes, or less where many share a small maxmemory-clients. */
uint64_t options_pause_bytes(const struct options *options, uint32_t connections);
/* How much of `free_bytes` on the disk is for partitions that the node comes to own: what is above
 * disk-reserve and a quarter of it. UINT64_MAX stays so: nobody knows. */
uint64_t options_share_room(const struct options *options, uint64_t free_bytes);
/* Split "host:port" or "[v6]:port". `host` has room for 128 bytes. Return false, leaving both
 * alone, for anything else; names are not resolved. Port 0 is refused. */
MUST_CHECK bool options_address(const char *text, char host[128], uint16_t *port);
/* The next one of host:port,host:port...: copied, and `*list` moves behind it. False: `*list` is at
 * its end, or what it points to is no address. */
MUST_CHECK bool options_address_next(const char **list, char address[OPTIONS_TEXT_MAX]);
/* True for 127.0.0.0/8, ::1 and localhost; false for every other name. */
bool options_is_loopback(const char *host);
/* False for an address in digits, IPv4 or IPv6 without brackets, and for "". */
bool options_is_hostname(const char *host);
/* True for 0.0.0.0 and ::. */
bool options_is_wildcard(const char *host);

/* The grammars of values, for options.c and config.c. */

/* Append `value` in quotes: printable characters only, at most 80 of them. */
void options_put_shown(struct buf *words, const char *value);
/* Digits only, at most 18. */
MUST_CHECK bool options_digits(const char *text, size_t size, uint64_t *out);
/* 1..63 letters, digits and characters of `more`. */
bool options_is_name(const char *text, const char *more);
/* Replace options->members by what `value` lists; they are undefined after ERR_INVALID. */
MUST_CHECK enum err options_members_parse(struct options *options, const char *value,
                                          struct buf *words);
const char *options_members_text(const struct options *options, struct arena *arena);
/* Classes of keyspace notifications, one letter each, as Redis takes and shows them. */
MUST_CHECK bool options_events_parse(const char *text, uint32_t *out);
const char *options_events_text(uint32_t events, struct arena *arena);
/* Numbers from 0 to 100 with spaces between, in their shortest form; `out` holds `size` bytes. */
MUST_CHECK bool options_percentiles_parse(const char *text, char *out, size_t size);

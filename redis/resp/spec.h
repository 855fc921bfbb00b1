/* redis/resp/spec.h - the description of a command, lookup by name, and the positions of its keys.
 *
 * A description holds what COMMAND reports to clients, and the traits that tell the lower layers
 * how to treat the command, so that those layers never compare names or handlers. The descriptions
 * themselves are in redis/command/table.c. Pure. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"

/* The error for GLOB_OVER_BUDGET, and for a pattern longer than GLOB_NAME_PATTERN_MAX. */
#define ERROR_PATTERN_COST "ERR matching this pattern would block the node; use a shorter pattern"

enum coalesce_kind { COALESCE_NONE, COALESCE_SET, COALESCE_GET, COALESCE_INCR };

/* The traits of a command, by purpose. Each is a member and not a bit of a mask, so their number is
 * not limited, and none can be looked up in the wrong group. */
struct command_traits {
    struct {
        bool container; /* The second argument names a subcommand, as in CLIENT ID. */
        bool with;      /* RF.WITH: consistency options, then another command. */
        bool tunable;   /* May follow RF.WITH. */
        bool expensive; /* Each argument costs much work, so their number is limited. */
    } form;
    /* A node that is not serving refuses reads and writes. */
    struct {
        bool reads, writes;
        bool denyoom;   /* A write that adds data, and is refused at maxmemory or disk-reserve. */
        bool publishes; /* Publishes argument 2 on the channel in argument 1. */
    } access;
    /* On a convergent collection (redis/types/generic/convergent.h). */
    struct {
        bool by_name;       /* Uses only the members that its arguments name. */
        bool single_winner; /* Refused: two concurrent calls must not both succeed. */
        bool field_ttls;    /* Refused: changes the TTLs of hash fields. */
    } convergent;
    /* When the command may start. hold_admits applies those that concern the node's state. */
    struct {
        bool exclusive;       /* Runs while no other call of the session is in flight. */
        bool no_auth;         /* Allowed before AUTH. */
        bool subscriber;      /* Allowed on a RESP2 connection that has subscriptions. */
        bool no_pause;        /* Runs during CLIENT PAUSE ALL. */
        bool needs_peers;     /* Waits while a starting node connects to its peers. */
        bool needs_service;   /* Refused unless the node serves all its databases. */
        bool changes_members; /* Needs service, but may be the remedy for unconfirmed users. */
        bool password;        /* Checks a password, so login throttling applies. */
        bool password_option; /* Can check a password if it has 5 or more arguments. */
    } admission;
    /* See redis/session/operation.h. */
    struct {
        enum coalesce_kind kind;
        bool sees_value; /* The operation reveals the size of the key's value. */
    } coalescing;
    /* Statistics and notifications. */
    struct {
        bool resets_idle;   /* A read that uses the keys that it finds, as every write does. */
        bool touches;       /* Uses them even with CLIENT NO-TOUCH. */
        bool lookup;        /* A write that counts as a keyspace hit or miss. */
        bool no_lookup;     /* A read that counts as neither a hit nor a miss. */
        bool restore;       /* The keyspace event is "restore" instead of "set". */
        bool monitor_after; /* MONITOR shows the command after it has run, as in Redis. */
        bool no_slowlog;    /* Never in SLOWLOG, which shows EXEC's commands instead. */
        /* Clients send it unasked, and Redis does not know it, so ACL LOG shows no denial. */
        bool no_acl_log;
    } reporting;
    struct {
        /* EVAL, FCALL and their kin: may use undeclared keys, and checks the user's permissions for
         * each command that it calls. Such a command also reads or writes. */
        bool script;
        bool other_database; /* MOVE, SWAPDB: uses keys of another database. */
        bool key_patterns; /* SORT: may read undeclared keys, whose names it makes from patterns. */
        /* A plain read that knows more than it would in a transaction, and therefore does not join
         * the transactions of a pipeline. */
        bool never_joins;
    } transaction;
};

/* How a command runs outside MULTI. The table has the path in a linearizable database, and
 * path_choose (redis/command/path.h) derives the path of a request from it. */
enum command_path {
    PATH_HANDLER, /* `run` does all the work: server commands, scans, flushes and RF.*. */
    /* `run` makes a quorum read. A request with several keys is a transaction instead, unless it
     * asks for the `quorum` mode. */
    PATH_READ,
    /* `run` makes a quorum read of a collection's head, and goes on as a transaction if the command
     * needs a page. */
    PATH_COLLECTION_READ,
    PATH_WRITE, /* `run` makes a quorum write. A request that fails `is_plain` is a transaction. */
    PATH_TRANSACTION,     /* `apply` runs as a transaction. */
    PATH_BLOCKING,        /* `apply` runs as a transaction, and again when a key changes. */
    PATH_QUORUM_DATABASE, /* Only for a request: `run_in_quorum_database` replaces a transaction. */
};

/* What a command means between MULTI and EXEC. */
enum command_in_multi {
    IN_MULTI_QUEUED,
    IN_MULTI_SELECT,  /* Queued, and changes the database of the following commands. */
    IN_MULTI_RUNS,    /* Runs at once. */
    IN_MULTI_EXEC,    /* Runs the queue. */
    IN_MULTI_WATCH,   /* An error that keeps the queue. Before MULTI, its failure aborts EXEC. */
    IN_MULTI_HELLO,   /* Queued, and changes the protocol of the following commands. */
    IN_MULTI_REFUSED, /* Would leave the reply of EXEC incomplete. */
};

/* How the keys of a request are found among its arguments. */
enum key_layout {
    KEYS_FIXED,                 /* By `first`, `last` and `step` of struct command. */
    KEYS_COUNT_AT_1,            /* Argument 1 is the number of keys, which follow it: ZUNION. */
    KEYS_COUNT_AT_2,            /* Argument 2 is the number of keys, which follow it: EVAL. */
    KEYS_COUNT_OF_PAIRS,        /* As for KEYS_COUNT_AT_1, with a value after each key: MSETEX. */
    KEYS_DESTINATION_AND_COUNT, /* Argument 1, then as for KEYS_COUNT_AT_2: ZUNIONSTORE. */
    KEYS_AFTER_STREAMS,         /* The first half of the arguments after STREAMS: XREAD. */
    KEYS_SORT,                  /* Argument 1, and for a write the argument of STORE. */
    KEYS_GEORADIUS,             /* Argument 1, and the arguments of STORE and STOREDIST. */
};

enum {
    /* Limits for expensive commands. COMMAND DOCS with a million names would produce gigabytes. */
    COMMAND_EXPENSIVE_ARGS_MAX = 1024,
    COMMAND_EXPENSIVE_BYTES_MAX = 64 * 1024,
    COMMAND_INDEX_SIZE = 2048,
};

/* The result of a command's handler. */
enum run {
    RUN_REPLIED, /* The reply is complete, and the dispatcher finishes the call. */
    RUN_STARTED, /* A callback finishes the call, and may have done so already. */
};

struct data_call;
struct invocation;

struct command {
    const char *name; /* Lower case. A subcommand is named like "client|id". */
    int arity;        /* Number of arguments including the name; -n means at least n. */
    struct command_traits traits;
    const char *flags;     /* Flags for COMMAND INFO but denyoom, separated by spaces. */
    const char *acl;       /* ACL categories without '@', separated by spaces. */
    int first, last, step; /* Key positions; first is 0 without keys, last -1 means the end. */
    const char *key_flags; /* Flags of the key specification, or NULL without keys. */
    const char *tips;      /* Routing tips for cluster clients. */
    const char *since, *group, *summary;
    const char *syntax; /* Arguments, in the grammar of redis/command/admin/command.c. */
    enum command_path path;
    enum run (*run)(struct invocation *); /* NULL if the path is a transaction. */
    uint8_t variant;                      /* Distinguishes commands that share a handler. */
    /* Run the command inside a transaction. If NULL, see command_fits_transaction. */
    void (*apply)(struct data_call *);
    const char *other_key_flags; /* If not NULL: the flags of all keys but the first. */
    enum key_layout keys;
    enum command_in_multi in_multi;
    /* For PATH_WRITE: return false if the arguments need a transaction. NULL if they never do. */
    bool (*is_plain)(const struct invocation *);
    /* The handler that replaces a transaction in a `quorum` database; NULL refuses the command. */
    enum run (*run_in_quorum_database)(struct invocation *);
    /* If not NULL: return true if these arguments imply needs_peers and needs_service. */
    bool (*uses_cluster)(const struct invocation *);
    uint8_t feature_level; /* The command is refused until the cluster has adopted this one. */
};

/* The format of that refusal. It takes a noun, a name, the level needed and the cluster's level. */
#define ERROR_FEATURE_LEVEL                                                                        \
    "ERR the %s '%s' needs feature level %u, and the cluster has level %u: upgrade all members, "  \
    "and run `ringfort finalize-upgrade`"

/* The keys of one request: first those at `singles`, then a range of evenly spaced arguments. */
struct command_keys {
    uint32_t count; /* All keys. */
    uint32_t singles[3], singles_count;
    uint32_t first, step; /* The range. */
};

struct command_table {
    const struct command *rows;
    unsigned count;
};

/* A hash index of a table by name, with linear probing. */
struct command_index {
    const struct command_table *table;
    uint16_t slots[COMMAND_INDEX_SIZE]; /* Row number + 1, or 0 if the slot is empty. */
};

/* Index `table`, which is borrowed and must have fewer than COMMAND_INDEX_SIZE / 2 rows. */
void command_index_init(struct command_index *index, const struct command_table *table);
/* Return the command `name`, or its subcommand `sub` if `sub` is not empty. Case is ignored. Return
 * NULL if there is no such command. */
const struct command *command_find(const struct command_index *index, struct bytes name,
                                   struct bytes sub);
/* Return the command with a full name such as "get" or "client|id", in any case, or NULL. */
const struct command *command_find_full(const struct command_index *index, struct bytes name);
/* Return the command or subcommand that a request calls, without checking its arity. Return NULL if
 * it is unknown; "client|id" as one argument is unknown. `argc` must be positive. */
const struct command *command_find_called(const struct command_index *index,
                                          const struct bytes *argv, uint32_t argc);
/* Return the row number of `command`, which must be a row of `table`. */
unsigned command_number(const struct command_table *table, const struct command *command);

/* Return true if the lower-case name `full` is `name`, or "name|sub" if `sub` is not empty. The
 * case of `name` and `sub` is ignored. */
bool command_is_named(const char *full, struct bytes name, struct bytes sub);
/* Return true if `command` is a subcommand of `container`. */
bool command_is_sub_of(const struct command *command, const struct command *container);
/* Return true if the space-separated `list`, such as a command's flags, has `word` in any case. */
bool command_has_word(const char *list, struct bytes word);
/* Return true if the command accepts `argc` arguments, including its name. */
bool command_arity_fits(const struct command *command, uint32_t argc);
/* Return true if a transaction can run the command: with `apply`, or else with its handler
 * (redis/command/nested.h), as it does for each command of Redis that scripts may call. */
bool command_fits_transaction(const struct command *command);
/* Return true if the command reads or writes stored data. */
bool command_accesses_data(const struct command *command);
/* Return true if the command belongs to a type that converges: a hash, set or sorted set. */
bool command_has_convergent_type(const struct command *command);

/* Find the keys of a request whose arity fits. A request with too few keys for their number, or
 * without STREAMS, has none. Of a repeated STORE option, the last one counts, as it does for the
 * command.
 */
struct command_keys command_keys(const struct command *command, const struct bytes *argv,
                                 uint32_t argc);
/* Return the index among the arguments of key number `key`, which must be below keys->count. */
uint32_t command_key_index(const struct command_keys *keys, uint32_t key);
/* Return the index of the first argument that can be an option of XREAD or GEORADIUS and their
 * variants. */
uint32_t command_options_index(const struct command *command);
/* Return the flags of key number `key` of a request, as COMMAND GETKEYSANDFLAGS reports them. The
 * flags of SET and BITFIELD depend on their options. The command must have keys. */
const char *command_key_flags(const struct command *command, const struct bytes *argv,
                              uint32_t argc, uint32_t key);
/* Return true if a request with `denyoom` can add data to its key number `key`, and does not
 * only read from it or take from it. */
bool command_key_may_grow(const struct command *command, const struct bytes *argv, uint32_t argc,
                          uint32_t key);
/* Return the kind of operation that a request of `argc` arguments can share with others. */
enum coalesce_kind command_coalesce_kind(const struct command *command, uint32_t argc);

/* Append arguments to `out` for later use, each as a big-endian u32 size and its bytes. */
void command_args_pack(struct buf *out, const struct bytes *argv, uint32_t argc);
/* Return the arguments in the output of command_args_pack, and their number in `*argc`. The array
 * is allocated in `arena` and points into `packed`. */
const struct bytes *command_args_unpack(struct arena *arena, struct bytes packed, uint32_t *argc);

/* Return true if the command is likely to add data, so that eviction must keep up with it. */
static inline bool command_adds_data(const struct command *command)
{
    return command->traits.access.denyoom ||
           (command->traits.transaction.script && command->traits.access.writes);
}

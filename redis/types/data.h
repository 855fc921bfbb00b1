/* redis/types/data.h - a data command as a pure function of its arguments and a transaction's view.
 *
 * The function is `apply` of struct command. It knows no session, socket or quorum, so one
 * implementation serves a lone call, MULTI and redis.call. It appends one reply, writes through the
 * view, and buffers its side effects (effects.h). EVAL and FCALL are such functions too, and call
 * data_execute for each redis.call.
 *
 * A command is sequential code on a fiber (program.h). A function that needs a record suspends the
 * fiber until the record is loaded. If the transaction fails, the fiber is never resumed. A command
 * must therefore take all its memory from data_arena, and must not own a struct buf. Pure. */
#pragma once

#include "base/step_profile.h"
#include "config/options.h"
#include "quorum/record/op.h"
#include "quorum/record/value_type.h"
#include "redis/resp/reply.h"
#include "redis/resp/spec.h"
#include "txn/scheduler/view.h"

/* An element of a collection may have this many bytes even if max-value-bytes is less. */
enum { DATA_RECORD_LIMIT_MIN = 256 * 1024 };

#define ERROR_SYNTAX "ERR syntax error"
#define ERROR_NOT_INTEGER "ERR value is not an integer or out of range"
#define ERROR_SIBLINGS                                                                             \
    "ERR this key holds several concurrent versions; read them with RF.GET and write one with "    \
    "that context first; nothing was written"
#define ERROR_WRONG_TYPE "WRONGTYPE Operation against a key holding the wrong kind of value"
#define ERROR_OOM "OOM command not allowed when used memory > 'maxmemory'."
/* What a client can do about txn-max-bytes. */
#define ADVICE_SIZE_LIMIT "use smaller ranges, counts or transactions, or raise the limit"
/* These two follow the name of what a `quorum` database refuses. */
#define ERROR_SINGLE_WINNER                                                                        \
    "promises a single winner, but in a quorum database two concurrent calls could both succeed; " \
    "use a linearizable database; nothing was applied"
#define ERROR_NO_FIELD_TTLS                                                                        \
    "needs a linearizable database, because TTLs of hash fields do not converge; in a quorum "     \
    "database, use EXPIRE on the whole key; nothing was applied"

struct data_context;
struct data_type;

/* The node on which a program runs. All pointers are borrowed. */
struct data_host {
    const struct options *options;
    const struct command_index *index;
    const struct acl *acl;   /* NULL for a convergent collection, which holds no key. */
    struct scripts *scripts; /* The state of redis/script/. */
    struct runners *runners; /* The fibers on which programs run. */
    /* data_type_of (generic/type_table.h), for the code below the data types. A program needs it.
     */
    const struct data_type *(*type_of)(enum value_type type);
    /* Return the number of subscribers of a channel: in cluster mode, those of this node. */
    uint64_t (*subscribers_count)(const void *context, bool is_shard, struct bytes channel,
                                  bool cluster_mode);
    /* If not 0: users are competing, so a time slice is at most this long, and a program that has a
     * clock reports its time with EFFECT_TIME. */
    uint32_t turn_us;
    uint64_t (*clock_ns)(void);   /* Monotonic. If NULL, only units of work end a time slice. */
    struct step_profile *profile; /* May be NULL. */
    bool has_users;               /* The cluster has several users. */
    bool orders_messages;         /* As clients_io.orders_messages. */
    /* Return what this node knows of the use of an encoded key with this time of its last write. */
    struct key_access (*access)(const void *context, struct bytes key, int64_t written_ms);
    /* Return true if the commands that add data must be refused. May be NULL. */
    bool (*is_out_of_memory)(const void *context, uint8_t database);
    /* Return the feature level that the cluster has adopted. NULL stands for the highest one. */
    uint8_t (*feature_level)(const void *context);
    /* Run a command without `apply` (redis/command/nested.h). NULL if the host has no handlers. */
    void (*run_handler)(struct data_call *call);
    /* Start the handler for which run_handler has suspended the program. */
    void (*start_handler)(struct data_context *context);
    /* Set only for a convergent collection (generic/convergent.h): call `apply` on its value. */
    void (*run_merged)(struct data_call *call);
    void *context;
};

/* Suspends the stack on which a command runs. */
struct data_suspender {
    void (*suspend)(void *state);
    void *state;
};

/* Supplies the pages of a collection that is read from a snapshot instead of a view. */
struct data_pages {
    /* Return the record of the page `key`, or no bytes if it does not exist. */
    struct bytes (*read)(void *state, struct bytes key);
    /* Note that the page `key` will probably be read soon. */
    void (*prefetch)(void *state, struct bytes key);
    void *state;
};

/* The members that a command has written. Its result does not show a repeated SADD, or whether a
 * number was assigned or incremented, but a convergent collection must know. */
struct data_written {
    struct bytes *names; /* With room for as many names as the command has arguments. */
    size_t count;
    bool increments;
};

/* The role of a program that is one blocking command (blocking.h). The numbers are on the wire. */
enum attempt { ATTEMPT_NONE, ATTEMPT_FIRST, ATTEMPT_RETRY };

/* The state that the commands of one program share. */
struct data_context {
    struct data_host host;
    /* NULL for a lone read of one key, whose value is then `fetched`, or NULL if it is absent. */
    struct txn_view *view;
    const struct txn_value *fetched;
    const struct data_pages *pages; /* If not NULL, pages are read from here and not from `view`. */
    struct arena *arena;            /* Memory that lives as long as the execution. */
    struct arena *scratch;          /* Memory that data_execute resets before each command. */
    int64_t now_ms;                 /* The time of the transaction in Unix ms. */
    uint8_t database;  /* Changed by SELECT in a script, and set again for each queued command. */
    bool restricted;   /* The permissions of `user` apply in scripts. */
    struct bytes user; /* The name of an ACL user. Empty for "default" without restrictions. */
    bool cluster_mode; /* The client uses the cluster-mode listener. */
    bool monitored;    /* The client's node shows the commands of scripts to MONITOR. */
    bool is_tracked;   /* The client has tracking on, and its node wants EFFECT_TRACKED. */
    enum attempt attempt;
    uint32_t notify_events; /* The enum notify_class bits that are published. */
    uint64_t hits, misses;  /* Key lookups of the running command, for INFO. */
    bool publishes;         /* A command has added a message or a keyspace event to its effects. */
    struct buf *effects;    /* Side effects of the running command; NULL discards them. */
    struct buf *uses;       /* Of the program, each a struct key_use; NULL discards them. */
    size_t uses_start;      /* The offset of those of the running command. */
    size_t reply_start;     /* The offset of the running command's reply in its buffer. */
    struct bytes abort_error; /* Set by data_abort. */
    uint32_t skipped_count;   /* Scripts that were unknown, or were refused before any write. */
    uint64_t script_size;     /* Bytes that the running script holds. */
    uint64_t claimed;         /* The memory of the execution is counted again above this size. */
    uint64_t expected_size;   /* Of the last data_expect_output. */
    uint32_t work;            /* Units of data_charge since the last suspension. */
    uint32_t clock_work;      /* The value of `work` at which the clock is read next. */
    uint64_t slice_end_ns;    /* By host.clock_ns. */
    struct data_written *written; /* NULL unless the command edits a convergent collection. */
    struct data_suspender suspender;
    /* If set: `release` is called if the execution ends while the running command is suspended. */
    struct txn_continuation cleanup;
    struct txn_continuation nested; /* The state of run_handler, released with the execution. */
    bool awaits_handler; /* start_handler must be called once the program is suspended. */
};

/* One command while it runs. */
struct data_call {
    struct data_context *context;
    const struct command *command; /* Set by data_execute. */
    const struct bytes *argv;      /* argv[0] is the name. */
    uint32_t argc;
    bool from_script;             /* The caller is redis.call. */
    bool read_only;               /* The script may not write: EVAL_RO, or the flag no-writes. */
    bool may_use_reserve;         /* The script has the flag allow-oom, or has begun to write. */
    bool lacks_space;             /* Set by data_execute if it replies with -MISCONF or -OOM. */
    struct reply *reply;          /* Its `errors` and `failed` may be NULL. */
    struct collection *opened;    /* The collection that the command opened last. */
    struct collection *temporary; /* The first of those that may have temporary leaves. */
    uint64_t expired_count;       /* The expired hash fields that the command has removed. */
};

/* Look up call->argv, check it, and run it. `argc` must be positive. An unknown command, a wrong
 * arity, an over-long key, and a database that is not linearizable are error replies. With
 * `from_script`, so are a command that scripts may not call, an ACL denial and a write with
 * `read_only`; the texts are those of Redis 7.0.
 *
 * A command with `denyoom` needs disks above disk-reserve, or with `may_use_reserve` above
 * DISK_SPACE_CRITICAL. Otherwise the transaction fails with OUTCOME_DISK_FULL, except that a script
 * without `may_use_reserve` gets an error reply, as it does from Redis. At maxmemory, such a script
 * gets ERROR_OOM, and a command outside a script aborts the transaction with it. */
void data_execute(struct data_call *call);
/* Run call->command, which only reads, over context->fetched, without a view or a fiber. Return
 * false, with nothing appended to the reply, if the command needs a transaction after all: for a
 * page, for another key, or to report a failure. */
MUST_CHECK bool data_execute_fetched(struct data_call *call);
/* Return true if the cluster has adopted the feature level `needed`. Otherwise reply with
 * ERROR_FEATURE_LEVEL. */
MUST_CHECK bool data_check_feature_level(struct data_call *call, uint8_t needed, const char *noun,
                                         const char *name);
/* Return txn_view_has_space for the key `name` of the current database. This resets
 * context->scratch, as the start of a command does. */
bool data_has_space(struct data_context *context, struct bytes name, enum disk_space fullest);
/* Return true if the commands that add data to the current database must fail with ERROR_OOM. */
bool data_is_out_of_memory(const struct data_context *context);
/* Begin a time slice, with a new value of host.turn_us. Return the time in ns by host.clock_ns, or
 * 0 if there is no clock. */
uint64_t data_begin_slice(struct data_context *context, uint32_t turn_us);
/* Return true if the transaction has failed, so that its suspended command must not be resumed. */
bool data_has_failed(const struct data_context *context);

/* Count the memory of the execution in the node's budget, with `more` bytes that the running
 * command is about to allocate. If the budget refuses, the transaction has failed. */
void data_claim_memory(struct data_call *call, uint64_t more);

/* ---- For the implementations of commands ---- */

/* A key of the current database, and its value. */
struct data_key {
    struct bytes name; /* As the client sent it. */
    uint8_t database;
    bool found;
    /* The key is not `found`, but still holds a hash whose fields have all expired. data_put and
     * data_delete publish the events of that expiry. */
    bool has_ended;
    struct txn_value value; /* Zero unless `found`. */
};

enum data_access {
    DATA_LOOKUP = 1,   /* Count a keyspace hit or miss, and publish "keymiss". */
    DATA_ENDED = 2,    /* Find a hash even if all its fields have expired. */
    DATA_METADATA = 4, /* Do not load an omitted value: see txn_value.omitted_size. */
};

/* Read key `name` of the current database, whatever its type. `access` has bits of enum
 * data_access. */
struct data_key data_get(struct data_call *call, struct bytes name, unsigned access);
/* Return a range of the value that DATA_METADATA has omitted from `key`, as for txn_view_get_range.
 * The bytes stay valid until the command ends. */
struct bytes data_get_range(struct data_call *call, const struct data_key *key,
                            struct txn_range range);
/* Record that the command uses the contents of `key`. If the key has siblings, the transaction can
 * then not delete it. */
void data_note_contents(struct data_call *call, const struct data_key *key);
/* Fail the transaction if `key` has siblings. For commands that make a copy of its value. */
void data_refuse_siblings(struct data_call *call, const struct data_key *key);
/* Write a key that was found, and of which only the expiry time has changed, to one that has not
 * passed. Its value may be omitted. */
void data_put_expiry(struct data_call *call, const struct data_key *key);
/* Return the feature level that the cluster has adopted. */
uint8_t data_feature_level(const struct data_call *call);
/* Read a key of another database like data_get. */
struct data_key data_get_in(struct data_call *call, uint8_t database, struct bytes name,
                            unsigned access);
/* Start to load a key that the command is going to read and has not declared. */
void data_prefetch(struct data_call *call, struct bytes name);
/* Return true if a field of `key` that expires at `expiry_ms` (Unix ms; 0: never) has expired. A
 * command whose result depends on that must ask here. Then no later command, on any node, finds a
 * field that this one has reported as expired (txn_view_note_expiry). */
bool data_has_expired(struct data_call *call, const struct data_key *key, int64_t expiry_ms);
/* Return a key for a write that does not depend on the old value. The key is read only if a class
 * of NOTIFY_REPLACED is enabled. */
struct data_key data_get_for_overwrite(struct data_call *call, struct bytes name);
/* Write key->value like data_put_record, and publish "new" unless key->found. A string from a
 * client needs string_value_put. */
void data_put(struct data_call *call, const struct data_key *key);
/* Write a record under its encoded key. The value that the command has read from that key becomes
 * invalid. The caller keeps the value within VALUE_RECORD_MAX. */
void data_put_record(struct data_call *call, struct bytes key, const struct txn_value *value);
/* Delete a key of any type. A command that promises the key's absence calls this even if the key
 * was not found, because an unreachable replica may hold an older write. */
void data_delete(struct data_call *call, const struct data_key *key);
/* Buffer the keyspace event `event` if its class is enabled. */
void data_notify(struct data_call *call, enum notify_class class, const char *event,
                 const struct data_key *key);
/* Buffer the events of replacing the whole value of `old` by a value of `type`: "overwritten", and
 * "type_changed" if clients see another type. Do nothing unless old->found. */
void data_notify_replaced(struct data_call *call, const struct data_key *old, enum value_type type);
/* Note that the command assigns or increments the member `name`, which is one of its arguments. */
static inline void data_note_written(struct data_call *call, struct bytes name, bool increments)
{
    struct data_written *written = call->context->written;

    if (written != NULL) {
        ASSERT(written->count < call->argc);
        written->names[written->count++] = name;
        written->increments = increments;
    }
}

/* Return the view. A lone read has none, and is moved into a transaction (data_execute_fetched). */
struct txn_view *data_view(struct data_context *context);
/* Return memory that lives until the command ends. */
struct arena *data_arena(const struct data_call *call);
/* Return memory that lives until the command ends or calls collection_release_pages, as for the key
 * of one search. It is data_arena unless the view is large. */
struct arena *data_temporary_arena(const struct data_call *call);
/* Prepare for taking `size` bytes from data_arena. Abort the transaction if data_arena would
 * outgrow its limit, or the node lacks the memory. */
void data_reserve(struct data_call *call, uint64_t size);
/* Abort the transaction if `more` bytes of reply would exceed client-output-max-bytes. */
void data_check_output_size(struct data_call *call, size_t more);
/* Call data_check_output_size before the pages for `size` bytes of the reply are read. A pipelined
 * read of many bytes then waits for its client before it becomes a transaction. */
void data_expect_output(struct data_call *call, size_t size);
/* Allocate `count` items in data_arena, for an array whose size depends on the size of a
 * collection. If data_arena would outgrow its limit, abort the transaction instead. */
void *data_alloc_array(struct data_call *call, uint64_t count, size_t item_size);
/* Return an array like data_alloc_array that has the first `count` items of `items`, and room for
 * one more. `items` is the result of the call for `count` - 1, and is ignored if `count` is 0. */
void *data_grow_array(struct data_call *call, void *items, size_t count, size_t item_size);

/* Return 64 random bits. */
uint64_t data_random(struct data_call *call);
/* Count `units` of work, each about one element. Yield to other clients after each time slice, and
 * abort the transaction if the reply or data_arena has outgrown its limit. The functions of
 * collection.h do so themselves; any other loop that a client can make long must call this one.
 * The slice also ends by the clock, which is read every few units and after each command. */
void data_charge(struct data_call *call, uint32_t units);
/* Count one pass over `size` bytes, like data_charge. A short string costs nothing. */
void data_charge_bytes(struct data_call *call, size_t size);
/* Append `bytes` to `buf`. Copy a long string in parts, and call data_charge between them. */
void data_append(struct data_call *call, struct buf *buf, struct bytes bytes);
/* Compare like bytes_compare, and count the work with data_charge_bytes. */
int data_compare(struct data_call *call, struct bytes left, struct bytes right);
/* Suspend the command until a later turn of the event loop, when all requested records are loaded.
 * Do not return if the transaction has failed. */
void data_suspend(struct data_context *context);
/* Discard all writes of the transaction, and make a copy of `error` its only reply. The text starts
 * with its prefix, such as "ERR". */
NORETURN void data_abort(struct data_context *context, struct bytes error);

/* Parse an integer. If `text` is none, write Redis's error to `reply` and return false. */
bool data_parse_i64(struct reply *reply, struct bytes text, int64_t *out);
/* Return true if a value of `size` bytes is within max-value-bytes. Otherwise reply with an error.
 */
bool data_check_size(struct reply *reply, const struct options *options, uint64_t size);
/* Resolve the inclusive range `*first` to `*last` against a value of `size` elements, as GETRANGE
 * does: negative indexes count from the end. Return false if the range is empty. */
bool data_clamp_range(int64_t *first, int64_t *last, int64_t size);
/* Reply that `what` needs a transaction, which `database` does not offer. */
void data_reply_no_transactions(struct reply *reply, const char *prefix, const char *what,
                                unsigned database);

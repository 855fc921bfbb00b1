/* node/types/data.h - a data command as a pure function of its arguments and a transaction's view.
 *
 * The function is `apply` of struct command. It knows no session, socket or quorum, so one
 * implementation serves a lone call, MULTI and redis.call. It appends one reply, writes through the
 * view, and buffers its side effects (effects.h). A command reads all its keys before its first
 * write, so it can be repeated after DATA_NOT_LOADED.
 *
 * EVAL and FCALL are such functions too. They call data_execute for each redis.call. Pure. */
#pragma once

#include "node/config/options.h"
#include "node/resp/reply.h"
#include "node/resp/spec.h"
#include "quorum/txn/view.h"

#define ERROR_SYNTAX "ERR syntax error"
#define ERROR_NOT_INTEGER "ERR value is not an integer or out of range"
#define ERROR_WRONG_TYPE "WRONGTYPE Operation against a key holding the wrong kind of value"

/* The node on which a program runs. All pointers are borrowed. */
struct data_host {
    const struct options *options;
    const struct command_index *index;
    const struct acl *acl;
    struct scripts *scripts; /* The state of node/script/. */
    /* Return the number of this node's subscribers of a channel. */
    uint64_t (*subscribers_count)(const void *context, bool is_shard, struct bytes channel);
    const void *context;
};

/* The state that the commands of one program share. Its address is stable across DATA_YIELD. */
struct data_context {
    struct data_host host;
    /* NULL for a lone read of one key, whose value is then `fetched`, or NULL if it is absent. */
    struct txn_view *view;
    const struct txn_value *fetched;
    struct arena *arena; /* Scratch memory that lives as long as the execution. */
    int64_t now_ms;      /* The time of the transaction in Unix ms. */
    uint8_t database;    /* Changed by SELECT in a script, and set again for each queued command. */
    struct bytes user;   /* The ACL user whose permissions apply in scripts; empty: unrestricted. */
    bool cluster_mode;   /* The client uses the cluster-mode listener. */
    bool monitored;      /* The client's node shows the commands of scripts to MONITOR. */
    uint32_t notify_events;   /* The enum notify_class bits that are published. */
    uint64_t hits, misses;    /* Key lookups of the running command, for INFO. */
    struct buf *effects;      /* Side effects of the running command; NULL discards them. */
    size_t reply_start;       /* The offset of the running command's reply in its buffer. */
    struct bytes abort_error; /* Set by data_abort. */
    /* A command that returns DATA_YIELD keeps its state here, and clears the field before it
     * returns anything else. `release` is called if the execution is abandoned. */
    struct txn_continuation suspended;
};

/* One command while it runs. */
struct data_call {
    struct data_context *context;
    const struct command *command; /* Set by data_execute. */
    const struct bytes *argv;      /* argv[0] is the name. */
    uint32_t argc;
    uint32_t large_index; /* The argument that is an encoded struct blob_ref; 0: none. */
    const bool *is_large; /* For MSET: the same for each argument; NULL: none. */
    bool from_script;     /* The caller is redis.call. */
    bool read_only;       /* The script may not write: EVAL_RO, or the flag no-writes. */
    struct reply *reply;  /* Its `errors` and `failed` may be NULL. */
};

/* Look up call->argv, check it, and run it. `argc` must be positive. An unknown command, a wrong
 * arity, an over-long key, and a database that is not linearizable are error replies with
 * DATA_DONE. With `from_script`, so are a command that scripts may not call, an ACL denial and a
 * write with `read_only`; the texts are those of Redis 7.0. After DATA_NOT_LOADED the reply and the
 * side effects are as they were before the call. A call from a script never returns DATA_YIELD. */
enum data_status data_execute(struct data_call *call);

/* ---- For the implementations of commands ---- */

/* A key of the current database, and its value. */
struct data_key {
    struct bytes name; /* As the client sent it. */
    uint8_t database;
    bool found;
    struct txn_value value; /* Zero unless `found`. */
};

enum data_access {
    DATA_LOOKUP = 1,   /* Count a keyspace hit or miss, and publish "keymiss". */
    DATA_CONTENTS = 2, /* The caller needs the bytes, so a large value aborts the transaction. */
};

/* Read key `name` of the current database. `access` has bits of enum data_access. Return DATA_DONE,
 * DATA_NOT_LOADED or DATA_ABORT. `*key` is always initialized. */
enum data_status data_get(struct data_call *call, struct bytes name, unsigned access,
                          struct data_key *key);
/* Read a key of another database like data_get. */
enum data_status data_get_in(struct data_call *call, uint8_t database, struct bytes name,
                             unsigned access, struct data_key *key);
/* Request the keys argv[first], argv[first + step]... up to the last argument together. Return
 * DATA_DONE if all are loaded, otherwise DATA_NOT_LOADED or DATA_ABORT. */
enum data_status data_load(struct data_call *call, uint32_t first, uint32_t step);
/* Prepare `*key` for a write that does not depend on the old value. The key is read only if the
 * event "new" is enabled. The results are those of data_get. */
enum data_status data_get_for_overwrite(struct data_call *call, struct bytes name,
                                        struct data_key *key);
/* Write key->value, and publish "new" unless key->found. A failure of the view, or a value that is
 * too large to replicate without chunks, aborts the transaction when the command returns. */
void data_put(struct data_call *call, const struct data_key *key);
/* Delete a key, like data_put. */
void data_delete(struct data_call *call, const struct data_key *key);
/* Buffer the keyspace event `event` if its class is enabled. */
void data_notify(struct data_call *call, enum notify_class class, const char *event,
                 const struct data_key *key);
/* Return the size in bytes of a value, which may be large. */
uint64_t data_value_size(const struct txn_value *value);

/* Reply with a key's value, or with null. The client's node fetches a large value after the commit.
 * Return DATA_ABORT for a large value in a script, or if the reply exceeds client-output-max-bytes.
 */
enum data_status data_reply_value(struct data_call *call, const struct data_key *key);
/* Reply with an integer, and return DATA_DONE. */
enum data_status data_reply_integer(struct data_call *call, int64_t value);
/* Reply with an error, and return DATA_DONE. */
enum data_status data_reply_error(struct data_call *call, const char *text);
/* Discard all writes of the transaction, and make a copy of `error` its only reply. The text starts
 * with its prefix, such as "ERR". Return DATA_ABORT. */
enum data_status data_abort(struct data_context *context, struct bytes error);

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

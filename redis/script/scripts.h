/* redis/script/scripts.h - runs scripting commands inside transactions, on a pool of interpreters.
 *
 * EVAL, FCALL, SCRIPT and FUNCTION are data commands (redis/types/data.h). Each runs as a task of
 * an interpreter (vm.h), which is suspended when a record is not loaded and when its time slice
 * ends. The command is then suspended too, and keeps its interpreter while the node serves other
 * clients.
 *
 * Scripts and libraries are records of an internal database, so they are replicated like any key.
 * Only the commands that change or list them read these records as part of their transaction. A
 * call uses the node's copy (cache.h), and an interpreter caches compiled code by SHA-1. Pure. */
#pragma once

#include "redis/resp/version.h"
#include "redis/script/vm.h"
#include "redis/types/data.h"

enum {
    SCRIPT_SHA_SIZE = 40,  /* Hexadecimal digits. */
    SCRIPTS_DATABASE = 18, /* An internal database: see key_is_internal. */
};

enum script_log_level { SCRIPT_DEBUG, SCRIPT_VERBOSE, SCRIPT_NOTICE, SCRIPT_WARNING };

struct library;
struct lua_State;
struct script_cache;
struct script_copy;
struct scripts;

struct scripts_io {
    struct vm_io vm;
    void (*log)(void *context, enum script_log_level level, const char *text);
    void *context;
    const uint64_t *now_ns; /* The monotonic time of the current step. May be NULL. */
    const struct member_counts *member_counts; /* May be NULL. */
};

/* The state of one command that its task may use. */
struct script_run {
    struct data_context *context;
    const struct bytes *argv; /* The command, which stays valid during the execution. */
    uint32_t argc;
    struct arena arena;           /* Memory that lives as long as the command. */
    struct reply reply;           /* The command's reply, in a buffer of its own. */
    struct reply call_reply;      /* The reply of the current redis.call. */
    bool read_only;               /* The script may not call commands that write. */
    bool allows_oom;              /* The script has the flag allow-oom. */
    bool has_written;             /* The script has called a command that writes. */
    bool lacks_space;             /* A command has been refused for lack of disk space. */
    bool is_function;             /* FCALL, as opposed to EVAL. */
    struct library *loading;      /* The library whose top-level code is running, or NULL. */
    struct redis_version version; /* What the interpreter reports to scripts. */
};

struct scripts_stats {
    uint64_t heap_size;    /* Bytes in the Lua heaps of all interpreters. */
    uint64_t cached_count; /* Compiled scripts and libraries in all interpreters. */
};

/* Create the pool, which has no interpreter until one is needed. `seed` seeds math.random. */
struct scripts *scripts_new(const struct scripts_io *io, uint64_t seed);
/* Free the pool. A command that is still suspended may only be abandoned afterwards. */
void scripts_free(struct scripts *scripts);
/* Renew the allowance of redis.log if a new second has begun, and log the number of lines that were
 * suppressed. Call at least once a second. `now_ns` is monotonic. */
void scripts_tick(struct scripts *scripts, uint64_t now_ns);
/* Return true if this node has a copy of the record `kind`:`name`. */
bool scripts_has_copy(struct scripts *scripts, const char *kind, const char *name);
/* Return the number of calls of script_note_replacement that have needed a delay. */
uint64_t scripts_replacements_count(const struct scripts *scripts);
/* Return the current use of resources. */
struct scripts_stats scripts_stats(const struct scripts *scripts);
/* Run `call`, whose work is done by `task`, and append the task's reply. Abort the transaction if
 * the task exceeds script-max-time-ms or script-max-memory-bytes, or is killed. */
void scripts_run(struct data_call *call, int (*task)(struct lua_State *lua));
/* Return the oldest script or function that has used more than one time slice, or NULL. Set
 * `*duration_ms` to its execution time. `user` is the name of the user who asks, or NULL for one
 * without restrictions. Unless acl_is_unconfined, a user finds only its own scripts. */
const struct script_run *scripts_find_busy(const struct scripts *scripts, bool is_function,
                                           const struct bytes *user, uint64_t *duration_ms);
/* Abort all busy scripts, or all busy functions, that `user` can find. Reply with OK, or with
 * -NOTBUSY if there is none. */
void scripts_kill(struct scripts *scripts, bool is_function, const struct bytes *user,
                  struct reply *reply);

/* -- For tasks. Each function may suspend the task, and ends it if the transaction fails. */

/* Return the command that the interpreter is running. */
struct script_run *script_run_of(struct lua_State *lua);
/* Note that the command has begun to execute a script or a function, so it can be killed. */
void script_set_killable(struct lua_State *lua);
/* Free the idle interpreters with their compiled code, and this one when its task has ended. */
void script_discard_interpreters(struct lua_State *lua);
/* Write a message to the node's log, or count it if scripts have used up this second's allowance.
 */
void script_log(struct lua_State *lua, enum script_log_level level, const char *text);
/* Write the SHA-1 of `text` to `sha` as a C string of lower-case digits. */
void script_sha(struct lua_State *lua, struct bytes text, char sha[SCRIPT_SHA_SIZE + 1]);
/* Read the record `kind`:`name` as part of the transaction. Return false if it is absent. The view
 * owns `*value`. */
bool script_record_get(struct lua_State *lua, const char *kind, const char *name,
                       struct bytes *value);
/* Begin to load a record, so that several records are loaded together. */
void script_record_request(struct lua_State *lua, const char *kind, const char *name);
/* Read a record like script_record_get, but without making the transaction depend on it, unless
 * the record is being changed. Without a quorum, return the newer of this node's copy and that of a
 * replica. `value` may be NULL; otherwise it is valid until the command ends. */
bool script_record_lookup(struct lua_State *lua, const char *kind, const char *name,
                          struct bytes *value);
/* Return this node's copy of a record if script_record_lookup would use it without a read, or NULL.
 * The copy is valid until the task is suspended, which this function does not do. */
const struct script_copy *script_record_leased(struct lua_State *lua, const char *kind,
                                               const char *name);
/* Return this node's copies. */
struct script_cache *script_cache_of(struct lua_State *lua);
/* Begin to load a record for script_record_lookup or script_record_is_writable. */
void script_record_request_lookup(struct lua_State *lua, const char *kind, const char *name);
/* Return false if a transaction on the record would fail, for lack of a quorum or of space. */
bool script_record_is_writable(struct lua_State *lua, const char *kind, const char *name);
/* Note that the command replaces code in a record that it has read. Its reply then needs a delay,
 * unless the command has left the record as this node has known it for a whole lease. */
void script_note_replacement(struct lua_State *lua, const char *kind, const char *name);
/* Keep `value` in this node's memory, in place of a record. Return false if it is too large. */
bool script_local_put(struct lua_State *lua, const char *kind, const char *name,
                      struct bytes value);
/* Read what script_local_put has kept at the client's node, to which the transaction moves for that
 * purpose. Return false if it is absent. `value` is as for script_record_lookup. */
bool script_local_get(struct lua_State *lua, const char *kind, const char *name,
                      struct bytes *value);
/* Write a record, or delete it if `value` is NULL. */
void script_record_put(struct lua_State *lua, const char *kind, const char *name,
                       const struct bytes *value);

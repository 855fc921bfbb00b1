/* node/command/dispatch.h - the commands: one table, and what carries a request from its words to a
 * reply.
 *
 * The table says of every command what COMMAND and COMMAND DOCS tell clients (names, arity, keys
 * and a summary) and what execution needs: must the store
 * serve, must the connection be idle. Handlers live in command_*.c by family.
 *
 * Only for session.c and the command files. */
#pragma once

#include "node/acl/acl.h"
#include "node/resp/causal_token.h"
#include "node/session/session.h"

enum command_trait {
    COMMAND_READ = 1,    /* Reads data: refused while the node does not serve. */
    COMMAND_WRITE = 2,   /* Writes data: the same. */
    COMMAND_ALONE = 4,   /* Waits for all earlier calls of its connection, and later ones for it. */
    COMMAND_NO_AUTH = 8, /* Allowed before AUTH. */
    COMMAND_CONTAINER = 16, /* Its second word names a command of its own: "client|id". */
    COMMAND_WITH = 32,      /* RF.WITH: the command follows after options. */
    COMMAND_PASSABLE = 64,  /* May follow RF.WITH. */
    COMMAND_LISTENER =
        128,            /* For a RESP2 connection that has subscribed, and may do little else. */
    COMMAND_HELD = 256, /* Writes no data, yet CLIENT PAUSE WRITE holds it up. */
    COMMAND_USES = 512, /* Reading with it counts for OBJECT IDLETIME. */
    COMMAND_MEETS =
        1024, /* Of messages, which pass between nodes: waits while this one meets the others. */
    COMMAND_TELLS = 2048, /* Much for each of its words: takes COMMAND_TELLS_MAX of them. */
};

/* COMMAND DOCS of a million words would be gigabytes, and hold the node up for a minute. */
enum { COMMAND_TELLS_MAX = 1024, COMMAND_TELLS_BYTES_MAX = 64 * 1024 };

/* The error for GLOB_OVER_BUDGET, and for a pattern beyond GLOB_NAME_PATTERN_MAX. */
#define ERROR_PATTERN_COST "ERR matching this pattern would block the node; use a shorter pattern"

/* The Redis that clients shall take us for: they gate features on it. */
#define REDIS_VERSION "7.0.15"

struct invocation;

/* What a handler has done with the call. */
enum run {
    RUN_REPLIED, /* The reply is complete. */
    RUN_STARTED, /* Operations are under way; the call may have ended and be gone already. */
};

struct command {
    const char *name; /* Lower case. */
    int arity;        /* As Redis: the command's name counts; negative: at least. */
    unsigned traits;
    const char *flags;     /* As COMMAND lists them, with spaces between. */
    const char *acl;       /* Categories, without '@'. */
    int first, last, step; /* Where keys stand among the arguments; 0: none. */
    const char *key_flags; /* Of COMMAND's key specification; NULL: none. */
    const char *tips;
    const char *since, *group, *summary;
    const char *syntax; /* Arguments for hints; see node/command/admin/command.c. */
    enum run (*run)(struct invocation *);
    uint8_t variant; /* For a handler that serves several commands. */
};

/* One command being carried out; lives on the stack. Arguments are borrowed. */
struct invocation {
    struct clients *clients;
    struct session *session;
    struct call *call;
    const struct command *command;
    const struct bytes *argv;
    uint32_t argc;
    bool held;        /* The node does not serve yet, or any more: it waits. */
    bool keyed;       /* Exactly one key: */
    struct bytes key; /* its stored name, from the step arena. */
    struct wish wish; /* Of RF.WITH. */
    struct reply reply;
};

/* Carry out one request, or leave session->block saying why it must wait. */
void command_execute(struct session *session, const struct bytes *argv, uint32_t argc);

/* Check a request, with errors going to `in->reply`, which is not the client's yet. Return false
 * when it is answered there. `*alone` says that it wants the connection idle. */
bool command_prepare(struct invocation *in, bool *alone);

/* Words that were kept, each a be32 size and its bytes, which stay where they are. */
const struct bytes *command_words(struct clients *clients, struct bytes kept, uint32_t *argc);

/* Carry out the request of a call that has waited for its key. */
void command_resume(struct call *call);

/* Variants of run_count. */
enum { COUNT_INCR, COUNT_DECR, COUNT_INCRBY, COUNT_DECRBY, COUNT_INCRBYFLOAT };

/* ---- The table (node/command/table.c, command.c) ---- */

extern const struct command COMMANDS[];
extern const unsigned COMMANDS_COUNT;
/* DEBUG's subcommands, with name, summary and syntax only. They are not in COMMANDS because Redis
 * does not expose them to COMMAND or to ACL rules. */
extern const struct command DEBUG_SUBCOMMANDS[];
extern const unsigned DEBUG_SUBCOMMANDS_COUNT;
/* Append a command's arguments as a usage line shows them, each after a space, for example
 * " key [SAMPLES count]" (node/command/admin/syntax.c). */
void command_put_arguments(struct buf *out, const struct command *command);
/* Names of all commands and subcommands of Redis 7.0.15, sorted, in lower case. */
extern const char *const REDIS_COMMANDS[];
extern const unsigned REDIS_COMMANDS_COUNT;

void command_index_init(struct clients *clients);
/* True when `full` is `name`, or "name|sub" when `sub` is not empty, in any mixture of case. */
bool command_is_named(const char *full, struct bytes name, struct bytes sub);
/* Refuse what is no command here, or no subcommand of `container` (node/command/unsupported.c). */
void command_unknown(struct invocation *in);
void command_unknown_sub(struct invocation *in, const struct command *container);
/* MULTI, and what follows it up to EXEC or DISCARD (node/command/multi.c). False: the request is
 * none of these. */
bool command_in_transaction(struct invocation *in);
/* EXEC of a transaction that can be done. True: it is, or the session's block says what it waits
 * for. */
bool command_executes_transaction(struct invocation *in);
/* How many commands wait for EXEC, as CLIENT LIST shows it; -1: no transaction has begun. */
int transaction_count(const struct session *session);
/* By name, in any mixture of case; `sub` (size 0: none) names a subcommand. NULL when unknown. */
const struct command *command_find(const struct clients *clients, struct bytes name,
                                   struct bytes sub);
/* By the full name, as "get" or "client|id" in any mixture of case. */
const struct command *command_find_full(const struct clients *clients, struct bytes name);
/* What a request of these words calls, however many they are: of "client id" the subcommand. NULL
 * when unknown, as "client|id" in one word. */
const struct command *command_find_called(const struct clients *clients, const struct bytes *argv,
                                          uint32_t argc);
/* "client|id" is one of "client". */
bool command_is_sub_of(const struct command *command, const struct command *container);
unsigned command_number(const struct command *command);
/* The indexes of keys in a request: first, first + step .. last. Return how many. */
uint32_t command_keys(const struct command *command, uint32_t argc, uint32_t *first,
                      uint32_t *step);

/* What it does with its keys, as COMMAND GETKEYSANDFLAGS tells it. SET's flags depend on its GET.
 */
const char *command_key_flags(const struct command *command, const struct bytes *argv,
                              uint32_t argc);
/* Whether `word` is one of `words`, in any case. */
bool command_has_word(const char *words, struct bytes word);

/* ---- Helpers of handlers (node/session/outcome.c and others) ---- */

enum run command_syntax_error(struct invocation *in);
/* Redis's words for a subcommand with too many arguments, which its arity lets pass. */
enum run command_subcommand_error(struct invocation *in);
/* Count negative numbers from the end and cut the range to 0..size - 1. False: it is empty. */
bool range_cut(int64_t *first, int64_t *last, int64_t size);
/* An int64 argument, else answer -ERR value is not an integer or out of range. */
bool command_i64(struct invocation *in, struct bytes text, int64_t *out);
/* An operation on the command's one key, with the terms of its connection and request. */
struct op command_op(struct invocation *in, enum op_kind kind);
/* The same for any key of the call. */
struct op command_op_on(const struct call *call, enum op_kind kind, struct bytes key);
/* Read the command's one key; `on_op` answers. */
enum run command_get(struct invocation *in,
                     void (*on_op)(struct call *, uint32_t, const struct op_result *));
/* True for OUTCOME_DONE. Else answer in words; `write`: the operation may have changed
 * something. */
bool command_outcome(struct reply *reply, const struct op_result *result, bool write);
/* Remember for WAIT what a write of this connection has reached. */
void command_note_write(struct call *call, const struct op_result *result);
/* call->on_op of a write of one key that is answered with OK; or with how many it has changed. */
void command_on_written(struct call *call, uint32_t part, const struct op_result *result);
void command_on_removed(struct call *call, uint32_t part, const struct op_result *result);
/* Milliseconds to wait, in Redis's words when they are none. False: answered. */
bool command_timeout(struct invocation *in, struct bytes text, int64_t *ms);
/* The n-th word, or an empty one past the last. */
struct bytes command_word(const struct invocation *in, uint32_t index);
/* Log an administrative command with its user and client address (node/command/admin/audit.c).
 * Passwords and their hashes are replaced by "(redacted)". Call it only after the arguments have
 * been accepted: a rejected argument may be a misplaced password. */
void command_audit(const struct invocation *in);
const struct view *clients_view(struct clients *clients);

/* r, w, rounds and time of an operation (node/session/consistency.c). Return false, words in
 * `reply`, for what cannot be had: R or W above N, or linearizable where the quorums would not
 * overlap. */
bool terms_resolve(const struct session *session, const struct wish *wish, struct terms *terms,
                   struct reply *reply);
/* Read [R n] [W n] [CONSISTENCY c | linearizable | quorum] [SLOPPY yes | no] [TIMEOUT ms] from word
 * `*at` on; stop at the first other word. `bare`: consistency stands without its keyword, and
 * "sloppy" means quorum with SLOPPY yes. False: answered. */
bool wish_parse(struct invocation *in, uint32_t *at, bool bare, struct wish *wish);

/* When a value ends to be: words EX, PX, EXAT, PXAT with a number. */
enum expiry_unit { EXPIRY_NONE, EXPIRY_EX, EXPIRY_PX, EXPIRY_EXAT, EXPIRY_PXAT };
enum expiry_unit expiry_unit_of(struct bytes word);
enum expiry_fault { EXPIRY_GOOD, EXPIRY_NOT_INTEGER, EXPIRY_INVALID };
/* Unix ms, where EXPIRY_GOOD is returned. */
enum expiry_fault expiry_read(const struct clients *clients, enum expiry_unit unit,
                              struct bytes number, int64_t *out);
void expiry_refuse(struct reply *reply, enum expiry_fault fault, const char *command);
/* Unix ms, or false after answering as Redis: invalid expire time in 'set' command. */
bool expiry_parse(struct invocation *in, enum expiry_unit unit, struct bytes number, int64_t *out);

/* How Redis would keep a string in memory: int, embstr or raw. */
const char *value_encoding(struct bytes value);
/* The line of DEBUG OBJECT about what was found at `call->position`. */
void reply_object_details(struct reply *reply, const struct call *call,
                          const struct op_result *result);
/* False, answered, for a value over max-value-bytes. */
bool value_fits(struct invocation *in, struct bytes value);

/* The client that a connection is, as CLIENT LIST shows it: one line without its end. */
void client_describe(struct buf *out, struct session *session);
/* The address of ours that it is connected to, as host:port. */
void client_local(const struct session *session, char *out, size_t size);
/* normal, pubsub, master, replica or slave, in any mixture of case. */
bool client_is_of_type(const struct session *session, struct bytes type);
/* What a connection holds of this process, its sockets' buffers not included. */
size_t session_memory(const struct session *session);
bool client_set_name(struct invocation *in, struct bytes name);
/* Give back every state that HELLO, SELECT, AUTH, CLIENT and RF.CONSISTENCY changed. */
void session_reset(struct session *session);

/* A cluster client's keys are not this node's any more, which stops or has left: MOVED is answered,
 * to the one who serves them now. False: nothing is, it may go on. */
bool command_is_sent_on(struct invocation *in);
/* True, answered: no slot has a quorum here, and where clients reach the others this node has not
 * heard since its start. Upon CLUSTERDOWN they ask others for the map, and not upon TRYAGAIN. */
bool command_knows_nobody(struct invocation *in, const struct view *view);
/* Owners of slots as clients of the cluster face see them (node/command/admin/cluster.c): the first
 * live owner of the slot's preference list, else another live member, which refuses, else the first
 * owner. QUORUM_MEMBER_NONE before the cluster has formed. */
unsigned slot_primary(const struct view *view, unsigned slot);
/* The slot has no quorum here, but enough of its owners may be beyond a cut to serve it there, and
 * clients may reach them: the first of these. -1: there are not so many. */
int slot_beyond(const struct view *view, unsigned slot);
/* Who clients are told to ask: that one, else the primary. */
unsigned slot_shown(const struct view *view, unsigned slot);

/* The partition's slots are this node's to show on the cluster face (node/command/data/scan.c). */
bool partition_is_ours(const struct view *view, uint32_t partition);
/* It was, and the client has not been told yet that it is no more: it would not ask who has it now
 * (node/command/admin/slot_push.c). */
bool partition_was_ours(const struct session *session, uint32_t partition);

/* ---- Watching commands ---- */

/* Tell the clients that have asked for MONITOR (node/command/admin/monitor.c). */
void monitors_feed(struct invocation *in);
void session_monitor(struct session *session, bool on);
/* An argument that nobody else may see: passwords of AUTH, HELLO and CONFIG SET. */
bool argument_is_secret(const struct invocation *in, uint32_t index);
/* Append as Redis quotes: "a\x00\n". */
void put_quoted(struct buf *out, struct bytes text);

/* Remember what a call was asked for; write it into the log of the slow ones when it has taken
 * long (node/command/admin/slowlog.c). Nothing without slowlog-log-slower-than. */
void slowlog_note(struct invocation *in);
void slowlog_add(struct call *call, uint64_t us);
void slowlog_reset(struct clients *clients);

/* How long commands take, in histograms (node/command/admin/latency.c). `us`: microseconds. */
void latency_add(struct clients *clients, const struct command *command, uint64_t us);
void latency_reset(struct clients *clients);
/* The least time that `part` (0 to 1) of the calls did not exceed; 0 without calls. */
double latency_percentile_us(const struct clients *clients, const struct command *command,
                             double part);
/* Keep the call's time where latency-monitor-threshold asks for it
 * (node/command/admin/latency_monitor.c). */
void latency_monitor_add(struct clients *clients, const struct command *command, uint64_t us);

/* CLIENT PAUSE (node/command/admin/client_mode.c): must this request wait? */
bool pause_holds(const struct invocation *in);
/* Whether this is PUBLISH, and other nodes have no room for the message just now. */
bool publish_waits(const struct invocation *in);
void pause_on_timer(struct clients *clients);
/* The node does not serve: does a command on keys wait, or is it refused (node/session/hold.c)? */
bool hold_applies(const struct invocation *in, const struct view *view);
/* The node stops, and the command had come before: it may still begin. */
bool hold_finishes(const struct invocation *in);
/* The node has begun so recently that nobody needs to know that it does not serve yet. */
bool hold_is_start(const struct clients *clients, const struct view *view);
void hold_begin(struct clients *clients);
void hold_on_timer(struct clients *clients);

/* CLIENT MAINT_NOTIFICATIONS (node/command/admin/slot_push.c): look for slots that have another
 * primary now, and push what has moved. */
void migrations_on_timer(struct clients *clients);
uint64_t migrations_deadline_ns(const struct clients *clients);
/* A client of the cluster face has come. */
void migrations_on_open(struct clients *clients);
void migrations_free(struct clients *clients);
/* Slots have moved, some `from_dead` nodes: who is not told by a push gets one MOVED
 * (node/command/admin/redirect.c). */
void hints_begin(struct clients *clients, bool from_dead);
bool hint_is_due(const struct invocation *in);

/* Return true if CONFIG SET can change the option with this name. */
bool config_is_changeable(const char *key);
/* Redis's client-output-buffer-limit: of our limits of unread replies
 * (node/command/admin/config_output.c). */
const char *output_limits_text(const struct options *options, struct arena *arena);
/* Return words when they cannot be so. */
const char *output_limits_set(struct options *options, struct bytes text, struct arena *arena);

/* DEBUG's words from the third on are keys, and may be read now. False: answered. */
bool debug_may_read(struct invocation *in);
/* DEBUG DIGEST, DIGEST-VALUE key ... (node/command/admin/debug_digest.c) */
enum run debug_digest(struct invocation *in);

/* Keys that are read, for OBJECT IDLETIME (node/command/data/object.c). `position`: see
 * key_position. */
void use_note(struct clients *clients, uint8_t database, uint64_t position);
/* Unix time of the last reading that this node remembers, in seconds; 0: none. */
uint32_t use_find(const struct clients *clients, uint8_t database, uint64_t position);

/* ACL LOG (node/command/admin/acl_log.c): `user` was denied `object`; ACL_ALLOWED: to log in. */
void acl_log_add(struct invocation *in, enum acl_denial denial, struct bytes user,
                 struct bytes object);
/* May the connection's user run this? False: answered (node/command/admin/acl.c). */
bool acl_admits(struct invocation *in);

/* ---- Handlers ---- */

enum run run_acl_cat(struct invocation *in);
enum run run_acl_deluser(struct invocation *in);
enum run run_acl_dryrun(struct invocation *in);
enum run run_acl_file(struct invocation *in);
enum run run_acl_genpass(struct invocation *in);
enum run run_acl_getuser(struct invocation *in);
enum run run_acl_log(struct invocation *in);
enum run run_acl_setuser(struct invocation *in);
enum run run_acl_users(struct invocation *in);
enum run run_acl_whoami(struct invocation *in);
enum run run_auth(struct invocation *in);
enum run run_bitcount(struct invocation *in);
enum run run_bitpos(struct invocation *in);
enum run run_client_caching(struct invocation *in);
enum run run_client_flag(struct invocation *in);
enum run run_client_getname(struct invocation *in);
enum run run_client_getredir(struct invocation *in);
enum run run_client_id(struct invocation *in);
enum run run_client_info(struct invocation *in);
enum run run_client_kill(struct invocation *in);
enum run run_client_list(struct invocation *in);
enum run run_client_maint_notifications(struct invocation *in);
enum run run_client_pause(struct invocation *in);
enum run run_client_reply(struct invocation *in);
enum run run_client_setinfo(struct invocation *in);
enum run run_client_setname(struct invocation *in);
enum run run_client_tracking(struct invocation *in);
enum run run_client_trackinginfo(struct invocation *in);
enum run run_client_unblock(struct invocation *in);
enum run run_client_unpause(struct invocation *in);
enum run run_cluster_count_failure_reports(struct invocation *in);
enum run run_cluster_countkeysinslot(struct invocation *in);
enum run run_cluster_getkeysinslot(struct invocation *in);
enum run run_cluster_info(struct invocation *in);
enum run run_cluster_keyslot(struct invocation *in);
enum run run_cluster_links(struct invocation *in);
enum run run_cluster_myid(struct invocation *in);
enum run run_cluster_myshardid(struct invocation *in);
enum run run_cluster_nodes(struct invocation *in);
enum run run_cluster_ok(struct invocation *in);
enum run run_cluster_refused(struct invocation *in);
enum run run_cluster_replicas(struct invocation *in);
enum run run_cluster_shards(struct invocation *in);
enum run run_cluster_slots(struct invocation *in);
enum run run_command_all(struct invocation *in);
enum run run_command_count(struct invocation *in);
enum run run_command_docs(struct invocation *in);
enum run run_command_getkeys(struct invocation *in);
enum run run_command_info(struct invocation *in);
enum run run_command_list(struct invocation *in);
enum run run_config_get(struct invocation *in);
enum run run_config_resetstat(struct invocation *in);
enum run run_config_rewrite(struct invocation *in);
enum run run_config_set(struct invocation *in);
enum run run_dbsize(struct invocation *in);
enum run run_debug(struct invocation *in);
enum run run_del(struct invocation *in);
enum run run_digest(struct invocation *in);
enum run run_dump(struct invocation *in);
enum run run_echo(struct invocation *in);
enum run run_exists(struct invocation *in);
enum run run_flush(struct invocation *in);
enum run run_function_delete(struct invocation *in);
enum run run_function_list(struct invocation *in);
enum run run_function_stats(struct invocation *in);
enum run run_get(struct invocation *in);
enum run run_getbit(struct invocation *in);
enum run run_getrange(struct invocation *in);
enum run run_hello(struct invocation *in);
enum run run_help(struct invocation *in);
enum run run_info(struct invocation *in);
enum run run_keys(struct invocation *in);
enum run run_lastsave(struct invocation *in);
enum run run_latency_doctor(struct invocation *in);
enum run run_latency_graph(struct invocation *in);
enum run run_latency_histogram(struct invocation *in);
enum run run_latency_history(struct invocation *in);
enum run run_latency_latest(struct invocation *in);
enum run run_latency_reset(struct invocation *in);
enum run run_lcs(struct invocation *in);
enum run run_lolwut(struct invocation *in);
enum run run_memory_doctor(struct invocation *in);
enum run run_memory_malloc_stats(struct invocation *in);
enum run run_memory_purge(struct invocation *in);
enum run run_memory_stats(struct invocation *in);
enum run run_memory_usage(struct invocation *in);
enum run run_mget(struct invocation *in);
enum run run_module_list(struct invocation *in);
enum run run_module_refused(struct invocation *in);
enum run run_monitor(struct invocation *in);
enum run run_mset(struct invocation *in);
enum run run_object(struct invocation *in);
enum run run_ping(struct invocation *in);
enum run run_publish(struct invocation *in);
enum run run_pubsub_channels(struct invocation *in);
enum run run_pubsub_numpat(struct invocation *in);
enum run run_pubsub_numsub(struct invocation *in);
enum run run_quit(struct invocation *in);
enum run run_randomkey(struct invocation *in);
enum run run_reset(struct invocation *in);
enum run run_restore(struct invocation *in);
enum run run_rf_consistency_get(struct invocation *in);
enum run run_rf_consistency_set(struct invocation *in);
enum run run_rf_del(struct invocation *in);
enum run run_rf_explain(struct invocation *in);
enum run run_rf_fallbacks(struct invocation *in);
/* Return what binds a token to this cluster and to the stored name `key`, which stays borrowed. */
struct causal_token_binding command_binding(struct clients *clients, struct bytes key);
enum run run_rf_get(struct invocation *in);
enum run run_rf_repair(struct invocation *in);
enum run run_rf_scrub(struct invocation *in);
enum run run_rf_session(struct invocation *in);
enum run run_rf_join(struct invocation *in);
enum run run_rf_leave(struct invocation *in);
enum run run_rf_remove(struct invocation *in);
enum run run_rf_set(struct invocation *in);
enum run run_rf_cancel(struct invocation *in);
enum run run_rf_pause(struct invocation *in);
enum run run_rf_rebalance(struct invocation *in);
enum run run_rf_recover(struct invocation *in);
enum run run_rf_resume(struct invocation *in);
enum run run_rf_setn(struct invocation *in);
enum run run_rf_ring(struct invocation *in);
enum run run_rf_status(struct invocation *in);
enum run run_rf_verify(struct invocation *in);
enum run run_role(struct invocation *in);
enum run run_save(struct invocation *in);
enum run run_scan(struct invocation *in);
enum run run_script_exists(struct invocation *in);
enum run run_script_flush(struct invocation *in);
enum run run_script_kill(struct invocation *in);
enum run run_select(struct invocation *in);
enum run run_set(struct invocation *in);
enum run run_setex(struct invocation *in);
enum run run_getex(struct invocation *in);
enum run run_count(struct invocation *in);
enum run run_shutdown(struct invocation *in);
enum run run_slowlog_get(struct invocation *in);
enum run run_slowlog_len(struct invocation *in);
enum run run_slowlog_reset(struct invocation *in);
enum run run_strlen(struct invocation *in);
enum run run_subscribe(struct invocation *in);
enum run run_time(struct invocation *in);
enum run run_ttl(struct invocation *in);
enum run run_expire(struct invocation *in);
enum run run_persist(struct invocation *in);
enum run run_type(struct invocation *in);
enum run run_unsubscribe(struct invocation *in);
enum run run_wait(struct invocation *in);
enum run run_waitaof(struct invocation *in);

/* redis/session/invocation.h - the argument of every command handler, and helpers to parse
 * requests.
 *
 * A handler either writes its reply to in->reply and returns RUN_REPLIED, or starts operations
 * (operation.h) and returns RUN_STARTED. In the second case a callback writes the reply with
 * call_reply and ends with call_finish. Pure. */
#pragma once

#include "redis/session/call.h"
#include "redis/session/session.h"
#include "redis/types/data.h"

/* One request while it is checked and its handler runs. Lives on the stack. */
struct invocation {
    struct clients *clients;
    struct session *session;
    struct call *call; /* NULL while a new request is being checked. */
    const struct command *command;
    const struct bytes *argv; /* Borrowed until the handler returns. argv[0] is the name. */
    uint32_t argc;
    bool must_hold;         /* The request must wait a moment, as while the node starts. */
    bool exclusive;         /* The request needs the session to itself. */
    enum command_path path; /* This field and the next two are set by path_choose. */
    enum call_order order;
    bool tries_commit; /* A SET with PATH_WRITE first tries to commit as a transaction. */
    bool keyed;        /* The request has exactly one key. */
    struct bytes key;  /* That key, encoded with its database, in clients->arena. */
    bool has_options;  /* The request began with RF.WITH. */
    struct consistency_request consistency; /* The options of RF.WITH. */
    struct reply reply;
};

/* Return argument `index`, or an empty string if there is none. */
struct bytes invocation_arg(const struct invocation *in, uint32_t index);
/* Parse an integer. If `text` is none, write Redis's error to in->reply and return false. */
bool invocation_parse_i64(struct invocation *in, struct bytes text, int64_t *out);
/* Parse a timeout in ms. If `text` is negative or no integer, write Redis's error to in->reply and
 * return false. */
bool invocation_parse_timeout(struct invocation *in, struct bytes text, int64_t *ms);
/* Return true if the arguments are within the limits of an expensive command. Otherwise write an
 * error to in->reply. */
bool invocation_check_expensive(struct invocation *in);
/* Copy the arguments to in->call->args, for a callback. */
void invocation_keep_args(struct invocation *in);
/* Return the request without a context, for the parsers of redis/types/. */
struct data_call invocation_as_data_call(struct invocation *in);

/* Reply with "-ERR syntax error" and return RUN_REPLIED. */
enum run invocation_syntax_error(struct invocation *in);
/* Reply with Redis's error for a subcommand with too many arguments, and return RUN_REPLIED. */
enum run invocation_subcommand_error(struct invocation *in);
/* Return true in cluster mode. In standalone mode, reply with Redis's error and return false. */
bool invocation_require_cluster_mode(struct invocation *in);
/* Return the name of a command without its subcommand, in upper case, in clients->arena. */
const char *invocation_container_name(const struct invocation *in, const struct command *command);
/* Return how many bytes of `argument` an error message quotes: at most `size_max`, and none from
 * the first zero byte on. The result is a precision for "%.*s". */
int invocation_quoted_size(struct bytes argument, size_t size_max);

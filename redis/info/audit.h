/* redis/info/audit.h - the audit log: commands that change users, settings, members, code or
 * consumers, or destroy much data, with their outcomes; failed logins; and refusals by ACL.
 *
 *     audit: user NAME at ADDRESS, db N: COMMAND               has started, and will take time
 *     audit: user NAME at ADDRESS, db N: COMMAND -> OUTCOME    OK, or the error
 *
 * Every command of the category @admin is audited unless it is known to change nothing. Such a
 * command, FLUSHALL, FLUSHDB and SWAPDB are always logged if they may have had an effect. A user
 * with few permissions can cause all other lines, so each source may log ten of a kind in a second,
 * and the rest are logged as a count. A command whose start has a line also gets one for its end.
 *
 * Passwords, their hashes and the proof of RF.JOIN are replaced by "(redacted)". So are rejected
 * arguments and unknown user names, which may be misplaced passwords. Pure. */
#pragma once

#include "redis/session/env.h"

struct invocation;

/* The sender of a command. */
struct audit_client {
    struct bytes user;
    struct bytes address; /* host:port */
};

/* Return a new clients->audit. */
struct audit *audit_new(struct clients *clients);
/* Free clients->audit. */
void audit_free(struct clients *clients);
/* Log the failures that have only been counted so far. */
void audit_flush(struct clients *clients);
/* Return true if the command is audited. */
bool audit_covers(const struct clients *clients, const struct command *command);

/* ---- Commands of clients ---- */

/* Remember the command of in->call, which is about to run, if it is audited. */
void audit_begin(const struct invocation *in);
/* Log that the command of `call` has started, unless the call has finished already. */
void audit_on_started(struct clients *clients, const struct call *call);
/* Forget the command of `call`, because this request only asks for information. */
void audit_omit(const struct call *call);
/* Log the outcome of a call whose reply is complete. Its session may be closed. */
void audit_end(const struct call *call);

/* Log, if it is audited, that the command `in` has started as number `index` in the transaction of
 * the call `exec`. The indexes must ascend. */
void audit_begin_queued(const struct call *exec, const struct invocation *in, uint8_t database,
                        uint32_t index);
/* Log the outcomes of those commands. `results` is NULL if the transaction has none. */
void audit_end_queued(const struct call *exec, const struct bytes *results);

/* Log a request that was rejected with the error in in->reply, if its command is audited or the
 * error is a refusal by ACL. */
void audit_on_rejected(const struct invocation *in);
/* Log that a handler has refused its call with -NOPERM, unless audit_end will. `object` is what the
 * call has tried to use, or empty. */
void audit_on_refused(const struct call *call, struct bytes object);
/* Log a wrong password of the session for the user `name`. */
void audit_on_failed_login(const struct session *session, struct bytes name);

/* ---- Commands of scripts ---- */

/* Log that a script on this node calls an audited command. Only this line remains if the outcome of
 * the script is uncertain. */
void audit_on_script_attempt(struct clients *clients, const struct command *command,
                             uint8_t database);
/* Log the audited calls and the refusals by ACL among the `effects` of a committed script. */
void audit_on_script_effects(struct clients *clients, const struct audit_client *client,
                             struct bytes effects);

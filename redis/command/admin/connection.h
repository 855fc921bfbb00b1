/* redis/command/admin/connection.h - commands that act on the connection, and SHUTDOWN. */
#pragma once

#include "redis/session/env.h"

/* PING [message]: reply with PONG or the message. */
enum run run_ping(struct invocation *in);
/* ECHO message: reply with the message. */
enum run run_echo(struct invocation *in);
/* QUIT: reply with OK, and close the connection once its replies are sent. */
enum run run_quit(struct invocation *in);
/* RESET: restore the state of a new connection. */
enum run run_reset(struct invocation *in);
/* SELECT index: switch the database. An index outside 0..15, or other than 0 in cluster mode, is an
 * error. */
enum run run_select(struct invocation *in);
/* TIME: reply with the Unix time in seconds and microseconds, at millisecond resolution. */
enum run run_time(struct invocation *in);
/* AUTH [user] password: authenticate the connection. Wrong credentials give -WRONGPASS. If
 * max-clients is reached, reply with an error and close the connection. */
enum run run_auth(struct invocation *in);
/* HELLO [version [AUTH user password] [SETNAME name]]: select RESP2 or RESP3 and describe the
 * server. Errors are -NOPROTO, -NOAUTH, and those of AUTH and CLIENT SETNAME. */
enum run run_hello(struct invocation *in);
/* WAIT replicas ms: reply with the number of other replicas that acknowledged this connection's
 * last write, or 0 if its outcome is unknown. The write has already waited for its quorum, so WAIT
 * never blocks. */
enum run run_wait(struct invocation *in);
/* WAITAOF local replicas ms (Redis 7.2): reply with the acknowledgements of this connection's last
 * write, without blocking. The first one counts as local, whichever node sent it. */
enum run run_waitaof(struct invocation *in);
/* RF.FALLBACKS: reply with the number of fallback nodes that acknowledged this connection's last
 * write. The number is 0 without a sloppy quorum. */
enum run run_rf_fallbacks(struct invocation *in);
/* SHUTDOWN [NOSAVE|SAVE] [NOW] [FORCE] [ABORT]: stop the node gracefully, without a reply. ABORT is
 * always an error, NOW skips shutdown-delay-ms, and the other options have no effect. */
enum run run_shutdown(struct invocation *in);

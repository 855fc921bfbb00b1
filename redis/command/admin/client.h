/* redis/command/admin/client.h - the CLIENT command, which names, describes and controls
 * connections.
 *
 * These subcommands act on this node only. redis/command/client_search.h has the others. */
#pragma once

#include "redis/session/env.h"

enum { CLIENT_TEXT_SIZE = 160 };

/* CLIENT ID: reply with the connection's id, which is unique in the cluster. */
enum run run_client_id(struct invocation *in);
/* CLIENT GETNAME: reply with the connection's name, or with null. */
enum run run_client_getname(struct invocation *in);
/* Copy `name` to the connection. Return false after replying with an error if it is too long, or
 * has a space or an unprintable byte. */
bool client_set_name(struct invocation *in, struct bytes name);
/* CLIENT SETNAME name: see client_set_name. */
enum run run_client_setname(struct invocation *in);
/* CLIENT SETINFO LIB-NAME|LIB-VER value: record the client library. The value has the restrictions
 * of client_set_name. */
enum run run_client_setinfo(struct invocation *in);
/* CLIENT NO-EVICT (variant 0) and NO-TOUCH (1) ON|OFF: NO-EVICT exempts the connection from
 * maxmemory-clients. With NO-TOUCH, its reads do not reset OBJECT IDLETIME. */
enum run run_client_flag(struct invocation *in);
/* CLIENT CAPA capability ...: record that the client follows redirects, for the filter CAPA. Other
 * capabilities are ignored. */
enum run run_client_capa(struct invocation *in);
/* Return the advertised host:port of the session's listener. The result is in `out`. */
const char *client_local_address(const struct session *session, char out[CLIENT_TEXT_SIZE]);
/* Return the session's flags as CLIENT LIST shows them. The result may be in `out`. */
const char *client_flags(const struct session *session, char out[CLIENT_TEXT_SIZE]);
/* Append the session's line of CLIENT LIST, including the newline. */
void client_describe(struct buf *out, struct session *session);
/* CLIENT INFO: reply with this connection's line of CLIENT LIST. */
enum run run_client_info(struct invocation *in);

/* CLIENT PAUSE ms [WRITE|ALL] [LOCAL]: delay commands on this node. As in Redis, an active pause is
 * never shortened, or weakened from ALL to WRITE. A Redis client expects that the data then stands
 * still, so a cluster of several members refuses the command without LOCAL. */
enum run run_client_pause(struct invocation *in);
/* CLIENT UNPAUSE: end the pause and resume the delayed connections. */
enum run run_client_unpause(struct invocation *in);
/* CLIENT REPLY ON|OFF|SKIP: turn the connection's replies on or off, or skip the next one. */
enum run run_client_reply(struct invocation *in);
/* CLIENT MAINT_NOTIFICATIONS ON|OFF [moving-endpoint-type type]: turn SMIGRATED pushes on or off.
 * The command has no effect in standalone mode. */
enum run run_client_maint_notifications(struct invocation *in);

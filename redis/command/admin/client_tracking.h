/* redis/command/admin/client_tracking.h - the CLIENT subcommands of client-side caching. */
#pragma once

#include "redis/session/env.h"

/* CLIENT TRACKING ON|OFF [option ...]: reply with OK once the other members report changes to this
 * node. The errors are those of Redis, and one for too many prefixes. A REDIRECT target
 * that has another user counts as missing. */
enum run run_client_tracking(struct invocation *in);
/* Return false for a plain CLIENT TRACKING OFF, which concerns only this node. */
bool client_tracking_uses_cluster(const struct invocation *in);
/* CLIENT TRACKINGINFO: reply with the connection's flags, its target and its prefixes. */
enum run run_client_trackinginfo(struct invocation *in);
/* CLIENT GETREDIR: reply with the id of the target, 0 without one, or -1 if tracking is off. */
enum run run_client_getredir(struct invocation *in);
/* CLIENT CACHING YES|NO: make the next command an exception to OPTIN or OPTOUT. */
enum run run_client_caching(struct invocation *in);
/* Return what CLIENT GETREDIR returns for a session. */
int64_t client_redirection(const struct session *session);

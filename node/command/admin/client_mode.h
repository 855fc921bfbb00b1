/* node/command/admin/client_mode.h - declarations of client_mode.c. */
#pragma once

#include "node/session/env.h"

enum run run_client_pause(struct invocation *in);
enum run run_client_unpause(struct invocation *in);
enum run run_client_reply(struct invocation *in);
enum run run_client_kill(struct invocation *in);
enum run run_client_unblock(struct invocation *in);
enum run run_client_tracking(struct invocation *in);
enum run run_client_trackinginfo(struct invocation *in);
enum run run_client_getredir(struct invocation *in);
enum run run_client_caching(struct invocation *in);
enum run run_client_maint_notifications(struct invocation *in);

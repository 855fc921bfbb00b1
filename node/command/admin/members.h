/* node/command/admin/members.h - declarations of members.c. */
#pragma once

#include "node/session/env.h"

enum run run_rf_join(struct invocation *in);
enum run run_rf_leave(struct invocation *in);
enum run run_rf_remove(struct invocation *in);
enum run run_rf_pause(struct invocation *in);
enum run run_rf_resume(struct invocation *in);
enum run run_rf_cancel(struct invocation *in);
enum run run_rf_rebalance(struct invocation *in);
enum run run_rf_setn(struct invocation *in);
enum run run_rf_recover(struct invocation *in);

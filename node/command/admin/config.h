/* node/command/admin/config.h - declarations of config.c. */
#pragma once

#include "node/session/env.h"

/* Create clients->config from the options at startup. */
void config_state_init(struct clients *clients);
/* Free clients->config. */
void config_state_release(struct clients *clients);
enum run run_config_get(struct invocation *in);
/* Return true if CONFIG SET can change the option with this name. */
bool config_is_changeable(const char *key);
enum run run_config_set(struct invocation *in);
enum run run_config_rewrite(struct invocation *in);
enum run run_config_resetstat(struct invocation *in);

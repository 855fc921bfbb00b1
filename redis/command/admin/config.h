/* redis/command/admin/config.h - the CONFIG command.
 *
 * CONFIG exposes the node's options (config/options.h), a few Redis settings derived from
 * them, and the Redis settings of config/redis_settings.h. Changes are local to the node and
 * last until it stops. */
#pragma once

#include "redis/session/env.h"

/* Return a new clients->config from the options at startup. */
struct config_state *config_state_new(struct clients *clients);
/* Free clients->config. */
void config_state_free(struct clients *clients);
/* CONFIG GET pattern ...: reply with the matching settings. Patterns longer than
 * GLOB_NAME_PATTERN_MAX in total are an error. */
enum run run_config_get(struct invocation *in);
/* CONFIG SET name value ...: apply up to 64 changes, either all or none. An unknown or repeated
 * name, an invalid value, or a new value for a read-only setting is an error. */
enum run run_config_set(struct invocation *in);
/* CONFIG REWRITE: always reply with an error, because a node never writes its configuration
 * file. */
enum run run_config_rewrite(struct invocation *in);
/* CONFIG RESETSTAT: reset the command, error, latency and connection statistics. */
enum run run_config_resetstat(struct invocation *in);

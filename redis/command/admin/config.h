/* redis/command/admin/config.h - the CONFIG command.
 *
 * CONFIG exposes the node's options (config/options.h), a few Redis settings derived from
 * them, and the Redis settings of config/redis_settings.h. Options with SET_FOR_CLUSTER and the
 * ignored Redis settings belong to the cluster: CONFIG SET stores them in the catalog of users
 * (users.h), from which every node installs them. So does a password. A change of any other option
 * is local to the node, and lasts until it stops. */
#pragma once

#include "redis/session/env.h"

struct settings_change;

/* Return a new clients->config from the options at startup. */
struct config_state *config_state_new(struct clients *clients);
/* Free clients->config. */
void config_state_free(struct clients *clients);
/* CONFIG GET pattern ...: reply with the matching settings. Patterns longer than
 * GLOB_NAME_PATTERN_MAX in total are an error. */
enum run run_config_get(struct invocation *in);
/* CONFIG SET name value ...: apply up to 64 changes. An unknown or repeated name, an invalid value,
 * or a new value for a read-only setting is an error, and changes nothing. A setting of the cluster
 * can also fail as ACL SETUSER does. Only after -UNCERTAIN may a part have been applied. */
enum run run_config_set(struct invocation *in);
/* Return true if a CONFIG SET concerns the whole cluster. */
bool config_set_uses_cluster(const struct invocation *in);
/* Apply the settings of a new catalog (config/cluster_settings.h), which are copied. A setting that
 * is no longer among them returns to the value of the configuration. An unknown setting or an
 * invalid value is skipped. */
void config_install(struct clients *clients, struct bytes settings);
/* Compare the common options (config/common_options.h) of a joining node with this node's. Return
 * a message, in the arena of `clients`, if the node cannot join with them. Otherwise return NULL,
 * and set `*change` to the values that the cluster must store to override those of the joiner. */
const char *config_check_joiner(struct clients *clients, struct bytes list,
                                struct settings_change *change);
/* RF.CONFIG LIST: reply with a map of the values that CONFIG SET has given to the cluster. */
enum run run_rf_config_list(struct invocation *in);
/* RF.CONFIG RESET name ...: remove these values, so that each node uses its configuration again. A
 * name that is no setting of the cluster is an error. It can also fail as ACL SETUSER does. */
enum run run_rf_config_reset(struct invocation *in);
/* CONFIG REWRITE: reply with OK if all changes are durable already. Otherwise reply with an error
 * that names a local option, because a node never writes its configuration file. */
enum run run_config_rewrite(struct invocation *in);
/* CONFIG RESETSTAT: reset the command, error, latency and connection statistics. */
enum run run_config_resetstat(struct invocation *in);

/* cli/demo_config.h - the command line of `ringfort demo`. */
#pragma once

#include "cli/common/target.h"
#include "config/options.h"

enum { DEMO_NODES_MAX = 64, DEMO_PASSED_MAX = 64 };

/* Offsets of a node's other ports from its client port. */
enum { DEMO_CLUSTER_PORT = 100, DEMO_PEER_PORT = 1000, DEMO_HTTP_PORT = 2000 };

struct demo_config {
    unsigned nodes_count;
    unsigned port; /* Client port of the first node. */
    const char *directory;
    struct target target;                   /* How to connect to the nodes. */
    const char *passed[DEMO_PASSED_MAX][2]; /* Keys and values that every node receives. */
    unsigned passed_count;
    struct options *options; /* The defaults with `passed` applied. The caller owns it. */
};

/* Apply `--key value` and `--key=value` arguments to `config`, whose `options` hold the defaults.
 * It then borrows from `arguments`. Node options are validated as a node would. Return false after
 * printing an error. */
MUST_CHECK bool demo_config_parse(struct demo_config *config, int count, char **arguments);
/* Return whether the command line set this node option. */
bool demo_config_has(const struct demo_config *config, const char *key);
/* Return whether `value` can be written to a configuration file and read back unchanged. */
bool demo_config_is_writable(const char *value);

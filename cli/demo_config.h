/* cli/demo_config.h - the command line of `ringfort demo`. */
#pragma once

#include "client/target.h"
#include "config/options.h"

enum { DEMO_NODES_MAX = 64, DEMO_PASSED_MAX = 64, DEMO_PORT_DEFAULT = 7001 };
enum { DEMO_REGIONS_MAX = 3 };
/* With regions or --relay. A peer-address-map has room for the addresses of eight other nodes. */
enum { DEMO_RELAYED_NODES_MAX = 9 };

/* Offsets of a node's other ports from its client port. */
enum { DEMO_CLUSTER_PORT = 100, DEMO_PEER_PORT = 1000, DEMO_HTTP_PORT = 2000 };

/* The nodes fill the regions in order, so only the last region can be smaller than the others. */
struct demo_layout {
    unsigned nodes_count, regions_count;
    unsigned port;          /* Client port of the first node. */
    unsigned round_trip_ms; /* Between two regions. */
    bool relays_all;        /* --relay: the traffic within a region is relayed too. */
};

struct demo_config {
    struct demo_layout layout;
    const char *directory;
    struct target target;                   /* How to connect to the nodes. */
    const char *passed[DEMO_PASSED_MAX][2]; /* Keys and values that every node receives. */
    unsigned passed_count;
    char replica_counts[32];    /* The default of n, with regions. */
    bool has_regional_database; /* Database 1 has the settings that the guide describes. */
    struct options *options;    /* The defaults with `passed` applied. The caller owns it. */
};

/* Return the name of region `index`, which is below DEMO_REGIONS_MAX. */
const char *demo_region_name(unsigned index);
/* Return the index of the first node in `region`, or the number of nodes past the last region. */
unsigned demo_layout_first(const struct demo_layout *layout, unsigned region);
/* Return the region of the node with this index. */
unsigned demo_layout_region(const struct demo_layout *layout, unsigned node);

/* Apply `--key value` and `--key=value` arguments to `config`, whose `options` hold the defaults.
 * It then borrows from `arguments`. Node options are validated as a node would. Return false after
 * printing an error. */
MUST_CHECK bool demo_config_parse(struct demo_config *config, int count, char **arguments);
/* Return whether the command line set this node option. */
bool demo_config_has(const struct demo_config *config, const char *key);
/* Return whether `value` can be written to a configuration file and read back unchanged. */
bool demo_config_is_writable(const char *value);

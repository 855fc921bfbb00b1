/* tests/sim/scale/load.h - clients that use the features of a large cluster.
 *
 * A feature that sends messages to other members has clients on every member, because its cost for
 * one node is what all the others ask of it. Such a client uses a key of its own member. The other
 * clients connect to the observed host only. */
#pragma once

#include "ring/membership/configuration.h"
#include "tests/lib/harnesses/cluster.h"

/* The observed host is a voter. The first host is the proposer and the Sentinel master, and dies.
 */
enum { LOAD_OBSERVED = 1, LOAD_TICK_MS = 50 };

enum load_feature {
    LOAD_REQUESTS = 1 << 0,
    LOAD_SCRIPTS = 1 << 1,
    LOAD_RESERVATIONS = 1 << 2,
    LOAD_TRACKING = 1 << 3,
    LOAD_USERS = 1 << 4,
    LOAD_EVICTION = 1 << 5,
    /* Cluster-mode and Sentinel clients, subscribers, a backup, the console and a scrape. */
    LOAD_OTHERS = 1 << 6,
    /* The observed host tracks keys of all members, and all members track one of its keys. */
    LOAD_REMOTE_KEYS = 1 << 7,
    LOAD_PREFIXES = 1 << 8,
    LOAD_ALL = (1 << 9) - 1,
};

struct load {
    struct cluster *cluster;
    unsigned members_count, features, ticks;
    unsigned keys[CONFIGURATION_MEMBERS_MAX]; /* By member: a hash tag of one of its partitions. */
    unsigned script;                          /* The script is "return N" with this number. */
    char script_sha[41];
    uint32_t script_partition; /* The observed host is a replica. */
    uint64_t *ids;             /* By kind of client and member: the connection, or 0. */
    uint64_t delay_ns;         /* The caller adds this to the routes of the observed host. */
    char error[256];           /* The first error reply that no failure explains, or "". */
};

/* Choose the keys and the script for a cluster that is created with the configuration `first`. */
void load_init(struct load *load, struct cluster *cluster, const struct configuration *first);
/* Free the memory of a load, which may also be zeroed. */
void load_release(struct load *load);
/* Use exactly these features from now on. This takes a few virtual milliseconds. */
void load_set_features(struct load *load, unsigned features);
/* Send the requests that are due, and advance the virtual time by LOAD_TICK_MS. */
void load_tick(struct load *load);
/* Examine what a node sends to a client. */
void load_on_output(struct load *load, struct bytes output);

/* config/instances.h - derives the options of each member of a host from those of the host.
 *
 *     member             0              i
 *     node-name          NAME           NAME+i
 *     data-dir           DIRECTORY      DIRECTORY/instance-i
 *     client-listen      PORT + 1       PORT + 1 + i      All members share PORT itself.
 *     other listeners    PORT           PORT + i
 *
 * The first member is the node that the options describe without `instances`, so a host keeps its
 * identity and its data when it gains members. The others join the cluster through it. In every
 * function, options->instances must not be auto. Pure. */
#pragma once

#include "config/options.h"

enum { INSTANCES_PATH_SIZE = OPTIONS_TEXT_MAX + 32, INSTANCES_LISTENERS_COUNT = 6 };

/* The consecutive ports that a host uses for one listener. */
struct instances_ports {
    const char *key;     /* The option. */
    const char *address; /* Its value, which has the first port. */
    unsigned count;      /* 0 if the listener is off. */
};

/* Return the number of members that `instances = auto` runs with these resources; at least 1. */
unsigned instances_count_auto(unsigned cores, uint64_t memory_bytes, uint32_t partitions);
/* List the ports of the host with `options`, which `out` borrows. */
void instances_list_ports(const struct options *options,
                          struct instances_ports out[INSTANCES_LISTENERS_COUNT]);
/* Check that all derived names, directories and ports are valid, and that no two ports collide.
 * Return OK, or ERR_INVALID with a message in `error`. */
MUST_CHECK enum err instances_check(const struct options *options, struct buf *error);
/* Write the data directory of member `index` of the host with `options`. */
void instances_directory(const struct options *options, unsigned index,
                         char out[INSTANCES_PATH_SIZE]);
/* Turn the options of a host with several members, which have passed instances_check, into those of
 * member `index`. Memory sizes, hint space and background rates are divided unless they have their
 * default values. */
void instances_derive(struct options *options, unsigned index);

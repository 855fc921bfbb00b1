/* node/io/process.h - what the system says of this process, and what it allows. Shell. */
#pragma once

#include "node/io/log.h"
#include "node/node.h"

/* The machine's boot id: 16 bytes that change when it boots. All 0 where there is none. */
void process_machine(uint8_t out[16]);
/* Fill in memory, processor time and the process id. */
void process_stats(struct shell_stats *stats);
/* Raise the limit of open files as far as needed and allowed, and lower `max_clients` and
 * `table_files_max` to what fits. Return the number of descriptors for client connections, or 0
 * after logging that the limit is too low for a node. */
unsigned process_fit_files(struct log *log, struct options *options);

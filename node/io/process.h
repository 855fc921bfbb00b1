/* node/io/process.h - the resource usage and limits of this process. */
#pragma once

#include "node/env/event.h"
#include "node/io/log.h"

/* Get the kernel's boot id, which changes when the machine reboots; all zero if unavailable. */
void process_boot_id(uint8_t out[16]);
/* Fill in the memory, CPU time and process id fields of `stats`. */
void process_stats(struct shell_stats *stats);
/* Raise the limit of open files as far as needed and allowed, and lower `max_clients` and
 * `table_files_max` to what fits. Return the number of descriptors for client connections, or 0
 * after logging that the limit is too low for a node. `*http_max` receives the number of HTTP
 * connections that fit. */
unsigned process_fit_files(struct log *log, struct options *options, unsigned *http_max);
/* Return the number of cores that this process may use, within the CPU limit of its container. */
unsigned process_count_cores(void);
/* Let SIGTERM and SIGINT end this process also if it is the first one of a container. The kernel
 * does not apply the default action of a signal to such a process. */
void process_end_on_signals(void);

/* cli/compact.h - `ringfort compact`, which removes deleted data from the disks of running nodes.
 *
 * It sends RF.COMPACT START to one node at a time and polls RF.COMPACT STATUS. SIGINT and SIGTERM
 * cancel the compaction. */
#pragma once

/* Return the exit status: 0 if every node was compacted, 1 if not, 2 for bad usage. */
int compact_main(int count, char **arguments);

/* node/io/commit_shm.h - the last commit, in memory that outlives the process and not the machine.
 *
 * Shell. A page of shared memory (/dev/shm) per data directory. It is written with every commit,
 * after the store has handed it to the operating system and before anything of that turn leaves for
 * others. So a store that opens with just this commit has lost nothing that anybody can know,
 * whatever ended the process; and a machine that fails takes the page along. */
#pragma once

#include "node/node.h"

struct witness_page;

/* The page of a data directory that no other process uses. `found`: what it said, all 0 where it is
 * new. Return NULL where there is no such memory: the node goes on without. */
struct witness_page *witness_open(const char *directory, struct last_commit *found);
/* Nothing happens without a page. */
void witness_note(struct witness_page *page, uint64_t commit, uint64_t hash);
/* After an orderly stop: the page goes. */
void witness_close(struct witness_page *page);

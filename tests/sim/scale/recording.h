/* tests/sim/scale/recording.h - writes the events of one node to a file, and repeats them.
 *
 * The core is deterministic, so a new node that gets the same events does the same work. A profiler
 * can therefore observe one node of a large cluster without running the others. Only the program
 * that has written a file can read it. An I/O error aborts the program. */
#pragma once

#include "node/node.h"

#include <stdio.h>

/* Append an event that `node` is about to handle. The first one is EVENT_START, on an empty
 * directory of an initial member. */
void recording_put_event(FILE *file, const struct node *node, const struct event *event);
/* Mark the end of the phase `name`. */
void recording_put_phase(FILE *file, const char *name);
/* Pass all events to a new node, and call `on_phase` with the name at each mark. */
void recording_replay(FILE *file, void (*on_phase)(const struct node *node, const char *name));

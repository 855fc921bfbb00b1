/* redis/info/move_waits.h - says which members a membership change waits for, and why.
 *
 * The text is no alert, because a sound change also waits at times, as for the compaction of a
 * large partition. It takes the place of the remaining time while that is unknown. A member that is
 * down, full or hung raises an alert of its own (alerts.h). Pure. */
#pragma once

#include "redis/session/env.h"

/* Return a text such as "n1 is deleting its former copies of 3 partitions, which cannot return to
 * it before that ends". It is empty if no change runs, if the change is paused, or if its remaining
 * time is known. The text lives in the arena of `clients`. */
const char *move_waits_describe(struct clients *clients);

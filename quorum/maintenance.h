/* quorum/maintenance.h - scrubs and rebuilds on request, and the steps of actor GC. */
#pragma once

#include "quorum/env/io.h"
#include "quorum/scrub/report.h"

struct quorum;

/* Actors in the clock of the partition that has most. */
unsigned quorum_actors_max(const struct quorum *quorum);
/* The latest generation before which a clock here is closed. */
unsigned quorum_closed_generation(const struct quorum *quorum);
/* As far as this node knows, every owner has all that there is of actors of earlier generations.
 * While it may not be so, contents are compared. See quorum/scrub/actor_gc.c. */
bool quorum_actor_gc_is_ready(struct quorum *quorum, struct now now, unsigned generation);
/* Take in nothing more of them, until this is called again. 0: take in all. */
void quorum_set_actor_fence(struct quorum *quorum, unsigned generation);
/* Something of them has come since. */
bool quorum_actor_fence_was_hit(const struct quorum *quorum);
/* All members have promised, and this one may still say so: every dot of earlier generations counts
 * as known in this partition. Before its next owners are set. */
void quorum_close_generation(struct quorum *quorum, uint16_t index, unsigned generation);
/* What is known of slots first..last, and compare them anew at once: ask again for newer news. */
void quorum_verify(struct quorum *quorum, struct now now, uint32_t first, uint32_t last,
                   struct verify_result *out);
/* Read all that is stored of these partitions again, before all others. Return how many they are.
 */
uint32_t quorum_scrub(struct quorum *quorum, struct now now, uint16_t first, uint16_t last);
/* An operator wants this node's copy of a partition rejoined from its other owners, whatever it
 * says. Return false where this node is no owner, or the only one. */
bool quorum_rebuild(struct quorum *quorum, struct now now, uint16_t partition);

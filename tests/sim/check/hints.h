/* tests/sim/check/hints.h - hints seen from outside: kept, backed by a disk, and dropped in time.
 *
 *   - a hint is kept only of a write that its coordinator has durably;
 *   - a fallback that a reply counts has the hint on its disk;
 *   - whatever is dropped, its target has it, or a later hint carries its dot;
 *   - what came is pending, delivered, joined to a later one, or damaged; after healing nothing is
 *     pending. */
#pragma once

#include "base/arena.h"
#include "base/map.h"
#include "node/node.h"
#include "quorum/quorum.h"

struct sim;
struct sim_hint;

struct sim_hints {
    struct map by_name;    /* Hash of node, target and sequence -> the newest of that name. */
    struct sim_hint *last; /* All of them, the newest first. */
};

void hints_sim_init(struct sim *sim);
void hints_sim_release(struct sim *sim);
void hints_on_put(struct sim *sim, unsigned node, const struct effect_disk_put *effect);
void hints_on_delete(struct sim *sim, unsigned node, const struct effect_disk_delete *effect);
/* The node's disk is open again: which hints are still there? */
void hints_on_start(struct sim *sim, unsigned node);
/* The node's process ends. */
void hints_on_stats(struct sim *sim, unsigned node, const struct quorum_stats *stats);
/* A reply has counted `fallbacks` for a write of `key` (as clients call it), of a value or, with 0,
 * a delete begun at `stamp`. */
void hints_on_reply(struct sim *sim, const char *key, uint64_t value, uint64_t stamp,
                    unsigned fallbacks);
/* No node keeps any hint; else words. */
bool hints_are_gone(struct sim *sim, char *words, size_t words_size);

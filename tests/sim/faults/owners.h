/* tests/sim/faults/owners.h - the owners of partitions change while everything else goes on.
 *
 * Who agrees on configurations is played here, as in model/move_model.py: they are chosen one after
 * the other, and each node learns of any of them at random moments, old ones too. What a step needs
 * is asked of the nodes themselves: quorum_joined and quorum_drained. */
#pragma once

#include "base/prng.h"
#include "quorum/record/replicas.h"
#include "tests/sim/faults/swarm.h"

struct sim;
struct sim_owners;

void owners_sim_init(struct sim *sim);
void owners_sim_release(struct sim *sim);
/* Begin, where the swarm wants it. */
void owners_sim_begin(struct sim *sim);
/* All moves have ended, and every node knows. Else words about one that has not. */
bool owners_sim_settled(const struct sim *sim, char *words, size_t size);
/* How many own the partition once all has settled. */
unsigned owners_sim_count(const struct sim *sim, unsigned partition);
/* Owners change in this run. */
bool owners_sim_move(const struct sim *sim);

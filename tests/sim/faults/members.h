/* tests/sim/faults/members.h - nodes that join and leave while everything else happens.
 *
 * The last `swarm.late` nodes are no initial members: each asks some node that serves to be taken
 * in, again and again, as `ringfort join` does. Then some node is asked to have `swarm.leavers`
 * others leave, one after the other; n1 stays. In some runs who leaves is lost for good instead,
 * with its disk, and removed; in some the last one who joins replaces it. Then a member gets
 * another weight, all is paused and resumed, and every key is to have one copy more until that is
 * cancelled. `swarm.at_once`: several operators ask for this at the same time, by way of different
 * nodes. A run ends with everybody there who is to be, and with the table that the members are to
 * have. */
#pragma once

#include "base/bytes.h"

struct sim;

void members_begin(struct sim *sim);
void members_release(struct sim *sim);
/* Partitions get other owners in this run, by members that come and go or by
 * tests/sim/faults/owners.h. */
bool members_or_owners_move(const struct sim *sim);
/* A node stores a configuration: it must be the one that all know by this number. */
void members_on_configuration(struct sim *sim, unsigned node, struct bytes bytes);
/* An initial member, or one that has been taken in: its process may run. */
bool member_may_run(const struct sim *sim, unsigned index);
/* What its process begins with, when its disk does not know: empty for initial members. */
struct bytes member_configuration(struct sim *sim, unsigned index);
/* It has lost all, and was found by the member whose clients connect there: that one says who the
 * members are when it starts again. If it cannot, it is found once more. */
void member_joins_anew(struct sim *sim, unsigned index, const char *address);
/* The process has ended, or may: it has left for good. */
bool member_has_left(const struct sim *sim, unsigned index);
/* The configuration names all store epochs. Where more than half of the members have forgotten
 * before it did, none can be chosen any more. */
bool members_agree(const struct sim *sim);
/* A disk may be lost and members change all the same: three vote at least, and each under the store
 * epoch that it has. */
bool members_can_lose_one(const struct sim *sim);
/* The partition has a single owner, or had until now: so W is or was 1. */
bool members_have_one_copy(const struct sim *sim, unsigned partition);
/* All changes are done, and all nodes know it. Else false, with words. */
bool members_settled(struct sim *sim, char *words, size_t words_size);

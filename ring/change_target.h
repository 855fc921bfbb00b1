/* ring/change_target.h - the partition table that rebalancing moves towards. Pure. */
#pragma once

#include "ring/configuration.h"

struct place;

/* Compute the placement for the ACTIVE members, of which there must be at least one, staying as
 * close as possible to the current table. The result uses the configuration's member indexes. The
 * caller frees *target with place_release. */
void change_target(const struct configuration *configuration, struct place *target);

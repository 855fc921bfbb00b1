/* redis/types/zset/pop.h - the commands that remove the lowest or highest members of a sorted set.
 *
 * A command with several keys pops from the first one that exists, and replies with WRONGTYPE if it
 * meets a key of another type before that. The blocking commands wait as redis/types/blocking.h
 * describes. Pure. */
#pragma once

#include "redis/types/data.h"

/* ZPOPMIN key [count], and with variant 1 ZPOPMAX: reply with the removed members and their scores.
 * A negative count is an error. */
void apply_zpop(struct data_call *call);
/* BZPOPMIN key ... timeout, and with variant 1 BZPOPMAX: reply with the key, the member and its
 * score, or block. An invalid timeout is an error. */
void apply_bzpop(struct data_call *call);
/* ZMPOP numkeys key ... MIN|MAX [COUNT count], and with variant 1 BZMPOP, which takes a timeout
 * first: reply with the key and the removed members, or with null. Errors: a number of keys or a
 * count below 1, an unknown option, and an invalid timeout. */
void apply_zmpop(struct data_call *call);

/* redis/types/zset/combine.h - union, intersection and difference of sorted sets.
 *
 * An input may also be a set, whose members have the score 1, or a missing key. Sets and sorted
 * sets store their members under the same element keys (redis/types/member.h), so all inputs have
 * the same order. An intersection or a difference reads one input and looks its members up in the
 * others, which visits each of their pages at most once. A union sorts the members of all inputs.
 *
 * The errors of each command are an invalid number of keys, WRONGTYPE, and an invalid option or
 * weight. Pure. */
#pragma once

#include "redis/types/data.h"

/* The variant of a command. */
enum combine_operation { COMBINE_UNION, COMBINE_INTERSECTION, COMBINE_DIFFERENCE };

/* ZUNION, ZINTER and ZDIFF numkeys key ... [options]: reply with the result in score order. */
void apply_zcombine(struct data_call *call);
/* ZUNIONSTORE, ZINTERSTORE and ZDIFFSTORE destination numkeys key ... [options]: replace the
 * destination by the result, and reply with its number of members. An empty result deletes it. */
void apply_zcombine_store(struct data_call *call);
/* ZINTERCARD numkeys key ... [LIMIT limit]: reply with the size of the intersection. */
void apply_zintercard(struct data_call *call);

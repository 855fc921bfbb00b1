/* redis/types/zset/range.h - the commands that read, count, copy and remove ranges of a sorted set.
 *
 * A range of scores or of members is first converted to ranks, and LIMIT is arithmetic on those.
 * A command therefore costs O(log n) plus the members that it returns or removes.
 *
 * The errors of each command are a malformed bound or option, and WRONGTYPE. Pure. */
#pragma once

#include "redis/types/data.h"

/* The variant of a command: the kind of its bounds, and its direction. */
enum range_variant {
    RANGE_BY_OPTION = 0, /* ZRANGE and ZRANGESTORE: options choose the kind and the direction. */
    RANGE_BY_RANK = 1,
    RANGE_BY_SCORE = 2,
    RANGE_BY_LEX = 3,
    RANGE_REVERSE = 4, /* Added to a kind. */
};

/* ZRANGE, ZREVRANGE, Z[REV]RANGEBYSCORE and Z[REV]RANGEBYLEX: reply with the members of a range. */
void apply_zrange(struct data_call *call);
/* ZRANGESTORE destination source ...: replace the destination by a range, and reply with its number
 * of members. An empty range deletes the destination. */
void apply_zrangestore(struct data_call *call);
/* ZCOUNT and ZLEXCOUNT key min max: reply with the number of members in a range. */
void apply_zcount(struct data_call *call);
/* ZREMRANGEBYRANK, ZREMRANGEBYSCORE and ZREMRANGEBYLEX key min max: remove a range, and reply with
 * its number of members. */
void apply_zremrange(struct data_call *call);

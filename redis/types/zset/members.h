/* redis/types/zset/members.h - the commands that add, remove and look up members of a sorted set.
 *
 * Each command replies with WRONGTYPE for a key of another type, and treats a missing key as an
 * empty sorted set. Pure. */
#pragma once

#include "redis/types/zset/zset.h"

/* The options of ZADD, as bits. */
enum zadd_option {
    ZADD_NX = 1 << 0,   /* Only add members. */
    ZADD_XX = 1 << 1,   /* Only update members. */
    ZADD_GT = 1 << 2,   /* Only update a member to a greater score. */
    ZADD_LT = 1 << 3,   /* Only update a member to a lower score. */
    ZADD_CH = 1 << 4,   /* Count updated members as well as added ones. */
    ZADD_INCR = 1 << 5, /* Add to the score of the only member, and reply with the result. */
};

/* Parse the options of ZADD that are among the bits of `allowed`, from argument 2 on, and add them
 * to `*options`. Return the index of the first other argument. */
uint32_t zadd_parse_options(const struct data_call *call, unsigned allowed, unsigned *options);
/* Add `entries` to the key in argument 1, and reply, as ZADD does. Errors: WRONGTYPE, and an
 * increment that results in NaN. */
void zadd_entries(struct data_call *call, const struct zset_entry *entries, size_t count,
                  unsigned options);

/* ZADD key [NX|XX] [GT|LT] [CH] [INCR] score member ..., and with variant ZADD_INCR, ZINCRBY.
 * Errors: incompatible options, an invalid score, and those of zadd_entries. */
void apply_zadd(struct data_call *call);
/* ZREM key member ...: reply with the number of removed members. */
void apply_zrem(struct data_call *call);
/* ZCARD key: reply with the number of members. */
void apply_zcard(struct data_call *call);
/* ZSCORE key member, and with variant 1 ZMSCORE: reply with each score, or null. */
void apply_zscore(struct data_call *call);
/* ZRANK key member [WITHSCORE], and with variant 1 ZREVRANK: reply with the rank, with the rank and
 * the score, or with null. */
void apply_zrank(struct data_call *call);
/* ZSCAN: see member_scan. */
void apply_zscan(struct data_call *call);
/* ZRANDMEMBER: see member_random. */
void apply_zrandmember(struct data_call *call);

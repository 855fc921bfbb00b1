/* redis/types/zset/score.h - scores in requests and replies. Pure. */
#pragma once

#include "redis/types/zset/zset.h"

#define ERROR_NOT_FLOAT "ERR value is not a valid float"

/* One end of a range of scores. */
struct score_bound {
    double score;
    bool is_exclusive;
};

/* Parse a number in the syntax of strtod. If `text` is empty, starts with a space, is NaN, or
 * overflows or underflows a double, reply with `error` and return false. */
MUST_CHECK bool score_parse(struct data_call *call, struct bytes text, const char *error,
                            double *score);
/* Parse a bound such as "1.5", "(1.5" or "-inf". As in Redis, an empty number means 0 and an
 * overflow means infinity. Return false, without a reply, if `text` is no bound. */
MUST_CHECK bool score_parse_bound(struct data_call *call, struct bytes text,
                                  struct score_bound *bound);

/* Start an array of `count` members. With scores, it holds pairs in RESP3 and is flat in RESP2. */
void score_reply_array(struct reply *reply, uint64_t count, bool with_scores);
/* Append one member to the array of score_reply_array. */
void score_reply_entry(struct reply *reply, struct zset_entry entry, bool with_scores);

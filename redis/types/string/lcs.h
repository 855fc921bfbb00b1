/* redis/types/string/lcs.h - the longest common subsequence of two values. Pure. */
#pragma once

#include "redis/types/data.h"

/* Reply to the LCS request `argv`, whose keys have the values `a` and `b`. Invalid options, and
 * sizes whose product exceeds 16 million, are errors. */
void lcs_reply(struct reply *reply, const struct bytes *argv, uint32_t argc, struct bytes a,
               struct bytes b);
/* LCS key1 key2 [LEN] [IDX] [MINMATCHLEN n] [WITHMATCHLEN]. A missing key is an empty string. */
void apply_lcs(struct data_call *call);

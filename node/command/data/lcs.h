/* node/command/data/lcs.h - the longest common subsequence of two strings.
 *
 * The algorithm is the standard dynamic program (Cormen et al., Introduction to Algorithms, third
 * edition, section 15.4). It takes N * M steps on the event loop, so that product is limited. */
#pragma once

#include "node/session/env.h"

/* LCS key1 key2 [LEN] [IDX] [MINMATCHLEN n] [WITHMATCHLEN]: reply with the subsequence, its length
 * or its ranges. Sizes whose product exceeds 2^24, and LEN with IDX, are errors. */
enum run run_lcs(struct invocation *in);

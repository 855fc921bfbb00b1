/* redis/command/data/lcs.h - LCS without a transaction. */
#pragma once

#include "redis/session/env.h"

/* LCS key1 key2 [options]: read the keys one by one, and reply as lcs_reply does. */
enum run run_lcs(struct invocation *in);

/* redis/types/string/hyperloglog.h - the commands on HyperLogLogs, as pure functions (data.h).
 *
 * A HyperLogLog is a string in Redis's format (sketch.h), so GET and SET move it between Redis and
 * Ringfort. Every command answers WRONGTYPE for any other value, and INVALIDOBJ for a HyperLogLog
 * whose registers it cannot decode. */
#pragma once

#include "redis/types/data.h"

/* PFADD key [element ...]: reply with 1 if the key is new or a register has changed, otherwise 0.
 */
void apply_pfadd(struct data_call *call);
/* PFCOUNT key ...: reply with the estimated size of the union. For a single key, the estimate is
 * cached in the value, which is a write. */
void apply_pfcount(struct data_call *call);
/* PFMERGE destination [source ...]: add the sources to the destination, which may be missing. */
void apply_pfmerge(struct data_call *call);
/* PFDEBUG ENCODING | DECODE | GETREG | TODENSE key. The last two make the value dense. A missing
 * key, an unknown subcommand, and DECODE of a dense value are errors. */
void apply_pfdebug(struct data_call *call);
/* PFSELFTEST: check the encodings and the estimator on 100,000 elements. Reply with OK, or with a
 * TESTFAILED error. */
void apply_pfselftest(struct data_call *call);

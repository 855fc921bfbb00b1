/* keyspace/changes/cut_over.h - ends the hold that the mark of a cut-over has on the dot log.
 *
 * At its cut-over, a follower creates a consumer whose name begins with CURSOR_CUT_OVER_PREFIX
 * (cli/follower/cut_over.h). That mark only shows whether a client has written since. It may stay
 * for ever, and needs the log only to tell internal writes from those of clients. Its hold
 * (vnode/holds.h) therefore ends with the first write of a client. */
#pragma once

#include "base/base.h"

struct log_hold;
struct vnodes;

/* Watch the writes of `vnodes` from now on. The module has no state of its own. */
void cut_over_observe(struct vnodes *vnodes);
/* Return true if a cursor is the mark of a cut-over. */
bool cut_over_is_mark(const struct log_hold *hold);

/* quorum/hints/hint_replay.h - hinted handoff: delivers stored hints once their target is
 * reachable.
 *
 * For each target, a window of hints is read in sequence order and sent as replicated writes,
 * within a rate limit. The next window is read when every hint has been acknowledged or refused. A
 * hint is deleted once its write is acknowledged. One that is refused or times out stays stored and
 * is sent again later. */
#pragma once

#include "base/base.h"

struct hints;

/* Prepare the delivery of `hints`, which hints_init has initialized. */
void hint_replay_init(struct hints *hints);
/* Forget the hints in flight. They stay stored. */
void hint_replay_release(struct hints *hints);
/* Start or pause the delivery to `member`. `fresh` means that the connection is a new one. */
void hint_on_member(struct hints *hints, uint16_t member, bool live, bool fresh);
/* Plan the next delivery according to hint-bytes-per-second, which may have changed. */
void hint_on_options_changed(struct hints *hints);

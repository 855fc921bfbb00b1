/* quorum/hints/hint_replay.h - hinted handoff: delivers stored hints once their target is
 * reachable.
 *
 * For each target, a window of hints is read in sequence order and sent as replicated writes,
 * within a rate limit. The next window is read when every hint has been acknowledged or refused. A
 * hint that is refused or times out stays stored and is sent again later. */
#pragma once

#include "base/base.h"

struct hints;

/* Start or pause the delivery to `member`. `fresh` means that the connection is a new one. */
void hint_on_member(struct hints *hints, uint16_t member, bool live, bool fresh);
/* Delete the hint that `from` has acknowledged. Delivery ids have the top bit set; an unknown id is
 * ignored. */
void hint_on_ack(struct hints *hints, uint16_t from, uint64_t id);
/* Schedule another attempt for a hint that `from` has refused. An unknown id is ignored. */
void hint_on_refuse(struct hints *hints, uint16_t from, uint64_t id);
/* Return when hint_on_timer has work, or UINT64_MAX. `context` is the struct hints. */
uint64_t hint_deadline_ns(const void *context);
/* Expire overdue windows and read the next ones. `context` is the struct hints. */
void hint_on_timer(void *context);

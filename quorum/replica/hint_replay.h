/* quorum/replica/hint_replay.h - hinted handoff: delivers stored hints once their target is
 * reachable. */
#pragma once

#include "base/base.h"

struct hints;

void hint_on_member(struct hints *hints, uint16_t member, bool live, bool fresh);
/* The top bit of a request id marks those of deliveries. */
void hint_on_ack(struct hints *hints, uint16_t from, uint64_t id);
void hint_on_refuse(struct hints *hints, uint16_t from, uint64_t id);
/* The deadline and the body of this module's task (env/timers.h). */
uint64_t hint_deadline_ns(const void *context);
/* Whatever is due. */
void hint_on_timer(void *context);

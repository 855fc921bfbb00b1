/* client/clock.h - the time, as the subcommands read it. */
#pragma once

#include "base/base.h"

/* Return the monotonic time. Every pause, timeout and duration is measured with it. */
uint64_t clock_now_ns(void);
uint64_t clock_now_ms(void);
/* Block for `ms`, or until a signal is caught. A loop of attempts uses client/retry.h. */
void clock_sleep_ms(uint64_t ms);
/* Return the Unix time. It can jump, so it serves only for dates, such as the expiry of a key. */
int64_t clock_unix_ns(void);
int64_t clock_unix_ms(void);

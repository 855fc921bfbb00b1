/* client/interrupt.h - lets a subcommand end in order after Ctrl-C.
 *
 * The first SIGINT or SIGTERM only sets a flag, which the subcommand checks between its steps. If
 * the same signal arrives again, it ends the process at once. */
#pragma once

#include "base/base.h"

/* Install the handler of SIGINT and SIGTERM. */
void interrupt_catch(void);
/* Let SIGHUP set the flag too, however often it arrives, unless it is ignored as under nohup. */
void interrupt_catch_hangup(void);
/* Choose whether a blocking system call continues after the signal, as it does at first, or fails
 * with EINTR. */
void interrupt_set_restart(bool restarts);
/* Return whether a signal has arrived. */
bool interrupt_is_requested(void);
/* Clear the flag, for a subcommand whose signal ends only one phase. */
void interrupt_clear(void);

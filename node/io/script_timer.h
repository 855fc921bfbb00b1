/* node/io/script_timer.h - interrupts a script that spends a long time in one step of Lua.
 *
 * While a script runs, a timer on the CPU time of the event loop's thread raises SIGVTALRM every
 * few milliseconds. The handler calls vm_interrupt, and tells it whether the interrupted
 * instruction belongs to the Lua library. That library takes no locks and has no global state, so
 * the interpreter can be suspended there, and need never be resumed.
 *
 * A process has one timer. It is off under ThreadSanitizer, which delivers signals late. */
#pragma once

#include "base/base.h"

struct vm;

/* Create the timer for the calling thread, unless it exists. Return false, with errno set, if the
 * kernel refuses. */
MUST_CHECK bool script_timer_init(void);
/* Interrupt `vm` from now on, or nothing if it is NULL. This is the `watch` of struct vm_io. */
void script_timer_watch(struct vm *vm);

/* base/fiber.h - a function that runs on its own stack and can be suspended at any call depth.
 *
 * A fiber is an asymmetric coroutine (de Moura and Ierusalimschy, 2009). It runs on the thread of
 * its caller, only inside fiber_resume, so it needs no locks and is deterministic. Both share one
 * signal mask: a signal handler that suspends a fiber must not block any signal. */
#pragma once

#include "base/base.h"

struct fiber;

/* Create a fiber that will call `main(context)`. `main` must never return. The stack has
 * `stack_size` bytes, a multiple of 64 KiB, and ends in a guard region. Only the pages that are
 * touched use memory. Abort if the address space is exhausted. */
struct fiber *fiber_new(size_t stack_size, void (*main)(void *context), void *context);
/* Free a fiber that is not running. Its stack is dropped without unwinding. */
void fiber_free(struct fiber *fiber);
/* Run the fiber until it calls fiber_suspend. */
void fiber_resume(struct fiber *fiber);
/* Return control to the caller of fiber_resume. Only the fiber itself may call this function. */
void fiber_suspend(struct fiber *fiber);

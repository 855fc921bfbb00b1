/* base/callback.h - the receiver of the result of asynchronous work. */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* The function that starts the work documents the type of `result`, which is borrowed for the call.
 * `token` tells the receiver which of its requests has ended. All zero: nobody needs the result. */
struct callback {
    void (*on_result)(void *context, uint64_t token, const void *result);
    void *context;
    uint64_t token;
};

/* Pass `result` to the receiver, if there is one. */
static inline void callback_run(const struct callback *callback, const void *result)
{
    if (callback->on_result != NULL) {
        callback->on_result(callback->context, callback->token, result);
    }
}

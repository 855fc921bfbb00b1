/* config/tls_options.h - the rules for the options that configure encryption. Pure. */
#pragma once

#include "base/bytes.h"

struct options;
struct options_tls;

/* Lets CONFIG SET apply new TLS options, whose files only the shell can read. */
struct tls_loader {
    /* Use `options` for new connections, unless `is_trial`. Return false, change nothing, and
     * append at most 1024 bytes to `error` if a file is unusable. NULL where there is no shell. */
    bool (*load)(void *context, const struct options_tls *options, bool is_trial,
                 struct buf *error);
    void *context;
};

/* Check that no option for TLS or the secret lacks another without which it would have no effect.
 * Return OK, or ERR_INVALID with a message in `error`. */
MUST_CHECK enum err tls_options_check(const struct options *options, struct buf *error);

/* tests/lib/default_options.h - the options of a node that sets none. */
#pragma once

#include "config/options.h"

static inline const struct options *default_options(void)
{
    static struct options options;

    if (options.n == 0) {
        options_init(&options);
    }
    return &options;
}

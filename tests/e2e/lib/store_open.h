/* tests/e2e/lib/store_open.h - opens a stopped node's store for the test tools. */
#pragma once

#include "base/bytes.h"
#include "storage/rocks.h"

#include <stdio.h>

/* Open the store. On failure, print the reason and return NULL. */
static inline struct storage *store_open(const char *directory)
{
    const struct rocks_options options = {.directory = directory, .cache_bytes = 8 << 20};
    struct storage *storage = NULL;
    struct buf words;

    buf_init(&words, ROCKS_MESSAGE_SIZE_MIN);
    if (rocks_open(&options, &storage, &words) != OK) {
        printf("%.*s\n", (int)words.size, (const char *)words.data);
    }
    buf_release(&words);
    return storage;
}

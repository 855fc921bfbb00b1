/* base/arena.h - a region allocator: many allocations that are freed together.
 *
 * The step arena is reset before every node_step, and a request arena is released when its request
 * ends. Each block is twice as large as the previous one, up to 64 * `block_size`. A reset keeps
 * the newest block, so a steady workload does not call malloc. The arena owns every allocation. */
#pragma once

#include "base/base.h"
#include "base/bytes.h"

struct arena_block;

struct arena {
    struct arena_block *blocks; /* Newest first. */
    uint8_t *at, *end;          /* Free part of the newest block. */
    size_t block_size;
    size_t used; /* Bytes allocated since the last reset. */
};

/* Initialise an empty arena. The first allocation creates a block of `block_size` bytes. */
void arena_init(struct arena *arena, size_t block_size);
/* Free all blocks. The arena remains usable. */
void arena_release(struct arena *arena);
/* Invalidate all allocations. Keep one block of at most 64 * block_size bytes for reuse. */
void arena_reset(struct arena *arena);
/* Return `size` uninitialised bytes, aligned to 16. The result is never NULL. */
void *arena_alloc(struct arena *arena, size_t size);
/* Return `size` zeroed bytes, aligned to 16. */
void *arena_alloc_zero(struct arena *arena, size_t size);
/* Return a copy of `size` bytes. `data` may be NULL if `size` is 0. */
void *arena_copy(struct arena *arena, const void *data, size_t size);
/* Return a copy of `bytes` that lives in the arena. */
struct bytes arena_copy_bytes(struct arena *arena, struct bytes bytes);
/* Return a formatted, NUL-terminated string that lives in the arena. */
char *arena_printf(struct arena *arena, const char *format, ...) PRINTF_LIKE(2, 3);
/* Return an empty buffer of fixed capacity `size_max` in the arena. It must not be released. */
struct buf arena_buf(struct arena *arena, size_t size_max);

#define ARENA_ARRAY(arena, type, count) ((type *)arena_alloc((arena), sizeof(type) * (count)))

/* base/base.h - assertions, memory allocation and common macros.
 *
 * Assertions stay enabled in production: a broken invariant stops the process before bad state
 * reaches other replicas. Assert only programmer errors, never a condition that a peer, client,
 * disk or operator can cause.
 *
 * Allocation aborts instead of returning NULL, because the options in config/options.h
 * bound every size. Only base/ calls malloc and free. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#define MUST_CHECK __attribute__((warn_unused_result))
#define PRINTF_LIKE(text, first) __attribute__((format(printf, text, first)))
#define NORETURN __attribute__((noreturn))

#define ARRAY_COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define CONTAINER_OF(pointer, type, member)                                                        \
    ((type *)(void *)((char *)(pointer) - offsetof(type, member)))
#define MIN(a, b) ((a) < (b) ? (a) : (b))
#define MAX(a, b) ((a) > (b) ? (a) : (b))

/* Abort unless `condition` holds. The condition is always evaluated. Use one ASSERT per
 * condition. */
#define ASSERT(condition)                                                                          \
    ((condition) ? (void)0 : assert_failed(#condition, __FILE__, __LINE__, __func__))

/* Document that `condition` may be true or false, where a reader might expect an ASSERT. */
#define MAYBE(condition) ((void)sizeof(condition))

/* Print the failed condition and its source location to standard error, then abort. */
NORETURN void assert_failed(const char *condition, const char *file, int line,
                            const char *function);

/* Return `size` uninitialised bytes. `size` may be 0. Abort if memory is exhausted. */
void *mem_alloc(size_t size);
/* Return `count * size` zeroed bytes. Abort if memory is exhausted or the product overflows. */
void *mem_alloc_zero(size_t count, size_t size);
/* Resize a block like realloc(3). `old` may be NULL. Abort if memory is exhausted. */
void *mem_resize(void *old, size_t size);
/* Free a block from mem_alloc, mem_alloc_zero or mem_resize. NULL is allowed. */
void mem_free(void *memory);
/* Resize a mapping of whole pages without copying it, or abort. `old` is NULL for a new mapping,
 * and a `size` of 0 frees the mapping. */
void *mem_remap(void *old, size_t old_size, size_t size);
/* Prefetch `size` bytes into the CPU cache. The address need not be valid. */
static inline void mem_prefetch(const void *memory, size_t size)
{
    for (size_t at = 0; at < size; at += 64) {
        __builtin_prefetch((const void *)((uintptr_t)memory + at));
    }
}
/* Return the bytes in all live blocks and mappings. With jemalloc, as in the shipped program, the
 * result includes the blocks of libraries, and takes tens of microseconds to compute. */
size_t mem_used(void);

#include "base/base.h"

#include "base/abort.h"

#include <malloc.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>

/* jemalloc counts its blocks itself. The symbol is NULL in the programs that do not link it. */
__attribute__((weak)) int mallctl(const char *name, void *old, size_t *old_size, void *new,
                                  size_t new_size);

/* The bytes that the allocator does not count. Worker threads allocate too. The counter is only a
 * statistic, so relaxed ordering suffices. */
static atomic_size_t mem_live;

void assert_failed(const char *condition, const char *file, int line, const char *function)
{
    char text[1024];

    snprintf(text, sizeof(text), "%.200s:%d: %.100s: broken invariant: %.600s\n", file, line,
             function, condition);
    abort_with(text);
}

static void abort_if(bool is_out_of_memory)
{
    if (is_out_of_memory) {
        abort_with("out of memory\n");
    }
}

static void *mem_count(void *memory)
{
    abort_if(memory == NULL);
    if (mallctl == NULL) {
        atomic_fetch_add_explicit(&mem_live, malloc_usable_size(memory), memory_order_relaxed);
    }
    return memory;
}

static void mem_uncount(void *memory)
{
    if (mallctl == NULL) {
        atomic_fetch_sub_explicit(&mem_live, malloc_usable_size(memory), memory_order_relaxed);
    }
}

void *mem_alloc(size_t size)
{
    return mem_count(malloc(size > 0 ? size : 1));
}

void *mem_alloc_zero(size_t count, size_t size)
{
    return mem_count(calloc(count > 0 ? count : 1, size > 0 ? size : 1));
}

void *mem_resize(void *old, size_t size)
{
    mem_uncount(old);
    return mem_count(realloc(old, size > 0 ? size : 1));
}

void mem_free(void *memory)
{
    if (memory != NULL) {
        mem_uncount(memory);
        free(memory);
    }
}

void *mem_remap(void *old, size_t old_size, size_t size)
{
    void *memory = NULL;

    if (size == 0) {
        (void)munmap(old, old_size);
    } else if (old == NULL) {
        memory = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    } else {
        memory = mremap(old, old_size, size, MREMAP_MAYMOVE);
    }
    abort_if(memory == MAP_FAILED);
    atomic_fetch_add_explicit(&mem_live, size - old_size, memory_order_relaxed);
    return memory;
}

size_t mem_used(void)
{
    size_t allocated = 0, size = sizeof(allocated);
    uint64_t epoch = 1;

    if (mallctl != NULL) {
        (void)mallctl("epoch", NULL, NULL, &epoch, sizeof(epoch)); /* Refresh the statistics. */
        (void)mallctl("stats.allocated", &allocated, &size, NULL, 0);
    }
    return allocated + atomic_load_explicit(&mem_live, memory_order_relaxed);
}

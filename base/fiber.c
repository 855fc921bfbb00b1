/* The fortified siglongjmp takes a jump to another stack for an error. */
#undef _FORTIFY_SOURCE

#include "base/fiber.h"

#include <setjmp.h>
#include <sys/mman.h>
#include <ucontext.h>

/* Sanitizers must be told about each change of stack. The symbols are NULL in other builds. */
#define WEAK __attribute__((weak))
WEAK void __sanitizer_start_switch_fiber(void **fake_stack, const void *bottom, size_t size);
WEAK void __sanitizer_finish_switch_fiber(void *fake_stack, const void **bottom, size_t *size);
WEAK void __asan_unpoison_memory_region(const volatile void *address, size_t size);
WEAK void *__tsan_get_current_fiber(void);
WEAK void *__tsan_create_fiber(unsigned flags);
WEAK void __tsan_destroy_fiber(void *fiber);
WEAK void __tsan_switch_to_fiber(void *fiber, unsigned flags);

enum { GUARD_SIZE = 64 * 1024 };

/* One side of a switch. */
struct side {
    sigjmp_buf registers;
    ucontext_t *entry; /* Not NULL until the side has run for the first time. */
    const void *stack; /* The lowest address. */
    size_t stack_size;
    void *tsan_fiber;
};

struct fiber {
    struct side inside, outside;
    ucontext_t entry;
    uint8_t *mapping; /* The guard region, then the stack. */
    void (*main)(void *context);
    void *context;
    uint8_t *suspended_at; /* The lowest frame of the suspended fiber. */
    bool running;
};

/* Only setcontext can enter a new stack. It costs a system call for the signal mask, so the later
 * switches are jumps, which leave the mask as it is (Engelschall, Portable Multithreading, 2000).
 */
static void switch_sides(struct side *from, struct side *to)
{
    void *fake_stack = NULL;

    if (sigsetjmp(from->registers, 0 /* savemask */) == 0) {
        if (__sanitizer_start_switch_fiber != NULL) {
            __sanitizer_start_switch_fiber(&fake_stack, to->stack, to->stack_size);
        }
        if (__tsan_switch_to_fiber != NULL) {
            from->tsan_fiber = __tsan_get_current_fiber();
            __tsan_switch_to_fiber(to->tsan_fiber, 0);
        }
        if (to->entry != NULL) {
            const ucontext_t *entry = to->entry;
            to->entry = NULL;
            setcontext(entry);
        }
        siglongjmp(to->registers, 1);
    }
    if (__sanitizer_finish_switch_fiber != NULL) {
        __sanitizer_finish_switch_fiber(fake_stack, &to->stack, &to->stack_size);
    }
}

/* makecontext passes only int arguments, so the pointer arrives in two halves. */
static void enter(unsigned high, unsigned low)
{
    struct fiber *fiber = (struct fiber *)(uintptr_t)((uint64_t)high << 32 | low);

    if (__sanitizer_finish_switch_fiber != NULL) {
        __sanitizer_finish_switch_fiber(NULL, &fiber->outside.stack, &fiber->outside.stack_size);
    }
    fiber->main(fiber->context);
    ASSERT(false);
}

static void prepare(struct fiber *fiber)
{
    ucontext_t *registers = fiber->inside.entry = &fiber->entry;
    uint64_t address = (uintptr_t)fiber;

    registers->uc_stack.ss_sp = fiber->mapping + GUARD_SIZE;
    registers->uc_stack.ss_size = fiber->inside.stack_size;
    makecontext(registers, (void (*)(void))enter, 2, (unsigned)(address >> 32), (unsigned)address);
}

static void capture(ucontext_t *registers)
{
    ASSERT(getcontext(registers) == 0);
}

struct fiber *fiber_new(size_t stack_size, void (*main)(void *context), void *context)
{
    struct fiber *fiber = mem_alloc_zero(1, sizeof(*fiber));

    ASSERT(stack_size % GUARD_SIZE == 0);
    fiber->mapping = mmap(NULL, GUARD_SIZE + stack_size, PROT_READ | PROT_WRITE,
                          MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_STACK, -1, 0);
    ASSERT(fiber->mapping != MAP_FAILED);
    ASSERT(mprotect(fiber->mapping, GUARD_SIZE, PROT_NONE) == 0);
    /* A transparent huge page would make a few touched bytes cost 2 MiB. */
    (void)madvise(fiber->mapping, GUARD_SIZE + stack_size, MADV_NOHUGEPAGE);
    fiber->inside.stack = fiber->mapping + GUARD_SIZE;
    fiber->inside.stack_size = stack_size;
    fiber->inside.tsan_fiber = __tsan_create_fiber != NULL ? __tsan_create_fiber(0) : NULL;
    fiber->suspended_at = fiber->mapping + GUARD_SIZE + stack_size;
    fiber->main = main;
    fiber->context = context;
    capture(&fiber->entry);
    prepare(fiber);
    return fiber;
}

void fiber_free(struct fiber *fiber)
{
    ASSERT(!fiber->running);
    if (__asan_unpoison_memory_region != NULL) {
        /* Only the frames that have not returned are poisoned. The switch adds a few small ones. */
        const uint8_t *from = fiber->suspended_at - GUARD_SIZE;
        const uint8_t *end = fiber->mapping + GUARD_SIZE + fiber->inside.stack_size;
        __asan_unpoison_memory_region(from, (size_t)(end - from));
    }
    if (__tsan_destroy_fiber != NULL) {
        __tsan_destroy_fiber(fiber->inside.tsan_fiber);
    }
    munmap(fiber->mapping, GUARD_SIZE + fiber->inside.stack_size);
    mem_free(fiber);
}

void fiber_resume(struct fiber *fiber)
{
    ASSERT(!fiber->running);
    fiber->running = true;
    switch_sides(&fiber->outside, &fiber->inside);
}

void fiber_suspend(struct fiber *fiber)
{
    ASSERT(fiber->running);
    fiber->running = false;
    fiber->suspended_at = __builtin_frame_address(0);
    switch_sides(&fiber->inside, &fiber->outside);
}

#include "node/io/script_timer.h"

#include "redis/script/vm.h"

#include <errno.h>
#include <link.h>
#include <signal.h>
#include <time.h>
#include <ucontext.h>
#include <unistd.h>

#ifndef sigev_notify_thread_id /* Documented in sigevent(7), but missing in older C libraries. */
#define sigev_notify_thread_id _sigev_un._tid
#endif

__attribute__((weak)) void *__tsan_get_current_fiber(void);

static struct {
    timer_t id;
    bool exists;
    volatile sig_atomic_t is_armed;
    struct vm *volatile vm;
    uintptr_t lua_start, lua_end; /* The machine code of the Lua library. */
} timer;

static void set_interval(long interval_ns)
{
    const struct timespec interval = {.tv_nsec = interval_ns};

    timer.is_armed = interval_ns > 0;
    (void)timer_settime(timer.id, 0, &(struct itimerspec){interval, interval}, NULL);
}

static uintptr_t instruction_of(const ucontext_t *context)
{
#if defined(__x86_64__)
    return (uintptr_t)context->uc_mcontext.gregs[REG_RIP];
#elif defined(__aarch64__)
    return (uintptr_t)context->uc_mcontext.pc;
#else
#error "the program counter of this architecture is unknown"
#endif
}

/* The timer stops only when a signal finds no script, so a short script costs no system call. */
static void on_signal(int number, siginfo_t *info, void *context)
{
    int saved_errno = errno;
    uintptr_t at = instruction_of(context);

    (void)number;
    (void)info;
    if (timer.vm != NULL) {
        vm_interrupt(timer.vm, at >= timer.lua_start && at < timer.lua_end);
    } else {
        set_interval(0);
    }
    errno = saved_errno;
}

/* The main program has an empty name, and contains code that must not be suspended. */
static int find_lua(struct dl_phdr_info *object, size_t size, void *unused)
{
    (void)size;
    (void)unused;
    for (size_t i = 0; i < object->dlpi_phnum && object->dlpi_name[0] != '\0'; i++) {
        const ElfW(Phdr) *segment = &object->dlpi_phdr[i];
        uintptr_t start = object->dlpi_addr + segment->p_vaddr;
        if (segment->p_type == PT_LOAD && vm_library_address() - start < segment->p_memsz) {
            timer.lua_start = start;
            timer.lua_end = start + segment->p_memsz;
            return 1;
        }
    }
    return 0;
}

bool script_timer_init(void)
{
    /* The handler can suspend its fiber, and must not leave the signal blocked meanwhile. */
    struct sigaction action = {.sa_sigaction = on_signal,
                               .sa_flags = SA_SIGINFO | SA_RESTART | SA_NODEFER};
    struct sigevent event = {.sigev_notify = SIGEV_THREAD_ID, .sigev_signo = SIGVTALRM};
    sigset_t signals;

    if (timer.exists || __tsan_get_current_fiber != NULL) {
        return true;
    }
    ASSERT(dl_iterate_phdr(find_lua, NULL) == 1); /* Lua must be a shared library. */
    sigemptyset(&signals);
    sigaddset(&signals, SIGVTALRM);
    event.sigev_notify_thread_id = gettid();
    timer.exists = sigaction(SIGVTALRM, &action, NULL) == 0 &&
                   pthread_sigmask(SIG_UNBLOCK, &signals, NULL) == 0 &&
                   timer_create(CLOCK_THREAD_CPUTIME_ID, &event, &timer.id) == 0;
    return timer.exists;
}

void script_timer_watch(struct vm *vm)
{
    timer.vm = vm;
    if (vm != NULL && timer.exists && !timer.is_armed) {
        set_interval(VM_SLICE_NS);
    }
}

#include "client/interrupt.h"

#include <signal.h>

static const int SIGNALS[] = {SIGINT, SIGTERM};
static volatile sig_atomic_t is_requested;

static void on_signal(int number)
{
    (void)number;
    is_requested = 1;
}

void interrupt_catch(void)
{
    const struct sigaction action = {.sa_handler = on_signal,
                                     .sa_flags = (int)(SA_RESETHAND | SA_RESTART)};

    for (size_t i = 0; i < ARRAY_COUNT(SIGNALS); i++) {
        (void)sigaction(SIGNALS[i], &action, NULL);
    }
}

/* A shell repeats SIGHUP when its terminal closes, so the handler stays installed. */
void interrupt_catch_hangup(void)
{
    const struct sigaction action = {.sa_handler = on_signal, .sa_flags = SA_RESTART};

    if (signal(SIGHUP, SIG_IGN) != SIG_IGN) {
        (void)sigaction(SIGHUP, &action, NULL);
    }
}

void interrupt_set_restart(bool restarts)
{
    for (size_t i = 0; i < ARRAY_COUNT(SIGNALS); i++) {
        struct sigaction action;
        (void)sigaction(SIGNALS[i], NULL, &action);
        action.sa_flags = restarts ? action.sa_flags | SA_RESTART : action.sa_flags & ~SA_RESTART;
        (void)sigaction(SIGNALS[i], &action, NULL);
    }
}

bool interrupt_is_requested(void)
{
    return is_requested != 0;
}

void interrupt_clear(void)
{
    is_requested = 0;
}

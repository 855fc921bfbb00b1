#include "tests/sim/trial.h"

#include <signal.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

void *trial_shared(size_t size)
{
    void *memory = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    ASSERT(memory != MAP_FAILED);
    return memory;
}

void trial_quiet(void)
{
    const struct rlimit none = {0, 0};
    if (freopen("/dev/null", "w", stderr) == NULL) {
        _exit(2);
    }
    (void)setrlimit(RLIMIT_CORE, &none);
    (void)signal(SIGABRT, SIG_DFL);
    (void)signal(SIGSEGV, SIG_DFL);
}

void trial_watch(void)
{
    const struct itimerval time = {.it_value = {.tv_sec = TRIAL_HANG_S}};
    int error = setitimer(ITIMER_PROF, &time, NULL);
    ASSERT(error == 0);
}

enum check trial_check_of_status(int status)
{
    if (WIFSIGNALED(status) && WTERMSIG(status) == SIGPROF) {
        return CHECK_HANG;
    }
    return !WIFEXITED(status) || WEXITSTATUS(status) != 0 ? CHECK_ASSERTION : CHECK_NONE;
}

void trial_run(const struct sim_run_options *options, struct trial *trial,
               struct sim_result *result)
{
    struct marks marks = {0};
    int status = 0;
    trial->done = false;
    (void)fflush(stdout);
    pid_t child = fork();
    ASSERT(child >= 0);
    if (child == 0) {
        trial_quiet();
        trial_watch();
        sim_run(options, &marks, &trial->result);
        trial->done = true;
        _exit(0);
    }
    pid_t ended = waitpid(child, &status, 0);
    ASSERT(ended == child);
    *result = trial->result;
    if (!trial->done) {
        *result = (struct sim_result){.failed = trial_check_of_status(status)};
    }
}

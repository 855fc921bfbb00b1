#include "cli/supervisor.h"

#include "client/clock.h"
#include "client/flags.h"
#include "storage/file.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

/* A signal within this time of the first one is a duplicate: timeout(1) signals both the process
 * and its group. */
enum { DUPLICATE_SIGNAL_MS = 300 };

bool supervisor_init(struct supervisor *supervisor, const char *subcommand, unsigned count)
{
    sigset_t signals;

    sigemptyset(&signals);
    sigaddset(&signals, SIGCHLD);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGHUP);
    sigprocmask(SIG_BLOCK, &signals, NULL);
    signal(SIGCHLD, SIG_DFL); /* If it were ignored, the exit statuses would be lost. */
    signal(SIGPIPE, SIG_IGN);
    int fd = signalfd(-1, &signals, SFD_CLOEXEC);
    if (fd < 0) {
        return flags_refuse(subcommand, "signalfd: %s", strerror(errno));
    }
    *supervisor = (struct supervisor){
        .subcommand = subcommand,
        .children = mem_alloc_zero(count, sizeof(struct supervisor_child)),
        .count = count,
        .signal_fd = fd,
    };
    return true;
}

void supervisor_release(struct supervisor *supervisor)
{
    ASSERT(supervisor_running_count(supervisor) == 0);
    close(supervisor->signal_fd);
    mem_free(supervisor->children);
}

/* Execute the command. This runs in the child process. */
NORETURN static void execute(const struct supervisor_command *command, pid_t parent)
{
    if (command->log_path != NULL) {
        int log = file_create(command->log_path, true /* appends */);
        int null = open("/dev/null", O_RDONLY);
        if (log < 0 || null < 0) {
            _exit(1);
        }
        dup2(null, STDIN_FILENO);
        dup2(log, STDOUT_FILENO);
        dup2(log, STDERR_FILENO);
    }
    setpgid(0, 0);
    prctl(PR_SET_PDEATHSIG, command->orphan_signal);
    if (getppid() != parent) {
        _exit(1);
    }
    for (const char *const *at = command->environment; at != NULL && *at != NULL; at++) {
        (void)(strchr(*at, '=') != NULL ? putenv((char *)(uintptr_t)*at) : unsetenv(*at));
    }
    signal(SIGHUP, SIG_IGN);  /* Until the node has installed its handler. */
    signal(SIGTTOU, SIG_IGN); /* The new process group may write to the parent's terminal. */
    sigset_t none;
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
    close_range(3, ~0U, 0);
    execv(command->program, (char *const *)(uintptr_t)command->arguments);
    _exit(1);
}

bool supervisor_start(struct supervisor *supervisor, unsigned index,
                      const struct supervisor_command *command)
{
    pid_t parent = getpid();

    ASSERT(index < supervisor->count);
    ASSERT(!supervisor->children[index].is_running);
    fflush(NULL);
    pid_t pid = fork();
    if (pid == 0) {
        execute(command, parent);
    }
    if (pid < 0) {
        return flags_refuse(supervisor->subcommand, "cannot start a node: %s", strerror(errno));
    }
    supervisor->children[index] = (struct supervisor_child){.pid = pid, .is_running = true};
    return true;
}

int supervisor_wait(struct supervisor *supervisor, int fd, int timeout_ms)
{
    struct pollfd waits[] = {{.fd = supervisor->signal_fd, .events = POLLIN},
                             {.fd = fd, .events = POLLIN}};
    struct signalfd_siginfo info;

    bool has_signal = poll(waits, ARRAY_COUNT(waits), timeout_ms) > 0 && waits[0].revents != 0 &&
                      read(supervisor->signal_fd, &info, sizeof(info)) == (ssize_t)sizeof(info);
    return has_signal ? (int)info.ssi_signo : 0;
}

int supervisor_reap(struct supervisor *supervisor)
{
    int status;

    /* The first process of a container also inherits processes that it did not start. */
    for (pid_t pid; (pid = waitpid(-1, &status, WNOHANG)) > 0;) {
        for (unsigned i = 0; i < supervisor->count; i++) {
            struct supervisor_child *child = &supervisor->children[i];
            if (child->is_running && child->pid == pid) {
                child->is_running = false;
                child->status = status;
                return (int)i;
            }
        }
    }
    return -1;
}

unsigned supervisor_running_count(const struct supervisor *supervisor)
{
    unsigned count = 0;

    for (unsigned i = 0; i < supervisor->count; i++) {
        count += supervisor->children[i].is_running;
    }
    return count;
}

void supervisor_signal(const struct supervisor *supervisor, int number)
{
    for (unsigned i = 0; i < supervisor->count; i++) {
        if (supervisor->children[i].is_running) {
            kill(supervisor->children[i].pid, number);
        }
    }
}

bool supervisor_stop(struct supervisor *supervisor, uint64_t timeout_ms)
{
    uint64_t begun_ms = clock_now_ms(), until_ms = begun_ms + timeout_ms;
    bool is_clean = true;

    supervisor_signal(supervisor, SIGTERM);
    for (;;) {
        for (int index; (index = supervisor_reap(supervisor)) >= 0;) {
            int status = supervisor->children[index].status;
            is_clean = is_clean && !(WIFEXITED(status) && WEXITSTATUS(status) == 1);
        }
        if (supervisor_running_count(supervisor) == 0) {
            return is_clean;
        }
        uint64_t now_ms = clock_now_ms();
        int number =
            now_ms < until_ms ? supervisor_wait(supervisor, -1, (int)(until_ms - now_ms)) : 0;
        bool asked = number == SIGINT || number == SIGTERM;
        if (now_ms >= until_ms || (asked && clock_now_ms() >= begun_ms + DUPLICATE_SIGNAL_MS)) {
            is_clean =
                flags_refuse(supervisor->subcommand, "killing %u nodes that have not stopped",
                             supervisor_running_count(supervisor));
            supervisor_signal(supervisor, SIGKILL);
            until_ms = now_ms + timeout_ms;
        }
    }
}

const char *supervisor_describe_exit(const struct supervisor_child *child, char text[32])
{
    ASSERT(!child->is_running);
    if (WIFSIGNALED(child->status)) {
        snprintf(text, 32, "was killed by signal %d", WTERMSIG(child->status));
    } else {
        snprintf(text, 32, "exited with status %d", WEXITSTATUS(child->status));
    }
    return text;
}

/* cli/backup/child.c - runs a program whose input and output are files in memory. */
#include "cli/backup/child.h"

#include "cli/backup/scratch.h"
#include "storage/file.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

static bool fail(struct child *child, const char *verb)
{
    snprintf(child->error, sizeof(child->error), "cannot %s: %s", verb, strerror(errno));
    return false;
}

void child_init(struct child *child, struct bytes input)
{
    *child = (struct child){.input = memfd_create("input", MFD_CLOEXEC),
                            .output = memfd_create("output", MFD_CLOEXEC),
                            .messages = memfd_create("messages", MFD_CLOEXEC)};
    if (child->input < 0 || child->output < 0 || child->messages < 0 ||
        file_write_all(child->input, input) != 0) {
        (void)fail(child, "create a file in memory");
        child_release(child);
    }
}

void child_release(struct child *child)
{
    int *const files[] = {&child->input, &child->output, &child->messages};

    if (child->pid != 0) {
        (void)kill(child->pid, SIGKILL);
        (void)child_wait(child);
    }
    for (size_t i = 0; i < ARRAY_COUNT(files); i++) {
        if (*files[i] >= 0) {
            (void)close(*files[i]);
        }
        *files[i] = -1;
    }
}

void child_start(struct child *child, const char *const *argv)
{
    const int files[] = {child->input, child->output, child->messages};
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t attributes;

    ASSERT(child->pid == 0);
    if (child->input < 0) {
        return;
    }
    posix_spawn_file_actions_init(&actions);
    posix_spawnattr_init(&attributes);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSID);
    for (int i = 0; i < (int)ARRAY_COUNT(files); i++) {
        (void)lseek(files[i], 0, SEEK_SET);
        if (i != STDIN_FILENO) {
            (void)!ftruncate(files[i], 0);
        }
        posix_spawn_file_actions_adddup2(&actions, files[i], i);
    }
    posix_spawn_file_actions_addclosefrom_np(&actions, (int)ARRAY_COUNT(files));
    int error =
        posix_spawnp(&child->pid, argv[0], &actions, &attributes, (char *const *)argv, environ);
    if (error != 0) {
        child->pid = 0;
        snprintf(child->error, sizeof(child->error), "cannot run %s: %s", argv[0], strerror(error));
    }
    posix_spawnattr_destroy(&attributes);
    posix_spawn_file_actions_destroy(&actions);
}

/* Make the end of the child's messages its error, as one line. */
static void take_messages(struct child *child, int status)
{
    off_t end = lseek(child->messages, 0, SEEK_END), start = MAX(end - CHILD_ERROR_SIZE + 1, 0);
    ssize_t size = pread(child->messages, child->error, CHILD_ERROR_SIZE - 1, start);

    /* If the cut falls within a secret, redaction would miss its rest, so that word is hidden. */
    for (ssize_t i = 0; i < size && start > 0 && (uint8_t)child->error[i] > ' '; i++) {
        child->error[i] = '.';
    }
    for (ssize_t i = 0; i < size; i++) {
        if (!isprint((uint8_t)child->error[i])) {
            child->error[i] = ' ';
        }
    }
    while (size > 0 && child->error[size - 1] == ' ') {
        size--;
    }
    if (size > 0) {
        child->error[size] = '\0';
    } else {
        snprintf(child->error, sizeof(child->error), "the program has ended with %s %d",
                 WIFEXITED(status) ? "status" : "signal",
                 WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status));
    }
}

bool child_outlasts_second(const struct child *child)
{
    siginfo_t info = {0};
    sigset_t signals, previous;

    sigemptyset(&signals);
    sigaddset(&signals, SIGCHLD);
    (void)sigprocmask(SIG_BLOCK, &signals, &previous);
    bool is_running = child->pid != 0 &&
                      waitid(P_PID, (id_t)child->pid, &info, WEXITED | WNOHANG | WNOWAIT) == 0 &&
                      info.si_pid == 0;
    if (is_running) {
        (void)sigtimedwait(&signals, NULL, &(struct timespec){.tv_sec = 1});
    }
    (void)sigprocmask(SIG_SETMASK, &previous, NULL);
    return is_running;
}

int child_wait(struct child *child)
{
    pid_t pid = child->pid;
    int status = 0;

    child->pid = 0;
    while (pid != 0 && waitpid(pid, &status, 0) < 0) {
        if (errno != EINTR) {
            (void)fail(child, "wait for a program");
            return -1;
        }
    }
    if (status != 0) {
        take_messages(child, status);
    }
    return pid != 0 && WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

bool child_output(struct child *child, uint64_t size_max, struct buf *out)
{
    if ((uint64_t)lseek(child->output, 0, SEEK_END) > size_max) {
        snprintf(child->error, sizeof(child->error), "the result has more than %" PRIu64 " bytes",
                 size_max);
        return false;
    }
    return file_read(child->output, 0, size_max, out) ||
           fail(child, "read the output of a program");
}

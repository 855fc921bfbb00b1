/* cli/supervisor.h - starts, watches and stops the node processes of one parent process.
 *
 * `ringfort demo` and a host with several instances use it. Each child has its own process group,
 * so that Ctrl-C reaches only the parent, and the kernel signals it when the parent dies. The
 * parent receives SIGCHLD, SIGINT, SIGTERM and SIGHUP only through supervisor_wait. */
#pragma once

#include "base/base.h"

#include <sys/types.h>

struct supervisor_child {
    pid_t pid; /* Of the latest process, even if it has exited. */
    bool is_running;
    int status; /* From waitpid(), once the process has exited. */
};

struct supervisor {
    const char *subcommand; /* For error messages. */
    struct supervisor_child *children;
    unsigned count;
    int signal_fd;
};

/* How to start a child. */
struct supervisor_command {
    const char *program;
    const char *const *arguments;   /* From the program's name on; ends with NULL. */
    const char *const *environment; /* NAME=VALUE sets and NAME unsets; ends with NULL. Or NULL. */
    const char *log_path;           /* The file for its output; NULL keeps that of the parent. */
    int orphan_signal;              /* The signal that it receives when the parent dies. */
};

/* Prepare for `count` children, and block the signals. Return false after printing an error. */
MUST_CHECK bool supervisor_init(struct supervisor *supervisor, const char *subcommand,
                                unsigned count);
/* Free the supervisor, whose children must have exited. The signals stay blocked. */
void supervisor_release(struct supervisor *supervisor);
/* Start child `index`, which must not be running. Return false after printing an error if there is
 * no new process. A process that cannot execute the program exits with status 1. */
MUST_CHECK bool supervisor_start(struct supervisor *supervisor, unsigned index,
                                 const struct supervisor_command *command);
/* Wait until a signal arrives, `fd` is readable or `timeout_ms` pass. Either may be -1 for none.
 * Return the number of the signal, or 0. */
int supervisor_wait(struct supervisor *supervisor, int fd, int timeout_ms);
/* Collect one child that has exited and return its index, or -1 if there is none. */
int supervisor_reap(struct supervisor *supervisor);
/* Return the number of children that have been started and not collected. */
unsigned supervisor_running_count(const struct supervisor *supervisor);
/* Send the signal `number` to all running children. */
void supervisor_signal(const struct supervisor *supervisor, int number);
/* Send SIGTERM to all children and collect them. Send SIGKILL after `timeout_ms`, or when the
 * parent is told to stop again. Return false if a child had to be killed or exited with status
 * 1. */
bool supervisor_stop(struct supervisor *supervisor, uint64_t timeout_ms);
/* Write how a child has ended, such as "was killed by signal 9", and return `text`. */
const char *supervisor_describe_exit(const struct supervisor_child *child, char text[32]);

/* cli/backup/child.h - runs a program whose input and output are files in memory.
 *
 * The caller does other work while a child runs, so a pipe could fill. The child has a session of
 * its own, so that Ctrl-C does not reach it, and it cannot wait for a password. */
#pragma once

#include "base/bytes.h"

#include <sys/types.h>

enum { CHILD_ERROR_SIZE = 512 };

struct child {
    pid_t pid; /* 0 unless it was started and has not been waited for. */
    int input, output, messages;
    char error[CHILD_ERROR_SIZE]; /* Why the last call has failed. */
};

/* Prepare a child with a copy of its input. A failure is reported by child_wait. */
void child_init(struct child *child, struct bytes input);
/* Kill the child if it runs, and free its files. */
void child_release(struct child *child);
/* Start the program argv[0] from the PATH, or start it again with the same input. `argv` ends with
 * NULL. A failure is reported by child_wait. */
void child_start(struct child *child, const char *const *argv);
/* Wait for at most a second, and return true if the child may still run. */
bool child_outlasts_second(const struct child *child);
/* Wait for the end of the child, and return its exit status, or -1 if it has none. Unless the
 * result is 0, child->error has the reason, such as the child's last message. */
int child_wait(struct child *child);
/* Replace `out` by the output of a child that has ended. Return false with child->error set, also
 * if the output has more than `size_max` bytes. */
MUST_CHECK bool child_output(struct child *child, uint64_t size_max, struct buf *out);

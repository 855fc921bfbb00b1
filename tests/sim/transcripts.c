#include "tests/sim/transcripts.h"

#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

#ifdef TRANSCRIPTS_DIRECTORY

enum { STATUS_DIFFERS = 3 }; /* Of mutants.py, which knows the transcript to try first. */

bool transcripts_differ(const char *program, const char *mutant)
{
    char copy[PATH_MAX], runner[PATH_MAX + 32];
    int status = 0;

    (void)snprintf(copy, sizeof(copy), "%s", program);
    (void)snprintf(runner, sizeof(runner), "%s/transcripts-mutants", dirname(copy));
    if (access(runner, X_OK) != 0) {
        return false;
    }
    (void)fflush(NULL);
    pid_t child = fork();
    ASSERT(child >= 0);
    if (child == 0) {
        (void)execlp("python3", "python3", "-B", TRANSCRIPTS_DIRECTORY "/runner/mutants.py",
                     "--differs", runner, TRANSCRIPTS_DIRECTORY, mutant, (char *)NULL);
        _exit(0); /* The script did not start, so no difference was found. */
    }
    pid_t ended = waitpid(child, &status, 0);
    ASSERT(ended == child);
    return WIFEXITED(status) && WEXITSTATUS(status) == STATUS_DIFFERS;
}

#endif

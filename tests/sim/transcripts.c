#include "tests/sim/transcripts.h"

#include <glob.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#ifdef TRANSCRIPTS_DIRECTORY

/* In the child: execute the transcript runner. Never returns. */
static void exec_runner(const char *runner, const char *mutant, const glob_t *files)
{
    const char **arguments = mem_alloc_zero(files->gl_pathc + 2, sizeof(arguments[0]));
    arguments[0] = runner;
    for (size_t i = 0; i < files->gl_pathc; i++) {
        arguments[i + 1] = files->gl_pathv[i];
    }
    bool quiet = freopen("/dev/null", "w", stdout) != NULL && freopen("/dev/null", "w", stderr);
    bool named = mutant[0] == '\0' ? unsetenv("RINGFORT_MUTANT") == 0
                                   : setenv("RINGFORT_MUTANT", mutant, 1) == 0;
    if (quiet && named && unsetenv("UPDATE") == 0) {
        (void)execv(runner, (char *const *)(uintptr_t)arguments);
    }
    _exit(0); /* The runner did not start, so no difference was found. */
}

bool transcripts_differ(const char *program, const char *mutant)
{
    char copy[PATH_MAX], runner[PATH_MAX + 32];
    glob_t files;
    int status = 0;

    (void)snprintf(copy, sizeof(copy), "%s", program);
    (void)snprintf(runner, sizeof(runner), "%s/transcripts-mutants", dirname(copy));
    if (access(runner, X_OK) != 0 || glob(TRANSCRIPTS_DIRECTORY "/*/*.txt", 0, NULL, &files) != 0) {
        return false;
    }
    (void)fflush(NULL);
    pid_t child = fork();
    ASSERT(child >= 0);
    if (child == 0) {
        exec_runner(runner, mutant, &files);
    }
    pid_t ended = waitpid(child, &status, 0);
    ASSERT(ended == child);
    globfree(&files);
    return status != 0;
}

#endif

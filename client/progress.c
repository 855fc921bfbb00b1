/* client/progress.c - the progress line of a long subcommand, on standard error. */
#include "client/progress.h"

#include "client/clock.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { TERMINAL_PERIOD_MS = 250, LOG_PERIOD_MS = 2000 };

void progress_begin(struct progress *progress)
{
    progress->began_ms = progress->shown_ms = clock_now_ms();
}

/* This function runs for every key, so it makes its system call only once. */
static bool is_due(struct progress *progress)
{
    if (progress->period_ms == 0) {
        progress->period_ms = isatty(STDERR_FILENO) ? TERMINAL_PERIOD_MS : LOG_PERIOD_MS;
    }
    return clock_now_ms() - progress->shown_ms >= progress->period_ms;
}

void progress_printf(struct progress *progress, const char *format, ...)
{
    char line[PROGRESS_LINE_SIZE];
    va_list arguments;

    if (!is_due(progress)) {
        return;
    }
    va_start(arguments, format);
    vsnprintf(line, sizeof(line), format, arguments);
    va_end(arguments);
    if (strcmp(line, progress->line) != 0) {
        progress->shown_ms = clock_now_ms();
        progress->is_on_screen = isatty(STDERR_FILENO);
        memcpy(progress->line, line, sizeof(line));
        fprintf(stderr, progress->is_on_screen ? "\r%s\033[K" : "%s\n", line);
    }
}

void progress_update(struct progress *progress, const char *verb, uint64_t keys_count,
                     uint64_t done, uint64_t total)
{
    char amount[32] = "", keys[64] = "", eta[48] = "";

    if (!is_due(progress)) {
        return;
    }
    double elapsed_s = (double)(clock_now_ms() - progress->began_ms + 1) / 1000;
    if (total > 0 && done > 0 && done <= total) {
        uint64_t left_s = (uint64_t)(elapsed_s * (double)(total - done) / (double)done) + 1;
        snprintf(amount, sizeof(amount), " %u%%,", (unsigned)(100 * (double)done / (double)total));
        snprintf(eta, sizeof(eta), " ETA %" PRIu64 " %s", left_s < 120 ? left_s : left_s / 60,
                 left_s < 120 ? "s" : "min");
    } else {
        snprintf(eta, sizeof(eta), " %.0f s elapsed", elapsed_s);
    }
    if (keys_count > 0) {
        snprintf(keys, sizeof(keys), " %" PRIu64 " keys, %.0f keys/s,", keys_count,
                 (double)keys_count / elapsed_s);
    }
    progress_printf(progress, "%s:%s%s%s", verb, amount, keys, eta);
}

void progress_end(struct progress *progress, const char *verb, uint64_t keys_count)
{
    progress_clear(progress);
    fprintf(stderr, "%s: 100%%, %" PRIu64 " keys in %.1f s\n", verb, keys_count,
            (double)(clock_now_ms() - progress->began_ms) / 1000);
}

void progress_clear(struct progress *progress)
{
    if (progress->is_on_screen) {
        fputs("\r\033[K", stderr);
        progress->is_on_screen = false;
        progress->line[0] = '\0';
    }
}

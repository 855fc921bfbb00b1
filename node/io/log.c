#include "node/io/log.h"

#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/escape.h"
#include "base/hash.h"
#include "base/json.h"
#include "base/time_units.h"
#include "node/io/log_output.h"

static_assert((int)OPTION_LOG_DEBUG == (int)LOG_DEBUG, "the two enums of log levels must match");
static_assert((int)OPTION_LOG_ERROR == (int)LOG_ERROR, "the two enums of log levels must match");

/* Audit lines leave room for the last line of the process. */
enum { AUDIT_WAITING_SIZE_MAX = LOG_OUTPUT_SIZE - 8 * LOG_LINE_MAX };

static const char *const LEVELS[] = {"debug", "info", "warning", "error", "info"};

void log_init(struct log *log, const struct options *options)
{
    memset(log, 0, sizeof(*log));
    log->node_name = options->node_name;
    pthread_mutex_init(&log->mutex, NULL);
    log_configure(log, options);
}

void log_configure(struct log *log, const struct options *options)
{
    atomic_store_explicit(&log->level, (enum log_level)options->log_level, memory_order_relaxed);
    atomic_store_explicit(&log->is_json, options->log_format == LOG_FORMAT_JSON,
                          memory_order_relaxed);
}

/* Return a line with its time and its newline. The caller releases it. */
static struct buf format_line(const struct log *log, enum log_level level, const char *text)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    struct tm parts;
    gmtime_r(&now.tv_sec, &parts);
    char when[32];
    size_t when_size = strftime(when, sizeof(when), "%Y-%m-%dT%H:%M:%S", &parts);
    snprintf(when + when_size, sizeof(when) - when_size, ".%03dZ",
             (int)(now.tv_nsec / (long)NS_PER_MS) % 1000);
    struct buf line;
    buf_init(&line, SIZE_MAX);
    if (log->is_json) {
        json_begin_object(&line, NULL);
        json_put_text(&line, "time", when);
        json_put_text(&line, "level", LEVELS[level]);
        json_put_text(&line, "node", log->node_name);
        json_put_text(&line, "text", text);
        json_end_object(&line);
    } else {
        buf_printf(&line, "%s %s %s %s", when, LEVELS[level], log->node_name, text);
    }
    buf_put_u8(&line, '\n');
    return line;
}

/* Return false if the line was dropped, because more than `size_max` bytes would be waiting. */
static bool write_line(const struct log *log, enum log_level level, const char *text,
                       size_t size_max)
{
    struct buf line = format_line(log, level, text);
    bool is_queued = log_output_put(buf_bytes(&line), size_max);

    buf_release(&line);
    return is_queued;
}

static void report_lost(struct log *log)
{
    char notice[128];

    if (log->lost == 0) {
        return;
    }
    snprintf(notice, sizeof(notice),
             "%llu log lines were dropped because the output was not being read",
             (unsigned long long)log->lost);
    /* Wait for ample room, or a notice would take the place of each line that is written. */
    if (write_line(log, LOG_WARNING, notice, LOG_WAITING_SIZE_MAX / 2)) {
        log->lost = 0;
    }
}

static void write_or_count(struct log *log, enum log_level level, const char *text)
{
    size_t size_max = level == LOG_AUDIT ? AUDIT_WAITING_SIZE_MAX : LOG_WAITING_SIZE_MAX;

    report_lost(log);
    log->lost += !write_line(log, level, text, size_max);
}

static uint64_t now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / NS_PER_MS;
}

static void recent_end(struct log *log, struct log_recent *recent)
{
    if (recent->suppressed > 0) {
        char text[LOG_LINE_MAX + 64];
        snprintf(text, sizeof(text), "%s (and %llu more)", recent->text,
                 (unsigned long long)recent->suppressed);
        write_or_count(log, recent->level, text);
    }
    recent->hash = 0;
    recent->suppressed = 0;
}

/* Return true when the line was written less than a second ago, and count it. */
static bool is_repeated(struct log *log, enum log_level level, const char *text)
{
    uint64_t hash = hash_xxh3(bytes_of(text)) + level + 1;
    uint64_t now = now_ms();
    struct log_recent *oldest = &log->recent[0];
    for (size_t i = 0; i < LOG_RECENT_COUNT; i++) {
        struct log_recent *recent = &log->recent[i];
        if (recent->hash == hash && now - recent->since_ms < 1000) {
            recent->suppressed++;
            return true;
        }
        if (recent->hash == hash || (oldest->hash != hash && recent->since_ms < oldest->since_ms)) {
            oldest = recent;
        }
    }
    recent_end(log, oldest);
    oldest->hash = hash;
    oldest->since_ms = now;
    oldest->level = level;
    snprintf(oldest->text, sizeof(oldest->text), "%s", text);
    return false;
}

PRINTF_LIKE(2, 0)
static void format_text(char text[LOG_LINE_MAX], const char *format, va_list arguments)
{
    vsnprintf(text, LOG_LINE_MAX, format, arguments);
    escape_message(text, "");
}

void log_line(struct log *log, enum log_level level, const char *format, ...)
{
    if (level < log->level) {
        return;
    }
    char text[LOG_LINE_MAX];
    va_list arguments;
    va_start(arguments, format);
    format_text(text, format, arguments);
    va_end(arguments);
    pthread_mutex_lock(&log->mutex);
    if (level == LOG_AUDIT || !is_repeated(log, level, text)) {
        write_or_count(log, level, text);
    }
    pthread_mutex_unlock(&log->mutex);
}

void log_limited(struct log *log, struct log_limit *limit, enum log_level level, const char *format,
                 ...)
{
    enum { LINES_MAX = 10, PERIOD_MS = 60000 };
    uint64_t time_ms = now_ms();
    char text[LOG_LINE_MAX];
    va_list arguments;

    if (time_ms >= limit->until_ms) {
        *limit = (struct log_limit){.until_ms = time_ms + PERIOD_MS};
    }
    limit->count += limit->count <= LINES_MAX;
    va_start(arguments, format);
    format_text(text, format, arguments);
    va_end(arguments);
    log_line(log, limit->count <= LINES_MAX ? level : LOG_DEBUG, "%s%s", text,
             limit->count == LINES_MAX ? "; more such lines are omitted for up to a minute" : "");
}

void log_change(struct log *log, enum log_level level, const char *format, ...)
{
    if (level < log->level) {
        return;
    }
    char text[LOG_LINE_MAX];
    va_list arguments;
    va_start(arguments, format);
    format_text(text, format, arguments);
    va_end(arguments);
    pthread_mutex_lock(&log->mutex);
    write_or_count(log, level, text);
    pthread_mutex_unlock(&log->mutex);
}

void log_tick(struct log *log, bool all)
{
    pthread_mutex_lock(&log->mutex);
    report_lost(log);
    uint64_t now = now_ms();
    for (size_t i = 0; i < LOG_RECENT_COUNT; i++) {
        struct log_recent *recent = &log->recent[i];
        if (recent->hash != 0 && (all || now - recent->since_ms >= 1000)) {
            recent_end(log, recent);
        }
    }
    pthread_mutex_unlock(&log->mutex);
    if (all) {
        log_output_flush();
    }
}

static void last_line(const struct log *log, const char *format, va_list arguments)
{
    static atomic_flag is_ending = ATOMIC_FLAG_INIT;
    char text[LOG_LINE_MAX];
    while (atomic_flag_test_and_set(&is_ending)) {
        pause(); /* Another thread is ending the process. */
    }
    format_text(text, format, arguments);
    (void)write_line(log, LOG_ERROR, text, LOG_OUTPUT_SIZE);
    log_output_flush();
}

void log_last(const struct log *log, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    last_line(log, format, arguments);
    va_end(arguments);
}

void log_fatal(const struct log *log, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    last_line(log, format, arguments);
    va_end(arguments);
    _exit(1);
}

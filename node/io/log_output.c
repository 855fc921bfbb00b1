#include "node/io/log_output.h"

#include <errno.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "base/abort.h"
#include "base/time_units.h"
#include "storage/file.h"

/* A failed assertion or allocation reports through this module. Nothing here may therefore assert
 * or allocate while it holds the mutex. */
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t on_queued = PTHREAD_COND_INITIALIZER;
static pthread_cond_t on_written = PTHREAD_COND_INITIALIZER;
static int output_fd = STDERR_FILENO;

static struct {
    uint8_t ring[LOG_OUTPUT_SIZE];
    size_t start;          /* 0 while the ring is empty, so that few of its pages are ever used. */
    size_t size;           /* Includes the line that is being written. */
    uint64_t written_size; /* Since the process started. */
    uint64_t progress_ms;  /* When a write last ended, or the ring ceased to be empty. */
} queue;

static uint64_t now_ms(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / NS_PER_MS;
}

/* Write the oldest line. The caller holds the mutex, which is released during the write. */
static void write_next_line(void)
{
    uint8_t line[PIPE_BUF];
    size_t size = 0;
    int fd = output_fd;

    do {
        line[size] = queue.ring[(queue.start + size) % LOG_OUTPUT_SIZE];
        size++;
    } while (line[size - 1] != '\n' && size < MIN(sizeof(line), queue.size));
    pthread_mutex_unlock(&mutex);
    (void)!file_write_all(fd, (struct bytes){line, size}); /* An error cannot be reported. */
    pthread_mutex_lock(&mutex);
    queue.size -= size;
    queue.start = queue.size == 0 ? 0 : (queue.start + size) % LOG_OUTPUT_SIZE;
    queue.written_size += size;
    queue.progress_ms = now_ms();
    pthread_cond_broadcast(&on_written);
}

NORETURN static void *thread_main(void *unused)
{
    (void)unused;
    pthread_setname_np(pthread_self(), "log");
    pthread_mutex_lock(&mutex);
    for (;;) {
        while (queue.size == 0) {
            pthread_cond_wait(&on_queued, &mutex);
        }
        write_next_line();
    }
}

static void write_last_line(const char *line)
{
    if (log_output_put(bytes_of(line), LOG_OUTPUT_SIZE)) {
        log_output_flush();
    }
}

/* The thread blocks all signals, because some subcommands read theirs from a signalfd. */
static void start_thread(void)
{
    sigset_t all, previous;
    pthread_t thread;

    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &previous);
    int error = pthread_create(&thread, NULL, thread_main, NULL);
    pthread_sigmask(SIG_SETMASK, &previous, NULL);
    if (error != 0) {
        abort_with("cannot start the thread that writes the log\n");
    }
    pthread_detach(thread);
    (void)atexit(log_output_flush);
    abort_set_writer(write_last_line);
}

bool log_output_put(struct bytes line, size_t size_max)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    ASSERT(size_max <= LOG_OUTPUT_SIZE);
    pthread_once(&once, start_thread);
    pthread_mutex_lock(&mutex);
    bool fits = queue.size + line.size <= size_max;
    if (fits) {
        if (queue.size == 0) {
            queue.progress_ms = now_ms();
        }
        for (size_t i = 0; i < line.size; i++) {
            queue.ring[(queue.start + queue.size + i) % LOG_OUTPUT_SIZE] = line.data[i];
        }
        queue.size += line.size;
        pthread_cond_signal(&on_queued);
    }
    pthread_mutex_unlock(&mutex);
    return fits;
}

void log_output_flush(void)
{
    uint64_t end_ms = now_ms() + LOG_OUTPUT_FLUSH_MS;

    pthread_mutex_lock(&mutex);
    uint64_t wanted_size = queue.written_size + queue.size;
    while (queue.written_size < wanted_size) {
        uint64_t until_ms = MIN(end_ms, queue.progress_ms + LOG_OUTPUT_STALL_MS);
        if (now_ms() >= until_ms) {
            break;
        }
        struct timespec until = {.tv_sec = (time_t)(until_ms / 1000),
                                 .tv_nsec = (long)(until_ms % 1000 * NS_PER_MS)};
        (void)pthread_cond_clockwait(&on_written, &mutex, CLOCK_MONOTONIC, &until);
    }
    pthread_mutex_unlock(&mutex);
}

void log_output_redirect(int fd)
{
    log_output_flush();
    pthread_mutex_lock(&mutex);
    output_fd = fd;
    pthread_mutex_unlock(&mutex);
}

/* chaos/preload/skew.c - an LD_PRELOAD library that offsets a process's wall clock.
 *
 * RINGFORT_SKEW_FILE names a file that begins with an int64 in host byte order: the nanoseconds to
 * add to CLOCK_REALTIME. The file is mapped, so a change takes effect immediately. Monotonic clocks
 * are unaffected, as when NTP steps the time of a real machine.
 *
 * libfaketime is not used because it hangs before main() in AddressSanitizer builds. */
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

enum { BILLION = 1000000000 };

static const volatile int64_t *skew_ns; /* NULL if no skew file is configured. */

__attribute__((constructor)) static void map_skew(void)
{
    const char *path = getenv("RINGFORT_SKEW_FILE");
    int descriptor = path == NULL ? -1 : open(path, O_RDONLY | O_CLOEXEC);

    if (descriptor < 0) {
        return;
    }
    void *map = mmap(NULL, sizeof(*skew_ns), PROT_READ, MAP_SHARED, descriptor, 0);
    if (map != MAP_FAILED) {
        skew_ns = map;
    }
    (void)close(descriptor);
}

int clock_gettime(clockid_t clock, struct timespec *out)
{
    int result = (int)syscall(SYS_clock_gettime, clock, out);

    if (result == 0 && skew_ns != NULL &&
        (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) {
        int64_t now_ns = (int64_t)out->tv_sec * BILLION + out->tv_nsec + *skew_ns;
        out->tv_sec = now_ns / BILLION;
        out->tv_nsec = now_ns % BILLION;
    }
    return result;
}

int gettimeofday(struct timeval *restrict out, void *restrict zone)
{
    struct timespec now;

    (void)zone;
    int result = clock_gettime(CLOCK_REALTIME, &now);
    out->tv_sec = now.tv_sec;
    out->tv_usec = now.tv_nsec / 1000;
    return result;
}

time_t time(time_t *out)
{
    struct timespec now;

    if (clock_gettime(CLOCK_REALTIME, &now) != 0) {
        return -1;
    }
    if (out != NULL) {
        *out = now.tv_sec;
    }
    return now.tv_sec;
}

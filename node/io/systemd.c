#include "node/io/systemd.h"

#include "base/time_units.h"

#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

static const char CAUGHT_UP[] = "X_CAUGHT_UP=1\n";

/* Return whether the datagram was sent. */
static bool send_message(const char *message)
{
    const char *path = getenv("NOTIFY_SOCKET");
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    size_t size = path == NULL ? 0 : strlen(path);

    if (size == 0 || size >= sizeof(address.sun_path)) {
        return false;
    }
    memcpy(address.sun_path, path, size);
    if (path[0] == '@') {
        address.sun_path[0] = '\0'; /* The abstract namespace. */
    }
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0) {
        return false;
    }
    ssize_t sent = sendto(fd, message, strlen(message), MSG_NOSIGNAL, (struct sockaddr *)&address,
                          (socklen_t)(offsetof(struct sockaddr_un, sun_path) + size));
    close(fd);
    return sent > 0;
}

bool systemd_is_listening(void)
{
    return getenv("NOTIFY_SOCKET") != NULL;
}

void systemd_report(struct systemd *systemd, bool is_ready, struct bytes status)
{
    char message[sizeof(systemd->message)];

    (void)snprintf(message, sizeof(message), "%s%.*s",
                   is_ready ? "READY=1\nSTATUS=" : "STATUS=not ready: ", (int)status.size,
                   (const char *)status.data);
    if (strcmp(message, systemd->message) != 0 && send_message(message)) {
        memcpy(systemd->message, message, sizeof(message));
    }
}

void systemd_report_starting(const char *step)
{
    char message[128];

    (void)snprintf(message, sizeof(message), "STATUS=starting: %s\n", step);
    (void)send_message(message);
}

void systemd_report_caught_up(void)
{
    (void)send_message(CAUGHT_UP);
}

void systemd_report_stopping(void)
{
    (void)send_message("STOPPING=1\nSTATUS=stopping\n");
}

/* Return the number in an environment variable, or `absent` if there is none. */
static int64_t number_in(const char *name, int64_t absent)
{
    const char *text = getenv(name);
    int64_t number;

    return text != NULL && bytes_to_i64(bytes_of(text), &number) ? number : absent;
}

uint64_t systemd_keep_alive_ms(void)
{
    int64_t timeout_us = number_in("WATCHDOG_USEC", 0);

    if (timeout_us <= 0 || number_in("WATCHDOG_PID", getpid()) != getpid()) {
        return 0;
    }
    return MAX((uint64_t)timeout_us / 1000 / SYSTEMD_KEEP_ALIVES, 1);
}

void systemd_keep_alive(void)
{
    (void)send_message("WATCHDOG=1\n");
}

static void *keeper_main(void *context)
{
    struct systemd_keeper *keeper = context;
    uint64_t interval_ms = systemd_keep_alive_ms();
    struct timespec until;

    do {
        systemd_keep_alive();
        clock_gettime(CLOCK_MONOTONIC, &until);
        uint64_t ms = (uint64_t)until.tv_nsec / NS_PER_MS + interval_ms;
        until = (struct timespec){until.tv_sec + (time_t)(ms / 1000),
                                  (long)(ms % 1000) * (long)NS_PER_MS};
    } while (sem_clockwait(&keeper->stop, CLOCK_MONOTONIC, &until) != 0);
    return NULL;
}

void systemd_keeper_start(struct systemd_keeper *keeper)
{
    if (!keeper->is_running && systemd_keep_alive_ms() > 0) {
        (void)sem_init(&keeper->stop, 0, 0);
        keeper->is_running = pthread_create(&keeper->thread, NULL, keeper_main, keeper) == 0;
    }
}

void systemd_keeper_stop(struct systemd_keeper *keeper)
{
    if (keeper->is_running) {
        (void)sem_post(&keeper->stop);
        (void)pthread_join(keeper->thread, NULL);
        (void)sem_destroy(&keeper->stop);
        keeper->is_running = false;
    }
}

int systemd_open_socket(char variable[64])
{
    static const int on = 1;
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    socklen_t size = sizeof(address);
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);

    /* Without a name, the kernel chooses an unused one in the abstract namespace. */
    if (fd >= 0 && (setsockopt(fd, SOL_SOCKET, SO_PASSCRED, &on, sizeof(on)) != 0 ||
                    bind(fd, (struct sockaddr *)&address, sizeof(address.sun_family)) != 0 ||
                    getsockname(fd, (struct sockaddr *)&address, &size) != 0)) {
        close(fd);
        return -1;
    }
    (void)snprintf(variable, 64, "NOTIFY_SOCKET=@%.32s", address.sun_path + 1);
    return fd;
}

bool systemd_receive(int fd, struct systemd_message *out)
{
    static const char STATUS[] = "STATUS=", NOT_READY[] = "not ready: ";
    char text[512];
    alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(struct ucred))];
    struct iovec part = {text, sizeof(text) - 1};
    struct msghdr message = {.msg_iov = &part,
                             .msg_iovlen = 1,
                             .msg_control = control,
                             .msg_controllen = sizeof(control)};
    struct ucred sender = {0};
    ssize_t size = recvmsg(fd, &message, 0);

    if (size < 0) {
        return false;
    }
    text[size] = '\0';
    struct cmsghdr *header = CMSG_FIRSTHDR(&message);
    if (header != NULL && header->cmsg_type == SCM_CREDENTIALS) {
        memcpy(&sender, CMSG_DATA(header), sizeof(sender));
    }
    const char *status = strstr(text, STATUS);
    status = status == NULL ? "" : status + strlen(STATUS);
    status += strncmp(status, NOT_READY, strlen(NOT_READY)) == 0 ? strlen(NOT_READY) : 0;
    *out = (struct systemd_message){.pid = sender.pid,
                                    .is_ready = strncmp(text, "READY=1", 7) == 0,
                                    .has_caught_up = strcmp(text, CAUGHT_UP) == 0};
    (void)snprintf(out->status, sizeof(out->status), "%.*s", (int)strcspn(status, "\n"), status);
    return true;
}

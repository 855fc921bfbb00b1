#include "node/systemd/notify.h"

#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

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

void systemd_report_stopping(void)
{
    (void)send_message("STOPPING=1\nSTATUS=stopping\n");
}

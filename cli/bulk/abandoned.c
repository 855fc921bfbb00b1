/* cli/bulk/abandoned.c - watches the connections on which a node has left writes unanswered. */
#include "cli/bulk/abandoned.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/socket.h>
#include <unistd.h>

struct watched {
    int socket;
    unsigned node;
};

static size_t count_of(const struct abandoned *abandoned)
{
    return abandoned->sockets.size / sizeof(struct watched);
}

void abandoned_init(struct abandoned *abandoned)
{
    buf_init(&abandoned->sockets, SIZE_MAX);
}

void abandoned_release(struct abandoned *abandoned)
{
    const struct watched *all = (const void *)abandoned->sockets.data;

    for (size_t i = 0; i < count_of(abandoned); i++) {
        (void)close(all[i].socket);
    }
    buf_release(&abandoned->sockets);
}

void abandoned_add(struct abandoned *abandoned, int socket, unsigned node)
{
    const struct watched watched = {fcntl(socket, F_DUPFD_CLOEXEC, 0), node};

    if (watched.socket >= 0) {
        (void)shutdown(watched.socket, SHUT_WR);
        buf_put(&abandoned->sockets, &watched, sizeof(watched));
    }
}

int abandoned_drain(struct abandoned *abandoned)
{
    struct watched *all = (void *)abandoned->sockets.data;
    uint8_t discarded[4096];
    size_t kept = 0;
    int replied = -1;

    for (size_t i = 0; i < count_of(abandoned); i++) {
        ssize_t size;
        while ((size = recv(all[i].socket, discarded, sizeof(discarded), MSG_DONTWAIT)) > 0) {
            replied = (int)all[i].node;
        }
        if (size < 0 && (errno == EAGAIN || errno == EINTR)) {
            all[kept++] = all[i];
        } else {
            (void)close(all[i].socket);
        }
    }
    abandoned->sockets.size = kept * sizeof(*all);
    return replied;
}

bool abandoned_has(const struct abandoned *abandoned, unsigned node)
{
    const struct watched *all = (const void *)abandoned->sockets.data;

    for (size_t i = 0; i < count_of(abandoned); i++) {
        if (all[i].node == node) {
            return true;
        }
    }
    return false;
}

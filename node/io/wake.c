#include "node/io/wake.h"

#include <sys/eventfd.h>
#include <unistd.h>

static void on_readable(uv_poll_t *poll, int status, int events)
{
    struct wake *wake = poll->data;
    uint64_t count;

    (void)events;
    ASSERT(status == 0);
    ssize_t size = read(wake->fd, &count, sizeof(count));
    MAYBE(size < 0);
    wake->on_wake(wake->context);
}

void wake_init(struct wake *wake, uv_loop_t *loop, void (*on_wake)(void *context), void *context)
{
    *wake = (struct wake){
        .fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC), .on_wake = on_wake, .context = context};
    ASSERT(wake->fd >= 0);
    int result = uv_poll_init(loop, &wake->poll, wake->fd);
    ASSERT(result == 0);
    wake->poll.data = wake;
    result = uv_poll_start(&wake->poll, UV_READABLE, on_readable);
    ASSERT(result == 0);
}

void wake_send(const struct wake *wake)
{
    const uint64_t one = 1;
    ssize_t size = write(wake->fd, &one, sizeof(one));

    MAYBE(size < 0); /* The counter is full, so a wakeup is already pending. */
}

static void on_closed(uv_handle_t *handle)
{
    const struct wake *wake = handle->data;

    (void)close(wake->fd);
}

void wake_close(struct wake *wake)
{
    uv_close((uv_handle_t *)&wake->poll, on_closed);
}

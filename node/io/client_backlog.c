#include "node/io/client_backlog.h"

#include <sys/ioctl.h>

enum {
    LATE_PART = 4, /* Of maxmemory-clients. */
    LATE_LOOK_MS = 100,
    LATE_TIMEOUTS = 60, /* So many times request-timeout-ms two may wait for each other. */
};

static void late_on_timer(uv_timer_t *timer);

static bool has_room_for_late(const struct client *client)
{
    const struct client_set *set = client->set;
    uint64_t most = set->options->clients_max_bytes;

    return client->late.size < set->options->max_request_bytes / 2 &&
           (most == 0 || set->late_bytes < most / LATE_PART);
}

void client_read(struct client *client)
{
    bool takes = !client->is_paused && !client->is_overflowing;

    if (takes && (client->late.size > 0 || client->has_ended)) {
        uv_timer_start(&client->set->late_timer, late_on_timer, 0, 0);
        takes = false;
    }
    stream_read(&client->stream, takes || (client->is_stuck && has_room_for_late(client)));
}

void late_forget(struct client *client)
{
    ASSERT(client->set->late_bytes >= client->late.size);
    client->set->late_bytes -= client->late.size;
    buf_release(&client->late);
    client->late_at = 0;
}

/* Give the core a piece of what came late, as if it came now. */
static void take_late(struct client *client)
{
    struct client_set *set = client->set;
    uint64_t id = client->id;
    size_t size = MIN(client->late.size - client->late_at, (size_t)LOOP_READ_SIZE);
    struct event event = {.type = EVENT_CLIENT_EOF, .client_eof = {.id = id}};

    if (size > 0) {
        event.type = EVENT_CLIENT_BYTES;
        event.client_bytes =
            (struct connection_bytes){id, {client->late.data + client->late_at, size}};
        client->late_at += size;
    } else {
        client->has_ended = false;
    }
    loop_event(set->loop, &event);
    if (map_get(&set->clients, id) == client) {
        if (client->late_at == client->late.size) {
            late_forget(client);
        }
        client_read(client);
    }
}

/* It reads nothing before it has sent the rest, and we have no room for that. */
static bool has_waited_long(struct client *client, size_t pending)
{
    uint64_t now_ns = uv_hrtime();
    uv_os_fd_t fd;
    int more = 0;
    bool waits = pending >= client->late_pending && !has_room_for_late(client) &&
                 uv_fileno((const uv_handle_t *)&client->stream.tcp, &fd) == 0 &&
                 ioctl(fd, FIONREAD, &more) == 0 && more > 0;

    if (!waits || client->full_since_ns == 0) {
        client->full_since_ns = waits ? now_ns : 0;
    }
    return waits && now_ns - client->full_since_ns >=
                        client->set->options->request_timeout_ms * (LATE_TIMEOUTS * 1000000ULL);
}

static void look_at_late(struct client *client)
{
    size_t pending = stream_pending(&client->stream);

    if (!client->is_overflowing) {
        if (client->late.size == 0 && !client->has_ended) {
            list_remove(&client->late_link);
        } else if (!client->is_paused) {
            take_late(client);
        }
        return;
    }
    uint64_t now_ms = uv_now(&client->set->loop->uv);
    if (now_ms < client->late_look_ms) {
        return; /* The timer came for somebody else. */
    }
    client->late_look_ms = now_ms + LATE_LOOK_MS;
    if (has_waited_long(client, pending)) {
        client_cut(client, "it sends more before it reads a reply than there is room for "
                           "(max-request-bytes, maxmemory-clients)");
        return;
    }
    client->is_stuck = client->is_stuck || pending >= client->late_pending;
    client->late_pending = pending;
    if (client->is_stuck) {
        client_read(client);
        struct event event = {
            .type = EVENT_CLIENT_BLOCKED,
            .client_blocked = {.id = client->id,
                               .unsent_bytes = stream_weight(&client->stream) + client->late.size}};
        loop_event(client->set->loop, &event);
    }
}

static void late_on_timer(uv_timer_t *timer)
{
    struct client_set *set = timer->data;
    struct list seen;

    list_init(&seen);
    while (!list_empty(&set->late)) {
        struct list *link = set->late.next;
        list_remove(link);
        list_push_back(&seen, link);
        look_at_late(CONTAINER_OF(link, struct client, late_link));
    }
    while (!list_empty(&seen)) {
        struct list *link = seen.next;
        list_remove(link);
        list_push_back(&set->late, link);
    }
    if (!list_empty(&set->late) && !uv_is_active((const uv_handle_t *)timer)) {
        uv_timer_start(timer, late_on_timer, LATE_LOOK_MS, 0);
    }
}

void late_set_init(struct client_set *set)
{
    list_init(&set->late);
    uv_timer_init(&set->loop->uv, &set->late_timer);
    set->late_timer.data = set;
}

void late_init(struct client *client)
{
    list_init(&client->late_link);
    buf_init(&client->late, SIZE_MAX);
}

void late_watch(struct client *client)
{
    struct client_set *set = client->set;

    client->late_pending = SIZE_MAX;
    client->late_look_ms = 0;
    if (list_empty(&client->late_link)) {
        list_push_back(&set->late, &client->late_link);
    }
    if (!uv_is_active((const uv_handle_t *)&set->late_timer)) {
        uv_timer_start(&set->late_timer, late_on_timer, LATE_LOOK_MS, 0);
    }
}

bool late_keeps(struct client *client, struct bytes bytes)
{
    if (client->is_stuck) {
        client->set->late_bytes += bytes.size;
        if (client->late_at > client->late.size / 2) {
            client->set->late_bytes -= client->late_at;
            buf_consume(&client->late, client->late_at);
            client->late_at = 0;
        }
        buf_put_bytes(&client->late, bytes);
        client_read(client);
    }
    return client->is_stuck;
}

bool late_keeps_end(struct client *client)
{
    client->has_ended = client->is_stuck;
    return client->is_stuck;
}

void late_leave(struct client *client)
{
    list_remove(&client->late_link);
    client->is_stuck = false;
}

#include "node/peer/window.h"

#include "base/time_units.h"

enum {
    DELAY_DIVISOR = 16, /* Of request-timeout-ms. A small request can meet several windows. */
    DELAY_MIN_MS = 50,  /* A busy process causes shorter delays on any link. */
    /* A value that is not uploaded may cross two links in a row, within one timeout. */
    ROOM_WINDOWS = 2,
    UNMEASURED_ROOM_MAX = 128 * 1024, /* A tenth of a second at 10 Mbit/s. */
    /* The window begins at large-value-bytes, and stays between these multiples of that size. The
     * upper one limits the delay on a link that suddenly becomes slow, but admits a value of 1 MB.
     */
    SIZE_MIN_DIVISOR = 4,
    SIZE_MAX_FACTOR = 5,
};

struct queued_frame {
    struct list link;
    struct buf bytes;
    size_t sent_size;
    struct window_label label;
};

static struct queued_frame *frame_at(const struct list *link)
{
    return CONTAINER_OF(link, struct queued_frame, link);
}

static void frame_free(struct window *window, struct queued_frame *frame)
{
    if (frame->label.user == WINDOW_PUBLICATION) {
        window->publications_count--;
    }
    list_remove(&frame->link);
    buf_release(&frame->bytes);
    mem_free(frame);
}

/* Two windows can be in flight, and they must not fill the queue of the shell. */
static void set_size(struct window *window, uint64_t size)
{
    window->size = MIN(size, window->options->peer_queue_max_bytes / 2);
}

void window_init(struct window *window, const struct options *options)
{
    *window = (struct window){.options = options};
    set_size(window, options->large_value_bytes);
    list_init(&window->queue);
}

void window_release(struct window *window)
{
    LIST_FOR_SAFE (link, after, &window->queue) {
        frame_free(window, frame_at(link));
    }
}

/* -- The size of the window. */

static uint64_t in_flight(const struct window *window)
{
    return window->sent - window->echoed;
}

static uint64_t delay_us(const struct window *window)
{
    uint32_t delay_ms = window->options->request_timeout_ms / DELAY_DIVISOR;

    return MAX(delay_ms, (uint32_t)DELAY_MIN_MS) * (NS_PER_MS / NS_PER_US);
}

/* Return the time in which the link should deliver one window. */
static uint64_t period_us(const struct window *window)
{
    return window->round_trip_ns / NS_PER_US + delay_us(window);
}

static uint64_t size_min(const struct window *window)
{
    return window->options->large_value_bytes / SIZE_MIN_DIVISOR;
}

static uint64_t local_size_max(const struct window *window)
{
    return MIN(window->options->large_value_bytes * SIZE_MAX_FACTOR,
               window->options->peer_queue_max_bytes / 2);
}

bool window_take_probe(struct window *window, uint64_t now_ns, struct control_window_probe *probe)
{
    if (window->probed == window->sent) {
        return false;
    }
    window->probed = window->sent;
    *probe = (struct control_window_probe){
        .sent = window->sent,
        .in_flight = (uint32_t)MIN(in_flight(window), (uint64_t)UINT32_MAX),
        .sent_ns = now_ns};
    return true;
}

void window_on_echo(struct window *window, uint64_t now_ns, const struct control_window_probe *echo)
{
    if (echo->sent <= window->echoed || echo->sent > window->probed || echo->sent_ns > now_ns) {
        return;
    }
    uint64_t period = period_us(window), elapsed_us = (now_ns - echo->sent_ns) / NS_PER_US;
    /* A rate limiter lets a short burst pass at once, so an echo at most doubles what it proves. */
    uint64_t size = echo->in_flight * period / MAX(elapsed_us, period / 2);
    /* The bytes that are on the wire of a long link delay nobody. */
    uint64_t on_wire = size * (period - delay_us(window)) / period;

    size = MIN(size, on_wire + local_size_max(window));
    if (elapsed_us <= period) {
        set_size(window, MAX(window->size, size));
    } else {
        set_size(window, MAX(size, size_min(window)));
    }
    window->echoed = echo->sent;
}

/* A longer round trip is believed only if a smaller window could not have shortened it. The first
 * one always is. A long link that is busy from the start would otherwise pass for a congested one.
 */
void window_on_round_trip(struct window *window, uint64_t round_trip_ns)
{
    if (window->round_trip_ns == 0 || round_trip_ns < window->round_trip_ns ||
        in_flight(window) == 0 || window->size <= size_min(window)) {
        window->round_trip_ns = round_trip_ns;
    }
}

bool window_admits(const struct window *window, size_t size)
{
    return list_empty(&window->queue) && in_flight(window) < window->size && size <= window->size;
}

void window_charge(struct window *window, size_t size)
{
    window->sent += size;
}

/* The size of a window that has reached its limit says only that the link is faster than that. */
static bool is_fast(const struct window *window)
{
    return window->size >= local_size_max(window) &&
           window->round_trip_ns / NS_PER_US < delay_us(window);
}

/* Until an echo changes it, the size is a guess, which is several times too high on a thin link. */
static bool has_initial_size(const struct window *window)
{
    return window->size == window->options->large_value_bytes;
}

uint64_t window_room(const struct window *window)
{
    uint64_t room = ROOM_WINDOWS * window->size;

    if (has_initial_size(window)) {
        room = MIN(room, (uint64_t)UNMEASURED_ROOM_MAX);
    }
    if (!is_fast(window)) {
        room -= MIN(room, in_flight(window) + window->queued_size);
    }
    return MIN(room, MAX(window->size, local_size_max(window))); /* The link may have changed. */
}

bool window_has_bytes_in_flight(const struct window *window)
{
    return window->sent > window->echoed;
}

bool window_is_behind(const struct window *window)
{
    return !is_fast(window) && window->queued_size > DELAY_DIVISOR * window->size;
}

/* -- The queue. */

/* Move the part of `from` that begins at `start` to the end of `to`, if possible without a copy. */
static void move_bytes(struct buf *from, size_t start, struct buf *to)
{
    if (start == 0 && to->size == 0 && from->size >= from->capacity / 2) {
        const struct buf empty = *to;
        *to = *from;
        *from = empty;
    } else {
        buf_put(to, from->data + start, from->size - start);
        from->size = start;
    }
}

void window_push(struct window *window, struct window_label label, struct buf *out, size_t start)
{
    struct queued_frame *frame = mem_alloc(sizeof(*frame));

    *frame = (struct queued_frame){.label = label};
    buf_init(&frame->bytes, SIZE_MAX);
    move_bytes(out, start, &frame->bytes);
    window->queued_size += frame->bytes.size;
    if (label.user == WINDOW_PUBLICATION) {
        window->publications_count++;
    }
    list_push_back(&window->queue, &frame->link);
}

uint64_t window_published_ns(const struct window *window)
{
    uint64_t lowest_ns = UINT64_MAX;

    LIST_FOR (link, &window->queue) {
        const struct window_label *label = &frame_at(link)->label;
        if (label->user == WINDOW_PUBLICATION) {
            lowest_ns = MIN(lowest_ns, label->published_ns);
        }
    }
    return lowest_ns;
}

static struct queued_frame *last_of_upload(const struct window *window, uint64_t id)
{
    ASSERT(id != 0);
    for (const struct list *link = window->queue.prev; link != &window->queue; link = link->prev) {
        if (frame_at(link)->label.upload == id) {
            return frame_at(link);
        }
    }
    return NULL;
}

bool window_has_upload(const struct window *window, uint64_t id)
{
    return last_of_upload(window, id) != NULL;
}

void window_cancel_upload(struct window *window, uint64_t id)
{
    struct queued_frame *frame = last_of_upload(window, id);

    if (frame != NULL && frame->label.carries_upload && frame->sent_size == 0) {
        window->queued_size -= frame->bytes.size;
        frame_free(window, frame);
    }
}

void window_pop(struct window *window, bool all, struct buf *out)
{
    while (!list_empty(&window->queue) && (all || in_flight(window) < window->size)) {
        struct queued_frame *frame = frame_at(window->queue.next);
        size_t left = frame->bytes.size - frame->sent_size, size = left;
        if (frame->sent_size == 0 && (all || left <= window->size)) {
            move_bytes(&frame->bytes, 0, out);
        } else {
            size = MIN(left, window->size / 2 + 1);
            const struct control fragment = {
                .type = WIRE_FRAGMENT,
                .fragment.data = {frame->bytes.data + frame->sent_size, size}};
            wire_put_control(out, &fragment, 0 /* hlc */);
        }
        frame->sent_size += size;
        window->queued_size -= size;
        window->sent += size;
        if (size == left) {
            frame_free(window, frame);
        }
    }
}

struct window_waiters window_waiters(const struct window *window, struct arena *arena)
{
    size_t count = 0;

    LIST_FOR (link, &window->queue) {
        count++;
    }
    uint64_t *own = ARENA_ARRAY(arena, uint64_t, count);
    uint64_t *peer = ARENA_ARRAY(arena, uint64_t, count);
    uint16_t *pulls = ARENA_ARRAY(arena, uint16_t, count);
    struct window_waiters waiters = {.own.ids = own, .peer = {.ids = peer, .pulls = pulls}};
    LIST_FOR (link, &window->queue) {
        const struct window_label *label = &frame_at(link)->label;
        switch (label->user) {
        case WINDOW_OWN_REQUEST:
            own[waiters.own.ids_count++] = label->request;
            break;
        case WINDOW_PEER_REQUEST:
            peer[waiters.peer.ids_count++] = label->request;
            break;
        case WINDOW_PEER_PULL:
            pulls[waiters.peer.pulls_count++] = label->partition;
            break;
        case WINDOW_PUBLICATION:
            break;
        }
    }
    return waiters;
}

#include "redis/session/output.h"

#include "base/refbuf.h"
#include "redis/session/session.h"

enum {
    FLUSH_BYTES = 256 * 1024,    /* The buffer is flushed early at this size. */
    RETAINED_BYTES = 256 * 1024, /* Memory that an empty buffer keeps. */
};

struct output {
    struct buf replies;
    struct session *session; /* The receiver of `replies`, or NULL. */
    struct buf discarded;
    struct list evicted;
};

struct output *output_new(void)
{
    struct output *output = mem_alloc_zero(1, sizeof(*output));

    buf_init(&output->replies, CLIENTS_BUF_SIZE_MAX);
    buf_init(&output->discarded, CLIENTS_BUF_SIZE_MAX);
    list_init(&output->evicted);
    return output;
}

void output_free(struct clients *clients)
{
    buf_release(&clients->output->replies);
    buf_release(&clients->output->discarded);
    mem_free(clients->output);
}

void output_attach(struct session *session)
{
    list_init(&session->output.evict_link);
}

void output_detach(struct session *session)
{
    struct output *output = session->clients->output;

    if (output->session == session) {
        buf_clear(&output->replies);
        output->session = NULL;
    }
    session->output.held = NULL;
    splices_release(&session->output.held_payloads);
    list_remove(&session->output.evict_link);
}

static uint64_t in_this_event(const struct clients *clients, struct event_bytes counted)
{
    return counted.event_number == clients->event_number ? counted.bytes : 0;
}

static void count_sent(const struct session *session, size_t size)
{
    session->clients->stats.out_bytes += size;
    session->clients->stats.writes++;
    session->account->unreported[USAGE_BYTES_SENT] += size;
}

/* ---- Replies ---- */

struct buf *output_buffer(struct session *session)
{
    struct output *output = session->clients->output;

    if (output->session != session || output->replies.size >= FLUSH_BYTES) {
        output_flush(session->clients);
        output->session = session;
    }
    return &output->replies;
}

bool output_has_buffer(const struct session *session, const struct buf *buf)
{
    return session->clients->output->session == session &&
           buf == &session->clients->output->replies;
}

struct buf *output_discard_buffer(struct clients *clients)
{
    buf_clear_shrink(&clients->output->discarded, RETAINED_BYTES);
    return &clients->output->discarded;
}

/* Send the buffer but keep its receiver, because a handler may still hold the buffer. */
static void send_replies(struct clients *clients)
{
    struct output *output = clients->output;
    struct session *session = output->session;

    if (output->replies.size == 0) {
        return;
    }
    ASSERT(session != NULL);
    if (!session->closed) {
        session->output.replies =
            (struct event_bytes){clients->event_number, output_event_bytes(session)};
        count_sent(session, output->replies.size);
        if (output->replies.size < REFBUF_SHARED_MIN) {
            clients->io.send(clients->io.context, session->id, buf_bytes(&output->replies));
        } else {
            struct refbuf *share = refbuf_from_buf(&output->replies);
            clients->io.pass(clients->io.context, session->id, share, buf_bytes(&share->buf));
            refbuf_release(share);
        }
    }
    buf_clear_shrink(&output->replies, RETAINED_BYTES);
}

void output_flush_session(struct session *session)
{
    if (session->clients->output->session == session) {
        send_replies(session->clients);
    }
}

void output_pass(struct session *session, struct refbuf *share, struct bytes bytes)
{
    struct clients *clients = session->clients;

    output_flush_session(session);
    if (session->output.held != NULL) {
        splices_add(&session->output.held_payloads,
                    (struct splice){session->output.held->size, share, bytes});
    } else if (!session->closed) {
        session->output.replies =
            (struct event_bytes){clients->event_number, output_event_bytes(session) + bytes.size};
        count_sent(session, bytes.size);
        clients->io.pass(clients->io.context, session->id, share, bytes);
    }
}

void output_flush(struct clients *clients)
{
    send_replies(clients);
    clients->output->session = NULL;
}

bool output_is_empty(const struct clients *clients)
{
    return clients->output->replies.size == 0;
}

uint64_t output_event_bytes(const struct session *session)
{
    const struct output *output = session->clients->output;
    uint64_t buffered = output->session == session ? output->replies.size : 0;

    return buffered + in_this_event(session->clients, session->output.replies);
}

/* ---- Push messages ---- */

void output_hold(struct session *session, struct buf *replies)
{
    session->output.held = replies;
    session->output.messages.bytes = in_this_event(session->clients, session->output.messages);
}

void output_release(struct session *session)
{
    struct splices *payloads = &session->output.held_payloads;
    size_t at = 0;

    if (session->output.held == NULL) {
        return;
    }
    struct bytes held = buf_bytes(session->output.held);
    session->output.held = NULL;
    for (uint32_t i = 0; i < payloads->count; at = payloads->items[i++].offset) {
        if (payloads->items[i].offset > at) {
            output_push(session, (struct bytes){held.data + at, payloads->items[i].offset - at});
        }
        output_pass(session, payloads->items[i].share, payloads->items[i].bytes);
    }
    if (held.size > at) {
        output_push(session, (struct bytes){held.data + at, held.size - at});
    }
    splices_release(payloads);
    session_update_memory(session);
}

void output_push(struct session *session, struct bytes bytes)
{
    struct clients *clients = session->clients;

    if (session->output.held != NULL) {
        buf_put_bytes(session->output.held, bytes);
        session_update_memory(session);
    } else if (!session->closed) {
        output_flush_session(session);
        count_sent(session, bytes.size);
        clients->io.send(clients->io.context, session->id, bytes);
    }
}

void output_push_message(struct session *session, struct bytes encoded,
                         const struct publication *message)
{
    static const struct bytes CRLF = {(const uint8_t *)"\r\n", 2};
    const struct clients_io *io = &session->clients->io;
    size_t rest_size = message->share != NULL ? message->message.size + CRLF.size : 0;

    ASSERT(!session->closed);
    if (session->output.held != NULL) {
        output_push(session, encoded);
        if (message->share != NULL) {
            output_pass(session, message->share, message->message);
            output_push(session, CRLF);
        }
        return;
    }
    output_flush_session(session);
    count_sent(session, encoded.size + rest_size);
    io->push(io->context, session->id, encoded, rest_size);
    if (message->share != NULL) {
        io->pass(io->context, session->id, message->share, message->message);
        io->send(io->context, session->id, CRLF);
    }
}

bool output_reserve_message(struct session *session, size_t size)
{
    const struct clients *clients = session->clients;
    bool is_held = session->output.held != NULL;
    uint64_t before =
        is_held ? session->output.messages.bytes : in_this_event(clients, session->output.messages);

    session->output.messages = (struct event_bytes){clients->event_number, before + size};
    if ((before == 0 || before + size <= clients->options->pubsub_output_max_bytes) &&
        (!is_held || session->mode.no_evict ||
         (session_may_buffer(session) && !budget_is_exceeded(clients->io.budget)))) {
        return true;
    }
    output_evict_subscriber(session);
    return false;
}

void output_evict_subscriber(struct session *session)
{
    if (!session->closed && list_empty(&session->output.evict_link)) {
        list_push_back(&session->clients->output->evicted, &session->output.evict_link);
    }
}

struct session *output_first_evicted(const struct clients *clients)
{
    const struct list *head = &clients->output->evicted;

    return list_empty(head) ? NULL : CONTAINER_OF(head->next, struct session, output.evict_link);
}

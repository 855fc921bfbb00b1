/* redis/session/output.h - the bytes that a node sends to its clients: replies and push messages.
 *
 * All sessions share one reply buffer, which holds the replies of one session at a time. The buffer
 * is flushed when another session needs it, when it is large, and at the end of each event. The IO
 * layer sees an event's output only after the event, so this module counts the output within an
 * event. Pure. */
#pragma once

#include "base/bytes.h"
#include "base/list.h"
#include "base/splices.h"

struct clients;
struct publication;
struct refbuf;
struct session;

enum { OUTPUT_SHARED_PUSH_MIN = 1024 }; /* Many receivers share a message of this size. */

/* Bytes counted during one event. */
struct event_bytes {
    uint64_t event_number, bytes;
};

struct session_output {
    struct event_bytes replies;   /* Flushed replies. */
    struct event_bytes messages;  /* Pub/sub messages. */
    struct buf *held;             /* Borrowed, or NULL: the output that output_hold delays. */
    struct splices held_payloads; /* Of the large messages in `held`. */
    struct list evict_link;       /* Among the subscribers to be closed when the event ends. */
};

/* Return a new clients->output. */
struct output *output_new(void);
/* Free clients->output. */
void output_free(struct clients *clients);
/* Initialize session->output. */
void output_attach(struct session *session);
/* Discard the unflushed replies of a session that is being closed, and forget the session. */
void output_detach(struct session *session);

/* Return the buffer for the session's next reply. The buffer is valid until the next call to this
 * module, so the caller must write the whole reply first. */
struct buf *output_buffer(struct session *session);
/* Return true if `buf` is the shared buffer, and holds the replies of this session. */
bool output_has_buffer(const struct session *session, const struct buf *buf);
/* Send `bytes`, which lie in `share`, after the buffered replies, without a copy. */
void output_pass(struct session *session, struct refbuf *share, struct bytes bytes);
/* Return an empty buffer for a reply that no client will receive. */
struct buf *output_discard_buffer(struct clients *clients);
/* Send the session's buffered replies, if it has any. */
void output_flush_session(struct session *session);
/* Send the buffered replies of whichever session has them. */
void output_flush(struct clients *clients);
/* Return true if no reply is buffered. */
bool output_is_empty(const struct clients *clients);
/* Return the bytes of replies that the current event has produced for the session. */
uint64_t output_event_bytes(const struct session *session);

/* Send a copy of `bytes` after the buffered replies. No reply may be half written. Has no effect on
 * a closed session. */
void output_push(struct session *session, struct bytes bytes);
/* Send a pub/sub message without copying it. `encoded` comes from clients_io.keep and is the whole
 * message, or only its header if the payload is in a refcounted buffer. */
void output_push_message(struct session *session, struct bytes encoded,
                         const struct publication *message);
/* Count a message of `size` bytes for a subscriber. Return false, and evict the subscriber, if its
 * messages in this event or during output_hold exceed pubsub-output-max-bytes. The first message is
 * always allowed, unless it must be delayed and the node has no memory for that. */
bool output_reserve_message(struct session *session, size_t size);
/* Mark a subscriber to be closed when the event ends. */
void output_evict_subscriber(struct session *session);
/* Return an open subscriber that is marked to be closed, or NULL. */
struct session *output_first_evicted(const struct clients *clients);
/* Collect the session's replies and push messages in `replies`, which is borrowed from its only
 * call. They are delayed until output_release. Later calls must reply at once. */
void output_hold(struct session *session, struct buf *replies);
/* Send the delayed output, and end output_hold. */
void output_release(struct session *session);

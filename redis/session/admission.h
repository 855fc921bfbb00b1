/* redis/session/admission.h - admission control: limits the operations that run at the same time.
 *
 * An operation's timeout runs from its start. If an overloaded node started every request, most
 * would time out and the work would be wasted. Once the window of running operations is full,
 * sessions therefore queue and are admitted one command at a time. Commands without operations,
 * such as PING, never queue.
 *
 * Sessions with a single request, with a pipeline, and with a large request have separate FIFO
 * queues, served round-robin, so that light clients do not wait behind heavy ones. Large requests
 * are admitted by weight (inflight.h) instead of by number.
 *
 * Regional requests have their own queues, and a window of the same size to themselves. They would
 * otherwise queue behind requests that wait for another region.
 *
 * The window adapts like TCP's congestion window (RFC 5681). It halves when an operation times out,
 * and grows up to admitted-requests-max while sessions wait and operations take less than half the
 * timeout. Latency alone is not a signal, because replicas may be far away. An unused window decays
 * (RFC 7661). Pure. */
#pragma once

#include "base/base.h"
#include "base/list.h"

struct clients;
struct session;

struct session_admission {
    struct list link; /* In one of the queues. */
    bool granted;     /* The session has left its queue and may start one command. */
};

/* Return a new clients->admission. */
struct admission *admission_new(struct clients *clients);
/* Free clients->admission. */
void admission_free(struct clients *clients);
/* Initialize session->admission. */
void admission_attach(struct session *session);
/* Remove the session from its queue, if it is in one. */
void admission_detach(struct session *session);

/* Return true if the session's current request may start. Otherwise queue the session and return
 * false. */
bool admission_try(struct session *session, bool is_regional);
/* Return true if a queued session can be admitted now. */
bool admission_has_next(const struct clients *clients);
/* Dequeue and return the next session to admit, or NULL. The caller must run that session. */
struct session *admission_next(struct clients *clients);
/* Adapt the window to an operation that has ended after `elapsed_ms`, with any outcome. */
void admission_on_result(struct clients *clients, uint32_t elapsed_ms);
/* Fit the window to admitted-requests-max, which may have changed. */
void admission_on_options_changed(struct clients *clients);

/* Return true if no session is queued and a quarter of the window is free, so that a multi-key
 * command may start extra operations. A false result counts as demand for a larger window. */
bool admission_has_spare(struct clients *clients, bool is_regional);
/* Return the number of operations that only wait for suspect replicas. These operations use no
 * resources, and do not count against the window. */
uint32_t admission_stalled_count(const struct clients *clients);
/* Return the current window, in operations. */
uint32_t admission_window(const struct clients *clients);
/* Return the number of queued sessions. */
uint32_t admission_queued_count(const struct clients *clients);

/* redis/session/lifecycle.h - opens, resets and closes a session in all modules.
 *
 *     open --close_after_replies--> closing --last reply--> closed --end of the event--> freed
 *       \_________________________close, detach___________/
 *
 * A closed session stays allocated until the event ends, so a caller may still test
 * session->closed. Pure. */
#pragma once

#include "quorum/record/cutoff.h"
#include "redis/session/env.h"

struct session_nested;

/* Prepare clients->slot_timeout. */
void lifecycle_init(struct clients *clients);
/* Create the session of a new connection from `address` (host:port). If max-clients has been
 * reached, the session waits for a slot (login.h). May close an unauthenticated or waiting one. */
void lifecycle_open(struct clients *clients, uint64_t id, enum listener_mode listener_mode,
                    const char *address);
/* Initialize a zeroed session for the nested calls of a transaction. The session is in no table,
 * and collects its replies in transaction->replies. The caller ends it with multi_queue_end. */
void lifecycle_open_nested(struct session *session, struct clients *clients,
                           struct session_nested *nested, enum listener_mode listener_mode);
/* Undo all commands that change the state of a connection, as RESET does. */
void lifecycle_reset(struct session *session);
/* Record that the client has left, which gives its commands a cut-off (quorum/record/cutoff.h). The
 * earliest one counts. If the client has waited for a reply for a second, the requests that are no
 * calls yet are cut off at once. The session stays open. */
void lifecycle_on_left(struct session *session, struct hang_up hang_up);
/* Apply a change of CLIENT REPLY to the cut-off of a client that has left. */
void lifecycle_on_reply_mode(struct session *session);
/* Stop parsing requests, and close the connection once every call has been answered. The
 * connection of a blocked or an abandoned session is closed at once. */
void lifecycle_close_after_replies(struct session *session);
/* Send the buffered replies and close an open connection now. Running calls continue silently. */
void lifecycle_close(struct session *session);
/* Close an open session whose connection is already gone, without notifying the IO layer. */
void lifecycle_detach(struct session *session);

/* redis/session/pipeline.h - the request loop: parses a session's input and executes each request.
 *
 *     bytes -> resp_parse -> hooks.execute -> call -> operations -> reply
 *                  ^              |
 *                  +-- blocked <--+   (the request stays buffered and is parsed again)
 *
 * Complete requests are executed where they were received, without a copy. A blocked session stops
 * parsing, and soon stops reading its socket, which bounds its memory. Pure. */
#pragma once

#include "redis/session/env.h"

/* Process bytes from the client, which are borrowed for this call. The session may be closed
 * afterwards. */
void pipeline_on_bytes(struct session *session, struct bytes bytes);
/* Handle the end of the client's stream: answer the complete requests, then close. If the client
 * has waited for a reply for a second, assume that it gave up, and refuse its further writes. */
void pipeline_on_end(struct session *session);
/* End a session whose connection the IO layer has given up. */
void pipeline_on_closed(struct session *session);
/* Record that the client's unread output is over the limit, or with 0 that it no longer is. An
 * unauthenticated session is closed instead of being given a larger buffer. */
void pipeline_on_backlog(struct session *session, uint64_t unread_bytes);
/* Run the ready sessions, and a bounded number of those that admission control admits. Must not be
 * called from inside a handler. */
void pipeline_run_ready(struct clients *clients);
/* Run the deferred calls of PUBLISH that precede a transaction of the stream, whose own messages
 * cannot wait. The transaction has committed, so the earlier writes have ended. Its session must be
 * open. */
void pipeline_publish_earlier(const struct call *call);
/* Go on receiving the large requests that have waited for memory, as far as there is room now. */
void pipeline_resume_receiving(struct clients *clients);

/* Return a refcounted buffer that holds `*argument` of the current request. The argument is copied,
 * and `*argument` updated, unless the input buffer can be handed over. The caller drops the
 * reference. */
struct refbuf *pipeline_share_argument(struct session *session, struct bytes *argument);
/* Return the buffer that holds the current request, of which `argument` is a part, or NULL if it
 * cannot be shared. The buffer is borrowed, and the request must not be blocked afterwards. */
struct refbuf *pipeline_share_request(struct session *session, struct bytes argument);

/* redis/command/client_search.h - CLIENT LIST, KILL and UNBLOCK, which find connections on any
 * node.
 *
 * In standalone mode, a command visits this node and then each other live member in turn. A filter
 * with ids visits only the members that the ids name. In cluster mode, a command covers this node
 * alone, as in Redis Cluster. So it does on a node whose users are not confirmed. A member that is
 * not live counts as having no connections.
 *
 *     request    action u8 | word of the filter...
 *     page       number of matches | lines of CLIENT LIST
 *
 * These follow the cursor of redis/session/member_pages.h, which is the id of the first connection
 * to examine. Numbers are varints, and a word is its size and then its bytes. Pure. */
#pragma once

#include "redis/session/env.h"

/* CLIENT LIST [condition ...]: describe the matching connections, without those of a member that
 * does not respond within request-timeout-ms. The errors are those of client_filter_parse and
 * call_reply_if_refused, and -BUSY if too many operations are in flight. */
enum run run_client_list(struct invocation *in);
/* CLIENT KILL ip:port, or CLIENT KILL condition ...: close the matching connections. The first form
 * replies with OK, or with an error if none matches; the second replies with their number. The
 * reply is -UNCERTAIN if a live member does not respond, or if too many operations are in flight.
 */
enum run run_client_kill(struct invocation *in);
/* CLIENT UNBLOCK id [TIMEOUT|ERROR]: end the wait of a client as blocked_unblock does, and reply
 * with 1 or 0. The reply can be -UNCERTAIN, as for CLIENT KILL. */
enum run run_client_unblock(struct invocation *in);
/* Carry out the request of another node, and append the response to `out`. Return false, and do
 * nothing, if the request is malformed. */
MUST_CHECK bool client_search_respond(struct clients *clients, struct bytes request,
                                      struct buf *out);

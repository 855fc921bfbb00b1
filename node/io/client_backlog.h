/* node/io/client_backlog.h - clients that send a whole pipeline before they read its first reply.
 *
 * Many a library does. If such a client were not read from until it reads, both would wait for
 * ever. So who has left too much unread, and reads nothing of it for a while, is read from, and
 * what comes is kept until the replies have left:
 *
 *     late_watch -> nothing was read for 100 ms: is_stuck -> late_keeps ... the replies leave
 *         -> late_on_timer gives the core what was kept, in its order, then the connection is read
 *
 * At most half of max-request-bytes of each, and a quarter of maxmemory-clients of all together.
 * Who has to send more than that before it reads is closed after a while. */
#pragma once

#include "node/io/client.h"

void late_set_init(struct client_set *set);
void late_init(struct client *client);
/* It has just left too much unread. */
void late_watch(struct client *client);
/* Whether these bytes, or the end of what it sends, are for later. */
bool late_keeps(struct client *client, struct bytes bytes);
bool late_keeps_end(struct client *client);
/* Read from it, or not, as its state says. */
void client_read(struct client *client);
/* It is being closed; what was kept stays until late_forget. */
void late_leave(struct client *client);
void late_forget(struct client *client);

/* quorum/replica/missed_writes.h - answers an anti-entropy request with the keys whose writes the
 * sender has missed. */
#pragma once

#include "base/base.h"

struct dotset;
struct message;
struct message_logged;
struct store;

/* Answer a MESSAGE_PULL with the current state of the oldest logged keys whose dots `from` lacks,
 * each key once. The response is bounded, and is sent when the state is durable. No response is
 * sent if either node is not a replica, the vnode is untrusted, or no such key is readable. */
void missed_writes_on_request(struct store *store, uint16_t from, const struct message *pull);
/* Return the oldest entries in the tail of a partition's log whose dots `theirs` lacks, as many as
 * the response to a pull may have. They are valid until the step ends or the log changes. */
const struct message_logged *missed_writes_list(struct store *store, uint16_t partition,
                                                const struct dotset *theirs, uint32_t *count);

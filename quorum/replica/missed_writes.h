/* quorum/replica/missed_writes.h - answers an anti-entropy request with the keys whose writes the
 * sender has missed. */
#pragma once

#include "base/base.h"

struct message;
struct store;

/* Send `from` the current state of the logged keys whose dots it lacks. The message is borrowed. */
void missed_writes_on_request(struct store *store, uint16_t from, const struct message *missing);

/* redis/acl/channels.h - the channels on which the server itself publishes. Pure. */
#pragma once

#include "base/bytes.h"

struct options;

/* Return true if clients take a message on `channel` for one of the server, so that no client may
 * publish there: __redis__:invalidate, __sentinel__:*, and Sentinel's events while client-listen
 * answers SENTINEL. */
bool channels_is_reserved(const struct options *options, struct bytes channel);
/* Return true if `message` on `channel` has the form of a keyspace notification, and set `*key` to
 * the part of either that names the key. */
bool channels_find_key(struct bytes channel, struct bytes message, struct bytes *key);
/* Return the bit of the database that the channel of a keyspace notification names, or 0. */
uint32_t channels_databases(struct bytes channel);

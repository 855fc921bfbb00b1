/* cli/import/source.h - the Redis server that is imported, and how its keys are reached. */
#pragma once

#include "base/arena.h"
#include "client/redis_client.h"

struct source {
    const char *host;
    int port;
    struct redis_client_options options;
};

/* Return whether `text` has the form of a URL, and not of a file name. */
bool source_is_url(const char *text);
/* Parse redis[s]://[[USER]:PASSWORD@]HOST[:PORT][/0], in which USER and PASSWORD are
 * percent-encoded. A lone word before the '@' is a password, as in redis-cli. The options that the
 * URL does not give are kept. Strings are allocated in `arena`. The credentials in `url` are
 * overwritten, so that `ps` does not show them. Return NULL, or what is wrong. */
const char *source_parse_url(struct source *source, char *url, struct arena *arena);
/* Return a connection for reading keys, which a replica of a Redis Cluster serves too. Never
 * returns NULL: a failure shows in the client. */
struct redis_client *source_connect(const struct source *source);
/* Return whether an error of the source passes by itself, as those during a failover do. */
bool source_error_is_temporary(const char *error);
/* Return true if a node of a Redis Cluster says that the slot of one of the keys has gone, or is
 * going, to another shard. `*client` is NULL or a connection of source_connect, is replaced if it
 * is broken, and is freed by the caller. */
bool source_has_moved_key(const struct source *source, struct redis_client **client,
                          const struct bytes *keys, size_t count);

/* cli/import/source.h - the address and the credentials of the Redis server that is imported. */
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

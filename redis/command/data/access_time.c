#include "redis/command/data/access_time.h"

#include "redis/session/env.h"

struct key_access access_time_of(const struct clients *clients, struct bytes key,
                                 int64_t written_ms)
{
    struct keyspace *keyspace = clients_keyspace(clients);

    return keyspace != NULL ? keyspace_access(keyspace, *clients->io.now, key, written_ms)
                            : (struct key_access){.used_ms = written_ms};
}

struct key_access access_time_of_result(const struct clients *clients, struct bytes key,
                                        const struct op_result *result)
{
    int64_t used_ms =
        result->access.used_ms != 0 ? result->access.used_ms : (int64_t)(result->timestamp >> 16);

    return (struct key_access){access_time_of(clients, key, used_ms).used_ms,
                               result->access.frequency};
}

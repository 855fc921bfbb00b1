#include "redis/acl/channels.h"

#include "config/options.h"
#include "quorum/record/key.h"
#include "redis/acl/selector.h"
#include "redis/resp/spec.h"

#include <string.h>

/* The names are listed, because channels such as "+15550100" belong to applications. */
static bool is_sentinel_event(struct bytes channel)
{
    static const char EVENTS[] =
        "config-update-from convert-to-replica convert-to-slave dup-sentinel elected-leader "
        "fix-replica-config fix-slave-config monitor new-epoch odown promoted-replica "
        "promoted-slave reboot replica reset-master reset-primary role-change sdown "
        "selected-replica selected-slave sentinel set slave switch-master switch-primary tilt "
        "try-failover vote-for-leader";
    static const char *const FAMILIES[] = {"failover-", "replica-reconf-", "script-", "sentinel-",
                                           "slave-reconf-"};

    if (!bytes_starts_with(channel, bytes_of("+")) && !bytes_starts_with(channel, bytes_of("-"))) {
        return false;
    }
    struct bytes event = acl_skip(channel, 1);
    for (size_t i = 0; i < ARRAY_COUNT(FAMILIES); i++) {
        if (bytes_starts_with(event, bytes_of(FAMILIES[i]))) {
            return true;
        }
    }
    return command_has_word(EVENTS, event);
}

bool channels_is_reserved(const struct options *options, struct bytes channel)
{
    return bytes_equal(channel, BYTES_LITERAL("__redis__:invalidate")) ||
           bytes_starts_with(channel, bytes_of("__sentinel__:")) ||
           (options->sentinel_master_names[0] != '\0' && is_sentinel_event(channel));
}

bool channels_find_key(struct bytes channel, struct bytes message, struct bytes *key)
{
    if (bytes_starts_with(channel, bytes_of("__keyevent@"))) {
        *key = message;
        return true;
    }
    const uint8_t *colon = bytes_starts_with(channel, bytes_of("__keyspace@"))
                               ? memchr(channel.data, ':', channel.size)
                               : NULL;
    if (colon != NULL) {
        *key = acl_skip(channel, (size_t)(colon + 1 - channel.data));
    }
    return colon != NULL;
}

uint32_t channels_databases(struct bytes channel)
{
    struct bytes rest = acl_skip(channel, MIN(channel.size, strlen("__keyspace@")));
    const uint8_t *end = rest.size > 0 ? memchr(rest.data, '_', rest.size) : NULL;
    int64_t number;

    return end != NULL &&
                   bytes_to_i64((struct bytes){rest.data, (size_t)(end - rest.data)}, &number) &&
                   number >= 0 && number < QUORUM_DATABASES
               ? 1U << number
               : 0;
}

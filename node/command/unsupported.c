#include "node/command/unsupported.h"

#include "node/resp/redis_names.h"
#include "node/session/invocation.h"
#include "node/session/login.h"

#include <stdio.h>
#include <string.h>

/* Refusals of what is no command here: in Redis's words when Redis does not know it either, else
 * with the reason why it is missing. */

/* Why commands of Redis 7.0 are missing; each of them is in one row. */
static const struct {
    const char *why, *names;
} MISSING[] = {
    {"it needs one winner among concurrent writers, which is",
     " append bitfield getdel getset setbit setnx setrange "},
    {"changes of several keys at once are", " bitop copy move msetnx rename renamenx swapdb "},
    {"transactions are", " discard exec multi unwatch watch "},
    {"scripts are", " eval eval_ro evalsha evalsha_ro fcall fcall_ro function script "},
    {"lists are",
     " blmove blmpop blpop brpop brpoplpush lindex linsert llen lmove lmpop lpop lpos lpush lpushx "
     "lrange lrem lset ltrim rpop rpoplpush rpush rpushx "},
    {"hashes are",
     " hdel hexists hget hgetall hincrby hincrbyfloat hkeys hlen hmget hmset hrandfield hscan hset "
     "hsetnx hstrlen hvals "},
    {"sets are",
     " sadd scard sdiff sdiffstore sinter sintercard sinterstore sismember smembers smismember "
     "smove spop srandmember srem sscan sunion sunionstore "},
    {"sorted sets are",
     " bzmpop bzpopmax bzpopmin zadd zcard zcount zdiff zdiffstore zincrby zinter zintercard "
     "zinterstore zlexcount zmpop zmscore zpopmax zpopmin zrandmember zrange zrangebylex "
     "zrangebyscore zrangestore zrank zrem zremrangebylex zremrangebyrank zremrangebyscore "
     "zrevrange zrevrangebylex zrevrangebyscore zrevrank zscan zscore zunion zunionstore "},
    {"streams are",
     " xack xadd xautoclaim xclaim xdel xgroup xinfo xlen xpending xrange xread xreadgroup "
     "xrevrange xsetid xtrim "},
    {"geo commands are", " geoadd geodist geohash geopos georadius georadius_ro georadiusbymember "
                         "georadiusbymember_ro geosearch geosearchstore "},
    {"HyperLogLogs are", " pfadd pfcount pfdebug pfmerge pfselftest "},
    {"BITFIELD and its kin are", " bitfield_ro "},
    {"lists, sets and sorted sets, which it sorts, are", " sort sort_ro "},
};

/* These will not come: nothing is "yet" about them. */
static const char REPLICATION[] =
    " failover migrate psync replconf replicaof restore-asking slaveof sync ";

/* Write why a command of Redis, with these words before it, is none here. Its name, or "name|sub",
 * is in lower case. */
static void reply_missing(struct invocation *in, const char *what, struct bytes word,
                          const char *name)
{
    char spaced[64];

    snprintf(spaced, sizeof(spaced), " %.*s ", (int)strcspn(name, "|"), name);
    if (strstr(REPLICATION, spaced) != NULL) {
        reply_error_printf(&in->reply,
                           "ERR unknown %s '%.*s': no node is a replica of another, and there are "
                           "no RDB files; 'ringfort join' adds a node, SCAN and DUMP copy keys",
                           what, invocation_quoted_size(word, 128), (const char *)word.data);
        return;
    }
    const char *why = "it is"; /* The table lacks it; a test sees to that. */
    for (size_t i = 0; i < ARRAY_COUNT(MISSING); i++) {
        why = strstr(MISSING[i].names, spaced) != NULL ? MISSING[i].why : why;
    }
    reply_error_printf(
        &in->reply,
        "ERR unknown %s '%.*s': %s not in Ringfort %s yet, see docs/clients/redis-compatibility.md",
        what, invocation_quoted_size(word, 128), (const char *)word.data, why, RINGFORT_VERSION);
}

/* The name of a command or subcommand of Redis as its tables have it; NULL: it has none. */
static const char *redis_name(struct bytes name, struct bytes sub)
{
    if (memchr(name.data, '|', name.size) != NULL) {
        return NULL; /* "client|id" is how tables name it, not how it is called. */
    }
    for (unsigned i = 0; i < REDIS_COMMANDS_COUNT; i++) {
        if (command_is_named(REDIS_COMMANDS[i], name, sub)) {
            return REDIS_COMMANDS[i];
        }
    }
    return NULL;
}

void unsupported_command(struct invocation *in)
{
    struct bytes name = in->argv[0];
    const char *redis = redis_name(name, (struct bytes){NULL, 0});
    char text[512];

    if (redis != NULL && !login_is_authenticated(in->session)) {
        reply_error(&in->reply, "NOAUTH Authentication required.");
        return;
    }
    if (redis != NULL) {
        reply_missing(in, "command", name, redis);
        return;
    }
    size_t size = (size_t)snprintf(text, sizeof(text),
                                   "ERR unknown command '%.*s', with args beginning with: ",
                                   invocation_quoted_size(name, 128), (const char *)name.data);
    size_t args_size = 0;
    for (uint32_t i = 1; i < in->argc && args_size < 128; i++) {
        size_t room = sizeof(text) - size - args_size;
        args_size += (size_t)snprintf(text + size + args_size, room, "'%.*s' ",
                                      invocation_quoted_size(in->argv[i], 128 - args_size),
                                      (const char *)in->argv[i].data);
        ASSERT(size + args_size < sizeof(text));
    }
    reply_error(&in->reply, text);
}

void unsupported_subcommand(struct invocation *in, const struct command *container)
{
    struct bytes sub = in->argv[1];
    const char *redis = sub.size == 0 ? NULL : redis_name(in->argv[0], sub);

    if (redis != NULL) {
        reply_missing(in, "subcommand", sub, redis);
        return;
    }
    reply_error_printf(&in->reply, "ERR unknown subcommand '%.*s'. Try %s HELP.",
                       invocation_quoted_size(sub, 128), (const char *)sub.data,
                       invocation_container_name(in, container));
}

#include "redis/command/admin/memory.h"

#include "redis/session/invocation.h"
#include "redis/session/limits.h"

#include <string.h>

enum run run_memory_doctor(struct invocation *in)
{
    enum { MB = 1024 * 1024 };
    struct clients *clients = in->clients;
    struct quorum_stats quorum;
    uint64_t connections_bytes = 0;

    clients->io.quorum_stats(clients->io.context, &quorum);
    LIST_FOR (item, sessions_all(clients)) {
        connections_bytes += limits_session_memory(CONTAINER_OF(item, struct session, link));
    }
    const char *report = arena_printf(
        &clients->arena,
        "This node has allocated %.1f MB. The record cache holds %.1f MB "
        "(limited by cache-bytes) and client connections hold %.1f MB (limited, with running "
        "commands, by maxmemory-clients).\n"
        "Values are stored on disk, so the data set can be larger than memory. See INFO memory and "
        "MEMORY STATS for details.\n",
        (double)mem_used() / MB, (double)quorum.cache_bytes / MB, (double)connections_bytes / MB);
    reply_verbatim(&in->reply, bytes_of(report));
    return RUN_REPLIED;
}

enum run run_memory_purge(struct invocation *in)
{
    reply_ok(&in->reply);
    return RUN_REPLIED;
}

enum run run_memory_malloc_stats(struct invocation *in)
{
    reply_bulk_text(&in->reply,
                    "Ringfort does not collect allocator statistics. See MEMORY STATS.");
    return RUN_REPLIED;
}

static void put_integer(struct reply *reply, const char *name, uint64_t value)
{
    reply_bulk_text(reply, name);
    reply_integer(reply, (int64_t)value);
}

static void put_double(struct reply *reply, const char *name, double value)
{
    reply_bulk_text(reply, name);
    reply_double(reply, value);
}

static double ratio(uint64_t a, uint64_t b)
{
    return b == 0 ? 0 : (double)a / (double)b;
}

enum run run_memory_stats(struct invocation *in)
{
    struct clients *clients = in->clients;
    struct reply *reply = &in->reply;
    const struct shell_stats *shell = clients->io.shell_stats(clients->io.context);
    uint64_t used = mem_used();
    uint64_t peak = MAX(used, clients->stats.memory_peak);
    uint64_t resident = shell == NULL ? used : shell->resident_bytes;
    uint64_t normal = 0;
    struct quorum_stats quorum;

    clients->io.quorum_stats(clients->io.context, &quorum);
    LIST_FOR (item, sessions_all(clients)) {
        normal += limits_session_memory(CONTAINER_OF(item, struct session, link));
    }
    uint64_t dataset = MIN(quorum.cache_bytes, used);
    reply_map(reply, 27);
    put_integer(reply, "peak.allocated", peak);
    put_integer(reply, "total.allocated", used);
    put_integer(reply, "startup.allocated", 0);
    put_integer(reply, "replication.backlog", 0);
    put_integer(reply, "clients.slaves", 0);
    put_integer(reply, "clients.normal", normal);
    put_integer(reply, "cluster.links", 0);
    put_integer(reply, "aof.buffer", 0);
    put_integer(reply, "lua.caches", 0);
    put_integer(reply, "functions.caches", 0);
    put_integer(reply, "overhead.total", used - dataset);
    put_integer(reply, "keys.count", quorum.cache_entries);
    put_integer(reply, "keys.bytes-per-key",
                quorum.cache_entries == 0 ? 0 : quorum.cache_bytes / quorum.cache_entries);
    put_integer(reply, "dataset.bytes", dataset);
    put_double(reply, "dataset.percentage", 100 * ratio(dataset, used));
    put_double(reply, "peak.percentage", 100 * ratio(used, peak));
    put_integer(reply, "allocator.allocated", used);
    put_integer(reply, "allocator.active", used);
    put_integer(reply, "allocator.resident", resident);
    put_double(reply, "allocator-fragmentation.ratio", 1);
    put_integer(reply, "allocator-fragmentation.bytes", 0);
    put_double(reply, "allocator-rss.ratio", ratio(resident, used));
    put_integer(reply, "allocator-rss.bytes", resident > used ? resident - used : 0);
    put_double(reply, "rss-overhead.ratio", 1);
    put_integer(reply, "rss-overhead.bytes", 0);
    put_double(reply, "fragmentation", ratio(resident, used));
    put_integer(reply, "fragmentation.bytes", resident > used ? resident - used : 0);
    return RUN_REPLIED;
}

#include "node/command/table.h"

#include "node/command/admin/acl.h"
#include "node/command/admin/acl_log.h"
#include "node/command/admin/client.h"
#include "node/command/admin/cluster.h"
#include "node/command/admin/command.h"
#include "node/command/admin/config.h"
#include "node/command/admin/connection.h"
#include "node/command/admin/consistency.h"
#include "node/command/admin/debug.h"
#include "node/command/admin/help.h"
#include "node/command/admin/info.h"
#include "node/command/admin/latency.h"
#include "node/command/admin/members.h"
#include "node/command/admin/memory.h"
#include "node/command/admin/monitor.h"
#include "node/command/admin/scrub.h"
#include "node/command/admin/server.h"
#include "node/command/admin/slowlog.h"
#include "node/command/admin/snapshot.h"
#include "node/command/admin/syntax.h"
#include "node/command/admin/users.h"
#include "node/command/blocked.h"
#include "node/command/collection_read.h"
#include "node/command/data/causal.h"
#include "node/command/data/counter.h"
#include "node/command/data/dump.h"
#include "node/command/data/expire.h"
#include "node/command/data/flush.h"
#include "node/command/data/key_scan.h"
#include "node/command/data/keyspace.h"
#include "node/command/data/lcs.h"
#include "node/command/data/object.h"
#include "node/command/data/pubsub.h"
#include "node/command/data/read.h"
#include "node/command/data/string.h"
#include "node/command/multi.h"
#include "node/command/transact.h"
#include "node/script/eval.h"
#include "node/script/function.h"
#include "node/types/bitfield.h"
#include "node/types/bitmap.h"
#include "node/types/connection.h"
#include "node/types/expire.h"
#include "node/types/generic/dump.h"
#include "node/types/generic/object.h"
#include "node/types/hash.h"
#include "node/types/hyperloglog.h"
#include "node/types/keyspace.h"
#include "node/types/lcs.h"
#include "node/types/list.h"
#include "node/types/set.h"
#include "node/types/sort/sort.h"
#include "node/types/stream/entries.h"
#include "node/types/stream/pending.h"
#include "node/types/stream/read.h"
#include "node/types/stream/xgroup.h"
#include "node/types/stream/xinfo.h"
#include "node/types/string.h"
#include "node/types/zset/combine.h"
#include "node/types/zset/geo.h"
#include "node/types/zset/geo_search.h"
#include "node/types/zset/members.h"
#include "node/types/zset/pop.h"
#include "node/types/zset/range.h"
#include "quorum/snapshot/request.h"

/* Each table_*.h holds the rows of one group. The columns are the fields of struct command:
 *
 *     name, arity, traits, flags, ACL categories, first key, last key, key step, key flags, tips,
 *     since, group,
 *     summary,
 *     syntax, handler, variant, and for a command that transactions can run, its pure function,
 *     the flags of its further keys, and `.keys` if their positions depend on the arguments
 *
 * Clients route by arity, flags and key positions, so these match Redis 7.0.15. The summary says
 * what the command does in Ringfort. */

/* Short names for the traits column. */
enum {
    READ = COMMAND_READ | COMMAND_TUNABLE,
    ACCESS = READ | COMMAND_RESETS_IDLE,
    WRITE = COMMAND_WRITE | COMMAND_TUNABLE,
    DELETE = WRITE | COMMAND_DELETE,
    GET = ACCESS | COMMAND_SEES_VALUE | COMMAND_COALESCE_GET,
    SET = WRITE | COMMAND_SEES_VALUE | COMMAND_COALESCE_SET | COMMAND_LARGE_VALUE,
    INCR = WRITE | COMMAND_SEES_VALUE | COMMAND_COALESCE_INCR,
    INCR_FLOAT = WRITE | COMMAND_SEES_VALUE, /* A floating-point sum depends on the order. */
    BLOCKING = COMMAND_BLOCKING | COMMAND_EXCLUSIVE,
    CONTAINER = COMMAND_CONTAINER,
    EXCLUSIVE = COMMAND_EXCLUSIVE,
    EXPENSIVE = COMMAND_EXPENSIVE,
    NEEDS_PEERS = COMMAND_NEEDS_PEERS,
    NO_AUTH = COMMAND_NO_AUTH,
    SCRIPT = COMMAND_SCRIPT,
    SUBSCRIBER = COMMAND_SUBSCRIBER,
};

#pragma GCC diagnostic ignored "-Wmissing-field-initializers" /* The last columns are optional. */

static const struct command ROWS[] = {
#include "node/command/table_bitmap.h"
#include "node/command/table_cluster.h"
#include "node/command/table_connection.h"
#include "node/command/table_generic.h"
#include "node/command/table_geo.h"
#include "node/command/table_hash.h"
#include "node/command/table_hyperloglog.h"
#include "node/command/table_list.h"
#include "node/command/table_pubsub.h"
#include "node/command/table_ringfort.h"
#include "node/command/table_scripting.h"
#include "node/command/table_server.h"
#include "node/command/table_set.h"
#include "node/command/table_sorted_set.h"
#include "node/command/table_stream.h"
#include "node/command/table_string.h"
#include "node/command/table_transactions.h"
};

const struct command_table COMMAND_TABLE = {ROWS, ARRAY_COUNT(ROWS)};

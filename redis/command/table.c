#include "redis/command/table.h"

#include "keyspace/snapshot/request.h"
#include "keyspace/undo/kept_flush.h"
#include "redis/command/admin/acl.h"
#include "redis/command/admin/acl_log.h"
#include "redis/command/admin/bulk_load.h"
#include "redis/command/admin/client.h"
#include "redis/command/admin/client_tracking.h"
#include "redis/command/admin/cluster.h"
#include "redis/command/admin/command.h"
#include "redis/command/admin/compact.h"
#include "redis/command/admin/config.h"
#include "redis/command/admin/connection.h"
#include "redis/command/admin/consistency.h"
#include "redis/command/admin/debug.h"
#include "redis/command/admin/flush_summary.h"
#include "redis/command/admin/flushed.h"
#include "redis/command/admin/help.h"
#include "redis/command/admin/info.h"
#include "redis/command/admin/latency.h"
#include "redis/command/admin/members.h"
#include "redis/command/admin/memory.h"
#include "redis/command/admin/monitor.h"
#include "redis/command/admin/scrub.h"
#include "redis/command/admin/sentinel.h"
#include "redis/command/admin/server.h"
#include "redis/command/admin/slowlog.h"
#include "redis/command/admin/snapshot.h"
#include "redis/command/admin/sync.h"
#include "redis/command/admin/syntax.h"
#include "redis/command/admin/users.h"
#include "redis/command/blocked.h"
#include "redis/command/causal_read.h"
#include "redis/command/client_search.h"
#include "redis/command/convergent.h"
#include "redis/command/data/bulk_write.h"
#include "redis/command/data/causal.h"
#include "redis/command/data/changes.h"
#include "redis/command/data/channel_list.h"
#include "redis/command/data/flush.h"
#include "redis/command/data/key_scan.h"
#include "redis/command/data/largest_keys.h"
#include "redis/command/data/pubsub.h"
#include "redis/command/multi.h"
#include "redis/command/nested.h"
#include "redis/command/quorum_database/counter.h"
#include "redis/command/quorum_database/expire.h"
#include "redis/command/quorum_database/write_keys.h"
#include "redis/command/read.h"
#include "redis/command/read_keys.h"
#include "redis/command/string.h"
#include "redis/command/swapdb.h"
#include "redis/script/eval.h"
#include "redis/script/function.h"
#include "redis/types/connection.h"
#include "redis/types/expire.h"
#include "redis/types/generic/dump.h"
#include "redis/types/generic/keyspace.h"
#include "redis/types/generic/object.h"
#include "redis/types/hash/hash.h"
#include "redis/types/hash/hash_ttl.h"
#include "redis/types/list/list.h"
#include "redis/types/peek.h"
#include "redis/types/program.h"
#include "redis/types/set/set.h"
#include "redis/types/sort/sort.h"
#include "redis/types/stream/entries.h"
#include "redis/types/stream/pending.h"
#include "redis/types/stream/read.h"
#include "redis/types/stream/xgroup.h"
#include "redis/types/stream/xinfo.h"
#include "redis/types/string/bitfield.h"
#include "redis/types/string/bitmap.h"
#include "redis/types/string/hyperloglog.h"
#include "redis/types/string/lcs.h"
#include "redis/types/string/string.h"
#include "redis/types/zset/combine.h"
#include "redis/types/zset/geo.h"
#include "redis/types/zset/geo_search.h"
#include "redis/types/zset/members.h"
#include "redis/types/zset/pop.h"
#include "redis/types/zset/range.h"

/* Each table_*.h holds the rows of one group. The columns are the fields of struct command:
 *
 *     name, arity, traits, flags, ACL categories, first key, last key, key step, key flags, tips,
 *     since, group,
 *     summary,
 *     syntax, path, handler, variant, and for a command that transactions can run, its pure
 *     function and the flags of its further keys. The remaining columns are rare, and named.
 *
 * Clients route by arity, flags and key positions, so these match Redis 7.2. The summary says
 * what the command does in Ringfort. */

/* Short names for the traits column (struct command_traits). */
#define CONTAINER .form.container = true
#define WITH .form.with = true
#define TUNABLE .form.tunable = true
#define EXPENSIVE .form.expensive = true
#define DENYOOM .access.denyoom = true
#define PUBLISH .access.publishes = true
#define BY_NAME .convergent.by_name = true
#define SINGLE_WINNER .convergent.single_winner = true
#define FIELD_TTLS .convergent.field_ttls = true
#define EXCLUSIVE .admission.exclusive = true
#define NO_AUTH .admission.no_auth = true
#define SUBSCRIBER .admission.subscriber = true
#define NO_PAUSE .admission.no_pause = true
#define NEEDS_PEERS .admission.needs_peers = true
#define SERVING .admission.needs_service = true
#define MEMBERS .admission.changes_members = true
#define PASSWORD .admission.password = true
#define PASSWORD_OPTION .admission.password_option = true
#define SEES_VALUE .coalescing.sees_value = true
#define LOOKUP .reporting.lookup = true
#define NO_LOOKUP .reporting.no_lookup = true
#define RESTORE .reporting.restore = true
#define MONITOR_AFTER .reporting.monitor_after = true
#define NO_SLOWLOG .reporting.no_slowlog = true
#define NO_ACL_LOG .reporting.no_acl_log = true
#define SCRIPT .transaction.script = true
#define OTHER_DATABASE .transaction.other_database = true
#define KEY_PATTERNS .transaction.key_patterns = true
#define NEVER_JOINS .transaction.never_joins = true

#define NONE .form.container = false
#define UNTUNABLE_READ .access.reads = true
#define UNTUNABLE_WRITE .access.writes = true
#define READ UNTUNABLE_READ, TUNABLE
#define ACCESS READ, .reporting.resets_idle = true
#define TOUCH READ, .reporting.touches = true
#define WRITE UNTUNABLE_WRITE, TUNABLE
#define GROW WRITE, DENYOOM
#define GET ACCESS, SEES_VALUE, .coalescing.kind = COALESCE_GET
#define SET GROW, SEES_VALUE, .coalescing.kind = COALESCE_SET
#define INCR GROW, SEES_VALUE, .coalescing.kind = COALESCE_INCR
#define INCR_FLOAT GROW, SEES_VALUE /* A floating-point sum depends on the order. */

#pragma GCC diagnostic ignored "-Wmissing-field-initializers" /* The last columns are optional. */

static const struct command ROWS[] = {
#include "redis/command/table_bitmap.h"
#include "redis/command/table_cluster.h"
#include "redis/command/table_connection.h"
#include "redis/command/table_generic.h"
#include "redis/command/table_geo.h"
#include "redis/command/table_hash.h"
#include "redis/command/table_hyperloglog.h"
#include "redis/command/table_list.h"
#include "redis/command/table_pubsub.h"
#include "redis/command/table_ringfort.h"
#include "redis/command/table_scripting.h"
#include "redis/command/table_sentinel.h"
#include "redis/command/table_server.h"
#include "redis/command/table_set.h"
#include "redis/command/table_sorted_set.h"
#include "redis/command/table_stream.h"
#include "redis/command/table_string.h"
#include "redis/command/table_transactions.h"
};

const struct command_table COMMAND_TABLE = {ROWS, ARRAY_COUNT(ROWS)};

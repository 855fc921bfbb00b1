/* redis/rdb/stream.h - streams in the RDB format, with their consumer groups.
 *
 *     stream     count | nodes | length | last ID | (2) first ID | (2) greatest deleted ID
 *                | (2) entries added | count | groups | (4) producers
 *     node       string with the 16 bytes of the master ID | listpack
 *     listpack   live count | deleted count | count | master fields | 0 | entries
 *     entry      flags | ms and sequence, relative to the master ID
 *                | count, fields and values, or only values | number of the preceding items
 *     group      name | last ID | (2) entries read | count | pending entries | count | consumers
 *                | (5) count | 16 bytes of the ID of each pending entry that XNACK has released
 *     pending    16 bytes of ID | delivery time i64 | deliveries
 *     consumer   name | seen time i64 | (3) active time i64 | count | 16 bytes of each pending ID
 *     producers  two limits | count | (name | count | (idempotency token | ID)...)... | two totals
 *
 * (2) to (5) mark the additions of Redis 7.0, 7.2, 8.6 and 8.8. The decoder skips the producers,
 * and gives the released entries to a consumer with an empty name. The encoder writes format 2.
 * Pure. */
#pragma once

#include "redis/rdb/scalar.h"

enum { RDB_STREAM_NODE_ENTRIES = 100 };

struct rdb_stream_id {
    uint64_t ms, sequence;
};

struct rdb_stream_entry {
    struct rdb_stream_id id;
    const struct bytes *strings; /* Fields and values, alternating. */
    size_t fields_count;
};

struct rdb_stream_summary {
    uint64_t length;
    struct rdb_stream_id last_id;
    struct rdb_stream_id first_id;   /* The ID of the first entry; 0-0 if there is none. */
    struct rdb_stream_id deleted_id; /* The greatest ID that XDEL has removed. */
    uint64_t entries_added;
};

struct rdb_stream_group {
    struct bytes name;
    struct rdb_stream_id last_id;
    int64_t entries_read; /* -1 if it is unknown. */
    bool is_legacy;       /* The format lacks `entries_read`, so the reader may estimate it. */
};

struct rdb_stream_consumer {
    struct bytes name;
    int64_t seen_ms;   /* Unix ms. */
    int64_t active_ms; /* Unix ms, or -1 for never. Before format 3, this is the seen time. */
};

/* An entry that was delivered and has not been acknowledged. */
struct rdb_stream_pending {
    struct rdb_stream_id id;
    int64_t delivered_ms; /* Unix ms. */
    uint64_t deliveries;
};

/* Receives a stream: its entries in ascending order, the summary, and then each group, followed by
 * each of its consumers with that consumer's pending entries. Arguments are valid during the call.
 * A function that returns false reports a duplicate name, which is RDB_MALFORMED. Any function but
 * `entry` may be NULL. If `summary` is, decoding ends after the entries. */
struct rdb_stream_sink {
    void (*entry)(void *context, const struct rdb_stream_entry *entry);
    void (*summary)(void *context, const struct rdb_stream_summary *summary);
    bool (*group)(void *context, const struct rdb_stream_group *group);
    bool (*consumer)(void *context, const struct rdb_stream_consumer *consumer);
    void (*pending)(void *context, const struct rdb_stream_pending *pending);
};

/* Decode a stream of `format` 1 to 5. It is RDB_MALFORMED if a count is wrong, an ID is out of
 * order, or a pending entry has not exactly one consumer. The memory needed is proportional to the
 * largest node and to the pending entries. */
void rdb_stream_read(struct rdb_input *input, unsigned format, const struct rdb_stream_sink *sink,
                     void *context);

/* ---- Encoding: the caller appends the parts in the order above, and the counts of groups, pending
 * entries and consumers with rdb_put_length. ---- */

/* Append the number of nodes of a stream with `length` entries. */
void rdb_stream_put_nodes_count(struct buf *out, uint64_t length);
/* Append a node. Each node but the last one has RDB_STREAM_NODE_ENTRIES entries. They must have
 * less than 4 GB. */
void rdb_stream_put_node(struct buf *out, const struct rdb_stream_entry *entries, size_t count);
/* Append the fields from the length to the number of entries added. */
void rdb_stream_put_summary(struct buf *out, const struct rdb_stream_summary *summary);
/* Append a group up to the count of its pending entries. */
void rdb_stream_put_group(struct buf *out, const struct rdb_stream_group *group);
/* Append a pending entry of a group. */
void rdb_stream_put_pending(struct buf *out, const struct rdb_stream_pending *pending);
/* Append a consumer up to the count of its pending IDs. */
void rdb_stream_put_consumer(struct buf *out, const struct rdb_stream_consumer *consumer);
/* Append a pending ID of a consumer. */
void rdb_stream_put_id(struct buf *out, struct rdb_stream_id id);

/* redis/types/stream/group.h - the consumer groups of a stream, with their consumers and their
 * pending entries.
 *
 * A pending entry has been delivered to a consumer and is not acknowledged yet. It is indexed by
 * group and by consumer. With G for STREAM_TAG_GROUP_CONTENTS and the group's number:
 *
 *     key                            value
 *     STREAM_TAG_GROUP | group name  number | last delivered ID | entries read + 1 | [indexed ID]
 *     G | 0 | consumer name          seen time | active time + 1
 *     G | 1 | ID                     delivery time | delivery count | consumer name
 *     G | 2 | escaped consumer | ID  empty
 *     G | 3 | delivery time u64 | ID empty
 *
 * Only XREADGROUP with CLAIM needs the index by time, so a group has none until that is first used.
 * The index is then built in steps, up to the group's indexed ID.
 *
 * Other integers are varints, and times are in Unix ms. The escaped name has 0xff after each zero
 * byte and ends with two zero bytes, so it sorts like the name and is no prefix of another. No
 * counts are stored, because each is the difference of two ranks.
 *
 * Each function costs O(log n). Changes take effect with stream_save. Names that the functions
 * return are valid until the command ends. Pure. */
#pragma once

#include "redis/types/stream/stream.h"

enum { ENTRIES_READ_UNKNOWN = -1, CONSUMER_NEVER_ACTIVE = -1 };

/* A copy of a stored group. After changing `last_id` or `entries_read`, call group_put. */
struct group {
    struct stream *stream;
    struct bytes name;
    uint64_t number;          /* Unique within the stream. */
    struct stream_id last_id; /* The last delivered ID. */
    /* The value that the stream's entries_added had at `last_id`, or ENTRIES_READ_UNKNOWN. */
    int64_t entries_read;
    /* The index by time covers the pending entries up to this ID; 0-0 if there is no index. */
    struct stream_id indexed_id;
};

struct group_consumer {
    struct bytes name;
    int64_t seen_ms; /* The time at which the consumer last tried to read or claim. */
    int64_t
        active_ms; /* The time at which it last got a pending entry, or CONSUMER_NEVER_ACTIVE. */
};

struct group_pending {
    struct stream_id id;
    struct bytes consumer;
    int64_t delivered_ms;
    uint64_t deliveries_count;
};

/* A position among pending entries. It stays valid while the stream changes. */
struct group_cursor {
    const struct group *group;
    const struct bytes *consumer; /* NULL: all consumers. */
    struct stream_id next_id;
    bool is_done;
};

/* ---- Groups ---- */

/* Return true if the group `name` exists, and then set `*group`. */
bool group_find(struct stream *stream, struct bytes name, struct group *group);
/* Find a group like group_find. If it does not exist, reply as XGROUP and XINFO do. */
MUST_CHECK bool group_require(struct stream *stream, struct bytes name, struct group *group);
/* Reply that the stream or its group `name` does not exist, with `suffix` ending the error. */
void group_reply_missing(struct stream *stream, struct bytes name, const char *suffix);
/* Return the group at `index` in the order of names. `index` must be below groups_count. */
struct group group_at(struct stream *stream, uint64_t index);
/* Add a group, of which the caller has set all fields but `number`. Return false if the name is
 * in use. */
MUST_CHECK bool group_create(struct group *group);
/* Store the position of an existing group. */
void group_put(const struct group *group);
/* Remove a group with its consumers and pending entries. */
void group_destroy(const struct group *group);
/* Move the group's position to `id`, the next entry after it. The caller then calls group_put. */
void group_advance(struct group *group, struct stream_id id);
/* Set `*lag` to the number of entries that the group has yet to read. Return false if deletions or
 * XGROUP SETID have made it unknown, as in Redis. */
bool group_lag(const struct group *group, int64_t *lag);

/* ---- Consumers ---- */

/* Return the number of consumers. */
uint64_t group_consumers_count(const struct group *group);
/* Return the consumer at `index` in the order of names, which must be below their number. */
struct group_consumer group_consumer_at(const struct group *group, uint64_t index);
/* Return true if the consumer `name` exists, and then set `*consumer`. */
bool group_consumer_find(const struct group *group, struct bytes name,
                         struct group_consumer *consumer);
/* Add or replace a consumer. Return true if it is new. */
bool group_consumer_put(const struct group *group, const struct group_consumer *consumer);
/* Mark the consumer `name` as seen now, and with `is_active` also as active. If it is new, publish
 * "xgroup-createconsumer". */
void group_consumer_touch(const struct group *group, struct bytes name, bool is_active);
/* Note an attempt of the consumer `name` that has found nothing, and return true if the stream has
 * changed. An existing consumer is marked as seen at most once per second, because each mark is a
 * replicated write. */
bool group_consumer_poll(const struct group *group, struct bytes name);
/* Remove a consumer and its pending entries, at O(log n) for each. Return their number. */
uint64_t group_consumer_remove(const struct group *group, struct bytes name);
/* Set `*name` to the first consumer that has pending entries and whose name is greater than
 * `*after`. `after` may be NULL, or equal to `name`. Return false if there is none. */
bool group_consumer_next_with_pending(const struct group *group, const struct bytes *after,
                                      struct bytes *name);

/* ---- Pending entries ---- */

/* Return the number of pending entries of `*consumer`, or of the group if `consumer` is NULL. */
uint64_t group_pending_count(const struct group *group, const struct bytes *consumer);
/* Return the group's pending entry at `index` in the order of IDs, which must exist. */
struct group_pending group_pending_at(const struct group *group, uint64_t index);
/* Return true if `id` is pending, and then set `*pending`. */
bool group_pending_find(const struct group *group, struct stream_id id,
                        struct group_pending *pending);
/* Add a pending entry, or replace the one with its ID. Return true if it is new. The caller
 * ensures that the consumer exists. */
bool group_pending_put(const struct group *group, const struct group_pending *pending);
/* Remove a pending entry that one of these functions has returned. */
void group_pending_remove(const struct group *group, const struct group_pending *pending);
/* Remove the pending entries with IDs from `first` to `last` from all groups of the stream. Return
 * true if there were any. */
bool groups_remove_pending(struct stream *stream, struct stream_id first, struct stream_id last);
/* Return true if every group of the stream has read `id`. */
bool groups_have_read(struct stream *stream, struct stream_id id);
/* Return true if `id` is pending in any group of the stream. */
bool groups_have_pending(struct stream *stream, struct stream_id id);
/* Return a cursor over the pending entries from ID `start` on: those of `*consumer`, or all if
 * `consumer` is NULL. The cursor borrows both pointers. */
struct group_cursor group_pending_from(const struct group *group, const struct bytes *consumer,
                                       struct stream_id start);
/* Set `*pending` to the next pending entry. Return false at the end. */
bool group_pending_next(struct group_cursor *cursor, struct group_pending *pending);

/* ---- Pending entries by delivery time ---- */

/* Add at most `count_max` further pending entries to the index, at O(log n) for each, and store the
 * group. Return false, changing nothing, if the index is complete already. */
bool group_index_extend(struct group *group, uint64_t count_max);
/* Return true if the index has more than `position` entries, and then set `*pending` to the one at
 * that position in the order of delivery times and IDs. */
bool group_index_at(const struct group *group, uint64_t position, struct group_pending *pending);
/* Remove a pending entry from the index only, until group_pending_put stores it again. */
void group_index_remove(const struct group *group, const struct group_pending *pending);

/* Return the ms since `time_ms`, or 0 if a node with a faster clock has recorded that time. */
int64_t group_idle_ms(const struct group *group, int64_t time_ms);

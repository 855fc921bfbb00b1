/* redis/types/stream/stream.h - a stream in a collection: its header and its entries.
 *
 * One collection holds everything that belongs to a stream. The first byte of an element's key
 * tells what the element is:
 *
 *     key                              value
 *     STREAM_TAG_GROUP | ...           a consumer group (group.h)
 *     STREAM_TAG_GROUP_CONTENTS | ...  its consumers and pending entries (group.h)
 *     STREAM_TAG_ENTRY | ID            count | count * (size | field or value)
 *
 *     header   last ID | first ID | greatest deleted ID | length | entries added | node offset |
 *              groups | groups created
 *
 * Integers are varints. The entries are the last elements of the collection, so the index of an
 * entry follows from its rank. The header keeps a stream without entries alive.
 *
 * To read a whole stream, call stream_of, stream_iterate and the functions of group.h. To build
 * one, call stream_of on a new collection, then stream_append, stream_set_history, the functions of
 * group.h and stream_save.
 *
 * All memory comes from data_arena. Stored bytes that cannot be decoded end the transaction with
 * an error. Pure. */
#pragma once

#include "redis/types/collection.h"
#include "redis/types/peek.h"
#include "redis/types/stream/id.h"

enum stream_tag { STREAM_TAG_GROUP, STREAM_TAG_GROUP_CONTENTS, STREAM_TAG_ENTRY };

/* An open stream. Callers read the fields, and change them only through functions. */
struct stream {
    struct data_call *call;
    struct collection *collection;
    struct stream_id last_id;        /* New entries must have greater IDs. */
    struct stream_id first_id;       /* The ID of the first entry; 0-0 without entries. */
    struct stream_id max_deleted_id; /* The greatest ID that XDEL has removed, or 0-0. */
    uint64_t length;                 /* The number of entries. */
    uint64_t entries_added;          /* Includes the entries that have been removed since. */
    uint64_t node_offset;            /* The entries removed from the first node; see below. */
    uint64_t groups_count;           /* Maintained by group.c. */
    uint64_t groups_created;         /* Maintained by group.c, which numbers the groups with it. */
};

struct stream_entry {
    struct stream_id id;
    const struct bytes *strings; /* Fields and values, alternating. */
    uint32_t strings_count;      /* Even and not 0. */
};

/* A range of entries. The stream must not change while an iterator is in use. */
struct stream_iterator {
    struct stream *stream;
    struct collection_iterator elements;
};

/* What XTRIM and XADD are asked to remove. */
struct stream_trim {
    enum { STREAM_TRIM_NONE, STREAM_TRIM_MAXLEN, STREAM_TRIM_MINID } strategy;
    uint64_t length_max;
    struct stream_id min_id;
    bool is_approximate;
    uint64_t limit; /* If approximate: the most entries to remove; 0: no limit. */
};

/* ---- The stream as a whole ---- */

/* Open key `name` like collection_open. A missing key gives an empty stream. If the key has another
 * type, reply with WRONGTYPE and return NULL. */
struct stream *stream_open(struct data_call *call, struct bytes name, unsigned access);
/* Open a key like stream_open. If it does not exist, reply with an error and return NULL. */
struct stream *stream_open_existing(struct data_call *call, struct bytes name, unsigned access);
/* Return the stream in `collection`, which must have the type VALUE_STREAM. */
struct stream *stream_of(struct data_call *call, struct collection *collection);
/* Return the name of the stream's key. */
struct bytes stream_name(const struct stream *stream);
/* Return true if the stream's key exists. */
bool stream_exists(const struct stream *stream);
/* Write the stream, creating its key if necessary. Then publish `event` unless it is NULL. */
void stream_save(struct stream *stream, const char *event);
/* Publish a keyspace event of the stream class. */
void stream_notify(struct stream *stream, const char *event);
/* Set the fields that describe the stream's past. Return false, changing nothing, if `last_id` is
 * below the last entry, or if `entries_added` is below the length or above INT64_MAX. */
MUST_CHECK bool stream_set_history(struct stream *stream, struct stream_id last_id,
                                   uint64_t entries_added, struct stream_id max_deleted_id);
/* Return an empty buffer for at most `size` bytes in data_temporary_arena. It must not be
 * released. */
struct buf stream_buffer(const struct stream *stream, size_t size);

/* ---- Entries. An index counts entries from 0. ---- */

/* Append a copy of `entry`. Return false, changing nothing, if its ID is not above last_id, or if
 * it does not consist of one or more pairs. */
MUST_CHECK bool stream_append(struct stream *stream, const struct stream_entry *entry);
/* Remove an entry as XDEL does. Return true if it existed. */
bool stream_delete(struct stream *stream, struct stream_id id);
/* Remove `count` existing entries from index `first` on, as trimming does. `count` is not 0. */
void stream_remove(struct stream *stream, uint64_t first, uint64_t count);
/* Return the number of oldest entries that `trim` asks to remove.
 *
 * Redis stores entries in nodes of at most stream-node-max-entries and stream-node-max-bytes, and
 * approximate trimming removes only whole nodes. The stream has no such nodes, but counts its
 * entries as if it had, and as if all had the average size. A capped stream therefore rewrites its
 * oldest page once per node, and not once per entry. */
uint64_t stream_trim_count(struct stream *stream, const struct stream_trim *trim);
/* Return the number of nodes that the entries would occupy in Redis. */
uint64_t stream_nodes_count(const struct stream *stream);

/* Return true if an entry has `id`, and then set `*entry`. */
bool stream_get(struct stream *stream, struct stream_id id, struct stream_entry *entry);
/* Return the ID of the entry at `index`, which must be below the length. */
struct stream_id stream_id_at(struct stream *stream, uint64_t index);
/* Return the number of entries with an ID below `id`. */
uint64_t stream_count_before(struct stream *stream, struct stream_id id);
/* Return the number of entries with an ID of at most `id`. */
uint64_t stream_count_through(struct stream *stream, struct stream_id id);
/* Iterate over `count` existing entries from index `first` on, from the last if `backward`. */
struct stream_iterator stream_iterate(struct stream *stream, uint64_t first, uint64_t count,
                                      bool backward);
/* Set `*entry` to the next entry. Return false at the end. */
bool stream_next(struct stream_iterator *iterator, struct stream_entry *entry);

/* Append two elements to the reply: the ID of an entry, and an array of its fields and values. */
void stream_reply_contents(struct reply *reply, const struct stream_entry *entry);
/* Append an entry to the reply: an array of its ID and of its fields and values. */
void stream_reply_entry(struct reply *reply, const struct stream_entry *entry);
/* Append an array of the entries that stream_iterate gives to the command's reply. */
void stream_reply_entries(struct stream *stream, uint64_t first, uint64_t count, bool backward);
/* Append the entries that RF.PEEK asks for. Each has its ID, its first fields and values, and the
 * number of further fields and values if there are any. */
void stream_peek(struct stream *stream, struct peek *peek);

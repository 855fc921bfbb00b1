/* redis/types/stream/id.h - the ID of a stream entry: a time in Unix ms and a sequence number.
 *
 * The text form is "ms-sequence". Pure. */
#pragma once

#include "base/arena.h"
#include "redis/resp/reply.h"

#define ERROR_STREAM_ID "ERR Invalid stream ID specified as stream command argument"

struct stream_id {
    uint64_t ms, sequence;
};

#define STREAM_ID_MIN ((struct stream_id){0, 0})
#define STREAM_ID_MAX ((struct stream_id){UINT64_MAX, UINT64_MAX})

enum {
    STREAM_ID_SIZE = 16,      /* The bytes of stream_id_put. */
    STREAM_ID_TEXT_SIZE = 41, /* The longest text form. */
};

/* Return -1, 0 or 1 if `a` is less than, equal to or greater than `b`. */
int stream_id_compare(struct stream_id a, struct stream_id b);
/* Return true for 0-0, which no entry has. */
bool stream_id_is_zero(struct stream_id id);
/* Replace `*id` by its successor. Return false, changing nothing, if it is STREAM_ID_MAX. */
bool stream_id_increment(struct stream_id *id);

/* Parse "ms-sequence", or "ms" for sequence number 0. Return false if `text` is neither. */
MUST_CHECK bool stream_id_from_text(struct bytes text, struct stream_id *id);
/* Parse an ID like stream_id_from_text. If that fails, reply with Redis's error. */
MUST_CHECK bool stream_id_parse(struct reply *reply, struct bytes text, struct stream_id *id);
/* Parse an ID like stream_id_parse, and accept "-" and "+" for the least and the greatest ID. */
MUST_CHECK bool stream_id_parse_position(struct reply *reply, struct bytes text,
                                         struct stream_id *id);
/* Parse the start of a range into the first ID that it includes. The text is a position, or "(" and
 * an ID to exclude that ID. On failure, reply with Redis's error and return false. */
MUST_CHECK bool stream_id_parse_start(struct reply *reply, struct bytes text, struct stream_id *id);
/* Parse the end of a range like stream_id_parse_start. "ms" alone includes all sequence numbers. */
MUST_CHECK bool stream_id_parse_end(struct reply *reply, struct bytes text, struct stream_id *id);

/* Write the text form to `text`, without a NUL, and return it. */
struct bytes stream_id_format(struct stream_id id, uint8_t text[STREAM_ID_TEXT_SIZE]);
/* Append the text form as a bulk string. */
void stream_id_reply(struct reply *reply, struct stream_id id);

/* Append both numbers in big-endian order, so that the bytes sort like the IDs. */
void stream_id_put(struct buf *out, struct stream_id id);
/* Read what stream_id_put wrote. `in->failed` is set if the input is too short. */
struct stream_id stream_id_read(struct reader *in);

/* A list of IDs in an arena. A zeroed list is empty. */
struct stream_id_list {
    struct stream_id *ids;
    size_t count, capacity;
};

/* Append `id`, with memory from `arena`. */
void stream_id_list_append(struct stream_id_list *list, struct arena *arena, struct stream_id id);

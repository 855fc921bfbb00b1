#include "redis/types/stream/id.h"

enum { ARGUMENT_SIZE_MAX = 127 }; /* Redis's limit, which only leading zeros can reach. */

int stream_id_compare(struct stream_id a, struct stream_id b)
{
    if (a.ms != b.ms) {
        return a.ms < b.ms ? -1 : 1;
    }
    return (a.sequence > b.sequence) - (a.sequence < b.sequence);
}

bool stream_id_is_zero(struct stream_id id)
{
    return id.ms == 0 && id.sequence == 0;
}

bool stream_id_increment(struct stream_id *id)
{
    if (stream_id_compare(*id, STREAM_ID_MAX) == 0) {
        return false;
    }
    id->ms += id->sequence == UINT64_MAX;
    id->sequence++;
    return true;
}

static bool decrement(struct stream_id *id)
{
    if (stream_id_is_zero(*id)) {
        return false;
    }
    id->ms -= id->sequence == 0;
    id->sequence--;
    return true;
}

/* ---- Parsing ---- */

/* Unlike other integers in Redis, the parts of an ID may have leading white space, a plus sign and
 * leading zeros. */
static bool parse_number(const uint8_t *at, const uint8_t *end, uint64_t *out)
{
    uint64_t number = 0;

    while (at < end && (*at == ' ' || (*at >= '\t' && *at <= '\r'))) {
        at++;
    }
    at += at < end && *at == '+';
    if (at == end) {
        return false;
    }
    for (; at < end; at++) {
        if (*at < '0' || *at > '9' || __builtin_mul_overflow(number, 10, &number) ||
            __builtin_add_overflow(number, *at - '0', &number)) {
            return false;
        }
    }
    *out = number;
    return true;
}

static bool parse_parts(struct bytes text, uint64_t default_sequence, struct stream_id *out)
{
    struct stream_id id = {.sequence = default_sequence};

    if (text.size == 0 || text.size > ARGUMENT_SIZE_MAX) {
        return false;
    }
    const uint8_t *nul = memchr(text.data, '\0', text.size); /* Redis ignores what follows. */
    const uint8_t *end = nul != NULL ? nul : text.data + text.size;
    const uint8_t *dash = memchr(text.data, '-', (size_t)(end - text.data));
    if (!parse_number(text.data, dash != NULL ? dash : end, &id.ms) ||
        (dash != NULL && !parse_number(dash + 1, end, &id.sequence))) {
        return false;
    }
    *out = id;
    return true;
}

static bool parse_or_reply(struct reply *reply, struct bytes text, uint64_t default_sequence,
                           struct stream_id *id)
{
    if (!parse_parts(text, default_sequence, id)) {
        reply_error(reply, ERROR_STREAM_ID);
        return false;
    }
    return true;
}

static bool parse_extreme(struct bytes text, struct stream_id *id)
{
    bool is_least = bytes_match_option(text, "-");

    if (!is_least && !bytes_match_option(text, "+")) {
        return false;
    }
    *id = is_least ? STREAM_ID_MIN : STREAM_ID_MAX;
    return true;
}

bool stream_id_from_text(struct bytes text, struct stream_id *id)
{
    return parse_parts(text, 0, id);
}

bool stream_id_parse(struct reply *reply, struct bytes text, struct stream_id *id)
{
    return parse_or_reply(reply, text, 0, id);
}

bool stream_id_parse_position(struct reply *reply, struct bytes text, struct stream_id *id)
{
    return parse_extreme(text, id) || parse_or_reply(reply, text, 0, id);
}

static bool parse_bound(struct reply *reply, struct bytes text, bool is_end, struct stream_id *id)
{
    uint64_t default_sequence = is_end ? UINT64_MAX : 0;

    if (text.size < 2 || text.data[0] != '(') {
        return parse_extreme(text, id) || parse_or_reply(reply, text, default_sequence, id);
    }
    if (!parse_or_reply(reply, (struct bytes){text.data + 1, text.size - 1}, default_sequence,
                        id)) {
        return false;
    }
    if (!(is_end ? decrement(id) : stream_id_increment(id))) {
        reply_error_printf(reply, "ERR invalid %s ID for the interval", is_end ? "end" : "start");
        return false;
    }
    return true;
}

bool stream_id_parse_start(struct reply *reply, struct bytes text, struct stream_id *id)
{
    return parse_bound(reply, text, false /* is_end */, id);
}

bool stream_id_parse_end(struct reply *reply, struct bytes text, struct stream_id *id)
{
    return parse_bound(reply, text, true /* is_end */, id);
}

/* ---- Encoding ---- */

/* Write the digits of `number` so that they end before `end`, and return their start. */
static uint8_t *put_digits_before(uint8_t *end, uint64_t number)
{
    do {
        *--end = (uint8_t)('0' + number % 10);
        number /= 10;
    } while (number > 0);
    return end;
}

struct bytes stream_id_format(struct stream_id id, uint8_t text[STREAM_ID_TEXT_SIZE])
{
    uint8_t *end = text + STREAM_ID_TEXT_SIZE;
    uint8_t *at = put_digits_before(end, id.sequence);

    *--at = '-';
    at = put_digits_before(at, id.ms);
    return (struct bytes){at, (size_t)(end - at)};
}

void stream_id_reply(struct reply *reply, struct stream_id id)
{
    uint8_t text[STREAM_ID_TEXT_SIZE];

    reply_bulk(reply, stream_id_format(id, text));
}

void stream_id_put(struct buf *out, struct stream_id id)
{
    buf_put_be64(out, id.ms);
    buf_put_be64(out, id.sequence);
}

struct stream_id stream_id_read(struct reader *in)
{
    uint64_t ms = reader_be64(in);

    return (struct stream_id){ms, reader_be64(in)};
}

void stream_id_list_append(struct stream_id_list *list, struct arena *arena, struct stream_id id)
{
    if (list->count == list->capacity) {
        list->capacity = 2 * list->capacity + 16;
        struct stream_id *ids = ARENA_ARRAY(arena, struct stream_id, list->capacity);
        for (size_t i = 0; i < list->count; i++) {
            ids[i] = list->ids[i];
        }
        list->ids = ids;
    }
    list->ids[list->count++] = id;
}

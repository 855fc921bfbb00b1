/* cli/import/replication/sync.c - parses a Redis server's answer to PSYNC. */
#include "cli/import/replication/sync.h"

/* Remove `prefix` from the front of `*text`. Return false if it is not there. */
static bool take_prefix(struct bytes *text, const char *prefix)
{
    size_t size = strlen(prefix);

    if (text->size < size || memcmp(text->data, prefix, size) != 0) {
        return false;
    }
    *text = (struct bytes){text->data + size, text->size - size};
    return true;
}

static bool take_id(struct sync_parser *parser, struct bytes *text)
{
    if (!take_prefix(text, " ") || text->size < SYNC_ID_SIZE ||
        !bytes_is_alphanumeric((struct bytes){text->data, SYNC_ID_SIZE}, "")) {
        return false;
    }
    memcpy(parser->id, text->data, SYNC_ID_SIZE);
    return take_prefix(text, parser->id);
}

static bool parse_size(struct bytes text, uint64_t *size)
{
    int64_t number;

    if (!bytes_to_i64(text, &number) || number < 0) {
        return false;
    }
    *size = (uint64_t)number;
    return true;
}

static enum sync_state parse_answer(struct sync_parser *parser, struct bytes line)
{
    if (take_prefix(&line, "+CONTINUE")) {
        return line.size == 0 || take_id(parser, &line) ? SYNC_PARTIAL : SYNC_MALFORMED;
    }
    return take_prefix(&line, "+FULLRESYNC") && take_id(parser, &line) && take_prefix(&line, " ") &&
                   parse_size(line, &parser->offset)
               ? SYNC_HEADER
               : SYNC_MALFORMED;
}

static enum sync_state parse_header(struct sync_parser *parser, struct bytes line)
{
    if (take_prefix(&line, "$EOF:") && line.size == SYNC_ID_SIZE) {
        parser->is_diskless = true;
        memcpy(parser->mark, line.data, SYNC_ID_SIZE);
        return SYNC_SNAPSHOT;
    }
    return take_prefix(&line, "$") && parse_size(line, &parser->size) && parser->size > 0
               ? SYNC_SNAPSHOT
               : SYNC_MALFORMED;
}

static void add_to_line(struct sync_parser *parser, uint8_t byte)
{
    struct bytes line = {(const uint8_t *)parser->line, parser->line_size};

    if (byte == '\n' && line.size > 0) {
        parser->line_size = 0;
        parser->state = line.data[0] == '-'            ? SYNC_REFUSED
                        : parser->state == SYNC_ANSWER ? parse_answer(parser, line)
                                                       : parse_header(parser, line);
    } else if (byte != '\n' && byte != '\r' && line.size + 1 < SYNC_LINE_SIZE) {
        parser->line[parser->line_size++] = (char)byte;
        parser->line[parser->line_size] = '\0';
    }
}

static void add_to_snapshot(struct sync_parser *parser, struct bytes part)
{
    size_t fresh = MIN(part.size, (size_t)SYNC_ID_SIZE);

    memmove(parser->tail, parser->tail + fresh, SYNC_ID_SIZE - fresh);
    memcpy(parser->tail + SYNC_ID_SIZE - fresh, part.data + part.size - fresh, fresh);
    parser->received_size += part.size;
    if (!parser->is_diskless) {
        parser->state = parser->received_size == parser->size ? SYNC_FULL : SYNC_SNAPSHOT;
    } else if (parser->received_size >= SYNC_ID_SIZE &&
               memcmp(parser->tail, parser->mark, SYNC_ID_SIZE) == 0) {
        parser->size = parser->received_size - SYNC_ID_SIZE;
        parser->state = SYNC_FULL;
    }
}

struct bytes sync_parse(struct sync_parser *parser, struct bytes *input)
{
    struct reader in = reader_of(*input);
    struct bytes part = {0};

    while (parser->state <= SYNC_HEADER && reader_left(&in) > 0) {
        add_to_line(parser, reader_u8(&in));
    }
    if (parser->state == SYNC_SNAPSHOT && reader_left(&in) > 0) {
        uint64_t left = parser->is_diskless ? UINT64_MAX : parser->size - parser->received_size;
        part = reader_bytes(&in, MIN(left, reader_left(&in)));
        add_to_snapshot(parser, part);
    }
    *input = (struct bytes){in.at, reader_left(&in)};
    return part;
}

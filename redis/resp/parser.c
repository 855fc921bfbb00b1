#include "redis/resp/parser.h"

#include "base/hex.h"

#include <stdio.h>
#include <string.h>

enum { RESP_ARGS_KEEP = 1024 };

void resp_parser_init(struct resp_parser *parser)
{
    *parser = (struct resp_parser){.bulk_size = -1};
}

void resp_args_init(struct resp_args *args)
{
    *args = (struct resp_args){.items = NULL};
}

void resp_args_release(struct resp_args *args)
{
    mem_free(args->items);
    resp_args_init(args);
}

static void args_reserve(struct resp_args *args, uint32_t capacity)
{
    if (capacity > args->capacity) {
        args->capacity = capacity;
        args->items = mem_resize(args->items, sizeof(*args->items) * args->capacity);
    }
}

static void args_add(struct resp_args *args, struct bytes item)
{
    ASSERT(args->count < RESP_ARGS_MAX);
    if (args->count == args->capacity) {
        args_reserve(args, MAX(16U, args->capacity * 2));
    }
    args->items[args->count++] = item;
}

/* Empty the list, and shrink an array that a very large request has grown. */
static void args_clear(struct resp_args *args)
{
    args->count = 0;
    if (args->capacity > RESP_ARGS_KEEP) {
        args->capacity = RESP_ARGS_KEEP;
        args->items = mem_resize(args->items, sizeof(*args->items) * args->capacity);
    }
}

static enum resp_result fail(struct resp_args *args, const char *message)
{
    int size = snprintf(args->error, sizeof(args->error), "Protocol error: %s", message);

    ASSERT(size > 0);
    ASSERT((size_t)size < sizeof(args->error));
    return RESP_ERROR;
}

/* ---- Inline requests ---- */

static bool is_space(uint8_t byte)
{
    return byte == ' ' || (byte >= '\t' && byte <= '\r');
}

/* Redis skips \v and \f between arguments, but these two bytes do not end an argument. */
static bool ends_argument(uint8_t byte)
{
    return byte == ' ' || byte == '\t' || byte == '\r' || byte == '\n';
}

static uint8_t unescape(uint8_t byte)
{
    switch (byte) {
    case 'n':
        return '\n';
    case 'r':
        return '\r';
    case 't':
        return '\t';
    case 'b':
        return '\b';
    case 'a':
        return '\a';
    default:
        return byte;
    }
}

/* Copy the unescaped contents of a quoted string to `*to`. Return the number of bytes read,
 * including both quotes, or 0 if the closing quote is missing or is not followed by white space. */
static size_t unquote(struct bytes in, uint8_t **to)
{
    uint8_t quote = in.data[0];
    size_t at = 1;

    ASSERT(quote == '"' || quote == '\'');
    while (at < in.size && in.data[at] != quote) {
        const uint8_t *byte = in.data + at;
        size_t left = in.size - at;

        if (quote == '"' && left >= 4 && byte[0] == '\\' && byte[1] == 'x' &&
            hex_decode((struct bytes){byte + 2, 2}, *to)) {
            (*to)++;
            at += 4;
        } else if (quote == '"' && left >= 2 && byte[0] == '\\') {
            *(*to)++ = unescape(byte[1]);
            at += 2;
        } else if (quote == '\'' && left >= 2 && byte[0] == '\\' && byte[1] == '\'') {
            *(*to)++ = '\'';
            at += 2;
        } else {
            *(*to)++ = byte[0];
            at++;
        }
    }
    if (at >= in.size) {
        return 0;
    }
    at++;
    return at == in.size || is_space(in.data[at]) ? at : 0;
}

/* Split a line into arguments with Redis's quoting rules. Double quotes allow the escapes \n \r
 * \t \b \a \xHH, and single quotes allow only \'. Return false if a quote is unbalanced, or if a
 * closing quote is followed by anything but white space. The arguments are allocated in `arena`. */
static bool resp_split_line(struct bytes line, struct arena *arena, struct resp_args *args)
{
    /* Redis ignores the rest of the line after a NUL. */
    const uint8_t *nul = line.size == 0 ? NULL : memchr(line.data, 0, line.size);
    size_t size = nul == NULL ? line.size : (size_t)(nul - line.data);
    uint8_t *to = arena_alloc(arena, size + 1);
    size_t at = 0;

    args_clear(args);
    for (;;) {
        while (at < size && is_space(line.data[at])) {
            at++;
        }
        if (at == size) {
            return true;
        }
        const uint8_t *argument = to;
        bool quoted = false;
        while (at < size && !quoted && !ends_argument(line.data[at])) {
            uint8_t byte = line.data[at];
            if (byte == '"' || byte == '\'') {
                size_t taken = unquote((struct bytes){line.data + at, size - at}, &to);
                if (taken == 0) {
                    return false;
                }
                at += taken;
                quoted = true; /* A closing quote ends the word. */
            } else {
                *to++ = byte;
                at++;
            }
        }
        args_add(args, (struct bytes){argument, (size_t)(to - argument)});
    }
}

static enum resp_result parse_inline(struct resp_parser *parser, struct bytes in,
                                     struct arena *arena, struct resp_args *args, size_t *used)
{
    size_t size = MIN(in.size, (size_t)RESP_LINE_MAX + 2); /* The limit excludes CR LF. */
    const uint8_t *newline = NULL;

    if (parser->at < size) {
        newline = memchr(in.data + parser->at, '\n', size - parser->at);
    }
    parser->at = size;
    if (newline != NULL) {
        size = (size_t)(newline - in.data);
        *used = size + 1;
    }
    if (size > 0 && in.data[size - 1] == '\r') {
        size--;
    }
    if (size > RESP_LINE_MAX) {
        return fail(args, "too big inline request");
    }
    if (newline == NULL) {
        return RESP_MORE;
    }
    resp_parser_init(parser);
    if (!resp_split_line((struct bytes){in.data, size}, arena, args)) {
        return fail(args, "unbalanced quotes in request");
    }
    return RESP_REQUEST;
}

/* ---- Arrays of bulk strings ---- */

enum line_result { LINE_MORE, LINE_TOO_BIG, LINE_COMPLETE };

/* Find the line that starts at `at`. A line ends with CR and one more byte, which Redis does not
 * check. */
static enum line_result line_at(struct bytes in, size_t at, struct bytes *line)
{
    ASSERT(at <= in.size);
    size_t left = in.size - at;
    size_t look = MIN(left, (size_t)RESP_LINE_MAX + 1);
    const uint8_t *from = in.data + at;
    const uint8_t *end = look == 0 ? NULL : memchr(from, '\r', look);

    if (end == NULL) {
        return look > RESP_LINE_MAX ? LINE_TOO_BIG : LINE_MORE;
    }
    if ((size_t)(end - from) + 2 > left) {
        return LINE_MORE;
    }
    *line = (struct bytes){from, (size_t)(end - from)};
    return LINE_COMPLETE;
}

/* Parse a length, with a fast path for one digit. */
static bool length_of(struct bytes text, int64_t *out)
{
    if (text.size == 1 && text.data[0] >= '0' && text.data[0] <= '9') {
        *out = text.data[0] - '0';
        return true;
    }
    return bytes_to_i64(text, out);
}

/* Read `*3\r\n`. */
static enum resp_result parse_count(struct resp_parser *parser, const struct resp_limits *limits,
                                    struct bytes in, struct resp_args *args)
{
    struct bytes line;
    int64_t count = 0;

    switch (line_at(in, 0, &line)) {
    case LINE_MORE:
        return RESP_MORE;
    case LINE_TOO_BIG:
        return fail(args, "too big mbulk count string");
    case LINE_COMPLETE:
        break;
    }
    struct bytes digits = {line.data + 1, line.size - 1};
    if (!length_of(digits, &count) || count > RESP_ARGS_MAX) {
        return fail(args, "invalid multibulk length");
    }
    if (!limits->authenticated && count > RESP_UNAUTHENTICATED_ARGS_MAX) {
        return fail(args, "unauthenticated multibulk length");
    }
    parser->at = line.size + 2;
    parser->args_left = MAX(count, (int64_t)0);
    parser->args_count = 0; /* A skipped request has left its own. */
    return RESP_REQUEST;
}

/* Read `$5\r\n`. */
static enum resp_result parse_length(struct resp_parser *parser, const struct resp_limits *limits,
                                     struct bytes in, struct resp_args *args)
{
    struct bytes line;
    int64_t size = 0;

    switch (line_at(in, parser->at, &line)) {
    case LINE_MORE:
        return RESP_MORE;
    case LINE_TOO_BIG:
        return fail(args, "too big bulk count string");
    case LINE_COMPLETE:
        break;
    }
    if (line.size == 0 || line.data[0] != '$') {
        uint8_t got = line.size == 0 || line.data[0] == '\n' ? ' ' : line.data[0];
        char message[32];
        snprintf(message, sizeof(message), "expected '$', got '%c'", got);
        return fail(args, message);
    }
    struct bytes digits = {line.data + 1, line.size - 1};
    if (!length_of(digits, &size) || size < 0 || size > RESP_BULK_MAX) {
        return fail(args, "invalid bulk length");
    }
    if (!limits->authenticated && size > RESP_UNAUTHENTICATED_BULK_MAX) {
        return fail(args, "unauthenticated bulk length");
    }
    if ((uint64_t)size > limits->bulk_max) {
        return fail(args, "invalid bulk length");
    }
    parser->at += line.size + 2;
    parser->bulk_size = size;
    return RESP_REQUEST;
}

/* Continue scanning from the parser's position. `collect` requires a scan from the first byte,
 * so a request that arrived in several reads is left to collect_scanned. */
static enum resp_result scan_array(struct resp_parser *parser, const struct resp_limits *limits,
                                   struct bytes in, bool collect, struct resp_args *args)
{
    if (parser->at == 0) {
        enum resp_result result = parse_count(parser, limits, in, args);
        if (result != RESP_REQUEST) {
            return result;
        }
    }
    while (parser->args_left > 0) {
        if (parser->bulk_size < 0) {
            enum resp_result result = parse_length(parser, limits, in, args);
            if (result != RESP_REQUEST) {
                return result;
            }
        }
        size_t size = (size_t)parser->bulk_size;
        if ((uint64_t)parser->at + size + 2 > limits->request_max) {
            return fail(args, "request larger than max-request-bytes");
        }
        if (limits->args_max != 0 && parser->args_count >= limits->args_max) {
            return fail(args, "the arguments need more memory than maxmemory-clients");
        }
        if (in.size - parser->at < size + 2) {
            return RESP_MORE;
        }
        if (collect) {
            args_add(args, (struct bytes){in.data + parser->at, size});
        }
        parser->at += size + 2;
        parser->bulk_size = -1;
        parser->args_left--;
        parser->args_count++;
    }
    return RESP_REQUEST;
}

inline struct bytes resp_argument_after(struct bytes argument)
{
    const uint8_t *at = argument.data + argument.size + strlen("\r\n$");
    size_t size = 0;

    for (; *at != '\r'; at++) {
        size = 10 * size + (size_t)(*at - '0');
    }
    return (struct bytes){at + 2, size};
}

/* List the `count` arguments of a request that scan_array has accepted. A second scan of millions
 * of arguments would take several times as long, and all of that in one step of the loop. */
static void collect_scanned(struct bytes in, uint32_t count, struct resp_args *args)
{
    struct bytes previous = {memchr(in.data, '\r', in.size), 0}; /* The end of the count. */

    args_reserve(args, count);
    for (uint32_t i = 0; i < count; i++) {
        args->items[i] = previous = resp_argument_after(previous);
    }
    args->count = count;
}

static enum resp_result parse_array(struct resp_parser *parser, const struct resp_limits *limits,
                                    struct bytes in, struct resp_args *args, size_t *used)
{
    bool first_scan = parser->at == 0; /* No earlier call has scanned this request. */

    args_clear(args);
    enum resp_result result = scan_array(parser, limits, in, first_scan, args);
    if (result == RESP_REQUEST && !first_scan) {
        collect_scanned(in, (uint32_t)parser->args_count, args);
    }
    if (result == RESP_REQUEST) {
        ASSERT(parser->at <= in.size);
        *used = parser->at;
        resp_parser_init(parser);
    }
    return result;
}

enum resp_result resp_parse(struct resp_parser *parser, const struct resp_limits *limits,
                            struct bytes in, struct arena *arena, struct resp_args *args,
                            size_t *used)
{
    ASSERT(parser->at <= in.size);
    if (in.size == 0) {
        return RESP_MORE;
    }
    if (in.data[0] == '*') {
        return parse_array(parser, limits, in, args, used);
    }
    return parse_inline(parser, in, arena, args, used);
}

void resp_parser_repeat(struct resp_parser *parser, struct bytes request, uint32_t args_count)
{
    if (request.data[0] == '*' && args_count > RESP_ARGS_KEEP) {
        parser->at = request.size;
        parser->args_count = args_count;
    }
}

struct bytes resp_argument_at(struct bytes in, unsigned index)
{
    struct bytes line;
    int64_t size = 0;
    size_t at = line_at(in, 0, &line) == LINE_COMPLETE ? line.size + 2 : in.size;

    for (unsigned i = 0; line_at(in, at, &line) == LINE_COMPLETE && line.size > 0; i++) {
        at += line.size + 2;
        if (!length_of((struct bytes){line.data + 1, line.size - 1}, &size) || size < 0 ||
            (uint64_t)size + 2 > in.size - at) {
            break;
        }
        if (i == index) {
            return (struct bytes){in.data + at, (size_t)size};
        }
        at += (size_t)size + 2;
    }
    return (struct bytes){NULL, 0};
}

enum resp_result resp_skip(struct resp_parser *parser, const struct resp_limits *limits,
                           struct bytes in, struct resp_args *args, size_t *used)
{
    enum resp_result result = RESP_REQUEST;

    ASSERT(parser->args_left > 0);
    while (parser->args_left > 0) {
        if (parser->bulk_size < 0 &&
            (result = parse_length(parser, limits, in, args)) != RESP_REQUEST) {
            break;
        }
        size_t size = MIN((size_t)parser->bulk_size, in.size - parser->at);
        parser->at += size;
        parser->bulk_size -= (int64_t)size;
        if (in.size - parser->at < 2) {
            result = RESP_MORE;
            break;
        }
        parser->at += 2;
        parser->bulk_size = -1;
        parser->args_left--;
    }
    *used = parser->at;
    parser->at = 0;
    return result;
}

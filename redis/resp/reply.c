#include "redis/resp/reply.h"

#include <float.h>
#include <math.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { ERROR_TEXT_MAX = 1024, LONG_BULK_SIZE = 256 * 1024 };

/* Append a type byte, a decimal number and CR LF. This is a hot path, so it avoids printf. */
static void put_number_line(struct buf *buf, char type, uint64_t value, bool negative)
{
    uint8_t text[32];
    size_t at = sizeof(text);

    text[--at] = '\n';
    text[--at] = '\r';
    do {
        text[--at] = (uint8_t)('0' + value % 10);
        value /= 10;
    } while (value > 0);
    if (negative) {
        text[--at] = '-';
    }
    text[--at] = (uint8_t)type;
    buf_put(buf, text + at, sizeof(text) - at);
}

void reply_ok(struct reply *reply)
{
    buf_put(reply->buf, "+OK\r\n", 5);
}

void reply_simple(struct reply *reply, const char *text)
{
    ASSERT(strpbrk(text, "\r\n") == NULL);
    buf_put(reply->buf, "+", 1);
    buf_put(reply->buf, text, strlen(text));
    buf_put(reply->buf, "\r\n", 2);
}

static enum error_kind error_kind_of(const char *prefix)
{
    static const struct {
        const char *prefix;
        enum error_kind kind;
    } KINDS[] = {
        {"TRYAGAIN", ERROR_KIND_TRYAGAIN}, {"UNCERTAIN", ERROR_KIND_UNCERTAIN},
        {"BUSY", ERROR_KIND_BUSY},         {"MISCONF", ERROR_KIND_MISCONF},
        {"LOADING", ERROR_KIND_LOADING},   {"CLUSTERDOWN", ERROR_KIND_CLUSTERDOWN},
        {"MOVED", ERROR_KIND_REDIRECT},    {"ASK", ERROR_KIND_REDIRECT},
        {"NOAUTH", ERROR_KIND_AUTH},       {"WRONGPASS", ERROR_KIND_AUTH},
        {"NOPERM", ERROR_KIND_AUTH},
    };

    for (size_t i = 0; i < ARRAY_COUNT(KINDS); i++) {
        if (strcmp(KINDS[i].prefix, prefix) == 0) {
            return KINDS[i].kind;
        }
    }
    return ERROR_KIND_OTHER;
}

static void count_error(struct reply_errors *errors, struct bytes text)
{
    char prefix[REPLY_PREFIX_SIZE] = "";
    size_t size = 0;

    while (size < text.size && size + 1 < sizeof(prefix) && text.data[size] != ' ') {
        prefix[size] = (char)text.data[size];
        size++;
    }
    snprintf(errors->last, sizeof(errors->last), "%.*s",
             (int)MIN(text.size, sizeof(errors->last) - 1), (const char *)text.data);
    errors->total++;
    errors->by_kind[error_kind_of(prefix)]++;
    for (unsigned i = 0; i < errors->count; i++) {
        if (strcmp(errors->items[i].prefix, prefix) == 0) {
            errors->items[i].count++;
            return;
        }
    }
    if (errors->count < REPLY_ERRORS_MAX) {
        memcpy(errors->items[errors->count].prefix, prefix, sizeof(prefix));
        errors->items[errors->count++].count = 1;
    }
}

void reply_error_bytes(struct reply *reply, struct bytes text)
{
    while (text.size > 0 &&
           (text.data[text.size - 1] == '\r' || text.data[text.size - 1] == '\n')) {
        text.size--; /* Redis drops line breaks at the end of a quoted argument. */
    }
    buf_put(reply->buf, "-", 1);
    uint8_t *to = buf_reserve(reply->buf, text.size);
    for (size_t i = 0; i < text.size; i++) {
        to[i] = text.data[i] == '\r' || text.data[i] == '\n' ? ' ' : text.data[i];
    }
    buf_put(reply->buf, "\r\n", 2);
    if (reply->errors != NULL) {
        count_error(reply->errors, text);
    }
    if (reply->failed != NULL) {
        *reply->failed = true;
    }
}

void reply_error(struct reply *reply, const char *text)
{
    reply_error_bytes(reply, bytes_of(text));
}

void reply_error_printf(struct reply *reply, const char *format, ...)
{
    char text[ERROR_TEXT_MAX];
    va_list args;

    va_start(args, format);
    int size = vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    ASSERT(size > 0);
    reply_error_bytes(reply,
                      (struct bytes){(const uint8_t *)text, MIN((size_t)size, sizeof(text) - 1)});
}

void reply_error_with_argument(struct reply *reply, const char *before, struct bytes argument,
                               const char *after)
{
    enum { QUOTED_SIZE_MAX = 64 * 1024 };

    argument.size = MIN(argument.size, (size_t)QUOTED_SIZE_MAX);
    const uint8_t *zero = argument.size == 0 ? NULL : memchr(argument.data, '\0', argument.size);
    struct buf text;

    buf_init(&text, SIZE_MAX);
    buf_put_bytes(&text, bytes_of(before));
    buf_put_bytes(&text, zero == NULL
                             ? argument
                             : (struct bytes){argument.data, (size_t)(zero - argument.data)});
    buf_put_bytes(&text, bytes_of(after));
    reply_error_bytes(reply, buf_bytes(&text));
    buf_release(&text);
}

void reply_subcommand_syntax_error(struct reply *reply, const char *container,
                                   struct bytes subcommand)
{
    reply_error_printf(
        reply, "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try %s HELP.",
        (int)MIN(subcommand.size, (size_t)128), (const char *)subcommand.data, container);
}

void reply_integer(struct reply *reply, int64_t value)
{
    bool negative = value < 0;

    put_number_line(reply->buf, ':', negative ? 0 - (uint64_t)value : (uint64_t)value, negative);
}

void reply_bulk_begin(struct reply *reply, size_t size)
{
    put_number_line(reply->buf, '$', size, false);
}

void reply_bulk_end(struct reply *reply)
{
    buf_put(reply->buf, "\r\n", 2);
}

void reply_bulk(struct reply *reply, struct bytes value)
{
    reply_bulk_begin(reply, value.size);
    if (value.size > LONG_BULK_SIZE && reply->append != NULL) {
        reply->append(reply->context, reply->buf, value);
    } else {
        buf_put(reply->buf, value.data, value.size);
    }
    reply_bulk_end(reply);
}

void reply_wrap_bulk(struct reply *reply, size_t start)
{
    struct buf *out = reply->buf;
    size_t size = out->size - start;
    char head[32];
    size_t head_size = (size_t)snprintf(head, sizeof(head), "$%zu\r\n", size);

    ASSERT(start <= out->size);
    (void)buf_reserve(out, head_size);
    memmove(out->data + start + head_size, out->data + start, size);
    memcpy(out->data + start, head, head_size);
    buf_put_bytes(out, BYTES_LITERAL("\r\n"));
}

void reply_bulk_text(struct reply *reply, const char *text)
{
    reply_bulk(reply, bytes_of(text));
}

void reply_bulk_u64(struct reply *reply, uint64_t value)
{
    char text[24];

    snprintf(text, sizeof(text), "%llu", (unsigned long long)value);
    reply_bulk_text(reply, text);
}

void reply_null(struct reply *reply)
{
    if (reply->resp >= 3) {
        buf_put(reply->buf, "_\r\n", 3);
    } else {
        buf_put(reply->buf, "$-1\r\n", 5);
    }
}

void reply_null_array(struct reply *reply)
{
    buf_put_bytes(reply->buf, bytes_of(reply->resp == 3 ? "_\r\n" : "*-1\r\n"));
}

void reply_bool(struct reply *reply, bool value)
{
    if (reply->resp >= 3) {
        buf_put(reply->buf, value ? "#t\r\n" : "#f\r\n", 4);
    } else {
        reply_integer(reply, value ? 1 : 0);
    }
}

/* The number d.ddd * 10^exponent. */
struct decimal {
    char digits[DBL_DECIMAL_DIG + 1]; /* Without the point and without trailing zeros. */
    int count, exponent;
};

/* Return the shortest decimal that identifies a positive, finite double. */
static struct decimal decimal_of(double value)
{
    /* A normal double preserves any decimal of DBL_DIG digits, so a shorter one ends in zeros. */
    struct decimal decimal = {.count = isnormal(value) ? DBL_DIG - 1 : 0};
    char text[REPLY_DOUBLE_SIZE];

    do {
        snprintf(text, sizeof(text), "%#.*e", decimal.count++, value);
    } while (decimal.count < DBL_DECIMAL_DIG && strtod(text, NULL) != value);
    decimal.exponent = (int)strtol(text + decimal.count + 2, NULL, 10);
    text[1] = text[0];
    while (text[decimal.count] == '0') {
        decimal.count--;
    }
    memcpy(decimal.digits, text + 1, (size_t)decimal.count);
    return decimal;
}

/* Write a decimal with an exponent if its last digit is far from the point. */
static void format_decimal(struct decimal decimal, char *text, size_t size)
{
    static const char ZEROS[] = "0000000";
    const char *digits = decimal.digits;
    int whole = decimal.exponent + 1, fraction = decimal.count - whole; /* Numbers of digits. */

    if (fraction <= 0 && fraction >= -7) {
        snprintf(text, size, "%s%.*s", digits, -fraction, ZEROS);
    } else if (fraction < 0 || (fraction >= 7 && abs(decimal.exponent) >= 4)) {
        snprintf(text, size, "%c%s%se%+d", digits[0], decimal.count > 1 ? "." : "", digits + 1,
                 decimal.exponent);
    } else if (whole > 0) {
        snprintf(text, size, "%.*s.%s", whole, digits, digits + whole);
    } else {
        snprintf(text, size, "0.%.*s%s", -whole, ZEROS, digits);
    }
}

const char *reply_format_double(double value, char text[REPLY_DOUBLE_SIZE])
{
    if (value == 0 || !isfinite(value)) {
        snprintf(text, REPLY_DOUBLE_SIZE, "%g", isnan(value) ? fabs(value) : value);
    } else if (fabs(value) <= 0x1p62 && value == floor(value)) {
        snprintf(text, REPLY_DOUBLE_SIZE, "%lld", (long long)value);
    } else {
        text[0] = '-';
        format_decimal(decimal_of(fabs(value)), text + (value < 0), REPLY_DOUBLE_SIZE - 1);
    }
    return text;
}

void reply_double(struct reply *reply, double value)
{
    char text[REPLY_DOUBLE_SIZE];

    reply_double_text(reply, reply_format_double(value, text));
}

void reply_double_text(struct reply *reply, const char *text)
{
    if (reply->resp >= 3) {
        buf_printf(reply->buf, ",%s\r\n", text);
    } else {
        reply_bulk_text(reply, text);
    }
}

void reply_big_number(struct reply *reply, const char *digits)
{
    if (reply->resp >= 3) {
        buf_printf(reply->buf, "(%s\r\n", digits);
    } else {
        reply_bulk_text(reply, digits);
    }
}

void reply_verbatim(struct reply *reply, struct bytes text)
{
    if (reply->resp < 3) {
        reply_bulk(reply, text);
        return;
    }
    put_number_line(reply->buf, '=', text.size + 4, false);
    buf_put(reply->buf, "txt:", 4);
    buf_put(reply->buf, text.data, text.size);
    buf_put(reply->buf, "\r\n", 2);
}

void reply_array(struct reply *reply, size_t count)
{
    put_number_line(reply->buf, '*', count, false);
}

void reply_array_since(struct reply *reply, size_t start, size_t count)
{
    size_t end = reply->buf->size;

    reply_array(reply, count);
    reply_move_back(reply, end, start);
}

void reply_move_back(struct reply *reply, size_t from, size_t to)
{
    uint8_t *data = reply->buf->data, moved[128];
    size_t size = reply->buf->size - from;

    ASSERT(to <= from);
    ASSERT(size <= sizeof(moved));
    memcpy(moved, data + from, size);
    memmove(data + to + size, data + to, from - to);
    memcpy(data + to, moved, size);
}

void reply_map(struct reply *reply, size_t count)
{
    if (reply->resp >= 3) {
        put_number_line(reply->buf, '%', count, false);
    } else {
        put_number_line(reply->buf, '*', count * 2, false);
    }
}

void reply_set(struct reply *reply, size_t count)
{
    put_number_line(reply->buf, reply->resp >= 3 ? '~' : '*', count, false);
}

void reply_attribute(struct reply *reply, size_t count)
{
    ASSERT(reply->resp >= 3);
    put_number_line(reply->buf, '|', count, false);
}

void reply_push(struct reply *reply, size_t count)
{
    ASSERT(reply->resp >= 3);
    put_number_line(reply->buf, '>', count, false);
}

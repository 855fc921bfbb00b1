#include "redis/types/string/lcs.h"

#include "redis/types/string_value.h"

struct lcs_options {
    bool only_size, indexes, with_sizes; /* LEN, IDX, WITHMATCHLEN */
    int64_t match_min;
};

enum { LCS_CELLS_MAX = 16 * 1024 * 1024 };
enum { CELLS_PER_WORK = 32 }; /* For one unit of data_charge. */

/* Return the table of lengths, which the caller frees. Entry i * (b.size + 1) + j is the length of
 * the LCS of the first i bytes of `a` and the first j of `b`. LCS_CELLS_MAX keeps it within 16
 * bits. */
static uint16_t *lcs_table(struct bytes a, struct bytes b)
{
    size_t width = b.size + 1;
    uint16_t *lengths = mem_alloc((a.size + 1) * width * sizeof(*lengths));

    memset(lengths, 0, width * sizeof(*lengths));
    for (size_t i = 1; i <= a.size; i++) {
        uint16_t *row = lengths + i * width;
        const uint16_t *above = row - width;
        row[0] = 0;
        for (size_t j = 1; j <= b.size; j++) {
            row[j] = a.data[i - 1] == b.data[j - 1] ? (uint16_t)(above[j - 1] + 1)
                                                    : MAX(above[j], row[j - 1]);
        }
    }
    return lengths;
}

static void put_match(struct reply *reply, const struct lcs_options *options, size_t a, size_t b,
                      size_t size)
{
    bool with_size = options->with_sizes;

    reply_array(reply, with_size ? 3 : 2);
    reply_array(reply, 2);
    reply_integer(reply, (int64_t)a);
    reply_integer(reply, (int64_t)(a + size - 1));
    reply_array(reply, 2);
    reply_integer(reply, (int64_t)b);
    reply_integer(reply, (int64_t)(b + size - 1));
    if (with_size) {
        reply_integer(reply, (int64_t)size);
    }
}

/* Trace back through the table. Write the subsequence to `text`, and the matching ranges to
 * `matches`, last first. Return the number of ranges. */
static size_t lcs_backtrack(const struct lcs_options *options, struct bytes a, struct bytes b,
                            const uint16_t *lengths, uint8_t *text, struct reply *matches)
{
    size_t width = b.size + 1;
    size_t left = lengths[a.size * width + b.size];
    size_t i = a.size;
    size_t j = b.size;
    size_t count = 0;

    while (i > 0 && j > 0) {
        size_t run = 0;
        while (i > 0 && j > 0 && a.data[i - 1] == b.data[j - 1]) {
            text[--left] = a.data[i - 1];
            i--;
            j--;
            run++;
        }
        if (run > 0) {
            if ((int64_t)run >= options->match_min) {
                put_match(matches, options, i, j, run);
                count++;
            }
        } else if (lengths[(i - 1) * width + j] > lengths[i * width + j - 1]) {
            i--;
        } else {
            j--;
        }
    }
    ASSERT(left == 0);
    return count;
}

static void reply_lcs(const struct lcs_options *options, struct reply *reply, struct bytes a,
                      struct bytes b)
{
    uint16_t *lengths = lcs_table(a, b);
    size_t size = lengths[a.size * (b.size + 1) + b.size];

    if (options->only_size) {
        reply_integer(reply, (int64_t)size);
        mem_free(lengths);
        return;
    }
    struct buf runs;
    struct reply matches = {.buf = &runs, .resp = reply->resp};
    uint8_t *text = mem_alloc(size + 1);
    buf_init(&runs, (size_t)1 << 32);
    size_t count = lcs_backtrack(options, a, b, lengths, text, &matches);
    if (options->indexes) {
        reply_map(reply, 2);
        reply_bulk_text(reply, "matches");
        reply_array(reply, count);
        buf_put_bytes(reply->buf, buf_bytes(&runs));
        reply_bulk_text(reply, "len");
        reply_integer(reply, (int64_t)size);
    } else {
        reply_bulk(reply, (struct bytes){text, size});
    }
    buf_release(&runs);
    mem_free(text);
    mem_free(lengths);
}

/* Return false after replying with an error. */
static bool parse_options(struct reply *reply, const struct bytes *argv, uint32_t argc,
                          struct lcs_options *options)
{
    for (uint32_t i = 3; i < argc; i++) {
        if (bytes_match_option(argv[i], "LEN")) {
            options->only_size = true;
        } else if (bytes_match_option(argv[i], "IDX")) {
            options->indexes = true;
        } else if (bytes_match_option(argv[i], "WITHMATCHLEN")) {
            options->with_sizes = true;
        } else if (!bytes_match_option(argv[i], "MINMATCHLEN") || i + 1 == argc) {
            reply_error(reply, ERROR_SYNTAX);
            return false;
        } else if (!data_parse_i64(reply, argv[++i], &options->match_min)) {
            return false;
        }
    }
    if (options->only_size && options->indexes) {
        reply_error(reply, "ERR If you want both the length and indexes, please just use IDX.");
        return false;
    }
    return true;
}

/* Return true if the table for strings of these sizes is small enough. */
static bool fits(uint64_t a_size, uint64_t b_size)
{
    return a_size + 1 <= LCS_CELLS_MAX / (b_size + 1);
}

void lcs_reply(struct reply *reply, const struct bytes *argv, uint32_t argc, struct bytes a,
               struct bytes b)
{
    struct lcs_options options = {.match_min = 0};

    if (!parse_options(reply, argv, argc, &options)) {
        return;
    }
    if (!fits(a.size, b.size)) {
        reply_error_printf(reply,
                           "ERR LCS of strings of %zu and %zu bytes would block the node: the "
                           "product of the sizes must be at most %d",
                           a.size, b.size, LCS_CELLS_MAX);
        return;
    }
    reply_lcs(&options, reply, a, b);
}

void apply_lcs(struct data_call *call)
{
    const struct data_key a = data_get(call, call->argv[1], DATA_LOOKUP | DATA_METADATA);
    const struct data_key b = data_get(call, call->argv[2], DATA_LOOKUP | DATA_METADATA);

    if (!value_type_is_string(a.value.type) || !value_type_is_string(b.value.type)) {
        reply_error(call->reply, "ERR The specified keys must contain string values");
        return;
    }
    const struct string_value left = string_value_of(call, &a), right = string_value_of(call, &b);
    struct bytes left_bytes = {.size = left.size}, right_bytes = {.size = right.size};
    if (fits(left.size, right.size)) { /* The refusal needs only the sizes. */
        left_bytes = string_value_bytes(&left, left.size);
        right_bytes = string_value_bytes(&right, right.size);
    }
    lcs_reply(call->reply, call->argv, call->argc, left_bytes, right_bytes);
    if (fits(left.size, right.size)) {
        data_charge(call, (uint32_t)(left.size * right.size / CELLS_PER_WORK));
    }
}

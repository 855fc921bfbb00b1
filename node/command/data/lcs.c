#include "node/command/data/lcs.h"

#include "node/command/data/fanout.h"
#include "node/session/invocation.h"

#include <string.h>

enum { LCS_LEN = 1, LCS_INDEXES = 2, LCS_MATCH_LEN = 4 }; /* Flags in call->variant. */
enum { LCS_CELLS_MAX = 16 * 1024 * 1024 };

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

static void put_match(struct reply *reply, const struct call *call, size_t a, size_t b, size_t size)
{
    bool with_size = (call->variant & LCS_MATCH_LEN) != 0;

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
static size_t lcs_backtrack(const struct call *call, struct bytes a, struct bytes b,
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
            if ((int64_t)run >= call->numbers[0]) {
                put_match(matches, call, i, j, run);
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

static void reply_lcs(const struct call *call, struct reply *reply, struct bytes a, struct bytes b)
{
    uint16_t *lengths = lcs_table(a, b);
    size_t size = lengths[a.size * (b.size + 1) + b.size];

    if ((call->variant & LCS_LEN) != 0) {
        reply_integer(reply, (int64_t)size);
        mem_free(lengths);
        return;
    }
    struct buf runs;
    struct reply matches = {.buf = &runs, .resp = reply->resp};
    uint8_t *text = mem_alloc(size + 1);
    buf_init(&runs, (size_t)1 << 32);
    size_t count = lcs_backtrack(call, a, b, lengths, text, &matches);
    if ((call->variant & LCS_INDEXES) != 0) {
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

static void on_end_lcs(struct call *call)
{
    struct reply reply = call_reply(call);

    if (!fanout_read_failed(call, &reply)) {
        struct bytes a = call->fanout->parts[0].value;
        struct bytes b = call->fanout->parts[1].value;
        if ((a.size + 1) > LCS_CELLS_MAX / (b.size + 1)) {
            reply_error_printf(&reply,
                               "ERR LCS of strings of %zu and %zu bytes would block the node: the "
                               "product of the sizes must be at most %d",
                               a.size, b.size, LCS_CELLS_MAX);
        } else {
            reply_lcs(call, &reply, a, b);
        }
    }
    call_finish(call);
}

/* Parse the options into the call. Return false after replying with an error. */
static bool lcs_options(struct invocation *in)
{
    unsigned options = 0;
    int64_t *match_min = &in->call->numbers[0];

    for (uint32_t i = 3; i < in->argc; i++) {
        struct bytes word = in->argv[i];
        if (bytes_match_option(word, "LEN")) {
            options |= LCS_LEN;
        } else if (bytes_match_option(word, "IDX")) {
            options |= LCS_INDEXES;
        } else if (bytes_match_option(word, "WITHMATCHLEN")) {
            options |= LCS_MATCH_LEN;
        } else if (bytes_match_option(word, "MINMATCHLEN") && i + 1 < in->argc) {
            if (!invocation_parse_i64(in, in->argv[++i], match_min)) {
                return false;
            }
        } else {
            invocation_syntax_error(in);
            return false;
        }
    }
    if ((options & LCS_LEN) != 0 && (options & LCS_INDEXES) != 0) {
        reply_error(&in->reply,
                    "ERR If you want both the length and indexes, please just use IDX.");
        return false;
    }
    in->call->variant = (uint8_t)options;
    return true;
}

enum run run_lcs(struct invocation *in)
{
    if (!lcs_options(in)) {
        return RUN_REPLIED;
    }
    struct fanout *fanout = fanout_new(in->call, 2);
    fanout->kind = OP_GET;
    fanout->keep_values = true;
    fanout->on_end = on_end_lcs;
    fanout_set_key(in->call, &fanout->parts[0], in->argv[1]);
    fanout_set_key(in->call, &fanout->parts[1], in->argv[2]);
    fanout_pump(in->call);
    return RUN_STARTED;
}

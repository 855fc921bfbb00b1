#include "chaos/checkers/history.h"

#include <inttypes.h>
#include <string.h>

#include "base/bytes.h"
#include "base/time_units.h"

void history_init(struct history *history)
{
    memset(history, 0, sizeof(*history));
}

void history_release(struct history *history)
{
    mem_free(history->ops);
    history_init(history);
}

size_t history_add(struct history *history, const struct history_op *op)
{
    if (history->count == history->capacity) {
        history->capacity = MAX((size_t)64, history->capacity * 2);
        history->ops = mem_resize(history->ops, history->capacity * sizeof(*history->ops));
    }
    struct history_op *added = &history->ops[history->count];
    *added = *op;
    added->status = HISTORY_UNKNOWN;
    added->ret = LIN_NEVER;
    added->ret_ns = UINT64_MAX;
    added->result = LIN_ANY;
    return history->count++;
}

void history_done(struct history *history, size_t index, uint64_t stamp, uint64_t now_ns,
                  uint64_t result)
{
    ASSERT(index < history->count);
    struct history_op *op = &history->ops[index];
    ASSERT(op->status == HISTORY_UNKNOWN);
    ASSERT(stamp > op->invoke);
    op->status = HISTORY_DONE;
    op->ret = stamp;
    op->ret_ns = now_ns;
    op->result = result;
}

void history_refused(struct history *history, size_t index)
{
    ASSERT(index < history->count);
    ASSERT(history->ops[index].status == HISTORY_UNKNOWN);
    history->ops[index].status = HISTORY_REFUSED;
}

/* An interval in which nodes may disagree about whether a value has expired. */
struct window {
    uint64_t from_ns, to_ns;
    bool endless; /* Nothing shows when the write took effect, so its value may outlive `to_ns`. */
};

/* Return the time by which `write` is known to have taken effect: its own return, or else the first
 * return of an operation that read its value. Return UINT64_MAX if there is neither. */
static uint64_t applied_by_ns(const struct history *history, const struct history_op *write)
{
    uint64_t first_ns = write->ret_ns;

    for (size_t i = 0; i < history->count && write->status == HISTORY_UNKNOWN; i++) {
        const struct history_op *op = &history->ops[i];
        if ((op->kind == LIN_GET || op->kind == LIN_GETSET) && op->result == write->value) {
            first_ns = MIN(first_ns, op->ret_ns);
        }
    }
    return first_ns;
}

/* The TTL can start as late as the write takes effect, because a command can wait in a node for any
 * time, even after its client has gone. */
static struct window window_of(const struct history *history, const struct history_op *op,
                               const struct history_clocks *clocks)
{
    enum { ROUNDING_MS = 2 };
    uint64_t spread_ns = (clocks->spread_ms + ROUNDING_MS) * NS_PER_MS;
    uint64_t live_ns = op->expiry_ms * NS_PER_MS;
    uint64_t from_ns = op->invoke_ns + live_ns;
    uint64_t applied_ns = applied_by_ns(history, op);
    bool endless = applied_ns == UINT64_MAX;
    uint64_t last_ns = endless ? op->invoke_ns + clocks->unknown_ms * NS_PER_MS : applied_ns;

    return (struct window){from_ns > spread_ns ? from_ns - spread_ns : 0,
                           last_ns + live_ns + spread_ns, endless};
}

/* Return whether `op` found no value at a time when clock skew can explain that. */
static bool is_disputed(const struct history *history, const struct window *windows,
                        const struct history_op *op)
{
    bool maybe_none = op->result == 0 || (op->kind == LIN_DEL && op->result == LIN_ANY);
    if (op->status != HISTORY_DONE || op->kind == LIN_SET || !maybe_none) {
        return false;
    }
    for (size_t i = 0; i < history->count; i++) {
        const struct history_op *write = &history->ops[i];
        if (write->expiry_ms == 0 || write->status == HISTORY_REFUSED) {
            continue;
        }
        if (op->invoke_ns <= windows[i].to_ns && op->ret_ns >= windows[i].from_ns) {
            return true;
        }
    }
    return false;
}

/* Convert a time to a logical time for lin_check: the first stamp after `time_ns` if `later` is
 * set, otherwise the last stamp before it. */
static uint64_t stamp_at(const struct history *history, uint64_t time_ns, bool later)
{
    uint64_t stamp = later ? LIN_NEVER - 1 : 0;
    for (size_t i = 0; i < history->count; i++) {
        const struct history_op *op = &history->ops[i];
        const uint64_t times[2] = {op->invoke_ns, op->ret_ns};
        const uint64_t stamps[2] = {op->invoke, op->ret};
        for (unsigned end = 0; end < (op->status == HISTORY_DONE ? 2U : 1U); end++) {
            if (later && times[end] > time_ns) {
                stamp = MIN(stamp, stamps[end]);
            } else if (!later && times[end] < time_ns) {
                stamp = MAX(stamp, stamps[end]);
            }
        }
    }
    return stamp;
}

enum lin_verdict history_check(const struct history *history, const struct history_clocks *clocks,
                               struct arena *arena, struct lin_report *out)
{
    struct lin_op *ops = ARENA_ARRAY(arena, struct lin_op, history->count + 1);
    size_t *places = ARENA_ARRAY(arena, size_t, history->count + 1);
    struct window *windows = ARENA_ARRAY(arena, struct window, history->count + 1);
    size_t count = 0;
    for (size_t i = 0; i < history->count; i++) {
        if (history->ops[i].expiry_ms > 0) {
            windows[i] = window_of(history, &history->ops[i], clocks);
        }
    }
    for (size_t i = 0; i < history->count; i++) {
        const struct history_op *op = &history->ops[i];
        bool silent = op->kind == LIN_GET && (op->status != HISTORY_DONE || op->result == LIN_ANY);
        if (op->status == HISTORY_REFUSED || silent) {
            continue;
        }
        bool disputed = is_disputed(history, windows, op);
        /* With excessive skew, a DEL may skip a value that is expired only on its own node. */
        bool idle = disputed && op->kind == LIN_DEL && clocks->spread_ms > clocks->drift_max_ms;
        places[count] = i;
        struct lin_op *to = &ops[count++];
        *to = (struct lin_op){
            .kind = op->kind,
            .value = op->value,
            .result = disputed ? LIN_ANY : op->result,
            .invoke = op->invoke,
            .ret = idle ? LIN_NEVER : op->ret,
        };
        if (op->expiry_ms > 0) {
            uint64_t to_ns = windows[i].endless ? UINT64_MAX : windows[i].to_ns;
            to->expire_not_before = stamp_at(history, windows[i].from_ns, false);
            to->expire_not_after = stamp_at(history, to_ns, true);
        }
    }
    enum lin_verdict verdict = lin_check(ops, count, arena, out);
    if (verdict != LIN_OK && count > 0) {
        out->failed = places[out->failed];
    }
    return verdict;
}

static bool has_settled(const struct history_op *op, const struct history_op *later,
                        uint64_t settling_ns)
{
    return op->status == HISTORY_UNKNOWN && op->abandoned_ns != 0 &&
           op->abandoned_ns + settling_ns < later->invoke_ns;
}

/* Return the acknowledged write that began last among those that ended before `read`, or NULL. */
static const struct history_op *last_write_before(const struct history *history,
                                                  const struct history_op *read)
{
    const struct history_op *last = NULL;
    for (size_t i = 0; i < history->count; i++) {
        const struct history_op *op = &history->ops[i];
        bool wrote = op->kind != LIN_GET && op->status == HISTORY_DONE &&
                     (!op->is_conditional || op->result == 1);
        if (wrote && op->ret < read->invoke && (last == NULL || op->invoke > last->invoke)) {
            last = op;
        }
    }
    return last;
}

/* Return whether only writes that had settled before `write` can explain the result of `read`. */
static bool is_undone(const struct history *history, const struct history_op *write,
                      const struct history_op *read, uint64_t settling_ns)
{
    bool has_settled_cause = false;
    for (size_t i = 0; i < history->count; i++) {
        const struct history_op *op = &history->ops[i];
        bool explains = read->result != 0 ? op->value == read->result
                                          : op->kind == LIN_DEL || op->expiry_ms != 0;
        if (!explains || op->status == HISTORY_REFUSED || op->invoke > read->ret ||
            (op->ret < write->invoke && op->expiry_ms == 0)) {
            continue;
        }
        if (!has_settled(op, write, settling_ns)) {
            return false;
        }
        has_settled_cause = true;
    }
    return has_settled_cause;
}

size_t history_find_unsettled(const struct history *history, uint64_t settling_ns)
{
    uint64_t first_ns = UINT64_MAX; /* No earlier read can fail the check. */
    for (size_t i = 0; i < history->count; i++) {
        const struct history_op *op = &history->ops[i];
        if (op->status == HISTORY_UNKNOWN && op->kind != LIN_GET && op->abandoned_ns != 0) {
            first_ns = MIN(first_ns, op->abandoned_ns + settling_ns);
        }
    }
    for (size_t i = 0; i < history->count; i++) {
        const struct history_op *read = &history->ops[i];
        bool shows_value = (read->kind == LIN_GET || read->kind == LIN_GETSET) &&
                           read->status == HISTORY_DONE && read->result != LIN_ANY;
        const struct history_op *write =
            shows_value && read->invoke_ns > first_ns ? last_write_before(history, read) : NULL;
        if (write != NULL && is_undone(history, write, read, settling_ns)) {
            return i;
        }
    }
    return history->count;
}

static const char *const KIND_NAMES[] = {
    [LIN_SET] = "set",
    [LIN_GET] = "get",
    [LIN_DEL] = "del",
    [LIN_GETSET] = "getset",
};

void history_print(const struct history *history, size_t failed, struct buf *out)
{
    enum { AROUND = 24 };
    for (size_t i = 0; i < history->count; i++) {
        const struct history_op *op = &history->ops[i];
        bool near = i + AROUND >= failed && i <= failed + AROUND / 2;
        if (!near || op->status == HISTORY_REFUSED) {
            continue;
        }
        buf_printf(out, "%s %3zu client %" PRIu32 " %-6s", i == failed ? "->" : "  ", i, op->client,
                   KIND_NAMES[op->kind]);
        if (op->value != 0) {
            buf_printf(out, " %" PRIu64, op->value);
        }
        if (op->expiry_ms != 0) {
            buf_printf(out, " px %" PRIu64, op->expiry_ms);
        }
        if (op->status == HISTORY_UNKNOWN) {
            buf_printf(out, "  [%" PRIu64 ", ?] at %" PRIu64 " us\n", op->invoke,
                       op->invoke_ns / 1000);
            continue;
        }
        buf_printf(out, "  [%" PRIu64 ", %" PRIu64 "] at %" PRIu64 "..%" PRIu64 " us", op->invoke,
                   op->ret, op->invoke_ns / 1000, op->ret_ns / 1000);
        if (op->kind != LIN_SET) {
            buf_printf(out, " = %" PRIu64, op->result);
        }
        buf_printf(out, "\n");
    }
}

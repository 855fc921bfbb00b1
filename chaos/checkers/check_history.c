/* chaos/checkers/check_history.c - checks a recorded history of registers for linearizability.
 *
 *     check_history FILE
 *
 * FILE is text with one line per operation, grouped by key. The first and last lines are mandatory,
 * so a truncated file is rejected.
 *
 *     ringfort-history 1
 *     key NAME
 *     set|get|del VALUE RESULT INVOKE RETURN done|refused|unknown CLIENT
 *     end KEYS OPERATIONS
 *
 * VALUE is the nonzero value of a set, unique within its key, and 0 for other operations. RESULT is
 * the value that a get read (0 for nil), the count that a del returned, or `-` if unknown. INVOKE
 * and RETURN are nanoseconds on one clock. The checker is shared with the simulator
 * (chaos/checkers/history.h, lin.h).
 *
 * The exit status is 0 if every key is linearizable, 1 if a key is not or the search gave up, and 2
 * if the file is malformed. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/arena.h"
#include "base/bytes.h"
#include "chaos/checkers/history.h"

enum { LINE_MAX_SIZE = 512, WORDS_SIZE_MAX = 64 * 1024 * 1024, EXPLAIN_OPS_MAX = 6000 };

struct totals {
    size_t keys, operations, not_linearizable, gave_up;
};

/* One key's part of the file. */
struct part {
    char key[LINE_MAX_SIZE];
    struct history history;
};

/* Print the operations that contradict each other. chaos/audit.py reads these lines. */
static void explain(const struct history *history, struct arena *arena)
{
    struct lin_op *ops = ARENA_ARRAY(arena, struct lin_op, history->count + 1);
    struct lin_report report;
    size_t count = 0;

    for (size_t i = 0; i < history->count; i++) {
        const struct history_op *op = &history->ops[i];
        if (op->status == HISTORY_REFUSED) {
            continue;
        }
        ops[count++] = (struct lin_op){
            .kind = op->kind,
            .value = op->value,
            .result = op->result,
            .invoke = op->invoke,
            .ret = op->ret,
        };
    }
    if (count > EXPLAIN_OPS_MAX || lin_check(ops, count, arena, &report) != LIN_NOT) {
        return;
    }
    struct buf words;
    buf_init(&words, WORDS_SIZE_MAX);
    lin_explain(ops, count, &words);
    (void)fwrite(buf_bytes(&words).data, 1, buf_bytes(&words).size, stdout);
    buf_release(&words);
}

/* Check the current key's history and release it. */
static void finish_part(struct part *part, struct totals *totals)
{
    static const struct history_clocks no_expiry = {0, 0, 0};
    struct arena arena;
    struct lin_report report;

    if (part->key[0] == '\0') {
        return;
    }
    arena_init(&arena, 1 << 20);
    enum lin_verdict verdict = history_check(&part->history, &no_expiry, &arena, &report);
    totals->keys++;
    totals->operations += part->history.count;
    if (verdict != LIN_OK) {
        totals->not_linearizable += verdict == LIN_NOT;
        totals->gave_up += verdict == LIN_GAVE_UP;
        printf("%s %s: %zu operations; the search ended at the one marked ->\n",
               verdict == LIN_NOT ? "NOT LINEARIZABLE" : "GAVE UP", part->key, part->history.count);
        struct buf words;
        buf_init(&words, WORDS_SIZE_MAX);
        history_print(&part->history, report.failed, &words);
        (void)fwrite(buf_bytes(&words).data, 1, buf_bytes(&words).size, stdout);
        buf_release(&words);
        if (verdict == LIN_NOT) {
            explain(&part->history, &arena);
        }
    }
    arena_release(&arena);
    history_release(&part->history);
    part->key[0] = '\0';
}

/* Parse one operation and add it to the history. Return false if the line is malformed. */
static bool add_operation(struct history *history, const char *line)
{
    static const char *const kinds[] = {"set", "get", "del"};
    static const enum lin_kind lin_kinds[] = {LIN_SET, LIN_GET, LIN_DEL};
    char kind[8], result[24], status[8];
    struct history_op op = {.kind = LIN_GETSET};
    uint64_t ret, number = LIN_ANY;

    if (sscanf(line, "%7s %" SCNu64 " %23s %" SCNu64 " %" SCNu64 " %7s %" SCNu32, kind, &op.value,
               result, &op.invoke, &ret, status, &op.client) != 7 ||
        (strcmp(result, "-") != 0 && sscanf(result, "%" SCNu64, &number) != 1)) {
        return false;
    }
    for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++) {
        if (strcmp(kind, kinds[i]) == 0) {
            op.kind = lin_kinds[i];
        }
    }
    bool is_done = strcmp(status, "done") == 0;
    bool is_refused = strcmp(status, "refused") == 0;
    if (op.kind == LIN_GETSET || (op.kind == LIN_SET) != (op.value != 0) || op.value == LIN_ANY ||
        (is_done && ret <= op.invoke) ||
        (!is_done && !is_refused && strcmp(status, "unknown") != 0)) {
        return false;
    }
    op.invoke_ns = op.invoke;
    size_t index = history_add(history, &op);
    if (is_done) {
        history_done(history, index, ret, ret, op.kind == LIN_SET ? LIN_ANY : number);
    } else if (is_refused) {
        history_refused(history, index);
    }
    return true;
}

/* Read and check the whole file. Return 0, or the number of the first malformed line. */
static size_t check_file(FILE *file, struct part *part, struct totals *totals)
{
    char line[LINE_MAX_SIZE];
    size_t number = 0, keys, operations;
    bool is_ended = false;

    while (fgets(line, sizeof(line), file) != NULL) {
        number++;
        line[strcspn(line, "\n")] = '\0';
        if (number == 1) {
            if (strcmp(line, "ringfort-history 1") != 0) {
                return number;
            }
        } else if (is_ended) {
            return number;
        } else if (strncmp(line, "key ", 4) == 0 && line[4] != '\0') {
            finish_part(part, totals);
            (void)snprintf(part->key, sizeof(part->key), "%s", line + 4);
        } else if (sscanf(line, "end %zu %zu", &keys, &operations) == 2) {
            finish_part(part, totals);
            is_ended = true;
            if (keys != totals->keys || operations != totals->operations) {
                return number;
            }
        } else if (part->key[0] == '\0' || !add_operation(&part->history, line)) {
            return number;
        }
    }
    return is_ended ? 0 : number + 1;
}

int main(int argc, char **argv)
{
    if (argc != 2) {
        fprintf(stderr, "usage: check_history FILE\n");
        return 2;
    }
    FILE *file = fopen(argv[1], "r");
    if (file == NULL) {
        perror(argv[1]);
        return 2;
    }
    struct part part = {.key = ""};
    struct totals totals = {0};
    history_init(&part.history);
    size_t wrong = check_file(file, &part, &totals);
    (void)fclose(file);
    if (wrong != 0) {
        history_release(&part.history);
        fprintf(stderr, "%s:%zu: malformed or truncated history\n", argv[1], wrong);
        return 2;
    }
    printf("%zu keys, %zu operations: %zu not linearizable, %zu given up\n", totals.keys,
           totals.operations, totals.not_linearizable, totals.gave_up);
    return totals.not_linearizable + totals.gave_up > 0 ? 1 : 0;
}

/* tests/unit/lib/test_serializability.c - tests the strict-serializability checker. */
#include "tests/lib/checkers/serial.h"

#include <string.h>

#include "base/prng.h"
#include "tests/lib/unit.h"

/* Parse one operation: "x+3#2" appends 3 and returns length 2, "x=3" replaces the list by 3, and
 * "x:12" reads the list 1, 2. */
static struct serial_op parse_op(struct serial_history *history, const char *text)
{
    struct serial_op op = {.key = (uint32_t)(text[0] - 'x')};
    uint32_t *list = ARENA_ARRAY(&history->arena, uint32_t, strlen(text));

    op.kind = text[1] == ':' ? SERIAL_READ : text[1] == '+' ? SERIAL_APPEND : SERIAL_REPLACE;
    if (op.kind == SERIAL_READ) {
        for (op.list = list; text[2 + op.length] != '\0'; op.length++) {
            list[op.length] = (uint32_t)(text[2 + op.length] - '0');
        }
    } else {
        op.element = (uint32_t)(text[2] - '0');
        op.length = text[3] == '#' ? (uint32_t)(text[4] - '0') : 1;
    }
    return op;
}

/* Check transactions that are separated by semicolons. Each starts with its logical times, "1-4".
 * "1?" has an unknown outcome, and "1!" was aborted. */
static enum serial_verdict verdict_of(const char *description)
{
    struct serial_history history;
    struct buf out;
    char copy[200], *rest = copy;

    serial_init(&history);
    history.elements_count = 9;
    (void)snprintf(copy, sizeof(copy), "%s", description);
    for (char *text; (text = strsep(&rest, ";")) != NULL;) {
        struct serial_txn txn = {.invoke = strtoull(text, &text, 10)};
        txn.status = *text == '-'   ? SERIAL_COMMITTED
                     : *text == '!' ? SERIAL_ABORTED
                                    : SERIAL_UNKNOWN;
        txn.ret = strtoull(strsep(&text, " ") + 1, NULL, 10);
        while (text != NULL) {
            txn.ops[txn.ops_count++] = parse_op(&history, strsep(&text, " "));
        }
        (void)serial_add(&history, &txn);
    }
    buf_init(&out, SIZE_MAX);
    enum serial_verdict verdict = serial_check(&history, &out);
    ck_assert((out.size == 0) == (verdict == SERIAL_OK));
    buf_release(&out);
    serial_release(&history);
    return verdict;
}

TEST(known_histories_get_the_expected_verdict)
{
    static const struct {
        const char *name, *history;
        enum serial_verdict verdict;
    } CASES[] = {
        {"serial", "1-2 x+1#1 y+2#1; 3-4 x:1 y:2 x+3#2 x:13", SERIAL_OK},
        {"concurrent read", "1-4 x+1#1; 2-3 x:", SERIAL_OK},
        {"unknown commits late", "1? x+1; 2-3 x:; 4-5 x:1", SERIAL_OK},
        {"unknown never commits", "1? x+1 y+2; 2-3 x+3#1; 4-5 x:3 y:", SERIAL_OK},
        {"replacement hides an append", "1-2 x+1#1; 3-4 x=2; 5-6 x+3#2; 7-8 x:23", SERIAL_OK},
        {"concurrent replacements", "1-4 x=1; 2-3 x=2; 5-6 x:1", SERIAL_OK},
        {"invented element", "1-2 x:7", SERIAL_UNWRITTEN},
        {"element of another key", "1-2 y+1#1; 3-4 x:1", SERIAL_UNWRITTEN},
        {"aborted read", "1! x+1; 3-4 x:1", SERIAL_ABORTED_READ},
        {"retry applies twice", "1? x+1; 3-4 x:11", SERIAL_DUPLICATE},
        {"append repeated after a replacement", "1? x+1; 2-3 x=2; 4-5 x:21; 6-7 x=3; 8-9 x:31",
         SERIAL_DUPLICATE},
        {"lost update, unread", "1-3 x+1#1; 2-4 x+2#1", SERIAL_FORK},
        {"diverging reads", "1? x+1; 2? x+2; 3-6 x:1; 4-5 x:2", SERIAL_FORK},
        {"own write not seen", "1-2 x+1#1 x:", SERIAL_INTERNAL},
        {"lost append", "1-2 x+1#1; 3-4 x:", SERIAL_CYCLE},
        {"read from the future", "1-2 x:1; 3-4 x+1#1", SERIAL_CYCLE},
        {"write cycle", "1-3 x+1#1 y+2#2; 2-4 x+3#2 y+4#1", SERIAL_CYCLE},
        {"intermediate read", "1-4 x+1#1 x+2#2; 2-3 x:1", SERIAL_CYCLE},
        {"fractured read", "1-4 x+1#1 y+2#1; 2-3 x:1 y:", SERIAL_CYCLE},
        {"unknown commits in part", "1? x+1 y+2; 2-3 x:1; 4-5 y:", SERIAL_CYCLE},
        {"write skew", "1-3 x: y+1#1; 2-4 y: x+2#1", SERIAL_CYCLE},
        {"long fork", "1-8 x+1#1; 2-7 y+2#1; 3-6 x:1 y:; 4-5 x: y:2", SERIAL_CYCLE},
        {"causal reverse", "1-6 x: y:2; 2-3 x+1#1; 4-5 y+2#1", SERIAL_CYCLE},
        {"replaced list returns", "1-2 x=1; 3-4 x=2; 5-6 x:1", SERIAL_CYCLE},
        {"append revives a replaced list", "1-2 x+1#1; 3-5 x=2; 4-6 x+3#2; 7-8 x:13", SERIAL_CYCLE},
        {"fractured replacement", "1-2 x=1 y=2; 3-6 x=3 y=4; 4-5 x:3 y:2", SERIAL_CYCLE},
    };
    for (size_t i = 0; i < ARRAY_COUNT(CASES); i++) {
        enum serial_verdict verdict = verdict_of(CASES[i].history);
        ck_assert_msg(verdict == CASES[i].verdict, "%s: verdict %d", CASES[i].name, verdict);
    }
}

enum { KEYS = 3, TXNS = 40 };

/* Add a random transaction that takes effect at logical time `at`, if it takes effect. */
static void add_random(struct serial_history *history, struct prng *prng, uint64_t at,
                       uint32_t lists[KEYS][TXNS * 4], uint32_t lengths[KEYS])
{
    struct serial_txn txn = {.status = prng_chance(prng, 5) ? SERIAL_UNKNOWN : SERIAL_COMMITTED,
                             .invoke = at - 1 - prng_below(prng, 500),
                             .ret = at + 1 + prng_below(prng, 500),
                             .ops_count = 1 + (uint32_t)prng_below(prng, 4)};
    bool applies = txn.status == SERIAL_COMMITTED || prng_chance(prng, 2);

    for (struct serial_op *op = txn.ops; op < txn.ops + txn.ops_count; op++) {
        op->key = (uint32_t)prng_below(prng, KEYS);
        op->kind = prng_chance(prng, 12) ? SERIAL_REPLACE : (enum serial_kind)prng_below(prng, 2);
        op->element = op->kind == SERIAL_READ ? 0 : serial_new_element(history);
        if (applies && op->kind != SERIAL_READ) {
            if (op->kind == SERIAL_REPLACE) {
                lengths[op->key] = 0;
            }
            lists[op->key][lengths[op->key]++] = op->element;
        }
        op->length = lengths[op->key];
        op->list = arena_copy(&history->arena, lists[op->key], sizeof(lists[op->key]));
    }
    (void)serial_add(history, &txn);
}

TEST(histories_of_a_serial_execution_pass)
{
    for (uint64_t seed = 1; seed <= 500; seed++) {
        uint32_t lists[KEYS][TXNS * 4] = {{0}}, lengths[KEYS] = {0};
        struct serial_history history;
        struct prng prng;
        struct buf out;

        prng_init(&prng, seed);
        serial_init(&history);
        buf_init(&out, SIZE_MAX);
        for (uint64_t i = 0; i < TXNS; i++) {
            add_random(&history, &prng, 1000 + 100 * i, lists, lengths);
        }
        enum serial_verdict verdict = serial_check(&history, &out);
        ck_assert_msg(verdict == SERIAL_OK, "%.*s", (int)out.size, (const char *)out.data);
        buf_release(&out);
        serial_release(&history);
    }
}

UNIT_MAIN(known_histories_get_the_expected_verdict, histories_of_a_serial_execution_pass)

#include "tests/lib/checkers/serial.h"

#include <inttypes.h>
#include <string.h>

static const uint32_t NONE = UINT32_MAX;

/* What is known about one element. A chain is the sequence of lists that grows from one
 * replacement, or from the initial empty list of a key. */
struct element {
    uint32_t txn; /* The writer. */
    const struct serial_op *op;
    bool applied;      /* The writer committed, or a read returned the element. */
    uint32_t position; /* The index in its list plus one; 0 if unknown. */
    uint32_t chain;    /* The replacing element that begins its list, 0 for none, or NONE. */
    uint32_t next;     /* The element that follows it, or 0 if unknown. */
};

struct edge {
    uint32_t to;
    const char *why;
    struct edge *next;
};

/* The proof that transaction `txn` saw or wrote the list of `length` elements in `chain`.
 * The length is NONE for an append that follows all reads, at an unknown position. */
struct sighting {
    uint32_t txn, key, chain, length;
    bool writes;
};

struct checker {
    const struct serial_history *history;
    struct arena arena;
    struct buf *out;
    struct element *elements;
    uint32_t *first; /* By key: the element that was appended to the initial empty list. */
    bool *replaced;  /* By key: some transaction may have replaced the list. */
    struct sighting *sightings;
    size_t sightings_count;
    struct edge **edges; /* By transaction. */
};

void serial_init(struct serial_history *history)
{
    memset(history, 0, sizeof(*history));
    arena_init(&history->arena, 16 * 1024);
}

void serial_release(struct serial_history *history)
{
    mem_free(history->txns);
    arena_release(&history->arena);
}

uint32_t serial_new_element(struct serial_history *history)
{
    return ++history->elements_count;
}

uint32_t serial_add(struct serial_history *history, const struct serial_txn *txn)
{
    if (history->count == history->capacity) {
        history->capacity = MAX(64U, history->capacity * 2);
        history->txns = mem_resize(history->txns, history->capacity * sizeof(*history->txns));
    }
    history->txns[history->count] = *txn;
    return history->count++;
}

/* -- Reports. */

static void print_txn(const struct checker *checker, uint32_t index, const char *note)
{
    static const char *const KINDS[] = {"read", "append", "replace"};
    const struct serial_txn *txn = &checker->history->txns[index];
    bool committed = txn->status == SERIAL_COMMITTED;

    buf_printf(checker->out, "  T%" PRIu32 " [%" PRIu64 ", %" PRIu64 "]%s", index, txn->invoke,
               committed ? txn->ret : 0, committed ? "" : " not acknowledged");
    for (uint32_t i = 0; i < txn->ops_count; i++) {
        const struct serial_op *op = &txn->ops[i];
        bool shows = op->kind == SERIAL_READ && committed && op->length > 0;
        buf_printf(checker->out, " %s(k%" PRIu32 " e%" PRIu32 " #%" PRIu32 ")", KINDS[op->kind],
                   op->key, shows ? op->list[op->length - 1] : op->element, op->length);
    }
    buf_printf(checker->out, " %s\n", note);
}

static enum serial_verdict report(const struct checker *checker, enum serial_verdict verdict,
                                  uint32_t txn, uint32_t element)
{
    static const char *const TEXTS[] = {
        [SERIAL_UNWRITTEN] = "was never written to the key that returned it",
        [SERIAL_ABORTED_READ] = "was read although its transaction was aborted",
        [SERIAL_DUPLICATE] = "was applied at two positions",
        [SERIAL_FORK] = "has the position of another element, so an append was lost",
        [SERIAL_INTERNAL] = "contradicts an earlier operation of the same transaction",
    };
    buf_printf(checker->out, "element %" PRIu32 " %s\n", element, TEXTS[verdict]);
    print_txn(checker, txn, "");
    if (verdict != SERIAL_UNWRITTEN && element != 0 && checker->elements[element].txn != txn) {
        print_txn(checker, checker->elements[element].txn, "wrote it");
    }
    return verdict;
}

/* -- The order of the elements. */

static void index_writes(struct checker *checker)
{
    const struct serial_history *history = checker->history;
    uint32_t keys = 1;

    checker->elements =
        arena_alloc_zero(&checker->arena, (history->elements_count + 1) * sizeof(struct element));
    for (uint32_t t = 0; t < history->count; t++) {
        for (uint32_t i = 0; i < history->txns[t].ops_count; i++) {
            keys = MAX(keys, history->txns[t].ops[i].key + 1);
        }
    }
    checker->first = arena_alloc_zero(&checker->arena, keys * sizeof(uint32_t));
    checker->replaced = arena_alloc_zero(&checker->arena, keys * sizeof(bool));
    for (uint32_t t = 0; t < history->count; t++) {
        const struct serial_txn *txn = &history->txns[t];
        bool committed = txn->status == SERIAL_COMMITTED;
        for (const struct serial_op *op = txn->ops; op < txn->ops + txn->ops_count; op++) {
            bool replaces = op->kind == SERIAL_REPLACE;
            checker->replaced[op->key] |= replaces && txn->status != SERIAL_ABORTED;
            if (op->kind != SERIAL_READ) {
                checker->elements[op->element] = (struct element){
                    .txn = t,
                    .op = op,
                    .applied = committed,
                    .position = replaces ? 1 : committed * op->length,
                    .chain = replaces ? op->element : NONE,
                };
            }
        }
    }
}

static enum serial_verdict place_list(struct checker *checker, uint32_t txn,
                                      const struct serial_op *read)
{
    uint32_t chain = 0, *link = &checker->first[read->key];

    for (uint32_t i = 0; i < read->length; i++) {
        uint32_t id = read->list[i];
        struct element *element =
            id > checker->history->elements_count ? NULL : &checker->elements[id];
        if (element == NULL || element->op == NULL || element->op->key != read->key) {
            return report(checker, SERIAL_UNWRITTEN, txn, id);
        }
        if (checker->history->txns[element->txn].status == SERIAL_ABORTED) {
            return report(checker, SERIAL_ABORTED_READ, txn, id);
        }
        bool begins = i == 0 && element->op->kind == SERIAL_REPLACE;
        if (begins) {
            chain = id;
        }
        if ((element->position != 0 && element->position != i + 1) ||
            (element->chain != NONE && element->chain != chain)) {
            return report(checker, SERIAL_DUPLICATE, txn, id);
        }
        if (!begins && *link != 0 && *link != id) {
            return report(checker, SERIAL_FORK, txn, id);
        }
        if (!begins) {
            *link = id;
        }
        link = &element->next;
        element->applied = true;
        element->position = i + 1;
        element->chain = chain;
    }
    return SERIAL_OK;
}

/* Check that each operation continues from the transaction's previous one on the same key. */
static enum serial_verdict check_internal(const struct checker *checker, uint32_t index)
{
    const struct serial_txn *txn = &checker->history->txns[index];

    for (uint32_t i = 1; i < txn->ops_count; i++) {
        const struct serial_op *op = &txn->ops[i], *before = NULL;
        for (uint32_t j = 0; j < i; j++) {
            if (txn->ops[j].key == op->key) {
                before = &txn->ops[j];
            }
        }
        if (before == NULL || op->kind == SERIAL_REPLACE) {
            continue;
        }
        bool shows = before->kind == SERIAL_READ && before->length > 0;
        uint32_t last = shows ? before->list[before->length - 1] : before->element;
        if (op->length != before->length + (op->kind == SERIAL_APPEND) ||
            (op->kind == SERIAL_READ && op->length > 0 && op->list[op->length - 1] != last)) {
            return report(checker, SERIAL_INTERNAL, index, last);
        }
    }
    return SERIAL_OK;
}

static enum serial_verdict place_reads(struct checker *checker)
{
    enum serial_verdict verdict = SERIAL_OK;

    for (uint32_t t = 0; t < checker->history->count && verdict == SERIAL_OK; t++) {
        const struct serial_txn *txn = &checker->history->txns[t];
        if (txn->status != SERIAL_COMMITTED) {
            continue;
        }
        for (uint32_t i = 0; i < txn->ops_count && verdict == SERIAL_OK; i++) {
            verdict =
                txn->ops[i].kind == SERIAL_READ ? place_list(checker, t, &txn->ops[i]) : SERIAL_OK;
        }
        if (verdict == SERIAL_OK) {
            verdict = check_internal(checker, t);
        }
    }
    return verdict;
}

static bool is_applied(const struct checker *checker, const struct serial_txn *txn)
{
    bool applied = false;
    for (uint32_t i = 0; i < txn->ops_count; i++) {
        applied = applied || checker->elements[txn->ops[i].element].applied;
    }
    return applied;
}

/* Collect the reads, and the writes whose chain is known. An append that no read returned has a
 * known chain if its key was never replaced. */
static void collect_sightings(struct checker *checker)
{
    const struct serial_history *history = checker->history;

    checker->sightings =
        ARENA_ARRAY(&checker->arena, struct sighting, history->count * SERIAL_OPS_MAX + 1);
    for (uint32_t t = 0; t < history->count; t++) {
        const struct serial_txn *txn = &history->txns[t];
        for (const struct serial_op *op = txn->ops; op < txn->ops + txn->ops_count; op++) {
            struct sighting seen = {t, op->key, NONE, op->length, op->kind != SERIAL_READ};
            const struct element *element = &checker->elements[op->element];
            if (seen.writes && element->applied) {
                seen.chain = checker->replaced[op->key] ? element->chain : 0;
                seen.length = element->position;
            } else if (seen.writes && !checker->replaced[op->key] && is_applied(checker, txn)) {
                seen.chain = 0;
                seen.length = NONE;
            } else if (!seen.writes && txn->status == SERIAL_COMMITTED) {
                seen.chain = op->length == 0 ? 0 : checker->elements[op->list[0]].chain;
            }
            if (seen.chain != NONE) {
                checker->sightings[checker->sightings_count++] = seen;
            }
        }
    }
}

/* -- Dependencies. */

static void add_edge(struct checker *checker, uint32_t from, uint32_t to, const char *why)
{
    const struct edge edge = {to, why, checker->edges[from]};
    if (from != to && (edge.next == NULL || edge.next->to != to)) {
        checker->edges[from] = arena_copy(&checker->arena, &edge, sizeof(edge));
    }
}

static bool precedes_in_real_time(const struct checker *checker, uint32_t a, uint32_t b)
{
    const struct serial_txn *txns = checker->history->txns;
    return txns[a].status == SERIAL_COMMITTED && txns[a].ret < txns[b].invoke;
}

/* Order the sightings of one chain by length. The writer of a length precedes its readers. */
static enum serial_verdict add_chain_edges(struct checker *checker, const struct sighting *a)
{
    for (size_t j = 0; j < checker->sightings_count; j++) {
        const struct sighting *b = &checker->sightings[j];
        if (a == b || a->key != b->key || a->chain != b->chain || a->length == NONE ||
            (a->writes && b->length == NONE)) {
            continue;
        }
        if (a->writes && b->writes && a->length == b->length) {
            print_txn(checker, a->txn, "and the next transaction append at the same position");
            print_txn(checker, b->txn, "");
            return SERIAL_FORK;
        }
        if (b->writes && a->length < b->length) {
            add_edge(checker, a->txn, b->txn, a->writes ? "write-write" : "read-write");
        } else if (a->writes && !b->writes && a->length <= b->length) {
            add_edge(checker, a->txn, b->txn, "write-read");
        }
    }
    return SERIAL_OK;
}

/* If chain B was seen after `a`, or `a` is in the initial chain, then everything in the chain of
 * `a` precedes the replacement that begins B. */
static void add_replacement_edges(struct checker *checker, const struct sighting *a, bool *later)
{
    const struct sighting *all = checker->sightings;
    uint32_t earliest = a->txn;

    for (size_t j = 0; j < checker->sightings_count; j++) {
        const struct serial_txn *txn = &checker->history->txns[all[j].txn];
        const struct serial_txn *best = &checker->history->txns[earliest];
        if (all[j].key == a->key && all[j].chain == a->chain && txn->status == SERIAL_COMMITTED &&
            (best->status != SERIAL_COMMITTED || txn->ret < best->ret)) {
            earliest = all[j].txn;
        }
    }
    memset(later, 0, checker->history->elements_count + 1);
    for (const struct sighting *b = all; b < all + checker->sightings_count; b++) {
        if (b->key == a->key && b->chain != a->chain && b->chain != 0 && !later[b->chain] &&
            (a->chain == 0 || precedes_in_real_time(checker, earliest, b->txn))) {
            later[b->chain] = true;
            add_edge(checker, a->txn, checker->elements[b->chain].txn, "replaced by");
        }
    }
}

/* Add the real-time edges that transitivity does not imply. */
static void add_real_time_edges(struct checker *checker, uint32_t from)
{
    const struct serial_history *history = checker->history;
    uint64_t until = UINT64_MAX;

    for (uint32_t t = 0; t < history->count; t++) {
        if (history->txns[t].status == SERIAL_COMMITTED &&
            precedes_in_real_time(checker, from, t)) {
            until = MIN(until, history->txns[t].ret);
        }
    }
    for (uint32_t t = 0; t < history->count; t++) {
        if (precedes_in_real_time(checker, from, t) && history->txns[t].invoke < until) {
            add_edge(checker, from, t, "real time");
        }
    }
}

/* The commands of one connection take effect in the order in which they were sent. */
static void add_pipeline_edge(struct checker *checker, uint32_t from)
{
    const struct serial_txn *txns = checker->history->txns;

    if (txns[from].connection == 0 || txns[from].status != SERIAL_COMMITTED) {
        return;
    }
    for (uint32_t t = from + 1; t < checker->history->count; t++) {
        if (txns[t].connection == txns[from].connection && txns[t].status == SERIAL_COMMITTED) {
            add_edge(checker, from, t, "pipeline");
            return;
        }
    }
}

/* -- The search for a cycle. */

/* Print a shortest cycle through `start`, if there is one, and return whether there is. */
static bool print_cycle(struct checker *checker, uint32_t start)
{
    uint32_t count = checker->history->count, head = 0, tail = 0;
    uint32_t *queue = ARENA_ARRAY(&checker->arena, uint32_t, count + 1);
    struct edge *via = arena_alloc_zero(&checker->arena, count * sizeof(*via)); /* Reversed. */

    for (queue[tail++] = start; head < tail && via[start].why == NULL; head++) {
        for (const struct edge *edge = checker->edges[queue[head]]; edge; edge = edge->next) {
            if (via[edge->to].why == NULL) {
                via[edge->to] = (struct edge){.to = queue[head], .why = edge->why};
                queue[tail++] = edge->to;
            }
        }
    }
    if (via[start].why == NULL) {
        return false;
    }
    buf_printf(checker->out, "dependency cycle: each transaction must follow the next one\n");
    uint32_t at = start;
    do {
        print_txn(checker, at, via[at].why);
        at = via[at].to;
    } while (at != start);
    return true;
}

/* Sort topologically (Kahn 1962). The transactions that remain are on or behind a cycle. */
static enum serial_verdict find_cycle(struct checker *checker)
{
    uint32_t count = checker->history->count, tail = 0;
    uint32_t *waits = arena_alloc_zero(&checker->arena, (count + 1) * sizeof(*waits));
    uint32_t *queue = ARENA_ARRAY(&checker->arena, uint32_t, count + 1);

    for (uint32_t t = 0; t < count; t++) {
        for (const struct edge *edge = checker->edges[t]; edge != NULL; edge = edge->next) {
            waits[edge->to]++;
        }
    }
    for (uint32_t t = 0; t < count; t++) {
        queue[tail] = t;
        tail += waits[t] == 0;
    }
    for (uint32_t head = 0; head < tail; head++) {
        for (const struct edge *edge = checker->edges[queue[head]]; edge; edge = edge->next) {
            queue[tail] = edge->to;
            tail += --waits[edge->to] == 0;
        }
    }
    for (uint32_t t = 0; t < count; t++) {
        if (waits[t] > 0 && print_cycle(checker, t)) {
            return SERIAL_CYCLE;
        }
    }
    return SERIAL_OK;
}

enum serial_verdict serial_check(const struct serial_history *history, struct buf *out)
{
    struct checker checker = {.history = history, .out = out};

    arena_init(&checker.arena, 64 * 1024);
    checker.edges = arena_alloc_zero(&checker.arena, (history->count + 1) * sizeof(struct edge *));
    index_writes(&checker);
    enum serial_verdict verdict = place_reads(&checker);
    if (verdict == SERIAL_OK) {
        collect_sightings(&checker);
    }
    bool *later = ARENA_ARRAY(&checker.arena, bool, history->elements_count + 1);
    for (size_t i = 0; i < checker.sightings_count && verdict == SERIAL_OK; i++) {
        verdict = add_chain_edges(&checker, &checker.sightings[i]);
        if (checker.replaced[checker.sightings[i].key]) {
            add_replacement_edges(&checker, &checker.sightings[i], later);
        }
    }
    for (uint32_t t = 0; t < history->count && verdict == SERIAL_OK; t++) {
        add_real_time_edges(&checker, t);
        add_pipeline_edge(&checker, t);
    }
    if (verdict == SERIAL_OK) {
        verdict = find_cycle(&checker);
    }
    arena_release(&checker.arena);
    return verdict;
}

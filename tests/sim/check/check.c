#include "tests/sim/check/check.h"

#include <inttypes.h>
#include <stdio.h>

#include "tests/sim/check/counter.h"
#include "tests/sim/check/fallbacks.h"
#include "tests/sim/check/ttl.h"
#include "tests/sim/sim.h"

enum { TEXT_SIZE_MAX = 1 << 20, DRIFT_MAX_MS = 500 /* The default of max-clock-drift-ms. */ };

static struct history_clocks clocks_of(const struct sim *sim)
{
    return (struct history_clocks){
        .spread_ms = (uint64_t)(sim->wall_high_ms - sim->wall_low_ms),
        .drift_max_ms = DRIFT_MAX_MS,
        .unknown_ms =
            3 * (uint64_t)sim->swarm.request_timeout_ms + sim->swarm.outage_ns / 1000000 * 8,
    };
}

static void check_register(struct sim *sim, const struct sim_key *key,
                           const struct history *history, const char *of)
{
    struct arena arena;
    struct lin_report report;
    struct history_clocks clocks = clocks_of(sim);
    arena_init(&arena, 64 * 1024);
    enum lin_verdict verdict = history_check(history, &clocks, &arena, &report);
    if (verdict != LIN_OK) {
        struct buf text;
        buf_init(&text, TEXT_SIZE_MAX);
        history_print(history, report.failed, &text);
        sim_fail(sim, verdict == LIN_NOT ? CHECK_LINEARIZABLE : CHECK_GAVE_UP,
                 "%s %s is not linearizable at operation %zu of %zu", of, key->name, report.failed,
                 history->count);
        sim_explain(sim, (const char *)text.data, text.size);
        buf_release(&text);
    }
    arena_release(&arena);
}

static void check_ttls(struct sim *sim, const struct sim_key *key)
{
    struct arena arena;

    arena_init(&arena, 64 * 1024);
    for (enum ttl_nil nil = TTL_NIL_IS_ABSENCE; nil <= TTL_NIL_IS_NO_TTL; nil++) {
        const struct history history = ttl_history(key, nil, &arena);
        check_register(sim, key, &history, "TTL of key");
    }
    arena_release(&arena);
}

/* Guarantee 16, for the writes that have ended with -UNCERTAIN or whose client has left. */
static void check_settling(struct sim *sim, const struct sim_key *key)
{
    const uint64_t ms = 1000000, settling_ms = 5000 + (uint64_t)sim->swarm.request_timeout_ms;

    if (sim->failed != CHECK_NONE) {
        return;
    }
    size_t read = history_find_unsettled(&key->history, settling_ms * ms);
    if (read < key->history.count &&
        !excuses_allow(sim, &(struct anomaly){.kinds = ANOMALY_UNSETTLED,
                                              .until_ns = key->history.ops[read].ret_ns})) {
        struct buf text;
        buf_init(&text, TEXT_SIZE_MAX);
        history_print(&key->history, read, &text);
        sim_fail(sim, CHECK_SETTLING,
                 "key %s: operation %zu shows that an uncertain or abandoned write has undone a "
                 "much later one",
                 key->name, read);
        sim_explain(sim, (const char *)text.data, text.size);
        buf_release(&text);
    }
}

/* Check a key with quorum consistency. Wall clocks order competing writes, so only keys with at
 * most one write are checked. */
static void check_quorum(struct sim *sim, const struct sim_key *key)
{
    const struct history *history = &key->history;
    const struct history_op *write = NULL;
    for (size_t i = 0; i < history->count; i++) {
        const struct history_op *op = &history->ops[i];
        if (op->kind == LIN_GET || op->status == HISTORY_REFUSED) {
            continue;
        }
        /* Excuse: At the level `quorum`, the order of a key's reads and writes is not checked if it
         * has several writes. */
        if (write != NULL) {
            return;
        }
        write = op;
    }
    for (size_t i = 0; i < history->count; i++) {
        const struct history_op *op = &history->ops[i];
        if (op->kind != LIN_GET || op->status != HISTORY_DONE || op->result == LIN_ANY) {
            continue;
        }
        if (write == NULL || write->kind == LIN_DEL) {
            if (op->result != 0) {
                sim_fail(sim, CHECK_QUORUM,
                         "key %s returned a value although every write was rejected", key->name);
            }
        } else if (op->result == 0 && write->status == HISTORY_DONE && write->ret < op->invoke) {
            sim_fail(sim, CHECK_QUORUM,
                     "key %s: value %" PRIu64 " was acknowledged at %" PRIu64
                     " but was not found by the read at %" PRIu64,
                     key->name, write->value, write->ret, op->invoke);
        }
    }
}

static void check_history(struct sim *sim, unsigned index)
{
    const struct sim_key *key = &sim->workload.keys[index];

    switch (key->class) {
    case KEY_PLAIN:
    case KEY_EXPIRY:
        check_register(sim, key, &key->history, "key");
        check_ttls(sim, key);
        check_settling(sim, key);
        break;
    case KEY_CAUSAL:
        (sim->swarm.mixes_writes ? mixed_check : causal_check)(sim, index);
        break;
    case KEY_LIST:
    case KEY_ACCOUNT:
        break;
    case KEY_COUNTER:
    case KEY_SEQUENCE:
        counter_check(sim, index);
        break;
    default:
        check_quorum(sim, key);
    }
}

/* Check only that the acknowledged writes of a key have survived. Disjoint quorums leave the order
 * of the writes open, and a deleted value can return. */
static void check_survival(struct sim *sim, unsigned index)
{
    const struct sim_key *key = &sim->workload.keys[index];

    if (key->class == KEY_CAUSAL) {
        causal_check(sim, index);
    } else if (key->class == KEY_COUNTER && !counter_is_reset(key)) {
        counter_check(sim, index);
    } else if (key->class == KEY_PLAIN || key->class == KEY_QUORUM) {
        check_quorum(sim, key);
    }
}

/* Replace the operations by a copy that lacks the results of those which overlap `period`. */
static void hide_results(struct history *history, struct period period, struct arena *arena)
{
    const struct history_op *ops = history->ops;

    history->ops = ARENA_ARRAY(arena, struct history_op, history->count + 1);
    for (size_t i = 0; i < history->count; i++) {
        history->ops[i] = ops[i];
        if (ops[i].ret_ns >= period.from_ns && ops[i].invoke_ns <= period.until_ns) {
            history->ops[i].result = LIN_ANY;
        }
    }
}

/* Run `check` on a key, without the results that clients have received during `period`. */
static void check_outside(struct sim *sim, unsigned index, struct period period,
                          void (*check)(struct sim *sim, unsigned index))
{
    struct sim_key *key = &sim->workload.keys[index];
    const struct sim_key whole = *key;
    struct arena arena;

    arena_init(&arena, 64 * 1024);
    hide_results(&key->history, period, &arena);
    hide_results(&key->expiries, period, &arena);
    key->causal.reads = ARENA_ARRAY(&arena, struct causal_read, whole.causal.reads_count + 1);
    for (size_t i = 0; i < whole.causal.reads_count; i++) {
        struct causal_read *read = &key->causal.reads[i];
        *read = whole.causal.reads[i];
        if (read->ret_ns >= period.from_ns && read->ret_ns <= period.until_ns) {
            read->ret = LIN_NEVER;
        }
    }
    check(sim, index);
    *key = whole;
    arena_release(&arena);
}

/* Check the whole history of a key. If it has an anomaly that a row allows, the part before the
 * cause must still be correct, and the reads after the cause must show the acknowledged writes. */
static void check_key(struct sim *sim, unsigned index)
{
    const struct anomaly anomaly = {.kinds = ANOMALY_LOST_WRITE | ANOMALY_DISJOINT_QUORUMS,
                                    .subject =
                                        subject_of_name(sim, sim->workload.keys[index].name)};

    check_history(sim, index);
    if (!sim->swarm.mixes_writes && excuses_withdraw_failure(sim, &anomaly)) {
        const struct period cause = excuses_period(sim, &anomaly);
        check_outside(sim, index, (struct period){cause.from_ns, UINT64_MAX}, check_history);
        check_outside(sim, index, (struct period){0, cause.until_ns}, check_survival);
    }
}

void check_run(struct sim *sim)
{
    transactions_check(sim);
    collections_check(sim);
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        invariants_check_transfers(sim, i);
        fallbacks_check(sim, i);
    }
    for (unsigned i = 0; i < sim->workload.keys_count && sim->failed == CHECK_NONE; i++) {
        const struct sim_key *key = &sim->workload.keys[i];
        if (key->class == KEY_SLOPPY) {
            hints_check_key(sim, key);
        } else {
            check_key(sim, i);
        }
    }
}

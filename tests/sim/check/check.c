#include "tests/sim/check/check.h"

#include <inttypes.h>
#include <stdio.h>

#include "tests/sim/check/counter.h"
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

/* Guarantee 16, for the writes that have ended with -UNCERTAIN. */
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
                 "key %s: operation %zu shows that an uncertain write has undone a much later one",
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

/* Check a write-once key with a sloppy quorum. Only the final state is guaranteed: an acknowledged
 * value is present, and a rejected value is absent. */
static void check_sloppy(struct sim *sim, const struct sim_key *key)
{
    const struct history_op *write = NULL;
    for (size_t i = 0; i < key->history.count; i++) {
        const struct history_op *op = &key->history.ops[i];
        if (op->kind == LIN_GET || op->status == HISTORY_REFUSED) {
            continue;
        }
        if (write != NULL) {
            return;
        }
        write = op;
    }
    bool must = write != NULL && write->kind == LIN_SET && write->status == HISTORY_DONE;
    bool may = write != NULL && write->kind == LIN_SET;
    for (unsigned i = 0; i < sim->swarm.shape.nodes && sim->converged; i++) {
        uint64_t shown = key->audit_value[member_has_left(sim, i) ? 0 : i];
        if ((shown == 0 && must && !workload_excuses(sim, key, ANOMALY_LOST_SLOPPY_WRITE)) ||
            (shown != 0 && !may)) {
            sim_fail(sim, CHECK_HINT, "key %s: n%u returned value %" PRIu64 " in the audit, %s",
                     key->name, i + 1, shown,
                     must ? "although its only write was acknowledged"
                          : "although no write was accepted");
        }
    }
}

/* Check a key in a run with a clone. Two processes with one node id can form disjoint quorums until
 * the duplicate is detected, so reads before convergence are not checked. Acknowledged writes must
 * still survive. */
static void check_cloned(struct sim *sim, unsigned index)
{
    struct sim_key *key = &sim->workload.keys[index];

    for (size_t i = 0; i < key->history.count; i++) {
        struct history_op *op = &key->history.ops[i];
        bool early = op->invoke <= sim->converged_stamp;
        op->result = early && op->kind != LIN_SET && op->kind != LIN_DEL ? LIN_ANY : op->result;
    }
    if (key->class == KEY_CAUSAL) {
        causal_ignore_reads(key, sim->converged_stamp);
        causal_check(sim, index);
    } else if (key->class == KEY_COUNTER && !counter_is_reset(key)) {
        counter_check(sim, index);
    } else if (key->class == KEY_PLAIN || key->class == KEY_QUORUM) {
        check_quorum(sim, key);
    }
}

void check_run(struct sim *sim)
{
    transactions_check(sim);
    collections_check(sim);
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        invariants_check_transfers(sim, i);
    }
    for (unsigned i = 0; i < sim->workload.keys_count && sim->failed == CHECK_NONE; i++) {
        const struct sim_key *key = &sim->workload.keys[i];
        if (workload_excuses(sim, key, ANOMALY_LOST_WRITE)) {
            continue;
        }
        if (workload_excuses(sim, key, ANOMALY_DISJOINT_QUORUMS)) {
            check_cloned(sim, i);
            continue;
        }
        switch (key->class) {
        case KEY_PLAIN:
        case KEY_EXPIRY:
            check_register(sim, key, &key->history, "key");
            check_register(sim, key, &key->expiries, "TTL of key");
            check_settling(sim, key);
            break;
        case KEY_CAUSAL:
            causal_check(sim, i);
            break;
        case KEY_SLOPPY:
            check_sloppy(sim, key);
            break;
        case KEY_LIST:
        case KEY_ACCOUNT:
            break;
        case KEY_COUNTER:
        case KEY_SEQUENCE:
            counter_check(sim, i);
            break;
        default:
            check_quorum(sim, key);
        }
    }
}

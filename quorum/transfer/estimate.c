/* quorum/transfer/estimate.c - estimates the remaining time of this node's incoming transfers, and
 * logs their progress. */
#include "quorum/transfer/estimate.h"

#include "base/eta.h"
#include "base/time_units.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/transfer/receiver.h"
#include "quorum/transfer/transfer.h"

enum {
    /* The rate is measured over a window of one sixteenth of the remaining time, within these
     * limits. If no transfer advances for a whole window, the rate is unknown. */
    WINDOW_DIVISOR = 16,
    WINDOW_MIN_S = 5,
    WINDOW_MAX_S = 60,
    PROGRESS_LOG_S = 10, /* The interval between progress messages. */
    UPDATES_PER_SECOND = 10,
};

static uint64_t window_ns(const struct transfer_report *report)
{
    uint32_t seconds = report->eta_s == ETA_UNKNOWN ? 0 : report->eta_s / WINDOW_DIVISOR;

    return MIN(MAX(seconds, (uint32_t)WINDOW_MIN_S), (uint32_t)WINDOW_MAX_S) * NS_PER_SECOND;
}

static bool is_stalled(const struct transfer_report *report, uint64_t now_ns)
{
    return now_ns - report->measures.progress_ns > window_ns(report);
}

void estimate_expect(struct transfers *transfers, uint32_t count)
{
    transfers->report.expected_count = count;
}

void estimate_on_join(struct transfers *transfers)
{
    transfers->report.expected_count -= transfers->report.expected_count > 0;
}

void estimate_on_progress(struct transfers *transfers, uint64_t cost)
{
    struct transfer_report *report = &transfers->report;
    struct transfer_measures *measures = &report->measures;
    uint64_t now_ns = transfers->env->now.ns;

    if (measures->progress_ns == 0) {
        report->logged_ns = now_ns;
        report->bytes_before = transfers->env->stats.transfer_bytes_received;
        report->keys_before = transfers->env->stats.sync_keys;
    }
    if (measures->progress_ns == 0 || is_stalled(report, now_ns)) {
        measures->older = measures->newer = (struct rate_sample){now_ns, measures->cost};
    } else if (now_ns - measures->newer.at_ns >= window_ns(report)) {
        measures->older = measures->newer;
        measures->newer = (struct rate_sample){now_ns, measures->cost};
    }
    ASSERT(measures->older.at_ns <= measures->newer.at_ns);
    measures->cost += cost;
    measures->progress_ns = now_ns;
}

static bool is_at_first_copy(const struct transfer *transfer)
{
    return transfer->sources.merged_count == 0 &&
           !receiver_position(transfer->receiver)->follows_fill;
}

void estimate_on_comparison(struct transfers *transfers, struct transfer *transfer, uint64_t cost)
{
    struct transfer_measures *measures = &transfers->report.measures;

    estimate_on_progress(transfers, 0);
    if (receiver_has_compared(transfer->receiver) || transfer->kind->size == TRANSFER_SIZE_SMALL) {
        return;
    }
    if (is_at_first_copy(transfer)) {
        transfer->first_cost = cost;
        measures->first_cost += cost;
        measures->first_count++;
    } else {
        measures->later_cost += cost;
        measures->later_base += transfer->sources.merged_count == 1 ? transfer->first_cost : 0;
    }
}

/* Return the cost that remains, or a negative number if it is unknown. Set `count` to the number of
 * partitions that remain. */
static double cost_left(const struct transfers *transfers, uint32_t *count)
{
    const struct transfer_measures *measures = &transfers->report.measures;
    double later = (double)measures->later_cost / (double)MAX(measures->later_base, (uint64_t)1);
    uint32_t uncompared = transfers->report.expected_count;
    double cost = 0;

    later = MIN(later, (double)QUORUM_REPLICAS_MAX);
    *count = uncompared;
    for (uint32_t p = 0; p < transfers->env->options.partitions_count; p++) {
        const struct transfer *transfer = transfers->by_partition[p];
        if (transfer == NULL || transfer->kind->size == TRANSFER_SIZE_NONE) {
            continue;
        }
        (*count)++;
        bool is_first = is_at_first_copy(transfer);
        if (receiver_has_compared(transfer->receiver) || transfer->fill_cost_left > 0) {
            cost += (double)(receiver_cost_left(transfer->receiver) + transfer->fill_cost_left);
            cost += is_first ? later * (double)transfer->first_cost : 0;
        } else if (is_first && transfer->kind->size == TRANSFER_SIZE_AVERAGE) {
            uncompared++;
        }
    }
    if (uncompared == 0) {
        return cost;
    }
    return measures->first_count == 0 ? -1
                                      : cost + (1 + later) * (double)measures->first_cost *
                                                   uncompared / measures->first_count;
}

static uint32_t seconds_for(const struct transfers *transfers, double cost)
{
    const struct transfer_measures *measures = &transfers->report.measures;
    uint64_t now_ns = transfers->env->now.ns, done = measures->cost - measures->older.cost;

    if (cost < 0 || is_stalled(&transfers->report, now_ns) ||
        store_lag_is_lasting(transfers->env) || (done == 0 && cost > 0)) {
        return ETA_UNKNOWN;
    }
    double elapsed_s = (double)(now_ns - measures->older.at_ns) / (double)NS_PER_SECOND;
    double seconds = done > 0 ? elapsed_s * cost / (double)done : 0;
    return seconds < ETA_UNKNOWN - 1 ? (uint32_t)seconds + 1 : ETA_UNKNOWN;
}

uint32_t estimate_seconds(const struct transfers *transfers)
{
    if (transfers->catching_up_count + transfers->moving_count + transfers->report.expected_count ==
        0) {
        return 0;
    }
    /* A catch-up may have begun since the last update. */
    return transfers->report.eta_s == 0 && transfers->catching_up_count > 0
               ? ETA_UNKNOWN
               : transfers->report.eta_s;
}

static void log_start(struct transfers *transfers)
{
    uint32_t behind = 0;

    for (uint32_t p = 0; p < transfers->env->options.partitions_count; p++) {
        const struct transfer *transfer = transfers->by_partition[p];
        behind += transfer != NULL && transfer->kind->effects.is_behind;
    }
    if (behind > 0) {
        env_log(transfers->env, LOG_INFO,
                "partition transfer started: %u partitions are behind, and keep serving", behind);
    }
    if (transfers->catching_up_count > behind) {
        env_log(transfers->env, LOG_INFO,
                "partition transfer started: %u partitions count toward no quorum until it ends",
                transfers->catching_up_count - behind);
    }
}

static void log_progress(struct transfers *transfers, uint32_t left)
{
    struct env *env = transfers->env;
    struct transfer_report *report = &transfers->report;
    uint64_t now_ns = env->now.ns;
    unsigned long long keys = env->stats.sync_keys - report->keys_before;
    unsigned long long bytes = env->stats.transfer_bytes_received - report->bytes_before;

    if (transfers->catching_up_count > 0 && report->began_ns == 0) {
        report->began_ns = report->logged_ns = now_ns;
        log_start(transfers);
    } else if (transfers->catching_up_count == 0 && report->began_ns != 0) {
        env_log(env, LOG_INFO, "partition transfer finished: %llu keys, %llu bytes in %llu s", keys,
                bytes, (unsigned long long)((now_ns - report->began_ns) / NS_PER_SECOND));
        report->began_ns = 0;
    } else if (left > 0 && !(transfers->paused && report->began_ns == 0) &&
               now_ns - report->logged_ns > PROGRESS_LOG_S * NS_PER_SECOND) {
        uint32_t eta_s = estimate_seconds(transfers);
        report->logged_ns = now_ns;
        env_log(env, LOG_INFO,
                "partition transfer in progress: %u partitions left, %llu keys, %llu bytes; time "
                "left: %s%s",
                left, keys, bytes,
                eta_s == ETA_UNKNOWN ? "unknown" : arena_printf(&env->step, "%u s", eta_s),
                store_lag_is_lasting(env) ? ", because compaction is behind" : "");
    }
}

bool estimate_is_active(const struct transfers *transfers)
{
    return transfers->report.measures.progress_ns != 0;
}

void estimate_update(struct transfers *transfers)
{
    struct transfer_report *report = &transfers->report;
    uint64_t now_ns = transfers->env->now.ns;
    bool has_turned = (transfers->catching_up_count > 0) != (report->began_ns != 0);
    uint32_t left;

    if (now_ns - report->updated_ns < NS_PER_SECOND / UPDATES_PER_SECOND && !has_turned) {
        return;
    }
    double cost = cost_left(transfers, &left);
    if (left > 0 && !estimate_is_active(transfers)) {
        estimate_on_progress(transfers, 0);
    }
    report->updated_ns = now_ns;
    report->eta_s = left > 0 ? seconds_for(transfers, cost) : 0;
    log_progress(transfers, left);
    if (left == 0) {
        report->measures = (struct transfer_measures){0};
    }
}

/* quorum/transfer/estimate.c - estimates the remaining time of this node's incoming transfers, and
 * logs their progress. */
#include "quorum/transfer/estimate.h"

#include "base/eta.h"
#include "quorum/env/env.h"
#include "quorum/transfer/transfer.h"

static const uint64_t SECOND_NS = 1000000000;

enum {
    WINDOW_S = 5,        /* The rate is sampled at this interval. A longer stall voids it. */
    PROGRESS_LOG_S = 10, /* The interval between progress messages. */
    UPDATES_PER_SECOND = 10,
};

static bool is_stalled(const struct transfer_report *report, uint64_t now_ns)
{
    return report->progress_ns == 0 || now_ns - report->progress_ns > WINDOW_S * SECOND_NS;
}

void estimate_on_progress(struct transfers *transfers, uint64_t cost)
{
    struct transfer_report *report = &transfers->report;
    uint64_t now_ns = transfers->env->now.ns;

    if (is_stalled(report, now_ns)) {
        report->older = report->newer = (struct rate_sample){now_ns, report->cost};
    } else if (now_ns - report->newer.at_ns >= WINDOW_S * SECOND_NS) {
        report->older = report->newer;
        report->newer = (struct rate_sample){now_ns, report->cost};
    }
    ASSERT(report->older.at_ns <= report->newer.at_ns);
    report->cost += cost;
    report->progress_ns = now_ns;
}

/* Return the cost that the transfers have left. A transfer that has not compared yet counts as an
 * average one. Set `count` to the number of transfers. */
static double cost_left(const struct transfers *transfers, uint32_t *count)
{
    uint32_t compared = 0;
    double cost = 0;

    *count = 0;
    for (uint32_t p = 0; p < transfers->env->options.partitions_count; p++) {
        const struct transfer *transfer = transfers->by_partition[p];
        if (transfer != NULL && transfer->progress.reason != TRANSFER_DROPPING) {
            (*count)++;
            /* Later sources mostly hold what the first one has sent. */
            compared += transfer->slot_end != 0 || transfer->merged_count > 0;
            cost += (double)transfer->cost_left;
        }
    }
    ASSERT(compared <= *count);
    return compared > 0 ? cost * *count / compared : 0;
}

static uint32_t seconds_left(const struct transfers *transfers)
{
    const struct transfer_report *report = &transfers->report;
    uint64_t now_ns = transfers->env->now.ns, done = report->cost - report->older.cost;
    uint32_t count;
    double left = cost_left(transfers, &count);

    if (count == 0) {
        return 0;
    }
    if (is_stalled(report, now_ns) || (done == 0 && left > 0)) {
        return ETA_UNKNOWN;
    }
    double elapsed_s = (double)(now_ns - report->older.at_ns) / (double)SECOND_NS;
    double seconds = done > 0 ? elapsed_s * left / (double)done : 0;
    return seconds < ETA_UNKNOWN - 1 ? (uint32_t)seconds + 1 : ETA_UNKNOWN;
}

uint32_t estimate_seconds(const struct transfers *transfers)
{
    if (transfers->catching_up_count + transfers->moving_count == 0) {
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
        behind += transfer != NULL && transfer->progress.reason == TRANSFER_TRUNCATED;
    }
    if (behind > 0) {
        env_log(transfers->env, 1,
                "partition transfer started: %u partitions are behind, and keep serving", behind);
    }
    if (transfers->catching_up_count > behind) {
        env_log(transfers->env, 1,
                "partition transfer started: %u partitions count toward no quorum until it ends",
                transfers->catching_up_count - behind);
    }
}

static void log_progress(struct transfers *transfers)
{
    struct env *env = transfers->env;
    struct transfer_report *report = &transfers->report;
    uint64_t now_ns = env->now.ns;
    uint32_t left = transfers->catching_up_count;

    if (left > 0 && report->began_ns == 0) {
        report->began_ns = report->logged_ns = now_ns;
        report->bytes_before = env->stats.transfer_bytes_received;
        report->keys_before = env->stats.sync_keys;
        log_start(transfers);
        return;
    }
    if (report->began_ns == 0) {
        return;
    }
    unsigned long long keys = env->stats.sync_keys - report->keys_before;
    unsigned long long bytes = env->stats.transfer_bytes_received - report->bytes_before;
    if (left == 0) {
        env_log(env, 1, "partition transfer finished: %llu keys, %llu bytes in %llu s", keys, bytes,
                (unsigned long long)((now_ns - report->began_ns) / SECOND_NS));
        report->began_ns = 0;
    } else if (now_ns - report->logged_ns > PROGRESS_LOG_S * SECOND_NS) {
        uint32_t eta_s = estimate_seconds(transfers);
        report->logged_ns = now_ns;
        env_log(env, 1,
                "partition transfer in progress: %u partitions left, %llu keys, %llu bytes; time "
                "left: %s",
                left, keys, bytes,
                eta_s == ETA_UNKNOWN ? "unknown" : arena_printf(&env->step, "%u s", eta_s));
    }
}

void estimate_update(struct transfers *transfers)
{
    struct transfer_report *report = &transfers->report;
    uint64_t now_ns = transfers->env->now.ns;

    if (now_ns - report->updated_ns >= SECOND_NS / UPDATES_PER_SECOND) {
        report->updated_ns = now_ns;
        report->eta_s = seconds_left(transfers);
    }
    log_progress(transfers);
}

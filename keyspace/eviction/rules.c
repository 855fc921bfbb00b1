/* keyspace/eviction/rules.c - the arithmetic of eviction. */
#include "keyspace/eviction/rules.h"

#include "base/time_units.h"

enum {
    /* The window grows by a quarter in each round trip, so the delay that it causes does too. */
    WINDOW_GROWTH_DIVISOR = 4,
    /* A delete is slow if it loses this part of the time that the fastest one left of
     * request-timeout-ms. A SET may wait for a delete's lock, and as long again in the queues. */
    SLOW_DIVISOR = 3,
    /* Eviction has stalled if no node has evicted a key for this long. That is longer than a delete
     * may take, so eviction that is only slow does not count. */
    STALLED_MS = EVICTION_TIMEOUT_MS + 1000,
    /* While eviction has stalled, one write passes at this interval: no client waits for ever, and
     * little is added. */
    TRICKLE_MS = 250,
};

static uint64_t slack_of(const struct size_limit *limit)
{
    return limit->max_bytes / LIMIT_SLACK_DIVISOR;
}

bool rules_is_near_limit(const struct size_limit *limit)
{
    return limit->used_bytes - MIN(limit->max_bytes, limit->used_bytes) <= 2 * slack_of(limit);
}

struct share_plan rules_plan_share(const struct size_limit *limit, const struct share_input *node)
{
    ASSERT(limit->used_bytes > limit->max_bytes);
    ASSERT(node->room_count > 0);
    /* A node may look at the size again before it has heard of the others' evictions, so a cycle
     * takes only half of the excess. Up to the slack is added for the writes that arrive. */
    uint64_t excess_bytes = limit->used_bytes - limit->max_bytes;
    uint64_t cycle_bytes = excess_bytes / 2 + MIN(excess_bytes, slack_of(limit));
    uint64_t share_bytes = (uint64_t)((double)cycle_bytes * node->part);
    double keys = (double)(share_bytes - MIN(node->spent_bytes, share_bytes)) / node->mean_bytes;
    struct share_plan plan = {SHARE_EVICT, .share_bytes = share_bytes, .victims_max = 1};

    if (keys >= 1) {
        plan.victims_max = (uint32_t)MIN(keys, (double)node->room_count);
        plan.fills_window = keys >= plan.victims_max + 1;
    } else if (node->spent_bytes > 0) {
        plan.verdict = SHARE_USED_UP;
    } else {
        /* If all nodes rounded a small share up, they would evict a key each, and if down, none.
         * The parts add up to 1, so even an excess of one byte evicts about one key. */
        plan.verdict = SHARE_BY_CHANCE;
        plan.chance = MAX(keys, node->part);
    }
    return plan;
}

void rules_adjust_window(struct delete_window *window, const struct delete_timing *timing)
{
    uint64_t took_ns = timing->ended_ns - timing->started_ns;

    if (timing->has_evicted) {
        window->fastest_ns = MIN(window->fastest_ns, took_ns);
    }
    /* A delete that began before the last halving was delayed by the larger window. */
    if (timing->started_ns < window->halved_ns) {
        return;
    }
    /* Only plain operations end at request-timeout-ms. If none ran beside the delete, the writers
     * that wait are better served by a large window, and the delete need only keep one round's
     * growth of it away from its own timeout. */
    uint64_t base_ns = MIN(window->fastest_ns, timing->request_timeout_ns);
    uint64_t slow_ns =
        timing->was_alone
            ? EVICTION_TIMEOUT_MS * NS_PER_MS / (WINDOW_GROWTH_DIVISOR + 1) * WINDOW_GROWTH_DIVISOR
            : base_ns + (timing->request_timeout_ns - base_ns) / SLOW_DIVISOR;
    if (took_ns > slow_ns) {
        window->size = MAX(window->size / 2, (double)EVICTIONS_MIN);
        window->halved_ns = timing->ended_ns;
    } else if (timing->fills_window) {
        window->size = MIN(window->size + 1.0 / WINDOW_GROWTH_DIVISOR, (double)EVICTIONS_MAX);
    }
}

/* A delete frees no space at once, so the free space cannot tell when to stop. It gives the amount
 * to delete in each period instead: nothing at the margin, and half of the data at the reserve. The
 * store compacts a range only when a good part of it is deleted, so less would free nothing.
 * Nothing is deleted if the disk would be below its reserve even without the data. */
struct disk_pressure rules_disk_pressure(uint64_t free_bytes, uint64_t reserve_bytes,
                                         uint64_t data_bytes)
{
    uint64_t margin_bytes = MIN(reserve_bytes, data_bytes) / 2;
    uint64_t above_bytes = MIN(free_bytes - MIN(free_bytes, reserve_bytes), margin_bytes);

    if (margin_bytes == 0 || data_bytes <= reserve_bytes - MIN(free_bytes, reserve_bytes)) {
        return (struct disk_pressure){0};
    }
    return (struct disk_pressure){.part = (1 - (double)above_bytes / (double)margin_bytes) / 2,
                                  .is_short = above_bytes < margin_bytes / 2};
}

/* Beyond the slack, the writes of all members together may use half of what the size falls. At most
 * the slack of that fall is kept for later writes. A short request can add much data, as SETRANGE
 * does, so the ceiling never follows the size upward while the limit stays. */
static bool descend(struct size_descent *descent, const struct size_limit *limit,
                    const struct write_request *write)
{
    uint64_t cost_bytes = 2 * write->bytes * write->members_count;
    uint64_t needed_bytes = limit->used_bytes + cost_bytes;

    /* Writes raise the size while keys are evicted, so only their count shows progress. */
    if (descent->ceiling_bytes == 0 || descent->evicted_count != limit->evicted_count) {
        descent->evicted_count = limit->evicted_count;
        descent->stalled_ns = write->now_ns + STALLED_MS * NS_PER_MS;
    }
    if (descent->ceiling_bytes == 0 || descent->max_bytes != limit->max_bytes) {
        descent->ceiling_bytes = MAX(descent->ceiling_bytes, limit->used_bytes);
        descent->max_bytes = limit->max_bytes;
    }
    descent->ceiling_bytes = MIN(descent->ceiling_bytes, needed_bytes + slack_of(limit));
    if (descent->ceiling_bytes >= needed_bytes) {
        descent->ceiling_bytes -= cost_bytes;
        return true;
    }
    if (write->now_ns >= descent->stalled_ns) {
        descent->stalled_ns = write->now_ns + TRICKLE_MS * NS_PER_MS;
        return true;
    }
    return false;
}

bool rules_admit(struct size_descent *descent, const struct size_limit *limit,
                 const struct write_request *write)
{
    if (limit->max_bytes == UINT64_MAX) {
        descent->ceiling_bytes = 0;
        return true;
    }
    if (limit->used_bytes <= limit->max_bytes + slack_of(limit)) {
        descent->ceiling_bytes = 0;
    }
    /* When a cache and a database that is never evicted share a limit, the writers of the cache
     * should be slowed first. The other database therefore has twice the slack. */
    uint64_t top_bytes = limit->max_bytes + slack_of(limit) * (write->is_kept ? 2 : 1);
    if (limit->used_bytes <= top_bytes) {
        /* The size lacks the writes in flight, of which every member may have as many. */
        return write->running_bytes * write->members_count <= top_bytes - limit->used_bytes;
    }
    if (limit->databases == 0) {
        return true;
    }
    return descend(descent, limit, write);
}

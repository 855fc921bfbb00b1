#include "redis/activity/activity.h"

#include "base/prng.h"
#include "redis/session/invocation.h"

enum {
    SAMPLED_KEYS_MAX = 16, /* Of one request. */
    SAMPLES_MIN = 4,       /* A key with fewer samples in a window may have been lucky. */
};

struct activity {
    uint64_t start_ms;     /* Of the current interval, in wall-clock time. */
    uint32_t until_sample; /* Requests to skip before the next sample. */
    struct prng prng;
    struct hot_keys_top top;
    struct hot_keys sketch;
    struct timeline timeline;
    uint64_t syncs_count, syncs_sum_us; /* The totals in the last shell statistics. */
    uint64_t sync_mean_us;              /* Of the last statistics that had new syncs. */
    uint64_t sync_us;
};

struct activity *activity_new(struct clients *clients)
{
    struct activity *activity = mem_alloc_zero(1, sizeof(*activity));

    prng_init(&activity->prng, clients->seed);
    return activity;
}

void activity_free(struct clients *clients)
{
    mem_free(clients->activity);
}

/* Commands without keys are left out. Most of them are monitoring, such as the console's own. */
static struct timeline_counts totals_of(const struct clients *clients)
{
    static const enum timeline_counter BY_CLASS[REQUEST_CLASS_OTHER] = {
        [REQUEST_CLASS_READ] = TIMELINE_READS,
        [REQUEST_CLASS_WRITE] = TIMELINE_WRITES,
        [REQUEST_CLASS_TRANSACTION] = TIMELINE_TRANSACTIONS,
    };
    const uint64_t *errors = clients->errors.by_kind;
    struct timeline_counts totals = {{
        [TIMELINE_REJECTED] = errors[ERROR_KIND_TRYAGAIN] + errors[ERROR_KIND_BUSY] +
                              errors[ERROR_KIND_MISCONF] + errors[ERROR_KIND_LOADING] +
                              errors[ERROR_KIND_CLUSTERDOWN],
        [TIMELINE_UNCERTAIN] = errors[ERROR_KIND_UNCERTAIN],
        [TIMELINE_CLIENT_ERRORS] = errors[ERROR_KIND_AUTH] + errors[ERROR_KIND_OTHER],
    }};

    for (unsigned kind = 0; kind < ARRAY_COUNT(BY_CLASS); kind++) {
        for (unsigned i = 0; i < DURATION_BUCKETS; i++) {
            totals.of[BY_CLASS[kind]] += clients->stats.durations[kind].counts[i];
            totals.of[TIMELINE_DURATIONS + i] += clients->stats.durations[kind].counts[i];
        }
    }
    return totals;
}

uint64_t activity_interval(const struct clients *clients)
{
    return clients->activity->start_ms / TIMELINE_INTERVAL_MS;
}

const struct timeline *activity_timeline(struct clients *clients)
{
    struct timeline_counts totals = totals_of(clients);

    timeline_add(&clients->activity->timeline, activity_interval(clients), &totals);
    return &clients->activity->timeline;
}

const struct hot_keys_top *activity_hot_keys(const struct clients *clients)
{
    return &clients->activity->top;
}

static void begin_interval(struct clients *clients, uint64_t interval)
{
    struct activity *activity = clients->activity;
    uint64_t windows_passed = interval / ACTIVITY_WINDOW_INTERVALS -
                              activity_interval(clients) / ACTIVITY_WINDOW_INTERVALS;

    (void)activity_timeline(clients);
    if (windows_passed > 0) {
        hot_keys_take(&activity->sketch, SAMPLES_MIN, &activity->top);
    }
    if (windows_passed > 1) {
        activity->top.count = 0; /* The last window was idle. */
    }
    activity->start_ms = interval * TIMELINE_INTERVAL_MS;
}

void activity_on_event(struct clients *clients)
{
    uint64_t now_ms = (uint64_t)clients->now.wall_ms;

    /* If the clock was set back, the difference wraps around, which also ends the interval. */
    if (now_ms - clients->activity->start_ms >= TIMELINE_INTERVAL_MS) {
        begin_interval(clients, now_ms / TIMELINE_INTERVAL_MS);
    }
}

void activity_on_stats(struct clients *clients)
{
    const struct shell_stats *shell = clients->io.shell_stats(clients->io.context);
    struct activity *activity = clients->activity;
    uint64_t count = 0;

    if (shell == NULL) {
        return;
    }
    for (unsigned i = 0; i < DURATION_BUCKETS; i++) {
        count += shell->fsyncs.counts[i];
    }
    if (count > activity->syncs_count) {
        activity->sync_mean_us =
            (shell->fsyncs.sum_us - activity->syncs_sum_us) / (count - activity->syncs_count);
        activity->sync_us = activity->sync_mean_us;
    } else {
        activity->sync_us = MAX(activity->sync_mean_us, shell->disk_wait_ms * 1000);
    }
    activity->syncs_count = count;
    activity->syncs_sum_us = shell->fsyncs.sum_us;
}

uint64_t activity_sync_us(const struct clients *clients)
{
    return clients->activity->sync_us;
}

static void sample(const struct invocation *in)
{
    struct activity *activity = in->clients->activity;
    struct command_keys keys = command_keys(in->command, in->argv, in->argc);

    /* A fixed distance would see only one key of a workload that cycles through its keys. */
    activity->until_sample = (uint32_t)prng_below(&activity->prng, 2 * ACTIVITY_SAMPLE_EVERY - 1);
    for (uint32_t i = 0; i < keys.count && i < SAMPLED_KEYS_MAX; i++) {
        hot_keys_add(&activity->sketch, in->clients->seed, in->session->database,
                     in->argv[command_key_index(&keys, i)]);
    }
}

void activity_on_request(const struct invocation *in)
{
    if (in->clients->activity->until_sample-- == 0) {
        sample(in);
    }
}

#include "redis/session/overload.h"

#include "base/mutant.h"
#include "base/time_units.h"

enum {
    /* A program that exits closes all its connections at once, which can touch two intervals. */
    BAD_INTERVALS_MIN = 3,
    SERVED_PER_GAVE_UP = 4,
    WAIT_DIVISOR = 8, /* A request may spend this part of its client's timeout in the queue. */
};

static const uint64_t INTERVAL_NS = 200 * NS_PER_MS;
static const uint64_t AFTER_SIGNS_NS = 5 * NS_PER_SECOND;
static const uint64_t AFTER_SHED_NS = NS_PER_SECOND;

bool overload_is_active(const struct overload *overload, uint64_t now_ns)
{
    return now_ns < overload->shed_until_ns &&
           (now_ns < overload->signs_until_ns || MUTANT(shedding_sustains_itself));
}

uint64_t overload_wait_max_ns(const struct overload *overload)
{
    return overload->client_timeout_ns / WAIT_DIVISOR;
}

uint64_t overload_run_max_ns(const struct overload *overload)
{
    return overload->client_timeout_ns / 2;
}

void overload_begin(struct overload *overload, uint64_t now_ns, uint64_t client_timeout_ns)
{
    if (!overload_is_active(overload, now_ns)) {
        *overload = (struct overload){.bad_intervals = 0};
    }
    overload->client_timeout_ns = client_timeout_ns;
    overload->signs_until_ns = now_ns + AFTER_SIGNS_NS;
    overload->shed_until_ns = now_ns + AFTER_SHED_NS;
}

static bool have_many_given_up(const struct overload_interval *interval)
{
    return interval->gave_up_count > 0 &&
           interval->gave_up_count * SERVED_PER_GAVE_UP >= interval->served_count;
}

/* A window that shrinks makes the queue longer, and one that grows lets pipelines run more
 * operations. Only more clients raise both peaks. */
static bool is_falling_behind(const struct overload *overload, const struct overload_sample *sample)
{
    bool has_grown = sample->queued_count > overload->queued_peak &&
                     sample->queued_count + sample->running_count > overload->demand_peak;

    return (has_grown || MUTANT(standing_queue_is_shed)) &&
           sample->waited_ns >= sample->timeout_ns && sample->queued_count > sample->window &&
           !MUTANT(growing_queue_ignored);
}

static void end_interval(struct overload *overload, const struct overload_sample *sample)
{
    const struct overload_interval *interval = &overload->interval;
    uint64_t client_timeout_ns = sample->timeout_ns;

    if (have_many_given_up(interval) && !MUTANT(client_timeouts_ignored)) {
        client_timeout_ns = MIN(client_timeout_ns, interval->waited_ns / interval->gave_up_count);
        overload->bad_intervals++;
    } else if (is_falling_behind(overload, sample)) {
        overload->bad_intervals++;
    } else {
        overload->bad_intervals = 0;
    }
    bool has_just_ended = overload->signs_until_ns != 0 &&
                          !overload_is_active(overload, sample->now_ns) &&
                          sample->now_ns < overload->signs_until_ns + AFTER_SIGNS_NS;
    if (overload->bad_intervals >= (has_just_ended ? 1U : BAD_INTERVALS_MIN)) {
        overload_begin(overload, sample->now_ns, client_timeout_ns);
    }
    if (overload_is_active(overload, sample->now_ns)) { /* Later growth is measured from here. */
        overload->queued_peak = 0;
        overload->demand_peak = 0;
    }
    overload->queued_peak = MAX(overload->queued_peak, sample->queued_count);
    overload->demand_peak =
        MAX(overload->demand_peak, sample->queued_count + sample->running_count);
    overload->interval = (struct overload_interval){.began_ns = sample->now_ns,
                                                    .results_before = sample->results_count};
}

/* An interval ends only after the node has made progress. A stall, as after the failure of another
 * node, is therefore a single interval, however long it lasts. */
static void advance(struct overload *overload, const struct overload_sample *sample,
                    bool has_progressed)
{
    struct overload_interval *interval = &overload->interval;

    if (interval->began_ns == 0) {
        interval->began_ns = sample->now_ns;
        interval->results_before = sample->results_count;
    }
    if (has_progressed && sample->now_ns >= interval->began_ns + INTERVAL_NS) {
        end_interval(overload, sample);
    }
}

void overload_on_admitted(struct overload *overload, const struct overload_sample *sample)
{
    overload->interval.served_count += sample->is_first;
    advance(overload, sample, true /* has_progressed */);
}

void overload_on_gave_up(struct overload *overload, const struct overload_sample *sample)
{
    overload->interval.gave_up_count++;
    overload->interval.waited_ns += sample->waited_ns;
    if (sample->queued_count > 0) {
        advance(overload, sample, sample->results_count != overload->interval.results_before);
    }
}

void overload_on_shed(struct overload *overload, uint64_t now_ns)
{
    if (overload_is_active(overload, now_ns)) {
        overload->shed_until_ns = now_ns + AFTER_SHED_NS;
    }
}

/* A batch of results can empty the queue for a moment, so the signs are forgotten only when an
 * interval is long overdue. */
void overload_on_empty(struct overload *overload, uint64_t now_ns)
{
    overload->queued_peak = 0;
    overload->demand_peak = 0;
    if (now_ns >= overload->interval.began_ns + BAD_INTERVALS_MIN * INTERVAL_NS &&
        !overload_is_active(overload, now_ns)) {
        *overload = (struct overload){.bad_intervals = 0};
    }
}

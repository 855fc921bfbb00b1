/* quorum/env/hedge.c - decides when a read request is also sent to another replica, and limits how
 * often. */
#include "quorum/env/hedge.h"

#include "base/base.h"

/* Return the bucket for a time: its highest set bit and the next two bits. */
static unsigned bucket_of(uint64_t microseconds)
{
    if (microseconds < 4) {
        return (unsigned)microseconds;
    }
    unsigned octave = 63U - (unsigned)__builtin_clzll(microseconds);
    unsigned bucket = (octave - 1) * 4 + (unsigned)(microseconds >> (octave - 2) & 3);
    return MIN(bucket, (unsigned)HEDGE_BUCKETS - 1);
}

/* Return the exclusive upper bound of a bucket, in microseconds. */
static uint64_t bucket_end(unsigned bucket)
{
    ASSERT(bucket < HEDGE_BUCKETS);
    if (bucket < 4) {
        return bucket + 1U;
    }
    unsigned octave = bucket / 4 + 1;
    return (uint64_t)(4 + bucket % 4 + 1) << (octave - 2);
}

void hedge_note(struct hedge_times *times, uint64_t nanoseconds)
{
    times->counts[bucket_of(nanoseconds / 1000)]++;
    times->total++;
    if (times->total < HEDGE_WINDOW) {
        return;
    }
    times->total = 0;
    for (unsigned i = 0; i < HEDGE_BUCKETS; i++) {
        times->counts[i] /= 2;
        times->total += times->counts[i];
    }
    ASSERT(times->total < HEDGE_WINDOW);
}

static uint32_t count_of_doubling(const uint16_t counts[4])
{
    return (uint32_t)counts[0] + counts[1] + counts[2] + counts[3];
}

uint64_t hedge_p95_ns(const struct hedge_times *times)
{
    uint32_t within = 0;

    if (times->total < HEDGE_SAMPLES_MIN) {
        return 0;
    }
    /* Every read asks for this, so the search first passes over whole doublings. */
    uint32_t wanted = (times->total * 95 + 99) / 100;
    unsigned bucket = 0;
    while (within + count_of_doubling(&times->counts[bucket]) < wanted) {
        within += count_of_doubling(&times->counts[bucket]);
        bucket += 4;
        ASSERT(bucket < HEDGE_BUCKETS);
    }
    while (within + times->counts[bucket] < wanted) {
        within += times->counts[bucket];
        bucket++;
    }
    return bucket_end(bucket) * 1000;
}

void hedge_init(struct hedge_budget *budget)
{
    budget->hundredths = HEDGE_SAVED_MAX;
}

void hedge_earn(struct hedge_budget *budget)
{
    budget->hundredths = MIN(budget->hundredths + HEDGE_EARNED, (uint32_t)HEDGE_SAVED_MAX);
}

bool hedge_take(struct hedge_budget *budget)
{
    ASSERT(budget->hundredths <= HEDGE_SAVED_MAX);
    if (budget->hundredths < HEDGE_COST) {
        return false;
    }
    budget->hundredths -= HEDGE_COST;
    return true;
}

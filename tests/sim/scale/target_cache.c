#include "tests/sim/scale/target_cache.h"

#include "base/hash.h"
#include "ring/change_target.h"
#include "ring/place.h"
#include "tests/sim/scale/scale.h"

void change_target_compute(const struct configuration *configuration, struct place *target);

static struct target_costs costs;
static struct {
    uint64_t hash;
    struct place target;
} cached[64];

void change_target(const struct configuration *configuration, struct place *target)
{
    uint64_t start_ns = clock_ns(CLOCK_THREAD_CPUTIME_ID);
    struct buf encoded;

    buf_init(&encoded, SIZE_MAX);
    configuration_encode(configuration, &encoded);
    uint64_t hash = hash_xxh3(buf_bytes(&encoded)), at = hash % ARRAY_COUNT(cached);
    buf_release(&encoded);
    if (cached[at].hash != hash) {
        cached[at].hash = hash;
        place_release(&cached[at].target);
        change_target_compute(configuration, &cached[at].target);
    }
    scale_copy_place(target, &cached[at].target);
    uint64_t used_ns = clock_ns(CLOCK_THREAD_CPUTIME_ID) - start_ns;
    costs.calls++;
    costs.cpu_ns += used_ns;
    costs.longest_ns = MAX(costs.longest_ns, used_ns);
}

struct target_costs target_cache_costs(void)
{
    return costs;
}

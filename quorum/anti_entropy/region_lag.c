/* quorum/anti_entropy/region_lag.c - measures how far the other regions are behind this node. */
#include "quorum/anti_entropy/region_lag.h"

#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/vnode/vnodes.h"

#include <string.h>

/* A replica that receives each write as it is sent confirms a mark within this many rounds. */
enum { CONFIRM_ROUNDS = VNODE_REMOTE_REPORT_ROUNDS + 3 };

struct lag_mark {
    struct dotset dots;
    uint64_t taken_ns;     /* When `dots` was this vnode's dot set; 0: there is no mark. */
    uint64_t confirmed_ns; /* The replica has every write that this vnode had at that time. */
};

struct lag_marks {
    struct lag_mark by_replica[VNODE_REPLICAS_MAX];
};

void region_lag_init(struct region_lag *lag, const struct vnodes *vnodes)
{
    lag->vnodes = vnodes;
    lag->by_partition =
        mem_alloc_zero(vnodes->env->options.partitions_count, sizeof(lag->by_partition[0]));
}

void region_lag_release(struct region_lag *lag)
{
    for (uint32_t p = 0; p < lag->vnodes->env->options.partitions_count; p++) {
        region_lag_on_replicas(lag, (uint16_t)p);
    }
    mem_free(lag->by_partition);
}

void region_lag_on_replicas(struct region_lag *lag, uint16_t partition)
{
    struct lag_marks *marks = lag->by_partition[partition];

    if (marks != NULL) {
        for (unsigned i = 0; i < VNODE_REPLICAS_MAX; i++) {
            dotset_release(&marks->by_replica[i].dots);
        }
    }
    mem_free(marks);
    lag->by_partition[partition] = NULL;
}

/* Return how many of `dots` are missing from the report of `member`, apart from those that its own
 * region has issued. */
static uint64_t count_missing(const struct env *env, const struct dotset *dots,
                              const struct dotset *report, uint16_t member)
{
    uint64_t count = 0;

    for (uint32_t i = 0; i < dots->count; i++) {
        const struct dotset one = {.intervals = &dots->intervals[i], .count = 1};
        uint64_t issuer = dot_issuer((struct dot){dots->intervals[i].actor, 1}) - 1;
        if (issuer >= env->options.members_count ||
            strcmp(member_region(env, (uint16_t)issuer), member_region(env, member)) != 0) {
            count += dotset_missing_count(&one, report);
        }
    }
    return count;
}

static void update_mark(struct lag_mark *mark, const struct vnodes *vnodes, uint16_t partition,
                        unsigned replica)
{
    const struct env *env = vnodes->env;
    const struct vnode *vnode = &vnodes->partitions[partition];
    const struct dotset *report = &vnode->reports[replica];
    uint16_t member = env->replicas[partition].members[replica];

    if (mark->confirmed_ns == 0) {
        mark->confirmed_ns = env->now.ns;
    }
    if (!vnode->report_valid[replica]) {
        return;
    }
    if (dotset_covers(report, &vnode->vector) ||
        count_missing(env, &vnode->vector, report, member) == 0) {
        mark->confirmed_ns = env->now.ns;
        mark->taken_ns = 0;
    } else if (mark->taken_ns == 0 || count_missing(env, &mark->dots, report, member) == 0) {
        mark->confirmed_ns = MAX(mark->confirmed_ns, mark->taken_ns);
        mark->taken_ns = env->now.ns;
        dotset_copy(&mark->dots, &vnode->vector);
    }
}

void region_lag_update(struct region_lag *lag, uint16_t partition)
{
    const struct env *env = lag->vnodes->env;
    const struct replica_list *replicas = &env->replicas[partition];

    ASSERT(replicas->self >= 0);
    if (lag->by_partition[partition] == NULL) {
        lag->by_partition[partition] = mem_alloc_zero(1, sizeof(struct lag_marks));
    }
    for (unsigned i = 0; i < replicas->count; i++) {
        if (!mask_has(replicas->local, i)) {
            update_mark(&lag->by_partition[partition]->by_replica[i], lag->vnodes, partition, i);
        }
    }
}

/* Return the age of the oldest write that a replica lacks. One that has been connected since its
 * last confirmed mark, and is not late with the next, gets the writes as fast as the heartbeats,
 * which share their connection. For any other, the result is an upper bound. */
static uint64_t age_ms_of(const struct env *env, const struct lag_mark *mark, uint16_t index)
{
    const struct member *member = &env->members[index];
    uint64_t patience_ms = (uint64_t)CONFIRM_ROUNDS * env->config->anti_entropy_interval_ms;
    uint64_t bound_ms = (env->now.ns - mark->confirmed_ns) / NS_PER_MS;
    bool keeps_up =
        member->live && member->live_since_ns <= mark->confirmed_ns &&
        (env->now.ns - MAX(mark->taken_ns, mark->confirmed_ns)) / NS_PER_MS <= patience_ms;

    return keeps_up ? MIN(bound_ms, member->ping_us / 1000) : bound_ms;
}

/* Return what one replica has yet to confirm. Without a report, as after a restart during a split,
 * that is the dot log, which keeps the writes that any replica lacks. */
static struct unconfirmed lag_of_replica(const struct region_lag *lag, uint16_t partition,
                                         unsigned replica)
{
    const struct env *env = lag->vnodes->env;
    const struct vnode *vnode = &lag->vnodes->partitions[partition];
    const struct lag_marks *marks = lag->by_partition[partition];
    uint16_t member = env->replicas[partition].members[replica];
    uint64_t writes = vnode->report_valid[replica]
                          ? count_missing(env, &vnode->vector, &vnode->reports[replica], member)
                          : vnode->log.count + log_archive_count(lag->vnodes, partition);
    bool has_age = writes > 0 && marks != NULL && marks->by_replica[replica].confirmed_ns != 0;

    return (struct unconfirmed){writes,
                                has_age ? age_ms_of(env, &marks->by_replica[replica], member) : 0};
}

struct unconfirmed region_lag_of(const struct region_lag *lag, uint16_t member)
{
    const struct env *env = lag->vnodes->env;
    struct unconfirmed sum = {0};

    if (env->members[member].is_remote) {
        for (uint32_t p = 0; p < env->options.partitions_count; p++) {
            uint32_t region =
                env->replicas[p].self >= 0 ? placement_region_mask(env, (uint16_t)p, member) : 0;
            struct unconfirmed least = {UINT64_MAX, UINT64_MAX};
            for (unsigned i = 0; region >> i != 0; i++) {
                if (mask_has(region, i)) {
                    struct unconfirmed one = lag_of_replica(lag, (uint16_t)p, i);
                    least = (struct unconfirmed){MIN(least.writes, one.writes),
                                                 MIN(least.age_ms, one.age_ms)};
                }
            }
            if (region != 0) {
                sum =
                    (struct unconfirmed){sum.writes + least.writes, MAX(sum.age_ms, least.age_ms)};
            }
        }
    }
    return sum;
}

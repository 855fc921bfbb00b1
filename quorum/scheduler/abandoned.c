#include "quorum/scheduler/abandoned.h"

/* Of the five seconds of guarantee 16, the peer needs up to peer-alive-ms to notice the close. */
static const uint64_t PATIENCE_NS = 3000000000;

struct member_jobs {
    struct map ids;
    uint64_t since_ns; /* When `ids` was last empty. */
};

static void jobs_free(struct member_jobs *jobs)
{
    map_release(&jobs->ids);
    mem_free(jobs);
}

void txn_abandoned_init(struct txn_abandoned *abandoned)
{
    map_init(&abandoned->by_member);
}

void txn_abandoned_release(struct txn_abandoned *abandoned)
{
    MAP_FOR (i, &abandoned->by_member) {
        jobs_free(abandoned->by_member.slots[i].value);
    }
    map_release(&abandoned->by_member);
}

void txn_abandoned_add(struct txn_abandoned *abandoned, uint16_t member, uint64_t id,
                       uint64_t now_ns)
{
    struct member_jobs *jobs = map_get(&abandoned->by_member, member);

    if (jobs == NULL) {
        jobs = mem_alloc(sizeof(*jobs));
        map_init(&jobs->ids);
        jobs->since_ns = now_ns;
        map_set(&abandoned->by_member, member, jobs);
    }
    map_set(&jobs->ids, id, jobs);
}

void txn_abandoned_remove(struct txn_abandoned *abandoned, uint16_t member, uint64_t id)
{
    struct member_jobs *jobs = map_get(&abandoned->by_member, member);

    if (jobs != NULL && map_remove(&jobs->ids, id) != NULL && jobs->ids.count == 0) {
        txn_abandoned_clear(abandoned, member);
    }
}

void txn_abandoned_clear(struct txn_abandoned *abandoned, uint16_t member)
{
    struct member_jobs *jobs = map_remove(&abandoned->by_member, member);

    if (jobs != NULL) {
        jobs_free(jobs);
    }
}

bool txn_abandoned_is_overdue(const struct txn_abandoned *abandoned, uint16_t member,
                              uint64_t now_ns)
{
    const struct member_jobs *jobs = map_get(&abandoned->by_member, member);

    return jobs != NULL && now_ns >= jobs->since_ns + PATIENCE_NS;
}

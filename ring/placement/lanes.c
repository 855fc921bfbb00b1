#include "ring/placement/lanes.h"

#include <string.h>

enum { NO_LANE = UINT16_MAX };

static void divide_members(struct lanes *lanes, const struct plan *plan)
{
    const struct domains *hosts = &plan->share.domains[DOMAIN_HOST];
    uint16_t sizes[RING_MEMBERS_MAX] = {0};

    lanes->count = 1;
    for (unsigned m = 0; m < plan->members_count; m++) {
        lanes->of_member[m] = sizes[hosts->of[m]]++;
        lanes->count = MAX(lanes->count, (unsigned)sizes[hosts->of[m]]);
    }
    if (hosts->limit > 1 || lanes->count * hosts->count != plan->members_count ||
        lanes->count > plan->partitions_count) {
        lanes->count = 1;
        memset(lanes->of_member, 0, sizeof(lanes->of_member));
    }
}

/* Return a lane that has room and at least `least` replicas of `partition`, or NO_LANE. */
static uint16_t find_lane(const struct lanes *lanes, const struct plan *plan, uint32_t partition,
                          unsigned least, const uint32_t *room)
{
    const uint16_t *replicas = plan_replicas(plan, partition);

    for (unsigned i = 0; i < plan->replicas_count && replicas[i] != PLAN_VACANT; i++) {
        uint16_t lane = lanes->of_member[replicas[i]];
        unsigned count = 0;
        for (unsigned j = i; j < plan->replicas_count && replicas[j] != PLAN_VACANT; j++) {
            count += lanes->of_member[replicas[j]] == lane;
        }
        if (count >= least && room[lane] > 0) {
            return lane;
        }
    }
    for (uint16_t lane = 0; lane < lanes->count && least == 0; lane++) {
        if (room[lane] > 0) {
            return lane;
        }
    }
    return NO_LANE;
}

void lanes_init(struct lanes *lanes, const struct plan *plan)
{
    uint32_t room[RING_MEMBERS_MAX];

    divide_members(lanes, plan);
    for (unsigned lane = 0; lane < lanes->count; lane++) {
        room[lane] = lanes_size(lanes, plan, lane);
    }
    lanes->of_partition = mem_alloc(plan->partitions_count * sizeof(uint16_t));
    for (uint32_t p = 0; p < plan->partitions_count; p++) {
        lanes->of_partition[p] = NO_LANE;
    }
    for (unsigned least = plan->replicas_count + 1; least-- > 0;) {
        for (uint32_t p = 0; p < plan->partitions_count; p++) {
            uint16_t *lane = &lanes->of_partition[p];
            if (*lane == NO_LANE && (*lane = find_lane(lanes, plan, p, least, room)) != NO_LANE) {
                room[*lane]--;
            }
        }
    }
}

void lanes_release(struct lanes *lanes)
{
    mem_free(lanes->of_partition);
}

uint32_t lanes_size(const struct lanes *lanes, const struct plan *plan, unsigned lane)
{
    ASSERT(lane < lanes->count);
    return (plan->partitions_count + lane) / lanes->count;
}

#include "ring/membership/fallbacks.h"

#include "base/groups.h"
#include "ring/host.h"

#include <stdlib.h>
#include <string.h>

/* -- The index. */

/* An eligible member. A region or rack is named by the lowest index in it. */
struct location {
    uint16_t region, rack, member;
};

static int compare_locations(const void *a, const void *b)
{
    const struct location *left = a, *right = b;

    if (left->region != right->region) {
        return left->region - right->region;
    }
    if (left->rack != right->rack) {
        return left->rack - right->rack;
    }
    return left->member - right->member;
}

/* Return whether `member` stores data, and is not in a region without replicas. */
static bool is_eligible(const struct region_counts *regions, const struct configured_member *member)
{
    return configured_member_stores(member) &&
           (regions->count == 0 || region_counts_find(regions, member->ring.rack) >= 0);
}

static void group_members(struct fallback_index *index, struct location *locations, uint16_t count)
{
    qsort(locations, count, sizeof(*locations), compare_locations);
    index->members_count = count;
    index->racks_count = index->regions_count = 0;
    for (uint16_t i = 0; i < count; i++) {
        if (i == 0 || locations[i].region != locations[i - 1].region) {
            index->regions[index->regions_count++] =
                (struct fallback_group){.first = index->racks_count};
        }
        if (i == 0 || locations[i].rack != locations[i - 1].rack) {
            index->racks[index->racks_count++] = (struct fallback_group){.first = i};
            index->regions[index->regions_count - 1].count++;
        }
        index->members[i] = locations[i].member;
        index->racks[index->racks_count - 1].count++;
    }
}

void fallbacks_index(const struct configuration *configuration, struct fallback_index *index)
{
    struct bytes regions[CONFIGURATION_MEMBERS_MAX] = {{0}};
    struct bytes racks[CONFIGURATION_MEMBERS_MAX] = {{0}}, hosts[CONFIGURATION_MEMBERS_MAX] = {{0}};
    struct location locations[CONFIGURATION_MEMBERS_MAX];
    uint16_t region_of_member[CONFIGURATION_MEMBERS_MAX], count = 0;

    index->configuration = configuration;
    index->has_hosts =
        configuration_count_hosts(configuration, configuration->n) == configuration->n;
    for (uint16_t i = 0; i < configuration->members_count; i++) {
        const struct ring_member *member = &configuration->members[i].ring;
        regions[i] = region_of(member->rack);
        racks[i] = bytes_of(member->rack);
        hosts[i] = host_name_of(member->name);
    }
    (void)groups_find(regions, configuration->members_count, region_of_member);
    (void)groups_find(racks, configuration->members_count, index->rack_of);
    (void)groups_find(hosts, configuration->members_count, index->host_of);
    for (uint16_t i = 0; i < configuration->members_count; i++) {
        if (is_eligible(&configuration->regions, &configuration->members[i])) {
            locations[count++] = (struct location){region_of_member[i], index->rack_of[i], i};
        }
    }
    group_members(index, locations, count);
}

/* -- The choice. */

/* Return the member that has the turn number `turn` for a partition, or CONFIGURATION_NO_MEMBER if
 * the rack that has the turn has no member left. Every eligible member has exactly one turn. */
static uint16_t member_in_turn(const struct fallback_index *index, uint32_t partition,
                               unsigned turn)
{
    struct fallback_group region = index->regions[(partition + turn) % index->regions_count];
    unsigned region_start = partition / index->regions_count;
    unsigned region_turn = turn / index->regions_count;

    struct fallback_group rack =
        index->racks[region.first + (region_start + region_turn) % region.count];
    unsigned rack_start = region_start / region.count;
    unsigned rack_turn = region_turn / region.count;

    if (rack_turn >= rack.count) {
        return CONFIGURATION_NO_MEMBER;
    }
    return index->members[rack.first + (rack_start + rack_turn) % rack.count];
}

/* Return whether `member` has the same entry in `groups` as one of the `count` in `others`. */
static bool shares_group(const uint16_t *groups, const uint16_t *others, unsigned count,
                         uint16_t member)
{
    for (unsigned i = 0; i < count; i++) {
        if (groups[others[i]] == groups[member]) {
            return true;
        }
    }
    return false;
}

unsigned fallbacks_choose(const struct fallback_index *index, uint32_t partition,
                          uint16_t *fallbacks, unsigned most)
{
    const struct configured_partition *replicas = &index->configuration->partitions[partition];
    const struct configured_set *set = &replicas->new;
    unsigned count = 0, preferred_count = 0, seen = 0;

    for (unsigned turn = 0; seen < index->members_count && count < most; turn++) {
        uint16_t member = member_in_turn(index, partition, turn);
        if (member == CONFIGURATION_NO_MEMBER) {
            continue;
        }
        seen++;
        /* A former replica is accepted. Its handoff lasts for as long as a replica is down, and in
         * a small cluster it is the only other member. */
        if (configured_set_has(set, member) || configured_set_has(&replicas->old, member)) {
            continue;
        }
        if (index->has_hosts && (shares_group(index->host_of, set->members, set->count, member) ||
                                 shares_group(index->host_of, fallbacks, count, member))) {
            continue;
        }
        unsigned at = count;
        if (!shares_group(index->rack_of, set->members, set->count, member)) {
            at = preferred_count++;
            memmove(&fallbacks[at + 1], &fallbacks[at], (count - at) * sizeof(fallbacks[0]));
        }
        fallbacks[at] = member;
        count++;
    }
    return count;
}

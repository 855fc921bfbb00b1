/* quorum/record/replicas.c - the replicas of one partition in one configuration. */
#include "quorum/record/replicas.h"

#include "quorum/record/tally.h"

void replica_set_init_quorums(struct replica_set *set, unsigned n, unsigned r, unsigned w)
{
    ASSERT(set->count <= REPLICA_SET_MAX);
    ASSERT(set->count > 0);
    bool shrunk = set->count < n;
    set->r = (uint8_t)(shrunk ? tally_majority_size(set->count) : r);
    set->w = (uint8_t)(shrunk ? tally_majority_size(set->count) : w);
}

const struct replica_set *replica_sets_authoritative(const struct replica_sets *sets)
{
    return sets->old.count > 0 ? &sets->old : &sets->new;
}

int replica_set_index(const struct replica_set *set, uint16_t member)
{
    for (int i = 0; i < set->count; i++) {
        if (set->members[i] == member) {
            return i;
        }
    }
    return -1;
}

bool replica_sets_is_leaving(const struct replica_sets *sets, uint16_t member)
{
    for (unsigned i = 0; i < sets->leaving_count; i++) {
        if (sets->leaving[i] == member) {
            return true;
        }
    }
    return false;
}

/* Return true if the members exist and are distinct, and R and W are attainable. */
static bool set_is_valid(const struct replica_set *set, unsigned members_count)
{
    bool valid = set->count <= REPLICA_SET_MAX;

    for (int i = 0; valid && i < set->count; i++) {
        valid = set->members[i] < members_count && replica_set_index(set, set->members[i]) == i;
    }
    return valid && (set->count == 0 ||
                     (set->r >= 1 && set->r <= set->count && set->w >= 1 && set->w <= set->count));
}

bool replica_sets_are_valid(const struct replica_sets *sets, unsigned members_count)
{
    bool valid =
        sets->epoch > 0 && sets->new.count > 0 &&
        sets->lost >> replica_sets_authoritative(sets)->count == 0 &&
        sets->leaving_count <= REPLICAS_LEAVING_MAX &&
        sets->fallbacks_count <= REPLICAS_FALLBACKS_MAX &&set_is_valid(&sets->old, members_count) &&
        set_is_valid(&sets->new, members_count);

    unsigned holders = sets->old.count;

    for (unsigned i = 0; valid && i < sets->new.count; i++) {
        holders += replica_set_index(&sets->old, sets->new.members[i]) < 0;
        valid = holders <= QUORUM_REPLICAS_MAX;
    }
    for (unsigned i = 0; valid && i < sets->leaving_count; i++) {
        uint16_t member = sets->leaving[i];
        valid = member < members_count && replica_set_index(&sets->old, member) < 0 &&
                replica_set_index(&sets->new, member) < 0;
    }
    for (unsigned i = 0; valid && i < sets->fallbacks_count; i++) {
        uint16_t member = sets->fallbacks[i];
        valid = member < members_count && replica_set_index(&sets->old, member) < 0 &&
                replica_set_index(&sets->new, member) < 0;
    }
    return valid;
}

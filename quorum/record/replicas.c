#include "quorum/record/replicas.h"

void replica_set_init_quorums(struct replica_set *set, unsigned n, unsigned r, unsigned w)
{
    ASSERT(set->count > 0);
    bool shrunk = set->count < n;
    set->r = (uint8_t)(shrunk ? set->count / 2U + 1U : r);
    set->w = (uint8_t)(shrunk ? set->count / 2U + 1U : w);
}

const struct replica_set *replica_sets_authoritative(const struct replica_sets *owners)
{
    return owners->old.count > 0 ? &owners->old : &owners->new;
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

bool replica_sets_is_leaving(const struct replica_sets *owners, uint16_t member)
{
    for (unsigned i = 0; i < owners->leaving_count; i++) {
        if (owners->leaving[i] == member) {
            return true;
        }
    }
    return false;
}

/* Distinct members that exist, and quorums that can be had. */
static bool set_is_sound(const struct replica_set *set, unsigned members_count)
{
    bool sound = set->count <= REPLICA_SET_MAX;

    for (int i = 0; sound && i < set->count; i++) {
        sound = set->members[i] < members_count && replica_set_index(set, set->members[i]) == i;
    }
    return sound && (set->count == 0 ||
                     (set->r >= 1 && set->r <= set->count && set->w >= 1 && set->w <= set->count));
}

bool replica_sets_are_valid(const struct replica_sets *owners, unsigned members_count)
{
    bool sound = owners->epoch > 0 && owners->new.count > 0 &&
                 owners->lost >> replica_sets_authoritative(owners)->count == 0 &&
                 owners->leaving_count <= REPLICAS_LEAVING_MAX &&
                 owners->fallbacks_count <=
                     REPLICAS_FALLBACKS_MAX &&set_is_sound(&owners->old, members_count) &&
                 set_is_sound(&owners->new, members_count);

    for (unsigned i = 0; sound && i < owners->leaving_count; i++) {
        uint16_t member = owners->leaving[i];
        sound = member < members_count && replica_set_index(&owners->old, member) < 0 &&
                replica_set_index(&owners->new, member) < 0;
    }
    for (unsigned i = 0; sound && i < owners->fallbacks_count; i++) {
        uint16_t member = owners->fallbacks[i];
        sound = member < members_count && replica_set_index(&owners->old, member) < 0 &&
                replica_set_index(&owners->new, member) < 0;
    }
    return sound;
}

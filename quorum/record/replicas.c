#include "quorum/record/replicas.h"

void owner_set_shape(struct owner_set *set, unsigned n, unsigned r, unsigned w)
{
    ASSERT(set->count > 0);
    bool shrunk = set->count < n;
    set->r = (uint8_t)(shrunk ? set->count / 2U + 1U : r);
    set->w = (uint8_t)(shrunk ? set->count / 2U + 1U : w);
}

const struct owner_set *owners_knowing(const struct owners *owners)
{
    return owners->old.count > 0 ? &owners->old : &owners->new;
}

int owner_set_index(const struct owner_set *set, uint16_t member)
{
    for (int i = 0; i < set->count; i++) {
        if (set->members[i] == member) {
            return i;
        }
    }
    return -1;
}

bool owners_leaves(const struct owners *owners, uint16_t member)
{
    for (unsigned i = 0; i < owners->leaving_count; i++) {
        if (owners->leaving[i] == member) {
            return true;
        }
    }
    return false;
}

/* Distinct members that exist, and quorums that can be had. */
static bool set_is_sound(const struct owner_set *set, unsigned members_count)
{
    bool sound = set->count <= OWNERS_SET_MAX;

    for (int i = 0; sound && i < set->count; i++) {
        sound = set->members[i] < members_count && owner_set_index(set, set->members[i]) == i;
    }
    return sound && (set->count == 0 ||
                     (set->r >= 1 && set->r <= set->count && set->w >= 1 && set->w <= set->count));
}

bool owners_are_sound(const struct owners *owners, unsigned members_count)
{
    bool sound = owners->epoch > 0 && owners->new.count > 0 &&
                 owners->lost >> owners_knowing(owners)->count == 0 &&
                 owners->leaving_count <= OWNERS_LEAVING_MAX &&
                 owners->fallbacks_count <=
                     OWNERS_FALLBACKS_MAX &&set_is_sound(&owners->old, members_count) &&
                 set_is_sound(&owners->new, members_count);

    for (unsigned i = 0; sound && i < owners->leaving_count; i++) {
        uint16_t member = owners->leaving[i];
        sound = member < members_count && owner_set_index(&owners->old, member) < 0 &&
                owner_set_index(&owners->new, member) < 0;
    }
    for (unsigned i = 0; sound && i < owners->fallbacks_count; i++) {
        uint16_t member = owners->fallbacks[i];
        sound = member < members_count && owner_set_index(&owners->old, member) < 0 &&
                owner_set_index(&owners->new, member) < 0;
    }
    return sound;
}

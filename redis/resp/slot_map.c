#include "redis/resp/slot_map.h"

#include "ring/slot.h"

static const uint16_t *replicas_of(const struct place *place, unsigned slot)
{
    return place_replicas(place, slot_partition((uint16_t)slot, place->partitions_count));
}

/* Return the first available replica, otherwise any available member, otherwise -1. A live member
 * returns an error at once, whereas a dead replica would make clients wait. */
static int first_available(const struct cluster_view *view, unsigned slot, bool in_any_region)
{
    const uint16_t *replicas = replicas_of(view->place, slot);
    unsigned count = place_replicas_count(view->place);

    for (unsigned i = 0; i < count + view->members_count; i++) {
        unsigned index = i < count ? replicas[i] : (replicas[0] + i - count) % view->members_count;
        const struct view_member *member = &view->members[index];
        if (view_member_takes_slots(member, in_any_region)) {
            return (int)index;
        }
        i += i < count ? 0 : member->skipped[in_any_region];
    }
    return -1;
}

unsigned slot_map_primary(const struct cluster_view *view, unsigned slot)
{
    int local = view->place == NULL ? -1 : first_available(view, slot, false);

    return local >= 0 ? (unsigned)local : slot_map_global_primary(view, slot);
}

unsigned slot_map_global_primary(const struct cluster_view *view, unsigned slot)
{
    const struct place *place = view->place;

    ASSERT(slot < SLOTS_COUNT);
    if (place == NULL) {
        return QUORUM_MEMBER_NONE;
    }
    const uint16_t *replicas = replicas_of(place, slot);
    int available = first_available(view, slot, true);
    if (available >= 0) {
        return (unsigned)available;
    }
    for (unsigned i = 0; i < place_replicas_count(place); i++) {
        if (view->members[replicas[i]].cluster_port != 0) {
            return replicas[i];
        }
    }
    return replicas[0];
}

int slot_map_unreachable_primary(const struct cluster_view *view, unsigned slot)
{
    const struct place *place = view->place;
    unsigned count = 0;
    int first = -1;

    /* A client of a regional database would miss its own writes in another region. */
    if (place == NULL || view->lost == 0 ||
        (view->is_regional && view->local_n > 0 && view->local_n < view->n) ||
        view->map[slot_partition((uint16_t)slot, place->partitions_count)] != VIEW_LOST) {
        return -1;
    }
    const uint16_t *replicas = replicas_of(place, slot);
    for (unsigned i = place_replicas_count(place); i-- > 0;) {
        const struct view_member *member = view->members + replicas[i];
        bool may_serve =
            !member->live && !member->exited && !member->stopping && !member->rebuilding;
        if (may_serve && member->cluster_port != 0) {
            first = replicas[i];
            count++;
        }
    }
    return count >= MAX(view->r, view->w) ? first : -1;
}

unsigned slot_map_advertised(const struct cluster_view *view, unsigned slot)
{
    int unreachable = slot_map_unreachable_primary(view, slot);

    return unreachable >= 0 ? (unsigned)unreachable : slot_map_primary(view, slot);
}

int slot_map_successor(const struct cluster_view *view, unsigned slot)
{
    const uint16_t *replicas = replicas_of(view->place, slot);
    unsigned replicas_count = place_replicas_count(view->place);
    int remote = -1;

    for (unsigned i = 0; i < replicas_count + view->members_count; i++) {
        unsigned index = i < replicas_count ? replicas[i] : i - replicas_count;
        const struct view_member *member = &view->members[index];
        if (!member->self && view_member_takes_slots(member, true /* in_any_region */) &&
            member->status != MEMBER_GONE) {
            if (!member->is_off_map) {
                return (int)index;
            }
            if (remote < 0) {
                remote = (int)index;
            }
        }
    }
    return remote;
}

bool slot_map_is_local(const struct cluster_view *view, uint32_t partition)
{
    unsigned slot = slot_partition_first(partition, view->place->partitions_count);

    return slot_map_primary(view, slot) == view->self;
}

bool slot_map_reply_if_down(struct reply *reply, const struct cluster_view *view)
{
    bool is_down = view->place != NULL && view->unserved == view->place->partitions_count;

    for (unsigned i = 0; i < view->members_count && is_down; i++) {
        is_down = view->members[i].self || view->members[i].cluster_port == 0;
    }
    if (is_down) {
        /* redis-py 4 strips the prefix and then searches the message for CLUSTERDOWN. */
        reply_error(reply, "CLUSTERDOWN this node has not reached enough peers since it started "
                           "(CLUSTERDOWN); try another node");
    }
    return is_down;
}

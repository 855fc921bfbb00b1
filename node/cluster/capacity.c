/* node/cluster/capacity.c - whether the partitions that members are to get find room on their
 * disks.
 *
 * Every PING says how much room there is. Who has the next configuration chosen gives nobody more
 * than fits (ring/change.h), so that a node whose disk is too small for its share takes what it can
 * and serves that, and the others keep the rest until there is room.
 *
 *     free space:   |<- reserve: no writes ->|<- a quarter of it ->|<- for partitions ->
 *
 * The quarter is for what is on its way when there is no room any more, so that writes go on. */
#include "node/env/state.h"

#include <string.h>

typedef unsigned long long ull;

enum { MEGABYTE = 1024 * 1024 };

uint64_t share_room(const struct node *node, uint16_t member)
{
    if (member != node->self) {
        return node->members[member].share_room;
    }
    return options_usable_disk_bytes(&node->options, node->shell.disk_free_bytes);
}

uint64_t share_held(const struct node *node)
{
    return node->shell.storage.disk_bytes + node->shell.storage.unflushed_bytes;
}

/* Of those who are away nobody knows it. */
uint64_t share_partition_bytes(const struct node *node)
{
    const struct configuration *known = &node->topology.known;
    uint64_t held = share_held(node), owned = 0;

    for (uint16_t i = 0; i < node->members_count; i++) {
        held += i != node->self && node->members[i].live ? node->members[i].share_held : 0;
    }
    for (uint32_t p = 0; p < known->partitions_count; p++) {
        const struct configured_partition *partition = &known->partitions[p];
        const struct configured_set *set =
            partition->old.count > 0 ? &partition->old : &partition->new;
        for (unsigned i = 0; i < set->count; i++) {
            owned += set->members[i] == node->self || node->members[set->members[i]].live;
        }
    }
    return held / MAX(owned, (uint64_t)1);
}

const uint32_t *share_incoming(struct node *node)
{
    struct topology *topology = &node->topology;

    if (topology->incoming == NULL) {
        topology->incoming = mem_alloc_zero(CONFIGURATION_MEMBERS_MAX, sizeof(uint32_t));
    }
    if (topology->incoming_number != topology->known.number) {
        topology->incoming_number = topology->known.number;
        memset(topology->incoming, 0, CONFIGURATION_MEMBERS_MAX * sizeof(uint32_t));
        if (topology->known.copies > 0) {
            change_incoming(&topology->known, topology->incoming);
        }
    }
    return topology->incoming;
}

uint64_t share_missing(const struct node *node, uint16_t member, uint32_t partitions, uint64_t each)
{
    uint64_t needed = partitions * each;

    return needed - MIN(needed, share_room(node, member));
}

void share_takes(const struct node *node, uint32_t *takes)
{
    uint64_t each = MAX(share_partition_bytes(node), (uint64_t)1);

    for (uint16_t i = 0; i < node->members_count; i++) {
        takes[i] = (uint32_t)MIN(share_room(node, i) / each, (uint64_t)UINT32_MAX);
    }
}

/* What is said of a change is said once: sizes go up and down while the store merges its files. */
static enum share_fit fit_of(struct node *node, uint64_t room, uint64_t each, uint32_t *incoming)
{
    uint32_t copies = node->topology.known.copies;
    uint64_t again = MAX(2 * each, node->options.disk_reserve_bytes / 4);

    if (copies == 0) {
        return SHARE_FITS;
    }
    if (room / copies > each) { /* Even if all of it came here. */
        return node->fit == SHARE_FITS ? SHARE_FITS : SHARE_LACKS;
    }
    *incoming = share_incoming(node)[node->self];
    if (*incoming > 0 && (room == 0 || room < (node->fit == SHARE_WAITS ? again : each))) {
        return SHARE_WAITS;
    }
    return node->fit == SHARE_FITS && room >= *incoming * each ? SHARE_FITS : SHARE_LACKS;
}

void share_on_stats(struct node *node)
{
    uint64_t room = share_room(node, node->self), each = share_partition_bytes(node);
    uint32_t incoming = 0;
    enum share_fit fit = fit_of(node, room, each, &incoming);
    ull needed = (ull)(incoming * each / MEGABYTE) + 1;

    if (fit == SHARE_WAITS && node->fit != SHARE_WAITS) {
        node_log_change(node, LOG_WARNING,
                        "this node takes no further partitions: %llu MB free on %s, disk-reserve "
                        "is %llu MB; the %u that it is still to get are about %llu MB. It goes on "
                        "by itself when there is room, and `ringfort cancel` takes the change back",
                        (ull)node->shell.disk_free_bytes / MEGABYTE, node->options.data_dir,
                        (ull)node->options.disk_reserve_bytes / MEGABYTE, incoming, needed);
    } else if (fit == SHARE_LACKS && node->fit == SHARE_FITS) {
        node_log_change(node, LOG_WARNING,
                        "this node is to get %u partitions, about %llu MB, and %s has room for "
                        "%llu MB: it takes as many as fit",
                        incoming, needed, node->options.data_dir, (ull)room / MEGABYTE);
    } else if (fit != SHARE_WAITS && node->fit == SHARE_WAITS) {
        node_log_change(node, LOG_INFO,
                        node->topology.known.copies > 0 ? "there is room for partitions again"
                                                        : "this node is to get no more partitions");
    }
    node->fit = fit;
}

void share_on_ping(struct node *node, uint16_t member, uint64_t held_mb, uint64_t room_mb)
{
    const uint64_t most = (UINT64_MAX >> 20) / CONFIGURATION_MEMBERS_MAX;

    node->members[member].share_held = MIN(held_mb, most) << 20;
    node->members[member].share_room = room_mb > most ? UINT64_MAX : room_mb << 20;
}

/* node/cluster/disk_space.c - a disk that is nearly full: what is still taken, and who is told.
 *
 *            free < reserve             free < reserve / 4
 *   ENOUGH ------------------> SHORT --------------------------> NONE
 *          <------------------       <--------------------------
 *          reserve + an eighth       (reserve + an eighth) / 4
 *
 * SHORT: no values are written, deletes and read repair are. NONE: not even those: a tombstone and
 * its log entry take space before they give any back, and the last quarter of the reserve is for
 * the store's own flushes and compactions. Reads are answered always. The eighth keeps a disk at
 * the limit from going to and fro. */
#include "node/env/state.h"
#include "quorum/membership.h"

enum {
    MEGABYTE = 1024 * 1024,
    SHORT_MS =
        3000, /* So long at least: a store that merges its files takes space and gives it back. */
};

enum disk_space room_of(enum disk_space before, uint64_t free_bytes, uint64_t reserve)
{
    uint64_t more = reserve + reserve / 8;

    if (free_bytes < reserve / 4 || (before == DISK_SPACE_FULL && free_bytes < more / 4)) {
        return reserve == 0 ? DISK_SPACE_OK : DISK_SPACE_FULL;
    }
    if (free_bytes < reserve || (before != DISK_SPACE_OK && free_bytes < more)) {
        return DISK_SPACE_LOW;
    }
    return DISK_SPACE_OK;
}

static void room_log(struct node *node, enum disk_space room)
{
    static const char *const WORDS[] = {
        [DISK_SPACE_OK] = "writes are taken again",
        [DISK_SPACE_LOW] = "no values are written here; reads and deletes go on",
        [DISK_SPACE_FULL] = "nothing is written here; reads go on",
    };
    node_log_change(node, room == DISK_SPACE_OK ? LOG_INFO : LOG_ERROR,
                    "%llu MB free%s on %s, disk-reserve is %llu MB: %s",
                    (unsigned long long)node->shell.disk_free_bytes / MEGABYTE,
                    node->shell.disk_free_bytes == 0 ? " (or no inodes)" : "",
                    node->options.data_dir,
                    (unsigned long long)node->options.disk_reserve_bytes / MEGABYTE, WORDS[room]);
}

static void strain_on_stats(struct node *node)
{
    static const char *const WORDS[] = {
        [WRITE_STALL_NONE] = "the store keeps up again",
        [WRITE_STALL_DELAYED] =
            "the store is behind with its compactions and slows writes down: some "
            "are answered -BUSY",
        [WRITE_STALL_STOPPED] = "the store is far behind with its compactions: writes are answered "
                                "-BUSY until it has caught up",
    };
    const struct storage_stats *storage = &node->shell.storage;
    enum write_stall write_stall = storage->write_stopped             ? WRITE_STALL_STOPPED
                                   : storage->write_delayed_rate != 0 ? WRITE_STALL_DELAYED
                                                                      : WRITE_STALL_NONE;

    if (write_stall != node->write_stall) {
        node->write_stall = write_stall;
        node_log(node, write_stall == WRITE_STALL_NONE ? LOG_INFO : LOG_WARNING, "%s",
                 WORDS[write_stall]);
    }
    quorum_set_write_stall(node->quorum, write_stall);
}

void room_on_stats(struct node *node)
{
    enum disk_space room =
        room_of(node->room, node->shell.disk_free_bytes, node->options.disk_reserve_bytes);

    strain_on_stats(node);
    share_on_stats(node);
    uint64_t since_ms = (node->now.ns - node->room_ns) / 1000000;
    if (room == node->room || (room < node->room && since_ms < SHORT_MS)) {
        return;
    }
    node->room_ns = room > node->room ? node->now.ns : node->room_ns;
    node->room = room;
    node->view_dirty = node->topology.look = true;
    room_log(node, room);
    quorum_set_disk_space(node->quorum, node->self, room);
    for (size_t i = 0; i < node->connections_count; i++) {
        if (node->connections[i]->established) {
            peers_send_frame(node, node->connections[i], WIRE_PING, (struct bytes){NULL, 0});
        }
    }
}

void room_on_flags(struct node *node, uint16_t member, uint16_t flags)
{
    static const char *const WORDS[] = {
        [DISK_SPACE_OK] = "has room on its disk again",
        [DISK_SPACE_LOW] = "takes no writes: its disk is nearly full",
        [DISK_SPACE_FULL] = "takes no writes and no deletes: its disk is full but for a rest",
    };
    enum disk_space room = (enum disk_space)MIN(flags >> ROOM_SHIFT, (int)DISK_SPACE_FULL);

    if (room != node->members[member].room) {
        node->members[member].room = room;
        node->view_dirty = node->topology.look = true; /* Partitions may go back from it. */
        node_log_change(node, room == DISK_SPACE_OK ? LOG_INFO : LOG_WARNING, "%s %s",
                        node->members[member].ring.name, WORDS[room]);
    }
    quorum_set_disk_space(node->quorum, member, room);
}

#include "node/cluster/disk_space.h"

#include "base/mutant.h"
#include "keyspace/backlog.h"
#include "keyspace/membership.h"

enum {
    MEGABYTE = 1024 * 1024,
    HOLD_MS = 3000, /* A level improves no sooner, because compaction makes free space fluctuate. */
};

enum disk_space disk_space_level(enum disk_space previous, uint64_t free_bytes,
                                 uint64_t reserve_bytes)
{
    /* A level begins below so many sixteenths of the reserve. With the default sizes, CRITICAL
     * leaves a little more than the 3/8 that a compaction needs to free deleted data. */
    static const uint64_t SIXTEENTHS[] = {
        [DISK_SPACE_LOW] = 16, [DISK_SPACE_CRITICAL] = 7, [DISK_SPACE_FULL] = 4};
    uint64_t recovery_bytes = reserve_bytes + reserve_bytes / 8;
    enum disk_space level = DISK_SPACE_FULL;

    ASSERT(previous <= DISK_SPACE_FULL);
    while (level != DISK_SPACE_OK &&
           free_bytes >=
               (previous >= level ? recovery_bytes : reserve_bytes) * SIXTEENTHS[level] / 16) {
        level--;
    }
    return level;
}

enum write_stall disk_space_stall(const struct storage_stats *storage, enum disk_space level,
                                  uint64_t free_bytes, const struct options *options)
{
    uint64_t kept = options->disk_reserve_bytes / 2;
    uint64_t available = (free_bytes - MIN(free_bytes, kept)) / MAX(options->instances, 1U);
    /* The other levels already stop the writes, and let deletes pass. Without a running compaction,
     * a stall might never end. */
    bool needs_space = level == DISK_SPACE_OK && kept > 0 && storage->compactions_running > 0 &&
                       storage->compaction_space_bytes > available;

    if (storage->write_stopped || needs_space) {
        return WRITE_STALL_STOPPED;
    }
    return storage->write_delayed_rate != 0 ? WRITE_STALL_DELAYED : WRITE_STALL_NONE;
}

static void log_level_change(const struct disk_space_monitor *disk)
{
    static const char *const CONSEQUENCES[] = {
        [DISK_SPACE_OK] = "this node accepts writes again",
        [DISK_SPACE_LOW] = "this node stores no new values; reads and deletes continue",
        [DISK_SPACE_CRITICAL] =
            "this node stores no new values, even from scripts; reads and deletes continue",
        [DISK_SPACE_FULL] = "this node stores no new values and no deletes; reads continue",
    };
    struct node_env *env = disk->env;

    node_env_log_change(
        env, disk->level == DISK_SPACE_OK ? LOG_INFO : LOG_ERROR,
        "%llu MB free%s on %s, disk-reserve is %llu MB: %s",
        (unsigned long long)env->shell.disk_free_bytes / MEGABYTE,
        env->shell.disk_free_bytes == 0 ? " (or no inodes)" : "", env->options.data_dir,
        (unsigned long long)env->options.disk_reserve_bytes / MEGABYTE, CONSEQUENCES[disk->level]);
}

static void update_stall(struct disk_space_monitor *disk, enum disk_space level)
{
    static const char *const MESSAGES[] = {
        [WRITE_STALL_NONE] = "the write stall has ended",
        [WRITE_STALL_DELAYED] =
            "write stall: compaction is behind, so some writes are refused with "
            "-BUSY",
        [WRITE_STALL_STOPPED] = "write stall: compaction is far behind or short of disk space, so "
                                "writes are refused with -BUSY until it catches up",
    };
    const struct shell_stats *shell = &disk->env->shell;
    enum write_stall stall =
        disk_space_stall(&shell->storage, level, shell->disk_free_bytes, &disk->env->options);

    if (stall != disk->stall) {
        disk->stall = stall;
        node_env_log(disk->env, stall == WRITE_STALL_NONE ? LOG_INFO : LOG_WARNING, "%s",
                     MESSAGES[stall]);
    }
}

static void apply_stall(const struct disk_space_monitor *disk)
{
    keyspace_set_write_stall(disk->env->keyspace, disk->stops_writes || disk->is_blocked
                                                      ? WRITE_STALL_STOPPED
                                                      : disk->stall);
}

void disk_space_on_blocked(struct disk_space_monitor *disk, bool is_blocked)
{
    disk->is_blocked = is_blocked && !MUTANT(full_queue_takes_writes);
    apply_stall(disk);
    node_env_mark(disk->env, DIRTY_VIEW);
    if (is_blocked) {
        node_env_log(disk->env, LOG_WARNING,
                     "write stall: the disk does not keep up, so writes are refused with -BUSY "
                     "until it has caught up");
    }
}

void disk_space_on_stats(struct disk_space_monitor *disk, bool stops_writes)
{
    struct node_env *env = disk->env;
    struct links *links = disk->links;
    enum disk_space level =
        disk_space_level(disk->level, env->shell.disk_free_bytes, env->options.disk_reserve_bytes);

    keyspace_set_disk_free(env->keyspace, env->now, env->shell.disk_free_bytes);
    update_stall(disk, MAX(level, disk->level));
    keyspace_set_store_behind(env->keyspace,
                              env->shell.store_is_behind || disk->stall != WRITE_STALL_NONE);
    keyspace_set_compacting(env->keyspace, env->shell.storage.compactions_running > 0);
    disk->stops_writes = stops_writes;
    apply_stall(disk);
    if (level == DISK_SPACE_LOW && disk->level == DISK_SPACE_OK &&
        keyspace_expects_space(env->keyspace)) {
        return; /* The writers of caches wait, and the writes in flight must not fail. */
    }
    if (level == disk->level ||
        (level < disk->level && node_env_since_ms(env, disk->worsened_ns) < HOLD_MS)) {
        return;
    }
    if (level > disk->level) {
        disk->worsened_ns = env->now.ns;
    }
    disk->level = level;
    node_env_mark(env, DIRTY_VIEW | DIRTY_PROPOSAL);
    log_level_change(disk);
    keyspace_set_disk_space(env->keyspace, disk->members->self, level);
    for (size_t i = 0; i < links->connections_count; i++) {
        if (links->connections[i]->state >= CONNECTION_ESTABLISHED) {
            link_send_control(links, links->connections[i], (struct control){.type = WIRE_PING});
        }
    }
}

void disk_space_on_peer(struct disk_space_monitor *disk, uint16_t member, enum disk_space previous)
{
    static const char *const MESSAGES[] = {
        [DISK_SPACE_OK] = "has enough free disk space again",
        [DISK_SPACE_LOW] = "accepts no writes: its disk is nearly full",
        [DISK_SPACE_CRITICAL] = "accepts no writes, even from scripts: its disk is nearly full",
        [DISK_SPACE_FULL] = "accepts no writes and no deletes: its disk is full",
    };
    enum disk_space level = disk_space_of(disk, member);

    ASSERT(member != disk->members->self);
    ASSERT(level < ARRAY_COUNT(MESSAGES));
    if (level != previous) {
        /* A handoff to a full disk may have to be reversed. */
        node_env_mark(disk->env, DIRTY_VIEW | DIRTY_PROPOSAL);
        node_env_log_change(disk->env, level == DISK_SPACE_OK ? LOG_INFO : LOG_WARNING, "%s %s",
                            member_table_name(disk->members, member), MESSAGES[level]);
    }
    keyspace_set_disk_space(disk->env->keyspace, member, level);
}

enum disk_space disk_space_of(const struct disk_space_monitor *disk, uint16_t member)
{
    ASSERT(member < disk->members->count);
    return member == disk->members->self ? disk->level : disk->links->peers[member].status.disk;
}

#include "node/cluster/last_backup.h"

/* The time comes from another machine, whose clock may be slightly ahead without being wrong. */
enum { AHEAD_MAX_MS = 60 * 1000 };

static bool is_in_future(const struct last_backup *backup, uint64_t wall_ms)
{
    return wall_ms > (uint64_t)MAX(backup->env->now.wall_ms, (int64_t)0) + AHEAD_MAX_MS;
}

void last_backup_load(struct last_backup *backup, struct bytes record)
{
    backup->wall_ms = record.size == sizeof(uint64_t) ? be64_at(record.data) : 0;
}

bool last_backup_learn(struct last_backup *backup, uint64_t wall_ms)
{
    if (is_in_future(backup, wall_ms) || backup->env->state != NODE_SERVING) {
        return false;
    }
    if (wall_ms > last_backup_wall_ms(backup)) {
        backup->wall_ms = wall_ms;
        node_env_put_meta_u64(backup->env, BYTES_LITERAL(LAST_BACKUP_RECORD), wall_ms);
        node_env_mark(backup->env, DIRTY_HEARTBEAT);
    }
    return true;
}

void last_backup_load_damage(struct last_backup *backup, struct bytes record)
{
    backup->damage_count = record.size == sizeof(uint64_t) ? be64_at(record.data) : 0;
}

void last_backup_learn_damage(struct last_backup *backup, uint64_t count)
{
    if (count > backup->damage_count && backup->env->state == NODE_SERVING) {
        backup->damage_count = count;
        node_env_put_meta_u64(backup->env, BYTES_LITERAL(LAST_BACKUP_DAMAGE_RECORD), count);
        node_env_mark(backup->env, DIRTY_HEARTBEAT);
    }
}

uint64_t last_backup_damage_count(const struct last_backup *backup)
{
    return backup->damage_count;
}

uint64_t last_backup_wall_ms(const struct last_backup *backup)
{
    return is_in_future(backup, backup->wall_ms) ? 0 : backup->wall_ms;
}

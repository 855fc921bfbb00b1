#include "node/cluster/last_backup.h"

/* The time comes from another machine, whose clock may be slightly ahead without being wrong. */
enum { AHEAD_MAX_MS = 60 * 1000 };

struct last_backup_waiter {
    struct last_backup_waiter *next;
    struct callback callback;
};

void last_backup_release(struct last_backup *backup)
{
    while (backup->waiters != NULL) {
        struct last_backup_waiter *first = backup->waiters;
        backup->waiters = first->next;
        mem_free(first);
    }
}

static void store(struct last_backup *backup, struct bytes name, uint64_t value)
{
    node_env_put_meta_u64(backup->env, name, value);
    backup->storing_sequence = keyspace_sequence(backup->env->keyspace);
    node_env_mark(backup->env, DIRTY_HEARTBEAT);
}

void last_backup_wait(struct last_backup *backup, struct callback waiter)
{
    if (backup->storing_sequence == 0) {
        callback_run(&waiter, &(bool){true});
        return;
    }
    struct last_backup_waiter *added = mem_alloc(sizeof(*added));
    *added = (struct last_backup_waiter){backup->waiters, waiter};
    backup->waiters = added;
}

void last_backup_on_durable(struct last_backup *backup, uint64_t sequence)
{
    struct last_backup_waiter *next = backup->waiters;

    if (sequence < backup->storing_sequence) {
        return;
    }
    backup->storing_sequence = 0;
    backup->waiters = NULL; /* A callback can run a client's next command, which may wait again. */
    while (next != NULL) {
        struct last_backup_waiter *waiter = next;
        next = waiter->next;
        callback_run(&waiter->callback, &(bool){true});
        mem_free(waiter);
    }
}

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
        store(backup, BYTES_LITERAL(LAST_BACKUP_RECORD), wall_ms);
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
        store(backup, BYTES_LITERAL(LAST_BACKUP_DAMAGE_RECORD), count);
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

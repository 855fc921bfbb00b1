/* keyspace/gc/field_expiry.c - active expiry of hash fields. */
#include "keyspace/gc/field_expiry.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/vnode/layer.h"
#include "txn/scheduler/scheduler.h"

enum {
    TIMEOUT_MS = 5000,
    /* The memory of a transaction: this is shared by those in flight, down to the minimum. */
    SIZE_SHARED = 1024 * 1024,
    SIZE_MIN = 64 * 1024,
};

static void on_result(void *context, uint64_t index, const void *answer);

static void start(struct field_expiry *expiry, uint32_t index)
{
    struct field_purge *purge = &expiry->purges[index];
    const struct quorum_io *io = &expiry->env->options.io;
    const struct bytes key = arena_copy_bytes(&expiry->env->step, buf_bytes(&purge->key));
    struct buf program;

    purge->is_visited = false;
    purge->began_ns = expiry->env->now.ns;
    purge->resume_ns = 0;
    buf_init(&program, SIZE_MAX);
    io->purge_program(io->context,
                      &(struct purge){PURGE_EXPIRED_FIELDS, key, purge->until_ms,
                                      .size = MAX(SIZE_SHARED / expiry->count, (uint32_t)SIZE_MIN)},
                      &program);
    const struct txn_request request = {
        .program = buf_bytes(&program), .keys = &key, .keys_count = 1, .timeout_ms = TIMEOUT_MS};
    txn_scheduler_start(expiry->scheduler, &request, (struct callback){on_result, expiry, index});
    buf_release(&program);
}

static void end(struct field_expiry *expiry, struct field_purge *purge)
{
    buf_clear_shrink(&purge->key, 1024);
    while (expiry->used > 0 && expiry->purges[expiry->used - 1].key.size == 0) {
        expiry->used--;
    }
    if (expiry->count-- >= FIELD_PURGES_SHARE) {
        callback_run(&expiry->on_room, NULL);
    }
}

/* After a failure, the visit that field_expiry_visit has scheduled makes the next attempt. */
static void on_result(void *context, uint64_t index, const void *answer)
{
    const struct txn_result *result = answer;
    struct field_expiry *expiry = context;
    struct field_purge *purge = &expiry->purges[index];
    const struct quorum_io *io = &expiry->env->options.io;

    if (result->outcome != OUTCOME_DONE) {
        end(expiry, purge);
        return;
    }
    const struct purge_result purged = io->purged(io->context, result);
    if (purged.has_more && expiry->count < FIELD_PURGES_SHARE) {
        uint64_t now_ns = expiry->env->now.ns;
        uint64_t pause_ns = throttle_delays_clients(expiry->env) ? now_ns - purge->began_ns : 0;
        purge->resume_ns = now_ns + MAX(pause_ns, (uint64_t)1);
        timer_set_by(expiry->env->background, &expiry->timer, purge->resume_ns);
        return;
    }
    /* The hash may have more expired fields. It returns to the due index, so that one large hash
     * does not keep the others waiting. */
    if (purged.has_more || purge->is_visited) {
        sweep_schedule_fields(expiry->schedule, buf_bytes(&purge->key), 0);
    }
    end(expiry, purge);
}

static void on_timer(void *context, struct timer *timer)
{
    struct field_expiry *expiry = context;
    bool has_started = false;

    /* Other events pass between two transactions. */
    for (uint32_t i = 0; i < expiry->used; i++) {
        uint64_t resume_ns = expiry->purges[i].resume_ns;
        if (resume_ns != 0 && resume_ns <= expiry->env->now.ns && !has_started) {
            has_started = true;
            start(expiry, i);
        } else if (resume_ns != 0) {
            timer_set_by(expiry->env->background, timer, resume_ns);
        }
    }
}

void field_expiry_visit(struct field_expiry *expiry, struct bytes key, int64_t until_ms)
{
    uint32_t free_index = expiry->used;
    uint64_t key_hash = hash_xxh3(key);

    if (!MUTANT(field_expiry_no_retry)) {
        sweep_schedule_retry_key(expiry->schedule, key);
    }
    if (!vnode_runs_deletes(expiry->vnodes, partition_of_key(expiry->env, key))) {
        return;
    }
    for (uint32_t i = expiry->used; i-- > 0;) {
        struct field_purge *purge = &expiry->purges[i];
        if (purge->key_hash == key_hash && bytes_equal(buf_bytes(&purge->key), key)) {
            purge->is_visited = true;
            purge->until_ms = until_ms;
            return;
        }
        if (purge->key.size == 0) {
            free_index = i;
        }
    }
    if (free_index < FIELD_PURGES_MAX) {
        buf_put_bytes(&expiry->purges[free_index].key, key);
        expiry->purges[free_index].key_hash = key_hash;
        expiry->purges[free_index].until_ms = until_ms;
        expiry->used = MAX(expiry->used, free_index + 1);
        expiry->count++;
        start(expiry, free_index);
    }
}

uint32_t field_expiry_room(const struct field_expiry *expiry, uint32_t credit)
{
    uint32_t limit = MIN(FIELD_PURGES_SHARE + credit, (uint32_t)FIELD_PURGES_MAX);

    return limit - MIN(limit, expiry->count);
}

void field_expiry_init(struct field_expiry *expiry, struct vnode_layer *layer,
                       struct txn_scheduler *scheduler, struct callback on_room)
{
    *expiry = (struct field_expiry){
        .env = layer->env,
        .vnodes = &layer->vnodes,
        .schedule = &layer->schedule,
        .scheduler = scheduler,
        .on_room = on_room,
        .timer = {.fire = on_timer, .context = expiry, .rank = TIMER_RANK_SWEEP},
    };
    for (uint32_t i = 0; i < FIELD_PURGES_MAX; i++) {
        buf_init(&expiry->purges[i].key, SIZE_MAX);
    }
}

void field_expiry_release(struct field_expiry *expiry)
{
    for (uint32_t i = 0; i < FIELD_PURGES_MAX; i++) {
        buf_release(&expiry->purges[i].key);
    }
}

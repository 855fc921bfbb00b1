/* quorum/vnode/group_commit.c - group commit: all writes of one event loop iteration share one
 * batch and one sync. */
#include "quorum/vnode/group_commit.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/send.h"

/* The acknowledgements that one sync releases for one member. */
struct ack_list {
    struct buf ids; /* An array of uint64_t. */
};

/* The sync of the next batch covers the deferred ones. */
static void end_deferral(void *context, struct timer *timer)
{
    (void)timer;
    group_commit_open(context);
}

void group_commit_init(struct group_commit *commit, struct env *env)
{
    *commit = (struct group_commit){.env = env, .timer = {.fire = end_deferral, .context = commit}};
    commit->sequence = 1;
    buf_init(&commit->segment, SIZE_MAX);
}

static void durable_waiter_release(struct durable_waiter *waiter)
{
    if (waiter->message != NULL) {
        arena_release(&waiter->arena);
    }
}

void group_commit_release(struct group_commit *commit)
{
    for (size_t i = 0; i < commit->batches_capacity; i++) {
        for (size_t j = 0; j < commit->batches[i].count; j++) {
            durable_waiter_release(&commit->batches[i].waiters[j]);
        }
        mem_free(commit->batches[i].waiters);
    }
    mem_free(commit->batches);
    buf_release(&commit->segment);
}

/* Return the waiters of a batch that is not durable yet, after growing the ring if necessary. */
static struct durable_batch *batch_of(struct group_commit *commit, uint64_t sequence)
{
    ASSERT(sequence > commit->durable);
    ASSERT(sequence <= commit->sequence);
    uint64_t outstanding = commit->sequence - commit->durable;
    if (outstanding >= commit->batches_capacity) {
        size_t capacity = MAX((size_t)64, commit->batches_capacity * 2);
        while (capacity <= outstanding) {
            capacity *= 2;
        }
        struct durable_batch *grown = mem_alloc_zero(capacity, sizeof(grown[0]));
        for (uint64_t s = commit->durable + 1; s < commit->sequence; s++) {
            if (commit->batches_capacity > 0) {
                grown[s % capacity] = commit->batches[s % commit->batches_capacity];
                commit->batches[s % commit->batches_capacity] = (struct durable_batch){0};
            }
        }
        for (size_t i = 0; i < commit->batches_capacity; i++) {
            mem_free(commit->batches[i].waiters);
        }
        mem_free(commit->batches);
        commit->batches = grown;
        commit->batches_capacity = capacity;
    }
    return &commit->batches[sequence % commit->batches_capacity];
}

void group_commit_wait(struct group_commit *commit, uint64_t sequence, struct durable_waiter waiter)
{
    struct durable_batch *batch = batch_of(commit, sequence);

    ASSERT(waiter.on_durable != NULL || waiter.message == NULL);
    if (batch->count == batch->capacity) {
        batch->capacity = MAX((size_t)16, batch->capacity * 2);
        batch->waiters = mem_resize(batch->waiters, batch->capacity * sizeof(waiter));
    }
    waiter.span = tracer_suspend(&commit->env->tracer, "fsync");
    batch->waiters[batch->count++] = waiter;
    commit->waiters_count++;
    if (commit->defers || sequence <= commit->wanted) {
        return;
    }
    if (commit->batch_open) {
        group_commit_open(commit);
    } else if (commit->follows_deferred) { /* Some callers rely on the batch staying closed during
                                              the step. */
        timer_set_by(commit->env->timers, &commit->timer, commit->env->now.ns);
    }
}

static void send_waiting_message(void *context, const struct durable_waiter *waiter)
{
    struct group_commit *commit = context;

    send_message(commit->env, waiter->member, waiter->message);
}

void send_when_durable(struct group_commit *commit, uint16_t member, const struct message *message,
                       uint64_t sequence)
{
    struct durable_waiter waiter = {
        .on_durable = send_waiting_message, .context = commit, .member = member};

    if (group_commit_may_reveal(commit, sequence)) {
        struct message copy = *message;
        send_message(commit->env, member, &copy);
        return;
    }
    group_commit_wait_with_message(commit, sequence, waiter, message);
}

static void acks_flush(struct group_commit *commit, struct ack_list *acks)
{
    for (uint16_t i = 0; i < commit->env->options.members_count; i++) {
        if (acks[i].ids.size > 0) {
            struct message message = {.type = MESSAGE_ACKS,
                                      .acks = {(const void *)acks[i].ids.data,
                                               (uint32_t)(acks[i].ids.size / sizeof(uint64_t))}};
            send_message(commit->env, i, &message);
        }
        buf_release(&acks[i].ids);
    }
}

static void batch_fire(struct group_commit *commit, struct durable_batch *batch,
                       struct ack_list *acks)
{
    for (size_t i = 0; i < batch->count; i++) {
        struct durable_waiter *waiter = &batch->waiters[i];
        ASSERT(commit->waiters_count > 0);
        commit->waiters_count--;
        if (waiter->on_durable == NULL && waiter->span == 0) {
            buf_put(&acks[waiter->member].ids, &waiter->id, sizeof(waiter->id));
            continue;
        }
        uint64_t outer = tracer_resume(&commit->env->tracer, waiter->span);
        if (waiter->on_durable == NULL) { /* A message belongs to at most one trace. */
            send_message(commit->env, waiter->member,
                         &(struct message){.type = MESSAGE_ACKS, .acks = {&waiter->id, 1}});
        } else {
            waiter->on_durable(waiter->context, waiter);
            durable_waiter_release(waiter);
        }
        tracer_leave(&commit->env->tracer, outer);
    }
}

void group_commit_on_durable(struct group_commit *commit, uint64_t sequence)
{
    if (sequence <= commit->durable) {
        return;
    }
    ASSERT(sequence < commit->sequence);
    struct ack_list *acks = mem_alloc_zero(commit->env->options.members_count, sizeof(*acks));
    for (uint16_t i = 0; i < commit->env->options.members_count; i++) {
        buf_init(&acks[i].ids, SIZE_MAX);
    }
    while (commit->durable < sequence) {
        commit->durable++;
        struct durable_batch fired = {0};
        if (commit->batches_capacity > 0) {
            /* A callback may wait for a later batch, which can reallocate the ring. */
            struct durable_batch *batch =
                &commit->batches[commit->durable % commit->batches_capacity];
            fired = *batch;
            *batch = (struct durable_batch){0};
        }
        batch_fire(commit, &fired, acks);
        mem_free(fired.waiters);
    }
    acks_flush(commit, acks);
    mem_free(acks);
}

bool group_commit_is_open(const struct group_commit *commit)
{
    return commit->batch_open;
}

uint64_t group_commit_close(struct group_commit *commit)
{
    const struct quorum_io *io = &commit->env->options.io;
    uint8_t key[8];

    ASSERT(commit->batch_open || commit->segment.size == 0);
    ASSERT(commit->durable < commit->sequence);
    if (!commit->batch_open) {
        return 0;
    }
    if (group_commit_is_deferred(commit, commit->sequence)) {
        timer_set_by(commit->env->timers, &commit->timer,
                     commit->env->now.ns + GROUP_COMMIT_DEFER_MS * NS_PER_MS);
    } else if (commit->follows_deferred) {
        timer_cancel(commit->env->timers, &commit->timer);
        group_commit_require_sync(commit); /* Whatever `sync` says: a deferred batch may need it. */
    }
    commit->follows_deferred = group_commit_is_deferred(commit, commit->sequence);
    if (commit->segment.size > 0) {
        struct bytes value = buf_bytes(&commit->segment);
        be64_set(key, commit->sequence);
        io->put(io->context, QUORUM_FAMILY_LOG, (struct bytes){key, sizeof(key)}, &value);
        buf_clear_shrink(&commit->segment, 1024 * 1024);
    }
    commit->batch_open = false;
    return commit->sequence++;
}

void group_commit_put_meta(struct group_commit *commit, struct bytes name,
                           const struct bytes *value)
{
    group_commit_put(commit, QUORUM_FAMILY_META, name, value);
}

void group_commit_set_meta(struct group_commit *commit, struct bytes key, struct bytes value)
{
    group_commit_put(commit, QUORUM_FAMILY_META, key, &value);
}

uint64_t group_commit_newest(const struct group_commit *commit)
{
    return commit->sequence - (commit->batch_open ? 0 : 1);
}

void group_commit_recover_sequence(struct group_commit *commit, uint64_t last)
{
    ASSERT(commit->waiters_count == 0);
    commit->sequence = MAX(commit->sequence, last + 1);
    commit->wanted = commit->durable = commit->sequence - 1;
}

void group_commit_open(struct group_commit *commit)
{
    commit->batch_open = true;
    if (!commit->defers) {
        commit->wanted = commit->sequence;
    }
}

bool group_commit_defer(struct group_commit *commit, bool defers)
{
    bool before = commit->defers;

    commit->defers = defers;
    return before;
}

bool group_commit_is_deferred(const struct group_commit *commit, uint64_t sequence)
{
    return commit->wanted < sequence;
}

void group_commit_require_sync(struct group_commit *commit)
{
    commit->must_sync = commit->sequence;
}

void group_commit_put(struct group_commit *commit, int family, struct bytes key,
                      const struct bytes *value)
{
    const struct quorum_io *io = &commit->env->options.io;

    ASSERT(family >= QUORUM_FAMILY_DATA);
    ASSERT(family <= QUORUM_FAMILY_DUE);
    group_commit_open(commit);
    io->put(io->context, family, key, value);
}

void group_commit_log(struct group_commit *commit, uint16_t partition, struct dot dot,
                      struct bytes key)
{
    struct buf *segment = &commit->segment;

    ASSERT(partition < commit->env->options.partitions_count);
    ASSERT(dot.counter > 0);
    buf_put_be16(segment, partition);
    buf_put_be64(segment, dot.actor);
    buf_put_varint(segment, dot.counter);
    buf_put_sized(segment, key);
    group_commit_open(commit);
}

void group_commit_discard_log(struct group_commit *commit)
{
    buf_clear(&commit->segment);
}

void group_commit_wait_with_message(struct group_commit *commit, uint64_t sequence,
                                    struct durable_waiter waiter, const struct message *message)
{
    ASSERT(waiter.message == NULL);
    arena_init(&waiter.arena, 512);
    waiter.message = message_copy(message, &waiter.arena);
    group_commit_wait(commit, sequence, waiter);
}

void group_commit_ack_when_durable(struct group_commit *commit, uint64_t sequence, uint16_t member,
                                   uint64_t id)
{
    ASSERT(member < commit->env->options.members_count);
    ASSERT(id != 0);
    /* A waiter without a callback is an acknowledgement: see batch_fire. */
    group_commit_wait(commit, sequence, (struct durable_waiter){.member = member, .id = id});
}

bool group_commit_may_reveal(const struct group_commit *commit, uint64_t sequence)
{
    ASSERT(sequence <= commit->sequence);
    return sequence <= commit->durable || MUTANT(unsynced_reads);
}

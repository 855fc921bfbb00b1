/* keyspace/changes/poll.c - asks all members which cursors lack writes. */
#include "keyspace/changes/poll.h"

#include "base/time_units.h"
#include "keyspace/changes/source.h"
#include "quorum/env/env.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/vnode/layer.h"

enum {
    SUMMARIES_MAX = 4 * CURSORS_MAX,
    PATIENCE_MS = 250, /* After this time, a poll does not wait for more than majorities. */
};

struct poll {
    struct pending_request pending;
    struct callback waiter;
    struct arena arena;
    bool *awaited; /* By member. */
    unsigned awaited_count, silent_count;
    bool is_patient;
    struct polled_partition *partitions;
    struct cursor_summary summaries[SUMMARIES_MAX];
    uint32_t summaries_count;
};

/* Add `part` to the summary of its name, which is inserted in order if there is space. */
static void add_summary(struct cursor_summary *summaries, uint32_t *count,
                        const struct cursor_summary *part, struct arena *arena)
{
    uint32_t at = 0;

    while (at < *count && bytes_compare(summaries[at].name, part->name) < 0) {
        at++;
    }
    if (at == *count || !bytes_equal(summaries[at].name, part->name)) {
        if (*count == SUMMARIES_MAX) {
            return;
        }
        memmove(&summaries[at + 1], &summaries[at], ((*count)++ - at) * sizeof(*summaries));
        summaries[at] = (struct cursor_summary){.name = arena_copy_bytes(arena, part->name)};
    }
    summaries[at].lag += part->lag;
    summaries[at].whole_count += part->whole_count;
    summaries[at].age_ms = MAX(summaries[at].age_ms, part->age_ms);
}

/* -- The replica's side. */

/* Return the number of writes that a cursor lacks. The writes of cursors do not count, or each move
 * of a cursor would call for another one. */
static uint64_t lag_of(const struct vnode *vnode, const struct log_cursor *cursor)
{
    struct dotset known = {0};

    if (cursor->phase == CURSOR_STARTING || dotset_covers(&cursor->dots, &vnode->vector)) {
        return 0;
    }
    dotset_copy(&known, &cursor->dots);
    dotset_join(&known, &vnode->cursor_dots);
    uint64_t lag = dotset_missing_count(&vnode->vector, &known);
    dotset_release(&known);
    return lag;
}

/* Each partition is described by its first ready replica. */
static void summarize(struct vnodes *vnodes, uint16_t partition, struct cursor_summary *summaries,
                      uint32_t *count)
{
    const struct log_hold *hold = holds_first(vnodes, partition);

    if (hold == NULL || !vnode_runs_deletes(vnodes, partition)) {
        return;
    }
    for (; hold != NULL; hold = hold->next) {
        const struct cursor_summary part = {
            .name = hold_name(hold),
            .lag = lag_of(&vnodes->partitions[partition], &hold->cursor),
            .whole_count = hold->cursor.databases != 0,
            .age_ms = (uint64_t)MAX(vnodes->env->now.wall_ms - hold->cursor.renewed_ms, 0),
        };
        add_summary(summaries, count, &part, &vnodes->env->step);
    }
}

static struct message_due examine(const struct vnode_layer *layer, uint16_t partition,
                                  struct bytes name)
{
    const struct log_hold *hold = holds_find(&layer->vnodes, partition, name);
    const struct lock_filter writes = {.partition = partition, .modes = LOCK_WRITE};
    struct message_due due = {.partition = partition,
                              .lag = UINT64_MAX,
                              .sequence = hold != NULL ? hold->cursor.sequence : 0,
                              .is_locked = locks_find(&layer->locks, &writes) != NULL};

    if (hold != NULL && hold->cursor.phase == CURSOR_FOLLOWING) {
        due.lag = lag_of(&layer->vnodes.partitions[partition], &hold->cursor);
        due.lag += due.lag == 0 && change_source_should_renew(&layer->vnodes, &hold->cursor);
    }
    return due;
}

struct orphaned_partitions {
    const struct env *env;
    bool *flags; /* By partition. */
};

/* An orphan is in no log until it is resolved, although clients can read it. Resolution needs all
 * replicas, so a consumer cannot catch up before one that is down has returned or is removed. */
static void note_orphan(void *context, struct dot dot, struct bytes key)
{
    const struct orphaned_partitions *orphaned = context;

    (void)dot;
    if (!key_is_cursor(key) && !key_is_token(key) && !key_is_page(key)) {
        orphaned->flags[partition_of_key(orphaned->env, key)] = true;
    }
}

/* Return this node's response, in the step's arena. */
static struct message_poll_response answer(struct vnode_layer *layer, struct bytes name)
{
    struct env *env = layer->env;
    uint32_t count = env->options.partitions_count;
    uint16_t *examined = ARENA_ARRAY(&env->step, uint16_t, count);
    struct message_due *due = ARENA_ARRAY(&env->step, struct message_due, count);
    struct cursor_summary *summaries =
        ARENA_ARRAY(&env->step, struct cursor_summary, SUMMARIES_MAX);
    struct message_poll_response response = {
        .examined = examined, .due = due, .summaries = summaries};
    struct orphaned_partitions orphaned = {env, arena_alloc_zero(&env->step, count * sizeof(bool))};

    if (name.size > 0) {
        (void)orphan_set_for_each(&layer->orphans, note_orphan, &orphaned);
    }
    for (uint32_t i = 0; i < count; i++) {
        uint16_t partition = (uint16_t)i;
        int self = env->replicas[partition].self;
        if (self < 0 || vnode_is_excluded(&layer->vnodes, partition)) {
            continue;
        }
        if (name.size == 0) {
            summarize(&layer->vnodes, partition, summaries, &response.summaries_count);
        }
        if (replica_is_joining(env, partition, (unsigned)self)) {
            continue;
        }
        examined[response.examined_count++] = partition;
        if (name.size > 0) {
            struct message_due *next = &due[response.due_count];
            *next = examine(layer, partition, name);
            next->is_locked |= orphaned.flags[partition];
            response.due_count += next->lag > 0 || next->is_locked;
        }
    }
    return response;
}

void cursor_poll_on_request(struct vnode_layer *layer, uint16_t from, const struct message *message)
{
    struct message response = {.type = MESSAGE_POLL_RESPONSE,
                               .request = message->request,
                               .poll_response = answer(layer, message->poll.name)};

    send_message(layer->env, from, &response);
}

/* -- The poll. */

static struct poll *poll_of(struct pending_request *pending)
{
    return CONTAINER_OF(pending, struct poll, pending);
}

static void poll_free(struct poll *poll)
{
    arena_release(&poll->arena);
    mem_free(poll);
}

/* Of the replicas with the newest copy of a cursor, the first to answer is probably the nearest. */
static void take(const struct env *env, struct poll *poll, uint16_t from,
                 const struct message_poll_response *response)
{
    for (uint32_t i = 0; i < response->examined_count; i++) {
        if (response->examined[i] < env->options.partitions_count) {
            struct polled_partition *polled = &poll->partitions[response->examined[i]];
            if (polled->responders_count < ARRAY_COUNT(polled->responders)) {
                polled->responders[polled->responders_count++] = from;
            }
        }
    }
    for (uint32_t i = 0; i < response->due_count; i++) {
        const struct message_due *due = &response->due[i];
        if (due->partition >= env->options.partitions_count) {
            continue;
        }
        struct polled_partition *polled = &poll->partitions[due->partition];
        polled->is_locked = polled->is_locked || due->is_locked;
        int replica = replica_index(env, due->partition, from);
        if (due->lag > 0 && replica >= 0) {
            mask_add(&polled->due_replicas, (unsigned)replica);
        }
        if (due->lag > 0 && (!polled->is_due || due->sequence > polled->sequence)) {
            polled->is_due = true;
            polled->member = from;
            polled->sequence = due->sequence;
            polled->lag = due->lag;
        }
    }
    for (uint32_t i = 0; i < response->summaries_count; i++) {
        add_summary(poll->summaries, &poll->summaries_count, &response->summaries[i], &poll->arena);
    }
}

struct tally_count cursor_poll_count(const struct env *env, uint16_t partition,
                                     const struct polled_partition *polled)
{
    uint32_t answered = 0;

    for (unsigned i = 0; i < polled->responders_count; i++) {
        int replica = replica_index(env, partition, polled->responders[i]);
        if (replica >= 0) {
            mask_add(&answered, (unsigned)replica);
        }
    }
    return tally_count(tally_of_authoritative_majority(&env->replicas[partition]), answered,
                       0 /* spare */);
}

static bool has_majorities(const struct env *env, const struct poll *poll)
{
    for (uint32_t i = 0; i < env->options.partitions_count; i++) {
        struct tally_count count = cursor_poll_count(env, (uint16_t)i, &poll->partitions[i]);
        if (count.got < count.needed) {
            return false;
        }
    }
    return true;
}

static void finish(struct pending_request *pending)
{
    struct env *env = pending->context;
    struct poll *poll = poll_of(pending);

    pending_remove(env, pending);
    callback_run(&poll->waiter,
                 &(struct poll_result){has_majorities(env, poll), poll->partitions, poll->summaries,
                                       poll->summaries_count, poll->silent_count});
    poll_free(poll);
}

static void finish_if_answered(struct poll *poll)
{
    if (poll->awaited_count == 0 ||
        (!poll->is_patient && has_majorities(poll->pending.context, poll))) {
        finish(&poll->pending);
    }
}

static void stop_awaiting(struct poll *poll, uint16_t member)
{
    ASSERT(poll->awaited[member]);
    ASSERT(poll->awaited_count > 0);
    poll->awaited[member] = false;
    poll->awaited_count--;
    finish_if_answered(poll);
}

static void on_response(struct pending_request *pending, uint16_t from,
                        const struct message *message)
{
    if (poll_of(pending)->awaited[from]) {
        poll_of(pending)->silent_count--;
        take(pending->context, poll_of(pending), from, &message->poll_response);
        stop_awaiting(poll_of(pending), from);
    }
}

static void on_wake(struct pending_request *pending)
{
    poll_of(pending)->is_patient = false;
    finish_if_answered(poll_of(pending));
}

static void on_member(struct pending_request *pending, struct member_change change)
{
    if (poll_of(pending)->awaited[change.member] &&
        (change.reconnected || !member_is_live(pending->context, change.member))) {
        stop_awaiting(poll_of(pending), change.member);
    }
}

static const struct pending_kind POLL = {
    .responses = PENDING_RESPONSE(MESSAGE_POLL_RESPONSE),
    .on_response = on_response,
    .on_timeout = finish,
    .on_wake = on_wake,
    .on_member = on_member,
};

/* Ask all other replicas that are live. */
static void ask(struct env *env, struct poll *poll, struct bytes name)
{
    for (uint32_t i = 0; i < env->options.partitions_count; i++) {
        for (unsigned replica = 0; replica < env->replicas[i].count; replica++) {
            uint16_t member = env->replicas[i].members[replica];
            if (member != env->options.self && !poll->awaited[member] &&
                member_is_live(env, member)) {
                struct message message = {
                    .type = MESSAGE_POLL, .request = poll->pending.id, .poll = {name}};
                poll->awaited[member] = true;
                poll->awaited_count++;
                poll->silent_count++;
                send_message(env, member, &message);
            }
        }
    }
}

void cursor_poll_start(struct vnode_layer *layer, struct bytes name, bool awaits_all,
                       struct callback waiter)
{
    struct env *env = layer->env;
    struct poll *poll = mem_alloc_zero(1, sizeof(*poll));

    arena_init(&poll->arena, 4096);
    poll->is_patient = true;
    poll->waiter = waiter;
    poll->awaited = arena_alloc_zero(&poll->arena, CONFIGURATION_MEMBERS_MAX * sizeof(bool));
    poll->partitions =
        arena_alloc_zero(&poll->arena, env->options.partitions_count * sizeof(*poll->partitions));
    pending_add(env, &poll->pending, &POLL, env,
                env->now.ns + env->config->request_timeout_ms * NS_PER_MS);
    if (!awaits_all) {
        pending_wake_at(env, &poll->pending, env->now.ns + PATIENCE_MS * NS_PER_MS);
    }
    const struct message_poll_response own = answer(layer, name);
    take(env, poll, env->options.self, &own);
    ask(env, poll, name);
    finish_if_answered(poll);
}

void cursor_polls_release(struct vnode_layer *layer)
{
    struct pending_iterator all = pending_iterate(layer->env, &POLL);

    for (struct pending_request *pending; (pending = pending_next(layer->env, &all)) != NULL;) {
        pending_remove(layer->env, pending);
        poll_free(poll_of(pending));
    }
}

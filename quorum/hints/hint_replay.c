/* quorum/hints/hint_replay.c - hinted handoff: delivers stored hints once their target is
 * reachable. */
#include "quorum/hints/hint_replay.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/env/range_scan.h"
#include "quorum/env/send.h"
#include "quorum/hints/hint_store.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/vnodes.h"

#include <string.h>

enum {
    WINDOW_BYTES = 256 * 1024,
    WINDOW_TIMEOUT_MS = 5000,
    RETRY_MS = 1000, /* The delay after a refusal or a read error. */
};

/* A hint that was sent and not yet acknowledged. */
struct hint_sent {
    struct pending_request request;
    struct hint_place place;
    uint16_t to;
};

static void deliver(struct hints *hints);

/* -- The rate limit: a token bucket of bytes. */

static void tokens_fill(struct hints *hints)
{
    uint64_t rate = hints->env->config->hint_bytes_per_second;
    int64_t full = (int64_t)MAX(rate / 4, (uint64_t)1);
    uint64_t ms = (hints->env->now.ns - hints->tokens_at_ns) / NS_PER_MS;

    hints->tokens_at_ns += ms * NS_PER_MS;
    ms = MIN(ms, (uint64_t)MS_PER_DAY);
    hints->tokens = MIN(full, hints->tokens + (int64_t)(rate * ms / 1000));
}

static uint64_t tokens_at_ns(const struct hints *hints)
{
    uint64_t rate = hints->env->config->hint_bytes_per_second;

    ASSERT(rate > 0);
    if (hints->tokens > 0) {
        return 0;
    }
    return hints->tokens_at_ns + ((uint64_t)(-hints->tokens) * 1000 / rate + 2) * NS_PER_MS;
}

/* -- Reading. */

/* Return true if the member replicates no partition. Its hints then go to the current replicas. */
static bool is_removed(const struct hints *hints, uint16_t index)
{
    const struct env *env = hints->env;
    struct hint_target *target = &hints->targets[index];

    if (target->checked_at != env->replica_changes) {
        target->checked_at = env->replica_changes;
        target->is_replica = false;
        for (uint32_t p = 0; p < env->options.partitions_count && !target->is_replica; p++) {
            target->is_replica = replica_index(env, (uint16_t)p, index) >= 0;
        }
    }
    return !target->is_replica;
}

static bool deliverable(const struct hints *hints, uint16_t index)
{
    const struct hint_target *target = &hints->targets[index];

    return target->count > 0 && target->scan_id == 0 &&
           (hints->env->members[index].live || is_removed(hints, index)) &&
           !MUTANT(hint_never_delivered);
}

/* Set the timer for the next window to read or to abandon. */
static void schedule(struct hints *hints)
{
    uint64_t at_ns = UINT64_MAX;
    uint64_t tokens_ns = tokens_at_ns(hints);

    for (uint16_t i = 0; i < hints->env->options.members_count; i++) {
        const struct hint_target *target = &hints->targets[i];
        if (target->sent_count > 0) {
            at_ns = MIN(at_ns, target->window_end_ns);
        } else if (deliverable(hints, i)) {
            at_ns = MIN(at_ns, MAX(target->retry_at_ns, tokens_ns));
        }
    }
    timer_set(hints->env->background, &hints->timer, at_ns);
}

/* -- The window. */

static void sent_free(struct hints *hints, struct hint_sent *sent)
{
    if (sent != NULL) {
        pending_remove(hints->env, &sent->request);
        mem_free(sent);
    }
}

/* Stop waiting for the hints in flight, and start again with the first hint. */
static void window_abandon(struct hint_target *target)
{
    target->stale_count += target->sent_count;
    target->sent_count = 0;
    target->cursor = 0;
}

static void on_response(struct pending_request *request, uint16_t from,
                        const struct message *message)
{
    struct hints *hints = request->context;
    struct hint_sent *sent = CONTAINER_OF(request, struct hint_sent, request);
    struct hint_target *target = &hints->targets[sent->place.target];
    unsigned i = 0;

    while (i < target->sent_count && target->window[i] != sent) {
        i++;
    }
    if (i == target->sent_count || from != sent->to) {
        return;
    }
    target->window[i] = target->window[--target->sent_count];
    if (message->type == MESSAGE_ACKS || message->refusal.reason == REFUSE_LATE) {
        hint_drop(hints, sent->place, HINT_DELIVERED);
    } else {
        target->retry_at_ns = hints->env->now.ns + RETRY_MS * NS_PER_MS;
    }
    sent_free(hints, sent);
    deliver(hints);
}

static void on_transit(struct pending_request *request, enum transit_cause cause)
{
    struct hints *hints = request->context;
    const struct hint_sent *sent = CONTAINER_OF(request, struct hint_sent, request);

    (void)cause;
    hints->targets[sent->place.target].window_end_ns =
        hints->env->now.ns + WINDOW_TIMEOUT_MS * NS_PER_MS;
}

static const struct pending_kind DELIVERY = {
    .responses = PENDING_RESPONSE(MESSAGE_ACKS) | PENDING_RESPONSE(MESSAGE_REFUSE),
    .is_background = true,
    .on_response = on_response,
    .on_transit = on_transit,
};

/* Add a hint to its target's window. A hint that is among the `stale` ones is taken from there and
 * keeps its id, so that a link that needs longer than the timeout still makes progress. */
static struct hint_sent *window_add(struct hints *hints, const struct hint *hint,
                                    struct hint_sent *stale[HINT_WINDOW])
{
    struct hint_target *target = &hints->targets[hint->target];
    struct hint_sent *sent = NULL;

    for (unsigned i = 0; i < HINT_WINDOW && sent == NULL; i++) {
        if (stale[i] != NULL && stale[i]->place.sequence == hint->sequence) {
            sent = stale[i];
            stale[i] = NULL;
        }
    }
    if (sent == NULL) {
        sent = mem_alloc(sizeof(*sent));
        *sent = (struct hint_sent){0};
        pending_add(hints->env, &sent->request, &DELIVERY, hints, UINT64_MAX);
    }
    ASSERT(target->sent_count < HINT_WINDOW);
    target->window[target->sent_count++] = sent;
    target->window_end_ns = hints->env->now.ns + WINDOW_TIMEOUT_MS * NS_PER_MS;
    return sent;
}

/* -- Sending. */

/* Return the hint's target if that is still a replica of the key, or else another live replica, or
 * else QUORUM_MEMBER_NONE. */
static uint16_t destination(const struct hints *hints, const struct hint *hint)
{
    const struct env *env = hints->env;
    uint16_t partition = partition_of_key(env, hint->key);
    unsigned count;
    const uint16_t *replicas = replicas_of(env, partition, &count);

    if (replica_index(env, partition, hint->target) >= 0 || MUTANT(hint_for_removed_node)) {
        return hint->target;
    }
    for (unsigned i = 0; i < count; i++) {
        if (replicas[i] != env->options.self && member_is_live(env, replicas[i])) {
            return replicas[i];
        }
    }
    return QUORUM_MEMBER_NONE;
}

static bool hint_send(struct hints *hints, const struct hint *hint, uint64_t size,
                      struct hint_sent *stale[HINT_WINDOW])
{
    struct env *env = hints->env;
    uint16_t to = destination(hints, hint);
    struct message write = {
        .type = MESSAGE_WRITE,
        .partition = partition_of_key(env, hint->key),
        .key = hint->key,
        .write.versions = &hint->version,
        .write.versions_count = 1,
        .write.replaced = hint->replaced,
        .write.replaced_count = hint->replaced_count,
        .write.joined = hint->joined,
        .write.joined_count = hint->joined_count,
        .write.beside = hint->beside,
        .write.beside_count = hint->beside_count,
    };

    if (to == QUORUM_MEMBER_NONE) {
        return false;
    }
    hints->tokens -= (int64_t)size;
    struct hint_sent *sent = window_add(hints, hint, stale);
    sent->to = to;
    sent->place = (struct hint_place){hint->target, write.partition, hint->sequence, size};
    write.request = sent->request.id;
    send_message(env, to, &write);
    return true;
}

static struct hint_target *target_of_scan(struct hints *hints, uint64_t id)
{
    ASSERT(id != 0);
    for (uint16_t i = 0; i < hints->env->options.members_count; i++) {
        if (hints->targets[i].scan_id == id) {
            return &hints->targets[i];
        }
    }
    return NULL;
}

static void window_send(struct hints *hints, struct hint_target *target,
                        const struct quorum_scanned *entries, size_t count)
{
    struct env *env = hints->env;
    struct hint_sent *stale[HINT_WINDOW] = {0};

    memcpy(stale, target->window, target->stale_count * sizeof(stale[0]));
    target->stale_count = 0;
    if (target->cursor == 0) {
        target->oldest_ms = INT64_MAX;
    }
    for (size_t i = 0; i < count && i < HINT_WINDOW; i++) {
        uint64_t size = entries[i].key.size + entries[i].value.size;
        struct hint hint;
        enum err err = hint_decode(entries[i].key, entries[i].value, &env->step, &hint);
        if (entries[i].key.size != HINT_KEY_SIZE) { /* It is no hint, and was not counted. */
            group_commit_put(hints->commit, QUORUM_FAMILY_HINT, entries[i].key, NULL);
            continue;
        }
        struct hint_place place = {.target = (uint16_t)(target - hints->targets),
                                   .sequence = be64_at(entries[i].key.data + 2),
                                   .size = size};
        if (err != OK) {
            env_log(env, LOG_ERROR,
                    "dropped an unreadable hint: %s; anti-entropy will deliver the write",
                    err_text(err));
            hint_drop(hints, place, HINT_CORRUPT);
            continue;
        }
        if (hint.sequence < hints->valid_from) {
            place.partition = partition_of_key(env, hint.key);
            target->cursor = hint.sequence + 1; /* A scan may find it until the batch is written. */
            hint_drop(hints, place, HINT_VOID);
            continue;
        }
        target->oldest_ms = MIN(target->oldest_ms, hint.stored_ms);
        target->cursor = hint.sequence + 1;
        if (!hint_send(hints, &hint, size, stale)) {
            target->retry_at_ns = env->now.ns + RETRY_MS * NS_PER_MS;
        }
    }
    for (unsigned i = 0; i < HINT_WINDOW; i++) {
        sent_free(hints, stale[i]);
    }
}

static void hint_on_scan(void *context, uint64_t id, enum err err,
                         const struct quorum_scanned *entries, size_t count, bool more)
{
    struct hints *hints = context;
    struct env *env = hints->env;
    struct hint_target *target = target_of_scan(hints, id);

    (void)more;
    if (target == NULL) {
        return; /* The scan was cancelled. */
    }
    target->scan_id = 0;
    if (err != OK) {
        env_log(env, LOG_WARNING, "cannot read hints: %s; retrying", err_text(err));
        vnodes_notify_scan_failed(hints->vnodes, err);
    }
    if (err != OK || count == 0) {
        target->cursor = 0;
        target->retry_at_ns = env->now.ns + RETRY_MS * NS_PER_MS;
    } else {
        window_send(hints, target, entries, count);
    }
    schedule(hints);
}

static void window_read(struct hints *hints, uint16_t index)
{
    struct env *env = hints->env;
    struct hint_target *target = &hints->targets[index];
    uint64_t bytes = MAX(env->config->hint_bytes_per_second / 4, (uint64_t)4096);
    uint8_t from[HINT_KEY_SIZE], to[HINT_KEY_SIZE];

    ASSERT(target->scan_id == 0);
    ASSERT(target->sent_count == 0);
    hint_forget_notes(hints, index); /* Hints in flight must not be merged. */
    target->scan_id = ++hints->scan_next;
    hint_key(index, target->cursor, from);
    hint_key(index, UINT64_MAX, to);
    range_scan_family(
        env, QUORUM_FAMILY_HINT, (struct scan_waiter){hint_on_scan, hints, target->scan_id},
        (struct scan_range){(struct bytes){from, sizeof(from)}, (struct bytes){to, sizeof(to)},
                            HINT_WINDOW, (uint32_t)MIN(bytes, (uint64_t)WINDOW_BYTES)});
}

/* Abandon the overdue windows, and read the next ones. */
static void deliver(struct hints *hints)
{
    struct env *env = hints->env;

    if (hints->count == 0) {
        timer_cancel(env->background, &hints->timer);
        return;
    }
    tokens_fill(hints);
    for (uint16_t i = 0; i < env->options.members_count; i++) {
        struct hint_target *target = &hints->targets[i];
        if (target->sent_count > 0 && target->window_end_ns <= env->now.ns) {
            window_abandon(target);
        }
        if (env->serving && deliverable(hints, i) && target->sent_count == 0 &&
            target->retry_at_ns <= env->now.ns && hints->tokens > 0) {
            window_read(hints, i);
        }
    }
    schedule(hints);
}

/* -- Events. */

static void on_timer(void *context, struct timer *timer)
{
    (void)timer;
    deliver(context);
}

/* A target may have ceased to be a replica. */
static void on_replicas(void *context, uint16_t partition)
{
    struct hints *hints = context;

    (void)partition;
    if (hints->count > 0) {
        timer_set_by(hints->env->background, &hints->timer, hints->env->now.ns);
    }
}

void hint_replay_init(struct hints *hints)
{
    hints->timer = (struct timer){.fire = on_timer, .context = hints, .rank = TIMER_RANK_HINTS};
    vnodes_observe(hints->vnodes,
                   (struct vnode_observer){.context = hints, .on_replicas = on_replicas});
}

void hint_replay_release(struct hints *hints)
{
    struct pending_iterator all = pending_iterate(hints->env, &DELIVERY);

    for (struct pending_request *request; (request = pending_next(hints->env, &all)) != NULL;) {
        sent_free(hints, CONTAINER_OF(request, struct hint_sent, request));
    }
}

void hint_on_member(struct hints *hints, uint16_t member, bool live, bool fresh)
{
    struct hint_target *target = &hints->targets[member];

    ASSERT(member < hints->env->options.members_count);
    /* Acknowledgements of hints in flight still count while the member is not live. After a
     * reconnect, all hints are sent again under the same ids. On the same connection the window is
     * kept, because a window that fills the send queue would otherwise be repeated forever. A
     * running scan is cancelled, because its hints may yet be merged into later ones. */
    target->scan_id = 0;
    if (live && fresh) {
        window_abandon(target);
    }
    if (live) {
        target->retry_at_ns = 0;
    }
    deliver(hints);
}

void hint_on_options_changed(struct hints *hints)
{
    deliver(hints);
}

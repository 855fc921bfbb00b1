/* quorum/replica/hint_replay.c - hints to their targets once these are back, at a rate of their
 * own.
 *
 * Per target a window of records is read in the order of their sequence and sent as deltas; when
 * each of them has been acknowledged as durable, or refused, the next window is read. What was
 * refused, or got no answer in time, stays where it is and is sent again later. */
#include "quorum/replica/hint_replay.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/env/range_scan.h"
#include "quorum/env/send.h"
#include "quorum/replica/hint_store.h"
#include "quorum/vnode/commit.h"

enum {
    WINDOW_BYTES = 256 * 1024,
    WINDOW_TIMEOUT_MS = 5000,
    RETRY_MS = 1000, /* After a refusal, or an error of the disk. */
    DAY_MS = 86400000,
    WRITTEN_MS = 1, /* Until the open batch has been written. */
};

static const uint64_t MILLI = 1000000;

/* -- Tokens: bytes. */

static void tokens_fill(struct hints *hints)
{
    uint64_t rate = hints->env->options.hint_bytes_per_second;
    int64_t full = (int64_t)MAX(rate / 4, (uint64_t)1);
    uint64_t ms = (hints->env->now.ns - hints->tokens_at_ns) / MILLI;

    hints->tokens_at_ns += ms * MILLI;
    ms = MIN(ms, (uint64_t)DAY_MS);
    hints->tokens = MIN(full, hints->tokens + (int64_t)(rate * ms / 1000));
}

static uint64_t tokens_at_ns(const struct hints *hints)
{
    uint64_t rate = hints->env->options.hint_bytes_per_second;

    if (hints->tokens > 0) {
        return 0;
    }
    return hints->tokens_at_ns + ((uint64_t)(-hints->tokens) * 1000 / rate + 2) * MILLI;
}

/* -- Reading. */

/* Who was removed owns nothing any more and does not come back: what is kept for it goes to others.
 */
static bool is_gone(const struct hints *hints, uint16_t index)
{
    const struct env *env = hints->env;
    struct hint_target *target = &hints->targets[index];

    if (target->looked_at != env->replica_changes) {
        target->looked_at = env->replica_changes;
        target->owns = false;
        for (uint32_t p = 0; p < env->options.partitions_count && !target->owns; p++) {
            target->owns = replica_index(env, (uint16_t)p, index) >= 0;
        }
    }
    return !target->owns;
}

static bool deliverable(const struct hints *hints, uint16_t index)
{
    const struct hint_target *target = &hints->targets[index];

    return hints->env->serving && target->count > 0 && target->scan_id == 0 &&
           (hints->env->members[index].live || is_gone(hints, index)) &&
           !MUTANT(hint_never_delivered);
}

/* -- Sending. */

/* Where a hint goes: to its target, or by its key where that is no owner any more. */
static uint16_t destination(const struct hints *hints, const struct hint *hint)
{
    const struct env *env = hints->env;
    uint16_t partition = partition_of_key(env, hint->key);
    unsigned count;
    const uint16_t *owners = replicas_of(env, partition, &count);

    if (replica_index(env, partition, hint->target) >= 0 || MUTANT(hint_for_removed_node)) {
        return hint->target;
    }
    for (unsigned i = 0; i < count; i++) {
        if (owners[i] != env->options.self && member_is_live(env, owners[i])) {
            return owners[i];
        }
    }
    return QUORUM_MEMBER_NONE;
}

static bool hint_send(struct hints *hints, const struct hint *hint, uint64_t size)
{
    struct env *env = hints->env;
    struct hint_target *target = &hints->targets[hint->target];
    uint16_t to = destination(hints, hint);
    struct message delta = {
        .type = MESSAGE_WRITE,
        .partition = partition_of_key(env, hint->key),
        .request = hints->ids | (uint32_t)hint->sequence,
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
    ASSERT(target->sent_count < HINT_WINDOW);
    target->window[target->sent_count++] =
        (struct hint_sent){delta.request, to, hint->sequence, size};
    target->window_end_ns = env->now.ns + WINDOW_TIMEOUT_MS * MILLI;
    send_message(env, to, &delta);
    if (MUTANT(hint_dropped_before_ack)) {
        hint_on_ack(hints, to, delta.request);
    }
    return true;
}

static struct hint_target *target_of_scan(struct hints *hints, uint64_t id)
{
    for (uint16_t i = 0; i < hints->env->options.members_count; i++) {
        if (hints->targets[i].scan_id == id) {
            return &hints->targets[i];
        }
    }
    return NULL;
}

static void hint_on_scan(void *context, uint64_t id, enum err err,
                         const struct quorum_scanned *entries, size_t count, bool more)
{
    struct hints *hints = context;
    struct env *env = hints->env;
    struct hint_target *target = target_of_scan(hints, id);

    (void)more;
    if (target == NULL) {
        return; /* The target went meanwhile. */
    }
    target->scan_id = 0;
    if (err != OK) {
        env_log(env, 2, "hints cannot be read: %s; tried again", err_text(err));
    }
    if (err != OK || count == 0) {
        target->cursor = 0;
        target->retry_at_ns = env->now.ns + RETRY_MS * MILLI;
        return;
    }
    if (target->cursor == 0 && count > 0) {
        target->oldest_ms = INT64_MAX;
    }
    for (size_t i = 0; i < count && i < HINT_WINDOW; i++) {
        uint64_t size = entries[i].key.size + entries[i].value.size;
        struct hint hint;
        err = hint_decode(entries[i].key, entries[i].value, &env->step, &hint);
        if (err != OK) {
            env_log(env, 3, "a hint cannot be read and is dropped: %s; repair takes over",
                    err_text(err));
            hint_drop(hints, (uint16_t)(target - hints->targets), be64_at(entries[i].key.data + 2),
                      size, HINT_CORRUPT);
            continue;
        }
        target->oldest_ms = MIN(target->oldest_ms, hint.stored_ms);
        target->cursor = hint.sequence + 1;
        if (!hint_send(hints, &hint, size)) {
            target->retry_at_ns = env->now.ns + RETRY_MS * MILLI;
        }
    }
}

static void window_read(struct hints *hints, uint16_t index)
{
    struct env *env = hints->env;
    struct hint_target *target = &hints->targets[index];
    uint64_t bytes = MAX(env->options.hint_bytes_per_second / 4, (uint64_t)4096);
    uint8_t from[HINT_KEY_SIZE], to[HINT_KEY_SIZE];

    target->scan_id = ++hints->scan_next;
    hint_key(index, target->cursor, from);
    hint_key(index, UINT64_MAX, to);
    range_scan_hints(env, (struct scan_waiter){hint_on_scan, hints, target->scan_id},
                     (struct scan_range){(struct bytes){from, sizeof(from)},
                                         (struct bytes){to, sizeof(to)}, HINT_WINDOW,
                                         (uint32_t)MIN(bytes, (uint64_t)WINDOW_BYTES)});
}

void hint_on_timer(void *context)
{
    struct hints *hints = context;
    struct env *env = hints->env;

    if (hints->count == 0) {
        return;
    }
    tokens_fill(hints);
    for (uint16_t i = 0; i < env->options.members_count; i++) {
        struct hint_target *target = &hints->targets[i];
        if (target->sent_count > 0 && target->window_end_ns <= env->now.ns) {
            target->sent_count = 0; /* From the first one on again. */
            target->cursor = 0;
        }
        bool due = deliverable(hints, i) && target->sent_count == 0 &&
                   target->retry_at_ns <= env->now.ns && hints->tokens > 0;
        if (due && hints->commit->batch_open) {
            /* A scan might yet find what this batch deletes, and it would be dropped twice. */
            target->retry_at_ns = env->now.ns + WRITTEN_MS * MILLI;
        } else if (due) {
            window_read(hints, i);
        }
    }
}

uint64_t hint_deadline_ns(const void *context)
{
    const struct hints *hints = context;

    if (hints->count == 0) {
        return UINT64_MAX;
    }
    uint64_t deadline = UINT64_MAX, tokens_ns = tokens_at_ns(hints);
    for (uint16_t i = 0; i < hints->env->options.members_count; i++) {
        const struct hint_target *target = &hints->targets[i];
        if (target->sent_count > 0) {
            deadline = MIN(deadline, target->window_end_ns);
        } else if (deliverable(hints, i)) {
            deadline = MIN(deadline, MAX(target->retry_at_ns, tokens_ns));
        }
    }
    return deadline;
}

/* -- What became of it. */

/* Take it out of the window. Return false for what is not on its way there. */
static bool window_take(struct hints *hints, uint16_t from, uint64_t id, uint16_t *index,
                        struct hint_sent *out)
{
    for (uint16_t i = 0; i < hints->env->options.members_count; i++) {
        struct hint_target *target = &hints->targets[i];
        for (unsigned k = 0; k < target->sent_count; k++) {
            if (target->window[k].id == id && target->window[k].to == from) {
                *index = i;
                *out = target->window[k];
                target->window[k] = target->window[--target->sent_count];
                return true;
            }
        }
    }
    return false;
}

void hint_on_ack(struct hints *hints, uint16_t from, uint64_t id)
{
    struct hint_sent sent;
    uint16_t index;

    if (window_take(hints, from, id, &index, &sent)) {
        hint_drop(hints, index, sent.sequence, sent.size, HINT_DELIVERED);
        hint_on_timer(hints);
    }
}

void hint_on_refuse(struct hints *hints, uint16_t from, uint64_t id)
{
    struct hint_sent sent;
    uint16_t index;

    if (window_take(hints, from, id, &index, &sent)) {
        hints->targets[index].retry_at_ns = hints->env->now.ns + RETRY_MS * MILLI;
    }
}

void hint_on_member(struct hints *hints, uint16_t member, bool live, bool fresh)
{
    struct hint_target *target = &hints->targets[member];

    /* While it is down, or its queue is full, acks of what was sent still come, and count. Over
     * another connection it is sent everything once more, under the same ids: whichever ack comes
     * first counts. Over the same one nothing is lost but what did not fit, and a window that fills
     * the queue would otherwise be sent again and again. What a scan finds meanwhile may yet be
     * joined to a later hint, and is not sent. */
    target->scan_id = 0;
    if (live) {
        target->sent_count = fresh ? 0 : target->sent_count;
        target->cursor = fresh ? 0 : target->cursor;
        target->retry_at_ns = 0;
        hint_forget_notes(hints, member); /* From now on records may be on their way. */
        hint_on_timer(hints);
    }
}

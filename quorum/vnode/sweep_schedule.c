/* quorum/vnode/sweep_schedule.c - which slots active expiry and tombstone GC must read, and when.
 */
#include "quorum/vnode/sweep_schedule.h"

#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/env/placement.h"
#include "quorum/record/counter.h"
#include "quorum/vnode/vnodes.h"
#include "ring/slot.h"

#include <string.h>

enum {
    TOMBSTONES_NOTED_MAX = 64 * 1024, /* Bytes per vnode; the sweep finds the rest. */
    RETRY_MS = 5000,
    UNSWEPT_RETRY_MS = 250, /* Retries are aligned to this interval, so that they share a scan. */
};

void sweep_schedule_init(struct sweep_schedule *schedule, struct vnodes *vnodes)
{
    *schedule = (struct sweep_schedule){.env = vnodes->env, .vnodes = vnodes};
    schedule->due_ms = mem_alloc(SLOTS_COUNT * sizeof(schedule->due_ms[0]));
    schedule->swept = mem_alloc_zero(SLOTS_COUNT, 1);
    schedule->pages_wanted = mem_alloc_zero(SLOTS_COUNT, sizeof(bool));
    schedule->pages_due_ms = mem_alloc(SLOTS_COUNT * sizeof(schedule->pages_due_ms[0]));
    for (uint32_t i = 0; i < SLOTS_COUNT; i++) {
        schedule->due_ms[i] = schedule->pages_due_ms[i] = INT64_MAX;
    }
    schedule->earliest_ms = INT64_MAX;
}

void sweep_schedule_release(struct sweep_schedule *schedule)
{
    mem_free(schedule->due_ms);
    mem_free(schedule->swept);
    mem_free(schedule->pages_due_ms);
    mem_free(schedule->pages_wanted);
}

void sweep_schedule_slot(struct sweep_schedule *schedule, uint32_t slot, int64_t due_ms)
{
    ASSERT(slot < SLOTS_COUNT);
    if (due_ms != INT64_MAX) { /* Most keys never expire, so this avoids a cache miss. */
        schedule->due_ms[slot] = MIN(schedule->due_ms[slot], due_ms);
        schedule->earliest_ms = MIN(schedule->earliest_ms, due_ms);
        ASSERT(schedule->earliest_ms <= schedule->due_ms[slot]);
    }
}

/* Make `slot` due with its pages. */
static void schedule_pages(struct sweep_schedule *schedule, uint32_t slot, int64_t due_ms)
{
    sweep_schedule_slot(schedule, slot, due_ms);
    schedule->pages_due_ms[slot] = MIN(schedule->pages_due_ms[slot], due_ms);
}

void sweep_schedule_retry_key(struct sweep_schedule *schedule, struct bytes key)
{
    int64_t due_ms = wall_clock_ms(schedule->env) + RETRY_MS;

    if (key_is_page(key)) {
        schedule_pages(schedule, key_slot(key), due_ms);
    } else {
        sweep_schedule_slot(schedule, key_slot(key), due_ms);
    }
}

bool sweep_schedule_wants_pages(const struct sweep_schedule *schedule, uint16_t slot)
{
    ASSERT(slot < SLOTS_COUNT);
    return schedule->pages_wanted[slot];
}

bool object_has_tombstone(const struct object *object)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        uint8_t kind = object->versions[i].kind;
        if (kind == VERSION_TOMBSTONE || kind == VERSION_RANGE_TOMBSTONE) {
            return true;
        }
    }
    return false;
}

void sweep_schedule_expiry(struct sweep_schedule *schedule, struct bytes key,
                           const struct object *object)
{
    sweep_schedule_slot(schedule, key_slot(key),
                        object_due(object, wall_clock_ms(schedule->env),
                                   schedule->env->config->max_clock_drift_ms));
}

void sweep_schedule_tombstone(struct sweep_schedule *schedule, struct bytes key,
                              const struct object *object, bool fresh)
{
    struct vnode *partition = &schedule->vnodes->partitions[partition_of_key(schedule->env, key)];

    if (!object_has_tombstone(object)) {
        return;
    }
    if (partition->tombstones.size < TOMBSTONES_NOTED_MAX) {
        vnode_note_tombstone(partition, key, fresh);
    } else {
        sweep_schedule_retry_key(schedule, key);
    }
}

void sweep_schedule_on_clock_set_back(struct sweep_schedule *schedule)
{
    for (uint32_t i = 0; i < SLOTS_COUNT; i++) {
        if (schedule->pages_due_ms[i] != INT64_MAX) {
            schedule_pages(schedule, i, wall_clock_ms(schedule->env));
        } else if (schedule->due_ms[i] != INT64_MAX) {
            sweep_schedule_slot(schedule, i, wall_clock_ms(schedule->env));
        }
    }
}

/* Return true if the slot is due. A wall clock that was set back does not postpone a slot with a
 * pending range tombstone. */
static bool is_due(const struct sweep_schedule *schedule, uint32_t slot, int64_t wall_ms)
{
    int64_t left_ms = schedule->due_ms[slot] - wall_ms;

    return left_ms <= 0 || (schedule->swept[slot] != SWEPT && left_ms > SWEEP_SETTLED_MS);
}

uint32_t sweep_schedule_take(struct sweep_schedule *schedule, uint32_t slot, uint32_t gap)
{
    int64_t wall_ms = wall_clock_ms(schedule->env);
    uint32_t end = slot;

    ASSERT(slot < SLOTS_COUNT);
    for (; slot < SLOTS_COUNT && slot <= end + gap; slot++) {
        if (is_due(schedule, slot, wall_ms)) {
            if (schedule->pages_due_ms[slot] <= wall_ms) {
                schedule->pages_due_ms[slot] = INT64_MAX;
                schedule->pages_wanted[slot] = true;
            }
            schedule->due_ms[slot] = schedule->pages_due_ms[slot];
            end = slot + 1;
        }
    }
    return end;
}

void sweep_schedule_unswept(struct sweep_schedule *schedule, uint16_t slot)
{
    ASSERT(slot < SLOTS_COUNT);
    schedule->swept[slot] = UNSWEPT;
    sweep_schedule_slot(schedule, slot,
                        (wall_clock_ms(schedule->env) / UNSWEPT_RETRY_MS + 2) * UNSWEPT_RETRY_MS);
}

void sweep_schedule_retry(struct sweep_schedule *schedule, uint32_t slot, uint32_t slot_end)
{
    int64_t due = wall_clock_ms(schedule->env) + RETRY_MS;

    for (; slot < slot_end; slot++) {
        sweep_schedule_slot(schedule, slot, due);
    }
}

void sweep_schedule_partition(struct sweep_schedule *schedule, uint16_t partition)
{
    uint32_t slot, end;

    partition_slots(schedule->env, partition, &slot, &end);
    for (; slot < end; slot++) {
        schedule_pages(schedule, slot, wall_clock_ms(schedule->env));
    }
}

bool sweep_schedule_is_swept(const struct sweep_schedule *schedule, uint16_t partition)
{
    uint32_t slot, end;

    ASSERT(partition < schedule->env->options.partitions_count);
    partition_slots(schedule->env, partition, &slot, &end);
    /* All slots are swept if the first one is and each equals its predecessor. */
    const uint8_t *swept = schedule->swept;
    return swept[slot] == SWEPT && memcmp(swept + slot, swept + slot + 1, end - slot - 1) == 0;
}

void sweep_schedule_set_next(struct sweep_schedule *schedule, uint64_t at_ns)
{
    schedule->next_ns = at_ns;
}

uint32_t sweep_schedule_find_due(struct sweep_schedule *schedule, uint32_t start)
{
    int64_t earliest_ms = INT64_MAX, wall_ms = wall_clock_ms(schedule->env);

    for (uint32_t i = 0; i < SLOTS_COUNT; i++) {
        uint32_t slot = (start + i) % SLOTS_COUNT;
        if (is_due(schedule, slot, wall_ms)) {
            return slot;
        }
        earliest_ms = MIN(earliest_ms, schedule->due_ms[slot]);
    }
    schedule->earliest_ms = earliest_ms;
    return SLOTS_COUNT;
}

void sweep_schedule_on_range_tombstone(struct sweep_schedule *schedule, uint16_t partition)
{
    uint32_t slot, end;

    ASSERT(partition < schedule->env->options.partitions_count);
    partition_slots(schedule->env, partition, &slot, &end);
    for (; slot < end; slot++) {
        schedule->swept[slot] = UNSWEPT;
        sweep_schedule_slot(schedule, slot, wall_clock_ms(schedule->env));
    }
}

void sweep_schedule_begin(struct sweep_schedule *schedule, uint32_t slot, uint32_t end)
{
    ASSERT(slot <= end);
    ASSERT(end <= SLOTS_COUNT);
    for (; slot < end; slot++) {
        schedule->swept[slot] = schedule->swept[slot] == SWEPT ? SWEPT : SWEEPING;
    }
}

bool sweep_schedule_finish(struct sweep_schedule *schedule, uint32_t slot, uint32_t end)
{
    bool any = false;

    ASSERT(slot <= end);
    ASSERT(end <= SLOTS_COUNT);
    for (; slot < end; slot++) {
        schedule->pages_wanted[slot] = false;
        if (schedule->swept[slot] == SWEEPING) {
            schedule->swept[slot] = SWEPT;
            any = true;
        }
    }
    return any;
}

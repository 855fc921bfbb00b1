/* quorum/tidy.c - what may go of one key: versions whose time is over, and tombstones and residual
 * dots that no owner needs any more. Who finds such a key (sweep.c, collect.c) loads it first. */
#include "quorum/clear.h"

#include "quorum/counter.h"

enum {
    REAP_TIMEOUT_MS = 5000,
    KEYS_MAX = 1000,
    KEYS_DUE = 128,       /* Of what has expired, at a time: each may be written; */
    KEYS_DUE_BESIDE = 32, /* the same while clients ask, */
    DOUBLE_MS = 300,      /* twice as many after so long without rest, */
    DOUBLE_MAX = 4,       /* and so on, so often. */
    KEYS_BESIDE = 100, /* After a clear, while clients ask: they wait for all that a scan finds. */
    BESIDE_MS = 200,   /* They did so long ago, at most. */
};

/* What expires together is gone soon; where more and more does, it has to be kept up with. */
static uint32_t keys_due_beside(const struct quorum *quorum)
{
    uint64_t times = (quorum->now.ns - quorum->rested_ns) / (DOUBLE_MS * 1000000ULL);

    return (uint32_t)KEYS_DUE_BESIDE << MIN(times, (uint64_t)DOUBLE_MAX);
}

uint32_t tidy_keys_max(const struct quorum *quorum, bool counting)
{
    bool beside = quorum->now.ns - quorum->asked_ns < (uint64_t)BESIDE_MS * 1000000;

    if (quorum->clears_count == 0) {
        uint32_t due = keys_due_beside(quorum);
        return counting ? KEYS_MAX : beside ? due : MAX(due, (uint32_t)KEYS_DUE);
    }
    return beside && room_here(quorum, false) ? KEYS_BESIDE : KEYS_MAX; /* A full disk is urgent. */
}

static bool has_value(const struct object *object)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (object->versions[i].kind != VERSION_TOMBSTONE) {
            return true;
        }
    }
    return false;
}

/* Have a quorum delete the counters of an expired value: the first owner that is ready does. */
static void reap(struct quorum *quorum, uint16_t partition, struct bytes key)
{
    static const uint64_t token = 1ULL << 63; /* Of nobody: there is no list 0. */
    struct op op = {.kind = OP_REAP, .timeout_ms = REAP_TIMEOUT_MS, .key = key};
    unsigned first = 0;
    unsigned self = (unsigned)owner_index(quorum, partition, quorum->options.self);

    while (first < self && !owner_ready(quorum, partition, first)) {
        first++;
    }
    sweep_retry_key(quorum, key);
    if (first == self) {
        quorum_start(quorum, quorum->now, &op, token);
    }
}

void tidy_key(struct quorum *quorum, struct bytes key, struct object *before)
{
    uint16_t index = partition_of_key(quorum, key);
    struct partition *partition = &quorum->partitions[index];
    struct object object = object_clone(before, &quorum->step);
    unsigned owners_count;
    int self = owner_index(quorum, index, quorum->options.self);
    uint32_t residual = object.residual_count;

    (void)owners_of(quorum, index, &owners_count);
    if (self < 0 || (object_is_empty(before) && clear_mend(quorum, key))) {
        return;
    }
    clear_see(quorum, key, &object, false);
    int64_t limit_ms = quorum_wall_ms(quorum) - quorum->options.max_clock_drift_ms;
    unsigned expired = object_expire(&object, limit_ms, &quorum->step);
    /* Nobody takes it for damage once the clock is set back: see quorum/scrub.c. */
    hear_hlc(quorum, expired > 0 ? (uint64_t)quorum_wall_ms(quorum) << 16 : 0);
    bool forgot = false;
    bool needed = key_is_clear(key) && !sweep_is_done(quorum, index);
    if (!needed && !moving_keeps_tombstones(quorum, index) &&
        partition_may_forget(partition, owners_count, (unsigned)self)) {
        forgot = partition_forget(partition, &object, owners_count, (unsigned)self);
        settle_note(quorum, key, &object, NULL); /* What keeps a tombstone here for good. */
    }
    object_tidy(&object, &partition->clock);
    quorum->stats.versions_expired += expired;
    quorum->stats.tombstones_collected += forgot;
    if (expired > 0 || forgot || object.residual_count != residual || store_is_stale(quorum, key)) {
        store_save(quorum, key, &object, before);
    } else {
        sweep_note_due(quorum, key, &object); /* The clock may have been set back meanwhile. */
        sweep_note_tombstone(quorum, key, &object, false);
    }
    bool gone = expired > 0 && !has_value(&object);
    if (object_has_hidden(&object, limit_ms)) {
        reap(quorum, index, key);
    }
    if (gone) { /* Last: whoever is told may have waiting commands begun, of this key, too. */
        quorum->options.io.expired(quorum->options.io.context, key);
    }
}

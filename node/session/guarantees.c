#include "node/session/guarantees.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "quorum/record/key.h"
#include "ring/slot.h"

#include <string.h>

/* In a token a key is an actor, its flags and what it showed are a counter, and the floors are
 * those of actor 0. */
enum {
    COUNTER_FLOOR = 1,
    COUNTER_FLOOR_WEAK = 2,
    COUNTER_UNSHOWN = 3, /* Its timestamp is not 0: and unheld. */
    COUNTER_EPOCH = 3,   /* And its number. */
};

/* Where a key lies comes first, so that a clear knows which are its own. */
enum { HASH_BITS = 42, DATABASE_BITS = 8 };

_Static_assert(SLOTS_COUNT <= 1 << (64 - HASH_BITS - DATABASE_BITS), "bits of a slot");

uint64_t seen_hash(struct bytes key)
{
    uint64_t place = (uint64_t)key_slot(key) << DATABASE_BITS | key_database(key);

    return place << HASH_BITS | MAX(hash_xxh3(key) >> (64 - HASH_BITS), (uint64_t)1);
}

static bool is_cleared(uint64_t hash, struct bytes clear, uint32_t partitions_count)
{
    uint64_t place = hash >> HASH_BITS;
    uint16_t slot = (uint16_t)(place >> DATABASE_BITS);
    uint8_t database = (uint8_t)place;

    return slot_partition(slot, partitions_count) ==
               slot_partition(key_slot(clear), partitions_count) &&
           (key_database(clear) == KEY_DATABASE_ALL || key_database(clear) == database);
}

static uint32_t find(const struct seen *seen, uint64_t key)
{
    uint32_t i = 0;

    while (i < seen->count && seen->keys[i].key != key) {
        i++;
    }
    return i;
}

uint16_t seen_shown(struct bytes value, int64_t expiry_ms)
{
    uint64_t hash = hash_xxh3(value) ^ ((uint64_t)expiry_ms * 0x9e3779b97f4a7c15U);

    return (uint16_t)MAX(hash >> (64 - SHOWN_BITS), (uint64_t)1);
}

/* It can be found again: only few owners may have it, and then a later read would need them all. */
static bool lasts(const struct seen_event *event)
{
    return event->settled || (event->what.flags & (SEEN_PLAIN | SEEN_HELD)) != 0;
}

static enum seen_verdict judge_known(const struct seen_key *key, const struct seen_event *event)
{
    const struct seen_key *what = &event->what;

    if ((what->flags & key->flags & SEEN_GONE) != 0) {
        return SEEN_ENOUGH;
    }
    if (what->timestamp < key->timestamp && !event->all) {
        return SEEN_OLDER;
    }
    /* Also where it is newer: two counts of a key without value have timestamps of their own. */
    bool same = key->shown != 0 && key->shown == what->shown;
    if (same && key->timestamp == what->timestamp) {
        return SEEN_ENOUGH;
    }
    bool ends = (key->flags & SEEN_PLAIN) != 0 && !event->valueless;
    if (!same && !ends && !event->all) {
        bool held = (key->flags & SEEN_HELD) != 0;
        if (!held || !event->most) {
            return held ? SEEN_UNSURE : SEEN_UNHELD;
        }
    }
    return lasts(event) ? SEEN_ENOUGH : SEEN_UNSURE;
}

static enum seen_verdict judge_other(const struct seen *seen, const struct seen_event *event)
{
    bool weak = (event->what.flags & SEEN_WEAK) != 0;
    uint64_t floor = weak ? seen->floor : seen->floor_weak;
    bool older = event->what.timestamp < floor || (event->valueless && floor > 0);

    if (!event->all && (older || (weak && event->epoch < seen->epoch))) {
        return SEEN_UNKNOWN;
    }
    if (!event->all && seen->unheld) {
        return SEEN_UNHELD;
    }
    return lasts(event) && (!seen->unshown || event->most) ? SEEN_ENOUGH : SEEN_UNSURE;
}

enum seen_verdict seen_judge(const struct seen *seen, const struct seen_event *event)
{
    uint32_t at = find(seen, event->what.key);
    const struct seen_key *key = at < seen->count ? seen->keys + at : NULL;
    bool weak = (event->what.flags & SEEN_WEAK) != 0;
    bool weak_before = key != NULL ? (key->flags & SEEN_WEAK) != 0 : seen->floor_weak > 0;

    if (MUTANT(session_guarantee_off) || (!weak && !weak_before)) {
        return SEEN_ENOUGH;
    }
    enum seen_verdict verdict = key != NULL ? judge_known(key, event) : judge_other(seen, event);
    return verdict >= SEEN_UNSURE && MUTANT(session_counts_unchecked) ? SEEN_ENOUGH : verdict;
}

static void take_out(struct seen *seen, uint32_t at)
{
    ASSERT(at < seen->count);
    seen->count--;
    memmove(seen->keys + at, seen->keys + at + 1, sizeof(seen->keys[0]) * (seen->count - at));
}

/* What is left out of the table. */
static void leave_out(struct seen *seen, const struct seen_key *key)
{
    seen->floor = MAX(seen->floor, key->timestamp);
    if ((key->flags & SEEN_WEAK) != 0) {
        seen->floor_weak = MAX(seen->floor_weak, key->timestamp);
    }
    seen->unshown = seen->unshown || (key->flags & SEEN_PLAIN) == 0;
    seen->unheld = seen->unheld || (key->flags & (SEEN_PLAIN | SEEN_HELD)) == 0;
}

void seen_note(struct seen *seen, const struct seen_event *event)
{
    struct seen_key key = event->what;
    uint32_t at = find(seen, key.key);

    if (at < seen->count) {
        const struct seen_key *before = seen->keys + at;
        if (before->timestamp > key.timestamp) {
            key = *before; /* An answer that came late. */
        } else if (before->timestamp == key.timestamp && before->shown == key.shown &&
                   key.shown != 0) {
            key.flags |= before->flags & (SEEN_PLAIN | SEEN_HELD);
        }
        take_out(seen, at);
    }
    if (key.timestamp == 0 || (event->settled && key.timestamp == event->what.timestamp)) {
        seen->epoch = MAX(seen->epoch, event->epoch);
        return;
    }
    if (seen->count == SEEN_KEYS_MAX) {
        leave_out(seen, seen->keys);
        take_out(seen, 0);
    }
    seen->keys[seen->count++] = key;
}

void seen_note_clear(struct seen *seen, struct bytes clear, uint32_t partitions_count,
                     uint64_t timestamp)
{
    for (uint32_t i = seen->count; i > 0; i--) {
        const struct seen_key *key = seen->keys + i - 1;
        if (key->timestamp < timestamp && is_cleared(key->key, clear, partitions_count)) {
            take_out(seen, i - 1);
        }
    }
    seen->floor = MAX(seen->floor, timestamp);
}

enum seen_asks seen_asks(const struct seen *seen, uint64_t key, bool weak, uint64_t epoch)
{
    uint32_t at = find(seen, key);

    if (MUTANT(session_guarantee_off)) {
        return SEEN_ASKS_NOBODY;
    }
    if (weak && epoch < seen->epoch) {
        return SEEN_ASKS_ALL;
    }
    if (at == seen->count) {
        return (weak ? seen->floor : seen->floor_weak) > 0 ? SEEN_ASKS_ALL : SEEN_ASKS_NOBODY;
    }
    uint8_t flags = seen->keys[at].flags;
    return !weak && (flags & SEEN_WEAK) == 0 ? SEEN_ASKS_NOBODY
           : (flags & SEEN_HELD) != 0        ? SEEN_ASKS_MOST
                                             : SEEN_ASKS_ALL;
}

uint64_t seen_newest(const struct seen *seen)
{
    uint64_t newest = MAX(seen->floor, seen->floor_weak);

    for (uint32_t i = 0; i < seen->count; i++) {
        newest = MAX(newest, seen->keys[i].timestamp);
    }
    return newest;
}

/* ---- Tokens ---- */

static struct causal_token_binding bind(struct causal_token_binding cluster)
{
    cluster.key = BYTES_LITERAL("session"); /* No stored key is that short. */
    return cluster;
}

void seen_encode(const struct seen *seen, struct causal_token_binding cluster, struct arena *arena,
                 struct buf *out)
{
    struct causal_token_binding binding = bind(cluster);
    struct seen_dot dots[SEEN_KEYS_MAX + 4];
    uint64_t newest = MAX(seen_newest(seen), (uint64_t)1);
    uint32_t count = 0;

    if (seen->floor > 0) {
        dots[count++] = (struct seen_dot){{0, COUNTER_FLOOR}, seen->floor};
    }
    if (seen->floor_weak > 0) {
        dots[count++] = (struct seen_dot){{0, COUNTER_FLOOR_WEAK}, seen->floor_weak};
    }
    if (seen->unshown) {
        dots[count++] = (struct seen_dot){{0, COUNTER_UNSHOWN}, seen->unheld ? newest : 0};
    }
    if (seen->epoch > 0) {
        uint64_t epoch = MIN(seen->epoch, CLOCK_COUNTER_MAX - COUNTER_EPOCH);
        dots[count++] = (struct seen_dot){{0, COUNTER_EPOCH + epoch}, newest};
    }
    for (uint32_t i = 0; i < seen->count; i++) {
        const struct seen_key *key = seen->keys + i;
        uint64_t what = key->flags | ((uint64_t)key->shown << SEEN_FLAG_BITS);
        dots[count++] = (struct seen_dot){{key->key, 1 + what}, key->timestamp};
    }
    causal_token_encode(&binding, dots, count, arena, out);
}

/* Add one dot of a token to `seen`. Return false for a dot that seen_encode cannot have written. */
static bool take_dot(struct seen *seen, struct seen_dot item)
{
    uint64_t key = item.dot.actor, counter = item.dot.counter;

    if (key != 0) {
        uint64_t shown = (counter - 1) >> SEEN_FLAG_BITS;
        uint8_t flags = (uint8_t)((counter - 1) & ((1U << SEEN_FLAG_BITS) - 1));
        if (shown > UINT16_MAX || item.timestamp == 0 || seen->count == SEEN_KEYS_MAX ||
            find(seen, key) < seen->count) {
            return false;
        }
        seen->keys[seen->count++] = (struct seen_key){key, item.timestamp, (uint16_t)shown, flags};
    } else if (counter > COUNTER_EPOCH) {
        if (seen->epoch != 0) {
            return false;
        }
        seen->epoch = counter - COUNTER_EPOCH;
    } else if (counter == COUNTER_UNSHOWN) {
        seen->unshown = true;
        seen->unheld = item.timestamp != 0;
    } else {
        *(counter == COUNTER_FLOOR ? &seen->floor : &seen->floor_weak) = item.timestamp;
    }
    return true;
}

/* The order of keys comes back as that of their hashes, which is as good as any. */
enum causal_token_result seen_decode(struct causal_token_binding cluster, struct bytes token,
                                     struct arena *arena, struct seen *seen)
{
    struct causal_token_binding binding = bind(cluster);
    struct seen found = {.count = 0};
    struct seen_dot *dots = NULL;
    uint32_t count = 0;

    enum causal_token_result result = causal_token_decode(&binding, token, arena, &dots, &count);
    if (result != CAUSAL_TOKEN_OK) {
        return result;
    }
    for (uint32_t i = 0; i < count; i++) {
        if (!take_dot(&found, dots[i])) {
            return CAUSAL_TOKEN_MALFORMED;
        }
    }
    *seen = found;
    return CAUSAL_TOKEN_OK;
}

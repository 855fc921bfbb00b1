#include "redis/session/guarantees.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "quorum/record/key.h"
#include "ring/slot.h"

#include <string.h>

/* A token is a set of dots. For a key, the actor is its hash and the counter packs its digest and
 * flags. Actor 0 holds the other fields, under these counters. */
enum {
    COUNTER_FLOOR = 1,
    COUNTER_FLOOR_WEAK = 2,
    COUNTER_EVICTED = 3, /* evicted_modified. A non-zero timestamp adds evicted_minority. */
    COUNTER_EPOCH = 3,   /* Counters above this one are COUNTER_EPOCH + epoch. */
};

/* A key's hash begins with its slot and database, so that a range tombstone can be matched. */
enum { HASH_BITS = 42, DATABASE_BITS = 8 };

static_assert(SLOTS_COUNT <= 1 << (64 - HASH_BITS - DATABASE_BITS), "bits of a slot");

uint64_t guarantees_key_hash(struct bytes key)
{
    uint64_t prefix = (uint64_t)key_slot(key) << DATABASE_BITS | key_database(key);

    return prefix << HASH_BITS | MAX(hash_xxh3(key) >> (64 - HASH_BITS), (uint64_t)1);
}

static bool is_in_range(uint64_t hash, struct bytes range, uint32_t partitions_count)
{
    uint64_t prefix = hash >> HASH_BITS;
    uint16_t slot = (uint16_t)(prefix >> DATABASE_BITS);
    uint8_t database = (uint8_t)prefix;

    return slot_partition(slot, partitions_count) ==
               slot_partition(key_slot(range), partitions_count) &&
           (key_database(range) == KEY_DATABASE_ALL || key_database(range) == database);
}

static uint32_t find(const struct guarantees *guarantees, uint64_t key)
{
    uint32_t i = 0;

    while (i < guarantees->count && guarantees->keys[i].key != key) {
        i++;
    }
    return i;
}

uint16_t guarantees_digest(struct bytes value, int64_t expiry_ms)
{
    uint64_t hash = hash_xxh3(value) ^ ((uint64_t)expiry_ms * 0x9e3779b97f4a7c15U);

    return (uint16_t)MAX(hash >> (64 - GUARANTEES_DIGEST_BITS), (uint64_t)1);
}

/* Return true if a later read can find this result again without querying all replicas. */
static bool is_recoverable(const struct observation *observation)
{
    return observation->on_all_replicas ||
           (observation->version.flags & (OBSERVED_PLAIN | OBSERVED_MAJORITY)) != 0;
}

static enum read_action check_listed(const struct observed_version *key,
                                     const struct observation *observation)
{
    const struct observed_version *version = &observation->version;

    if ((version->flags & key->flags & OBSERVED_ABSENT) != 0) {
        return READ_ACCEPT;
    }
    if (version->timestamp < key->timestamp && !observation->queried_all) {
        return READ_ONE_MORE;
    }
    /* A newer timestamp is no proof: increments of a missing key get their own timestamps. */
    bool same_digest = key->digest != 0 && key->digest == version->digest;
    if (same_digest && key->timestamp == version->timestamp) {
        return READ_ACCEPT;
    }
    bool replaces = (key->flags & OBSERVED_PLAIN) != 0 && !observation->increments_only;
    if (!same_digest && !replaces && !observation->queried_all) {
        bool on_majority = (key->flags & OBSERVED_MAJORITY) != 0;
        if (!on_majority || !observation->queried_half) {
            return on_majority ? READ_HALF_AND_REPAIR : READ_ALL_AND_REPAIR;
        }
    }
    return is_recoverable(observation) ? READ_ACCEPT : READ_HALF_AND_REPAIR;
}

static enum read_action check_unlisted(const struct guarantees *guarantees,
                                       const struct observation *observation)
{
    bool weak = (observation->version.flags & OBSERVED_WEAK) != 0;
    uint64_t floor = weak ? guarantees->floor : guarantees->floor_weak;
    bool older =
        observation->version.timestamp < floor || (observation->increments_only && floor > 0);

    if (!observation->queried_all && (older || (weak && observation->epoch < guarantees->epoch))) {
        return READ_ALL;
    }
    if (!observation->queried_all && guarantees->evicted_minority) {
        return READ_ALL_AND_REPAIR;
    }
    return is_recoverable(observation) &&
                   (!guarantees->evicted_modified || observation->queried_half)
               ? READ_ACCEPT
               : READ_HALF_AND_REPAIR;
}

enum read_action guarantees_check_read(const struct guarantees *guarantees,
                                       const struct observation *observation)
{
    uint32_t at = find(guarantees, observation->version.key);
    const struct observed_version *key = at < guarantees->count ? guarantees->keys + at : NULL;
    bool weak = (observation->version.flags & OBSERVED_WEAK) != 0;
    bool was_weak = key != NULL ? (key->flags & OBSERVED_WEAK) != 0 : guarantees->floor_weak > 0;

    if (MUTANT(session_guarantee_off) || (!weak && !was_weak)) {
        return READ_ACCEPT;
    }
    return key != NULL ? check_listed(key, observation) : check_unlisted(guarantees, observation);
}

static void remove_at(struct guarantees *guarantees, uint32_t at)
{
    ASSERT(at < guarantees->count);
    guarantees->count--;
    memmove(guarantees->keys + at, guarantees->keys + at + 1,
            sizeof(guarantees->keys[0]) * (guarantees->count - at));
}

/* Account for a key that is evicted from the table. */
static void raise_floors(struct guarantees *guarantees, const struct observed_version *key)
{
    guarantees->floor = MAX(guarantees->floor, key->timestamp);
    if ((key->flags & OBSERVED_WEAK) != 0) {
        guarantees->floor_weak = MAX(guarantees->floor_weak, key->timestamp);
    }
    guarantees->evicted_modified =
        guarantees->evicted_modified || (key->flags & OBSERVED_PLAIN) == 0;
    guarantees->evicted_minority =
        guarantees->evicted_minority || (key->flags & (OBSERVED_PLAIN | OBSERVED_MAJORITY)) == 0;
}

void guarantees_record(struct guarantees *guarantees, const struct observation *observation)
{
    struct observed_version key = observation->version;
    uint32_t at = find(guarantees, key.key);

    if (at < guarantees->count) {
        const struct observed_version *before = guarantees->keys + at;
        if (before->timestamp > key.timestamp) {
            key = *before; /* The result arrived after a newer one. */
        } else if (before->timestamp == key.timestamp && before->digest == key.digest &&
                   key.digest != 0) {
            key.flags |= before->flags & (OBSERVED_PLAIN | OBSERVED_MAJORITY);
        }
        remove_at(guarantees, at);
    }
    if (key.timestamp == 0 ||
        (observation->on_all_replicas && key.timestamp == observation->version.timestamp)) {
        guarantees->epoch = MAX(guarantees->epoch, observation->epoch);
        return;
    }
    if (guarantees->count == GUARANTEES_KEYS_MAX) {
        raise_floors(guarantees, guarantees->keys);
        remove_at(guarantees, 0);
    }
    guarantees->keys[guarantees->count++] = key;
}

void guarantees_record_transaction(struct guarantees *guarantees, uint64_t key)
{
    uint32_t at = find(guarantees, key);
    uint64_t timestamp = at < guarantees->count ? guarantees->keys[at].timestamp : 1;

    guarantees_record(guarantees, &(struct observation){.version = {.key = key,
                                                                    .timestamp = timestamp,
                                                                    .flags = OBSERVED_MAJORITY}});
}

void guarantees_record_unknown_keys(struct guarantees *guarantees)
{
    for (uint32_t i = 0; i < guarantees->count; i++) {
        guarantees->keys[i].digest = 0;
        guarantees->keys[i].flags &= OBSERVED_WEAK | OBSERVED_MAJORITY;
    }
    guarantees->floor = MAX(guarantees->floor, (uint64_t)1);
    guarantees->evicted_modified = true;
}

void guarantees_record_range_delete(struct guarantees *guarantees, struct bytes range,
                                    uint32_t partitions_count, uint64_t timestamp)
{
    for (uint32_t i = guarantees->count; i > 0; i--) {
        const struct observed_version *key = guarantees->keys + i - 1;
        if (key->timestamp < timestamp && is_in_range(key->key, range, partitions_count)) {
            remove_at(guarantees, i - 1);
        }
    }
    guarantees->floor = MAX(guarantees->floor, timestamp);
}

enum query_scope guarantees_query_scope(const struct guarantees *guarantees, uint64_t key,
                                        bool weak, uint64_t epoch)
{
    uint32_t at = find(guarantees, key);

    if (MUTANT(session_guarantee_off)) {
        return QUERY_DEFAULT;
    }
    if (weak && epoch < guarantees->epoch) {
        return QUERY_ALL;
    }
    if (at == guarantees->count) {
        return (weak ? guarantees->floor : guarantees->floor_weak) > 0 ? QUERY_ALL : QUERY_DEFAULT;
    }
    uint8_t flags = guarantees->keys[at].flags;
    return !weak && (flags & OBSERVED_WEAK) == 0 ? QUERY_DEFAULT
           : (flags & OBSERVED_MAJORITY) != 0    ? QUERY_HALF
                                                 : QUERY_ALL;
}

uint64_t guarantees_newest(const struct guarantees *guarantees)
{
    uint64_t newest = MAX(guarantees->floor, guarantees->floor_weak);

    for (uint32_t i = 0; i < guarantees->count; i++) {
        newest = MAX(newest, guarantees->keys[i].timestamp);
    }
    return newest;
}

/* ---- Tokens ---- */

static struct causal_token_binding session_binding(struct causal_token_binding cluster)
{
    cluster.key = BYTES_LITERAL("session"); /* No encoded key is this short. */
    return cluster;
}

void guarantees_encode(const struct guarantees *guarantees, struct causal_token_binding cluster,
                       struct arena *arena, struct buf *out)
{
    struct causal_token_binding binding = session_binding(cluster);
    struct seen_dot dots[GUARANTEES_KEYS_MAX + 4];
    uint64_t newest = MAX(guarantees_newest(guarantees), (uint64_t)1);
    uint32_t count = 0;

    if (guarantees->floor > 0) {
        dots[count++] = (struct seen_dot){{0, COUNTER_FLOOR}, guarantees->floor};
    }
    if (guarantees->floor_weak > 0) {
        dots[count++] = (struct seen_dot){{0, COUNTER_FLOOR_WEAK}, guarantees->floor_weak};
    }
    if (guarantees->evicted_modified) {
        dots[count++] =
            (struct seen_dot){{0, COUNTER_EVICTED}, guarantees->evicted_minority ? newest : 0};
    }
    if (guarantees->epoch > 0) {
        uint64_t epoch = MIN(guarantees->epoch, DOT_COUNTER_MAX - COUNTER_EPOCH);
        dots[count++] = (struct seen_dot){{0, COUNTER_EPOCH + epoch}, newest};
    }
    for (uint32_t i = 0; i < guarantees->count; i++) {
        const struct observed_version *key = guarantees->keys + i;
        uint64_t packed = key->flags | ((uint64_t)key->digest << OBSERVED_FLAG_BITS);
        dots[count++] = (struct seen_dot){{key->key, 1 + packed}, key->timestamp};
    }
    causal_token_encode(&binding, dots, count, arena, out);
}

/* Add one dot of a token. Return false for a dot that guarantees_encode cannot have written. */
static bool decode_dot(struct guarantees *guarantees, struct seen_dot item)
{
    uint64_t key = item.dot.actor, counter = item.dot.counter;

    if (key != 0) {
        uint64_t digest = (counter - 1) >> OBSERVED_FLAG_BITS;
        uint8_t flags = (uint8_t)((counter - 1) & ((1U << OBSERVED_FLAG_BITS) - 1));
        if (digest > UINT16_MAX || item.timestamp == 0 ||
            guarantees->count == GUARANTEES_KEYS_MAX || find(guarantees, key) < guarantees->count) {
            return false;
        }
        guarantees->keys[guarantees->count++] =
            (struct observed_version){key, item.timestamp, (uint16_t)digest, flags};
    } else if (counter > COUNTER_EPOCH) {
        if (guarantees->epoch != 0) {
            return false;
        }
        guarantees->epoch = counter - COUNTER_EPOCH;
    } else if (counter == COUNTER_EVICTED) {
        guarantees->evicted_modified = true;
        guarantees->evicted_minority = item.timestamp != 0;
    } else {
        *(counter == COUNTER_FLOOR ? &guarantees->floor : &guarantees->floor_weak) = item.timestamp;
    }
    return true;
}

/* The keys come back in hash order, so their order of use is lost. */
enum causal_token_result guarantees_decode(struct causal_token_binding cluster, struct bytes token,
                                           struct arena *arena, struct guarantees *guarantees)
{
    struct causal_token_binding binding = session_binding(cluster);
    struct guarantees found = {.count = 0};
    struct seen_dot *dots = NULL;
    uint32_t count = 0;

    enum causal_token_result result = causal_token_decode(&binding, token, arena, &dots, &count);
    if (result != CAUSAL_TOKEN_OK) {
        return result;
    }
    for (uint32_t i = 0; i < count; i++) {
        if (!decode_dot(&found, dots[i])) {
            return CAUSAL_TOKEN_MALFORMED;
        }
    }
    *guarantees = found;
    return CAUSAL_TOKEN_OK;
}

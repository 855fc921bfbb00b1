/* quorum/record/counter.c - counters: the value that a key shows, and the version that an increment
 * writes. */
#include "quorum/record/counter.h"

#include "base/mutant.h"
#include "quorum/record/convergent.h"

/* Return the hybrid timestamp at which a counter TTL expires, saturated in the year 10889. The
 * result is above the version's own timestamp: a hybrid clock can be ahead of the wall clock,
 * and the TTL must still end the counters that it was set for. */
static uint64_t ttl_end(const struct version *ttl)
{
    uint64_t expiry_ms = (uint64_t)ttl->expiry_ms;
    uint64_t end = expiry_ms > UINT64_MAX >> 16 ? UINT64_MAX : expiry_ms << 16;

    ASSERT(ttl->kind == VERSION_COUNTER_TTL);
    return MUTANT(counter_ttl_below_hlc) ? end : MAX(end, ttl->timestamp + 1);
}

bool counter_is_hidden(const struct object *object, const struct version *counter, int64_t wall_ms)
{
    bool has_value = false, has_ttl = false;
    uint64_t end = 0; /* The latest end of an expired counter TTL. */

    ASSERT(counter->kind == VERSION_COUNTER);
    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        bool gone = version_is_gone(version, wall_ms);
        if (version->kind <= VERSION_VALUE && gone && version->timestamp >= counter->timestamp) {
            return true;
        }
        has_value = has_value || (version->kind == VERSION_VALUE && !gone);
        has_ttl = has_ttl || (version->kind == VERSION_COUNTER_TTL && !gone);
        if (version->kind == VERSION_COUNTER_TTL && gone) {
            end = MAX(end, ttl_end(version));
        }
    }
    if (has_value || has_ttl) {
        return !has_value && end > counter->timestamp;
    }
    /* The value may have been collected here already, so the counter's own expiry time applies. */
    return end > counter->timestamp || (counter->expiry_ms != 0 && counter->expiry_ms <= wall_ms);
}

/* Return true if `version` is a counter that contributes to the key's value. */
static bool is_visible_counter(const struct object *object, const struct version *version,
                               int64_t wall_ms)
{
    return version->kind == VERSION_COUNTER && !counter_is_hidden(object, version, wall_ms);
}

bool counter_ttl_has_expired(const struct object *object, const struct version *ttl,
                             int64_t wall_ms)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if (version->kind == VERSION_VALUE && !version_is_gone(version, wall_ms)) {
            return false;
        }
    }
    return ttl->kind == VERSION_COUNTER_TTL && version_is_gone(ttl, wall_ms);
}

bool object_has_hidden(const struct object *object, int64_t wall_ms)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if ((version->kind == VERSION_COUNTER && counter_is_hidden(object, version, wall_ms)) ||
            counter_ttl_has_expired(object, version, wall_ms)) {
            return true;
        }
    }
    return false;
}

const struct version *object_winner(const struct object *object, int64_t wall_ms)
{
    const struct version *winner = NULL, *newest = NULL;

    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if (version->kind <= VERSION_VALUE) {
            bool live = !version_is_gone(version, wall_ms);
            if (live && (winner == NULL || version_compare_rank(version, winner) > 0)) {
                winner = version;
            }
        } else if (is_visible_counter(object, version, wall_ms) &&
                   (newest == NULL || version_compare_rank(version, newest) > 0)) {
            newest = version;
        }
    }
    ASSERT(newest == NULL || newest->kind == VERSION_COUNTER);
    return winner != NULL ? winner : newest;
}

const struct version *object_shown(const struct object *object, int64_t wall_ms,
                                   struct arena *arena)
{
    const struct version *winner = object_winner(object, wall_ms);

    return winner != NULL || !object_has_convergent(object)
               ? winner
               : convergent_show(convergent_join(object, wall_ms, arena));
}

int64_t object_expiry(const struct object *object, const struct version *winner)
{
    ASSERT(!version_deletes(winner));
    if (winner->kind == VERSION_COUNTER) {
        for (uint32_t i = 0; i < object->versions_count; i++) {
            const struct version *version = &object->versions[i];
            /* An expired counter TTL does not apply to later increments. */
            if (version->kind == VERSION_COUNTER_TTL &&
                (version->expiry_ms == 0 || ttl_end(version) > winner->timestamp)) {
                return version->expiry_ms;
            }
        }
    }
    return winner->expiry_ms;
}

const struct version *object_ttl_base(const struct object *object, int64_t wall_ms,
                                      struct arena *arena, struct version *fresh)
{
    const struct version *winner = object_winner(object, wall_ms);
    uint64_t floor = 0, timestamp = 0;

    if (winner == NULL || winner->kind != VERSION_COUNTER) {
        return winner;
    }

    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if (version->kind == VERSION_COUNTER_TTL && !version_is_gone(version, wall_ms)) {
            return version;
        }
        if (version->kind == VERSION_COUNTER_TTL) {
            floor = MAX(floor, ttl_end(version));
        } else if (is_visible_counter(object, version, wall_ms)) {
            timestamp = MAX(timestamp, version->timestamp);
        }
    }
    ASSERT(timestamp > 0);
    uint8_t *payload = arena_alloc(arena, sizeof(floor));
    be64_set(payload, floor);
    *fresh = (struct version){.kind = VERSION_COUNTER_TTL,
                              .timestamp = timestamp,
                              .payload = {payload, sizeof(floor)},
                              .payload_size = sizeof(floor)};
    return fresh;
}

bool object_visible_value(const struct object *object, int64_t wall_ms, struct arena *arena,
                          struct version *out)
{
    const struct version *winner = object_shown(object, wall_ms, arena);
    struct bytes sum = bytes_of("0");
    bool begun = false;

    if (winner == NULL) {
        return false;
    }
    *out = *winner;
    out->expiry_ms = object_expiry(object, winner);
    if (!version_is_head(winner)) {
        for (uint32_t i = 0; i < object->versions_count; i++) {
            if (!is_visible_counter(object, &object->versions[i], wall_ms)) {
                continue;
            }
            if (!begun && winner->kind != VERSION_COUNTER &&
                !number_of(winner->payload, arena, &sum)) {
                return true; /* The counter belongs to another SET with the same timestamp. */
            }
            begun = true;
            sum = number_add(sum, object->versions[i].payload, arena);
            out->payload = sum;
            out->payload_size = sum.size;
        }
    }
    return true;
}

/* Return true if `value` is a sibling that the floor of a collection has spared. */
static bool is_below_floor(const struct object *object, const struct version *value)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if (version->kind == VERSION_CONVERGENT && convergent_supersedes(version, value)) {
            return true;
        }
    }
    return false;
}

/* Return the timestamp for a new counter: that of the live value, or of the visible counters, or
 * 0. That of a sibling below a tombstone or a floor would have the counter deleted at once. */
static uint64_t counter_timestamp(const struct object *object, int64_t wall_ms)
{
    const struct version *top = object_top(object);
    uint64_t timestamp = 0;

    if (top != NULL && !version_is_gone(top, wall_ms) && !is_below_floor(object, top)) {
        return top->timestamp;
    }
    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (is_visible_counter(object, &object->versions[i], wall_ms)) {
            timestamp = MAX(timestamp, object->versions[i].timestamp);
        }
    }
    return timestamp;
}

enum number_error object_increment(const struct object *object, const struct increment *increment,
                                   struct arena *arena, struct counter_update *out)
{
    struct dot *own = ARENA_ARRAY(arena, struct dot, object->versions_count + 1);
    struct version shown = {.payload = bytes_of("0")};
    struct bytes sum = bytes_of("0"), before, value;
    struct counter_update update = {.own = own};

    (void)object_visible_value(object, increment->wall_ms, arena, &shown);
    enum number_error error = (increment->is_float ? number_increment_float : number_increment)(
        shown.payload, increment->amount, arena, &value);
    if (error != NUMBER_OK) {
        return error;
    }
    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        bool mine = version->dot.actor == increment->actor;
        if (is_visible_counter(object, version, increment->wall_ms) &&
            (mine || MUTANT(counter_absorbs_others))) {
            own[update.own_count++] = version->dot;
            update.compacted = update.compacted || (version->flags & VERSION_COMPACTED) != 0;
            sum = number_add(sum, version->payload, arena);
            update.timestamp = MAX(update.timestamp, version->timestamp);
        }
    }
    bool number = number_of(shown.payload, arena, &before);
    ASSERT(number);
    update.value = value;
    update.sum = number_add(sum, number_subtract(value, before, arena), arena);
    update.expiry_ms = shown.expiry_ms;
    if (update.timestamp == 0) {
        update.timestamp = counter_timestamp(object, increment->wall_ms);
    }
    ASSERT(update.own_count <= object->versions_count);
    ASSERT(update.sum.size > 0);
    *out = update;
    return NUMBER_OK;
}

bool object_compact_counters(const struct object *object, uint64_t actor, int64_t wall_ms,
                             struct arena *arena, struct counter_update *out)
{
    struct dot *own = ARENA_ARRAY(arena, struct dot, object->versions_count + 1);
    struct counter_update compacted = {.own = own, .sum = bytes_of("0"), .compacted = true};
    struct version shown = {0};

    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if (version->dot.actor >> 44 != actor >> 44 ||
            !is_visible_counter(object, version, wall_ms)) {
            continue;
        }
        compacted.timestamp = MAX(compacted.timestamp, version->timestamp);
        compacted.sum = number_add(compacted.sum, version->payload, arena);
        own[compacted.own_count++] = version->dot;
    }
    if (compacted.own_count < 2 || !object_visible_value(object, wall_ms, arena, &shown)) {
        return false;
    }
    ASSERT(compacted.own_count <= object->versions_count);
    compacted.expiry_ms = shown.expiry_ms;
    *out = compacted;
    return true;
}

/* cli/backup/accident.c - keeps a restore from taking a snapshot that shows an accident. */
#include "cli/backup/accident.h"

#include "base/time_units.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    DROP_MS = MS_PER_HOUR,
    DROP_KEYS_MIN = 20, /* Fewer keys, such as locks and queues, come and go all the time. */
    /* Snapshots of release 2.0 have no summaries, so they are read, up to these limits. */
    READS_MAX = 2000,
    COUNTS_MAX = 16,
};

/* A snapshot whose keys have been counted. */
struct counted {
    int64_t time_ms;
    const struct layer_summary *summary;
    uint16_t flushed; /* Since the previous counted one. */
};

/* Count those snapshots without counts that may precede an accident. Return the latest of them that
 * cannot be counted, or NULL. */
static const struct inventory_entry *
count_suspects(struct inventory *inventory, const struct inventory_entry *entries, size_t count)
{
    const struct layer_summary *next = inventory_count(inventory, entries[count - 1].layer);
    const struct inventory_entry *unreadable = NULL;
    unsigned counts_left = COUNTS_MAX;

    for (size_t i = count - 1; i-- > 0 && counts_left > 0;) {
        const struct layer *layer = entries[i].layer, *later = entries[i + 1].layer;
        bool is_suspect = next->flushed != 0 || next->is_restoring ||
                          (next->is_counted && layer_summary_keys(next, UINT16_MAX) == 0) ||
                          (!later->is_increment && later->full_size < layer->full_size / 2);
        next = inventory_summary(inventory, layer);
        if (is_suspect && !next->is_counted) {
            next = inventory_count(inventory, layer);
            if (unreadable == NULL && !next->is_counted) {
                unreadable = &entries[i];
            }
            counts_left--;
        }
    }
    return unreadable;
}

static bool has_flush(const struct inventory *inventory, const struct inventory_entry *entries,
                      size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const struct layer_summary *summary = inventory_summary(inventory, entries[i].layer);
        if (summary->flushed != 0 ||
            (summary->is_counted && layer_summary_keys(summary, UINT16_MAX) == 0)) {
            return true;
        }
    }
    return false;
}

static uint64_t keys_of(const struct counted *snapshot, uint16_t databases)
{
    return layer_summary_keys(snapshot->summary, databases);
}

static bool is_near(const struct counted *a, const struct counted *b)
{
    return llabs(a->time_ms - b->time_ms) <= DROP_MS;
}

static bool precedes_drop(const struct counted *snapshot, const struct counted *last,
                          uint16_t databases, uint64_t keys_min)
{
    uint64_t keys = keys_of(snapshot, databases);

    for (const struct counted *later = snapshot + 1;
         later <= last && (later == snapshot + 1 || is_near(snapshot, later)); later++) {
        if (2 * keys_of(later, databases) < keys &&
            (keys >= keys_min || (later->flushed & databases) != 0)) {
            return true;
        }
    }
    return false;
}

/* A snapshot may have been taken while the keys were being deleted or flushed. Return the one from
 * which the steep decline to `snapshot` has begun. */
static const struct counted *start_of_decline(const struct counted *first,
                                              const struct counted *snapshot, uint16_t databases)
{
    const struct counted *start = snapshot;

    if ((snapshot[1].flushed & ~snapshot->flushed & databases) != 0) {
        return snapshot;
    }
    while (start > first && is_near(start - 1, snapshot) && !start[-1].summary->is_restoring &&
           9 * keys_of(start - 1, databases) > 10 * keys_of(start, databases)) {
        start--;
    }
    return start;
}

/* Return the latest snapshot up to `last` that shows no accident in these databases, or `last` if
 * all were taken during restores. Without a flush, a drop needs `keys_min` keys before it. */
static const struct counted *last_good(const struct counted *first, const struct counted *last,
                                       uint16_t databases, uint64_t keys_min)
{
    const struct counted *good = last->summary->is_restoring ? NULL : last;

    for (const struct counted *earlier = last; earlier > first;) {
        if ((--earlier)->summary->is_restoring) {
            continue;
        }
        if (good == NULL) {
            good = earlier;
        } else if (keys_of(earlier, databases) > 2 * keys_of(good, databases) &&
                   precedes_drop(earlier, good, databases, keys_min)) {
            good = earlier = start_of_decline(first, earlier, databases);
        }
    }
    return good != NULL ? good : last;
}

static bool offer_latest(struct location *location)
{
    return location_report(location, "`--at latest` selects the latest one nevertheless, and "
                                     "`ringfort backup --list` shows all");
}

static bool refuse_in_doubt(struct location *location, const struct inventory_entry *unreadable)
{
    char time[LAYER_TIME_SIZE];

    (void)location_report(
        location, "the latest snapshot in %s may follow the loss of most keys; nothing was written",
        location_options(location)->name);
    (void)location_report(location,
                          "`--at %s` selects the last snapshot before that, whose keys cannot be "
                          "counted because it cannot be read completely",
                          layer_format_time(unreadable->time_ms, time));
    return offer_latest(location);
}

static bool refuse(struct location *location, const struct counted *last,
                   const struct counted *good, uint16_t databases)
{
    char time[LAYER_TIME_SIZE], place[32] = "";

    if (databases != UINT16_MAX) {
        snprintf(place, sizeof(place), " in database %d", __builtin_ctz(databases));
    }
    (void)location_report(
        location, "the latest snapshot in %s %s, and has %" PRIu64 " keys%s; nothing was written",
        location_options(location)->name,
        last->summary->is_restoring ? "was taken during an unfinished restore"
                                    : "follows the loss of most keys",
        keys_of(last, databases), place);
    (void)location_report(
        location, "`--at %s` selects the last snapshot before that, which has %" PRIu64 " keys%s",
        layer_format_time(good->time_ms, time), keys_of(good, databases), place);
    return offer_latest(location);
}

/* Return the databases that were flushed just before `snapshot`. A flush in a script deletes key by
 * key and leaves no mark, so a database counts too if it shows a drop. */
static uint16_t emptied_databases(const struct counted *snapshot)
{
    uint16_t emptied = snapshot->flushed;

    for (unsigned i = 0; i < QUORUM_DATABASES; i++) {
        uint16_t database = (uint16_t)(1U << i);
        if (precedes_drop(snapshot - 1, snapshot, database, DROP_KEYS_MIN)) {
            emptied |= database;
        }
    }
    return emptied;
}

/* Print a note on the latest flush of each of the databases. */
static void note_flush(struct location *location, const struct counted *first,
                       const struct counted *last, uint16_t databases)
{
    char before[LAYER_TIME_SIZE], after[LAYER_TIME_SIZE];

    for (const struct counted *snapshot = last; snapshot > first; snapshot--) {
        uint16_t emptied = emptied_databases(snapshot) & databases;
        uint64_t keys = keys_of(snapshot - 1, emptied);
        if (keys > 0) {
            (void)location_report(location,
                                  "note: up to %" PRIu64
                                  " keys were flushed or deleted at once before %s; the snapshot "
                                  "that --at %s selects still has them",
                                  keys, layer_format_time(snapshot->time_ms, after),
                                  layer_format_time(snapshot[-1].time_ms, before));
            databases &= (uint16_t)~emptied;
        }
    }
}

static bool judge(struct location *location, const struct counted *first,
                  const struct counted *last, struct accident_scope scope)
{
    const struct counted *good = last;
    uint64_t keys_min = keys_of(last, scope.databases) > 0 ? DROP_KEYS_MIN : 0;
    uint16_t affected = 0;

    /* If several databases show accidents, the operator probably wants to undo the latest one. */
    for (unsigned i = 0; i < (scope.is_partial ? QUORUM_DATABASES : 1U); i++) {
        uint16_t databases = (uint16_t)(scope.databases & (scope.is_partial ? 1U << i : ~0U));
        const struct counted *found =
            databases != 0 ? last_good(first, last, databases, keys_min) : last;
        if (found != last && (affected == 0 || found > good)) {
            good = found;
            affected = databases;
        }
    }
    bool is_good = affected == 0 || refuse(location, last, good, affected);
    /* An unfinished restore was meant to undo some earlier accident, which `good` may still show.
     */
    if (is_good || last->summary->is_restoring) {
        note_flush(location, first, good, scope.databases);
    }
    return is_good;
}

bool accident_check(const struct layers *layers, struct inventory *inventory,
                    struct accident_scope scope)
{
    size_t count, counted_count = 0;
    const struct inventory_entry *entries = inventory_entries(inventory, &count);
    const struct inventory_entry *unreadable = NULL;
    uint16_t flushed = 0;

    if (count == 0) {
        return true;
    }
    inventory_load(inventory, READS_MAX);
    if (!scope.is_narrow || has_flush(inventory, entries, count)) {
        unreadable = count_suspects(inventory, entries, count);
    }
    struct counted *counted = mem_alloc_zero(count, sizeof(*counted));
    for (size_t i = 0; i < count; i++) {
        const struct layer_summary *summary = inventory_summary(inventory, entries[i].layer);
        flushed |= summary->flushed;
        if (summary->is_counted) {
            counted[counted_count++] = (struct counted){entries[i].time_ms, summary, flushed};
            flushed = 0;
        }
    }
    /* If the latest snapshot cannot be counted, it is damaged. The restore reports that itself. */
    bool is_good = true;
    if (inventory_summary(inventory, entries[count - 1].layer)->is_counted) {
        is_good = unreadable != NULL
                      ? refuse_in_doubt(layers->location, unreadable)
                      : judge(layers->location, counted, &counted[counted_count - 1], scope);
    }
    mem_free(counted);
    return is_good;
}

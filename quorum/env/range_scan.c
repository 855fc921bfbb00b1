/* quorum/env/range_scan.c - reads ranges of keys from the disk, and passes each result to its
 * waiter. */
#include "quorum/env/range_scan.h"

#include "quorum/env/env.h"
#include "quorum/record/key.h"

struct scan {
    struct scan_waiter waiter;
    uint64_t span;
    bool takes_unreadable;
};

void range_scans_init(struct env *env)
{
    map_init(&env->scans);
}

void range_scans_release(struct env *env)
{
    MAP_FOR (i, &env->scans) {
        mem_free(env->scans.slots[i].value);
    }
    map_release(&env->scans);
}

/* Keep a copy of `waiter`. Return the id under which the disk will answer. */
static uint64_t add_waiter(struct env *env, struct scan_waiter waiter)
{
    struct scan *scan = mem_alloc(sizeof(*scan));

    *scan = (struct scan){.waiter = waiter, .span = tracer_suspend(&env->tracer, "disk scan")};
    void *replaced = map_set(&env->scans, ++env->scan_last, scan);
    ASSERT(replaced == NULL);
    return env->scan_last;
}

void range_scan(struct env *env, struct scan_waiter waiter, struct scan_range range)
{
    const struct quorum_io *io = &env->options.io;

    io->scan(io->context, add_waiter(env, waiter), range.from, range.to, range.entries_max,
             range.bytes_max, false /* skips_pages */);
}

void range_scan_to_unreadable(struct env *env, struct scan_waiter waiter, struct scan_range range)
{
    range_scan(env, waiter, range);
    struct scan *scan = map_get(&env->scans, env->scan_last);
    scan->takes_unreadable = true;
}

struct bytes range_scan_take_unreadable(struct env *env, const struct quorum_scanned **entries,
                                        size_t *count, bool more)
{
    struct bytes end = {NULL, 0};

    if (more && *count > 0) {
        end = (*entries)[--*count].key;
    }
    enum err err = range_scan_omit_malformed(env, OK, entries, count, false /* more */);
    ASSERT(err == OK);
    return key_has_slot(end) ? end : (struct bytes){NULL, 0};
}

void range_scan_keys(struct env *env, struct scan_waiter waiter, struct scan_range range)
{
    const struct quorum_io *io = &env->options.io;

    io->scan(io->context, add_waiter(env, waiter), range.from, range.to, range.entries_max,
             range.bytes_max, true /* skips_pages */);
}

void range_scan_packed(struct env *env, uint32_t snapshot, struct scan_waiter waiter,
                       struct scan_range range)
{
    const struct quorum_io *io = &env->options.io;

    io->scan_packed(io->context, add_waiter(env, waiter), snapshot, range.from, range.to,
                    range.entries_max, range.bytes_max);
}

void range_scan_family(struct env *env, int family, struct scan_waiter waiter,
                       struct scan_range range)
{
    const struct quorum_io *io = &env->options.io;

    io->scan_family(io->context, add_waiter(env, waiter), family, range.from, range.to,
                    range.entries_max, range.bytes_max);
}

void range_scan_on_result(struct env *env, uint64_t id, enum err err,
                          const struct quorum_scanned *entries, size_t count, bool more)
{
    struct scan *scan = map_remove(&env->scans, id);

    env->stats.records_scanned += err == OK ? count : 0;
    if (scan != NULL) {
        if (err != OK && !scan->takes_unreadable) {
            count = 0;
            more = false;
        }
        uint64_t outer = tracer_resume(&env->tracer, scan->span);
        scan->waiter.on_scan(scan->waiter.context, scan->waiter.id, err, entries, count, more);
        tracer_leave(&env->tracer, outer);
        mem_free(scan);
    }
}

enum err range_scan_omit_malformed(struct env *env, enum err err,
                                   const struct quorum_scanned **entries, size_t *count, bool more)
{
    size_t valid = 0;

    while (err == OK && valid < *count && key_has_slot((*entries)[valid].key)) {
        valid++;
    }
    if (err != OK || valid == *count) {
        return err;
    }
    struct quorum_scanned *kept = arena_copy(&env->step, *entries, *count * sizeof(*kept));
    for (size_t i = valid; i < *count; i++) {
        kept[valid] = kept[i];
        valid += key_has_slot(kept[i].key);
    }
    if (valid == 0 && more) {
        return ERR_CORRUPT;
    }
    *entries = kept;
    *count = valid;
    return OK;
}

#include "node/env/disk_load.h"

static_assert((int)FILLS_MAX == STORAGE_LOADS_MAX, "each incoming fill has a load");
static_assert((int)FILLS_MAX == STORAGE_FILL_SNAPSHOTS_MAX, "each outgoing fill has a snapshot");

const struct fill_report *disk_load_execute(disk_load_function *add_part, struct storage *storage,
                                            const struct fill_piece *piece, struct arena *arena)
{
    struct fill_report *report = fill_piece_check(piece, arena);

    if (report->err != OK) {
        return report;
    }
    struct storage_entry *entries = ARENA_ARRAY(arena, struct storage_entry, report->entries_count);
    for (size_t i = 0; i < report->entries_count; i++) {
        entries[i] = (struct storage_entry){report->entries[i].key, report->entries[i].value};
    }
    const struct storage_load load = {.number = piece->number,
                                      .entries = entries,
                                      .entries_count = report->entries_count,
                                      .is_first = piece->is_first,
                                      .is_last = piece->is_last};
    report->err = add_part(storage, &load, &report->store_is_behind);
    return report;
}

#include "quorum/transfer/fill_piece.h"

#include "base/mutant.h"
#include "quorum/record/object.h"
#include "quorum/record/page.h"
#include "quorum/vnode/sweep_schedule.h"

#include <string.h>

enum { DECODE_ARENA_SIZE = 4096 };

/* The record with the highest timestamp of a database. */
struct newest {
    uint64_t timestamp;
    struct quorum_scanned record; /* The key is empty if the record is noted for another reason. */
};

/* What is known about the records so far. */
struct seen {
    struct collection_id collection;            /* Of the last page with a value. */
    struct newest newest[KEY_DATABASE_ALL + 1]; /* Internal databases share the last. */
};

struct fill_piece *fill_piece_copy(const struct fill_piece *piece, struct arena *arena)
{
    struct fill_piece *copy = arena_copy(arena, piece, sizeof(*piece));

    copy->after = arena_copy_bytes(arena, piece->after);
    copy->last = arena_copy_bytes(arena, piece->last);
    copy->vector.intervals = arena_copy(arena, piece->vector.intervals,
                                        piece->vector.count * sizeof(piece->vector.intervals[0]));
    copy->vector.capacity = copy->vector.count;
    return copy;
}

bool fill_record_awaits_end(struct bytes key, const struct object *object,
                            const struct dotset *vector)
{
    return key_is_range_tombstone(key) || key_is_cursor(key) ||
           object_has_unapplied(object, vector);
}

static void track_newest(struct seen *seen, struct quorum_scanned record,
                         const struct object *object, bool is_noted)
{
    struct newest *it = &seen->newest[MIN(key_database(record.key), (uint8_t)KEY_DATABASE_ALL)];

    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (object->versions[i].timestamp > it->timestamp) {
            it->timestamp = object->versions[i].timestamp;
            it->record = is_noted ? (struct quorum_scanned){0} : record;
        }
    }
}

/* The hybrid clock and the undo of flushes need the highest timestamps. */
static void note_newest(const struct seen *seen, struct fill_report *report)
{
    for (size_t i = 0; i < ARRAY_COUNT(seen->newest); i++) {
        if (seen->newest[i].record.key.size > 0) {
            report->noted[report->noted_count++] = seen->newest[i].record;
        }
    }
}

/* Return true for the first page with a value in a collection, which is its descriptor unless
 * that is deleted. A tombstone does not tell the page collector that other pages are left. */
static bool begins_collection(struct seen *seen, struct bytes key, const struct object *object)
{
    struct collection_id id;
    uint64_t number;

    if (!page_key_parse(key, &id, &number) || memcmp(&id, &seen->collection, sizeof(id)) == 0) {
        return false;
    }
    const struct version *top = object_top(object);
    if (top == NULL || version_deletes(top)) {
        return false;
    }
    seen->collection = id;
    return true;
}

/* The collector of pages needs each collection. */
static bool must_note(const struct fill_piece *piece, struct seen *seen, struct bytes key,
                      const struct object *object)
{
    return begins_collection(seen, key, object) || piece->notes_all ||
           (sweep_schedule_concerns(object) && !MUTANT(fill_skips_due_entries)) ||
           fill_record_awaits_end(key, object, &piece->vector);
}

static struct quorum_scanned read_record(struct reader *in)
{
    struct quorum_scanned record;

    record.key = reader_sized(in);
    record.value = reader_sized(in);
    return record;
}

/* Return true for a well-formed key of the piece's slots that follows `before`. */
static bool is_next_key(const struct fill_piece *piece, struct bytes before, struct bytes key)
{
    return key_decode(key, &(struct key_parts){0}) == OK && key_slot(key) >= piece->first_slot &&
           key_slot(key) < piece->end_slot && bytes_compare(key, before) > 0;
}

static void add_entries(struct fill_report *report, struct quorum_scanned record,
                        struct arena *arena)
{
    bool has_payload = object_is_metadata(record.value);
    struct bytes payload = object_split(&record.value);

    report->entries[report->entries_count++] = record;
    if (has_payload) {
        report->entries[report->entries_count++] =
            (struct quorum_scanned){key_of_payload(arena, record.key), payload};
    }
}

/* Return false if a record is unreadable. `report` must have space for all of them. */
static bool check_records(const struct fill_piece *piece, struct fill_report *report,
                          struct arena *arena, struct arena *scratch)
{
    struct reader in = reader_of(piece->records);
    struct seen seen = {0};

    for (uint64_t i = 0; i < report->records_count; i++) {
        const struct quorum_scanned record = read_record(&in);
        struct object object;

        arena_reset(scratch);
        if (object_decode(record.value, record.key, scratch, &object) != OK) {
            return false;
        }
        summary_add_record(record.key, &object,
                           &report->sums[key_slot(record.key) - report->first_slot],
                           &report->counts);
        bool is_noted = must_note(piece, &seen, record.key, &object);
        if (is_noted) {
            report->noted[report->noted_count++] = record;
        }
        track_newest(&seen, record, &object, is_noted);
        add_entries(report, record, arena);
    }
    note_newest(&seen, report);
    return true;
}

struct fill_report *fill_piece_check(const struct fill_piece *piece, struct arena *arena)
{
    struct fill_report *report = arena_alloc_zero(arena, sizeof(*report));
    struct reader in = reader_of(piece->records);
    struct bytes before = piece->after;
    struct arena scratch;

    report->number = piece->number;
    while (!in.failed && reader_left(&in) > 0) {
        struct bytes key = read_record(&in).key;
        in.failed |= !is_next_key(piece, before, key);
        if (!in.failed) {
            if (report->records_count++ == 0) {
                report->first_slot = key_slot(key);
            }
            report->slots_count = key_slot(key) + 1 - report->first_slot;
        }
        before = key;
    }
    if (in.failed || (report->records_count > 0 && !bytes_equal(before, piece->last))) {
        report->err = ERR_CORRUPT;
        return report;
    }
    report->sums = arena_alloc_zero(arena, report->slots_count * sizeof(report->sums[0]));
    report->noted = ARENA_ARRAY(arena, struct quorum_scanned, report->records_count);
    report->entries = ARENA_ARRAY(arena, struct quorum_scanned, 2 * report->records_count);
    arena_init(&scratch, DECODE_ARENA_SIZE);
    report->err = check_records(piece, report, arena, &scratch) ? OK : ERR_CORRUPT;
    arena_release(&scratch);
    return report;
}

/* tests/unit/quorum/transfer/test_fill_piece.c - the worker accepts only intact records of the
 * partition, in order. */
#include "quorum/transfer/fill_piece.h"

#include "quorum/record/key.h"
#include "quorum/record/object.h"
#include "quorum/record/page.h"
#include "tests/lib/unit.h"

enum { RECORDS = 3 };

static struct arena arena;
static struct quorum_scanned records[RECORDS];

/* The keys share a slot. The second record has a TTL, and the third a separate payload. */
static void make_records(void)
{
    arena_init(&arena, 4096);
    for (uint8_t i = 0; i < RECORDS; i++) {
        struct version version = {.dot = {1, i + 1U},
                                  .origin = {1, i + 1U},
                                  .timestamp = 1,
                                  .kind = VERSION_VALUE,
                                  .flags = i == 2 ? VERSION_SEPARATE : 0,
                                  .expiry_ms = i == 1 ? 1000 : 0,
                                  .payload = BYTES_LITERAL("value"),
                                  .payload_size = 5};
        const struct object object = {.versions = &version, .versions_count = 1};
        struct buf record = arena_buf(&arena, 256);
        records[i].key = key_encode(&arena, i, BYTES_LITERAL("k"));
        if (i == 2) {
            object_encode_metadata(&object, records[i].key, &record);
            buf_put_bytes(&record, version.payload);
        } else {
            object_encode(&object, records[i].key, &record);
        }
        records[i].value = buf_bytes(&record);
    }
}

/* Return a piece with the records whose indexes are the digits of `order`. */
static struct fill_piece piece_of(const char *order)
{
    static struct dotset_interval dots = {.actor = 1, .first = 1, .last = RECORDS};
    struct fill_piece piece = {.first_slot = key_slot(records[0].key),
                               .end_slot = key_slot(records[0].key) + 1U,
                               .vector = {.intervals = &dots, .count = 1, .capacity = 1}};
    struct buf packed = arena_buf(&arena, 1024);

    for (; *order != '\0'; order++) {
        const struct quorum_scanned *record = &records[*order - '0'];
        buf_put_varint(&packed, record->key.size);
        buf_put_bytes(&packed, record->key);
        buf_put_varint(&packed, record->value.size);
        buf_put_bytes(&packed, record->value);
        piece.last = record->key;
    }
    piece.records = buf_bytes(&packed);
    return piece;
}

/* The records are copied to memory of their exact size, so that a sanitizer sees a read beyond. */
static bool is_refused(struct fill_piece piece)
{
    uint8_t *copy = mem_alloc(MAX(piece.records.size, (size_t)1));

    memcpy(copy, piece.records.data, piece.records.size);
    piece.records.data = copy;
    enum err err = fill_piece_check(&piece, &arena)->err;
    mem_free(copy);
    ck_assert(err == OK || err == ERR_CORRUPT);
    return err != OK;
}

TEST(a_report_has_the_entries_and_the_counts_of_its_piece)
{
    make_records();
    struct fill_piece piece = piece_of("012");
    const struct fill_report *report = fill_piece_check(&piece, &arena);

    ck_assert_int_eq(report->err, OK);
    ck_assert_uint_eq(report->records_count, RECORDS);
    ck_assert_uint_eq(report->slots_count, 1);
    ck_assert_uint_eq(report->counts.keys[0] + report->counts.keys[2], 2);
    ck_assert_uint_eq(report->counts.expires[1], 1);
    ck_assert_uint_eq(report->entries_count, RECORDS + 1);
    ck_assert(bytes_equal(report->entries[3].key, key_of_payload(&arena, records[2].key)));
    ck_assert(bytes_equal(report->entries[3].value, BYTES_LITERAL("value")));
    ck_assert(!is_refused(piece_of("")));
    arena_release(&arena);
}

/* The page collector ignores the arrival of a tombstone, so it needs a page with a value. */
TEST(the_first_remaining_page_of_a_partly_deleted_collection_is_noted)
{
    const struct collection_id id = collection_id_make(0, 0, 1);

    for (uint8_t deleted_count = 0; deleted_count < RECORDS; deleted_count++) {
        arena_init(&arena, 4096);
        for (uint8_t i = 0; i < RECORDS; i++) {
            struct version version = {.dot = {1, i + 1U},
                                      .origin = {1, i + 1U},
                                      .timestamp = 1,
                                      .kind =
                                          i < deleted_count ? VERSION_TOMBSTONE : VERSION_VALUE};
            struct buf record = arena_buf(&arena, 256);
            records[i].key = page_key(&arena, &id, PAGE_DESCRIPTOR + i);
            object_encode(&(struct object){.versions = &version, .versions_count = 1},
                          records[i].key, &record);
            records[i].value = buf_bytes(&record);
        }
        struct fill_piece piece = piece_of("012");
        const struct fill_report *report = fill_piece_check(&piece, &arena);

        ck_assert_int_eq(report->err, OK);
        ck_assert_uint_eq(report->noted_count, deleted_count + 1U); /* Tombstone GC needs those. */
        ck_assert(bytes_equal(report->noted[deleted_count].key, records[deleted_count].key));
        arena_release(&arena);
    }
}

TEST(keys_out_of_order_or_outside_the_range_are_refused)
{
    make_records();
    ck_assert(is_refused(piece_of("10")));
    ck_assert(is_refused(piece_of("011")));

    struct fill_piece piece = piece_of("12");
    piece.after = records[0].key;
    ck_assert(!is_refused(piece));
    piece.after = records[1].key;
    ck_assert(is_refused(piece));

    piece = piece_of("01");
    piece.last = records[2].key;
    ck_assert(is_refused(piece));

    piece = piece_of("0");
    piece.first_slot = piece.end_slot++;
    ck_assert(is_refused(piece));
    piece.end_slot = key_slot(records[0].key);
    piece.first_slot = 0;
    ck_assert(is_refused(piece));

    records[0].key = key_of_payload(&arena, records[0].key);
    piece = piece_of("0");
    piece.first_slot = 0;
    ck_assert(is_refused(piece));
    arena_release(&arena);
}

/* The record's checksum covers the malformed key, as it would if a faulty peer had made both. */
TEST(a_malformed_key_is_refused)
{
    make_records();
    const struct bytes key = records[0].key;
    uint8_t *other_hash = arena_copy(&arena, key.data, key.size);
    struct object object;

    other_hash[3] ^= 1;
    ck_assert_int_eq(object_decode(records[0].value, key, &arena, &object), OK);
    const struct bytes keys[] = {
        key, {other_hash, key.size}, {key.data, key.size - 1}, {key.data, KEY_PREFIX_SIZE + 1}};
    for (size_t i = 0; i < ARRAY_COUNT(keys); i++) {
        struct buf record = arena_buf(&arena, 256);
        object_encode(&object, keys[i], &record);
        records[0] = (struct quorum_scanned){keys[i], buf_bytes(&record)};
        ck_assert_int_eq(is_refused(piece_of("0")), i > 0);
    }
    arena_release(&arena);
}

TEST(a_truncated_piece_or_one_with_a_flipped_bit_is_refused)
{
    make_records();
    const struct fill_piece whole = piece_of("012");
    uint8_t *changed = arena_copy(&arena, whole.records.data, whole.records.size);
    struct fill_piece piece = whole;

    for (piece.records.size = 1; piece.records.size < whole.records.size; piece.records.size++) {
        ck_assert(is_refused(piece));
    }
    piece.records.data = changed;
    for (size_t bit = 0; bit < 8 * whole.records.size; bit++) {
        changed[bit / 8] ^= (uint8_t)(1U << bit % 8);
        ck_assert_msg(is_refused(piece), "bit %zu", bit);
        changed[bit / 8] ^= (uint8_t)(1U << bit % 8);
    }
    piece.records = BYTES_LITERAL("\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01key");
    ck_assert(is_refused(piece));
    arena_release(&arena);
}

UNIT_MAIN(a_report_has_the_entries_and_the_counts_of_its_piece,
          the_first_remaining_page_of_a_partly_deleted_collection_is_noted,
          keys_out_of_order_or_outside_the_range_are_refused, a_malformed_key_is_refused,
          a_truncated_piece_or_one_with_a_flipped_bit_is_refused)

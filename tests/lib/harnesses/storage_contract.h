/* tests/lib/harnesses/storage_contract.h - the tests that every implementation of storage/storage.h
 * must pass. Each function checks one guarantee on an empty store. The unit test of each
 * implementation includes this file, and adds its own tests of crashes, faults and threads. */
#pragma once

#include <stdio.h>
#include <string.h>

#include "storage/storage.h"

#define CONTRACT_LIST(X)                                                                           \
    X(put_is_seen_after_commit_and_not_before)                                                     \
    X(delete_removes_and_may_find_nothing)                                                         \
    X(empty_value_is_not_absence)                                                                  \
    X(last_of_a_batch_wins)                                                                        \
    X(families_do_not_see_each_other)                                                              \
    X(get_appends_within_the_limit)                                                                \
    X(large_values_come_back_whole)                                                                \
    X(keys_of_any_bytes_are_in_memcmp_order)                                                       \
    X(scan_keeps_its_bounds)                                                                       \
    X(scan_returns_one_key_per_slot_of_a_skipped_database)                                         \
    X(scan_appends_separate_payloads)                                                              \
    X(scan_stops_at_entries_max)                                                                   \
    X(scan_stops_once_bytes_max_is_passed)                                                         \
    X(pages_of_a_scan_make_the_whole)                                                              \
    X(scan_steps_over_what_was_deleted)                                                            \
    X(scanned_entries_outlive_the_next_commit)                                                     \
    X(packed_scan_has_one_entry)                                                                   \
    X(snapshot_of_a_fill_keeps_its_instant)                                                        \
    X(load_adds_records_and_payloads)                                                              \
    X(load_refuses_a_range_that_has_a_key)                                                         \
    X(first_part_discards_an_unfinished_load)                                                      \
    X(counters_count)

/* Run a get and return its result, with the value in `buf`. */
static inline enum err contract_get(struct storage *storage, enum storage_family family,
                                    struct bytes key, struct buf *buf)
{
    buf_clear(buf);
    return storage_get(storage, family, key, STORAGE_TIER_ALL, buf);
}

static inline void contract_expect(struct storage *storage, struct bytes key, const char *value)
{
    struct buf buf;
    buf_init(&buf, 1024);
    enum err err = contract_get(storage, STORAGE_DATA, key, &buf);
    ASSERT(err == (value == NULL ? ERR_NOT_FOUND : OK));
    ASSERT(value == NULL || bytes_equal(buf_bytes(&buf), bytes_of(value)));
    buf_release(&buf);
}

static inline void contract_put(struct storage *storage, const char *key, const char *value)
{
    storage_put(storage, STORAGE_DATA, bytes_of(key), bytes_of(value));
}

static inline void contract_commit(struct storage *storage)
{
    ASSERT(storage_commit(storage) == OK);
}

/* Scan the data family from `from` to `to`, and expect the given space-separated keys. */
static inline void contract_scan(struct storage *storage, struct storage_range range,
                                 const char *keys, bool more_expected)
{
    struct arena arena;
    struct storage_entry *entries;
    size_t count;
    bool more;
    char text[1024] = "";

    arena_init(&arena, 1024);
    ASSERT(storage_scan(storage, &range, &arena, &entries, &count, &more) == OK);
    for (size_t i = 0; i < count; i++) {
        snprintf(text + strlen(text), sizeof(text) - strlen(text), "%s%.*s", i > 0 ? " " : "",
                 (int)entries[i].key.size, (const char *)entries[i].key.data);
    }
    ASSERT(strcmp(text, keys) == 0);
    ASSERT(more == more_expected);
    arena_release(&arena);
}

static inline struct storage_range contract_range(const char *from, const char *to)
{
    return (struct storage_range){.family = STORAGE_DATA,
                                  .from = bytes_of(from),
                                  .to = bytes_of(to),
                                  .entries_max = 1000,
                                  .bytes_max = 1 << 20};
}

static inline void put_is_seen_after_commit_and_not_before(struct storage *storage)
{
    contract_put(storage, "k", "v");
    contract_expect(storage, bytes_of("k"), NULL);
    contract_scan(storage, contract_range("", ""), "", false);
    contract_commit(storage);
    contract_expect(storage, bytes_of("k"), "v");
    contract_put(storage, "k", "w");
    contract_expect(storage, bytes_of("k"), "v");
    contract_commit(storage);
    contract_commit(storage); /* Of nothing. */
    contract_expect(storage, bytes_of("k"), "w");
    ASSERT(storage_sync(storage) == OK);
    ASSERT(storage_sync(storage) == OK);
    contract_expect(storage, bytes_of("k"), "w");
}

static inline void delete_removes_and_may_find_nothing(struct storage *storage)
{
    storage_delete(storage, STORAGE_DATA, bytes_of("absent"));
    contract_put(storage, "a", "1");
    contract_put(storage, "b", "2");
    contract_commit(storage);
    storage_delete(storage, STORAGE_DATA, bytes_of("a"));
    contract_expect(storage, bytes_of("a"), "1");
    contract_commit(storage);
    contract_expect(storage, bytes_of("a"), NULL);
    contract_scan(storage, contract_range("", ""), "b", false);
}

static inline void empty_value_is_not_absence(struct storage *storage)
{
    contract_put(storage, "k", "");
    contract_commit(storage);
    contract_expect(storage, bytes_of("k"), "");
    contract_expect(storage, bytes_of("l"), NULL);
    contract_scan(storage, contract_range("", ""), "k", false);
}

static inline void last_of_a_batch_wins(struct storage *storage)
{
    contract_put(storage, "a", "1");
    contract_put(storage, "a", "2");
    storage_delete(storage, STORAGE_DATA, bytes_of("b"));
    contract_put(storage, "b", "3");
    contract_put(storage, "c", "4");
    storage_delete(storage, STORAGE_DATA, bytes_of("c"));
    contract_commit(storage);
    contract_expect(storage, bytes_of("a"), "2");
    contract_expect(storage, bytes_of("b"), "3");
    contract_expect(storage, bytes_of("c"), NULL);
}

static inline void families_do_not_see_each_other(struct storage *storage)
{
    struct buf buf;
    buf_init(&buf, 16);
    for (enum storage_family i = 0; i < STORAGE_FAMILIES_COUNT; i++) {
        uint8_t value = (uint8_t)i;
        storage_put(storage, i, bytes_of("k"), (struct bytes){&value, 1});
    }
    contract_commit(storage);
    storage_delete(storage, STORAGE_HINT, bytes_of("k"));
    contract_commit(storage);
    for (enum storage_family i = 0; i < STORAGE_FAMILIES_COUNT; i++) {
        enum err err = contract_get(storage, i, bytes_of("k"), &buf);
        ASSERT(err == (i == STORAGE_HINT ? ERR_NOT_FOUND : OK));
        ASSERT(err != OK || buf.data[0] == i);
    }
    buf_release(&buf);
}

static inline void get_appends_within_the_limit(struct storage *storage)
{
    struct buf buf;
    buf_init(&buf, 8);
    buf_put_bytes(&buf, bytes_of("ab"));
    contract_put(storage, "k", "cdef");
    contract_put(storage, "l", "ghi");
    contract_commit(storage);
    ASSERT(storage_get(storage, STORAGE_DATA, bytes_of("k"), STORAGE_TIER_ALL, &buf) == OK);
    ASSERT(storage_get(storage, STORAGE_DATA, bytes_of("l"), STORAGE_TIER_ALL, &buf) ==
           ERR_TOO_LARGE);
    ASSERT(bytes_equal(buf_bytes(&buf), bytes_of("abcdef")));
    buf_release(&buf);
}

static inline void large_values_come_back_whole(struct storage *storage)
{
    enum { LARGE = 6 << 20 };
    uint8_t *value = mem_alloc(LARGE);
    struct buf buf;
    buf_init(&buf, LARGE);
    for (size_t i = 0; i < LARGE; i++) {
        value[i] = (uint8_t)(i * 31 + (i >> 12));
    }
    storage_put(storage, STORAGE_DATA, bytes_of("k"), (struct bytes){value, LARGE});
    contract_put(storage, "l", "small");
    contract_commit(storage);
    ASSERT(contract_get(storage, STORAGE_DATA, bytes_of("k"), &buf) == OK);
    ASSERT(bytes_equal(buf_bytes(&buf), (struct bytes){value, LARGE}));
    contract_expect(storage, bytes_of("l"), "small");
    buf_release(&buf);
    mem_free(value);
}

static inline void keys_of_any_bytes_are_in_memcmp_order(struct storage *storage)
{
    /* Sorted keys with long common prefixes and trailing zeros, inserted in reverse order. */
    static const struct bytes keys[] = {
        {(const uint8_t *)"\0", 1},
        {(const uint8_t *)"\0\0", 2},
        {(const uint8_t *)"\0\0\0\0\0\0\0\0\0", 9},
        {(const uint8_t *)"\0\1", 2},
        {(const uint8_t *)"a", 1},
        {(const uint8_t *)"a\0", 2},
        {(const uint8_t *)"aaaaaaaa", 8},
        {(const uint8_t *)"aaaaaaaa\0", 9},
        {(const uint8_t *)"aaaaaaaab", 9},
        {(const uint8_t *)"\x7f", 1},
        {(const uint8_t *)"\x80", 1},
        {(const uint8_t *)"\xff", 1},
        {(const uint8_t *)"\xff\xff\xff\xff\xff\xff\xff\xff\xff", 9},
    };
    struct storage_range range = contract_range("", "");
    struct storage_entry *entries;
    size_t count;
    bool more;
    struct arena arena;

    arena_init(&arena, 1024);
    for (size_t i = ARRAY_COUNT(keys); i-- > 0;) {
        storage_put(storage, STORAGE_DATA, keys[i], keys[i]);
        contract_commit(storage);
    }
    ASSERT(storage_scan(storage, &range, &arena, &entries, &count, &more) == OK);
    ASSERT(count == ARRAY_COUNT(keys));
    ASSERT(!more);
    for (size_t i = 0; i < count; i++) {
        ASSERT(bytes_equal(entries[i].key, keys[i]));
        ASSERT(bytes_equal(entries[i].value, keys[i]));
    }
    arena_release(&arena);
}

static inline void contract_fill(struct storage *storage)
{
    contract_put(storage, "b", "11");
    contract_put(storage, "d", "2222");
    contract_put(storage, "f", "");
    contract_put(storage, "h", "33");
    contract_commit(storage);
}

static inline void scan_keeps_its_bounds(struct storage *storage)
{
    contract_scan(storage, contract_range("", ""), "", false);
    contract_fill(storage);
    contract_scan(storage, contract_range("", ""), "b d f h", false);
    contract_scan(storage, contract_range("b", "h"), "b d f", false);
    contract_scan(storage, contract_range("a", "b"), "", false);
    contract_scan(storage, contract_range("c", "g"), "d f", false);
    contract_scan(storage, contract_range("c", "c"), "", false);
    contract_scan(storage, contract_range("g", "c"), "", false);
    contract_scan(storage, contract_range("h", ""), "h", false);
    contract_scan(storage, contract_range("i", ""), "", false);
    contract_scan(storage, contract_range("", "d"), "b", false);
    contract_scan(storage, contract_range("", "d1"), "b d", false);
}

static inline void scan_returns_one_key_per_slot_of_a_skipped_database(struct storage *storage)
{
    const char *keys[] = {"aao1", "aao2", "aap1", "aap2", "aaq",
                          "ab",   "abp1", "abp2", "acp",  "acp1"};
    struct storage_range range = contract_range("", "");

    for (size_t i = 0; i < ARRAY_COUNT(keys); i++) {
        contract_put(storage, keys[i], "v");
    }
    contract_commit(storage);
    range.skipped_database = 'p';
    contract_scan(storage, range, "aao1 aao2 aap1 aaq ab abp1 acp", false);
    range.entries_max = 3;
    contract_scan(storage, range, "aao1 aao2 aap1", true);
    range.to = bytes_of("aap3");
    contract_scan(storage, range, "aao1 aao2 aap1", false);
}

static inline void scan_appends_separate_payloads(struct storage *storage)
{
    struct storage_range range = contract_range("", "@");
    struct storage_entry *entries;
    struct arena arena;
    size_t count;
    bool more;

    contract_put(storage, "1", "\2metadata ");
    contract_put(storage, "q", "and payload"); /* "1" with STORAGE_PAYLOAD_BIT. */
    contract_put(storage, "2", "\2lost");
    contract_commit(storage);
    arena_init(&arena, 1024);
    enum err err = storage_scan(storage, &range, &arena, &entries, &count, &more);
    ASSERT(err == OK && count == 2);
    ASSERT(bytes_equal(entries[0].value, bytes_of("\2metadata and payload")));
    ASSERT(bytes_equal(entries[1].value, bytes_of("\2lost")));
    arena_release(&arena);
    range.bytes_max = 20;
    contract_scan(storage, range, "1", true);
    range.omits_payloads = true;
    contract_scan(storage, range, "1 2", false);
}

static inline void scan_stops_at_entries_max(struct storage *storage)
{
    contract_fill(storage);
    struct storage_range range = contract_range("", "h");
    range.entries_max = 2;
    contract_scan(storage, range, "b d", true);
    range.entries_max = 3;
    contract_scan(storage, range, "b d f", false); /* "h" exists but is outside the range. */
    range.to = bytes_of("");
    contract_scan(storage, range, "b d f", true);
    range.entries_max = 4;
    contract_scan(storage, range, "b d f h", false);
}

static inline void scan_stops_once_bytes_max_is_passed(struct storage *storage)
{
    contract_fill(storage);
    struct storage_range range = contract_range("", "");
    /* A scan returns at least one entry, or a large one could never be read. */
    range.bytes_max = 1;
    contract_scan(storage, range, "b", true);
    range.bytes_max = 3; /* "b" reaches the limit without exceeding it. */
    contract_scan(storage, range, "b d", true);
    range.bytes_max = 8;
    contract_scan(storage, range, "b d f", true);
    range.bytes_max = 9;
    contract_scan(storage, range, "b d f h", false);
}

static inline void pages_of_a_scan_make_the_whole(struct storage *storage)
{
    enum { KEYS = 1000 };
    uint8_t key[4] = {0}, from[5] = {0};
    struct arena arena;
    uint32_t next = 0;
    bool more = true;

    arena_init(&arena, 1024);
    for (uint32_t i = 0; i < KEYS; i++) {
        be32_set(key, (i * 7919) % KEYS); /* In no order. */
        storage_put(storage, STORAGE_LOG, (struct bytes){key, 4}, (struct bytes){key, i % 5});
    }
    contract_commit(storage);
    struct storage_range range = {.family = STORAGE_LOG, .entries_max = 37, .bytes_max = 1 << 20};
    while (more) {
        struct storage_entry *entries;
        size_t count;
        arena_reset(&arena);
        ASSERT(storage_scan(storage, &range, &arena, &entries, &count, &more) == OK);
        ASSERT(count == MIN(37U, KEYS - next));
        for (size_t i = 0; i < count; i++) {
            ASSERT(entries[i].key.size == 4);
            ASSERT(be32_at(entries[i].key.data) == next++);
        }
        /* Appending a zero byte gives the next possible key. */
        memcpy(from, entries[count - 1].key.data, 4);
        range.from = (struct bytes){from, 5};
    }
    ASSERT(next == KEYS);
    arena_release(&arena);
}

static inline void scan_steps_over_what_was_deleted(struct storage *storage)
{
    struct storage_entry *entries;
    size_t count;
    bool more;
    struct arena arena;
    uint8_t key[4];

    arena_init(&arena, 1024);
    for (uint32_t i = 0; i < 2000; i++) {
        be32_set(key, i);
        storage_put(storage, STORAGE_LOG, (struct bytes){key, 4}, (struct bytes){0});
    }
    contract_commit(storage);
    for (uint32_t i = 60; i < 1900; i++) {
        be32_set(key, i);
        storage_delete(storage, STORAGE_LOG, (struct bytes){key, 4});
    }
    contract_commit(storage);
    for (uint32_t from = 50; from < 1900; from += 10) {
        be32_set(key, from);
        struct storage_range range = {
            .family = STORAGE_LOG, .from = {key, 4}, .entries_max = 20, .bytes_max = 1 << 20};
        arena_reset(&arena);
        ASSERT(storage_scan(storage, &range, &arena, &entries, &count, &more) == OK);
        ASSERT(count == 20);
        ASSERT(more);
        for (uint32_t i = 0; i < count; i++) {
            uint32_t expected = from == 50 && i < 10 ? 50 + i : 1900 + i - (from == 50 ? 10 : 0);
            ASSERT(be32_at(entries[i].key.data) == expected);
        }
    }
    arena_release(&arena);
}

static inline void scanned_entries_outlive_the_next_commit(struct storage *storage)
{
    struct storage_range range = contract_range("", "");
    struct storage_entry *entries;
    size_t count;
    bool more;
    struct arena arena;

    arena_init(&arena, 1024);
    contract_fill(storage);
    ASSERT(storage_scan(storage, &range, &arena, &entries, &count, &more) == OK);
    contract_put(storage, "b", "99");
    storage_delete(storage, STORAGE_DATA, bytes_of("d"));
    contract_commit(storage);
    ASSERT(storage_sync(storage) == OK);
    ASSERT(bytes_equal(entries[0].value, bytes_of("11")));
    ASSERT(bytes_equal(entries[1].key, bytes_of("d")));
    ASSERT(bytes_equal(entries[1].value, bytes_of("2222")));
    arena_release(&arena);
}

/* Expect a packed scan to end with the key `last`, and to hold `packed`. */
static inline void contract_scan_packed(struct storage *storage, struct storage_range range,
                                        const char *last, const char *packed, bool more_expected)
{
    struct arena arena;
    struct storage_entry *entries;
    size_t count;
    bool more;

    arena_init(&arena, 1024);
    range.is_packed = true;
    ASSERT(storage_scan(storage, &range, &arena, &entries, &count, &more) == OK);
    ASSERT(count == (last != NULL));
    ASSERT(last == NULL || bytes_equal(entries[0].key, bytes_of(last)));
    ASSERT(last == NULL || bytes_equal(entries[0].value, bytes_of(packed)));
    ASSERT(more == more_expected);
    arena_release(&arena);
}

static inline void packed_scan_has_one_entry(struct storage *storage)
{
    struct storage_range range = contract_range("", "");

    contract_scan_packed(storage, range, NULL, NULL, false);
    contract_put(storage, "k", "vv");
    contract_put(storage, "ll", "w");
    contract_commit(storage);
    contract_scan_packed(storage, range, "ll", "\1k\2vv\2ll\1w", false);
    range.entries_max = 1;
    contract_scan_packed(storage, range, "k", "\1k\2vv", true);
}

static inline void snapshot_of_a_fill_keeps_its_instant(struct storage *storage)
{
    struct storage_range first = contract_range("", ""), last = first;

    first.snapshot = STORAGE_SNAPSHOTS_MAX + 1;
    last.snapshot = STORAGE_SNAPSHOTS_MAX + STORAGE_FILL_SNAPSHOTS_MAX;
    contract_put(storage, "k", "v");
    contract_put(storage, "l", "v");
    contract_commit(storage);
    contract_put(storage, "k", "w");
    contract_put(storage, "m", "w");
    storage_delete(storage, STORAGE_DATA, bytes_of("l"));
    storage_set_snapshot(storage, first.snapshot, true); /* The open batch is not in it. */
    contract_commit(storage);
    storage_set_snapshot(storage, last.snapshot, true);
    contract_scan_packed(storage, first, "l", "\1k\1v\1l\1v", false);
    storage_set_snapshot(storage, first.snapshot, false);
    contract_scan_packed(storage, last, "m", "\1k\1w\1m\1w", false);
    storage_set_snapshot(storage, first.snapshot, true);
    contract_scan_packed(storage, first, "m", "\1k\1w\1m\1w", false);
}

/* Add the space-separated keys, with the value "loaded", to `part`, and load it. A key that begins
 * with a digit is that of a record, and one that begins with a letter that of a payload. */
static inline enum err contract_load(struct storage *storage, struct storage_load part,
                                     const char *keys)
{
    struct storage_entry entries[16];
    bool is_behind;

    for (part.entries = entries; *keys != '\0'; keys += strspn(keys, " ")) {
        struct bytes key = {(const uint8_t *)keys, strcspn(keys, " ")};
        ASSERT(part.entries_count < ARRAY_COUNT(entries));
        entries[part.entries_count++] = (struct storage_entry){key, bytes_of("loaded")};
        keys += key.size;
    }
    return storage_load(storage, &part, &is_behind);
}

static const struct storage_load CONTRACT_FIRST = {.is_first = true};
static const struct storage_load CONTRACT_LAST = {.is_last = true};
static const struct storage_load CONTRACT_WHOLE = {.is_first = true, .is_last = true};

static inline void load_adds_records_and_payloads(struct storage *storage)
{
    struct storage_load other = {.number = STORAGE_LOADS_MAX - 1, .is_first = true};

    contract_put(storage, "10", "v");
    contract_put(storage, "30", "v"); /* Between the records of the load and their payloads. */
    contract_commit(storage);
    ASSERT(contract_load(storage, CONTRACT_FIRST, "20 r0 21") == OK);
    ASSERT(contract_load(storage, other, "40") == OK);
    ASSERT(contract_load(storage, (struct storage_load){0}, "22 r2") == OK);
    ASSERT(contract_load(storage, CONTRACT_LAST, "") == OK);
    other = (struct storage_load){.number = other.number, .is_last = true};
    ASSERT(contract_load(storage, other, "41") == OK);
    contract_scan(storage, contract_range("", ""), "10 20 21 22 30 40 41 r0 r2", false);
    contract_expect(storage, bytes_of("21"), "loaded");

    contract_put(storage, "21", "later");
    storage_delete(storage, STORAGE_DATA, bytes_of("r0"));
    contract_commit(storage);
    contract_expect(storage, bytes_of("21"), "later");
    contract_expect(storage, bytes_of("r0"), NULL);
}

static inline void load_refuses_a_range_that_has_a_key(struct storage *storage)
{
    contract_put(storage, "21", "v");
    contract_commit(storage);
    ASSERT(contract_load(storage, CONTRACT_WHOLE, "20 21 22") == ERR_IO);
    contract_expect(storage, bytes_of("21"), "v");

    contract_put(storage, "10", "v");
    contract_commit(storage);
    ASSERT(storage_sync(storage) == OK);
    ASSERT(contract_load(storage, CONTRACT_WHOLE, "30") == OK);
    contract_scan(storage, contract_range("", ""), "10 21 30", false);
}

static inline void first_part_discards_an_unfinished_load(struct storage *storage)
{
    ASSERT(contract_load(storage, CONTRACT_FIRST, "25 r5") == OK);
    ASSERT(contract_load(storage, CONTRACT_WHOLE, "20") == OK);
    ASSERT(contract_load(storage, CONTRACT_FIRST, "30") == OK);
    ASSERT(contract_load(storage, CONTRACT_WHOLE, "") == OK);
    contract_scan(storage, contract_range("", ""), "20", false);
}

static inline void counters_count(struct storage *storage)
{
    struct storage_stats stats;

    contract_fill(storage);
    storage_delete(storage, STORAGE_DATA, bytes_of("b"));
    contract_commit(storage);
    contract_commit(storage);
    contract_expect(storage, bytes_of("b"), NULL);
    contract_scan(storage, contract_range("", ""), "d f h", false);
    ASSERT(storage_sync(storage) == OK);
    storage_stats(storage, &stats);
    ASSERT(stats.puts == 4);
    ASSERT(stats.deletes == 1);
    ASSERT(stats.commits == 2);
    ASSERT(stats.commit_bytes >= 12);
    ASSERT(stats.syncs == 1);
    ASSERT(stats.gets == 1);
    ASSERT(stats.scans == 1);
    ASSERT(stats.memory_bytes > 0);
    ASSERT(!stats.write_stopped);
    ASSERT(stats.background_errors == 0);
    ASSERT(strlen(storage_failure(storage)) > 0);
}

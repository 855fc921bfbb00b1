/* tests/unit/keyspace/undo/test_undo_rules.c - tests the decisions of the undo of flushes. */
#include "keyspace/undo/rules.h"

#include "keyspace/undo/flush_reader.h"
#include "tests/lib/unit.h"

/* One actor makes all writes, and the number of a write is both its counter and its timestamp. The
 * flush deletes the writes 1 to 4 of database 0. */
enum { ACTOR = 7, FLUSH = 5, COPIES = 3 };

static struct dotset dots_of(const char *digits)
{
    struct dotset set = {0};

    for (; digits != NULL && *digits != '\0'; digits++) {
        (void)dotset_add(&set, (struct dot){ACTOR, (uint64_t)(*digits - '0')});
    }
    return set;
}

/* "v1" is a value, "t1" a tombstone and "i1" an implied tombstone. "" has no version. */
static struct object object_of(const char *text, struct arena *arena)
{
    if (text == NULL || *text == '\0') {
        return (struct object){0};
    }
    uint64_t number = (uint64_t)(text[1] - '0');
    const struct version version = {.dot = {ACTOR, number},
                                    .timestamp = number,
                                    .kind = *text == 'v' ? VERSION_VALUE : VERSION_TOMBSTONE,
                                    .flags = *text == 'i' ? VERSION_IMPLIED : 0};
    return (struct object){.versions = arena_copy(arena, &version, sizeof(version)),
                           .versions_count = 1};
}

/* The letters of `traits`: sweeping, implied, failed, corrupt, a member outside the replica set,
 * late (overtaken), and holding an earlier flush, number 2. */
static struct flush_copy copy_of(uint16_t member, const char *applied, const char *traits)
{
    struct flush_copy copy = {
        .kept = {.state = strchr(traits, 's')   ? KEPT_SWEEPING
                          : strchr(traits, 'i') ? KEPT_IMPLIED
                                                : KEPT_COMPLETE,
                 .is_overtaken = strchr(traits, 'l') != NULL,
                 .keys_count = 10U + member,
                 .replicas = {.count = COPIES, .w = 2, .members = {0, 1, 2}},
                 .vector = dots_of(applied),
                 .range = {.dot = {ACTOR, FLUSH}, .timestamp = FLUSH, .gone = dots_of("1234")}},
        .member = strchr(traits, 'o') ? COPIES : member,
        .is_failed = strchr(traits, 'f') != NULL,
        .is_corrupt = strchr(traits, 'c') != NULL};

    if (strchr(traits, 'e') != NULL) {
        copy.kept.earlier = mem_alloc(sizeof(*copy.kept.earlier));
        copy.kept.earlier[copy.kept.earlier_count++] =
            (struct range_tombstone){.dot = {ACTOR, 2}, .timestamp = 2, .gone = dots_of("1")};
    }
    return copy;
}

/* Each row has the writes that a copy had applied, its traits, and its entry. */
static struct flush_part part_of(const char *const rows[COPIES][3], struct arena *arena)
{
    struct flush_part part = {ARENA_ARRAY(arena, struct flush_copy, COPIES), 0};

    for (uint16_t i = 0; i < COPIES && rows[i][0] != NULL; i++, part.count++) {
        part.copies[i] = copy_of(i, rows[i][0], rows[i][1]);
        part.copies[i].object = object_of(rows[i][2], arena);
    }
    return part;
}

static void part_release(const struct flush_part *part)
{
    for (unsigned i = 0; i < part->count; i++) {
        kept_flush_release(&part->copies[i].kept);
    }
}

TEST(the_margin_of_the_disk_grows_with_the_entries)
{
    static const struct {
        const char *name;
        uint64_t stored_size, reserve_bytes, buffer_bytes, least_bytes;
    } cases[] = {
        {"no entries", 0, 1000, 10, 1000},
        {"twice their size and a sixteenth", 160, 1000, 10, 1330},
        {"at most the reserve and a sixteenth", 16000, 1000, 10, 3000},
        {"a reserve too low for compaction", 0, 100, 10, 240},
        {"no reserve", 1600, 0, 10, 580},
    };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        ck_assert_msg(undo_least_free_bytes(cases[i].stored_size, cases[i].reserve_bytes,
                                            cases[i].buffer_bytes) == cases[i].least_bytes,
                      "%s", cases[i].name);
    }
}

TEST(a_flush_ends_by_the_confirmed_time)
{
    static const struct {
        const char *name;
        int64_t limit_ms, wall_ms, confirmed_ms;
        bool is_too_old;
    } cases[] = {
        {"the last moment", 100, 1099, 1099, false},
        {"the end", 100, 1100, 1100, true},
        {"switched off", 0, 1000, 999, true},
        {"a jump ahead that is not confirmed", 100, 9000, 1050, false},
        {"set back by the limit", 100, 900, 900, false},
        {"set back further", 100, 899, 899, true},
    };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        ck_assert_msg(undo_is_too_old(1000 /* flush_ms */, cases[i].limit_ms, cases[i].wall_ms,
                                      cases[i].confirmed_ms) == cases[i].is_too_old,
                      "%s", cases[i].name);
    }
}

TEST(the_smallest_flush_gives_way_unless_it_is_new)
{
    static const struct {
        uint64_t sizes[KEPT_PER_PARTITION_MAX];
        unsigned victim;
    } cases[] = {
        {{1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1}, 0},
        {{9, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1}, 1},
        {{9, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9, 8, 1, 1, 1}, 12},
    };

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        ck_assert_uint_eq(undo_choose_victim(cases[i].sizes), cases[i].victim);
    }
}

TEST(a_record_gets_an_entry_if_this_flush_changes_it)
{
    static const struct {
        const char *name, *traits, *stored, *after;
        uint8_t database;
        bool needs_entry;
    } cases[] = {
        {"swept", "s", "v1", "", 0, true},
        {"overwritten before the sweep", "s", "v1", "v6", 0, true},
        {"a tombstone", "s", "t3", "", 0, true},
        {"a later value", "s", "v6", "v7", 0, false},
        {"another database", "s", "v1", "", 1, false},
        {"deleted by an earlier flush", "se", "v1", "", 0, false},
        {"written after an earlier flush", "se", "v3", "", 0, true},
        {"after the sweep", "", "v1", "", 0, false},
        {"its implied tombstone arrives", "i", "v1", "i5", 0, true},
        {"deleted before that arrives", "i", "v1", "", 0, true},
        {"an earlier one arrives", "i", "v1", "i2", 0, false},
        {"it had arrived before", "i", "i5", "i6", 0, false},
    };
    struct arena arena;

    arena_init(&arena, 4096);
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct flush_copy copy = copy_of(0, "1234", cases[i].traits);
        const struct bytes key = key_encode(&arena, cases[i].database, BYTES_LITERAL("k"));
        const struct object stored = object_of(cases[i].stored, &arena);
        const struct object after = object_of(cases[i].after, &arena);
        ck_assert_msg(undo_needs_entry(&copy.kept, key, &stored, &after, &arena) ==
                          cases[i].needs_entry,
                      "%s", cases[i].name);
        kept_flush_release(&copy.kept);
    }
    arena_release(&arena);
}

TEST(copies_suffice_with_all_writes_or_as_a_quorum)
{
    static const struct {
        const char *name, *copies[COPIES][3];
        bool suffice, will_suffice, must_wait;
        uint64_t keys_count;
    } cases[] = {
        {"one with all writes", {{"1234", ""}}, true, true, false, 10},
        {"one that was behind", {{"123", ""}}, false, false, false, 10},
        {"a quorum that was behind", {{"123", ""}, {"12", ""}}, true, true, false, 10},
        {"one is no replica", {{"12", ""}, {"12", "o"}}, false, false, false, 11},
        {"all writes together", {{"12", ""}, {"34", "o"}}, true, true, false, 11},
        {"one has failed", {{"12", ""}, {"1234", "f"}}, false, false, false, 11},
        {"the needed one sweeps", {{"12", ""}, {"1234", "s"}}, false, true, true, 11},
        {"the second one sweeps", {{"1234", ""}, {"12", "s"}}, true, true, true, 10},
        {"the third one sweeps", {{"12", ""}, {"12", ""}, {"1", "s"}}, true, true, false, 11},
    };
    struct arena arena;

    arena_init(&arena, 4096);
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        const struct flush_part part = part_of(cases[i].copies, &arena);
        ck_assert_msg(undo_copies_suffice(&part, undo_is_readable) == cases[i].suffice &&
                          undo_copies_suffice(&part, undo_is_present) == cases[i].will_suffice &&
                          undo_must_wait(&part) == cases[i].must_wait &&
                          undo_count_keys(&part) == cases[i].keys_count,
                      "%s", cases[i].name);
        part_release(&part);
    }
    arena_release(&arena);
}

TEST(a_result_is_certain_only_if_no_absent_copy_can_have_more)
{
    static const struct {
        const char *name, *copies[COPIES][3];
        bool is_certain;
    } cases[] = {
        {"one in time", {{"1234", ""}}, true},
        {"a late one", {{"1234", "l"}}, false},
        {"a quorum in time", {{"123", ""}, {"12", ""}}, true},
        {"only the late one had a write", {{"123", ""}, {"1234", "l"}}, false},
        {"the other one had all writes", {{"1234", ""}, {"12", "l"}}, true},
        {"all are late", {{"123", "l"}, {"1234", "l"}, {"12", "l"}}, false},
    };
    struct arena arena;

    arena_init(&arena, 4096);
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        const struct flush_part part = part_of(cases[i].copies, &arena);
        ck_assert_msg(undo_is_certain(&part) == cases[i].is_certain, "%s", cases[i].name);
        part_release(&part);
    }
    arena_release(&arena);
}

TEST(a_merge_gives_the_value_at_the_flush)
{
    static const struct {
        const char *name, *copies[COPIES][3];
        uint64_t value; /* 0: none. */
    } cases[] = {
        {"a missed write", {{"", "", ""}, {"1", "", "v1"}}, 1},
        {"a missed overwrite", {{"1", "", "v1"}, {"3", "", "v3"}}, 3},
        {"a missed delete", {{"1", "", "v1"}, {"3", "", "t3"}}, 0},
        {"its tombstone is gone", {{"1", "", "v1"}, {"13", "", ""}}, 0},
        {"a later write on one of three", {{"1", "", "v1"}, {"2", "", ""}, {"16", "", ""}}, 1},
        {"a lost entry", {{"1234", "", "v1"}, {"1234", "", ""}}, 1},
        {"a corrupt entry", {{"1", "", "v1"}, {"1234", "c", ""}}, 1},
        {"an unfinished sweep", {{"1", "", "v1"}, {"1234", "s", ""}}, 1},
        {"a missed flush", {{"1", "", "v1"}, {"2", "e", ""}}, 0},
        {"a write after that flush", {{"3", "", "v3"}, {"2", "e", ""}}, 3},
    };
    struct arena arena;

    arena_init(&arena, 4096);
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        const struct flush_part part = part_of(cases[i].copies, &arena);
        const struct object merged =
            undo_merge(&part, key_encode(&arena, 0, BYTES_LITERAL("k")), &arena);
        const struct version *top = object_top(&merged);
        uint64_t value = top == NULL || version_deletes(top) ? 0 : top->timestamp;
        ck_assert_msg(value == cases[i].value, "%s", cases[i].name);
        part_release(&part);
    }
    arena_release(&arena);
}

TEST(a_version_precedes_the_flush_by_its_time_or_its_dot)
{
    static const struct {
        struct version version;
        bool precedes;
    } cases[] = {
        {{.dot = {ACTOR, 9}, .timestamp = FLUSH - 1, .kind = VERSION_VALUE}, true},
        {{.dot = {ACTOR, 1}, .timestamp = FLUSH + 1, .kind = VERSION_VALUE}, true},
        {{.dot = {ACTOR, 9}, .timestamp = FLUSH + 1, .kind = VERSION_VALUE}, false},
        {{.dot = {ACTOR, 9}, .timestamp = FLUSH + 1, .kind = VERSION_CONVERGENT}, true},
        {{.dot = {ACTOR, FLUSH}, .timestamp = FLUSH, .kind = VERSION_TOMBSTONE}, false},
    };
    struct flush_copy copy = copy_of(0, "", "");

    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        ck_assert_msg(undo_precedes(&cases[i].version, &copy.kept.range) == cases[i].precedes,
                      "case %zu", i);
    }
    kept_flush_release(&copy.kept);
}

TEST(the_commands_of_a_cluster_client_are_one_flush)
{
    /* label, database, wall_ms, the expected flush */
    struct flush_command commands[] = {
        {1, 0, 50000, 0}, {2, 0, 40000, 0}, /* Another node. */
        {3, 0, 39999, 1},                   /* Too early. */
        {3, 0, 39999, 2},                   /* The same node. */
        {4, 1, 39999, 3},                   /* Another database. */
        {0, 1, 39999, 4},                   /* Not in cluster mode. */
        {5, 1, 39999, 5},                   /* The flush before it was not. */
    };
    struct listed_flush flushes[ARRAY_COUNT(commands)];

    for (uint32_t i = 0; i < ARRAY_COUNT(commands); i++) {
        uint32_t expected = commands[i].flush;
        ck_assert_uint_eq(flush_reader_list_command(commands, i, flushes), expected + 1);
    }
}

UNIT_MAIN(the_margin_of_the_disk_grows_with_the_entries, a_flush_ends_by_the_confirmed_time,
          the_smallest_flush_gives_way_unless_it_is_new,
          a_record_gets_an_entry_if_this_flush_changes_it,
          copies_suffice_with_all_writes_or_as_a_quorum,
          a_result_is_certain_only_if_no_absent_copy_can_have_more,
          a_merge_gives_the_value_at_the_flush, a_version_precedes_the_flush_by_its_time_or_its_dot,
          the_commands_of_a_cluster_client_are_one_flush)

/* tests/unit/keyspace/undo/test_flush_reader.c - the reader of an undo, on a cluster that has
 * flushed one hash with several pages. */
#include "base/time_units.h"
#include "keyspace/modules.h"
#include "keyspace/undo/flush_reader.h"
#include "quorum/record/object.h"
#include "quorum/record/page.h"

#include "tests/lib/fakes/memory.h"
#include "tests/lib/harnesses/cluster.h"
#include "tests/lib/harnesses/flush_sources.h"
#include "tests/lib/harnesses/resp_client.h"
#include "tests/lib/unit.h"

enum { NODES = 3, FIELDS = 60, VALUE_SIZE = 200, PAGES_MAX = 32, NOBODY = NODES };

/* The live pages on one disk, without the descriptor. */
struct pages {
    struct bytes keys[PAGES_MAX], values[PAGES_MAX];
    unsigned count;
};

static struct cluster cluster;
static struct arena arena;
static struct flush_host hosts[NODES];
static struct flush_reader reader;

static void note_page(void *context, struct bytes key, struct bytes record)
{
    struct pages *pages = context;
    struct collection_id id;
    struct object object;
    uint64_t number;

    if (!page_key_parse(key, &id, &number) || number == PAGE_DESCRIPTOR) {
        return;
    }
    ck_assert_int_eq(object_decode(record, key, &arena, &object), OK);
    const struct version *top = object_top(&object);
    if (top != NULL && !version_deletes(top)) {
        ck_assert_uint_lt(pages->count, PAGES_MAX);
        pages->keys[pages->count] = arena_copy_bytes(&arena, key);
        pages->values[pages->count] = arena_copy_bytes(&arena, top->payload);
        pages->count++;
    }
}

static struct pages pages_of(unsigned node)
{
    struct pages pages = {0};

    memory_for_each_record(cluster.hosts[node].directory.storage, &arena, note_page, &pages);
    return pages;
}

/* Set all fields of the hash to values that end with `number`. */
static void write_hash(unsigned node, unsigned number)
{
    for (unsigned i = 0; i < FIELDS; i++) {
        struct resp_value reply =
            cluster_call(&cluster, node, 0, "HSET h f%u %0*u", i, VALUE_SIZE, number);
        ck_assert_int_eq(reply.type, RESP_INTEGER);
    }
    cluster_run(&cluster, NS_PER_SECOND);
}

static void start_with(uint32_t partitions, uint32_t replicas)
{
    arena_init(&arena, 4096);
    cluster_init(&cluster, NODES);
    cluster_set_members(&cluster, NODES);
    cluster.options->partitions = partitions;
    cluster.options->n = replicas;
    cluster.options->r = cluster.options->w = replicas / 2 + 1;
    for (unsigned i = 0; i < NODES; i++) {
        cluster_start(&cluster, i);
    }
    cluster_run(&cluster, 3 * NS_PER_SECOND);
    write_hash(0, 1);
}

static void start(void)
{
    start_with(1 /* partitions */, NODES);
}

static void finish(void)
{
    cluster_release(&cluster);
    arena_release(&arena);
}

static void flush_all(unsigned node)
{
    struct resp_value reply = cluster_call(&cluster, node, 0, "FLUSHALL");

    ck_assert(bytes_equal(reply.text, BYTES_LITERAL("OK")));
    cluster_run(&cluster, 100 * NS_PER_MS);
}

static void open_reader(void)
{
    for (unsigned i = 0; i < NODES; i++) {
        const struct host *host = &cluster.hosts[i];
        hosts[i] = (struct flush_host){host->core, host->directory.storage, .entries_max = 8};
    }
    flush_sources_open(&reader, hosts, NODES);
    ck_assert_uint_ge(reader.flushes_count, 1);
}

/* Read the pages from all nodes except `silent`, as an undo does, and compare them. A page that has
 * never existed must come back empty. */
static void expect_pages(struct pages expected, unsigned silent)
{
    struct object objects[PAGES_MAX];
    struct collection_id id;
    uint64_t number;

    ck_assert_uint_ge(expected.count, 2);
    ck_assert_uint_lt(expected.count, PAGES_MAX);
    ck_assert(page_key_parse(expected.keys[0], &id, &number));
    expected.keys[expected.count] = page_key(&arena, &id, 1000000);
    open_reader();
    if (silent != NOBODY) {
        hosts[silent].core = NULL;
    }
    flush_reader_get_pages(&reader, &reader.flushes[0], expected.keys, expected.count + 1, &arena,
                           objects);
    for (unsigned i = 0; i < expected.count; i++) {
        ck_assert_uint_gt(objects[i].versions_count, 0);
        ck_assert(bytes_equal(object_top(&objects[i])->payload, expected.values[i]));
    }
    ck_assert_uint_eq(objects[expected.count].versions_count, 0);
    flush_sources_close(&reader);
}

TEST(pages_are_found_before_and_after_the_collector_deletes_them)
{
    start();
    struct pages before = pages_of(0);
    flush_all(0);
    ck_assert_uint_eq(pages_of(0).count, before.count);
    expect_pages(before, NOBODY);
    cluster_run(&cluster, 10 * NS_PER_SECOND);
    ck_assert_uint_eq(pages_of(0).count, 0);
    expect_pages(before, NOBODY);
    finish();
}

TEST(pages_are_found_although_a_member_stops_responding)
{
    start();
    struct pages before = pages_of(0);
    flush_all(0);
    for (unsigned silent = 0; silent < NODES; silent++) {
        expect_pages(before, silent);
    }
    finish();
}

static void copy_page(void *context, struct bytes key, struct bytes record)
{
    struct collection_id id;
    uint64_t number;

    if (page_key_parse(key, &id, &number)) {
        storage_put(context, STORAGE_DATA, key, record);
    }
}

static void copy_pages(const struct storage *from, struct storage *to)
{
    memory_for_each(from, STORAGE_DATA, copy_page, to);
    ck_assert_int_eq(storage_commit(to), OK);
}

/* One replica has the pages of the first write, as if it had missed the second. Each replica takes
 * that role in turn, so the order of the replies does not matter. */
TEST(the_newest_version_of_a_page_wins)
{
    for (unsigned behind = 0; behind < NODES; behind++) {
        start();
        struct storage *old_disk = memory_new();
        memory_reopen(old_disk);
        copy_pages(cluster.hosts[behind].directory.storage, old_disk);
        write_hash(0, 2);
        struct pages newest = pages_of(behind);
        flush_all(0);
        copy_pages(old_disk, cluster.hosts[behind].directory.storage);
        ck_assert(!bytes_equal(pages_of(behind).values[0], newest.values[0]));
        expect_pages(newest, NOBODY);
        storage_close(old_disk);
        finish();
    }
}

TEST(a_refresh_shows_that_the_sweep_has_ended)
{
    start();
    for (unsigned i = 0; i < NODES; i++) {
        cluster.hosts[i].scan_ns = NS_PER_SECOND / 2;
    }
    flush_all(0);
    open_reader();
    ck_assert(flush_reader_must_wait(&reader, 0 /* part */));
    cluster_run(&cluster, 10 * NS_PER_SECOND);
    ck_assert(flush_reader_must_wait(&reader, 0 /* part */));
    flush_reader_refresh(&reader);
    ck_assert(!flush_reader_must_wait(&reader, 0 /* part */));
    flush_sources_close(&reader);
    finish();
}

static void report_free_bytes(unsigned node, uint64_t free_bytes)
{
    const struct shell_stats stats = {.disk_free_bytes = free_bytes};

    cluster_deliver(&cluster, node, &(struct event){.type = EVENT_STATS, .stats = &stats});
}

TEST(a_refresh_shows_that_a_member_has_given_up_its_copy)
{
    start();
    flush_all(0);
    open_reader();
    ck_assert(flush_reader_is_kept_by(&reader, &reader.flushes[0], 1 /* source */));
    report_free_bytes(1, 0);
    flush_reader_refresh(&reader);
    for (unsigned source = 0; source < NODES; source++) {
        ck_assert(flush_reader_is_kept_by(&reader, &reader.flushes[0], source) == (source != 1));
    }
    flush_sources_close(&reader);
    finish();
}

/* One part is added many times. Parts may take half of the spare space of the fullest disk. */
TEST(parts_take_room_until_one_disk_is_full)
{
    enum { SPARE_BYTES = 1000000, PART_BYTES_MIN = FIELDS * VALUE_SIZE };
    unsigned taken = 0;

    start();
    flush_all(0);
    cluster_run(&cluster, 10 * NS_PER_SECOND);
    report_free_bytes(2, cluster.options->disk_reserve_bytes + SPARE_BYTES);
    open_reader();
    while (flush_reader_take_room(&reader, 0 /* part */)) {
        taken++;
        ck_assert_uint_le(taken, SPARE_BYTES / 2 / PART_BYTES_MIN);
    }
    ck_assert_uint_ge(taken, SPARE_BYTES / 4 / PART_BYTES_MIN);
    flush_reader_refresh(&reader);
    ck_assert(flush_reader_take_room(&reader, 0 /* part */));
    flush_sources_close(&reader);
    finish();
}

/* The requests that each member has received, and how many replies the reader has yet to take. */
static struct {
    struct kept_request last;
    unsigned count, unanswered;
} requests[NODES];

static void note_request(void *context, unsigned source, const struct kept_request *request)
{
    (void)context;
    requests[source].last = *request;
    requests[source].count++;
    requests[source].unanswered++;
}

static bool note_reply(void *context, unsigned source, struct arena *memory, struct bytes *body)
{
    (void)context;
    (void)memory;
    requests[source].unanswered--;
    *body = BYTES_LITERAL("\0");
    return true;
}

/* Open the reader, and then record its requests instead of executing them. */
static void open_observed_reader(void)
{
    open_reader();
    reader.io.send = note_request;
    reader.io.receive = note_reply;
}

/* A member takes a scan as the sign that an undo is running. A reply that is left unread would be
 * taken for that of the next request. */
TEST(a_keep_alive_is_one_scan_of_each_member)
{
    start();
    flush_all(0);
    open_observed_reader();
    flush_reader_keep_alive(&reader);
    for (unsigned i = 0; i < NODES; i++) {
        ck_assert_uint_eq(requests[i].count, 1);
        ck_assert_int_eq(requests[i].last.action, KEPT_SCAN);
        ck_assert_uint_eq(requests[i].unanswered, 0);
    }
    flush_sources_close(&reader);
    finish();
}

static void note_number(void *context, const struct kept_flush *flush)
{
    *(uint64_t *)context = flush->number;
}

TEST(a_released_part_is_given_up_on_every_member)
{
    start();
    flush_all(0);
    open_observed_reader();
    flush_reader_release_part(&reader, 0 /* part */);
    for (unsigned i = 0; i < NODES; i++) {
        uint64_t number = 0;
        kept_flushes_visit(&node_keyspace(cluster.hosts[i].core)->kept, note_number, &number);
        ck_assert_uint_eq(requests[i].count, 1);
        ck_assert_int_eq(requests[i].last.action, KEPT_RELEASE);
        ck_assert_uint_eq(requests[i].last.number, number);
        ck_assert_uint_eq(requests[i].unanswered, 0);
        ck_assert(!flush_reader_is_kept_by(&reader, &reader.flushes[0], i));
    }
    flush_sources_close(&reader);
    finish();
}

TEST(the_summary_has_one_row_for_the_copies_of_all_members)
{
    start();
    ck_assert_uint_eq(cluster_call(&cluster, 0, 0, "RF.FLUSHED SUMMARY").items_count, 0);
    flush_all(0);
    cluster_run(&cluster, 3 * NS_PER_SECOND);
    struct resp_value rows = cluster_call(&cluster, 1, 0, "RF.FLUSHED SUMMARY");
    ck_assert_uint_eq(rows.items_count, 1);
    ck_assert_int_eq(rows.items[0].items[1].integer, -1); /* All databases. */
    ck_assert_int_eq(rows.items[0].items[3].integer, 1);  /* The number of keys. */
    finish();
}

/* Give a kept flush a label of release 2.0, to which no record of a flush belongs. */
static void relabel(void *context, const struct kept_flush *flush)
{
    *(bool *)context = true;
    ((struct kept_flush *)(uintptr_t)flush)->range.label |= 1ULL << 63;
}

/* The record with the former label is listed as a second flush, of which nothing is kept. */
static bool kept_flush_may_lack_parts(void)
{
    bool may_lack_parts = false;

    open_reader();
    for (uint32_t i = 0; i < reader.flushes_count; i++) {
        if (reader.flushes[i].is_kept) {
            may_lack_parts = reader.flushes[i].may_lack_parts;
        }
    }
    flush_sources_close(&reader);
    return may_lack_parts;
}

/* Each partition has one replica, and only one partition has a copy. The others were empty, but
 * that is certain only while every member answers. */
TEST(a_flush_without_a_record_is_complete_unless_a_replica_set_may_be_missing)
{
    unsigned other = NOBODY;

    start_with(8 /* partitions */, 1 /* replicas */);
    flush_all(0);
    for (unsigned i = 0; i < NODES; i++) {
        bool has_copy = false;
        kept_flushes_visit(&node_keyspace(cluster.hosts[i].core)->kept, relabel, &has_copy);
        if (!has_copy) {
            other = i;
        }
    }
    ck_assert_uint_ne(other, NOBODY);
    ck_assert(!kept_flush_may_lack_parts());
    cluster_kill(&cluster, other, false /* power */);
    ck_assert(kept_flush_may_lack_parts());
    finish();
}

UNIT_MAIN(pages_are_found_before_and_after_the_collector_deletes_them,
          pages_are_found_although_a_member_stops_responding, the_newest_version_of_a_page_wins,
          a_refresh_shows_that_the_sweep_has_ended,
          a_refresh_shows_that_a_member_has_given_up_its_copy,
          parts_take_room_until_one_disk_is_full, a_keep_alive_is_one_scan_of_each_member,
          a_released_part_is_given_up_on_every_member,
          the_summary_has_one_row_for_the_copies_of_all_members,
          a_flush_without_a_record_is_complete_unless_a_replica_set_may_be_missing)
